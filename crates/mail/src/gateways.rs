//! Gateways: live forwarding between peers that share no transport.
//!
//! ```text
//!   alice ──WebSocket── carol ──LAN── dave ──radio── bob        carol and dave are gateways
//!     └──────────── a frame, encrypted for bob ───────┘
//!     └─ control item ──┘ └─ control ──┘ └─ control ──┘         encrypted again for each hop
//! ```
//!
//! A *client* is a contact that has asked to use a gateway. The gateway advertises its clients to
//! each other, and forwards frames between them. Two gateways that are clients of each other also
//! pass on each other's routes.
//!
//! Routing is path-vector, as in BGP (RFC 4271, section 3): an advertisement lists every hop, so a
//! peer recognises loops, and a gateway can apply a policy. Frames are source-routed, so the sender
//! decides which gateways it relies on, and replies retrace the route. To [`Mail`](crate::Mail), a
//! route is one more path: retransmission, deduplication and acknowledgements stay end to end, and
//! a gateway stores nothing.
//!
//! An *uplink* is a client's session with a gateway. The client sends timestamped keepalives
//! (*hellos*), and the gateway sends *pages*: numbered batches of changes to the client's table. An
//! `Advert` holds the RTT, rate and allow list of a link or route. A *federation* is the policy of
//! a gateway between two networks, the *inside* and the *outside*.
//!
//! | module | contents |
//! |---|---|
//! | `uplinks` | the client's side: keepalives, and the routes that it has learned |
//! | `clients`, `adverts`, `feed` | the gateway's side: its clients, and what it tells them |
//! | `frames` | sending, forwarding and receiving frames |
//! | `neighbours` | the choice of gateways in a group |
//! | `policy` | allow lists between two networks |
//! | `wire` | the control items |

mod adverts;
mod clients;
mod feed;
mod frames;
mod neighbours;
mod policy;
#[cfg(test)]
mod tests;
mod uplinks;
mod wire;

use core::time::Duration;
use std::collections::BTreeMap;

use bytes::Bytes;
use peerglass_core::{Cx, Describe, Fields, Operation, Peer, Time};

use self::clients::Gateway;
use self::neighbours::Neighbours;
pub use self::policy::{Allow, Federation, FederationError};
use self::uplinks::Uplink;
use self::wire::Packet;
pub use self::wire::{MAX_HOPS, reencode};
use crate::interface::Tag;
use crate::keys::PublicKey;
use crate::layer;
use crate::mail::control::Control;
use crate::paths::is_route;
use crate::sample::Sample;

/// A request from the application.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Request {
    /// Makes this peer a gateway, or replaces its policy. The reply is [`Reply::Started`].
    Start(Option<Box<Federation>>),
    /// Ends forwarding.
    Stop,
    /// Makes this peer a client of a contact.
    Use(PublicKey),
    /// Ends the use of a gateway.
    Leave(PublicKey),
    /// Asks for [`Reply::Routes`].
    Routes,
}

/// The reply to a [`Request`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Reply {
    /// Whether the gateway has taken the policy. If not, nothing has changed.
    Started(Result<(), FederationError>),
    /// All routes that gateways advertise, by destination and then by cost.
    Routes(Vec<Route>),
}

/// A route to a peer, as a gateway advertises it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Route {
    /// The destination. It need not be a contact.
    pub to: PublicKey,
    /// The gateways, the nearest first.
    pub via: Vec<PublicKey>,
    /// The sum of the round-trip times that were measured on each link.
    pub rtt: Duration,
    /// Whether a link of the route is on a slow transport.
    pub is_slow: bool,
    /// Whether an allow list applies.
    pub is_filtered: bool,
}

/// The timers of gateways and their clients.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Timer {
    /// A keepalive to this gateway is due, unless a timer with another number has been set since.
    Hello(PublicKey, u64),
    /// Frames to this gateway may have gone unanswered.
    Check(PublicKey),
    /// The wait that this gateway has asked for is over.
    Retry(PublicKey),
    /// Changes have been collected for the clients.
    Advertise,
    /// Silent clients are removed, and advertisements that were held back are sent.
    Sweep,
    /// The neighbours in a group may have changed, or a list of them is due.
    Neighbours,
}

