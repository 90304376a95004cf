//! Lists of interests, and the control items that carry them.

use peerglass_core::Time;
use peerglass_core::wire::{FieldReader, WireError, put_bytes_field, put_varint_field};

use super::report::MAX_PREFETCH;
use crate::keys::PublicKey;

/// The maximum [`size`] of a list. It is sent whole, so it has to fit into a few frames.
pub(super) const MAX_LIST: usize = 8 << 10;
/// The overhead that is counted for each interest, in addition to its pattern and group.
pub(super) const OVERHEAD: usize = 16;

/// A peer's key and a subscription id. A publisher stores the subscriber's key here, and a
/// subscriber the publisher's.
pub(super) type Member = (PublicKey, u64);

/// Returns the range of the subscriptions of one peer.
pub(super) const fn of_peer(peer: PublicKey) -> core::ops::RangeInclusive<Member> {
    (peer, 0)..=(peer, u64::MAX)
}

/// Orders the lists of one peer: the edition of its card, which grows with each start, and a counter
/// of changes.
pub(super) type Version = (u64, u64);

/// A subscription, as publishers see it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Interest {
    /// Random, so that no copy reaches a later subscription.
    pub(super) id: u64,
    pub(super) pattern: String,
    /// The name of its queue group, if any.
    pub(super) queue: Option<String>,
    pub(super) is_durable: bool,
    /// Whether the application reads it.
    pub(super) is_open: bool,
    /// The number of jobs that it holds at once. Zero: it takes copies instead.
    pub(super) prefetch: u32,
    /// Whether it accepts transient publications. False up to version 0.1.2.
    pub(super) takes_transient: bool,
    /// Whether it reports which jobs its application has read. False up to 0.1.3.
    pub(super) reports_begun: bool,
    /// Whether it answers batches, and reports when its reader is behind. False up to 0.1.3.
    pub(super) reports_backlog: bool,
}

pub(super) fn size<'a>(list: impl IntoIterator<Item = &'a Interest>) -> usize {
    let size =
        |it: &Interest| OVERHEAD + it.pattern.len() + it.queue.as_ref().map_or(0, String::len);
    list.into_iter().map(size).sum()
}

impl Interest {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_varint_field(&mut out, 1, self.id);
        put_bytes_field(&mut out, 2, self.pattern.as_bytes());
        if let Some(queue) = &self.queue {
            put_bytes_field(&mut out, 3, queue.as_bytes());
        }
        put_varint_field(&mut out, 4, self.is_durable.into());
        put_varint_field(&mut out, 5, self.is_open.into());
        put_varint_field(&mut out, 6, self.prefetch.into());
        put_varint_field(&mut out, 7, self.takes_transient.into());
        if self.reports_begun {
            put_varint_field(&mut out, 12, 1);
        }
        put_varint_field(&mut out, 15, self.reports_backlog.into());
        out
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        let mut interest = Self::default();
        let mut fields = FieldReader::new(bytes);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => interest.id = value.varint()?,
                2 => interest.pattern = text(value.bytes()?)?,
                3 => interest.queue = Some(text(value.bytes()?)?),
                4 => interest.is_durable = value.varint()? != 0,
                5 => interest.is_open = value.varint()? != 0,
                6 => interest.prefetch = value.varint()?.min(MAX_PREFETCH.into()) as u32,
                7 => interest.takes_transient = value.varint()? != 0,
                12 => interest.reports_begun = value.varint()? != 0,
                15 => interest.reports_backlog = value.varint()? != 0,
                _ => {}
            }
        }
        Ok(interest)
    }
}

pub(super) fn text(bytes: &[u8]) -> Result<String, WireError> {
    String::from_utf8(bytes.to_vec()).map_err(|_| WireError::Invalid("a name is not UTF-8"))
}

/// The time in which a publisher has made every copy for a member's durable subscriptions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Session {
    /// The publisher's date, which only identifies and orders its sessions.
    pub(super) began: Time,
    pub(super) follows_expiry: bool,
}

