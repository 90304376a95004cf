//! [`Streams`]: ordered, reliable byte streams between peers, at flow level.
//!
//! Each direction of a pair of peers has one stream. It is one flow of [`crate::network::flow`]
//! however many messages wait in it, so streams share access links fairly. A *flow* is a transfer
//! that is modelled by its rate instead of by packets. The flow is restarted for each *segment*:
//! the bytes up to the stream's next event.
//!
//! ```text
//!   queue ──▶ send buffer ──▶ flow ──▶ retransmission of the last packets ──▶ latency ──▶ receiver
//!          │                   │                                           │
//!       Written             Progress                                      Left
//! ```
//!
//! A message stays in its stream until its last byte has left, so every change of the stream's
//! [`Path`] applies to the remaining bytes. This module is protocol-independent: [`crate::bulk`]
//! stores the messages and handles the stream events ([`StreamEvent`]).

mod queue;
mod shared_links;
mod stream;
mod window;

use core::mem::take;
use core::time::Duration;
use std::collections::BTreeSet;

use peerglass_core::{Peer, Time};
use peerglass_record::{Cause, DropCause};
use rustc_hash::FxHashMap;

use crate::connections::Dial;
use crate::network::Transport;
use crate::network::flow::{Direction, Flows};
use crate::queue::ties::Ties;
use crate::world::Route;
use shared_links::SharedLinks;
use stream::Stream;

/// The sender and the receiver of a stream.
pub(crate) type Pair = (Peer, Peer);

/// The links and the route between the ends of a stream.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Path {
    /// The sender's uplink and the receiver's downlink in bits per second, if they are limited.
    pub(crate) up: Option<u64>,
    pub(crate) down: Option<u64>,
    pub(crate) route: Route,
    pub(crate) outage: Option<Outage>,
}

/// A period in which a stream cannot transmit.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Outage {
    /// Its end, or `Time::MAX` if that is unknown.
    pub(crate) until: Time,
    /// The connection closes when it has been stalled for this long.
    pub(crate) timeout: Duration,
    /// The drop cause of the messages if the connection closes.
    pub(crate) cause: DropCause,
}

/// A message in a stream.
#[derive(Clone, Copy)]
pub(crate) struct Item {
    /// The caller's key for the message.
    pub(crate) key: usize,
    /// The sender's counter.
    pub(crate) order: u64,
    pub(crate) bytes: u64,
    /// The bytes that are still to be reported as [`StreamEvent::Moved`].
    pub(crate) unsent: u64,
    /// Whether a tap has corrupted the message.
    pub(crate) is_corrupt: bool,
    /// The result of [`Protocol::streamed`](peerglass_core::Protocol::streamed), or zero.
    pub(crate) bulk: u32,
    /// The latency of its last byte, without the delay of link rules.
    pub(crate) latency: Duration,
    /// Its `sent` record.
    pub(crate) sent: Cause,
}

