//! [`Chat`]: one person's messenger, put together.

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use peerglass_core::{Cx, Operation, Peer, Protocol, Saved, Time};

use crate::files::Files;
use crate::games::{self, Games};
use crate::groups::{self, Groups};
use crate::history::{Change, Entry, History};
use crate::keys::{Proof, Secret, prove};
use crate::lines::{Lines, Style};
use crate::message::{Kind, Message};
use crate::outbox::Outbox;
use crate::people::{Details, People, Unclear, Who};
use crate::pictures;
use crate::posts::Posts;
use crate::relay::RELAY_TO;
use crate::remote::Mailed;
use crate::talk::{Command, Config, Contact, Event, Picture, Timer};
use crate::user;

/// Announcements at the start: the first ones may be lost.
const EARLY: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(4)];

/// One person's messenger. See the [crate documentation](crate).
#[derive(Clone, Debug)]
pub struct Chat {
    pub(crate) secret: Secret,
    pub(crate) profile: Profile,
    pub(crate) picture: Option<Picture>,
    pub(crate) posts: Posts,
    pub(crate) people: People,
    pub(crate) history: History,
    pub(crate) outbox: Outbox,
    pub(crate) mailed: Mailed,
    pub(crate) groups: Groups,
    pub(crate) games: Games,
    pub(crate) files: Files,
    /// Tokens that were taken back, as hashes, and until when they would have held.
    pub(crate) revoked: BTreeMap<u64, u64>,
    /// Ids of messages that came, as hashes, and until when they are remembered.
    pub(crate) seen: BTreeMap<u64, Time>,
    /// The same, the first to be forgotten first.
    pub(crate) seen_order: VecDeque<u64>,
    /// Entries up to this one were shown.
    shown: u64,
    /// How many announcements there were.
    announced: usize,
    /// When this life of the peer began.
    pub(crate) started: Time,
    /// When somebody may next have been silent for too long.
    pub(crate) watch: Option<Time>,
}

/// Who one is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Profile {
    /// The part of the user id before the `@`.
    pub(crate) user: String,
    pub(crate) name: String,
    pub(crate) status: String,
}

impl Chat {
    /// The messenger of somebody new. `seed` is 32 random bytes from a source fit for keys; `user`
    /// is the part of the user id before the `@` ([`user::flaw_of_name`]).
    #[must_use]
    pub fn new(seed: &[u8; 32], user: &str) -> Self {
        let profile = Profile {
            user: user.to_owned(),
            ..Profile::default()
        };
        Self::with(Secret::new(seed), profile)
    }

    fn with(secret: Secret, profile: Profile) -> Self {
        Self {
            secret,
            profile,
            picture: None,
            posts: Posts::default(),
            people: People::default(),
            history: History::default(),
            outbox: Outbox::default(),
            mailed: Mailed::default(),
            groups: Groups::new(),
            games: Games::new(),
            files: Files::default(),
            revoked: BTreeMap::new(),
            seen: BTreeMap::new(),
            seen_order: VecDeque::new(),
            shown: 0,
            announced: 0,
            started: Time::ZERO,
            watch: None,
        }
    }

    /// Returns the details of a contact from one of this peer's events.
    #[must_use]
    pub fn details(&self, contact: &Contact) -> Details {
        self.people.details(contact)
    }

    /// Returns the [fingerprint](crate::keys::Public::fingerprint) of this peer's own key.
    #[must_use]
    pub fn fingerprint(&self) -> String {
        self.secret.public().fingerprint()
    }

    /// Returns the [label](Contact::label) of every known peer.
    pub fn labels(&self) -> impl Iterator<Item = String> {
        self.people.iter().map(|(who, _)| self.people.label(who))
    }

    pub(crate) fn me(&self) -> Who {
        Who::Key(self.secret.public())
    }

    /// This peer's user id, as `peer` sees it.
    pub(crate) fn user_for(&self, peer: Peer, cx: &Cx<'_, Self>) -> String {
        let host = cx.config().hosts.mine(cx.me(), peer);
        format!("{}@{host}", self.profile.user)
    }

    /// Signs `message` and sends it.
    pub(crate) fn send(&self, to: Peer, mut message: Message, cx: &mut Cx<'_, Self>) {
        self.secret.sign(&mut message);
        cx.send(to, message);
    }

