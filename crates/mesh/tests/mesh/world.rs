//! [`World`]: simulated peers whose links and commands a test chooses.

use core::time::Duration;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use peerglass_core::{Peer, Time};
use peerglass_mesh::radio::Role;
use peerglass_mesh::wire::{Announce, Identity, Packet, kind};
use peerglass_mesh::{Command, Config, Event, Mesh, PeerId, Raw};
use peerglass_record::Off;
use peerglass_sim::{
    Detection, Frames, Host, HostCx, Interception, Latency, LinkFault, Loss, Network, PeerFault,
    Simulation, Start,
};

/// The events of one peer, across its restarts.
#[derive(Default)]
pub(crate) struct Log(Vec<Event>);

impl Host<Mesh> for Log {
    fn on_event(&mut self, event: Event, _: &mut HostCx<'_, Mesh>) {
        self.0.push(event);
    }
}

pub(crate) struct World {
    pub(crate) sim: Simulation<Mesh, Log, Off>,
    /// Every write with its sender and receiver, lost or not.
    writes: Arc<Mutex<Vec<(usize, usize, Bytes)>>>,
    next_id: u64,
}

pub(crate) fn config() -> Config {
    Config::new([0; 32])
}

pub(crate) fn peer(index: usize) -> Peer {
    Peer(index as u32)
}

fn secret(index: usize) -> [u8; 32] {
    let mut secret = [7; 32];
    secret[..8].copy_from_slice(&(index as u64).to_be_bytes());
    secret
}

pub(crate) fn identity(index: usize) -> Identity {
    Identity::new(&secret(index))
}

pub(crate) fn id(index: usize) -> PeerId {
    Mesh::id_of(&secret(index))
}

impl World {
    /// Returns peers without links, an hour after the start of the clock.
    pub(crate) fn with(peers: usize, seed: u64, loss: f64, config: Config) -> Self {
        let network = Network {
            latency: Latency::Constant(Duration::from_millis(15)),
            loss: Loss::Bernoulli(loss),
            detection: Detection::Never,
            ..Network::default()
        };
        let start = Start {
            seed,
            config,
            network,
            frames: Frames::of(Raw),
            recorder: Off,
        };
        let mut sim = Simulation::start(start).expect("a valid network");
        let start = Time::from_secs(3600);
        for index in 0..peers {
            let mesh = Mesh::new(&secret(index), &format!("p{index}"));
            sim.join_at(start, mesh, Log::default());
        }
        let writes = Arc::<Mutex<Vec<_>>>::default();
        let log = Arc::clone(&writes);
        sim.tap(Arc::new(move |view| {
            let bytes = view.message.bytes().clone();
            let write = (view.from.index(), view.to.index(), bytes);
            log.lock().expect("no panic").push(write);
            Vec::new()
        }));
        sim.run_until(start + Duration::from_millis(1));
        Self {
            sim,
            writes,
            next_id: 0,
        }
    }

    pub(crate) fn new(peers: usize) -> Self {
        Self::with(peers, 1, 0.0, config())
    }

    /// Links the first `peers` peers in a line, and lets them meet.
    pub(crate) fn in_line(mut self, peers: usize) -> Self {
        (1..peers).for_each(|next| self.link(next - 1, next));
        self.run(5);
        self
    }

    pub(crate) fn line(peers: usize) -> Self {
        Self::new(peers).in_line(peers)
    }

    pub(crate) fn run(&mut self, seconds: u64) {
        self.run_millis(seconds * 1000);
    }

    pub(crate) fn run_millis(&mut self, millis: u64) {
        let end = self.sim.now() + Duration::from_millis(millis);
        self.sim.run_until(end);
        assert!(self.sim.panics().is_empty(), "{:?}", self.sim.panics());
    }

    /// Returns the time as packets carry it.
    pub(crate) fn now(&self) -> u64 {
        self.sim.now().as_nanos() / 1_000_000
    }

    pub(crate) fn command(&mut self, at: usize, command: Command) {
        let now = self.sim.now();
        self.sim.command_at(now, peer(at), command).expect("a peer");
    }

    /// Brings up only `at`'s end of a link. The test acts as the other end.
    pub(crate) fn attach(&mut self, at: usize, other: usize, limit: usize) {
        let role = if at < other {
            Role::Central
        } else {
            Role::Peripheral
        };
        let link = peer(other);
        self.command(at, Command::LinkUp { link, role, limit });
    }

    pub(crate) fn link_with(&mut self, a: usize, b: usize, limit: usize) {
        self.attach(a, b, limit);
        self.attach(b, a, limit);
    }

    pub(crate) fn link(&mut self, a: usize, b: usize) {
        self.link_with(a, b, 512);
    }

    pub(crate) fn unlink(&mut self, a: usize, b: usize) {
        self.command(a, Command::LinkDown(peer(b)));
        self.command(b, Command::LinkDown(peer(a)));
    }

