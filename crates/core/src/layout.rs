//! The wire layout of a message: which bytes belong to which field.
//!
//! A wire format is described once, beside its codec, by a table of its fields ([`Format`]);
//! [`parts`] dissects a frame with it. A codec is built to be fast and to reject bad input, whereas
//! the dissector accounts for every byte, even of a corrupt or truncated message:
//!
//! ```text
//!   25                      length   37
//!   08 04                   type     FIND_NODE
//!   12 20 e4 3d …           key      e43d…
//!   42 …                    closer
//!     0a 26 00 24 …           id       …
//!     12 08 04 0a …           address  …
//! ```
//!
//! A captured frame may lack its end, because block data is never stored in records. The missing
//! part is reported as missing, not as corruption.

use core::ops::Range;

use crate::wire::take_varint;

/// The fields that a protobuf message may have.
#[derive(Debug)]
pub struct Format(pub &'static [Known]);

/// A field of a format: its number, name and type.
#[derive(Debug)]
pub struct Known(pub u32, pub &'static str, pub Holds);

/// The type of a field, which determines how its bytes are displayed.
#[derive(Clone, Copy, Debug)]
pub enum Holds {
    /// An unsigned integer.
    Number,
    /// An enumeration, whose value is an index into these names.
    Choice(&'static [&'static str]),
    /// A boolean.
    Flag,
    /// A byte string of the given kind.
    Bytes(Kind),
    /// An embedded message of the given format.
    Message(&'static Format),
}

/// A byte range of a frame, with its interpretation. The part of an embedded message is followed by
/// the parts of its fields, one level deeper.
#[derive(Clone, Debug, PartialEq)]
pub struct Part<'a> {
    /// The part's byte range in the frame.
    pub range: Range<usize>,
    /// The nesting depth, which is 0 for fields of the outermost message.
    pub depth: usize,
    /// The field's name, or a label such as `length`, `field 17`, `malformed` or `not recorded`.
    pub name: Name,
    /// The decoded value.
    pub value: Holding<'a>,
}

/// The name of a part of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Name {
    /// The frame's length prefix.
    Length,
    /// A field that the format defines, by name.
    Field(&'static str),
    /// A field that the format does not define, by number.
    Unknown(u32),
    /// Bytes that cannot be parsed as a field.
    Malformed,
    /// Bytes that follow the frame.
    Surplus,
    /// Bytes that were not captured. The part's range is empty.
    Missing,
}

/// The decoded value of a part of a frame.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Holding<'a> {
    /// An integer, with its symbolic name if the format defines one.
    Number(u64, Option<&'static str>),
    /// A byte string and its kind.
    Bytes(&'a [u8], Kind),
    /// An embedded message, whose parts follow one level deeper.
    Parts,
    /// The number of bytes that were not captured.
    Absent(u64),
    /// The reason why the bytes cannot be parsed.
    Wrong(&'static str),
}

/// The interpretation of a byte string.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Application data, displayed as text if it is text.
    Plain,
    /// A binary libp2p peer id.
    PeerId,
    /// A binary multiaddr.
    Address,
    /// A binary CID.
    Cid,
    /// The data of a block, which may not have been captured.
    Data,
}

/// Dissects a frame: a varint length followed by a message of `format`. `captured` is a prefix of
/// the frame, and `whole` is the frame's full size in bytes.
///
/// Every byte belongs to exactly one innermost part. The function terminates without a panic on any
/// input.
#[must_use]
pub fn parts<'a>(captured: &'a [u8], whole: u64, format: &Format) -> Vec<Part<'a>> {
    let mut dissector = Dissector {
        bytes: captured,
        missing: whole.saturating_sub(captured.len() as u64),
        parts: Vec::new(),
    };
    dissector.frame(format);
    if dissector.missing > 0 {
        dissector.push(
            captured.len()..captured.len(),
            0,
            Name::Missing,
            Holding::Absent(dissector.missing),
        );
    }
    dissector.parts
}

/// Returns the byte range of `parts[at]` without its nested parts. For an embedded message, that is
/// its tag and length.
#[must_use]
pub fn own(parts: &[Part<'_>], at: usize) -> Range<usize> {
    let Some(part) = parts.get(at) else {
        return 0..0;
    };
    let inner = parts
        .get(at + 1)
        .filter(|inner| part.value == Holding::Parts && inner.depth > part.depth);
    part.range.start..inner.map_or(part.range.end, |inner| inner.range.start)
}

struct Dissector<'a> {
    bytes: &'a [u8],
    /// The number of bytes of the frame that were not captured.
    missing: u64,
    parts: Vec<Part<'a>>,
}

/// A field's tag: its number, its wire type, and the offset of its value.
struct Tag {
    number: u32,
    /// The wire type.
    kind: u64,
    /// The offset of the value.
    value: usize,
}

impl<'a> Dissector<'a> {
    fn push(&mut self, range: Range<usize>, depth: usize, name: Name, value: Holding<'a>) {
        self.parts.push(Part {
            range,
            depth,
            name,
            value,
        });
    }

