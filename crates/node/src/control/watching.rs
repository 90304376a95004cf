//! Live streams of a node, as JSON Lines: its records, or the rows of its replay (the viewer's
//! format).
//!
//! A slow client fills its connection and then its queue. Further records are dropped, and replaced
//! by a `fault` record named `records_lost` with their number. A replay ends with that record,
//! because a row stays *open* until a later record completes it, and that record may be lost.

use std::convert::Infallible;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures::stream;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use hyper::{Response, StatusCode};
use peerglass_core::Time;
use peerglass_trace::replay::{LiveRows, Selection};
use peerglass_trace::{Capture, Filter, Record, RunHeader, What, json};
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use tokio::sync::mpsc;

use super::answers::{Body, error_response, response_with};
use super::slots::StreamingFlag;
use crate::book::ME;
use crate::driver::watchers::Watched;
use crate::error::Stopped;
use crate::node::Node;

/// Maximum number of records per chunk.
const MAX_CHUNK_RECORDS: usize = 256;
/// The timeout for a client that does not read pending data.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The parameters of a stream request.
#[derive(Debug)]
pub(super) struct StreamQuery {
    capture: Capture,
    filter: Option<Filter>,
}

impl StreamQuery {
    /// Parses `capture=…&filter=…`.
    pub(super) fn from_query(query: &str) -> Result<Self, String> {
        let mut parameters = StreamQuery {
            capture: Capture::Full,
            filter: None,
        };
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let value = decoded(value).ok_or_else(|| format!("`{name}` is not URL-encoded"))?;
            match name {
                "capture" => parameters.capture = capture(&value)?,
                "filter" => {
                    parameters.filter = Some(
                        value
                            .parse()
                            .map_err(|error: peerglass_trace::FilterError| error.to_string())?,
                    )
                }
                _ => return Err(format!("`{name}` is not known: use capture or filter")),
            }
        }
        Ok(parameters)
    }
}

fn capture(name: &str) -> Result<Capture, String> {
    let all = [Capture::Operations, Capture::Summary, Capture::Full];
    all.into_iter()
        .find(|capture| capture.name() == name)
        .ok_or_else(|| format!("capture `{name}` is not known: use operations, summary or full"))
}

/// Decodes a query value: `%3D` is `=`, `+` is a space. `None`: an escape is malformed, or the
/// result is not UTF-8.
fn decoded(text: &str) -> Option<String> {
    // `percent_decode_str` would pass a malformed escape through.
    let mut escapes = text.split('%').skip(1);
    let is_hex = |digits: &[u8]| digits.iter().all(u8::is_ascii_hexdigit);
    if !escapes.all(|rest| rest.as_bytes().get(..2).is_some_and(is_hex)) {
        return None;
    }
    String::from_utf8(percent_decode_str(&text.replace('+', " ")).collect()).ok()
}

/// Returns the request path for a stream of records with these parameters.
#[must_use]
pub fn path(capture: Capture, filter: Option<&Filter>) -> String {
    let filter = filter.map_or_else(String::new, |filter| {
        format!("&filter={}", encoded(&filter.to_string()))
    });
    format!("/records?capture={}{filter}", capture.name())
}

