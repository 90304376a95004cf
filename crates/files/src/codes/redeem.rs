//! The receiver: exchanges a code for tickets, and fetches them.
//!
//! To *redeem* a code is to make that exchange. It yields one *offer* (name, size and ticket) for
//! each share. A *receipt* is the receiver's report to the sender that an offer has arrived.

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::time::Duration;

use peerglass_core::plain::one_line;
use peerglass_node::codes::{Code as ShortCode, Event};
use peerglass_node::internal::{CodeExt, CodesExt};
use peerglass_node::reports::{Claim, Reply, Stage as Outcome};
use peerglass_node::{CodeError, Codes};

use super::query::{Query, within};
use super::redemption::{Redemption, RedemptionFile, id};
use super::session::Session;
use super::targets::{
    copy_at_working_dir, is_earlier_download, report_new_copy, sanitized_name, targets, unclaimed,
    warn_of_outer_copy, warn_of_renaming,
};
use crate::diagnosis::unreachable_entry_points;
use crate::error::{Code, Error, Lines, While};
use crate::get::{Delivery, Fetcher, Job};
use crate::offer::{Offer, from_parcel};
use crate::output_paths::is_folder;
use crate::patterns::has_wildcard;
use crate::report::{Emit, Reporter, Stage};
use crate::tasks::Pending;
use crate::text::count;
use crate::{anywhere, lan};

/// The duration of a search after which the user is warned of likely causes.
const SLOW_SEARCH: Duration = Duration::from_secs(12);

/// Asks the user whether to fetch the offers of a code.
type Confirm = for<'a> fn(&'a ShortCode, &'a [Offer]) -> Pending<'a, Result<bool, Error>>;

/// The offers that the caller of a fetch accepts.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub enum Accept {
    /// All offers, without confirmation.
    Anything,
    /// Offers must be confirmed, except a text without a target.
    Confirmed(Confirm),
    /// One text, which is not saved.
    Text,
}

impl Fetcher<'_> {
    /// Fetches a code, ticket or CID to `out`, which means the same as in [`Fetcher::run`].
    pub(crate) async fn get(
        &self,
        query: Query,
        out: Option<&Path>,
        accept: Accept,
        emit: Emit<'_, Delivery>,
    ) -> Result<(), Error> {
        let (code, path) = match query {
            Query::Code(code, path) => (code, path),
            Query::Other(source) => {
                let job = match accept {
                    Accept::Text => Job::new(&source)?.into_text(),
                    _ => Job::new(&source)?,
                };
                let session = Session::for_seeding(self, &job.id()).await?;
                let fetcher = session.fetcher(self);
                let get = async { fetcher.run(job, out, emit).await.map(drop) };
                return session.run_and_seed(self, Box::pin(get)).await;
            }
        };
        let session = Session::begin(self, &code).await?;
        let fetcher = session.fetcher(self);
        let get = fetcher.get_by_code(&code, &path, out, accept, emit);
        session.run_and_seed(self, Box::pin(get)).await
    }

    async fn get_by_code(
        &self,
        code: &ShortCode,
        path: &str,
        out: Option<&Path>,
        accept: Accept,
        emit: Emit<'_, Delivery>,
    ) -> Result<(), Error> {
        let mut redeemed = Redeemed::new(self, code).await?;
        match accept {
            // Nothing is saved, so there is nothing to confirm.
            _ if redeemed.is_text() && out.is_none() => {}
            Accept::Anything => {}
            Accept::Confirmed(ask) => redeemed.confirm(self, code, ask).await?,
            Accept::Text => {
                let why = "the code is for files: fetch them with `get`";
                return Err(Error::new(Code::Usage, "get a text", why));
            }
        }
        if std::mem::replace(&mut redeemed.redemption.begun, true) {
            let reporter = &self.dir.reporter;
            reporter.info(format_args!("resuming the download of {code}"));
        } else {
            // Only that message depends on it.
            let _ = redeemed.state_file.write(&redeemed.redemption);
        }
        redeemed.fetch(self, path, out, emit).await
    }
}

/// The tickets for which a code was exchanged.
pub(crate) struct Redeemed {
    redemption: Redemption,
    state_file: RedemptionFile,
}

impl Redeemed {
    /// Redeems `code`, unless that was done before.
    pub(crate) async fn new(fetcher: &Fetcher<'_>, code: &ShortCode) -> Result<Self, Error> {
        let state_file = RedemptionFile(fetcher.dir.fetches().join(format!("{}.json", id(code))));
        let redemption = match state_file.read() {
            Some(redemption) => {
                let reporter = &fetcher.dir.reporter;
                if redemption.answered && !redemption.ended {
                    reporter.info(
                        "you have already received or declined it: if the sender used --once, the \
                         share has ended, and you need a new code",
                    );
                }
                redemption
            }
            None => exchange(fetcher, code, &state_file).await?,
        };
        Ok(Self {
            redemption,
            state_file,
        })
    }

