//! Followed peers and their last known publications: one file each, in `followed` in the data
//! directory.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use peerglass_core::internal::{pasted, redact};
use peerglass_core::plain::one_line;
use peerglass_node::{Listing, PeerInfo, Ticket, ticket};
use peerglass_store::disk::FINDABLE;
use peerglass_store::{Cid, parse_cid, private};
use serde::{Deserialize, Serialize};

use crate::data_dir::DataDir;
use crate::error::{Code, Error, While};
use crate::source::Source;
use crate::text::name;

const FOLDER: &str = "followed";

/// A followed peer. The fields are the stored format.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Followed {
    /// The local name for the peer.
    pub(crate) name: String,
    /// The peer id.
    pub(crate) peer: String,
    addresses: Vec<String>,
    /// The CID of its last known published directory.
    folder: Option<String>,
    pub(crate) files: Vec<PublishedFile>,
    /// Whether the peer is not followed, so that only its findable files are listed.
    #[serde(skip)]
    is_unfollowed: bool,
}

/// A file that a peer publishes.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct PublishedFile {
    pub(crate) path: String,
    pub(crate) cid: String,
    pub(crate) bytes: u64,
}

impl Followed {
    /// Creates an entry from a ticket or a peer id.
    pub(crate) fn new(publisher: &str, alias: Option<&str>) -> Result<Self, Error> {
        let doing = || format!("follow {}", one_line(abbreviate(&redact::text(publisher))));
        let (peer, addresses) = match publisher.parse::<Ticket>() {
            Ok(ticket) => {
                let addresses = ticket.addresses.iter().map(ToString::to_string);
                (ticket.peer.to_string(), addresses.collect())
            }
            Err(why) if ticket::is_meant(publisher) => {
                return Err(Error::new(Code::Usage, doing(), why));
            }
            Err(_) => (pasted::trim(publisher), Vec::new()),
        };
        let end: String = peer.chars().skip(peer.len().saturating_sub(6)).collect();
        let alias = alias.unwrap_or(&end).trim();
        if !is_valid_alias(alias) {
            let why = "the name must be one short word of letters and digits";
            return Err(Error::new(Code::Usage, doing(), why));
        }
        let new = Self {
            name: alias.to_owned(),
            peer,
            addresses,
            folder: None,
            files: Vec::new(),
            is_unfollowed: false,
        };
        new.info().map(|_| new.clone()).ok_or_else(|| {
            let why =
                "name a code or ticket that they gave you (pg1…), or the id of their node (12D3…)";
            Error::new(Code::Usage, doing(), why)
        })
    }

    /// Creates an entry for an unknown peer, named by the end of its id.
    pub(crate) fn unfollowed(PeerInfo { id, addresses }: PeerInfo) -> Option<Self> {
        let mut unfollowed = Self::new(&id.to_string(), None).ok()?;
        unfollowed.is_unfollowed = true;
        unfollowed.addresses = addresses.iter().map(ToString::to_string).collect();
        Some(unfollowed)
    }

    /// Returns the id and addresses, or `None` if the stored ones are invalid.
    pub(crate) fn info(&self) -> Option<PeerInfo> {
        let addresses = self.addresses.iter().map(|address| address.parse());
        Some(PeerInfo {
            id: self.peer.parse().ok()?,
            addresses: addresses.collect::<Result<_, _>>().ok()?,
        })
    }

    /// Returns the CID of the last known published directory.
    pub(crate) fn folder(&self) -> Option<Cid> {
        parse_cid(self.folder.as_deref()?).ok()
    }

    /// Records what the peer publishes now.
    pub(crate) fn set_publication(&mut self, folder: Cid, listing: Listing) {
        self.folder = Some(folder.to_string());
        let findable = format!("{FINDABLE}/");
        let file = |file: peerglass_node::Inside| {
            let path = match (file.path.strip_prefix(&findable), self.is_unfollowed) {
                (Some(path), true) => path.to_owned(),
                (None, false) => file.path,
                _ => return None,
            };
            Some(PublishedFile {
                path,
                cid: file.cid.to_string(),
                bytes: file.bytes,
            })
        };
        self.files = listing.files.into_iter().filter_map(file).collect();
    }

    /// Returns a ticket for `file`.
    pub(crate) fn ticket(&self, file: &PublishedFile) -> Option<String> {
        let PeerInfo { id, addresses } = self.info()?;
        let ticket = Ticket {
            cid: parse_cid(&file.cid).ok()?,
            peer: id,
            addresses,
        };
        Some(ticket.to_string())
    }

