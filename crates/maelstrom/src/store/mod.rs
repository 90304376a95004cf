//! [`Store`]: the directory of one run, laid out as Maelstrom does.
//!
//! ```text
//!   store/latest ──▶ store/WORKLOAD/TIME/   results.edn  history.edn  node-logs/n0.log  …
//! ```

mod plots;
mod timeline;

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use peerglass_core::Time;
use time::{Duration, OffsetDateTime};

use self::plots::Plots;
use self::timeline::Timeline;
use crate::edn::{self, Data};
use crate::workloads::{HistoryPoint, Operation, Outcome};
use crate::{Error, Report, Test};

/// The maximum size of a node's log, and of the copy of its input, in bytes.
const MAX_LOG: u64 = 64 << 20;

/// The maximum size of a history file, in bytes.
const MAX_HISTORY: u64 = 4 << 30;

#[derive(Debug)]
pub(crate) struct Store {
    directory: PathBuf,
    /// `history.edn` and `history.txt`.
    histories: [CappedFile; 2],
    plots: Plots,
    timeline: Timeline,
}

impl Store {
    pub(crate) fn create(root: &Path, test: &Test) -> Result<Self, Error> {
        let workload = test.workload.to_string();
        let runs = root.join(&workload);
        let name = create_run(&runs).map_err(Error::writing(&runs))?;
        let directory = runs.join(&name);
        link(name.as_ref(), &runs.join("latest"));
        for alias in ["latest", "current"] {
            link(&Path::new(&workload).join(&name), &root.join(alias));
        }
        let history = |name| CappedFile::create(directory.join(name), MAX_HISTORY);
        Ok(Self {
            histories: [history("history.edn")?, history("history.txt")?],
            directory,
            plots: Plots::default(),
            timeline: Timeline::default(),
        })
    }

    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Creates the files for a node's log and for a copy of its input.
    pub(crate) fn node_files(&self, node: &str) -> Result<[CappedFile; 2], Error> {
        let create = |folder, extension| {
            let folder = self.directory.join(folder);
            fs::create_dir_all(&folder).map_err(Error::writing(&folder))?;
            CappedFile::create(folder.join(format!("{node}.{extension}")), MAX_LOG)
        };
        Ok([create("node-logs", "log")?, create("node-inputs", "jsonl")?])
    }

    pub(crate) fn invoked(&mut self, operation: &Operation) {
        self.operation(operation, operation.invoked, None);
    }

    pub(crate) fn completed(&mut self, operation: &Operation, outcome: &Outcome, at: HistoryPoint) {
        self.operation(operation, at, Some(outcome));
        self.plots.add(operation, outcome, at.time);
        self.timeline.add(operation, outcome, at);
    }

    /// Adds an action of the nemesis to the history.
    pub(crate) fn nemesis(&mut self, at: HistoryPoint, f: &str, description: &str) {
        let value = serde_json::Value::from(description).to_string();
        self.entry(at, [":nemesis", "info", f, &value], "");
    }

    /// Shades the time of a fault in the plots.
    pub(crate) fn fault(&mut self, start: Time, end: Time) {
        self.plots.shade(start, end);
    }

    pub(crate) fn finish(self, report: &Report, diagram: String) -> Result<(), Error> {
        for history in self.histories {
            history.finish()?;
        }
        let files = [
            ("results.edn", edn::results(&report.results) + "\n"),
            ("results.json", format!("{:#}\n", report.results)),
            ("jepsen.log", format!("{report}\n")),
            ("messages.svg", diagram),
            ("timeline.html", self.timeline.html()),
        ];
        for (name, text) in files.into_iter().chain(self.plots.files()) {
            let path = self.directory.join(name);
            fs::write(&path, text).map_err(Error::writing(&path))?;
        }
        Ok(())
    }

    fn operation(&mut self, operation: &Operation, at: HistoryPoint, outcome: Option<&Outcome>) {
        let mut more = String::new();
        if operation.is_final {
            more += ", :final? true";
        }
        let value = match outcome {
            Some(Outcome::Ok(value)) => value,
            Some(Outcome::Fail(problem) | Outcome::Info(problem)) => {
                more += &format!(", :error {}", serde_json::Value::from(problem.to_string()));
                &operation.value
            }
            None => &operation.value,
        };
        let kind = outcome.map_or("invoke", |outcome| Outcome::NAMES[outcome.index()]);
        let value = Data::of(operation.f, value).to_string();
        let process = operation.process.to_string();
        self.entry(at, [&process, kind, operation.f, &value], &more);
    }

