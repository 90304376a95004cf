//! The invariant of `docs/privacy.md`: no byte that a bystander or a relay receives names a block
//! of a share, unless the user fetches by a bare CID.

#[cfg(target_os = "linux")]
mod anywhere;
mod bystander;

use std::sync::Arc;

use bytes::Bytes;
use futures::{AsyncReadExt, AsyncWriteExt};
use libp2p::PeerId;
use libp2p::relay::STOP_PROTOCOL_NAME;
use peerglass_node::profile::BITSWAP;
use peerglass_node::way::is_relayed;
use peerglass_node::{Get, Network, Options, Ticket};
use peerglass_store::{BlockSource, Cid, DiskStore, HashKind, Local, ReadError, cid_of};
use peerglass_transfer::WantKind;
use peerglass_transfer::wire::{Version, encode};

use crate::common::raw::wants;
use crate::common::*;
use bystander::{Bystander, MEMBERS, PROOF, Received};

/// The size of each file in a share.
const FILE: usize = 20_000;
/// The codec of such a file's only block.
const RAW: u64 = 0x55;

/// A network whose only DHT server is a bystander.
struct World {
    network: Network,
    bystander: Bystander,
}

/// A shared folder.
struct Share {
    ticket: Ticket,
    blocks: Vec<Cid>,
}

impl Share {
    fn files(&self) -> impl Iterator<Item = Cid> {
        self.blocks.iter().copied().filter(|cid| cid.codec() == RAW)
    }
}

impl World {
    async fn new(network: Network) -> Self {
        let bystander = Bystander::start(network).await;
        Self { network, bystander }
    }

    async fn node(&self) -> TestNode {
        self.node_with(|_| {}).await
    }

    async fn node_with(&self, change: impl FnOnce(&mut Options)) -> TestNode {
        let bootstrap = std::slice::from_ref(&self.bystander.address);
        let client = |it: &mut Options| {
            (it.network, it.mdns, it.server) = (self.network, Some(false), Some(false));
            change(it);
        };
        let home = start_with(TCP, bootstrap, client).await;
        assert_eq!(soon(home.node.joined()).await.contacts, 1);
        home
    }

    /// Waits until the bystander has answered `home`'s search for providers and several of its
    /// requests for a proof: a fetch that believed either would have sent its wants by then.
    async fn has_misled(&self, home: &TestNode) {
        let is_request = |one: &Received| one.from == home.node.id() && one.protocol == PROOF;
        self.bystander.receives(3, is_request).await;
    }

    fn assert_unknown(&self, share: &Share) {
        for one in self.bystander.received.borrow().iter() {
            let named: Vec<_> = share.blocks.iter().filter(|cid| one.names(cid)).collect();
            assert!(named.is_empty(), "{} disclosed {named:?}", one.protocol);
        }
    }
}

/// Shares and announces a folder of four files, two of them in a subfolder.
async fn share(home: &TestNode) -> Share {
    std::fs::create_dir_all(home.path("tax/old")).unwrap();
    for (seed, name) in (0..).zip(["tax/a", "tax/b", "tax/old/c", "tax/old/d"]) {
        home.file(name, FILE, seed);
    }
    let ticket = home.share_path(&home.path("tax")).await;
    assert_eq!(soon(home.node.announce(ticket.cid)).await.unwrap(), 1);
    let mut blocks = Vec::new();
    home.node
        .store()
        .blocks_of(&ticket.cid, |cid| blocks.push(*cid));
    assert_eq!(blocks.len(), 6);
    Share { ticket, blocks }
}

