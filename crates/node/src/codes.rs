//! [`Codes`]: short transfer codes for shares, which can be read out on the phone.
//!
//! ```no_run
//! # use std::time::Duration;
//! # use peerglass_node::{Node, Options};
//! # use peerglass_offers::{Item, Parcel};
//! # async fn hand_over(ticket: String) -> Result<(), Box<dyn std::error::Error>> {
//! let node = Node::start(Options::new("data")).await?;
//! let codes = node.codes().await?;
//! let code = codes.give(2, 1).await?;
//! println!("the other side types: peerglass get {code}");
//! let item = Item { name: "holiday.mp4".to_owned(), bytes: 7, ticket };
//! codes.fill(&code, Parcel { items: vec![item] }).await?;
//! // And on the other side:
//! let code = "417-ocean-violin".parse()?;
//! let taken = codes.take(&code, Duration::from_secs(60), |_, _| {}).await?;
//! # Ok(())
//! # }
//! ```
//!
//! The protocol is [`peerglass_offers::handover`]. The recipient of a code queries all connected
//! peers, which on a LAN are the nearby ones, and the providers that the DHT returns for the code's
//! number:
//!
//! ```text
//!   sender    announces  sha2-256("peerglass/code/1/417/HOUR")   the words stay secret
//!   receiver  looks up   that key for this hour, the last one, and the next if that is near
//! ```
//!
//! A code that works *anywhere* is looked up in the public IPFS DHT. Its *rendezvous* (three digits
//! and two words, as in `417-ocean-violin`) then replaces the number.

mod announce;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use peerglass_core::internal::backoff;
use peerglass_offers::code::{MOST_WORDS, WORDS};
use peerglass_offers::handover::{Command, Handover, Seed, Wire};
use peerglass_offers::internal::CodeExt;
use peerglass_store::{Cid, HashKind, cid_of};
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;

pub use peerglass_offers::handover::Event;
pub use peerglass_offers::{Code, Item, Parcel};

use self::announce::{Announcement, announce};
use crate::driver::clock::unix_time;
use crate::driver::requests::{Answer, OperationKind};
use crate::error::{CodeError, RunError, Stopped};
use crate::node::{Node, PeerInfo};
use crate::protocol_handle::ProtocolHandle;

/// Maximum number of open codes. Beyond it, the oldest is closed.
const MAX_OPEN: usize = 64;
/// Maximum backoff between DHT searches for a code's providers.
const MAX_SEARCH_BACKOFF: Duration = Duration::from_secs(5);
/// The tolerance for a sender's clock that runs ahead into the next hour, in seconds.
const CLOCK_TOLERANCE: u64 = 600;
/// The period for which a code's DHT key is valid, in seconds.
const HOUR: u64 = 3600;
/// The multicodec code for raw bytes.
const RAW: u64 = 0x55;

/// A handle for creating and redeeming transfer codes. Clones share their state; when the last is
/// dropped, all codes are closed.
#[derive(Clone, Debug)]
pub struct Codes {
    node: Node,
    protocol: ProtocolHandle<Handover>,
    open: OpenCodes,
    /// Whether the latest search has found a provider record.
    has_record: Arc<AtomicBool>,
}

/// The numbers of codes that are open, the oldest first.
#[derive(Clone, Debug, Default)]
struct OpenCodes(Arc<Mutex<Vec<OpenCode>>>);

type OpenCode = (u32, Arc<Announcement>);

/// The result of redeeming a code.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Taken {
    /// The peer that created the code, if it is still in the address book.
    pub from: Option<PeerInfo>,
    /// The shared items.
    pub parcel: Parcel,
}

impl Node {
    /// Starts the transfer code protocol on this node. Call it once, and clone the result.
    pub async fn codes(&self) -> Result<Codes, RunError> {
        let open = OpenCodes::default();
        let known = open.clone();
        let on_event = move |event: &Event| {
            if let Event::Guessed { number, left: 0 }
            | Event::Given {
                number, left: 0, ..
            } = event
            {
                known.remove(*number);
            }
        };
        let on_peer = |peer| Command::Met { peer };
        Ok(Codes {
            node: self.clone(),
            protocol: ProtocolHandle::open(self, Wire, on_peer, on_event).await?,
            open,
            has_record: Arc::default(),
        })
    }

    /// Announces this node at `rendezvous` as a code would, until the node stops.
    pub(crate) fn announce_at(&self, rendezvous: String) {
        let node = Arc::downgrade(&self.inner);
        let announcement = Arc::default();
        tokio::spawn(announce(
            node,
            move || Some(Arc::clone(&announcement)),
            rendezvous,
        ));
    }

