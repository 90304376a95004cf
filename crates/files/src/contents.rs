//! The files of a share, listed without fetching them.

use std::path::Path;

use peerglass_store::internal::under;
use peerglass_store::update::Kind;
use serde::Serialize;

use crate::codes::query::Query;
use crate::codes::redeem::Redeemed;
use crate::codes::session::Session;
use crate::error::Error;
use crate::get::{Fetcher, Job};

/// A file or symbolic link in a share.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct SharedFile {
    /// Its path in the share, with slashes. It is untrusted. A share of one file has the name that
    /// its code offers, or else its CID.
    pub path: String,
    /// The size in bytes that the sender claims.
    pub bytes: u64,
    /// Its CID.
    pub cid: String,
    /// The target of a symbolic link. It is untrusted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub link: Option<String>,
}

/// Returns the files that `query` names. With several offers, paths begin with their names.
pub(crate) async fn contents(
    fetcher: &Fetcher<'_>,
    query: Query,
) -> Result<Vec<SharedFile>, Error> {
    let (code, path) = match query {
        Query::Code(code, path) => (code, path),
        Query::Other(source) => return files_of(fetcher, Job::new(&source)?, None).await,
    };
    let session = Session::begin(fetcher, &code).await?;
    let fetcher = &session.fetcher(fetcher);
    let list = async {
        let redeemed = Redeemed::new(fetcher, &code).await?;
        let mut all = Vec::new();
        redeemed.check_selection(fetcher, &path)?;
        let offers = redeemed.offers();
        for (item, offer) in offers.iter().enumerate() {
            let job = redeemed.job_within(item, &path)?;
            let folder = (offers.len() > 1).then_some(offer.file_name());
            all.extend(files_of(fetcher, job, folder).await?);
        }
        Ok(all)
    };
    session.run(Box::pin(list)).await
}

async fn files_of(
    fetcher: &Fetcher<'_>,
    job: Job,
    folder: Option<&str>,
) -> Result<Vec<SharedFile>, Error> {
    let (tree, name) = fetcher.list(job).await?;
    let files = tree.entries().filter(|(_, entry)| !entry.is_directory());
    let files = files.map(|(below, entry)| {
        let path = match folder {
            Some(folder) => under(Path::new(folder), below),
            None if below.as_os_str().is_empty() => name.clone(),
            None => below.to_owned(),
        };
        SharedFile {
            path: path
                .to_string_lossy()
                .replace(std::path::MAIN_SEPARATOR, "/"),
            bytes: entry.bytes(),
            cid: entry.cid.to_string(),
            link: match &entry.kind {
                Kind::Link(target) => Some(String::from_utf8_lossy(target).into_owned()),
                _ => None,
            },
        }
    });
    Ok(files.collect())
}
