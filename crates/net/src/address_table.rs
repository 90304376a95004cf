//! The address table of the messaging driver, shared by all of its transports.

use std::collections::BTreeSet;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use peerglass_core::Peer;
use peerglass_mail::{Hint, Path, Places};

use crate::handles::Handles;
use crate::transport::Address;

/// The handle of this peer, which has no address.
pub(crate) const ME: Peer = Peer(0);

/// Addresses, each with the number of its transport.
type Rows = Handles<(u8, Address)>;

/// The address table of all transports. The protocol queries it too, so it is shared; each lock is
/// held for one operation only.
#[derive(Clone, Debug)]
pub(crate) struct Table {
    transports: Arc<[String]>,
    rows: Arc<RwLock<Rows>>,
}

impl Table {
    /// Creates an empty table for the transports with these names.
    pub(crate) fn new(transports: Vec<String>) -> Self {
        Self {
            transports: transports.into(),
            rows: Arc::new(RwLock::new(Handles::starting_at(Peer(ME.0 + 1)))),
        }
    }

    /// Returns the handle of an address. `None`: the table is full.
    pub(crate) fn handle(&self, transport: u8, address: &Address) -> Option<Peer> {
        self.write().handle((transport, Arc::clone(address)))
    }

    /// Returns the transport and address behind a handle.
    pub(crate) fn address(&self, peer: Peer) -> Option<(u8, Address)> {
        self.read().address(peer).cloned()
    }

    /// See [`Handles::needs_sweep`].
    pub(crate) fn needs_sweep(&self) -> bool {
        self.read().needs_sweep()
    }

    /// See [`Handles::sweep`].
    pub(crate) fn sweep(&self, held: &BTreeSet<Peer>) {
        self.write().sweep(held);
    }

    fn read(&self) -> RwLockReadGuard<'_, Rows> {
        self.rows.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, Rows> {
        self.rows.write().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Places for Table {
    fn find(&self, hint: &Hint) -> Option<Path> {
        let at = self
            .transports
            .iter()
            .position(|name| *name == hint.carrier);
        let transport = u8::try_from(at?).ok()?;
        let peer = self.handle(transport, &hint.address.as_str().into())?;
        Some(Path {
            carrier: transport,
            peer,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_of_enabled_transports_resolve() {
        let table = Table::new(vec!["lan".to_owned(), "relay".to_owned()]);
        let find = |transport: &str| {
            let transport = transport.to_owned();
            let address = "there".to_owned();
            table.find(&Hint {
                carrier: transport,
                address,
            })
        };
        let path = find("relay").unwrap();
        assert_eq!(table.address(path.peer), Some((1, "there".into())));
        assert_ne!(find("lan").unwrap().peer, path.peer);
        assert_eq!(find("pigeon"), None);
    }
}
