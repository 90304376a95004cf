//! [`Privacy`]: limits how far a command discloses its CID.
//!
//! A peer that knows a CID can fetch the content. IPFS discloses CIDs in two ways: the key of a
//! provider record is the multihash, and wants go to every connected peer and every provider. A
//! *one-way* key is a hash of the multihash, from which the CID cannot be recovered.
//!
//! | | DHT keys | a fetch sends wants to |
//! |---|---|---|
//! | [`Privacy::PUBLIC`] | the multihash | any peer |
//! | [`Privacy::ONE_WAY_KEYS`] | one-way; a fetch also tries the multihash | any peer |
//! | the same, [within a share](Privacy::within) | one-way | its sources, and admitted peers |
//!
//! The last kind of fetch is *confined*. Any peer can announce itself under a key that it has seen,
//! so a confined fetch only reports the providers that it finds
//! ([`Event::Providers`](crate::Event::Providers)). The driver checks that a peer knows the CID,
//! and then calls [`Stack::admit`](crate::Stack::admit).

use peerglass_kad::Name;
use peerglass_store::{Cid, HashKind, cid_of};

use crate::provider_name;

/// Separates one-way keys from other hashes of a multihash.
const DOMAIN: &[u8] = b"peerglass/provider/1/";
/// The multicodec code of raw blocks. Only the multihash of the resulting CID is used.
const RAW: u64 = 0x55;

/// The policy for disclosing a command's CID in DHT keys and wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Privacy {
    /// Whether the keys of provider records hide the CID: see [`Self::ONE_WAY_KEYS`].
    one_way: bool,
    /// The root of the share that contains the fetched content.
    share: Option<Cid>,
}

impl Privacy {
    /// The behaviour of IPFS: provider records and wants disclose the CID.
    pub const PUBLIC: Self = Self {
        one_way: false,
        share: None,
    };

    /// Provider records use a hash of the multihash as their key. A fetch still sends wants to any
    /// peer, unless it is [within a share](Self::within).
    pub const ONE_WAY_KEYS: Self = Self {
        one_way: true,
        share: None,
    };

    /// Declares that a fetch is for `share` or a part of it, so that providers of `share` are
    /// searched for too. With one-way keys, the fetch is [confined](Self::is_confined).
    #[must_use]
    pub fn within(self, share: Cid) -> Self {
        Self {
            share: Some(share),
            ..self
        }
    }

    /// Returns whether a fetch sends wants only to the sources that its command names and to peers
    /// that were [admitted](crate::Stack::admit).
    #[must_use]
    pub fn is_confined(&self) -> bool {
        self.one_way && self.share.is_some()
    }

    /// Returns the key of the provider records for `cid`.
    pub(crate) fn provider_key(&self, cid: &Cid) -> Option<Name> {
        if !self.one_way {
            return provider_name(cid);
        }
        let input = [DOMAIN, &cid.hash().to_bytes()].concat();
        provider_name(&cid_of(RAW, HashKind::Sha256, &input))
    }

    /// Returns the keys under which a fetch of `root` searches for providers.
    pub(crate) fn search_keys(&self, root: &Cid) -> impl Iterator<Item = Name> + use<> {
        let other = match self.share {
            Some(share) if share != *root => self.provider_key(&share),
            // The wants of this fetch disclose the CID anyway, and other implementations announce
            // under the multihash.
            None if self.one_way => provider_name(root),
            _ => None,
        };
        self.provider_key(root).into_iter().chain(other)
    }
}
