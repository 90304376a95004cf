//! Nodes of ours among themselves: joining, finding, values, and what bad input gets.

use crate::common::*;
use peerglass_core::Value;
use peerglass_node::{FindValueErrorKind, Network, Node, Options, StartError, Watched};
use peerglass_trace::Capture;

#[tokio::test(flavor = "multi_thread")]
async fn five_nodes_find_each_other_and_what_one_of_them_shares() {
    for listen in [TCP, QUIC] {
        let nodes = network(5, listen).await;
        let root = nodes[1].share("a", 100_000, 1).await.cid;
        let replicas = soon(nodes[1].node.announce(root)).await.unwrap();
        assert!(replicas > 0);
        let found = soon(nodes[4].node.find_providers(root, 0)).await.unwrap();
        assert_eq!(
            found.peers.iter().map(|peer| peer.id).collect::<Vec<_>>(),
            [nodes[1].node.id()]
        );
        assert!(
            !found.peers[0].addresses.is_empty(),
            "a provider without an address is of no use"
        );
        let found = soon(nodes[3].node.find_peer(nodes[2].node.id()))
            .await
            .unwrap();
        assert_eq!(found.peers[0].id, nodes[2].node.id());
        for home in &nodes {
            soon(home.node.shutdown()).await.unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_value_put_by_one_is_found_by_another_and_an_invalid_one_is_refused() {
    let nodes = network(4, TCP).await;
    let key = nodes[2].node.id();
    let public = key.to_bytes()[2..].to_vec();
    let name = [b"/pk/".as_slice(), &key.to_bytes()].concat();
    assert!(
        soon(nodes[1].node.put_value(name.clone(), public.clone()))
            .await
            .unwrap()
            > 0
    );
    assert_eq!(
        soon(nodes[3].node.get_value(name.clone()))
            .await
            .unwrap()
            .as_deref(),
        Some(&public[..])
    );
    assert!(
        soon(nodes[1].node.put_value(name, b"not the key".to_vec()))
            .await
            .is_err()
    );
    assert_eq!(
        soon(nodes[3].node.get_value(b"/pk/nobody".to_vec()))
            .await
            .unwrap(),
        None
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_get_fails_if_the_node_has_no_contact_or_all_have_gone() {
    let alone = start(TCP, &[]).await;
    let pair = network(2, TCP).await;
    let key = b"/pk/none";
    let find = async |node: &Node, key: &[u8]| soon(node.find_value(key.to_vec())).await;
    assert_eq!(find(&pair[1].node, key).await.unwrap(), None);
    soon(pair[0].node.shutdown()).await.unwrap();
    for node in [&alone.node, &pair[1].node] {
        let why = find(node, key).await.unwrap_err();
        assert_eq!(why.kind(), FindValueErrorKind::Unanswered, "{why}");
        let why = soon(node.get_value(key.to_vec())).await.unwrap_err();
        assert!(why.to_string().starts_with("no peer has answered"), "{why}");
    }
    // A key without a validator is no refusal of a value.
    for (node, key, kind) in [
        (&alone, &b"/unknown/x"[..], FindValueErrorKind::Unanswered),
        (&alone, b"", FindValueErrorKind::Key),
        (&pair[0], key, FindValueErrorKind::Stopped),
    ] {
        assert_eq!(find(&node.node, key).await.unwrap_err().kind(), kind);
    }
    let refused = soon(alone.node.put_value(b"/pk/x".to_vec(), vec![1])).await;
    let why = refused.unwrap_err().to_string();
    assert!(why.starts_with("the value does not belong"), "{why}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bootstrap_peer_that_cannot_be_reached_is_named_with_the_reason() {
    // A port that was free a moment ago has no listener.
    let gone = start(TCP, &[]).await;
    let address = gone.address().await;
    soon(gone.node.shutdown()).await.unwrap();
    let home = start(TCP, std::slice::from_ref(&address)).await;
    let report = soon(home.node.joined()).await;
    assert_eq!(report.contacts, 0);
    assert_eq!(report.failures[0].0, address);
    assert!(report.failures[0].1.contains("refused"), "{report:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bootstrap_address_without_a_peer_id_is_enough() {
    let first = start(TCP, &[]).await;
    let mut address = first.address().await;
    address.pop();
    let second = start(TCP, &[address]).await;
    assert_eq!(soon(second.node.joined()).await.contacts, 1);
    let nobody: libp2p::Multiaddr = "/ip4/127.0.0.1/tcp/1".parse().unwrap();
    let third = start(TCP, std::slice::from_ref(&nobody)).await;
    let report = soon(third.node.joined()).await;
    assert_eq!((report.contacts, &report.failures[0].0), (0, &nobody));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_port_in_use_a_bad_address_and_a_locked_directory_are_errors_of_their_own() {
    let first = start(TCP, &[]).await;
    let taken = first.node.status().await.unwrap().addresses[0].clone();
    let directory = tempfile::tempdir().unwrap();
    let with_listen = |listen: &str| options(directory.path(), listen, &[]);
    std::assert_matches!(
        Node::start(with_listen(&taken.to_string())).await,
        Err(StartError::PortInUse { .. })
    );
    std::assert_matches!(
        Node::start(with_listen("/ip4/127.0.0.1/sctp/0")).await,
        Err(StartError::Listen { .. })
    );
    let locked = options(first.directory.path(), TCP, &[]);
    let error = Node::start(locked).await.unwrap_err();
    assert!(error.to_string().contains("in use by another"), "{error}");
    let mut wrong: Options = with_listen(TCP);
    wrong.network = Network::Ipfs;
    wrong.bootstrap = vec!["/ip4/192.168.0.1/tcp/1".parse().unwrap()];
    std::assert_matches!(Node::start(wrong).await, Err(StartError::Bootstrap { .. }));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_is_served_but_enters_no_table() {
    let server = start(TCP, &[]).await;
    let mut notices = server.node.notices();
    let client = start_with(TCP, &[server.address().await], |it| it.server = Some(false)).await;
    assert_eq!(soon(client.node.joined()).await.contacts, 1);
    notice(&mut notices, |notice| {
        matches!(notice, peerglass_node::Notice::Identified { .. }).then_some(())
    })
    .await;
    assert_eq!(server.node.status().await.unwrap().contacts, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_starts_again_has_its_id_and_announces_what_it_shared() {
    let first = start(TCP, &[]).await;
    let second = start(TCP, &[first.address().await]).await;
    soon(second.node.joined()).await;
    let root = second.share("a", 5000, 2).await.cid;
    let id = second.node.id();
    soon(second.node.shutdown()).await.unwrap();
    let TestNode { node, directory } = second;
    drop(node);
    let again = Node::start(options(directory.path(), TCP, &[first.address().await]))
        .await
        .unwrap();
    assert_eq!(again.id(), id);
    let providers = soon(async {
        loop {
            let found = first.node.find_providers(root, 1).await.unwrap();
            if !found.peers.is_empty() {
                return found.peers;
            }
        }
    })
    .await;
    assert_eq!(providers[0].id, id);
}

#[tokio::test(flavor = "multi_thread")]
async fn each_new_watcher_gets_the_whole_routing_table_as_state_records() {
    let nodes = network(3, TCP).await;
    let node = &nodes[2].node;
    for _ in 0..2 {
        let mut records = node.watch(Capture::Operations).await.unwrap().unwrap();
        let Some(Watched::Record(first)) = soon(records.recv()).await else {
            panic!("no record");
        };
        assert!(first.is_state(), "{first:?}");
        let fields = first.view().fields.unwrap();
        assert_eq!(fields.get("field"), Some("table".into()));
        std::assert_matches!(fields.get("peers"), Some(Value::List(peers)) if !peers.is_empty());
    }
}
