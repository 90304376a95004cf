//! Presence: announcements, replies and idle timeouts.
//!
//! ```text
//!   alice starts ──PROFILE──▶ broadcast        she is new to bob: ──PROFILE──▶ alice
//!   every 30 s   ──PING─────▶ broadcast        bob knows her: no reply
//!   alice leaves ──REVOKE───▶ broadcast        she also counts as gone after 100 s of silence
//! ```
//!
//! A peer replies once to each peer that is new or has restarted. Replying to every announcement
//! would make two peers reply to each other forever. Other programs do not report their start time,
//! so their announcements are also answered, at most once a minute.
//!
//! A peer with `Config::is_looking` only discovers others. It marks its announcements `LOOKING`, so
//! that they answer without listing it as present.

use core::time::Duration;

use peerglass_core::{Cx, Peer, Time};

use super::Roster;
use crate::Chat;
use crate::interface::{Event, Timer};
use crate::lines::Style;
use crate::message::{Kind, Message};
use crate::people::{Contact, Person, Sender, Who, storage_key};

/// The short intervals between the first announcements, which may be lost.
const STARTUP_INTERVALS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(4)];
/// The minimum interval between replies to a program. Some announce themselves every second.
const MIN_REPLY_INTERVAL: Duration = Duration::from_secs(60);
/// The maximum length of a received name or status, in characters.
pub(crate) const MAX_NAME_LEN: usize = 100;

impl Roster {
    /// Sets the timer for the next announcement. The first few follow each other closely.
    pub(crate) fn schedule_announcement(&mut self, cx: &mut Cx<'_, Chat>) {
        let next = STARTUP_INTERVALS.get(self.announced).copied();
        cx.wake_in(next.unwrap_or(cx.config().announce), Timer::Announce);
        self.announced += 1;
    }

    /// Announces this peer on the LAN.
    pub(crate) fn announce(&mut self, kind: Kind, cx: &mut Cx<'_, Chat>) {
        let kind = if cx.config().is_looking {
            Kind::Ping
        } else {
            kind
        };
        self.broadcast(kind, Style::Spaced, None, cx);
        if !cx.config().is_looking {
            self.announce_without_spaces(kind, cx);
            self.announce_through_all(kind, cx);
        }
    }

    /// Asks other programs to answer, in both styles, and only then sends the first profile: some
    /// answer a PING only from a user that they do not know yet.
    pub(crate) fn begin(&mut self, cx: &mut Cx<'_, Chat>) {
        (self.started, self.announced) = (cx.now(), 0);
        for style in [Style::Spaced, Style::Tight] {
            self.broadcast(Kind::Ping, style, Some("PROBE"), cx);
        }
        self.announce(Kind::Profile, cx);
        self.discover(cx);
        self.schedule_announcement(cx);
    }

    /// Sends an announcement on every network, with a line that sets `flag`.
    pub(crate) fn broadcast(
        &self,
        kind: Kind,
        style: Style,
        flag: Option<&'static str>,
        cx: &mut Cx<'_, Chat>,
    ) {
        let mut last: Option<(String, Message)> = None;
        for &lan in &cx.config().lan {
            if lan == cx.me() {
                continue;
            }
            let user = self.user_for(lan, cx);
            // Reuse the signed message for destinations that see this peer at the same address.
            let message = match last.take_if(|(before, _)| *before == user) {
                Some((_, message)) => message,
                None => {
                    let mut message = self.presence(kind, &user, cx);
                    message.style = style;
                    if let Some(flag) = flag {
                        message.lines.set(flag, 1);
                    }
                    self.secret.sign(&mut message);
                    message
                }
            };
            cx.send(lan, message.clone());
            last = Some((user, message));
        }
    }

    /// Builds an unsigned announcement of type `kind` from the user id `user`.
    pub(crate) fn presence(&self, kind: Kind, user: &str, cx: &Cx<'_, Chat>) -> Message {
        let mut message = Message::new(kind).with("USER_ID", user);
        if kind == Kind::Profile {
            let name = &self.profile.name;
            let name = if name.is_empty() {
                &self.profile.user
            } else {
                name
            };
            message = message
                .with("DISPLAY_NAME", name)
                .with("STATUS", &self.profile.status);
        }
        if let Some(picture) = self.picture_id() {
            message = message.with("AVATAR_ID", picture);
        }
        if cx.config().is_looking {
            message = message.with("LOOKING", 1);
        }
        message
            .with("STARTED", self.started.as_nanos())
            .with("TIMESTAMP", cx.now().as_secs())
    }

    /// Sends an announcement to one peer. It is sealed only on its way through a relay.
    pub(super) fn send_presence(
        &self,
        who: &Who,
        at: Peer,
        message: Message,
        cx: &mut Cx<'_, Chat>,
    ) {
        if who.is_ours() && self.relay_at(who, at, cx).is_none() {
            self.send(at, message, cx);
        } else {
            self.send_idempotent(who, at, message, cx);
        }
    }

