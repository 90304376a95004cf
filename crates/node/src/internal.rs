//! Items that only the crates of this workspace use. They are not part of the stable API.

pub mod firewall {
    pub use crate::firewall::*;
}
pub mod interfaces {
    pub use crate::interfaces::*;
}

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use libp2p::PeerId;
use peerglass_core::{Peer, expose};
use peerglass_offers::Code;
use peerglass_store::internal::Scope;
use peerglass_store::unixfs::Entry;
use peerglass_store::{Cid, ImportOptions, StorageError};

use crate::codes::Codes;
use crate::content::{Get, Progress, Shared};
use crate::error::{FindValueError, GetError, ShareError, Stopped};
use crate::invitation::Invitation;
use crate::node::Node;
use crate::rate::Limit;
use crate::status::PeerInfo;

pub use crate::content::{Available, Shortfall};
pub use crate::nat::HostPort;
pub use crate::published::publication::Publication;
pub use crate::resolve::Arrival;
pub use crate::status::Uploads;
pub use crate::swarm::quic::loopback_addresses;
pub use peerglass_offers::internal::CodeExt;

expose! {
    pub trait NodeExt for Node {
        fn clock_offset(&self) -> impl Future<Output = Option<i64>>;
        fn announce_at(&self, rendezvous: String);
        fn find_at(&self, rendezvous: &str, report: impl Fn(PeerInfo)) -> impl Future<Output = ()>;
        fn share_as(
            &self,
            path: &Path,
            options: ImportOptions,
            is_temporary: bool,
            excludes: impl Fn(&Path, bool) -> bool + Send + Sync + 'static,
            progress: impl FnMut(u64) + Send + 'static,
        ) -> impl Future<Output = Result<Shared, ShareError>>;
        fn get_available(
            &self,
            get: Get,
            scope: Scope,
            is_in_order: bool,
            progress: impl FnMut(Progress),
        ) -> impl Future<Output = Result<Available, GetError>>;
        fn offer(&self, root: Cid) -> impl Future<Output = Result<(), Stopped>>;
        #[must_use]
        fn is_anywhere(&self) -> bool;
        fn uploads(&self) -> impl Future<Output = Result<Uploads, Stopped>>;
        fn introduce(&self, enabled: bool) -> impl Future<Output = Result<(), Stopped>>;
        fn introduce_for(
            &self,
            share: Cid,
            enabled: Option<bool>,
        ) -> impl Future<Output = Result<(), Stopped>>;
        fn serve_again(&self, root: Cid) -> impl Future<Output = Result<bool, StorageError>>;
        fn connect(&self, peer: PeerInfo) -> impl Future<Output = bool>;
        fn publication_of(
            &self,
            peer: PeerId,
        ) -> impl Future<Output = Result<Option<Publication>, FindValueError>>;
        fn list_directory(&self, cid: Cid) -> impl Future<Output = Result<Vec<Entry>, GetError>>;
        fn fetch_blocks(
            &self,
            cids: &[Cid],
            sources: &[PeerInfo],
        ) -> impl Future<Output = Result<Vec<Arrival>, GetError>>;
        fn enter(&self, peer: PeerInfo) -> impl Future<Output = Result<Option<Peer>, Stopped>>;
        fn blocks_of(
            &self,
            root: Cid,
            sources: &[PeerInfo],
            most: usize,
        ) -> impl Future<Output = Result<Option<Vec<Cid>>, GetError>>;
        fn survey(
            &self,
            content: (Cid, Vec<Cid>),
            sources: &[PeerInfo],
            providers: Vec<PeerInfo>,
            quiet: Duration,
        ) -> impl Future<Output = Result<BTreeMap<PeerId, BTreeSet<Cid>>, Stopped>>;
    }
}

expose! {
    pub trait CodesExt for Codes {
        #[must_use]
        fn has_record(&self) -> bool;
        #[must_use]
        fn node(&self) -> &Node;
        fn is_reachable(&self, code: &Code) -> impl Future<Output = Option<bool>>;
    }
}

expose! {
    pub trait InvitationExt for Invitation {
        #[must_use]
        fn messaging_secret(&self) -> [u8; 32];
    }
}

expose! {
    pub trait LimitExt for Limit {
        fn take(&self, bytes: u64) -> impl Future<Output = ()>;
    }
}
