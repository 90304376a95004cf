//! [`Endpoint`]: [`Mail`] together with the layers that build on it.
//!
//! ```text
//!   dialling  services  subscriptions  credits  bundles       own commands, replies and timers
//!   ───────────────────── Mail ─────────────────────────      delivery and encryption
//!   gateways                                                  one more carrier
//! ```
//!
//! The commands, events and timers of [`Mail`] are released enums that cannot grow, so the layers
//! have theirs here. They talk to the same layers of other peers in control items, which are
//! encrypted like messages and which older peers skip.
//!
//! This module is the unstable interface to `peerglass-net`. Applications use that crate.

mod talk;

use core::time::Duration;

use peerglass_core::{Cx, Effect, Peer, Protocol, Save, Saved, Sink};

pub use self::talk::{Command, Event, Reply, Request, Timer};
use crate::bundles::Bundles;
use crate::credits::{self, Credits};
use crate::detached;
use crate::dialling::Dialling;
use crate::frame::{Frame, Message};
use crate::gateways::Gateways;
pub use crate::headers::{Headers, Priority};
use crate::mail::Mail;
use crate::mail::control::Control;
use crate::mail::routed::Routed;
use crate::mail::upcalls::headers_of;
use crate::parcel::{Channel, Parcel};
use crate::paths::Path;
pub use crate::sample::Sample;
use crate::services::Services;
use crate::subscriptions::Subscriptions;
use crate::talk::Config;
pub use crate::talk::Tag;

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
        self.sample_subscriptions(&mut samples);
        self.gateways.sample(&mut samples);
        self.sample_credits(&mut samples);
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
        self.carry_out(effects, cx);
        result
    }

    /// See [`Mail::clock_stepped`].
    pub fn clock_stepped(&mut self, step: Duration, cx: &mut Cx<'_, Self>) {
        let skipped = self.with_mail(cx, |mail, cx| mail.skip_time(step, cx));
        self.subscriptions.postpone(skipped, cx);
    }

    /// Tells the contacts who are near that this peer is closing. A driver calls this last.
    pub fn leave(&mut self, cx: &mut Cx<'_, Self>) {
        self.withdraw_services(cx);
        self.close_subscriptions(|_| true, cx);
        self.with_mail(cx, Mail::leave);
        self.close_gateways(cx);
    }

    fn carry_out(&mut self, effects: Vec<Effect<Mail>>, cx: &mut Cx<'_, Self>) {
        let effects = self.pace(effects, cx);
        let (headers, controls, reachable) = self.mail.upcalls.take();
        let mut headers = headers.into_iter();
        for effect in effects {
            match effect {
                Effect::Send { to, message } => self.route(to, message, cx),
                Effect::Wake { delay, timer } => cx.wake_in(delay, Timer::Mail(timer)),
                Effect::Event(event) => {
                    let headers = headers_of(&event, &mut headers);
                    let passed = self.intercept_for_services(*event, headers, cx);
                    let passed = passed.and_then(|it| self.intercept_for_subscriptions(it, cx));
                    if let Some((event, headers)) = passed {
                        cx.emit(Event::Mail(event, headers));
                    }
                }
                Effect::Step(told) => cx.step(told.operation, |_| told.step),
            }
        }
        for control in controls {
            self.on_control(control, cx);
        }
        for who in reachable {
            self.on_reachable_for_services(who, cx);
            self.on_reachable_for_subscriptions(who, cx);
        }
        self.after_mail_for_gateways(cx);
        self.after_mail_for_flow(cx);
    }

    fn on_control(&mut self, control: Control, cx: &mut Cx<'_, Self>) {
        match control.channel {
            Channel::Services => self.on_services_control(control, cx),
            Channel::Subscriptions => self.on_subscriptions_control(control, cx),
            Channel::Jobs => self.on_jobs_control(&control, cx),
            Channel::Transient => self.on_transient_control(&control, cx),
            Channel::Gateways => self.on_gateways_control(control, cx),
            Channel::Credits => self.on_credits_control(control, cx),
        }
    }

    fn on_request(&mut self, tag: Tag, request: Request, cx: &mut Cx<'_, Self>) {
        match request {
            Request::Dialling(request) => self.on_dialling_request(tag, request, cx),
            Request::Services(request) => self.on_services_request(tag, request, cx),
            Request::Subscriptions(request) => self.on_subscriptions_request(tag, request, cx),
            Request::Gateways(request) => self.on_gateways_request(tag, request, cx),
            Request::Credits(request) => self.on_credits_request(tag, request, cx),
            Request::Bundles(request) => {
                let (bundles, mail) = (&mut self.bundles, &mut self.mail);
                let (reply, effects) =
                    collect(cx, cx.config(), |cx| bundles.handle(mail, request, cx));
                self.carry_out(effects, cx);
                cx.emit(Event::Reply(tag, Reply::Bundles(reply)));
            }
            Request::Detached(request) => {
                let reply = detached::handle(&mut self.mail, request, cx.config(), cx.rng());
                cx.emit(Event::Reply(tag, Reply::Detached(reply)));
            }
            Request::Answering => {
                cx.emit(Event::Reply(tag, Reply::Answering(self.mail.answering())));
            }
        }
    }

    fn start_layers(&mut self, saved: &Saved, cx: &mut Cx<'_, Self>) {
        self.bundles = Bundles::restore(saved);
        self.start_dialling(saved, cx);
        self.start_credits(saved, cx);
        self.start_services(saved, cx);
        self.review_subscriptions(cx);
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
        let (mail, effects) = collect(cx, cx.config(), |cx| Mail::restore_for(true, saved, cx));
        let mut endpoint = Self::new(mail?);
        // The effects include the messages that are restored for subscriptions.
        endpoint.subscriptions = Subscriptions::restore(saved);
        endpoint.carry_out(effects, cx);
        endpoint.start_layers(saved, cx);
        Some(endpoint)
    }

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        if let Some(message) = self.intercept_for_dialling(from, message, cx) {
            let announced = match &message.frame {
                Frame::Here { card, asks, .. } => Some((card.key, *asks)),
                _ => None,
            };
            let (carrier, peer) = (message.carrier, from);
            self.with_mail(cx, |mail, cx| mail.on_message(from, message, cx));
            if let Some((who, asks)) = announced {
                self.heard_for_gateways(who, Path { carrier, peer }, asks, cx);
                self.heard_for_subscriptions(who, cx);
            }
        }
        self.after_input_for_subscriptions(cx);
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        match timer {
            Timer::Mail(timer) => {
                self.with_mail(cx, |mail, cx| mail.on_timer(timer, cx));
                if timer == crate::Timer::Announce {
                    self.services.review(cx.now());
                    self.review_subscriptions(cx);
                }
            }
            Timer::Pacing(timer) => self.with_mail(cx, |mail, cx| mail.on_pacing_timer(timer, cx)),
            Timer::Flow(timer) => self.on_flow_timer(timer, cx),
            Timer::Dialling(timer) => self.on_dialling_timer(timer, cx),
            Timer::Services(timer) => self.on_services_timer(timer, cx),
            Timer::Subscriptions(who) => self.on_subscriptions_timer(who, cx),
            Timer::Publication(at) => self.time_out_publications(at, cx),
            Timer::Jobs => self.on_jobs_timer(cx),
            Timer::Transient => self.on_transient_timer(cx),
            Timer::Gateways(timer) => self.on_gateways_timer(timer, cx),
            Timer::Credits(credits::Timer::Redeem(number)) => self.retry_redemption(number, cx),
        }
        self.after_input_for_subscriptions(cx);
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_, Self>) {
        match command {
            Command::Mail(command, headers) => {
                let accepted = match command {
                    crate::Command::Accept(number) => Some(number),
                    _ => None,
                };
                if let Some((command, headers)) = self.with_policy(command, headers, cx) {
                    self.with_mail(cx, |mail, cx| mail.execute(command, headers, cx));
                }
                accepted.inspect(|number| self.finish_job(*number, cx));
            }
            Command::Flow(command) => self.on_flow_command(command, cx),
            Command::Link(report) => self.on_link(report, cx),
            Command::Request(tag, request) => self.on_request(tag, request, cx),
            Command::Overflow(item) => self.with_mail(cx, |mail, cx| mail.note_overflow(item, cx)),
            Command::Abandon(tag) => {
                self.dialling.abandon(tag);
                self.abandon_for_services(tag, cx);
                self.abandon_for_subscriptions(tag, cx);
            }
        }
        self.after_input_for_subscriptions(cx);
    }

    fn on_unreachable(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        self.with_mail(cx, |mail, cx| mail.on_unreachable(peer, cx));
        self.unreachable_for_gateways(peer, cx);
        self.after_input_for_subscriptions(cx);
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.mail.peers(&mut |peer| {
            if !Routed::is_handle(peer) {
                visit(peer);
            }
        });
        self.gateways.peers(visit);
        self.dialling.peers(visit);
    }
}

