//! [`People`]: the table of known peers, with their addresses and names.
//!
//! A peer that signs is identified by its key, whatever its name, address and port. Other peers are
//! identified by their user id, which can be forged.
//!
//! ```text
//!   alice@10.0.0.2 ─┬─ signed by key 3f9a ──▶ alice#3f9a…    the same identity at any address
//!                   ├─ signed by key 77b0 ──▶ alice#77b0…    another alice
//!                   └─ not signed ──────────▶ alice@10.0.0.2 unauthenticated
//! ```

use core::fmt;
use std::collections::BTreeMap;

use peerglass_core::{Key, Peer, Saved, Time};

use crate::keys::PublicKey;
use crate::lines::{Lines, Style};
use crate::message::Kind;
use crate::user;

/// The identity of a sender or recipient.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Who {
    /// A peer that signs, identified by its public key.
    Key(PublicKey),
    /// A peer that does not sign, identified by its user id.
    User(String),
}

impl Who {
    /// Parses the saved form of a [`Who`].
    pub(crate) fn parse(text: &str) -> Option<Self> {
        match text.strip_prefix("key:") {
            Some(key) => PublicKey::parse(key).map(Who::Key),
            None => user::split(text).map(|_| Who::User(text.to_owned())),
        }
    }

    /// Returns whether the peer runs this implementation: it signs, persists the ids of received
    /// messages, and can decrypt.
    #[must_use]
    pub const fn is_ours(&self) -> bool {
        matches!(self, Who::Key(_))
    }
}

impl fmt::Display for Who {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Who::Key(key) => write!(f, "key:{key}"),
            Who::User(user) => f.write_str(user),
        }
    }
}

/// A peer as it is presented to the user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contact {
    /// The name that selects this contact in commands.
    pub label: String,
    /// The user id.
    pub user: String,
    /// The display name that the contact chose.
    pub name: String,
    /// The contact's status line.
    pub status: String,
    /// The first digits of the key's [fingerprint](crate::Details::fingerprint). `None` if the
    /// contact does not sign, in which case any host on the LAN can read the conversation.
    pub key: Option<String>,
    /// `true` if the contact is present.
    pub is_here: bool,
    /// `true` if the contact follows this peer.
    pub follows: bool,
    /// `true` if this peer follows the contact.
    pub followed: bool,
}

/// Additional information about a [`Contact`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Details {
    /// The [fingerprint](PublicKey::fingerprint) of the contact's key, or `None` if it does not
    /// sign.
    pub fingerprint: Option<String>,
    /// `true` if the contact is [blocked](crate::Chat::block).
    pub is_blocked: bool,
}

/// The sender of a message, and the path by which the message arrived.
#[derive(Clone, Debug)]
pub(crate) struct Sender {
    pub(crate) who: Who,
    pub(crate) user: String,
    pub(crate) from: Peer,
    /// The group creator at `from` that forwarded the message, if any.
    pub(crate) relay: Option<Who>,
    /// `true` if the message came through the mail service, and is acknowledged through it.
    pub(crate) is_by_mail: bool,
}

/// The route to a contact outside the LAN.
#[derive(Clone, Debug)]
pub(crate) struct Link {
    /// The driver's record of the contact. It is saved, and not interpreted.
    pub(crate) record: String,
    /// The handle for datagrams, or `None` if the mail service is not running.
    pub(crate) peer: Option<Peer>,
}

/// The state of a known peer.
#[derive(Clone, Debug, Default)]
pub(crate) struct Person {
    /// The user id that the peer last used.
    pub(crate) user: String,
    /// The display name, or empty if the peer gave none.
    pub(crate) name: String,
    /// The status line.
    pub(crate) status: String,
    /// The id of the last profile picture that was shown.
    pub(crate) picture: String,
    /// The current address, or `None` if the peer is absent.
    pub(crate) address: Option<Peer>,
    /// The group creator at `address`, if there is no direct path.
    pub(crate) relay: Option<Who>,
    /// The route outside the LAN, if the peer is a remote contact.
    pub(crate) link: Option<Link>,
    /// The time of the last message from the peer.
    pub(crate) last_seen: Time,
    /// The time when the peer was last sent a profile or a discovery reply.
    pub(crate) last_reply: Option<Time>,
    /// `true` if the reply to an announcement is deferred by the rate limit.
    pub(crate) has_deferred_reply: bool,
    /// The peer's last start time, by its own clock.
    pub(crate) started: Option<u64>,
    /// The line style that the peer uses, and that is used to write to it.
    pub(crate) style: Style,
    /// `true` if the peer uses the older dialect, which has no acknowledgements.
    pub(crate) is_legacy: bool,
    /// `true` if the peer has stated that it listens on its source port.
    pub(crate) listens_on_source_port: bool,
    /// The message types that the peer has acknowledged since it became present.
    pub(crate) acknowledged: Vec<Kind>,
    /// The id of the peer's first announcement in the older dialect.
    pub(crate) first_id: Option<String>,
    /// The timestamp of the peer's last signed announcement, by its own clock.
    pub(crate) stamp: u64,
    /// The number of seconds by which the peer's clock is ahead of the local one.
    pub(crate) clock_offset: i64,
    /// The nonce that the peer must sign before an earlier timestamp is accepted.
    pub(crate) challenge: Option<String>,
    pub(crate) is_blocked: bool,
    /// `true` if the peer is saved across restarts.
    pub(crate) is_persistent: bool,
    /// `true` if the peer follows the local user.
    pub(crate) follows: bool,
    /// `true` if the local user follows the peer.
    pub(crate) followed: bool,
}

