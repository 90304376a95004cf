//! [`Chat`]: the top-level state machine of one user's messenger.

use peerglass_core::{Cx, Operation, Peer, Protocol, Saved};

use crate::files::Files;
use crate::games::Games;
use crate::held::Held;
use crate::history::{Change, Entry, History};
use crate::inbox::Inbox;
use crate::interface::{Command, Config, Event, Timer};
use crate::keys::{Verification, verify};
use crate::message::{Kind, Message};
use crate::outbox::Outbox;
use crate::people::{Contact, Details};
use crate::posts::Posts;
use crate::remote::MailOutbox;
use crate::roster::Roster;

/// One user's messenger. See the [crate documentation](crate).
#[derive(Clone, Debug)]
pub struct Chat {
    pub(crate) roster: Roster,
    pub(crate) posts: Posts,
    pub(crate) history: History,
    pub(crate) outbox: Outbox,
    pub(crate) mail_outbox: MailOutbox,
    pub(crate) games: Games,
    pub(crate) files: Files,
    pub(crate) inbox: Inbox,
    pub(crate) held: Held,
}

impl Chat {
    /// Creates a messenger with a new identity. `seed` is 32 bytes from a cryptographically secure
    /// RNG. `user` is the part of the user id before the `@` ([`crate::user::flaw_of_name`]).
    #[must_use]
    pub fn new(seed: &[u8; 32], user: &str) -> Self {
        Self::with(Roster::new(seed, user), &Saved::new())
    }

    fn with(roster: Roster, saved: &Saved) -> Self {
        Self {
            roster,
            posts: Posts::restore(saved),
            history: History::restore(saved),
            outbox: Outbox::restore(saved),
            mail_outbox: MailOutbox::default(),
            games: Games::restore(saved),
            files: Files::default(),
            inbox: Inbox::restore(saved),
            held: Held::restore(saved),
        }
    }

    /// Returns the details of a contact from one of this peer's events.
    #[must_use]
    pub fn details(&self, contact: &Contact) -> Details {
        self.roster.people().details(contact)
    }

    /// Returns the [fingerprint](crate::keys::PublicKey::fingerprint) of this peer's own key.
    #[must_use]
    pub fn fingerprint(&self) -> String {
        self.roster.secret().public().fingerprint()
    }

    /// Returns the [label](Contact::label) of every known peer.
    pub fn labels(&self) -> impl Iterator<Item = String> {
        self.roster.people().contacts().map(|it| it.label)
    }

    /// Adds `encrypt` and `decrypt` steps to the trace, whose field `plaintext` is a whole message.
    /// It is off by default, because steps may be recorded.
    pub(crate) fn reveal_plaintext(&mut self, is_on: bool) {
        self.roster.reveals_plaintext = is_on;
    }

    /// Records a `drop` step in the trace for a rejected message.
    pub(crate) fn trace_drop(from: Peer, kind: Kind, why: &'static str, cx: &mut Cx<'_, Self>) {
        let wire = Operation {
            protocol: "lsnp",
            number: 0,
        };
        cx.step(wire, |step| {
            step.named("drop")
                .with("peer", from)
                .with("type", kind.word())
                .with("why", why)
        });
    }

    /// Tells the user why a command was rejected.
    pub(crate) fn refuse(why: impl Into<String>, cx: &mut Cx<'_, Self>) {
        cx.emit(Event::Refused { why: why.into() });
    }

    /// Appends an entry to the history, saves it and emits it. Returns its number.
    pub(crate) fn add_entry(
        &mut self,
        entry: Entry,
        clock: Option<u64>,
        cx: &mut Cx<'_, Self>,
    ) -> u64 {
        let (entry, changes) = self.history.add(entry, clock, cx.config().history);
        Self::save_entries(changes, cx);
        let number = entry.number;
        cx.emit(Event::Said {
            entry,
            is_again: false,
        });
        number
    }

    pub(crate) fn save_entries(changes: impl IntoIterator<Item = Change>, cx: &mut Cx<'_, Self>) {
        for (number, value) in changes {
            match value {
                Some(value) => cx.save((History::ROW, number), value),
                None => cx.unsave((History::ROW, number)),
            }
        }
    }
}

