//! SKELETON: the transport `mix`.

use std::path::Path;

use serde::Deserialize;

use crate::carrier::Carrier;

/// The table `[mix]` of a settings file.
#[derive(Clone, Debug, Default, Deserialize, PartialEq)]
#[serde(default, deny_unknown_fields, expecting = "a table")]
pub(crate) struct Keys {}

impl Keys {
    /// Resolves relative paths against the folder of the settings file.
    pub(crate) fn relative_to(&mut self, _folder: &Path) {}

    /// Starts the transport of the peer in `file`.
    pub(crate) async fn open(&self, _file: &Path) -> Result<Box<dyn Carrier>, String> {
        Err("SKELETON".to_owned())
    }
}