    /// Returns the offers of the code.
    pub(crate) fn offers(&self) -> &[Offer] {
        &self.redemption.offers
    }

    /// Returns whether the code is for a text, which [`Redeemed::fetch`] emits unless it is given
    /// a target.
    fn is_text(&self) -> bool {
        matches!(self.offers(), [offer] if offer.is_text())
    }

    /// Tells the sender that the user declines the offers.
    pub(crate) async fn decline(&mut self, fetcher: &Fetcher<'_>) -> Result<(), Error> {
        let Some(first) = self
            .offers()
            .first()
            .filter(|_| self.redemption.token.is_some())
        else {
            return Ok(());
        };
        let job = self.job(0, &first.ticket)?;
        let reply = fetcher.send_outcome(&job, Outcome::Declined).await?;
        if reply == Reply::Missing {
            let reporter = &fetcher.dir.reporter;
            reporter.warn("the sender could not be told that you declined");
        }
        self.record_answer(reply);
        Ok(())
    }

    /// Records that the offers were received or declined.
    fn record_answer(&mut self, reply: Reply) {
        self.redemption.answered = true;
        if reply == Reply::Ended {
            (self.redemption.token, self.redemption.ended) = (None, true);
        }
        // Without the record, the same command only asks the sender once more.
        let _ = self.state_file.write(&self.redemption);
    }

    /// Returns the job that fetches `path` in an offer, which must exist.
    pub(crate) fn job_within(&self, item: usize, path: &str) -> Result<Job, Error> {
        let offer = &self.offers()[item];
        let mut job = self.job(item, &within(&offer.ticket, path))?;
        job.name = Some(sanitized_name(offer));
        Ok(job)
    }

    /// Returns whether `path` or the patterns of `fetcher` choose a part of the only offer.
    pub(crate) fn check_selection(&self, fetcher: &Fetcher<'_>, path: &str) -> Result<bool, Error> {
        let first = fetcher.only.first().map_or(path, String::as_str);
        let is_part = !path.is_empty() || !fetcher.only.is_empty();
        if is_part && self.offers().len() > 1 {
            let why = "the code is for several things: fetch all, or ask the sender for the ticket \
                       of one";
            return Err(Error::new(Code::Usage, format!("get {first} alone"), why));
        }
        Ok(is_part)
    }

    /// Returns the job that fetches `source`, and reports it as the offer with the index `item`.
    fn job(&self, item: usize, source: &str) -> Result<Job, Error> {
        let mut job = Job::new(source)?.by_code();
        let token = self.redemption.token.clone();
        job.claim = token.map(|token| Claim::new(token, item));
        job.has_ended = self.redemption.ended;
        job.is_last = item + 1 >= self.offers().len();
        let whole = self
            .offers()
            .get(item)
            .filter(|offer| offer.ticket == source);
        job.bytes = whole.map(|offer| offer.bytes);
        Ok(job)
    }

    /// Asks the user, unless they have agreed before or the share has ended. A refusal is sent to
    /// the sender, and is an error.
    pub(crate) async fn confirm(
        &mut self,
        fetcher: &Fetcher<'_>,
        code: &ShortCode,
        ask: Confirm,
    ) -> Result<(), Error> {
        if self.redemption.agreed || self.redemption.ended {
            return Ok(());
        }
        if !ask(code, self.offers()).await? {
            self.decline(fetcher).await?;
            let doing = "fetch without confirmation";
            return Err(Error::new(Code::Interrupted, doing, "you said no"));
        }
        self.redemption.agreed = true;
        self.state_file.write(&self.redemption)
    }

    /// Returns whether `out` is the target of the only offer, rather than a directory to put it
    /// into. The result is saved: downloading a directory turns a new path into an existing
    /// directory, and a repeat, even with a new code, must not put a second copy inside.
    fn is_own_target(&mut self, fetcher: &Fetcher<'_>, out: Option<&Path>) -> Result<bool, Error> {
        let (Some(out), [offer]) = (out, &self.redemption.offers[..]) else {
            return Ok(false);
        };
        let path = std::path::absolute(out).unwrap_or_else(|_| out.to_owned());
        let path = Some(path.display().to_string());
        let is_unfinished = |earlier: Redemption| {
            let has_its_name = matches!(&earlier.offers[..], [only] if only.name == offer.name);
            earlier.target == path && has_its_name && !earlier.answered
        };
        let is_earlier = fetcher.update && is_earlier_download(fetcher.dir.path(), out, offer);
        let is_known = is_earlier || self.redemption.target == path;
        if is_folder(out) && !is_known && !self.state_file.all().any(is_unfinished) {
            return Ok(false);
        }
        self.redemption.target = path;
        self.state_file.write(&self.redemption)?;
        Ok(true)
    }

