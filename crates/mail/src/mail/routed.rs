//! Routes as paths of the delivery layer.
//!
//! A route is a [`Path`] whose transport number is reserved, and whose handle is an index into the
//! table here. No driver sees either: [`Config::carriers`](crate::Config::carriers) and the address
//! table hold only real transports and addresses.

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use peerglass_core::describe::Step;
use peerglass_core::{Cx, Peer, Time};

use super::Mail;
use super::pacer::{Scope, TrafficClass};
use crate::envelope::{Envelope, Id, Item, Kind};
use crate::flight::{Content, Flight};
use crate::frame::Frame;
use crate::headers::Priority;
use crate::keys::PublicKey;
use crate::labels::{Filter, Label};
use crate::ledger::FORWARDED;
use crate::paths::{Constraints, Path, ROUTE, is_route};

/// Handles of routes have this bit, and those of addresses never do.
const VIRTUAL: u32 = 1 << 31;
/// The maximum number of return routes, because gateways can fabricate them.
const MAX_RETURNS: usize = 1_024;
/// The lifetime of an unused return route: as long as a request may wait for its answer.
const RETURN_ROUTE_TTL: Duration = Duration::from_secs(600);
/// The maximum number of queued, never retransmitted envelopes whose metadata is remembered.
const MAX_SENT_ONCE: usize = 1_024;

/// The information that gateways get about a frame: its label (its declared topic), if the route
/// has an allow list, and its scheduling class.
type FrameMetadata = (Option<Label>, TrafficClass);

/// Adds the peer of a path to a record, unless the path is a route and so has none.
pub(super) fn with_peer(step: Step, path: Path) -> Step {
    if is_route(path.carrier) {
        step
    } else {
        step.with("peer", path.peer)
    }
}

/// The properties of a route or of one link.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Advert {
    pub(crate) rtt: Duration,
    /// Bytes a second on the slowest link. `None`: no link has a known limit.
    pub(crate) rate: Option<u64>,
    pub(crate) is_slow: bool,
    /// `None`: no allow list applies.
    pub(crate) filter: Option<Arc<Filter>>,
}

impl Advert {
    /// Returns the properties of this link followed by `rest`.
    pub(crate) fn then(&self, rest: &Self) -> Self {
        Self {
            rtt: self.rtt + rest.rtt,
            rate: self.rate.into_iter().chain(rest.rate).min(),
            is_slow: self.is_slow || rest.is_slow,
            filter: rest.filter.clone(),
        }
    }
}

/// A route that the delivery layer may hold as a path.
#[derive(Clone, Debug)]
pub(crate) struct RouteEntry {
    /// The gateways, and then the destination.
    pub(crate) hops: Vec<PublicKey>,
    /// `None`: a *return route*, the reverse of one that a frame came by. Its policy is unknown, so
    /// it carries only replies.
    pub(crate) advert: Option<Advert>,
    /// Whether its frames need labels.
    is_labelled: bool,
    used: Time,
}

impl RouteEntry {
    fn destination(&self) -> PublicKey {
        self.hops[self.hops.len() - 1]
    }

    /// Returns whether the route is advertised without an allow list.
    fn is_open(&self) -> bool {
        self.advert.as_ref().is_some_and(|it| it.filter.is_none())
    }

    fn carries(&self, label: Option<&Label>) -> bool {
        let filter = self.advert.as_ref().and_then(|it| it.filter.as_ref());
        match label {
            Some(Label::Protocol) => true,
            Some(Label::Topic(topic)) if filter.is_some_and(|it| it.allows(topic)) => true,
            _ => self.is_open(),
        }
    }
}

/// The delivery layer's table of routes.
#[derive(Clone, Debug, Default)]
pub(crate) struct RouteTable {
    known: BTreeMap<Peer, RouteEntry>,
    /// The virtual peer that stands for each route, by the route's hops.
    handles: BTreeMap<Vec<PublicKey>, Peer>,
    next: u32,
    /// The metadata of the envelopes that are never retransmitted, by envelope number.
    sent_once: VecDeque<(u64, FrameMetadata)>,
    /// The label of the frame that is being received.
    incoming: Option<Label>,
}

