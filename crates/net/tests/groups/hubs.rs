//! A group in which only three members can be reached. `--long` has 100 members, and with
//! `--nocapture` prints the figures of docs/benchmarks.md.

use std::collections::BTreeMap;

use peerglass_core::Rng;
use peerglass_net::TransportFault;
use peerglass_net::subscriptions::Subscribe;
use test_support::sized;

use super::*;

const HUBS: usize = 3;
const TICK: Duration = Duration::from_millis(100);

struct Group {
    world: World,
    members: Vec<(Net, Subscriber)>,
}

impl Group {
    fn new() -> Self {
        Self {
            world: world(1),
            members: Vec::new(),
        }
    }

    /// Starts a member. A new one dials a hub.
    fn dial(&mut self, number: usize) -> Net {
        let world = &mut self.world;
        let name = number.to_string();
        let net = member(world, &name, WEB);
        if number == self.members.len() && number > 0 {
            (HUBS..number).for_each(|other| world.cut(&other.to_string(), &name));
            let hub = world.address(&(number % number.min(HUBS)).to_string(), "websocket");
            world.run(net.dial(&hub)).unwrap().unwrap();
        }
        net
    }

    fn start(&mut self, number: usize) -> (Net, Subscriber) {
        let net = self.dial(number);
        let subscribing = net.subscribe(Subscribe::new("news").durable("news"));
        let subscriber = self.world.run(subscribing).unwrap().unwrap();
        (net, subscriber)
    }

    fn join(&mut self) {
        let member = self.start(self.members.len());
        self.members.push(member);
    }

    /// Publishes from the first member behind a NAT.
    fn publish(&mut self, text: String) {
        let publishing = self.members[HUBS].0.publish("news", text);
        self.world.run(publishing).unwrap().unwrap();
    }

    /// Returns the time from a new member's start until it receives a publication.
    fn time_newcomer(&mut self) -> Duration {
        let began = self.world.now();
        self.join();
        while read(&mut self.world, &self.members.last().unwrap().1).is_empty() {
            assert!(self.world.now() < began + SECOND * 60);
            self.publish("hello".to_owned());
            self.world.run_for(TICK);
        }
        self.world.now() - began
    }

    /// Returns the highest send rate of a hub and of any other member, in bytes a second.
    fn idle_rates(&mut self) -> [usize; 2] {
        let packets = self.world.capture();
        let mut sent = BTreeMap::<usize, usize>::new();
        self.world.run_for(SECOND * 300);
        for packet in packets.take() {
            *sent.entry(packet.from.parse().unwrap()).or_default() += packet.bytes.len();
        }
        [0..HUBS, HUBS..usize::MAX].map(|it| sent.range(it).map(|it| it.1 / 300).max().unwrap())
    }
}

#[test]
fn a_publication_right_after_the_dial_reaches_every_member() {
    for delay in [0, 50, 400].map(Duration::from_millis) {
        let mut group = Group::new();
        group
            .world
            .trouble("websocket", TransportFault::Delay(delay), SECOND * 3600);
        (0..sized(5, 30)).for_each(|_| group.join());
        let newcomer = group.dial(group.members.len());
        group
            .world
            .run(newcomer.publish("news", "first"))
            .unwrap()
            .unwrap();
        group.world.run_for(SECOND * 20);
        for (_, subscriber) in &group.members {
            assert_eq!(read(&mut group.world, subscriber), ["first"], "{delay:?}");
        }
    }
}

#[test]
fn under_crashes_a_newcomer_hears_soon_and_durable_subscribers_get_everything() {
    let size = sized(6, 100);
    let crashes = sized(2, 12);
    let mut rng = Rng::new(1);
    let mut group = Group::new();
    (0..size).for_each(|_| group.join());
    group.world.run_for(SECOND * 70);
    let [hub, other] = group.idle_rates();

    let mut slowest = Duration::ZERO;
    for round in 0..crashes {
        // A hub crashes in every third round, but not the one that the newcomer dials.
        let victim = match round % 3 {
            0 => (group.members.len() + 1) % HUBS,
            _ => HUBS + 1 + rng.index(size - HUBS - 1),
        };
        let end = group.world.now() + SECOND * 10;
        group.world.crash(&victim.to_string());
        group.publish(round.to_string());
        slowest = slowest.max(group.time_newcomer());
        group.world.run_for(end.saturating_sub(group.world.now()));
        group.members[victim] = group.start(victim);
    }
    group.world.run_for(SECOND * 30);

    println!("newcomer {slowest:?}; idle {other} B/s, at a hub {hub} B/s");
    let published = Vec::from_iter((0..crashes).map(|round| round.to_string()));
    for (number, (_, subscriber)) in group.members[..size].iter().enumerate() {
        let mut texts = read(&mut group.world, subscriber);
        texts.retain(|text| text != "hello");
        assert_eq!(texts, published, "{number}");
    }
    assert!(slowest < SECOND * 5 && other.max(hub) < 1_000);
}
