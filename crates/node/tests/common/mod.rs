//! Nodes on loopback, in directories of their own, with a limit on every wait.

#![allow(
    unreachable_pub,
    missing_docs,
    clippy::expect_used,
    reason = "test helpers are no API, and may panic as tests do"
)]

pub mod proxy;
pub mod raw;

use std::future::Future;
use std::path::{Path, PathBuf};
use std::time::Duration;

use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use peerglass_node::{Fetched, Get, GetError, Node, Notice, Options, Ticket};
use peerglass_store::{Cid, HashKind, ImportOptions, cid_of};
use tempfile::TempDir;

pub const TCP: &str = "/ip4/127.0.0.1/tcp/0";
pub const QUIC: &str = "/ip4/127.0.0.1/udp/0/quic-v1";

/// A hang is a failure.
pub async fn soon<T>(what: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(60), what)
        .await
        .expect("it did not happen within a minute")
}

/// A node and the directory it lives in.
pub struct TestNode {
    pub node: Node,
    pub directory: TempDir,
}

impl TestNode {
    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// A file with bytes that differ from block to block.
    pub fn file(&self, name: &str, bytes: usize, seed: u8) -> PathBuf {
        let path = self.path(name);
        std::fs::write(&path, content(bytes, seed)).unwrap();
        path
    }

    /// Shares a new [`TestNode::file`].
    pub async fn share(&self, name: &str, bytes: usize, seed: u8) -> Ticket {
        self.share_path(&self.file(name, bytes, seed)).await
    }

    pub async fn share_path(&self, path: &Path) -> Ticket {
        let shared = self.node.share(path, ImportOptions::default(), |_| {});
        soon(shared).await.unwrap().ticket
    }

    /// Fetches to the path `copy`.
    pub async fn fetch(&self, ticket: &Ticket) -> Result<Fetched, GetError> {
        let get = Get::by_ticket(ticket, self.path("copy"));
        soon(self.node.get(get, |_| {})).await
    }

    /// Fetches to the path `copy`, without naming a source.
    pub async fn fetch_cid(&self, cid: Cid) -> Result<Fetched, GetError> {
        soon(self.node.get(Get::new(cid, self.path("copy")), |_| {})).await
    }

    /// Returns the node's address, with its peer id.
    pub async fn address(&self) -> Multiaddr {
        let info = self.node.info().await.unwrap();
        info.addresses[0].clone().with(Protocol::P2p(info.id))
    }
}

/// The CID of a raw block.
pub fn name(data: &[u8]) -> Cid {
    cid_of(0x55, HashKind::Blake3, data)
}

pub fn content(bytes: usize, seed: u8) -> Vec<u8> {
    let mut state = u64::from(seed) + 1;
    let mut out = vec![0_u8; bytes.next_multiple_of(8)];
    for word in out.as_chunks_mut::<8>().0 {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        *word = state.to_le_bytes();
    }
    out.truncate(bytes);
    out
}

pub fn options(directory: &Path, listen: &str, bootstrap: &[Multiaddr]) -> Options {
    let mut options = Options::new(directory.join("data"));
    options.listen = vec![listen.parse().unwrap()];
    options.bootstrap = bootstrap.to_vec();
    options
}

pub async fn start(listen: &str, bootstrap: &[Multiaddr]) -> TestNode {
    start_with(listen, bootstrap, |_| {}).await
}

pub async fn start_with(
    listen: &str,
    bootstrap: &[Multiaddr],
    change: impl FnOnce(&mut Options),
) -> TestNode {
    let directory = tempfile::tempdir().unwrap();
    let mut options = options(directory.path(), listen, bootstrap);
    change(&mut options);
    let node = Node::start(options).await.unwrap();
    TestNode { node, directory }
}

/// Nodes that have all joined through the first.
pub async fn network(count: usize, listen: &str) -> Vec<TestNode> {
    let mut nodes = vec![start(listen, &[]).await];
    let first = nodes[0].address().await;
    for _ in 1..count {
        let home = start(listen, std::slice::from_ref(&first)).await;
        let report = soon(home.node.joined()).await;
        assert!(report.contacts > 0, "{report:?}");
        nodes.push(home);
    }
    nodes
}

/// Waits for a notice that `wanted` picks.
pub async fn notice<T>(
    notices: &mut tokio::sync::broadcast::Receiver<Notice>,
    mut wanted: impl FnMut(Notice) -> Option<T>,
) -> T {
    soon(async {
        loop {
            match notices.recv().await {
                Ok(notice) => {
                    if let Some(found) = wanted(notice) {
                        return found;
                    }
                }
                Err(tokio::sync::broadcast::error::RecvError::Lagged(_)) => {}
                Err(error) => panic!("{error}"),
            }
        }
    })
    .await
}
