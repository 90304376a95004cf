//! [`Stream`]: the messages from one peer to another.
//!
//! A stream is sent in *segments*, each a flow. A segment ends at the next byte that causes an
//! event: a message is complete, the send buffer has room for the rest of another, or the
//! congestion window is due to change. A block therefore takes a few events instead of 700 packets.

use core::time::Duration;
use std::collections::VecDeque;

use peerglass_core::internal::SEND_BUFFER;
use peerglass_core::protocol::PROGRESS_INTERVAL;
use peerglass_core::{Peer, Rng, Time};
use peerglass_record::DropCause;

use super::queue::{Queue, mean_delay};
use super::shared_links::{SMALL, SharedLinks};
use super::window::{ROUNDS, RoundTripTimes, Sample, Window};
use super::{Item, Pair, Path, StreamEvent};
use crate::connections::{Dial, RETRANSMISSION_SALT, STREAM_IDLE};
use crate::network::transport::{IDLE_TIMEOUT, PACKET, packets, retransmission};
use crate::network::{Flow, Transport};

#[derive(Clone)]
pub(super) struct Stream {
    pair: Pair,
    transport: Transport,
    path: Path,
    /// The messages with bytes to send, each with the offset of its end.
    queue: VecDeque<(u64, Item)>,
    /// The number of those messages that are entirely in the send buffer.
    buffered: usize,
    /// The messages that wait for their own or an earlier retransmission, and until when.
    retransmitting: VecDeque<(Time, Item)>,
    /// The offset up to which bytes have left, without those of the running segment.
    offset: u64,
    segment: Option<Segment>,
    /// The offset at which slow start began.
    slow_start_offset: u64,
    window: Window,
    /// The queues that other streams caused on the path of the latest segment.
    forward_queue: Queue,
    /// When the handshakes complete, or are next retried. Nothing is sent before this time.
    connected: Time,
    /// The latest handshake state of its connection.
    dial: Dial,
    /// When its links finish the packets that they were transmitting when it became active.
    links_free: Time,
    /// The start of the current stall, if an outage is blocking a message.
    stalled: Option<Time>,
    /// When the first message of the queue began to leave.
    began: Time,
    /// When the progress of the first message was last reported.
    reported: Time,
    /// When the last message that has left arrives.
    last_arrival: Time,
    /// The time of its entry in `Streams::timers`, if any.
    pub(super) timer: Option<Time>,
}

