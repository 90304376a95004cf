//! [`Writer`]: writes chunks to the files, on its own thread where the system has threads.

use std::sync::mpsc::{self, Sender, SyncSender};
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};
use std::{fmt, io};

use crate::chunk::Chunk;
use crate::files::Files;
use crate::platform::HAS_THREADS;
use crate::renumbering::Renumbering;

/// Maximum number of chunks queued for the thread; a faster driver blocks. They take about ten
/// megabytes, enough to cover the thread's scheduling delays.
const MAX_QUEUED: usize = 32;

#[allow(
    clippy::large_enum_variant,
    reason = "most values are the large variant, and short-lived"
)]
pub(crate) enum Message {
    /// Writes a chunk. For a node, `Renumbering` has the next record, peer and operation numbers.
    Write(Chunk, Option<Renumbering>),
    /// Makes all that was written readable.
    Flush,
}

pub(crate) enum Writer {
    Thread(SyncSender<Message>, JoinHandle<()>),
    Inline(Box<Sink>),
}

impl Writer {
    pub(crate) fn start(mut sink: Sink) -> io::Result<Self> {
        if !HAS_THREADS {
            return Ok(Self::Inline(Box::new(sink)));
        }
        let (sender, messages) = mpsc::sync_channel(MAX_QUEUED);
        let write = move || messages.iter().for_each(|message| sink.handle(message));
        let thread = thread::Builder::new().name("records".to_owned());
        Ok(Self::Thread(sender, thread.spawn(write)?))
    }

    pub(crate) fn send(&mut self, message: Message) {
        match self {
            // The thread ends early only by a panic, which `finish` reports.
            Self::Thread(sender, _) => drop(sender.send(message)),
            Self::Inline(sink) => sink.handle(message),
        }
    }

    /// Waits until everything is written.
    pub(crate) fn finish(mut self) -> io::Result<()> {
        self.send(Message::Flush);
        let Self::Thread(sender, thread) = self else {
            return Ok(());
        };
        drop(sender);
        let ended = thread.join();
        ended.map_err(|_| io::Error::other("the thread that writes records panicked"))
    }
}

impl fmt::Debug for Writer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Writer").finish_non_exhaustive()
    }
}

/// The files, and the channels back to the recording.
pub(crate) struct Sink {
    /// `None` after an error.
    pub(crate) files: Option<Files>,
    /// Takes the written chunks, for reuse.
    pub(crate) recycle: Sender<Chunk>,
    pub(crate) error_slot: Arc<OnceLock<io::Error>>,
}

impl Sink {
    fn handle(&mut self, message: Message) {
        let Some(files) = &mut self.files else {
            return;
        };
        let done = match message {
            Message::Write(mut chunk, renumbering) => {
                files.write(&mut chunk, renumbering).map(|()| {
                    chunk.clear();
                    let _ = self.recycle.send(chunk);
                })
            }
            Message::Flush => files.close(),
        };
        if let Err(error) = done {
            let text = format!("{}: {error}", files.dir().display());
            let _ = self.error_slot.set(io::Error::new(error.kind(), text));
            self.files = None;
        }
    }
}
