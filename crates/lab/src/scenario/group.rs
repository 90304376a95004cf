//! Peer selection. A *scope* selects peers, and a *group* is a named scope.
//!
//! ```toml
//! [[group]]
//! name = "servers"
//! range = "0..100"    # or peers = [3, 5]; or fraction = 0.2 or count = 20, drawn at random
//! ```
//!
//! A key that selects peers (`who`, `from`, `to`, `sides`, …) accepts a group name, an inline table
//! (`who = { fraction = 0.1, of = "servers" }`) or a list of peer numbers (`who = [3, 5]`). Three
//! groups are predefined: `all`, and the `publishers` and `fetchers` of the scenario's
//! `[[content]]`.
//!
//! Peers are numbered from 0 in join order, unless `bootstrap` or `arrivals` change that order.

use std::fmt;
use std::str::FromStr;

use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{self, Deserializer, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Serialize, Serializer};

use super::Scenario;
use crate::units::Share;

/// The name of the group of all peers.
pub const ALL: &str = "all";
/// The name of the group of peers that publish a `[[content]]`.
pub const PUBLISHERS: &str = "publishers";
/// The name of the group of peers that fetch a `[[content]]`.
pub const FETCHERS: &str = "fetchers";

/// A named set of peers (`[[group]]`).
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(try_from = "GroupKeys", into = "GroupKeys")]
pub struct GroupSpec {
    /// The group's name.
    pub name: String,
    /// The group's members.
    pub members: Scope,
}

/// A selection of peers.
#[derive(Clone, Debug, PartialEq)]
pub enum Scope {
    /// The members of the named group.
    Group(String),
    /// The peers with these numbers, in ascending order.
    Peers(Vec<u32>),
    /// The peers in a range of numbers.
    Range(PeerRange),
    /// A random fraction of the named group.
    Fraction(Share, String),
    /// A given number of random members of the named group.
    Count(u32, String),
}

/// A half-open range of peer numbers, written as `"10..20"`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerRange {
    /// The inclusive start.
    pub from: u32,
    /// The exclusive end.
    pub to: u32,
}

impl Scope {
    /// Returns the selection of all peers.
    #[must_use]
    pub fn all() -> Self {
        Scope::Group(ALL.to_owned())
    }

    /// Returns whether this is literally the group `all`.
    #[must_use]
    pub fn is_all(&self) -> bool {
        matches!(self, Scope::Group(name) if name == ALL)
    }

    /// Returns the group that this selection names or samples from.
    #[must_use]
    pub fn group(&self) -> Option<&str> {
        match self {
            Scope::Group(name) | Scope::Fraction(_, name) | Scope::Count(_, name) => Some(name),
            Scope::Peers(_) | Scope::Range(_) => None,
        }
    }

    /// Adapts the scope when the number of peers changes from `from` to `to`. If it decreases,
    /// ranges and counts shrink in proportion. Listed peers that no longer exist are dropped.
    pub(crate) fn scale(&mut self, from: u32, to: u32) {
        match self {
            Scope::Peers(peers) => peers.retain(|peer| *peer < to),
            Scope::Range(range) if to < from => {
                let scaled =
                    |peer: u32| (u64::from(peer) * u64::from(to) / u64::from(from.max(1))) as u32;
                *range = PeerRange {
                    from: scaled(range.from),
                    to: scaled(range.to),
                };
            }
            Scope::Count(count, _) if to < from => {
                *count = (u64::from(*count) * u64::from(to) / u64::from(from.max(1))) as u32
            }
            Scope::Group(_) | Scope::Range(_) | Scope::Fraction(..) | Scope::Count(..) => {}
        }
    }
}

impl Default for Scope {
    fn default() -> Self {
        Scope::all()
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Scope::Group(name) => write!(f, "{{{name}}}"),
            Scope::Peers(peers) => {
                let shown: Vec<String> = peers
                    .iter()
                    .take(8)
                    .map(|peer| format!("p{peer}"))
                    .collect();
                let more = if peers.len() > 8 {
                    format!(" and {} more", peers.len() - 8)
                } else {
                    String::new()
                };
                write!(f, "{{{}{more}}}", shown.join(", "))
            }
            Scope::Range(range) => write!(f, "{{p{}..p{}}}", range.from, range.to),
            Scope::Fraction(share, of) => write!(f, "{share} of {{{of}}}"),
            Scope::Count(count, of) => write!(f, "{count} of {{{of}}}"),
        }
    }
}

impl FromStr for PeerRange {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let bounds = text
            .split_once("..")
            .and_then(|(from, to)| Some((from.trim().parse().ok()?, to.trim().parse().ok()?)));
        match bounds {
            Some((from, to)) if from < to => Ok(Self { from, to }),
            Some(_) => Err(format!(
                "the range `{text}` is empty: the first number must be below the second, which is \
                 excluded"
            )),
            None => Err(format!(
                "`{text}` is not a range of peers: write it like 0..100, whose end is excluded"
            )),
        }
    }
}

impl<'de> Deserialize<'de> for PeerRange {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?
            .parse()
            .map_err(de::Error::custom)
    }
}

impl Serialize for PeerRange {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&format_args!("{}..{}", self.from, self.to))
    }
}

/// The keys of a scope. Exactly one selector must be set; `of` requires `fraction` or `count`.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct ScopeKeys {
    #[serde(skip_serializing_if = "Option::is_none")]
    peers: Option<Vec<u32>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    range: Option<PeerRange>,
    #[serde(skip_serializing_if = "Option::is_none")]
    fraction: Option<Share>,
    #[serde(skip_serializing_if = "Option::is_none")]
    count: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    of: Option<String>,
}

