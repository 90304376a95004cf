//! [`Dialer`]: owns the swarm, and turns the need for a stream into dials and connections.
//!
//! It executes what `connections`, `dials`, `relays` and `guard` decide, and knows no protocol. A
//! parameter `behind_nat` says whether this node is behind a NAT.
//!
//! A relayed connection is held unused for a moment while both sides try hole punching
//! ([`RELAY_HOLD`]). With most NATs that succeeds within a second, and the relay never carries a
//! block. Once a direct connection exists, the relayed one is closed.

mod relayed;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use libp2p::core::ConnectedPoint;
use libp2p::swarm::dial_opts::DialOpts;
use libp2p::swarm::{ConnectionId, DialError};
use libp2p::{Multiaddr, PeerId, Swarm, ping};
use peerglass_core::internal::backoff;
use peerglass_core::internal::stored_text::LinkUpText;
use peerglass_core::{Peer, Time};
use peerglass_trace::{Cause, What};
use tokio::sync::oneshot;

use super::attempts::{Attempts, Role};
use super::connections::{Attempt, Connection, Connections, FailureAction, OpenAction};
use super::dials::Dials;
use super::env::Env;
use super::guard::{Guard, Verdict, not_invited};
use super::joins::Joins;
use super::relay_problems::RelayProblems;
use super::relays::{Policy, Relays};
use super::traversal::Traversal;
use crate::book::{Book, Source};
use crate::nat::{Nat, RelayUse};
use crate::options::Options;
use crate::status::{JoinReport, PeerInfo};
use crate::streams::inputs::DelayedAction;
use crate::streams::opening::StreamRequest;
use crate::swarm::failure::{DialFailure, dial_error, innermost};
use crate::swarm::{Driven, OpenError, RouterEvent, Substream, Token};
use crate::way::{Way, is_relayed, relay_of};

/// Time for which a relayed connection stays unused while a direct one is attempted.
const RELAY_HOLD: Duration = Duration::from_secs(3);
/// Delay before a redundant relayed connection closes, so that the peer sees the direct one too.
const RELAY_GRACE: Duration = Duration::from_secs(1);
/// Duration of the ban on a peer without an invitation.
const UNINVITED_BAN: Duration = Duration::from_secs(60);
/// Peers found on the local network are dialled until this many are connected.
const ENOUGH_NEIGHBOURS: usize = 32;

pub(super) struct Dialer {
    swarm: Swarm<Driven>,
    connections: Connections,
    dials: Dials,
    traversal: Traversal,
    /// Streams being opened.
    opening: BTreeMap<Token, Attempt>,
    guard: Guard,
    relays: Relays,
    problems: RelayProblems,
    attempts: Attempts,
    joins: Joins,
}

impl Dialer {
    pub(super) fn new(
        swarm: Swarm<Driven>,
        options: &Options,
        policy: Policy,
        nat: Arc<Nat>,
    ) -> Self {
        let problems = RelayProblems::new(Arc::clone(&nat));
        Self {
            swarm,
            connections: Connections::default(),
            dials: Dials::default(),
            traversal: Traversal::new(nat),
            opening: BTreeMap::new(),
            guard: Guard::new(options.invitation.clone()),
            relays: Relays::new(policy, problems.clone()),
            problems,
            attempts: Attempts::default(),
            joins: Joins::default(),
        }
    }

    pub(super) fn swarm(&mut self) -> &mut Swarm<Driven> {
        &mut self.swarm
    }

    pub(super) fn relays(&mut self) -> &mut Relays {
        &mut self.relays
    }

    pub(super) fn traversal(&mut self) -> &mut Traversal {
        &mut self.traversal
    }

    pub(super) fn joins(&mut self) -> &mut Joins {
        &mut self.joins
    }

    pub(super) fn connections(&self) -> &Connections {
        &self.connections
    }

    pub(super) fn attempts(&self) -> &Attempts {
        &self.attempts
    }

    /// Returns whether a stream to `peer` is being negotiated.
    pub(super) fn is_opening(&self, peer: Peer) -> bool {
        self.opening.values().any(|attempt| attempt.peer == peer)
    }

