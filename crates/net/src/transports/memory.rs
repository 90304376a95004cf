//! [`Hub`]: an in-process transport, for testing applications in real time.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};

use bytes::Bytes;
use peerglass_mail::{Tier, TransportInfo};
use tokio::sync::mpsc;

use super::overflows::{self, Overflows};
use crate::transport::{Address, Signal, Transport};

/// Maximum number of frames queued for one peer. More are lost, as on any network.
const QUEUE: usize = 4_096;

/// An in-process network of peers. Clones are the same hub. Peers that are plugged into several
/// hubs have several paths to each other, and [`Hub::cut`] makes one fail.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// use peerglass_net::transports::Hub;
/// use peerglass_net::{Item, Settings};
///
/// let (hub, folder) = (Hub::default(), tempfile::tempdir()?);
/// let start = |name: &str| Settings::new(folder.path().join(name)).named(name).carrier(hub.plug()).start();
/// let (alice, bob) = (start("alice").await?, start("bob").await?);
/// alice.add(bob.card());
/// bob.add(alice.card());
///
/// let mut sent = alice.send(bob.key(), "hello").await?;
/// let Some(Item::Message(message)) = bob.next().await else { panic!("a message") };
/// assert_eq!(message.text(), Some("hello"));
/// sent.delivered().await?;
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct Hub(Arc<Mutex<Inner>>);

#[derive(Debug)]
struct Inner {
    about: TransportInfo,
    plugs: BTreeMap<Address, mpsc::Sender<Signal>>,
    next: u32,
    is_cut: bool,
}

impl Default for Hub {
    fn default() -> Self {
        Self::like(TransportInfo {
            frame: 16 << 10,
            ..TransportInfo::new("hub", Tier::Direct)
        })
    }
}

impl Hub {
    /// Creates a hub whose transports have the given name and properties.
    #[must_use]
    pub fn like(about: TransportInfo) -> Self {
        Self(Arc::new(Mutex::new(Inner {
            about,
            plugs: BTreeMap::new(),
            next: 0,
            is_cut: false,
        })))
    }

    /// Returns a transport for one more peer.
    #[must_use]
    pub fn plug(&self) -> Plug {
        let (frames, inbox) = mpsc::channel(QUEUE);
        let own = self.with(|hub| {
            hub.next += 1;
            let own: Address = format!("plug-{}", hub.next).into();
            hub.plugs.insert(Arc::clone(&own), frames);
            own
        });
        self.signal_places();
        Plug {
            hub: self.clone(),
            own,
            inbox,
            overflows: Overflows::default(),
        }
    }

    /// Drops all frames from now on if `is_cut`, and otherwise resumes delivery.
    pub fn cut(&self, is_cut: bool) {
        self.with(|hub| hub.is_cut = is_cut);
    }

    fn with<T>(&self, change: impl FnOnce(&mut Inner) -> T) -> T {
        change(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Sends each peer the addresses of all the others.
    fn signal_places(&self) {
        self.with(|hub| {
            let all: Vec<Address> = hub.plugs.keys().cloned().collect();
            for (own, plug) in &hub.plugs {
                let others = all.iter().filter(|other| *other != own).cloned();
                // A peer whose queue is full gets the list at the next change.
                let _ = plug.try_send(Signal::Places(others.collect()));
            }
        });
    }
}

/// One peer's end of a [`Hub`].
#[derive(Debug)]
pub struct Plug {
    hub: Hub,
    own: Address,
    inbox: mpsc::Receiver<Signal>,
    /// Counts this peer's frames that were dropped at a receiver's full queue.
    overflows: Overflows,
}

impl Transport for Plug {
    fn about(&self) -> TransportInfo {
        self.hub.with(|hub| hub.about.clone())
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Signal> {
        // The hub holds the sender for as long as this plug exists.
        self.inbox.poll_recv(cx).map(|signal| {
            signal.unwrap_or_else(|| Signal::Down("disconnected from the hub".to_owned()))
        })
    }

    fn take_overflows(&mut self) -> Option<(&'static str, u64)> {
        Some((overflows::FRAME, self.overflows.take()?))
    }

    fn send(&mut self, to: &Address, frame: Vec<u8>) -> Result<(), String> {
        let (from, frame) = (Arc::clone(&self.own), Bytes::from(frame));
        self.hub.with(|hub| {
            let plug = hub
                .plugs
                .get(to)
                .ok_or_else(|| format!("no peer at {to}"))?;
            if !hub.is_cut && plug.try_send(Signal::Frame { from, frame }).is_err() {
                self.overflows.increment();
            }
            Ok(())
        })
    }
}

impl Drop for Plug {
    fn drop(&mut self) {
        self.hub.with(|hub| hub.plugs.remove(&self.own));
        self.hub.signal_places();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn frames_beyond_a_queue_are_counted_and_logged() {
        let hub = Hub::default();
        let folder = tempfile::tempdir().unwrap();
        let mut sender = hub.plug();
        let receiver = hub.plug();
        // The list of places takes one slot.
        for _ in 0..QUEUE + 2 {
            sender.send(&receiver.own, Vec::new()).unwrap();
        }
        drop(receiver);
        let log = folder.path().join("log");
        let settings = crate::Settings::new(folder.path().join("peer")).log(&log);
        let net = settings.carrier(sender).start().await.unwrap();
        let metrics = net.metrics().await.unwrap();
        assert!(
            metrics.contains("{item=\"transport_frame\"} 3\n"),
            "{metrics}"
        );
        net.close().await;
        let log = std::fs::read_to_string(log).unwrap();
        assert_eq!(log.matches("transport_frame").count(), 1, "{log}");
    }
}
