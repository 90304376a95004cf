//! The driver: one task that owns the peer's [`Stack`] and feeds it inputs, as the simulator does.
//!
//! The stack is the sans-I/O state machine of Kademlia and block exchange. It handles one input at
//! a time and returns *effects*, which the driver carries out: send a message, set a timer (wake),
//! report an event, or write a trace record (step).
//!
//! ```text
//!    sockets ─▶ Swarm ─▶ stream tasks ─┐
//!    API ─────────────▶ requests ──────┼─▶ one input at a time ─▶ Stack ─▶ effects, in order
//!    clock ───────────▶ timers ────────┘                                     │
//!        ┌──────────────┬────────────────┬──────────────────────┬────────────┘
//!        ▼ send         ▼ wake           ▼ event                ▼ step
//!   queues of tasks   timers        answers to the API       recorder
//! ```
//!
//! The task waits only for its inputs, never for the disk, hashing or another task's full queue. A
//! message that does not fit into a queue is dropped, as a network would drop it, and recorded with
//! the reason.
//!
//! A *confined* fetch hides its CIDs. It asks only the sources that the user *named* (specified),
//! and peers that it has *admitted* because they proved that they know the content. The *members*
//! of a share are its downloaders. A *volunteer* is a public relay on the IPFS network. A
//! connection's *way* is its type: direct, hole-punched or relayed. A new connection may be *held*
//! (left unused) until hole punching or the check of an invitation has ended.
//!
//! Each `visit` method reports the handles that a component still uses, so that a *sweep* (garbage
//! collection) of the address book keeps them.
//!
//! The driver's other state is divided into components. Five more modules add methods to `Driver`,
//! which route events between the stack and the components:
//!
//! | module | routes |
//! |---|---|
//! | `network` | swarm events: connections, streams, supported protocols |
//! | `messages` | the inputs from stream tasks |
//! | `api` | the `requests` of the API |
//! | `effects` | the stack's effects |
//! | `trimming` | each component's use of connections to DHT servers, to close the unused ones |
//!
//! A component keeps its state private and never sees the driver. It borrows what a call needs, and
//! returns what concerns other components.
//!
//! | component | contents |
//! |---|---|
//! | `env`, `clock`, `record`, `watchers` | shared context: address book, tasks, time, records |
//! | `kad`, `sending` | the queues of Kademlia and of block exchange |
//! | `block_lookups` | the task that checks which blocks the local store has |
//! | `hosted` | other protocols, such as Raft, that an application runs beside the stack |
//! | `proofs`, `surveys` | which peers may learn the CIDs of a fetch; which blocks peers have |
//! | `introductions` | peer exchange among the downloaders of the same content |
//! | `dht_filter` | keeps keys derived from content out of the public DHT (see `Setup::anywhere`) |
//! | `searches`, `offences` | DHT lookups of unreachable peers; counts of protocol violations |
//! | `reachability`, `gateway` | whether peers can dial this node; port forwarding on the local router |
//! | `observed` | the external addresses that peers have reported |
//! | `dialer` | owns the libp2p swarm, and the components in the rows below |
//! | `connections`, `dials` | connections per peer; dials over direct and relayed paths |
//! | `relays`, `relay_problems` | relay reservations; which relays are unavailable or limited |
//! | `traversal` | the type of the NAT; hole punching where DCUtR fails |
//! | `guard` | access control in a closed (invitation-only) group |
//! | `attempts`, `joins` | outcomes of dialling the peers that the user specified |

mod api;
pub(crate) mod attempts;
mod block_lookups;
pub(crate) mod clock;
mod connections;
mod dht_filter;
mod dialer;
mod dials;
mod effects;
mod env;
mod gateway;
mod guard;
pub(crate) mod hosted;
mod introductions;
mod joins;
mod kad;
mod messages;
mod network;
mod observed;
mod offences;
mod proofs;
mod reachability;
mod record;
mod relay_problems;
mod relays;
pub(crate) mod requests;
mod searches;
mod sending;
mod surveys;
mod traversal;
mod trimming;
pub(crate) mod watchers;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use libp2p::swarm::SwarmEvent;
use libp2p::{Multiaddr, Swarm};
use peerglass_core::{Cx, Describe, Effect, Fields, PeerKeys, Protocol, Shown, Sink, Time};
use peerglass_stack::{Command, Privacy, Stack};
use peerglass_trace::{Cause, What};
use peerglass_wired::Timers;
use tokio::sync::{broadcast, mpsc, watch};
use tokio::task::JoinHandle;

