//! [`Endpoint`]: [`Mail`] together with the layers that build on it.
//!
//! ```text
//!   dialling  services  subscriptions  credits  bundles       own commands, replies and timers
//!   ───────────────────── Mail ─────────────────────────      delivery and encryption
//!   gateways                                                  a transport through other peers
//! ```
//!
//! The commands, events and timers of [`Mail`] are released enums that cannot grow, so the layers
//! have theirs here. They talk to the same layers of other peers in control items, which are
//! encrypted like messages and which older peers skip.
//!
//! `credits` limits other peers' use of this peer's resources, and `bundles` carries messages in
//! files. Not shown are `flow` (flow control for the application) and `detached` (encrypting and
//! signing data outside a message).
//!
//! This module is the unstable interface to `peerglass-net`. Applications use that crate.

mod driver;
mod hosting;
mod interface;
mod stack;

use core::time::Duration;

use peerglass_core::{Cx, Peer, Protocol, Saved};

pub use self::interface::{Command, Event, Reply, Request, Timer};
use self::stack::Stack;
use crate::bundles::Bundles;
use crate::config::Config;
use crate::credits::{self, Credits};
use crate::detached;
use crate::dialling::Dialling;
use crate::envelope::Envelope;
use crate::flow::Flow;
use crate::frame::{Frame, Message};
use crate::gateways::Gateways;
pub use crate::group::Group;
pub use crate::headers::{Headers, Priority};
pub use crate::interface::Tag;
use crate::layer::Layer;
pub use crate::layer::collect;
use crate::mail::Mail;
use crate::mail::routed::RouteTable;
use crate::paging::StartupState;
use crate::paths::Path;
pub use crate::sample::Sample;
use crate::services::Services;
use crate::subscriptions::{Subscriptions, Timer as SubscriptionTimer};

/// One peer's messaging stack.
#[derive(Clone, Debug)]
pub struct Endpoint {
    pub(crate) mail: Mail,
    pub(crate) dialling: Dialling,
    pub(crate) services: Services,
    pub(crate) subscriptions: Subscriptions,
    pub(crate) gateways: Gateways,
    pub(crate) credits: Credits,
    bundles: Bundles,
}

impl Endpoint {
    /// Adds the layers to `mail`.
    #[must_use]
    pub fn new(mut mail: Mail) -> Self {
        mail.upcalls.is_enabled = true;
        Self {
            mail,
            dialling: Dialling::default(),
            services: Services::default(),
            subscriptions: Subscriptions::default(),
            gateways: Gateways::default(),
            credits: Credits::default(),
            bundles: Bundles::default(),
        }
    }

    /// Makes a peer that has not started yet a member of `group`.
    #[must_use]
    pub fn in_group(mut self, group: Option<Group>) -> Self {
        self.mail.identity.set_group(group);
        self
    }

    /// Like [`Protocol::restore`], for a member of `group`.
    pub fn restore_in(group: Option<Group>, saved: &Saved, cx: &mut Cx<'_, Self>) -> Option<Self> {
        Self::restore_from(group, saved.into(), cx)
    }

    /// Returns the group of which this peer is a member.
    #[must_use]
    pub fn group(&self) -> Option<Group> {
        self.mail.identity.group()
    }

    /// Returns the delivery layer.
    #[must_use]
    pub fn mail(&self) -> &Mail {
        &self.mail
    }

    /// Returns the current values of the layers' metrics.
    #[must_use]
    pub fn samples(&self) -> Vec<Sample> {
        let mut samples = Vec::new();
        self.mail.sample(&mut samples);
        self.services.sample(&mut samples);
        self.subscriptions.sample(&self.mail, &mut samples);
        self.gateways.sample(&mut samples);
        self.credits.sample(&self.mail, &mut samples);
        let help =
            "Bytes of the outbox, of jobs and of received publications that are in memory too";
        samples.push(Sample::gauge(
            "backlog_memory_bytes",
            help,
            self.pageable_bytes() as f64,
        ));
        samples
    }

