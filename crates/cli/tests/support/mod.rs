//! Runs the program as a process: in its own home, with a limit on every wait, and killed when the
//! test ends.

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;

/// A hang is a failure.
pub(crate) const LIMIT: Duration = Duration::from_secs(90);
/// The flags for a private network on loopback, isolated from whatever else runs on this machine.
pub(crate) const ALONE: [&str; 4] = ["--network", "private", "--listen", "/ip4/127.0.0.1/tcp/0"];

/// An `XDG_CONFIG_HOME` without a settings file, so that no test reads the developer's.
pub(crate) const NO_SETTINGS: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/no-settings");

/// A user's home, which is also where the commands run.
pub(crate) struct Home(TempDir);

impl Home {
    pub(crate) fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Writes a file of pseudorandom bytes, and returns them.
    pub(crate) fn file(&self, name: &str, bytes: usize) -> Vec<u8> {
        let content = noise(bytes, name);
        self.write(name, &content);
        content
    }

    /// Writes a file, and creates the directories above it.
    pub(crate) fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        std::fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        std::fs::write(self.path(name), content).unwrap();
    }

    pub(crate) fn text(&self, name: &str) -> String {
        String::from_utf8(self.read(name)).unwrap()
    }

    pub(crate) fn read(&self, name: &str) -> Vec<u8> {
        std::fs::read(self.path(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
    }

    /// Returns whether anything exists under this name.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.path(name).symlink_metadata().is_ok()
    }

    /// Runs `peerglass` to its end.
    pub(crate) fn run(&self, arguments: &[&str]) -> Ended {
        self.start(arguments).end()
    }

    /// Runs `peerglass`, which must succeed, and returns its standard output.
    #[track_caller]
    pub(crate) fn out(&self, arguments: &[&str]) -> String {
        self.run(arguments).fine().out
    }

    /// Runs `peerglass`, which must succeed, and returns the JSON value that it prints.
    #[track_caller]
    pub(crate) fn json(&self, arguments: &[&str]) -> Value {
        self.run(arguments).fine().json()
    }

    /// Downloads the result of [`Self::share`] to `name`, which must succeed.
    #[track_caller]
    pub(crate) fn fetch(&self, shared: &Value, name: &str) {
        let get = ["get", field(shared, "ticket"), "-o", name];
        self.run(&[get, ALONE].concat()).fine();
    }

    /// Starts `peerglass` and leaves it running.
    pub(crate) fn start(&self, arguments: &[&str]) -> Running {
        Running::start(self.command().args(arguments))
    }

    /// Like `start`, with a file of this home as standard input.
    pub(crate) fn start_with(&self, input: &str, arguments: &[&str]) -> Running {
        let input = File::open(self.path(input)).unwrap();
        Running::start(self.command().args(arguments).stdin(input))
    }

    /// Shares on the test's private network, and waits until the share is served. Returns the
    /// process and its first result.
    pub(crate) fn share(&self, arguments: &[&str]) -> (Running, Value) {
        let mut running = self.start(&[&["share", "--json"], &ALONE[..], arguments].concat());
        let shown = running.json();
        (running, shown)
    }

    /// Runs `peerglass` with standard output going to `out`. Returns its exit code and standard
    /// error.
    pub(crate) fn run_into(&self, out: impl Into<Stdio>, arguments: &[&str]) -> (i32, String) {
        let mut command = self.command();
        let ended = command.args(arguments).stdout(out);
        let ended = ended.output().unwrap();
        let errors = String::from_utf8_lossy(&ended.stderr).into_owned();
        (ended.status.code().unwrap_or(-1), errors)
    }

    /// Starts `line` in a shell that has the program on its path.
    pub(crate) fn shell(&self, line: &str) -> Running {
        let folder = Path::new(env!("CARGO_BIN_EXE_peerglass")).parent().unwrap();
        let path = format!("{}:{}", folder.display(), std::env::var("PATH").unwrap());
        Running::start(self.program("bash").env("PATH", path).args(["-c", line]))
    }

    fn command(&self) -> Command {
        self.program(env!("CARGO_BIN_EXE_peerglass"))
    }

    fn program(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command
            .current_dir(self.0.path())
            .env("HOME", self.0.path())
            .env("TMPDIR", self.0.path())
            .env("XDG_DATA_HOME", self.path("data"))
            .env("XDG_CONFIG_HOME", self.path("config"))
            .env_remove("PEERGLASS_DATA_DIR")
            .env_remove("PEERGLASS_CODE")
            .stdin(Stdio::null());
        command
    }
}

