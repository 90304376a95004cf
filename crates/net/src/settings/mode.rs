//! [`Mode`]: which kinds of transport a peer may use.

use std::str::FromStr;

use peerglass_mail::Tier;

use super::{OpenError, SettingsError};
use crate::carrier::Carrier;

/// The kinds of transport that a peer uses. A transport that does not fit the mode is an error at
/// startup, so no mode falls back to another kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Mode {
    /// Every available transport. Those that cannot start are reported by
    /// [`Net::transports`](crate::Net::transports), unless they were told where to listen.
    Hybrid,
    /// Only transports that connect two machines directly, and all of them must start.
    Direct,
    /// Only mesh transports ([`Carrier::is_mesh`]). None is built in.
    Mesh,
    /// Only transports that hide who talks to whom (`is_private`). None is built in.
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
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Hybrid => "hybrid",
            Self::Direct => "direct",
            Self::Mesh => "mesh",
            Self::Anonymous => "anonymous",
        }
    }

    pub(super) fn allows_built_in(self) -> bool {
        matches!(self, Self::Hybrid | Self::Direct)
    }

    /// Fails if `carrier` does not fit this mode.
    pub(super) fn check(self, carrier: &dyn Carrier) -> Result<(), OpenError> {
        let about = carrier.about();
        let fits = match self {
            Self::Hybrid => true,
            Self::Direct => about.tier == Tier::Direct,
            Self::Mesh => carrier.is_mesh(),
            Self::Anonymous => about.is_private,
        };
        fits.then_some(()).ok_or_else(|| self.refuse(&about.name))
    }

    /// Returns the error for a transport that does not fit this mode.
    pub(super) fn refuse(self, carrier: &str) -> OpenError {
        let (mode, kind) = (self.name(), self.kind());
        let why = format!("the mode `{mode}` allows only {kind} transports: remove this one");
        OpenError::carrier(carrier, why)
    }

    /// Returns the error for a mode without any transport.
    pub(super) fn lacks_transport(self) -> OpenError {
        let kind = self.kind();
        let why = format!("no {kind} transport is built in: add a custom one that is {kind}");
        OpenError::carrier(self.name(), why)
    }

    fn kind(self) -> &'static str {
        match self {
            Self::Anonymous => "private",
            other => other.name(),
        }
    }
}