/// The bytes of a stream that form its current flow.
#[derive(Clone, Copy)]
struct Segment {
    /// The offset at which it ends.
    end: u64,
    began: Time,
    /// Its congestion window in bytes, and the mean delay of its acknowledgements in queues.
    window: f64,
    ack_delay: Duration,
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
            retransmitting: VecDeque::new(),
            offset: 0,
            segment: None,
            slow_start_offset: 0,
            window: Window::NEW,
            forward_queue: Queue::default(),
            connected: Time::ZERO,
            dial: Dial::Ready(Time::ZERO),
            links_free: Time::ZERO,
            stalled: None,
            began: Time::ZERO,
            reported: Time::ZERO,
            last_arrival: Time::ZERO,
            timer: None,
        }
    }

    pub(super) fn push(&mut self, now: Time, (dial, links_free): (Dial, Time), item: Item) {
        if self.has_expired(now) {
            (self.slow_start_offset, self.window) = (self.offset, Window::NEW);
        }
        if self.queue.is_empty() {
            self.links_free = links_free;
            self.set_dial(now, dial);
        }
        let start = self.queue.back().map_or(self.offset, |(end, _)| *end);
        self.queue.push_back((start + item.bytes, item));
    }

    /// Sets the handshake state that the first message waits for.
    pub(super) fn set_dial(&mut self, now: Time, dial: Dial) {
        if let Dial::Ready(at) | Dial::Retry(at) = dial {
            self.connected = self.connected.max(at);
        }
        self.dial = dial;
        self.began = self.ready().max(now);
        self.reported = self.began;
    }

    pub(super) fn set_path(&mut self, now: Time, path: Path, shared_links: &mut SharedLinks) {
        if path != self.path {
            self.interrupt(now, shared_links);
            if (path.up, path.down) != (self.path.up, self.path.down) {
                // `links_free` was estimated for the old rates.
                self.links_free = now;
                self.began = self.began.min(self.ready().max(now));
                self.reported = self.reported.min(self.ready().max(now));
            }
            if let Some(fault) = self.path.route.blocking_fault()
                && path.route.blocking_fault().is_none()
            {
                let event = |it: &Item| {
                    (
                        self.pair,
                        StreamEvent::SurvivedOutage { key: it.key, fault },
                    )
                };
                shared_links.events.extend(self.items().map(event));
            }
            self.path = path;
        }
    }

    /// Processes what is due, and returns the time of the next timer. The end of a segment needs no
    /// timer.
    ///
    /// # Errors
    /// The cause of an outage that has lasted until its timeout, or of a failed handshake.
    pub(super) fn advance(
        &mut self,
        now: Time,
        shared_links: &mut SharedLinks,
    ) -> Result<Option<Time>, DropCause> {
        if self.is_empty() {
            return Ok(None);
        }
        if let Some(outage) = self.path.outage.filter(|outage| now < outage.until) {
            let deadline = *self.stalled.get_or_insert(now) + outage.timeout;
            let timer = Some(deadline.min(outage.until));
            return (now < deadline).then_some(timer).ok_or(outage.cause);
        }
        // A paused peer resumes at once. Other stalls last until a probe gets through.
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
        match self.dial {
            Dial::Ready(_) => {}
            Dial::Retry(_) => {
                shared_links.events.push((self.pair, StreamEvent::Redial));
                return Ok(None);
            }
            Dial::Failed => return Err(DropCause::Loss),
        }
        self.fill_buffer(shared_links);
        self.release(now, shared_links);
        self.start_segment(now, shared_links);
        let progress = self.report_progress(now, shared_links);
        let retransmitted = self.retransmitting.front().map(|(until, _)| *until);
        Ok(progress.into_iter().chain(retransmitted).min())
    }

    /// Moves the messages that fit into the send buffer.
    fn fill_buffer(&mut self, shared_links: &mut SharedLinks) {
        while let Some((end, item)) = self.queue.get(self.buffered)
            && *end <= self.offset + SEND_BUFFER
        {
            self.buffered += 1;
            if item.bulk > 0 {
                shared_links
                    .events
                    .push((self.pair, StreamEvent::Written(*item)));
            }
        }
    }

    /// Reports, in order, the arrival times of the messages whose retransmission delay has passed.
    fn release(&mut self, now: Time, shared_links: &mut SharedLinks) {
        while let Some((_, item)) = self.retransmitting.pop_front_if(|(until, _)| *until <= now) {
            let arrival = now + item.latency + self.path.route.delay;
            self.last_arrival = self.last_arrival.max(arrival);
            let event = StreamEvent::Left(item, self.last_arrival);
            shared_links.events.push((self.pair, event));
        }
    }

    fn start_segment(&mut self, now: Time, shared_links: &mut SharedLinks) {
        let Some((first, _)) = self.queue.front().filter(|_| self.segment.is_none()) else {
            return;
        };
        let Path {
            up, down, route, ..
        } = self.path;
        let first_unbuffered = self.queue.get(self.buffered);
        let end = first_unbuffered.map_or(*first, |(end, _)| (end - SEND_BUFFER).min(*first));
        let mut ack_delay = Duration::ZERO;
        if self.transport == Transport::Quic {
            self.forward_queue = shared_links.queue(self.pair, route);
            if end - self.offset > SMALL {
                ack_delay = shared_links.queue((self.pair.1, self.pair.0), route).mean();
            }
        }
        let (window, valid_bytes) = self.next_window(ack_delay);
        let round_trip = route.round_trip.saturating_add(ack_delay);
        let limit = 8.0 * window * self.transport.overhead() / round_trip.as_secs_f64();
        let limit = Some(limit).filter(|limit| *limit < self.capacity());
        let changes = limit
            .and(valid_bytes)
            .map(|bytes| self.offset + bytes as u64);
        let end = changes.map_or(end, |offset| offset.min(end));
        let flow = Flow {
            id: self.id(),
            from: self.pair.0,
            to: self.pair.1,
            bytes: ((end - self.offset) as f64 * self.expansion()).ceil() as u64,
            up,
            down,
        };
        shared_links.flows.start_limited(now, flow, limit);
        self.segment = Some(Segment {
            end,
            began: now,
            window,
            ack_delay,
        });
    }

    /// Returns the congestion window of the next segment, and after how many bytes it changes.
    fn next_window(&self, ack_delay: Duration) -> (f64, Option<f64>) {
        let loss = self.path.route.loss;
        let max_window = self
            .transport
            .window(self.offset - self.slow_start_offset, loss);
        match self.window.mean(self.rtts(ack_delay)) {
            Some(window) if window < max_window => (window, Some(ROUNDS * window)),
            _ => {
                let is_growing = max_window < self.transport.window(u32::MAX.into(), loss);
                (max_window, is_growing.then_some(max_window))
            }
        }
    }

    fn rtts(&self, ack_delay: Duration) -> RoundTripTimes {
        let min_rtt = self.path.route.round_trip;
        let acknowledged = min_rtt.saturating_add(ack_delay).as_secs_f64();
        RoundTripTimes {
            min_rtt: min_rtt.as_secs_f64(),
            acknowledged,
            full: acknowledged + mean_delay(min_rtt).as_secs_f64(),
        }
    }

    /// Applies the acknowledgements of a segment to the return path and to the window.
    fn acknowledge(&mut self, now: Time, segment: Segment, shared_links: &mut SharedLinks) {
        let is_small = segment.end - self.offset <= SMALL;
        let bytes = (segment.end - self.offset) as f64 * self.expansion();
        // Skip a return link that became saturated only during the segment: most acknowledgements
        // had passed it by then.
        if !segment.ack_delay.is_zero() {
            shared_links.acknowledge(now, self.pair, bytes as u64);
        }
        let rtts = self.rtts(segment.ack_delay);
        let seconds = now.since(segment.began).as_secs_f64();
        // A small message alone does not show what the path can carry.
        if (!is_small || self.queue.len() > 1) && seconds > 0.0 && rtts.min_rtt > 0.0 {
            self.window.update(&Sample {
                rtts,
                window: segment.window,
                bytes: bytes / self.transport.overhead(),
                seconds,
                loss: self.path.route.loss,
            });
        }
    }

    /// Reports progress to the receiver if a report is due. Returns the time of the next one.
    fn report_progress(&mut self, now: Time, shared_links: &mut SharedLinks) -> Option<Time> {
        let (end, item) = self.queue.front().filter(|(_, item)| item.bulk > 0)?;
        let packet = Duration::from_secs_f64(8.0 * PACKET as f64 / self.capacity());
        let interval = PROGRESS_INTERVAL.max(packet);
        if now >= self.reported + interval {
            self.reported = now;
            let arrival = now + item.latency + self.path.route.delay;
            let missing = end - self.position(shared_links.flows.delivered(now, self.id()));
            let bytes = (item.bytes - missing) as u32;
            let event = StreamEvent::Progress(bytes, arrival.max(self.last_arrival));
            shared_links.events.push((self.pair, event));
        }
        Some(self.reported + interval).filter(|next| *next > now)
    }

    /// Notes that the running segment has left.
    pub(super) fn end_segment(&mut self, now: Time, shared_links: &mut SharedLinks) {
        if let Some(segment) = self.segment.take() {
            if self.transport == Transport::Quic {
                self.acknowledge(now, segment, shared_links);
            }
            self.offset = segment.end;
        }
        if self
            .queue
            .front()
            .is_some_and(|(end, _)| *end <= self.offset)
        {
            self.report_moved(self.offset, shared_links);
        }
        let Some((_, mut item)) = self.queue.pop_front_if(|(end, _)| *end <= self.offset) else {
            return;
        };
        self.buffered -= 1;
        // Earlier losses were repaired while the rest of the message was being sent.
        let route = self.path.route;
        let tail = route
            .round_trip
            .div_duration_f64(now.since(self.began))
            .min(1.0);
        let rng = &mut Rng::for_step(
            shared_links.seed ^ RETRANSMISSION_SALT,
            self.pair.0,
            item.order,
        );
        let loss = route.loss + (1.0 - route.loss) * self.forward_queue.loss;
        let round_trip = route.round_trip.saturating_add(self.forward_queue.mean());
        let delay = retransmission(tail * packets(item.bytes), loss, round_trip, rng);
        item.latency = item.latency.saturating_add(self.forward_queue.draw(rng));
        self.retransmitting
            .push_back((now + delay.unwrap_or(IDLE_TIMEOUT), item));
        (self.began, self.reported) = (now, now);
    }

    /// Reports the bytes of the first message that have left by now.
    pub(super) fn measure(&mut self, now: Time, shared_links: &mut SharedLinks) {
        self.report_moved(
            self.position(shared_links.flows.delivered(now, self.id())),
            shared_links,
        );
    }

    fn report_moved(&mut self, position: u64, shared_links: &mut SharedLinks) {
        let Some((end, item)) = self.queue.front_mut() else {
            return;
        };
        // A packet that overtakes a flow pauses it by adding to its remaining bytes, so `position`
        // can decrease.
        let key = item.key;
        let bytes = item.unsent.saturating_sub(*end - position);
        if bytes > 0 {
            item.unsent -= bytes;
            shared_links
                .events
                .push((self.pair, StreamEvent::Moved { key, bytes }));
        }
    }

    /// Cancels the running segment. The bytes that it has transmitted so far count as sent.
    pub(super) fn interrupt(&mut self, now: Time, shared_links: &mut SharedLinks) {
        self.offset = self.position(shared_links.flows.cancel(now, self.id()));
        self.segment = None;
    }

    /// Returns the offset that is reached when the running segment's flow has `carried` bytes.
    fn position(&self, carried: Option<u64>) -> u64 {
        let bytes = (carried.unwrap_or(0) as f64 / self.expansion()) as u64;
        self.segment
            .map_or(self.offset, |segment| segment.end.min(self.offset + bytes))
    }

    /// Returns the cause of the outage that has stalled the stream, if any.
    pub(super) fn stalled_by(&self) -> Option<DropCause> {
        self.stalled
            .and(self.path.outage)
            .map(|outage| outage.cause)
    }

    /// Returns whether the stream has been idle for so long that it is equivalent to a new one.
    pub(super) fn has_expired(&self, now: Time) -> bool {
        self.is_empty() && now >= self.last_arrival + STREAM_IDLE
    }

    pub(super) fn items(&self) -> impl Iterator<Item = &Item> {
        let retransmitting = self.retransmitting.iter().map(|(_, item)| item);
        retransmitting.chain(self.queue.iter().map(|(_, item)| item))
    }

    pub(super) fn items_mut(&mut self) -> impl Iterator<Item = &mut Item> {
        let retransmitting = self.retransmitting.iter_mut().map(|(_, item)| item);
        retransmitting.chain(self.queue.iter_mut().map(|(_, item)| item))
    }

    /// Returns whether no byte has left yet, so that the receiver knows nothing of the stream.
    pub(super) fn is_dialling(&self) -> bool {
        self.offset == 0 && self.segment.is_none()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty() && self.retransmitting.is_empty()
    }

    /// Returns the earliest time at which the stream may send.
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
