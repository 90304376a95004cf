//! [`Descriptor`]: a node's signed packet keys, which also show that it is up.
//!
//! ```text
//!   node 32 ‖ issued 8 (ns) ‖ clients 4 ‖ epoch 8 ‖ key 32 ‖ next epoch's key 32 ‖ signature 64
//! ```
//!
//! The signature also covers the authority's key, the length of an epoch and the network's rates.
//! A descriptor is thus valid under later versions of its directory, unless they change those.

use peerglass_core::Time;

use crate::directory::Directory;
use crate::identity::{Identity, PublicKey};

/// A node's public packet keys for two epochs, and the number of its clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Descriptor {
    /// The node's public identity key.
    pub(crate) node: [u8; 32],
    /// The time of signing, on the node's clock. The later of two descriptors wins.
    pub(crate) issued: Time,
    pub(crate) clients: u32,
    /// The epoch of the first key.
    epoch: u64,
    keys: [[u8; 32]; 2],
    signature: [u8; 64],
}

impl Descriptor {
    pub(crate) fn sign(
        identity: &Identity,
        directory: &Directory,
        issued: Time,
        clients: u32,
        (epoch, keys): (u64, [[u8; 32]; 2]),
    ) -> Self {
        let node = identity.public().to_bytes();
        let signature = [0; 64];
        let mut descriptor = Self {
            node,
            issued,
            clients,
            epoch,
            keys,
            signature,
        };
        descriptor.signature = identity.sign("descriptor", &[&descriptor.signed(directory)]);
        descriptor
    }

    pub(crate) fn is_signed_by(&self, key: PublicKey, directory: &Directory) -> bool {
        key.has_signed("descriptor", &[&self.signed(directory)], &self.signature)
    }

    /// Returns the node's packet key for `epoch`.
    pub(crate) fn key(&self, epoch: u64) -> Option<[u8; 32]> {
        let at = usize::try_from(epoch.checked_sub(self.epoch)?).ok()?;
        self.keys.get(at).copied()
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        [&self.body()[..], &self.signature].concat()
    }

    /// Reads a descriptor without verifying it.
    pub(crate) fn decode(mut bytes: &[u8]) -> Option<Self> {
        let bytes = &mut bytes;
        let descriptor = Self {
            node: take(bytes)?,
            issued: Time::from_nanos(u64::from_be_bytes(take(bytes)?)),
            clients: u32::from_be_bytes(take(bytes)?),
            epoch: u64::from_be_bytes(take(bytes)?),
            keys: [take(bytes)?, take(bytes)?],
            signature: take(bytes)?,
        };
        bytes.is_empty().then_some(descriptor)
    }

    fn body(&self) -> Vec<u8> {
        let issued = self.issued.as_nanos().to_be_bytes();
        let clients = self.clients.to_be_bytes();
        let epoch = self.epoch.to_be_bytes();
        [
            &self.node[..],
            &issued,
            &clients,
            &epoch,
            self.keys.as_flattened(),
        ]
        .concat()
    }

    /// Returns the bytes that the signature covers.
    fn signed(&self, directory: &Directory) -> Vec<u8> {
        let traffic = directory.traffic();
        let durations = [
            directory.epoch(),
            traffic.delay,
            traffic.send_interval,
            traffic.loop_interval,
        ];
        let durations = durations.map(|it| it.as_millis().to_be_bytes());
        [
            &directory.authority().to_bytes()[..],
            durations.as_flattened(),
            &self.body(),
        ]
        .concat()
    }
}

/// Removes the first `N` bytes from `bytes`.
pub(crate) fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (first, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(*first)
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use super::*;
    use crate::{Testnet, Traffic};

    #[test]
    fn a_descriptor_is_valid_only_under_a_directory_with_the_same_epoch_and_rates() {
        let directory = |mixes, traffic, hours: u64| {
            let testnet = Testnet::new(1, 1, mixes, traffic, Duration::from_secs(hours * 3600));
            testnet.unwrap().config().directory
        };
        let node = Identity::new([1; 32]);
        let keys = (0, [[2; 32]; 2]);
        let own = directory(3, Traffic::CHAT, 1);
        let descriptor = Descriptor::sign(&node, &own, Time::ZERO, 0, keys);
        let others = [
            directory(4, Traffic::CHAT, 1),
            directory(3, Traffic::CHAT, 2),
            directory(3, Traffic::MAIL, 1),
        ];
        let is_valid = others.map(|it| descriptor.is_signed_by(node.public(), &it));
        assert_eq!(is_valid, [true, false, false]);
    }
}
