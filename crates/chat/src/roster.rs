//! [`Roster`]: this peer's identity, the peers that it knows, and the route to each of them.
//!
//! This is the lower layer of [`Chat`]. It has no access to the history, outbox, files or games.
//!
//! | module | contents |
//! |---|---|
//! | `presence`, `pictures` | announcements and silence; profile pictures |
//! | `clocks` | clock offsets, and clocks that are set back |
//! | `dialects` | encoding for other implementations |
//! | `groups`, `relay` | group membership; relaying between members that have no direct path |

mod clocks;
mod dialects;
mod groups;
mod pictures;
mod presence;
mod relay;

use peerglass_core::{Cx, Peer, Saved, Time};

use crate::interface::Picture;
use crate::keys::Secret;
use crate::lines::{Lines, Style};
use crate::message::{Kind, Message};
use crate::people::{Contact, LookupError, People, Person, Who};
use crate::{Chat, user};

pub(crate) use dialects::{Acknowledges, endpoints};
pub(crate) use groups::{FOUNDED, Group, Groups, WROTE, creator_in, digest, founded_in, join};
pub(crate) use presence::MAX_NAME_LEN;
pub(crate) use relay::RELAY_TO;

/// See the [module documentation](self).
#[derive(Clone, Debug)]
pub(crate) struct Roster {
    secret: Secret,
    profile: Profile,
    picture: Option<Picture>,
    people: People,
    groups: Groups,
    /// The number of announcements since the start.
    announced: usize,
    /// The start time of this incarnation of the peer.
    started: Time,
    /// The earliest time at which a peer may reach its idle timeout.
    idle_timer: Option<Time>,
    /// See [`Chat::reveal_plaintext`].
    pub(crate) reveals_plaintext: bool,
}

/// The local user's profile.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Profile {
    /// The part of the user id before the `@`.
    user: String,
    name: String,
    status: String,
}

impl Roster {
    pub(crate) fn new(seed: &[u8; 32], user: &str) -> Self {
        Self {
            secret: Secret::new(seed),
            profile: Profile {
                user: user.to_owned(),
                ..Profile::default()
            },
            picture: None,
            people: People::default(),
            groups: Groups::new(),
            announced: 0,
            started: Time::ZERO,
            idle_timer: None,
            reveals_plaintext: false,
        }
    }

    pub(crate) fn restore(saved: &Saved) -> Option<Self> {
        let seed: [u8; 32] = saved.get("secret")?.try_into().ok()?;
        let (lines, ..) = Lines::parse(saved.get("profile")?).ok()?;
        let text = |key| lines.get(key).unwrap_or_default().to_owned();
        let mut roster = Self::new(&seed, &text("USER"));
        roster.profile.name = text("NAME");
        roster.profile.status = text("STATUS");
        roster.picture = pictures::restore(saved);
        roster.people = People::restore(saved);
        roster.groups = groups::restore(saved);
        Some(roster)
    }

    pub(crate) fn secret(&self) -> &Secret {
        &self.secret
    }

    /// Returns the part of this peer's user id before the `@`.
    pub(crate) fn user(&self) -> &str {
        &self.profile.user
    }

    /// Returns how long `person` has been silent, counted from this peer's start at the earliest. A
    /// `last_seen` restored from disk is only a lower bound.
    pub(crate) fn absence(&self, person: &Person, now: Time) -> core::time::Duration {
        now.since(person.last_seen.max(self.started))
    }

    pub(crate) fn people(&self) -> &People {
        &self.people
    }

    pub(crate) fn person(&self, who: &Who) -> Option<&Person> {
        self.people.get(who)
    }

    pub(crate) fn person_mut(&mut self, who: &Who) -> Option<&mut Person> {
        self.people.get_mut(who)
    }

    pub(crate) fn label(&self, who: &Who) -> String {
        self.people.label(who)
    }

    pub(crate) fn is_blocked(&self, who: &Who) -> bool {
        self.people.get(who).is_some_and(|person| person.is_blocked)
    }