impl RouteTable {
    /// Returns whether a handle stands for a route rather than an address.
    pub(crate) const fn is_route_handle(peer: Peer) -> bool {
        peer.0 & VIRTUAL != 0
    }

    /// Returns whether an envelope matches what was declared to the gateways: it is from the peer
    /// at the other end of the route, and its items are covered by the label of its last frame.
    pub(super) fn admits(&self, path: Path, from: PublicKey, envelope: &Envelope) -> bool {
        let is_covered = |label: &Label| envelope.items.iter().all(|item| label.covers(item));
        !is_route(path.carrier)
            || self.get(path).is_some_and(|it| it.destination() == from)
                && self.incoming.as_ref().is_none_or(is_covered)
    }

    /// Returns the label of an envelope, if `path` needs one.
    pub(super) fn label(&self, path: Path, items: &[Item]) -> Option<Label> {
        self.get(path).filter(|known| known.is_labelled)?;
        Label::of(items.first()?)
    }

    /// Records the metadata of an envelope that is sent once.
    pub(super) fn record_metadata(
        &mut self,
        path: Path,
        envelope_id: u64,
        metadata: FrameMetadata,
    ) {
        if is_route(path.carrier) {
            if self.sent_once.len() == MAX_SENT_ONCE {
                self.sent_once.pop_front();
            }
            self.sent_once.push_back((envelope_id, metadata));
        }
    }

    /// Clears the metadata of the envelopes that were sent once. No frame may be waiting.
    pub(super) fn clear_metadata(&mut self) {
        self.sent_once.clear();
    }

    pub(crate) const fn known(&self) -> &BTreeMap<Peer, RouteEntry> {
        &self.known
    }

    fn get(&self, path: Path) -> Option<&RouteEntry> {
        self.known.get(&path.peer)
    }

    fn entry(&mut self, hops: &[PublicKey], now: Time) -> (Path, &mut RouteEntry) {
        let peer = self.handles.get(hops).copied().unwrap_or_else(|| {
            // The counter wraps after 2^31 routes, when an early one may still exist.
            while self.known.contains_key(&Peer(VIRTUAL | self.next)) {
                self.next = self.next.wrapping_add(1);
            }
            let peer = Peer(VIRTUAL | self.next);
            self.next = self.next.wrapping_add(1);
            self.handles.insert(hops.to_vec(), peer);
            peer
        });
        let known = self.known.entry(peer).or_insert_with(|| RouteEntry {
            hops: hops.to_vec(),
            advert: None,
            is_labelled: false,
            used: now,
        });
        known.used = now;
        (path(peer), known)
    }
}

const fn path(peer: Peer) -> Path {
    let transport = ROUTE;
    Path {
        carrier: transport,
        peer,
    }
}

impl Mail {
    /// Returns a bitmask of the paths to `peer`, in their order, that must not carry `item`.
    pub(super) fn excluded_paths(&self, peer: PublicKey, item: &Item) -> u64 {
        self.excluded_for_label(peer, || Label::of(item))
    }

    /// Like `excluded_paths`, for an envelope in flight.
    pub(super) fn excluded_for_flight(&self, peer: PublicKey, id: Id) -> u64 {
        let flight = || self.contacts.get(peer)?.flights.get(&id);
        self.excluded_for_label(peer, || self.label_of(id, flight()?))
    }

    /// Returns the best path to a contact that is not a route.
    pub(crate) fn direct_path(&mut self, peer: PublicKey, cx: &mut Cx<'_, Self>) -> Option<Path> {
        let paths = self.contacts.get(peer)?.paths.iter().enumerate();
        let routes = paths.filter(|(_, known)| is_route(known.path.carrier));
        let constraints = Constraints {
            excluded: routes.map(|(at, _)| 1 << at).sum(),
            ..Constraints::default()
        };
        self.path_to(peer, constraints, cx)
    }