    /// Begins a join. Returns its contacts, or `None` if a dial must first learn their peer IDs.
    pub(super) fn join(
        &mut self,
        env: &mut Env,
        addresses: Vec<Multiaddr>,
        reply: oneshot::Sender<JoinReport>,
    ) -> Option<Vec<Peer>> {
        let mut contacts = Vec::new();
        let mut unknown = Vec::new();
        for address in &addresses {
            match PeerInfo::at(address) {
                Some(info) => contacts.extend(self.track(env, &info, Role::Bootstrap)),
                None => unknown.push(address.clone()),
            }
        }
        contacts.retain(|peer| *peer != env.book.me());
        contacts.sort_unstable();
        contacts.dedup();
        for peer in &contacts {
            self.relays.add_candidate(&env.book, *peer, false);
        }
        let begun = !contacts.is_empty() || unknown.is_empty();
        self.joins.add(addresses, reply, begun);
        for address in unknown {
            let options = DialOpts::unknown_peer_id().address(address).build();
            if let Err(error) = self.swarm.dial(options) {
                self.joins.failed(None, &dial_error(&error));
            }
        }
        begun.then_some(contacts)
    }

    pub(super) fn track_sources(&mut self, env: &mut Env, sources: &[PeerInfo]) -> Vec<Peer> {
        let track = |source| self.track(env, source, Role::Source);
        sources.iter().filter_map(track).collect()
    }

    /// Returns the handle of a peer that the user specified, and tracks the outcome of dialling it.
    fn track(&mut self, env: &mut Env, info: &PeerInfo, role: Role) -> Option<Peer> {
        let peer = self.add_peer(env, info)?;
        let connected = self.connections.is_connected(peer);
        self.attempts.begin(peer, role, connected);
        Some(peer)
    }

    /// Handles the discovery of `peer` on the local network.
    pub(super) fn discovered(&mut self, env: &mut Env, peer: Peer) {
        if self.connections.connected_peers().count() < ENOUGH_NEIGHBOURS {
            self.connections.neighbour(peer);
            self.want(env, peer);
        }
    }

    /// Opens a stream to `peer`, dialling it if necessary.
    pub(super) fn open(&mut self, env: &mut Env, peer: Peer, opening: StreamRequest) {
        let now = env.log.now();
        if self.connections.is_banned(peer, now) {
            // The peer is banned for a protocol violation.
            let why = "it broke the rules and is shut out".to_owned();
            return opening.answer(Err(OpenError::Unreachable(why)));
        }
        if self.guard.is_relay_only(peer) {
            return opening.answer(Err(not_invited()));
        }
        match self.connections.open(peer, opening) {
            OpenAction::Open(attempt) => self.attempt([attempt]),
            OpenAction::Dial => self.dial(env, peer),
            OpenAction::Wait => {}
        }
    }

    /// Starts to negotiate a stream for each of `attempts`.
    fn attempt(&mut self, attempts: impl IntoIterator<Item = Attempt>) {
        let streams = &mut self.swarm.behaviour_mut().streams;
        for attempt in attempts {
            let token = streams.open(attempt.connection, attempt.opening.protocol.clone());
            self.opening.insert(token, attempt);
        }
    }

    /// Handles the result of opening a stream. Retries if the connection caused the failure.
    pub(super) fn opened(
        &mut self,
        env: &mut Env,
        token: Token,
        result: Result<Substream, OpenError>,
    ) {
        let Some(attempt) = self.opening.remove(&token) else {
            return;
        };
        let peer = attempt.peer;
        let opening = attempt.opening;
        match result {
            Err(error) if opening.may_retry(&error) => {
                self.connections.set_suspect(peer, attempt.connection, true);
                self.open(env, peer, opening);
            }
            result => opening.answer(result),
        }
    }

    pub(super) fn on_ping(&mut self, book: &Book, event: &ping::Event) {
        if let Some(peer) = book.find(&event.peer) {
            let is_suspect = event.result.is_err();
            self.connections
                .set_suspect(peer, event.connection, is_suspect);
        }
    }

    /// Returns an inbound stream if it may be read now. In a closed group, streams are queued until
    /// the peer's invitation has been checked.
    pub(super) fn accept(&mut self, peer: Peer, stream: Substream) -> Option<Substream> {
        if self.connections.is_connected(peer) {
            if self.guard.admits(peer) {
                return Some(stream);
            }
            self.guard.queue_stream(peer, stream);
        }
        None
    }

