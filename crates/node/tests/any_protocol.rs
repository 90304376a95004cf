//! Hosted protocols on real nodes: peers discover each other, detect failures and recover their
//! saved state after a restart.

use std::time::Duration;

use crate::common::{TCP, TestNode, options, soon, start};
use peerglass_agree::Raft;
use peerglass_agree::raft;
use peerglass_core::Peer;
use peerglass_node::http::Server;
use peerglass_node::{Ended, News, Node, Otlp, PeerInfo, RunError, Running, identity};
use peerglass_overlay::Swim;
use peerglass_overlay::swim::{self, Command, Config, Event};
use tempfile::TempDir;

/// Returns a configuration with short intervals.
fn quick() -> Config {
    Config {
        period: Duration::from_millis(100),
        timeout: Duration::from_millis(40),
        ..Config::default()
    }
}

struct Member {
    node: Node,
    group: Running<Swim>,
    _directory: TempDir,
}

async fn member(first: Option<&PeerInfo>) -> Member {
    let TestNode { node, directory } = start(TCP, &[]).await;
    let group = node
        .run(Swim::default(), quick(), swim::Wire)
        .await
        .unwrap();
    if let Some(first) = first {
        let contact = node.meet(first.clone()).await.unwrap().unwrap();
        group.command(Command::Join { contact }).await.unwrap();
    }
    Member {
        node,
        group,
        _directory: directory,
    }
}

