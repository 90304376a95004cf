//! Behaviours of Byzantine peers.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::units::{Share, Span};

/// The way in which a Byzantine peer deviates from the protocol.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Behaviour {
    /// The peer sends nothing.
    Silent,
    /// The peer delays every message by this time.
    Delay(Span),
    /// The peer replays old messages.
    Replay,
    /// The peer corrupts the contents of this fraction of its messages.
    Corrupt(Share),
    /// The peer gives different responses to different requesters.
    Equivocate,
    /// The peer sends false, protocol-specific responses.
    Lie(Lie),
    /// The peer drops this fraction of its messages.
    Drop(Share),
    /// The peer downloads from others, but uploads nothing.
    FreeRide,
}

/// The information that a Byzantine peer falsifies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Lie {
    /// The peer returns colluding peers, or none, instead of the contacts closest to a key.
    Contacts,
    /// The peer returns wrong values.
    Values,
    /// The peer returns providers that do not have the content.
    Providers,
}

/// The values of the `behaviour` key in scenario files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum BehaviourWord {
    Silent,
    Delay,
    Replay,
    Corrupt,
    Equivocate,
    Lie,
    Drop,
    FreeRide,
}

/// The keys that together specify a behaviour.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct BehaviourKeys {
    pub(super) behaviour: Option<BehaviourWord>,
    pub(super) extra: Option<Span>,
    pub(super) share: Option<Share>,
    pub(super) lie: Option<Lie>,
}

impl BehaviourKeys {
    /// Returns the behaviour that the keys specify, or `None` if no key is set.
    pub(super) fn read(self) -> Result<Option<Behaviour>, String> {
        let behaviour = match (self.behaviour, self.extra, self.share, self.lie) {
            (Some(BehaviourWord::Silent), None, None, None) => Behaviour::Silent,
            (Some(BehaviourWord::Delay), Some(extra), None, None) => Behaviour::Delay(extra),
            (Some(BehaviourWord::Replay), None, None, None) => Behaviour::Replay,
            (Some(BehaviourWord::Corrupt), None, share, None) => {
                Behaviour::Corrupt(share.unwrap_or(Share::ALL))
            }
            (Some(BehaviourWord::Equivocate), None, None, None) => Behaviour::Equivocate,
            (Some(BehaviourWord::Lie), None, None, Some(lie)) => Behaviour::Lie(lie),
            (Some(BehaviourWord::Drop), None, share, None) => {
                Behaviour::Drop(share.unwrap_or(Share::ALL))
            }
            (Some(BehaviourWord::FreeRide), None, None, None) => Behaviour::FreeRide,
            (None, None, None, None) => return Ok(None),
            _ => {
                return Err("a behaviour is one \
                            of \"silent\", \"replay\", \"equivocate\", \"free-ride\", \"delay\" with \
                            extra, \"corrupt\" and \"drop\" with share or without, \
                            and \"lie\" with lie = \"contacts\", \"values\" or \"providers\""
                    .to_owned());
            }
        };
        Ok(Some(behaviour))
    }

    pub(super) fn of(behaviour: Behaviour) -> Self {
        let word = |word| Self {
            behaviour: Some(word),
            ..Self::default()
        };
        match behaviour {
            Behaviour::Silent => word(BehaviourWord::Silent),
            Behaviour::Delay(extra) => Self {
                extra: Some(extra),
                ..word(BehaviourWord::Delay)
            },
            Behaviour::Replay => word(BehaviourWord::Replay),
            Behaviour::Corrupt(share) => Self {
                share: Some(share),
                ..word(BehaviourWord::Corrupt)
            },
            Behaviour::Equivocate => word(BehaviourWord::Equivocate),
            Behaviour::FreeRide => word(BehaviourWord::FreeRide),
            Behaviour::Lie(lie) => Self {
                lie: Some(lie),
                ..word(BehaviourWord::Lie)
            },
            Behaviour::Drop(share) => Self {
                share: Some(share),
                ..word(BehaviourWord::Drop)
            },
        }
    }
}

impl fmt::Display for Behaviour {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Behaviour::Silent => f.write_str("silent"),
            Behaviour::Delay(extra) => write!(f, "late by {extra}"),
            Behaviour::Replay => f.write_str("replaying"),
            Behaviour::Corrupt(share) => write!(f, "corrupting {share}"),
            Behaviour::Equivocate => f.write_str("equivocating"),
            Behaviour::Lie(Lie::Contacts) => f.write_str("lying about contacts"),
            Behaviour::Lie(Lie::Values) => f.write_str("lying about values"),
            Behaviour::Lie(Lie::Providers) => f.write_str("lying about providers"),
            Behaviour::Drop(share) => write!(f, "dropping {share}"),
            Behaviour::FreeRide => f.write_str("giving nothing"),
        }
    }
}
