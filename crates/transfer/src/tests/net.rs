//! A network for tests: real [`Transfer`]s, links with latency and bandwidth, and peers with
//! faults.
//!
//! It also checks two invariants: a want-block is outstanding at no more than one peer, and no
//! block counts against a peer that has sent no corrupt one.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::{Cx, Effect, Operation, Peer, PeerKeys, Protocol, Rng, Time};
use peerglass_store::Cid;

use crate::tests::bench::sent;
use crate::tests::{Dag, leaf};
use crate::{
    Command, Config, Event, FetchError, FetchSummary, Local, Message, Timer, Transfer, WantKind,
    wire,
};

/// A fault injected into a peer.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Fault {
    None,
    /// The peer is offline, and senders are told that it is unreachable.
    Down,
    /// All of the peer's messages are dropped.
    Mute,
    /// The peer's blocks are corrupt.
    Corrupt,
    /// The peer's messages are dropped with this probability.
    Lossy(f64),
    /// The peer offers every requested block, and delivers none.
    FalseHaves,
}

pub(super) struct Host {
    pub(super) transfer: Transfer,
    pub(super) store: BTreeMap<Cid, Local>,
    pub(super) fault: Fault,
    /// The uplink and downlink rate, in bytes per second.
    pub(super) rate: u64,
    pub(super) latency: Duration,
    up_free: Time,
    down_free: Time,
    rng: Rng,
    has_corrupted: bool,
    asked: BTreeMap<Cid, BTreeSet<Peer>>,
    pub(super) arrived: Vec<(Cid, Peer)>,
    pub(super) done: Vec<(Operation, FetchSummary, Time)>,
    pub(super) failed: Vec<(Operation, FetchError, Time)>,
    pub(super) searches: u32,
    pub(super) misbehaved: Vec<Peer>,
    pub(super) blocks_sent: u32,
    pub(super) sent: Vec<Cid>,
    pub(super) messages: u32,
}

enum Input {
    /// A message reaches the receiver's access link.
    Reached(Peer, Message),
    Message(Peer, Message),
    Timer(Timer),
    Command(Command),
    Unreachable(Peer),
    Fault(Fault),
    Rate(u64),
    Receiving(Peer),
}

pub(super) struct Net {
    pub(super) now: Time,
    pub(super) hosts: Vec<Host>,
    pub(super) config: Config,
    dag: BTreeMap<Cid, Local>,
    queue: BTreeMap<(Time, u64), (Peer, Input)>,
    seq: u64,
    /// The result of every provider search.
    pub(super) providers: Vec<Peer>,
    /// Whether receivers get progress reports for slow blocks, as from a real driver.
    pub(super) reports_receiving: bool,
    /// Whether fetches skip unavailable blocks, as those of a real driver do.
    pub(super) skips: bool,
    /// Whether fetches take the rarest blocks first. `isolated` peers then get no neighbours.
    pub(super) swarms: bool,
    pub(super) isolated: Vec<Peer>,
}

impl Net {
    pub(super) fn new(dag: &Dag) -> Net {
        Net {
            now: Time::from_secs(1),
            hosts: Vec::new(),
            config: Config::default(),
            dag: dag.blocks.clone(),
            queue: BTreeMap::new(),
            seq: 0,
            providers: Vec::new(),
            reports_receiving: false,
            skips: false,
            swarms: false,
            isolated: Vec::new(),
        }
    }

    /// Adds a peer without blocks.
    pub(super) fn add(&mut self, rate: u64) -> Peer {
        self.hosts.push(Host {
            transfer: Transfer::new(&self.config),
            store: BTreeMap::new(),
            fault: Fault::None,
            rate,
            latency: Duration::from_millis(5),
            up_free: Time::ZERO,
            down_free: Time::ZERO,
            rng: Rng::new(self.hosts.len() as u64),
            has_corrupted: false,
            asked: BTreeMap::new(),
            arrived: Vec::new(),
            done: Vec::new(),
            failed: Vec::new(),
            searches: 0,
            misbehaved: Vec::new(),
            blocks_sent: 0,
            sent: Vec::new(),
            messages: 0,
        });
        Peer(self.hosts.len() as u32 - 1)
    }

    /// Adds a peer with all blocks.
    pub(super) fn seeder(&mut self, rate: u64) -> Peer {
        let peer = self.add(rate);
        self.hosts[peer.index()].store = self.dag.clone();
        peer
    }

    pub(super) fn host(&mut self, peer: Peer) -> &mut Host {
        &mut self.hosts[peer.index()]
    }

