//! [`Query`]: which providers a caller accepts, and how it calls them.
//!
//! Any peer can sign a record with any name, so a name proves nothing. A query therefore also says
//! which keys it trusts.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use semver::VersionReq;

use super::error::ServiceError;
use super::record::{Record, Service, Status, check_name};
use crate::headers::Priority;
use crate::keys::PublicKey;
use crate::mail::Mail;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

/// Selects providers by name, version, metadata and key, and holds the options of calls to them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Query {
    pub(super) name: String,
    pub(super) versions: VersionReq,
    metadata: BTreeMap<String, String>,
    trust: Trust,
    pub(super) timeout: Duration,
    pub(super) is_repeatable: bool,
    pub(super) is_private: bool,
    pub(super) priority: Priority,
}

/// The search that queries with one name share: on all paths, or on private ones.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Search {
    pub(super) name: String,
    pub(super) is_private: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Trust {
    Contacts,
    Keys(BTreeSet<PublicKey>),
    Anyone,
}

impl Query {
    /// Selects the contacts that provide `name` in one of `versions`. These are written as for
    /// Cargo: `^1`, `~1.2`, `>=1.2, <3`, `=1.2.0` or `*`. A peer that was only added automatically
    /// is not selected until the application adds it.
    ///
    /// # Errors
    ///
    /// If the name or the version requirement is malformed.
    pub fn new(name: &str, versions: &str) -> Result<Self, ServiceError> {
        check_name(name)?;
        let versions = VersionReq::parse(versions).map_err(|why| {
            ServiceError::invalid(format!(
                "invalid version requirement {versions:?} for the service {name:?}: {why}; \
                 write it like \"^1\" or \">=1.2, <3\""
            ))
        })?;
        Ok(Self {
            name: name.to_owned(),
            versions,
            metadata: BTreeMap::new(),
            trust: Trust::Contacts,
            timeout: DEFAULT_TIMEOUT,
            is_repeatable: false,
            is_private: false,
            priority: Priority::Normal,
        })
    }

    /// Selects only providers whose metadata has this entry.
    #[must_use]
    pub fn metadata(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.metadata.insert(key.into(), value.into());
        self
    }

    /// Trusts exactly these keys instead of all contacts. They need not be contacts.
    #[must_use]
    pub fn trust(mut self, keys: impl IntoIterator<Item = PublicKey>) -> Self {
        self.trust = Trust::Keys(keys.into_iter().collect());
        self
    }

    /// Trusts every provider, including automatically added peers and those that only a gateway
    /// reports.
    #[must_use]
    pub fn trust_anyone(mut self) -> Self {
        self.trust = Trust::Anyone;
        self
    }

    /// Sets how long a call waits for a provider and its answer: 10 s by default.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Declares calls idempotent. If a provider fails, a call then fails over to another, even if
    /// it may have run.
    #[must_use]
    pub fn repeatable(mut self) -> Self {
        self.is_repeatable = true;
        self
    }

    /// Restricts searches, calls and their answers to transports that hide who talks to whom.
    /// Providers that only a gateway reaches are not called.
    #[must_use]
    pub fn private(mut self) -> Self {
        self.is_private = true;
        self
    }

    /// Sets the priority of calls and their answers.
    #[must_use]
    pub fn priority(mut self, priority: Priority) -> Self {
        self.priority = priority;
        self
    }

    /// Returns the name of the service.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    pub(super) fn search(&self) -> Search {
        Search {
            name: self.name.clone(),
            is_private: self.is_private,
        }
    }

    pub(super) fn matches(&self, service: &Service) -> bool {
        let has = |(key, value)| service.metadata.get(key) == Some(value);
        self.versions.matches(&service.version) && self.metadata.iter().all(has)
    }

    /// Returns whether a record matches, and its provider is trusted.
    pub(super) fn selects(&self, record: &Record, mail: &Mail) -> bool {
        let is_trusted = match &self.trust {
            // Any peer that announces itself can be added automatically, so that proves nothing.
            Trust::Contacts => mail
                .contacts
                .get(record.provider)
                .is_some_and(|contact| !contact.is_untrusted()),
            Trust::Keys(keys) => keys.contains(&record.provider),
            Trust::Anyone => true,
        };
        is_trusted && self.matches(&record.service)
    }
}

/// Returns whether `peer` is a contact other than a provider that was introduced by a gateway only
/// to be called.
pub(super) fn is_contact(peer: PublicKey, mail: &Mail) -> bool {
    mail.contacts
        .get(peer)
        .is_some_and(|contact| !contact.is_introduced())
}

/// A peer that provides a service, as its signed record describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Provider {
    key: PublicKey,
    name: String,
    version: String,
    metadata: BTreeMap<String, String>,
    is_healthy: bool,
}

impl Provider {
    pub(super) fn of(record: &Record) -> Self {
        Self {
            key: record.provider,
            name: record.service.name.clone(),
            version: record.service.version.to_string(),
            metadata: record.service.metadata.clone(),
            is_healthy: record.status == Status::Healthy,
        }
    }

    /// Returns the key that has signed the record.
    #[must_use]
    pub fn key(&self) -> PublicKey {
        self.key
    }

    /// Returns the name of the service.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the semantic version of the service.
    #[must_use]
    pub fn version(&self) -> &str {
        &self.version
    }

    /// Returns the metadata. It is text of the provider's choice.
    #[must_use]
    pub fn metadata(&self) -> &BTreeMap<String, String> {
        &self.metadata
    }

    /// Returns whether the provider advertises that it accepts calls.
    #[must_use]
    pub fn is_healthy(&self) -> bool {
        self.is_healthy
    }
}

/// A change in the set of providers that match a [`Query`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Change {
    /// A provider matches that did not before.
    Arrived(Provider),
    /// A provider has a new version, metadata or health, and still matches.
    Updated(Provider),
    /// A provider has stopped, has expired or matches no longer.
    Left(Provider),
}

impl Change {
    /// Returns the provider. One that has left is described as it was last seen.
    #[must_use]
    pub fn provider(&self) -> &Provider {
        match self {
            Self::Arrived(provider) | Self::Updated(provider) | Self::Left(provider) => provider,
        }
    }
}
