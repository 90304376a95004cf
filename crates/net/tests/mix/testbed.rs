//! A provider and three mixes on loopback.

use std::net::TcpListener;
use std::path::PathBuf;
use std::time::Duration;

use peerglass_net::mix::{self, Authority, Entry, Node, NodeOptions, Role, Traffic};
use peerglass_net::transports::{Mix, MixOptions};
use peerglass_net::{Net, Settings};
use tempfile::TempDir;

use crate::support::until;

pub(super) const HOUR: Duration = Duration::from_secs(3600);
/// An epoch so short that nodes publish their descriptors every second.
pub(super) const SHORT_EPOCH: Duration = Duration::from_secs(4);

/// Cover traffic costs CPU time, so tests with many clients or few messages send slowly.
pub(super) const FAST: Traffic = traffic(40);
pub(super) const SLOW: Traffic = traffic(300);

const fn traffic(send_interval: u64) -> Traffic {
    let millis = Duration::from_millis;
    Traffic::new(millis(5), millis(send_interval), millis(2_000))
}

/// A mixnet on loopback. Node 0 is the provider.
pub(super) struct Testbed {
    folder: TempDir,
    pub(super) entries: Vec<Entry>,
    /// The nodes' listeners. They stay open, so that no other test gets a stopped node's port.
    sockets: Vec<TcpListener>,
    pub(super) nodes: Vec<Node>,
}

impl Testbed {
    /// Creates the keys and the directory, and starts no node.
    pub(super) fn new(traffic: Traffic, epoch: Duration) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let sockets = Vec::from([(); 4].map(|()| TcpListener::bind("127.0.0.1:0").unwrap()));
        let entry = |(node, socket): (usize, &TcpListener)| {
            let role = if node == 0 { Role::Provider } else { Role::Mix };
            let address = socket.local_addr().unwrap().to_string();
            mix::init(&folder.path().join(format!("node{node}")), role, &address).unwrap()
        };
        let entries = sockets.iter().enumerate().map(entry).collect();
        let bed = Self {
            folder,
            entries,
            sockets,
            nodes: Vec::new(),
        };
        let authority = Authority::open(&bed.path("authority.key")).unwrap();
        authority
            .sign(
                &bed.path("mixnet.txt"),
                bed.entries.clone(),
                traffic,
                epoch,
                HOUR,
            )
            .unwrap();
        bed
    }

    pub(super) async fn start(traffic: Traffic, epoch: Duration) -> Self {
        let mut bed = Self::new(traffic, epoch);
        bed.start_nodes(4).await;
        until("all mixes are up", async || {
            bed.nodes[0].status().network.mixes == 3
        })
        .await;
        bed
    }

    pub(super) async fn start_nodes(&mut self, count: usize) {
        for node in 0..count {
            self.nodes
                .push(self.node(node, node).start().await.unwrap());
        }
    }

    pub(super) async fn restart(&mut self, node: usize) {
        self.nodes[node] = self.node(node, node).start().await.unwrap();
    }

    /// Returns the options for running `node` at the address of node `at`.
    pub(super) fn node(&self, node: usize, at: usize) -> NodeOptions {
        let socket = self.sockets[at].try_clone().unwrap();
        socket.set_nonblocking(true).unwrap();
        let options = Node::options(self.path(&format!("node{node}")), self.path("mixnet.txt"));
        options.listener(socket.try_into().unwrap())
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(super) fn options(&self) -> MixOptions {
        Mix::options(self.path("mixnet.txt"))
    }

    /// Returns the settings of a file that selects the mixnet, and has the line `more`.
    pub(super) fn settings(&self, name: &str, more: &str) -> Settings {
        let transports = if more.starts_with("mode") {
            ""
        } else {
            "carriers = [\"mix\"]"
        };
        let file = self.path(&format!("{name}.toml"));
        std::fs::write(
            &file,
            format!("{transports}\nmix.directory = \"mixnet.txt\"\n{more}"),
        )
        .unwrap();
        Settings::read(&file).unwrap()
    }

    pub(super) async fn peer(&self, name: &str, more: &str) -> Net {
        self.settings(name, more).start().await.unwrap()
    }
}