    /// Calls into the delivery layer, and passes its effects through the other layers.
    pub fn with_mail<R>(
        &mut self,
        cx: &mut Cx<'_, Self>,
        handler: impl FnOnce(&mut Mail, &mut Cx<'_, Mail>) -> R,
    ) -> R {
        let (result, effects) = collect(cx, cx.config(), |cx| handler(&mut self.mail, cx));
        self.stack().apply_effects(effects, cx);
        result
    }

    /// See [`Mail::clock_stepped`].
    pub fn clock_stepped(&mut self, step: Duration, cx: &mut Cx<'_, Self>) {
        let skipped = self.with_mail(cx, |mail, cx| mail.skip_time(step, cx));
        self.subscriptions.postpone(skipped, cx);
    }

    /// Tells the online contacts that this peer is closing. A driver calls this last.
    pub fn leave(&mut self, cx: &mut Cx<'_, Self>) {
        self.warn_of_group_mismatch(cx);
        self.stack().services().withdraw(cx);
        self.stack().subscriptions().close(cx);
        self.with_mail(cx, Mail::leave);
        self.stack().gateways().close(cx);
    }

    pub(crate) fn stack(&mut self) -> Stack<'_> {
        self.split().0
    }

    fn dialling(&mut self) -> Layer<'_, Dialling, Self> {
        let (stack, dialling) = self.split();
        stack.layer(dialling)
    }

    fn split(&mut self) -> (Stack<'_>, &mut Dialling) {
        let stack = Stack {
            mail: &mut self.mail,
            services: &mut self.services,
            subscriptions: &mut self.subscriptions,
            gateways: &mut self.gateways,
            credits: &mut self.credits,
        };
        (stack, &mut self.dialling)
    }

    /// Emits a warning, once per start, if this peer may have the wrong group invitation.
    fn warn_of_group_mismatch(&mut self, cx: &mut Cx<'_, Self>) {
        if let Some(warning) = self.mail.take_group_warning() {
            cx.emit(Event::Warning(warning));
        }
    }

    fn wake_subscriptions(&mut self, timer: SubscriptionTimer, cx: &mut Cx<'_, Self>) {
        self.stack().subscriptions().on_timer(timer, cx);
    }

    fn on_request(&mut self, tag: Tag, request: Request, cx: &mut Cx<'_, Self>) {
        match request {
            Request::Dialling(request) => self.dialling().on_request(tag, request, cx),
            Request::Services(request) => self.stack().services().on_request(tag, request, cx),
            Request::Subscriptions(request) => {
                self.stack().subscriptions().on_request(tag, request, cx)
            }
            Request::Gateways(request) => self.stack().gateways().on_request(tag, request, cx),
            Request::Credits(request) => self.stack().credits().on_request(tag, request, cx),
            Request::Bundles(request) => {
                let bundles = &mut self.bundles;
                let mail = &mut self.mail;
                let (reply, effects) =
                    collect(cx, cx.config(), |cx| bundles.handle(mail, request, cx));
                self.stack().apply_effects(effects, cx);
                cx.emit(Event::Reply(tag, Reply::Bundles(reply)));
            }
            Request::Detached(request) => {
                let reply = detached::handle(&mut self.mail, request, cx.config(), cx.rng());
                cx.emit(Event::Reply(tag, Reply::Detached(reply)));
            }
            // Lists the contacts that are still being sent a response or a transient publication.
            Request::Answering => {
                let mut contacts = self.mail.contacts_with_unsent_output();
                contacts.extend(self.stack().subscriptions().unconfirmed(cx));
                cx.emit(Event::Reply(tag, Reply::Answering(contacts)));
            }
        }
    }

    /// Restores `Mail` and the layers from `startup`, the saved state at startup.
    fn restore_from(
        group: Option<Group>,
        startup: StartupState<'_>,
        cx: &mut Cx<'_, Self>,
    ) -> Option<Self> {
        let (mail, effects) = collect(cx, cx.config(), |cx| {
            let has_layers = true;
            Mail::restore_for(has_layers, group, startup, cx)
        });
        let mut endpoint = Self::new(mail?);
        // The effects include the messages that are restored for subscriptions.
        endpoint.subscriptions = Subscriptions::restore(startup.saved, cx.now());
        endpoint
            .stack()
            .subscriptions()
            .restore_jobs(startup, cx.now());
        endpoint.stack().apply_effects(effects, cx);
        endpoint.start_layers(startup.saved, cx);
        Some(endpoint)
    }

    fn start_layers(&mut self, saved: &Saved, cx: &mut Cx<'_, Self>) {
        self.bundles = Bundles::restore(saved);
        self.dialling().start(saved, cx);
        self.stack().credits().start(saved, cx);
        self.stack().gateways().start(cx);
        self.stack().services().start(saved, cx);
        self.stack().subscriptions().maintain(cx);
    }
}