    /// Handles an established connection. Returns its peer, unless the connection is refused.
    pub(super) fn connected(
        &mut self,
        env: &mut Env,
        id: PeerId,
        connection: ConnectionId,
        endpoint: &ConnectedPoint,
        behind_nat: bool,
    ) -> Option<Peer> {
        let now = env.log.now();
        let Some(peer) = env.book.peer(id) else {
            self.swarm.close_connection(connection);
            return None;
        };
        if self.connections.is_banned(peer, now) {
            self.swarm.close_connection(connection);
            if self.dials.connected(connection) {
                // "Shut out" means banned.
                self.cannot_dial(env, peer, "it is shut out");
            }
            return None;
        }
        let address = endpoint.get_remote_address().clone();
        // Both sides dial during hole punching, so it may yield two connections, one inbound.
        let is_own_dial = self.dials.connected(connection);
        let others = self.connections.of(peer).iter();
        let is_indirect = others.clone().any(|link| link.way != Way::Direct);
        let is_punched = (is_indirect || self.traversal.is_punching(id)) && !is_own_dial;
        let way = match endpoint.is_relayed() {
            true => Way::Relayed,
            false if is_punched && behind_nat => Way::Punched,
            false => Way::Direct,
        };
        let are_all_held = others.clone().all(|link| link.held);
        let held = !self.guard.admits(peer) || (way == Way::Relayed && are_all_held);
        if is_punched {
            // A punched address is not recorded: it works only while the peer punches too.
        } else if endpoint.is_dialer() {
            env.book.learn(peer, &address, Source::Connection);
            env.book.tried(peer, &address, true);
        } else {
            // The source address is not a listen address, but gives the peer's IP prefix group.
            env.book.seen_from(peer, &address);
        }
        let direction = if endpoint.is_dialer() {
            "dialled"
        } else {
            "accepted"
        };
        env.log.note_at(now, Cause::NONE, |_| What::LinkUp {
            peer,
            detail: LinkUpText::print(direction, &address, id).into(),
        });
        let link = Connection {
            id: connection,
            address,
            dialled: endpoint.is_dialer(),
            since: now,
            way,
            held,
            is_suspect: false,
            identified: false,
        };
        let attempts = self.connections.connected(peer, link);
        self.attempt(attempts);
        self.schedule_path_change(env, peer, way);
        self.protect_relays(&env.book);
        self.dial_next(env);
        self.attempts.succeeded(peer);
        Some(peer)
    }

    /// Schedules the release or closing of relayed connections after a new connection of type
    /// `way`.
    fn schedule_path_change(&mut self, env: &mut Env, peer: Peer, way: Way) {
        if self.hold_time(peer).is_zero() {
            self.problems.bypassed(&mut env.book, peer);
        }
        if !self.connections.redundant(peer).is_empty() {
            env.schedule(RELAY_GRACE, DelayedAction::CloseRelayed(peer));
        } else if way == Way::Relayed {
            env.schedule(RELAY_HOLD, DelayedAction::Release(peer));
        }
    }

    /// Returns the time for which to hold connections to `peer`: zero if one is direct.
    fn hold_time(&self, peer: Peer) -> Duration {
        let mut links = self.connections.of(peer).iter();
        match links.any(|link| link.way != Way::Relayed) {
            true => Duration::ZERO,
            false => RELAY_HOLD,
        }
    }

    /// Makes held connections to `peer` usable, if the guard has admitted it.
    fn release(&mut self, peer: Peer) {
        if self.guard.admits(peer) {
            let attempts = self.connections.release(peer);
            self.attempt(attempts);
        }
    }

    /// Checks the invitation in `agent`, the agent string from identify. If `peer` may stay,
    /// returns its queued inbound streams.
    pub(super) fn check_invitation(
        &mut self,
        env: &mut Env,
        peer: Peer,
        agent: &str,
    ) -> Option<Vec<Substream>> {
        let id = env.book.id_of(peer)?;
        let stays = match self.guard.check(peer, id, agent) {
            Verdict::AlreadyAdmitted => return Some(Vec::new()),
            Verdict::Admitted(streams) => {
                // A relayed connection stays held while hole punching is tried.
                env.schedule(self.hold_time(peer), DelayedAction::Release(peer));
                return Some(streams);
            }
            Verdict::RelayOnly => true,
            Verdict::Refused => false,
        };
        for opening in self.connections.take_waiting(peer) {
            opening.answer(Err(not_invited()));
        }
        if !stays {
            self.ban(peer, id, env.log.now() + UNINVITED_BAN);
        }
        stays.then(Vec::new)
    }

