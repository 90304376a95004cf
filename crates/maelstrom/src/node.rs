//! [`Node`]: a node's process, the lines that it reads and writes, and its log.

use std::collections::VecDeque;
use std::fmt;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use peerglass_core::Time;
use peerglass_core::plain::one_line;

use crate::Error;
use crate::message::truncated;
use crate::process::Process;
use crate::store::CappedFile;

/// The maximum length of a line of output, in bytes.
pub(crate) const MAX_LINE: usize = 8 << 20;

/// The maximum part of a log's end that a failure shows, in bytes and in lines.
const TAIL: usize = 4096;
const TAIL_LINES: usize = 20;

/// The maximum length of a line that a failure shows, in bytes.
const MAX_SHOWN_LEN: usize = 400;

/// The size of a pipe's buffer.
pub(crate) const CHUNK: usize = 1 << 16;

/// The error that Python logs when a pipe is used as a socket on Windows, and the remedy.
const NOT_A_SOCKET: &str = "[WinError 10038]";
const AVOID_SELECT: &str = "On Windows, `select` works only on sockets: read standard input in a \
                            loop or a thread, or use --virtual-time.";

/// A node's violation of the protocol, which ends the test.
#[derive(Clone, Debug)]
pub(crate) struct Misbehaviour {
    pub(crate) node: String,
    /// The rest of a sentence that begins with the node's name, such as "node n0".
    pub(crate) problem: String,
    /// The offending line, or else the last one that the node wrote.
    pub(crate) line: Option<String>,
    /// The last lines of its log.
    pub(crate) log: Vec<String>,
}

impl fmt::Display for Misbehaviour {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "Node {} {}.", self.node, one_line(&self.problem))?;
        match &self.line {
            Some(line) => writeln!(f, "Its last line of output:\n    {}", one_line(line))?,
            None => writeln!(f, "It wrote no output.")?,
        }
        if self.log.is_empty() {
            return writeln!(f, "Its log (standard error) is empty.");
        }
        writeln!(f, "The end of its log (standard error):")?;
        for line in &self.log {
            writeln!(f, "    {}", one_line(line))?;
        }
        if self.log.iter().any(|line| line.contains(NOT_A_SOCKET)) {
            writeln!(f, "{AVOID_SELECT}")?;
        }
        Ok(())
    }
}

#[derive(Debug, Default)]
pub(crate) struct Node {
    pub(crate) name: String,
    /// `None` while the node is killed.
    pub(crate) process: Option<Process>,
    /// Output that has been read; the lines before `consumed` have been handled.
    output: Vec<u8>,
    consumed: usize,
    /// The offset up to which `output` has been searched for a line break.
    searched: usize,
    /// The beginning of the last line that was handled, apart from the ends of turns.
    last_line: Option<Vec<u8>>,
    /// The last `TAIL` bytes of its standard error.
    tail: VecDeque<u8>,
    /// The copies of its standard error and standard input.
    pub(crate) files: Option<[CappedFile; 2]>,
    /// While input is waiting: the number of bytes that the node has read, and since when.
    behind: Option<(u64, Time)>,
    /// The time of the node's last reply.
    pub(crate) replied: Time,
    /// The longest time for which the node left input unread while it still wrote replies.
    pub(crate) longest_backlog: Duration,
}

impl Node {
    pub(crate) fn new(name: &str, process: Process) -> Self {
        Self {
            name: name.to_owned(),
            process: Some(process),
            ..Self::default()
        }
    }

    pub(crate) fn is_killed(&self) -> bool {
        self.process.is_none()
    }

    /// Kills the process, and discards its unhandled output.
    pub(crate) fn kill(&mut self) {
        self.drain_log();
        self.process = None;
        self.output = Vec::new();
        (self.consumed, self.searched, self.behind) = (0, 0, None);
    }

    pub(crate) fn send(&mut self, mut line: String) {
        line.push('\n');
        if let Some(process) = &mut self.process {
            process.send(line.as_bytes());
        }
        if let Some([_, input]) = &mut self.files {
            input.write(line.as_bytes());
        }
    }

    pub(crate) fn flush(&mut self) -> Result<(), Error> {
        let process = self.process.as_mut();
        process.map_or(Ok(()), Process::flush).map_err(Error::Pipe)
    }

    /// Returns the number of input bytes that are not yet written to the node's pipe.
    pub(crate) fn backlog(&self) -> usize {
        self.process.as_ref().map_or(0, Process::backlog)
    }

    /// Reads what is waiting on standard output, and returns whether that is still open.
    pub(crate) fn read_output(&mut self, buffer: &mut [u8]) -> Result<bool, Error> {
        let Some(process) = &mut self.process else {
            return Ok(true);
        };
        let count = process.read_stdout(buffer).map_err(Error::Pipe)?;
        self.output.drain(..self.consumed);
        self.searched -= self.consumed;
        self.consumed = 0;
        self.output.extend(&buffer[..count.unwrap_or_default()]);
        Ok(count != Some(0))
    }