/// A running process.
pub(crate) struct Running {
    child: Child,
    out: Stream,
    err: Stream,
}

/// A process that has ended.
#[derive(Debug)]
pub(crate) struct Ended {
    /// None when a signal ended it.
    pub(crate) code: Option<i32>,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl Running {
    fn start(command: &mut Command) -> Self {
        // A shell starts background jobs with SIGINT ignored, which the child would inherit.
        #[cfg(unix)]
        {
            use nix::sys::signal::{SigHandler, Signal, signal};
            // SAFETY: the default action runs no code of ours.
            unsafe { signal(Signal::SIGINT, SigHandler::SigDfl) }.unwrap();
        }
        let mut child = command
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let (out, err) = (child.stdout.take().unwrap(), child.stderr.take().unwrap());
        Self {
            child,
            out: Stream::of(out),
            err: Stream::of(err),
        }
    }

    /// Waits for a line of standard output that `wanted` picks.
    #[track_caller]
    pub(crate) fn out<T>(&mut self, wanted: impl Fn(&str) -> Option<T>) -> T {
        let found = self.out.wait_for(wanted);
        found.unwrap_or_else(|why| {
            panic!(
                "{why}; output:\n{}\nerrors:\n{}",
                self.out.received(),
                self.err.received()
            )
        })
    }

    /// Waits for a line of standard error with this in it.
    #[track_caller]
    pub(crate) fn err(&mut self, wanted: &str) {
        let found = self
            .err
            .wait_for(|line| line.contains(wanted).then_some(()));
        found.unwrap_or_else(|why| {
            panic!(
                "`{wanted}`: {why}; output:\n{}\nerrors:\n{}",
                self.out.received(),
                self.err.received()
            )
        });
    }

    /// Returns standard error, as far as it has been waited for.
    pub(crate) fn said(&self) -> &str {
        self.err.received()
    }

    /// Waits for the next line of standard output, which is JSON.
    #[track_caller]
    pub(crate) fn json(&mut self) -> Value {
        self.out(|line| {
            Some(serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}")))
        })
    }

    /// Presses Ctrl-C and waits for the end.
    pub(crate) fn interrupt(self) -> Ended {
        self.signal("INT");
        self.end()
    }

    /// Kills it as `kill -9` does, so that it cannot clean up.
    pub(crate) fn kill(mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    pub(crate) fn signal(&self, name: &str) {
        let sent = Command::new("kill")
            .args([&format!("-{name}"), &self.child.id().to_string()])
            .status()
            .unwrap();
        assert!(
            sent.success(),
            "the process has ended before it was told to"
        );
    }

    /// Waits until it ends by itself. Both outputs end with the process.
    #[track_caller]
    pub(crate) fn end(mut self) -> Ended {
        let out = self.out.wait_for(|_| None::<()>);
        let err = self.err.wait_for(|_| None::<()>);
        let out = out.err().filter(is_end).is_some();
        let err = err.err().filter(is_end).is_some();
        let ended = |code| Ended {
            code,
            out: self.out.received().to_owned(),
            err: self.err.received().to_owned(),
        };
        assert!(out && err, "it did not end: {:#?}", ended(None));
        let ended = ended(self.child.wait().unwrap().code());
        // Output to a pipe must have no bars, colours or cursor movements.
        assert!(
            !ended.out.contains(['\r', '\x1b']) && !ended.err.contains(['\r', '\x1b']),
            "{ended:#?}"
        );
        ended
    }
}

/// One of the outputs of a process.
struct Stream {
    lines: Receiver<String>,
    received: String,
}

impl Stream {
    fn of(from: impl Read + Send + 'static) -> Self {
        let (sender, lines) = channel();
        let read = BufReader::new(from)
            .split(b'\n')
            .map_while(Result::ok)
            .map(|line| String::from_utf8_lossy(&line).into_owned());
        // Stop reading once the receiver is dropped.
        std::thread::spawn(move || {
            read.map(|line| sender.send(line))
                .take_while(Result::is_ok)
                .count()
        });
        Self {
            lines,
            received: String::new(),
        }
    }

    /// Waits for a line that `wanted` picks.
    fn wait_for<T>(&mut self, wanted: impl Fn(&str) -> Option<T>) -> Result<T, RecvTimeoutError> {
        let until = Instant::now() + LIMIT;
        loop {
            let line = self
                .lines
                .recv_timeout(until.saturating_duration_since(Instant::now()))?;
            self.received.push_str(&line);
            self.received.push('\n');
            if let Some(found) = wanted(&line) {
                return Ok(found);
            }
        }
    }

    fn received(&self) -> &str {
        &self.received
    }
}

fn is_end(why: &RecvTimeoutError) -> bool {
    *why == RecvTimeoutError::Disconnected
}

impl Drop for Running {
    fn drop(&mut self) {
        // It may have ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Ended {
    /// Asserts that it succeeded.
    #[track_caller]
    pub(crate) fn fine(self) -> Self {
        assert_eq!(self.code, Some(0), "{self:#?}");
        self
    }

    /// Asserts that it failed with `code` and exactly one error, and that standard error contains
    /// all `words`.
    #[track_caller]
    pub(crate) fn fails(self, code: i32, words: &[&str]) -> Self {
        assert_eq!(self.code, Some(code), "{self:#?}");
        assert_eq!(
            self.err
                .lines()
                .filter(|line| line.starts_with("error: "))
                .count(),
            1,
            "one error: {self:#?}"
        );
        assert!(!self.err.contains("panicked"), "{self:#?}");
        for word in words {
            assert!(self.err.contains(word), "`{word}` is not in {self:#?}");
        }
        self
    }

    /// Parses its standard output as one JSON object.
    #[track_caller]
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.out).unwrap_or_else(|error| panic!("{error}: {self:#?}"))
    }
}

/// Polls until `condition` holds, for conditions that no process prints. A costly condition, such
/// as one that runs a command, is polled less often.
#[track_caller]
pub(crate) fn until(what: &str, condition: impl Fn() -> bool) {
    let end = Instant::now() + LIMIT;
    loop {
        let began = Instant::now();
        if condition() {
            return;
        }
        assert!(Instant::now() < end, "it did not come to it that {what}");
        let pause =
            (began.elapsed() * 4).clamp(Duration::from_millis(5), Duration::from_millis(200));
        std::thread::park_timeout(pause);
    }
}

/// Returns a string field of an object.
#[track_caller]
pub(crate) fn field<'a>(object: &'a Value, name: &str) -> &'a str {
    object[name]
        .as_str()
        .unwrap_or_else(|| panic!("no {name} in {object}"))
}