    /// Updates the state of routes after an acknowledgement on `path`.
    pub(super) fn score_routes(&mut self, peer: PublicKey, flight: &Flight, path: Path, now: Time) {
        // Only the destination can acknowledge, so this proves that the gateway has forwarded.
        if let Some(route) = self.routed.get(path)
            && flight.paths.contains(&path)
        {
            self.reward(route.hops[0], FORWARDED, flight.len() as u64, now);
        }
        // Count a failure for the first path. Otherwise, successful hedging on a second path would
        // hide that the first drops every frame.
        if let [first, others @ ..] = &flight.paths[..]
            && others.contains(&path)
            && (is_route(first.carrier) || is_route(path.carrier))
            && let Some(contact) = self.contacts.get_mut(peer)
        {
            contact.paths.failed(*first, now);
        }
    }

    fn excluded_for_label(&self, peer: PublicKey, label: impl Fn() -> Option<Label>) -> u64 {
        let contact = self
            .contacts
            .get(peer)
            .filter(|_| !self.routed.known.is_empty());
        let paths = contact.into_iter().flat_map(|contact| contact.paths.iter());
        let mut excluded = 0;
        for (at, measured) in paths.enumerate() {
            let known = self.routed.get(measured.path);
            if known.is_some_and(|known| !known.is_open() && !known.carries(label().as_ref())) {
                excluded |= 1 << at;
            }
        }
        excluded
    }

    fn label_of(&self, id: Id, flight: &Flight) -> Option<Label> {
        match flight.content {
            Content::Draft(number) => {
                let draft = self.outbox.get(number).filter(|it| it.kind == Kind::Own)?;
                Some(Label::Topic(draft.topic.clone()))
            }
            Content::Call => Label::of(&self.requests.item(id, Time::ZERO)?),
        }
    }

    /// Returns the metadata of a frame on a route.
    pub(crate) fn metadata(&self, route: &RouteEntry, frame: &Frame) -> FrameMetadata {
        let (label, traffic_class) = match *frame {
            Frame::Here { .. } => (None, Priority::Normal.into()),
            Frame::Got { .. } => (None, Priority::Urgent.into()),
            Frame::Part {
                parcel: envelope_id,
                ..
            } => {
                let contact = self.contacts.get(route.destination());
                let mut flights = contact.into_iter().flat_map(|it| &it.flights);
                if let Some((id, flight)) = flights.find(|(_, it)| it.envelope_id == envelope_id) {
                    let label = route.is_labelled.then(|| self.label_of(*id, flight));
                    (label.flatten(), flight.priority.into())
                } else {
                    let sent_once = self.routed.sent_once.iter().rfind(|it| it.0 == envelope_id);
                    sent_once.map(|it| it.1.clone()).unwrap_or_default()
                }
            }
        };
        let label = route.is_labelled.then(|| label.unwrap_or(Label::Protocol));
        (label, traffic_class)
    }

    /// Tries the routes through a gateway again, however long their backoff has become.
    pub(crate) fn retry_routes(&mut self, gateway: PublicKey, cx: &mut Cx<'_, Self>) {
        let routes = self.routed.known.iter();
        let routes = routes.filter(|(_, it)| it.hops[0] == gateway && it.advert.is_some());
        let routes: Vec<_> = routes.map(|(peer, it)| (*peer, it.destination())).collect();
        for (peer, peer_key) in routes {
            if self
                .contacts
                .get(peer_key)
                .is_some_and(|contact| contact.has_pending())
            {
                self.mark_maybe_alive(peer_key, path(peer), cx);
                self.send_pending(peer_key, cx);
            }
        }
    }

