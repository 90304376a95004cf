//! Weeks of traffic above the limits, with random faults.
//!
//! Each day a sender floods a slow receiver with one kind of [`Traffic`], and a new peer connects
//! once. A third peer is their friend and gateway. The limits are small and message lifetimes
//! short, so that a run reaches the limits and outlasts the lifetimes. These invariants hold after
//! every day:
//!
//! | invariant | meaning |
//! |---|---|
//! | once | each successful send or publish arrives once, apart from marked redeliveries |
//! | in order | within a priority, apart from messages that expire |
//! | answered or refused | a request ran once if answered, and never if refused |
//! | known outcome | every request is answered or refused, unless there was an outage |
//! | bounded | memory, disk and timers stay under fixed sizes |
//!
//! `PEERGLASS_LONG=1` runs more and longer plans. To try other seeds, run
//! `cargo xtask explore MINUTES net -k world::endurance`.

mod apps;

use std::collections::BTreeSet;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use peerglass_core::{Peer, Rng};
use peerglass_mail::endpoint::Request;
use peerglass_mail::internal::dialling::Request::{MaxKeys, MaxPeers};
use peerglass_record::Off;
use test_support::{seeds, sized};

use self::apps::{Outcome, Shared};
use crate::subscriptions::{Publication, Subscribe};
use crate::{
    Config, Message, Net, Priority, SendError, Strangers, Tier, TransportFault, TransportInfo,
    Unsent, World,
};

const NAMES: [&str; 3] = ["sender", "receiver", "friend"];
const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(24 * 3600);
/// The time for which the service and the gateway run each day. Their keepalives would dominate
/// otherwise.
const BUSY: Duration = Duration::from_secs(40);
/// The bounds on [`Run::size`]. The first is a length of `Debug` output, which includes field
/// names. It excludes the finished messages that are remembered, whose number depends on how much
/// the plan has made the friend relay.
const MAX_SIZE: [usize; 3] = [50_000, 16_000, 12];
/// The bound on that length with them, for the plans of the default and the long tier.
const MAX_FIXED_PLAN_SIZE: usize = 70_000;
/// The length of `Debug` output for one remembered message.
const REMEMBERED_SIZE: usize = 400;
/// A message is remembered for two days, each with four bursts of 15.
const MAX_REMEMBERED: usize = 2 * 4 * 15;

#[test]
fn weeks_of_overload_and_faults_keep_the_invariants() {
    run_fault_plans(Traffic::Plain);
}

#[test]
fn weeks_of_mixed_traffic_and_faults_keep_the_invariants() {
    run_fault_plans(Traffic::Mixed);
}

#[test]
fn the_work_for_each_message_stays_flat_over_ninety_days_in_long_tier() {
    run_ninety_days(Traffic::Plain);
}

#[test]
fn the_work_for_mixed_traffic_stays_flat_over_ninety_days_in_long_tier() {
    run_ninety_days(Traffic::Mixed);
}

fn run_fault_plans(traffic: Traffic) {
    let seeds = seeds(0..sized(1, 20));
    let days = sized(if traffic == Traffic::Mixed { 5 } else { 21 }, 70);
    let mut overflows = BTreeSet::new();
    for seed in seeds.clone() {
        println!("seed {seed}");
        let mut run = Run::new(seed, traffic);
        let mut rng = Rng::new(seed);
        for day in 0..days {
            let faults = [Fault::random(&mut rng), Fault::random(&mut rng)];
            println!("day {day}: {faults:?}");
            run.visit(&format!("visitor {day}"));
            run.day(&faults);
            let [size, ..] = run.size();
            assert!(seeds.start > 0 || size <= MAX_FIXED_PLAN_SIZE, "{size}");
            overflows.extend(run.overflows());
        }
    }
    // Weeks of a fixed plan must reach every limit. Another plan may miss one by chance.
    if seeds.start == 0 && days >= 21 {
        for item in ["outbox", "inbox", "held", "request"] {
            assert!(
                overflows.contains(item),
                "{item} is not among {overflows:?}"
            );
        }
    }
}

