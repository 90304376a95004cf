//! [`TopicError`]: why publishing or subscribing has failed.

use crate::keys::PublicKey;

/// Publishing or subscribing has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct TopicError {
    kind: TopicErrorKind,
    message: String,
    subscriber: Option<PublicKey>,
}

/// The cause of a [`TopicError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum TopicErrorKind {
    /// A topic, pattern, name, size or option is not allowed. Nothing has changed.
    Invalid,
    /// There is no room for the message or the subscription. Nothing has changed.
    Full,
    /// This peer has stopped. The call may have taken effect.
    Stopped,
}

impl TopicErrorKind {
    /// Returns `invalid`, `full` or `stopped`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Invalid => "invalid",
            Self::Full => "full",
            Self::Stopped => "stopped",
        }
    }
}

impl TopicError {
    /// Returns the cause.
    #[must_use]
    pub fn kind(&self) -> TopicErrorKind {
        self.kind
    }

    /// Returns the peer for which a publication has found no room.
    #[must_use]
    pub fn subscriber(&self) -> Option<PublicKey> {
        self.subscriber
    }

    /// Returns the error for a peer that has stopped.
    #[must_use]
    pub(crate) fn stopped(message: String) -> Self {
        Self::new(TopicErrorKind::Stopped, message, None)
    }

    pub(super) fn invalid(message: String) -> Self {
        Self::new(TopicErrorKind::Invalid, message, None)
    }

    pub(super) fn full(message: String, subscriber: Option<PublicKey>) -> Self {
        Self::new(TopicErrorKind::Full, message, subscriber)
    }

    fn new(kind: TopicErrorKind, message: String, subscriber: Option<PublicKey>) -> Self {
        Self {
            kind,
            message,
            subscriber,
        }
    }
}
