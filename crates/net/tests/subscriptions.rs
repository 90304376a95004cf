//! The guarantees of docs/subscriptions.md and its reference page, in a `World`.

mod account;
mod attempts;
mod bottleneck;
mod closing;
mod delivery;
mod drops;
mod endings;
mod faults;
mod isolation;
mod jobs;
mod limits;
mod links;
mod matrix;
mod misdirected;
mod privacy;
mod records;
mod rejection;
mod sockets;
mod transient;
mod waiting;
mod witnesses;

use std::time::Duration;

use peerglass_mail::{Config, Tier, TransportInfo};
use peerglass_net::subscriptions::{Subscribe, Subscriber};
use peerglass_net::{Message, Net, World};
use peerglass_record::Off;

const SECOND: Duration = Duration::from_secs(1);
/// The sizes of frames on the LAN, and on a connection.
const DATAGRAM: usize = 1_200;
const STREAM: usize = 64 << 10;

/// A world with a peer called `publisher`.
struct Scene {
    world: World,
    publisher: Net,
}

impl Scene {
    fn new(seed: u64) -> Self {
        Self::of(World::new(seed))
    }

    /// Creates a scene on one transport, called `lan`, without a recording.
    fn on(seed: u64, frame: usize, round_trip: Duration) -> Self {
        let lan = TransportInfo {
            frame,
            typical: round_trip,
            ..TransportInfo::new("lan", Tier::Direct)
        };
        Self::of(World::with(
            seed,
            vec![lan],
            Config::default(),
            Box::new(Off),
        ))
    }

    fn of(mut world: World) -> Self {
        let publisher = world.open("publisher");
        Self { world, publisher }
    }

    /// Starts or restarts a contact of the publisher.
    fn contact(&mut self, name: &str) -> Net {
        let net = self.world.open(name);
        self.world.introduce(name, "publisher");
        net
    }

    fn subscriber(&mut self, name: &str, options: impl Into<Subscribe>) -> (Net, Subscriber) {
        let net = self.contact(name);
        (net.clone(), self.subscribe(&net, options))
    }

    fn subscribe(&mut self, net: &Net, options: impl Into<Subscribe>) -> Subscriber {
        self.run(net.subscribe(options)).unwrap()
    }

    fn publish(&mut self, topic: &str, message: impl Into<Message>) -> usize {
        self.run(self.publisher.clone().publish(topic, message))
            .unwrap()
    }

    /// Accepts messages until none has come for ten seconds, and joins their texts.
    fn read(&mut self, subscriber: &Subscriber) -> String {
        let mut texts = String::new();
        while let Some(Some(message)) = self.world.run_within(SECOND * 10, subscriber.next()) {
            texts += message.text().unwrap();
            message.accept();
        }
        texts
    }

    /// Returns the number of messages in the publisher's outbox.
    fn waiting(&mut self) -> usize {
        let people = self.run(self.publisher.clone().people()).unwrap();
        people.iter().map(|it| it.waiting).sum()
    }

    /// Drains the publisher, and returns what it has counted as missed.
    fn drain(&mut self) -> Vec<(&'static str, u64)> {
        let drained = self.world.run_within(SECOND * 60, self.publisher.drain());
        Vec::from_iter(drained.unwrap().unwrap().missed().clone())
    }

    fn missed(&mut self, net: &Net, reason: &str) -> usize {
        let [dropped, missed] = ["dropped", "missed"].map(|name| {
            let start = format!("publications_{name}_total{{reason=\"{reason}\"}}");
            self.metric(net, &start)
        });
        // The older metric keeps the reasons that it had in 0.1.3.
        let later = [
            "cancelled",
            "closed",
            "former_member",
            "no_subscriber",
            "unconfirmed",
            "undeliverable",
        ];
        assert_eq!(missed, if later.contains(&reason) { 0 } else { dropped });
        dropped
    }

    /// Returns the sum of the metrics whose lines begin with `start`.
    fn metric(&mut self, net: &Net, start: &str) -> usize {
        let text = self.run(net.metrics()).unwrap();
        let start = format!("peerglass_net_{start}");
        let lines = text.lines().filter(|line| line.starts_with(&start));
        let values = lines.map(|line| line.rsplit_once(' ').unwrap().1.parse::<f64>().unwrap());
        values.sum::<f64>() as usize
    }

    fn run<T>(&mut self, call: impl Future<Output = T>) -> T {
        self.world.run_within(SECOND * 3, call).unwrap()
    }

    fn wait(&mut self, seconds: u32) {
        self.world.run_for(SECOND * seconds);
    }
}

fn durable() -> Subscribe {
    Subscribe::new(">").durable("all")
}

fn member() -> Subscribe {
    Subscribe::new(">").queue("workers")
}
