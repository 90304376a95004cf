//! Warnings about the problems that a running node notices.
//!
//! A node serves shares and downloads alike, and its notice about an unreadable file assumes a
//! share. The remedy depends on why the file is served, so the store's roots are consulted.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use peerglass_core::plain::one_line;
use peerglass_node::{Node, Notice};
use peerglass_store::DiskStore;
use peerglass_store::disk::{Root, RootKind};
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;

use crate::data_dir::DataDir;
use crate::error::{Code, Error};
use crate::report::Reporter;
use crate::text::name;

/// Reports the problems that a node notices from now on, until it stops.
pub(crate) fn report_notices(
    node: &Node,
    dir: &DataDir,
    reporter: Reporter,
) -> impl Future<Output = Error> + use<> {
    report(node.notices(), node.store().clone(), dir.clone(), reporter)
}

async fn report(
    mut notices: Receiver<Notice>,
    store: DiskStore,
    dir: DataDir,
    reporter: Reporter,
) -> Error {
    let mut reported = BTreeSet::new();
    let mut has_reported_download = false;
    loop {
        match notices.recv().await {
            // Warn once per file, not per block.
            Ok(Notice::Unreadable {
                file: Some(file), ..
            }) if !reported.insert(file.clone()) => {}
            Ok(Notice::Unreadable {
                file: Some(file),
                why,
                ..
            }) => match Origin::of(&file, &store.roots().unwrap_or_default(), dir.path()) {
                Origin::Share => reporter.warn(one_line(why)),
                Origin::Download(path) if !has_reported_download => {
                    has_reported_download = true;
                    reporter.warn(format_args!(
                        "the download {} was moved or changed, so other receivers cannot get \
                             all of it from here: put it back, or serve it from its new place \
                             with `peerglass share PATH`",
                        name(&path)
                    ));
                }
                Origin::Download(_) | Origin::Temporary => {}
            },
            Ok(Notice::Unreadable { why, .. } | Notice::Unstorable { why, .. }) => {
                reporter.warn(one_line(why))
            }
            Ok(Notice::ShutOut { peer, why }) => {
                reporter.warn(format_args!("peer {peer} is cut off: {}", one_line(why)))
            }
            Ok(Notice::RecordingEnded { why }) => {
                reporter.warn(format_args!(
                    "nothing more is recorded ({}): make room, or record elsewhere with \
                     --record; what was recorded can be read",
                    one_line(why)
                ));
            }
            Ok(Notice::ListenerClosed { why, .. }) => {
                reporter.warn(format_args!("not listening any more: {}", one_line(why)))
            }
            Ok(_) | Err(RecvError::Lagged(_)) => {}
            Err(RecvError::Closed) => {
                return Error::new(Code::Failed, "go on", peerglass_node::Stopped);
            }
        }
    }
}

/// The reason why a node serves a file.
#[derive(Debug, PartialEq, Eq)]
enum Origin {
    Share,
    /// The file is part of the download at this path.
    Download(PathBuf),
    /// The file is a `.part` or buffers standard output, and the program itself moves or removes
    /// it.
    Temporary,
}

impl Origin {
    /// Classifies `file` for the node with these `roots` and the directory `dir`.
    fn of(file: &Path, roots: &[Root], dir: &Path) -> Self {
        let (downloads, shares): (Vec<_>, Vec<_>) = roots
            .iter()
            .filter(|root| !root.path.as_os_str().is_empty())
            .partition(|root| matches!(root.kind, RootKind::Downloading | RootKind::Downloaded));
        let has_file = |root: &&Root| file.starts_with(&root.path);
        let is_part = |path: &Path| path.extension().is_some_and(|it| it == "part");
        if shares.into_iter().any(|root| has_file(&root)) {
            Self::Share
        } else if DataDir::is_fetch_state(dir, file) {
            Self::Temporary
        } else if let Some(root) = downloads.into_iter().find(has_file) {
            Self::Download(root.path.clone())
        } else if file.ancestors().any(is_part) {
            Self::Temporary
        } else {
            Self::Share
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_that_the_user_has_shared_counts_as_a_share() {
        let at = |path: &str| std::path::absolute(path).unwrap();
        let cid = "bafkreihdwdcefgh4dqkjv67uzcmw7ojee6xedzdetojuzjevtenxquvyku"
            .parse()
            .unwrap();
        let roots = [
            Root::new(cid, at("/album"), RootKind::Downloaded, 0),
            Root::new(cid, at("/album/best"), RootKind::Shared, 0),
            Root::new(cid, at("/data/get/1.out"), RootKind::Downloaded, 0),
        ];
        for dir in ["/data", "/data/get/1"] {
            let of = |file| Origin::of(&at(file), &roots, &at(dir));
            assert_eq!(of("/album/best/a"), Origin::Share);
            assert_eq!(of("/album/get/a.out"), Origin::Download(at("/album")));
            for file in ["/album.part/a", "/data/get/1.out", "/data/get/2.out"] {
                assert_eq!(of(file), Origin::Temporary, "{file}");
            }
        }
    }
}