    fn entry(&mut self, at: HistoryPoint, [process, kind, f, value]: [&str; 4], more: &str) {
        let index = at.index;
        let time = at.time.as_nanos();
        let edn = format!(
            "{{:index {index}, :time {time}, :type :{kind}, :process {process}, :f :{f}, \
             :value {value}{more}}}\n"
        );
        self.histories[0].write(edn.as_bytes());
        let text = format!("{process}\t:{kind}\t:{f}\t{value}{more}\n");
        self.histories[1].write(text.as_bytes());
    }
}

/// Creates a directory in `runs` that is named after the time, and returns its name.
fn create_run(runs: &Path) -> io::Result<String> {
    fs::create_dir_all(runs)?;
    let since_epoch = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    let mut time = OffsetDateTime::UNIX_EPOCH + since_epoch;
    loop {
        let (year, month, day) = (time.year(), u8::from(time.month()), time.day());
        let (hour, minute, second, milli) = time.to_hms_milli();
        let name = format!("{year}{month:02}{day:02}T{hour:02}{minute:02}{second:02}.{milli:03}Z");
        match fs::create_dir(runs.join(&name)) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                time += Duration::MILLISECOND;
            }
            created => return created.map(|()| name),
        }
    }
}

/// Points the symbolic link `alias` to `target`, where the file system allows it.
#[cfg(unix)]
fn link(target: &Path, alias: &Path) {
    if alias.is_symlink() {
        let _ = fs::remove_file(alias);
    }
    let _ = std::os::unix::fs::symlink(target, alias);
}

/// Links as on Unix. A user without the privilege to create symbolic links gets a junction.
#[cfg(windows)]
fn link(target: &Path, alias: &Path) {
    if alias.is_symlink() {
        let _ = fs::remove_dir(alias);
    }
    if std::os::windows::fs::symlink_dir(target, alias).is_err()
        && let (Some(parent), Some(name)) = (alias.parent(), alias.file_name())
        // Given a UNC path, `cmd` would work in the Windows directory instead.
        && std::path::absolute(parent).is_ok_and(|it| !it.to_string_lossy().starts_with(r"\\"))
    {
        // Neither `name` nor `target` is user input, so they contain no metacharacters of `cmd`.
        let mut shell = std::process::Command::new("cmd");
        shell
            .args(["/d", "/c", "mklink", "/j"])
            .arg(name)
            .arg(target);
        let _ = shell.current_dir(parent).output();
    }
}

/// A file that discards what exceeds its limit, and reports its first error at the end.
#[derive(Debug)]
pub(crate) struct CappedFile {
    path: PathBuf,
    file: BufWriter<File>,
    /// The number of bytes that may still be written; `None` once something was discarded.
    remaining: Option<u64>,
    /// The first write error, if any, which `finish` returns.
    written: io::Result<()>,
}

impl CappedFile {
    fn create(path: PathBuf, limit: u64) -> Result<Self, Error> {
        Ok(Self {
            file: BufWriter::new(File::create(&path).map_err(Error::writing(&path))?),
            path,
            remaining: Some(limit),
            written: Ok(()),
        })
    }

    pub(crate) fn write(&mut self, bytes: &[u8]) {
        const CUT: &[u8] = b"\n[the rest was discarded: this file is at its size limit]\n";
        if let (Some(remaining), Ok(())) = (self.remaining, &self.written) {
            self.remaining = remaining.checked_sub(bytes.len() as u64);
            self.written = self.file.write_all(self.remaining.map_or(CUT, |_| bytes));
        }
    }

    /// Writes what is buffered, and returns whether the file is complete.
    pub(crate) fn finish(mut self) -> Result<bool, Error> {
        let written = self.written.and_then(|()| self.file.flush());
        written.map_err(Error::writing(&self.path))?;
        Ok(self.remaining.is_some())
    }
}