    fn frame(&mut self, format: &Format) {
        let all = self.bytes.len();
        let Some((length, body)) = self.varint(0, all) else {
            return self.malformed(0..all, 0);
        };
        self.push(0..body, 0, Name::Length, Holding::Number(length, None));
        let end = self.end_of(body, length, all).unwrap_or(all);
        self.message(body..end, format, 0);
        if end < all {
            self.push(
                end..all,
                0,
                Name::Surplus,
                Holding::Bytes(&self.bytes[end..], Kind::Plain),
            );
        }
    }

    fn message(&mut self, range: Range<usize>, format: &Format, depth: usize) {
        let Range { start: mut at, end } = range;
        while at < end {
            match self.field(at, end, format, depth) {
                Some(next) => at = next,
                None => return self.malformed(at..end, depth),
            }
        }
    }

    /// Adds the field at `at`. Returns its end offset, or `None` if it is malformed.
    fn field(&mut self, at: usize, end: usize, format: &Format, depth: usize) -> Option<usize> {
        let tag = self.tag(at, end)?;
        let known = format
            .0
            .iter()
            .find(|Known(number, ..)| *number == tag.number);
        let name = known.map_or(Name::Unknown(tag.number), |&Known(_, name, _)| {
            Name::Field(name)
        });
        let holds = known.map(|&Known(_, _, field_type)| field_type);
        match tag.kind {
            0 => {
                let (number, next) = self.varint(tag.value, end)?;
                self.push(
                    at..next,
                    depth,
                    name,
                    Holding::Number(number, holds.and_then(|holds| meaning(holds, number))),
                );
                Some(next)
            }
            2 => self.delimited(
                (at, name),
                &tag,
                end,
                holds.unwrap_or(Holds::Bytes(Kind::Plain)),
                depth,
            ),
            1 | 5 => {
                let next = tag.value + if tag.kind == 1 { 8 } else { 4 };
                let value = self.bytes.get(tag.value..next).filter(|_| next <= end)?;
                self.push(at..next, depth, name, Holding::Bytes(value, Kind::Plain));
                Some(next)
            }
            _ => None,
        }
    }

    /// Adds the length-delimited field whose tag is at `at`.
    fn delimited(
        &mut self,
        (at, name): (usize, Name),
        tag: &Tag,
        end: usize,
        holds: Holds,
        depth: usize,
    ) -> Option<usize> {
        let (length, value) = self.varint(tag.value, end)?;
        let next = self.end_of(value, length, end)?;
        let kind = match holds {
            Holds::Message(format) => {
                self.push(at..next, depth, name, Holding::Parts);
                // The tag and the length belong to the embedded message's part, not to its fields.
                self.message(value..next, format, depth + 1);
                return Some(next);
            }
            Holds::Bytes(kind) => kind,
            Holds::Number | Holds::Choice(_) | Holds::Flag => Kind::Plain,
        };
        self.push(
            at..next,
            depth,
            name,
            Holding::Bytes(&self.bytes[value..next], kind),
        );
        Some(next)
    }

    /// Returns the end offset of `length` bytes at `at`, or `None` if they exceed `end`. Bytes that
    /// extend into the uncaptured end of the frame are cut off at `end` instead.
    fn end_of(&self, at: usize, length: u64, end: usize) -> Option<usize> {
        let left = (end - at) as u64;
        let short = length.checked_sub(left).filter(|short| *short > 0);
        match short {
            None => Some(at + length as usize),
            Some(short) if end == self.bytes.len() && short <= self.missing => Some(end),
            Some(_) => None,
        }
    }

    fn tag(&self, at: usize, end: usize) -> Option<Tag> {
        let (tag, value) = self.varint(at, end)?;
        let number = u32::try_from(tag >> 3).ok().filter(|number| *number > 0)?;
        Some(Tag {
            number,
            kind: tag & 7,
            value,
        })
    }

    /// Returns the varint at `at` and its end offset.
    fn varint(&self, at: usize, end: usize) -> Option<(u64, usize)> {
        let mut rest = self.bytes.get(at..end)?;
        let number = take_varint(&mut rest).ok()?;
        Some((number, end - rest.len()))
    }

    fn malformed(&mut self, range: Range<usize>, depth: usize) {
        if range.is_empty() {
            return;
        }
        let cut = self.missing > 0 && range.end == self.bytes.len();
        let why = if cut {
            "a field that was captured in part, or no field"
        } else {
            "no field begins or ends here: a receiver rejects the message"
        };
        self.push(range, depth, Name::Malformed, Holding::Wrong(why));
    }
}

/// Returns the symbolic name of `number`, if the field's type defines one.
fn meaning(holds: Holds, number: u64) -> Option<&'static str> {
    match holds {
        Holds::Choice(names) => usize::try_from(number)
            .ok()
            .and_then(|at| names.get(at))
            .copied(),
        Holds::Flag => Some(if number == 0 { "no" } else { "yes" }),
        _ => None,
    }
}

