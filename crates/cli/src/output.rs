//! Results on standard output: text for people, or one JSON object a line for scripts.
//!
//! Names, reasons and errors may come from untrusted peers. All text for people goes through
//! [`plain`](peerglass_core::plain) here, which escapes terminal control characters (`is_obeyed`).
//! A caller that puts a name into a multi-line text formats it with [`name`] or [`one_line`], so
//! that it cannot begin a line.
//!
//! Commands that a message names get the flags that they need ([`crate::hint`]).
//!
//! Every command fails if its results cannot be written, except on a closed pipe (`| head`), where
//! it ends quietly (`Code::Unheard`).

pub(crate) mod pace;

use std::fmt::Display;
use std::io::{self, IsTerminal, StdoutLock, Write};
use std::path::Path;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::time::Duration;

use indicatif::{MultiProgress, ProgressBar, ProgressDrawTarget};
use peerglass_core::internal::redact;
use peerglass_core::plain::{is_obeyed, lines, one_line};
use peerglass_files::internal::{ErrorExt, FilesExt, Reporter};
pub(crate) use peerglass_files::internal::{count, name};
use peerglass_files::{Files, Message, Stage};
use serde::Serialize;
use terminal_size::{Width, terminal_size_of};

use crate::failure::{Code, Failure};
use crate::hint::complete;

/// The maximum number of entries that a list of problems names for people.
pub(crate) const MAX_NAMED: usize = 20;
/// The interval at which a bar of bytes is drawn.
const REDRAW: Duration = Duration::from_millis(100);

/// All progress bars. A process has one standard error, and any thread may print a line to it.
static BARS: LazyLock<MultiProgress> = LazyLock::new(MultiProgress::new);
/// The rows of the terminal that the lines above the bars have taken.
static ROWS: AtomicUsize = AtomicUsize::new(0);

/// The output mode: text or JSON.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Output {
    pub(crate) json: bool,
}

impl Output {
    /// Prints a result. A closed pipe is ignored, because the command may have more to do.
    ///
    /// # Errors
    ///
    /// When it cannot be written, as on a full disk.
    pub(crate) fn result(self, value: &impl Serialize, text: impl Display) -> Result<(), Failure> {
        match self.item(value, text) {
            Err(error) if error.code() == Code::Unheard => Ok(()),
            other => other,
        }
    }

    /// Prints one result of many.
    ///
    /// # Errors
    ///
    /// When it cannot be written. A closed pipe gives an error that ends the command silently.
    pub(crate) fn item(self, value: &impl Serialize, text: impl Display) -> Result<(), Failure> {
        let text = match self.json {
            true => escaped(serde_json::to_string(value).map_err(|why| failure(why.into()))?),
            false => lines(complete(text)).to_string(),
        };
        check_write(print_above_bars(io::stdout(), &text))
    }

    /// Prints one result of many as a single line of text, even with `--json`.
    ///
    /// # Errors
    ///
    /// As [`Output::item`].
    pub(crate) fn line(self, line: impl Display) -> Result<(), Failure> {
        check_write(writeln!(io::stdout().lock(), "{}", one_line(line)))
    }

    /// Prints one result of many that has several lines of its own.
    ///
    /// # Errors
    ///
    /// As [`Output::item`].
    pub(crate) fn text(self, text: impl Display) -> Result<(), Failure> {
        check_write(writeln!(io::stdout().lock(), "{}", lines(text)))
    }

    /// Prints a message for the user to standard error, except with `--json`.
    pub(crate) fn say(self, text: impl Display) {
        if !self.json {
            let _ = print_above_bars(io::stderr(), &lines(complete(text)).to_string());
        }
    }

    /// Prints a warning to standard error, even with `--json`.
    pub(crate) fn warn(self, text: impl Display) {
        warn(text);
    }

    /// Prints a message of the library.
    pub(crate) fn message(self, message: Message) {
        match message {
            Message::Info(text) => self.say(text),
            Message::Warning(text) => self.warn(text),
            _ => {}
        }
    }

