//! Transient publications, at the subscriber.
//!
//! A batch states its position in its stream. A batch that starts before the end of the previous
//! one is a duplicate or was reordered, and is dropped; a gap is counted. That makes delivery
//! ordered and at most once. The positions are only in memory, so a stream begins only with a batch
//! that names a recent version of this peer's list, which no replay from before a restart does.
//!
//! Only the subscriber knows whether its reader is behind. It reports that in a *credit* when
//! batches pile up, and sends further credits as they are read. A gap therefore never holds a
//! publisher up.

use std::collections::BTreeMap;

use peerglass_core::Cx;

use super::batch::{Batch, MAX_UNREAD, Position, Progress, cost};
use super::commands::{Backlog, Delivery, Receipt};
use super::drops::DropReason;
use super::wire::Version;
use super::{Host, Layer, Member, Reply, pattern, reply};
use crate::envelope::{Channel, Id};
use crate::headers::Headers;
use crate::keys::PublicKey;
use crate::mail::control::Control;

/// The streams that arrive, by publisher and subscription.
#[derive(Clone, Debug, Default)]
pub(super) struct Incoming {
    streams: BTreeMap<Member, Stream>,
    /// The backlog of each open subscription. What a former contact has published stays readable.
    backlogs: BTreeMap<u64, Backlog>,
    /// The lowest version with which a stream may begin.
    floor: Option<Version>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Stream {
    /// The position after the last batch that has arrived.
    end: Position,
    /// The [`cost`] of the batches that the application has not finished reading.
    unread: usize,
    /// Whether the last batch took a private path.
    is_private: bool,
    /// The number of publications of this epoch that were missed or dropped.
    lost: u64,
    /// The count of the first batch that has arrived.
    first: u64,
    /// The id of the publication with the count zero.
    first_id: u128,
    /// [`Batch::window`] of the last batch.
    window: usize,
    /// Whether the publisher may think that the reader is behind.
    is_behind: bool,
    /// The end of the last batch whose reading sends a credit.
    marked: u64,
}

impl Stream {
    const fn is_full(&self) -> bool {
        self.window > 0 && self.unread >= self.window
    }

    /// Adds an unread batch of `bytes`. Returns whether a credit is due when it is read, and
    /// whether one is due now.
    fn add_unread(&mut self, bytes: usize) -> (bool, bool) {
        let before = self.unread;
        let window = self.window;
        self.unread += bytes;
        let is_full = self.is_full();
        let is_due = self.end.offset.saturating_sub(self.marked) >= window as u64 / 4;
        let is_marked = is_due && (is_full || self.is_behind);
        if is_marked {
            self.marked = self.end.offset;
        }
        // A single large batch can fill the window, which does not show that the reader is slow.
        (is_marked, is_marked && is_full && before >= window / 2)
    }
}

impl Incoming {
    /// Returns the number of unread publications of a subscription.
    pub(super) fn unread(&self, subscription: u64) -> usize {
        self.backlogs.get(&subscription).map_or(0, Backlog::count)
    }

    /// Leaves the unread publications of a subscription to its reader, so that closing does not
    /// discard them. Returns their number.
    pub(super) fn detach(&mut self, subscription: u64) -> usize {
        let backlog = self.backlogs.get_mut(&subscription);
        backlog.map_or(0, |it| core::mem::take(it).count())
    }
}

impl<P: Host> Layer<'_, P> {
    pub(crate) fn on_transient_control(&mut self, control: &Control, cx: &mut Cx<'_, P>) {
        // A batch that arrived by store and forward is ignored.
        if let (Ok(batch), Some(path)) = (Batch::decode(&control.body), control.path)
            && self.may_exchange(control.from, cx)
        {
            self.on_batch(control.from, batch, cx.config().is_private(path), cx);
        }
    }