/// Encodes a query value.
fn encoded(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

pub(super) async fn stream(
    node: &Node,
    parameters: StreamQuery,
    as_replay: bool,
    is_streaming: StreamingFlag,
) -> Result<Response<Body>, Stopped> {
    let Some(mut records) = node.watch(parameters.capture).await? else {
        return Ok(error_response(
            StatusCode::TOO_MANY_REQUESTS,
            "this node has too many live clients: try again later",
        ));
    };
    let header = RunHeader::node(&node.inner.network.to_string(), 0);
    let (mut encoder, header) = if as_replay {
        let mut rows = LiveRows::new(&header, Selection::default().filter(parameters.filter));
        let document = rows.take();
        (Encoder::Replay(Box::new(rows)), document)
    } else {
        (
            Encoder::Records(parameters.filter),
            (header.to_json() + "\n").into_bytes(),
        )
    };
    is_streaming.store(true, Ordering::Relaxed);
    let (chunks, lines) = mpsc::channel(1);
    tokio::spawn(async move {
        let mut next = Some(Bytes::from(header));
        while let Some(lines) = next {
            // A client that has stopped reading loses its slot.
            if chunks.send_timeout(lines, STALL_TIMEOUT).await.is_err() {
                break;
            }
            next = tokio::select! {
                next = chunk(&mut records, &mut encoder) => next,
                () = chunks.closed() => None,
            };
        }
        is_streaming.store(false, Ordering::Relaxed);
    });
    let lines = stream::unfold(lines, |mut lines| async {
        lines.recv().await.map(|chunk| (chunk, lines))
    });
    let body = StreamBody::new(futures::StreamExt::map(lines, |chunk| {
        Ok::<_, Infallible>(Frame::data(chunk))
    }));
    Ok(response_with(
        StatusCode::OK,
        "application/x-ndjson",
        body.boxed_unsync(),
    ))
}

/// Returns the next chunk of lines, or `None` when the node stops or the stream has ended.
async fn chunk(records: &mut mpsc::Receiver<Watched>, encoder: &mut Encoder) -> Option<Bytes> {
    let mut lines = Vec::new();
    let mut batch = Vec::new();
    while lines.is_empty() {
        if matches!(encoder, Encoder::Ended)
            || records.recv_many(&mut batch, MAX_CHUNK_RECORDS).await == 0
        {
            return None;
        }
        for watched in batch.drain(..) {
            encoder.put(&mut lines, watched);
        }
    }
    Some(lines.into())
}

/// Turns records into the lines of a stream.
enum Encoder {
    Records(Option<Filter>),
    Replay(Box<LiveRows>),
    Ended,
}

impl Encoder {
    fn put(&mut self, lines: &mut Vec<u8>, watched: Watched) {
        let (record, is_gap) = match watched {
            Watched::Record(record) => (*record, false),
            Watched::Lost { records, until } => (lost(records, until), true),
        };
        match self {
            Encoder::Records(filter) => {
                if is_gap
                    || filter
                        .as_ref()
                        .is_none_or(|filter| filter.matches(&record.view()))
                {
                    json::put_record(lines, &record);
                    lines.push(b'\n');
                }
            }
            Encoder::Replay(rows) => {
                let added = rows.add(&record);
                if added.is_err() {
                    // This last record is written although the limit on open rows is still
                    // exceeded.
                    let _ = rows.add(&too_many_rows(&record));
                }
                lines.extend(rows.take());
                if is_gap || added.is_err() {
                    *self = Encoder::Ended;
                }
            }
            Encoder::Ended => {}
        }
    }
}

/// Returns the record that reports lost records, the last of which had the sequence number `until`.
fn lost(records: u64, until: u64) -> Record {
    // "Who watches" is the live client, which has fallen behind.
    let detail =
        format!("{records} records, this one the last of them: who watches reads too slowly");
    Record {
        seq: until,
        time: Time::ZERO,
        peer: ME,
        cause: None,
        what: What::Fault {
            name: "records_lost",
            detail: detail.into(),
        },
    }
}

/// Returns the record that ends a replay after `last`, because too many of its rows are open.
fn too_many_rows(last: &Record) -> Record {
    Record {
        seq: last.seq + 1,
        time: last.time,
        peer: ME,
        cause: None,
        what: What::Fault {
            name: "replay_full",
            detail: "the stream ends with too many open rows: connect again, with a filter".into(),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_round_trips_through_a_url() {
        for text in [
            "type == FIND_NODE && peer in 3..9",
            "why ~ \"100 %\"",
            "why == 'ä+b'",
        ] {
            assert_eq!(decoded(&encoded(text)).as_deref(), Some(text));
        }
        let parameters = StreamQuery::from_query(&format!(
            "capture=summary&filter={}",
            encoded("kind == sent")
        ))
        .unwrap();
        assert_eq!(
            (
                parameters.capture,
                parameters.filter.map(|filter| filter.to_string())
            ),
            (Capture::Summary, Some("kind == sent".to_owned()))
        );
        for (bad, why) in [
            ("capture=wire", "operations, summary or full"),
            ("filter=kind+%3D%3D", "kind"),
            ("x=1", "not known"),
            ("filter=%zz", "not URL-encoded"),
        ] {
            let error = StreamQuery::from_query(bad).unwrap_err();
            assert!(error.contains(why), "{bad}: {error}");
        }
    }

    #[tokio::test]
    async fn a_gap_is_marked_in_the_stream_and_can_be_read_back() {
        let record = |seq| {
            Watched::Record(Box::new(Record {
                seq,
                time: Time::ZERO,
                peer: ME,
                cause: None,
                what: What::Up,
            }))
        };
        let (sender, mut records) = mpsc::channel(8);
        for watched in [
            record(1),
            Watched::Lost {
                records: 3,
                until: 4,
            },
            record(5),
        ] {
            sender.send(watched).await.unwrap();
        }
        drop(sender);
        let mut file = RunHeader::node("n", 0).to_json().into_bytes();
        file.push(b'\n');
        let mut encoder = Encoder::Records(Some("kind == fault || seq > 4".parse().unwrap()));
        file.extend(chunk(&mut records, &mut encoder).await.unwrap());
        assert_eq!(chunk(&mut records, &mut encoder).await, None);
        let rows: Vec<_> = peerglass_trace::Reader::new(&file[..])
            .unwrap()
            .map(Result::unwrap)
            .collect();
        assert_eq!(rows.iter().map(|row| row.seq).collect::<Vec<_>>(), [4, 5]);
        assert!(
            rows[0].name.as_deref() == Some("records_lost")
                && rows[0].why.as_deref().unwrap().starts_with("3 records")
        );
    }

    #[tokio::test]
    async fn a_replay_ends_where_records_are_missing_and_says_so() {
        let (sender, mut records) = mpsc::channel(8);
        let gap = Watched::Lost {
            records: 3,
            until: 4,
        };
        let up = Record {
            what: What::Up,
            ..lost(0, 5)
        };
        for watched in [gap, Watched::Record(Box::new(up))] {
            sender.send(watched).await.unwrap();
        }
        let rows = LiveRows::new(&RunHeader::node("n", 0), Selection::default());
        let mut encoder = Encoder::Replay(Box::new(rows));
        let lines = chunk(&mut records, &mut encoder).await.unwrap();
        let last = str::from_utf8(&lines).unwrap().lines().last().unwrap();
        assert!(
            last.contains("notes") && last.contains("3 records"),
            "{last}"
        );
        assert_eq!(chunk(&mut records, &mut encoder).await, None);
    }

    #[test]
    fn a_replay_ends_at_its_limit_of_rows_and_says_so() {
        let rows = LiveRows::new(&RunHeader::node("n", 0), Selection::default());
        let mut encoder = Encoder::Replay(Box::new(rows));
        let mut lines = Vec::new();
        for number in 0..200_000 {
            let record = Record {
                peer: peerglass_core::Peer(number),
                what: What::Timer(peerglass_trace::Described::default()),
                ..lost(0, number.into())
            };
            encoder.put(&mut lines, Watched::Record(Box::new(record)));
        }
        assert!(matches!(encoder, Encoder::Ended));
        let last = str::from_utf8(&lines).unwrap().lines().last().unwrap();
        assert!(
            last.contains("notes") && last.contains("too many open rows"),
            "{last}"
        );
    }
}
