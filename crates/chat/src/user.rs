//! User ids (`alice@192.168.1.11`), and tokens, which state a scope and an expiry time.
//!
//! A plain token proves nothing, because any peer can forge one. It only bounds how long a message
//! can be replayed. Authentication requires a signature ([`keys`](crate::keys)).

use core::fmt;

use crate::message::Kind;

/// Splits a user id into name and host at its last `@`. The host need not be an address. Returns
/// `None` if a part is empty, or if the id exceeds 128 bytes or contains whitespace or control
/// characters.
#[must_use]
pub fn split(user: &str) -> Option<(&str, &str)> {
    let is_valid = |c: char| !c.is_whitespace() && !c.is_control();
    let (name, host) = user.rsplit_once('@')?;
    let is_id = !name.is_empty() && !host.is_empty() && user.len() <= 128;
    (is_id && user.chars().all(is_valid)).then_some((name, host))
}

/// Validates the part of a user id before the `@`. Returns the problem, or `None` if it is valid.
#[must_use]
pub fn flaw_of_name(name: &str) -> Option<&'static str> {
    if name.is_empty() {
        Some("it is empty")
    } else if name.len() > 64 {
        Some("it is longer than 64 bytes")
    } else if name.contains(['@', '|', ',', '#']) {
        Some("`@`, `|`, `,` and `#` are reserved characters")
    } else if name.contains(|c: char| c.is_whitespace() || c.is_control()) {
        Some("it has a space in it: PROFILE NAME sets a name for people, with spaces")
    } else if peerglass_core::internal::redact::has_secret(name) {
        Some("it has a password or a secret path, and other users would see it")
    } else {
        None
    }
}

/// Parses Unix seconds, discarding any fractional part.
#[must_use]
pub fn seconds(text: &str) -> Option<u64> {
    let (whole, decimals) = text.split_once('.').unwrap_or((text, ""));
    let digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    (digits(whole) && digits(decimals)).then(|| whole.parse().ok())?
}

/// The class of messages that a token authorizes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Direct messages.
    Chat,
    /// File offers and chunks.
    File,
    /// Posts and likes.
    Broadcast,
    /// Following.
    Follow,
    /// Games.
    Game,
    /// Groups.
    Group,
}

impl Scope {
    /// Returns the scope that a message of this kind requires, or `None` if it needs no token.
    #[must_use]
    pub const fn of(kind: Kind) -> Option<Self> {
        match kind {
            Kind::Dm => Some(Scope::Chat),
            Kind::FileOffer | Kind::FileChunk => Some(Scope::File),
            Kind::Post | Kind::Like => Some(Scope::Broadcast),
            Kind::Follow | Kind::Unfollow => Some(Scope::Follow),
            Kind::Invite | Kind::Move => Some(Scope::Game),
            Kind::GroupCreate | Kind::GroupUpdate | Kind::GroupMessage => Some(Scope::Group),
            _ => None,
        }
    }

    /// Returns the scope's name on the wire.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Scope::Chat => "chat",
            Scope::File => "file",
            Scope::Broadcast => "broadcast",
            Scope::Follow => "follow",
            Scope::Game => "game",
            Scope::Group => "group",
        }
    }
}

/// An LSNP token, such as `alice@192.168.1.11|1728943600|game`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Token<'a> {
    /// The owner's user id.
    pub user: &'a str,
    /// The expiry time, in Unix seconds.
    pub expiry: u64,
    /// The name of the scope.
    pub scope: &'a str,
}

impl<'a> Token<'a> {
    /// Parses a token. Returns `None` if it is malformed.
    #[must_use]
    pub fn parse(text: &'a str) -> Option<Self> {
        let mut parts = text.split('|');
        let token = Self {
            user: parts.next()?,
            expiry: seconds(parts.next()?)?,
            scope: parts.next()?,
        };
        parts.next().is_none().then_some(token)
    }
}

impl fmt::Display for Token<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}|{}|{}", self.user, self.expiry, self.scope)
    }
}
