//! Fetches the inner nodes of some content, which list its entries.

use std::sync::Arc;

use peerglass_node::internal::{Arrival, NodeExt};
use peerglass_node::{GetError, Node, PeerInfo, Stopped};
use peerglass_store::ReadError;
use peerglass_store::export::ExportError;
use peerglass_store::update::{Filter, Tree, Walk};

use crate::patterns::Patterns;

/// Returns the filter for a [`Walk`].
pub(crate) fn filter(patterns: Option<&Arc<Patterns>>) -> Option<Arc<dyn Filter>> {
    patterns.map(|patterns| Arc::clone(patterns) as _)
}

/// Completes `walk`, a level at a time. Returns the tree and the blocks that were fetched for it.
pub(crate) async fn fetch_tree(
    node: &Node,
    mut walk: Walk,
    sources: &[PeerInfo],
) -> Result<(Tree, Vec<Arrival>), GetError> {
    let invalid = |source| GetError::Path {
        path: String::new(),
        source,
    };
    let mut arrivals = Vec::new();
    let mut asked = Vec::new();
    loop {
        let store = node.store().clone();
        let run = tokio::task::spawn_blocking(move || (walk.run(&store), walk));
        let (missing, rest) = run.await.map_err(|_| Stopped)?;
        let missing = missing.map_err(invalid)?;
        match missing.first() {
            None => return Ok((rest.finish(), arrivals)),
            // The blocks were fetched but not stored, so another round would make no progress.
            Some(cid) if missing == asked => {
                return Err(invalid(ExportError::Read(ReadError::NotFound(*cid))));
            }
            Some(_) => arrivals.extend(node.fetch_blocks(&missing, sources).await?),
        }
        (walk, asked) = (rest, missing);
    }
}
