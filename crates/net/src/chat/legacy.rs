//! [`Legacy`]: remote friends who run version 0.1.0, which sends LSNP datagrams over libp2p.
//!
//! They are the peers whose invitation has no card, and the peers that send over this transport.
//! Each receives by unicast the announcements that a LAN receives by broadcast.
//!
//! That version's invitations have no secret, so anyone who finds the libp2p port becomes such a
//! friend. Only those to whom the user has written are *trusted*, and are sent the invitation,
//! which version 0.1.0 drops. A friend who has upgraded answers with theirs, and is a contact of
//! the [`Net`](crate::Net) from then on.

use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::path::PathBuf;
use std::sync::Arc;

use peerglass_mail::PublicKey;
use peerglass_node::{Node, RunError};

use crate::transport::{Address, Signal, Transport};
use crate::transports::Libp2p;

/// Maximum number of friends.
const CAPACITY: usize = 256;

pub(super) struct Legacy {
    transport: Libp2p,
    pub(super) node: Node,
    /// The addresses of the node, once they are known.
    pub(super) address: Option<Address>,
    friends: Vec<Address>,
    /// The trusted friends who have announced themselves in this run. Only the user can add keys.
    trusted: BTreeMap<PublicKey, Address>,
    /// The IDs of the friends who have upgraded in this run. Their late datagrams do not add them
    /// again.
    upgraded: BTreeSet<String>,
    /// The file that lists the friends, one per line.
    file: PathBuf,
}

impl Legacy {
    /// The name of the file that lists the friends, in the node's directory.
    pub(super) const FRIENDS: &'static str = "friends";

    /// Starts on `node`, whose directory is `folder`.
    pub(super) async fn start(node: Node, folder: PathBuf) -> Result<Self, RunError> {
        let file = folder.join(Self::FRIENDS);
        // Without the file there are no friends yet.
        let text = std::fs::read_to_string(&file).unwrap_or_default();
        Ok(Self {
            transport: Libp2p::for_kind("lsnp", node.clone(), Some(folder)).await?,
            node,
            address: None,
            friends: text.lines().take(CAPACITY).map(Address::from).collect(),
            trusted: BTreeMap::new(),
            upgraded: BTreeSet::new(),
            file,
        })
    }

    /// Waits for the next signal of the transport.
    pub(super) async fn next(&mut self) -> Signal {
        poll_fn(|cx| self.transport.poll(cx)).await
    }

    /// Returns the node's peer ID.
    pub(super) fn id(&self) -> &str {
        self.transport.id()
    }

    pub(super) fn friends(&self) -> &[Address] {
        &self.friends
    }

    /// Adds a friend, or updates a friend's addresses. Returns whether anything has changed.
    pub(super) fn add_friend(&mut self, address: &Address) -> bool {
        let id = id_of(address);
        let known = self.position(address);
        // A bare peer ID must not replace known addresses.
        let has_changed = known
            .is_none_or(|known| self.friends[known] != *address && !address.starts_with("/p2p/"));
        if !has_changed || id == self.id() || self.upgraded.contains(id) {
            return false;
        }
        match known {
            Some(known) => self.friends[known] = Arc::clone(address),
            None if self.friends.len() >= CAPACITY => return false,
            None => self.friends.push(Arc::clone(address)),
        }
        self.save();
        true
    }

    /// Notes that the owner of `key`, to whom the user has written, is at `address`.
    pub(super) fn trust(&mut self, key: PublicKey, address: &Address) {
        self.trusted.insert(key, Arc::clone(address));
    }

    pub(super) fn trusted(&self) -> impl Iterator<Item = &Address> {
        self.trusted.values()
    }

    /// Returns whether the friend at `address` is trusted, owns `key` and has not upgraded yet.
    pub(super) fn may_upgrade(&self, key: PublicKey, address: &str) -> bool {
        let trusted = self.trusted.get(&key);
        trusted.is_some_and(|it| id_of(it) == id_of(address)) && self.position(address).is_some()
    }

    /// Removes a friend who has upgraded.
    pub(super) fn retire(&mut self, address: &str) {
        self.friends.retain(|other| id_of(other) != id_of(address));
        if self.upgraded.len() < CAPACITY {
            self.upgraded.insert(id_of(address).to_owned());
        }
        self.save();
    }

    pub(super) fn send(&mut self, to: &Address, frame: Vec<u8>) -> Result<(), String> {
        self.transport.send(to, frame)
    }

    fn position(&self, address: &str) -> Option<usize> {
        let mut friends = self.friends.iter();
        friends.position(|friend| id_of(friend) == id_of(address))
    }

    fn save(&self) {
        let lines = self.friends.iter().map(|friend| format!("{friend}\n"));
        // If the write fails, the list in memory remains valid until this program exits.
        let _ = peerglass_store::private::replace(&self.file, lines.collect::<String>().as_bytes());
    }
}

/// Returns the peer ID that an address ends in.
pub(super) fn id_of(address: &str) -> &str {
    address.rsplit("/p2p/").next().unwrap_or(address)
}
