//! Randomized fault injection: plans of messages, requests and faults, run in a [`World`].
//!
//! After the last step of a plan all temporary faults end. These invariants must then hold:
//!
//! | invariant | meaning |
//! |---|---|
//! | delivered once a path exists | directly or through one friend, and the sender is notified |
//! | once | no message is delivered twice, unless it is marked as redelivered |
//! | truth | a message reported as delivered is on the receiver's disk |
//! | at most once | no request runs twice, and none runs that is reported as not sent |
//!
//! A failing plan is shrunk and printed. To search other seeds, run
//! `cargo xtask explore MINUTES net -k world::search`.
//!
//! [`groups`] does the same for publications and jobs among members that come and go.

mod groups;
mod plan;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use peerglass_core::{Peer, Time};
use peerglass_record::Off;
use peerglass_sim::{Interception, LinkFault, PeerFault};
use test_support::{seeds, sized};

use self::plan::{LONGEST_FAULT, NAMES, Plan, Step, TRANSPORTS};
use crate::{
    AskError, Config, Id, Item, Message, Net, PublicKey, Tier, TransportInfo, Unanswered, World,
};

/// A time step long enough for applications to act before the next step.
const MOMENT: Duration = Duration::from_micros(1);
/// The lifetime (TTL) of every message.
const LIFE: Duration = Duration::from_secs(28 * 24 * 3600);
/// The maximum delivery time without faults: twice the longest backoff.
const SETTLE_TIME: Duration = Duration::from_secs(3600);

#[test]
fn messages_arrive_once_a_path_exists_and_requests_run_at_most_once() {
    let seeds = seeds(0..sized(6, 30));
    let mut total = Coverage::default();
    for seed in seeds.clone() {
        let plan = Plan::random(seed);
        if let Err(why) = run(&plan, &mut total) {
            println!("seed {seed}: {why}. Shrinking {plan:?}");
            let fails = |plan: &Plan| run(plan, &mut Coverage::default()).err();
            let plan = shrink(plan, |plan| &mut plan.steps, |plan| fails(plan).is_some());
            let why = fails(&plan).unwrap();
            let replay = format!("cargo xtask test net -k world::search::messages --seed {seed}");
            panic!("{why}\n{plan:?}\nreplay with `{replay}`");
        }
    }
    // The fixed plans must have cases of every kind. A few others may lack one by chance.
    if seeds.start == 0 {
        let least = total.direct.min(total.forwarded).min(total.requests);
        assert!(least >= seeds.count() / 4, "{total:?}");
    }
}

/// Removes every step without which the plan still fails. Runs of steps go first, which makes the
/// later trials short.
fn shrink<P: Clone, S>(
    mut plan: P,
    steps: fn(&mut P) -> &mut Vec<S>,
    fails: impl Fn(&P) -> bool,
) -> P {
    // A removal can make a later step needless, so single steps get a second pass.
    for length in [16, 4, 1, 1] {
        for end in (1..=steps(&mut plan).len()).rev().step_by(length) {
            let mut shorter = plan.clone();
            steps(&mut shorter).drain(end.saturating_sub(length)..end);
            if fails(&shorter) {
                plan = shorter;
            }
        }
    }
    plan
}

/// The number of cases to which the invariants applied.
#[derive(Debug, Default)]
struct Coverage {
    direct: usize,
    forwarded: usize,
    requests: usize,
}

/// The observations of the applications, across all their restarts.
#[derive(Default)]
struct Seen {
    nets: BTreeMap<usize, Net>,
    /// By receiver and id: how often a message came without being marked as redelivered.
    messages: BTreeMap<(usize, Id), usize>,
    /// By topic, which is unique: how often a request ran.
    runs: BTreeMap<String, usize>,
    not_sent: Vec<String>,
}

struct Submitted {
    from: usize,
    to: usize,
    id: Id,
    is_private: bool,
    /// The time of sending, on the sender's clock.
    at: Duration,
}

struct Run<'a> {
    plan: &'a Plan,
    world: World,
    seen: Rc<RefCell<Seen>>,
    submitted: Vec<Submitted>,
    /// The offset by which each peer's clock was set forward.
    ahead: [Duration; NAMES.len()],
}

