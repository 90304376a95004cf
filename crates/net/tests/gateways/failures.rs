//! Gateways that crash, drop frames or are flooded.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use peerglass_core::Rng;
use peerglass_net::credits::{Allowance, FORWARDED};
use peerglass_net::gateways::MAX_HOPS;
use peerglass_net::{Message, State};
use test_support::{seeds, sized};

use super::site::{LAN, RADIO, Site, WEB, secs};

const RING: [&str; 5] = ["g0", "g1", "g2", "g3", "g4"];

/// Returns a ring of gateways, in which `g1` is on the shortest path between alice and bob.
fn ring(seed: u64) -> Site {
    let mut site = Site::new(seed);
    RING.iter().for_each(|name| drop(site.gateway(name, WEB)));
    (0..5).for_each(|at| site.link(RING[at], RING[(at + 1) % 5]));
    for (name, gateway) in [("alice", "g0"), ("bob", "g2")] {
        site.start(name, WEB);
        site.attach(name, gateway);
    }
    site.wait(5);
    site.acquaint("alice", "bob");
    site.wait(5);
    site
}

#[test]
fn no_frame_circles_in_a_ring_and_a_killed_gateway_is_left_within_30_seconds() {
    let mut site = ring(1);
    assert_eq!(site.hops("alice", "bob"), [3, 4]);
    let before = RING.map(|name| site.forwarded(name));
    assert!(site.delivers(("alice", "bob"), "first", secs(1)));
    site.wait(30);
    let frames = (0..5).map(|at| site.forwarded(RING[at]) - before[at]);
    assert_eq!(frames.collect::<Vec<_>>(), [2, 2, 2, 0, 0]);

    let texts: Vec<String> = (0..30).map(|number| number.to_string()).collect();
    let sent = texts.iter().map(|text| site.send("alice", "bob", &**text));
    let sent: Vec<_> = sent.collect();
    site.world.run_for(Duration::from_millis(130));
    site.world.crash("g1");
    site.wait(30);
    assert!(sent.iter().all(|sent| sent.state() == State::Delivered));
    let texts: Vec<_> = texts.iter().map(String::as_bytes).collect();
    assert_eq!(site.bodies("bob")[1..], texts);
    assert_eq!(site.hops("alice", "bob"), [4]);
    site.world.check().unwrap();
}

#[test]
fn a_gateway_that_advertises_routes_and_drops_all_frames_is_left_after_three_failures() {
    let mut site = ring(2);
    site.net("g1").set_allowance(FORWARDED, Allowance::new(0));
    for _ in 0..8 {
        assert!(site.delivers(("alice", "bob"), "hello", secs(3)));
    }
    assert_eq!(site.hops("alice", "bob"), [3, 4], "it is still advertised");
    let dropped = site.metric("g1", "gateway_dropped_total{reason=\"credits\"}");
    assert!((1..=3).contains(&dropped), "{dropped} frames were lost");
    assert_eq!(site.bodies("bob").len(), 8);
}

#[test]
fn on_slow_links_traffic_leaves_a_killed_gateway_within_30_seconds() {
    sized(5..8, 0..20).for_each(leave_killed_gateway_on_slow_links);
}

fn leave_killed_gateway_on_slow_links(seed: u64) {
    let mut site = Site::new(seed);
    // Alice learns only one route, so she depends on `fork` to detect the failure.
    let links = [
        ("first", "fork"),
        ("fork", "one"),
        ("fork", "two"),
        ("one", "last"),
        ("two", "last"),
    ];
    let gateways = ["first", "fork", "one", "two", "last"];
    gateways
        .iter()
        .for_each(|name| drop(site.gateway(name, RADIO)));
    links.iter().for_each(|(one, other)| site.link(one, other));
    for (name, gateway) in [("alice", "first"), ("bob", "last")] {
        site.start(name, RADIO);
        site.attach(name, gateway);
    }
    site.acquaint("alice", "bob");
    // The first routes use up the allowance for route changes, which would delay a withdrawal.
    site.wait(600);
    assert!(site.delivers(("alice", "bob"), "first", secs(10)));
    let alice = site.net("alice");
    let routes = site.run(1, alice.routes()).expect("it answers");
    let routes: Vec<_> = routes
        .iter()
        .filter(|route| route.to == site.key("bob"))
        .collect();
    assert_eq!(routes.len(), 1);
    let victim = gateways
        .into_iter()
        .find(|gateway| site.key(gateway) == routes[0].via[2]);
    let victim = victim.expect("the route passes a gateway");
    // The worst moment is just after a keepalive has been answered.
    site.wait(10);
    let wire = site.world.capture();
    let pair = ("fork", victim, "PART");
    while !wire
        .take()
        .iter()
        .any(|packet| (&*packet.from, &*packet.to, packet.kind) == pair)
    {
        site.world.run_for(Duration::from_millis(100));
    }
    site.wait(1);
    // Unlike a crash, this closes no connection, as on a radio.
    site.world
        .drop_if(move |packet| packet.from == victim || packet.to == victim);
    assert!(site.delivers(("alice", "bob"), "second", secs(30)));
    site.wait(1);
    assert_eq!(site.bodies("bob"), [&b"first"[..], b"second"]);
}

#[test]
fn a_restarted_gateway_gets_its_clients_back_at_once() {
    let mut site = Site::bridge(3, WEB, LAN);
    site.world.restart("carol");
    site.net("carol").become_gateway();
    site.wait(1);
    assert!(site.delivers(("alice", "bob"), "hello", secs(1)));
}

