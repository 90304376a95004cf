//! [`Recording`]: the recorder that writes a run.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver};
use std::sync::{Arc, OnceLock};

use peerglass_trace::{Capture, Record, Recorder, RunHeader};

use crate::chunk::Chunk;
use crate::error::OpenError;
use crate::files::{Existing, Files, remove_empty};
use crate::manifest::{Manifest, State};
use crate::renumbering::{EarlierRun, Renumbering};
use crate::replace::{check_replaceable, remove_records};
use crate::shapes::Shapes;
use crate::writer::{Message, Sink, Writer};

/// A recorder that writes the records of a run into its directory.
#[derive(Debug)]
pub struct Recording {
    dir: PathBuf,
    manifest: Manifest,
    capture: Capture,
    chunk: Chunk,
    shapes: Shapes,
    /// The number of records so far, including earlier starts of a node.
    records: u64,
    dir_state: DirState,
    /// The renumbering of records, if a later start may continue the run.
    renumbering: Option<Renumbering>,
    /// The filter that selects the records, if not all are recorded.
    partial: Option<String>,
    /// `None` once the recording has ended.
    writer: Option<Writer>,
    /// Chunks that the writer returns for reuse.
    written: Receiver<Chunk>,
    /// Returned chunks that are ready for reuse.
    spare: Vec<Chunk>,
    /// The first error, on either thread.
    error: Arc<OnceLock<io::Error>>,
}

/// The state of the directory, tracked so that a run without records leaves it unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DirState {
    /// An earlier run, which is removed when the first records arrive.
    HasEarlierRun,
    /// The directory has no records, and this run created its files. `folder` is whether it also
    /// created the directory.
    Created { folder: bool },
    /// There are records.
    HasRecords,
}

impl Recording {
    /// Begins a run in `dir`, creating it if needed. An earlier run of the same kind is replaced
    /// once this one has records.
    ///
    /// # Errors
    ///
    /// Fails if `dir` cannot be written, or holds record files that are not of a run, or a run of
    /// the other kind: a node's records cannot be reproduced.
    pub fn create(dir: &Path, header: RunHeader, capture: Capture) -> Result<Self, OpenError> {
        let dir_state = match Existing::in_dir(dir, header.source)? {
            Existing::Run(_) => check_replaceable(dir).map(|()| DirState::HasEarlierRun)?,
            Existing::Nothing => DirState::Created {
                folder: !dir.exists(),
            },
        };
        let manifest = Manifest::begin(header, capture);
        let files = Files::create(dir, &manifest, 0, 0)?;
        if dir_state != DirState::HasEarlierRun {
            manifest
                .write(dir, None, None)
                .map_err(OpenError::io(dir))?;
        }
        let mut recording = Self::start(files, manifest, capture)?;
        recording.dir_state = dir_state;
        Ok(recording)
    }

    /// Begins a node's run in `dir`, or continues the existing one.
    pub(crate) fn resume(
        dir: &Path,
        header: RunHeader,
        capture: Capture,
    ) -> Result<Self, OpenError> {
        let to_error = OpenError::io(dir);
        let earlier = EarlierRun::find(dir, header.source)?;
        let manifest = Manifest::begin(header, capture);
        let files = Files::create(dir, &manifest, earlier.files, earlier.records)?;
        let renumbering = Renumbering::after(earlier.next_ids);
        manifest
            .write(dir, Some(renumbering.first_unused(earlier.records)), None)
            .map_err(to_error)?;
        let mut recording = Self::start(files, manifest, capture)?;
        recording.renumbering = Some(renumbering);
        recording.records = earlier.records;
        if let Some(end) = earlier.missing_down {
            recording.chunk.push(&end, &mut recording.shapes);
            recording.records += 1;
        }
        Ok(recording)
    }

