//! Visitors: the contacts that [`Strangers::Welcome`] has added, and the members of a group.
//!
//! A public peer sees an unbounded number of visitors, so an offline one is evicted when a new one
//! needs its slot. An evicted visitor is added again when it returns. The ids of its messages and
//! requests are stored separately from the contact, so deduplication survives the eviction.

use core::time::Duration;

use peerglass_core::Cx;

use super::Mail;
use super::contacts::{ContactState, Liveness, Provenance};
use crate::card::Card;
use crate::config::{Config, Strangers};
use crate::group::MAX_MEMBERS;
use crate::keys::PublicKey;
use crate::paths::Path;

/// The minimum time for which an absent visitor is still dialled. `Config::life` may extend it.
const MIN_DIAL_PERIOD: Duration = Duration::from_secs(24 * 3600);
/// Sleeping subscribers are evicted only if under 1 / this of all contacts are other visitors.
const SPARE_SHARE_DIVISOR: usize = 8;

impl Mail {
    /// Returns the policy for unknown peers. In a group, only members' frames are accepted.
    pub(crate) fn policy(&self, config: &Config) -> Strangers {
        let group = self.identity.group();
        group.map_or(config.strangers, |_| Strangers::Welcome)
    }

    /// Learns a card that another member of the group has passed on by `path`.
    pub(crate) fn learn_member(&mut self, card: Card, path: Path, cx: &mut Cx<'_, Self>) {
        if !self.is_in_group() {
            return;
        }
        if self.contacts.has(card.key) || self.strangers(cx) == Strangers::Welcome {
            self.add_contact_via(Some(path), card, None, cx);
        } else {
            self.report_stranger(card, Some(path), false, cx);
        }
    }

    /// Returns the policy for unknown peers, given the limit on contacts.
    pub(crate) fn strangers(&self, cx: &Cx<'_, Self>) -> Strangers {
        let needed = self.evictions_needed();
        match self.policy(cx.config()) {
            Strangers::Welcome
                if needed > 0 && self.replaceable_visitors(cx).take(needed).count() < needed =>
            {
                Strangers::Ask
            }
            policy => policy,
        }
    }

    /// Returns whether a contact can be added without evicting a member that others rely on.
    pub(super) fn has_spare_contact(&self, cx: &Cx<'_, Self>) -> bool {
        let needed = self.evictions_needed();
        let spare = self
            .evictable_visitors(cx)
            .filter(|it| it.1.eviction_cost() == 0);
        spare.take(needed).count() == needed
    }

    /// Removes visitors until there is room for one more: those that lose least, and of those the
    /// ones that have been absent longest.
    pub(super) fn make_room_for_visitor(&mut self, cx: &mut Cx<'_, Self>) {
        let needed = self.evictions_needed();
        if needed == 0 {
            return;
        }
        let rank =
            |(peer, it): (PublicKey, &ContactState)| (it.eviction_cost(), it.last_seen.date, peer);
        let mut ranked = Vec::from_iter(self.replaceable_visitors(cx).map(rank));
        ranked.sort_unstable();
        for (.., peer) in ranked.into_iter().take(needed) {
            self.remove_contact(peer, cx);
        }
    }

    /// Silences the dormant visitors, and removes those absent for `forget_visitors`.
    pub(super) fn maintain_visitors(&mut self, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        for contact in self
            .contacts
            .known
            .values_mut()
            .filter(|contact| contact.is_visitor())
        {
            // The layers send their records and searches to every contact that is not silent.
            if contact.is_dormant_visitor(cx) && !contact.has_pending() {
                let delay = Duration::ZERO;
                let next = now;
                contact.liveness = Liveness::Silent { delay, next };
            }
        }
        if let Some(absence) = self.presence.forget_visitors {
            let gone = self
                .evictable_visitors(cx)
                .filter(|(_, contact)| contact.is_absent_for(absence));
            for peer in gone.map(|(peer, _)| peer).collect::<Vec<_>>() {
                self.remove_contact(peer, cx);
            }
        }
    }

    /// Returns the number of contacts to evict before an unknown peer can be added.
    fn evictions_needed(&self) -> usize {
        let default = self.identity.group().map_or(usize::MAX, |_| MAX_MEMBERS);
        let max = self.presence.max_peers.unwrap_or(default);
        (self.contacts.len() + 1).saturating_sub(max)
    }

    /// Returns the visitors whose place a newcomer may take. A member that has just left may look
    /// present or busy for minutes, so subscribers give way only if little else ever could.
    fn replaceable_visitors(
        &self,
        cx: &Cx<'_, Self>,
    ) -> impl Iterator<Item = (PublicKey, &ContactState)> {
        let is_cheap = |it: &ContactState| it.is_visitor() && it.eviction_cost() == 0;
        let cheap = self.contacts.iter().filter(|it| is_cheap(it.1)).count();
        let takes_subscribers = cheap * SPARE_SHARE_DIVISOR < self.contacts.len();
        (self.evictable_visitors(cx)).filter(move |it| takes_subscribers || is_cheap(it.1))
    }

    /// Returns the visitors that are offline, and with which nothing is pending. Copies for
    /// subscriptions do not count, because a durable subscription keeps receiving new copies
    /// indefinitely.
    fn evictable_visitors(
        &self,
        cx: &Cx<'_, Self>,
    ) -> impl Iterator<Item = (PublicKey, &ContactState)> {
        let (now, config) = (cx.now(), cx.config());
        self.contacts.iter().filter(move |(peer, contact)| {
            contact.is_visitor()
                && !contact.is_present(now, config)
                && !self.admission.has_any(*peer)
                && !self.inbox.has_any(*peer)
                && !self.requests.involves(*peer)
                && self.waiting_copies(*peer).count() == contact.open.len()
        })
    }
}

