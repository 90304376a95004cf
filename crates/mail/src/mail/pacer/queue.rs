//! [`Queue`]: the scheduler for the frames of a slow transport.
//!
//! Acknowledgements go first. Priorities share the rest by deficit round robin (Shreedhar and
//! Varghese), and so do the senders within a priority and the addresses within a sender. A flow
//! sends while its deficit is positive and pays afterwards, as in FQ-CoDel. The quanta are smaller
//! than a full frame, so that a flow that wakes up waits for at most one full frame of each other.

use std::collections::{BTreeMap, VecDeque};

use peerglass_core::Peer;

use crate::envelope::Id;
use crate::frame::Frame;
use crate::headers::Priority;
use crate::keys::PublicKey;
use crate::paths::Path;

/// The bytes that a flow of weight 1 may send in each turn.
const QUANTUM: i64 = 128;

/// The source of a frame. Each source has its own turn.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Sender {
    /// This peer, unless the frame belongs to a `Stream`.
    #[default]
    Own,
    /// This peer's transient publications on a route to that subscriber.
    Stream(PublicKey),
    /// The peer for which this gateway forwards the frame.
    Forwarded(PublicKey),
}

/// The receiver and the envelope number of a batch, and the number of its publications.
pub(super) type Contents = (PublicKey, u64, usize);

/// A frame that waits.
#[derive(Clone, Debug)]
pub(super) struct Queued {
    pub(super) path: Path,
    pub(super) frame: Frame,
    /// The encoded length in bytes.
    pub(super) size: usize,
    /// The receiver, id and envelope number of its flight. `None`: it is sent only once.
    pub(super) flight: Option<(PublicKey, Id, u64)>,
    pub(super) sender: Sender,
    /// The transient publications that its round completes.
    pub(super) contents: Option<Contents>,
}

impl Queued {
    pub(super) fn new(path: Path, frame: Frame) -> Self {
        Self {
            path,
            size: frame.encoded_len(),
            frame,
            flight: None,
            sender: Sender::Own,
            contents: None,
        }
    }

    const fn forwarded_size(&self) -> usize {
        match self.sender {
            Sender::Forwarded(_) => self.size,
            Sender::Own | Sender::Stream(_) => 0,
        }
    }
}

/// The share of the transport that a frame belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Class {
    Ack,
    Data(Priority),
}

/// The frames of one peer and priority wait in three subqueues, which are served round robin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Subqueue {
    /// Retransmitted short messages, for which later ones wait at the receiver.
    Repeated,
    Short,
    Large,
}

/// The bytes of waiting frames that are sent only once. The others are bounded by their flights.
#[derive(Clone, Copy, Debug)]
pub(super) struct Backlog {
    /// The bytes of one sender, in one class and for one address.
    pub(super) flow: usize,
    /// The bytes of that sender, over all classes and addresses.
    pub(super) sender: usize,
    /// The bytes that are forwarded for other peers.
    pub(super) forwarded: usize,
    /// The number of senders other than [`Sender::Own`].
    pub(super) senders: usize,
}

/// The frames that wait for one transport.
#[derive(Clone, Debug, Default)]
pub(super) struct Queue {
    /// Frames that were already dequeued, but that the transport has refused.
    refused: VecDeque<Queued>,
    /// The number of those that were put back since the last `pop`. They precede the others.
    just_refused: usize,
    acks: VecDeque<Queued>,
    data: RoundRobin<Priority, RoundRobin<Sender, RoundRobin<Peer, Subqueues>>>,
    frames: usize,
    /// The queued bytes of frames that are sent only once, for each flow.
    flows: BTreeMap<(Sender, Class, Peer), usize>,
    /// The sum of `flows` for each sender, in bytes.
    senders: BTreeMap<Sender, usize>,
    /// The sum of the forwarded `flows`, in bytes.
    forwarded: usize,
}

impl Queue {
    pub(super) const fn len(&self) -> usize {
        self.frames
    }

