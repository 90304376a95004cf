//! `[model]`: assumptions that hold in the simulator and in the model checker alike.
//!
//! ```toml
//! [model]
//! fifo = true
//! permanent_crashes = true
//! ```
//!
//! [`Scenario`] cannot gain a field without breaking its API, and file sharing has no
//! `ProtocolSpec`. The table is therefore removed before deserialization, and stored in the
//! scenario's [`Origin`](super::Origin).

use peerglass_check::Model;
use serde::de::IntoDeserializer;
use serde::{Deserialize, Serialize};
use toml::de::DeTable;

use super::{Fault, ParseError, PeerFaultSpec, Scenario, ScenarioError, Table};

pub(crate) const MODEL: &str = "model";

#[derive(Default, Deserialize, Serialize)]
#[serde(
    default,
    deny_unknown_fields,
    expecting = "a table such as { fifo = true }"
)]
struct Keys {
    fifo: bool,
    permanent_crashes: bool,
}

impl Scenario {
    /// Returns the scenario's assumptions about links and crashes.
    #[must_use]
    pub fn model(&self) -> Model {
        self.origin.model
    }

    /// Replaces the scenario's assumptions. [`Scenario::check`] verifies that its faults are
    /// consistent with them.
    #[must_use]
    pub fn with_model(mut self, model: Model) -> Self {
        self.origin.model = model;
        self
    }

    /// Checks that no peer restarts if crashes are permanent.
    pub(crate) fn check_model(&self) -> Result<(), ScenarioError> {
        if !self.model().permanent_crashes {
            return Ok(());
        }
        let restarts = self.faults().filter_map(|(table, fault)| match fault.what {
            Fault::Peers {
                what: PeerFaultSpec::Crash { .. },
                ..
            } => fault.lasting.map(|_| (table, "for", "`for`")),
            Fault::Peers {
                what: PeerFaultSpec::Restart { .. },
                ..
            } => Some((table, "kind", "this fault")),
            _ => None,
        });
        let churn = self
            .churn
            .first()
            .map(|_| (Table::only("churn"), "", "the churn"));
        restarts
            .chain(churn)
            .next()
            .map_or(Ok(()), |(table, key, what)| {
                let why = format!(
                    "peers would restart, but [model] has permanent_crashes: remove {what}"
                );
                Err(self.origin.error(table, key, why))
            })
    }
}

/// Removes `[model]` from a parsed file and deserializes it.
pub(crate) fn take_model(file: &mut DeTable<'_>) -> Result<Model, ParseError> {
    let mut model = Model::default();
    if let Some(table) = file.remove(MODEL) {
        let keys = Keys::deserialize(table.into_deserializer())?;
        (model.fifo, model.permanent_crashes) = (keys.fifo, keys.permanent_crashes);
    }
    Ok(model)
}

/// Serializes `[model]`. Returns an empty string for the default model.
pub(super) fn to_toml(model: Model) -> Result<String, toml::ser::Error> {
    if model == Model::default() {
        return Ok(String::new());
    }
    let keys = Keys {
        fifo: model.fifo,
        permanent_crashes: model.permanent_crashes,
    };
    Ok(format!("\n[{MODEL}]\n{}", toml::to_string(&keys)?))
}
