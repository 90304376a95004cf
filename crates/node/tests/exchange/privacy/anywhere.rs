//! A code that works anywhere, with the bystander as DHT server, false provider and relay.

use std::time::Duration;

use libp2p::relay::STOP_PROTOCOL_NAME;
use peerglass_node::codes::{Item, Parcel};
use peerglass_node::profile::BITSWAP;
use peerglass_node::way::is_relayed;
use peerglass_node::{Network, Node, identity};
use peerglass_store::{HashKind, cid_of};

use super::bystander::{Bystander, CODE, PROOF, Received};
use super::{FILE, RAW};
use crate::common::*;

const NAME: &str = "salary.pdf";

/// The IPFS network admits only public addresses, so this runs in a namespace that has one.
#[tokio::test(flavor = "multi_thread")]
async fn the_public_network_learns_no_content_name_password_or_lasting_id() {
    const ISOLATED: &str = "PEERGLASS_TEST_ISOLATED";
    if std::env::var_os(ISOLATED).is_none() {
        let script = r#"ip link set lo up && ip addr add 11.0.0.1 dev lo || exit 77; exec "$@""#;
        let mut shell = test_support::namespace();
        test_support::rerun_in(shell.args(["sh", "-c", script, "sh"]).env(ISOLATED, "1"));
        return;
    }
    let bystander = Bystander::start_at("/ip4/11.0.0.1/tcp/0", Network::Ipfs).await;
    let mut secrets = vec![NAME.as_bytes().to_vec()];
    let mut start = async || {
        let directory = tempfile::tempdir().unwrap();
        let mut options = options(
            directory.path(),
            QUIC,
            std::slice::from_ref(&bystander.address),
        );
        options.mdns = Some(false);
        peerglass_store::make_directory(&options.data_dir).unwrap();
        let id = identity::load_or_create(&options.data_dir)
            .unwrap()
            .public()
            .to_peer_id();
        secrets.extend([id.to_bytes(), id.to_string().into()]);
        let node = Node::start_as(options, true, None).await.unwrap();
        TestNode { node, directory }
    };
    let (sender, receiver) = (start().await, start().await);
    let mut ticket = sender.share(NAME, FILE, 1).await;
    ticket.addresses.retain(is_relayed);
    assert_eq!(soon(sender.node.announce(ticket.cid)).await.unwrap(), 0);
    let giver = sender.node.codes().await.unwrap();
    let code = giver.give(2, 1).await.unwrap();
    let items = vec![Item {
        name: NAME.to_owned(),
        bytes: FILE as u64,
        ticket: ticket.to_string(),
    }];
    giver
        .fill(
            &code,
            Parcel {
                items: items.clone(),
            },
        )
        .await
        .unwrap();

    let taker = receiver.node.codes().await.unwrap();
    let taken = taker.take(&code, Duration::from_secs(60), |_, _| {}).await;
    assert_eq!(taken.unwrap().parcel.items, items);
    receiver.fetch(&ticket).await.unwrap();
    // Elsewhere, a bare CID and a search for providers would reach the DHT.
    let lost = cid_of(RAW, HashKind::Blake3, b"lost");
    tokio::select! {
        ended = receiver.fetch_cid(lost) => assert!(ended.is_err()),
        _ = soon(receiver.node.find_peer(sender.node.id())) => {}
    }
    soon(receiver.node.find_providers(ticket.cid, 0))
        .await
        .unwrap();
    let carried = |one: &Received| one.protocol == STOP_PROTOCOL_NAME && one.bytes.len() > FILE;
    bystander.receives(1, carried).await;
    bystander.receives(1, |one| one.protocol == CODE).await;

    secrets.push(code.to_string().splitn(4, '-').last().unwrap().into());
    for cid in [ticket.cid, lost] {
        let key = [b"peerglass/provider/1/", &cid.hash().to_bytes()[..]].concat();
        let one_way = cid_of(RAW, HashKind::Sha256, &key);
        secrets.extend([cid, one_way].map(|it| it.hash().digest().to_vec()));
    }
    secrets.extend([ticket.cid.to_string().into(), ticket.to_string().into()]);
    for one in bystander.received.borrow().iter() {
        assert!(
            ![BITSWAP, PROOF].contains(&one.protocol),
            "{}",
            one.protocol
        );
        let disclosed = secrets.iter().position(|secret| one.contains(secret));
        assert_eq!(disclosed, None, "{}", one.protocol);
    }
}