    pub(super) fn backlog(&self, sender: Sender, class: Class, peer: Peer) -> Backlog {
        Backlog {
            flow: *self.flows.get(&(sender, class, peer)).unwrap_or(&0),
            sender: *self.senders.get(&sender).unwrap_or(&0),
            forwarded: self.forwarded,
            senders: self.senders.len() - usize::from(self.senders.contains_key(&Sender::Own)),
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Queued> {
        let senders = self.data.queues().flat_map(RoundRobin::queues);
        let peers = senders.flat_map(RoundRobin::queues);
        let subqueues = peers.flat_map(|subqueues| &subqueues.subqueues);
        self.refused
            .iter()
            .chain(&self.acks)
            .chain(subqueues.flatten())
    }

    /// Requeues a frame that the transport refused, ahead of the waiting ones. A transport can
    /// refuse a frame after it has reported capacity, and at the end of its subqueue the frame
    /// would be overtaken by those that have to follow it.
    pub(super) fn put_back(&mut self, queued: Queued) {
        self.frames += 1;
        self.refused.insert(self.just_refused, queued);
        self.just_refused += 1;
    }

    pub(super) fn push(&mut self, class: Class, subqueue: Subqueue, queued: Queued) {
        let sender = queued.sender;
        let peer = queued.path.peer;
        self.frames += 1;
        if queued.flight.is_none() {
            *self.flows.entry((sender, class, peer)).or_default() += queued.size;
            *self.senders.entry(sender).or_default() += queued.size;
            self.forwarded += queued.forwarded_size();
        }
        match class {
            Class::Ack => self.acks.push_back(queued),
            Class::Data(priority) => {
                let subqueues = self.data.queue(priority).queue(sender).queue(peer);
                subqueues.subqueues[subqueue as usize].push_back(queued);
            }
        }
    }

    /// Removes the next frame, and before it those of flights for which `is_needed` fails.
    pub(super) fn pop(&mut self, is_needed: &mut dyn FnMut(&Queued) -> bool) -> Option<Queued> {
        self.just_refused = 0;
        let mut keep = |queued: &Queued| {
            let is_kept = queued.flight.is_none() || is_needed(queued);
            self.frames -= 1;
            is_kept
        };
        if let Some(queued) = core::iter::from_fn(|| self.refused.pop_front()).find(&mut keep) {
            return Some(queued);
        }
        let (class, queued) = match self.acks.pop_front() {
            Some(ack) => {
                self.frames -= 1;
                (Class::Ack, ack)
            }
            None => {
                let (priority, queued) = self.data.pop(weight, |senders| {
                    senders
                        .pop_evenly(|peers| peers.pop_evenly(|subqueues| subqueues.pop(&mut keep)))
                })?;
                (Class::Data(priority), queued)
            }
        };
        if queued.flight.is_none() {
            let flow = (queued.sender, class, queued.path.peer);
            subtract(&mut self.flows, flow, queued.size);
            subtract(&mut self.senders, queued.sender, queued.size);
            self.forwarded -= queued.forwarded_size();
        }
        Some(queued)
    }
}

fn subtract<K: Ord>(sums: &mut BTreeMap<K, usize>, key: K, bytes: usize) {
    if let Some(sum) = sums.remove(&key).filter(|sum| *sum > bytes) {
        sums.insert(key, sum - bytes);
    }
}

const fn weight(priority: Priority) -> i64 {
    match priority {
        Priority::Urgent => 8,
        Priority::Normal => 4,
        Priority::Bulk => 1,
    }
}

#[derive(Clone, Debug, Default)]
struct Subqueues {
    subqueues: [VecDeque<Queued>; 3],
    /// The index of the subqueue that was served last.
    cursor: usize,
}

impl Subqueues {
    fn pop(&mut self, keep: &mut impl FnMut(&Queued) -> bool) -> Option<Queued> {
        for _ in 0..self.subqueues.len() {
            self.cursor = (self.cursor + 1) % self.subqueues.len();
            while let Some(queued) = self.subqueues[self.cursor].pop_front() {
                if keep(&queued) {
                    return Some(queued);
                }
            }
        }
        None
    }
}

/// Deficit round robin over flows with keys `K` and queues `Q`.
#[derive(Clone, Debug)]
struct RoundRobin<K, Q> {
    /// Each flow's deficit in bytes, and its queue.
    flows: BTreeMap<K, (i64, Q)>,
    order: VecDeque<K>,
}

impl<K, Q> Default for RoundRobin<K, Q> {
    fn default() -> Self {
        Self {
            flows: BTreeMap::new(),
            order: VecDeque::new(),
        }
    }
}

impl<K: Copy + Ord, Q: Default> RoundRobin<K, Q> {
    /// Returns the queue of a flow. A new flow may send in its first turn.
    fn queue(&mut self, key: K) -> &mut Q {
        let (_, queue) = self.flows.entry(key).or_insert_with(|| {
            self.order.push_back(key);
            (1, Q::default())
        });
        queue
    }

    fn queues(&self) -> impl Iterator<Item = &Q> {
        self.flows.values().map(|(_, queue)| queue)
    }

    fn pop_evenly(&mut self, pop: impl FnMut(&mut Q) -> Option<Queued>) -> Option<Queued> {
        self.pop(|_| 1, pop).map(|(_, queued)| queued)
    }

    /// Takes a frame from the flow whose turn it is. An empty flow is forgotten only when its
    /// deficit is positive again. Otherwise one that sends a frame at a time would get more than
    /// its share.
    fn pop(
        &mut self,
        weight: impl Fn(K) -> i64,
        mut pop: impl FnMut(&mut Q) -> Option<Queued>,
    ) -> Option<(K, Queued)> {
        self.skip_idle_rounds(&weight);
        loop {
            let key = *self.order.front()?;
            let (deficit, queue) = self.flows.get_mut(&key)?;
            if *deficit <= 0 {
                *deficit += QUANTUM * weight(key);
                self.order.rotate_left(1);
            } else if let Some(queued) = pop(queue) {
                *deficit -= queued.size as i64;
                return Some((key, queued));
            } else {
                self.flows.remove(&key);
                self.order.pop_front();
            }
        }
    }

    /// Adds the quanta of the rounds in which no flow may send: hundreds after a long frame.
    fn skip_idle_rounds(&mut self, weight: impl Fn(K) -> i64) {
        let mut rounds = i64::MAX;
        for (key, (deficit, _)) in &self.flows {
            rounds = rounds.min(-deficit / (QUANTUM * weight(*key)));
            if rounds <= 0 {
                return;
            }
        }
        for (key, (deficit, _)) in &mut self.flows {
            *deficit += rounds * QUANTUM * weight(*key);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn queued(peer: u32, size: usize) -> Queued {
        let transport = 0;
        let peer = Peer(peer);
        let frame = Frame::Got {
            parcel: 0,
            units: Vec::new(),
        };
        Queued {
            size,
            ..Queued::new(
                Path {
                    carrier: transport,
                    peer,
                },
                frame,
            )
        }
    }

    #[test]
    fn a_frame_that_is_refused_twice_keeps_its_place() {
        let mut queue = Queue::default();
        (1..=3).for_each(|size| queue.put_back(queued(0, size)));
        let first = queue.pop(&mut |_| true).unwrap();
        queue.put_back(first);
        let frames = core::iter::from_fn(|| queue.pop(&mut |_| true));
        assert_eq!(Vec::from_iter(frames.map(|it| it.size)), [1, 2, 3]);
    }

    proptest! {
        #[test]
        fn busy_flows_share_bytes_by_weight_whatever_their_frame_sizes(
            sizes in proptest::array::uniform4(300usize..1_100),
        ) {
            // Two peers share the normal priority.
            let flows = [Priority::Urgent, Priority::Normal, Priority::Normal, Priority::Bulk];
            let mut queue = Queue::default();
            let mut sent = [0; 4];
            let push = |queue: &mut Queue, flow: usize| {
                let class = Class::Data(flows[flow]);
                queue.push(class, Subqueue::Short, queued(flow as u32, sizes[flow]));
            };
            (0..4).for_each(|flow| push(&mut queue, flow));
            while sent.iter().sum::<usize>() < 130_000 {
                let flow = queue.pop(&mut |_| true).unwrap().path.peer.index();
                sent[flow] += sizes[flow];
                push(&mut queue, flow);
            }
            for (sent, share) in sent.into_iter().zip([80_000, 20_000, 20_000, 10_000]) {
                prop_assert!(sent.abs_diff(share) < 3_000, "{sent} for {share}");
            }
        }

        #[test]
        fn each_needed_frame_leaves_once_and_acknowledgements_first(
            frames in proptest::collection::vec((0usize..4, 0u32..3, 0usize..3, 0u8..3), 0..60),
        ) {
            let mut queue = Queue::default();
            let mut expected = Vec::new();
            let mut acks = Vec::new();
            for (size, (class, peer, subqueue, fate)) in (1..).zip(frames) {
                let class = Priority::ALL.get(class).map_or(Class::Ack, |it| Class::Data(*it));
                let mut frame = queued(peer, size);
                let key = PublicKey::from_bytes([size as u8 % 2; 32]);
                frame.sender = [Sender::Own, Sender::Stream(key), Sender::Forwarded(key)][size % 3];
                if class == Class::Ack {
                    acks.push(size);
                } else if fate > 0 {
                    frame.flight = Some((PublicKey::from_bytes([0; 32]), Id([0; 16]), fate.into()));
                }
                expected.extend((class == Class::Ack || fate < 2).then_some(size));
                queue.push(class, [Subqueue::Repeated, Subqueue::Short, Subqueue::Large][subqueue], frame);
            }
            let mut is_needed = |queued: &Queued| queued.flight.is_some_and(|it| it.2 == 1);
            let left = core::iter::from_fn(|| queue.pop(&mut is_needed));
            let mut left: Vec<usize> = left.map(|queued| queued.size).collect();
            prop_assert!(left.starts_with(&acks));
            left.sort_unstable();
            prop_assert_eq!(left, expected);
            prop_assert_eq!((queue.len(), queue.forwarded), (0, 0));
            prop_assert!(queue.flows.is_empty() && queue.senders.is_empty());
        }
    }
}