#[test]
fn replayed_traffic_delivers_nothing_twice_and_brings_no_route_back() {
    let mut site = Site::bridge(4, WEB, LAN);
    let wire = site.world.capture();
    site.start("dave", LAN);
    site.attach("dave", "carol");
    site.wait(2);
    assert!(site.delivers(("alice", "bob"), "once", secs(1)));
    site.world.crash("dave");
    site.wait(30);
    let mut packets = wire.take();
    packets.retain(|packet| packet.from != "dave");
    Rng::new(seeds(4..5).start).shuffle(&mut packets);
    packets.iter().for_each(|packet| site.world.inject(packet));
    site.wait(1);
    assert_eq!(site.bodies("bob"), [b"once"]);
    assert!(site.hops("alice", "dave").is_empty());
    assert!(site.delivers(("alice", "bob"), "again", secs(1)));
}

/// The peers, the gateways that each one uses, and the peers that are down.
struct Topology {
    names: Vec<String>,
    gateways: usize,
    uses: BTreeSet<(usize, usize)>,
    down: BTreeSet<usize>,
}

impl Topology {
    /// Returns a chain of gateways with shortcuts and gaps, and clients that use one or two.
    fn random(rng: &mut Rng) -> Self {
        let gateways = 4 + rng.index(4);
        let clients = 4;
        let mut uses = BTreeSet::new();
        for one in 0..gateways {
            for other in 0..one {
                if rng.chance(if other + 1 == one { 0.9 } else { 0.1 }) {
                    uses.insert((one, other));
                    uses.extend(rng.chance(0.9).then_some((other, one)));
                }
            }
        }
        for client in gateways..gateways + clients {
            for _ in 0..=rng.index(2) {
                uses.insert((client, rng.index(gateways)));
            }
        }
        Self {
            names: (0..gateways + clients).map(|at| format!("p{at}")).collect(),
            gateways,
            uses,
            down: BTreeSet::new(),
        }
    }

    fn configure(&self, site: &Site, at: usize) {
        let net = site.net(&self.names[at]);
        if at < self.gateways {
            net.become_gateway();
        }
        for (_, gateway) in self.uses.range((at, 0)..(at + 1, 0)) {
            net.use_gateway(site.key(&self.names[*gateway]));
        }
    }

    /// The oracle: the fewest gateways between two clients, by breadth-first search.
    fn distance(&self, from: usize, to: usize) -> Option<usize> {
        let uses = |one, other| self.uses.contains(&(one, other)) && !self.down.contains(&other);
        let first = (0..self.gateways).filter(|gateway| uses(from, *gateway));
        let mut queue: VecDeque<_> = first.map(|gateway| (gateway, 1)).collect();
        let mut seen = BTreeSet::new();
        while let Some((at, hops)) = queue.pop_front() {
            if uses(to, at) {
                return (hops <= MAX_HOPS).then_some(hops);
            }
            if seen.insert(at) {
                let next = (0..self.gateways).filter(|next| uses(at, *next) && uses(*next, at));
                queue.extend(next.map(|next| (next, hops + 1)));
            }
        }
        None
    }
}

fn try_topology(seed: u64) {
    let mut rng = Rng::new(seed);
    let mut site = Site::new(seed);
    let mut net = Topology::random(&mut rng);
    let names = net.names.clone();
    for (at, name) in names.iter().enumerate() {
        site.start(name, &[LAN, WEB].concat()[usize::from(at % 3 == 0)..]);
    }
    for (one, other) in &net.uses {
        site.world.introduce(&names[*one], &names[*other]);
    }
    let clients = net.gateways..names.len();
    let pairs = clients
        .clone()
        .flat_map(|a| clients.clone().map(move |b| (a, b)));
    let pairs: Vec<_> = pairs.filter(|(a, b)| a != b).collect();
    for (a, b) in &pairs {
        site.acquaint(&names[*a], &names[*b]);
    }
    (0..names.len()).for_each(|at| net.configure(&site, at));
    let mut pending = Vec::new();
    let mut expected = BTreeMap::<usize, Vec<Vec<u8>>>::new();
    for round in 0..3 {
        for &(from, to) in &pairs {
            let body = format!("{round} from {from}").into_bytes();
            let sent = site.send(&names[from], &names[to], Message::new(body.clone()));
            pending.push((from, to, body, sent));
        }
        let victim = rng.index(net.gateways);
        site.world
            .run_for(rng.duration(Duration::ZERO, Duration::from_millis(200)));
        if let Some(back) = net.down.pop_first().filter(|_| round > 0) {
            site.world.restart(&names[back]);
            net.configure(&site, back);
        }
        site.world.crash(&names[victim]);
        net.down.insert(victim);
        site.wait(30);
        for &(from, to) in &pairs {
            let shortest = site.hops(&names[from], &names[to]).into_iter().min();
            assert_eq!(
                shortest,
                net.distance(from, to),
                "seed {seed}: {from} to {to}"
            );
        }
        for (from, to, _, sent) in &pending {
            let is_due = net.distance(*from, *to).is_some();
            assert!(
                !is_due || sent.state() == State::Delivered,
                "seed {seed}: {from} to {to}"
            );
        }
    }
    for (_, to, body, sent) in pending {
        let entry = expected.entry(to).or_default();
        entry.extend((sent.state() == State::Delivered).then_some(body));
    }
    for (to, bodies) in expected {
        let received = site.bodies(&names[to]);
        let once = BTreeSet::from_iter(&received);
        assert_eq!(once.len(), received.len(), "seed {seed}: a duplicate");
        assert!(bodies.iter().all(|body| once.contains(body)), "seed {seed}");
    }
    site.world.check().unwrap();
}

#[test]
fn in_random_topologies_with_crashes_routes_match_a_breadth_first_search() {
    seeds(0..3).for_each(try_topology);
}