    /// Returns a handle to the `named` data directory, or the platform's. Its operations print
    /// their messages and draw their progress here.
    pub(crate) fn files(self, named: Option<&Path>) -> Result<Files, Failure> {
        let reporter = Reporter::default().with_messages(move |message| self.message(message));
        let reporter = reporter.with_meters(move |stage, total| {
            let label = match stage {
                Stage::RemoteReading => "read there",
                Stage::Comparing => "comparing",
                Stage::Fetching => "fetching",
                Stage::Protecting => "making parity",
                _ => "reading",
            };
            let bar = self.bar(label, Units::Bytes, total);
            let shown = AtomicU32::new(1);
            Box::new(move |progress| {
                let sources = progress.sources;
                if shown.fetch_max(sources, Ordering::Relaxed) < sources {
                    bar.0.set_message(format!("{sources} peers"));
                }
                bar.set(progress.done, progress.total);
            })
        });
        Files::for_command(named, reporter)
    }

    /// Returns the set to which bars are added, or `None` if no bars are drawn.
    pub(crate) fn bars(self) -> Option<&'static MultiProgress> {
        (!self.json && !BARS.is_hidden()).then(|| &*BARS)
    }

    /// Returns a progress bar for `length` units. It draws on standard error, only when that is a
    /// terminal, and vanishes when dropped.
    pub(crate) fn bar(self, label: impl Display, units: Units, length: u64) -> Bar {
        let mut bar = ProgressBar::with_draw_target(Some(length), ProgressDrawTarget::hidden());
        if let Some(bars) = self.bars() {
            bar = bars.add(bar);
        }
        let template = match units {
            Units::Bytes => "{msg} [{bar:30}] {bytes}/{total_bytes} {pace}",
            Units::Percent => "{msg} [{bar:30}] {percent} %",
            Units::Runs => "{msg} [{bar:30}] {pos}/{len} runs {eta}",
            Units::States => "{msg} {human_pos} states",
        };
        bar.set_style(pace::style(template));
        if matches!(units, Units::Bytes) && !bar.is_hidden() {
            // Redraw on a timer, because a stalled transfer sends no progress updates.
            bar.enable_steady_tick(REDRAW);
        }
        bar.set_message(one_line(label).to_string());
        Bar(bar)
    }
}

/// The unit of a progress bar.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Units {
    Bytes,
    Percent,
    Runs,
    States,
}

/// A progress bar that vanishes when dropped.
pub(crate) struct Bar(ProgressBar);

impl Bar {
    pub(crate) fn set(&self, done: u64, length: u64) {
        self.0.set_length(length);
        self.0.set_position(done);
    }
}

impl Drop for Bar {
    fn drop(&mut self) {
        self.0.finish_and_clear();
    }
}

/// Prints a warning to standard error, even with `--json`.
pub(crate) fn warn(text: impl Display) {
    report("warning", text);
}

/// Prints the error that ended the command.
pub(crate) fn error(failure: &Failure) {
    report("error", failure);
}

/// Returns the command line as messages quote it.
pub(crate) fn arguments() -> Vec<String> {
    let all = crate::invocation::arguments().into_iter();
    all.map(|it| it.to_string_lossy().into_owned()).collect()
}

fn report(level: &str, text: impl Display) {
    let text = redact::quoting(lines(complete(text)), &arguments().join(" "));
    // A failure to write to standard error cannot be reported.
    let _ = print_above_bars(io::stderr(), &format!("{level}: {text}"));
}

/// Prints a line. In a terminal, the bars are erased first and drawn again below it.
fn print_above_bars(mut out: impl Write + IsTerminal, line: &str) -> io::Result<()> {
    // A full pipe must not block the bars, and `suspend` panics if their terminal has hung up.
    let shares_terminal = out.is_terminal() && io::stderr().is_terminal();
    if shares_terminal {
        ROWS.fetch_add(rows_of(line), Ordering::Relaxed);
    }
    let mut print = || writeln!(out, "{line}").and_then(|()| out.flush());
    match shares_terminal {
        true => BARS.suspend(print),
        false => print(),
    }
}

/// Returns the number of rows that this process has printed to its terminal.
pub(crate) fn rows_printed() -> usize {
    ROWS.load(Ordering::Relaxed)
}