fn run(plan: &Plan, coverage: &mut Coverage) -> Result<(), String> {
    let mut run = Run::new(plan);
    for (number, step) in plan.steps.iter().enumerate() {
        run.apply(number, step);
    }
    run.heal_and_settle();
    run.check(coverage)
}

async fn application(me: usize, net: Net, seen: Rc<RefCell<Seen>>) {
    while let Some(item) = net.next().await {
        let mut seen = seen.borrow_mut();
        match item {
            Item::Message(message) => {
                let count = seen.messages.entry((me, message.id())).or_default();
                *count += usize::from(!message.is_again());
                message.accept();
            }
            Item::Question(question) => {
                *seen.runs.entry(question.topic().to_owned()).or_default() += 1;
                question.answer("done");
            }
            _ => {}
        }
    }
}

impl<'a> Run<'a> {
    fn new(plan: &'a Plan) -> Self {
        let relay = TransportInfo {
            is_private: true,
            typical: Duration::from_millis(100),
            ..TransportInfo::new(TRANSPORTS[1], Tier::Relayed)
        };
        let transports = vec![TransportInfo::new(TRANSPORTS[0], Tier::Direct), relay];
        let mut run = Self {
            plan,
            world: World::with(plan.seed, transports, Config::default(), Box::new(Off)),
            seen: Rc::default(),
            submitted: Vec::new(),
            ahead: Default::default(),
        };
        if let Some((transport, rate)) = plan.slow {
            run.world.set_rate(TRANSPORTS[transport], rate);
        }
        for &(from, to, transport) in &plan.missing {
            run.cut(from, to, transport, Time::MAX);
            run.cut(to, from, transport, Time::MAX);
        }
        for (me, name) in NAMES.iter().enumerate() {
            let seen = Rc::clone(&run.seen);
            run.world.start(name, move |net| {
                seen.borrow_mut().nets.insert(me, net.clone());
                application(me, net, Rc::clone(&seen))
            });
        }
        let known = Plan::pairs().filter(|pair| !plan.late.contains(pair));
        known.for_each(|(peer, other)| run.add(peer, other));
        run.world.run_for(MOMENT);
        run
    }

    fn net(&self, peer: usize) -> Net {
        self.seen.borrow().nets[&peer].clone()
    }

    fn key(&self, peer: usize) -> PublicKey {
        self.net(peer).key()
    }

    fn add(&self, peer: usize, other: usize) {
        let net = self.net(peer);
        let card = self.net(other).card();
        if self.plan.are_friends(peer, other) {
            net.add_friend(card);
        } else {
            net.add(card);
        }
    }

    /// Drops the frames in one direction of one link.
    fn cut(&mut self, from: usize, to: usize, transport: usize, until: Time) {
        self.world.sim.tap(Arc::new(move |packet| {
            let link = (packet.from.index(), packet.to.index());
            let is_targeted =
                link == (from, to) && usize::from(packet.message.carrier) == transport;
            let is_cut = is_targeted && packet.time < until;
            Vec::from_iter(is_cut.then_some(Interception::Fault(LinkFault::Cut)))
        }));
    }

    fn apply(&mut self, number: usize, step: &Step) {
        match *step {
            Step::Send(from, to, bytes, is_private, priority) => {
                let message = Message::new(vec![0; bytes]).priority(priority);
                self.send(from, to, message, is_private);
            }
            Step::Request(from, to) => self.request(from, to, number.to_string()),
            Step::Wait(duration) => self.world.run_for(duration),
            Step::Crash(peer) => self.world.crash(NAMES[peer]),
            Step::Restart(peer) => self.world.restart(NAMES[peer]),
            Step::AllOff(duration) => {
                NAMES.iter().for_each(|name| self.world.crash(name));
                self.world.run_for(duration);
                NAMES.iter().for_each(|name| self.world.restart(name));
            }
            Step::Transport(transport, fault, duration) => {
                self.world.trouble(TRANSPORTS[transport], fault, duration);
            }
            Step::Partition(peer, duration) => self.world.partition(&[NAMES[peer]], duration),
            Step::OneWay(from, to, transport, duration) => {
                self.cut(from, to, transport, self.world.sim.now() + duration);
            }
            Step::SetClock(peer, seconds) => {
                self.ahead[peer] += Duration::from_secs(seconds.try_into().unwrap_or(0));
                let skew = seconds * 1_000_000_000;
                let drift = 0.0;
                let fault = PeerFault::Clock { skew, drift };
                self.world.inject_fault(Peer(peer as u32), fault);
            }
        }
        self.world.run_for(MOMENT);
    }