    /// Returns the source, target and job of each offer, for a daemon that keeps the downloads.
    /// With a `path`, the target is the user's `out`, if any.
    pub(crate) fn jobs_to_keep(
        &mut self,
        fetcher: &Fetcher<'_>,
        path: &str,
        out: Option<&Path>,
    ) -> Result<Vec<(String, Option<PathBuf>, Job)>, Error> {
        let (targets, _) = self.targets(fetcher, path, out)?;
        let one = |(item, (offer, target)): (usize, (&Offer, _))| {
            Ok((
                within(&offer.ticket, path),
                target,
                self.job_within(item, path)?,
            ))
        };
        self.offers()
            .iter()
            .zip(targets)
            .enumerate()
            .map(one)
            .collect()
    }

    /// Returns the target of each offer, and whether that is `out` itself.
    fn targets(
        &mut self,
        fetcher: &Fetcher<'_>,
        path: &str,
        out: Option<&Path>,
    ) -> Result<(Vec<Option<PathBuf>>, bool), Error> {
        let dir = fetcher.dir.path();
        let reporter = &fetcher.dir.reporter;
        let updates_one = fetcher.update && self.offers().len() == 1;
        // A single path is saved under its own name, so it does not need the earlier download as
        // its target.
        let needs_earlier_download =
            updates_one && out.is_none() && (path.is_empty() || has_wildcard(path));
        let working_copy = needs_earlier_download
            .then(|| copy_at_working_dir(dir, &self.offers()[0]))
            .flatten();
        let out = out.or(working_copy.as_deref());
        let is_own_target =
            self.check_selection(fetcher, path)? || self.is_own_target(fetcher, out)?;
        let targets = match is_own_target {
            true => vec![out.map(Path::to_owned)],
            false => targets(out, self.offers())?.into_iter().map(Some).collect(),
        };
        let overwrites_one = fetcher.overwrite && self.offers().len() == 1;
        if (updates_one || overwrites_one) && !is_own_target {
            for destination in targets.iter().flatten() {
                warn_of_outer_copy(dir, destination, updates_one, reporter);
                if let Some(out) = out.filter(|_| updates_one) {
                    report_new_copy(out, destination, reporter);
                }
            }
        }
        Ok((targets, is_own_target))
    }

    /// Fetches all offers, or what is at `path` in the only one.
    async fn fetch(
        &mut self,
        fetcher: &Fetcher<'_>,
        path: &str,
        out: Option<&Path>,
        emit: Emit<'_, Delivery>,
    ) -> Result<(), Error> {
        let reply = match self.offers() {
            [offer] if offer.is_text() && out.is_none() => {
                let job = self.job_within(0, path)?;
                fetcher.run(job.into_text(), None, emit).await?
            }
            _ => self.fetch_files(fetcher, path, out, emit).await?,
        };
        if self.redemption.token.is_none() || self.check_selection(fetcher, path)? {
            return Ok(());
        }
        if reply == Reply::Missing {
            fetcher.dir.reporter.warn(
                "the sender has not acknowledged the receipt: if it is still waiting, run the same \
                 command again",
            );
            return Ok(());
        }
        self.redemption.token = None;
        self.record_answer(reply);
        Ok(())
    }

