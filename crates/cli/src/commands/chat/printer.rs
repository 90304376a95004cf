//! [`Printer`]: writes above the line that is being typed, without ever blocking the chat.
//!
//! The line editor takes one text at a time, and none once Enter is pressed. A chat that waited for
//! it then would never ask for the next line, with which the editor takes texts again.

use std::io;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use rustyline::ExternalPrinter;

/// The time for which the chat waits for a text, so that output normally precedes the next prompt.
const PATIENCE: Duration = Duration::from_millis(200);

pub(super) struct Printer {
    texts: Sender<String>,
    results: Receiver<rustyline::Result<()>>,
    /// The number of texts without a result.
    pending: usize,
}

impl Printer {
    pub(super) fn start(mut editor: impl ExternalPrinter + Send + 'static) -> Self {
        let (texts, queue) = channel();
        let (report, results) = channel();
        std::thread::spawn(move || {
            let mut results = queue.into_iter().map(|text| editor.print(text));
            results.try_for_each(|result| report.send(result))
        });
        Self {
            texts,
            results,
            pending: 0,
        }
    }

    /// Queues a text. An error may be that of an earlier text.
    pub(super) fn print(&mut self, text: String) -> io::Result<()> {
        self.collect(Duration::ZERO)?;
        let is_stalled = self.pending > 0;
        self.texts.send(text).map_err(io::Error::other)?;
        self.pending += 1;
        self.collect(if is_stalled { Duration::ZERO } else { PATIENCE })
    }

    /// Takes the results of the pending texts, while each comes within `timeout`.
    fn collect(&mut self, timeout: Duration) -> io::Result<()> {
        while self.pending > 0
            && let Ok(result) = self.results.recv_timeout(timeout)
        {
            self.pending -= 1;
            result.map_err(io::Error::other)?;
        }
        Ok(())
    }
}

impl Drop for Printer {
    fn drop(&mut self) {
        // The program is about to exit, so an error could not be shown.
        let _ = self.collect(PATIENCE);
    }
}
