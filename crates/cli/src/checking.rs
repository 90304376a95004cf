//! The daily check of a node that runs: all that is kept is read, slowly, so that damage is known
//! while it can still be mended.
//!
//! What came of the last check lies in the data directory, for `peerglass status`.

use std::fs;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use indicatif::{HumanBytes, HumanDuration};
use peerglass_core::plain::one_line;
use peerglass_store::{DiskStore, private};
use serde::{Deserialize, Serialize};

use crate::commands::verify::{Shown, chosen, read};
use crate::failure::Failure;
use crate::output::{Output, count};

/// Bytes a second: a tenth or less of what disks can do.
const SPEED: f64 = 20e6;
/// How long it waits at most until it looks at the clock again, which may have been set.
const LOOK: Duration = Duration::from_secs(600);
const FILE: &str = "checked.json";

/// What came of the last check of all that is kept.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Last {
    /// Seconds from the Unix epoch.
    when: u64,
    bytes: u64,
    files: u64,
    /// The damaged files, and shares that have lost something else.
    damaged: Vec<String>,
}

impl Last {
    /// A check that has just ended.
    pub(crate) fn of(shown: &[Shown]) -> Self {
        let mut damaged = Vec::new();
        for share in shown.iter().filter(|share| share.is_damaged()) {
            let lost = share.damaged.iter().filter(|file| file.is_lost());
            let mut paths: Vec<String> = lost.map(|file| file.path.clone()).collect();
            if paths.is_empty() {
                paths.push(share.path.clone());
            }
            damaged.extend(paths);
        }
        Self {
            when: unix_seconds(),
            bytes: shown.iter().map(|share| share.bytes).sum(),
            files: shown.iter().map(|share| share.files).sum(),
            damaged,
        }
    }

    /// Notes that these were mended since.
    pub(crate) fn forget<'a>(home: &Path, mended: impl Iterator<Item = &'a str>) {
        let mended: Vec<&str> = mended.collect();
        if let Some(mut last) = Self::read(home).filter(|_| !mended.is_empty()) {
            last.damaged.retain(|path| !mended.contains(&path.as_str()));
            last.write(home);
        }
    }

    /// Whether it found something at or below `path` damaged that nobody has written to since.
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

    /// Notes it. If that fails, the next check comes earlier.
    pub(crate) fn write(&self, home: &Path) {
        if let Ok(json) = serde_json::to_vec(self) {
            let _ = private::replace(&home.join(FILE), &json);
        }
    }

    pub(crate) fn read(home: &Path) -> Option<Self> {
        serde_json::from_slice(&fs::read(home.join(FILE)).ok()?).ok()
    }

    /// For people.
    pub(crate) fn text(&self) -> String {
        let ago = Duration::from_secs(unix_seconds().saturating_sub(self.when));
        let (ago, files) = (HumanDuration(ago), count(self.files, "file"));
        match self.damaged.len() as u64 {
            0 => format!(
                "checked {ago} ago: {files}, {}, all whole",
                HumanBytes(self.bytes)
            ),
            damaged => format!(
                "checked {ago} ago: {} damaged (`peerglass verify` names all, `peerglass repair` mends \
                 them)",
                count(damaged, "thing")
            ),
        }
    }
}

/// Checks go on as long as this is kept.
pub(crate) struct Checking {
    _alive: Sender<()>,
}

impl Checking {
    /// Reads all that is in `store` once in `every`, on a thread of its own.
    pub(crate) fn start(store: DiskStore, every: Duration, output: Output) -> Self {
        let (alive, ended) = channel();
        std::thread::spawn(move || go_on(&store, every, &ended, output));
        Self { _alive: alive }
    }
}

fn go_on(store: &DiskStore, every: Duration, ended: &Receiver<()>, output: Output) {
    let home: PathBuf = store.dir().to_owned();
    loop {
        let last = Last::read(&home).map_or(0, |last| last.when);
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
                        output.warn(format_args!(
                            "{path} is damaged: `peerglass verify` says how, `peerglass repair` mends it"
                        ));
                    }
                    last.write(&home);
                }
                Err(_) if is_over(ended, Duration::ZERO) => return,
                Err(why) => output.warn(why),
            }
        }
        let wait = Some(due).filter(|due| !due.is_zero());
        if is_over(ended, wait.map_or(LOOK, |due| due.min(LOOK))) {
            return;
        }
    }
}

/// Reads all, at a speed that nobody notices.
fn check(store: &DiskStore, ended: &Receiver<()>) -> Result<Last, Failure> {
    let began = Instant::now();
    let shown = read(store, &chosen(store, &[])?, &mut |bytes| {
        let due = Duration::from_secs_f64(bytes as f64 / SPEED);
        match is_over(ended, due.saturating_sub(began.elapsed())) {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    })?;
    Ok(Last::of(&shown))
}

/// Waits, and tells whether the node has ended meanwhile.
fn is_over(ended: &Receiver<()>, wait: Duration) -> bool {
    ended.recv_timeout(wait) != Err(RecvTimeoutError::Timeout)
}

/// Seconds from the Unix epoch.
pub(crate) fn unix_seconds() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.unwrap_or_default().as_secs()
}
