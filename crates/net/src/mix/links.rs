//! [`Links`]: all connections of a node or client, by peer.
//!
//! A node sends to another only on the link that it has dialled, so two that dial each other at
//! once need no tie-break. A client's link carries both directions. Unknown peers cannot displace
//! the nodes: each node has a slot of its own, and a new handshake replaces the oldest.

use std::collections::{BTreeMap, VecDeque};
use std::future::pending;
use std::io;
use std::time::Duration;

use peerglass_core::Peer;
use peerglass_mix::{Entry, Message};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;
use tokio::task::{AbortHandle, JoinSet};

use super::link::{Input, Inputs, Link};
use crate::log::TARGET;
use crate::transports::overflows::Overflows;

/// The maximum number of clients. With the nodes, they fit the usual limit of 1,024 open files.
const MAX_CLIENTS: usize = 640;
const MAX_HANDSHAKES: usize = 64;
/// The number of messages that wait for one link, and of those that wait for the driver.
const QUEUE: usize = 256;

pub(super) struct Links {
    nodes: Vec<Entry>,
    /// The X25519 key of each node.
    keys: Vec<[u8; 32]>,
    secret: [u8; 32],
    listener: Option<Listener>,
    outgoing: BTreeMap<Peer, mpsc::Sender<Message>>,
    /// The links that nodes have dialled. Dropping a sender closes its link.
    incoming: BTreeMap<Peer, mpsc::Sender<Message>>,
    /// The number of clients so far, from which the next one's handle follows.
    clients: u32,
    input_sender: Inputs,
    input_receiver: mpsc::Receiver<(Peer, Input)>,
    tasks: JoinSet<()>,
    /// The error of each unreachable node, by address.
    pub(super) failures: BTreeMap<String, String>,
    /// Counts the messages that were dropped at a full queue.
    pub(super) overflows: Overflows,
}

/// A listening socket, and the handshakes of the connections that it has accepted.
pub(super) struct Listener {
    socket: TcpListener,
    admits_clients: bool,
    handshakes: JoinSet<io::Result<Link>>,
    /// The handshakes in progress, oldest first.
    pending: VecDeque<AbortHandle>,
}

impl Links {
    pub(super) fn new(nodes: &[Entry], secret: [u8; 32], listener: Option<Listener>) -> Self {
        let (input_sender, input_receiver) = mpsc::channel(QUEUE);
        Self {
            nodes: nodes.to_vec(),
            keys: nodes.iter().map(|node| node.key().exchange_key()).collect(),
            secret,
            listener,
            outgoing: BTreeMap::new(),
            incoming: BTreeMap::new(),
            clients: 0,
            input_sender,
            input_receiver,
            tasks: JoinSet::new(),
            failures: BTreeMap::new(),
            overflows: Overflows::default(),
        }
    }

    /// Sends a message, and dials a node if necessary. The message is dropped if the link's queue
    /// is full.
    pub(super) fn send(&mut self, to: Peer, message: Message) {
        if !self.outgoing.contains_key(&to) {
            self.dial(to);
        }
        if let Some(link) = self.outgoing.get(&to)
            && let Err(TrySendError::Full(_)) = link.try_send(message)
        {
            self.overflows.increment();
        }
    }

    /// Waits for the next input of any link. It is cancel safe.
    pub(super) async fn next(&mut self) -> (Peer, Input) {
        loop {
            let accepted = async {
                match &mut self.listener {
                    Some(listener) => listener.next(self.secret).await,
                    None => pending().await,
                }
            };
            tokio::select! {
                Some((peer, input)) = self.input_receiver.recv() => {
                    self.update_status(peer, &input);
                    return (peer, input);
                }
                link = accepted => self.admit(link),
                Some(_) = self.tasks.join_next() => {}
            }
        }
    }

    fn update_status(&mut self, peer: Peer, input: &Input) {
        let address = self.nodes.get(peer.index()).map(Entry::address);
        match input {
            Input::Message(_) => {}
            Input::Opened => drop(address.and_then(|it| self.failures.remove(it))),
            Input::Closed(why) => {
                self.outgoing.remove(&peer);
                self.failures
                    .extend(address.map(|address| (address.to_owned(), why.to_string())));
            }
        }
    }