/// Checks that the work per message stays flat. The events count the handlers that run, and the
/// size of the state bounds what a handler can scan.
fn run_ninety_days(traffic: Traffic) {
    let mut run = Run::new(0, traffic);
    let mut period = |days: Range<u32>| {
        let events = run.world.sim.stats().events;
        let sent = run.sent();
        for day in days {
            let relay_only = Fault::RelayOnly { has_gateway: false };
            run.day(&[if day % 5 == 0 {
                relay_only
            } else {
                Fault::None
            }]);
        }
        let events = (run.world.sim.stats().events - events) as usize;
        let [memory, disk, timers] = run.size();
        [100 * events / (run.sent() - sent), memory, disk, timers]
    };
    let [_, early, _, late] = [0..10, 10..25, 25..75, 75..90].map(&mut period);
    let is_flat = early
        .iter()
        .zip(late)
        .all(|(early, late)| late <= early + early / 10);
    assert!(is_flat, "{early:?} became {late:?}");
}

#[derive(Clone, Copy, PartialEq)]
enum Traffic {
    /// Messages, requests and calls.
    Plain,
    /// Also publications, sends that wait, rejections, and durable subscriptions of visitors.
    Mixed,
}

impl Traffic {
    fn life(self) -> Duration {
        match self {
            Self::Plain => DAY,
            // The friend relays more messages here, and remembers each for a day after it expires.
            // With this lifetime, it remembers one day of messages at each check instead of two.
            Self::Mixed => HOUR * 16,
        }
    }

    fn is_publication(self, number: usize) -> bool {
        self == Self::Mixed && matches!(number % 15, 4 | 5)
    }
}