    /// Disconnects `peer`, and bans it until `until`.
    pub(super) fn ban(&mut self, peer: Peer, id: PeerId, until: Time) {
        self.connections.ban(peer, until);
        // The peer may have disconnected already.
        let _ = self.swarm.disconnect_peer_id(id);
    }

    /// Handles a closed connection. Returns whether it was the last to `peer`.
    pub(super) fn closed(&mut self, env: &mut Env, peer: Peer, connection: ConnectionId) -> bool {
        let last = self.connections.closed(peer, connection);
        if last {
            self.on_unavailable(env, peer, &DialFailure::new("it hung up"));
            self.guard.forget(peer);
        }
        last
    }

    /// Handles NAT traversal events: the relay client's, and the result of hole punching.
    pub(super) fn on_nat_event(&mut self, book: &Book, event: RouterEvent) {
        while let Some(event) = self.swarm.behaviour_mut().relay_events.pop_front() {
            if !self.relays.is_routine(&event) {
                self.problems.on_relay_client(book, &event);
            }
        }
        let RouterEvent::Punched { peer, result } = event else {
            return;
        };
        let Some(peer) = book.find(&peer) else {
            return;
        };
        match result {
            Ok(connection) => self.connections.punched(peer, connection),
            Err(_) => self.release(peer),
        }
    }

    /// Runs an action that was scheduled with `Env::schedule`.
    pub(super) fn on_delayed_action(
        &mut self,
        env: &mut Env,
        action: DelayedAction,
        behind_nat: bool,
    ) {
        match action {
            DelayedAction::Dial(peer) => match self.connections.resume(peer) {
                true => self.dial(env, peer),
                false => self.dial_next(env),
            },
            DelayedAction::Release(peer) => self.release(peer),
            DelayedAction::CloseRelayed(peer) => {
                for connection in self.connections.redundant(peer) {
                    self.swarm.close_connection(connection);
                }
            }
            DelayedAction::CheckOffer(peer) => self.relays.check_offer(&env.book, peer),
            DelayedAction::Reserve(peer) if self.relays.retry(peer) => {
                match self.relays.is_identified(peer) {
                    true => self.reserve(&env.book, behind_nat),
                    false => self.want(env, peer),
                }
            }
            DelayedAction::CheckAddress => {
                self.traversal
                    .check_address(env, &mut self.swarm, &self.connections)
            }
            DelayedAction::Reserve(_) | DelayedAction::Trim => {}
        }
    }

    /// Requests a connection to `peer` without opening a stream.
    pub(super) fn want(&mut self, env: &mut Env, peer: Peer) {
        if matches!(self.connections.want(peer), OpenAction::Dial) {
            self.dial(env, peer);
        }
    }

    fn dial_next(&mut self, env: &mut Env) {
        while let Some(peer) = self.connections.next_dial() {
            self.dial(env, peer);
        }
    }

    /// Dials `peer` on all paths, direct and relayed.
    fn dial(&mut self, env: &mut Env, peer: Peer) {
        if env.book.id_of(peer).is_none() {
            return self.cannot_dial(env, peer, "nothing is known of it");
        }
        let relays = env.book.relays_of(peer);
        relays.iter().for_each(|relay| self.guard.add_relay(*relay));
        let mut direct = env.book.addresses_of(peer);
        direct.retain(|address| !is_relayed(address));
        if direct.is_empty() && relays.is_empty() {
            return self.cannot_dial(env, peer, "no address of it is known");
        }
        self.dials.begin(peer, &relays);
        if !direct.is_empty() {
            self.dials.dial(&mut self.swarm, &env.book, peer, direct);
        }
        for relay in relays {
            match self.relays.is_identified(relay) {
                true => self.relay_ready(env, relay),
                false => self.want(env, relay),
            }
        }
        self.finish_dial(env, peer);
    }

    /// Dials the peers that wait for `relay`, now that it has reported our observed address.
    fn relay_ready(&mut self, env: &mut Env, relay: Peer) {
        let Some(id) = env.book.id_of(relay) else {
            return;
        };
        for peer in self.dials.take_waiting(relay) {
            let mut through = env.book.addresses_of(peer);
            through.retain(|address| relay_of(address).is_some_and(|(by, _)| by == id));
            self.dials.dial(&mut self.swarm, &env.book, peer, through);
            self.finish_dial(env, peer);
        }
    }

