//! Simulated servers with an application that logs committed commands, and runs with random faults.

use core::time::Duration;
use std::sync::Arc;

use peerglass_agree::Raft;
use peerglass_agree::raft::invariants::{Broken, Safety};
use peerglass_agree::raft::{Command, Config, Event, Message, Timer, Wire};
use peerglass_core::{Compose, Cx, Peer, Protocol, Rng, Save, Saved, Time};
use peerglass_record::Record;
use peerglass_sim::{
    Frames, Host, HostCx, Latency, Limits, LinkFault, LinkRule, Network, PeerFault, PeerSet,
    Simulation, Start,
};

/// Raft, or a variant with a planted bug.
pub(crate) trait Server:
    Protocol<Config = Config, Message = Message, Command = Command, Event = Event> + Default
{
    fn raft(&self) -> &Raft;
}

impl Server for Raft {
    fn raft(&self) -> &Raft {
        self
    }
}

/// Raft with a planted bug: it does not restore its vote after a crash.
#[derive(Default)]
pub(crate) struct Forgetful(Raft);

impl Server for Forgetful {
    fn raft(&self) -> &Raft {
        &self.0
    }
}

impl Compose<Raft> for Forgetful {
    fn config(config: &Config) -> &Config {
        config
    }
    fn message(message: Message) -> Message {
        message
    }
    fn timer(timer: Timer) -> Timer {
        timer
    }
    fn save(save: Save) -> Save {
        if save.name.words == "vote" {
            save.under("forgotten")
        } else {
            save
        }
    }
}

impl Forgetful {
    /// Calls a handler of Raft, and forwards its events.
    fn with(cx: &mut Cx<'_, Self>, run: impl FnOnce(&mut Cx<'_, Raft>)) {
        let mut events = Vec::new();
        cx.child(&mut events, run);
        events.into_iter().for_each(|event| cx.emit(event));
    }
}

impl Protocol for Forgetful {
    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        Self::with(cx, |cx| self.0.start(cx));
    }
    fn restore(saved: &Saved, cx: &mut Cx<'_, Self>) -> Option<Self> {
        let mut raft = None;
        Self::with(cx, |cx| raft = Raft::restore(saved, cx));
        raft.map(Self)
    }
    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        Self::with(cx, |cx| self.0.on_message(from, message, cx));
    }
    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        Self::with(cx, |cx| self.0.on_timer(timer, cx));
    }
    fn on_command(&mut self, command: Command, cx: &mut Cx<'_, Self>) {
        Self::with(cx, |cx| self.0.on_command(command, cx));
    }
    fn on_unreachable(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        Self::with(cx, |cx| self.0.on_unreachable(peer, cx));
    }
    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.0.peers(visit);
    }
}

/// An application that logs each one-byte command, and periodically takes a snapshot.
#[derive(Clone, Debug, Default)]
pub(crate) struct Application {
    pub(crate) text: Vec<u8>,
    /// The number of commands between snapshots, or 0 for no snapshots.
    pub(crate) snapshot_every: usize,
    since: usize,
    pub(crate) refused: usize,
    /// The number of snapshots that it was restored from.
    pub(crate) restored: Vec<u64>,
}

impl<P: Server> Host<P> for Application {
    fn on_event(&mut self, event: Event, world: &mut HostCx<'_, P>) {
        match event {
            Event::Committed { index, command } => {
                self.text.extend_from_slice(&command);
                self.since += 1;
                if self.since == self.snapshot_every {
                    self.since = 0;
                    let state = self.text.as_slice().into();
                    world.command(Command::Snapshot { index, state });
                }
            }
            Event::Restored { index, state } => {
                (self.text, self.since) = (state.to_vec(), 0);
                self.restored.push(index);
            }
            Event::Refused { .. } => self.refused += 1,
            Event::Leader { .. } => {}
        }
    }
}

pub(crate) type World<P = Raft> = Simulation<P, Application, Vec<Record>>;

/// Servers `p0` to `p(count - 1)`, 10 to 40 ms apart.
pub(crate) fn world<P: Server>(count: u32, seed: u64, snapshot_every: usize) -> World<P> {
    world_with_log(count, seed, snapshot_every, Config::default().log)
}

/// The same with logs that are full at `log` entries.
pub(crate) fn world_with_log<P: Server>(
    count: u32,
    seed: u64,
    snapshot_every: usize,
    log: usize,
) -> World<P> {
    let servers: Vec<Peer> = (0..count).map(Peer).collect();
    let config = Config {
        servers: servers.clone(),
        election: Duration::from_millis(200),
        heartbeat: Duration::from_millis(50),
        batch: 8,
        log,
        ..Config::default()
    };
    let network = Network {
        latency: Latency::Uniform {
            from: Duration::from_millis(10),
            to: Duration::from_millis(40),
        },
        ..Network::default()
    };
    let mut sim = Simulation::start(Start {
        seed,
        config,
        network,
        frames: Frames::of(Wire),
        recorder: Vec::new(),
    })
    .unwrap();
    for _ in servers {
        let application = Application {
            snapshot_every,
            ..Application::default()
        };
        sim.join_at(Time::ZERO, P::default(), application);
    }
    sim
}

