//! Who is here: announcements, answers to them, and silence.
//!
//! ```text
//!   alice starts ──PROFILE──▶ everybody        bob did not know her: ──PROFILE──▶ alice
//!   every 30 s   ──PING─────▶ everybody        bob does: nothing to say
//!   alice leaves ──REVOKE───▶ everybody        or says nothing for 100 s, and has gone too
//! ```
//!
//! One answer for each peer that was not known, or has started anew. An answer to every
//! announcement would be answered in turn, and two peers would never stop.

use core::time::Duration;

use peerglass_core::{Cx, Key, Peer, Time};

use crate::Chat;
use crate::message::{Kind, Message};
use crate::people::{Person, Who};
use crate::talk::{Event, Timer};

/// Programs that announce themselves every second are not answered each time.
const ANSWER_AGAIN: Duration = Duration::from_secs(60);
/// Characters of a name or a status that are kept.
const LONGEST_NAME: usize = 100;

impl Chat {
    /// Tells everybody on the LAN who is here.
    pub(crate) fn announce(&mut self, kind: Kind, cx: &mut Cx<'_, Self>) {
        let kind = if cx.config().is_looking {
            Kind::Ping
        } else {
            kind
        };
        let mut last: Option<(String, Message)> = None;
        for &lan in &cx.config().lan {
            if lan == cx.me() {
                continue;
            }
            let user = self.user_for(lan, cx);
            // All that see this peer at one address hear the same.
            let message = match last.take_if(|(before, _)| *before == user) {
                Some((_, message)) => message,
                None => {
                    let mut message = self.presence(kind, &user, cx);
                    self.secret.sign(&mut message);
                    message
                }
            };
            cx.send(lan, message.clone());
            last = Some((user, message));
        }
    }

    pub(crate) fn presence(&self, kind: Kind, user: &str, cx: &Cx<'_, Self>) -> Message {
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

    /// Tells one peer who this is.
    pub(crate) fn introduce(&self, to: Peer, cx: &mut Cx<'_, Self>) {
        let user = self.user_for(to, cx);
        let profile = self.presence(Kind::Profile, &user, cx);
        self.send(to, profile, cx);
    }

    /// Says goodbye, twice: it may be lost, and nobody will say it again.
    pub(crate) fn leave(&mut self, cx: &mut Cx<'_, Self>) {
        if cx.config().is_looking {
            return;
        }
        self.announce(Kind::Revoke, cx);
        self.announce(Kind::Revoke, cx);
    }

    /// Makes room for somebody.
    pub(crate) fn admit(
        &mut self,
        who: &Who,
        user: &str,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        let forgotten = self.people.admit(who, user, cx.config().people);
        if let Some(forgotten) = forgotten.ok_or("more people are here than can be known")? {
            cx.unsave(("person", row_of(&forgotten)));
        }
        Ok(())
    }

    /// Notes that something came from somebody. Gives whether they have just come.
    pub(crate) fn hear(
        &mut self,
        who: &Who,
        user: &str,
        from: Peer,
        message: &Message,
        cx: &mut Cx<'_, Self>,
    ) -> Result<bool, &'static str> {
        self.admit(who, user, cx)?;
        let now = cx.now();
        let Some(person) = self.people.get_mut(who) else {
            return Err("nobody");
        };
        let stamp = message.lines.number("TIMESTAMP");
        let is_presence = matches!(message.kind, Kind::Profile | Kind::Ping);
        let is_newer = stamp.is_some_and(|stamp| stamp > person.stamp);
        let moves = match person.address {
            None => true,
            Some(address) if address == from => false,
            // Signed and new: nobody else can have sent it. Others keep their place while they are
            // heard from there, whoever uses their name.
            Some(_) if who.is_ours() => is_presence && is_newer,
            Some(_) => now.since(person.heard) > cx.config().announce,
        };
        let comes = person.address.is_none();
        if moves {
            person.address = Some(from);
            person.user = user.to_owned();
        }
        if who.is_ours() && is_presence && is_newer {
            person.user = user.to_owned();
            person.stamp = stamp.unwrap_or_default();
            person.ahead = person.stamp.wrapping_sub(now.as_secs()).cast_signed();
        }
        if who.is_ours() || person.address == Some(from) {
            person.heard = now;
        }
        person.style = message.style;
        self.watch_silence(cx);
        Ok(comes)
    }

