//! Transient publications after an outage, beside stored traffic, and through a gateway whose
//! onward link is slower.
//!
//! The oracle: on a link without loss, a reader that keeps up gets everything.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures::future::join_all;
use peerglass_mail::{PublicKey, Tier, TransportInfo};
use peerglass_net::subscriptions::Publication;
use peerglass_net::{Net, World};
use peerglass_record::Off;
use test_support::sized;

use super::super::{DATAGRAM, SECOND, STREAM};
use super::{config, pick};

/// The topics.
const EARLY: &str = "early";
const STORED: &str = "stored";
const HELD: &str = "held";
const TRANSIENT: &str = "transient";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Route {
    Direct,
    Gateway,
    /// A gateway that a group has chosen.
    Member,
}

/// The competing traffic on the slow link.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Traffic {
    None,
    /// Stored publications of a peer: how many, and of which length.
    Stored(&'static str, usize, usize),
    /// The streams of three more publishers.
    Publishers,
    /// The streams to three more subscribers. The publisher's link is as slow as theirs.
    Subscribers,
}

#[derive(Clone, Copy, Debug)]
struct Case {
    route: Route,
    /// The frame size and the rate of the subscriber's link.
    frame: usize,
    rate: u64,
    /// The length of the subscriber's initial outage, in seconds.
    outage: u32,
    traffic: Traffic,
    count: usize,
    length: usize,
}

fn case(mut number: usize) -> Option<Case> {
    let largest = config().longest - TRANSIENT.len();
    let (count, length) = pick(&mut number, [(200, 100), (10, 20_000), (2, largest)]);
    let traffic = [
        Traffic::None,
        Traffic::Stored("publisher", 30, 2_000),
        Traffic::Stored("publisher", 3, 50_000),
        Traffic::Stored("other", 3, 50_000),
        Traffic::Publishers,
        Traffic::Subscribers,
    ];
    let case = Case {
        count,
        length,
        traffic: pick(&mut number, traffic),
        route: pick(&mut number, [Route::Direct, Route::Gateway, Route::Member]),
        outage: pick(&mut number, [0, 3, 10, 60]),
        rate: pick(&mut number, [1_000, 30_000, 5_000_000]),
        frame: pick(&mut number, [DATAGRAM, STREAM]),
    };
    (number == 0).then_some(case)
}

#[test]
fn a_reader_that_keeps_up_gets_every_transient_publication() {
    // No step shares a factor with a dimension, so the sample has each value of each.
    let steps: &[usize] = sized(&[259][..], &[5, 37][..]);
    for number in (0_usize..).filter(|it| steps.iter().any(|step| it.is_multiple_of(*step))) {
        let Some(case) = case(number) else {
            return;
        };
        case.run(number as u64);
    }
}

/// After minutes, the subscriber counts as offline until its next announcement.
#[test]
fn a_stream_resumes_within_a_minute_of_a_long_outage() {
    let cases = [("bob", 100, 15), ("bob", 385, 65), ("publisher", 385, 65)];
    let routes = [Route::Direct, Route::Gateway, Route::Member];
    for (turn, route) in routes.into_iter().enumerate() {
        // In the default tier, each route gets one of the cases.
        for (side, outage, limit) in cases.into_iter().skip(sized(turn, 0)).step_by(sized(3, 1)) {
            let case = Case {
                route,
                rate: 5_000_000,
                ..case(0).unwrap()
            };
            let mut site = case.site(1);
            site.world.partition(&[side], SECOND * outage);
            let end = site.world.now() + SECOND * (outage + limit);
            while site.log.borrow().is_empty() {
                assert!(site.world.now() < end, "{route:?}, {side}, {outage} s");
                let publishing = publish(&site.publishers[0], TRANSIENT, 1, 100);
                finish(&mut site.world, publishing);
                site.world.run_for(SECOND);
            }
        }
    }
}

/// The first byte of each publication that was read, by its reader, sender and topic.
type Log = Rc<RefCell<BTreeMap<(PublicKey, PublicKey, String), Vec<u8>>>>;

/// The peers of a case.
struct Site {
    world: World,
    publishers: Vec<Net>,
    log: Log,
}

