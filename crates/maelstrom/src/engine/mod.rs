//! [`Engine`]: one run, as a queue of timed events.
//!
//! | phase | ends when |
//! |---|---|
//! | setup | every node has answered `init`, and `topology` if it gets one |
//! | load | the time limit is reached; all faults end |
//! | draining | no request is open, and restarted nodes are set up |
//! | recovery | the recovery time is over; only workloads with final reads have this and the next |
//! | final | every worker has made its final reads |
//! | closing | no node has stalled with unread input |
//!
//! The parts: `clock` advances time and exchanges lines with the nodes, `routing` carries messages,
//! `clients` makes requests, and `faults` applies the nemesis.
//!
//! Messages to a node are *held* (buffered) while it is paused or being set up. A node's protocol
//! violation (`Misbehaviour`) ends the run. Each event becomes a trace *record*, whose `cause` is
//! the sequence number (`Seq`) of the record that led to it.

mod clients;
mod clock;
mod faults;
mod queue;
mod routing;

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use peerglass_core::{Peer, Rng, Time};

use self::clients::Clients;
pub(crate) use self::clock::Lateness;
use self::queue::{Event, Queue};
use self::routing::Envelope;
use crate::message::{Address, AddressTable};
use crate::nemesis::Schedule;
use crate::network::Network;
use crate::node::{CHUNK, Misbehaviour, Node};
use crate::program::Program;
use crate::records::{Records, Seq};
use crate::results::Observations;
use crate::services::Services;
use crate::store::Store;
use crate::{Error, Report, Test, Verdict};

/// The interval between checks of the nodes' health.
const TICK: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Setup,
    Load,
    Draining,
    Recovery,
    Final,
    Closing,
    Done,
}

/// The reason why a run ends early.
#[derive(Debug)]
enum Stop {
    Node(Misbehaviour),
    Error(Error),
}

impl From<Misbehaviour> for Stop {
    fn from(misbehaviour: Misbehaviour) -> Self {
        Self::Node(misbehaviour)
    }
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Error(error)
    }
}

/// Each use of randomness has its own RNG, so that the timing of one does not change another.
#[derive(Clone, Copy, Debug)]
enum RngStream {
    /// The intervals between requests.
    Gaps = 1,
    Requests,
    Workers,
    Services,
    Nodes,
    Faults,
}

impl RngStream {
    fn rng(self, test: &Test, number: usize) -> Rng {
        Rng::new(Rng::for_step(test.seed, Peer(self as u32), number as u64).bits())
    }
}

/// The engine's state for a node, apart from its process.
#[derive(Debug, Default)]
struct NodeState {
    /// Whether the current process has been sent `init`, before which it gets nothing.
    is_up: bool,
    is_paused: bool,
    /// The messages that arrived while the node was paused or being set up.
    held: VecDeque<Envelope>,
    /// The nodes and services to which the node has sent a request during its setup.
    awaited: Vec<Address>,
    /// The record of the node's latest input.
    cause: Option<Seq>,
    /// The sender, `msg_id` and record of the latest requests to the node.
    requests: VecDeque<(Address, i64, Seq)>,
    /// In virtual time: the node's next deadline, with the input that set it.
    deadline: Option<(Time, Option<Seq>)>,
    /// The time of the node's current `Wake` event. Those queued for other times are ignored.
    wake: Option<Time>,
    sent_bytes: u64,
    /// The number of its messages to clients.
    sent_to_clients: u64,
}

struct Engine<'a> {
    test: &'a Test,
    log: &'a mut dyn FnMut(&str),
    /// The instant that is `Time::ZERO` in a real-time run.
    origin: Instant,
    now: Time,
    /// The time at which the load began.
    start: Time,
    phase: Phase,
    queue: Queue,
    addresses: AddressTable<'a>,
    // The nodes are dropped before their program's directory.
    nodes: Vec<Node>,
    program: Program,
    states: Vec<NodeState>,
    /// Whether nodes get the messages of other nodes during their setup.
    setups_need_peers: bool,
    /// The RNG that generates a seed for each node process that is started.
    seeds: Rng,
    network: Network,
    /// The memory of the messages that are in flight or held, in bytes.
    in_flight: usize,
    /// A hash of all messages and their times, in virtual time.
    digest: u64,
    services: Services,
    clients: Clients,
    schedules: Vec<Schedule>,
    lateness: Lateness,
    records: Records,
    store: Option<Store>,
    buffer: Vec<u8>,
}

pub(crate) fn run(test: &Test, log: &mut dyn FnMut(&str)) -> Result<Report, Error> {
    let mut engine = Engine::new(test, log)?;
    let ended = engine.run();
    for node in &mut engine.nodes {
        node.kill();
    }
    match ended {
        Ok(()) => engine.finish(None),
        Err(Stop::Node(misbehaviour)) => engine.finish(Some(misbehaviour)),
        Err(Stop::Error(error)) => {
            // The records so far stay readable.
            let _ = engine.records.finish(engine.now, None);
            Err(error)
        }
    }
}