/// The state of this layer.
#[derive(Clone, Debug, Default)]
pub(crate) struct Gateways {
    /// `None`: this peer is not a gateway.
    gateway: Option<Gateway>,
    /// The gateways that this peer uses.
    uplinks: BTreeMap<PublicKey, Uplink>,
    neighbours: Neighbours,
    /// The number of changed cards when clients were last notified of them.
    cards: u64,
    /// The revision of the contacts when routes were last matched with them.
    contacts: (u64, usize),
    is_advertise_due: bool,
    is_sweep_due: bool,
    forwarded_frames: u64,
    forwarded_bytes: u64,
    /// Frames that were not passed on, by reason.
    dropped: BTreeMap<&'static str, u64>,
}

impl Gateways {
    pub(crate) fn sample(&self, samples: &mut Vec<Sample>) {
        if !self.uplinks.is_empty() {
            let up = self.uplinks.values().filter(|link| link.is_up()).count();
            let help = "Gateways in use that answer";
            samples.push(Sample::gauge("gateways_up", help, up as f64));
            let routes = self.uplinks.values().map(|link| link.adverts.len());
            let help = "Routes that gateways advertise to this peer";
            samples.push(Sample::gauge("routes", help, routes.sum::<usize>() as f64));
        }
        if let Some(gateway) = &self.gateway {
            let help = "Peers that use this gateway";
            let clients = gateway.clients.len();
            samples.push(Sample::gauge("gateway_clients", help, clients as f64));
            let help = "Frames forwarded";
            let frames = self.forwarded_frames as f64;
            samples.push(Sample::counter("gateway_frames", help, frames));
            let help = "Bytes forwarded";
            let bytes = self.forwarded_bytes as f64;
            samples.push(Sample::counter("gateway_bytes", help, bytes));
        }
        for (reason, count) in &self.dropped {
            let help = "Routed frames that were dropped, by reason";
            let sample = Sample::counter("gateway_dropped", help, *count as f64);
            samples.push(sample.with("reason", *reason));
        }
    }

    /// Returns whether this peer is a gateway without an allow list.
    pub(crate) fn forwards_everything(&self) -> bool {
        self.gateway.as_ref().is_some_and(|it| it.policy.is_none())
    }

    /// Visits the addresses of clients.
    pub(crate) fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        let clients = self.gateway.iter().flat_map(|it| it.clients.values());
        clients.for_each(|client| visit(client.path.peer));
    }
}

/// The interface that this layer needs from its host protocol.
pub(crate) trait Host: layer::Host<Gateways> {
    fn timer(timer: Timer) -> Self::Timer;
    fn reply(tag: Tag, reply: Reply) -> Self::Event;
    /// Passes on a signed service record that the gateway `via` has sent.
    fn learn_service(
        layer: &mut Layer<'_, Self>,
        via: PublicKey,
        record: Bytes,
        cx: &mut Cx<'_, Self>,
    );
    /// Returns the service records for clients, each with its provider, name and counter.
    fn forwardable_services(
        layer: &Layer<'_, Self>,
        is_private: bool,
        now: Time,
    ) -> Vec<(PublicKey, String, u64, Bytes)>;
}

type Layer<'a, P> = layer::Layer<'a, Gateways, P>;