/// An event on a stream.
#[derive(Clone)]
pub(crate) enum StreamEvent {
    /// The next attempt of a handshake is due. The stream waits for [`Streams::set_dial`].
    Redial,
    /// The send buffer has accepted all of a message with bulk data.
    Written(Item),
    /// The number of bytes of a message with bulk data that have arrived by this time.
    Progress(u32, Time),
    /// More bytes of the message with this key have left. This precedes `Left` and `Lost`.
    Moved { key: usize, bytes: u64 },
    /// The last byte of a message has left, and arrives at this time.
    Left(Item, Time),
    /// The message with this key has survived a fault that dropped every packet.
    SurvivedOutage { key: usize, fault: &'static str },
    /// The connection has closed before a message had left.
    Lost(Item, DropCause),
    /// The connection has closed, in both directions.
    Closed,
}

/// All active and recently used streams.
#[derive(Clone)]
pub(crate) struct Streams {
    streams: FxHashMap<Pair, Box<Stream>>,
    /// The keys of `streams` in order, and the same with the receiver first.
    by_sender: BTreeSet<Pair>,
    by_receiver: BTreeSet<Pair>,
    /// The next timer of each stream. Its flow may complete earlier.
    timers: BTreeSet<(Time, Pair)>,
    shared_links: SharedLinks,
    /// The number of streams left after the last removal of idle ones.
    len_after_sweep: usize,
    /// The order of streams that are due at one instant. Under QUIC, the first finds no queue.
    pub(crate) ties: Ties,
}

impl Streams {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            streams: FxHashMap::default(),
            by_sender: BTreeSet::new(),
            by_receiver: BTreeSet::new(),
            timers: BTreeSet::new(),
            shared_links: SharedLinks {
                seed,
                flows: Flows::new(),
                events: Vec::new(),
            },
            len_after_sweep: 0,
            ties: Ties::ByNumber,
        }
    }

    /// Appends a message to a stream. The stream sends nothing until its handshakes are complete
    /// and its links are free; `ready` gives both times.
    pub(crate) fn push(
        &mut self,
        now: Time,
        pair: Pair,
        (transport, path): (Transport, Path),
        ready: (Dial, Time),
        item: Item,
    ) {
        self.run(now);
        self.remove_idle(now);
        let stream = self.streams.entry(pair).or_insert_with(|| {
            self.by_receiver.insert((pair.1, pair.0));
            self.by_sender.insert(pair);
            Box::new(Stream::new(pair, transport, path))
        });
        stream.set_path(now, path, &mut self.shared_links);
        stream.push(now, ready, item);
        self.advance(now, pair);
    }

    /// Answers [`StreamEvent::Redial`].
    pub(crate) fn set_dial(&mut self, now: Time, pair: Pair, dial: Dial) {
        if let Some(stream) = self.streams.get_mut(&pair) {
            stream.set_dial(now, dial);
            self.advance(now, pair);
        }
    }

    /// Moves the bytes that remain of a stream to another path.
    pub(crate) fn set_path(&mut self, now: Time, pair: Pair, path: Path) {
        self.run(now);
        if let Some(stream) = self.streams.get_mut(&pair) {
            stream.set_path(now, path, &mut self.shared_links);
            self.advance(now, pair);
        }
    }

    /// Ends the streams of a peer that starts, except those that are still dialling it.
    pub(crate) fn reset(&mut self, now: Time, peer: Peer) {
        self.run(now);
        for pair in self.pairs(Some(peer)) {
            let Some(stream) = self.streams.get(&pair) else {
                continue;
            };
            if stream.is_empty() {
                self.remove(pair);
            } else if pair.0 == peer || !stream.is_dialling() {
                self.close(now, pair, DropCause::Closed);
            }
        }
    }

    /// Makes the streams of an access link wait for a packet of `bytes`.
    pub(crate) fn yield_to(&mut self, now: Time, link: (Peer, Direction), bytes: u64) {
        self.shared_links.flows.yield_to(now, link, bytes);
    }

    /// Returns the next time at which [`Streams::run`] has work.
    pub(crate) fn next(&mut self) -> Option<Time> {
        let timer = self.timers.first().map(|(time, _)| *time);
        timer
            .into_iter()
            .chain(self.shared_links.flows.next_completion())
            .min()
    }

    /// Processes everything that is due at `now`.
    pub(crate) fn run(&mut self, now: Time) {
        let mut ended = self.shared_links.flows.complete(now);
        (self.ties).order_connections(now, &mut ended, |id| stream::pair_of(*id));
        for pair in ended.into_iter().map(stream::pair_of) {
            if let Some(stream) = self.streams.get_mut(&pair) {
                stream.end_segment(now, &mut self.shared_links);
                self.advance(now, pair);
            }
        }
        while self.timers.first().is_some_and(|(time, _)| *time <= now) {
            let due = self.timers.iter().take_while(|(time, _)| *time <= now);
            let mut due = Vec::from_iter(due.map(|(_, pair)| *pair));
            self.ties.order_connections(now, &mut due, |pair| *pair);
            due.into_iter().for_each(|pair| self.advance(now, pair));
        }
    }

    /// Reports the progress of partly transmitted messages. Returns the senders that have messages.
    pub(crate) fn measure(&mut self, now: Time) -> Vec<Peer> {
        let mut senders = Vec::new();
        for (pair, stream) in busy(&mut self.streams) {
            stream.measure(now, &mut self.shared_links);
            senders.push(pair.0);
        }
        senders.dedup();
        senders
    }

    pub(crate) fn take_events(&mut self) -> Vec<(Pair, StreamEvent)> {
        take(&mut self.shared_links.events)
    }

    /// Returns the streams that `peer` sends or receives, or all streams.
    pub(crate) fn pairs(&self, peer: Option<Peer>) -> Vec<Pair> {
        let Some(peer) = peer else {
            return self.by_sender.iter().copied().collect();
        };
        let own = (peer, Peer(0))..=(peer, Peer(u32::MAX));
        let sent = self.by_sender.range(own.clone()).copied();
        let received = self.by_receiver.range(own).map(|(to, from)| (*from, *to));
        sent.chain(received).collect()
    }

    pub(crate) fn items(&self) -> impl Iterator<Item = (Pair, &Item)> {
        let pairs = self.by_sender.iter();
        pairs.flat_map(|pair| self.streams[pair].items().map(|item| (*pair, item)))
    }

    pub(crate) fn items_mut(&mut self) -> impl Iterator<Item = (Pair, &mut Item)> {
        let streams = busy(&mut self.streams).into_iter();
        streams.flat_map(|(pair, stream)| stream.items_mut().map(move |item| (pair, item)))
    }

    fn advance(&mut self, now: Time, pair: Pair) {
        let Some(stream) = self.streams.get_mut(&pair) else {
            return;
        };
        if let Some(timer) = stream.timer.take() {
            self.timers.remove(&(timer, pair));
        }
        match stream.advance(now, &mut self.shared_links) {
            Ok(timer) => {
                stream.timer = timer;
                self.timers.extend(timer.map(|timer| (timer, pair)));
            }
            Err(cause) => self.close(now, pair, cause),
        }
    }

    fn close(&mut self, now: Time, (from, to): Pair, cause: DropCause) {
        for pair in [(from, to), (to, from)] {
            let Some(mut stream) = self.remove(pair) else {
                continue;
            };
            stream.interrupt(now, &mut self.shared_links);
            stream.measure(now, &mut self.shared_links);
            let cause = stream.stalled_by().unwrap_or(cause);
            let lost = stream
                .items()
                .map(|item| (pair, StreamEvent::Lost(*item, cause)));
            self.shared_links.events.extend(lost);
        }
        self.shared_links
            .events
            .push(((from, to), StreamEvent::Closed));
    }

    fn remove(&mut self, pair: Pair) -> Option<Box<Stream>> {
        let stream = self.streams.remove(&pair)?;
        self.by_sender.remove(&pair);
        self.by_receiver.remove(&(pair.1, pair.0));
        if let Some(timer) = stream.timer {
            self.timers.remove(&(timer, pair));
        }
        Some(stream)
    }

    /// Removes idle streams whenever the number of streams has doubled. A timer per stream would
    /// keep the simulation from becoming idle.
    fn remove_idle(&mut self, now: Time) {
        if self.streams.len() >= 2 * self.len_after_sweep {
            let idle = (self.by_sender.iter()).filter(|pair| self.streams[*pair].has_expired(now));
            for pair in idle.copied().collect::<Vec<_>>() {
                self.remove(pair);
            }
            self.len_after_sweep = self.streams.len() + 1;
        }
    }
}

/// Returns the streams that have messages, in the order of their pairs.
#[allow(clippy::disallowed_methods, reason = "they are sorted")]
fn busy(streams: &mut FxHashMap<Pair, Box<Stream>>) -> Vec<(Pair, &mut Stream)> {
    let streams = streams.iter_mut().filter(|(_, it)| !it.is_empty());
    let mut busy = Vec::from_iter(streams.map(|(pair, stream)| (*pair, &mut **stream)));
    busy.sort_unstable_by_key(|(pair, _)| *pair);
    busy
}
