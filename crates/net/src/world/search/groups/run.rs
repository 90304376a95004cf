//! Runs a [`Plan`] in a [`World`], and reports what happens to the oracle.
//!
//! A machine's first member has the machine's number. Each wipe adds the next free number.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use peerglass_mail::endpoint::Endpoint;
use peerglass_record::Off;

use super::oracle::{Oracle, Readings};
use super::plan::{MACHINES, MAX_PEERS, Plan, QUEUE, SERVER, Step, Topic};
use super::presence::Presence;
use super::{Invariant, LIFE, SECOND, Verdict};
use crate::subscriptions::{Publication, Subscribe, Subscriber};
use crate::world::search::MOMENT;
use crate::{Config, Message, Net, Tier, TransportInfo, World};

/// The interval at which the oracle checks during a wait.
const TICK: Duration = Duration::from_secs(15);
const DROPPED: &str = "publications_dropped";

thread_local! {
    /// Whether the closing member has logged a warning. A log hook can capture nothing.
    static HAS_WARNED: Cell<bool> = const { Cell::new(false) };
}

pub(super) fn run(plan: &Plan) -> Verdict {
    let mut run = Run::new(plan);
    plan.steps.iter().for_each(|step| run.apply(*step));
    (0..MACHINES).for_each(|machine| run.apply(Step::Crash(machine)));
    let problem = run.world.check().err();
    run.oracle
        .verdict
        .require(Invariant::WorldCheck, problem.is_none(), || {
            problem.unwrap()
        });
    run.oracle.finish()
}

struct Run {
    world: World,
    hubs: usize,
    presence: Presence,
    oracle: Oracle,
    /// The current member of each machine.
    members: [usize; MACHINES],
    /// The latest handle of each member that has ever started.
    nets: BTreeMap<usize, Net>,
    /// By member: the drops that it counted before its latest stop.
    dropped: BTreeMap<usize, usize>,
    /// By member: the drops that stand for no copy, and so cannot explain a missing one.
    omitted: BTreeMap<usize, usize>,
}

impl Run {
    fn new(plan: &Plan) -> Self {
        let mut transport = TransportInfo::new("lan", Tier::Direct);
        if plan.hubs > 0 {
            transport = TransportInfo {
                frame: 64 << 10,
                typical: Duration::from_millis(60),
                ..TransportInfo::new("websocket", Tier::Direct)
            };
        }
        let config = Config {
            life: LIFE,
            each: QUEUE,
            ..Config::default()
        };
        let mut world = World::with(plan.seed, vec![transport.clone()], config, Box::new(Off));
        world.set_discovery(&transport.name, plan.hubs == 0);
        let mut presence = Presence::new(plan.hubs);
        Self {
            world,
            hubs: plan.hubs,
            members: std::array::from_fn(|_| presence.add_member()),
            presence,
            oracle: Oracle::default(),
            nets: BTreeMap::new(),
            dropped: BTreeMap::new(),
            omitted: BTreeMap::new(),
        }
    }

    fn apply(&mut self, step: Step) {
        match step {
            Step::Start(machine) => {
                self.start(machine);
            }
            Step::Subscribe(machine, topic) => {
                let member = self.start(machine);
                if !self.presence.members[member].topics.contains_key(&topic) {
                    self.subscribe(member, topic);
                    self.presence.subscribe(member, topic);
                }
            }
            Step::Befriend(SERVER) => {}
            Step::Befriend(machine) => {
                let [server, member] = [SERVER, machine].map(|it| self.start(it));
                for (one, other) in [(server, member), (member, server)] {
                    self.nets[&one].add_friend(self.nets[&other].card());
                    self.presence.members[one].friends.insert(other);
                }
                self.wait(SECOND);
            }
            Step::Publish(machine, topic, calls) => {
                let member = self.start(machine);
                self.publish_all(member, topic, calls);
            }
            Step::Wait(duration) => self.wait(duration),
            Step::Wipe(machine) => {
                self.apply(Step::Crash(machine));
                self.members[machine] = self.presence.add_member();
            }
            Step::PassersBy => (0..MAX_PEERS).for_each(|_| self.pass_by()),
            Step::Crash(it) | Step::Close(it) | Step::CloseUnread(it) | Step::Stall(it, _)
                if !self.presence.members[self.members[it]].is_up => {}
            Step::Crash(machine) => {
                self.world.crash(&self.members[machine].to_string());
                self.note_stop(self.members[machine], false);
            }
            Step::Close(machine) => self.close(self.members[machine]),
            Step::CloseUnread(machine) => self.close_unread(self.members[machine]),
            Step::Stall(machine, duration) => {
                let member = self.members[machine];
                self.world.partition(&[&member.to_string()], duration);
                self.presence.stall(member, duration);
            }
        }
    }