impl Protocol for Endpoint {
    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        self.with_mail(cx, Mail::start);
        self.start_layers(&Saved::default(), cx);
    }

    fn restore(saved: &Saved, cx: &mut Cx<'_, Self>) -> Option<Self> {
        Self::restore_in(None, saved, cx)
    }

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        // In a group, decrypt members' announcements and drop those of outsiders.
        let Some(frame) = self.mail.decrypt_announcement(message.frame) else {
            return;
        };
        let message = Message { frame, ..message };
        if let Some(message) = self.dialling().intercept(from, message, cx) {
            // An announcement has the sender's contact record (`card`), and may ask for ours.
            let announced = match &message.frame {
                Frame::Here { card, asks, .. } => Some((card.key, *asks)),
                _ => None,
            };
            let transport = message.carrier;
            let peer = from;
            self.with_mail(cx, |mail, cx| mail.on_message(from, message, cx));
            if let Some((peer_key, asks)) = announced {
                let path = Path {
                    carrier: transport,
                    peer,
                };
                self.stack()
                    .gateways()
                    .on_announcement(peer_key, path, asks, cx);
                self.stack()
                    .subscriptions()
                    .on_announcement(peer_key, path, cx);
            }
        }
        self.stack().subscriptions().after_input(cx);
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        match timer {
            Timer::Mail(timer) => {
                self.with_mail(cx, |mail, cx| mail.on_timer(timer, cx));
                if timer == crate::Timer::Announce {
                    self.services.maintain(cx.now());
                    self.stack().subscriptions().maintain(cx);
                    // Wait until nearby peers have had time to answer the first announcements.
                    if self.mail.presence.has_sent_first_announcements() {
                        self.warn_of_group_mismatch(cx);
                    }
                }
            }
            Timer::Pacing(timer) => self.with_mail(cx, |mail, cx| mail.on_pacing_timer(timer, cx)),
            Timer::Flow(timer) => self.stack().layer(&mut Flow).on_timer(timer, cx),
            Timer::Dialling(timer) => self.dialling().on_timer(timer, cx),
            Timer::Services(timer) => self.stack().services().on_timer(timer, cx),
            Timer::Subscriptions(peer) => {
                self.wake_subscriptions(SubscriptionTimer::Exchange(peer), cx)
            }
            Timer::Publication(at) => {
                self.wake_subscriptions(SubscriptionTimer::Publication(at), cx)
            }
            Timer::Jobs => self.wake_subscriptions(SubscriptionTimer::Jobs, cx),
            Timer::Transient => self.wake_subscriptions(SubscriptionTimer::Transient, cx),
            Timer::Gateways(timer) => self.stack().gateways().on_timer(timer, cx),
            Timer::Credits(credits::Timer::Redeem(number)) => {
                self.stack().credits().retry_ticket_redemption(number, cx)
            }
        }
        self.stack().subscriptions().after_input(cx);
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_, Self>) {
        match command {
            Command::Mail(command, headers) => {
                let accepted = match command {
                    crate::Command::Accept(number) => Some(number),
                    _ => None,
                };
                // `services` takes over requests with a retry policy or a circuit breaker.
                if let Some((command, headers)) =
                    self.stack().services().with_policy(command, headers, cx)
                {
                    self.with_mail(cx, |mail, cx| mail.execute(command, headers, cx));
                }
                accepted.inspect(|number| self.stack().subscriptions().finish_job(*number, cx));
            }
            Command::Flow(command) => self.stack().layer(&mut Flow).on_command(command, cx),
            Command::Link(report) => self.with_mail(cx, |mail, _| report.apply(mail)),
            Command::Request(tag, request) => self.on_request(tag, request, cx),
            Command::Overflow(item) => self.with_mail(cx, |mail, cx| mail.note_overflow(item, cx)),
            Command::Abandon(tag) => {
                self.dialling.abandon(tag);
                self.stack().services().abandon(tag, cx);
                self.stack().subscriptions().abandon(tag, cx);
            }
        }
        self.stack().subscriptions().after_input(cx);
    }

    fn on_unreachable(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        self.with_mail(cx, |mail, cx| mail.on_unreachable(peer, cx));
        self.stack().gateways().on_unreachable(peer, cx);
        self.stack().subscriptions().after_input(cx);
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.mail.peers(&mut |peer| {
            // Skip virtual handles, which stand for routes through gateways, not for addresses.
            if !RouteTable::is_route_handle(peer) {
                visit(peer);
            }
        });
        self.gateways.peers(visit);
        self.dialling.peers(visit);
    }
}

/// Decodes the plaintext of an envelope and encodes it again, for the fuzzer.
#[must_use]
pub fn recode_parcel(text: &[u8]) -> Option<Vec<u8>> {
    Some(Envelope::decode(text.to_vec()).ok()?.encode())
}
