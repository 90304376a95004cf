//! [`JsonLines`]: one JSON object per line, starting with the header.
//!
//! ```text
//! {"format":"peerglass-records","schema":1,"engine":"0.1.0","source":"sim","seed":"42","scenario":"first look"}
//! {"seq":8,"t_ns":"1500000","peer":1,"cause":7,"kind":"sent","other":2,"protocol":"kad","name":"FIND_NODE","bytes":71,"fields":{"target":{"key":"e43d…"}}}
//! ```
//!
//! Columns that do not apply to a record are omitted. The rest have a fixed order, so identical
//! runs give identical bytes. Times are strings, because JavaScript reads integers exactly only up
//! to 2^53. JSON has fewer types than [`Value`](peerglass_core::Value). The missing types are
//! written as objects with one member that names the type, so that parsing is unambiguous:
//!
//! | value | JSON |
//! |---|---|
//! | bool, text, list | as they are |
//! | number | as it is up to 2^53, above `{"number":"18446744073709551615"}` |
//! | real | with a point or exponent; `{"real":"NaN"}`, `{"real":"inf"}`, `{"real":"-inf"}` |
//! | bytes | `{"bytes":"00ff"}` |
//! | key | `{"key":"` 64 hexadecimal digits `"}` |
//! | peer | `{"peer":7}` |
//! | list of peers | `{"peers":[7,12]}` |
//! | time, duration | `{"t_ns":"…"}`, `{"ns":"…"}` |
//!
//! The serialiser is written by hand, because it must keep up with the simulator, and a generic one
//! spends more time on overhead than on the output.

use std::io::{self, Write};

use peerglass_core::Fields;

use crate::columns::{Columns, Contents};
use crate::{Capture, Record, Recorder, Row, RunHeader};

pub(crate) mod template;
mod values;

pub(crate) use values::put_hex;
pub use values::{EXACT, put_number, put_text, put_value};

/// The number of bytes buffered before a write.
pub const BUFFER: usize = 64 * 1024;

/// Writes records as JSON Lines.
#[derive(Debug)]
pub struct JsonLines<W: Write> {
    out: Buffered<W>,
    capture: Capture,
}

impl<W: Write> JsonLines<W> {
    /// Starts a file with its header.
    pub fn new(out: W, header: &RunHeader) -> Self {
        let mut out = Buffered::new(out);
        out.bytes.extend_from_slice(header.to_json().as_bytes());
        out.bytes.push(b'\n');
        Self {
            out,
            capture: Capture::Full,
        }
    }

    /// Sets the capture level.
    #[must_use]
    pub fn capturing(mut self, capture: Capture) -> Self {
        self.capture = capture;
        self
    }

    /// Flushes the output and returns the writer.
    pub fn into_inner(self) -> io::Result<W> {
        self.out.into_writer()
    }
}

impl<W: Write> Recorder for JsonLines<W> {
    fn wants(&self) -> Capture {
        self.capture
    }

    fn record(&mut self, record: &Record) {
        put_record(&mut self.out.bytes, record);
        self.out.bytes.push(b'\n');
        self.out.spill();
    }

    fn error(&self) -> Option<&io::Error> {
        self.out.error.as_ref()
    }

    fn finish(&mut self) -> io::Result<()> {
        self.out.finish()
    }
}

/// A buffered writer that keeps its first error and discards all later output.
#[derive(Debug)]
pub(crate) struct Buffered<W: Write> {
    /// `None` after `into_writer`.
    out: Option<W>,
    pub(crate) bytes: Vec<u8>,
    pub(crate) error: Option<io::Error>,
}

impl<W: Write> Buffered<W> {
    pub(crate) fn new(out: W) -> Self {
        Self {
            out: Some(out),
            bytes: Vec::with_capacity(BUFFER + 4096),
            error: None,
        }
    }