pub(crate) fn run<P: Server>(sim: &mut World<P>, millis: u64) {
    sim.run_until(sim.now() + Duration::from_millis(millis));
}

/// The server that leads the latest term among those that are up.
pub(crate) fn leader<P: Server>(sim: &World<P>) -> Option<Peer> {
    let leaders = sim.living().filter(|(_, server)| server.raft().is_leader());
    leaders
        .max_by_key(|(_, server)| server.raft().term())
        .map(|(peer, _)| peer)
}

pub(crate) fn propose<P: Server>(sim: &mut World<P>, at: Peer, text: &[u8]) {
    for byte in text {
        let command: Arc<[u8]> = [*byte].into();
        let propose = Command::Propose { command };
        sim.command_at(sim.now(), at, propose).unwrap();
    }
}

pub(crate) fn text<P: Server>(sim: &World<P>, peer: Peer) -> String {
    String::from_utf8(sim.host(peer).unwrap().text.clone()).unwrap()
}

pub(crate) fn crash<P: Server>(sim: &mut World<P>, peer: Peer) {
    sim.fault_now(peer, PeerFault::Crash).unwrap();
}

pub(crate) fn restart<P: Server>(sim: &mut World<P>, peer: Peer) {
    sim.fault_now(peer, PeerFault::Restart { fresh: None })
        .unwrap();
}

/// Cuts `some` off from all others for a while.
pub(crate) fn cut_off<P: Server>(sim: &mut World<P>, some: &[Peer], from: Time, lasting: Duration) {
    let others = sim.peers().map(|(peer, _)| peer);
    let others = PeerSet::of(others.filter(|peer| !some.contains(peer)));
    let some = PeerSet::of(some.iter().copied());
    for (from_whom, to) in [(some.clone(), others.clone()), (others, some)] {
        let rule = LinkRule {
            from: from_whom,
            to,
            what: LinkFault::Cut,
        };
        let id = sim.rule_at(from, rule).unwrap();
        sim.lift_at(from + lasting, id);
    }
}

/// Runs five servers through half a minute in which packets are lost, duplicated and delayed,
/// servers crash and restart, and the network partitions. `seed` determines the faults. The five
/// properties are checked after every event. The run ends with ten fault-free seconds.
pub(crate) fn run_with_faults<P: Server>(seed: u64) -> (World<P>, Result<(), (Time, Broken)>) {
    const SERVERS: u32 = 5;
    let mut sim = world::<P>(SERVERS, seed, 5);
    let mut rng = Rng::new(seed);
    let faults_until = 30_000;
    let loss = LinkRule {
        from: PeerSet::All,
        to: PeerSet::All,
        what: LinkFault::Loss(0.1),
    };
    let duplication = LinkRule {
        what: LinkFault::Duplicate(0.1),
        ..loss.clone()
    };
    for rule in [loss, duplication] {
        let id = sim.rule_at(Time::ZERO, rule).unwrap();
        sim.lift_at(Time::from_millis(faults_until), id);
    }
    let mut at = 0;
    while at < faults_until - 3_000 {
        at += rng.below(200);
        let time = Time::from_millis(at);
        let peer = Peer(rng.below(5) as u32);
        match rng.below(8) {
            0..3 => {
                sim.crash_at(time, peer).unwrap();
                let back = time + Duration::from_millis(1 + rng.below(60));
                sim.fault_at(back, peer, PeerFault::Restart { fresh: None })
                    .unwrap();
            }
            3 => {
                let mut some: Vec<Peer> = (0..SERVERS).map(Peer).collect();
                rng.shuffle(&mut some);
                some.truncate(1 + rng.index(2));
                let lasting = Duration::from_millis(rng.below(1_500));
                cut_off(&mut sim, &some, time, lasting);
            }
            _ => {
                let command: Arc<[u8]> = [b'a' + rng.below(26) as u8].into();
                sim.command_at(time, peer, Command::Propose { command })
                    .unwrap();
            }
        }
    }
    let mut safety = Safety::default();
    let mut outcome = Ok(());
    sim.run_while(
        Limits::until(Time::from_millis(faults_until + 10_000)),
        |sim| {
            let servers = sim.peers().map(|(peer, server)| (peer, server.raft()));
            outcome = safety.look(servers).map_err(|broken| (sim.now(), broken));
            outcome.is_ok()
        },
    );
    (sim, outcome)
}
