//! [`World`]: applications on a simulated network.
//!
//! An application uses the same [`Net`] as on real transports, and cannot tell the difference. Here
//! the simulator runs it in virtual time: a month passes in a second, the same seed gives the same
//! run, and the test injects faults ([`TransportFault`]) when it chooses.
//!
//! ```
//! use std::time::Duration;
//! use peerglass_net::{Item, Net, TransportFault, World};
//!
//! /// An application: says thank you for everything.
//! async fn polite(net: Net) {
//!     while let Some(item) = net.next().await {
//!         if let Item::Message(message) = item {
//!             net.send(message.from(), "thank you").await.unwrap();
//!             message.accept();
//!         }
//!     }
//! }
//!
//! let mut world = World::new(7);
//! world.start("bob", polite);
//! world.trouble("lan", TransportFault::Loss(0.4), Duration::from_secs(60));
//! let alice = world.open("alice");
//! alice.add(world.introduce("alice", "bob"));
//! let answer = world.run(async move {
//!     alice.send(alice.people().await.unwrap()[0].card.key, "here you are").await.unwrap();
//!     alice.next().await
//! });
//! assert!(matches!(answer, Ok(Some(Item::Message(message))) if message.text() == Some("thank you")));
//! ```
//!
//! | module | contents |
//! |---|---|
//! | `topology` | which peer has which transports, addresses and settings |
//! | `faults`, `packets` | fault injection; capturing, dropping and injecting frames |
//! | `sim_peer` | the simulated driver of one peer |
//! | `collector`, `replay` | the peers' events; recording and replays |
//! | `executor`, `order` | runs applications in step with the simulator; simultaneous events |
//!
//! A *tap* is the simulator's packet hook: it sees each frame, and returns the actions
//! (`Interception`) to apply to it. A *replay* is an animated page of a recorded run.

mod collector;
mod counts;
#[cfg(test)]
mod endurance;
mod executor;
mod faults;
mod order;
mod packets;
mod replay;
#[cfg(test)]
mod search;
mod sim_peer;
mod topology;

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use peerglass_core::{Key, Peer, Rng, Time};
use peerglass_mail::endpoint::Endpoint;
use peerglass_mail::{Card, Command, Config, Id, Mail, PublicKey, Tier, TransportInfo, Wire};
use peerglass_sim::{
    Detection, Frames, Interception, Latency, LinkFault, Network, PeerFault, RuleId, Simulation,
    Start,
};
use tokio::sync::{mpsc, oneshot};

use self::collector::Collector;
use self::counts::Counts;
pub use self::executor::Stuck;
use self::executor::{Running, Task};
pub use self::faults::TransportFault;
use self::order::{Arrivals, JITTER};
pub use self::packets::{Packet, Packets};
pub use self::replay::NoReplay;
use self::replay::Recording;
use self::sim_peer::{Input, SimPeer};
use self::topology::Topology;
use crate::dispatcher::{Call, Dispatcher};
use crate::driver::BoxedRecorder;
use crate::net::Net;

type App = Arc<dyn Fn(Net) -> Task>;

/// A program on a simulated machine.
#[derive(Default)]
struct Program {
    app: Option<App>,
    /// The dispatcher and its calls, while the program runs.
    dispatcher: Option<(Dispatcher, mpsc::UnboundedReceiver<Call>)>,
    /// The reason why the peer has stopped, shared with its `Net` handles.
    end: Arc<OnceLock<String>>,
    /// The peers that were introduced to it while it was down.
    introductions: Vec<Peer>,
}

/// A simulated network with applications on it.
///
/// Methods that take the name of a peer or a transport panic if there is none, unless they say
/// otherwise: a test without the fault that it names would prove nothing.
pub struct World {
    sim: Simulation<SimPeer, Collector, BoxedRecorder>,
    topology: Topology,
    collector: Collector,
    recording: Option<Recording>,
    /// The rules that show cut links in replays, by sender and receiver.
    cuts: BTreeMap<(Peer, Peer), RuleId>,
    counts: Counts,
    names: BTreeMap<String, Peer>,
    programs: Vec<Program>,
    running: Vec<Running>,
    /// The RNG that orders the applications that are ready together.
    order: Option<Rng>,
    /// The pending sleeps, by deadline and sequence number.
    wakes: BTreeMap<(Time, u64), oneshot::Sender<()>>,
    /// The number of sleeps so far, which orders those with the same deadline.
    sleep_count: u64,
    /// The time of the latest [`World::introduce`], whose commands may still be queued.
    introduced: Option<Time>,
    /// The messages that were reported as delivered: sender, receiver, id and time.
    delivered: Vec<(Peer, PublicKey, Id, Time)>,
}