/// Returns the rows that `text` takes in the terminal, at most: a character that is not ASCII may
/// have two columns.
pub(crate) fn rows_of(text: &str) -> usize {
    let width = terminal_size_of(io::stderr()).map_or(80, |(Width(it), _)| it.into());
    let columns = |line: &str| line.chars().map(|c| 2 - usize::from(c.is_ascii())).sum();
    let rows = |line| usize::div_ceil(columns(line), width).max(1);
    text.split('\n').map(rows).sum()
}

/// Converts the result of a write to standard output.
pub(crate) fn check_write(written: io::Result<()>) -> Result<(), Failure> {
    written.map_err(failure)
}

/// Converts an error in writing to standard output. A closed pipe ends the command silently.
pub(crate) fn failure(error: io::Error) -> Failure {
    let code = if error.kind() == io::ErrorKind::BrokenPipe {
        Code::Unheard
    } else {
        Code::Failed
    };
    Failure::new(code, "write the results to standard output", error)
}

/// Replaces terminal control characters in JSON with equivalent `\u` escapes. They occur only
/// inside strings.
///
/// On Windows all non-ASCII characters are escaped too, because PowerShell decodes a pipe with the
/// console's code page.
fn escaped(json: String) -> String {
    let is_escaped =
        |c: char| is_obeyed(c) && !c.is_ascii_whitespace() || cfg!(windows) && !c.is_ascii();
    if !json.contains(is_escaped) {
        return json;
    }
    json.chars().fold(String::new(), |mut out, c| {
        if is_escaped(c) {
            for unit in c.encode_utf16(&mut [0; 2]) {
                out.push_str(&format!("\\u{unit:04x}"));
            }
        } else {
            out.push(c);
        }
        out
    })
}

/// Standard output for machine-readable data. Control characters are escaped only for a terminal; a
/// file or a pipe gets every byte unchanged.
pub(crate) struct Raw {
    out: StdoutLock<'static>,
    is_terminal: bool,
    /// The bytes of an incomplete UTF-8 character.
    rest: Vec<u8>,
}

impl Raw {
    pub(crate) fn new() -> Self {
        let out = io::stdout().lock();
        Self {
            is_terminal: out.is_terminal(),
            out,
            rest: Vec::new(),
        }
    }
}

impl Write for Raw {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !self.is_terminal {
            return self.out.write(bytes);
        }
        self.rest.extend_from_slice(bytes);
        let text = take_text(&mut self.rest);
        write!(self.out, "{}", lines(text))?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// Removes and returns the text in `bytes`, leaving an incomplete character at the end.
fn take_text(bytes: &mut Vec<u8>) -> String {
    let cut = match bytes.utf8_chunks().last() {
        Some(last) if last.invalid().len() < 4 && ends_mid_character(last.invalid()) => {
            last.invalid().len()
        }
        _ => 0,
    };
    let rest = bytes.split_off(bytes.len() - cut);
    let text = String::from_utf8_lossy(bytes).into_owned();
    *bytes = rest;
    text
}

/// Returns whether `bytes` ends in an incomplete UTF-8 character.
fn ends_mid_character(bytes: &[u8]) -> bool {
    std::str::from_utf8(bytes).is_err_and(|error| error.error_len().is_none())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escaped_json_is_equivalent_and_has_no_control_characters() {
        let text = "\u{9b}31m \u{202e}x\x7f ü \n";
        let json = escaped(serde_json::to_string(text).unwrap());
        assert!(!json.contains(is_obeyed), "{json}");
        assert_eq!(serde_json::from_str::<String>(&json).unwrap(), text);
    }

    #[test]
    fn characters_are_reassembled_across_chunk_boundaries() {
        let text = "aü€👩z";
        for cut in 0..text.len() {
            let mut rest = Vec::new();
            let mut all = String::new();
            for piece in [&text.as_bytes()[..cut], &text.as_bytes()[cut..]] {
                rest.extend_from_slice(piece);
                all.push_str(&take_text(&mut rest));
            }
            assert_eq!((all.as_str(), rest.len()), (text, 0), "cut at {cut}");
        }
        assert_eq!(
            take_text(&mut vec![b'a', 0xff, b'b', 0xff]),
            "a\u{fffd}b\u{fffd}"
        );
    }
}
