//! [`ServiceError`]: why serving, finding or calling has failed.

use core::time::Duration;

/// An operation on a service has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ServiceError {
    kind: ServiceErrorKind,
    message: String,
    pub(super) may_have_run: bool,
    pub(super) retry_after: Option<Duration>,
}

/// The cause of a [`ServiceError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ServiceErrorKind {
    /// A name, version, size or lifetime is not allowed, or this peer serves the name already.
    Invalid,
    /// No trusted provider of a matching version was found in time.
    NoProvider,
    /// Providers are known, but all were unreachable, unhealthy or busy.
    Unavailable,
    /// The call was sent, and no answer came in time.
    NoAnswer,
    /// The provider's application refused the call, or failed.
    Refused,
    /// The caller has used up its allowance at the providers.
    RateLimited,
    /// The circuit breakers of the providers are open.
    CircuitOpen,
    /// This peer has stopped.
    Stopped,
}

impl ServiceErrorKind {
    /// Returns the label of this kind in the metrics, such as `no_provider`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Invalid => "invalid",
            Self::NoProvider => "no_provider",
            Self::Unavailable => "unavailable",
            Self::NoAnswer => "no_answer",
            Self::Refused => "refused",
            Self::RateLimited => "rate_limited",
            Self::CircuitOpen => "circuit_open",
            Self::Stopped => "stopped",
        }
    }
}

impl ServiceError {
    /// Returns the cause.
    #[must_use]
    pub fn kind(&self) -> ServiceErrorKind {
        self.kind
    }

    /// Returns whether an application may have received the call. If false, none has and none will.
    #[must_use]
    pub fn may_have_run(&self) -> bool {
        self.may_have_run
    }

    /// Returns the time after which a rate limit or an open circuit admits the call. `None` for
    /// other causes, and for an allowance that does not refill.
    #[must_use]
    pub fn retry_after(&self) -> Option<Duration> {
        self.retry_after
    }

    /// Returns the error for a peer that has stopped, possibly during a call.
    #[must_use]
    pub(crate) fn stopped(message: String) -> Self {
        Self {
            may_have_run: true,
            ..Self::new(ServiceErrorKind::Stopped, message)
        }
    }

    pub(super) fn new(kind: ServiceErrorKind, message: String) -> Self {
        Self {
            kind,
            message,
            may_have_run: false,
            retry_after: None,
        }
    }

    pub(super) fn invalid(message: String) -> Self {
        Self::new(ServiceErrorKind::Invalid, message)
    }
}
