//! [`Look`]: what a filter asks of a record, whoever holds it.

use std::borrow::Cow;

use peerglass_core::show::STATE;
use peerglass_core::{Fields, Peer, Time, Value};
use peerglass_record::internal::{AMOUNT, MESSAGE, PROTOCOL, sign, signed};

use crate::{Kind, Row, View};

/// A record that a filter can look at, without its being copied for that. A column is `None` where
/// it has no meaning.
///
/// A filter asks for what it needs and no more: `operation`, `field` and `fields` may be as slow as
/// they have to be.
pub trait Look {
    /// Its number.
    fn seq(&self) -> u64;
    /// When.
    fn time(&self) -> Time;
    /// Whose.
    fn peer(&self) -> Peer;
    /// The record that led to it.
    fn cause(&self) -> Option<u64>;
    /// What kind: one of [`What::NAMES`](crate::What::NAMES).
    fn kind(&self) -> &str;
    /// The same as a [`Kind`]; `None` for one that this version does not know.
    fn which(&self) -> Option<Kind> {
        Kind::named(self.kind())
    }
    /// The other peer.
    fn other(&self) -> Option<Peer>;
    /// The protocol of the message, timer or step.
    fn protocol(&self) -> Option<&str>;
    /// The name of the message, command, event, timer, step or fault.
    fn name(&self) -> Option<&str>;
    /// A message's size on the wire.
    fn bytes(&self) -> Option<u64>;
    /// The reason or detail.
    fn why(&self) -> Option<&str>;
    /// The operation that a step belongs to, as `protocol#number`.
    fn operation(&self) -> Option<Cow<'_, str>>;
    /// The value of the field called `name`; of several, the first.
    fn field(&self, name: &str) -> Option<Cow<'_, Value>>;
    /// Shows all fields to `see`, one after the other, until it says that it has seen enough;
    /// whether it said so.
    fn fields(&self, see: &mut dyn FnMut(&str, &Value) -> bool) -> bool;
    /// The number in the name of its operation.
    #[doc(hidden)]
    fn operation_number(&self) -> Option<u32> {
        self.operation()?.rsplit_once('#')?.1.parse().ok()
    }
    /// Whether it records a field of its peer's state.
    #[doc(hidden)]
    fn is_state(&self) -> bool {
        self.protocol() == Some(STATE.protocol) && self.operation_number() == Some(STATE.number)
    }
    /// Whether it is a [correction](peerglass_record::internal#corrections). This needs no contents.
    #[doc(hidden)]
    fn is_correction(&self) -> bool {
        self.name().and_then(sign).is_some() && self.is_state()
    }
    /// The bytes that it adds to those that have left its peer. Every view counts with this.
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
    /// The protocol and the name of the messages that a correction is about, as one text.
    #[doc(hidden)]
    fn corrected_type(&self) -> String {
        let [protocol, name] =
            [PROTOCOL, MESSAGE].map(|field| match self.field(field).as_deref() {
                Some(Value::Text(text)) => text.clone(),
                _ => String::new(),
            });
        format!("{protocol} {name}").trim_start().to_owned()
    }
    /// Its fields as JSON text, if that is how it holds them.
    #[doc(hidden)]
    fn fields_json(&self) -> Option<&str> {
        None
    }
    /// The record as a row, which may lack its bytes on the wire.
    #[doc(hidden)]
    fn as_row(&self) -> Cow<'_, Row> {
        let mut row = self.bare_row();
        self.fields(&mut |name, value| {
            row.fields.push((name.to_owned(), value.clone()));
            false
        });
        Cow::Owned(row)
    }
    /// The same without its fields.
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
    fn field(&self, name: &str) -> Option<Cow<'_, Value>> {
        self.fields?.get(name).map(Cow::Owned)
    }
    fn fields(&self, see: &mut dyn FnMut(&str, &Value) -> bool) -> bool {
        self.fields
            .into_iter()
            .flat_map(Fields::iter)
            .any(|field| see(field.name, &field.value.to_value()))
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
    fn fields(&self, see: &mut dyn FnMut(&str, &Value) -> bool) -> bool {
        self.fields.iter().any(|(name, value)| see(name, value))
    }
    fn as_row(&self) -> Cow<'_, Row> {
        Cow::Borrowed(self)
    }
}