    /// Begins to write into `files`, which are those of `manifest`.
    fn start(files: Files, manifest: Manifest, capture: Capture) -> Result<Self, OpenError> {
        let dir = files.dir().to_owned();
        let (recycle, written) = mpsc::channel();
        let error = Arc::new(OnceLock::new());
        let sink = Sink {
            files: Some(files),
            recycle,
            error_slot: Arc::clone(&error),
        };
        let writer = Writer::start(sink).map_err(OpenError::io(&dir))?;
        Ok(Self {
            dir,
            manifest,
            capture,
            chunk: Chunk::preallocated(),
            shapes: Shapes::new(),
            records: 0,
            dir_state: DirState::HasRecords,
            renumbering: None,
            partial: None,
            writer: Some(writer),
            written,
            spare: Vec::new(),
            error,
        })
    }

    /// Names the filter that selects the records. It is written together with the state `finished`,
    /// so that a finished partial recording is never mistaken for a full one.
    pub(crate) fn mark_partial(&mut self, selection: String) {
        self.partial = Some(selection);
    }

    /// Makes the records so far readable soon, even if this process is then killed. Each call
    /// starts a new file, so it is meant for slow recorders such as nodes.
    pub fn flush(&mut self) {
        self.send_chunk();
        self.send(Message::Flush);
    }

    /// Returns the shared slot for the first error on either thread.
    pub(crate) fn error_slot(&self) -> Arc<OnceLock<io::Error>> {
        Arc::clone(&self.error)
    }

    fn send_chunk(&mut self) {
        if self.chunk.is_empty() {
            return;
        }
        self.replace_earlier_run();
        self.spare.extend(self.written.try_iter());
        // The most recently returned chunk is the most likely to be in the CPU cache.
        let next = self.spare.pop().unwrap_or_else(Chunk::preallocated);
        let mut chunk = std::mem::replace(&mut self.chunk, next);
        chunk.shapes = self.shapes.all();
        self.send(Message::Write(chunk, self.renumbering));
    }

    /// Removes an earlier run, now that this one replaces it.
    fn replace_earlier_run(&mut self) {
        if std::mem::replace(&mut self.dir_state, DirState::HasRecords) == DirState::HasEarlierRun {
            let replaced =
                remove_records(&self.dir).and_then(|()| self.manifest.write(&self.dir, None, None));
            if let Err(error) = replaced {
                let _ = self.error.set(error);
            }
        }
    }

    fn send(&mut self, message: Message) {
        if let Some(writer) = &mut self.writer {
            writer.send(message);
        }
    }

    /// Waits until everything is written.
    fn end(&mut self) {
        self.send_chunk();
        let Some(writer) = self.writer.take() else {
            return;
        };
        if let Err(error) = writer.finish() {
            let _ = self.error.set(error);
        }
        if let DirState::Created { folder } = self.dir_state {
            remove_empty(&self.dir, folder);
        }
        if self.error.get().is_some() || self.dir_state != DirState::HasRecords {
            return;
        }
        self.manifest.rest.state = State::Finished;
        self.manifest.rest.records = Some(self.records);
        let next_ids = self.renumbering.map(|it| it.first_unused(self.records));
        if let Err(error) = self
            .manifest
            .write(&self.dir, next_ids, self.partial.take())
        {
            let _ = self.error.set(error);
        }
    }
}

impl Recorder for Recording {
    fn wants(&self) -> Capture {
        self.capture
    }

    fn record(&mut self, record: &Record) {
        match &mut self.renumbering {
            None => self.chunk.push(record, &mut self.shapes),
            Some(renumbering) => self
                .chunk
                .push(&renumbering.renumber(record), &mut self.shapes),
        }
        self.records += 1;
        if self.chunk.is_full() {
            self.send_chunk();
        }
    }

    fn error(&self) -> Option<&io::Error> {
        self.error.get()
    }

    fn finish(&mut self) -> io::Result<()> {
        self.replace_earlier_run();
        self.end();
        // `io::Error` cannot be cloned: the same kind and text go to the caller, and the first
        // error stays for `error()`.
        self.error.get().map_or(Ok(()), |error| {
            Err(io::Error::new(error.kind(), error.to_string()))
        })
    }
}

impl Drop for Recording {
    /// Saves what it can when a run ends early. Only [`Recorder::finish`] reports errors.
    fn drop(&mut self) {
        self.end();
    }
}
