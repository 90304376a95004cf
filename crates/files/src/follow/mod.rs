//! Following: keeps track of what known peers publish.

pub(crate) mod followed;

use std::time::Duration;

use peerglass_core::plain::one_line;
use peerglass_node::Node;
use serde::Serialize;
use tokio::task::JoinSet;

use crate::data_dir::DataDir;
use crate::error::{Code, Error};
use crate::follow::followed::{Followed, load_followed};
use crate::node::Launcher;
use crate::report::Emit;

/// A followed peer.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Publisher {
    /// The local name for the peer.
    pub name: String,
    /// Its peer id.
    pub peer: String,
    /// The number of files that it publishes.
    pub files: usize,
    /// Their total size in bytes.
    pub bytes: u64,
    /// Whether these figures are current. If not, they are from the last successful query.
    pub asked: bool,
}

/// Follows `publisher`, a ticket or peer id with an optional name. Without `publisher`, refreshes
/// all followed peers.
pub(crate) async fn follow(
    dir: &DataDir,
    launcher: &Launcher,
    publisher: Option<(&str, Option<&str>)>,
    emit: Emit<'_, Publisher>,
) -> Result<(), Error> {
    let known = load_followed(dir)?;
    let new = match publisher {
        Some((publisher, name)) => Some(Followed::new(publisher, name)?),
        None => None,
    };
    let all = match &new {
        Some(new) => {
            let is_other = |one: &Followed| one.name == new.name && one.peer != new.peer;
            if known.iter().any(is_other) {
                // A name has only letters, digits, `_` and `-`, and may begin with a dash.
                let why = format!(
                    "another followed peer has that name: give another name, or `peerglass \
                     unfollow -- {}`",
                    new.name
                );
                return Err(Error::new(Code::Usage, format!("follow {}", new.name), why));
            }
            vec![new.clone()]
        }
        None => known.clone(),
    };
    if all.is_empty() {
        return Ok(());
    }
    let lease = launcher.launch(&dir.temporary(), None).await?;
    let refreshing = async {
        for (one, asked) in refresh(&lease.node, all, launcher.timeout()).await {
            if new.is_some() && !asked {
                let why = "no reachable peer knows what they publish. They must run `share \
                    --publish` on the same network as you";
                let doing = format!("follow {}", one.name);
                return Err(Error::new(Code::NotFound, doing, why));
            }
            // The peer may have been followed under another name.
            for old in known
                .iter()
                .filter(|old| new.is_some() && old.peer == one.peer)
            {
                old.forget(dir.path())?;
            }
            one.save(dir.path())?;
            let bytes = one.files.iter().map(|file| file.bytes).sum();
            emit(Publisher {
                files: one.files.len(),
                name: one.name,
                peer: one.peer,
                bytes,
                asked,
            })?;
        }
        Ok(())
    };
    lease.run(refreshing).await
}

/// Stops following the peer called `name`.
pub(crate) fn unfollow(dir: &DataDir, name: &str) -> Result<(), Error> {
    let all = load_followed(dir)?;
    let Some(one) = all.iter().find(|one| one.name == name) else {
        let doing = format!("follow {} no longer", one_line(name));
        let why = "you follow no peer of that name: `peerglass follow` lists all";
        return Err(Error::new(Code::NotFound, doing, why));
    };
    one.forget(dir.path())
}

/// Queries the publications of all peers. Returns each with whether the query succeeded.
pub(crate) async fn refresh(
    node: &Node,
    all: Vec<Followed>,
    timeout: Duration,
) -> Vec<(Followed, bool)> {
    let mut asking = JoinSet::new();
    for mut one in all {
        let node = node.clone();
        asking.spawn(async move {
            let Some(publisher) = one.info() else {
                return (one, false);
            };
            let answer = tokio::time::timeout(timeout, node.follow(&publisher, one.folder())).await;
            let is_known = match answer {
                Ok(Ok((folder, listing))) => {
                    if let Some(listing) = listing {
                        one.set_publication(folder, listing);
                    }
                    true
                }
                _ => false,
            };
            (one, is_known)
        });
    }
    let mut all = asking.join_all().await;
    all.sort_by(|(a, _), (b, _)| a.name.cmp(&b.name));
    all
}