    fn dial(&mut self, peer: Peer) {
        let Some(node) = self.nodes.get(peer.index()).cloned() else {
            return;
        };
        let (sender, outgoing) = mpsc::channel(QUEUE);
        let secret = self.secret;
        let inputs = self.input_sender.clone();
        self.outgoing.insert(peer, sender);
        self.tasks.spawn(async move {
            let run = async {
                let link = Link::dial(&node, secret).await?;
                let _ = inputs.send((peer, Input::Opened)).await;
                link.run(peer, outgoing, &inputs).await
            };
            if let Err(why) = run.await {
                let _ = inputs.send((peer, Input::Closed(why))).await;
            }
        });
    }

    fn admit(&mut self, link: Link) {
        let key = link.remote_key();
        let node = self
            .keys
            .iter()
            .position(|other| Some(*other) == key)
            .map(|at| Peer(at as u32));
        let Some(peer) = node.or_else(|| self.new_client()) else {
            return;
        };
        let (sender, outgoing) = mpsc::channel(QUEUE);
        let inputs = self.input_sender.clone();
        let links = if node.is_some() {
            &mut self.incoming
        } else {
            &mut self.outgoing
        };
        links.insert(peer, sender);
        self.tasks.spawn(async move {
            // Only the outbound link to a node determines whether that node is reachable.
            if let (Err(why), None) = (link.run(peer, outgoing, &inputs).await, node) {
                let _ = inputs.send((peer, Input::Closed(why))).await;
            }
        });
    }

    /// Returns an unused handle, if there is room for a client.
    fn new_client(&mut self) -> Option<Peer> {
        self.listener.as_ref().filter(|it| it.admits_clients)?;
        let first = Peer(self.nodes.len() as u32);
        if self.outgoing.range(first..).count() >= MAX_CLIENTS {
            tracing::warn!(target: TARGET, limit = MAX_CLIENTS, "provider is full: client refused");
            return None;
        }
        loop {
            self.clients = self.clients.wrapping_add(1);
            let peer = Peer(self.clients);
            if peer >= first && !self.outgoing.contains_key(&peer) {
                return Some(peer);
            }
        }
    }
}

impl Listener {
    pub(super) fn new(socket: TcpListener, admits_clients: bool) -> Self {
        Self {
            socket,
            admits_clients,
            handshakes: JoinSet::new(),
            pending: VecDeque::new(),
        }
    }

    /// Waits for a connection whose handshake succeeds. It is cancel safe.
    async fn next(&mut self, secret: [u8; 32]) -> Link {
        loop {
            tokio::select! {
                stream = accept(&self.socket) => {
                    self.pending.retain(|handshake| !handshake.is_finished());
                    if self.pending.len() >= MAX_HANDSHAKES {
                        self.pending.drain(..1).for_each(|oldest| oldest.abort());
                    }
                    self.pending.push_back(self.handshakes.spawn(Link::accept(stream, secret)));
                }
                Some(ended) = self.handshakes.join_next() => {
                    if let Ok(Ok(link)) = ended {
                        return link;
                    }
                }
            }
        }
    }
}

async fn accept(socket: &TcpListener) -> TcpStream {
    loop {
        match socket.accept().await {
            Ok((stream, _)) => return stream,
            // Without free file descriptors it would fail again at once.
            Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use peerglass_mix::SecretRng;
    use peerglass_mix::sphinx::{Hop, Packet};

    use super::*;

    #[test]
    fn a_full_link_counts_as_an_overflow_and_a_closed_one_does_not() {
        let route = [Hop::new([1; 32], [9; 32], Duration::ZERO)];
        let packet = Packet::new(&route, b"", &mut SecretRng::new([0; 32])).unwrap();
        let mut links = Links::new(&[], [0; 32], None);
        let (sender, receiver) = mpsc::channel(1);
        links.outgoing.insert(Peer(0), sender);
        (0..3).for_each(|_| links.send(Peer(0), Message::Packet(packet.clone())));
        drop(receiver);
        links.send(Peer(0), Message::Packet(packet));
        assert_eq!(links.overflows.take(), Some(2));
    }
}