/// Waits until a member emits the event for the peer with this id.
async fn expect_event(member: &mut Member, of: &PeerInfo, wanted: fn(&Event) -> Option<Peer>) {
    soon(async {
        loop {
            let News::Event(event) = member.group.next().await.unwrap() else {
                continue;
            };
            if let Some(peer) = wanted(&event) {
                let known = member.node.peer(peer).await.unwrap();
                if known.is_some_and(|known| known.id == of.id) {
                    return;
                }
            }
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn members_find_each_other_and_detect_a_failure() {
    let first = member(None).await;
    let contact = first.node.info().await.unwrap();
    let mut members = vec![first];
    for _ in 0..4 {
        members.push(member(Some(&contact)).await);
    }
    let last = members[4].node.info().await.unwrap();
    for member in &mut members[..4] {
        expect_event(member, &last, |event| match event {
            Event::Joined { peer } => Some(*peer),
            _ => None,
        })
        .await;
    }
    // The member stops without leaving the group.
    members.pop().unwrap().node.shutdown().await.unwrap();
    for member in &mut members {
        expect_event(member, &last, |event| match event {
            Event::Failed { peer } => Some(*peer),
            _ => None,
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn connected_peers_with_the_same_protocol_are_announced() {
    let mut one = member(None).await;
    let other = member(None).await;
    let place = other.node.info().await.unwrap();
    // Connected for another reason.
    let at = place.addresses[0].clone().with_p2p(place.id).unwrap();
    one.node.join(vec![at]).await.unwrap();
    let met = soon(one.group.next()).await.unwrap();
    let News::Met(peer) = met else {
        panic!("{met:?}")
    };
    assert_eq!(one.node.peer(peer).await.unwrap().unwrap().id, place.id);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_runs_one_peer_of_a_protocol_and_says_why_it_ended() {
    let mut member = member(None).await;
    let second = member.node.run(Swim::default(), quick(), swim::Wire).await;
    assert!(matches!(second, Err(RunError::Twice("swim"))));
    member.node.shutdown().await.unwrap();
    let ended = soon(async {
        loop {
            if let Err(ended) = member.group.next().await {
                return ended;
            }
        }
    })
    .await;
    std::assert_matches!(ended, Ended::Stopped);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_trace_exporter_stops_retrying() {
    let collector = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let server = Server::at(&collector.local_addr().unwrap().to_string()).unwrap();
    let mut first = member(None).await;
    let otlp = Otlp::start(&first.node, server).await.unwrap().unwrap();
    let contact = first.node.info().await.unwrap();
    let second = member(Some(&contact)).await;
    let joiner = second.node.info().await.unwrap();
    expect_event(&mut first, &joiner, |event| match event {
        Event::Joined { peer } => Some(*peer),
        _ => None,
    })
    .await;
    // The shutdown flushes a batch, which the collector never accepts.
    first.node.shutdown().await.unwrap();
    drop(soon(collector.accept()).await.unwrap());
    let mut status = otlp.status();
    drop(otlp);
    soon(async { while status.changed().await.is_ok() {} }).await;
}

/// Three servers that know each other by the same numbers.
struct Servers {
    directories: Vec<TempDir>,
    group: Vec<PeerInfo>,
    running: Vec<Option<(Node, Running<Raft>)>>,
}

impl Servers {
    async fn start() -> Self {
        let directories: Vec<TempDir> = (0..3).map(|_| tempfile::tempdir().unwrap()).collect();
        let member = |directory: &TempDir| {
            let data = directory.path().join("data");
            std::fs::create_dir(&data).unwrap();
            PeerInfo {
                id: identity::load_or_create(&data)
                    .unwrap()
                    .public()
                    .to_peer_id(),
                addresses: Vec::new(),
            }
        };
        let group = directories.iter().map(member).collect();
        let running = vec![None, None, None];
        let mut servers = Self {
            directories,
            group,
            running,
        };
        for me in 0..3 {
            servers.up(me).await;
        }
        servers
    }

    async fn up(&mut self, me: usize) {
        let mut options = options(self.directories[me].path(), TCP, &[]);
        options.group = self.group.clone();
        let node = Node::start(options).await.unwrap();
        self.group[me] = node.info().await.unwrap();
        for (other, _) in self.running.iter().flatten() {
            other.meet(self.group[me].clone()).await.unwrap();
            node.meet(other.info().await.unwrap()).await.unwrap();
        }
        let config = raft::Config {
            servers: (0..3).map(Peer).collect(),
            ..raft::Config::default()
        };
        let running = node.run(Raft::default(), config, raft::Wire).await.unwrap();
        self.running[me] = Some((node, running));
    }

    async fn down(&mut self, me: usize) {
        let (node, _) = self.running[me].take().unwrap();
        node.shutdown().await.unwrap();
    }

    /// Proposes a command until it is committed at this server.
    async fn commit(&mut self, at: usize, text: &str) {
        let (_, running) = self.running[at].as_mut().unwrap();
        let command: std::sync::Arc<[u8]> = text.as_bytes().into();
        soon(async {
            loop {
                let propose = raft::Command::Propose {
                    command: command.clone(),
                };
                running.command(propose).await.unwrap();
                let committed = async {
                    loop {
                        if let News::Event(raft::Event::Committed { command: told, .. }) =
                            running.next().await.unwrap()
                            && told == command
                        {
                            return;
                        }
                    }
                };
                if tokio::time::timeout(Duration::from_millis(500), committed)
                    .await
                    .is_ok()
                {
                    return;
                }
            }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_server_keeps_its_log_and_catches_up() {
    let mut servers = Servers::start().await;
    servers.commit(0, "one").await;
    servers.down(2).await;
    servers.commit(1, "two").await;
    servers.up(2).await;
    // Its own log and the others' agree on all that was committed, from the first entry on.
    let (_, running) = servers.running[2].as_mut().unwrap();
    let mut heard = Vec::new();
    soon(async {
        while heard.last().is_none_or(|last| last != b"two") {
            if let News::Event(raft::Event::Committed { command, .. }) =
                running.next().await.unwrap()
                && heard
                    .last()
                    .is_none_or(|last: &Vec<u8>| last[..] != command[..])
            {
                heard.push(command.to_vec());
            }
        }
    })
    .await;
    assert_eq!(heard, [b"one".to_vec(), b"two".to_vec()]);
}