    /// Runs the world until a call returns.
    fn complete<T>(&mut self, call: impl Future<Output = T>) -> T {
        let result = self.world.run_within(LIFE, call).expect("the call hangs");
        self.presence.advance(self.world.now());
        result
    }

    fn wait(&mut self, duration: Duration) {
        let end = self.world.now() + duration;
        while self.world.now() < end {
            self.world.run_for(TICK.min(end - self.world.now()));
            self.presence.advance(self.world.now());
            self.oracle.check_due(&self.presence);
            self.presence
                .all()
                .for_each(|member| self.dial_hubs(member));
        }
    }

    /// Starts a machine unless it runs, and returns its member.
    fn start(&mut self, machine: usize) -> usize {
        let member = self.members[machine];
        if self.presence.members[member].is_up {
            return member;
        }
        let began = self.world.now();
        let net = self.open(&member.to_string());
        if self.nets.insert(member, net.clone()).is_none() && member != machine {
            net.rename(machine.to_string());
        }
        self.presence.start(member);
        for topic in self.presence.members[member].topics.clone().into_keys() {
            self.subscribe(member, topic);
        }
        self.dial_hubs(member);
        if self.hubs == 0 {
            // Unlike a real start, `World::open` does not wait for the members on the LAN.
            self.wait(SECOND);
        }
        self.presence.join(member, began);
        member
    }

    fn open(&mut self, name: &str) -> Net {
        self.world.set_group(name, "team");
        let net = self.world.open(name);
        net.limit_contacts(MAX_PEERS);
        let hubs = self.hubs;
        let is_reachable = |name: &str| hubs == 0 || name.parse().is_ok_and(|it: usize| it < hubs);
        for other in self.world.names.clone().into_keys() {
            if other != name && !is_reachable(name) && !is_reachable(&other) {
                self.world.cut(name, &other);
            }
        }
        net
    }

    /// A member dials each hub once after its start, as soon as both are online.
    fn dial_hubs(&mut self, member: usize) {
        for hub in (0..self.hubs).filter(|hub| *hub != member) {
            let are_online = self.presence.is_online(member) && self.presence.is_online(hub);
            if are_online && self.presence.members[member].dialled.insert(hub) {
                self.dial(&self.nets[&member].clone(), hub);
            }
        }
    }

    fn dial(&mut self, net: &Net, hub: usize) {
        let address = self.world.address(&hub.to_string(), "websocket");
        let result = self.complete(net.dial(&address));
        let why = || format!("{} got {result:?}", net.card().name);
        self.oracle
            .verdict
            .require(Invariant::Joins, result.is_ok(), why);
    }

    fn pass_by(&mut self) {
        let net = self.open(&format!("passer{}", self.world.names.len()));
        if let Some(hub) = (0..self.hubs).find(|hub| self.presence.is_online(*hub)) {
            self.dial(&net, hub);
        }
        self.wait(SECOND);
        self.complete(net.close());
        self.wait(SECOND * 20);
    }

    fn subscribe(&mut self, member: usize, topic: Topic) {
        let options = Subscribe::new(format!("{topic:?}"));
        let options = match topic {
            Topic::News => options.durable("news"),
            Topic::Jobs => options.queue("workers").durable("jobs").prefetch(1),
            Topic::Turns => options.queue("takers"),
        };
        let net = self.nets[&member].clone();
        let subscriber = self.complete(net.subscribe(options)).unwrap();
        let reader = read(
            member,
            topic,
            net,
            subscriber,
            Rc::clone(&self.oracle.readings),
        );
        self.world
            .spawn(self.world.peer(&member.to_string()), Box::pin(reader));
        self.wait(MOMENT);
    }

    fn publish_all(&mut self, member: usize, topic: Topic, calls: usize) {
        let presence = &self.presence;
        let is_present = |it| presence.is_settled(member, it) && presence.knows(member, it, topic);
        let knows_who_is_present = presence.subscribers(topic).any(is_present)
            && presence
                .subscribers(topic)
                .all(|it| is_present(it) || presence.saw_leave(member, it));
        let numbers = Vec::from_iter((0..calls).filter_map(|_| self.publish(member, topic)));
        if topic == Topic::Turns && knows_who_is_present {
            self.wait(SECOND * 30);
            numbers
                .into_iter()
                .for_each(|it| self.oracle.check_turn(it));
        }
    }

