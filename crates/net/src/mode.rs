//! [`Mode`]: which kinds of transport a peer may use.

use std::str::FromStr;

use peerglass_mail::Tier;

use crate::error::{OpenError, SettingsError};
use crate::transport::Transport;

/// The transports that need nothing but an IP network.
pub(crate) const PLAIN: [&str; 3] = ["lan", "libp2p", "websocket"];

/// The kinds of transport that a peer uses. A transport that does not fit the mode is an error at
/// startup, so no mode falls back to another kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Mode {
    /// Any transports; by default `lan`, `libp2p` and `websocket`. Those that cannot start are
    /// reported by [`Net::transports`](crate::Net::transports). A failure to start is still an
    /// error for `tor`, `mix`, and a transport with settings of its own.
    Hybrid,
    /// Only transports that connect two machines directly, and all of them must start.
    Direct,
    /// Only mesh transports ([`Transport::is_mesh`]); by default `ble`.
    Mesh,
    /// Only transports that hide who talks to whom (`is_private`); by default `tor`. The
    /// peer has an identity of its own: its file opens only in this mode, and this mode opens no
    /// file created in another.
    Anonymous,
}

impl FromStr for Mode {
    type Err = SettingsError;

    fn from_str(text: &str) -> Result<Self, SettingsError> {
        let mut all = [Self::Hybrid, Self::Direct, Self::Mesh, Self::Anonymous].into_iter();
        let expected = "`hybrid`, `direct`, `mesh` or `anonymous`";
        let found = all.find(|mode| mode.name() == text);
        found.ok_or_else(|| SettingsError::value("mode", text, expected))
    }
}

impl Mode {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Hybrid => "hybrid",
            Self::Direct => "direct",
            Self::Mesh => "mesh",
            Self::Anonymous => "anonymous",
        }
    }

    /// Returns whether the built-in transport `name` may be started.
    pub(crate) fn allows(self, name: &str) -> bool {
        match self {
            Self::Hybrid => true,
            Self::Direct => PLAIN.contains(&name),
            Self::Mesh => name == "ble",
            Self::Anonymous => name == "tor" || name == "mix",
        }
    }

    /// Fails if `transport` does not fit this mode.
    pub(crate) fn check(self, transport: &dyn Transport) -> Result<(), OpenError> {
        let about = transport.about();
        let fits = match self {
            Self::Hybrid => true,
            Self::Direct => about.tier == Tier::Direct,
            Self::Mesh => transport.is_mesh(),
            Self::Anonymous => about.is_private,
        };
        fits.then_some(()).ok_or_else(|| self.refuse(&about.name))
    }

    /// Returns the error for a transport that does not fit this mode.
    pub(crate) fn refuse(self, transport: &str) -> OpenError {
        let mode = self.name();
        let kind = self.kind();
        let why = format!("the mode `{mode}` allows only {kind} transports: remove this one");
        OpenError::transport(transport, why)
    }

    fn kind(self) -> &'static str {
        match self {
            Self::Anonymous => "private",
            other => other.name(),
        }
    }
}
