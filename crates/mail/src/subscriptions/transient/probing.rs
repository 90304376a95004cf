//! Probes and credits: how a publisher learns which transient publications arrived.
//!
//! A *credit* is the subscriber's acknowledgement. A *probe* is an empty batch that requests one.

use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::{Cx, Time};

use super::{GRACE, Outgoing, Trigger};
use crate::keys::PublicKey;
use crate::send_window::SendPathState;
use crate::subscriptions::batch::Batch;
use crate::subscriptions::drops::DropReason;
use crate::subscriptions::send_stream::{SendStream, WaitCondition};
use crate::subscriptions::{Host, Layer, Member, Timer};

/// The interval at which streams are checked for losses that no credit has reported.
const LOSS_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// After this time without a publication, a stream without an answer is tried again.
const IDLE_THRESHOLD: Duration = Duration::from_secs(2);

impl Outgoing {
    pub(super) fn schedule_loss_check<P: Host>(&mut self, cx: &mut Cx<'_, P>) {
        (self.alarm).set(
            cx.now() + LOSS_CHECK_INTERVAL,
            P::timer(Timer::Transient),
            cx,
        );
    }
}

impl<P: Host> Layer<'_, P> {
    /// Returns whether a subscription is online, or was online until a request timed out. Requests
    /// also time out on a slow link, so the stream's own probes decide whether the peer is gone.
    pub(super) fn may_stream(&self, member: Member, is_private: bool, cx: &Cx<'_, P>) -> bool {
        let contact = self.mail.contacts.get(member.0);
        self.interest_of(member).is_some_and(|it| it.is_open)
            && contact.is_none_or(|it| it.was_online(is_private, cx.now(), cx.config()))
    }

    /// Retries an unresponsive subscriber on the first publication after an idle period. The outage
    /// may be over, so publishing waits for a credit even if the stream has stalled. A publisher
    /// that is never idle probes continuously, and does not block on the stalled stream again.
    pub(super) fn retry_stream(&mut self, member: Member, is_private: bool, cx: &mut Cx<'_, P>) {
        let now = cx.now();
        let peer = member.0;
        if let Some(stream) = self.state.outgoing.streams.get_mut(&member)
            && stream.restart_idle_time(now) >= IDLE_THRESHOLD
            && (stream.stalls_at.is_some() || self.mail.is_silent(peer))
        {
            stream.retry(self.mail.answer_time(peer, cx.config()).max(GRACE), now);
            self.with_mail(cx, |mail, cx| mail.retry_batches(peer, is_private, cx));
        }
    }

    /// Returns whether a probe or a stored message has timed out. A probe does not time out while
    /// earlier batches are still being delivered.
    pub(super) fn is_stalled(
        &self,
        peer: PublicKey,
        stream: &SendStream,
        send_path: SendPathState,
        cx: &Cx<'_, P>,
    ) -> bool {
        let is_over = |at: Time| at + send_path.slack <= cx.now();
        // On a slow link, adding `slack` twice allows for the response to a retransmission.
        let timeout = || self.mail.exchange_timeout(peer, cx.config()) + send_path.slack;
        self.mail.is_silent(peer)
            || stream.stalls_at.is_some_and(is_over)
                && (stream.ignores_probes() || is_over(send_path.silent_since + timeout()))
    }

    /// Sends a probe if one is due, and returns whether the stream has stalled.
    pub(super) fn probe_stream(
        &mut self,
        member: Member,
        is_private: bool,
        condition: WaitCondition,
        cx: &mut Cx<'_, P>,
    ) -> bool {
        let now = cx.now();
        let peer = member.0;
        let stream = self.state.outgoing.streams.get(&member);
        let mut timeout = self.mail.exchange_timeout(peer, cx.config());
        let mut is_stalled = self.mail.is_silent(peer);
        if let Some(stream) = stream.filter(|it| it.stalls_at.is_some()) {
            let send_path = self.mail.send_path(peer, is_private, now, cx.config());
            is_stalled = self.is_stalled(peer, stream, send_path, cx);
            // A second probe would only wait behind the first.
            if send_path.is_sending && !is_stalled {
                return false;
            }
            timeout += send_path.slack;
        }
        if let Some(stream) = self.state.outgoing.streams.get_mut(&member)
            && stream.probe(is_stalled, condition, timeout, now)
        {
            // It has no topic, so it crosses every gateway that subscriptions cross.
            let probe = Batch {
                start: stream.sent,
                requests_credit: true,
                ..Batch::default()
            };
            if is_stalled {
                self.with_mail(cx, |mail, cx| mail.fail_over_path(peer, is_private, cx));
            }
            self.send_on_stream(member, probe, is_private, cx);
        }
        is_stalled
    }

    /// Probes the streams whose last batches may be lost, so that both ends count the losses. If a
    /// subscription has ended, no credit will follow, so its unacknowledged publications are
    /// counted as unconfirmed. Returns the peers from which a credit is expected.
    pub(in crate::subscriptions) fn probe_unacked_streams(
        &mut self,
        trigger: Trigger,
        cx: &mut Cx<'_, P>,
    ) -> Vec<PublicKey> {
        let mut awaited = Vec::new();
        let condition = match trigger {
            Trigger::Finish => WaitCondition::Drain,
            Trigger::Timer | Trigger::Maintenance => WaitCondition::Nothing,
        };
        let streams = self.state.outgoing.streams.iter();
        let unacked = streams.filter(|(_, it)| it.has_unacked());
        for (member, stream) in Vec::from_iter(unacked.map(|(member, it)| (*member, *it))) {
            let peer = member.0;
            let is_private = stream.is_private;
            let send_path = self.mail.send_path(peer, is_private, cx.now(), cx.config());
            if self.interest_of(member).is_none() {
                self.state.outgoing.streams.remove(&member);
                (self.state).note_dropped(DropReason::Unconfirmed, "", stream.unacked(), cx);
                continue;
            }
            if self.may_stream(member, is_private, cx)
                && (trigger == Trigger::Maintenance
                    || !self.is_stalled(peer, &stream, send_path, cx))
                && !self.probe_stream(member, is_private, condition, cx)
            {
                awaited.push(peer);
            }
        }
        if !awaited.is_empty() {
            self.state.outgoing.schedule_loss_check(cx);
        }
        awaited
    }

    /// Ends all streams. Counts sent but unacknowledged publications as unconfirmed, and returns
    /// the number of unsent ones.
    pub(in crate::subscriptions) fn end_streams(&mut self, cx: &mut Cx<'_, P>) -> usize {
        let mut unacked = BTreeMap::<PublicKey, usize>::new();
        for ((peer, _), stream) in core::mem::take(&mut self.state.outgoing.streams) {
            *unacked.entry(peer).or_default() += stream.unacked();
        }
        for (peer, count) in unacked {
            let count = count.saturating_sub(self.mail.unsent_publications(peer, cx.now()));
            (self.state).warn_dropped(DropReason::Unconfirmed, "", count, cx, || {
                format!(
                    "closing although the subscriber {} has not confirmed the last publications \
                     with `durable=False`: only durable ones are sent again",
                    peer.short()
                )
            });
        }
        let contacts = self.mail.contacts.select(|_| true).into_iter();
        contacts
            .map(|peer| self.mail.unsent_publications(peer, cx.now()))
            .sum()
    }

    pub(in crate::subscriptions) fn on_credit(
        &mut self,
        member: Member,
        credit: &Batch,
        cx: &mut Cx<'_, P>,
    ) {
        let stream = self.state.outgoing.streams.get_mut(&member);
        if let Some(stream) = stream.filter(|it| it.sent.epoch == credit.start.epoch) {
            let (lost, forgotten) = stream.on_credit(credit, cx.now());
            if stream.is_slow && stream.has_caught_up() {
                let send_path =
                    (self.mail).send_path(member.0, stream.is_private, cx.now(), cx.config());
                stream.is_slow = send_path.congested_for >= GRACE;
            }
            self.state.outgoing.has_credit |= stream.has_room();
            self.state
                .note_dropped(DropReason::Lost, "", lost as usize, cx);
            self.state
                .note_dropped(DropReason::Unconfirmed, "", forgotten as usize, cx);
        }
    }
}