impl core::fmt::Display for Name {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self {
            Name::Length => f.write_str("length"),
            Name::Field(name) => f.write_str(name),
            Name::Unknown(number) => write!(f, "field {number}"),
            Name::Malformed => f.write_str("malformed"),
            Name::Surplus => f.write_str("surplus"),
            Name::Missing => f.write_str("not recorded"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{put_bytes_field, put_frame, put_varint_field};
    use proptest::prelude::*;

    const INNER: Format = Format(&[
        Known(1, "id", Holds::Bytes(Kind::PeerId)),
        Known(2, "data", Holds::Bytes(Kind::Data)),
    ]);
    const OUTER: Format = Format(&[
        Known(1, "type", Holds::Choice(&["PUT", "GET"])),
        Known(3, "peer", Holds::Message(&INNER)),
        Known(4, "sure", Holds::Flag),
    ]);

    fn example() -> Vec<u8> {
        let mut inner = Vec::new();
        let mut body = Vec::new();
        let mut frame = Vec::new();
        put_bytes_field(&mut inner, 1, b"me");
        put_bytes_field(&mut inner, 2, b"xyz");
        put_varint_field(&mut body, 1, 1);
        put_bytes_field(&mut body, 3, &inner);
        put_varint_field(&mut body, 4, 1);
        put_varint_field(&mut body, 9, 300);
        put_frame(&mut frame, &body);
        frame
    }

    fn summary(parts: &[Part<'_>]) -> Vec<(usize, usize, usize, String)> {
        parts
            .iter()
            .map(|part| {
                (
                    part.range.start,
                    part.range.end,
                    part.depth,
                    part.name.to_string(),
                )
            })
            .collect()
    }

    #[test]
    fn every_field_has_its_bytes() {
        let frame = example();
        let parts = parts(&frame, frame.len() as u64, &OUTER);
        let row = |from, to, depth, name: &str| (from, to, depth, name.to_owned());
        assert_eq!(
            summary(&parts),
            [
                row(0, 1, 0, "length"),
                row(1, 3, 0, "type"),
                row(3, 14, 0, "peer"),
                row(5, 9, 1, "id"),
                row(9, 14, 1, "data"),
                row(14, 16, 0, "sure"),
                row(16, 19, 0, "field 9")
            ]
        );
        assert_eq!(parts[1].value, Holding::Number(1, Some("GET")));
        assert_eq!(parts[3].value, Holding::Bytes(b"me", Kind::PeerId));
        assert_eq!(
            (parts[5].value, parts[6].value),
            (Holding::Number(1, Some("yes")), Holding::Number(300, None))
        );
    }

    #[test]
    fn uncaptured_bytes_are_reported_as_missing_not_malformed() {
        let frame = example();
        let parts = parts(&frame[..12], 19, &OUTER);
        let [.., data, missing] = &parts[..] else {
            panic!("{parts:?}")
        };
        assert_eq!(
            (data.range.clone(), data.value),
            (9..12, Holding::Bytes(b"x", Kind::Data))
        );
        assert_eq!(
            (missing.range.clone(), missing.value),
            (12..12, Holding::Absent(7))
        );
        assert!(parts.iter().all(|part| part.name != Name::Malformed));
    }

    #[test]
    fn a_corrupt_frame_is_laid_out_up_to_the_error() {
        let mut frame = example();
        frame[4] = 200;
        let parts = parts(&frame, frame.len() as u64, &OUTER);
        let last = parts.last().unwrap();
        assert_eq!((last.range.clone(), last.name), (3..19, Name::Malformed));
    }

    proptest! {
        /// Also covers frames with a corrupt byte, and arbitrary bytes.
        #[test]
        fn every_byte_is_in_one_innermost_part(damage in prop::option::of((0usize..19, any::<u8>())), noise: Vec<u8>, is_noise: bool, cut in 0usize..20, whole in 0u64..64) {
            let mut frame = if is_noise { noise } else { example() };
            if let Some((at, byte)) = damage && let Some(place) = frame.get_mut(at) {
                *place = byte;
            }
            frame.truncate(cut.max(usize::from(is_noise) * frame.len()));
            let parts = parts(&frame, whole, &OUTER);
            let mut at = 0;
            for (i, part) in parts.iter().enumerate() {
                if part.value == Holding::Parts {
                    // The tag and length come first, then the nested parts.
                    let inner = parts.get(i + 1).filter(|inner| inner.depth > part.depth);
                    prop_assert_eq!(part.range.start, at);
                    at = inner.map_or(part.range.end, |inner| inner.range.start);
                    prop_assert!(at <= part.range.end);
                } else {
                    prop_assert_eq!(part.range.start, at);
                    at = part.range.end;
                }
            }
            prop_assert_eq!(at, frame.len());
            let missing = whole.saturating_sub(frame.len() as u64);
            prop_assert_eq!(parts.iter().any(|part| part.value == Holding::Absent(missing)), missing > 0);
        }
    }
}