/// The fault that is injected in the middle of a burst.
#[derive(Clone, Copy, Debug)]
enum Fault {
    None,
    Transport(TransportFault),
    Restart(&'static str),
    /// A peer is down for hours.
    Crash(&'static str),
    Partition(&'static str, Duration),
    /// For hours, only the friend reaches both others.
    RelayOnly {
        has_gateway: bool,
    },
}

impl Fault {
    fn random(rng: &mut Rng) -> Self {
        let peer = NAMES[rng.index(NAMES.len())];
        match rng.below(8) {
            0 => Self::Transport(TransportFault::Loss(rng.unit() / 2.0)),
            1 => Self::Transport(TransportFault::Doubles(rng.unit())),
            2 => Self::Transport(TransportFault::Delay(
                rng.duration(Duration::ZERO, SECOND * 3),
            )),
            3 => Self::Restart(peer),
            4 => Self::Crash(peer),
            5 => Self::Partition(peer, rng.duration(SECOND, HOUR)),
            _ => Self::RelayOnly {
                has_gateway: rng.chance(0.5),
            },
        }
    }
}

struct Run {
    world: World,
    traffic: Traffic,
    seen: Shared,
    /// The next number of a message, request or call.
    next: usize,
}

impl Run {
    fn new(seed: u64, traffic: Traffic) -> Self {
        let config = Config {
            life: traffic.life(),
            longest_life: DAY * 2,
            rotation: DAY,
            announce: HOUR * 4,
            // Limits: queued messages per contact, and bytes stored for other peers.
            each: 12,
            held: 2_000,
            strangers: Strangers::Ignore,
            ..Config::default()
        };
        let transports = vec![TransportInfo::new("lan", Tier::Direct)];
        let mut world = World::with(seed, transports, config, Box::new(Off));
        let seen = Shared::default();
        for name in NAMES {
            let seen = Rc::clone(&seen);
            world.start(name, move |net| {
                net.notify(Request::Dialling(MaxKeys(8)));
                net.notify(Request::Dialling(MaxPeers(3)));
                seen.borrow_mut().nets.insert(name, net.clone());
                apps::run(name, net, traffic, Rc::clone(&seen))
            });
        }
        world.configure("receiver", |config| {
            (config.room, config.strangers) = (800, Strangers::Welcome);
        });
        let mut run = Self {
            world,
            traffic,
            seen,
            next: 0,
        };
        let [sender, receiver, friend] = run.nets();
        run.world.introduce("sender", "receiver");
        for net in [sender, receiver] {
            net.add_friend(friend.card());
            friend.add_friend(net.card());
        }
        run.world.run_for(BUSY);
        run
    }

    fn sent(&self) -> usize {
        self.seen.borrow().sent.len()
    }

    fn nets(&self) -> [Net; 3] {
        NAMES.map(|name| self.seen.borrow().nets[name].clone())
    }

    /// Adds a peer that reaches the receiver, which has room for one visitor, and never returns.
    fn visit(&mut self, name: &str) {
        let visitor = self.world.open(name);
        let receiver = visitor.add(self.nets()[1].card());
        assert_eq!(self.world.run(visitor.connect(receiver)), Ok(Ok(())));
        if self.traffic == Traffic::Plain {
            return self.world.crash(name);
        }
        let news = visitor.subscribe(Subscribe::new("news").durable("news"));
        let _news = self.world.run(news).unwrap().unwrap();
        self.world.crash(name);
        let news = Publication::new("news", Message::from("").expires(DAY * 2)).public();
        let copies = self.world.run(self.nets()[1].publish_with(news));
        assert_eq!(copies.unwrap().unwrap(), 1);
    }

    fn day(&mut self, faults: &[Fault]) {
        let end = self.world.now() + DAY;
        let [_, receiver, _] = self.nets();
        self.world.spawn(
            Peer(1),
            Box::pin(apps::serve(receiver, Rc::clone(&self.seen))),
        );
        self.world.run_for(SECOND);
        for fault in faults {
            self.burst();
            self.inject(*fault);
            self.burst();
            self.world.run_for(BUSY / 4);
        }
        self.world.run_for(BUSY);
        let [sender, receiver, friend] = self.nets();
        sender.leave_gateway(friend.key());
        receiver.leave_gateway(friend.key());
        self.world.run_for(HOUR * 2);
        self.world.heal("sender", "receiver");
        for (at, name) in NAMES.iter().enumerate() {
            if self.world.programs[at].dispatcher.is_none() {
                self.world.restart(name);
            }
        }
        self.world.run_for(end - self.world.now());
        self.check(
            faults
                .iter()
                .any(|fault| !matches!(fault, Fault::None | Fault::Transport(_))),
        );
    }

    fn inject(&mut self, fault: Fault) {
        let [sender, receiver, friend] = self.nets();
        match fault {
            Fault::None => {}
            Fault::Transport(fault) => self.world.trouble("lan", fault, BUSY),
            Fault::Restart(peer) => self.world.restart(peer),
            Fault::Crash(peer) => self.world.crash(peer),
            Fault::Partition(peer, duration) => self.world.partition(&[peer], duration),
            Fault::RelayOnly { has_gateway } => {
                self.world.cut("sender", "receiver");
                if has_gateway {
                    friend.become_gateway();
                    sender.use_gateway(friend.key());
                    receiver.use_gateway(friend.key());
                }
            }
        }
    }

    /// Sends faster than a round trip, so that much is in flight afterwards.
    fn burst(&mut self) {
        let [sender, receiver, _] = self.nets();
        if self.world.programs[0].dispatcher.is_none() {
            return;
        }
        for number in self.next..self.next + 15 {
            if number % 15 < 4 {
                let ask = apps::ask(
                    sender.clone(),
                    receiver.key(),
                    number,
                    Rc::clone(&self.seen),
                );
                self.world.spawn(Peer(0), Box::pin(ask));
            } else {
                self.send(number);
            }
            self.world.run_for(Duration::from_micros(200));
        }
        self.next += 15;
    }

    fn send(&mut self, number: usize) {
        let [sender, receiver, _] = self.nets();
        let message = Message::new(format!("{number:0100}")).priority(priority(number));
        let to = receiver.key();
        let seen = Rc::clone(&self.seen);
        if self.traffic.is_publication(number) {
            let publish = apps::publish(sender, message, number, seen);
            return self.world.spawn(Peer(0), Box::pin(publish));
        }
        if self.traffic == Traffic::Mixed && number % 15 > 12 {
            let send = apps::send_waiting(sender, to, message, number, seen);
            return self.world.spawn(Peer(0), Box::pin(send));
        }
        let is_brief = number % 15 == 7;
        let copies = match number % 3 {
            _ if is_brief => vec![message.expires(SECOND)],
            0 => vec![message.key(number.to_string()); 2],
            _ => vec![message],
        };
        for message in copies {
            match self.world.run(sender.send(to, message)).unwrap() {
                Ok(_) => self
                    .seen
                    .borrow_mut()
                    .sent
                    .extend((!is_brief).then_some(number)),
                Err(why) => assert!(
                    matches!(why, SendError::Unsent(Unsent::Full { .. })),
                    "{why}"
                ),
            }
        }
    }

    fn check(&self, had_outage: bool) {
        self.world.check().unwrap();
        let seen = &mut *self.seen.borrow_mut();
        for lane in Priority::ALL
            .into_iter()
            .flat_map(|priority| [(priority, false), (priority, true)])
        {
            let is_in_lane = |number: &&usize| {
                (priority(**number), self.traffic.is_publication(**number)) == lane
                    && seen.sent.contains(number)
            };
            let arrived: Vec<_> = seen.messages.iter().filter(is_in_lane).collect();
            assert_eq!(arrived, Vec::from_iter(seen.sent.iter().filter(is_in_lane)));
        }
        assert_eq!(seen.rejected, [].into(), "they were not redelivered");
        for (number, outcome) in std::mem::take(&mut seen.outcomes) {
            let is_true = match outcome {
                Outcome::Answered => seen.runs.contains(&number),
                Outcome::Refused => !seen.runs.contains(&number),
                Outcome::Unknown => had_outage,
                Outcome::Pending(ref caller) => had_outage && caller.strong_count() == 0,
            };
            assert!(is_true, "request {number} is {outcome:?}");
        }
        let remembered = self.remembered();
        assert!(remembered <= MAX_REMEMBERED, "{remembered} are remembered");
        let mut size = self.size();
        size[0] -= remembered * REMEMBERED_SIZE;
        assert!(
            size.iter().zip(MAX_SIZE).all(|(size, max)| *size <= max),
            "{size:?}"
        );
    }

    /// Returns the length of the peers' state as `Debug` prints it, which misses no table; their
    /// bytes on disk; and the number of timers.
    fn size(&self) -> [usize; 3] {
        let sim = &self.world.sim;
        let mut memory = 0;
        let mut disk = 0;
        for peer in [0, 1, 2].map(Peer) {
            memory += format!("{:?}", sim.peer(peer).unwrap().endpoint).len();
            disk += sim
                .saved(peer)
                .unwrap()
                .iter()
                .map(|(_, row)| row.len())
                .sum::<usize>();
        }
        [memory, disk, sim.stats().pending]
    }

    fn remembered(&self) -> usize {
        let peers = [0, 1, 2].map(|it| self.world.sim.peer(Peer(it)).unwrap());
        let samples = peers.iter().flat_map(|it| it.endpoint.samples());
        let counts = samples.filter(|it| it.name == "messages_remembered");
        counts.map(|it| it.value as usize).sum()
    }

    /// Returns the kinds of item that have overflowed a limit.
    fn overflows(&self) -> impl Iterator<Item = String> {
        let samples = self
            .world
            .sim
            .peers()
            .flat_map(|(_, sim_peer)| sim_peer.endpoint.samples());
        samples
            .filter(|sample| sample.name == "overflows")
            .map(|sample| sample.labels[0].1.clone())
    }
}

const fn priority(number: usize) -> Priority {
    Priority::ALL[number % 2]
}
