//! [`World`]: applications on a simulated network.
//!
//! An application uses the same [`Net`] as on real transports, and cannot tell the difference. Here
//! the simulator runs it in virtual time: a month passes in a second, the same seed gives the same
//! run, and the test injects faults ([`Trouble`]) when it chooses.
//!
//! ```
//! use std::time::Duration;
//! use peerglass_net::{Item, Net, Trouble, World};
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
//! world.trouble("lan", Trouble::Loss(0.4), Duration::from_secs(60));
//! let alice = world.open("alice");
//! alice.add(world.introduce("alice", "bob"));
//! let answer = world.run(async move {
//!     alice.send(alice.people().await.unwrap()[0].card.key, "here you are").await.unwrap();
//!     alice.next().await
//! });
//! assert!(matches!(answer, Ok(Some(Item::Message(message))) if message.text() == Some("thank you")));
//! ```

mod counts;
#[cfg(test)]
mod search;

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use peerglass_core::{Key, Peer, Time};
use peerglass_mail::endpoint::{self, Endpoint};
use peerglass_mail::{
    Card, Carrier as About, Command, Config, Event, Hint, Id, Mail, Path, Places, Public, State,
    Tier, Wire,
};
use peerglass_record::Off;
use peerglass_sim::{
    Detection, Frames, Host, HostCx, Latency, Limits, LinkFault, Meddling, Network, PeerFault,
    Simulation, Start, Stop,
};
use thiserror::Error;
use tokio::sync::{mpsc, oneshot};

use crate::desk::{Call, Desk, Wanted};
use crate::driver::BoxedRecorder;
use crate::net::Net;
use crate::world::counts::Counts;

/// How long anybody waits for what may never come.
const PATIENCE: Duration = Duration::from_secs(60 * 24 * 3600);

type Task = Pin<Box<dyn Future<Output = ()>>>;
type App = Arc<dyn Fn(Net) -> Task>;

/// What befalls a carrier for a while.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Trouble {
    /// It carries nothing.
    Cut,
    /// It loses this part of all frames.
    Loss(f64),
    /// It doubles this part of all frames.
    Doubles(f64),
    /// It takes this much longer.
    Delay(Duration),
}

impl From<Trouble> for LinkFault {
    fn from(trouble: Trouble) -> Self {
        match trouble {
            Trouble::Cut => LinkFault::Cut,
            Trouble::Loss(part) => LinkFault::Loss(part),
            Trouble::Doubles(part) => LinkFault::Duplicate(part),
            Trouble::Delay(extra) => LinkFault::Delay(extra),
        }
    }
}

/// What was waited for does not come: in 60 days of the world it has not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error(
    "the future did not complete within 60 simulated days: it awaits an event that never occurs"
)]
pub struct Stuck;

/// Hears what a simulated peer tells, for whoever runs the world.
#[derive(Clone, Default)]
struct Outlet(Arc<Mutex<Vec<(Peer, endpoint::Event)>>>);

impl Host<Endpoint> for Outlet {
    fn on_event(&mut self, event: endpoint::Event, world: &mut HostCx<'_, Endpoint>) {
        let mut told = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        told.push((world.me(), event));
    }
}

/// Addresses are the numbers of peers.
struct Numbers(Vec<String>);

impl Places for Numbers {
    fn find(&self, hint: &Hint) -> Option<Path> {
        let carrier = self.0.iter().position(|name| *name == hint.carrier)?;
        let (carrier, peer) = (
            u8::try_from(carrier).ok()?,
            Peer(hint.address.parse().ok()?),
        );
        Some(Path { carrier, peer })
    }
}

/// Whether a task has something to do.
struct Flag(AtomicBool);

impl Wake for Flag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Something that runs beside the test.
struct Running {
    of: Peer,
    task: Task,
    flag: Arc<Flag>,
}

/// A program on a simulated machine.
struct Program {
    app: Option<App>,
    /// While it runs.
    desk: Option<(Desk, mpsc::UnboundedReceiver<Call>)>,
    end: Arc<OnceLock<String>>,
}

/// A simulated network with applications on it.
pub struct World {
    sim: Simulation<Endpoint, Outlet, BoxedRecorder>,
    told: Outlet,
    counts: Counts,
    /// The interval between announcements.
    announce: Duration,
    carriers: Vec<String>,
    names: BTreeMap<String, Peer>,
    programs: Vec<Program>,
    running: Vec<Running>,
    wakes: BTreeMap<(Time, u64), oneshot::Sender<()>>,
    woken: u64,
    /// What was said to have been delivered: by whom, to whom, what.
    delivered: Vec<(Peer, Public, Id)>,
}

