//! Search by name: among followed peers, on the LAN, and optionally among findable shares.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::{StreamExt, stream};
use peerglass_core::plain::one_line;
use peerglass_node::{Inside, Near, Node, PeerInfo, Ticket, comparable};
use serde::Serialize;

use crate::data_dir::DataDir;
use crate::error::{Code, Error, While};
use crate::follow::followed::{Followed, load_followed};
use crate::follow::refresh;
use crate::nearby::listing_protocol;
use crate::node::Launcher;
use crate::offer::from_parcel;
use crate::options::search::SearchOptions;
use crate::report::{Emit, Reporter};
use crate::text::count;

/// A file that a search found.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Match {
    /// Its name or path at the publisher. It is untrusted.
    pub path: String,
    /// The size in bytes that the publisher claims.
    pub bytes: u64,
    /// The local name of the publisher, the end of its peer id, or its host name.
    pub who: String,
    /// The ticket with which to fetch it.
    pub ticket: String,
}

/// The maximum number of unknown peers that are asked.
const MAX_UNFOLLOWED: usize = 20;
/// The maximum number of files that are searched in one listed folder.
const MAX_FILES: usize = 100_000;
/// The number of listed folders that are read at once. Each uses up to a quarter of the node's
/// concurrent fetches.
const FOLDERS_AT_ONCE: usize = 3;

impl Match {
    /// Returns all files that a peer publishes.
    fn all_of(publisher: &Followed) -> impl Iterator<Item = Self> {
        publisher.files.iter().filter_map(|file| {
            Some(Self {
                path: file.path.clone(),
                bytes: file.bytes,
                who: publisher.name.clone(),
                ticket: publisher.ticket(file)?,
            })
        })
    }
}

/// Emits the files whose paths contain all `terms`. Fails with `NotFound` if there is none.
pub(crate) async fn search(
    dir: &DataDir,
    launcher: &Launcher,
    terms: &[String],
    options: &SearchOptions,
    emit: Emit<'_, Match>,
) -> Result<(), Error> {
    let words: Vec<String> = terms.iter().map(|term| comparable(term)).collect();
    let is_match = |path: &str| {
        let path = comparable(path);
        words.iter().all(|word| path.contains(word.as_str()))
    };
    let all = load_followed(dir)?;
    let lease = launcher.launch(&dir.temporary(), None).await?;
    let node = &lease.node;
    let searching = async {
        let doing = || "search".to_owned();

        let near = listing_protocol(&lease).await.while_doing(doing)?;
        let (on_lan, followed, unfollowed_peers) = tokio::join!(
            listed(node, &near, &is_match, options.timeout, &dir.reporter),
            refresh(node, all, options.timeout),
            unfollowed_peers(node, terms, options)
        );
        let on_lan = on_lan?;
        for (publisher, _) in &followed {
            publisher.save(dir.path())?;
        }
        let known: Vec<&str> = followed
            .iter()
            .map(|(publisher, _)| publisher.peer.as_str())
            .collect();
        let unfollowed_peers = unfollowed_peers.iter();
        let unfollowed_peers =
            unfollowed_peers.filter(|publisher| !known.contains(&publisher.peer.as_str()));
        let publishers = followed
            .iter()
            .map(|(publisher, _)| publisher)
            .chain(unfollowed_peers);
        let found = publishers.flat_map(Match::all_of).chain(on_lan);
        // A share can be both published and listed, with other addresses in each ticket.
        let mut seen = BTreeSet::new();
        let is_new = |it: &Match| match it.ticket.parse::<Ticket>() {
            Ok(Ticket { peer, cid, .. }) => seen.insert((peer, cid, it.path.clone())),
            Err(_) => true,
        };
        let found: Vec<Match> = found
            .filter(|file| is_match(&file.path))
            .filter(is_new)
            .collect();
        if found.is_empty() {
            let people = count(followed.len() as u64, "person");
            let others = match options.everywhere {
                true => "no other peer has made it findable by these words",
                false => "--everywhere also searches peers that you do not follow",
            };
            let why = format!(
                "no followed peer has it ({people}), no peer on the local network lists it, and \
                 {others}"
            );
            let doing = format!("find {}", one_line(terms.join(" ")));
            return Err(Error::new(Code::NotFound, doing, why));
        }
        found.into_iter().try_for_each(emit)
    };
    lease.run(searching).await
}

/// Returns the shares that are listed on the LAN, and the matching files in them.
async fn listed(
    node: &Node,
    near: &Near,
    is_match: &(dyn Fn(&str) -> bool + Sync),
    timeout: Duration,
    reporter: &Reporter,
) -> Result<Vec<Match>, Error> {
    let search = |share: Match| async move {
        let files = tokio::time::timeout(timeout, files_in(node, &share, is_match)).await;
        let (files, is_complete) = files.ok().flatten().unwrap_or_default();
        if !is_complete {
            reporter.warn(format_args!(
                "not all files of {} ({}) were searched: it is large, or its peer is slow",
                one_line(&share.path),
                one_line(&share.who)
            ));
        }
        stream::iter(std::iter::once(share).chain(files))
    };
    let searches = stream::iter(on_lan(near, timeout).await?).map(search);
    Ok(searches.buffered(FOLDERS_AT_ONCE).flatten().collect().await)
}

/// Returns the matching files in a listed share, and whether all files were seen. If the folder's
/// own name matches, files that match only through that name are omitted.
async fn files_in(
    node: &Node,
    share: &Match,
    is_match: &(dyn Fn(&str) -> bool + Sync),
) -> Option<(Vec<Match>, bool)> {
    let ticket: Ticket = share.ticket.parse().ok()?;
    let sender = [PeerInfo {
        id: ticket.peer,
        addresses: ticket.addresses.clone(),
    }];
    let listing = node.list(ticket.cid, &sender, MAX_FILES).await.ok()?;
    let folder_matches = is_match(&share.path);
    let matching = |file: Inside| {
        let path = format!("{}/{}", share.path, file.path);
        let cid = file.cid;
        is_match(if folder_matches { &file.path } else { &path }).then(|| Match {
            path,
            bytes: file.bytes,
            who: share.who.clone(),
            ticket: Ticket {
                cid,
                ..ticket.clone()
            }
            .to_string(),
        })
    };
    let files = listing.files.into_iter().filter_map(matching);
    Some((files.collect(), listing.missing == 0))
}

/// Returns the shares that are listed on the LAN.
async fn on_lan(near: &Near, timeout: Duration) -> Result<Vec<Match>, Error> {
    let mut on_lan = Vec::new();
    let seen = |seen: peerglass_node::Seen| {
        for offer in from_parcel(seen.parcel) {
            on_lan.push(Match {
                path: offer.name,
                bytes: offer.bytes,
                who: seen.host.clone(),
                ticket: offer.ticket,
            });
        }
    };
    let asked = near.look(timeout, seen).await;
    asked.while_doing(|| "search".to_owned())?;
    Ok(on_lan)
}

/// Returns unknown peers with findable shares that match `terms`.
async fn unfollowed_peers(node: &Node, terms: &[String], options: &SearchOptions) -> Vec<Followed> {
    if !options.everywhere {
        return Vec::new();
    }
    let text = terms.join(" ");
    let searching = node.who_publishes(&text, MAX_UNFOLLOWED, options.timeout);
    let found = searching.await.unwrap_or_default();
    let found = found.into_iter();
    let found = found.filter_map(Followed::unfollowed).collect();
    let asked = refresh(node, found, options.timeout).await;
    asked.into_iter().map(|(publisher, _)| publisher).collect()
}