impl Protocol for Chat {
    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        cx.save("secret", self.roster.secret().seed());
        self.roster.save_profile(cx);
        self.posts.save(cx);
        self.roster.begin(cx);
    }

    fn restore(saved: &Saved, cx: &mut Cx<'_, Self>) -> Option<Self> {
        let mut chat = Self::with(Roster::restore(saved)?, saved);
        for entry in chat.history.unshown().cloned() {
            cx.emit(Event::Said {
                entry,
                is_again: true,
            });
        }
        chat.arm_expiry_timers(cx);
        chat.restore_shares(saved, cx);
        chat.roster.begin(cx);
        Some(chat)
    }

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        let verification = verify(&message);
        if verification == Verification::SignedBy(self.roster.secret().public()) {
            // A sender receives its own broadcasts.
            return;
        }
        if let Err(why) = self.receive(from, &message, verification, cx) {
            Self::trace_drop(from, message.kind, why, cx);
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        match timer {
            Timer::Announce => {
                self.roster.schedule_announcement(cx);
                self.roster.announce(Kind::Ping, cx);
                self.roster.send_deferred_replies(cx);
                self.retry_rejected_mail(cx);
                self.repeat_held(cx);
                self.held.expire(cx);
            }
            Timer::Silence => self.roster.on_idle_timer(cx),
            Timer::Late { attempt } => self.on_ack_timeout(attempt, cx),
            Timer::File { entry } => self.on_file_timer(entry, cx),
            Timer::Expired { entry } => self.expire(entry, cx),
        }
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_, Self>) {
        match command {
            Command::Dm { to, text } => self.send_dm(&to, &text, cx),
            Command::Post { text } => self.post(&text, cx),
            Command::Follow { whom, follows } => self.follow(&whom, follows, cx),
            Command::Like { which, likes } => self.like(&which, likes, cx),
            Command::Invite { group, names } => self.invite(&group, &names, cx),
            Command::Expel { group, name } => self.remove_member(&group, name.as_deref(), cx),
            Command::Group { group, text } => self.send_group_message(&group, &text, cx),
            Command::Groups => cx.emit(Event::Groups(self.list_groups())),
            Command::Play { with, at } => self.play(&with, at, cx),
            Command::Forfeit { with } => self.forfeit(&with, cx),
            Command::SendFile { to, name, bytes } => self.offer(&to, &name, bytes, cx),
            Command::Share(offer) => self.offer_share(offer, cx),
            Command::Changed { id } => self.share_changed(id, cx),
            Command::Trust { whom } => self.trust(&whom, cx),
            Command::Accept { which, is_wanted } => self.accept(&which, is_wanted, cx),
            Command::Stored { number, place } => self.stored(number, place, cx),
            Command::Profile { user, name, status } => {
                self.roster.change_profile(user, name, status, cx)
            }
            Command::Picture(picture) => self.roster.set_picture(picture, cx),
            Command::Me => cx.emit(Event::Me(self.roster.myself(cx))),
            Command::People => cx.emit(Event::People(self.roster.people().contacts().collect())),
            Command::History { with, word, most } => {
                let with = with.as_deref();
                let word = word.as_deref();
                let found = self.history.search(self.roster.people(), with, word, most);
                cx.emit(Event::History(found));
            }
            Command::Shown { number } => {
                if self.history.mark_shown(number) {
                    cx.save(History::SHOWN, number.to_be_bytes());
                }
            }
            Command::Announce => self.roster.announce(Kind::Profile, cx),
            Command::Leave => self.roster.leave(cx),
        }
    }

    /// Does nothing: timeouts detect the failure, and the error may concern only one of several
    /// ports.
    fn on_unreachable(&mut self, _peer: Peer, _cx: &mut Cx<'_, Self>) {}

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        for (_, person) in self.roster.people().iter() {
            let remote = person.link.as_ref().and_then(|link| link.peer);
            person
                .address
                .into_iter()
                .chain(remote)
                .for_each(&mut *visit);
        }
    }
}