impl ContactState {
    /// Returns whether this is a visitor that is dialled only if something waits for it.
    pub(super) fn is_dormant_visitor(&self, cx: &Cx<'_, Mail>) -> bool {
        self.is_absent_for(cx.config().life.max(MIN_DIAL_PERIOD))
    }

    /// Returns whether this is a visitor that has not been seen for `time`.
    fn is_absent_for(&self, time: Duration) -> bool {
        self.is_visitor() && self.last_seen.absence >= time
    }

    /// Returns whether this is a visitor. Providers that gateways introduce have their own limit.
    pub(super) const fn is_visitor(&self) -> bool {
        matches!(self.provenance, Provenance::AutoAdded | Provenance::Member)
    }

    /// Ranks what an eviction would end: nothing, a durable subscription, or its copies too.
    fn eviction_cost(&self) -> u8 {
        match self.is_subscriber && !self.is_expired {
            true => 1 + u8::from(!self.open.is_empty()),
            false => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use peerglass_core::{Key, Peer, Protocol};

    use super::*;
    use crate::credits::tests::machine::{DAY, Machine};
    use crate::dialling::Request;
    use crate::endpoint::{self, Headers, collect};
    use crate::mail::admission::tests::{fill, wait};
    use crate::mail::presence::announcement;
    use crate::{Command, Draft, Message};

    fn host(setting: Request) -> Machine {
        let mut host = Machine::new(0);
        host.config.strangers = Strangers::Welcome;
        host.request(endpoint::Request::Dialling(setting));
        host
    }

    fn visit(host: &mut Machine, seed: u8) -> PublicKey {
        let card = Machine::new(seed).endpoint.mail.card().clone();
        let transport = 0;
        let frame = announcement(&card, false);
        host.call(|it, cx| {
            it.on_message(
                Peer(seed.into()),
                Message {
                    carrier: transport,
                    frame,
                },
                cx,
            )
        });
        card.key
    }

    #[test]
    fn only_a_visitor_that_has_left_with_nothing_pending_makes_room() {
        let mut host = host(Request::MaxPeers(4));
        let chosen = host.add(&Machine::new(9));
        let [to, left, present, refused] = [1, 2, 3, 4].map(|seed| visit(&mut host, seed));
        let tag = 0;
        let draft = Draft::default();
        host.command(Command::Send { tag, to, draft }.into());
        for peer in [1, 2] {
            host.call(|it, cx| it.on_unreachable(Peer(peer), cx));
        }
        let [new, late] = [5, 6].map(|seed| visit(&mut host, seed));
        host.restart(host.now);
        let is_contact = |peer_key| host.endpoint.mail.contacts.has(peer_key);
        assert_eq!([chosen, to, present, new].map(is_contact), [true; 4]);
        assert_eq!([left, refused, late].map(is_contact), [false; 3]);
    }

    #[test]
    fn a_member_beyond_the_limit_is_added_only_when_another_has_left() {
        let mut host = Machine::new(0);
        let group = crate::group::Group::new(b"ours");
        host.endpoint.mail.identity.set_group(Some(group));
        let arrive = |host: &mut Machine, number: u32| {
            let card = Mail::new(&Key::of(&number.to_be_bytes()).to_bytes(), "")
                .card()
                .clone();
            let transport = 0;
            let frame = group
                .encrypt_announcement(&announcement(&card, false), [0; 32])
                .unwrap();
            host.call(|it, cx| {
                it.on_message(
                    Peer(number),
                    Message {
                        carrier: transport,
                        frame,
                    },
                    cx,
                )
            });
            host.endpoint.mail.contacts.has(card.key)
        };
        assert!((1..=256).all(|number| arrive(&mut host, number)));
        assert!(!arrive(&mut host, 257));
        host.call(|it, cx| it.on_unreachable(Peer(1), cx));
        assert!(arrive(&mut host, 257));
    }

    #[test]
    fn an_absent_visitor_is_dialled_for_a_week_and_forgotten_as_set() {
        let mut host = host(Request::ForgetVisitors(DAY * 9));
        let peer = visit(&mut host, 1);
        for day in 1..=9 {
            host.wait(DAY);
            let calls = host.call(|endpoint, cx| {
                collect(cx, cx.config(), |cx| {
                    endpoint.mail.announce_to(peer, true, cx)
                })
                .1
            });
            assert_eq!(calls.unwrap().len(), usize::from(day < 7), "day {day}");
            let contacts = &host.endpoint.mail.contacts;
            assert_eq!(
                contacts.select(|it| !it.is_silent()).len(),
                usize::from(day < 7)
            );
            assert_eq!(contacts.select_active(|_| true), []);
            assert_eq!(contacts.has(peer), day < 9, "day {day}");
        }
    }

    #[test]
    fn a_waiting_send_keeps_a_visitor_and_a_copy_for_a_subscription_does_not() {
        let mut host = host(Request::ForgetVisitors(DAY));
        let chosen = host.add(&Machine::new(9));
        let [awaited, to] = [1, 2].map(|seed| visit(&mut host, seed));
        let headers = Headers {
            subscription: Some(1),
            ..Headers::default()
        };
        let tag = 0;
        let draft = Draft::default();
        host.command(endpoint::Command::Mail(
            Command::Send { tag, to, draft },
            headers,
        ));
        fill(&mut host, chosen);
        wait(&mut host, awaited, 1);
        host.wait(DAY);
        let mail = &host.endpoint.mail;
        assert_eq!(
            [awaited, to].map(|peer| mail.contacts.has(peer)),
            [true, false]
        );
        assert_eq!(mail.waiting(), 1);
    }
}