    /// Sends this peer's profile to one peer.
    fn send_profile(&mut self, who: &Who, at: Peer, cx: &mut Cx<'_, Chat>) {
        let person = self.people.get_mut(who);
        let Some(person) = person.filter(|_| !cx.config().is_looking) else {
            return;
        };
        (person.last_reply, person.has_deferred_reply) = (Some(cx.now()), false);
        let profile = self.presence(Kind::Profile, &self.user_for(at, cx), cx);
        self.send_presence(who, at, profile, cx);
        if !who.is_ours() {
            self.send_picture(who, at, cx);
        }
    }

    /// Sends the replies that the rate limit deferred. The announcer may have restarted, and may
    /// not announce itself again for minutes.
    pub(crate) fn send_deferred_replies(&mut self, cx: &mut Cx<'_, Chat>) {
        let people = self.people.iter();
        let due =
            people.filter(|(_, person)| person.has_deferred_reply && is_due(person, cx.now()));
        let due = due.filter_map(|(who, person)| Some((who.clone(), person.address?)));
        for (who, address) in due.collect::<Vec<_>>() {
            self.send_profile(&who, address, cx);
        }
    }

    /// Announces this peer's departure. It is sent twice, because it is never retransmitted.
    pub(crate) fn leave(&mut self, cx: &mut Cx<'_, Chat>) {
        if cx.config().is_looking {
            return;
        }
        self.announce(Kind::Revoke, cx);
        self.announce(Kind::Revoke, cx);
    }

