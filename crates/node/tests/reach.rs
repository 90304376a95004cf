//! The choice of sources, advertised addresses and the outcomes of dials.

use crate::common::*;
use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use peerglass_node::{Get, GetError, Node, Outcome, PeerInfo, Reach, Role, StartError};

#[tokio::test(flavor = "multi_thread")]
async fn a_connected_peer_is_asked_although_it_is_not_in_the_dht() {
    let outsider = start_with(TCP, &[], |it| it.server = Some(false)).await;
    // The share is not announced to any peer.
    let ticket = outsider.share("file", 2_000_000, 1).await;
    let home = start(TCP, &[outsider.address().await]).await;
    home.fetch_cid(ticket.cid).await.unwrap();
    assert!(std::fs::read(home.path("copy")).unwrap() == content(2_000_000, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_peer_that_comes_while_a_fetch_waits_is_asked() {
    let sharer = start(TCP, &[]).await;
    let home = start(TCP, &[]).await;
    let ticket = sharer.share("file", 100_000, 1).await;
    let waiting = home
        .node
        .get(Get::new(ticket.cid, home.path("copy")), |_| {});
    let coming = async {
        let address = home.address().await;
        sharer.node.join(vec![address]).await.unwrap();
    };
    let (fetched, ()) = soon(async { tokio::join!(waiting, coming) }).await;
    assert_eq!(fetched.unwrap().summary.sources, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_source_without_an_address_is_looked_up() {
    let nodes = network(3, TCP).await;
    let ticket = nodes[2].share("file", 100_000, 1).await;
    let home = start(TCP, &[nodes[0].address().await]).await;
    soon(home.node.joined()).await;
    for addresses in [
        Vec::new(),
        // That address has no listener any more.
        vec!["/ip4/127.0.0.1/tcp/1".parse().unwrap()],
    ] {
        let source = PeerInfo {
            id: ticket.peer,
            addresses,
        };
        let get = Get {
            sources: vec![source],
            ..Get::new(ticket.cid, home.path("copy"))
        };
        soon(home.node.get(get, |_| {})).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_part_of_a_folder_is_found_by_its_path_and_nothing_else_is_fetched() {
    let sharer = start(TCP, &[]).await;
    let home = start(TCP, &[]).await;
    let tree = sharer.path("tree");
    std::fs::create_dir_all(tree.join("sub")).unwrap();
    std::fs::write(tree.join("sub/wanted"), b"hello").unwrap();
    std::fs::write(tree.join("large"), content(3_000_000, 2)).unwrap();
    let ticket = sharer.share_path(&tree).await;
    let sources = Get::by_ticket(&ticket, "").sources;
    let find = |path| soon(home.node.resolve(ticket.cid, path, &sources));
    let found = find("sub/wanted").await.unwrap();
    assert_eq!(found, name(b"hello"));
    let received = home.node.totals().await.unwrap().message("BLOCK").delivered;
    assert_eq!(received, 2, "the two folders on the way");
    let error = find("sub/unwanted").await.unwrap_err();
    std::assert_matches!(error, GetError::Path { .. });
    assert!(
        error.to_string().contains("which has \"wanted\""),
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_configured_address_comes_first_in_tickets_and_is_advertised() {
    // Use a port of our own, in case a peer dials it.
    let forwarded = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = forwarded.local_addr().unwrap().port();
    let announced: Multiaddr = format!("/dns4/localhost/tcp/{port}").parse().unwrap();
    let home = start_with(TCP, &[], |it| it.announce = vec![announced.clone()]).await;
    let ticket = home.share("file", 10, 1).await;
    assert_eq!(ticket.addresses[0], announced);
    assert_eq!(Reach::of_all(&ticket.addresses), Reach::Everybody);
    let other = start(TCP, &[]).await;
    let listener = home.node.status().await.unwrap().addresses[0].clone();
    let joined = other
        .node
        .join(vec![listener.with(Protocol::P2p(home.node.id()))]);
    assert_eq!(soon(joined).await.unwrap().contacts, 1);
    let heard = soon(async {
        loop {
            let contacts = other.node.contacts().await.unwrap();
            if contacts[0].peer.addresses.contains(&announced) {
                return true;
            }
            tokio::task::yield_now().await;
        }
    });
    assert!(heard.await);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undialable_address_is_not_announced() {
    let directory = tempfile::tempdir().unwrap();
    for address in [
        "/ip4/0.0.0.0/tcp/1",
        "/ip4/192.0.2.1",
        "/dnsaddr/example.org",
    ] {
        let mut wrong = options(directory.path(), TCP, &[]);
        wrong.announce = vec![address.parse().unwrap()];
        let error = Node::start(wrong).await.unwrap_err();
        std::assert_matches!(error, StartError::Announce { .. });
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_dial_outcomes_of_configured_peers_are_recorded() {
    let (there, gone) = (start(TCP, &[]).await, start(TCP, &[]).await);
    let addresses = [there.address().await, gone.address().await];
    soon(gone.node.shutdown()).await.unwrap();
    let home = start(TCP, &addresses).await;
    soon(home.node.joined()).await;
    let attempts = soon(async {
        loop {
            let attempts = home.node.attempts().await.unwrap();
            if attempts
                .iter()
                .all(|attempt| attempt.outcome != Outcome::Pending)
            {
                return attempts;
            }
            tokio::task::yield_now().await;
        }
    })
    .await;
    let outcome = |home: &TestNode| {
        let attempt = attempts
            .iter()
            .find(|attempt| attempt.peer.id == home.node.id());
        attempt.map(|attempt| (attempt.role, attempt.outcome.clone()))
    };
    assert_eq!(outcome(&there), Some((Role::Bootstrap, Outcome::Connected)));
    let Some((_, Outcome::Failed(why))) = outcome(&gone) else {
        panic!("{attempts:?}");
    };
    assert!(why.contains("refused"), "{why}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bootstrap_peer_that_comes_later_is_joined_through() {
    let gone = start(TCP, &[]).await;
    let address = gone.address().await;
    soon(gone.node.shutdown()).await.unwrap();
    let TestNode { node, directory } = gone;
    drop(node);
    let home = start(TCP, std::slice::from_ref(&address)).await;
    assert_eq!(soon(home.node.joined()).await.contacts, 0);
    let mut place = address;
    place.pop();
    let again = Node::start(options(directory.path(), &place.to_string(), &[]))
        .await
        .unwrap();
    soon(async {
        while again.status().await.unwrap().contacts == 0 {
            tokio::task::yield_now().await;
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_relay_with_another_key_is_distinguished_from_one_that_is_down() {
    for (is_running, expected) in [(true, "its key has changed"), (false, "does not answer")] {
        let relay = start(TCP, &[]).await;
        let mut address = relay.address().await;
        address.pop();
        address.push(Protocol::P2p(libp2p::PeerId::random()));
        if !is_running {
            soon(relay.node.shutdown()).await.unwrap();
        }
        let client = start_with(TCP, &[], |it| it.relays = vec![address]).await;
        let mut problems = client.node.relay_problems();
        let settled = problems.wait_for(|all| all.iter().any(|it| !it.is_pending()));
        let problem = soon(settled).await.unwrap()[0].to_string();
        assert!(problem.contains(expected), "{problem}");
    }
}