use self::block_lookups::spawn_block_lookups;
use self::dht_filter::DhtFilter;
use self::dialer::Dialer;
use self::env::Env;
use self::gateway::Gateway;
use self::hosted::{HostedInput, HostedProtocols};
use self::introductions::Introductions;
use self::kad::KadStreams;
use self::offences::Offences;
use self::proofs::Proofs;
use self::reachability::Reachability;
use self::relays::Policy;
use self::requests::{Request, Waiters};
use self::searches::Searches;
use self::sending::Sending;
use self::surveys::Surveys;
use self::trimming::Servers;
use crate::disk::Disk;
use crate::forwarding::Forwarding;
use crate::nat::Nat;
use crate::notice::Notice;
use crate::options::{Limits, Options};
use crate::profile::Network;
use crate::status::PeerInfo;
use crate::streams::inputs::{INPUT_QUEUE, Input};
use crate::streams::reports;
use crate::swarm::{BaseEvent, Driven};

/// Maximum number of extra queued inputs handled before other event sources are polled.
const MAX_BURST: usize = 64;
/// Minimum interval between prunings of the state of disconnected peers.
const PRUNE_INTERVAL: Duration = Duration::from_secs(60);
/// Minimum interval between sweeps (garbage collections) of an address book that stays full.
/// Without it, every input would trigger a sweep.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// The inputs for building a driver, besides the [`Options`].
pub(crate) struct Setup {
    pub(crate) swarm: Swarm<Driven>,
    /// Swarm events that occurred before the driver started.
    pub(crate) early_events: Vec<SwarmEvent<BaseEvent>>,
    pub(crate) config: peerglass_stack::Config,
    /// External addresses that the user configured.
    pub(crate) announced: Vec<Multiaddr>,
    /// Relays that forward inbound connections to this node.
    pub(crate) relays: Vec<PeerInfo>,
    /// Publishes the status of port forwarding on the local router.
    pub(crate) forwarding: watch::Sender<Forwarding>,
    pub(crate) nat: Arc<Nat>,
    /// If set, Kademlia runs in server mode only while the node is reachable.
    pub(crate) adaptive_mode: bool,
    /// Set if the node uses the public DHT to let peers find each other by a transfer code (a
    /// short, spoken password) across the Internet.
    pub(crate) anywhere: bool,
    pub(crate) disk: Arc<Disk>,
    pub(crate) seed: u64,
    pub(crate) requests: mpsc::Receiver<Request>,
    pub(crate) notices: broadcast::Sender<Notice>,
}

/// The state of the driver task.
pub(crate) struct Driver {
    stack: Stack,
    /// The last recorded snapshot of the stack's state.
    snapshot: Shown,
    config: peerglass_stack::Config,
    timers: Timers<peerglass_stack::Timer>,
    /// Commands triggered by events, deferred until the preceding effects have been applied.
    deferred: VecDeque<(Command, Cause)>,
    network: Network,
    limits: Limits,
    disk: Arc<Disk>,
    /// The queue of blocks to look up in the local store, each with the record that caused it.
    lookups: mpsc::Sender<(peerglass_store::Cid, Cause)>,
    /// The queue for inbound streams of receivers' progress reports, if the application reads them.
    reports: Option<mpsc::Sender<reports::Incoming>>,
    notices: broadcast::Sender<Notice>,
    env: Env,
    dialer: Dialer,
    reachability: Reachability,
    gateway: Gateway,
    kad: KadStreams,
    sending: Sending,
    hosted: HostedProtocols,
    proofs: Proofs,
    introductions: Introductions,
    dht_filter: Option<DhtFilter>,
    surveys: Surveys,
    searches: Searches,
    /// The DHT servers whose connections `trimming` may close.
    servers: Servers,
    offences: Offences,
    /// The API callers that await an operation, by the operation's tag.
    waiters: Waiters,
    /// The earliest time to drop the state of disconnected peers again.
    next_prune: Time,
    /// The earliest time to sweep the address book again.
    next_sweep: Time,
}

impl Driver {
    /// Starts the task, which takes the recorder out of `options`.
    pub(crate) fn spawn(setup: Setup, options: &mut Options) -> JoinHandle<std::io::Result<()>> {
        let network = options.network;
        let disk = setup.disk;
        let nat = setup.nat;
        let (sender, inputs) = mpsc::channel(INPUT_QUEUE);
        let id = *setup.swarm.local_peer_id();
        let mut env = Env::new(options, id, setup.seed, sender.clone());
        env.book.announce(setup.announced);
        let policy = Policy::of(options, setup.anywhere);
        let mut driver = Self {
            stack: Stack::new(&setup.config).with_unanswered_gets_reported(),
            snapshot: Shown::default(),
            timers: Timers::new(),
            deferred: VecDeque::new(),
            network,
            limits: options.limits,
            lookups: spawn_block_lookups(Arc::clone(&disk), sender.clone(), &mut env.tasks),
            reports: None,
            notices: setup.notices,
            env,
            gateway: Gateway::new(setup.forwarding, options.forwarding, network, &sender, &nat),
            dialer: Dialer::new(setup.swarm, options, policy, nat),
            reachability: Reachability::new(network, setup.adaptive_mode),
            kad: KadStreams::new(network.kad_protocol(), setup.config.kad.request_timeout),
            sending: Sending::new(Arc::clone(&disk)),
            hosted: HostedProtocols::default(),
            proofs: Proofs::default(),
            introductions: Introductions::new(!setup.anywhere),
            dht_filter: setup.anywhere.then(DhtFilter::default),
            surveys: Surveys::default(),
            searches: Searches::default(),
            servers: Servers::default(),
            offences: Offences::default(),
            waiters: Waiters::default(),
            next_prune: Time::ZERO,
            next_sweep: Time::ZERO,
            config: setup.config,
            disk,
        };
        tokio::spawn(async move {
            driver.start(setup.early_events, &setup.relays);
            driver.run(inputs, setup.requests).await
        })
    }

