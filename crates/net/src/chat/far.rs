//! [`Far`]: friends outside the LAN, reached over libp2p.
//!
//! The friends are the peers that invited this one and the peers that used its invitation. Each
//! receives by unicast the announcements that a LAN receives by broadcast. All traffic to them uses
//! end-to-end encrypted connections.

use std::future::{pending, poll_fn};
use std::path::PathBuf;
use std::sync::Arc;

use super::invitation::Invitation;
use crate::carrier::{Address, Carrier, Signal};
use crate::carriers::Libp2p;

/// Friends at most.
const MOST: usize = 256;

pub(crate) struct Far {
    carrier: Libp2p,
    friends: Vec<Address>,
    /// Keeps who they are, a line each. `None`: nothing does.
    file: Option<PathBuf>,
    /// Where others can meet this peer.
    invitation: Option<Invitation>,
}

/// Waits for the next thing that happens there, for ever if there is nothing.
pub(crate) async fn next(far: &mut Option<Far>) -> Signal {
    match far {
        Some(far) => poll_fn(|cx| far.carrier.poll(cx)).await,
        None => pending().await,
    }
}

impl Far {
    /// With the friends that are in this file.
    pub(crate) fn new(carrier: Libp2p, file: Option<PathBuf>) -> Self {
        // Without the file there are none yet.
        let text = file.as_deref().map(std::fs::read_to_string);
        let text = text.and_then(Result::ok).unwrap_or_default();
        Self {
            carrier,
            friends: text.lines().take(MOST).map(Address::from).collect(),
            file,
            invitation: None,
        }
    }

    /// The id of this peer's node.
    pub(crate) fn id(&self) -> &str {
        self.carrier.id()
    }

    pub(crate) fn node(&self) -> &peerglass_node::Node {
        self.carrier.node()
    }

    pub(crate) fn friends(&self) -> &[Address] {
        &self.friends
    }

    pub(crate) fn invitation(&self) -> Option<&Invitation> {
        self.invitation.as_ref()
    }

    /// Others can meet this peer at these addresses.
    pub(crate) fn set_addresses(&mut self, addresses: &[String]) {
        self.invitation = Invitation::to(addresses);
    }

    /// Adds a friend, or where they are now. False if that is no news.
    pub(crate) fn befriend(&mut self, address: &Address) -> bool {
        let is_same = |friend: &Address| id_of(friend) == id_of(address);
        let known = self.friends.iter().position(is_same);
        // An id alone says less than what is known.
        let is_news = known
            .is_none_or(|known| self.friends[known] != *address && !address.starts_with("/p2p/"));
        if !is_news || id_of(address) == self.id() {
            return false;
        }
        match known {
            Some(known) => self.friends[known] = Arc::clone(address),
            None if self.friends.len() >= MOST => return false,
            None => self.friends.push(Arc::clone(address)),
        }
        if let Some(file) = &self.file {
            let lines = self.friends.iter().map(|friend| format!("{friend}\n"));
            // They are still friends, until this program ends.
            let _ = peerglass_store::private::replace(file, lines.collect::<String>().as_bytes());
        }
        true
    }

    pub(crate) fn send(&mut self, to: &Address, datagram: Vec<u8>) -> Result<(), String> {
        self.carrier.send(to, datagram)
    }
}

/// The id that an address ends in.
pub(crate) fn id_of(address: &str) -> &str {
    address.rsplit("/p2p/").next().unwrap_or(address)
}
