//! Connecting to a bare address, with trust on first use.
//!
//! ```text
//!   dialler                                     listener
//!      │ ── HERE, asks ─────────────────────────▶ │
//!      │ ◀───────────────────────── HERE: card ── │   anyone can replay a card
//!      │ ── challenge, encrypted for the card ──▶ │
//!      │ ◀──── its id, authenticated by the key ─ │   now the key is pinned
//! ```
//!
//! The challenge is a request with an empty topic and a random id, which every version answers for
//! its contacts. The peer becomes a contact here only when the proof has come back by the dialled
//! address, so a failed dial leaves nothing behind.
//!
//! The layer also keeps the status of the transports, and passes discovered addresses on.
//!
//! A *pin* is the saved key of a dialled address, as in SSH's known hosts.

mod pins;
mod requests;

use core::time::Duration;
use std::collections::BTreeMap;

use bytes::Bytes;
use peerglass_core::{Cx, Peer, Saved, Time};

use self::pins::Pins;
pub use self::requests::{Failure, Reply, Request, Timer};
use crate::card::{Card, Hint};
use crate::config::Config;
use crate::envelope::{Envelope, Id, Item};
use crate::frame::{Frame, Message};
use crate::headers::Headers;
use crate::interface::Tag;
use crate::keys::PublicKey;
use crate::layer;
use crate::mail::Mail;
use crate::paths::Path;
use crate::reassembly::{Assembled, Reassembly};

/// Minimum interval between the attempts of a dial.
const RETRY: Duration = Duration::from_millis(250);

/// A dial in progress.
#[derive(Clone, Debug)]
struct Dial {
    name: String,
    candidates: Vec<(Hint, Path)>,
    started: Time,
    deadline: Time,
    challenge: Id,
    /// The card to challenge: the last one received, or at first that of the pinned contact.
    card: Option<Card>,
    /// Whether a card has arrived during this dial, so that `card` is not just the pinned one.
    has_received_card: bool,
    /// Fragments of what may be the proof.
    reassembly: Reassembly,
    failures: BTreeMap<Path, String>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Dialling {
    dials: BTreeMap<Tag, Dial>,
    pins: Pins,
    /// The cause of each transport's outage, by its index in `Config::carriers`.
    down: BTreeMap<u8, String>,
    /// The name of each unavailable transport, and the reason.
    unavailable: Vec<(String, String)>,
}

impl Dialling {
    pub(crate) fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        let paths = self.dials.values().flat_map(Dial::paths);
        paths.for_each(|path| visit(path.peer));
    }

    pub(crate) fn abandon(&mut self, tag: Tag) {
        self.dials.remove(&tag);
    }

    fn transports(&self, config: &Config) -> Reply {
        let started = (0..=u8::MAX).zip(&config.carriers);
        let started =
            started.map(|(at, transport)| (transport.clone(), self.down.get(&at).cloned()));
        Reply::Transports {
            started: started.collect(),
            unavailable: self.unavailable.clone(),
        }
    }

    fn note_failure(&mut self, path: Path, why: &str) {
        for dial in self.dials.values_mut().filter(|dial| dial.uses(path)) {
            dial.failures.insert(path, why.to_owned());
        }
    }
}

/// The interface that this layer needs from its host protocol.
pub(crate) trait Host: layer::Host<Dialling> {
    fn timer(timer: Timer) -> Self::Timer;
    fn reply(tag: Tag, reply: Reply) -> Self::Event;
}

type Layer<'a, P> = layer::Layer<'a, Dialling, P>;

