//! The description, layout, encoding and decoding of each field type of a derived message.
//!
//! A [`Single`] is one protobuf value. A [`Field`] is a `Single` that occurs once, at most once
//! (`Option`) or any number of times (`Vec`). Each field scans the body for its own number, so a
//! decoder needs no state between fields.

use core::time::Duration;

use crate::codec::{PEER, put_peer, take_peer};
use crate::layout::{Format, Holds, Kind};
use crate::wire::{
    Directory, FieldReader, FieldValue, WireError, put_bytes_field, put_varint, put_varint_field,
};
use crate::{Describe, Fields, Key, Peer, Time, Value};

type Result<T> = core::result::Result<T, WireError>;

/// The error for an enum without a known variant.
pub const UNKNOWN_VARIANT: WireError = WireError::Invalid("the message has no known variant");
const OUT_OF_RANGE: WireError = WireError::Invalid("a number is too large for its field");
const WRONG_LENGTH: WireError = WireError::Invalid("a fixed-size field has the wrong length");
const NOT_UTF8: WireError = WireError::Invalid("a text field is not valid UTF-8");
const BYTES: Holds = Holds::Bytes(Kind::Plain);

/// A type that derives `Message`.
pub trait Body: Describe + Sized {
    /// The layout of its fields or variants.
    const FORMAT: &'static Format;
    /// `true` if the type is an enum.
    const IS_ENUM: bool;
    /// Appends the encoding, without a length prefix.
    fn put_body(&self, peers: &dyn Directory, out: &mut Vec<u8>);
    /// Decodes all of `body`.
    fn take_body(body: &[u8], peers: &mut dyn Directory) -> Result<Self>;
}

/// The type of a field.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not supported as a field of a derived message",
    label = "unsupported field type",
    note = "use bool, u8, u16, u32, u64, f64, String, Vec<u8>, [u8; N], Key, Peer, Time, Duration, \
            a type that derives `Message`, or an Option or Vec of one of these"
)]
pub trait Field: Sized {
    /// The type of each occurrence, for the packet dissector.
    const HOLDS: Holds;
    /// Adds the value to a record.
    fn describe(&self, name: &'static str, fields: &mut Fields);
    /// Appends every occurrence as field `number`.
    fn put(&self, number: u32, peers: &dyn Directory, out: &mut Vec<u8>);
    /// Decodes field `number` of `body`. Returns `None` if it is required and missing.
    fn take(body: &[u8], number: u32, peers: &mut dyn Directory) -> Result<Option<Self>>;
}

/// A type that is one protobuf value.
pub trait Single: Sized {
    /// The value's type, for the packet dissector.
    const HOLDS: Holds;
    /// Returns the value for a record.
    fn value(&self) -> Value;
    /// Appends the value as field `number`.
    fn write(&self, number: u32, peers: &dyn Directory, out: &mut Vec<u8>);
    /// Decodes the value.
    fn read(value: FieldValue<'_>, peers: &mut dyn Directory) -> Result<Self>;
}

/// A type whose `Vec` is a repeated field: every [`Single`] but `u8`.
pub trait Element: Single {}

#[diagnostic::do_not_recommend]
impl<T: Single> Field for T {
    const HOLDS: Holds = <T as Single>::HOLDS;

    fn describe(&self, name: &'static str, fields: &mut Fields) {
        fields.add(name, self.value());
    }

    fn put(&self, number: u32, peers: &dyn Directory, out: &mut Vec<u8>) {
        self.write(number, peers, out);
    }

    fn take(body: &[u8], number: u32, peers: &mut dyn Directory) -> Result<Option<Self>> {
        let found = last(body, |other| other == number)?;
        found.map(|(_, value)| T::read(value, peers)).transpose()
    }
}

#[diagnostic::do_not_recommend]
impl<T: Single> Field for Option<T> {
    const HOLDS: Holds = <T as Single>::HOLDS;

    fn describe(&self, name: &'static str, fields: &mut Fields) {
        if let Some(value) = self {
            value.describe(name, fields);
        }
    }

    fn put(&self, number: u32, peers: &dyn Directory, out: &mut Vec<u8>) {
        if let Some(value) = self {
            value.write(number, peers, out);
        }
    }