impl<P: Host> Layer<'_, P> {
    pub(crate) fn on_request(&mut self, tag: Tag, request: Request, cx: &mut Cx<'_, P>) {
        self.neighbours_changed(cx);
        let reply = match request {
            Request::Start(policy) => Reply::Started(self.start_gateway(policy, cx)),
            Request::Stop => return self.stop_gateway(cx),
            Request::Use(gateway) => return self.use_gateway(gateway, false, cx),
            Request::Leave(gateway) => return self.leave_gateway(gateway, cx),
            Request::Routes => Reply::Routes(self.state.routes()),
        };
        cx.emit(P::reply(tag, reply));
    }

    pub(crate) fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, P>) {
        match timer {
            Timer::Hello(gateway, number) => self.keep_alive(gateway, number, cx),
            Timer::Check(gateway) => self.check_uplink(gateway, cx),
            Timer::Retry(gateway) => self.with_mail(cx, |mail, cx| mail.retry_routes(gateway, cx)),
            Timer::Advertise => {
                self.state.is_advertise_due = false;
                self.advertise(cx);
            }
            Timer::Sweep => {
                self.state.is_sweep_due = false;
                self.sweep_clients(cx);
            }
            Timer::Neighbours => self.maintain_neighbours(cx),
        }
    }

    pub(crate) fn on_control(&mut self, control: Control, cx: &mut Cx<'_, P>) {
        // A tunnel inside a route would escape the hop limit.
        let Some(path) = control.path.filter(|path| !is_route(path.carrier)) else {
            return;
        };
        let from = control.from;
        if let Some(uplink) = self.state.uplinks.get_mut(&from) {
            uplink.check = None;
        }
        match Packet::decode(&control.body) {
            Ok(Packet::Hello(hello)) => self.on_hello(from, path, &hello, cx),
            Ok(Packet::Update(update)) => self.on_update(from, path, update, cx),
            Ok(Packet::Bye { session }) => {
                self.on_client_bye(from, session, cx);
                self.on_gateway_bye(from, session, cx);
            }
            Ok(Packet::RoutedFrame(routed)) => {
                self.on_routed_frame(from, routed, control.body.len(), cx);
            }
            Ok(Packet::Refused {
                session,
                echo,
                wait,
            }) => self.on_refused(from, (session, echo), wait, cx),
            Ok(Packet::Neighbours { version, list }) => {
                self.on_neighbours(from, path, (version, list), cx);
            }
            Ok(Packet::NeighboursAck { version }) => self.on_neighbours_ack(from, version, cx),
            Ok(Packet::Unanswered { from: asker, to }) => self.on_unanswered(from, (asker, to), cx),
            Err(why) => cx.step(OPERATION, |step| {
                let step = step.named("drop").with("who", from.short());
                step.with("why", why.to_string())
            }),
        }
    }

    /// Tells clients and gateways that this peer is closing.
    pub(crate) fn close(&mut self, cx: &mut Cx<'_, P>) {
        self.stop_gateway(cx);
        while let Some(gateway) = self.state.uplinks.keys().next() {
            self.leave_gateway(*gateway, cx);
        }
    }

    /// Follows up on a call into the delivery layer.
    pub(crate) fn after_mail(&mut self, cx: &mut Cx<'_, P>) {
        for peer in self.mail.upcalls.take_unanswered() {
            self.check_neighbour(peer, cx);
        }
        for path in self.mail.upcalls.take_lost_paths() {
            self.remove_clients_at(path, cx);
        }
        let contacts = self.mail.contacts.revision();
        if core::mem::replace(&mut self.state.contacts, contacts) != contacts {
            self.remove_former_contacts(cx);
            self.offer_routes(cx);
            self.neighbours_changed(cx);
        }
        let cards = self.mail.contacts.changed_cards;
        let is_group = self.mail.is_in_group();
        if core::mem::replace(&mut self.state.cards, cards) != cards && is_group {
            self.table_changed(cx);
        }
    }
}

const OPERATION: Operation = Operation {
    protocol: "gateways",
    number: 0,
};

impl Describe for Request {
    fn name(&self) -> &'static str {
        match self {
            Self::Start(_) => "start_gateway",
            Self::Stop => "stop_gateway",
            Self::Use(_) => "use_gateway",
            Self::Leave(_) => "leave_gateway",
            Self::Routes => "routes",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        if let Self::Use(gateway) | Self::Leave(gateway) = self {
            fields.add("who", gateway.short());
        }
    }
}

impl Describe for Reply {
    fn name(&self) -> &'static str {
        match self {
            Self::Started(_) => "gateway_started",
            Self::Routes(_) => "routes",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        if let Self::Started(Err(why)) = self {
            fields.add("why", why.to_string());
        }
    }
}

impl Describe for Timer {
    fn name(&self) -> &'static str {
        match self {
            Self::Hello(..) => "gateway_hello",
            Self::Check(_) => "gateway_check",
            Self::Retry(_) => "gateway_retry",
            Self::Advertise => "gateway_advertise",
            Self::Sweep => "gateway_sweep",
            Self::Neighbours => "gateway_neighbours",
        }
    }
}