impl World {
    /// Creates an empty world with a LAN, on which all peers discover each other. The same seed
    /// gives the same run. Seeds other than 0 also vary the order of simultaneous events.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self::with_carriers(seed, vec![TransportInfo::new("lan", Tier::Direct)])
    }

    /// Creates a world with other transports. A frame takes half of its transport's
    /// typical round-trip time.
    #[must_use]
    pub fn with_carriers(seed: u64, transports: Vec<TransportInfo>) -> Self {
        let recording = Recording::default();
        let recorder = Box::new(recording.clone());
        Self {
            recording: Some(recording),
            ..Self::with(seed, transports, Config::default(), recorder)
        }
    }

    /// Like [`World::with_carriers`], with other parameters for all peers, and with a recorder in
    /// place of [`World::replay`].
    #[must_use]
    pub fn with(
        seed: u64,
        transports: Vec<TransportInfo>,
        config: Config,
        recorder: BoxedRecorder,
    ) -> Self {
        let counts = Counts::default();
        let topology = Topology::new(transports, config);
        let network = Network {
            // The packet hook below adds `JITTER` on average, so it is subtracted here.
            latency: Latency::Constant(Duration::from_micros(100).saturating_sub(JITTER)),
            detection: Detection::Never,
            ..Network::default()
        };
        let start = Start {
            seed,
            config: (topology.clone(), counts.clone()),
            network,
            frames: Frames::of(Wire),
            recorder,
        };
        let mut sim =
            Simulation::<SimPeer, _, _>::start(start).expect("the network's parameters are valid");
        // `Arrivals` varies the order instead, and leaves that of the seed 0 fixed.
        sim.break_ties_by_number();
        let links = topology.clone();
        let arrivals = Mutex::new(Arrivals::new(seed));
        sim.tap(Arc::new(move |packet| {
            let from = packet.from;
            let to = packet.to;
            let transport = packet.message.carrier;
            let mut arrivals = arrivals.lock().unwrap_or_else(PoisonError::into_inner);
            let fault = links
                .delay(from, to, transport)
                .map_or(LinkFault::Cut, |delay| {
                    LinkFault::Delay(
                        delay + arrivals.jitter((from, to, transport), packet.time + delay),
                    )
                });
            vec![Interception::Fault(fault)]
        }));
        Self {
            sim,
            topology,
            collector: Collector::default(),
            recording: None,
            cuts: BTreeMap::new(),
            counts,
            names: BTreeMap::new(),
            programs: Vec::new(),
            running: Vec::new(),
            order: order::rng(seed),
            wakes: BTreeMap::new(),
            sleep_count: 0,
            introduced: None,
            delivered: Vec::new(),
        }
    }

    /// Returns the virtual time since the world began.
    #[must_use]
    pub fn now(&self) -> Duration {
        self.sim.now().since(Time::ZERO)
    }

    /// Starts the named peer from its stored state. A running instance is killed first. A new peer
    /// has all of the world's transports.
    pub fn open(&mut self, name: &str) -> Net {
        self.boot(name, None)
    }

    /// Like [`World::open`], with only these transports, in order of preference. The peer keeps
    /// them over restarts.
    pub fn open_on(&mut self, name: &str, transports: &[&str]) -> Net {
        self.boot(name, Some(transports))
    }

    fn boot(&mut self, name: &str, transports: Option<&[&str]>) -> Net {
        let known = self.names.get(name).copied();
        if let Some(peer) = known {
            self.kill(peer);
        }
        let peer = known.unwrap_or(Peer(self.programs.len() as u32));
        self.topology.boot(peer, name, transports);
        self.counts.reset(peer, &self.topology.config(peer));
        if known.is_some() {
            self.inject_fault(peer, PeerFault::Restart { fresh: None });
        } else {
            let mail = Mail::new(&Key::of(name.as_bytes()).to_bytes(), name);
            let endpoint = Endpoint::new(mail).in_group(self.topology.group(peer));
            let now = self.sim.now();
            self.sim
                .join_at(now, SimPeer::new(endpoint), self.collector.clone());
            self.names.insert(name.to_owned(), peer);
            self.programs.push(Program::default());
            self.sim.run_until(now);
        }
        let longest = self.topology.config(peer).longest;
        let (dispatcher, calls, channels) = Dispatcher::new(self.card(peer), longest);
        let program = &mut self.programs[peer.index()];
        program.dispatcher = Some((dispatcher, calls));
        program.end = Arc::default();
        let mut net = Net::new(channels, Arc::clone(&program.end));
        net.is_member = self.topology.group(peer).is_some();
        for contact in std::mem::take(&mut self.programs[peer.index()].introductions) {
            self.add_contact(peer, contact);
        }
        self.publish_addresses(peer);
        self.report_rates(peer);
        self.announce_places();
        self.deliver_events();
        net
    }

    /// Starts an application on a peer of its own. After [`World::restart`] it runs again, from its
    /// beginning.
    pub fn start<F>(&mut self, name: &str, app: impl Fn(Net) -> F + 'static)
    where
        F: Future<Output = ()> + 'static,
    {
        let net = self.open(name);
        self.host(name, net, Arc::new(move |net| Box::pin(app(net))));
    }

    /// Like [`World::start`], with only these transports, as in [`World::open_on`].
    pub fn start_on<F>(&mut self, name: &str, transports: &[&str], app: impl Fn(Net) -> F + 'static)
    where
        F: Future<Output = ()> + 'static,
    {
        let net = self.open_on(name, transports);
        self.host(name, net, Arc::new(move |net| Box::pin(app(net))));
    }

    fn host(&mut self, name: &str, net: Net, app: App) {
        let peer = self.peer(name);
        self.spawn(peer, app(net));
        self.programs[peer.index()].app = Some(app);
    }

    /// Kills a program, as `kill -9` does. Nothing happens if there is none of this name.
    ///
    /// Its future is dropped after the peer has stopped, so its destructors run but can neither
    /// send nor store anything through [`Net`].
    pub fn crash(&mut self, name: &str) {
        if let Some(peer) = self.names.get(name) {
            self.kill(*peer);
        }
    }

    /// Restarts a peer and its application. Nothing happens if it has no application.
    pub fn restart(&mut self, name: &str) {
        let peer = self.names.get(name);
        if let Some(app) = peer.and_then(|peer| self.programs[peer.index()].app.clone()) {
            let net = self.open(name);
            self.host(name, net, app);
        }
    }

    fn kill(&mut self, peer: Peer) {
        // Contacts from `introduce` survive a crash at the same instant.
        if self.introduced.take() == Some(self.sim.now()) {
            self.sim.run_until(self.sim.now());
            self.deliver_events();
        }
        let program = &mut self.programs[peer.index()];
        // Remaining handles learn that the peer has stopped.
        let _ = program.end.set("it was killed".to_owned());
        program.dispatcher = None;
        self.running.retain(|running| running.peer != peer);
        self.inject_fault(peer, PeerFault::Crash);
        for other in self.topology.shut_down(peer) {
            self.command(other, Input::Disconnected(peer));
        }
    }

    /// Makes two peers add each other as contacts, and returns the card of the second. A peer that
    /// is down does so when it starts again.
    pub fn introduce(&mut self, one: &str, other: &str) -> Card {
        let (one, other) = (self.peer(one), self.peer(other));
        // An earlier `remove` must not take effect after this.
        self.take_calls();
        self.add_contact(one, other);
        self.add_contact(other, one);
        self.card(other)
    }

    fn add_contact(&mut self, peer: Peer, contact: Peer) {
        let program = &mut self.programs[peer.index()];
        if program.dispatcher.is_none() {
            program.introductions.push(contact);
            return;
        }
        let card = self.card(contact);
        let is_friend = false;
        self.command(peer, Command::Add { card, is_friend });
        self.introduced = Some(self.sim.now());
    }

    /// Checks that every message that was reported as delivered is on its receiver's disk, unless
    /// that was so long ago that the receiver may have forgotten it.
    ///
    /// # Errors
    ///
    /// Names the first message that is not, or a peer whose messaging stack has panicked.
    pub fn check(&self) -> Result<(), String> {
        if let Some(panic) = self.sim.panics().first() {
            let name = self.topology.name(panic.peer);
            return Err(format!("the messaging stack of {name} failed: {panic:?}"));
        }
        for (peer, to, id, at) in &self.delivered {
            let from = self.card(*peer).key;
            let mut others = self
                .sim
                .peers()
                .map(|(peer, sim_peer)| (peer, sim_peer.endpoint.mail()));
            let receiver = others.find(|(_, mail)| mail.card().key == *to);
            let is_old = |peer| *at + self.topology.config(peer).longest_life < self.sim.now();
            if !receiver.is_some_and(|(peer, mail)| mail.has(from, *id) || is_old(peer)) {
                return Err(format!(
                    "{id} of {peer} was reported as delivered, but is missing"
                ));
            }
        }
        Ok(())
    }

    #[track_caller]
    fn peer(&self, name: &str) -> Peer {
        let Some(peer) = self.names.get(name) else {
            let names: Vec<_> = self.names.keys().collect();
            panic!("no peer is called {name}: open it first, or choose from {names:?}");
        };
        *peer
    }

    fn card(&self, peer: Peer) -> Card {
        let sim_peer = self.sim.peer(peer).expect("names lead to simulated peers");
        sim_peer.endpoint.mail().card().clone()
    }

    fn command(&mut self, peer: Peer, input: impl Into<Input>) {
        let known = self.sim.command_at(self.sim.now(), peer, input.into());
        debug_assert!(known.is_ok(), "names lead to simulated peers");
    }

    fn inject_fault(&mut self, peer: Peer, fault: PeerFault<SimPeer, Collector>) {
        let known = self.sim.fault_now(peer, fault);
        debug_assert!(known.is_ok(), "names lead to simulated peers");
    }
}