/// Returns the files below a directory, with their contents.
pub(crate) fn tree(directory: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut found = Vec::new();
    let mut open = vec![directory.to_owned()];
    while let Some(path) = open.pop() {
        if path.is_dir() {
            open.extend(
                std::fs::read_dir(&path)
                    .unwrap()
                    .map(|entry| entry.unwrap().path()),
            );
        } else {
            found.push((
                path.strip_prefix(directory).unwrap().to_owned(),
                std::fs::read(&path).unwrap(),
            ));
        }
    }
    found.sort();
    found
}

pub(crate) fn noise(bytes: usize, seed: &str) -> Vec<u8> {
    let mut state = seed.bytes().fold(bytes as u64, |state, byte| {
        state.wrapping_mul(31).wrapping_add(u64::from(byte))
    });
    let mut content = vec![0_u8; bytes.next_multiple_of(8)];
    for word in content.as_chunks_mut::<8>().0 {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        *word = state.to_le_bytes();
    }
    content.truncate(bytes);
    content
}

/// Runs a Python script of `tests/` or a shell script of `beds/` in a network namespace with no
/// way out. Its first argument is the program.
#[track_caller]
pub(crate) fn in_a_namespace(script: &str, arguments: &[&str]) {
    let mut alone = test_support::namespace();
    if script.ends_with(".py") {
        let path = format!("{}/tests/{script}", env!("CARGO_MANIFEST_DIR"));
        alone.arg("python3").arg(path);
    } else {
        alone.arg("bash").arg(test_support::bed_script(script));
    }
    alone.arg(env!("CARGO_BIN_EXE_peerglass")).args(arguments);
    alone.env("XDG_CONFIG_HOME", NO_SETTINGS);
    test_support::run(alone.env("PYTHONDONTWRITEBYTECODE", "1"));
}

/// Returns `text` in UTF-16 with a byte order mark and CRLF.
pub(crate) fn as_powershell_saves(text: &str) -> Vec<u8> {
    let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}
