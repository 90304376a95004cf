//! The records of a group's members, and the control items that pass them on.

use core::ops::RangeInclusive;
use core::time::Duration;
use std::collections::BTreeMap;

use bytes::Bytes;
use peerglass_core::wire::{FieldReader, WireError, put_bytes_field, put_varint_field};

use super::wire::{Interest, Notice, Version};
use crate::group::Group;
use crate::keys::{PublicKey, Secret};
use crate::member::Sighting;

const DOMAIN: &str = "mail-member-v1";

/// Returns the first bytes of a key, which sort as the keys do.
pub(super) fn prefix(key: PublicKey) -> u64 {
    let [a, b, c, d, e, f, g, h, ..] = key.to_bytes();
    u64::from_be_bytes([a, b, c, d, e, f, g, h])
}

/// Returns the part of a list that its owner signs: what still holds while the owner is away.
/// Other members encode it again, so a field that a later version adds must stay out of it.
pub(super) fn durable_part<'a>(
    version: Version,
    list: impl Iterator<Item = &'a Interest>,
) -> Notice {
    let closed = |it: &Interest| Interest {
        is_open: false,
        ..it.clone()
    };
    Notice {
        version,
        list: Some(list.filter(|it| it.is_durable).map(closed).collect()),
        ..Notice::default()
    }
}

/// The signature covers the invitation, so it also proves that its owner has that.
fn signed_bytes(notice: &Notice, group: Group) -> Vec<u8> {
    let part = durable_part(notice.version, notice.list.iter().flatten());
    [&group.fingerprint()[..], &part.encode()].concat()
}

pub(super) fn sign(notice: &Notice, secret: &Secret, group: Group) -> [u8; 64] {
    secret.sign_with_domain(DOMAIN, &signed_bytes(notice, group))
}

/// Returns the part of a notice that `owner` has signed, with the signature.
pub(super) fn verify(notice: &Notice, owner: PublicKey, group: Group) -> Option<Notice> {
    let is_valid =
        owner.verify_with_domain(DOMAIN, &signed_bytes(notice, group), &notice.signature?);
    is_valid.then(|| Notice {
        signature: notice.signature,
        ..durable_part(notice.version, notice.list.iter().flatten())
    })
}

/// What one member knows of another. In a request, it has no card and only the list's version.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) card: Bytes,
    /// The member's durable subscriptions. Members up to version 0.1.4 do not sign theirs.
    pub(super) notice: Notice,
    pub(super) sighting: Sighting,
    pub(super) is_present: bool,
}

/// A request with the sender's records in a range of keys, or the reply with any better ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Page {
    /// Random, and repeated by the reply, so that an old sighting cannot be replayed.
    pub(super) id: u64,
    pub(super) is_reply: bool,
    /// Whether the request is also for members without a durable subscription.
    pub(super) wants_all: bool,
    /// The size in bytes at which the page and its reply are full.
    pub(super) room: usize,
    /// The [`prefix`]es that it covers. A full reply ends before its request does.
    pub(super) range: RangeInclusive<u64>,
    pub(super) records: BTreeMap<u64, Record>,
}

impl Record {
    pub(super) fn encode(&self, prefix: u64) -> Vec<u8> {
        let mut out = Vec::new();
        put_varint_field(&mut out, 1, prefix);
        put_bytes_field(&mut out, 2, &self.card);
        put_bytes_field(&mut out, 3, &self.notice.encode());
        put_varint_field(&mut out, 4, self.sighting.age.as_secs());
        put_varint_field(&mut out, 5, self.sighting.absence.as_secs());
        put_varint_field(&mut out, 6, self.is_present.into());
        out
    }

    fn decode(bytes: &[u8]) -> Result<(u64, Self), WireError> {
        let duration = |secs: u64| Duration::from_secs(secs.min(u32::MAX.into()));
        let (mut prefix, mut record) = (0, Self::default());
        let mut fields = FieldReader::new(bytes);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => prefix = value.varint()?,
                2 => record.card = Bytes::copy_from_slice(value.bytes()?),
                3 => record.notice = Notice::decode(value.bytes()?)?,
                4 => record.sighting.age = duration(value.varint()?),
                5 => record.sighting.absence = duration(value.varint()?),
                6 => record.is_present = value.varint()? != 0,
                _ => {}
            }
        }
        Ok((prefix, record))
    }
}

impl Page {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_varint_field(&mut out, 1, self.id);
        put_varint_field(&mut out, 2, self.is_reply.into());
        put_varint_field(&mut out, 3, self.wants_all.into());
        put_varint_field(&mut out, 4, *self.range.start());
        put_varint_field(&mut out, 5, *self.range.end());
        put_varint_field(&mut out, 6, self.room as u64);
        for (prefix, record) in &self.records {
            put_bytes_field(&mut out, 7, &record.encode(*prefix));
        }
        out
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        let mut numbers = [0; 6];
        let mut records = BTreeMap::new();
        let mut fields = FieldReader::new(bytes);
        while let Some((field, value)) = fields.next()? {
            match field {
                1..=6 => numbers[field as usize - 1] = value.varint()?,
                7 => records.extend([Record::decode(value.bytes()?)?]),
                _ => {}
            }
        }
        let [id, is_reply, wants_all, first, last, room] = numbers;
        Ok(Self {
            id,
            is_reply: is_reply != 0,
            wants_all: wants_all != 0,
            room: room as usize,
            range: first..=last,
            records,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_counts_only_as_its_owner_has_signed_it_for_this_group() {
        let (owner, group) = (Secret::new(&[1; 32]), Group::new(b"ours"));
        let interest = |id, is_durable| Interest {
            id,
            is_durable,
            ..Interest::default()
        };
        let mut notice = Notice {
            list: Some(vec![interest(1, true), interest(2, false)]),
            ..Notice::default()
        };
        notice.signature = Some(sign(&notice, &owner, group));
        let passed_on = verify(&notice, owner.public(), group).unwrap();
        assert_eq!(passed_on.list, Some(vec![interest(1, true)]));
        assert!(verify(&passed_on, owner.public(), group).is_some());
        assert_eq!(verify(&notice, owner.public(), Group::new(b"theirs")), None);
        assert_eq!(verify(&notice, Secret::new(&[2; 32]).public(), group), None);
        let changes: [fn(&mut Notice); 2] = [|it| it.version.1 += 1, |it| it.list = Some(vec![])];
        for change in changes {
            let mut forged = notice.clone();
            change(&mut forged);
            assert_eq!(verify(&forged, owner.public(), group), None);
        }
    }
}