    /// Saves the entry, replacing an earlier one.
    pub(crate) fn save(&self, dir: &Path) -> Result<(), Error> {
        let doing = || format!("note that you follow {}", self.name);
        let folder = dir.join(FOLDER);
        private::directory(&folder).while_doing(doing)?;
        let text = serde_json::to_vec(self).while_doing(doing)?;
        private::replace(&self.file_path(dir), &text).while_doing(doing)
    }

    /// Deletes the entry.
    pub(crate) fn forget(&self, dir: &Path) -> Result<(), Error> {
        let gone = fs::remove_file(self.file_path(dir));
        gone.while_doing(|| format!("follow {} no longer", self.name))
    }

    fn file_path(&self, dir: &Path) -> PathBuf {
        dir.join(FOLDER).join(format!("{}.json", self.name))
    }
}

/// Returns all followed peers, sorted by name.
pub(crate) fn load_followed(dir: &DataDir) -> Result<Vec<Followed>, Error> {
    let doing = || "read the list of followed peers".to_owned();
    let entries = match fs::read_dir(dir.path().join(FOLDER)) {
        Err(why) if why.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.while_doing(doing)?,
    };
    let mut all = Vec::new();
    for entry in entries {
        let path = entry.while_doing(doing)?.path();
        if path.extension() != Some("json".as_ref()) {
            continue;
        }
        let read = serde_json::from_slice(&fs::read(&path).while_doing(doing)?);
        match read {
            Ok(followed) => all.push(followed),
            Err(why) => dir.reporter.warn(format_args!(
                "{} is damaged ({why}): delete it, and follow them again",
                name(&path)
            )),
        }
    }
    all.sort_by(|a: &Followed, b| a.name.cmp(&b.name));
    Ok(all)
}

/// Splits `PEER/NAME` into one of the `followed` peers and the path in what it publishes. Returns
/// `None` for a ticket or CID.
pub(crate) fn published_name<'a>(
    followed: &'a [Followed],
    text: &str,
) -> Result<Option<(&'a Followed, String)>, Error> {
    let Err(invalid) = Source::parse(text) else {
        return Ok(None);
    };
    let mut names = text.split('/').filter(|name| !name.is_empty());
    let alias = names.next();
    let path = Vec::from_iter(names).join("/");
    let alias = alias.unwrap_or_default();
    let why = match followed.iter().find(|one| one.name == alias) {
        Some(one) if !path.is_empty() => return Ok(Some((one, path))),
        Some(_) => format!("add the name of a published share, as in {alias}/NAME"),
        None if path.is_empty() || !is_valid_alias(alias) || ticket::is_meant(text) => {
            return Err(invalid);
        }
        None => format!("you follow no peer called {alias}: `peerglass follow` lists all"),
    };
    Err(Error::new(
        Code::Usage,
        format!("keep {}", abbreviate(text)),
        why,
    ))
}

/// Fails if `text` is `PEER/NAME` for a followed peer, because only a kept download looks that up.
pub(crate) fn refuse_published_name(dir: &DataDir, text: &str) -> Result<(), Error> {
    if Source::parse(text).is_ok() {
        return Ok(());
    }
    // The caller reports any other text as an invalid source.
    let followed = load_followed(dir).unwrap_or_default();
    let Ok(Some((Followed { name, .. }, _))) = published_name(&followed, text) else {
        return Ok(());
    };
    let why = format!(
        "what {name} publishes is fetched and updated by name only with `get --keep`; \
         `peerglass search WORD` shows its files and their tickets"
    );
    let doing = format!("get {}", one_line(abbreviate(text)));
    Err(Error::new(Code::Usage, doing, why))
}

/// Returns whether `alias` is a valid name for a followed peer.
fn is_valid_alias(alias: &str) -> bool {
    let is_allowed = |char: char| char.is_alphanumeric() || matches!(char, '_' | '-');
    !alias.is_empty() && alias.len() <= 60 && alias.chars().all(is_allowed)
}

/// Abbreviates a ticket for an error message.
fn abbreviate(publisher: &str) -> String {
    match publisher.chars().count() {
        0..=60 => publisher.to_owned(),
        _ => publisher.chars().take(24).chain(['…']).collect(),
    }
}
