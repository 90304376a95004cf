//! [`Codec`]: the encoding of an index. Numbers are LEB128, and a list is prefixed with its length.

use peerglass_core::Peer;

use super::super::attribution::{Handler, Tag};
use super::super::operation_id::OperationId;
use super::Head;
use super::entry::{Form, StoredRecord};
use super::lifetimes::Steps;
use crate::Kind;
use crate::replay::tables::NoteKind;

pub(super) trait Codec<'a>: Sized {
    fn put(&self, out: &mut Vec<u8>);
    fn take(bytes: &mut &'a [u8]) -> Option<Self>;
}

/// Decodes values that follow one another.
pub(super) fn each<'a, T: Codec<'a>>(mut bytes: &'a [u8]) -> impl Iterator<Item = T> {
    std::iter::from_fn(move || T::take(&mut bytes))
}

impl Codec<'_> for u64 {
    #[inline]
    fn put(&self, out: &mut Vec<u8>) {
        let mut rest = *self;
        while rest > 0x7f {
            out.push(rest as u8 | 0x80);
            rest >>= 7;
        }
        out.push(rest as u8);
    }

    #[inline]
    fn take(bytes: &mut &[u8]) -> Option<Self> {
        let mut number = 0;
        let mut shift = 0;
        loop {
            let byte = *bytes.split_off_first()?;
            number |= u64::from(byte & 0x7f).checked_shl(shift)?;
            if byte < 0x80 {
                return Some(number);
            }
            shift += 7;
        }
    }
}

/// Encodes types as a number, given the conversions to it and from it.
macro_rules! numbers {
    ($($type:ty: $to:expr, $from:expr;)+) => {$(
        impl Codec<'_> for $type {
            #[inline]
            fn put(&self, out: &mut Vec<u8>) {
                u64::put(&$to(*self), out);
            }

            #[inline]
            fn take(bytes: &mut &[u8]) -> Option<Self> {
                u64::take(bytes).and_then($from)
            }
        }
    )+};
}

const NOTES: [NoteKind; 5] = {
    use NoteKind::{Command, Decision, Event, Fault, Violation};
    [Decision, Event, Command, Fault, Violation]
};

numbers! {
    bool: u64::from, |it| Some(it > 0);
    u8: u64::from, |it| it.try_into().ok();
    u32: u64::from, |it| it.try_into().ok();
    usize: |it| it as u64, |it| it.try_into().ok();
    Peer: |Peer(it)| u64::from(it), |it| it.try_into().ok().map(Peer);
    Kind: |it| it as u64, |it| Kind::ALL.get(it as usize).copied();
    NoteKind: |it| it as u64, |it| NOTES.into_iter().find(|kind| *kind as u64 == it);
}

/// Encodes structs as their fields.
macro_rules! structs {
    ($($type:ty: $($field:ident),+;)+) => {$(
        impl<'a> Codec<'a> for $type {
            fn put(&self, out: &mut Vec<u8>) {
                $(self.$field.put(out);)+
            }

            #[inline]
            fn take(bytes: &mut &'a [u8]) -> Option<Self> {
                Some(Self { $($field: Codec::take(bytes)?),+ })
            }
        }
    )+};
}

structs! {
    Head: records, last, time, changed, duplicated, has_all_states, is_keyframe;
    Form: kind, protocol, name, has_fields;
    StoredRecord<'a>: form, seq, time, peer, since_cause, other, operation, why, json;
    OperationId: peer, protocol, number;
    Tag: name, is_owned;
    Handler: input, inherited, announced, claimed;
    Steps: first, outcome, last, needs_all_steps;
}

impl<'a> Codec<'a> for &'a [u8] {
    fn put(&self, out: &mut Vec<u8>) {
        self.len().put(out);
        out.extend_from_slice(self);
    }

    #[inline]
    fn take(bytes: &mut &'a [u8]) -> Option<Self> {
        let length = usize::take(bytes)?;
        bytes.split_off(..length)
    }
}

impl Codec<'_> for String {
    fn put(&self, out: &mut Vec<u8>) {
        self.as_bytes().put(out);
    }

    fn take(bytes: &mut &[u8]) -> Option<Self> {
        Some(str::from_utf8(Codec::take(bytes)?).ok()?.to_owned())
    }
}

impl<'a, T: Codec<'a>> Codec<'a> for Option<T> {
    fn put(&self, out: &mut Vec<u8>) {
        self.is_some().put(out);
        self.iter().for_each(|value| value.put(out));
    }

    #[inline]
    fn take(bytes: &mut &'a [u8]) -> Option<Self> {
        match bytes.split_off_first()? {
            0 => Some(None),
            _ => T::take(bytes).map(Some),
        }
    }
}

impl<'a, T: Codec<'a>> Codec<'a> for Vec<T> {
    fn put(&self, out: &mut Vec<u8>) {
        self.len().put(out);
        self.iter().for_each(|item| item.put(out));
    }

    fn take(bytes: &mut &'a [u8]) -> Option<Self> {
        (0..usize::take(bytes)?).map(|_| T::take(bytes)).collect()
    }
}

impl<'a, A: Codec<'a>, B: Codec<'a>> Codec<'a> for (A, B) {
    #[inline]
    fn put(&self, out: &mut Vec<u8>) {
        self.0.put(out);
        self.1.put(out);
    }

    #[inline]
    fn take(bytes: &mut &'a [u8]) -> Option<Self> {
        Some((A::take(bytes)?, B::take(bytes)?))
    }
}