impl Person {
    fn new(user: &str) -> Self {
        Self {
            user: user.to_owned(),
            ..Self::default()
        }
    }

    /// Returns whether the peer takes precedence in name lookups. Blocked peers do not, nor do
    /// absent peers that were never saved.
    fn has_precedence(&self) -> bool {
        !self.is_blocked && (self.address.is_some() || self.is_persistent)
    }

    /// Returns the part of the user id before the `@`.
    pub(crate) fn short(&self) -> &str {
        user::split(&self.user).map_or(&self.user, |(name, _)| name)
    }

    /// Serializes the peer for storage. The address is omitted, and rediscovered after a restart.
    pub(crate) fn save(&self, who: &Who) -> Vec<u8> {
        let flag = |is: bool| u8::from(is);
        let mut lines = Lines::new()
            .with("WHO", who)
            .with("USER", &self.user)
            .with("NAME", &self.name)
            .with("STATUS", &self.status)
            .with("PICTURE", &self.picture)
            .with("FOLLOWS", flag(self.follows))
            .with("FOLLOWED", flag(self.followed))
            .with("BLOCKED", flag(self.is_blocked))
            .with("HEARD", self.last_seen.as_secs());
        if let Some(link) = &self.link {
            lines.set("REMOTE", &link.record);
        }
        lines.encode(Style::Spaced)
    }

    fn restore(value: &[u8]) -> Option<(Who, Self)> {
        let (lines, ..) = Lines::parse(value).ok()?;
        let text = |key| lines.get(key).unwrap_or_default().to_owned();
        let person = Self {
            name: text("NAME"),
            status: text("STATUS"),
            picture: text("PICTURE"),
            follows: lines.number("FOLLOWS") == Some(1),
            followed: lines.number("FOLLOWED") == Some(1),
            is_blocked: lines.number("BLOCKED") == Some(1),
            is_persistent: true,
            link: lines.get("REMOTE").map(|record| Link {
                record: record.to_owned(),
                peer: None,
            }),
            last_seen: Time::from_secs(lines.number("HEARD")?.min(u64::from(u32::MAX))),
            ..Self::new(lines.get("USER")?)
        };
        Some((Who::parse(lines.get("WHO")?)?, person))
    }
}

/// A name lookup error: the name is unknown or ambiguous.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LookupError {
    Unknown,
    /// The full names of the peers that match.
    Ambiguous(Vec<String>),
}

impl LookupError {
    /// Returns the error message for the name `text`.
    pub(crate) fn explain(&self, text: &str) -> String {
        match self {
            Self::Unknown => format!("nobody here is called {text}: LIST shows who is"),
            Self::Ambiguous(names) => {
                let names = names.join(", ");
                format!("{text} may be one of several: type one of {names}")
            }
        }
    }
}

/// Returns the name under which a person is saved.
pub(crate) fn storage_key(who: &Who) -> (&'static str, u64) {
    ("person", Key::of(who.to_string().as_bytes()).high())
}

/// All known peers.
#[derive(Clone, Debug, Default)]
pub(crate) struct People {
    all: BTreeMap<Who, Person>,
}

impl People {
    pub(crate) fn restore(saved: &Saved) -> Self {
        let rows = saved.row("person").map(|(_, value)| value);
        Self {
            all: rows.filter_map(Person::restore).collect(),
        }
    }

    pub(crate) fn get(&self, who: &Who) -> Option<&Person> {
        self.all.get(who)
    }

    /// Returns a peer and its address, if it is present.
    pub(crate) fn present(&self, who: &Who) -> Option<(&Person, Peer)> {
        let person = self.all.get(who)?;
        Some((person, person.address?))
    }

    pub(crate) fn get_mut(&mut self, who: &Who) -> Option<&mut Person> {
        self.all.get_mut(who)
    }

    pub(crate) fn remove(&mut self, who: &Who) {
        self.all.remove(who);
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Who, &Person)> {
        self.all.iter()
    }

    /// Returns the peers that are present.
    pub(crate) fn all_present(&self) -> impl Iterator<Item = (&Who, &Person)> {
        self.iter().filter(|(_, person)| person.address.is_some())
    }

