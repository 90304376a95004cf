//! [`DialFailure`]: why a dial failed, and the table of the latest failures.

use std::collections::BTreeMap;

use peerglass_core::Time;
use peerglass_core::internal::redact;
use peerglass_core::plain::one_line;
use peerglass_mail::{Contact, Path, PublicKey};
use thiserror::Error;

use crate::transport::Address;

/// Maximum number of addresses whose failure is remembered.
const MAX_FAILURES: usize = 1_024;

/// The reason why a transport could not connect to an address.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("dialling {} failed: {}", one_line(redact::text(.address)), one_line(.reason))]
pub struct DialFailure {
    address: Address,
    cause: &'static str,
    reason: String,
}

impl DialFailure {
    /// Creates a failure. `cause` is a short label for metrics, such as `tls`, and `reason` is a
    /// sentence for people. Passwords in URLs and secret paths are removed from it.
    #[must_use]
    pub fn new(address: Address, cause: &'static str, reason: impl Into<String>) -> Self {
        Self {
            address,
            cause,
            reason: redact::text(reason.into()),
        }
    }

    /// Returns the address that was dialled.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Returns the label under which the metric `dials_failed` counts this failure.
    #[must_use]
    pub fn cause(&self) -> &'static str {
        self.cause
    }
}

/// The latest failure of each path, and its time.
#[derive(Debug, Default)]
pub(crate) struct Failures(BTreeMap<Path, (Time, DialFailure)>);

impl Failures {
    /// Records a failure, and returns whether it differs from the last one of that path.
    pub(crate) fn insert(&mut self, path: Path, now: Time, failure: &DialFailure) -> bool {
        let before = self.0.insert(path, (now, failure.clone()));
        if self.0.len() > MAX_FAILURES
            && let Some((&oldest, _)) = self.0.iter().min_by_key(|(_, (at, _))| *at)
        {
            self.0.remove(&oldest);
        }
        before.is_none_or(|(_, before)| before != *failure)
    }

    /// Forgets the failure of a path that works again.
    pub(crate) fn remove(&mut self, path: Path) {
        self.0.remove(&path);
    }

    /// Returns why `peer` cannot be reached. A contact without an address is reached through
    /// friends, so their failures are the reasons then.
    pub(crate) fn explain(&self, peer: PublicKey, contacts: &[Contact]) -> Vec<DialFailure> {
        let Some(contact) = contacts.iter().find(|contact| contact.card.key == peer) else {
            return Vec::new();
        };
        if !contact.paths.is_empty() {
            return self.of(contact).collect();
        }
        let friends = contacts.iter().filter(|contact| contact.is_friend);
        friends.flat_map(|friend| self.of(friend)).collect()
    }

    /// Returns the failures of a contact's paths since a frame last arrived on any of them.
    fn of(&self, contact: &Contact) -> impl Iterator<Item = DialFailure> {
        let heard = contact.paths.iter().filter_map(|known| known.heard).max();
        let paths = contact.paths.iter();
        let failures = paths.filter_map(|known| self.0.get(&known.path));
        let current = failures.filter(move |(at, _)| Some(*at) > heard);
        current.map(|(_, failure)| failure.clone())
    }
}
