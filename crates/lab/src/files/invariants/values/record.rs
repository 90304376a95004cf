//! Provider records and values, with checks for whether a peer holds one and whether a read found
//! it.

use std::fmt;

use peerglass_core::{Peer, Time};
use peerglass_kad::{Kad, Name};
use peerglass_stack::{Command, Tag, provider_name};
use peerglass_store::Cid;

use crate::files::host::{Answer, Catalogue, LabHost};
use crate::files::plan::{Orders, Publish, Put};
use crate::files::value::version;

/// A record that a peer was asked to store.
#[derive(Clone, Debug)]
pub(super) struct Record {
    pub(super) tag: Tag,
    /// The peer that writes the record.
    pub(super) author: Peer,
    pub(super) name: Name,
    kind: Kind,
}

#[derive(Clone, Debug)]
enum Kind {
    /// A record that the author provides this content.
    Provider(Cid),
    /// A version of a value.
    Value(Box<Put>),
}

impl Record {
    /// Returns all records that `operations` store.
    pub(super) fn all(operations: &Orders, catalogue: &Catalogue) -> Vec<Self> {
        let provider = |publish: &Publish| {
            let cid = *catalogue.content(publish.content)?.root();
            Some(Self {
                tag: publish.tag,
                author: publish.peer,
                name: provider_name(&cid)?,
                kind: Kind::Provider(cid),
            })
        };
        let value = |put: &Put| Self {
            tag: put.tag,
            author: put.peer,
            name: put.name.clone(),
            kind: Kind::Value(Box::new(put.clone())),
        };
        operations
            .publishes
            .iter()
            .filter_map(provider)
            .chain(operations.puts.iter().map(value))
            .collect()
    }

    /// Returns whether the author was notified of at least one replica.
    pub(super) fn is_acknowledged(&self, author: Option<&LabHost>) -> bool {
        let answers = author.map_or(&[][..], LabHost::answers);
        let has_replica = |answer: &Answer| match answer {
            Answer::Shared { replicas } | Answer::Stored { replicas } => *replicas > 0,
            _ => false,
        };
        answers
            .iter()
            .any(|answered| answered.tag == self.tag && has_replica(&answered.answer))
    }

    /// Returns the version of a value, or `None` for a provider record.
    pub(super) fn version(&self) -> Option<Time> {
        if let Kind::Value(put) = &self.kind {
            Some(put.at)
        } else {
            None
        }
    }

    /// Returns a predicate that tests whether a peer holds the record.
    pub(super) fn holds(&self) -> impl Fn(&Kad) -> bool {
        let value = if let Kind::Value(put) = &self.kind {
            Some(put.value())
        } else {
            None
        };
        move |peer| {
            value.as_ref().map_or_else(
                || peer.holds_provider(&self.name, self.author),
                |value| peer.holds_value(&self.name, value),
            )
        }
    }

    /// Returns the command that reads the record.
    pub(super) fn read(&self, tag: Tag) -> Command {
        match &self.kind {
            Kind::Provider(cid) => Command::FindProviders {
                tag,
                cid: *cid,
                wanted: 0,
            },
            Kind::Value(_) => Command::GetValue {
                tag,
                key: self.name.bytes().to_vec(),
            },
        }
    }

    /// Checks the result of a read. The error describes what the reader got instead.
    pub(super) fn verify(&self, answer: Option<&Answer>) -> Result<(), String> {
        match (&self.kind, answer) {
            (Kind::Provider(_), Some(Answer::Providers(found))) if found.contains(&self.author) => {
                Ok(())
            }
            (Kind::Provider(_), Some(Answer::Providers(found))) => {
                Err(format!("finds {} others and not that one", found.len()))
            }
            (Kind::Value(put), Some(Answer::Value(Some(value))))
                if version(value) >= Some(put.at) =>
            {
                Ok(())
            }
            (Kind::Value(_), Some(Answer::Value(Some(value)))) => Err(format!(
                "finds an older one, put at {}",
                version(value).unwrap_or_default()
            )),
            (Kind::Value(_), Some(Answer::Value(None))) => Err("finds nothing".to_owned()),
            (_, Some(Answer::Rejected(why))) => Err(format!("fails ({why})")),
            (_, Some(other)) => Err(format!("is told {other:?}")),
            (_, None) => Err("gets no answer".to_owned()),
        }
    }
}

impl fmt::Display for Record {
    /// Describes the expected result: `that p4 has CID`, or `what p4 put under NAME at 12.5`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.kind {
            Kind::Provider(cid) => write!(f, "that {} has {cid}", self.author),
            Kind::Value(put) => write!(
                f,
                "what {} put under {} at {}",
                self.author,
                String::from_utf8_lossy(self.name.bytes()),
                put.at
            ),
        }
    }
}