    /// Inserts a peer if it is new, evicting another if the table is full. Returns the evicted
    /// peer, if any, inside `Some`. Returns `None` if there is no room.
    pub(crate) fn admit(&mut self, who: &Who, user: &str, limit: usize) -> Option<Option<Who>> {
        if self.all.contains_key(who) {
            return Some(None);
        }
        let mut evicted = None;
        if self.all.len() >= limit {
            let is_evictable = |person: &Person| {
                person.address.is_none()
                    && !person.follows
                    && !person.followed
                    && !person.is_blocked
                    && person.link.is_none()
            };
            let candidates = self.all.iter().filter(|(_, person)| is_evictable(person));
            let oldest =
                candidates.min_by_key(|(_, person)| (person.is_persistent, person.last_seen));
            let oldest = oldest.map(|(who, _)| who.clone())?;
            self.all.remove(&oldest);
            evicted = Some(oldest);
        }
        self.all.insert(who.clone(), Person::new(user));
        Some(evicted)
    }

    /// Returns a person as the application sees them.
    pub(crate) fn contact(&self, who: &Who, person: &Person) -> Contact {
        Contact {
            label: self.label(who),
            user: person.user.clone(),
            name: person.name.clone(),
            status: person.status.clone(),
            key: match who {
                Who::Key(key) => Some(key.short()),
                Who::User(_) => None,
            },
            is_here: person.address.is_some(),
            follows: person.follows,
            followed: person.followed,
        }
    }

    pub(crate) fn contacts(&self) -> impl Iterator<Item = Contact> {
        self.iter().map(|(who, it)| self.contact(who, it))
    }

    /// Returns the details of a contact.
    pub(crate) fn details(&self, contact: &Contact) -> Details {
        let mut people = self.iter();
        let found = people
            .find(|(who, person)| person.user == contact.user && self.label(who) == contact.label);
        found.map_or_else(Details::default, |(who, person)| Details {
            fingerprint: match who {
                Who::Key(key) => Some(key.fingerprint()),
                Who::User(_) => None,
            },
            is_blocked: person.is_blocked,
        })
    }

    /// Returns the user name of a peer, or its full name if another peer has that user name too.
    pub(crate) fn label(&self, who: &Who) -> String {
        let is_unique = |person: &&Person| {
            let mut namesakes = self.namesakes(who, person.short());
            !namesakes.any(|(_, other)| other.has_precedence() || !person.has_precedence())
        };
        match self.all.get(who).filter(is_unique) {
            Some(person) => person.short().to_owned(),
            None => self.full_name(who),
        }
    }

    /// Returns a peer's user name with the start of its key, or else its whole user id.
    fn full_name(&self, who: &Who) -> String {
        let key = match who {
            Who::Key(key) => key,
            Who::User(user) => return user.clone(),
        };
        let (short, digits) = (self.all.get(who).map_or("", Person::short), key.short());
        // An impostor can generate a key with the same first digits.
        let collides = |other: &Who| matches!(other, Who::Key(other) if other.short() == digits);
        match self.namesakes(who, short).any(|(other, _)| collides(other)) {
            true => format!("{short}#{}", key.fingerprint()),
            false => format!("{short}#{digits}"),
        }
    }

    /// Returns the peers other than `who` with the user name `short`.
    fn namesakes(&self, who: &Who, short: &str) -> impl Iterator<Item = (&Who, &Person)> {
        self.iter()
            .filter(move |(other, it)| *other != who && it.short().eq_ignore_ascii_case(short))
    }

    /// Resolves a name, a user id, or a name with a fingerprint prefix. An unknown peer that is
    /// present does not shadow a saved contact of the same name that is absent.
    pub(crate) fn find(&self, text: &str) -> Result<Who, LookupError> {
        match &self.matching(text)[..] {
            [] => Err(LookupError::Unknown),
            [who] => Ok((*who).clone()),
            several => Err(LookupError::Ambiguous(
                several.iter().map(|who| self.full_name(who)).collect(),
            )),
        }
    }

    /// Returns the peers that `text` may mean.
    pub(crate) fn matching(&self, text: &str) -> Vec<&Who> {
        let (name, key) = text.split_once('#').unwrap_or((text, ""));
        let is_match = |(who, person): &(&Who, &Person)| {
            let key_fits = match who {
                Who::Key(public) => public.fingerprint().starts_with(&key.to_ascii_lowercase()),
                Who::User(_) => key.is_empty(),
            };
            let names = [&*person.user, person.short(), &*person.name];
            key_fits
                && (name.is_empty() && !key.is_empty()
                    || names.iter().any(|known| known.eq_ignore_ascii_case(name)))
        };
        let mut found = Vec::from_iter(self.all.iter().filter(is_match));
        if found.iter().any(|(_, person)| person.has_precedence()) {
            found.retain(|(_, person)| person.has_precedence());
        }
        found.into_iter().map(|(who, _)| who).collect()
    }
}