    pub(super) fn fetch(&mut self, peer: Peer, root: Cid, sources: &[Peer]) {
        self.push(
            self.now,
            peer,
            Input::Command(Command::Fetch {
                root,
                sources: sources.to_vec(),
            }),
        );
    }

    pub(super) fn fault_at(&mut self, time: Time, peer: Peer, fault: Fault) {
        self.push(time, peer, Input::Fault(fault));
    }

    /// Changes the rate of what `peer` sends from `time` on.
    pub(super) fn rate_at(&mut self, time: Time, peer: Peer, rate: u64) {
        self.push(time, peer, Input::Rate(rate));
    }

    /// Runs until the event queue is empty, or for `limit`.
    pub(super) fn run(&mut self, limit: Duration) {
        let end = self.now + limit;
        while let Some(((time, _), (peer, input))) = self.queue.pop_first() {
            if time > end {
                break;
            }
            self.now = time;
            self.handle(peer, input);
        }
        for (peer, account) in self
            .hosts
            .iter()
            .flat_map(|host| host.transfer.ledger().accounts())
        {
            let has_corrupted = self.hosts[peer.index()].has_corrupted;
            assert!(account.unasked == 0 || has_corrupted, "{peer} is blamed");
        }
    }

    fn push(&mut self, time: Time, peer: Peer, input: Input) {
        self.seq += 1;
        self.queue.insert((time, self.seq), (peer, input));
    }

    fn handle(&mut self, peer: Peer, input: Input) {
        let everyone = (0..self.hosts.len() as u32).map(Peer);
        let host = &mut self.hosts[peer.index()];
        let input = match input {
            Input::Fault(fault) => {
                host.fault = fault;
                return;
            }
            Input::Rate(rate) => {
                host.rate = rate;
                return;
            }
            Input::Reached(from, message) => return self.queue_down(from, peer, message),
            input => input,
        };
        if host.fault == Fault::Down {
            return;
        }
        host.note_input(&input);
        let mut effects: Vec<Effect<Transfer>> = Vec::new();
        let mut cx = Cx::new(
            self.now,
            peer,
            &self.config,
            PeerKeys::derived(1),
            &mut host.rng,
            &mut effects,
        );
        match input {
            Input::Message(from, message) => host.transfer.on_message(from, message, &mut cx),
            Input::Timer(timer) => host.transfer.on_timer(timer, &mut cx),
            Input::Command(Command::Fetch { root, sources }) if self.skips => {
                let operation = host.transfer.fetch(root, &sources, &mut cx);
                host.transfer.skip_unavailable(operation);
            }
            Input::Command(Command::Fetch { root, sources }) if self.swarms => {
                let operation = host.transfer.fetch(root, &sources, &mut cx);
                host.transfer.rarest_first(operation);
                let meets = |it: &Peer| !self.isolated.iter().any(|one| [peer, *it].contains(one));
                let neighbours = Vec::from_iter(everyone.filter(meets));
                host.transfer.neighbours(&neighbours, &mut cx);
            }
            Input::Command(command) => host.transfer.on_command(command, &mut cx),
            Input::Unreachable(other) => host.transfer.on_unreachable(other, &mut cx),
            Input::Receiving(from) => host.transfer.on_receiving(from, &mut cx),
            Input::Fault(_) | Input::Rate(_) | Input::Reached(..) => unreachable!(),
        }
        host.watch(peer, &effects);
        for effect in effects {
            self.execute(peer, effect);
        }
    }

    fn execute(&mut self, peer: Peer, effect: Effect<Transfer>) {
        match effect {
            Effect::Send { to, message } => self.send(peer, to, message),
            Effect::Wake { delay, timer } => self.push(self.now + delay, peer, Input::Timer(timer)),
            Effect::Event(event) => self.on_event(peer, *event),
            Effect::Step(_) => {}
        }
    }

