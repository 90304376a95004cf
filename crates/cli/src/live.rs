//! Streams records from the control port of a running node, until it stops or the user presses
//! Ctrl-C.

use std::future::Future;
use std::sync::mpsc::{self, SyncSender};

use peerglass_files::internal::ErrorExt;
use peerglass_node::control::records_path;
use peerglass_node::http::{Answer, HttpError, Server};
use peerglass_trace::read::header_from_json;
use peerglass_trace::{Capture, Filter, Row, RunHeader};

use crate::failure::{Code, Failure, While};

use crate::signals::interruption;

/// An iterator over records.
pub(crate) type Rows = Box<dyn Iterator<Item = Result<Row, Failure>>>;

/// The maximum number of buffered records. The node does not wait under backpressure: it drops
/// records and reports their number.
const MAX_BUFFERED: usize = 1024;
/// The maximum length of a record's line, in bytes.
const MAX_LINE_LEN: usize = 16 << 20;

/// A running node.
pub(crate) struct LiveNode {
    address: String,
    server: Server,
    /// The node's response to `/status`.
    pub(crate) status: serde_json::Value,
    pub(crate) header: RunHeader,
}

impl LiveNode {
    /// Fetches the status of the node at `address`.
    pub(crate) fn open(address: &str) -> Result<Self, Failure> {
        let doing = || format!("look at the node at {address}");
        let server = Server::at(address).blaming_input(doing)?;
        let status =
            block_on(async { server.get("/status").await?.whole().await })?.while_doing(doing)?;
        let status: serde_json::Value = serde_json::from_slice(&status).unwrap_or_default();
        if status["program"] != "peerglass" {
            let why = "the server at that address is not a node's control port: give the address \
                that the node printed when it was started with --control";
            return Err(Failure::new(Code::Failed, doing(), why));
        }
        let header = RunHeader::node(status["network"].as_str().unwrap_or_default(), 0);
        Ok(Self {
            address: address.to_owned(),
            server,
            status,
            header,
        })
    }

    /// Streams the records that match `filter`, from now on.
    pub(crate) fn rows(&self, filter: Option<&Filter>) -> Rows {
        let (sender, rows) = mpsc::sync_channel(MAX_BUFFERED);
        let server = self.server.clone();
        let path = records_path(Capture::Full, filter);
        let address = self.address.clone();
        std::thread::spawn(move || {
            let reading = async {
                let interruption = interruption();
                tokio::select! {
                    read = read(&server, &path, &address, &sender) => read,
                    () = interruption => Ok(()),
                }
            };
            if let Err(failure) = block_on(reading).and_then(|read| read) {
                // Sending fails only if the reader is gone.
                let _ = sender.send(Err(failure));
            }
        });
        Box::new(rows.into_iter())
    }
}

/// Runs a network operation to completion on a new runtime.
fn block_on<T>(future: impl Future<Output = T>) -> Result<T, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    Ok(runtime
        .map_err(|error| Failure::new(Code::Failed, "start", error))?
        .block_on(future))
}

/// Parses lines and sends them as records, until the node stops or the reader is gone.
async fn read(
    server: &Server,
    path: &str,
    address: &str,
    rows: &SyncSender<Result<Row, Failure>>,
) -> Result<(), Failure> {
    let doing = || format!("read the records of the node at {address}");
    let mut response = server.get(path).await.while_doing(doing)?;
    let mut lines = Lines::default();
    let mut header = false;
    while let Some(chunk) = next(&mut response).await.while_doing(doing)? {
        lines.add(&chunk);
        if lines.buffered_len() > MAX_LINE_LEN {
            return Err(Failure::new(
                Code::Failed,
                doing(),
                "the response is not a valid record line",
            ));
        }
        while let Some(line) = lines.next() {
            if !header {
                header_from_json(&line).while_doing(doing)?;
                header = true;
                continue;
            }
            let row = Row::from_json(&line).map_err(|why| Failure::new(Code::Failed, doing(), why));
            if rows.send(row).is_err() {
                return Ok(());
            }
        }
    }
    Ok(())
}

/// Returns the next chunk. A broken connection is a normal end, because a node that stops closes
/// its connections.
async fn next(response: &mut Answer) -> Result<Option<Vec<u8>>, HttpError> {
    match response.next().await {
        Ok(chunk) => Ok(chunk.map(|chunk| chunk.to_vec())),
        Err(HttpError::Broken { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

/// A buffer that reassembles lines from arbitrary chunks.
#[derive(Default)]
struct Lines {
    bytes: Vec<u8>,
    /// The offset of the next line.
    at: usize,
}

impl Lines {
    fn add(&mut self, chunk: &[u8]) {
        self.bytes.drain(..self.at);
        self.at = 0;
        self.bytes.extend_from_slice(chunk);
    }

    fn buffered_len(&self) -> usize {
        self.bytes.len() - self.at
    }

    fn next(&mut self) -> Option<String> {
        let rest = &self.bytes[self.at..];
        let end = rest.iter().position(|byte| *byte == b'\n')?;
        let line = String::from_utf8_lossy(&rest[..end]).into_owned();
        self.at += end + 1;
        Some(line)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_reassembled_across_chunk_boundaries() {
        let text = "one\ntwö\n\nthree\n";
        for cut in 0..text.len() {
            let mut lines = Lines::default();
            let mut found = Vec::new();
            for chunk in [&text.as_bytes()[..cut], &text.as_bytes()[cut..], b"rest"] {
                lines.add(chunk);
                found.extend(std::iter::from_fn(|| lines.next()));
            }
            assert_eq!(
                (found, lines.buffered_len()),
                (["one", "twö", "", "three"].map(str::to_owned).to_vec(), 4),
                "cut at {cut}"
            );
        }
    }
}