impl World {
    /// An empty world with a LAN, in which everybody finds everybody. The same seed gives the same
    /// run.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self::with(
            seed,
            vec![About::new("lan", Tier::Direct)],
            Config::default(),
            Box::new(Off),
        )
    }

    /// The same with other carriers, parameters and a recorder. A frame takes half of what an answer
    /// typically takes by its carrier.
    #[must_use]
    pub fn with(seed: u64, carriers: Vec<About>, config: Config, recorder: BoxedRecorder) -> Self {
        let names: Vec<String> = carriers
            .iter()
            .map(|carrier| carrier.name.clone())
            .collect();
        let delays: Vec<Duration> = carriers.iter().map(|carrier| carrier.typical / 2).collect();
        let announce = config.announce;
        let config = Config {
            carriers,
            places: Arc::new(Numbers(names.clone())),
            ..config
        };
        let network = Network {
            latency: Latency::Constant(Duration::from_micros(100)),
            detection: Detection::Never,
            ..Network::default()
        };
        let start = Start {
            seed,
            config,
            network,
            frames: Frames::of(Wire),
            recorder,
        };
        let sim = Simulation::start(start).expect("the network has no parameter that is wrong");
        let mut world = Self {
            sim,
            told: Outlet::default(),
            counts: Counts::default(),
            announce,
            carriers: names,
            names: BTreeMap::new(),
            programs: Vec::new(),
            running: Vec::new(),
            wakes: BTreeMap::new(),
            woken: 0,
            delivered: Vec::new(),
        };
        let counts = world.counts.clone();
        world.sim.tap(Arc::new(move |packet| {
            let (carrier, bytes) = (packet.message.carrier, packet.bytes);
            counts.of(packet.from, |metrics| metrics.sent(carrier, bytes as usize));
            let delay = delays.get(usize::from(packet.message.carrier));
            let delay = delay.copied().unwrap_or_default();
            vec![Meddling::Fault(LinkFault::Delay(delay))]
        }));
        world
    }

    /// The virtual time since the world began.
    #[must_use]
    pub fn now(&self) -> Duration {
        self.sim.now().since(Time::ZERO)
    }

    /// Starts the peer with this name, or the one that was there before, with what is on its disk.
    /// If it runs, it is killed first.
    pub fn open(&mut self, name: &str) -> Net {
        let peer = match self.names.get(name) {
            Some(peer) => {
                let peer = *peer;
                self.kill(peer);
                self.strike(peer, PeerFault::Restart { fresh: None });
                peer
            }
            None => {
                let mail = Mail::new(&Key::of(name.as_bytes()).to_bytes(), name);
                let peer = self
                    .sim
                    .join_at(self.sim.now(), Endpoint::new(mail), self.told.clone());
                self.names.insert(name.to_owned(), peer);
                self.programs.push(Program {
                    app: None,
                    desk: None,
                    end: Arc::default(),
                });
                self.sim.run_until(self.sim.now());
                peer
            }
        };
        self.counts.reset(peer, &self.carriers);
        let card = self.sim.peer(peer).map(|peer| peer.mail().card().clone());
        let (desk, called, ends) = Desk::new(card.expect("the peer was added"));
        let program = &mut self.programs[peer.index()];
        program.desk = Some((desk, called));
        program.end = Arc::default();
        let net = Net::new(ends, Arc::clone(&program.end));
        self.plug_in();
        self.hear();
        net
    }

    /// Starts an application on a peer of its own. After [`World::restart`] it runs again, from its
    /// beginning.
    pub fn start<F>(&mut self, name: &str, app: impl Fn(Net) -> F + 'static)
    where
        F: Future<Output = ()> + 'static,
    {
        let net = self.open(name);
        let peer = self.names[name];
        let app: App = Arc::new(move |net| -> Task { Box::pin(app(net)) });
        self.spawn(peer, app(net));
        self.programs[peer.index()].app = Some(app);
    }

    fn spawn(&mut self, of: Peer, task: Task) {
        let flag = Arc::new(Flag(AtomicBool::new(true)));
        self.running.push(Running { of, task, flag });
    }

    /// Kills a program, as `kill -9` does. Nothing happens if there is none of this name.
    pub fn crash(&mut self, name: &str) {
        if let Some(peer) = self.names.get(name) {
            self.kill(*peer);
        }
    }

    /// Starts an application again that was killed.
    pub fn restart(&mut self, name: &str) {
        let peer = self.names.get(name).copied();
        let app = peer.and_then(|peer| self.programs[peer.index()].app.clone());
        if let (Some(peer), Some(app)) = (peer, app) {
            let net = self.open(name);
            self.spawn(peer, app(net));
        }
    }

    fn kill(&mut self, peer: Peer) {
        let program = &mut self.programs[peer.index()];
        // Whoever still holds a handle learns that it is over.
        let _ = program.end.set("it was killed".to_owned());
        program.desk = None;
        self.running.retain(|running| running.of != peer);
        self.strike(peer, PeerFault::Crash);
    }

    fn strike(&mut self, peer: Peer, fault: PeerFault<Endpoint, Outlet>) {
        let known = self.sim.fault_now(peer, fault);
        debug_assert!(known.is_ok(), "names lead to peers of the simulation");
    }

    /// Has two who were opened add each other, and gives the card of the second to the first.
    pub fn introduce(&mut self, one: &str, other: &str) -> Card {
        let card = |this: &Self, name: &str| {
            let peer = this.names.get(name).and_then(|peer| this.sim.peer(*peer));
            peer.map(|peer| peer.mail().card().clone())
                .expect("both were opened")
        };
        let (one_card, other_card) = (card(self, one), card(self, other));
        let (is_friend, now) = (false, self.sim.now());
        for (name, card) in [(one, other_card.clone()), (other, one_card)] {
            let known = self.sim.command_at(
                now,
                self.names[name],
                Command::Add { card, is_friend }.into(),
            );
            debug_assert!(known.is_ok(), "names lead to peers of the simulation");
        }
        other_card
    }

    /// Cuts these peers off from all others, on every carrier, from now on for a while.
    ///
    /// # Panics
    ///
    /// When one of them was never opened.
    pub fn partition(&mut self, side: &[&str], lasting: Duration) {
        let side: Vec<Peer> = side.iter().map(|name| self.names[*name]).collect();
        let until = self.sim.now() + lasting;
        self.sim.tap(Arc::new(move |packet| {
            let is_cut =
                packet.time < until && side.contains(&packet.from) != side.contains(&packet.to);
            Vec::from_iter(is_cut.then_some(Meddling::Fault(LinkFault::Cut)))
        }));
    }

    /// Something befalls a carrier from now on, for a while.
    ///
    /// # Panics
    ///
    /// When there is no such carrier: a test without the trouble that it names would prove nothing.
    pub fn trouble(&mut self, carrier: &str, trouble: Trouble, lasting: Duration) {
        let number = self.carriers.iter().position(|name| name == carrier);
        assert!(
            number.is_some(),
            "no carrier is called {carrier}: there are {:?}",
            self.carriers
        );
        let (from, fault) = (self.sim.now(), LinkFault::from(trouble));
        let until = from + lasting;
        self.sim.tap(Arc::new(move |packet| {
            let is_meant = number == Some(usize::from(packet.message.carrier));
            let is_time = packet.time >= from && packet.time < until;
            (is_meant && is_time)
                .then_some(Meddling::Fault(fault))
                .into_iter()
                .collect()
        }));
    }

    /// Tells everybody where others may be.
    fn plug_in(&mut self) {
        let at: Vec<Peer> = self.names.values().copied().collect();
        let now = self.sim.now();
        for peer in &at {
            for carrier in 0..self.carriers.len() as u8 {
                let at = at.clone();
                let known =
                    self.sim
                        .command_at(now, *peer, Command::Announce { carrier, at }.into());
                debug_assert!(known.is_ok(), "names lead to peers of the simulation");
            }
        }
    }

    /// Runs the world until `test` is over, and gives what comes of it.
    ///
    /// # Errors
    ///
    /// When it waits for what does not come.
    pub fn run<T>(&mut self, test: impl Future<Output = T>) -> Result<T, Stuck> {
        self.run_within(PATIENCE, test).ok_or(Stuck)
    }

    /// The same for no longer than `lasting`.
    pub fn run_within<T>(&mut self, lasting: Duration, test: impl Future<Output = T>) -> Option<T> {
        let mut test = std::pin::pin!(test);
        let flag = Arc::new(Flag(AtomicBool::new(true)));
        let waker = Waker::from(Arc::clone(&flag));
        let end = self.sim.now() + lasting;
        while self.sim.now() < end {
            if flag.0.swap(false, Ordering::Relaxed)
                && let Poll::Ready(over) = test.as_mut().poll(&mut Context::from_waker(&waker))
            {
                return Some(over);
            }
            self.step(end);
        }
        None
    }

    /// Lets the world go on for a while.
    pub fn run_for(&mut self, lasting: Duration) {
        let end = self.sim.now() + lasting;
        while self.sim.now() < end || self.is_busy() {
            self.step(end);
        }
    }

    fn is_busy(&self) -> bool {
        self.running
            .iter()
            .any(|running| running.flag.0.load(Ordering::Relaxed))
    }

    /// Lets applications do what they can, and then one thing happen.
    fn step(&mut self, end: Time) {
        self.poll();
        let called = self.take_calls();
        if called || self.is_busy() {
            self.sim.run_until(self.sim.now());
            return self.hear();
        }
        let wake = self.wakes.first_key_value().map(|((at, _), _)| *at);
        let until = wake.map_or(end, |wake| wake.min(end));
        let limits = Limits { until, events: 1 };
        if self.sim.run(limits) == Stop::Idle {
            // Nobody is up, and time passes all the same.
            self.sim.run_until(until);
        }
        while let Some(wake) = self.wakes.first_entry()
            && wake.key().0 <= self.sim.now()
        {
            // Whoever waited may have gone.
            let _ = wake.remove().send(());
        }
        self.hear();
    }

    fn poll(&mut self) {
        let mut over = Vec::new();
        for (at, running) in self.running.iter_mut().enumerate() {
            if running.flag.0.swap(false, Ordering::Relaxed) {
                let waker = Waker::from(Arc::clone(&running.flag));
                if running
                    .task
                    .as_mut()
                    .poll(&mut Context::from_waker(&waker))
                    .is_ready()
                {
                    over.push(at);
                }
            }
        }
        for at in over.into_iter().rev() {
            drop(self.running.remove(at));
        }
    }

    /// Hands the calls of applications to their peers. Whether there were any.
    fn take_calls(&mut self) -> bool {
        let (now, mut any, mut stopped) = (self.sim.now(), false, Vec::new());
        for (peer, program) in (0..).map(Peer).zip(&mut self.programs) {
            let Some((desk, called)) = &mut program.desk else {
                continue;
            };
            while let Ok(call) = called.try_recv() {
                any = true;
                match desk.take(call) {
                    Wanted::Command(command) => {
                        let known = self.sim.command_at(now, peer, command);
                        debug_assert!(known.is_ok(), "each program has a peer");
                    }
                    Wanted::Wake(after, reply) => {
                        self.woken += 1;
                        self.wakes.insert((now + after, self.woken), reply);
                    }
                    Wanted::Metrics(reply) => {
                        let text = self.sim.peer(peer).and_then(|endpoint| {
                            let (mail, samples) = (endpoint.mail(), endpoint.samples());
                            let people = mail.contacts(now, self.announce);
                            self.counts
                                .of(peer, |all| all.text(mail.waiting(), &people, &samples))
                        });
                        drop(reply.send(text.unwrap_or_default()));
                    }
                    // Simulated carriers need no dialling.
                    Wanted::Failures(_, reply) => drop(reply.send(Vec::new())),
                    Wanted::Stop => stopped.push(peer),
                }
            }
        }
        for peer in stopped {
            // What it asked for before takes hold.
            self.sim.run_until(now);
            self.kill(peer);
        }
        any
    }

    /// Hands what peers tell to their applications.
    fn hear(&mut self) {
        let mut told = self.told.0.lock().unwrap_or_else(PoisonError::into_inner);
        for (peer, event) in told.drain(..) {
            self.counts.of(peer, |metrics| metrics.count(&event));
            if let endpoint::Event::Mail(Event::Progress { to, id, state }, _) = &event
                && *state == State::Delivered
            {
                self.delivered.push((peer, *to, *id));
            }
            if let Some((desk, _)) = &mut self.programs[peer.index()].desk {
                desk.tell(event);
            }
        }
    }

    /// Whether everything that was called delivered is on the disk of its receiver.
    ///
    /// # Errors
    ///
    /// Names what is not.
    pub fn check(&self) -> Result<(), String> {
        for (peer, to, id) in &self.delivered {
            let from = self.sim.peer(*peer).map(|peer| peer.mail().card().key);
            let mut others = self.sim.peers().map(|(_, peer)| peer.mail());
            let other = others.find(|mail| mail.card().key == *to);
            if !other
                .zip(from)
                .is_some_and(|(other, from)| other.has(from, *id))
            {
                return Err(format!(
                    "{id} of {peer} was called delivered, and is not there"
                ));
            }
        }
        Ok(())
    }
}