impl Case {
    fn run(self, seed: u64) {
        let Site {
            mut world,
            publishers,
            log,
        } = self.site(seed);
        let first = &publishers[0];
        finish(&mut world, publish(first, EARLY, 1, 100));
        world.run_for(SECOND * 10);
        let mut held = 0;
        if self.outage > 0 {
            world.partition(&["bob"], SECOND * self.outage);
            let end = world.now() + SECOND * (self.outage + self.recovery());
            finish(&mut world, publish(first, EARLY, 1, 100));
            if let Traffic::Stored("publisher", _, length) = self.traffic {
                // A short message has no order with those of 16 KiB or more.
                held = usize::from(length >= 16 << 10);
                let topic = if held > 0 { HELD } else { STORED };
                finish(&mut world, publish(first, topic, 1, 100));
            }
            world.run_for(end - world.now());
        }
        let mut streaming = &publishers[..];
        let mut stored = 0;
        if let Traffic::Stored(_, count, length) = self.traffic {
            let sender = &publishers[publishers.len() - 1];
            finish(&mut world, publish(sender, STORED, count, length));
            (streaming, stored) = (&publishers[..1], count as u8);
        }
        let stream = |net| publish(net, TRANSIENT, self.count, self.length);
        finish(&mut world, join_all(streaming.iter().map(stream)));
        let drained = finish(&mut world, join_all(publishers.iter().map(Net::drain)));
        let missed = Vec::from_iter(drained.into_iter().map(|it| it.unwrap().missed().clone()));
        let log = log.borrow();
        let read = |topic| log.iter().filter(move |it| it.0.2 == topic).map(|it| it.1);
        let counts = Vec::from_iter(read(TRANSIENT).map(Vec::len));
        let context = format!("{seed}, {self:?}: read {counts:?}, missed {missed:?}");
        let all = Vec::from_iter(0..self.count as u8);
        let streams = streaming.len() * self.subscribers().len();
        assert!(read(TRANSIENT).eq(vec![&all; streams]), "{context}");
        let last = read(STORED).next().cloned().unwrap_or_default();
        assert!(last.ends_with(&Vec::from_iter(0..stored)), "{context}");
        assert_eq!(read(HELD).flatten().count(), held, "{context}");
        let missed: u64 = missed.iter().flat_map(|it| it.values()).sum();
        let early = self.subscribers().len() * if self.outage > 0 { 2 } else { 1 };
        assert_eq!(
            read(EARLY).flatten().count() + missed as usize,
            early,
            "{context}"
        );
    }

    /// Returns the seconds between an outage and the publications. A gateway withdraws the route to
    /// a silent client, and only the client's next keepalive restores it.
    fn recovery(self) -> u32 {
        match self.route {
            Route::Direct => 0,
            _ if self.outage <= 10 => 0,
            _ if self.rate == 1_000 => 60,
            _ => 15,
        }
    }

    fn publishers(self) -> &'static [&'static str] {
        match self.traffic {
            Traffic::Stored("other", ..) => &["publisher", "other"],
            Traffic::Publishers => &["publisher", "second", "third", "fourth"],
            _ => &["publisher"],
        }
    }

    fn subscribers(self) -> &'static [&'static str] {
        match self.traffic {
            Traffic::Subscribers => &["bob", "carol", "dave", "erin"],
            _ => &["bob"],
        }
    }

    fn site(self, seed: u64) -> Site {
        let about = |name, frame| TransportInfo {
            frame,
            typical: Duration::from_millis(20),
            ..TransportInfo::new(name, Tier::Direct)
        };
        let transports = vec![about("near", STREAM), about("far", self.frame)];
        let mut world = World::with(seed, transports, config(), Box::new(Off));
        world.set_rate("far", self.rate);
        if self.traffic == Traffic::Subscribers {
            world.set_rate("near", self.rate);
        }
        let clients = [self.publishers(), self.subscribers()].concat();
        if self.route == Route::Member {
            for name in clients.iter().chain(&["gateway"]) {
                world.set_group(name, "group");
            }
        }
        let is_direct = self.route == Route::Direct;
        let open = |name: &&str| world.open_on(name, &[if is_direct { "far" } else { "near" }]);
        let publishers = Vec::from_iter(self.publishers().iter().map(open));
        let gateway = world.open("gateway");
        let log = Log::default();
        let key = (self.route == Route::Gateway).then(|| gateway.key());
        for name in self.subscribers() {
            let log = Rc::clone(&log);
            world.start_on(name, &["far"], move |net| {
                key.inspect(|key| net.use_gateway(*key));
                read(net, Rc::clone(&log))
            });
            if self.route != Route::Member {
                (self.publishers().iter()).for_each(|it| drop(world.introduce(it, name)));
            }
        }
        if let Some(key) = key {
            (clients.iter()).for_each(|it| drop(world.introduce(it, "gateway")));
            gateway.become_gateway();
            publishers.iter().for_each(|it| it.use_gateway(key));
        }
        // At 1,000 B/s, a group takes minutes to pass on its cards and subscriptions.
        world.run_for(SECOND * if self.rate == 1_000 { 340 } else { 100 });
        Site {
            world,
            publishers,
            log,
        }
    }
}

fn finish<T>(world: &mut World, call: impl Future<Output = T>) -> T {
    world.run_within(SECOND * 50_000, call).unwrap()
}

/// Publishes numbered bodies.
async fn publish(net: &Net, topic: &str, count: usize, length: usize) {
    for number in 0..count {
        let mut publication = Publication::new(topic, vec![number as u8; length]);
        if ![STORED, HELD].contains(&topic) {
            publication = publication.transient();
        }
        net.publish_with(publication).await.unwrap();
    }
}

async fn read(net: Net, log: Log) {
    let subscriber = net.subscribe(">").await.unwrap();
    while let Some(message) = subscriber.next().await {
        let stream = (net.key(), message.from(), message.topic().to_owned());
        (log.borrow_mut().entry(stream).or_default()).push(message.body()[0]);
        message.accept();
    }
}
