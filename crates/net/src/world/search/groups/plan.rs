//! [`Plan`]: what happens to the machines of a group. Any subset of its steps is a valid plan.

use std::time::Duration;

use peerglass_core::Rng;

use super::{LIFE, SECOND, SETTLE_TIME};

pub(super) const MACHINES: usize = 5;
/// The machine that others may have as their friend.
pub(super) const SERVER: usize = 0;
/// The number of copies that may wait for one member.
pub(super) const QUEUE: usize = 12;
/// Leaves room for every member that ever subscribes, so none of them has to be evicted.
pub(super) const MAX_PEERS: usize = MACHINES + WIPES + 1;
const WIPES: usize = 2;
const EPISODES: usize = 12;

#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) seed: u64,
    /// The first machines are hubs, and the others reach only them. 0: all share a LAN.
    pub(super) hubs: usize,
    pub(super) steps: Vec<Step>,
}

/// A machine that is down starts before it subscribes, befriends or publishes.
#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    Start(usize),
    /// The member subscribes, now and after each restart.
    Subscribe(usize, Topic),
    /// The member and the server add each other as friends.
    Befriend(usize),
    /// Publisher, topic and number of calls.
    Publish(usize, Topic, usize),
    Wait(Duration),
    Crash(usize),
    Close(usize),
    /// The member closes with a transient publication unread.
    CloseUnread(usize),
    /// The member runs, but its frames are lost and no connection closes.
    Stall(usize, Duration),
    /// The machine crashes and loses its database. It is then a new member with the old name.
    Wipe(usize),
    /// [`MAX_PEERS`] new members join and leave in turn, without subscribing.
    PassersBy,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Topic {
    /// Has durable subscriptions.
    News,
    /// Has a work queue.
    Jobs,
    /// Has a queue group of plain subscriptions.
    Turns,
}

impl Plan {
    pub(super) fn random(seed: u64) -> Self {
        let rng = &mut Rng::new(seed);
        let hubs = [0, 1, 1, 2][rng.index(4)];
        let mut steps = vec![Step::Start(SERVER)];
        // The last machine joins later.
        for machine in 0..MACHINES - 1 {
            for topic in [Topic::News, Topic::Jobs, Topic::Turns] {
                steps.extend(rng.chance(0.5).then_some(Step::Subscribe(machine, topic)));
            }
            steps.extend(rng.chance(0.4).then_some(Step::Befriend(machine)));
        }
        steps.push(settle(rng));
        steps.extend((0..EPISODES).flat_map(|_| episode(rng)));
        (0..WIPES).for_each(|_| insert_wipe(&mut steps, hubs, rng));
        steps.extend((0..MACHINES).filter(|_| rng.chance(0.8)).map(Step::Start));
        steps.push(settle(rng));
        Self { seed, hubs, steps }
    }
}

/// Wipes a machine at a publication: often the publisher, which is then a newcomer, and never a
/// hub, whose address would be pinned to its old key.
fn insert_wipe(steps: &mut Vec<Step>, hubs: usize, rng: &mut Rng) {
    let publications = (0..steps.len()).filter(|at| matches!(steps[*at], Step::Publish(..)));
    if let Some(&at) = rng.pick(&Vec::from_iter(publications)) {
        let machine = match steps[at] {
            Step::Publish(machine, ..) if machine >= hubs && rng.chance(0.6) => machine,
            _ => hubs + rng.index(MACHINES - hubs),
        };
        steps.insert(at, Step::Wipe(machine));
    }
}

/// Returns one step, or a few that would rarely follow each other by chance.
fn episode(rng: &mut Rng) -> Vec<Step> {
    // The server is disturbed less often than the others.
    let first = usize::from(rng.chance(0.7));
    let one = first + rng.index(MACHINES - first);
    let other = (one + 1 + rng.index(MACHINES - 1)) % MACHINES;
    let topic = [Topic::News, Topic::News, Topic::Jobs, Topic::Turns][rng.index(4)];
    let publish = Step::Publish(other, topic, [1, 3, 3, QUEUE + 2][rng.index(4)]);
    let stop = [Step::Crash, Step::Crash, Step::Close, Step::CloseUnread][rng.index(4)];
    let back = Step::Start(one);
    let kind = rng.below(24);
    let mut steps = Vec::new();
    // An absence matters most if it is that of a known subscriber.
    if kind >= 14 && rng.chance(0.6) {
        let publisher = [Step::Start, Step::Befriend][rng.index(2)](other);
        steps = vec![
            Step::Start(SERVER),
            Step::Subscribe(one, topic),
            publisher,
            settle(rng),
        ];
    }
    steps.extend(match kind {
        0..=2 => vec![back],
        3 => vec![Step::Start(SERVER), settle(rng)],
        4 | 5 => vec![Step::Subscribe(one, topic)],
        6 => vec![Step::Befriend(one)],
        7..=9 => vec![publish],
        10..=12 => vec![Step::Wait(span(rng))],
        13 => vec![stop(one)],
        14 | 15 => vec![Step::Stall(one, span(rng)), publish],
        16 | 17 => vec![stop(one), publish, back, settle(rng)],
        18 => vec![publish, stop(other)],
        19 | 20 => vec![
            stop(one),
            publish,
            settle(rng),
            stop(other),
            back,
            settle(rng),
        ],
        21 => vec![stop(one), publish, Step::PassersBy, back, settle(rng)],
        22 => vec![
            stop(one),
            Step::Wait(LIFE * 3 / 2),
            Step::Publish(other, topic, QUEUE + 2),
        ],
        _ => (0..MACHINES)
            .map(stop)
            .chain([Step::Wait(LIFE * 3), Step::Start(SERVER), publish])
            .collect(),
    });
    steps
}

fn settle(rng: &mut Rng) -> Step {
    Step::Wait(SETTLE_TIME + rng.duration(SECOND, SECOND * 20))
}

/// Returns a duration of the order of a timeout, an announcement or a lifetime.
fn span(rng: &mut Rng) -> Duration {
    let scales = [
        SECOND * 8,
        SECOND * 8,
        SETTLE_TIME,
        SETTLE_TIME * 2,
        LIFE * 3 / 2,
    ];
    let longest = scales[rng.index(scales.len())];
    rng.duration(Duration::ZERO, longest)
}