    /// Crashes a peer, restores it from its disk, and links it to `neighbours`.
    pub(crate) fn restart(&mut self, at: usize, neighbours: &[usize]) {
        self.run_millis(1);
        for fault in [PeerFault::Crash, PeerFault::Restart { fresh: None }] {
            self.sim.fault_now(peer(at), fault).expect("a peer");
        }
        neighbours.iter().for_each(|&other| self.link(at, other));
    }

    /// Applies `fault` to the chosen packets from now on.
    pub(crate) fn disturb(
        &mut self,
        fault: LinkFault,
        is_chosen: impl Fn(&Packet) -> bool + Send + Sync + 'static,
    ) {
        self.sim.tap(Arc::new(move |view| {
            let chosen = Packet::decode(view.message.bytes()).filter(&is_chosen);
            Vec::from_iter(chosen.map(|_| Interception::Fault(fault)))
        }));
    }

    pub(crate) fn inject(&mut self, from: usize, to: usize, bytes: Bytes) {
        let now = self.sim.now() + Duration::from_micros(1);
        let injected = self.sim.inject_at(now, peer(from), peer(to), bytes.into());
        injected.expect("a peer");
    }

    /// Returns an announce of `index` as another BitChat client would make it.
    pub(crate) fn foreign_announce(&self, index: usize) -> Packet {
        let payload = Announce::new(&identity(index), "foreign").encode();
        Packet::new(kind::ANNOUNCE, id(index), self.now(), payload).signed(&identity(index))
    }

    pub(crate) fn say(&mut self, at: usize, text: &str) {
        let text = text.to_owned();
        self.command(at, Command::Public { text });
    }

    pub(crate) fn write_to(&mut self, at: usize, to: PeerId, text: &str) -> u64 {
        self.next_id += 1;
        let id = self.next_id;
        let text = text.to_owned();
        self.command(at, Command::Private { id, to, text });
        id
    }

    pub(crate) fn write(&mut self, at: usize, to: usize, text: &str) -> u64 {
        self.write_to(at, id(to), text)
    }

    pub(crate) fn mesh(&self, at: usize) -> &Mesh {
        self.sim.peer(peer(at)).expect("a peer")
    }

    pub(crate) fn events(&self, at: usize) -> &[Event] {
        &self.sim.host(peer(at)).expect("a peer").0
    }

    pub(crate) fn count(&self, at: usize, is_counted: impl Fn(&Event) -> bool) -> usize {
        self.events(at).iter().filter(|it| is_counted(it)).count()
    }

    /// Returns the public texts that a peer has delivered, sorted.
    pub(crate) fn public(&self, at: usize) -> Vec<&str> {
        self.sorted(at, |event| match event {
            Event::Public { text, .. } => Some(text.as_str()),
            _ => None,
        })
    }

    /// Returns the private texts that a peer has delivered, sorted.
    pub(crate) fn private(&self, at: usize) -> Vec<&str> {
        self.sorted(at, |event| match event {
            Event::Private { text, .. } => Some(text.as_str()),
            _ => None,
        })
    }

    /// Returns the ids of a peer's acknowledged messages, sorted.
    pub(crate) fn delivered(&self, at: usize) -> Vec<u64> {
        self.sorted(at, |event| match event {
            Event::Delivered { id, .. } => Some(*id),
            _ => None,
        })
    }

    fn sorted<'a, T: Ord>(&'a self, at: usize, pick: fn(&'a Event) -> Option<T>) -> Vec<T> {
        let mut picked: Vec<T> = self.events(at).iter().filter_map(pick).collect();
        picked.sort();
        picked
    }

    /// Returns the number of a peer's saved records of one name.
    pub(crate) fn saved(&self, at: usize, name: &'static str) -> usize {
        self.sim.saved(peer(at)).expect("a disk").row(name).count()
    }

    pub(crate) fn all_writes(&self) -> Vec<(usize, usize, Bytes)> {
        self.writes.lock().expect("no panic").clone()
    }

    pub(crate) fn writes(&self, from: usize, to: usize) -> Vec<Bytes> {
        let writes = self.writes.lock().expect("no panic");
        let chosen = writes.iter().filter(|it| (it.0, it.1) == (from, to));
        chosen.map(|(_, _, bytes)| bytes.clone()).collect()
    }

    /// Returns the packets of one kind that have been written to a link.
    pub(crate) fn packets(&self, from: usize, to: usize, kind: u8) -> Vec<Packet> {
        let writes = self.writes(from, to);
        let packets = writes.iter().filter_map(Packet::decode);
        packets.filter(|packet| packet.kind == kind).collect()
    }
}

/// Returns text of `length` bytes that hardly compresses.
pub(crate) fn noise(length: usize, seed: u64) -> String {
    let mut rng = peerglass_core::Rng::new(seed);
    let letter = |_| char::from(b'!' + rng.below(90) as u8);
    (0..length).map(letter).collect()
}
