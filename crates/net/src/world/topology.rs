//! [`Topology`]: the transports of a world, and each peer's transports, addresses and settings.
//!
//! A peer numbers its own transports from 0, as it does on real sockets. Frames in the simulator
//! carry the world's numbers, and the [simulated driver](super::sim_peer) translates.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use peerglass_core::Peer;
use peerglass_mail::endpoint::Group;
use peerglass_mail::internal::MailExt;
use peerglass_mail::pacing::Report;
use peerglass_mail::{Command, Config, Hint, Path, Places, Strangers, TransportInfo, endpoint};

use super::World;

/// The handle of every address at which no peer listens.
const NO_LISTENER: Peer = Peer(1 << 30);

impl World {
    /// Sets a peer's policy for unknown senders. It is kept over restarts.
    pub fn set_strangers(&mut self, name: &str, strangers: Strangers) {
        self.configure(name, |config| config.strangers = strangers);
    }

    /// Makes a peer a member of a group, as [`Settings::group`](crate::Settings::group) does, from
    /// its next start on. Call this before it is opened. `group` is only a name: no file is read.
    pub fn set_group(&mut self, name: &str, group: &str) {
        let group = Group::new(group.as_bytes());
        self.topology.lock().groups.insert(name.to_owned(), group);
    }

    /// Changes the parameters of one peer, other than its transports. They are kept over restarts.
    pub fn configure(&mut self, name: &str, change: impl FnOnce(&mut Config)) {
        let peer = self.peer(name);
        let old = self.topology.config(peer);
        let mut config = Config::clone(&old);
        change(&mut config);
        (config.carriers, config.places) = (old.carriers.clone(), Arc::clone(&old.places));
        self.topology.lock().members[peer.index()].config = Arc::new(config);
    }

    /// Limits what each peer sends on a transport, in bytes per second. Frames queue at the sender.
    ///
    /// # Panics
    ///
    /// If the rate is zero.
    pub fn set_rate(&mut self, transport: &str, bytes_per_second: u64) {
        let rate = NonZeroU64::new(bytes_per_second);
        assert!(rate.is_some(), "the rate of {transport} must be positive");
        let transport = usize::from(self.topology.transport(transport));
        self.topology.lock().links[transport].rate = rate;
        self.peers().for_each(|peer| self.report_rates(peer));
    }

    /// Sets whether peers discover each other on a transport, as on a LAN, which is the default.
    /// Without discovery it is connection-oriented, like WebSocket: peers dial addresses from cards
    /// or [`Net::connect`](crate::Net::connect), and notice when the other end is down.
    pub fn set_discovery(&mut self, transport: &str, has_discovery: bool) {
        let transport = usize::from(self.topology.transport(transport));
        self.topology.lock().links[transport].has_discovery = has_discovery;
        self.announce_places();
        self.peers().for_each(|peer| self.publish_addresses(peer));
    }

    /// Gives a peer an address on one of its transports, such as `ws://127.0.0.1:8008`, and puts it
    /// on the peer's card. Another peer that had the address loses it.
    pub fn listen(&mut self, name: &str, transport: &str, address: &str) {
        let peer = self.peer(name);
        let transport = self.own_transport(name, transport);
        let listeners = self.topology.lock().listeners.clone();
        let previous = listeners.insert(transport, address, peer);
        let changed = previous.into_iter().chain([peer]);
        changed.for_each(|peer| self.publish_addresses(peer));
    }

    /// Returns an address for [`Net::connect`](crate::Net::connect) at which a peer can be reached
    /// on one of its transports.
    #[must_use]
    pub fn address(&self, name: &str, transport: &str) -> String {
        self.own_transport(name, transport);
        format!("{transport}://{name}")
    }

    #[track_caller]
    fn own_transport(&self, name: &str, transport: &str) -> u8 {
        let peer = self.peer(name);
        let number = self.topology.transport(transport);
        let has_it = self.topology.transports(peer).contains(&number);
        assert!(
            has_it,
            "{name} was opened without the transport {transport}"
        );
        number
    }

    pub(super) fn peers(&self) -> impl Iterator<Item = Peer> + use<> {
        (0..self.programs.len() as u32).map(Peer)
    }

    /// Updates the addresses on a peer's card at once, so that the test can hand the card on.
    pub(super) fn publish_addresses(&mut self, peer: Peer) {
        let hints = self.topology.hints(peer);
        let sim_peer = self.sim.peer(peer).expect("names lead to simulated peers");
        if hints != sim_peer.endpoint.mail().hints() {
            self.command(peer, Command::Hints(hints));
            self.sim.run_until(self.sim.now());
            self.deliver_events();
        }
    }