    /// Returns whether `who` is present through the mail service, and not on the LAN.
    pub(crate) fn is_remote(&self, who: &Who) -> bool {
        let peer = self.remote_peer(who);
        peer.is_some() && self.direct_address(who) == peer
    }

    /// Returns the handle for datagrams to a remote contact.
    pub(crate) fn remote_peer(&self, who: &Who) -> Option<Peer> {
        self.people.get(who)?.link.as_ref()?.peer
    }

    pub(crate) fn me(&self) -> Who {
        Who::Key(self.secret.public())
    }

    /// Returns this peer's user id as `peer` sees it.
    pub(crate) fn user_for(&self, peer: Peer, cx: &Cx<'_, Chat>) -> String {
        let host = cx.config().hosts.mine(cx.me(), peer);
        format!("{}@{host}", self.profile.user)
    }

    /// Signs `message` and sends it.
    pub(crate) fn send(&self, to: Peer, mut message: Message, cx: &mut Cx<'_, Chat>) {
        self.secret.sign(&mut message);
        cx.send(to, message);
    }

    /// Records the plaintext of an encrypted message in the trace, if that is enabled.
    pub(crate) fn trace_plaintext(
        &self,
        step: &'static str,
        message: &Message,
        cx: &mut Cx<'_, Chat>,
    ) {
        if self.reveals_plaintext {
            let protocol = "lsnp";
            let number = 0;
            cx.step(peerglass_core::Operation { protocol, number }, |it| {
                let text = String::from_utf8_lossy(&message.encode()).into_owned();
                it.named(step).with("plaintext", text)
            });
        }
    }

    /// Sends a message to one peer, encrypted if the peer has a key.
    pub(crate) fn send_to(&self, who: &Who, at: Peer, message: Message, cx: &mut Cx<'_, Chat>) {
        match who {
            Who::Key(key) => {
                let mut sealed = self.secret.wrap(&message, *key);
                if self.relay_at(who, at, cx).is_some() {
                    sealed.lines.set(RELAY_TO, key);
                }
                self.send(at, sealed, cx);
                self.trace_plaintext("encrypt", &message, cx);
            }
            Who::User(_) => self.send(at, message, cx),
        }
    }

    /// Resolves the name of a receiver, and refuses one that is blocked.
    pub(crate) fn resolve_receiver(&self, text: &str, cx: &mut Cx<'_, Chat>) -> Option<Who> {
        let who = self.resolve(text, cx)?;
        if self.is_blocked(&who) {
            let label = self.people.label(&who);
            Chat::refuse(format!("{label} is blocked: UNBLOCK {label} ends that"), cx);
            return None;
        }
        Some(who)
    }

    /// Resolves a name, and tells the user if it is unknown or ambiguous.
    pub(crate) fn resolve(&self, text: &str, cx: &mut Cx<'_, Chat>) -> Option<Who> {
        match self.people.find(text) {
            Ok(who) => Some(who),
            Err(LookupError::Unknown) if self.groups.contains_key(text) => {
                let why =
                    format!("{text} is a group, not a person: GROUP {text} TEXT writes to it");
                Chat::refuse(why, cx);
                None
            }
            Err(error) => {
                Chat::refuse(error.explain(text), cx);
                None
            }
        }
    }

    pub(crate) fn myself(&self, cx: &Cx<'_, Chat>) -> Contact {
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

    pub(crate) fn save_profile(&self, cx: &mut Cx<'_, Chat>) {
        let lines = Lines::new()
            .with("USER", &self.profile.user)
            .with("NAME", &self.profile.name)
            .with("STATUS", &self.profile.status);
        cx.save("profile", lines.encode(Style::Spaced));
    }

    pub(crate) fn change_profile(
        &mut self,
        user: Option<String>,
        name: Option<String>,
        status: Option<String>,
        cx: &mut Cx<'_, Chat>,
    ) {
        if let Some((user, flaw)) = user
            .as_deref()
            .and_then(|user| Some((user, user::flaw_of_name(user)?)))
        {
            return Chat::refuse(format!("{user:?} cannot be a user name: {flaw}"), cx);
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