async fn get(home: &TestNode, ticket: &Ticket) {
    home.fetch(ticket).await.unwrap();
    assert!(std::fs::read(home.path("copy/old/d")).unwrap() == content(FILE, 3));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bare_cid_is_disclosed_and_the_bystander_sees_it() {
    let world = World::new(Network::Lan).await;
    let (sharer, receiver) = (world.node().await, world.node().await);
    let root = share(&sharer).await.ticket.cid;
    receiver.fetch_cid(root).await.unwrap();
    for protocol in [BITSWAP, world.network.kad_protocol()] {
        let discloses = |one: &Received| one.protocol == protocol && one.names(&root);
        world.bystander.receives(1, discloses).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sharing_and_every_use_of_a_ticket_disclose_no_block() {
    for network in [Network::Lan, Network::Private] {
        let world = World::new(network).await;
        let sharer = world.node().await;
        let share = share(&sharer).await;
        let root = share.ticket.cid;
        let sources = Get::by_ticket(&share.ticket, "").sources;

        let browser = world.node().await.node;
        let file = soon(browser.resolve(root, "old/c", &sources))
            .await
            .unwrap();
        soon(browser.look(file, &sources)).await.unwrap();
        let listing = soon(browser.list(root, &sources, 100)).await.unwrap();
        assert_eq!(listing.files.len(), 4);
        let first = world.node().await;
        get(&first, &share.ticket).await;

        // With the sharer gone, the bystander is the only provider until the first receiver is one.
        soon(sharer.node.shutdown()).await.unwrap();
        let second = world.node().await;
        tokio::join!(get(&second, &share.ticket), async {
            world.has_misled(&second).await;
            soon(first.node.announce(root)).await.unwrap();
        });

        // A repair names no source, and wants only a part.
        let repairer = world.node().await;
        let node = repairer.node.within(root);
        let part = repairer.path("c");
        soon(node.get(Get::new(file, &part), |_| {})).await.unwrap();
        assert!(std::fs::read(part).unwrap() == content(FILE, 2));
        world.assert_unknown(&share);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_relay_that_carries_the_whole_share_learns_no_block() {
    let world = World::new(Network::Private).await;
    // The relay sees TCP ports on which these nodes do not listen, so hole punching fails.
    let behind_nat = |options: &mut Options| {
        options.listen = vec![QUIC.parse().unwrap()];
        options.relays = vec![world.bystander.address.clone()];
    };
    let sharer = world.node_with(behind_nat).await;
    let mut share = share(&sharer).await;
    share.ticket.addresses.retain(is_relayed);
    // Without a DHT, the receiver cannot learn the sharer's other addresses.
    let receiver = start(QUIC, &[]).await;
    get(&receiver, &share.ticket).await;
    let carried = |one: &Received| one.protocol == STOP_PROTOCOL_NAME && one.bytes.len() > 4 * FILE;
    world.bystander.receives(1, carried).await;
    world.assert_unknown(&share);
}

/// Serves a store's blocks but one.
struct Without(DiskStore, Cid);

impl BlockSource for Without {
    fn local(&self, cid: &Cid) -> Option<Local> {
        self.0.local(cid).filter(|_| *cid != self.1)
    }

    fn read(&self, cid: &Cid) -> Result<Bytes, ReadError> {
        self.0.read(cid)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn two_receivers_complete_each_other_when_neither_source_has_everything() {
    let world = World::new(Network::Lan).await;
    let sharer = world.node().await;
    let share = share(&sharer).await;
    soon(sharer.node.shutdown()).await.unwrap();
    let mut sides = Vec::new();
    for file in share.files().take(2) {
        let blocks = Arc::new(Without(sharer.node.store().clone(), file));
        let source = world
            .node_with(|options| options.source = Some(blocks))
            .await;
        let ticket = soon(source.node.ticket(share.ticket.cid)).await.unwrap();
        sides.push((world.node().await, ticket, source));
    }
    let [(one, first, _), (other, second, _)] = &sides[..] else {
        panic!("the share has fewer than two files");
    };
    soon(one.node.join(vec![other.address().await]))
        .await
        .unwrap();
    tokio::join!(get(one, first), get(other, second));
    world.assert_unknown(&share);
}

/// Computes a proof as `src/proof.rs` defines it.
fn proof(cid: &Cid, prover: PeerId, verifier: PeerId) -> Vec<u8> {
    let key = blake3::derive_key("peerglass proof 1: knows a CID", &cid.hash().to_bytes());
    let ids = [prover.to_bytes(), verifier.to_bytes()].concat();
    blake3::keyed_hash(&key, &ids).as_bytes().to_vec()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proof_is_answered_only_from_its_prover_and_only_for_what_is_shared() {
    let world = World::new(Network::Private).await;
    let (sharer, receiver) = (world.node().await, world.node().await);
    let share = share(&sharer).await;
    get(&receiver, &share.ticket).await;
    let root = share.ticket.cid;
    let bystander = &world.bystander;
    let sharer_id = sharer.node.id();
    let receiver_id = receiver.node.id();
    let overheard = proof(&root, receiver_id, bystander.id);
    bystander.receives(1, |one| one.bytes == overheard).await;
    let answer = async |to, proof: &[u8]| {
        let mut stream = bystander.open(to, PROOF).await;
        let mut answer = Vec::new();
        stream.write_all(proof).await.unwrap();
        stream.flush().await.unwrap();
        soon(stream.read_to_end(&mut answer)).await.unwrap();
        answer
    };
    for to in [sharer_id, receiver_id] {
        assert_eq!(answer(to, &overheard).await, [0u8; 0]);
    }
    let of_another = proof(&root, receiver_id, sharer_id);
    assert_eq!(answer(sharer_id, &of_another).await, [0u8; 0]);

    let own = proof(&root, bystander.id, sharer_id);
    assert_eq!(
        answer(sharer_id, &own).await,
        proof(&root, sharer_id, bystander.id)
    );
    soon(sharer.node.unshare(root)).await.unwrap();
    assert_eq!(answer(sharer_id, &own).await, [0u8; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_peer_that_proves_that_it_knows_a_share_learns_of_its_receivers() {
    let world = World::new(Network::Private).await;
    let sharer = world.node().await;
    let bystander = &world.bystander;
    let share = share(&sharer).await;
    soon(sharer.node.shutdown()).await.unwrap();
    // The receivers stay, because they lack a block.
    let blocks = Without(sharer.node.store().clone(), share.files().last().unwrap());
    let root = share.ticket.cid;
    let blocks = Arc::new(blocks);
    let source = world.node_with(|it| it.source = Some(blocks)).await;
    let ticket = soon(source.node.ticket(root)).await.unwrap();
    let other = source.share("other", FILE, 9).await.cid;
    soon(
        source
            .node
            .share(&sharer.path("tax"), Default::default(), |_| {}),
    )
    .await
    .unwrap();
    let (first, second) = (world.node().await, world.node().await);
    let ids = [first.node.id(), second.node.id()];
    let answer = async |proof: Vec<u8>| {
        let mut stream = bystander.open(source.node.id(), MEMBERS).await;
        stream.write_all(&proof).await.unwrap();
        stream.flush().await.unwrap();
        let mut answer = Vec::new();
        soon(stream.read_to_end(&mut answer)).await.unwrap();
        ids.map(|id| answer.windows(38).any(|it| it == id.to_bytes()))
    };
    let asking = async {
        while !soon(first.node.status())
            .await
            .unwrap()
            .ways
            .contains_key(&ids[1])
        {
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
        let own = bystander.id;
        let to = source.node.id();
        for wrong in [
            proof(&root, ids[0], to),
            proof(&other, own, to),
            vec![0; 32],
        ] {
            assert_eq!(answer(wrong).await, [false; 2]);
        }
        world.assert_unknown(&share);
        assert_eq!(answer(proof(&root, own, to)).await, [true; 2]);
    };
    tokio::select! {
        () = soon(asking) => {}
        _ = async { tokio::join!(first.fetch(&ticket), second.fetch(&ticket)) } => panic!("it ended"),
    }
}

/// Asks whether `home` has `cid`, as another IPFS program would, and waits for the answer.
async fn want(bystander: &Bystander, home: &TestNode, cid: Cid) {
    let mut message = wants(&[cid], false);
    message.wants[0].kind = WantKind::Have;
    let mut stream = bystander.open(home.node.id(), BITSWAP).await;
    stream
        .write_all(&encode(&message, Version::V1_2, &[]))
        .await
        .unwrap();
    stream.close().await.unwrap();
    // A small block is sent in place of the HAVE that would name it.
    let block = home.node.store().read(&cid).unwrap();
    bystander
        .receives(1, |one| one.names(&cid) || one.contains(&block))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repair_asks_a_peer_that_has_wanted_the_root_but_not_one_that_wanted_a_file() {
    let world = World::new(Network::Private).await;
    let sharer = world.node().await;
    let share = share(&sharer).await;
    let root = share.ticket.cid;
    let bystander = &world.bystander;
    let lost = cid_of(RAW, HashKind::Blake3, b"lost");
    let node = sharer.node.within(root);
    let repair = || node.get(Get::new(lost, sharer.path("lost")), |_| {});
    let is_asked = |one: &Received| one.names(&lost);

    want(bystander, &sharer, share.files().next().unwrap()).await;
    tokio::select! {
        ended = repair() => panic!("{ended:?}"),
        () = world.has_misled(&sharer) => {}
    }
    assert!(!bystander.received.borrow().iter().any(is_asked));

    want(bystander, &sharer, root).await;
    tokio::select! {
        ended = repair() => panic!("{ended:?}"),
        () = bystander.receives(1, is_asked) => {}
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_peer_that_proves_the_cid_is_asked_without_waiting_for_a_silent_source() {
    let world = World::new(Network::Lan).await;
    let sharer = world.node().await;
    let mut ticket = share(&sharer).await.ticket;
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("/ip4/127.0.0.1/tcp/{}", silent.local_addr().unwrap().port());
    (ticket.peer, ticket.addresses) = (PeerId::random(), vec![address.parse().unwrap()]);
    let getter = world.node().await;
    soon(getter.node.join(vec![sharer.address().await]))
        .await
        .unwrap();
    get(&getter, &ticket).await;
    // A fetch that waits for the source ends only after a dial has failed.
    let attempts = soon(getter.node.attempts()).await.unwrap();
    let dial = attempts.iter().find(|it| it.peer.id == ticket.peer);
    assert_eq!(dial.unwrap().outcome, peerglass_node::Outcome::Pending);
}
