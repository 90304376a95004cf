//! [`Introductions`]: peer exchange, by which the receivers of a share find each other without
//! mDNS. They are the *members* of the share's swarm (in BitTorrent's sense).
//!
//! A download asks the source of its first block for [other receivers](crate::streams::members),
//! and dials them. They then prove to each other that they know the share, as any connected peers
//! do. A source lists only connected peers that have sent it the same request.
//!
//! For a file of one block, that would be too late. So a busy source, which reports queued bytes
//! (Bitswap's `pending_bytes`) instead of sending the root block, is asked immediately.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use libp2p::PeerId;
use peerglass_core::{Peer, Time};
use peerglass_stack::Tag;
use peerglass_stack::internal::INTRODUCTIONS;
use peerglass_store::Cid;
use peerglass_transfer::Message;
use tokio::task::AbortHandle;

use super::connections::Connections;
use super::env::Env;
use super::proofs::peer_pair;
use crate::streams::members;

/// The maximum number of receivers that are remembered, of all shares together.
const MAX_REGISTERED: usize = 4096;

#[derive(Debug)]
pub(super) struct Introductions {
    /// Whether this node answers peer exchange requests.
    pub(super) is_enabled: bool,
    /// Per-share overrides of `is_enabled`, set by the sender.
    overrides: BTreeMap<Cid, bool>,
    /// The peers that have asked for the members of a swarm, oldest first.
    registered: VecDeque<(Cid, PeerId)>,
    downloads: BTreeMap<Tag, Download>,
}

#[derive(Debug)]
struct Download {
    share: Cid,
    /// The task that queries a source.
    task: Option<AbortHandle>,
    /// The sources queried so far.
    asked: BTreeSet<PeerId>,
    /// The members that this download has dialled or found connected.
    contacted: BTreeSet<PeerId>,
    /// The arrival time of the last block on a direct connection.
    last_direct: Option<Time>,
}

impl Download {
    /// Asks `peer` for members once, unless another request is running.
    fn request_members(&mut self, env: &mut Env, tag: Tag, peer: Peer) {
        if let Some(id) = env.remote_id(peer)
            && self.task.as_ref().is_none_or(AbortHandle::is_finished)
            && self.asked.insert(id)
        {
            let task = members::request(env.link(peer), peer_pair(env, id), tag, self.share);
            self.task = Some(env.tasks.spawn(task));
        }
    }
}

impl Drop for Download {
    fn drop(&mut self) {
        self.task.iter().for_each(AbortHandle::abort);
    }
}

impl Introductions {
    pub(super) fn new(is_enabled: bool) -> Self {
        Self {
            is_enabled,
            overrides: BTreeMap::new(),
            registered: VecDeque::new(),
            downloads: BTreeMap::new(),
        }
    }

    /// Enables or disables peer exchange for `share`. `None` restores the default.
    pub(super) fn set_override(&mut self, share: Cid, choice: Option<bool>) {
        match choice {
            Some(is_enabled) => self.overrides.insert(share, is_enabled),
            None => self.overrides.remove(&share),
        };
    }

    /// Returns whether peer exchange is enabled for any share, so that its protocol must be served.
    pub(super) fn is_served(&self) -> bool {
        self.is_enabled || self.overrides.values().any(|is_enabled| *is_enabled)
    }

    /// Registers a download of `share`, or of a part of it.
    pub(super) fn begin(&mut self, tag: Tag, share: Cid) {
        let download = Download {
            share,
            task: None,
            asked: BTreeSet::new(),
            contacted: BTreeSet::new(),
            last_direct: None,
        };
        self.downloads.insert(tag, download);
    }

    /// Forgets the downloads that have ended.
    pub(super) fn retain(&mut self, is_running: impl Fn(Tag) -> bool) {
        self.downloads.retain(|tag, _| is_running(*tag));
    }

    /// Handles a block from `peer`.
    pub(super) fn on_block(&mut self, env: &mut Env, tag: Tag, peer: Peer, is_direct: bool) {
        let Some(download) = self.downloads.get_mut(&tag) else {
            return;
        };
        if is_direct {
            download.last_direct = Some(env.log.now());
        }
        download.request_members(env, tag, peer);
    }

    /// Handles a message from `peer`. Asks it for members if it is too busy to send a root block.
    pub(super) fn on_message(&mut self, env: &mut Env, peer: Peer, message: &Message) {
        if message.pending_bytes == 0 {
            return;
        }
        for (tag, download) in &mut self.downloads {
            if message.presences.iter().any(|it| it.cid == download.share) {
                download.request_members(env, *tag, peer);
            }
        }
    }

    /// Returns whether a download of `share` received a block without a relay in the last `within`.
    pub(super) fn has_direct_source(&self, share: &Cid, within: Duration, now: Time) -> bool {
        let downloads = self.downloads.values().filter(|it| it.share == *share);
        let mut times = downloads.filter_map(|it| it.last_direct);
        times.any(|at| now.since(at) < within)
    }

    /// Registers a peer that has proved that it knows `cid`, and returns the encoded response. The
    /// response is empty if peer exchange is disabled for `cid`.
    pub(super) fn register(
        &mut self,
        env: &mut Env,
        connections: &Connections,
        id: PeerId,
        cid: Cid,
    ) -> Vec<u8> {
        if !*self.overrides.get(&cid).unwrap_or(&self.is_enabled) {
            return Vec::new();
        }
        self.registered.retain(|it| *it != (cid, id));
        let others = self.registered.iter().filter(|(share, _)| *share == cid);
        let mut peers = Vec::from_iter(others.filter_map(|(_, id)| env.book.find(id)));
        peers.retain(|peer| connections.is_connected(*peer));
        env.next_rng().shuffle(&mut peers);
        peers.truncate(INTRODUCTIONS);
        if self.registered.len() >= MAX_REGISTERED {
            self.registered.pop_front();
        }
        self.registered.push_back((cid, id));
        members::encode(&peers, &env.book)
    }

    /// Decodes a response, and returns the peers to dial. A download has at most [`INTRODUCTIONS`]
    /// of them connected.
    pub(super) fn on_answer(
        &mut self,
        env: &mut Env,
        connections: &Connections,
        tag: Tag,
        answer: &[u8],
    ) -> Vec<(Peer, PeerId)> {
        let Some(Download { contacted, .. }) = self.downloads.get_mut(&tag) else {
            return Vec::new();
        };
        contacted.retain(|id| (env.book.find(id)).is_some_and(|it| connections.is_connected(it)));
        let named = members::decode(answer, &mut env.book).unwrap_or_default();
        let named = named.into_iter();
        named
            .filter_map(|peer| Some((peer, env.remote_id(peer)?)))
            .filter(|(_, id)| contacted.len() < INTRODUCTIONS && contacted.insert(*id))
            .collect()
    }
}