    /// Sends what is for one person: sealed, if they have a key.
    pub(crate) fn send_to(&self, who: &Who, at: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        match who {
            Who::Key(key) => {
                let mut sealed = self.secret.wrap(&message, *key);
                if self.relay_at(who, at, cx).is_some() {
                    sealed.lines.set(RELAY_TO, key);
                }
                self.send(at, sealed, cx);
            }
            Who::User(_) => self.send(at, message, cx),
        }
    }

    /// Notes that a message was not taken, for whoever watches.
    pub(crate) fn drop_it(from: Peer, kind: Kind, why: &'static str, cx: &mut Cx<'_, Self>) {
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

    pub(crate) fn refuse(why: impl Into<String>, cx: &mut Cx<'_, Self>) {
        cx.emit(Event::Refused { why: why.into() });
    }

    /// Puts an entry into the history, on disk, and shows it.
    pub(crate) fn note(&mut self, entry: Entry, cx: &mut Cx<'_, Self>) -> u64 {
        let (entry, changes) = self.history.add(entry, cx.config().history);
        Self::keep(History::ROW, changes, cx);
        let number = entry.number;
        cx.emit(Event::Said {
            entry,
            is_again: false,
        });
        number
    }

    pub(crate) fn keep(
        row: &'static str,
        changes: impl IntoIterator<Item = Change>,
        cx: &mut Cx<'_, Self>,
    ) {
        for (number, value) in changes {
            match value {
                Some(value) => cx.save((row, number), value),
                None => cx.unsave((row, number)),
            }
        }
    }

    /// Resolves the name of a receiver, and refuses one that is blocked.
    pub(crate) fn mean(&self, text: &str, cx: &mut Cx<'_, Self>) -> Option<Who> {
        let who = self.resolve(text, cx)?;
        if self.is_blocked(&who) {
            let label = self.people.label(&who);
            Self::refuse(format!("{label} is blocked: UNBLOCK {label} ends that"), cx);
            return None;
        }
        Some(who)
    }

    /// Resolves a name, and tells the user if it is unknown or ambiguous.
    pub(crate) fn resolve(&self, text: &str, cx: &mut Cx<'_, Self>) -> Option<Who> {
        match self.people.find(text) {
            Ok(who) => Some(who),
            Err(Unclear::Nobody) if self.group_ids().any(|id| id == text) => {
                let why =
                    format!("{text} is a group, not a person: GROUP {text} TEXT writes to it");
                Self::refuse(why, cx);
                None
            }
            Err(unclear) => {
                Self::refuse(unclear.explain(text), cx);
                None
            }
        }
    }

    fn myself(&self, cx: &Cx<'_, Self>) -> Contact {
        let lan = cx.config().lan.first().copied().unwrap_or(cx.me());
        Contact {
            label: self.profile.user.clone(),
            user: self.user_for(lan, cx),
            name: self.profile.name.clone(),
            status: self.profile.status.clone(),
            key: Some(self.secret.public().short()),
            is_here: true,
            follows: false,
            followed: false,
        }
    }

    fn save_profile(&self, cx: &mut Cx<'_, Self>) {
        let lines = Lines::new()
            .with("USER", &self.profile.user)
            .with("NAME", &self.profile.name)
            .with("STATUS", &self.profile.status);
        cx.save("profile", lines.encode(Style::Spaced));
    }

    fn change_profile(
        &mut self,
        user: Option<String>,
        name: Option<String>,
        status: Option<String>,
        cx: &mut Cx<'_, Self>,
    ) {
        if let Some((user, flaw)) = user
            .as_deref()
            .and_then(|user| Some((user, user::flaw_of_name(user)?)))
        {
            return Self::refuse(format!("{user:?} cannot be a user name: {flaw}"), cx);
        }
        let before = self.profile.clone();
        let profile = &mut self.profile;
        profile.user = user.unwrap_or_else(|| before.user.clone());
        profile.name = name.unwrap_or_else(|| before.name.clone());
        profile.status = status.unwrap_or_else(|| before.status.clone());
        if *profile != before {
            self.save_profile(cx);
            self.announce(Kind::Profile, cx);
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
        cx.save("secret", self.secret.seed());
        self.save_profile(cx);
        self.posts.save(cx);
        self.begin(cx);
    }

    fn restore(saved: &Saved, cx: &mut Cx<'_, Self>) -> Option<Self> {
        let seed: [u8; 32] = saved.get("secret")?.try_into().ok()?;
        let (lines, ..) = Lines::parse(saved.get("profile")?).ok()?;
        let text = |key| lines.get(key).unwrap_or_default().to_owned();
        let profile = Profile {
            user: text("USER"),
            name: text("NAME"),
            status: text("STATUS"),
        };
        let mut chat = Self::with(Secret::new(&seed), profile);
        chat.picture = pictures::restore(saved);
        chat.posts = Posts::restore(saved);
        chat.people = People::restore(saved.row("person").map(|(_, value)| value));
        chat.history = History::restore(saved);
        chat.outbox = Outbox::restore(saved);
        chat.groups = groups::restore(saved);
        chat.games = games::restore(saved);
        chat.remember_seen(saved);
        let shown = saved.get("shown").and_then(|value| value.try_into().ok());
        chat.shown = shown.map_or(0, u64::from_be_bytes);
        let unshown = chat.history.after(chat.shown);
        for entry in unshown.filter(|entry| entry.from.is_some()).cloned() {
            cx.emit(Event::Said {
                entry,
                is_again: true,
            });
        }
        chat.watch_outbox(cx);
        chat.restore_shares(saved, cx);
        chat.begin(cx);
        Some(chat)
    }

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        let proof = prove(&message);
        if proof == Proof::By(self.secret.public()) {
            // A broadcast comes back to whoever sent it.
            return;
        }
        if let Err(why) = self.take(from, &message, proof, cx) {
            Self::drop_it(from, message.kind, why, cx);
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        match timer {
            Timer::Announce => {
                let next = EARLY.get(self.announced).copied();
                cx.wake_in(next.unwrap_or(cx.config().announce), Timer::Announce);
                self.announced += 1;
                self.announce(Kind::Ping, cx);
                self.answer_the_unanswered(cx);
                self.mail_rejected_letters(cx);
            }
            Timer::Silence => self.look_for_silence(cx),
            Timer::Late { attempt } => self.late(attempt, cx),
            Timer::File { entry } => self.look_at_file(entry, cx),
            Timer::Expired { entry } => self.expire(entry, cx),
        }
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_, Self>) {
        match command {
            Command::Dm { to, text } => self.say_to(&to, &text, cx),
            Command::Post { text } => self.post(&text, cx),
            Command::Follow { whom, follows } => self.follow(&whom, follows, cx),
            Command::Like { which, likes } => self.like(&which, likes, cx),
            Command::Invite { group, names } => self.invite(&group, &names, cx),
            Command::Expel { group, name } => self.expel(&group, name.as_deref(), cx),
            Command::Group { group, text } => self.say_in(&group, &text, cx),
            Command::Groups => cx.emit(Event::Groups(self.groups())),
            Command::Play { with, at } => self.play(&with, at, cx),
            Command::Forfeit { with } => self.forfeit(&with, cx),
            Command::SendFile { to, name, bytes } => self.offer(&to, &name, bytes, cx),
            Command::Share(offer) => self.offer_share(offer, cx),
            Command::Changed { id } => self.share_changed(id, cx),
            Command::Trust { whom } => self.trust(&whom, cx),
            Command::Accept { which, is_wanted } => self.accept(&which, is_wanted, cx),
            Command::Stored { number, place } => self.stored(number, place, cx),
            Command::Profile { user, name, status } => self.change_profile(user, name, status, cx),
            Command::Picture(picture) => self.set_picture(picture, cx),
            Command::Me => cx.emit(Event::Me(self.myself(cx))),
            Command::People => {
                let all = self.people.iter();
                let all = all.map(|(who, person)| self.people.contact(who, person));
                cx.emit(Event::People(all.collect()));
            }
            Command::History { with, word, most } => {
                let found =
                    self.history
                        .search(&self.people, with.as_deref(), word.as_deref(), most);
                cx.emit(Event::History(found));
            }
            Command::Shown { number } => {
                if number > self.shown {
                    self.shown = number;
                    cx.save("shown", number.to_be_bytes());
                }
            }
            Command::Announce => self.announce(Kind::Profile, cx),
            Command::Leave => self.leave(cx),
        }
    }

    /// Timeouts show it anyway, and a refusal may be about one of several ports.
    fn on_unreachable(&mut self, _peer: Peer, _cx: &mut Cx<'_, Self>) {}

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        for (_, person) in self.people.iter() {
            let remote = person.link.as_ref().and_then(|link| link.peer);
            person
                .address
                .into_iter()
                .chain(remote)
                .for_each(&mut *visit);
        }
    }
}

impl Chat {
    fn begin(&mut self, cx: &mut Cx<'_, Self>) {
        self.started = cx.now();
        self.probe(cx);
        self.announce(Kind::Profile, cx);
        self.discover(cx);
        cx.wake_in(EARLY[0], Timer::Announce);
        self.announced = 1;
    }
}
