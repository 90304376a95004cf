//! Runs any protocol on real peers.
//!
//! A protocol that runs in the simulator runs here unchanged: pass a node the protocol, its
//! configuration and its codec. The node discovers peers, transports messages, runs timers, and
//! persists what the protocol saves before it applies any other effect.
//!
//! ```no_run
//! # use peerglass_node::run::News;
//! # use peerglass_node::{Node, Options};
//! # use peerglass_overlay::swim::{Command, Config, Swim, Wire};
//! # async fn group() -> Result<(), Box<dyn std::error::Error>> {
//! let node = Node::start(Options::new("data")).await?;
//! let mut group = node.run(Swim::default(), Config::default(), Wire).await?;
//! while let Ok(news) = group.next().await {
//!     match news {
//!         News::Met(contact) => group.command(Command::Join { contact }).await?,
//!         News::Event(event) => println!("{event:?}"),
//!     }
//! }
//! # Ok(())
//! # }
//! ```
//!
//! Peers are discovered automatically on the `lan` network, or added with [`Node::meet`]. A
//! configuration that names peers, as Raft's does, refers to the same peers on all nodes if they
//! start with the same [`Options::group`](crate::Options::group).

use std::any::Any;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use peerglass_core::codec::Codec;
use peerglass_core::{Peer, Protocol};
use peerglass_store::{SavedError, SavedFile};
use peerglass_wired::{AnyPeer, Wired};
use tokio::sync::{mpsc, oneshot};

use crate::driver::hosted::HostedProtocol;
use crate::driver::requests::Request;
use crate::error::{Ended, RunError, Stopped};
use crate::node::{Node, PeerInfo};

/// The subdirectory of the data directory that holds the protocols' saved state.
const SAVED: &str = "protocols";

/// Maximum time to wait for a write that a stopped protocol still has in progress.
const PENDING_WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// Deletes the protocols' saved state in a node's data directory. No protocol may be running.
pub fn forget(data_dir: &Path) -> io::Result<()> {
    match std::fs::remove_dir_all(data_dir.join(SAVED)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// A notification from a running protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum News<E> {
    /// A connected peer runs the same protocol, and can be used to join it.
    Met(Peer),
    /// The protocol emitted an event.
    Event(E),
}

/// A protocol that runs on a node. It stops when this is dropped.
pub struct Running<P: Protocol> {
    hosted: Hosted,
    news: mpsc::UnboundedReceiver<News<P::Event>>,
}

impl<P: Protocol<Command: Send + 'static>> Running<P> {
    /// Sends a command to the protocol.
    pub async fn command(&self, command: P::Command) -> Result<(), Stopped> {
        self.hosted.command(Box::new(command)).await
    }

    /// Returns the next notification, or the reason why the protocol ended. Unread notifications
    /// accumulate in memory.
    pub async fn next(&mut self) -> Result<News<P::Event>, Ended> {
        match self.news.recv().await {
            Some(news) => Ok(news),
            None => Err(self.hosted.ended().await),
        }
    }
}

/// A type-erased protocol that runs on a node. It stops when this is dropped.
#[derive(Debug)]
pub struct Hosted {
    name: &'static str,
    requests: mpsc::Sender<Request>,
    ended: oneshot::Receiver<Ended>,
}

impl Hosted {
    /// Sends a command to the protocol. A command of the wrong type is ignored.
    pub async fn command(&self, command: Box<dyn Any + Send>) -> Result<(), Stopped> {
        let of = self.name;
        let request = Request::Command { of, command };
        self.requests.send(request).await.map_err(|_| Stopped)
    }

    /// Waits until the protocol has ended, and returns the reason. Later calls return
    /// [`Ended::Stopped`].
    pub async fn ended(&mut self) -> Ended {
        if self.ended.is_terminated() {
            return Ended::Stopped;
        }
        (&mut self.ended).await.unwrap_or(Ended::Stopped)
    }

    /// Stops the protocol without notifying its peers. Returns its final state, or `None` if it had
    /// already ended.
    pub async fn stop(self) -> Option<Box<dyn AnyPeer>> {
        if self.has_ended() {
            return None;
        }
        let (reply, state) = oneshot::channel();
        let reply = Some(reply);
        let request = Request::StopHosted {
            of: self.name,
            reply,
        };
        self.requests.send(request).await.ok()?;
        state.await.ok()?
    }

    /// Whether this instance has ended. Its name may then belong to a later one.
    fn has_ended(&self) -> bool {
        self.ended.is_terminated() || !self.ended.is_empty()
    }
}