    /// Handles a disconnected or unreachable peer. Dials that wait for it as a relay lose that
    /// path.
    fn on_unavailable(&mut self, env: &mut Env, relay: Peer, failure: &DialFailure) {
        self.relays
            .on_unavailable(env, relay, failure.relay_fault());
        for peer in self.dials.take_waiting(relay) {
            let fault = failure.relay_fault();
            self.problems
                .failed(&env.book, relay, RelayUse::Circuit, fault);
            self.dials.relay_failed(peer, &failure.why);
            self.finish_dial(env, peer);
        }
    }

    pub(super) fn dial_failed(
        &mut self,
        env: &mut Env,
        dial: ConnectionId,
        id: Option<PeerId>,
        error: &DialError,
    ) {
        let failure = DialFailure::of(error);
        let Some(peer) = id.and_then(|id| env.book.find(&id)) else {
            return self.joins.failed(None, &failure.why);
        };
        // Ignore dials that other behaviours started, for hole punching or to test a peer's
        // address.
        if !self.dials.failed(dial, failure) {
            return;
        }
        if let DialError::Transport(failures) = error {
            for (address, error) in failures {
                self.problems
                    .circuit_failed(&env.book, address, &innermost(error));
                env.book.tried(peer, address, false);
            }
        }
        self.finish_dial(env, peer);
    }

    /// Retries or fails the dial of `peer` once all paths have failed.
    fn finish_dial(&mut self, env: &mut Env, peer: Peer) {
        let Some(failure) = &self.dials.take_failure(peer) else {
            return;
        };
        match self.connections.failed(peer, failure.is_handshake_failure) {
            FailureAction::Retry => {
                // Record the cause now: the caller may time out before the retries end, and reports
                // it.
                self.attempts.failed(peer, &failure.why);
                Self::dial_later(env, peer, 0);
            }
            FailureAction::Open(attempts) => {
                self.attempt(attempts);
                self.dial_next(env);
            }
            FailureAction::GiveUp(waiting) => self.give_up(env, peer, waiting, failure),
        }
    }

    fn cannot_dial(&mut self, env: &mut Env, peer: Peer, why: &str) {
        match self.connections.failed(peer, false) {
            FailureAction::Open(attempts) => self.attempt(attempts),
            FailureAction::GiveUp(waiting) => {
                self.give_up(env, peer, waiting, &DialFailure::new(why))
            }
            // A retry is returned only for a handshake failure, which this is not.
            FailureAction::Retry => {}
        }
    }

    /// Fails all pending requests for the unreachable `peer`.
    fn give_up(
        &mut self,
        env: &mut Env,
        peer: Peer,
        waiting: Vec<StreamRequest>,
        failure: &DialFailure,
    ) {
        let why = &failure.why;
        self.attempts.failed(peer, why);
        self.on_unavailable(env, peer, failure);
        if let Some(id) = env.book.id_of(peer) {
            self.joins.failed(Some(id), why);
        }
        for opening in waiting {
            opening.answer(Err(OpenError::Unreachable(why.to_owned())));
        }
        if let Some(failures) = self.connections.neighbour_failed(peer) {
            Self::dial_later(env, peer, failures);
        }
        self.dial_next(env);
    }

    /// Dials `peer` again after an exponential backoff. Jitter separates two peers that dial each
    /// other.
    fn dial_later(env: &mut Env, peer: Peer, failures: u32) {
        let base_ms = 100 + env.rng(peer, u64::from(failures)).below(400);
        let delay = backoff::delay(Duration::from_millis(base_ms), failures, Duration::MAX);
        env.schedule(delay, DelayedAction::Dial(peer));
    }

    /// Visits every peer referenced here.
    pub(super) fn visit(&self, visit: &mut dyn FnMut(Peer)) {
        self.connections.visit(visit);
        self.attempts.visit(visit);
        self.relays.visit(visit);
        self.dials.visit(visit);
    }

    /// Drops expired bans and the state of departed peers.
    pub(super) fn prune(&mut self, book: &Book, now: Time) {
        self.connections.prune(now);
        self.relays.prune();
        self.guard.prune(book);
    }

    /// Closes all connections, and waits until they are gone.
    pub(super) async fn close(&mut self) {
        self.swarm.behaviour().shutdown.begin();
        let peers: Vec<_> = self.swarm.connected_peers().copied().collect();
        for peer in peers {
            // The peer may have disconnected meanwhile.
            let _ = self.swarm.disconnect_peer_id(peer);
        }
        while self.swarm.network_info().num_peers() > 0 {
            self.swarm.select_next_some().await;
        }
    }
}