    pub(super) fn report_rates(&mut self, peer: Peer) {
        for (transport, link) in (0..).zip(self.topology.transports(peer).iter()) {
            if let Some(rate) = self.topology.link(*link).rate {
                let rate = Some(rate.get());
                self.command(
                    peer,
                    endpoint::Command::Link(Report::Rate {
                        carrier: transport,
                        rate,
                    }),
                );
            }
        }
    }

    /// Tells every peer where its announcements go.
    pub(super) fn announce_places(&mut self) {
        let all: Vec<Peer> = self.names.values().copied().collect();
        for peer in &all {
            for (transport, link) in (0..).zip(self.topology.transports(*peer).iter()) {
                let has_discovery = self.topology.link(*link).has_discovery;
                let shares_transport =
                    |other: &Peer| other != peer && self.topology.transports(*other).contains(link);
                let at = all.iter().copied();
                let at = at
                    .filter(|other| has_discovery && shares_transport(other))
                    .collect();
                self.command(
                    *peer,
                    Command::Announce {
                        carrier: transport,
                        at,
                    },
                );
            }
        }
    }
}

/// The network's layout, shared by a world, its packet hooks and its simulated peers.
#[derive(Clone)]
pub(super) struct Topology(Arc<Mutex<State>>);

struct State {
    links: Vec<Link>,
    /// The parameters of a new peer.
    defaults: Config,
    members: Vec<Member>,
    /// The group of each peer that has one, by name.
    groups: BTreeMap<String, Group>,
    listeners: Listeners,
    /// Pairs that cannot exchange frames, in both orders.
    cuts: BTreeSet<(Peer, Peer)>,
}

/// A transport of the world.
#[derive(Clone)]
pub(super) struct Link {
    pub(super) about: TransportInfo,
    /// The rate limit of each sender, in bytes per second.
    pub(super) rate: Option<NonZeroU64>,
    pub(super) has_discovery: bool,
}

struct Member {
    name: String,
    /// The world's number of each of its transports.
    transports: Arc<[u8]>,
    config: Arc<Config>,
    is_up: bool,
}

impl Topology {
    pub(super) fn new(transports: Vec<TransportInfo>, defaults: Config) -> Self {
        let link = |about| Link {
            about,
            rate: None,
            has_discovery: true,
        };
        Self(Arc::new(Mutex::new(State {
            links: transports.into_iter().map(link).collect(),
            defaults,
            members: Vec::new(),
            groups: BTreeMap::new(),
            listeners: Listeners::default(),
            cuts: BTreeSet::new(),
        })))
    }

    /// Marks a peer as running. Without `transports` it keeps those that it had, or gets all.
    pub(super) fn boot(&self, peer: Peer, name: &str, transports: Option<&[&str]>) {
        let chosen =
            transports.map(|names| names.iter().map(|name| self.transport(name)).collect());
        let state = &mut *self.lock();
        if peer.index() == state.members.len() {
            state.members.push(Member {
                name: name.to_owned(),
                transports: (0..state.links.len() as u8).collect(),
                config: Arc::new(state.defaults.clone()),
                is_up: false,
            });
        }
        let member = &mut state.members[peer.index()];
        member.is_up = true;
        if let Some(chosen) = chosen {
            member.transports = chosen;
        }
        let about = |link: &u8| state.links[usize::from(*link)].about.clone();
        let config = Arc::make_mut(&mut member.config);
        config.carriers = member.transports.iter().map(about).collect();
        let names = config.carriers.iter().map(|about| about.name.clone());
        config.places = Arc::new(Resolver {
            transports: names.zip(member.transports.iter().copied()).collect(),
            listeners: state.listeners.clone(),
        });
        state.listeners.set_name(name, peer, &member.transports);
    }

    /// Marks a peer as down, and returns the peers whose connections to it close.
    pub(super) fn shut_down(&self, peer: Peer) -> Vec<Peer> {
        let state = &mut *self.lock();
        if !std::mem::take(&mut state.members[peer.index()].is_up) {
            return Vec::new();
        }
        let own = &state.members[peer.index()].transports;
        let connects = |link: &u8| !state.links[usize::from(*link)].has_discovery;
        let notices = |(other, member): &(Peer, &Member)| {
            let mut shared = member.transports.iter().filter(|link| own.contains(link));
            member.is_up && !state.cuts.contains(&(peer, *other)) && shared.any(connects)
        };
        let all = (0..).map(Peer).zip(&state.members);
        all.filter(notices).map(|(other, _)| other).collect()
    }

    /// Returns the world's number of a transport.
    #[track_caller]
    pub(super) fn transport(&self, name: &str) -> u8 {
        let names = Vec::from_iter(self.lock().links.iter().map(|link| link.about.name.clone()));
        let Some(number) = names.iter().position(|known| known == name) else {
            panic!("no transport is called {name}: there are {names:?}");
        };
        number as u8
    }