    /// Reports the peers that have announced `rendezvous` in this hour or the last, as they are
    /// found.
    pub(crate) async fn find_at(&self, rendezvous: &str, report: impl Fn(PeerInfo)) {
        let search = async |hour| {
            let mut lookup = self
                .start_operation(OperationKind::FindRendezvous(rendezvous_key(
                    rendezvous, hour,
                )))
                .await?;
            while let Answer::Peers { found, done } = lookup.next().await? {
                found.peers.into_iter().for_each(&report);
                if done {
                    break;
                }
            }
            Ok::<_, Stopped>(())
        };
        // A node that has stopped finds no peers.
        let _ = tokio::join!(search(hour()), search(hour() - 1));
    }
}

impl Codes {
    /// Creates a code with `words` words that can be redeemed `times` times. It is valid
    /// immediately; its content may follow later ([`Codes::fill`]).
    pub async fn give(&self, words: usize, times: u32) -> Result<Code, CodeError> {
        let mut entropy = [0; 4 + 2 * MOST_WORDS];
        let code = loop {
            getrandom::fill(&mut entropy)?;
            let code = match self.node.is_anywhere() {
                true => Code::anywhere(&entropy, words),
                false => Code::new(&entropy, words),
            };
            if self.open.get(code.number()).is_none() {
                break code;
            }
        };
        let number = code.number();
        if let Some(number) = self.open.add(number) {
            self.protocol.command(Command::Close { number }).await?;
        }
        let give = Command::Give {
            code: code.clone(),
            seed: seed()?,
            tries: max_wrong_guesses(code.words(), times),
            times,
        };
        self.protocol.command(give).await?;
        let node = Arc::downgrade(&self.node.inner);
        let open = Arc::downgrade(&self.open.0);
        let current = move || OpenCodes(open.upgrade()?).get(number);
        tokio::spawn(announce(node, current, code.rendezvous()));
        Ok(code)
    }

    /// Reports to the waiting receivers of a code how many bytes of its files the sender has
    /// imported so far.
    pub async fn reading(&self, code: &Code, done: u64, total: u64) -> Result<(), Stopped> {
        let number = code.number();
        let reading = Command::Reading {
            number,
            done,
            total,
        };
        self.protocol.command(reading).await
    }

    /// Sets the content of a code.
    pub async fn fill(&self, code: &Code, parcel: Parcel) -> Result<(), Stopped> {
        let number = code.number();
        self.protocol
            .command(Command::Fill { number, parcel })
            .await
    }

    /// Closes a code.
    pub async fn close(&self, code: &Code) -> Result<(), Stopped> {
        let number = code.number();
        self.open.remove(number);
        self.protocol.command(Command::Close { number }).await
    }

    /// Subscribes to events about codes.
    #[must_use]
    pub fn news(&self) -> broadcast::Receiver<Event> {
        self.protocol.events()
    }

    /// Redeems a code, with the timeout `patience`. `reading` receives the progress of the sender,
    /// which may still be reading the files. A node redeems one code at a time.
    pub async fn take(
        &self,
        code: &Code,
        patience: Duration,
        mut reading: impl FnMut(u64, u64),
    ) -> Result<Taken, CodeError> {
        let mut events = self.protocol.events();
        let take = Command::Take {
            code: code.clone(),
            seed: seed()?,
            patience,
        };
        self.protocol.command(take).await?;
        self.has_record.store(false, Ordering::Relaxed);
        let searching = futures::future::join_all([0, -1, 1].map(|hours| self.search(code, hours)));
        tokio::pin!(searching);
        loop {
            let event = tokio::select! {
                event = events.recv() => event,
                _ = &mut searching => continue,
            };
            match event {
                Ok(Event::Taken { from, parcel }) => {
                    let from = self.node.peer(from).await?;
                    return Ok(Taken { from, parcel });
                }
                Ok(Event::Reading { done, total }) => reading(done, total),
                Ok(Event::Refused { left }) => return Err(CodeError::Refused { left }),
                Ok(Event::Busy) => {
                    let number = code.number();
                    return Err(CodeError::Busy { number });
                }
                Ok(Event::NotFound { asked }) => {
                    let number = code.number();
                    return Err(CodeError::NotFound { number, asked });
                }
                Ok(_) | Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return Err(Stopped.into()),
            }
        }
    }

