//! Surveys which peers have which blocks of some content.

use std::collections::BTreeMap;
use std::time::Duration;

use peerglass_node::internal::NodeExt;
use peerglass_node::{Node, PeerInfo};
use peerglass_store::Cid;
use serde::Serialize;

use crate::diagnosis::explain_fetch;
use crate::error::{Code, Error, While};
use crate::source::Source;

/// The maximum number of blocks in a survey.
const MAX_BLOCKS: usize = 200_000;

/// The blocks of some content, and the peers that report having them.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Availability {
    /// The CIDs of the distinct blocks: the root, then in the order of the content.
    pub blocks: Vec<String>,
    /// For the id of each peer that answered, whether it reported each block.
    pub peers: BTreeMap<String, Vec<bool>>,
}

/// Returns the peers that announce `root` in the DHT.
pub(crate) async fn providers(node: &Node, root: Cid) -> Result<Vec<PeerInfo>, Error> {
    node.joined().await;
    let found = node.find_providers(root, 0).await;
    let found = found.while_doing(|| format!("find the providers of {root}"))?;
    Ok(found.peers)
}

/// Asks the ticket's peer, providers and connected peers, until none has answered for `quiet`.
pub(crate) async fn availability(
    node: &Node,
    source: &Source,
    quiet: Duration,
) -> Result<Availability, Error> {
    let doing = || format!("find the blocks of {}", source.root);
    let node = source.restrict_disclosure(node);
    let sources = source.sources();
    let listed = async {
        let root = node.resolve(source.root, &source.path, &sources).await?;
        Ok((root, node.blocks_of(root, &sources, MAX_BLOCKS).await?))
    };
    let (root, blocks) = match listed.await {
        Ok((root, Some(blocks))) => (root, blocks),
        Ok((_, None)) => {
            let why = format!("it has more than {MAX_BLOCKS} blocks: name a part of it with /PATH");
            return Err(Error::new(Code::Usage, doing(), why));
        }
        Err(error) => return Err(explain_fetch(&node, doing(), false, error).await),
    };
    let providers = providers(&node, source.root).await?;
    let held = node.survey((root, blocks.clone()), &sources, providers, quiet);
    let held = held.await.while_doing(doing)?;
    let peers = held.iter().map(|(peer, held)| {
        let row = blocks.iter().map(|block| held.contains(block));
        (peer.to_string(), row.collect())
    });
    Ok(Availability {
        peers: peers.collect(),
        blocks: blocks.iter().map(Cid::to_string).collect(),
    })
}
