//! Queries, limits and stops the process that serves the data directory.

use std::time::{Duration, Instant};

use peerglass_node::Rate;
use peerglass_store::{DiskStore, OpenError};
use serde_json::Value;

use super::Files;
use crate::data_dir::DataDir;
use crate::data_dir::client::{Answers, no_node_error, query_all};
use crate::error::{Code, Error, While};
use crate::limits::{Ceiling, KEEPING_LIMITS, RateLimits, no_daemon_keeps_limits};
use crate::requests::Request;
use crate::saved::warn_if_unreadable;
use crate::share::plan::explain_old_daemon;
use crate::status::Status;

/// The timeout for a daemon to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

impl Files {
    /// Returns the status of the node, with the traffic of each peer.
    ///
    /// # Errors
    ///
    /// Fails if the process to which the handle is attached has ended.
    pub async fn status(&self) -> Result<Status, Error> {
        let status = self.blocking(Self::status_if_served).await?;
        status.ok_or_else(|| no_node_error(&self.dir, "look at the node"))
    }

    /// Limits the bytes of content per second that the node sends and receives. `None` is
    /// unlimited. The temporary nodes of an attached handle are not limited.
    ///
    /// # Errors
    ///
    /// Fails if a limit is too low, or the process to which the handle is attached has ended.
    pub async fn set_rate_limits(&self, up: Option<u64>, down: Option<u64>) -> Result<(), Error> {
        let doing = "change the limits";
        let limits = both_limits(up, down, doing)?;
        let set = self.blocking(move |files| files.limit(limits)).await?;
        set.map(drop).ok_or_else(|| no_node_error(&self.dir, doing))
    }

    /// Like [`Files::set_rate_limits`], but later [daemons](crate::Options::daemon) start with
    /// these limits too, until their flags or settings choose others.
    ///
    /// # Errors
    ///
    /// Fails, and changes nothing, if a limit is too low, the node is not a daemon, or the limits
    /// cannot be recorded.
    pub async fn keep_rate_limits(&self, up: Option<u64>, down: Option<u64>) -> Result<(), Error> {
        let limits = both_limits(up, down, KEEPING_LIMITS)?;
        self.blocking(move |files| files.keep_limit(limits)).await
    }

    /// Fails unless the handle's own node or a suitable daemon can take a share or download over.
    /// The process may have been replaced since the handle was opened. It blocks.
    pub(super) fn check_node(&self, doing: &str) -> Result<(), Error> {
        let refuse = |why: &str| Err(Error::new(Code::Usage, doing, why));
        if self.launcher.options.download_only {
            return refuse("the handle is download-only: open one without that option");
        }
        let dir = &self.dir;
        let status = dir.status()?.ok_or_else(|| no_node_error(dir, doing))?;
        match self.mismatch(&status)? {
            Some(why) => refuse(why),
            None if dir.service.is_some() || status.background => Ok(()),
            None => refuse(&format!(
                "process {} uses the data directory and is not a daemon: stop it, or open another \
                 directory",
                status.process
            )),
        }
    }
}

fn both_limits(up: Option<u64>, down: Option<u64>, doing: &str) -> Result<RateLimits, Error> {
    let ceiling = |bytes: Option<u64>| {
        let rate = bytes.map(Rate::new).transpose();
        rate.map(Ceiling).blaming_input(|| doing.to_owned())
    };
    Ok(RateLimits {
        up: Some(ceiling(up)?),
        down: Some(ceiling(down)?),
    })
}

#[doc(hidden)]
impl Files {
    /// Changes the limits of the process that serves the directory, and returns the new limits.
    pub fn limit(&self, limits: RateLimits) -> Result<Option<Value>, Error> {
        let answer = self.dir.ask(&Request::Limit(limits))?;
        Ok(answer.and_then(|mut items| items.pop()))
    }
}

impl Files {
    /// Returns whether a process serves the directory, without waiting for an answer from it.
    #[must_use]
    pub(crate) fn is_served(&self) -> bool {
        self.dir.is_served()
    }

    /// As [`Files::status`], but `None` if no process serves the directory.
    pub(crate) fn status_if_served(&self) -> Result<Option<Status>, Error> {
        self.dir.status()
    }

    /// Changes the limits of the daemon, and of later ones.
    pub(crate) fn keep_limit(&self, limits: RateLimits) -> Result<(), Error> {
        let answer = self.dir.ask(&Request::KeepLimit(limits));
        let answer = answer.map_err(|why| explain_old_daemon(why, KEEPING_LIMITS))?;
        answer.map(drop).ok_or_else(no_daemon_keeps_limits)
    }

    /// Returns the status of every process that serves from the directory, as it was sent.
    pub(crate) fn status_of_all(&self) -> Result<Answers, Error> {
        warn_if_unreadable(self.dir.path(), &self.dir.reporter);
        query_all(&self.dir, &Request::Status, "look at the node")
    }

    /// Changes the limits of every process that serves from the directory. The answers are the new
    /// limits.
    pub(crate) fn limit_all(&self, limits: RateLimits) -> Result<Answers, Error> {
        query_all(&self.dir, &Request::Limit(limits), "change the limits")
    }

    /// Describes why the process with `status` serves other peers than this handle, if it does.
    pub(crate) fn mismatch(&self, status: &Status) -> Result<Option<&'static str>, Error> {
        let options = &self.launcher.options;
        let is_anywhere = status.network == crate::anywhere::NETWORK;
        Ok(if is_anywhere != options.is_anywhere() {
            Some(
                "the node that uses the data directory differs in --anywhere: use that for both or \
                 neither, end the node with `peerglass stop`, or name another --data-dir",
            )
        } else if !is_anywhere && status.network != options.network.to_string() {
            Some(
                "the node that uses the data directory is on another network: name that with \
                 --network, or another directory with --data-dir",
            )
        } else if status.group != options.group()? {
            Some(
                "the node that uses the data directory is for others: it is public, or in a \
                 different closed group. End it with `peerglass stop`, name its invitation with \
                 --invited, or name another directory with --data-dir",
            )
        } else {
            None
        })
    }

    /// Stops the daemon, and waits until it has released the data directory.
    pub(crate) fn stop_daemon(&self) -> Result<(), Error> {
        let dir = &self.dir;
        let doing = "stop the node";
        let is_any_nested = || dir.nested().iter().any(DataDir::is_served);
        match dir.status()? {
            Some(status) if status.background => {}
            None if !is_any_nested() => return Err(no_node_error(dir, doing)),
            _ => {
                let why = "no daemon is running. What is shared from a terminal ends with \
                           Ctrl-C there";
                return Err(Error::new(Code::NotFound, doing, why));
            }
        }
        dir.ask(&Request::Stop)?;
        // The next daemon must find the data directory unlocked.
        let began = Instant::now();
        while matches!(DiskStore::open(dir.path()), Err(OpenError::InUse(_))) {
            if began.elapsed() > STOP_TIMEOUT {
                let why = "it received the stop request, but still holds its data directory";
                let doing = "wait until the node has ended";
                return Err(Error::new(Code::Failed, doing, why));
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        dir.reporter
            .info("it has ended; its shares stay registered, but not their codes and links");
        if is_any_nested() {
            dir.reporter
                .info("`share` still runs in another terminal: `peerglass status` shows it");
        }
        Ok(())
    }
}