impl Drop for Hosted {
    fn drop(&mut self) {
        if self.has_ended() {
            return;
        }
        let request = Request::StopHosted {
            of: self.name,
            reply: None,
        };
        // If the driver's queue is full, the protocol runs on until the node stops.
        let _ = self.requests.try_send(request);
    }
}

impl Node {
    /// Runs a protocol on this node, restoring its saved state if it ran here before. A node runs
    /// one instance of each protocol.
    pub async fn run<P>(
        &self,
        protocol: P,
        config: P::Config,
        codec: impl Codec<Message = P::Message> + 'static,
    ) -> Result<Running<P>, RunError>
    where
        P: Protocol<Config: Send + Sync, Message: Send, Timer: Send, Command: 'static, Event: Send>
            + Send
            + 'static,
    {
        let (sender, news) = mpsc::unbounded_channel();
        // Send errors are ignored: if the receiver was dropped, the protocol is being stopped.
        let on_peer = sender.clone();
        let on_peer = Box::new(move |peer| drop(on_peer.send(News::Met(peer))));
        let on_event = Box::new(move |_, event| drop(sender.send(News::Event(event))));
        let wired = Wired::new(protocol, Arc::new(config), Arc::new(codec), on_event);
        let hosted = self.host(Box::new(wired), on_peer).await?;
        Ok(Running { hosted, news })
    }

    /// Runs a type-erased protocol on this node. `on_peer` is called for each connected peer that
    /// runs the same protocol.
    pub async fn host(
        &self,
        machine: Box<dyn AnyPeer>,
        on_peer: Box<dyn FnMut(Peer) + Send>,
    ) -> Result<Hosted, RunError> {
        let name = machine.name();
        if self
            .request(|reply| Request::Runs { of: name, reply })
            .await?
        {
            return Err(RunError::Twice(name));
        }
        let directory = self.inner.data_dir.join(SAVED);
        let open = crate::blocking(move || {
            peerglass_store::private::directory(&directory).map_err(|source| {
                RunError::Directory {
                    path: directory.clone(),
                    source,
                }
            })?;
            let file = directory.join(format!("{name}.redb"));
            // The previous instance may still be writing.
            let began = Instant::now();
            loop {
                match SavedFile::open(&file) {
                    Err(SavedError::InUse(_)) if began.elapsed() < PENDING_WRITE_TIMEOUT => {
                        std::thread::sleep(Duration::from_millis(20));
                    }
                    opened => return Ok::<_, RunError>(opened?),
                }
            }
        });
        let (disk, saved) = open.await?;
        let (sender, ended) = oneshot::channel();
        let hosted = HostedProtocol {
            machine,
            disk,
            saved,
            on_peer,
            ended: sender,
        };
        let run = |reply| Request::Run { hosted, reply };
        self.request(run).await??;
        Ok(Hosted {
            name,
            requests: self.inner.requests.clone(),
            ended,
        })
    }

    /// Returns the handle by which protocols on this node refer to `peer`, which need not be
    /// connected. Returns `None` if the address book is full. The peer stays in the book as long as
    /// the node runs.
    pub async fn meet(&self, peer: PeerInfo) -> Result<Option<Peer>, Stopped> {
        self.request(|reply| Request::PinPeer { peer, reply }).await
    }

    /// Like [`Node::meet`], for a handle that goes to a protocol at once: it stays valid only while
    /// a protocol holds it.
    pub(crate) async fn enter(&self, peer: PeerInfo) -> Result<Option<Peer>, Stopped> {
        self.request(|reply| Request::AddPeer { peer, reply }).await
    }

    /// Returns the ID and addresses for a handle, or `None` if it is unknown.
    pub async fn peer(&self, peer: Peer) -> Result<Option<PeerInfo>, Stopped> {
        self.request(|reply| Request::PeerInfo { peer, reply })
            .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_ended_handle_can_be_awaited_again_and_stops_nothing() {
        for waits in 0..3 {
            let (requests, mut driver) = mpsc::channel(2);
            let (sender, ended) = oneshot::channel();
            let mut hosted = Hosted {
                name: "swim",
                requests,
                ended,
            };
            sender.send(Ended::Stopped).unwrap();
            for _ in 0..waits {
                std::assert_matches!(hosted.ended().await, Ended::Stopped);
            }
            let is_silent = async { driver.recv().await.is_none() };
            let (state, is_silent) = tokio::join!(hosted.stop(), is_silent);
            assert!(state.is_none() && is_silent);
        }
    }
}