    /// Copies the next complete line of output to `line`, and returns whether there was one.
    pub(crate) fn next_line(&mut self, line: &mut Vec<u8>) -> bool {
        let mut unsearched = self.output[self.searched..].iter();
        let Some(length) = unsearched.position(|byte| *byte == b'\n') else {
            self.searched = self.output.len();
            return false;
        };
        let end = self.searched + length;
        line.clear();
        line.extend(&self.output[self.consumed..end]);
        (self.consumed, self.searched) = (end + 1, end + 1);
        true
    }

    /// Makes `line` the one that a failure shows.
    pub(crate) fn set_last_line(&mut self, line: &[u8]) {
        // Lines end with CRLF on Windows.
        let line = line
            .strip_suffix(b"\r")
            .filter(|_| cfg!(windows))
            .unwrap_or(line);
        let last = self.last_line.get_or_insert_default();
        last.clear();
        last.extend(&line[..line.len().min(MAX_SHOWN_LEN + 1)]);
    }

    /// Returns the output after the last line that was handled.
    pub(crate) fn unhandled(&self) -> &[u8] {
        &self.output[self.consumed..]
    }

    /// Reads what is waiting on standard error, and returns it.
    pub(crate) fn read_log<'a>(&mut self, buffer: &'a mut [u8]) -> &'a [u8] {
        let count = self.process.as_mut().map_or(0, |it| it.read_stderr(buffer));
        let bytes = &buffer[..count];
        self.tail.extend(&bytes[count.saturating_sub(TAIL)..]);
        self.tail.drain(..self.tail.len().saturating_sub(TAIL));
        if let Some([log, _]) = &mut self.files {
            log.write(bytes);
        }
        bytes
    }

    fn drain_log(&mut self) {
        let mut buffer = vec![0; CHUNK];
        // The loop is bounded, because a node may write to its log without end.
        for _ in 0..16 {
            if self.read_log(&mut buffer).is_empty() {
                break;
            }
        }
    }

    /// Returns for how long the node has had input waiting without reading any or replying. A
    /// node that reads in large blocks can be busy with one of them for a long time.
    pub(crate) fn stalled_for(&mut self, now: Time) -> Duration {
        let position = self.process.as_ref().and_then(Process::position_if_behind);
        if position != self.behind.map(|(position, _)| position) {
            self.behind = position.map(|position| (position, now));
        }
        let Some((_, since)) = self.behind else {
            return Duration::ZERO;
        };
        let active = since.max(self.replied);
        self.longest_backlog = self.longest_backlog.max(active.since(since));
        now.since(active)
    }

    /// Subtracts `time`, for which the whole machine was stalled, from the node's current stall.
    pub(crate) fn discount_stall(&mut self, time: Duration) {
        if let Some((_, since)) = &mut self.behind {
            (*since, self.replied) = (*since + time, self.replied + time);
        }
    }

    pub(crate) fn set_paused(&mut self, is_paused: bool) {
        self.behind = None;
        if let Some(process) = &mut self.process {
            process.set_paused(is_paused);
        }
    }

    pub(crate) fn status(&mut self) -> Option<ExitStatus> {
        self.process.as_mut()?.status()
    }

    /// Reports that the node has exited or closed its standard output.
    pub(crate) fn ended(&mut self) -> Misbehaviour {
        // Pipes close shortly before the exit status is available.
        let start = Instant::now();
        while self.status().is_none() && start.elapsed() < Duration::from_secs(5) {
            self.drain_log();
            std::thread::sleep(Duration::from_millis(2));
        }
        let how = match self.status() {
            Some(status) => format!("exited ({status})"),
            None => "closed its standard output".to_owned(),
        };
        self.misbehaviour(format!("{how} before the end of the test"))
    }

    /// Describes a problem that is not about one line. An unfinished line may explain it.
    pub(crate) fn misbehaviour(&mut self, mut problem: String) -> Misbehaviour {
        let rest = self.unhandled();
        if !rest.is_empty() && !rest.contains(&b'\n') {
            self.last_line = Some(rest[..rest.len().min(MAX_SHOWN_LEN + 1)].to_vec());
            problem.push_str("; its last line has no line break");
        }
        self.line_misbehaviour(problem)
    }

    /// Describes a problem with the last line that was handled.
    pub(crate) fn line_misbehaviour(&mut self, problem: String) -> Misbehaviour {
        self.drain_log();
        let shown = |line: &str| truncated(line, MAX_SHOWN_LEN).replace('\t', "    ");
        let log = String::from_utf8_lossy(self.tail.make_contiguous());
        let skipped = log.lines().count().saturating_sub(TAIL_LINES);
        let line = self.last_line.as_deref().map(String::from_utf8_lossy);
        Misbehaviour {
            node: self.name.clone(),
            problem,
            line: line.as_deref().map(shown),
            log: log.lines().skip(skipped).map(shown).collect(),
        }
    }
}
