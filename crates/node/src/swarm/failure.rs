//! The causes inside libp2p's nested errors.

use std::io::ErrorKind;

use libp2p::core::transport::TransportError;
use libp2p::swarm::DialError;

use crate::nat::RelayFault;

/// The failure to reach a peer: a message for the user, and the facts that callers act on.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct DialFailure {
    pub(crate) why: String,
    /// Whether the peer responded but the handshake failed, so that a retry may succeed.
    pub(crate) is_handshake_failure: bool,
    /// Whether a peer with another key answered.
    pub(crate) is_wrong_peer: bool,
}

impl DialFailure {
    /// Returns a failure in which no handshake took place.
    pub(crate) fn new(why: impl Into<String>) -> Self {
        Self {
            why: why.into(),
            ..Self::default()
        }
    }

    pub(crate) fn of(error: &DialError) -> Self {
        Self {
            why: dial_error(error),
            is_handshake_failure: is_handshake_failure(error),
            is_wrong_peer: matches!(error, DialError::WrongPeerId { .. }),
        }
    }

    /// Combines the failures of two paths to the same peer.
    pub(crate) fn merge(self, other: Self) -> Self {
        Self {
            why: format!("{}; {}", self.why, other.why),
            is_handshake_failure: self.is_handshake_failure || other.is_handshake_failure,
            is_wrong_peer: self.is_wrong_peer || other.is_wrong_peer,
        }
    }

    /// Returns the fault to report if the peer is a relay.
    pub(crate) fn relay_fault(&self) -> RelayFault {
        match self.is_wrong_peer {
            true => RelayFault::KeyChanged(self.why.clone()),
            false => RelayFault::Unreachable(self.why.clone()),
        }
    }
}

/// Returns whether the peer responded but the handshake failed. That may be transient, unlike a
/// refusal or a timeout.
fn is_handshake_failure(error: &DialError) -> bool {
    let DialError::Transport(failures) = error else {
        return false;
    };
    failures.iter().any(|(_, error)| match error {
        TransportError::Other(error) => !matches!(
            io_kind(error),
            Some(
                ErrorKind::ConnectionRefused
                    | ErrorKind::HostUnreachable
                    | ErrorKind::NetworkUnreachable
                    | ErrorKind::AddrNotAvailable
                    | ErrorKind::PermissionDenied
                    | ErrorKind::TimedOut
            )
        ),
        TransportError::MultiaddrNotSupported(_) => false,
    })
}

/// Describes a dial error briefly: the root causes, each with its address if there are several.
pub(crate) fn dial_error(error: &DialError) -> String {
    match error {
        DialError::Transport(failures) if failures.len() > 1 => {
            let reasons: Vec<_> = failures
                .iter()
                .map(|(address, error)| format!("{address}: {}", innermost(error)))
                .collect();
            reasons.join("; ")
        }
        DialError::Transport(failures) => failures
            .first()
            .map_or_else(|| error.to_string(), |(_, error)| innermost(error)),
        DialError::WrongPeerId { obtained, .. } => {
            format!("another peer, {obtained}, answers there")
        }
        DialError::LocalPeerId { .. } => "it is this node itself".to_owned(),
        DialError::NoAddresses => "no address of it is known".to_owned(),
        other => innermost(other),
    }
}

/// Returns the message of the root cause of `error`.
pub(crate) fn innermost(error: &dyn std::error::Error) -> String {
    let mut error = error;
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}

/// Returns the kind of the innermost I/O error in a chain. Transports wrap system errors in their
/// own.
pub(crate) fn io_kind(error: &(dyn std::error::Error + 'static)) -> Option<ErrorKind> {
    let mut kind = None;
    let mut next = Some(error);
    while let Some(error) = next {
        if let Some(io) = error.downcast_ref::<std::io::Error>() {
            kind = Some(io.kind());
            // `io::Error::source` skips the wrapped error itself, so inspect it here.
            if let Some(inner) = io.get_ref() {
                kind = io_kind(inner).or(kind);
            }
        }
        next = error.source();
    }
    kind
}
