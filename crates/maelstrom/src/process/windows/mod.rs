//! [`Process`] on Windows.
//!
//! Each node runs in a [`Job`] of its own. Anonymous pipes cannot be polled, so a thread serves each
//! of them.

mod job;
mod pipes;

use std::io::{self, PipeReader, PipeWriter};
use std::os::windows::io::FromRawHandle;
use std::process::{Child, Command, ExitStatus};
use std::ptr::{null, null_mut};
use std::time::Duration;

use windows_sys::Win32::Media::{timeBeginPeriod, timeEndPeriod};
use windows_sys::Win32::System::Pipes::CreatePipe;

use self::job::{Job, checked};
use self::pipes::{Input, Output};
use super::Ready;

/// The maximum time to wait for the last lines of a log to pass through its reader thread.
const LOG_DELAY: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub(crate) struct Process {
    child: Child,
    job: Job,
    stdin: Input,
    stdout: Output,
    /// `None` once the node has closed it.
    stderr: Option<Output>,
}

impl Process {
    /// Starts a process, for which only this thread can [`wait`].
    pub(crate) fn spawn(mut command: Command) -> io::Result<Self> {
        let (input, stdin) = unbuffered_pipe()?;
        let (stdout, output) = io::pipe()?;
        let (stderr, log) = io::pipe()?;
        let job = Job::new()?;
        let process = Self {
            stdin: Input::new(stdin)?,
            stdout: Output::new(stdout)?,
            stderr: Some(Output::new(stderr)?),
            child: job.spawn(command.stdin(input).stdout(output).stderr(log))?,
            job,
        };
        // Timeouts would be rounded up to 16 ms, which spoils latencies.
        // SAFETY: it has no preconditions.
        unsafe { timeBeginPeriod(1) };
        Ok(process)
    }

    /// Queues input for [`Process::flush`].
    pub(crate) fn send(&mut self, bytes: &[u8]) {
        self.stdin.queue(bytes);
    }

    /// Starts to write the queued input.
    pub(crate) fn flush(&mut self) -> io::Result<()> {
        self.stdin.flush();
        Ok(())
    }

    pub(crate) fn backlog(&self) -> usize {
        self.stdin.backlog()
    }

    /// Returns how many bytes the node has read, if more are waiting for it.
    pub(crate) fn position_if_behind(&self) -> Option<u64> {
        self.stdin.position_if_behind()
    }

    /// Reads from standard output: `None` if nothing is there yet, and 0 at its end.
    pub(crate) fn read_stdout(&mut self, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        Ok(self.stdout.read(buffer, Duration::ZERO))
    }

    /// Reads from standard error: 0 if nothing is there.
    pub(crate) fn read_stderr(&mut self, buffer: &mut [u8]) -> usize {
        let count = self
            .stderr
            .as_mut()
            .and_then(|it| it.read(buffer, LOG_DELAY));
        if count == Some(0) {
            self.stderr = None;
        }
        count.unwrap_or_default()
    }

    pub(crate) fn status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok().flatten()
    }

    pub(crate) fn set_paused(&mut self, is_paused: bool) {
        self.job.set_suspended(is_paused);
    }

    fn ready(&self) -> Ready {
        Ready {
            stdout: self.stdout.is_ready(),
            stderr: self.stderr.as_ref().is_some_and(Output::is_ready),
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // SAFETY: it has no preconditions.
        unsafe { timeEndPeriod(1) };
    }
}

/// Waits until a process has output, at most for `timeout`.
pub(crate) fn wait(processes: &[&Process], timeout: Duration) -> io::Result<Vec<Ready>> {
    let ready = || processes.iter().map(|process| process.ready());
    if !ready().any(|it| it.stdout || it.stderr) {
        std::thread::park_timeout(timeout);
    }
    Ok(ready().collect())
}

/// Returns a pipe whose writes block until the data has been read, which shows a node's progress.
/// Querying the pipe's read end instead would block while the node waits for input.
fn unbuffered_pipe() -> io::Result<(PipeReader, PipeWriter)> {
    let (mut reader, mut writer) = (null_mut(), null_mut());
    // SAFETY: nothing else owns the new handles.
    unsafe {
        // A size of 0 would select the default.
        checked(CreatePipe(&mut reader, &mut writer, null(), 1))?;
        Ok((
            PipeReader::from_raw_handle(reader),
            PipeWriter::from_raw_handle(writer),
        ))
    }
}