impl<P: Host> Layer<'_, P> {
    /// Restores the pins. A contact's card may lack the address at which it was dialled.
    pub(crate) fn start(&mut self, saved: &Saved, cx: &mut Cx<'_, P>) {
        self.state.pins = Pins::restore(saved);
        for (key, hint) in self.state.pins.addresses() {
            if let Some(paths) = self.mail.contacts.paths_mut(key)
                && let Some(path) = cx.config().places.find(hint)
            {
                paths.learn(path);
            }
        }
    }

    pub(crate) fn on_request(&mut self, tag: Tag, request: Request, cx: &mut Cx<'_, P>) {
        match request {
            Request::Dial {
                name,
                hints,
                timeout,
            } => self.start_dial(tag, name, hints, timeout, cx),
            Request::Forget(name) => {
                let was_pinned = self.state.pins.remove(&name, cx);
                reply(tag, Reply::Forgotten(was_pinned), cx);
            }
            Request::Add(card) => {
                self.with_mail(cx, |mail, cx| mail.add_chosen_contact(card, None, cx))
            }
            Request::MaxPeers(max) => self.mail.presence.max_peers = Some(max),
            Request::ForgetVisitors(after) => self.mail.presence.forget_visitors = Some(after),
            Request::MaxKeys(max) => self.mail.finished.max_keys = Some(max),
            Request::Found(hints) => self.with_mail(cx, |mail, cx| mail.discover(&hints, cx)),
            Request::Lost(hints) => self.mail.presence.forget(&hints, cx.config()),
            Request::Transports => reply(tag, self.state.transports(cx.config()), cx),
            Request::Card { is_private } => {
                let has_it = !is_private || cx.config().has_private();
                let card = has_it.then(|| self.mail.identity.card(is_private).clone());
                reply(tag, Reply::Card(card), cx);
            }
            Request::Unavailable(name, why) => self.state.unavailable.push((name, why)),
            Request::TransportStatus(at, Some(why)) => drop(self.state.down.insert(at, why)),
            Request::TransportStatus(at, None) => {
                self.state.down.remove(&at);
                // Private traffic had no fallback transport, so resume it without waiting for its
                // backoff.
                if cx.config().carrier(at).is_some_and(|it| it.is_private) {
                    self.with_mail(cx, |mail, cx| {
                        for peer in mail.contacts.select(|_| true) {
                            mail.announce_to_via(peer, true, true, cx);
                        }
                    });
                }
            }
            Request::DialFailed(path, why) => self.state.note_failure(path, &why),
        }
    }

    pub(crate) fn on_timer(&mut self, Timer::Retry(tag): Timer, cx: &mut Cx<'_, P>) {
        match self.state.dials.get(&tag) {
            Some(dial) if cx.now() < dial.deadline => self.attempt_dial(tag, cx),
            Some(dial) => self.finish_dial(tag, Err(dial.timed_out()), cx),
            None => {}
        }
    }

    /// Inspects every frame from a transport, and returns those for the delivery layer.
    pub(crate) fn intercept(
        &mut self,
        from: Peer,
        message: Message,
        cx: &mut Cx<'_, P>,
    ) -> Option<Message> {
        let transport = message.carrier;
        let peer = from;
        let path = Path {
            carrier: transport,
            peer,
        };
        let dials = self.state.dials.iter();
        let tags = dials.filter_map(|(tag, dial)| dial.uses(path).then_some(*tag));
        let mut is_withheld = false;
        for tag in tags.collect::<Vec<_>>() {
            if let Frame::Here { card, .. } = &message.frame {
                self.on_card_shown(tag, card, path, cx);
                // The peer being dialled is neither reported as unknown nor added before it has
                // proved its key.
                let is_own = card.key == self.mail.identity.key();
                is_withheld = !is_own && !self.mail.contacts.has(card.key);
            } else {
                self.check_proof(tag, &message.frame, path, cx);
            }
        }
        (!is_withheld).then_some(message)
    }

    fn start_dial(
        &mut self,
        tag: Tag,
        name: String,
        hints: Vec<Hint>,
        timeout: Duration,
        cx: &mut Cx<'_, P>,
    ) {
        let find = |hint: Hint| cx.config().places.find(&hint).map(|path| (hint, path));
        let candidates: Vec<_> = hints.into_iter().filter_map(find).collect();
        if candidates.is_empty() {
            return reply(tag, Reply::Dialled(Err(Failure::NoTransport)), cx);
        }
        let pinned = self.state.pins.key(&name);
        let contact = pinned.and_then(|key| self.mail.contacts.get(key));
        let dial = Dial {
            name,
            candidates,
            started: cx.now(),
            deadline: cx.now() + timeout,
            challenge: Id::of(&[&self.mail.identity.draw(cx.rng())]),
            card: contact.map(|contact| contact.card.clone()),
            has_received_card: false,
            reassembly: Reassembly::default(),
            failures: BTreeMap::new(),
        };
        self.state.dials.insert(tag, dial);
        self.attempt_dial(tag, cx);
    }

    /// Asks for the card, repeats the challenge, and schedules the next attempt.
    fn attempt_dial(&mut self, tag: Tag, cx: &mut Cx<'_, P>) {
        let Some(dial) = self.state.dials.get(&tag) else {
            return;
        };
        let delay = dial.retry_delay(cx.now(), cx.config());
        cx.wake_in(delay, P::timer(Timer::Retry(tag)));
        let paths: Vec<Path> = dial.paths().collect();
        let card = dial.card.clone();
        let id = dial.challenge;
        self.with_mail(cx, |mail, cx| {
            for path in paths {
                mail.send_announcement(path, true, cx);
                if let Some(card) = &card {
                    challenge(mail, card, id, path, cx);
                }
            }
        });
    }

    fn on_card_shown(&mut self, tag: Tag, card: &Card, path: Path, cx: &mut Cx<'_, P>) {
        let Some(dial) = self.state.dials.get_mut(&tag) else {
            return;
        };
        if card.key == self.mail.identity.key() {
            // Any other card of this peer was returned by a contact, in case this peer was restored
            // from a backup: see `Mail::on_own_card`.
            if !dial.has_received_card && card == self.mail.identity.card(card.is_private) {
                self.finish_dial(tag, Err(Failure::Itself), cx);
            }
            return;
        }
        if let Err(failure) = self.state.pins.check(&dial.name, card.key) {
            return self.finish_dial(tag, Err(failure), cx);
        }
        dial.has_received_card = true;
        if dial.card.as_ref() != Some(card) {
            dial.card = Some(card.clone());
            let id = dial.challenge;
            self.with_mail(cx, |mail, cx| challenge(mail, card, id, path, cx));
        }
    }

    /// Completes the dial if `frame` completes the proof.
    fn check_proof(&mut self, tag: Tag, frame: &Frame, path: Path, cx: &mut Cx<'_, P>) {
        let Some(dial) = self.state.dials.get_mut(&tag) else {
            return;
        };
        let (Some(sealed), Some(card)) = (dial.reassemble(frame, path), dial.card.clone()) else {
            return;
        };
        if !is_proof(self.mail, &sealed, card.key, dial.challenge) {
            return;
        }
        // Another dial may have pinned the name in the meantime.
        let key = card.key;
        let checked = self.state.pins.check(&dial.name, key);
        if checked.is_ok() {
            let hints = dial.hints_of(path.carrier);
            self.state.pins.insert(&dial.name, key, hints, cx);
            self.with_mail(cx, |mail, cx| mail.add_chosen_contact(card, Some(path), cx));
        }
        self.finish_dial(tag, checked.map(|()| key), cx);
    }

    fn finish_dial(&mut self, tag: Tag, result: Result<PublicKey, Failure>, cx: &mut Cx<'_, P>) {
        self.state.dials.remove(&tag);
        reply(tag, Reply::Dialled(result), cx);
    }
}

