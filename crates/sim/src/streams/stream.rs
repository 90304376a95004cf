//! [`Stream`]: the messages from one peer to another.
//!
//! A stream is sent in *segments*, each a flow. A segment ends at the next byte at which something
//! happens: a message is complete, the send buffer has room for the rest of another, or the
//! congestion window has doubled. A block therefore takes two events instead of 700 packets.

use core::time::Duration;
use std::collections::VecDeque;

use peerglass_core::protocol::{PROGRESS_INTERVAL, SEND_BUFFER};
use peerglass_core::{Peer, Rng, Time};
use peerglass_record::DropCause;

use super::{Item, News, Pair, Path};
use crate::connections::{RETRANSMISSIONS, STREAM_IDLE};
use crate::network::transport::{IDLE_TIMEOUT, PACKET, packets, retransmission};
use crate::network::{Flow, Flows, Transport};

/// What all streams share.
#[derive(Clone)]
pub(super) struct Wires {
    pub(super) seed: u64,
    pub(super) flows: Flows,
    pub(super) news: Vec<(Pair, News)>,
}

#[derive(Clone)]
pub(super) struct Stream {
    pair: Pair,
    transport: Transport,
    path: Path,
    /// The messages with bytes to send, each with the offset of its end.
    queue: VecDeque<(u64, Item)>,
    /// How many of them are wholly in the send buffer.
    buffered: usize,
    /// The messages that wait for their own or an earlier retransmission, and until when.
    lingering: VecDeque<(Time, Item)>,
    /// The offset up to which bytes have left, without those of the running segment.
    offset: u64,
    /// The offset at which the running segment ends.
    segment: Option<u64>,
    /// The offset at which slow start began.
    origin: u64,
    /// The end of the handshakes, before which nothing is sent.
    connected: Time,
    /// The end of the packets that its links were serving when it began.
    links_free: Time,
    /// When an outage began to hold up a message, unless the stream has resumed since.
    stalled: Option<Time>,
    /// When the first message of the queue began to leave, and when its progress was last reported.
    began: Time,
    reported: Time,
    /// When the last message that has left arrives.
    last_arrival: Time,
    pub(super) timer: Option<Time>,
}

/// Returns the stream that a flow belongs to.
pub(super) fn pair_of(id: u64) -> Pair {
    (Peer((id >> 32) as u32), Peer(id as u32))
}

impl Stream {
    pub(super) fn new(pair: Pair, transport: Transport, path: Path) -> Self {
        Self {
            pair,
            transport,
            path,
            queue: VecDeque::new(),
            buffered: 0,
            lingering: VecDeque::new(),
            offset: 0,
            segment: None,
            origin: 0,
            connected: Time::ZERO,
            links_free: Time::ZERO,
            stalled: None,
            began: Time::ZERO,
            reported: Time::ZERO,
            last_arrival: Time::ZERO,
            timer: None,
        }
    }

    pub(super) fn push(&mut self, now: Time, [connected, links_free]: [Time; 2], item: Item) {
        if self.has_expired(now) {
            self.origin = self.offset;
        }
        if self.queue.is_empty() {
            self.connected = self.connected.max(connected);
            self.links_free = links_free;
            self.began = self.ready().max(now);
            self.reported = self.began;
        }
        let start = self.queue.back().map_or(self.offset, |(end, _)| *end);
        self.queue.push_back((start + item.bytes, item));
    }

    pub(super) fn set_path(&mut self, now: Time, path: Path, wires: &mut Wires) {
        if path != self.path {
            self.interrupt(now, wires);
            if (path.up, path.down) != (self.path.up, self.path.down) {
                // That estimate was for other rates.
                self.links_free = now;
                self.began = self.began.min(self.ready().max(now));
                self.reported = self.reported.min(self.ready().max(now));
            }
            self.path = path;
        }
    }

