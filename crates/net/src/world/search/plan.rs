//! [`Plan`]: a random topology, and the steps that happen in it. Peers and transports are indices.

use std::time::Duration;

use peerglass_core::Rng;

use crate::{Priority, TransportFault};

pub(super) const NAMES: [&str; 4] = ["alice", "bob", "carol", "dave"];
/// The second transport is private.
pub(super) const TRANSPORTS: [&str; 2] = ["lan", "relay"];
/// No temporary fault lasts longer, and none delays a frame by more.
pub(super) const LONGEST_FAULT: Duration = Duration::from_secs(300);
const DAY: u64 = 24 * 3600;
const STEPS: usize = 50;

#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) seed: u64,
    friends: Vec<(usize, usize)>,
    /// Links that never exist, by their ends and transport. This models, for example, two peers of
    /// which neither accepts connections.
    pub(super) missing: Vec<(usize, usize, usize)>,
    /// The first of each pair adds the second only after the last step.
    pub(super) late: Vec<(usize, usize)>,
    /// A peer that goes down for good after the last step.
    pub(super) lost: Option<usize>,
    /// A transport that is paced, and its rate.
    pub(super) slow: Option<(usize, u64)>,
    pub(super) steps: Vec<Step>,
}

#[derive(Clone, Debug)]
pub(super) enum Step {
    /// Sender, receiver, size, whether the message is private, and its priority.
    Send(usize, usize, usize, bool, Priority),
    Request(usize, usize),
    Wait(Duration),
    Crash(usize),
    Restart(usize),
    /// All peers are down for so long that keys may change or expire.
    AllOff(Duration),
    Transport(usize, TransportFault, Duration),
    Partition(usize, Duration),
    /// Frames from one peer to another are lost on one transport.
    OneWay(usize, usize, usize, Duration),
    /// A peer's clock is set forward or back by this many seconds.
    SetClock(usize, i64),
}

impl Plan {
    pub(super) fn random(seed: u64) -> Self {
        let rng = &mut Rng::new(seed);
        let mut friends = Vec::new();
        let mut missing = Vec::new();
        for (one, other) in Self::pairs().filter(|(one, other)| one < other) {
            friends.extend(rng.chance(0.6).then_some((one, other)));
            let transports = [&[][..], &[], &[0], &[1], &[0, 1], &[0, 1]][rng.index(6)];
            missing.extend(transports.iter().map(|transport| (one, other, *transport)));
        }
        let mut steps: Vec<Step> = (0..STEPS).flat_map(|_| Step::random(rng)).collect();
        if rng.chance(0.4) {
            let duration = Duration::from_secs([8, 20, 40][rng.index(3)] * DAY);
            steps.insert(rng.index(steps.len()), Step::AllOff(duration));
        }
        Self {
            seed,
            friends,
            missing,
            late: Self::pairs().filter(|_| rng.chance(0.1)).collect(),
            lost: rng.chance(0.3).then(|| rng.index(NAMES.len())),
            slow: rng
                .chance(0.4)
                .then(|| (rng.index(TRANSPORTS.len()), 500 << rng.below(6))),
            steps,
        }
    }

    /// Returns all ordered pairs of different peers.
    pub(super) fn pairs() -> impl Iterator<Item = (usize, usize)> {
        let all = (0..NAMES.len()).flat_map(|one| (0..NAMES.len()).map(move |other| (one, other)));
        all.filter(|(one, other)| one != other)
    }

    pub(super) fn are_friends(&self, one: usize, other: usize) -> bool {
        self.friends.contains(&(one.min(other), one.max(other)))
    }

    /// Returns whether a message can travel once the temporary faults are over.
    pub(super) fn has_path(&self, from: usize, to: usize, is_private: bool) -> bool {
        if is_private {
            return self.has_link(from, to, 1);
        }
        let forwards = |friend: usize| {
            let is_between = self.is_linked(from, friend) && self.is_linked(friend, to);
            self.are_friends(from, friend) && is_between
        };
        self.is_linked(from, to) || (0..NAMES.len()).any(forwards)
    }

    pub(super) fn is_linked(&self, one: usize, other: usize) -> bool {
        (0..TRANSPORTS.len()).any(|transport| self.has_link(one, other, transport))
    }

    fn has_link(&self, one: usize, other: usize, transport: usize) -> bool {
        let link = (one.min(other), one.max(other), transport);
        let are_up = self.lost != Some(one) && self.lost != Some(other);
        one != other && are_up && !self.missing.contains(&link)
    }
}

impl Step {
    fn random(rng: &mut Rng) -> Vec<Self> {
        let peer = rng.index(NAMES.len());
        let other = (peer + 1 + rng.index(NAMES.len() - 1)) % NAMES.len();
        let transport = rng.index(TRANSPORTS.len());
        let duration = span(rng);
        vec![match rng.below(21) {
            0..=4 => {
                let bytes = [10, 10, 10, 10, 3_000, 34_000][rng.index(6)];
                let priority = Priority::ALL[rng.index(3)];
                Self::Send(peer, other, bytes, rng.chance(0.1), priority)
            }
            5 => Self::Request(peer, other),
            // The first copy of a request is overtaken by its retransmission.
            6 | 7 => {
                let late = TransportFault::Delay(duration);
                let moment = Duration::from_micros(50);
                return vec![
                    Self::Transport(transport, late, moment),
                    Self::Request(peer, other),
                    Self::Wait(Duration::from_secs(2)),
                ];
            }
            8..=11 => Self::Wait(duration),
            12 => Self::Crash(peer),
            13 | 14 => Self::Restart(peer),
            15..=17 => {
                let part = rng.unit();
                let delay = TransportFault::Delay(span(rng));
                let all = [
                    TransportFault::Cut,
                    TransportFault::Loss(part),
                    TransportFault::Doubles(part),
                    delay,
                ];
                Self::Transport(transport, all[rng.index(all.len())], duration)
            }
            18 => Self::Partition(peer, duration),
            19 => Self::OneWay(peer, other, transport, duration),
            _ => Self::SetClock(peer, [-100, -2, 100, 2 * DAY as i64][rng.index(4)]),
        }]
    }
}

/// Returns a duration of the order of a round trip, a timeout or a backoff.
fn span(rng: &mut Rng) -> Duration {
    let scales = [
        Duration::from_millis(20),
        Duration::from_secs(8),
        LONGEST_FAULT,
    ];
    let longest = scales[rng.index(scales.len())];
    rng.duration(Duration::ZERO, longest)
}
