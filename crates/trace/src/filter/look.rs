//! [`Look`]: read access to a record, independent of how it is stored.

use std::borrow::Cow;

use peerglass_core::show::STATE;
use peerglass_core::{Fields, Peer, Time, Value};
use peerglass_record::internal::{AMOUNT, MESSAGE, PROTOCOL, sign, signed};

use crate::{Kind, Row, View};

/// A record that a filter can inspect without copying it. A column is `None` where it does not
/// apply.
///
/// A filter reads only what it needs, so `operation`, `field` and `fields` may be expensive.
pub trait Look {
    /// Returns the sequence number.
    fn seq(&self) -> u64;
    /// Returns the timestamp.
    fn time(&self) -> Time;
    /// Returns the peer that the record belongs to.
    fn peer(&self) -> Peer;
    /// Returns the sequence number of the record that caused this one.
    fn cause(&self) -> Option<u64>;
    /// Returns the kind: one of [`What::NAMES`](crate::What::NAMES).
    fn kind(&self) -> &str;
    /// Returns the kind as a [`Kind`]; `None` if this version does not know it.
    fn which(&self) -> Option<Kind> {
        Kind::named(self.kind())
    }
    /// Returns the other peer.
    fn other(&self) -> Option<Peer>;
    /// Returns the protocol of the message, timer or step.
    fn protocol(&self) -> Option<&str>;
    /// Returns the name of the message, command, event, timer, step or fault.
    fn name(&self) -> Option<&str>;
    /// Returns a message's size on the wire.
    fn bytes(&self) -> Option<u64>;
    /// Returns the reason or detail.
    fn why(&self) -> Option<&str>;
    /// Returns the operation that a step belongs to, as `protocol#number`.
    fn operation(&self) -> Option<Cow<'_, str>>;
    /// Returns the value of the first field called `name`.
    fn field(&self, name: &str) -> Option<Cow<'_, Value>>;
    /// Calls `visitor` for each field until it returns `true`, and returns whether it did.
    fn fields(&self, visitor: &mut dyn FnMut(&str, &Value) -> bool) -> bool;
    /// Returns the number in the operation's name.
    #[doc(hidden)]
    fn operation_number(&self) -> Option<u32> {
        self.operation()?.rsplit_once('#')?.1.parse().ok()
    }
    /// Returns whether this is a record of a field of the peer's state.
    #[doc(hidden)]
    fn is_state(&self) -> bool {
        self.protocol() == Some(STATE.protocol) && self.operation_number() == Some(STATE.number)
    }
    /// Returns whether this is a [correction](peerglass_record::internal#corrections). This needs
    /// no contents.
    #[doc(hidden)]
    fn is_correction(&self) -> bool {
        self.name().and_then(sign).is_some() && self.is_state()
    }
    /// Returns the bytes that this record adds to its peer's outbound traffic: those actually
    /// transmitted (not those remaining). Every view counts traffic with this.
    #[doc(hidden)]
    fn bytes_left(&self) -> i64 {
        match self.which() {
            Some(Kind::Sent) => self
                .bytes()
                .map_or(0, |it| it.try_into().unwrap_or(i64::MAX)),
            Some(Kind::Step) if self.is_correction() => {
                let amount = self.name().zip(self.field(AMOUNT));
                amount
                    .and_then(|(name, amount)| signed(name, &amount))
                    .unwrap_or(0)
            }
            _ => 0,
        }
    }
    /// Returns the protocol and name of the messages that a correction applies to, as one string.
    #[doc(hidden)]
    fn corrected_type(&self) -> String {
        let [protocol, name] =
            [PROTOCOL, MESSAGE].map(|field| match self.field(field).as_deref() {
                Some(Value::Text(text)) => text.clone(),
                _ => String::new(),
            });
        format!("{protocol} {name}").trim_start().to_owned()
    }
    /// Returns the fields as JSON text, if they are stored that way.
    #[doc(hidden)]
    fn fields_json(&self) -> Option<&str> {
        None
    }
    /// Returns the record as a row, which may lack the wire bytes.
    #[doc(hidden)]
    fn as_row(&self) -> Cow<'_, Row> {
        let mut row = self.bare_row();
        self.fields(&mut |name, value| {
            row.fields.push((name.to_owned(), value.clone()));
            false
        });
        Cow::Owned(row)
    }
    /// Returns the record as a row without fields.
    #[doc(hidden)]
    fn bare_row(&self) -> Row {
        Row {
            seq: self.seq(),
            time: self.time(),
            peer: self.peer(),
            cause: self.cause(),
            kind: self.kind().to_owned(),
            other: self.other(),
            protocol: self.protocol().map(str::to_owned),
            name: self.name().map(str::to_owned),
            bytes: self.bytes(),
            why: self.why().map(str::to_owned),
            operation: self.operation().map(Cow::into_owned),
            fields: Vec::new(),
            wire: None,
        }
    }
}

impl Look for View<'_> {
    fn seq(&self) -> u64 {
        self.seq
    }
    fn time(&self) -> Time {
        self.time
    }
    fn peer(&self) -> Peer {
        self.peer
    }
    fn cause(&self) -> Option<u64> {
        self.cause
    }
    fn kind(&self) -> &str {
        self.kind
    }
    fn other(&self) -> Option<Peer> {
        self.other
    }
    fn protocol(&self) -> Option<&str> {
        self.protocol
    }
    fn name(&self) -> Option<&str> {
        self.name
    }
    fn bytes(&self) -> Option<u64> {
        self.bytes
    }
    fn why(&self) -> Option<&str> {
        self.why
    }
    fn operation(&self) -> Option<Cow<'_, str>> {
        self.operation.map(|operation| operation.to_string().into())
    }
    fn operation_number(&self) -> Option<u32> {
        Some(self.operation?.number)
    }
    fn field(&self, name: &str) -> Option<Cow<'_, Value>> {
        self.fields?.get(name).map(Cow::Owned)
    }
    fn fields(&self, visitor: &mut dyn FnMut(&str, &Value) -> bool) -> bool {
        self.fields
            .into_iter()
            .flat_map(Fields::iter)
            .any(|field| visitor(field.name, &field.value.to_value()))
    }
}

impl Look for Row {
    fn seq(&self) -> u64 {
        self.seq
    }
    fn time(&self) -> Time {
        self.time
    }
    fn peer(&self) -> Peer {
        self.peer
    }
    fn cause(&self) -> Option<u64> {
        self.cause
    }
    fn kind(&self) -> &str {
        &self.kind
    }
    fn other(&self) -> Option<Peer> {
        self.other
    }
    fn protocol(&self) -> Option<&str> {
        self.protocol.as_deref()
    }
    fn name(&self) -> Option<&str> {
        self.name.as_deref()
    }
    fn bytes(&self) -> Option<u64> {
        self.bytes
    }
    fn why(&self) -> Option<&str> {
        self.why.as_deref()
    }
    fn operation(&self) -> Option<Cow<'_, str>> {
        self.operation.as_deref().map(Cow::Borrowed)
    }
    fn field(&self, name: &str) -> Option<Cow<'_, Value>> {
        Row::field(self, name).map(Cow::Borrowed)
    }
    fn fields(&self, visitor: &mut dyn FnMut(&str, &Value) -> bool) -> bool {
        self.fields.iter().any(|(name, value)| visitor(name, value))
    }
    fn as_row(&self) -> Cow<'_, Row> {
        Cow::Borrowed(self)
    }
}
