//! Transient publications, at the subscriber, and their control item.
//!
//! A batch states its position in its stream. One that starts before the end of the last is a
//! duplicate or has been overtaken, and is dropped; a gap is counted. That makes delivery ordered
//! and at most once. The positions are only in memory, so a stream begins only with a batch that
//! names a recent version of this peer's list, which no replay from before a restart does.

use std::collections::BTreeMap;

use bytes::Bytes;
use peerglass_core::Cx;
use peerglass_core::wire::{FieldReader, WireError, put_bytes_field, put_varint_field};

use super::account::Miss;
use super::commands::{Delivery, Receipt};
use super::wire::Version;
use super::{Host, Layer, Member, Reply, pattern, reply};
use crate::headers::Headers;
use crate::keys::Public;
use crate::labels::{MAX_TOPIC, batch_topic};
use crate::mail::control::Control;
use crate::parcel::Id;

/// What a publication counts besides its body, for the memory that it takes.
const OVERHEAD: usize = 64;
/// The maximum size of a transient publication.
pub(super) const MAX_LENGTH: usize = 1 << 20;
/// The most unread bytes of a stream. Only a publisher that ignores its window reaches it.
const MAX_UNREAD: usize = 4 * MAX_LENGTH;

/// Returns what transient publications count in a window.
#[must_use]
pub fn cost(bodies: &[Bytes]) -> usize {
    bodies.iter().map(|it| it.len() + OVERHEAD).sum()
}

/// A place in a stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    /// Higher for each later stream of a publisher.
    pub(super) epoch: u64,
    /// The [`cost`] and the number of the publications before it.
    pub(super) offset: u64,
    pub(super) count: u64,
}

/// Publications on one topic. Without any it is a probe, or a subscriber's credit.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Batch {
    pub(super) topic: String,
    pub(super) subscription: u64,
    /// The version of the subscriber's list.
    pub(super) version: Version,
    pub(super) start: Position,
    /// Whether the publisher wants a credit when it is read.
    pub(super) asks: bool,
    pub(super) is_credit: bool,
    pub(super) headers: Headers,
    pub(super) bodies: Vec<Bytes>,
}

/// The streams that arrive, by publisher and subscription.
#[derive(Clone, Debug, Default)]
pub(super) struct Incoming {
    streams: BTreeMap<Member, Stream>,
    /// The lowest version with which a stream may begin.
    floor: Option<Version>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Stream {
    end: Position,
    /// The [`cost`] and the number of the publications that the application has not read.
    unread: (usize, usize),
    lost: u64,
}

impl Incoming {
    /// Returns the number of unread publications of a subscription.
    pub(super) fn unread(&self, subscription: u64) -> usize {
        let own = self.streams.iter().filter(|it| it.0.1 == subscription);
        own.map(|it| it.1.unread.1).sum()
    }
}

impl<P: Host> Layer<'_, P> {
    pub(crate) fn on_transient_control(&mut self, control: &Control, cx: &mut Cx<'_, P>) {
        // One that a friend has brought has no place in a stream.
        if let (Ok(batch), Some(path)) = (Batch::decode(&control.body), control.path)
            && self.may_link(control.from, cx)
        {
            self.on_batch(control.from, batch, cx.config().is_private(path), cx);
        }
    }

    /// Returns false if there is no path, or no room in the queue of a slow carrier.
    pub(super) fn send_on_stream(
        &mut self,
        to: Public,
        batch: Batch,
        is_private: bool,
        cx: &mut Cx<'_, P>,
    ) -> bool {
        if to == self.mail.identity.key() {
            self.on_batch(to, batch, false, cx);
            return true;
        }
        let body = batch.encode().into();
        self.with_mail(cx, |mail, cx| mail.send_batch(to, body, is_private, cx))
    }

