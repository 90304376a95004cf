//! `ACCESS` and `REVOKE`: the access lines of a covert listener.
//!
//! A *covert listener* is a WebSocket server that answers 404 to everyone without a credential. An
//! *access line* is that credential as text, issued for one friend. A *grant* is the listener's
//! record of an issued line.

use std::fmt;
use std::time::{Duration, UNIX_EPOCH};

use chrono::{DateTime, Local};
use peerglass_core::plain::one_line;
use peerglass_net::transports::covert::{Covert, CovertError, Grant};
use serde::Serialize;

/// The lifetime of an access line.
const LIFETIME: Duration = Duration::from_secs(7 * 24 * 3600);

/// A command of the listener's operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Access {
    Issue(String),
    Revoke(String),
    List,
}

#[derive(Serialize)]
#[serde(tag = "event", rename_all = "lowercase")]
pub(super) enum Outcome {
    Access { name: String, line: String },
    Grants { grants: Vec<Row> },
}

#[derive(Serialize)]
pub(super) struct Row {
    name: String,
    /// In Unix seconds.
    expires: u64,
    used: bool,
}

impl Access {
    pub(super) fn apply(&self, covert: &Covert) -> Result<Outcome, CovertError> {
        match self {
            Self::Issue(name) => {
                let (name, line) = (name.clone(), covert.issue(name, LIFETIME)?);
                return Ok(Outcome::Access { name, line });
            }
            Self::Revoke(name) => covert.revoke(name)?,
            Self::List => {}
        }
        let grants = covert.grants()?.into_iter().map(Row::of).collect();
        Ok(Outcome::Grants { grants })
    }
}

impl Row {
    fn of(grant: Grant) -> Self {
        let expires = grant.expires.duration_since(UNIX_EPOCH);
        Self {
            name: grant.name,
            expires: expires.unwrap_or_default().as_secs(),
            used: grant.is_used,
        }
    }

    fn line(&self) -> String {
        let name = one_line(&self.name);
        if self.used {
            return format!("{name}  in use");
        }
        let expires = DateTime::from_timestamp(self.expires.cast_signed(), 0).unwrap_or_default();
        let expires = expires.with_timezone(&Local).format("%Y-%m-%d %H:%M");
        format!("{name}  unused, expires {expires}")
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Access { name, line } => write!(
                f,
                "Pass this to {} like a password, together with your INVITE token:\n\
                 PEERGLASS_NET_ACCESS={line}",
                one_line(name)
            ),
            Self::Grants { grants } if grants.is_empty() => {
                f.write_str("no access lines: ACCESS NAME issues one")
            }
            Self::Grants { grants } => {
                let lines: Vec<String> = grants.iter().map(Row::line).collect();
                f.write_str(&lines.join("\n"))
            }
        }
    }
}