    fn send(&mut self, from: usize, to: usize, message: Message, is_private: bool) {
        let message = message.expires(LIFE);
        let message = if is_private {
            message.private()
        } else {
            message
        };
        let net = self.net(from);
        let key = self.key(to);
        // A peer that is down, or does not know the receiver yet, takes no message.
        if let Ok(sent) = self.world.run(net.send(key, message)).unwrap() {
            let id = sent.id();
            let at = self.world.now() + self.ahead[from];
            self.submitted.push(Submitted {
                from,
                to,
                id,
                is_private,
                at,
            });
        }
    }

    fn request(&mut self, from: usize, to: usize, topic: String) {
        let net = self.net(from);
        let key = self.key(to);
        let seen = Rc::clone(&self.seen);
        let request = async move {
            let answer = net.request(key, topic.clone(), "").await;
            if answer == Err(AskError::Unanswered(Unanswered::NotSent)) {
                seen.borrow_mut().not_sent.push(topic);
            }
        };
        self.world.spawn(Peer(from as u32), Box::pin(request));
    }

    /// Ends the faults, and waits for the delayed frames and for the messages that must arrive.
    fn heal_and_settle(&mut self) {
        for (peer, name) in NAMES.iter().enumerate() {
            if self.plan.lost == Some(peer) {
                self.world.crash(name);
            } else if self.world.programs[peer].dispatcher.is_none() {
                self.world.restart(name);
            }
        }
        for &(peer, other) in &self.plan.late {
            self.add(peer, other);
        }
        self.world.run_for(LONGEST_FAULT * 2);
        let end = self.world.now() + SETTLE_TIME;
        while self.world.now() < end && self.due().any(|submitted| !self.is_confirmed(submitted)) {
            self.world.run_for(Duration::from_secs(60));
        }
    }

    /// Returns the messages that have a path and have not expired.
    fn due(&self) -> impl Iterator<Item = &Submitted> {
        self.submitted.iter().filter(|submitted| {
            let age = self.world.now() + self.ahead[submitted.from] - submitted.at;
            age < LIFE
                && self
                    .plan
                    .has_path(submitted.from, submitted.to, submitted.is_private)
        })
    }

    fn is_confirmed(&self, submitted: &Submitted) -> bool {
        let mut delivered = self.world.delivered.iter();
        delivered.any(|(_, _, id, _)| *id == submitted.id)
    }

    fn check(&self, coverage: &mut Coverage) -> Result<(), String> {
        let seen = self.seen.borrow();
        self.world.check()?;
        for submitted in self.due() {
            let Submitted { from, to, id, .. } = *submitted;
            let has_arrived = seen.messages.contains_key(&(to, id));
            if !has_arrived || !self.is_confirmed(submitted) {
                let what = if has_arrived {
                    "confirmed"
                } else {
                    "delivered"
                };
                return Err(format!("{id} from {from} to {to} is not {what}"));
            }
            let is_direct = self.plan.is_linked(from, to);
            coverage.direct += usize::from(is_direct);
            coverage.forwarded += usize::from(!is_direct);
        }
        if let Some(((to, id), _)) = seen.messages.iter().find(|(_, count)| **count > 1) {
            return Err(format!("{id} was handed to {to} twice"));
        }
        coverage.requests += seen.runs.len();
        for (topic, runs) in &seen.runs {
            if *runs > usize::from(!seen.not_sent.contains(topic)) {
                return Err(format!("the request of step {topic} ran {runs} times"));
            }
        }
        Ok(())
    }
}