    fn on_batch(&mut self, from: Public, batch: Batch, is_private: bool, cx: &mut Cx<'_, P>) {
        let (member, layer) = ((from, batch.subscription), &mut *self.state);
        if batch.is_credit {
            return self.on_credit(member, batch.start, cx);
        }
        let is_known = layer.incoming.streams.contains_key(&member);
        let is_recent = Some(batch.version) >= layer.incoming.floor;
        let Some(entry) = layer
            .own
            .get(batch.subscription)
            .filter(|_| is_known || is_recent)
        else {
            return;
        };
        let stream = layer.incoming.streams.entry(member).or_default();
        if batch.start < stream.end {
            return;
        }
        let (count, bytes) = (batch.bodies.len(), cost(&batch.bodies));
        let is_wanted = count > 0 && pattern::matches(&entry.interest.pattern, &batch.topic);
        let reader = (entry.reader).filter(|_| is_wanted && stream.unread.0 + bytes <= MAX_UNREAD);
        if stream.end.epoch < batch.start.epoch {
            // What a publisher sent before this peer's restart is no loss of this stream.
            (stream.end, stream.lost) = (batch.start, 0);
        }
        let lost = batch.start.count.saturating_sub(stream.end.count);
        let lost = lost.saturating_add(reader.map_or(count as u64, |_| 0));
        (stream.end, stream.lost) = (
            batch.start.after(&batch.bodies),
            stream.lost.saturating_add(lost),
        );
        if reader.is_some() {
            stream.unread = (stream.unread.0 + bytes, stream.unread.1 + count);
            layer.received += count as u64;
        }
        layer.note_missed(Miss::Lost, "", lost as usize, cx);
        match reader {
            Some((tag, _)) => reply(
                tag,
                Reply::Transient(batch.into_delivery(from, is_private)),
                cx,
            ),
            None if batch.asks => self.send_credit(member, is_private, cx),
            None => {}
        }
    }

    /// Notes that the application has read a batch.
    pub(super) fn on_read(&mut self, receipt: Receipt, cx: &mut Cx<'_, P>) {
        if let Some(stream) = self.state.incoming.streams.get_mut(&receipt.member) {
            let (bytes, count) = stream.unread;
            stream.unread = (
                bytes.saturating_sub(receipt.bytes),
                count.saturating_sub(receipt.count),
            );
            if receipt.asks {
                self.send_credit(receipt.member, receipt.is_private, cx);
            }
        }
    }

    fn send_credit(
        &mut self,
        member @ (to, subscription): Member,
        is_private: bool,
        cx: &mut Cx<'_, P>,
    ) {
        let Some(stream) = self.state.incoming.streams.get(&member) else {
            return;
        };
        let start = Position {
            offset: stream.end.offset.saturating_sub(stream.unread.0 as u64),
            count: stream.lost,
            ..stream.end
        };
        let credit = Batch {
            subscription,
            start,
            is_credit: true,
            ..Batch::default()
        };
        self.send_on_stream(to, credit, is_private, cx);
    }

    /// Forgets the streams of subscriptions that have ended, and what closed ones had not read.
    pub(super) fn close_streams(&mut self) {
        let (own, incoming) = (&self.state.own, &mut self.state.incoming);
        incoming.streams.retain(|&(_, subscription), stream| {
            if !own.is_open(subscription) {
                stream.unread = (0, 0);
            }
            own.get(subscription).is_some()
        });
    }

    /// Forgets the streams of former contacts. Their batches must not count again if they return.
    pub(super) fn review_streams(&mut self) {
        let (me, streams) = (self.mail.identity.key(), &mut self.state.incoming.streams);
        let before = streams.len();
        streams.retain(|(who, _), _| *who == me || self.mail.people.has(*who));
        if streams.len() < before {
            self.state.own.changes += 1;
            self.state.incoming.floor = None;
        }
        let version = self.list_version();
        self.state.incoming.floor.get_or_insert(version);
    }
}

impl Batch {
    fn into_delivery(self, from: Public, is_private: bool) -> Delivery {
        let first = u128::from(self.start.epoch) << 64 | u128::from(self.start.count);
        let receipt = Receipt {
            member: (from, self.subscription),
            bytes: cost(&self.bodies),
            count: self.bodies.len(),
            asks: self.asks,
            is_private,
        };
        Delivery {
            from,
            next_id: Id(first.to_le_bytes()),
            topic: self.topic,
            headers: Headers::new(self.headers.content_type, self.headers.priority),
            bodies: self.bodies.into_iter(),
            receipt,
        }
    }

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
        let flags = [self.asks, self.is_credit].map(u64::from);
        for (field, number) in (2..).zip(numbers.into_iter().chain(flags)) {
            put_varint_field(&mut out, field, number);
        }
        self.headers.put(10, &mut out);
        for body in &self.bodies {
            put_bytes_field(&mut out, 11, body);
        }
        out
    }

    pub(super) fn decode(bytes: &Bytes) -> Result<Self, WireError> {
        let topic = batch_topic(bytes).ok_or(WireError::Invalid("a batch has no topic"))?;
        let (mut batch, mut fields) = (Self::default(), FieldReader::new(bytes));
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
                8 => batch.asks = value.varint()? != 0,
                9 => batch.is_credit = value.varint()? != 0,
                10 => batch.headers = Headers::read(value.bytes()?)?,
                11 if topic.is_empty() || batch.bodies.len() * OVERHEAD > MAX_UNREAD => {
                    return Err(WireError::Invalid(
                        "a batch has publications that it may not",
                    ));
                }
                11 => batch.bodies.push(bytes.slice_ref(value.bytes()?)),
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
