//! [`OtlpStream`]: OpenTelemetry traces of a run in progress, for sending finished spans to a
//! collector in batches.

use peerglass_core::Time;

use super::otlp::{self, Traces};
use super::provenance::Provenance;
use super::select::MarkedRow;
use crate::{Row, RunHeader};

/// An incremental trace builder. Its traces are those of [`Format::Otlp`](super::Format::Otlp),
/// except that spans that stay open for long can be ended early. A *root* is the span with which a
/// trace begins.
#[derive(Debug)]
pub struct OtlpStream(Traces);

impl OtlpStream {
    /// Creates a stream for the run with this header.
    #[must_use]
    pub fn new(header: &RunHeader) -> Self {
        Self(Traces::new(&Provenance {
            header,
            filter: None,
            limit: None,
        }))
    }

    /// Processes the next record.
    pub fn add(&mut self, row: Row) {
        if !row.is_state() {
            self.0.observe(MarkedRow { row, kept: true });
        }
    }

    /// Returns the number of finished spans not yet taken.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.0.waiting()
    }

    /// Ends the messages and roots that have been inactive since before `time`. For a message sent
    /// by a real node, only the receiver knows the outcome.
    pub fn end_before(&mut self, time: Time) {
        self.0.end_before(time);
    }

    /// Ends everything that is open.
    pub fn end(&mut self) {
        self.0.end();
    }

    /// Takes the finished spans, as the JSON of an `ExportTraceServiceRequest`; `None` if there are
    /// none.
    pub fn take(&mut self) -> Option<Vec<u8>> {
        let mut json = Vec::from(otlp::OPEN);
        let any = self.0.take(&mut json);
        json.extend_from_slice(otlp::CLOSE);
        any.then_some(json)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::synthetic::SyntheticRun;

    fn spans(json: &[u8]) -> Vec<String> {
        let json: serde_json::Value = serde_json::from_slice(json).expect("it is JSON");
        let resources = json["resourceSpans"].as_array().unwrap().iter();
        let spans =
            resources.flat_map(|resource| resource["scopeSpans"][0]["spans"].as_array().unwrap());
        spans
            .map(|span| span["name"].as_str().unwrap().to_owned())
            .collect()
    }

    #[test]
    fn finished_spans_are_taken_once_and_stale_ones_are_ended() {
        let mut synthetic = SyntheticRun::new();
        let command = synthetic.command(1, 0);
        synthetic.sent(2, Some(command), (0, 1), "FIND_NODE");
        let lost = synthetic.sent(3, Some(command), (0, 2), "PING");
        synthetic.dropped(4, lost, (0, 2), "PING", "closed");
        let mut stream = OtlpStream::new(&RunHeader::node("lan", 0));
        synthetic
            .rows
            .iter()
            .for_each(|row| stream.add(row.clone()));
        assert_eq!(stream.waiting(), 1);
        assert_eq!(
            stream.take().map(|json| spans(&json)),
            Some(vec!["PING".to_owned()])
        );
        assert_eq!(stream.take(), None);
        stream.end_before(Time::from_millis(2));
        assert_eq!(stream.take(), None, "nothing is so old");
        stream.end_before(Time::from_millis(5));
        assert_eq!(
            stream.take().map(|json| spans(&json)),
            Some(vec!["FIND_NODE".to_owned(), "command get".to_owned()])
        );
    }
}