impl TryFrom<ScopeKeys> for Scope {
    type Error = String;
    fn try_from(keys: ScopeKeys) -> Result<Self, String> {
        let has_no_group = keys.of.is_none();
        let of = keys.of.unwrap_or_else(|| ALL.to_owned());
        match (keys.peers, keys.range, keys.fraction, keys.count) {
            (Some(mut peers), None, None, None) if has_no_group => {
                peers.sort_unstable();
                peers.dedup();
                Ok(Scope::Peers(peers))
            }
            (None, Some(range), None, None) if has_no_group => Ok(Scope::Range(range)),
            (None, None, Some(share), None) => Ok(Scope::Fraction(share, of)),
            (None, None, None, Some(count)) => Ok(Scope::Count(count, of)),
            _ => Err(
                "select peers by exactly one of peers = [0, 3], range = \"0..100\", fraction = \
                      0.2 or count = 20; with the last two, of = \"GROUP\" may say \
                      which group to sample"
                    .to_owned(),
            ),
        }
    }
}

impl From<Scope> for ScopeKeys {
    fn from(scope: Scope) -> Self {
        let of = |name: String| Some(name).filter(|name| name != ALL);
        match scope {
            // No key names a whole group, but a fraction of 1 is equivalent.
            Scope::Group(name) => ScopeKeys {
                fraction: Some(Share::ALL),
                of: of(name),
                ..Self::default()
            },
            Scope::Peers(peers) => ScopeKeys {
                peers: Some(peers),
                ..Self::default()
            },
            Scope::Range(range) => ScopeKeys {
                range: Some(range),
                ..Self::default()
            },
            Scope::Fraction(share, name) => ScopeKeys {
                fraction: Some(share),
                of: of(name),
                ..Self::default()
            },
            Scope::Count(count, name) => ScopeKeys {
                count: Some(count),
                of: of(name),
                ..Self::default()
            },
        }
    }
}

impl<'de> Deserialize<'de> for Scope {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Either;
        impl<'de> Visitor<'de> for Either {
            type Value = Scope;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(
                    "the name of a group, a list of peers such as [3], or one of \
                     { peers = [0, 3] }, { range = \"0..100\" }, { fraction = 0.2 }, \
                     { count = 20 }",
                )
            }

            fn visit_str<E: de::Error>(self, name: &str) -> Result<Scope, E> {
                Ok(Scope::Group(name.to_owned()))
            }

            fn visit_seq<A: SeqAccess<'de>>(self, peers: A) -> Result<Scope, A::Error> {
                let keys = ScopeKeys {
                    peers: Some(Vec::deserialize(SeqAccessDeserializer::new(peers))?),
                    ..ScopeKeys::default()
                };
                keys.try_into().map_err(de::Error::custom)
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Scope, A::Error> {
                ScopeKeys::deserialize(MapAccessDeserializer::new(map))?
                    .try_into()
                    .map_err(de::Error::custom)
            }
        }
        deserializer.deserialize_any(Either)
    }
}

impl Serialize for Scope {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Scope::Group(name) => serializer.serialize_str(name),
            _ => ScopeKeys::from(self.clone()).serialize(serializer),
        }
    }
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct GroupKeys {
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    peers: Option<Vec<u32>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    range: Option<PeerRange>,
    #[serde(skip_serializing_if = "Option::is_none")]
    fraction: Option<Share>,
    #[serde(skip_serializing_if = "Option::is_none")]
    count: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    of: Option<String>,
}

impl TryFrom<GroupKeys> for GroupSpec {
    type Error = String;
    fn try_from(keys: GroupKeys) -> Result<Self, String> {
        let GroupKeys {
            name,
            peers,
            range,
            fraction,
            count,
            of,
        } = keys;
        Ok(Self {
            name,
            members: ScopeKeys {
                peers,
                range,
                fraction,
                count,
                of,
            }
            .try_into()?,
        })
    }
}

impl From<GroupSpec> for GroupKeys {
    fn from(group: GroupSpec) -> Self {
        let ScopeKeys {
            peers,
            range,
            fraction,
            count,
            of,
        } = group.members.into();
        Self {
            name: group.name,
            peers,
            range,
            fraction,
            count,
            of,
        }
    }
}

/// Returns the number of peers in `scope`, if it is known before the run is planned.
pub(crate) fn scope_size(scenario: &Scenario, scope: &Scope) -> Option<u32> {
    match scope {
        Scope::Peers(peers) => Some(peers.len() as u32),
        Scope::Range(range) => Some(range.to - range.from),
        Scope::Fraction(share, of) => {
            scope_size(scenario, &Scope::Group(of.clone())).map(|all| share.of(all))
        }
        Scope::Count(count, _) => Some(*count),
        Scope::Group(name) if name == ALL => Some(scenario.peers),
        Scope::Group(name) => scenario
            .group
            .iter()
            .find(|group| group.name == *name)
            .and_then(|group| scope_size(scenario, &group.members)),
    }
}

/// Returns the peers in `scope`, if they do not depend on the seed.
pub(crate) fn fixed_members(scenario: &Scenario, scope: &Scope) -> Option<Vec<PeerRange>> {
    match scope {
        Scope::Peers(peers) => Some(
            peers
                .iter()
                .map(|peer| PeerRange {
                    from: *peer,
                    to: peer.saturating_add(1),
                })
                .collect(),
        ),
        Scope::Range(range) => Some(vec![*range]),
        Scope::Fraction(..) | Scope::Count(..) => None,
        Scope::Group(name) if name == ALL => Some(vec![PeerRange {
            from: 0,
            to: scenario.peers,
        }]),
        Scope::Group(name) => scenario
            .group
            .iter()
            .find(|group| group.name == *name)
            .and_then(|group| fixed_members(scenario, &group.members)),
    }
}
