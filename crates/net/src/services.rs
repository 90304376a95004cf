//! SKELETON.
#![allow(unused, reason = "SKELETON")]

use peerglass_mail::endpoint::Request;

use crate::settings::SettingsError;

/// This layer's table in a settings file.
#[derive(Debug, Default, serde::Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RetryKeys {}

impl RetryKeys {
    /// Returns the requests that apply these settings when the peer starts.
    pub(crate) fn requests(self) -> Result<Vec<Request>, SettingsError> {
        Ok(Vec::new())
    }
}