    fn send(&mut self, from: Peer, to: Peer, mut message: Message) {
        let bytes = message.block_bytes();
        let size = wire::wire_len(&message) as u64;
        let now = self.now;
        let sender = &mut self.hosts[from.index()];
        sender.messages += 1;
        sender.blocks_sent += message.blocks.len() as u32;
        sender.sent.extend(message.blocks.iter().map(|it| it.cid));
        let lost = match sender.fault {
            Fault::Mute => true,
            Fault::Lossy(share) => sender.rng.chance(share),
            Fault::Corrupt => {
                sender.has_corrupted = true;
                message
                    .blocks
                    .iter_mut()
                    .for_each(|block| block.cid = leaf(1_000_000 + block.size));
                false
            }
            Fault::FalseHaves => {
                message.presences.iter_mut().for_each(|it| it.have = true);
                message.pending_bytes = wire::Load::Busy.pending_bytes();
                bytes > 0
            }
            _ => false,
        };
        let begins = sender.up_free.max(now);
        sender.up_free = begins + Duration::from_nanos(size * 1_000_000_000 / sender.rate);
        let sent = sender.up_free;
        let latency = sender.latency;
        if bytes > 0 && self.config.outstanding_bytes.is_some() {
            self.push(
                sent,
                from,
                Input::Command(Command::Written { peer: to, bytes }),
            );
        }
        let receiver = &mut self.hosts[to.index()];
        if receiver.fault == Fault::Down {
            return self.push(now + latency, from, Input::Unreachable(to));
        }
        if lost {
            return;
        }
        let seconds = sent.since(begins).as_secs() * u64::from(self.reports_receiving);
        for after in (1..seconds).map(Duration::from_secs) {
            self.push(begins + latency + after, to, Input::Receiving(from));
        }
        self.push(sent + latency, to, Input::Reached(from, message));
    }

    fn queue_down(&mut self, from: Peer, to: Peer, message: Message) {
        let size = wire::wire_len(&message) as u64;
        let receiver = &mut self.hosts[to.index()];
        receiver.down_free = receiver.down_free.max(self.now)
            + Duration::from_nanos(size * 1_000_000_000 / receiver.rate);
        let at = receiver.down_free;
        self.push(at, to, Input::Message(from, message));
    }

    fn on_event(&mut self, peer: Peer, event: Event) {
        let now = self.now;
        let local = |cid: &Cid| self.dag.get(cid).cloned();
        match event {
            Event::Lookup { cid } => {
                let found = self.hosts[peer.index()].store.get(&cid).cloned();
                self.push(
                    now + Duration::from_micros(50),
                    peer,
                    Input::Command(Command::Local { cid, found }),
                );
            }
            Event::WantSources { operation, .. } => {
                self.hosts[peer.index()].searches += 1;
                let peers = self.providers.clone();
                self.push(
                    now + Duration::from_millis(100),
                    peer,
                    Input::Command(Command::Sources {
                        operation,
                        peers,
                        done: true,
                    }),
                );
            }
            Event::Arrived { cid, from, .. } => {
                let local = local(&cid).expect("only blocks of the DAG arrive");
                let host = self.host(peer);
                host.store.insert(cid, local);
                host.arrived.push((cid, from));
            }
            Event::Done { operation, summary } => {
                self.host(peer).done.push((operation, summary, now))
            }
            Event::Failed { operation, reason } => {
                self.host(peer).failed.push((operation, reason, now))
            }
            Event::Misbehaved { peer: bad, .. } => self.host(peer).misbehaved.push(bad),
        }
    }
}

impl Host {
    fn note_input(&mut self, input: &Input) {
        match input {
            Input::Message(from, message) => {
                let answered = message.blocks.iter().map(|block| block.cid);
                let refused = message
                    .presences
                    .iter()
                    .filter(|presence| !presence.have)
                    .map(|presence| presence.cid);
                for cid in answered.chain(refused) {
                    self.asked.entry(cid).or_default().remove(from);
                }
            }
            Input::Unreachable(peer) => self.asked.values_mut().for_each(|peers| {
                peers.remove(peer);
            }),
            _ => {}
        }
    }

    /// Checks that a want-block is outstanding at only one peer, after all of a handler's effects.
    fn watch(&mut self, me: Peer, effects: &[Effect<Transfer>]) {
        let wants = || sent(effects, |it| &it.wants);
        for (to, want) in wants().filter(|(_, want)| want.cancel) {
            self.asked.entry(want.cid).or_default().remove(&to);
        }
        for (to, want) in wants().filter(|(_, want)| !want.cancel && want.kind == WantKind::Block) {
            let peers = self.asked.entry(want.cid).or_default();
            peers.insert(to);
            assert!(
                peers.len() == 1,
                "{me} asks {peers:?} for {} at once",
                want.cid
            );
        }
    }

    /// Returns the summary of the only completed fetch.
    pub(super) fn summary(&self) -> &FetchSummary {
        match &self.done[..] {
            [(_, summary, _)] => summary,
            _ => panic!(
                "one fetch should be done: {:?}, failed: {:?}, in flight {}",
                self.done,
                self.failed,
                self.transfer.in_flight()
            ),
        }
    }

    pub(super) fn from(&self, peer: Peer) -> usize {
        self.arrived
            .iter()
            .filter(|(_, from)| *from == peer)
            .count()
    }
}