    fn take(body: &[u8], number: u32, peers: &mut dyn Directory) -> Result<Option<Self>> {
        <T as Field>::take(body, number, peers).map(Some)
    }
}

#[diagnostic::do_not_recommend]
impl<T: Element> Field for Vec<T> {
    const HOLDS: Holds = <T as Single>::HOLDS;

    fn describe(&self, name: &'static str, fields: &mut Fields) {
        fields.add(name, self.iter().map(T::value).collect::<Vec<_>>());
    }

    fn put(&self, number: u32, peers: &dyn Directory, out: &mut Vec<u8>) {
        for element in self {
            element.write(number, peers, out);
        }
    }

    fn take(body: &[u8], number: u32, peers: &mut dyn Directory) -> Result<Option<Self>> {
        let mut elements = Vec::new();
        let mut fields = FieldReader::new(body);
        while let Some((other, value)) = fields.next()? {
            if other == number {
                elements.push(T::read(value, peers)?);
            }
        }
        Ok(Some(elements))
    }
}

/// Appends the output of `fill` as an embedded message in field `number`.
pub fn put_embedded(out: &mut Vec<u8>, number: u32, fill: impl FnOnce(&mut Vec<u8>)) {
    let mut body = Vec::new();
    fill(&mut body);
    put_bytes_field(out, number, &body);
}

/// Returns the number and body of the last variant in `body` that `format` knows.
pub fn take_variant<'a>(body: &'a [u8], format: &Format) -> Result<(u32, &'a [u8])> {
    let is_known = |number| format.0.iter().any(|known| known.0 == number);
    let (number, value) = last(body, is_known)?.ok_or(UNKNOWN_VARIANT)?;
    Ok((number, value.bytes()?))
}

/// Checks that `body` is a sequence of protobuf fields.
pub fn validate(body: &[u8]) -> Result<()> {
    last(body, |_| false).map(drop)
}

/// Returns the last field of `body` whose number matches `is_wanted`.
fn last(body: &[u8], is_wanted: impl Fn(u32) -> bool) -> Result<Option<(u32, FieldValue<'_>)>> {
    let mut found = None;
    let mut fields = FieldReader::new(body);
    while let Some(field) = fields.next()? {
        if is_wanted(field.0) {
            found = Some(field);
        }
    }
    Ok(found)
}

impl<T: Body> Single for T {
    const HOLDS: Holds = Holds::Message(T::FORMAT);

    /// Records have no nested fields, so this is a list: the variant's name, if any, then the
    /// fields' values. A variant without values is just its name.
    fn value(&self) -> Value {
        let fields = Fields::of(self);
        if T::IS_ENUM && fields.is_empty() {
            return self.name().into();
        }
        let name = T::IS_ENUM.then(|| Value::from(self.name()));
        let values = fields.iter().map(|field| field.value.to_value());
        Value::List(name.into_iter().chain(values).collect())
    }

    fn write(&self, number: u32, peers: &dyn Directory, out: &mut Vec<u8>) {
        put_embedded(out, number, |body| self.put_body(peers, body));
    }

    fn read(value: FieldValue<'_>, peers: &mut dyn Directory) -> Result<Self> {
        T::take_body(value.bytes()?, peers)
    }
}

/// Implements [`Single`] for varints, given the conversions to a record's value, to `u64` and from
/// `u64`.
macro_rules! varints {
    ($($type:ty: $holds:ident, $value:expr, $to:expr, $from:expr;)*) => {$(
        impl Single for $type {
            const HOLDS: Holds = Holds::$holds;

            fn value(&self) -> Value {
                $value(*self)
            }

            fn write(&self, number: u32, _: &dyn Directory, out: &mut Vec<u8>) {
                put_varint_field(out, number, $to(*self));
            }

            fn read(value: FieldValue<'_>, _: &mut dyn Directory) -> Result<Self> {
                value.varint().map($from)?.ok_or(OUT_OF_RANGE)
            }
        }
    )*};
}

varints! {
    bool: Flag, Value::Bool, u64::from, |n| (n <= 1).then_some(n == 1);
    u8: Number, unsigned, u64::from, |n| n.try_into().ok();
    u16: Number, unsigned, u64::from, |n| n.try_into().ok();
    u32: Number, unsigned, u64::from, |n| n.try_into().ok();
    u64: Number, unsigned, u64::from, Some;
    Time: Number, Value::Time, Time::as_nanos, |n| Some(Time::from_nanos(n));
    Duration: Number, Value::Duration, saturating_nanos, |n| Some(Duration::from_nanos(n));
}

fn unsigned(number: impl Into<u64>) -> Value {
    Value::Number(number.into())
}

fn saturating_nanos(duration: Duration) -> u64 {
    duration.as_nanos().try_into().unwrap_or(u64::MAX)
}

impl Single for f64 {
    const HOLDS: Holds = BYTES;

