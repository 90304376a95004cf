//! [`Process`] on Unix.
//!
//! Each node runs in a process group of its own, which is killed as a whole. The group's leader is
//! a watchdog: a shell that waits for EOF on a pipe from this process and then kills the group. So
//! nodes end even if this process is killed without a chance to clean up.

use std::collections::VecDeque;
use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, ioctl_fionbio, ioctl_fionread};
use rustix::process::{Pid, Signal, WaitOptions, kill_process, kill_process_group, waitpgid};

use super::Ready;

/// The watchdog survives the signals that a node may send to its own group.
const WATCHDOG: &str = "trap '' HUP INT TERM; read -r line; kill -s KILL 0";

#[derive(Debug)]
pub(crate) struct Process {
    child: Child,
    group: Group,
    stdin: PipeWriter,
    /// The node's end of `stdin`. It shows how much is unread, and prevents `SIGPIPE`.
    unread: PipeReader,
    stdout: PipeReader,
    /// `None` once the node has closed it.
    stderr: Option<PipeReader>,
    /// Input that is not written yet, because the pipe's buffer is full.
    backlog: VecDeque<u8>,
    /// The number of bytes written to `stdin` so far.
    written: u64,
}

impl Process {
    pub(crate) fn spawn(mut command: Command) -> io::Result<Self> {
        let group = Group::new()?;
        let (unread, stdin) = io::pipe()?;
        let (stdout, output) = io::pipe()?;
        let (stderr, log) = io::pipe()?;
        ioctl_fionbio(&stdin, true)?;
        ioctl_fionbio(&stdout, true)?;
        ioctl_fionbio(&stderr, true)?;
        command
            .stdin(unread.try_clone()?)
            .stdout(output)
            .stderr(log);
        let child = command.process_group(group.id().as_raw_pid()).spawn()?;
        Ok(Self {
            child,
            group,
            stdin,
            unread,
            stdout,
            stderr: Some(stderr),
            backlog: VecDeque::new(),
            written: 0,
        })
    }

    /// Queues input for [`Process::flush`].
    pub(crate) fn send(&mut self, bytes: &[u8]) {
        self.backlog.extend(bytes);
    }

    /// Writes as much of the queued input as the pipe takes.
    pub(crate) fn flush(&mut self) -> io::Result<()> {
        while !self.backlog.is_empty() {
            let Some(count) = unless_blocked(self.stdin.write(self.backlog.as_slices().0))? else {
                return Ok(());
            };
            self.backlog.drain(..count);
            self.written += count as u64;
        }
        self.backlog.shrink_to(1 << 16);
        Ok(())
    }

    pub(crate) fn backlog(&self) -> usize {
        self.backlog.len()
    }

    /// Returns how many bytes the node has read, if more are waiting for it.
    pub(crate) fn position_if_behind(&self) -> Option<u64> {
        let unread = ioctl_fionread(&self.unread).ok()?;
        (unread > 0).then(|| self.written.saturating_sub(unread))
    }

    /// Reads from standard output: `None` if nothing is there yet, and 0 at its end.
    pub(crate) fn read_stdout(&mut self, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        unless_blocked(self.stdout.read(buffer))
    }

    /// Reads from standard error: 0 if nothing is there.
    pub(crate) fn read_stderr(&mut self, buffer: &mut [u8]) -> usize {
        let read = self.stderr.as_mut().map(|pipe| pipe.read(buffer));
        match read.map(unless_blocked) {
            Some(Ok(None)) => 0,
            Some(Ok(Some(count @ 1..))) => count,
            _ => {
                self.stderr = None;
                0
            }
        }
    }

    pub(crate) fn status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok().flatten()
    }

    pub(crate) fn set_paused(&self, is_paused: bool) {
        let signal = if is_paused {
            Signal::STOP
        } else {
            Signal::CONT
        };
        let _ = kill_process_group(self.group.id(), signal);
        let _ = kill_process(self.group.id(), Signal::CONT);
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The node may have left its group.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A process group, which is killed when this is dropped.
#[derive(Debug)]
struct Group {
    watchdog: Child,
}

impl Group {
    fn new() -> io::Result<Self> {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", WATCHDOG]).env_clear().process_group(0);
        shell.stdout(Stdio::null()).stderr(Stdio::null());
        let watchdog = shell.stdin(Stdio::piped()).spawn()?;
        Ok(Self { watchdog })
    }

    fn id(&self) -> Pid {
        Pid::from_child(&self.watchdog)
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        let _ = kill_process_group(self.id(), Signal::KILL);
        // This reaps the watchdog, and any members that a `Reaper` has adopted.
        while let Ok(_) | Err(Errno::INTR) = waitpgid(self.id(), WaitOptions::empty()) {}
    }
}

/// Waits until a process has output or can accept queued input, at most for `timeout`.
pub(crate) fn wait(processes: &[&Process], timeout: Duration) -> io::Result<Vec<Ready>> {
    let mut pipes = Vec::with_capacity(3 * processes.len());
    let mut starts = Vec::with_capacity(processes.len());
    for process in processes {
        starts.push(pipes.len());
        pipes.push(PollFd::new(&process.stdout, PollFlags::IN));
        pipes.extend(
            process
                .stderr
                .iter()
                .map(|it| PollFd::new(it, PollFlags::IN)),
        );
        if !process.backlog.is_empty() {
            pipes.push(PollFd::new(&process.stdin, PollFlags::OUT));
        }
    }
    let timeout = Timespec::try_from(timeout).map_err(io::Error::other)?;
    match poll(&mut pipes, Some(&timeout)) {
        Ok(_) | Err(Errno::INTR) => {}
        Err(error) => return Err(error.into()),
    }
    let is_ready = |at: usize| !pipes[at].revents().is_empty();
    let ready = processes.iter().zip(starts).map(|(process, at)| Ready {
        stdout: is_ready(at),
        stderr: process.stderr.is_some() && is_ready(at + 1),
    });
    Ok(ready.collect())
}

fn unless_blocked(result: io::Result<usize>) -> io::Result<Option<usize>> {
    use io::ErrorKind::{Interrupted, WouldBlock};
    match result {
        Err(error) if matches!(error.kind(), WouldBlock | Interrupted) => Ok(None),
        other => other.map(Some),
    }
}
