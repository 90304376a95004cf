//! The protocol that a scenario runs, and its parameters.
//!
//! ```toml
//! protocol = "swim"
//!
//! [swim]                  # the protocol's own table
//! period = "500 ms"
//! ```
//!
//! Without the key, peers share files. The protocol defines the contents of its table
//! ([`crate::subject::Subject`]). The key and the table are therefore removed before the tables
//! common to all scenarios are deserialized.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use peerglass_trace::filter::nearest;
use serde::Deserialize;
use serde::de::IntoDeserializer;
use toml::de::{DeTable, DeValue};

use super::order::Turn;
use super::short_forms::add_units;
use super::workload::{OtherWorkload, is_file_workload};
use super::{Scenario, WorkloadSpec};
use crate::interface::{AnyProtocol, ExternalInvariants};

/// The key that names the protocol.
const KEY: &str = "protocol";

/// The protocol that a scenario selects, with its parameters.
#[derive(Clone)]
pub struct ProtocolSpec {
    protocol: &'static dyn AnyProtocol,
    parameters: toml::Table,
    /// A fixed order of events (`[[order]]`). If it is empty, the simulator chooses the order.
    pub(crate) order: Vec<Turn>,
    /// Further invariants for the model checker. They are set by the caller, and are not part of
    /// the scenario file.
    pub(crate) external_invariants: Option<Arc<dyn ExternalInvariants>>,
}

impl ProtocolSpec {
    /// Selects `protocol` with `parameters`, which are validated with the scenario
    /// ([`Scenario::check`]).
    #[must_use]
    pub fn new(protocol: &'static dyn AnyProtocol, parameters: toml::Table) -> Self {
        Self {
            protocol,
            parameters,
            order: Vec::new(),
            external_invariants: None,
        }
    }

    /// Returns the protocol's name in scenario files.
    #[must_use]
    pub fn name(&self) -> &'static str {
        self.protocol.name()
    }

    /// Returns the table of the protocol's parameters.
    #[must_use]
    pub fn parameters(&self) -> &toml::Table {
        &self.parameters
    }

    pub(crate) fn protocol(&self) -> &'static dyn AnyProtocol {
        self.protocol
    }

    /// Adds the protocol to the serialized scenario `text`. The name comes first, because TOML
    /// requires top-level keys before any table. The protocol's tables come last.
    pub(super) fn around(&self, text: &str) -> Result<String, toml::ser::Error> {
        let name = self.name();
        let mut whole = format!("{KEY} = \"{name}\"\n{text}");
        if !self.parameters.is_empty() {
            let table = toml::Table::from_iter([(name.to_owned(), self.parameters.clone().into())]);
            whole.push('\n');
            whole.push_str(&toml::to_string(&table)?);
        }
        for turn in &self.order {
            whole.push_str("\n[[order]]\n");
            whole.push_str(&toml::to_string(turn)?);
        }
        Ok(whole)
    }
}

impl Scenario {
    /// Returns the fixed order of events (`[[order]]`), which is empty if the scenario has none.
    #[must_use]
    pub fn order(&self) -> &[Turn] {
        self.protocol.as_ref().map_or(&[], |about| &about.order)
    }
}

impl PartialEq for ProtocolSpec {
    fn eq(&self, other: &Self) -> bool {
        (self.name(), &self.parameters, &self.order)
            == (other.name(), &other.parameters, &other.order)
    }
}

impl fmt::Debug for ProtocolSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_tuple(self.name());
        shown.field(&self.parameters);
        if !self.order.is_empty() {
            shown.field(&self.order);
        }
        shown.finish()
    }
}

/// An error message, with the byte range in the file that it refers to.
pub(crate) struct ParseError {
    pub(crate) span: Range<usize>,
    pub(crate) message: String,
}

impl From<toml::de::Error> for ParseError {
    fn from(error: toml::de::Error) -> Self {
        Self {
            span: error.span().unwrap_or_default(),
            message: error.message().trim().to_owned(),
        }
    }
}

/// Removes the protocol's name, table, workloads and event order from a parsed file, leaving the
/// tables common to all scenarios. Returns `None` for file sharing, whose tables stay in place.
pub(crate) fn take(
    file: &mut DeTable<'_>,
    known: &[&'static dyn AnyProtocol],
) -> Result<Option<(ProtocolSpec, Vec<WorkloadSpec>)>, ParseError> {
    let Some(named) = file.remove(KEY) else {
        return Ok(None);
    };
    let name = String::deserialize(named.clone().into_deserializer())?;
    let Some(protocol) = known.iter().find(|protocol| protocol.name() == name) else {
        let names: Vec<&str> = known.iter().map(|protocol| protocol.name()).collect();
        let meant = nearest(&name, names.iter().copied())
            .map_or_else(String::new, |meant| format!("; did you mean `{meant}`?"));
        let names = names.join(", ");
        return Err(ParseError {
            span: named.span(),
            message: format!("there is no protocol `{name}`: there are {names}{meant}"),
        });
    };
    if protocol.shares_files() {
        return Ok(None);
    }
    let parameters = match file.remove(protocol.name()) {
        Some(mut table) => {
            protocol.read(table.clone())?;
            add_units(&mut table, *protocol);
            toml::Table::deserialize(table.into_deserializer())?
        }
        None => toml::Table::new(),
    };
    let workloads = match file.remove("workload") {
        Some(tables) => workloads(*protocol, tables)?,
        None => Vec::new(),
    };
    let order = match file.remove("order") {
        Some(order) => Vec::deserialize(order.into_deserializer())?,
        None => Vec::new(),
    };
    Ok(Some((
        ProtocolSpec {
            order,
            ..ProtocolSpec::new(*protocol, parameters)
        },
        workloads,
    )))
}

fn workloads(
    protocol: &dyn AnyProtocol,
    tables: Located<'_>,
) -> Result<Vec<WorkloadSpec>, toml::de::Error> {
    let DeValue::Array(list) = tables.get_ref() else {
        // Let the deserializer report the expected type.
        return Vec::deserialize(tables.into_deserializer());
    };
    let read = |table: &Located<'_>| {
        let kind = table.get_ref().get("kind");
        let kind = kind.and_then(|kind| kind.get_ref().as_str());
        let table = table.clone().into_deserializer();
        match is_file_workload(protocol, kind) {
            true => WorkloadSpec::deserialize(table),
            false => OtherWorkload::deserialize(table).map(|other| other.0),
        }
    };
    list.iter().map(read).collect()
}

/// A TOML value with its position in the file.
pub type Located<'a> = toml::Spanned<DeValue<'a>>;