    pub(super) fn link(&self, transport: u8) -> Link {
        self.lock().links[usize::from(transport)].clone()
    }

    pub(super) fn name(&self, peer: Peer) -> String {
        let state = self.lock();
        let member = state.members.get(peer.index());
        member.map_or_else(|| peer.to_string(), |member| member.name.clone())
    }

    pub(super) fn group(&self, peer: Peer) -> Option<Group> {
        let state = self.lock();
        state.groups.get(&state.members[peer.index()].name).copied()
    }

    pub(super) fn config(&self, peer: Peer) -> Arc<Config> {
        Arc::clone(&self.lock().members[peer.index()].config)
    }

    /// Returns the world's number of each of a peer's transports.
    pub(super) fn transports(&self, peer: Peer) -> Arc<[u8]> {
        Arc::clone(&self.lock().members[peer.index()].transports)
    }

    pub(super) fn is_up(&self, peer: Peer) -> bool {
        let state = self.lock();
        state.members.get(peer.index()).is_some_and(|it| it.is_up)
    }

    pub(super) fn exists(&self, peer: Peer) -> bool {
        peer.index() < self.lock().members.len()
    }

    pub(super) fn set_cut(&self, one: Peer, other: Peer, is_cut: bool) {
        let cuts = &mut self.lock().cuts;
        for pair in [(one, other), (other, one)] {
            if is_cut {
                cuts.insert(pair);
            } else {
                cuts.remove(&pair);
            }
        }
    }

    /// Returns a frame's one-way delay, or `None` if it cannot arrive.
    pub(super) fn delay(&self, from: Peer, to: Peer, transport: u8) -> Option<Duration> {
        let state = self.lock();
        let has_transport = state
            .members
            .get(to.index())?
            .transports
            .contains(&transport);
        let is_linked = has_transport && !state.cuts.contains(&(from, to));
        is_linked.then(|| state.links[usize::from(transport)].about.typical / 2)
    }

    /// Returns the addresses for a peer's card. On a transport without discovery, the default
    /// address is the peer's name.
    fn hints(&self, peer: Peer) -> Vec<Hint> {
        let state = self.lock();
        let member = &state.members[peer.index()];
        let hint = |transport: &u8| {
            let link = &state.links[usize::from(*transport)];
            let name = (!link.has_discovery).then(|| member.name.clone());
            let address = state.listeners.of(*transport, peer).or(name)?;
            let transport = link.about.name.clone();
            Some(Hint {
                carrier: transport,
                address,
            })
        };
        member.transports.iter().filter_map(hint).collect()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The peer at each address.
#[derive(Clone, Default)]
struct Listeners(Arc<Mutex<Addresses>>);

#[derive(Default)]
struct Addresses {
    /// The owner of each address set by [`World::listen`], keyed by the world's number of the
    /// transport and the address.
    chosen: BTreeMap<(u8, String), Peer>,
    /// A peer's name is an address on each of its transports.
    names: BTreeMap<String, (Peer, Arc<[u8]>)>,
}

impl Listeners {
    fn insert(&self, transport: u8, address: &str, peer: Peer) -> Option<Peer> {
        let key = (transport, address.to_owned());
        self.lock().chosen.insert(key, peer)
    }

    fn set_name(&self, name: &str, peer: Peer, transports: &Arc<[u8]>) {
        let value = (peer, Arc::clone(transports));
        self.lock().names.insert(name.to_owned(), value);
    }

    fn of(&self, transport: u8, peer: Peer) -> Option<String> {
        let all = self.lock();
        let mut chosen = all.chosen.iter();
        let found = chosen.find(|((on, _), owner)| (*on, **owner) == (transport, peer));
        found.map(|((_, address), _)| address.clone())
    }

    fn at(&self, transport: u8, address: &str) -> Option<Peer> {
        let all = self.lock();
        let named = all.names.get(address);
        let named = named.and_then(|(peer, has)| has.contains(&transport).then_some(peer));
        let chosen = all.chosen.get(&(transport, address.to_owned()));
        chosen.or(named).copied()
    }

    fn lock(&self) -> MutexGuard<'_, Addresses> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The address resolver of one peer.
struct Resolver {
    /// The name and the world's number of each of its transports.
    transports: Vec<(String, u8)>,
    listeners: Listeners,
}

impl Places for Resolver {
    fn find(&self, hint: &Hint) -> Option<Path> {
        let mut transports = (0..).zip(&self.transports);
        let (transport, (_, link)) = transports.find(|(_, (name, _))| *name == hint.carrier)?;
        let peer = self
            .listeners
            .at(*link, &hint.address)
            .unwrap_or(NO_LISTENER);
        Some(Path {
            carrier: transport,
            peer,
        })
    }
}