    pub(super) fn on_batch(
        &mut self,
        from: PublicKey,
        mut batch: Batch,
        is_private: bool,
        cx: &mut Cx<'_, P>,
    ) {
        let member = (from, batch.subscription);
        let layer = &mut *self.state;
        if batch.is_credit {
            return self.on_credit(member, &batch, cx);
        }
        if batch.bodies.is_empty() && !batch.topic.is_empty() {
            return self.on_unmatched(from, batch.topic, cx);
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
        let count = batch.bodies.len();
        let bytes = cost(&batch.bodies);
        let is_wanted = count > 0 && pattern::matches(&entry.interest.pattern, &batch.topic);
        let reader = (entry.reader).filter(|_| is_wanted && stream.unread + bytes <= MAX_UNREAD);
        if stream.end.epoch < batch.start.epoch {
            // Batches from before this peer's restart do not count as losses of this stream.
            (stream.end, stream.lost) = (batch.start, 0);
            stream.first = batch.start.count;
            stream.marked = batch.start.offset;
            let subscription = batch.subscription;
            let epoch = batch.start.epoch;
            let name: [&[u8]; 3] = [
                &from.to_bytes(),
                &subscription.to_be_bytes(),
                &epoch.to_be_bytes(),
            ];
            stream.first_id = Id::of(&name).number();
        }
        let lost = batch.start.count.saturating_sub(stream.end.count);
        let lost = lost.saturating_add(reader.map_or(count as u64, |_| 0));
        (stream.end, stream.lost) = (
            batch.start.after(&batch.bodies),
            stream.lost.saturating_add(lost),
        );
        stream.is_private = is_private;
        let first_id = stream.first_id;
        let mut is_credit_due = batch.requests_credit;
        if reader.is_some() {
            stream.window = batch.window.min(MAX_UNREAD as u64) as usize;
            let (is_marked, is_behind) = stream.add_unread(bytes);
            batch.requests_credit |= is_marked;
            is_credit_due = is_behind;
            layer.received += count as u64;
        }
        layer.note_dropped(DropReason::Lost, "", lost as usize, cx);
        if let Some((tag, _)) = reader {
            let backlog = layer.incoming.backlogs.entry(member.1).or_default();
            backlog.add(count);
            let delivery = batch.into_delivery(from, first_id, is_private, backlog.clone());
            reply(tag, Reply::Transient(delivery), cx);
        }
        if is_credit_due {
            self.send_credit(member, is_private, cx);
        }
    }

    /// Notes that the application has read a batch.
    pub(super) fn on_read(&mut self, receipt: Receipt, cx: &mut Cx<'_, P>) {
        if let Some(stream) = self.state.incoming.streams.get_mut(&receipt.member) {
            stream.unread = stream.unread.saturating_sub(receipt.bytes);
            if receipt.requests_credit {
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
        let Some(stream) = self.state.incoming.streams.get_mut(&member) else {
            return;
        };
        let is_behind = stream.is_full();
        stream.is_behind = is_behind || stream.is_behind && stream.unread >= stream.window / 4;
        let start = Position {
            offset: stream.end.offset.saturating_sub(stream.unread as u64),
            count: stream.lost,
            ..stream.end
        };
        let credit = Batch {
            subscription,
            start,
            is_credit: true,
            progress: Progress {
                offset: stream.end.offset,
                count: stream.end.count,
                first: stream.first,
                is_behind,
            },
            ..Batch::default()
        };
        if to == self.mail.identity.key() {
            return self.on_credit(member, &credit, cx);
        }
        // Send the credit outside the batch queue, so that it does not queue behind this peer's own
        // publications.
        let body = credit.encode().into();
        self.with_mail(cx, |mail, cx| {
            mail.send_control(to, Channel::Transient, body, is_private, cx)
        });
    }

    /// Discards what closed subscriptions have not read, and forgets the streams of ended ones.
    pub(super) fn close_streams(&mut self, cx: &mut Cx<'_, P>) {
        let own = &self.state.own;
        let backlogs = &mut self.state.incoming.backlogs;
        for (id, backlog) in Vec::from_iter(backlogs.extract_if(.., |id, _| !own.is_open(*id))) {
            (self.state).note_dropped(DropReason::Unsubscribed, "", backlog.discard(), cx);
            // Without a last credit, publishers would count the latest ones as unconfirmed too.
            let streams = self.state.incoming.streams.iter().filter(|it| it.0.1 == id);
            for (member, is_private) in Vec::from_iter(streams.map(|it| (*it.0, it.1.is_private))) {
                self.send_credit(member, is_private, cx);
            }
        }
        let own = &self.state.own;
        let incoming = &mut self.state.incoming;
        incoming.streams.retain(|&(_, subscription), stream| {
            if !own.is_open(subscription) {
                stream.unread = 0;
            }
            own.get(subscription).is_some()
        });
    }

    /// Forgets the streams of former contacts. Their old batches must not be accepted as new if
    /// they become contacts again.
    pub(super) fn maintain_streams(&mut self) {
        let me = self.mail.identity.key();
        let streams = &mut self.state.incoming.streams;
        let before = streams.len();
        streams.retain(|(peer, _), _| *peer == me || self.mail.contacts.has(*peer));
        if streams.len() < before {
            self.state.own.changes += 1;
            self.state.incoming.floor = None;
        }
        let version = self.list_version();
        self.state.incoming.floor.get_or_insert(version);
    }
}

impl Batch {
    fn into_delivery(
        self,
        from: PublicKey,
        first_id: u128,
        is_private: bool,
        backlog: Backlog,
    ) -> Delivery {
        let first = first_id.wrapping_add(self.start.count.into());
        let receipt = Receipt {
            member: (from, self.subscription),
            bytes: cost(&self.bodies),
            count: self.bodies.len(),
            requests_credit: self.requests_credit,
            is_private,
        };
        Delivery {
            from,
            next_id: Id(first.to_le_bytes()),
            topic: self.topic,
            headers: Headers::new(self.headers.content_type, self.headers.priority),
            bodies: self.bodies.into_iter(),
            receipt,
            backlog,
        }
    }
}
