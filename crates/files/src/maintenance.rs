//! The periodic work of a daemon: scrubbing and republishing.
//!
//! Scrubbing slowly reads all content, so that corruption is found while it can still be repaired.
//! The last result is kept in the data directory, for `peerglass status`.

use std::fs;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant, UNIX_EPOCH};

use peerglass_core::plain::one_line;
use peerglass_store::{DiskStore, private};
use serde::{Deserialize, Serialize};

use crate::daemon::service::Service;
use crate::error::Error;
use crate::node::{AbortOnDrop, unix_seconds};
use crate::report::Reporter;
use crate::share::republish;
use crate::verify::{Verified, read_targets, select};

/// The interval between publications. A record is valid for a week; the DHT drops it after two days.
const REPUBLISH: Duration = Duration::from_secs(12 * 3600);

/// The periodic work. Dropping it ends the work.
pub struct Maintenance {
    _scrubber: Option<Scrubber>,
    _publisher: AbortOnDrop,
}

impl Maintenance {
    /// Starts republishing, and scrubbing once in `scrub_interval` unless that is zero.
    pub fn start(service: &Service, scrub_interval: Duration) -> Self {
        let (node, reporter) = (service.node.clone(), service.reporter.clone());
        let scrub = || Scrubber::start(node.store().clone(), scrub_interval, reporter.clone());
        Self {
            _scrubber: (!scrub_interval.is_zero()).then(scrub),
            _publisher: AbortOnDrop(tokio::spawn(async move {
                node.joined().await;
                loop {
                    republish(&node, &reporter);
                    tokio::time::sleep(REPUBLISH).await;
                }
            })),
        }
    }
}

/// The scrubbing rate in bytes a second: at most a tenth of a disk's speed.
const SPEED: f64 = 20e6;
/// The maximum sleep before the clock is read again, because it may have been set.
const CLOCK_INTERVAL: Duration = Duration::from_secs(600);
const FILE: &str = "checked.json";

/// The result of the last verification of all content.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct LastCheck {
    /// The time, in seconds since the Unix epoch.
    pub when: u64,
    /// Bytes read.
    pub bytes: u64,
    /// The number of files read.
    pub files: u64,
    /// The corrupt files, and the shares that have lost other blocks.
    pub damaged: Vec<String>,
}

impl LastCheck {
    /// Summarizes a verification that has just ended.
    pub(crate) fn of(verified: &[Verified]) -> Self {
        let mut damaged = Vec::new();
        for share in verified.iter().filter(|share| share.is_damaged()) {
            let lost = share.damaged.iter().filter(|file| file.is_lost());
            let mut paths: Vec<String> = lost.map(|file| file.path.clone()).collect();
            if paths.is_empty() {
                paths.push(share.path.clone());
            }
            damaged.extend(paths);
        }
        Self {
            when: unix_seconds(),
            bytes: verified.iter().map(|share| share.bytes).sum(),
            files: verified.iter().map(|share| share.files).sum(),
            damaged,
        }
    }

    /// Removes repaired paths from the saved result.
    pub(crate) fn forget<'a>(dir: &Path, repaired: impl Iterator<Item = &'a str>) {
        let repaired: Vec<&str> = repaired.collect();
        if let Some(mut last) = Self::read(dir).filter(|_| !repaired.is_empty()) {
            last.damaged
                .retain(|path| !repaired.contains(&path.as_str()));
            last.write(dir);
        }
    }

    /// Returns whether a file at or below `path` was corrupt and has not been modified since.
    pub(crate) fn finds_damage_in(&self, path: &Path) -> bool {
        let found = self.damaged.iter().map(Path::new);
        let mut below =
            found.filter(|found| !path.as_os_str().is_empty() && found.starts_with(path));
        below.any(|found| {
            let modified = found.metadata().and_then(|file| file.modified());
            let modified = modified
                .ok()
                .and_then(|then| then.duration_since(UNIX_EPOCH).ok());
            modified.is_some_and(|then| then.as_secs() <= self.when)
        })
    }

    /// Saves the result. If that fails, the next check comes earlier.
    pub(crate) fn write(&self, dir: &Path) {
        if let Ok(json) = serde_json::to_vec(self) {
            let _ = private::replace(&dir.join(FILE), &json);
        }
    }

    pub(crate) fn read(dir: &Path) -> Option<Self> {
        serde_json::from_slice(&fs::read(dir.join(FILE)).ok()?).ok()
    }
}

/// The scrubbing thread, which ends when this is dropped.
struct Scrubber {
    _alive: Sender<()>,
}

impl Scrubber {
    /// Verifies `store` once in `every`.
    fn start(store: DiskStore, every: Duration, reporter: Reporter) -> Self {
        let (alive, ended) = channel();
        std::thread::spawn(move || scrub_periodically(&store, every, &ended, &reporter));
        Self { _alive: alive }
    }
}

fn scrub_periodically(
    store: &DiskStore,
    every: Duration,
    ended: &Receiver<()>,
    reporter: &Reporter,
) {
    let dir: PathBuf = store.dir().to_owned();
    loop {
        let last = LastCheck::read(&dir).map_or(0, |last| last.when);
        let due = last
            .saturating_add(every.as_secs())
            .saturating_sub(unix_seconds());
        // A clock that was set back must not put it off for years.
        let due = Duration::from_secs(due).min(every);
        if due.is_zero() {
            match check(store, ended) {
                Ok(last) => {
                    for path in &last.damaged {
                        let path = one_line(path);
                        reporter.warn(format_args!(
                            "{path} is damaged: `peerglass verify` says how, `peerglass repair` \
                             repairs it"
                        ));
                    }
                    last.write(&dir);
                }
                Err(_) if wait_for_end(ended, Duration::ZERO) => return,
                Err(why) => reporter.warn(why),
            }
        }
        let wait = Some(due).filter(|due| !due.is_zero());
        if wait_for_end(
            ended,
            wait.map_or(CLOCK_INTERVAL, |due| due.min(CLOCK_INTERVAL)),
        ) {
            return;
        }
    }
}

/// Verifies all content at [`SPEED`].
fn check(store: &DiskStore, ended: &Receiver<()>) -> Result<LastCheck, Error> {
    let began = Instant::now();
    let verified = read_targets(store, &select(store, &[])?, &mut |bytes| {
        let due = Duration::from_secs_f64(bytes as f64 / SPEED);
        match wait_for_end(ended, due.saturating_sub(began.elapsed())) {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    })?;
    Ok(LastCheck::of(&verified))
}

/// Waits, and returns whether the scrubber was dropped meanwhile.
fn wait_for_end(ended: &Receiver<()>, wait: Duration) -> bool {
    ended.recv_timeout(wait) != Err(RecvTimeoutError::Timeout)
}
