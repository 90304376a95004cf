//! A world of peers that answer every request and record everything that they receive.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use peerglass_net::{
    Config, Item, Message, Net, PublicKey, Sent, State, Tier, TransportInfo, World,
};

pub(super) const WEB: &[&str] = &["websocket"];
pub(super) const LAN: &[&str] = &["lan"];
pub(super) const RADIO: &[&str] = &["bluetooth"];
/// The rate of the radio, in bytes a second.
pub(super) const RATE: u64 = 2_000;

pub(super) fn secs(secs: u64) -> Duration {
    Duration::from_secs(secs)
}

#[derive(Default)]
struct Peer {
    net: Option<Net>,
    /// The topics and bodies that it has received.
    inbox: Vec<(String, Vec<u8>)>,
}

pub(super) struct Site {
    pub(super) world: World,
    peers: Rc<RefCell<BTreeMap<String, Peer>>>,
}

impl Site {
    pub(super) fn new(seed: u64) -> Self {
        let transport = |name, tier, frame, millis| TransportInfo {
            frame,
            typical: Duration::from_millis(millis),
            patience: secs(1 + millis / 50),
            is_private: name == "tor",
            ..TransportInfo::new(name, tier)
        };
        let transports = vec![
            transport("lan", Tier::Direct, 1_200, 4),
            transport("websocket", Tier::Direct, 64 << 10, 60),
            transport("bluetooth", Tier::Slow, 1_200, 200),
            transport("tor", Tier::Relayed, 16 << 10, 400),
            transport("serial", Tier::Slow, 1_200, 200),
        ];
        let recorder = Box::new(peerglass_record::Off);
        let mut world = World::with(seed, transports, Config::default(), recorder);
        world.set_rate("bluetooth", RATE);
        // Peers meet only by their cards, which keeps large topologies cheap.
        for transport in ["lan", "websocket", "bluetooth", "tor", "serial"] {
            world.set_discovery(transport, false);
        }
        let peers = Rc::default();
        Self { world, peers }
    }

    pub(super) fn start(&mut self, name: &str, transports: &[&str]) -> Net {
        let peers = Rc::clone(&self.peers);
        let own = name.to_owned();
        self.world.start_on(name, transports, move |net: Net| {
            let peers = Rc::clone(&peers);
            let name = own.clone();
            peers.borrow_mut().entry(own.clone()).or_default().net = Some(net.clone());
            async move {
                let note = |topic: &str, body: &[u8]| {
                    let item = (topic.to_owned(), body.to_vec());
                    peers.borrow_mut().get_mut(&name).unwrap().inbox.push(item);
                };
                while let Some(item) = net.next().await {
                    match item {
                        Item::Message(message) => {
                            note(message.topic(), message.body());
                            message.accept();
                        }
                        Item::Question(question) => {
                            note(question.topic(), question.body());
                            question.answer("answer");
                        }
                        Item::Broadcast(it) => note(&it.topic, &it.body),
                        _ => {}
                    }
                }
            }
        });
        self.net(name)
    }

    pub(super) fn gateway(&mut self, name: &str, transports: &[&str]) -> Net {
        let net = self.start(name, transports);
        net.become_gateway();
        net
    }

    pub(super) fn net(&self, name: &str) -> Net {
        self.peers.borrow()[name].net.clone().unwrap()
    }

    pub(super) fn key(&self, name: &str) -> PublicKey {
        self.net(name).key()
    }

    pub(super) fn attach(&mut self, client: &str, gateway: &str) {
        self.world.introduce(client, gateway);
        self.net(client).use_gateway(self.key(gateway));
    }

    /// Has two gateways use each other.
    pub(super) fn link(&mut self, one: &str, other: &str) {
        self.attach(one, other);
        self.attach(other, one);
    }

    /// Makes two peers contacts that have no direct path.
    pub(super) fn acquaint(&mut self, one: &str, other: &str) {
        self.world.cut(one, other);
        self.world.introduce(one, other);
    }

    pub(super) fn wait(&mut self, seconds: u64) {
        self.world.run_for(secs(seconds));
    }

    pub(super) fn run<T>(&mut self, seconds: u64, work: impl Future<Output = T>) -> T {
        let outcome = self.world.run_within(secs(seconds), work);
        outcome.unwrap_or_else(|| panic!("not finished within {seconds} s"))
    }

    pub(super) fn send(&mut self, from: &str, to: &str, message: impl Into<Message>) -> Sent {
        let (from, to) = (self.net(from), self.key(to));
        self.run(1, from.send(to, message)).unwrap()
    }

    /// Sends a message, and returns whether it is delivered in time.
    pub(super) fn delivers(
        &mut self,
        (from, to): (&str, &str),
        message: impl Into<Message>,
        within: Duration,
    ) -> bool {
        let mut sent = self.send(from, to, message);
        self.world.run_within(within, sent.delivered());
        sent.state() == State::Delivered
    }

    pub(super) fn bodies(&self, name: &str) -> Vec<Vec<u8>> {
        let inbox = &self.peers.borrow()[name].inbox;
        inbox.iter().map(|(_, body)| body.clone()).collect()
    }

    pub(super) fn topics(&self, name: &str) -> Vec<String> {
        let inbox = &self.peers.borrow()[name].inbox;
        inbox.iter().map(|(topic, _)| topic.clone()).collect()
    }

    /// Returns the number of gateways on each route between two peers, the cheapest first.
    pub(super) fn hops(&mut self, from: &str, to: &str) -> Vec<usize> {
        let (from, to) = (self.net(from), self.key(to));
        let routes = self.run(1, from.routes()).unwrap().into_iter();
        let routes = routes.filter(|route| route.to == to);
        routes.map(|route| route.via.len()).collect()
    }

    /// Returns the value of a metric, or zero if it is absent.
    pub(super) fn metric(&mut self, name: &str, metric: &str) -> u64 {
        let net = self.net(name);
        let text = self.run(1, net.metrics()).unwrap();
        let prefix = format!("peerglass_net_{metric} ");
        let value = text.lines().find_map(|line| line.strip_prefix(&prefix));
        value.map_or(0, |value| value.parse::<f64>().unwrap() as u64)
    }

    pub(super) fn forwarded(&mut self, name: &str) -> u64 {
        self.metric(name, "gateway_frames_total")
    }

    /// Returns alice and bob on these transports, and carol as their gateway on both.
    pub(super) fn bridge(seed: u64, alice: &[&str], bob: &[&str]) -> Self {
        let mut site = Self::new(seed);
        site.gateway("carol", &[alice, bob].concat());
        for (name, transports) in [("alice", alice), ("bob", bob)] {
            site.start(name, transports);
            site.attach(name, "carol");
        }
        site.world.introduce("alice", "bob");
        site.wait(10);
        site
    }
}