    /// Flushes the output and returns the writer.
    pub(crate) fn into_writer(mut self) -> io::Result<W> {
        self.finish()?;
        self.out
            .take()
            .ok_or_else(|| io::Error::other("the writer was already taken"))
    }

    /// Writes the buffer out once it is full.
    pub(crate) fn spill(&mut self) {
        if self.bytes.len() >= BUFFER {
            self.write_out();
        }
    }

    fn write_out(&mut self) {
        if let (Some(out), None) = (&mut self.out, &self.error) {
            self.error = out.write_all(&self.bytes).err();
        }
        self.bytes.clear();
    }

    pub(crate) fn finish(&mut self) -> io::Result<()> {
        self.write_out();
        if let (Some(out), None) = (&mut self.out, &self.error) {
            self.error = out.flush().err();
        }
        // `io::Error` is not `Clone`, so the caller gets a copy of its kind and message. The
        // original stays for `error()`.
        self.error.as_ref().map_or(Ok(()), |error| {
            Err(io::Error::new(error.kind(), error.to_string()))
        })
    }
}

impl<W: Write> Drop for Buffered<W> {
    /// Flushes on a best-effort basis when a run ends early. Only [`Recorder::finish`] reports
    /// errors.
    fn drop(&mut self) {
        let _ = self.finish();
    }
}

/// Appends `record` as one JSON object, without a newline.
pub fn put_record(out: &mut Vec<u8>, record: &Record) {
    put_line(out, &Columns::from(&record.view()));
}

/// Appends `row` as one JSON object, without a newline, in the same form as its original record.
pub fn put_row(out: &mut Vec<u8>, row: &Row) {
    put_line(out, &Columns::from(row));
}

fn put_line(out: &mut Vec<u8>, line: &Columns<'_>) {
    out.extend_from_slice(b"{\"seq\":");
    put_number(out, line.seq);
    out.extend_from_slice(b",\"t_ns\":\"");
    put_number(out, line.time.as_nanos());
    out.extend_from_slice(b"\",\"peer\":");
    put_number(out, u64::from(line.peer.0));
    put_optional(out, "cause", line.cause);
    put_optional_text(out, "kind", Some(line.kind));
    put_optional(out, "other", line.other.map(|peer| u64::from(peer.0)));
    put_optional_text(out, "protocol", line.own_protocol());
    put_optional_text(out, "name", line.name);
    put_optional(out, "bytes", line.bytes);
    put_optional_text(out, "why", line.why);
    put_optional_text(out, "operation", line.operation.as_deref());
    if !line.contents.is_empty() {
        put_key(out, "fields");
        put_contents(out, line.contents);
    }
    if let Some(wire) = line.wire {
        put_key(out, "wire");
        out.push(b'"');
        put_hex(out, wire);
        out.push(b'"');
    }
    out.push(b'}');
}

fn put_optional_text(out: &mut Vec<u8>, name: &str, text: Option<&str>) {
    if let Some(text) = text {
        put_key(out, name);
        put_text(out, text);
    }
}

fn put_optional(out: &mut Vec<u8>, name: &str, number: Option<u64>) {
    if let Some(number) = number {
        put_key(out, name);
        put_number(out, number);
    }
}

/// Appends `,"name":`. `name` must not need escaping.
pub fn put_key(out: &mut Vec<u8>, name: &str) {
    out.extend_from_slice(b",\"");
    out.extend_from_slice(name.as_bytes());
    out.extend_from_slice(b"\":");
}

/// Appends `fields` as a JSON object.
pub fn put_fields(out: &mut Vec<u8>, fields: &Fields) {
    put_contents(out, Contents::Lent(Some(fields)));
}