    /// Makes an advertised route a path to its destination, or confirms that it still is one.
    pub(crate) fn offer_route(
        &mut self,
        hops: &[PublicKey],
        advert: &Advert,
        cx: &mut Cx<'_, Self>,
    ) {
        let (path, known) = self.routed.entry(hops, cx.now());
        let peer = known.destination();
        let before = known.advert.replace(advert.clone());
        known.is_labelled = advert.filter.is_some();
        let Some(contact) = self.contacts.get_mut(peer) else {
            return;
        };
        let is_path = contact.paths.iter().any(|known| known.path == path);
        // A contact without queued messages is not marked as silent when it loses its paths, so
        // report here that it is reachable again. A silent contact stays silent if the gateway only
        // repeats an unchanged advertisement.
        if !contact.is_silent() && !contact.is_online(cx.now(), cx.config().announce) {
            self.upcalls.reachable(peer);
        }
        // The gateway's advertisement replaces the destination's own announcements.
        contact.paths.seen(path, cx.now());
        if !is_path || before.as_ref() != Some(advert) {
            contact.paths.answered(path, Some(advert.rtt));
            // A third is left for the route headers and per-hop encryption.
            let rate = advert.rate.map(|rate| rate / 3 * 2);
            self.pacer.set_rate(Scope::Path(path), rate);
            self.mark_maybe_alive(peer, path, cx);
            self.send_pending(peer, cx);
        }
    }

    /// Receives a frame that has come by the reverse of `hops`, which becomes the path for replies.
    pub(crate) fn receive_routed(
        &mut self,
        hops: &[PublicKey],
        label: Option<Label>,
        frame: Frame,
        cx: &mut Cx<'_, Self>,
    ) {
        if !self.routed.handles.contains_key(hops) {
            let known = self.routed.known.iter();
            let returns = known.filter(|(_, known)| known.advert.is_none());
            if returns.clone().count() >= MAX_RETURNS
                && let Some((oldest, _)) = returns.min_by_key(|(_, known)| known.used)
            {
                self.withdraw(*oldest, cx);
                self.note_overflow("route", cx);
            }
        }
        let (path, known) = self.routed.entry(hops, cx.now());
        if known.advert.is_none() {
            known.is_labelled = label.is_some();
        }
        self.routed.incoming = label;
        self.receive(path, frame, cx);
        self.routed.incoming = None;
    }

    /// Removes the routes that `keep` rejects, and return routes that have expired.
    pub(crate) fn retain_routes(
        &mut self,
        keep: impl Fn(&RouteEntry) -> bool,
        cx: &mut Cx<'_, Self>,
    ) {
        let now = cx.now();
        let is_expired =
            |known: &RouteEntry| known.advert.is_none() && known.used + RETURN_ROUTE_TTL < now;
        let known = self.routed.known.iter();
        let gone = known.filter(|(_, known)| !keep(known) || is_expired(known));
        for peer in gone.map(|(peer, _)| *peer).collect::<Vec<_>>() {
            self.withdraw(peer, cx);
        }
    }

    fn withdraw(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        let Some(known) = self.routed.known.remove(&peer) else {
            return;
        };
        self.routed.handles.remove(&known.hops);
        self.pacer.set_rate(Scope::Path(path(peer)), None);
        self.on_paths_lost(|path| path.peer == peer, cx);
        if let Some(contact) = self.contacts.get_mut(known.destination()) {
            contact.paths.forget(path(peer));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::credits::tests::machine::Machine;
    use crate::mail::contacts::Liveness;

    #[test]
    fn a_repeated_advert_does_not_make_a_silent_contact_reachable() {
        let (mut host, other) = Machine::pair();
        let hops = [host.add(&Machine::new(3)), other.key()];
        let reachable = [1, 1, 2].map(|seconds| {
            let advert = Advert {
                rtt: Duration::from_secs(seconds),
                ..Advert::default()
            };
            host.call(|endpoint, cx| {
                endpoint.with_mail(cx, |mail, cx| {
                    let delay = Duration::ZERO;
                    let next = Time::MAX;
                    mail.contacts.get_mut(other.key()).unwrap().liveness =
                        Liveness::Silent { delay, next };
                    mail.offer_route(&hops, &advert, cx);
                    mail.upcalls.take().2.len()
                })
            })
        });
        assert_eq!(reachable, [1, 0, 1].map(Some));
    }
}