    /// Adds a peer to the table, and deletes the saved state of any peer that this evicts.
    pub(crate) fn admit(
        &mut self,
        who: &Who,
        user: &str,
        cx: &mut Cx<'_, Chat>,
    ) -> Result<(), &'static str> {
        let evicted = self.people.admit(who, user, cx.config().people);
        if let Some(evicted) = evicted.ok_or("more people are here than can be known")? {
            cx.unsave(storage_key(&evicted));
        }
        Ok(())
    }

    /// Updates the sender's address and last-seen time. Returns whether it was absent before.
    pub(crate) fn mark_seen(
        &mut self,
        sender: &Sender,
        message: &Message,
        cx: &mut Cx<'_, Chat>,
    ) -> Result<bool, &'static str> {
        let who = &sender.who;
        let from = sender.from;
        self.admit(who, &sender.user, cx)?;
        if sender.relay.is_some() && self.direct_address(who).is_some() {
            // The direct path stays in use until it has been silent for too long.
            return Ok(false);
        }
        let is_fresh = self.observe_clock(sender, message, cx);
        let now = cx.now();
        let Some(person) = self.people.get_mut(who) else {
            return Err("nobody");
        };
        let updates_address = match person.address {
            None => true,
            // A fresh signed announcement cannot be forged or replayed. A peer that does not sign
            // keeps its address while it is active there, even if another uses its name.
            Some(_) if who.is_ours() => is_fresh,
            Some(address) => address != from && now.since(person.last_seen) > cx.config().announce,
        };
        let has_appeared = person.address.is_none();
        if updates_address {
            person.address = Some(from);
            person.relay.clone_from(&sender.relay);
            person.user.clone_from(&sender.user);
        }
        if who.is_ours() || person.address == Some(from) {
            person.last_seen = now;
        }
        if let Some(port) = message.lines.number("PORT") {
            person.listens_on_source_port = port == u64::from(cx.config().hosts.port(from));
        }
        person.style = message.style;
        self.arm_idle_timer(cx);
        Ok(has_appeared)
    }

    /// Updates the sender's profile and replies if needed. Returns whether the sender has just
    /// appeared or restarted.
    pub(crate) fn update_profile(
        &mut self,
        sender: &Sender,
        message: &Message,
        has_appeared: bool,
        cx: &mut Cx<'_, Chat>,
    ) -> bool {
        let who = &sender.who;
        let from = sender.from;
        let is_presence = matches!(message.kind, Kind::Profile | Kind::Ping);
        if message.get("WANTS") == Some("AVATAR") {
            self.send_picture(who, from, cx);
        } else if is_presence {
            self.on_announced_picture(who, from, message, cx);
        }
        let now = cx.now();
        let Some(person) = self.people.get_mut(who) else {
            return false;
        };
        let mut has_changed = has_appeared;
        if message.kind == Kind::Profile {
            let text = |key| -> String {
                let text = message.get(key).unwrap_or_default();
                text.chars().take(MAX_NAME_LEN).collect()
            };
            let name = text("DISPLAY_NAME");
            let status = text("STATUS");
            has_changed |= (&name, &status) != (&person.name, &person.status);
            (person.name, person.status) = (name, status);
        }
        let wants_reply = is_presence && !who.is_ours();
        person.has_deferred_reply |= wants_reply;
        // A peer that crashed and restarted still counts as present here, but has lost its own view
        // of which peers are present.
        let started = message.lines.number("STARTED");
        let has_restarted = started > person.started && person.address == Some(from);
        if has_restarted || has_appeared {
            person.started = started;
        }
        if has_appeared || has_restarted || wants_reply && is_due(person, now) {
            self.send_profile(who, from, cx);
        }
        if has_changed {
            self.emit_presence(who, Event::Here, cx);
            self.save_person(who, false, cx);
        }
        if has_appeared {
            self.warn_of_new_key(who, cx);
            // Groups are persisted, so the names of their members must be persisted too.
            if self.groups.values().any(|group| group.has(who)) {
                self.save_person(who, true, cx);
            }
        }
        if has_appeared || has_restarted {
            self.announce_through(who, Kind::Profile, cx);
        }
        has_appeared || has_restarted
    }

    /// Warns if an unknown key uses the name of a saved contact.
    pub(crate) fn warn_of_new_key(&self, who: &Who, cx: &mut Cx<'_, Chat>) {
        let unknown = self.people.get(who).filter(|person| !person.is_persistent);
        if let (Some(person), Who::Key(key)) = (unknown, who)
            && let Some(old) = self.same_name_peers(who).first()
        {
            let (new, old) = (self.people.label(who), self.people.label(old));
            let name = person.short();
            let fingerprint = key.fingerprint();
            cx.emit(Event::Warning(format!(
                "{new} has another key than {old}, whom you know, and gets nothing that waits for \
                 them. Ask your friend for the key that PROFILE shows them. If all its digits \
                 match these, type TRUST {name}#{fingerprint}"
            )));
        }
    }

    /// Returns the saved contacts with the same name as `who` and a different key.
    pub(crate) fn same_name_peers(&self, who: &Who) -> Vec<Who> {
        let Some(person) = self.people.get(who).filter(|_| who.is_ours()) else {
            return Vec::new();
        };
        let same = self.people.iter().filter(|(other, it)| {
            let is_known = *other != who && other.is_ours() && !it.is_blocked && it.is_persistent;
            is_known && it.short().eq_ignore_ascii_case(person.short())
        });
        same.map(|(other, _)| other.clone()).collect()
    }

    /// Marks a peer as gone, along with the peers that were relayed through it.
    pub(crate) fn mark_absent(&mut self, who: &Who, cx: &mut Cx<'_, Chat>) {
        let Some(person) = self.people.get_mut(who) else {
            return;
        };
        if person.address.take().is_some() {
            // The peer may return with a different program.
            person.acknowledged.clear();
            self.emit_presence(who, Event::Gone, cx);
            self.mark_relayed_absent(who, cx);
        }
    }

    /// Sets a timer for the earliest idle timeout.
    fn arm_idle_timer(&mut self, cx: &mut Cx<'_, Chat>) {
        let present = self.people.all_present();
        let Some(first) = present
            .map(|(who, it)| Self::idle_deadline(who, it, cx))
            .min()
        else {
            return;
        };
        if self.idle_timer.is_none_or(|idle_timer| first < idle_timer) {
            self.idle_timer = Some(first);
            cx.wake_in(first.since(cx.now()), Timer::Silence);
        }
    }

    fn idle_deadline(who: &Who, person: &Person, cx: &Cx<'_, Chat>) -> Time {
        let config = cx.config();
        let limit = if who.is_ours() {
            config.silence
        } else {
            config.long_silence
        };
        person.last_seen + limit
    }

    pub(crate) fn on_idle_timer(&mut self, cx: &mut Cx<'_, Chat>) {
        let now = cx.now();
        if self.idle_timer.is_none_or(|idle_timer| idle_timer > now) {
            return;
        }
        self.idle_timer = None;
        let present = self.people.all_present();
        let silent = present.filter(|(who, it)| Self::idle_deadline(who, it, cx) <= now);
        for who in silent.map(|(who, _)| who.clone()).collect::<Vec<_>>() {
            self.mark_absent(&who, cx);
        }
        self.arm_idle_timer(cx);
    }

    pub(crate) fn emit_presence(
        &self,
        who: &Who,
        event: fn(Contact) -> Event,
        cx: &mut Cx<'_, Chat>,
    ) {
        if let Some(person) = self.people.get(who) {
            cx.emit(event(self.people.contact(who, person)));
        }
    }

    pub(crate) fn forget_person(&mut self, who: &Who, cx: &mut Cx<'_, Chat>) {
        self.mark_absent(who, cx);
        self.people.remove(who);
        cx.unsave(storage_key(who));
    }

    /// Saves a peer if `must_persist` is set or the peer was saved before.
    pub(crate) fn save_person(&mut self, who: &Who, must_persist: bool, cx: &mut Cx<'_, Chat>) {
        if let Some(person) = self.people.get_mut(who)
            && (must_persist || person.is_persistent)
        {
            person.is_persistent = true;
            cx.save(storage_key(who), person.save(who));
        }
    }
}

/// Returns whether the rate limit allows another reply to this peer.
fn is_due(person: &Person, now: Time) -> bool {
    let last_reply = person.last_reply;
    last_reply.is_none_or(|last_reply| now.since(last_reply) >= MIN_REPLY_INTERVAL)
}