    /// Does what is due, and returns when to be called again. The end of a segment needs no timer.
    ///
    /// # Errors
    /// The cause of an outage that has lasted until its timeout.
    pub(super) fn advance(
        &mut self,
        now: Time,
        wires: &mut Wires,
    ) -> Result<Option<Time>, DropCause> {
        if self.is_empty() {
            return Ok(None);
        }
        if let Some(outage) = self.path.outage.filter(|outage| now < outage.until) {
            let deadline = *self.stalled.get_or_insert(now) + outage.timeout;
            let timer = Some(deadline.min(outage.until));
            return (now < deadline).then_some(timer).ok_or(outage.cause);
        }
        // A peer that thaws acts at once. Otherwise the stall lasts until a probe gets through.
        if let Some(since) = self.stalled.filter(|_| self.path.outage.is_none()) {
            let probe = (self.transport).resumption(since, now, self.path.route.round_trip);
            if now < probe {
                return Ok(Some(probe));
            }
        }
        self.stalled = None;
        if now < self.ready() {
            return Ok(Some(self.ready()));
        }
        self.fill_buffer(wires);
        self.release(now, wires);
        self.start_segment(now, wires);
        let progress = self.report_progress(now, wires);
        let retransmitted = self.lingering.front().map(|(until, _)| *until);
        Ok(progress.into_iter().chain(retransmitted).min())
    }

    /// Moves the messages that fit into the send buffer.
    fn fill_buffer(&mut self, wires: &mut Wires) {
        while let Some((end, item)) = self.queue.get(self.buffered)
            && *end <= self.offset + SEND_BUFFER
        {
            self.buffered += 1;
            if item.bulk > 0 {
                wires.news.push((self.pair, News::Written(*item)));
            }
        }
    }

    fn release(&mut self, now: Time, wires: &mut Wires) {
        while let Some((_, item)) = self.lingering.pop_front_if(|(until, _)| *until <= now) {
            let arrival = now + item.latency + self.path.route.delay;
            self.last_arrival = self.last_arrival.max(arrival);
            let news = News::Left(item, self.last_arrival);
            wires.news.push((self.pair, news));
        }
    }

    fn start_segment(&mut self, now: Time, wires: &mut Wires) {
        let Some((first, _)) = self.queue.front().filter(|_| self.segment.is_none()) else {
            return;
        };
        let Path {
            up, down, route, ..
        } = self.path;
        let window = self.transport.window(self.offset - self.origin, route.loss);
        let limit = 8.0 * window * self.transport.overhead() / route.round_trip.as_secs_f64();
        let limit = Some(limit).filter(|limit| *limit < self.capacity());
        let is_growing =
            limit.is_some() && window < self.transport.window(u32::MAX.into(), route.loss);
        let doubled = is_growing.then(|| self.offset + window as u64);
        let room = self
            .queue
            .get(self.buffered)
            .map(|(end, _)| end - SEND_BUFFER);
        let end = [doubled, room].into_iter().flatten().fold(*first, u64::min);
        let flow = Flow {
            id: self.id(),
            from: self.pair.0,
            to: self.pair.1,
            bytes: ((end - self.offset) as f64 * self.expansion()).ceil() as u64,
            up,
            down,
        };
        wires.flows.start_limited(now, flow, limit);
        self.segment = Some(end);
    }

    /// Returns when the next report is due.
    fn report_progress(&mut self, now: Time, wires: &mut Wires) -> Option<Time> {
        let (end, item) = self.queue.front().filter(|(_, item)| item.bulk > 0)?;
        let packet = Duration::from_secs_f64(8.0 * PACKET as f64 / self.capacity());
        let interval = PROGRESS_INTERVAL.max(packet);
        if now >= self.reported + interval {
            self.reported = now;
            let arrival = now + item.latency + self.path.route.delay;
            let missing = end - self.position(wires.flows.delivered(now, self.id()));
            let bytes = (item.bytes - missing) as u32;
            let news = News::Progress(bytes, arrival.max(self.last_arrival));
            wires.news.push((self.pair, news));
        }
        Some(self.reported + interval).filter(|next| *next > now)
    }

