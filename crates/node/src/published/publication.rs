//! [`Publication`]: what a verified IPNS record says.

use peerglass_store::Cid;

/// A signed statement of what a peer publishes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Publication {
    /// The directory of the published shares.
    pub folder: Cid,
    /// The sequence number and the expiry in Unix nanoseconds, by which IPNS orders records.
    pub version: (u64, u64),
}