/// Appends `contents` as a JSON object.
pub fn put_contents(out: &mut Vec<u8>, contents: Contents<'_>) {
    let mut before = b'{';
    contents.each(|name, value| {
        out.push(before);
        before = b',';
        put_text(out, name);
        out.push(b':');
        put_value(out, value);
    });
    out.extend_from_slice(if before == b'{' { b"{}" } else { b"}" });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Described, What};
    use core::time::Duration;
    use peerglass_core::{Key, Operation, Peer, Time, Value, describe::Step};

    fn record(what: What) -> Record {
        Record {
            seq: 8,
            time: Time::from_nanos(1_500_000),
            peer: Peer(1),
            cause: Some(7),
            what,
        }
    }

    fn line(what: What) -> String {
        let mut out = Vec::new();
        put_record(&mut out, &record(what));
        String::from_utf8(out).expect("JSON is UTF-8")
    }

    #[test]
    fn a_message_is_one_line_of_columns_in_a_fixed_order() {
        let mut fields = Fields::new();
        fields.add("target", Key::from_bytes([0xab; 32]));
        let message = Described {
            protocol: "kad",
            name: "FIND_NODE",
            fields,
            ..Described::default()
        };
        let key = "ab".repeat(32);
        assert_eq!(
            line(What::Sent {
                to: Peer(2),
                message,
                bytes: 71
            }),
            format!(
                r#"{{"seq":8,"t_ns":"1500000","peer":1,"cause":7,"kind":"sent","other":2,"protocol":"kad","name":"FIND_NODE","bytes":71,"fields":{{"target":{{"key":"{key}"}}}}}}"#
            )
        );
    }

    #[test]
    fn a_step_names_its_operation() {
        let step = Step::new("query")
            .with("left", 3u32)
            .with("after", Duration::from_millis(2));
        assert_eq!(
            line(What::Step {
                operation: Operation {
                    protocol: "kad",
                    number: 12
                },
                step
            }),
            r#"{"seq":8,"t_ns":"1500000","peer":1,"cause":7,"kind":"step","name":"query","operation":"kad#12","fields":{"left":3,"after":{"ns":"2000000"}}}"#
        );
    }

    #[test]
    fn numbers_that_json_readers_would_round_are_tagged_strings() {
        let mut out = Vec::new();
        let mut fields = Fields::new();
        fields.add(
            "n",
            vec![
                Value::Number(EXACT),
                Value::Number(EXACT + 1),
                Value::Real(1.0),
                Value::Real(f64::NAN),
            ],
        );
        put_fields(&mut out, &fields);
        assert_eq!(
            String::from_utf8(out).unwrap(),
            r#"{"n":[9007199254740992,{"number":"9007199254740993"},1.0,{"real":"NaN"}]}"#
        );
    }

    /// A writer that accepts this many bytes, then fails.
    struct Disk(usize);
    impl Write for Disk {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let taken = bytes.len().min(self.0);
            self.0 -= taken;
            if taken == 0 {
                Err(io::Error::new(io::ErrorKind::StorageFull, "no space left"))
            } else {
                Ok(taken)
            }
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_full_disk_is_reported() {
        let mut out = JsonLines::new(Disk(100_000), &RunHeader::sim("full", 1));
        for _ in 0..10_000 {
            out.record(&record(What::Up));
        }
        assert_eq!(
            out.error().map(io::Error::kind),
            Some(io::ErrorKind::StorageFull)
        );
        assert_eq!(
            out.finish().map_err(|error| error.kind()),
            Err(io::ErrorKind::StorageFull)
        );
    }

    #[test]
    fn a_recorder_that_is_dropped_early_saves_what_it_has() {
        let mut file = Vec::new();
        JsonLines::new(&mut file, &RunHeader::sim("early", 1)).record(&record(What::Up));
        assert_eq!(file.iter().filter(|byte| **byte == b'\n').count(), 2);
    }

    #[test]
    fn memory_stays_bounded_whatever_is_recorded() {
        let mut out = JsonLines::new(io::sink(), &RunHeader::sim("long", 1));
        for _ in 0..100_000 {
            out.record(&record(What::Up));
        }
        assert!(
            out.out.bytes.capacity() <= 2 * BUFFER,
            "{} bytes",
            out.out.bytes.capacity()
        );
    }
}