/// Decodes the plaintext of a parcel and encodes it again, for the fuzzer.
#[must_use]
pub fn recode_parcel(text: &[u8]) -> Option<Vec<u8>> {
    Some(Parcel::decode(text.to_vec()).ok()?.encode())
}

/// Runs a handler of the inner protocol `C`. Its saves go to `cx`, and its effects are returned.
///
/// [`Cx::child`] does not serve where the outer protocol has to see what the handler sends.
pub fn collect<C: Protocol, R>(
    cx: &mut Cx<'_, impl Protocol>,
    config: &C::Config,
    handler: impl FnOnce(&mut Cx<'_, C>) -> R,
) -> (R, Vec<Effect<C>>) {
    let mut sink = Collected {
        saves: Vec::new(),
        effects: Vec::new(),
        is_watched: cx.watched(),
    };
    let (now, me, peers) = (cx.now(), cx.me(), cx.acquaintances());
    let result = handler(&mut Cx::new(now, me, config, peers, cx.rng(), &mut sink));
    for Save { name, value } in sink.saves {
        match value {
            Some(value) => cx.save(name, value),
            None => cx.unsave(name),
        }
    }
    (result, sink.effects)
}

struct Collected<C: Protocol> {
    saves: Vec<Save>,
    effects: Vec<Effect<C>>,
    is_watched: bool,
}

impl<C: Protocol> Sink<C> for Collected<C> {
    fn push(&mut self, effect: Effect<C>) {
        self.effects.push(effect);
    }

    fn save(&mut self, save: Save) {
        self.saves.push(save);
    }

    fn watched(&self) -> bool {
        self.is_watched
    }
}
