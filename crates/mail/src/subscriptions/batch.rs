//! [`Batch`]: the control item of transient publications, and of the credits for them.

use bytes::Bytes;
use peerglass_core::wire::{FieldReader, WireError, put_bytes_field, put_varint_field};

use crate::headers::Headers;
use crate::labels::{MAX_TOPIC, batch_topic};

/// The memory overhead that is counted for each publication, in addition to its body.
const OVERHEAD: usize = 64;
/// The maximum size of a transient publication.
pub(super) const MAX_LENGTH: usize = 1 << 20;
/// The maximum unread bytes of a stream. Only a publisher that ignores its window reaches it.
pub(super) const MAX_UNREAD: usize = 4 * MAX_LENGTH;

/// Returns the bytes that transient publications count against a flow-control window.
#[must_use]
pub fn cost(bodies: &[Bytes]) -> usize {
    bodies.iter().map(|it| it.len() + OVERHEAD).sum()
}

/// A position in a stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    /// Higher for each later stream of a publisher.
    pub(super) epoch: u64,
    /// The [`cost`] and the number of the publications before it.
    pub(super) offset: u64,
    pub(super) count: u64,
}

/// Publications on one topic. Without any it is a probe, a subscriber's credit or, if it has a
/// topic, a [hint](super::unmatched).
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Batch {
    pub(super) topic: String,
    pub(super) subscription: u64,
    /// The version of the subscriber's list.
    pub(super) version: (u64, u64),
    pub(super) start: Position,
    /// Whether the publisher wants a credit when this batch has been read.
    pub(super) requests_credit: bool,
    /// The unread bytes at which the subscriber reports its reader as behind. Zero: never.
    pub(super) window: u64,
    /// Whether this is a subscriber's flow-control report instead of publications.
    pub(super) is_credit: bool,
    pub(super) progress: Progress,
    pub(super) headers: Headers,
    pub(super) bodies: Vec<Bytes>,
}

/// The fields of a credit besides the read offset and the loss count. Subscribers up to 0.1.3 send
/// none of them.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Progress {
    /// The end of the last batch that has arrived.
    pub(super) offset: u64,
    /// The number of publications before `offset`.
    pub(super) count: u64,
    /// The count at which the stream began for the subscriber, which counts losses from there.
    pub(super) first: u64,
    /// Whether the reader is behind.
    pub(super) is_behind: bool,
}

impl Position {
    /// Returns the position at the end of these publications.
    pub(super) fn after(self, bodies: &[Bytes]) -> Self {
        Self {
            offset: self.offset.saturating_add(cost(bodies) as u64),
            count: self.count.saturating_add(bodies.len() as u64),
            ..self
        }
    }
}

impl Batch {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.topic.len() + cost(&self.bodies) + OVERHEAD);
        put_bytes_field(&mut out, 1, self.topic.as_bytes());
        let Position {
            epoch,
            offset,
            count,
        } = self.start;
        let numbers = [
            self.subscription,
            self.version.0,
            self.version.1,
            epoch,
            offset,
            count,
        ];
        let flags = [self.requests_credit, self.is_credit].map(u64::from);
        for (field, number) in (2..).zip(numbers.into_iter().chain(flags)) {
            put_varint_field(&mut out, field, number);
        }
        if self.progress != Progress::default() {
            let Progress {
                offset,
                count,
                first,
                is_behind,
            } = self.progress;
            for (field, number) in (12..).zip([offset, count, first, is_behind.into()]) {
                put_varint_field(&mut out, field, number);
            }
        }
        if self.window > 0 {
            put_varint_field(&mut out, 16, self.window);
        }
        self.headers.put(10, &mut out);
        for body in &self.bodies {
            put_bytes_field(&mut out, 11, body);
        }
        out
    }

    pub(super) fn decode(bytes: &Bytes) -> Result<Self, WireError> {
        let topic = batch_topic(bytes).ok_or(WireError::Invalid("a batch has no topic"))?;
        let mut batch = Self::default();
        let mut fields = FieldReader::new(bytes);
        if topic.len() > MAX_TOPIC {
            return Err(WireError::Invalid("the topic of a batch is too long"));
        }
        batch.topic = topic.to_owned();
        while let Some((field, value)) = fields.next()? {
            match field {
                2 => batch.subscription = value.varint()?,
                3 => batch.version.0 = value.varint()?,
                4 => batch.version.1 = value.varint()?,
                5 => batch.start.epoch = value.varint()?,
                6 => batch.start.offset = value.varint()?,
                7 => batch.start.count = value.varint()?,
                8 => batch.requests_credit = value.varint()? != 0,
                9 => batch.is_credit = value.varint()? != 0,
                10 => batch.headers = Headers::read(value.bytes()?)?,
                11 if topic.is_empty() || batch.bodies.len() * OVERHEAD > MAX_UNREAD => {
                    return Err(WireError::Invalid(
                        "a batch has too many publications, or no topic for them",
                    ));
                }
                11 => batch.bodies.push(bytes.slice_ref(value.bytes()?)),
                12 => batch.progress.offset = value.varint()?,
                13 => batch.progress.count = value.varint()?,
                14 => batch.progress.first = value.varint()?,
                15 => batch.progress.is_behind = value.varint()? != 0,
                16 => batch.window = value.varint()?,
                _ => {}
            }
        }
        // The bodies would keep the whole item in memory, and only they count as unread.
        if bytes.len() > 2 * cost(&batch.bodies) {
            (batch.bodies.iter_mut()).for_each(|it| *it = Bytes::copy_from_slice(it));
        }
        Ok(batch)
    }
}
