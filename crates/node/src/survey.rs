//! Surveys which peers have which blocks of a DAG.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use libp2p::PeerId;
use peerglass_store::{BlockSource, Cid};

use crate::driver::requests::{Answer, OperationKind};
use crate::error::{GetError, Stopped};
use crate::node::{Node, PeerInfo};
use crate::resolve::RAW;

impl Node {
    /// Returns the distinct blocks below `root` in the order of the content, or `None` if there are
    /// more than `most`. Only blocks that can have links are fetched.
    pub(crate) async fn blocks_of(
        &self,
        root: Cid,
        sources: &[PeerInfo],
        most: usize,
    ) -> Result<Option<Vec<Cid>>, GetError> {
        let node = self.for_fetching(root, sources);
        let mut blocks = Vec::new();
        let mut seen = BTreeSet::new();
        let mut open = vec![root];
        while let Some(cid) = open.pop() {
            if !seen.insert(cid) {
                continue;
            }
            if blocks.len() == most {
                return Ok(None);
            }
            blocks.push(cid);
            if cid.codec() != RAW {
                open.extend(node.links(cid, sources).await?.into_iter().rev());
            }
        }
        Ok(Some(blocks))
    }

    async fn links(&self, cid: Cid, sources: &[PeerInfo]) -> Result<Vec<Cid>, GetError> {
        let links = move |store: &peerglass_store::DiskStore| {
            Ok(peerglass_store::Local::of(&cid, &store.read(&cid)?).links)
        };
        self.read(links, "", sources).await
    }

    /// Asks peers which of the `blocks` of `root` they have, until none has answered for `quiet`.
    /// Returns the blocks of each peer that answered.
    ///
    /// `sources` are always asked. `providers` and connected peers are asked only if they may learn
    /// the CIDs.
    pub(crate) async fn survey(
        &self,
        (root, blocks): (Cid, Vec<Cid>),
        sources: &[PeerInfo],
        providers: Vec<PeerInfo>,
        quiet: Duration,
    ) -> Result<BTreeMap<PeerId, BTreeSet<Cid>>, Stopped> {
        let survey = OperationKind::Survey {
            wanted: self.for_fetching(root, sources).wanted(root, sources),
            blocks,
            providers,
        };
        let mut operation = self.start_operation(survey).await?;
        let mut held: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        while let Ok(answer) = tokio::time::timeout(quiet, operation.next()).await {
            if let Answer::Presence { id, cid, have } = answer? {
                held.entry(id).or_default().extend(have.then_some(cid));
            }
        }
        Ok(held)
    }
}