impl<'a> Engine<'a> {
    fn new(test: &'a Test, log: &'a mut dyn FnMut(&str)) -> Result<Self, Error> {
        let origin = Instant::now();
        let program = Program::new(test)?;
        let mut seeds = RngStream::Nodes.rng(test, 0);
        // A program that cannot start leaves nothing in the store.
        let mut nodes = Vec::new();
        for name in &test.nodes {
            let process = program.start(Time::ZERO, seeds.bits() as u32)?;
            nodes.push(Node::new(name, process));
        }
        let store = test.store.as_ref().map(|root| Store::create(root, test));
        let store = store.transpose()?;
        for node in &mut nodes {
            let files = store.as_ref().map(|store| store.node_files(&node.name));
            node.files = files.transpose()?;
        }
        Ok(Self {
            test,
            log,
            origin,
            now: Time::ZERO,
            start: Time::ZERO,
            phase: Phase::Setup,
            queue: Queue::default(),
            addresses: AddressTable::new(&test.nodes),
            states: nodes.iter().map(|_| NodeState::default()).collect(),
            setups_need_peers: false,
            nodes,
            program,
            seeds,
            network: Network::new(test),
            in_flight: 0,
            digest: 0,
            services: Services::new(RngStream::Services.rng(test, 0)),
            clients: Clients::new(test),
            schedules: faults::schedules(test),
            lateness: Lateness::default(),
            records: Records::new(test, store.as_ref().map(Store::directory))?,
            store,
            buffer: vec![0; CHUNK],
        })
    }

    fn run(&mut self) -> Result<(), Stop> {
        self.read_clock();
        self.records.up(self.now, Address::Client(0), "clients");
        (0..self.nodes.len()).for_each(|node| self.set_up(node));
        self.after(TICK, Event::Tick);
        while self.phase != Phase::Done {
            self.step()?;
        }
        self.check_exits()
    }

    fn handle(&mut self, event: Event) -> Result<(), Stop> {
        match event {
            Event::Deliver(envelope) => self.deliver(envelope)?,
            Event::Release(node) => self.release(node)?,
            Event::Wake(node) => self.wake(node)?,
            Event::Request(number) => self.request_is_due(number),
            Event::Timeout { client, msg_id, .. } => self.time_out(client, msg_id),
            Event::Begin(fault) => self.begin_fault(*fault),
            Event::End(fault) => self.end_fault(&fault)?,
            Event::TimeLimit => {
                self.phase = Phase::Draining;
                self.end_loss();
            }
            Event::Recovered => {
                self.phase = Phase::Final;
                self.begin_final_reads();
            }
            Event::FinalRead(worker) => self.final_read(worker),
            Event::Tick => self.tick()?,
        }
        self.advance_phase();
        Ok(())
    }

    /// Makes the transitions that wait for the clients.
    fn advance_phase(&mut self) {
        let is_waiting = matches!(self.phase, Phase::Setup | Phase::Draining | Phase::Final);
        if !is_waiting || !self.clients.are_idle() || self.nodes.iter().any(Node::is_killed) {
            return;
        }
        let test = self.test;
        match self.phase {
            Phase::Setup => {
                (self.phase, self.start) = (Phase::Load, self.now);
                let workload = test.workload;
                let limit = test.time_limit;
                let seed = test.seed;
                self.log_progress(&format!("running {workload} for {limit:?}, seed {seed}"));
                self.after(limit, Event::TimeLimit);
                self.begin_faults();
                self.plan_request(self.now);
            }
            Phase::Draining if test.workload.has_final_reads() => {
                self.phase = Phase::Recovery;
                self.log_progress(&format!("waiting {:?} for recovery", test.recovery_time));
                self.after(test.recovery_time, Event::Recovered);
            }
            _ => self.phase = Phase::Closing,
        }
    }

    fn tick(&mut self) -> Result<(), Stop> {
        self.after(TICK, Event::Tick);
        let stalled = self.check_health()?;
        self.check_setups()?;
        // A node that stopped reading late in the test must still time out and be reported.
        if self.phase == Phase::Closing && stalled < 2 * TICK {
            self.phase = Phase::Done;
        }
        Ok(())
    }

    fn after(&mut self, delay: Duration, event: Event) {
        self.queue.push(self.now + delay, event);
    }

    fn log_progress(&mut self, text: &str) {
        (self.log)(&format!("{:8.3} s  {text}", self.now.as_secs_f64()));
    }

    fn finish(mut self, misbehaviour: Option<Misbehaviour>) -> Result<Report, Error> {
        let mut warnings = self.clients.warnings();
        warnings.extend(self.backlog_warning());
        warnings.extend(self.setup_warning());
        for Node { name, files, .. } in &mut self.nodes {
            if let Some([log, input]) = files.take()
                && !(log.finish()? & input.finish()?)
            {
                warnings.push(format!("the log or input of {name} was cut at 64 MiB"));
            }
        }
        let observations = Observations {
            findings: misbehaviour.is_none().then(|| self.clients.spec.check()),
            misbehaviour,
            counts: self.clients.counts,
            timeouts: self.clients.timeouts,
            messages: [self.network.clients, self.network.servers],
            lateness: self.lateness,
            digest: self.digest,
            warnings,
        };
        let mut report = observations.report(self.test);
        if let Some(store) = self.store {
            let directory = store.directory().to_owned();
            let mut judgements = [&report.maelstrom, &report.strict].into_iter();
            let invalid = judgements.find(|it| it.verdict == Verdict::Invalid);
            let violation = invalid.and_then(|it| it.problems.first().map(String::as_str));
            let diagram = self.records.finish(self.now, violation);
            let diagram = diagram.map_err(Error::writing(&directory))?;
            report.results["directory"] = directory.to_string_lossy().into();
            report.directory = Some(directory);
            store.finish(&report, diagram)?;
        }
        Ok(report)
    }
}
