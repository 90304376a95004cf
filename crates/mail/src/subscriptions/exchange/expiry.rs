//! What the expiry of a member means for its durable subscriptions, at both ends.
//!
//! A publisher's [`Session`] with a member is the time in which it has made every copy for that
//! member. Expiry begins a new session, and so does eviction. Each notice states the session, so a
//! member that returns learns that it may have missed something, as in MQTT.

use peerglass_core::Cx;

use crate::keys::PublicKey;
use crate::subscriptions::drops::DropReason;
use crate::subscriptions::wire::Session;
use crate::subscriptions::{Host, Layer};

impl<P: Host> Layer<'_, P> {
    /// Brings a member's session into line with its list and its state.
    pub(super) fn maintain_session(&mut self, peer: PublicKey, cx: &mut Cx<'_, P>) {
        if !self.mail.is_in_group() {
            return;
        }
        let exchange = self.state.exchanges.entry(peer);
        let is_subscriber = exchange.list.iter().any(|it| it.is_durable);
        let is_expired = self.mail.contacts.is_expired(peer);
        self.mail.contacts.set_subscriber(peer, is_subscriber);
        let has_changed = core::mem::replace(&mut exchange.is_expired, is_expired) != is_expired;
        let begins = is_subscriber && (exchange.session.is_none() || has_changed && is_expired);
        if begins {
            let began = self.with_mail(cx, |mail, cx| mail.date(cx));
            self.state.exchanges.entry(peer).session = Some(Session {
                began,
                follows_expiry: is_expired,
            });
        }
        if begins || has_changed {
            self.state.exchanges.entry(peer).save(peer, cx);
            self.state.exchanges.revision += 1;
        }
        if begins && is_expired && self.state.has_published {
            cx.emit(P::warning(format!(
                "the member {} has been absent for `life_secs`, so its durable subscriptions get \
                 no new publications until it returns: `remove` it if it has left for good",
                self.mail.contacts.describe(peer)
            )));
        }
    }

    /// Notes the session that a member has with this peer, and warns if an earlier one has ended.
    pub(super) fn learn_session(&mut self, peer: PublicKey, session: Session, cx: &mut Cx<'_, P>) {
        let exchange = self.state.exchanges.entry(peer);
        if exchange.remote_session >= Some(session.began) {
            return;
        }
        let has_gap = exchange.remote_session.replace(session.began).is_some();
        exchange.save(peer, cx);
        if (has_gap || session.follows_expiry)
            && self.state.own.interests().any(|it| it.is_durable)
            && !core::mem::replace(&mut self.state.has_reported_gap, true)
        {
            cx.emit(P::warning(format!(
                "this peer's durable subscriptions may have missed publications, because the \
                 member {} had expired or removed it during its absence: to expire later, raise \
                 `life_secs` on all members",
                self.mail.contacts.describe(peer)
            )));
        }
    }

    /// Cancels the copies that still wait for expired members, and returns whether there were any.
    pub(in crate::subscriptions) fn cancel_expired_copies(&mut self, cx: &mut Cx<'_, P>) -> bool {
        let mut members = self.mail.contacts.select(|it| it.is_expired);
        members.retain(|it| self.mail.waiting_copies(*it).next().is_some());
        for peer in &members {
            self.cancel_copies(*peer, |_| false, DropReason::Lapsed, cx);
        }
        !members.is_empty()
    }
}
