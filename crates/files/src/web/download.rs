//! [`Download`]: one response with content, which a blocking thread reads and the sender's table of
//! transfers records.

use std::io::{self, BufWriter, Write};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use bytes::Bytes;
use futures::{Stream, stream};
use peerglass_core::plain::one_line;
use peerglass_node::internal::LimitExt;
use peerglass_store::export::ExportError;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::task::JoinHandle;

use super::Site;
use crate::transfers::browsers::{Browser, Piece};

/// The size of a chunk in bytes. Sending one takes three seconds at the lowest upload limit.
const CHUNK: usize = 64 << 10;
/// The number of chunks that are read ahead: one block.
const READ_AHEAD: usize = 16;

/// The result of writing the content: the files of a ZIP, or none for a single file.
type Written = Result<Vec<Piece>, ExportError>;

/// A running download. Its result is recorded in the table when it is dropped.
pub(super) struct Download {
    site: Arc<Site>,
    browser: IpAddr,
    /// The requested part of a file; `None` for a ZIP.
    file: Option<Piece>,
    state: Mutex<State>,
    _permit: OwnedSemaphorePermit,
}

#[derive(Default)]
struct State {
    sent: u64,
    /// The files in the ZIP archive, once it has been written.
    zipped: Vec<Piece>,
    /// Whether the browser has read everything.
    is_confirmed: bool,
}

/// The reason why a download cannot begin.
pub(super) enum Refusal {
    /// Too many downloads are running.
    Busy,
    /// The link is gone, or has reached its limit of receivers.
    UsedUp,
}

impl Download {
    pub(super) fn begin(
        site: &Arc<Site>,
        browser: IpAddr,
        file: Option<Piece>,
    ) -> Result<Arc<Self>, Refusal> {
        let permit = Arc::clone(&site.downloads).try_acquire_owned();
        let permit = permit.map_err(|_| Refusal::Busy)?;
        if !site
            .service
            .update(|table| table.begin_download(&site.code, browser))
        {
            return Err(Refusal::UsedUp);
        }
        Ok(Arc::new(Self {
            site: Arc::clone(site),
            browser,
            file,
            state: Mutex::default(),
            _permit: permit,
        }))
    }

    /// Runs `write` on a blocking thread, and streams its output at the node's upload limit.
    pub(super) fn stream<W: FnOnce(&mut dyn Write) -> Written + Send + 'static>(
        self: Arc<Self>,
        write: W,
    ) -> impl Stream<Item = io::Result<Bytes>> {
        let (chunks, read) = mpsc::channel(READ_AHEAD);
        let reader = tokio::task::spawn_blocking(move || {
            let mut out = BufWriter::with_capacity(CHUNK, Chunks(chunks));
            let files = write(&mut out)?;
            out.flush()?;
            Ok(files)
        });
        stream::try_unfold((self, read, reader), |(this, mut read, reader)| async {
            let Some(chunk) = read.recv().await else {
                return this.conclude(reader).await.map(|()| None);
            };
            this.pace(chunk.len() as u64).await;
            Ok(Some((chunk, (this, read, reader))))
        })
    }

    /// Notes that the browser has read everything.
    pub(super) fn confirm(&self) {
        self.state().is_confirmed = true;
    }

    async fn pace(&self, bytes: u64) {
        let Site { service, code, .. } = &*self.site;
        service.node.rates().up.take(bytes).await;
        self.state().sent += bytes;
        // No task waits for progress.
        service.transfers.send_if_modified(|table| {
            if let Some(browser) = table.browser(code, self.browser) {
                browser.send(bytes);
            }
            false
        });
    }

    async fn conclude(&self, reader: JoinHandle<Written>) -> io::Result<()> {
        let files = reader.await?.map_err(|why| {
            let reporter = &self.site.service.reporter;
            reporter.warn(format_args!(
                "a browser's download failed: {}",
                one_line(&why)
            ));
            io::Error::other(why)
        })?;
        self.state().zipped = files;
        Ok(())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Download {
    fn drop(&mut self) {
        let State {
            sent,
            zipped,
            is_confirmed,
        } = std::mem::take(&mut *self.state());
        let pieces = match self.file.take() {
            Some(piece) if is_confirmed => vec![piece],
            // Without confirmation, the sent bytes count because the browser can resume, but never
            // the last byte, which may not have arrived.
            Some(Piece { path, range }) => {
                let range = range.start..(range.start + sent).min(range.end.saturating_sub(1));
                vec![Piece { path, range }]
            }
            None if is_confirmed => zipped,
            None => Vec::new(),
        };
        self.site.service.update(|table| {
            let end = |it: &mut Browser| it.end(sent, pieces, is_confirmed);
            table.end_download(&self.site.code, self.browser, Instant::now(), end);
        });
    }
}

/// A writer that passes bytes to the connection's task, and fails once that task has ended.
struct Chunks(mpsc::Sender<Bytes>);

impl Write for Chunks {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let chunk = &bytes[..bytes.len().min(CHUNK)];
        let sent = self.0.blocking_send(Bytes::copy_from_slice(chunk));
        sent.map_err(|_| io::ErrorKind::BrokenPipe)?;
        Ok(chunk.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