    /// Somebody says who they are, or only that they are here.
    pub(crate) fn met(
        &mut self,
        who: &Who,
        from: Peer,
        message: &Message,
        comes: bool,
        cx: &mut Cx<'_, Self>,
    ) {
        if message.get("WANTS") == Some("AVATAR") {
            self.send_picture(from, cx);
        } else if matches!(message.kind, Kind::Profile | Kind::Ping) {
            self.look_at_picture(who, from, message, cx);
        }
        let now = cx.now();
        let Some(person) = self.people.get_mut(who) else {
            return;
        };
        let mut is_news = comes;
        if message.kind == Kind::Profile {
            let text = |key| -> String {
                let text = message.get(key).unwrap_or_default();
                text.chars().take(LONGEST_NAME).collect()
            };
            let (name, status) = (text("DISPLAY_NAME"), text("STATUS"));
            is_news |= (&name, &status) != (&person.name, &person.status);
            (person.name, person.status) = (name, status);
        }
        let is_due = person
            .answered
            .is_none_or(|answered| now.since(answered) >= ANSWER_AGAIN);
        let asks = message.kind == Kind::Ping && !who.is_ours();
        // Who was killed and started again is still thought to be here, and knows of nobody.
        let started = message.lines.number("STARTED");
        let starts = started > person.started && person.address == Some(from);
        if starts || comes {
            person.started = started;
        }
        if (comes || starts || asks && is_due) && !cx.config().is_looking {
            person.answered = Some(now);
            self.introduce(from, cx);
            if !who.is_ours() {
                self.send_picture(from, cx);
            }
        }
        if is_news {
            self.tell_of(who, Event::Here, cx);
            self.save_person(who, false, cx);
        }
        if comes {
            self.warn_of_new_key(who, cx);
        }
        if comes || starts {
            self.resume(who, cx);
        }
    }

    /// Somebody says goodbye.
    pub(crate) fn part(&mut self, who: &Who, cx: &mut Cx<'_, Self>) {
        let gone = self.people.get_mut(who).map(|person| person.address.take());
        if gone.flatten().is_some() {
            self.tell_of(who, Event::Gone, cx);
        }
    }

    /// Sets a timer for whoever is silent for too long first.
    pub(crate) fn watch_silence(&mut self, cx: &mut Cx<'_, Self>) {
        let here = self
            .people
            .iter()
            .filter(|(_, person)| person.address.is_some());
        let Some(first) = here
            .map(|(who, person)| Self::silent_at(who, person, cx))
            .min()
        else {
            return;
        };
        if self.watch.is_none_or(|watch| first < watch) {
            self.watch = Some(first);
            cx.wake_in(first.since(cx.now()), Timer::Silence);
        }
    }

    fn silent_at(who: &Who, person: &Person, cx: &Cx<'_, Self>) -> Time {
        let config = cx.config();
        let limit = if who.is_ours() {
            config.silence
        } else {
            config.long_silence
        };
        person.heard + limit
    }

    pub(crate) fn look_for_silence(&mut self, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        if self.watch.is_none_or(|watch| watch > now) {
            return;
        }
        self.watch = None;
        let is_silent = |(who, person): &(&Who, &Person)| {
            person.address.is_some() && Self::silent_at(who, person, cx) <= now
        };
        let silent: Vec<Who> = self
            .people
            .iter()
            .filter(is_silent)
            .map(|(who, _)| who.clone())
            .collect();
        for who in silent {
            self.part(&who, cx);
        }
        self.watch_silence(cx);
    }

    pub(crate) fn tell_of(
        &self,
        who: &Who,
        event: fn(crate::Contact) -> Event,
        cx: &mut Cx<'_, Self>,
    ) {
        if let Some(person) = self.people.get(who) {
            cx.emit(event(self.contact(who, person)));
        }
    }

    pub(crate) fn forget_person(&mut self, who: &Who, cx: &mut Cx<'_, Self>) {
        self.part(who, cx);
        self.people.remove(who);
        cx.unsave(("person", row_of(who)));
    }

    /// Saves what is known of somebody, from the first time that it matters.
    pub(crate) fn save_person(&mut self, who: &Who, matters: bool, cx: &mut Cx<'_, Self>) {
        if let Some(person) = self.people.get_mut(who)
            && (matters || person.is_kept)
        {
            person.is_kept = true;
            cx.save(("person", row_of(who)), person.save(who));
        }
    }
}

/// Under which number somebody is saved.
fn row_of(who: &Who) -> u64 {
    Key::of(who.to_string().as_bytes()).high()
}
