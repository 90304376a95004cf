//! [`Invariants`]: the selection of invariants that a run checks.

use std::fmt;

use thiserror::Error;

use super::protocol::AnyProtocol;

/// The names of the invariants that hold for every protocol.
pub(crate) const GENERAL: [&str; 3] = ["conservation", "silence", "panic"];

/// The name of a general or file-sharing invariant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum InvariantName {
    /// Every sent message is delivered, dropped or in flight
    /// ([`peerglass_sim::invariants::Conservation`]).
    Conservation,
    /// Nothing comes from a peer that is down, or from an earlier incarnation
    /// ([`peerglass_sim::invariants::Silence`]).
    Silence,
    /// No handler panics ([`peerglass_sim::invariants::NoPanic`]).
    Panic,
    /// Routing tables are well-formed ([`crate::invariants::Tables`]).
    Tables,
    /// No block with a wrong hash is accepted ([`crate::invariants::Blocks`]).
    Blocks,
    /// A stored value can be read once its replicas are reachable ([`crate::invariants::Values`]).
    Values,
}

impl InvariantName {
    /// All variants.
    pub const ALL: [InvariantName; 6] = [
        InvariantName::Conservation,
        InvariantName::Silence,
        InvariantName::Panic,
        InvariantName::Tables,
        InvariantName::Blocks,
        InvariantName::Values,
    ];

    /// Returns the name as written on the command line, such as `conservation`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            InvariantName::Conservation => "conservation",
            InvariantName::Silence => "silence",
            InvariantName::Panic => "panic",
            InvariantName::Tables => "tables",
            InvariantName::Blocks => "blocks",
            InvariantName::Values => "values",
        }
    }
}

/// A selection of invariants. Its text form is a comma-separated list of names, or `all`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invariants {
    /// Selects every invariant of the run's protocol.
    all: bool,
    /// The selected general and file-sharing invariants.
    named: Vec<InvariantName>,
    /// The selected invariants of protocols other than file sharing.
    others: Vec<&'static str>,
}

/// The error of [`Invariants::parse_about`]: none of the protocols has an invariant of that name.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{}", unknown_invariant_message(name, known))]
pub struct ParseInvariantsError {
    pub(crate) name: String,
    known: Vec<&'static str>,
}

pub(crate) fn unknown_invariant_message(name: &str, known: &[&str]) -> String {
    let known = known.join(", ");
    format!(
        "there is no law `{name}`: there are {known}; give a comma-separated list of these, or all"
    )
}

/// Returns the names of the built-in invariants and of those of `protocols`.
pub(crate) fn known_invariants(protocols: &[&dyn AnyProtocol]) -> Vec<&'static str> {
    let mut known: Vec<&str> = InvariantName::ALL
        .iter()
        .map(|invariant| invariant.name())
        .collect();
    for protocol in protocols {
        let own = protocol.laws().iter().copied();
        let new: Vec<&str> = own.filter(|name| !known.contains(name)).collect();
        known.extend(new);
    }
    known
}

impl Invariants {
    /// Selects all invariants of the protocol that is run.
    #[must_use]
    pub fn all() -> Self {
        Self {
            all: true,
            named: InvariantName::ALL.to_vec(),
            others: Vec::new(),
        }
    }

    /// Returns the selected general and file-sharing invariants, without duplicates.
    #[must_use]
    pub fn names(&self) -> &[InvariantName] {
        &self.named
    }

    /// Selects only `invariant`.
    #[must_use]
    pub fn only(invariant: InvariantName) -> Self {
        Self {
            all: false,
            named: vec![invariant],
            others: Vec::new(),
        }
    }

    /// Selects only the invariant called `name`, which may belong to any protocol.
    pub(crate) fn called(name: &'static str) -> Self {
        match InvariantName::ALL
            .into_iter()
            .find(|invariant| invariant.name() == name)
        {
            Some(invariant) => Self::only(invariant),
            None => Self {
                all: false,
                named: Vec::new(),
                others: vec![name],
            },
        }
    }

    /// Parses comma-separated names, or `all`. Accepts the invariants of any of `protocols`.
    ///
    /// # Errors
    /// Fails at the first unknown name.
    pub fn parse_about(
        text: &str,
        protocols: &[&dyn AnyProtocol],
    ) -> Result<Self, ParseInvariantsError> {
        let known = known_invariants(protocols);
        let mut named = Vec::new();
        let mut others = Vec::new();
        for name in text.split(',').map(str::trim) {
            if name == "all" {
                return Ok(Self::all());
            }
            match InvariantName::ALL
                .into_iter()
                .find(|invariant| invariant.name() == name)
            {
                Some(invariant) => named.push(invariant),
                None => match known.iter().find(|known| **known == name) {
                    Some(invariant) => others.push(*invariant),
                    None => {
                        let name = name.to_owned();
                        return Err(ParseInvariantsError { name, known });
                    }
                },
            }
        }
        named.sort_unstable();
        named.dedup();
        others.sort_unstable();
        others.dedup();
        Ok(Self {
            all: false,
            named,
            others,
        })
    }

    /// Returns whether the invariant called `name` is selected.
    #[must_use]
    pub fn wants(&self, name: &str) -> bool {
        self.all || self.named().any(|named| named == name)
    }

    /// Returns the invariants that were selected by name. There are none for `all`.
    pub(crate) fn named(&self) -> impl Iterator<Item = &'static str> {
        let named = self.named.iter().map(|invariant| invariant.name());
        named
            .chain(self.others.iter().copied())
            .filter(|_| !self.all)
    }
}

impl fmt::Display for Invariants {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.all {
            return f.write_str("all");
        }
        f.write_str(&self.named().collect::<Vec<_>>().join(","))
    }
}
