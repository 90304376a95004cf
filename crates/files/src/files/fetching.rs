//! The receiver's operations.

use std::path::Path;

use super::{Files, push_to};
use crate::codes::parse_code;
use crate::codes::query::Query;
use crate::codes::redeem::{Accept, Redeemed};
use crate::codes::session::Session;
use crate::contents::{SharedFile, contents};
use crate::error::{Error, While};
use crate::follow::followed::refuse_published_name;
use crate::get::{Delivery, Fetched, Fetcher};
use crate::offer::Offer;
use crate::options::get::GetOptions;
use crate::piped::read_text;
use crate::report::Emit;
use crate::tasks::Pending;

impl Files {
    /// Fetches and verifies `source`: a code, or a ticket or CID with an optional `/PATH`.
    ///
    /// # Errors
    ///
    /// As [`Files::get_with`].
    pub async fn get(&self, source: &str, target: impl AsRef<Path>) -> Result<Vec<Fetched>, Error> {
        self.get_with(source, target, GetOptions::default()).await
    }

    /// Fetches and verifies `source`. Returns one result, or one for each offer of a code.
    ///
    /// `target` is a new path, or a directory into which a file goes. Content that is already there
    /// is not fetched again, wherever it is in the target. A code is accepted without confirmation;
    /// [`Files::redeem`] shows its offers first. The handle's own node serves the download to peers
    /// that know its CID, unless it is [download-only](crate::Options::download_only).
    ///
    /// # Errors
    ///
    /// Fails if `source` is invalid, no peer provides it [in time](crate::Options::timeout), or
    /// other content is in the way. If only some entries of a directory or offers of a code fail,
    /// the others are delivered, and the error names each one that is missing.
    pub async fn get_with(
        &self,
        source: &str,
        target: impl AsRef<Path>,
        options: GetOptions,
    ) -> Result<Vec<Fetched>, Error> {
        let out = std::path::absolute(target).blaming_input(|| "use the target path".to_owned())?;
        let query = self.query(source)?;
        let accept = Accept::Anything;
        let mut all = Vec::new();
        if options.keep {
            return self.keep(query, &out, options).await;
        }
        self.get_each(query, Some(&out), options, accept, &mut push_to(&mut all))
            .await?;
        Ok(all.into_iter().map(|delivery| delivery.fetched).collect())
    }

    /// Fetches a code or ticket as a text of up to 1 MiB. The text is untrusted: escape its control
    /// characters before you print it.
    ///
    /// # Errors
    ///
    /// As [`Files::get_with`]; also if the content is not one such text in UTF-8.
    pub async fn get_text(&self, source: &str) -> Result<String, Error> {
        let query = self.query(source)?;
        let mut text = String::new();
        let emit = &mut |Delivery { content, .. }| {
            text = content.map(read_text).transpose()?.unwrap_or_default();
            Ok(())
        };
        self.get_each(query, None, GetOptions::new(), Accept::Text, emit)
            .await?;
        Ok(text)
    }

    /// Parses `source`. A closed handle fails with `Closed` even if `source` is invalid.
    fn query(&self, source: &str) -> Result<Query, Error> {
        self.dir_with_node()?;
        Query::of(source)
    }

    fn check_query(&self, query: &Query) -> Result<(), Error> {
        match query {
            Query::Other(text) => refuse_published_name(&self.dir, text),
            Query::Code(..) => Ok(()),
        }
    }

    /// As [`Files::get_with`]. `out` defaults to the content's name, and `-` is standard output.
    pub(crate) fn get_each<'a>(
        &'a self,
        query: Query,
        out: Option<&'a Path>,
        options: GetOptions,
        accept: Accept,
        emit: Emit<'a, Delivery>,
    ) -> Pending<'a, Result<(), Error>> {
        // Boxed, because the nesting of futures counts towards the caller's `recursion_limit`.
        Box::pin(async move {
            let (files, _guard) = self.operation()?;
            options.check()?;
            files.check_query(&query)?;
            let fetcher = Fetcher {
                update: options.update,
                only: &options.only,
                seeding: options.seeding,
                max_named: options.max_named,
                ..files.fetcher(options.overwrite)
            };
            fetcher.get(query, out, accept, emit).await
        })
    }

    /// Lists the files of `source` without fetching them: those that the paths and patterns in
    /// `only` [choose](GetOptions::only), or all. [`Files::get`] still accepts a code afterwards.
    ///
    /// # Errors
    ///
    /// Fails if `source` is invalid, no peer provides it, or a pattern matches nothing.
    pub async fn contents(&self, source: &str, only: &[&str]) -> Result<Vec<SharedFile>, Error> {
        let only = only.iter().map(|text| (*text).to_owned()).collect();
        self.contents_of(self.query(source)?, only).await
    }

    /// As [`Files::contents`].
    pub(crate) fn contents_of(
        &self,
        query: Query,
        only: Vec<String>,
    ) -> Pending<'_, Result<Vec<SharedFile>, Error>> {
        Box::pin(async move {
            let (files, _guard) = self.operation()?;
            files.check_query(&query)?;
            let fetcher = Fetcher {
                only: &only,
                ..files.fetcher(false)
            };
            contents(&fetcher, query).await
        })
    }

    /// Exchanges a code for its offers without fetching them. They are saved for a week, so
    /// [`Files::get`] still accepts the code.
    ///
    /// # Errors
    ///
    /// Fails if the code is malformed or wrong, or its creator is not found.
    pub async fn redeem(&self, code: &str) -> Result<Vec<Offer>, Error> {
        let code = parse_code(code)?;
        let (files, _guard) = self.operation()?;
        let fetcher = files.fetcher(false);
        let session = Session::begin(&fetcher, &code).await?;
        let redeemed = session
            .run(Box::pin(Redeemed::new(&session.fetcher(&fetcher), &code)))
            .await?;
        Ok(redeemed.offers().to_vec())
    }

    /// Tells the sender of a code that its offers are not wanted. It redeems the code if
    /// [`Files::redeem`] has not. A sender that cannot be reached causes a warning.
    ///
    /// # Errors
    ///
    /// As [`Files::redeem`].
    pub async fn decline(&self, code: &str) -> Result<(), Error> {
        let code = parse_code(code)?;
        let (files, _guard) = self.operation()?;
        let fetcher = files.fetcher(false);
        let session = Session::begin(&fetcher, &code).await?;
        let fetcher = &session.fetcher(&fetcher);
        let decline = async { Redeemed::new(fetcher, &code).await?.decline(fetcher).await };
        session.run(Box::pin(decline)).await
    }

    pub(super) fn fetcher(&self, overwrite: bool) -> Fetcher<'_> {
        Fetcher {
            dir: &self.dir,
            launcher: &self.launcher,
            overwrite,
            update: false,
            only: &[],
            seeding: None,
            max_named: None,
            node: None,
        }
    }
}