    /// Runs until the API requests shutdown or all request senders are dropped. Returns an error if
    /// the records could not be written.
    async fn run(
        mut self,
        mut inputs: mpsc::Receiver<Input>,
        mut requests: mpsc::Receiver<Request>,
    ) -> std::io::Result<()> {
        loop {
            let relay_search = self
                .dialer
                .relays()
                .next_search(self.reachability.is_behind_nat());
            let timers = [self.timers.next(), self.hosted.next_timer(), relay_search];
            let wake = timers.into_iter().flatten().min();
            let wake = wake.map(|time| self.env.log.clock().instant(time));
            let timer = async {
                match wake {
                    Some(instant) => tokio::time::sleep_until(instant).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                event = self.dialer.swarm().select_next_some() => self.on_swarm(event),
                Some(input) = inputs.recv() => {
                    self.on_input(input);
                    let burst = (0..MAX_BURST).map_while(|_| inputs.try_recv().ok());
                    burst.for_each(|input| self.on_input(input));
                }
                request = requests.recv() => match request {
                    None | Some(Request::Shutdown) => break,
                    Some(request) => self.on_request(request),
                },
                () = timer => self.on_timers(),
                Some(_) = self.env.tasks.join_next() => {}
            }
            self.clean_up();
        }
        self.close().await
    }

    fn start(&mut self, early_events: Vec<SwarmEvent<BaseEvent>>, relays: &[PeerInfo]) {
        let log = &mut self.env.log;
        let cause = log.note(Cause::NONE, |_| What::Up);
        let id = self.env.id.to_string();
        // Record the peer ID, so that the recordings of several nodes can be merged.
        log.note(cause, |describer| {
            What::Event(describer.describe(&Identity { id }))
        });
        self.feed(cause, |stack, cx| stack.start(cx));
        self.update_protocols();
        self.update_addresses();
        for event in early_events {
            self.on_swarm(event);
        }
        self.dialer.connect_to_relays(&mut self.env, relays);
        self.trim_periodically();
    }

    fn on_timers(&mut self) {
        let now = self.env.log.now();
        while let Some((timer, cause)) = self.timers.due(now) {
            let cause = self.env.log.timer(self.env.log.now(), cause, &timer);
            self.feed(cause, |stack, cx| stack.on_timer(timer, cx));
        }
        let now = self.env.log.now();
        while let Some(name) = self.hosted.due(now) {
            self.deliver_to_hosted(name, HostedInput::Timer);
        }
        let behind_nat = self.reachability.is_behind_nat();
        if self.dialer.relays().begin_search(behind_nat, now) {
            let contacts = self.stack.kad().table().contacts().map(|it| it.peer);
            self.dialer
                .search_for_relays(&mut self.env, contacts.collect(), behind_nat);
        }
    }

    /// Passes a local command to the stack, with the network's default privacy mode.
    /// The mode says whether DHT keys and wants may disclose the command's CID.
    fn command(&mut self, command: Command, cause: Cause) {
        self.command_with(command, self.network.privacy(), cause);
    }

    /// Passes a local command to the stack, with the given privacy mode.
    fn command_with(&mut self, command: Command, privacy: Privacy, cause: Cause) {
        let cause = self.env.log.command(self.env.log.now(), cause, &command);
        self.feed(cause, |stack, cx| {
            stack.on_command_with(command, privacy, cx)
        });
    }

    /// Calls one handler of the stack, then applies its effects in order.
    fn feed(&mut self, cause: Cause, run: impl FnOnce(&mut Stack, &mut Cx<'_, Stack>)) {
        let mut rng = self.env.next_rng();
        let mut effects = Effects {
            list: Vec::new(),
            watched: self.env.log.watches_steps(),
        };
        let now = self.env.log.now();
        let me = self.env.book.me();
        let known = PeerKeys::Known(&self.env.book);
        let mut cx = Cx::new(now, me, &self.config, known, &mut rng, &mut effects);
        run(&mut self.stack, &mut cx);
        for effect in effects.list {
            self.apply(effect, now, cause);
        }
        if self.env.log.watches_steps() {
            self.record_state(cause);
        }
    }

    /// Records the fields of the stack that have changed.
    fn record_state(&mut self, cause: Cause) {
        let now = self.env.log.now();
        self.snapshot.update(
            now,
            self.env.book.me(),
            PeerKeys::Known(&self.env.book),
            |show| self.stack.show(&self.config, show),
            |mut step| self.env.log.step(now, cause, &mut step),
        );
    }

    /// Runs deferred commands and drops unused state. Called after every iteration of the event
    /// loop.
    fn clean_up(&mut self) {
        self.env.log.clean_up();
        // `Node::settled` waits for the NAT and relay status, and for port forwarding, which takes
        // seconds to time out. A node for transfer codes (it has a `dht_filter`) stops waiting for
        // port forwarding once it has a relay reservation.
        let is_relayed = self.dht_filter.is_some() && self.dialer.relays().has_reservation();
        if is_relayed || !self.gateway.is_undecided() {
            let behind_nat = self.reachability.is_behind_nat();
            let is_joining = self.dialer.joins().is_joining();
            self.dialer.relays().notify_settled(behind_nat, is_joining);
        }
        self.proofs.retain(|tag| self.waiters.waits_for(tag));
        self.introductions.retain(|tag| self.waiters.waits_for(tag));
        self.surveys.retain(|tag| self.waiters.waits_for(tag));
        if let Some(why) = self.env.log.take_failure() {
            self.notify(Notice::RecordingEnded { why });
        }
        while let Some((command, cause)) = self.deferred.pop_front() {
            self.command(command, cause);
        }
        let now = self.env.log.now();
        if now >= self.next_prune {
            self.prune(now);
        }
        if self.env.book.wants_sweep() && now >= self.next_sweep {
            self.sweep(now);
        }
        self.kad.clean_up();
        let queues = self.kad.peers().len() + self.sending.peers().len();
        if queues > self.limits.connections as usize * 2 {
            self.kad.forget_closed();
            self.sending.forget_closed();
        }
    }

    /// Drops the state of disconnected peers. No timer is needed: an idle node gains no state.
    fn prune(&mut self, now: Time) {
        self.next_prune = now + PRUNE_INTERVAL;
        self.dialer.prune(&self.env.book, now);
        let is_connected = |peer| self.dialer.connections().is_connected(peer);
        // Forget the wants sent to peers that have been disconnected for a while.
        self.disk.wants().age(is_connected);
        let mut departed = BTreeSet::new();
        if let Some(transfer) = self.stack.transfer() {
            transfer.peers(&mut |peer| {
                if transfer.wantlist_len(peer) > 0 && !is_connected(peer) {
                    departed.insert(peer);
                }
            });
        }
        for peer in departed {
            self.drop_wants_of(peer);
        }
    }

    /// Removes the peers that no component references from the address book.
    fn sweep(&mut self, now: Time) {
        self.env.book.sweep(|visit| {
            self.stack.peers(visit);
            self.hosted.visit(visit);
            self.dialer.visit(visit);
            self.searches.visit(visit);
            self.proofs.visit(visit);
            self.waiters.visit(visit);
            let queued = self.kad.peers().chain(self.sending.peers());
            queued.for_each(visit);
        });
        self.offences.sweep(&self.env.book);
        if self.env.book.wants_sweep() {
            self.next_sweep = now + SWEEP_INTERVAL;
        }
    }

    /// Shuts down gracefully: ends the streams, closes the connections and flushes the records.
    async fn close(mut self) -> std::io::Result<()> {
        self.env.log.note(Cause::NONE, |_| What::Down {
            why: "leave".into(),
        });
        drop((self.kad, self.sending));
        // An unresponsive peer must not block shutdown.
        let closing = tokio::time::timeout(Duration::from_secs(2), self.dialer.close());
        let _ = tokio::join!(closing, self.gateway.close());
        drop(self.dialer);
        self.env.tasks.shutdown().await;
        self.env.log.finish()
    }
}

/// Collects the effects of one handler call.
struct Effects {
    list: Vec<Effect<Stack>>,
    /// Whether steps are recorded. If not, handlers skip building them.
    watched: bool,
}

impl Sink<Stack> for Effects {
    fn push(&mut self, effect: Effect<Stack>) {
        self.list.push(effect);
    }

    fn watched(&self) -> bool {
        self.watched
    }
}

/// The recorded event that carries the node's peer ID.
struct Identity {
    id: String,
}

impl Describe for Identity {
    fn name(&self) -> &'static str {
        "identity"
    }

    fn fields(&self, fields: &mut Fields) {
        fields.add("id", self.id.as_str());
    }
}
