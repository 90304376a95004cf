//! Blocking pipes behind threads. A thread ends when both its owner and the node are gone.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::os::windows::io::AsRawHandle;
use std::ptr::null_mut;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel, sync_channel};
use std::thread;
use std::time::Duration;

use windows_sys::Win32::System::Pipes::PeekNamedPipe;

/// The maximum size of one write, in bytes. A node's reading progress is measured with this
/// granularity.
const WRITE: usize = 8 << 10;
const READ: usize = 64 << 10;

/// A node's standard input.
#[derive(Debug)]
pub(super) struct Input {
    queued: Vec<u8>,
    batches: Sender<Vec<u8>>,
    /// The bytes that the thread was given, and those that it has written.
    flushed: u64,
    written: Arc<AtomicU64>,
}

impl Input {
    pub(super) fn new(mut pipe: PipeWriter) -> io::Result<Self> {
        let (batches, waiting) = channel::<Vec<u8>>();
        let written = Arc::new(AtomicU64::new(0));
        let progress = Arc::clone(&written);
        // After an error the input stays unwritten, like that of any node that has stopped reading.
        thread::Builder::new().spawn(move || -> io::Result<()> {
            while let Ok(mut bytes) = waiting.recv() {
                bytes.extend(waiting.try_iter().flatten());
                for piece in bytes.chunks(WRITE) {
                    pipe.write_all(piece)?;
                    progress.fetch_add(piece.len() as u64, Ordering::Relaxed);
                }
            }
            Ok(())
        })?;
        Ok(Self {
            queued: Vec::new(),
            batches,
            flushed: 0,
            written,
        })
    }

    pub(super) fn queue(&mut self, bytes: &[u8]) {
        self.queued.extend(bytes);
    }

    pub(super) fn flush(&mut self) {
        if !self.queued.is_empty() {
            self.flushed += self.queued.len() as u64;
            let _ = self.batches.send(std::mem::take(&mut self.queued));
        }
    }

    pub(super) fn backlog(&self) -> usize {
        self.queued.len() + (self.flushed - self.written.load(Ordering::Relaxed)) as usize
    }

    /// Returns the number of bytes written so far, if some flushed input is still unwritten.
    pub(super) fn position_if_behind(&self) -> Option<u64> {
        let written = self.written.load(Ordering::Relaxed);
        (written < self.flushed).then_some(written)
    }
}

/// A node's standard output or error. It unparks the thread that created it when it becomes ready.
#[derive(Debug)]
pub(super) struct Output {
    chunks: Receiver<Vec<u8>>,
    unread: RefCell<VecDeque<u8>>,
}

impl Output {
    pub(super) fn new(mut pipe: PipeReader) -> io::Result<Self> {
        // The bounded channel applies backpressure to a node that floods its output.
        let (sender, chunks) = sync_channel(1);
        let owner = thread::current();
        thread::Builder::new().spawn(move || {
            let mut buffer = vec![0; READ];
            while let Some(count) = read_some(&mut pipe, &mut buffer)
                && sender.send(buffer[..count].to_vec()).is_ok()
            {
                owner.unpark();
            }
            drop(sender);
            owner.unpark();
        })?;
        Ok(Self {
            chunks,
            unread: RefCell::default(),
        })
    }

    pub(super) fn is_ready(&self) -> bool {
        self.fill(Duration::ZERO)
    }

    /// Returns `None` if nothing arrives within `timeout`, and 0 at the end.
    pub(super) fn read(&mut self, buffer: &mut [u8], timeout: Duration) -> Option<usize> {
        let is_ready = self.fill(timeout);
        is_ready.then(|| self.unread.get_mut().read(buffer).unwrap_or_default())
    }

    /// Returns whether there are unread bytes, or the pipe has ended.
    fn fill(&self, timeout: Duration) -> bool {
        let mut unread = self.unread.borrow_mut();
        if unread.is_empty() {
            match self.chunks.recv_timeout(timeout) {
                Ok(chunk) => *unread = chunk.into(),
                Err(error) => return error == RecvTimeoutError::Disconnected,
            }
        }
        true
    }
}

/// Returns `None` at the end of the pipe.
fn read_some(pipe: &mut PipeReader, buffer: &mut [u8]) -> Option<usize> {
    loop {
        match pipe.read(buffer).ok()? {
            // An empty write reads as 0 bytes too.
            0 if is_open(pipe) => {}
            0 => return None,
            count => return Some(count),
        }
    }
}

fn is_open(pipe: &PipeReader) -> bool {
    let (pipe, none) = (pipe.as_raw_handle(), null_mut());
    // SAFETY: the handle is open, and every output is optional.
    unsafe { PeekNamedPipe(pipe, null_mut(), 0, none, none, none) != 0 }
}