fn reply<P: Host>(tag: Tag, reply: Reply, cx: &mut Cx<'_, P>) {
    cx.emit(P::reply(tag, reply));
}

impl Dial {
    fn paths(&self) -> impl Iterator<Item = Path> {
        self.candidates.iter().map(|(_, path)| *path)
    }

    fn uses(&self, path: Path) -> bool {
        self.paths().any(|candidate| candidate == path)
    }

    fn hints_of(&self, transport: u8) -> Vec<Hint> {
        let all = self.candidates.iter();
        let own = all.filter(|(_, path)| path.carrier == transport);
        own.map(|(hint, _)| hint.clone()).collect()
    }

    /// Returns two round trips of the slowest transport, plus a backoff that grows with the age of
    /// the dial.
    fn retry_delay(&self, now: Time, config: &Config) -> Duration {
        let transports = self.paths().filter_map(|path| config.carrier(path.carrier));
        let round_trips = transports.map(|transport| transport.typical.saturating_mul(2));
        let delay = round_trips.fold(RETRY, Duration::max);
        let delay = delay.saturating_add(now.since(self.started) / 8);
        delay.min(self.deadline.since(now))
    }

    /// Returns the envelope that `frame` completes.
    fn reassemble(&mut self, frame: &Frame, path: Path) -> Option<Bytes> {
        let Frame::Part {
            parcel,
            whole,
            unit,
            bytes,
            ..
        } = frame.clone()
        else {
            return None;
        };
        match self.reassembly.add(path, parcel, whole, unit, bytes) {
            Assembled::Whole(sealed) => Some(sealed),
            _ => None,
        }
    }

    fn timed_out(&self) -> Failure {
        match self.card.as_ref().filter(|_| self.has_received_card) {
            Some(card) => Failure::Unproved(card.key),
            None => Failure::Silent(self.failures.values().cloned().collect()),
        }
    }
}

/// Sends a request that only the owner of `card` can read, without making it a contact.
fn challenge(mail: &mut Mail, card: &Card, id: Id, path: Path, cx: &mut Cx<'_, Mail>) {
    let envelope = Envelope {
        card: Some(mail.identity.card(cx.config().is_private(path)).clone()),
        items: vec![Item::Request {
            id,
            topic: String::new(),
            body: Bytes::new(),
            headers: Headers::default(),
            left: Duration::ZERO,
            since: Duration::ZERO,
            is_repeatable: true,
        }],
    };
    mail.send_to_stranger(card, &envelope, path, cx);
}

/// Returns whether `key` has authenticated an envelope that names the challenge.
fn is_proof(mail: &mut Mail, sealed: &[u8], key: PublicKey, challenge: Id) -> bool {
    let names_it = |item: &Item| match item {
        Item::Ack { id, .. } | Item::Response { to: id, .. } => *id == challenge,
        _ => false,
    };
    let opened = mail.identity.open(sealed, |from| from == key);
    let opened = opened.ok().filter(|opened| opened.from == key);
    let envelope = opened.and_then(|opened| Envelope::decode(opened.text).ok());
    envelope.is_some_and(|envelope| envelope.items.iter().any(names_it))
}