    /// Returns whether the latest [`Codes::take`] has found a provider record of its code.
    #[must_use]
    pub(crate) fn has_record(&self) -> bool {
        self.has_record.load(Ordering::Relaxed)
    }

    /// Returns the node on which the codes run.
    #[must_use]
    pub(crate) fn node(&self) -> &Node {
        &self.node
    }

    /// Returns whether the provider record of `code` is fresh and has a current relayed address, or
    /// `None` if the code is closed.
    pub(crate) async fn is_reachable(&self, code: &Code) -> Option<bool> {
        let announcement = self.open.get(code.number())?;
        Some(announcement.is_reachable_at(&self.node.info().await.ok()?.addresses))
    }

    /// Repeatedly queries the peers that announced the code for the hour at offset `hours`. Never
    /// returns.
    async fn search(&self, code: &Code, hours: i64) {
        // Retry quickly at first: while a relay is still being dialled, there is no peer to ask.
        let first = MAX_SEARCH_BACKOFF / 16;
        for searches in 0..u32::MAX {
            if hours <= 0 || unix_time().as_secs() % HOUR >= HOUR - CLOCK_TOLERANCE {
                let rendezvous_key =
                    rendezvous_key(&code.rendezvous(), hour().saturating_add_signed(hours));
                // A search that fails is repeated like one that finds no peer.
                let _ = self.ask_providers(rendezvous_key).await;
            }
            tokio::time::sleep(backoff::delay(first, searches, MAX_SEARCH_BACKOFF)).await;
        }
    }

    /// Asks each provider as soon as it is found: dead DHT servers delay the end of a lookup.
    async fn ask_providers(&self, rendezvous_key: Cid) -> Result<(), Stopped> {
        let mut lookup = self
            .node
            .start_operation(OperationKind::FindRendezvous(rendezvous_key))
            .await?;
        while let Answer::Peers { found, done } = lookup.next().await? {
            for peer in found.peers {
                self.has_record.store(true, Ordering::Relaxed);
                if let Some(peer) = self.node.enter(peer).await? {
                    self.protocol.command(Command::Met { peer }).await?;
                }
            }
            if done {
                break;
            }
        }
        Ok(())
    }
}

impl OpenCodes {
    fn all(&self) -> MutexGuard<'_, Vec<OpenCode>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn get(&self, number: u32) -> Option<Arc<Announcement>> {
        let all = self.all();
        let found = all.iter().find(|(open, _)| *open == number);
        found.map(|(_, announcement)| Arc::clone(announcement))
    }

    /// Adds a code's number. Returns the oldest one if it had to be evicted.
    fn add(&self, number: u32) -> Option<u32> {
        let mut all = self.all();
        all.push((number, Arc::default()));
        (all.len() > MAX_OPEN).then(|| all.remove(0).0)
    }

    fn remove(&self, number: u32) {
        self.all().retain(|(open, _)| *open != number);
    }
}

/// Returns the number of wrong tries that closes a code for this many `receivers`.
///
/// Each receiver may mistype it. With two words, a guesser who uses all tries succeeds for one code
/// in 400,000 if it is for one receiver, and never for more than one in 10,000.
fn max_wrong_guesses(words: usize, receivers: u32) -> u32 {
    match words > WORDS {
        true => 10_000,
        false => 10 + 3 * receivers.saturating_sub(1).min(130),
    }
}

/// Returns the DHT key of a code. Records cannot be withdrawn, so each key includes the hour since
/// the Unix epoch for which it is valid.
fn rendezvous_key(rendezvous: &str, hour: u64) -> Cid {
    let name = format!("peerglass/code/1/{rendezvous}/{hour}");
    cid_of(RAW, HashKind::Sha256, name.as_bytes())
}

fn hour() -> u64 {
    (unix_time().as_secs() / HOUR).max(1)
}

fn seed() -> Result<Seed, getrandom::Error> {
    let mut seed = [0; 32];
    getrandom::fill(&mut seed)?;
    Ok(Seed(seed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_receivers_may_mistype_more_often_and_guessing_stays_bounded() {
        let tries = [1, 2, 20, 130, 131, 132].map(|receivers| max_wrong_guesses(2, receivers));
        assert_eq!(tries, [10, 13, 67, 397, 400, 400]);
        let odds = |words, receivers| {
            2048_u64.pow(words as u32) / u64::from(max_wrong_guesses(words, receivers))
        };
        assert!(odds(2, 1) > 400_000 && odds(2, u32::MAX) > 10_000 && odds(3, u32::MAX) > 800_000);
    }
}