    fn value(&self) -> Value {
        Value::Real(*self)
    }

    fn write(&self, number: u32, _: &dyn Directory, out: &mut Vec<u8>) {
        put_varint(out, u64::from(number) << 3 | 1);
        out.extend_from_slice(&self.to_le_bytes());
    }

    fn read(value: FieldValue<'_>, _: &mut dyn Directory) -> Result<Self> {
        match value {
            FieldValue::Fixed64(bits) => Ok(f64::from_bits(bits)),
            other => Err(WireError::WireType(other.wire_type())),
        }
    }
}

impl Single for String {
    const HOLDS: Holds = BYTES;

    fn value(&self) -> Value {
        Value::Text(self.clone())
    }

    fn write(&self, number: u32, _: &dyn Directory, out: &mut Vec<u8>) {
        put_bytes_field(out, number, self.as_bytes());
    }

    fn read(value: FieldValue<'_>, _: &mut dyn Directory) -> Result<Self> {
        let text = str::from_utf8(value.bytes()?).map_err(|_| NOT_UTF8)?;
        Ok(text.to_owned())
    }
}

impl Single for Vec<u8> {
    const HOLDS: Holds = BYTES;

    fn value(&self) -> Value {
        Value::Bytes(self.clone())
    }

    fn write(&self, number: u32, _: &dyn Directory, out: &mut Vec<u8>) {
        put_bytes_field(out, number, self);
    }

    fn read(value: FieldValue<'_>, _: &mut dyn Directory) -> Result<Self> {
        Ok(value.bytes()?.to_vec())
    }
}

impl<const N: usize> Single for [u8; N] {
    const HOLDS: Holds = BYTES;

    fn value(&self) -> Value {
        Value::Bytes(self.to_vec())
    }

    fn write(&self, number: u32, _: &dyn Directory, out: &mut Vec<u8>) {
        put_bytes_field(out, number, self);
    }

    fn read(value: FieldValue<'_>, _: &mut dyn Directory) -> Result<Self> {
        value.bytes()?.try_into().map_err(|_| WRONG_LENGTH)
    }
}

impl Single for Key {
    const HOLDS: Holds = BYTES;

    fn value(&self) -> Value {
        Value::Key(*self)
    }

    fn write(&self, number: u32, peers: &dyn Directory, out: &mut Vec<u8>) {
        self.to_bytes().write(number, peers, out);
    }

    fn read(value: FieldValue<'_>, peers: &mut dyn Directory) -> Result<Self> {
        Single::read(value, peers).map(Key::from_bytes)
    }
}

impl Single for Peer {
    const HOLDS: Holds = Holds::Message(&PEER);

    fn value(&self) -> Value {
        Value::Peer(*self)
    }

    fn write(&self, number: u32, peers: &dyn Directory, out: &mut Vec<u8>) {
        put_peer(out, number, *self, peers);
    }

    fn read(value: FieldValue<'_>, peers: &mut dyn Directory) -> Result<Self> {
        take_peer(value.bytes()?, peers)
    }
}

impl<T: Body> Element for T {}
impl<const N: usize> Element for [u8; N] {}
impl Element for bool {}
impl Element for u16 {}
impl Element for u32 {}
impl Element for u64 {}
impl Element for f64 {}
impl Element for Time {}
impl Element for Duration {}
impl Element for String {}
impl Element for Vec<u8> {}
impl Element for Key {}
impl Element for Peer {}