    /// Returns the number of the publication, unless the call fails.
    fn publish(&mut self, member: usize, topic: Topic) -> Option<usize> {
        let net = self.nets[&member].clone();
        let call = self.oracle.prepare(member, topic, &self.presence);
        let number = call.number;
        let began = self.world.now();
        let unknown = self.metric(member, DROPPED, |it| it == "unknown");
        let drops = self.drops(member);
        let message = Message::from(number.to_string()).expires(call.life());
        let result = self.complete(net.publish(format!("{topic:?}"), message));
        // While a call waits, earlier copies may expire.
        if self.world.now() == began && topic != Topic::Turns {
            *self.omitted.entry(member).or_default() += self.drops(member) - drops;
        }
        match &result {
            Ok(copies) => {
                let is_told = self.metric(member, DROPPED, |it| it == "unknown") > unknown;
                self.oracle
                    .succeeded(call, *copies, is_told, &self.presence);
            }
            Err(error) => {
                let full = self
                    .nets
                    .iter()
                    .find(|(_, it)| Some(it.key()) == error.subscriber());
                self.oracle
                    .failed(&call, full.map(|it| *it.0), &self.presence);
            }
        }
        self.wait(SECOND / 20);
        result.is_ok().then_some(number)
    }

    fn close(&mut self, member: usize) {
        let net = self.nets[&member].clone();
        HAS_WARNED.set(false);
        net.on_log(|level, _| HAS_WARNED.set(HAS_WARNED.get() || level == "warning"));
        self.complete(net.close());
        self.oracle
            .check_close(member, HAS_WARNED.get(), &self.presence);
        self.note_stop(member, true);
    }

    fn close_unread(&mut self, member: usize) {
        let is_near = |it: &usize| *it != member && self.presence.is_settled(member, *it);
        let Some(other) = self.presence.all().find(is_near) else {
            return self.close(member);
        };
        let [net, publisher] = [member, other].map(|it| self.nets[&it].clone());
        let topic = format!("samples.{member}");
        let samples = self.complete(net.subscribe(topic.as_str())).unwrap();
        self.complete(publisher.publish_with(Publication::new(topic, "").transient()))
            .unwrap();
        let has_arrived = self.world.run_within(SECOND, samples.readable()) == Some(true);
        self.close(member);
        if has_arrived {
            let is_read = self.complete(samples.next()).is_some();
            let why = || format!("member {member} has lost an unread publication");
            self.oracle
                .verdict
                .require(Invariant::ReadableAfterClose, is_read, why);
        }
    }

    /// Checks the account of a member that has just stopped. Its next start resets its counters.
    fn note_stop(&mut self, member: usize, says_goodbye: bool) {
        *self.dropped.entry(member).or_default() += self.drops(member);
        let dropped = self.dropped[&member] - self.omitted.get(&member).unwrap_or(&0);
        let waiting =
            self.endpoint(member).mail().waiting() + self.metric(member, "jobs", |_| true);
        self.oracle.check_account(member, waiting, dropped);
        self.presence.stop(member, says_goodbye);
        // Two round trips through a hub.
        self.wait(SECOND / 4);
    }

    /// Returns the drops since a member's start whose reason can apply to a copy that it has made.
    fn drops(&self, member: usize) -> usize {
        let others = [
            "no_subscriber",
            "refused",
            "unknown",
            "unconfirmed",
            "unsubscribed",
        ];
        self.metric(member, DROPPED, |reason| !others.contains(&reason))
    }

    /// Returns the sum of a metric's values whose labels pass `filter`.
    fn metric(&self, member: usize, name: &str, filter: impl Fn(&str) -> bool) -> usize {
        let mut samples = self.endpoint(member).samples();
        samples.retain(|it| it.name == name && it.labels.iter().all(|(_, value)| filter(value)));
        samples.iter().map(|it| it.value as usize).sum()
    }

    fn endpoint(&self, member: usize) -> &Endpoint {
        let peer = self.world.peer(&member.to_string());
        &self.world.sim.peer(peer).unwrap().endpoint
    }
}

async fn read(member: usize, topic: Topic, net: Net, subscriber: Subscriber, readings: Readings) {
    while let Some(message) = subscriber.next().await {
        if topic == Topic::Jobs {
            net.sleep(SECOND / 2).await;
        }
        let number = message.text().unwrap().parse().unwrap();
        *readings.borrow_mut().entry((number, member)).or_default() +=
            usize::from(!message.is_again());
        message.accept();
    }
}
