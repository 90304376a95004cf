//! [`Entry`]: a record of which the index holds a copy.

use std::borrow::Cow;
use std::cell::OnceCell;

use peerglass_core::{Peer, Time, Value};

use crate::Kind;
use crate::filter::Look;
use crate::read::fields_from_json;

/// The columns that many records share. Forms are numbered in order of appearance.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Form {
    pub(super) kind: Kind,
    pub(super) protocol: Option<String>,
    pub(super) name: Option<String>,
    pub(super) has_fields: bool,
}

/// A record as it is stored, without the size of a message.
#[derive(Clone, Copy, Debug)]
pub(super) struct StoredRecord<'a> {
    pub(super) form: usize,
    pub(super) seq: u64,
    pub(super) time: u64,
    pub(super) peer: Peer,
    /// The sequence number minus that of the cause.
    pub(super) since_cause: Option<u64>,
    pub(super) other: Option<Peer>,
    pub(super) operation: u32,
    pub(super) why: Option<&'a [u8]>,
    /// Its fields; empty if they are not needed.
    pub(super) json: &'a [u8],
}

impl<'a> StoredRecord<'a> {
    pub(super) fn new(record: &'a impl Look, form: usize, json: &'a [u8]) -> Self {
        Self {
            form,
            seq: record.seq(),
            time: record.time().as_nanos(),
            peer: record.peer(),
            since_cause: record.cause().map(|it| record.seq().wrapping_sub(it)),
            other: record.other(),
            operation: record.operation_number().unwrap_or_default(),
            why: record.why().map(str::as_bytes),
            json,
        }
    }

    #[inline]
    pub(super) fn entry(&'a self, forms: &'a [Form]) -> Option<Entry<'a>> {
        Some(Entry {
            form: forms.get(self.form)?,
            json: match self.json {
                [] => "{}",
                json => str::from_utf8(json).ok()?,
            },
            fields: OnceCell::new(),
            copy: self,
        })
    }
}

/// A stored copy joined with its form, so that it can be read as a record.
pub(super) struct Entry<'a> {
    pub(super) form: &'a Form,
    copy: &'a StoredRecord<'a>,
    json: &'a str,
    fields: OnceCell<Vec<(String, Value)>>,
}

impl Entry<'_> {
    fn parsed(&self) -> &[(String, Value)] {
        let parse = || fields_from_json(self.json).unwrap_or_default();
        self.fields.get_or_init(parse)
    }
}

impl Look for Entry<'_> {
    fn seq(&self) -> u64 {
        self.copy.seq
    }
    fn time(&self) -> Time {
        Time::from_nanos(self.copy.time)
    }
    fn peer(&self) -> Peer {
        self.copy.peer
    }
    fn cause(&self) -> Option<u64> {
        Some(self.copy.seq.wrapping_sub(self.copy.since_cause?))
    }
    fn kind(&self) -> &str {
        self.form.kind.name()
    }
    fn which(&self) -> Option<Kind> {
        Some(self.form.kind)
    }
    fn other(&self) -> Option<Peer> {
        self.copy.other
    }
    fn protocol(&self) -> Option<&str> {
        self.form.protocol.as_deref()
    }
    fn name(&self) -> Option<&str> {
        self.form.name.as_deref()
    }
    fn bytes(&self) -> Option<u64> {
        None
    }
    fn why(&self) -> Option<&str> {
        str::from_utf8(self.copy.why?).ok()
    }
    fn operation(&self) -> Option<Cow<'_, str>> {
        Some(format!("{}#{}", self.protocol()?, self.operation_number()?).into())
    }
    fn field(&self, name: &str) -> Option<Cow<'_, Value>> {
        let found = self.parsed().iter().find(|(own, _)| own == name);
        found.map(|(_, value)| Cow::Borrowed(value))
    }
    fn fields(&self, visitor: &mut dyn FnMut(&str, &Value) -> bool) -> bool {
        self.parsed()
            .iter()
            .any(|(name, value)| visitor(name, value))
    }
    fn operation_number(&self) -> Option<u32> {
        (self.form.kind == Kind::Step).then_some(self.copy.operation)
    }
    fn fields_json(&self) -> Option<&str> {
        Some(self.json)
    }
}