    async fn fetch_files(
        &mut self,
        fetcher: &Fetcher<'_>,
        path: &str,
        out: Option<&Path>,
        emit: Emit<'_, Delivery>,
    ) -> Result<Reply, Error> {
        let reporter = &fetcher.dir.reporter;
        let (targets, is_own_target) = self.targets(fetcher, path, out)?;
        let offers = &self.redemption.offers;
        let mut earlier = Vec::new();
        let mut failures = Vec::new();
        let mut reply = Reply::Noted;
        let continues_on_error = offers.len() > 1 && !self.redemption.ended;
        for (item, (offer, destination)) in offers.iter().zip(&targets).enumerate() {
            let destination = destination
                .as_ref()
                .map(|destination| unclaimed(destination, &earlier, &targets));
            if let Some(destination) = destination.as_ref().filter(|_| !is_own_target) {
                warn_of_renaming(out, offer, destination, reporter);
            }
            let fetched = match self.job_within(item, path) {
                Ok(mut job) => {
                    // The sender adds up the receipts of all runs, although what an earlier run
                    // wrote may be gone. So a run sends the receipt for the last offer only if no
                    // earlier offer failed in it.
                    if !failures.is_empty() && item + 1 == offers.len() {
                        job.success = Outcome::Partial;
                    }
                    fetcher.run(job, destination.as_deref(), emit).await
                }
                Err(why) => Err(why),
            };
            earlier.extend(destination.map(|destination| (destination, fetched.is_ok())));
            match fetched {
                Ok(offer_reply) => reply = reply.max(offer_reply),
                // The other offers may still succeed.
                Err(why) if continues_on_error && why.code() != Code::Interrupted => {
                    let why = why.to_string().replace('\n', "\n  ");
                    failures.push(format!("\n  {}: {why}", one_line(&offer.name)));
                }
                Err(why) => return Err(why),
            }
        }
        if failures.is_empty() {
            return Ok(reply);
        }
        let missing = failures.len();
        let all = count(offers.len() as u64, "thing");
        let why = format!(
            "{missing} of {all} did not arrive whole{}",
            failures.concat()
        );
        let doing = "fetch all that the code is for";
        Err(Error::new(Code::Failed, doing, Lines(why)))
    }
}

/// Finds the creator of the code and receives its offers. They are saved at once, because the
/// creator sends them only once.
async fn exchange(
    fetcher: &Fetcher<'_>,
    code: &ShortCode,
    state_file: &RedemptionFile,
) -> Result<Redemption, Error> {
    let doing = || "find the sender of the code".to_owned();
    let dir = fetcher.dir;
    let reporter = &fetcher.dir.reporter;
    let lease = fetcher.lease(&id(code), None).await?;
    let node = &lease.node;
    let redeeming = async {
        let codes = match dir.service.as_ref().filter(|_| fetcher.node.is_none()) {
            Some(service) => service.codes.start(node, &service.reporter).await.cloned(),
            None => node.codes().await,
        };
        let codes = codes.while_doing(doing)?;
        reporter.info("looking for the sender of the code");
        let mut meter = None;

        let begin = |total| {
            reporter.info("found; the other side is still reading its files");
            reporter.meter(Stage::RemoteReading, total)
        };
        let reading = |done, total| meter.get_or_insert_with(|| begin(total))(done, total);
        let received = tokio::select! {
            received = codes.take(code, fetcher.launcher.timeout(), reading) => received,
            never = warn_if_not_found(&codes, code, reporter) => match never {},
        };
        if code.is_anywhere() && matches!(received, Err(CodeError::NotFound { .. })) {
            let why = explain_not_found(&codes, code).await;
            return Err(Error::new(Code::NotFound, "fetch by the code", why));
        }
        if matches!(received, Err(CodeError::NotFound { asked: 0, .. }))
            && let Some(why) = unreachable_entry_points(node).await
        {
            return Err(Error::new(Code::NotFound, "fetch by the code", why));
        }
        let failed = |code, error| Error::new(code, "fetch by the code", error);
        let received = match received {
            Ok(received) => received,
            Err(error @ CodeError::Refused { .. }) => return Err(failed(Code::Usage, error)),
            Err(error @ CodeError::NotFound { .. }) => {
                let why = explain_not_found(&codes, code).await;
                return Err(failed(Code::NotFound, error).with_line(&why));
            }
            Err(error) => return Err(failed(Code::Failed, error)),
        };
        let redemption = Redemption {
            offers: from_parcel(received.parcel),
            token: node.sign_code(code),
            ..Redemption::default()
        };
        if redemption.offers.is_empty() {
            let why = "the code refers to no content";
            return Err(Error::new(Code::NotFound, doing(), why));
        }
        state_file.write(&redemption)?;
        Ok(redemption)
    };
    lease.run(redeeming).await
}

async fn explain_not_found(codes: &Codes, code: &ShortCode) -> String {
    match code.is_anywhere() {
        true => anywhere::explain_not_found(codes.node(), codes).await,
        false => lan::explain_not_found(codes.node()).await,
    }
}

/// Warns once if a search is slow, unless the sender has been found and is still hashing.
async fn warn_if_not_found(codes: &Codes, code: &ShortCode, reporter: &Reporter) -> Infallible {
    let mut events = codes.news();
    // `codes` keeps the channel open.
    let reading = async { while !matches!(events.recv().await, Ok(Event::Reading { .. })) {} };
    if tokio::time::timeout(SLOW_SEARCH, reading).await.is_err() {
        let why = explain_not_found(codes, code).await;
        reporter.warn(format_args!("still looking; {why}"));
    }
    std::future::pending().await
}