/// The control item that carries a list. Only a group's members use the last three fields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Notice {
    /// The version of the sender's list.
    pub(super) version: Version,
    /// That list, if the receiver is known to lack it.
    pub(super) list: Option<Vec<Interest>>,
    /// The version of the receiver's list that is on the sender's disk.
    pub(super) known: Version,
    /// Whether the sender waits for an answer.
    pub(super) requests_reply: bool,
    /// The owner's signature of the durable part of `list`.
    pub(super) signature: Option<[u8; 64]>,
    /// The digest of all durable subscriptions that the sender knows.
    pub(super) digest: Option<u64>,
    /// The sender's session with the receiver.
    pub(super) session: Option<Session>,
}

impl Notice {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_varint_field(&mut out, 1, self.version.0);
        put_varint_field(&mut out, 2, self.version.1);
        put_varint_field(&mut out, 3, self.known.0);
        put_varint_field(&mut out, 4, self.known.1);
        put_varint_field(&mut out, 5, self.requests_reply.into());
        put_varint_field(&mut out, 6, self.list.is_some().into());
        for interest in self.list.iter().flatten() {
            put_bytes_field(&mut out, 7, &interest.encode());
        }
        if let Some(signature) = &self.signature {
            put_bytes_field(&mut out, 8, signature);
        }
        if let Some(digest) = self.digest {
            put_varint_field(&mut out, 9, digest);
        }
        if let Some(session) = self.session {
            put_varint_field(&mut out, 10, session.began.as_nanos());
            put_varint_field(&mut out, 11, session.follows_expiry.into());
        }
        out
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        let mut notice = Self::default();
        let mut fields = FieldReader::new(bytes);
        let mut has_list = false;
        let mut list = Vec::new();
        let mut used = 0;
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => notice.version.0 = value.varint()?,
                2 => notice.version.1 = value.varint()?,
                3 => notice.known.0 = value.varint()?,
                4 => notice.known.1 = value.varint()?,
                5 => notice.requests_reply = value.varint()? != 0,
                6 => has_list = value.varint()? != 0,
                7 => {
                    list.push(Interest::decode(value.bytes()?)?);
                    used += size(list.last());
                    if used > MAX_LIST {
                        return Err(WireError::Invalid("a list of interests is too long"));
                    }
                }
                8 => notice.signature = value.bytes()?.try_into().ok(),
                9 => notice.digest = Some(value.varint()?),
                10 => {
                    notice.session.get_or_insert_default().began = Time::from_nanos(value.varint()?)
                }
                11 => notice.session.get_or_insert_default().follows_expiry = value.varint()? != 0,
                _ => {}
            }
        }
        notice.list = has_list.then_some(list);
        Ok(notice)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_notice_round_trips_unless_its_list_is_too_long(
            (version, known, id) in any::<(Version, Version, u64)>(),
            [requests_reply, is_durable, is_open, takes_transient] in any::<[bool; 4]>(),
            [reports_begun, reports_backlog] in any::<[bool; 2]>(),
            prefetch in 0..=MAX_PREFETCH,
            pattern: String,
            queue: Option<String>,
            (digest, signature, began) in any::<(Option<u64>, Option<[u8; 64]>, Option<u64>)>(),
        ) {
            let began = began.map(Time::from_nanos);
            let session = began.map(|began| Session { began, follows_expiry: is_open });
            let interest = Interest {
                id, pattern, queue, is_durable, is_open, prefetch, takes_transient, reports_begun,
                reports_backlog,
            };
            let most = MAX_LIST / size([&interest]);
            for length in [None, Some(0), Some(most), Some(most + 1)] {
                let list = length.map(|length| vec![interest.clone(); length]);
                let notice = Notice {
                    version, list, known, requests_reply, signature, digest, session,
                };
                let decoded = Notice::decode(&notice.encode()).ok();
                prop_assert_eq!(decoded, (length <= Some(most)).then_some(notice));
            }
        }
    }
}
