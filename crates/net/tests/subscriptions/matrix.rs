//! Every kind of publication, on every kind of transport and link, in every size, with every fault.
//!
//! The invariant: every accepted publication is read intact, or is logged as dropped with a cause.
//! `PEERGLASS_LONG=1` runs all cases, and the default tier a sample.

mod lossless;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use peerglass_mail::{Config, Tier, TransportInfo};
use peerglass_net::subscriptions::{Publication, Subscribe};
use peerglass_net::{Id, Net, TransportFault, World};
use peerglass_record::Off;
use test_support::sized;

use super::drops::{Drops, count_discards, count_drops};
use super::{DATAGRAM, SECOND, STREAM, Scene};

const TOPIC: &str = "t";
/// The number of publications before a fault, and also after it.
const HALF: u8 = 4;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Stored,
    Transient,
    Job,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Transport {
    /// As the LAN.
    Datagrams,
    /// As WebSocket, libp2p and Tor.
    Connection,
    /// As Bluetooth and the mixnet.
    Radio,
    Gateway,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Link {
    Clean,
    Slow,
    Lossy,
    Long,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    None,
    /// The publisher closes and starts again.
    Close,
    KillPublisher,
    KillSubscriber,
    Outage,
}

#[derive(Clone, Copy, Debug)]
struct Case {
    kind: Kind,
    transport: Transport,
    length: usize,
    link: Link,
    fault: Fault,
    /// Whether the subscription is durable. A worker's must be.
    is_durable: bool,
}

/// Takes the value of one dimension from the number of a case.
fn pick<T: Copy, const N: usize>(number: &mut usize, all: [T; N]) -> T {
    let chosen = all[*number % N];
    *number /= N;
    chosen
}

/// Returns the case with this number, or `None` past the last case.
fn case(kind: Kind, mut number: usize) -> Option<Case> {
    use Fault::{Close, KillPublisher, KillSubscriber, Outage};
    use Transport::{Connection, Datagrams, Gateway, Radio};

    let largest = config().longest - TOPIC.len();
    let case = Case {
        kind,
        fault: pick(
            &mut number,
            [Fault::None, Close, KillPublisher, KillSubscriber, Outage],
        ),
        transport: pick(&mut number, [Datagrams, Connection, Radio, Gateway]),
        link: pick(
            &mut number,
            [Link::Clean, Link::Slow, Link::Lossy, Link::Long],
        ),
        length: pick(&mut number, [100, 20_000, largest]),
        is_durable: kind == Kind::Job || pick(&mut number, [true, false]),
    };
    (number == 0).then_some(case)
}

/// Returns the configuration. A long run allows the largest possible transient publication.
fn config() -> Config {
    let default = Config::default();
    Config {
        longest: sized(default.longest, 1 << 20),
        ..default
    }
}

fn run_cases(kind: Kind) {
    // With these steps, the sample has each value of each dimension.
    let step = if kind == Kind::Job { 23 } else { 69 };
    for number in (kind as usize..).step_by(sized(step, 1)) {
        let Some(case) = case(kind, number) else {
            return;
        };
        case.run(number as u64);
    }
}

#[test]
fn every_stored_publication_is_accounted_for() {
    run_cases(Kind::Stored);
}

#[test]
fn every_transient_publication_is_accounted_for() {
    run_cases(Kind::Transient);
}

#[test]
fn every_job_is_accounted_for() {
    run_cases(Kind::Job);
}

/// The number and the id of each publication that was read.
type Log = Rc<RefCell<Vec<(u8, Id)>>>;

impl Case {
    fn run(self, seed: u64) {
        let (mut scene, log) = self.scene(seed);
        count_drops(&scene.publisher);
        self.publish(&mut scene, 0..HALF);
        match self.fault {
            Fault::None => {}
            Fault::Close | Fault::KillPublisher => {
                if self.fault == Fault::Close {
                    scene.world.run(scene.publisher.clone().close()).unwrap();
                }
                scene.publisher = scene.world.open("publisher");
                count_drops(&scene.publisher);
                use_gateway(&mut scene);
            }
            Fault::KillSubscriber => scene.world.restart("bob"),
            Fault::Outage => scene.world.partition(&["bob"], SECOND * 30),
        }
        scene.wait(900);
        let early = Drops::take();
        self.publish(&mut scene, HALF..2 * HALF);
        scene.wait(900);
        self.judge(&log.borrow(), early, Drops::take());
        assert_eq!(scene.waiting(), 0, "{self:?}");
        scene.world.check().unwrap();
    }

    /// `early` and `late` are the publications of each half that were logged as dropped.
    fn judge(self, log: &[(u8, Id)], early: Drops, late: Drops) {
        let read = Vec::from_iter(log.iter().map(|it| it.0));
        let all = 0..2 * HALF;
        let context = format!("{self:?}: read {read:?}, dropped {early:?} and {late:?}");
        let distinct = BTreeSet::from_iter(log.iter().copied());
        let ids = BTreeSet::from_iter(log.iter().map(|it| it.1));
        assert_eq!(ids.len(), distinct.len(), "{context}");
        // A subscription that is not durable ends with its peer.
        let has_ended = !self.is_durable && self.fault == Fault::KillSubscriber;
        if self.kind != Kind::Transient && !has_ended {
            let numbers = distinct.iter().map(|it| it.0);
            assert!(
                numbers.eq(all.clone()) && early.all + late.all == 0,
                "{context}"
            );
            let is_exact = self.kind == Kind::Stored && self.fault != Fault::KillSubscriber;
            assert!(!is_exact || read.iter().copied().eq(all), "{context}");
            return;
        }
        assert!(read.is_sorted_by(|one, next| one < next), "{context}");
        let first = read.partition_point(|it| *it < HALF);
        let half = usize::from(HALF);
        assert_eq!(read.len() - first + late.all, half, "{context}");
        match self.fault {
            Fault::None | Fault::Outage => assert_eq!(first + early.all, half, "{context}"),
            Fault::Close => assert!(early.accounts_for(half - first), "{context}"),
            // A killed subscriber loses its confirmations, and a killed publisher its drop counts.
            Fault::KillSubscriber => assert!(first + early.all >= half, "{context}"),
            Fault::KillPublisher => {}
        }
        if self.link != Link::Lossy || self.kind == Kind::Stored {
            assert!(
                late.all == 0 && (first == half || !self.keeps_the_first()),
                "{context}"
            );
        }
    }

    /// Returns whether the first half has to arrive on a link without loss. `close` lingers for two
    /// seconds.
    fn keeps_the_first(self) -> bool {
        let is_fast = self.link == Link::Clean && self.transport != Transport::Radio;
        self.fault == Fault::None || self.fault == Fault::Close && (is_fast || self.length == 100)
    }

    fn publish(self, scene: &mut Scene, numbers: std::ops::Range<u8>) {
        for number in numbers {
            let mut publication = Publication::new(TOPIC, vec![number; self.length]);
            if self.kind == Kind::Transient {
                publication = publication.transient();
            }
            let call = scene.publisher.publish_with(publication);
            let result = scene.world.run_within(SECOND * 600, call);
            std::assert_matches!(result, Some(Ok(_)), "{self:?}: {result:?}");
        }
    }

    fn scene(self, seed: u64) -> (Scene, Log) {
        let (frame, tier, rate) = match self.transport {
            Transport::Datagrams | Transport::Gateway => (DATAGRAM, Tier::Direct, None),
            Transport::Connection => (STREAM, Tier::Direct, None),
            Transport::Radio => (4 * DATAGRAM, Tier::Slow, Some(100_000)),
        };
        let link = TransportInfo {
            frame,
            typical: Duration::from_millis(if self.link == Link::Long { 300 } else { 5 }),
            ..TransportInfo::new("link", tier)
        };
        let mut world = World::with(seed, vec![link], config(), Box::new(Off));
        world.set_discovery("link", self.transport != Transport::Connection);
        if let Some(rate) = (self.link == Link::Slow).then_some(30_000).or(rate) {
            world.set_rate("link", rate);
        }
        let mut scene = Scene::of(world);
        let log = Log::default();
        let gateway = (self.transport == Transport::Gateway).then(|| scene.contact("gateway"));
        gateway.as_ref().inspect(|it| it.become_gateway());
        let key = gateway.as_ref().map(Net::key);
        let shared = Rc::clone(&log);
        scene.world.start("bob", move |net| {
            key.inspect(|key| net.use_gateway(*key));
            self.read(net, Rc::clone(&shared))
        });
        if gateway.is_some() {
            scene.world.cut("publisher", "bob");
            scene.world.introduce("bob", "gateway");
        }
        scene.world.introduce("bob", "publisher");
        use_gateway(&mut scene);
        scene.wait(30);
        if self.link == Link::Lossy {
            scene
                .world
                .trouble("link", TransportFault::Loss(0.02), SECOND * 9_999);
        }
        (scene, log)
    }

    async fn read(self, net: Net, log: Log) {
        count_discards(&net);
        let mut options = Subscribe::new(TOPIC);
        if self.is_durable {
            options = options.durable("all");
        }
        if self.kind == Kind::Job {
            options = options.queue("workers").prefetch(2);
        }
        let subscriber = net.subscribe(options).await.unwrap();
        while let Some(message) = subscriber.next().await {
            let number = message.body()[0];
            assert!(message.body()[..] == vec![number; self.length], "{self:?}");
            log.borrow_mut().push((number, message.id()));
            message.accept();
        }
    }
}

fn use_gateway(scene: &mut Scene) {
    let people = scene.run(scene.publisher.clone().people()).unwrap();
    for gateway in people.iter().filter(|it| it.card.name == "gateway") {
        scene.publisher.use_gateway(gateway.card.key);
    }
}