    /// Notes that the running segment has left.
    pub(super) fn end_segment(&mut self, now: Time, wires: &mut Wires) {
        self.offset = self.segment.take().unwrap_or(self.offset);
        if self
            .queue
            .front()
            .is_some_and(|(end, _)| *end <= self.offset)
        {
            self.report_moved(self.offset, wires);
        }
        let Some((_, item)) = self.queue.pop_front_if(|(end, _)| *end <= self.offset) else {
            return;
        };
        self.buffered -= 1;
        // Earlier losses were repaired while the rest of the message was being sent.
        let route = self.path.route;
        let tail = route
            .round_trip
            .div_duration_f64(now.since(self.began))
            .min(1.0);
        let rng = &mut Rng::for_step(wires.seed ^ RETRANSMISSIONS, self.pair.0, item.order);
        let delay = retransmission(
            tail * packets(item.bytes),
            route.loss,
            &|| route.round_trip,
            rng,
        );
        self.lingering
            .push_back((now + delay.unwrap_or(IDLE_TIMEOUT), item));
        (self.began, self.reported) = (now, now);
    }

    /// Reports the bytes of the first message that have left by now.
    pub(super) fn measure(&mut self, now: Time, wires: &mut Wires) {
        self.report_moved(self.position(wires.flows.delivered(now, self.id())), wires);
    }

    fn report_moved(&mut self, position: u64, wires: &mut Wires) {
        let Some((end, item)) = self.queue.front_mut() else {
            return;
        };
        // A packet that overtakes a flow sets its position back.
        let (key, bytes) = (item.key, item.unsent.saturating_sub(*end - position));
        if bytes > 0 {
            item.unsent -= bytes;
            wires.news.push((self.pair, News::Moved { key, bytes }));
        }
    }

    /// Ends the running segment where it is.
    pub(super) fn interrupt(&mut self, now: Time, wires: &mut Wires) {
        self.offset = self.position(wires.flows.cancel(now, self.id()));
        self.segment = None;
    }

    /// Returns the offset that is reached when the running segment's flow has `carried` bytes.
    fn position(&self, carried: Option<u64>) -> u64 {
        let bytes = (carried.unwrap_or(0) as f64 / self.expansion()) as u64;
        self.segment
            .map_or(self.offset, |end| end.min(self.offset + bytes))
    }

    /// Returns the cause of the outage that holds up a message.
    pub(super) fn stalled_by(&self) -> Option<DropCause> {
        self.stalled
            .and(self.path.outage)
            .map(|outage| outage.cause)
    }

    /// Returns whether the stream has been unused for so long that a new one would do the same.
    pub(super) fn has_expired(&self, now: Time) -> bool {
        self.is_empty() && now >= self.last_arrival + STREAM_IDLE
    }

    pub(super) fn items(&self) -> impl Iterator<Item = &Item> {
        let lingering = self.lingering.iter().map(|(_, item)| item);
        lingering.chain(self.queue.iter().map(|(_, item)| item))
    }

    pub(super) fn items_mut(&mut self) -> impl Iterator<Item = &mut Item> {
        let lingering = self.lingering.iter_mut().map(|(_, item)| item);
        lingering.chain(self.queue.iter_mut().map(|(_, item)| item))
    }

    /// Returns whether no byte has left yet, so that the receiver knows nothing of the stream.
    pub(super) fn is_dialling(&self) -> bool {
        self.offset == 0 && self.segment.is_none()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty() && self.lingering.is_empty()
    }

    fn ready(&self) -> Time {
        self.connected.max(self.links_free)
    }

    fn id(&self) -> u64 {
        u64::from(self.pair.0.0) << 32 | u64::from(self.pair.1.0)
    }

    /// Returns the rate of the slower access link, in bits a second.
    fn capacity(&self) -> f64 {
        let slower = self.path.up.into_iter().chain(self.path.down).min();
        slower.map_or(f64::INFINITY, |rate| rate as f64)
    }

    /// Returns the bytes on the links for each byte of the stream: headers and retransmissions.
    fn expansion(&self) -> f64 {
        self.transport.overhead() / (1.0 - self.path.route.loss)
    }
}
