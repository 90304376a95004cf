//! Submits downloads to the daemon, which manages (*keeps*) them in the background.

use std::path::{Path, PathBuf};

use peerglass_node::codes::Code as ShortCode;
use peerglass_node::internal::CodeExt;
use peerglass_store::internal::storable_name;

use super::{Files, push_to};
use crate::codes::query::Query;
use crate::codes::redeem::{Accept, Redeemed};
use crate::codes::session::Session;
use crate::error::{Code, Error, While};
use crate::follow::followed::{load_followed, published_name};
use crate::get::{Fetched, Fetcher};
use crate::kept::{KeepRequest, Kept};
use crate::nesting;
use crate::options::get::GetOptions;
use crate::output_paths::{absolute, is_folder};
use crate::patterns::{Patterns, has_wildcard};
use crate::raw_path::RawPath;
use crate::report::Emit;
use crate::requests::Request;
use crate::saved::Saved;
use crate::share::plan::{Daemon, explain_old_daemon, report_unserved};
use crate::source::Source;
use crate::tasks::Pending;
use crate::text::name;

const KEEPING: &str = "keep the download";

/// Downloads that were checked and are ready to be handed over.
pub struct Handover {
    requests: Vec<KeepRequest>,
    /// Whether the user has named no target.
    has_default_targets: bool,
}

impl Files {
    /// Hands the downloads of `query` to the running node, without waiting for their content.
    pub(super) async fn keep(
        &self,
        query: Query,
        out: &Path,
        options: GetOptions,
    ) -> Result<Vec<Fetched>, Error> {
        // Check first, so that no code is used up in vain.
        self.blocking(|files| files.check_node(KEEPING)).await?;
        let handover = self.prepare_handover(query, Some(out), options, Accept::Anything);
        let handover = handover.await?;
        self.blocking(move |files| {
            let mut all = Vec::new();
            files.hand_over(handover, Daemon::Existing, &mut push_to(&mut all))?;
            Ok(all.into_iter().map(Fetched::handed_over).collect())
        })
        .await
    }

    /// Redeems a code, and chooses the targets as [`Files::get_each`] does.
    pub(crate) fn prepare_handover<'a>(
        &'a self,
        query: Query,
        out: Option<&'a Path>,
        options: GetOptions,
        accept: Accept,
    ) -> Pending<'a, Result<Handover, Error>> {
        Box::pin(async move {
            let (files, _guard) = self.operation()?;
            options.check()?;
            Patterns::new(&options.only)?;
            if out == Some(Path::new("-")) {
                let why = "the daemon cannot write to standard output: give -o a path";
                return Err(Error::new(Code::Usage, KEEPING, why));
            }
            let requests = match query {
                Query::Other(source) => vec![files.request(source, out, None, &options)?],
                Query::Code(code, path) => {
                    (files.requests_of_code(&code, &path, out, &options, accept)).await?
                }
            };
            Ok(Handover {
                requests,
                has_default_targets: out.is_none(),
            })
        })
    }

    /// Hands the downloads to the node that serves the directory.
    pub(crate) fn hand_over(
        &self,
        handover: Handover,
        daemon: Daemon,
        emit: Emit<'_, Kept>,
    ) -> Result<(), Error> {
        for (index, request) in handover.requests.into_iter().enumerate() {
            let is_new_update = request.update && !request.target.path().exists();
            let warning = (handover.has_default_targets || is_new_update)
                .then(|| nesting::of_kept_whole(&self.dir, &request));
            let earlier = Saved::new(self.dir.path()).read().unwrap_or_default();
            let reply = self.dir.query(&Request::Keep(request));
            if reply.is_err() && daemon == Daemon::Started && index == 0 {
                self.dir.ask(&Request::Stop)?;
            }
            let reply = reply.map_err(|why| explain_old_daemon(why, KEEPING))?;
            reply.into_iter().try_for_each(&mut *emit)?;
            let of_part = || nesting::of_kept_part(&self.dir, &earlier);
            if let Some(warning) = warning.flatten().or_else(of_part) {
                self.dir.reporter.warn(warning);
            }
        }
        if daemon == Daemon::Started {
            report_unserved(&self.dir)?;
        }
        Ok(())
    }

    async fn requests_of_code(
        &self,
        code: &ShortCode,
        path: &str,
        out: Option<&Path>,
        options: &GetOptions,
        accept: Accept,
    ) -> Result<Vec<KeepRequest>, Error> {
        // A code made with `--anywhere` needs a daemon that runs in the same mode.
        if code.is_anywhere() && !self.launcher.options.is_anywhere() {
            let why = "the code works anywhere, so the daemon must too: add --anywhere";
            return Err(Error::new(Code::Usage, KEEPING, why));
        }
        let fetcher = Fetcher {
            update: options.update,
            only: &options.only,
            ..self.fetcher(options.overwrite)
        };
        let session = Session::begin(&fetcher, code).await?;
        let fetcher = &session.fetcher(&fetcher);
        let redeem = async {
            let mut redeemed = Redeemed::new(fetcher, code).await?;
            if let Accept::Confirmed(ask) = accept {
                redeemed.confirm(fetcher, code, ask).await?;
            }
            redeemed.jobs_to_keep(fetcher, path, out)
        };
        let mut requests = Vec::new();
        for (source, target, job) in session.run(Box::pin(redeem)).await? {
            let request = self.request(source, target.as_deref(), job.name, options)?;
            requests.push(KeepRequest {
                // Lets the download's receipt prove to the sender which code was redeemed.
                claim: job.claim.map(|claim| (claim.token, claim.item)),
                // An empty path selects the entire share, whose name is already in the target.
                file_name: request.file_name.filter(|_| !path.is_empty()),
                ..request
            });
        }
        Ok(requests)
    }

    /// Checks a source and its target. `share_name` is the sender's name for the shared root.
    fn request(
        &self,
        source: String,
        out: Option<&Path>,
        share_name: Option<PathBuf>,
        options: &GetOptions,
    ) -> Result<KeepRequest, Error> {
        let path = match published_name(&load_followed(&self.dir)?, &source)? {
            Some((_, path)) => path,
            None => {
                let Source { root, path, .. } = Source::parse(&source)?;
                let root_name =
                    share_name.map_or_else(|| root.to_string(), |it| it.display().to_string());
                format!("{root_name}/{path}")
            }
        };
        let (root_name, inside) = path.split_once('/').unwrap_or((&path, ""));
        let own_name = match Path::new(inside).file_name().and_then(|it| it.to_str()) {
            Some(last) if !has_wildcard(inside) => storable_name(last),
            _ => storable_name(root_name),
        };
        let own_name = Path::new(&own_name);
        let target = absolute(out.unwrap_or(own_name));
        let target = target.blaming_input(|| "use the target path".to_owned())?;
        // Drop a trailing slash, so that the path equals that of the store's entry.
        let target = PathBuf::from_iter(target.components());
        let parent = target.parent().unwrap_or(&target);
        let doing = || format!("save it in {}", name(parent));
        std::fs::read_dir(parent).blaming_input(doing)?;
        let mut request = KeepRequest {
            source,
            file_name: None,
            target: RawPath::of(&target),
            overwrite: options.overwrite,
            update: options.update,
            only: options.only.clone(),
            claim: None,
        };
        if out.is_some_and(is_folder) && !request.is_selection() {
            request.file_name = Some(RawPath::of(own_name));
        }
        Ok(request)
    }
}
