//! The members of a group choose their gateways themselves.
//!
//! Each member is a gateway. Its *neighbours* are the members from which it receives frames
//! directly, and that acknowledge its list of neighbours. For each member two links away, it uses
//! the common neighbours with the lowest keys. These are multipoint relays as in OLSR (RFC 3626),
//! except that both ends choose the same ones, because a gateway forwards only between its clients.
//!
//! ```text
//!   alice ── carol ── bob          alice and bob both use carol and dave
//!      └──── dave ────┘            on a LAN, all are neighbours and use no gateway
//! ```
//!
//! This also yields longer routes. Proof: of the shortest paths between two members, take the one
//! whose keys have the lowest sum. Each member on it is the lowest common neighbour of the two
//! beside it.
//!
//! A member sends its list again to a neighbour that stops answering other frames. If that fails
//! too, the member reports the failure to that neighbour through their common neighbours, because
//! an idle neighbour would not notice the broken link.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::internal::{Alarm, backoff};
use peerglass_core::{Cx, Time};

use super::adverts::link;
use super::clients::Gateway;
use super::wire::{Packet, Version};
use super::{Host, Layer, Timer};
use crate::keys::PublicKey;
use crate::paths::Path;

/// The number of gateways for each member two links away.
const RELAYS: usize = 3;
/// The time for which changes are batched before maintenance.
const BATCH_DELAY: Duration = Duration::from_millis(20);
/// List updates use at most `RATE` bytes a second, and at most 1 / `LINK_SHARE_DIVISOR` of a
/// rate-limited link.
const RATE: u64 = 2_000;
const LINK_SHARE_DIVISOR: u64 = 50;
/// A member that has not acknowledged this many copies of a list is not a neighbour.
const ATTEMPTS: u32 = 4;
/// The approximate size of an empty list on the wire.
const OVERHEAD: u64 = 200;

/// Members, by the first bytes of their keys.
type List = BTreeSet<u32>;

#[derive(Clone, Debug, Default)]
pub(super) struct Neighbours {
    alarm: Alarm,
    /// This peer's list, which is empty while it does not forward.
    list: List,
    version: Version,
    /// The latest list of each member that has been a neighbour.
    lists: BTreeMap<PublicKey, (Version, List)>,
    sent: BTreeMap<PublicKey, SentList>,
    /// The earliest time to send a changed list to all neighbours.
    next_round: Time,
    /// Whether a member has begun to use this gateway. The members that it wants to reach must
    /// become clients too, so they get the current list at once.
    pub(super) has_new_client: bool,
}

/// The list last sent to a member whose frames arrive directly.
#[derive(Clone, Copy, Debug)]
struct SentList {
    version: Version,
    /// The version of the neighbour's card at that time. A new version may mean a restart, which
    /// loses the list.
    edition: u64,
    /// The time of the list's next retransmission, and the count so far. `None` once acknowledged.
    retry: Option<(Time, u32)>,
    /// Whether the link works in both directions.
    is_neighbour: bool,
}

fn fingerprint(key: PublicKey) -> u32 {
    let [a, b, c, d, ..] = key.to_bytes();
    u32::from_be_bytes([a, b, c, d])
}

/// Returns the neighbours to use as gateways, given their lists in the order of their keys, and the
/// members that need none.
fn relays<'a>(
    lists: impl Iterator<Item = (PublicKey, &'a List)>,
    one_hop: &List,
) -> BTreeSet<PublicKey> {
    let mut chosen = BTreeSet::new();
    let mut counts = BTreeMap::<u32, usize>::new();
    for (neighbour, list) in lists {
        for two_hop in list.difference(one_hop) {
            let count = counts.entry(*two_hop).or_default();
            if *count < RELAYS {
                *count += 1;
                chosen.insert(neighbour);
            }
        }
    }
    chosen
}

impl<P: Host> Layer<'_, P> {
    /// Makes a member of a group a gateway.
    pub(crate) fn start(&mut self, cx: &mut Cx<'_, P>) {
        if self.mail.is_in_group() {
            self.state.gateway = Some(Gateway::default());
            self.neighbours_changed(cx);
        }
    }

    /// Schedules maintenance, if this peer is in a group.
    pub(super) fn neighbours_changed(&mut self, cx: &mut Cx<'_, P>) {
        if self.mail.is_in_group() {
            let timer = P::timer(Timer::Neighbours);
            self.state
                .neighbours
                .alarm
                .set(cx.now() + BATCH_DELAY, timer, cx);
        }
    }

    pub(super) fn maintain_neighbours(&mut self, cx: &mut Cx<'_, P>) {
        if !self.state.neighbours.alarm.fire(cx.now()) {
            return;
        }
        let now = cx.now();
        let announce = cx.config().announce;
        self.mail.contacts.close_silent_paths(now, announce);
        let heard = self
            .mail
            .contacts
            .select(|contact| contact.is_heard_directly(now, announce));
        let state = &mut self.state.neighbours;
        let forwards = self.state.gateway.is_some();
        state
            .sent
            .retain(|peer, _| heard.binary_search(peer).is_ok());
        let one_hop = state.sent.iter().filter(|(_, it)| it.is_neighbour);
        let one_hop = Vec::from_iter(one_hop.map(|(peer, _)| *peer));
        let list = List::from_iter(
            one_hop
                .iter()
                .copied()
                .filter(|_| forwards)
                .map(fingerprint),
        );
        let edition = self.mail.identity.card(false).number;
        if list != state.list || edition != state.version.0 {
            // A restored backup can repeat an edition, so the counter is at least the time.
            let counter = (state.version.1 + 1).max(now.since(Time::ZERO).as_millis() as u64);
            (state.list, state.version) = (list, (edition, counter));
        }
        self.choose_gateways(&one_hop, cx);
        // A neighbour that has fallen silent causes no event.
        let next = self.send_lists(&heard, cx).into_iter();
        let next = next.fold(now + announce, Time::min);
        let timer = P::timer(Timer::Neighbours);
        self.state.neighbours.alarm.set(next, timer, cx);
    }

    fn choose_gateways(&mut self, one_hop: &[PublicKey], cx: &mut Cx<'_, P>) {
        let lists = &self.state.neighbours.lists;
        let lists = one_hop
            .iter()
            .filter_map(|peer| Some((*peer, &lists.get(peer)?.1)));
        let own = one_hop.iter().copied().chain([self.mail.identity.key()]);
        let chosen = relays(lists, &own.map(fingerprint).collect());
        let uplinks = self.state.uplinks.iter();
        let unneeded = uplinks.filter(|(key, it)| it.is_automatic && !chosen.contains(key));
        for gateway in Vec::from_iter(unneeded.map(|(key, _)| *key)) {
            self.leave_gateway(gateway, cx);
        }
        for gateway in chosen {
            self.use_gateway(gateway, true, cx);
        }
    }

    /// Sends the list to the members for which it is due. Returns the next due time.
    fn send_lists(&mut self, heard: &[PublicKey], cx: &mut Cx<'_, P>) -> Option<Time> {
        let is_round = self.state.neighbours.next_round <= cx.now();
        let has_new_client = core::mem::take(&mut self.state.neighbours.has_new_client);
        for peer in heard {
            let gateway = self.state.gateway.as_ref();
            let is_client = gateway.is_some_and(|it| it.clients.contains_key(peer));
            self.send_list(*peer, is_round || has_new_client && !is_client, cx);
        }
        let state = &self.state.neighbours;
        let times = state.sent.values().flat_map(|sent| {
            let round = (sent.version != state.version).then_some(state.next_round);
            [sent.retry.map(|(at, _)| at), round]
        });
        times.flatten().min()
    }

    /// Sends the list to a member that has none or has not acknowledged it, or if `may_update` to
    /// one that has an older list.
    fn send_list(&mut self, peer: PublicKey, may_update: bool, cx: &mut Cx<'_, P>) {
        let Some(edition) = self.mail.contacts.get(peer).map(|it| it.card.number) else {
            return;
        };
        let now = cx.now();
        let state = &self.state.neighbours;
        let version = state.version;
        let list = state.list.clone();
        let before = state.sent.get(&peer).copied();
        let sent = before.filter(|it| it.edition == edition);
        let retry = sent.and_then(|it| it.retry);
        let is_update = may_update && sent.is_some_and(|it| it.version != version);
        let is_late = retry.is_some_and(|(at, _)| at <= now);
        if sent.is_some() && !is_update && !is_late {
            return;
        }
        let tries = retry.map_or(0, |(_, tries)| tries.saturating_add(is_late.into()));
        let mut delay = cx.config().announce;
        let path = self.with_mail(cx, |mail, cx| mail.direct_path(peer, cx));
        if let Some((path, paths)) = path.zip(self.mail.contacts.paths_mut(peer)) {
            let timeout = paths.ack_timeout(path, cx.config());
            delay = backoff::delay(timeout, tries, delay.max(timeout));
            if tries > 1 && !cx.config().is_private(path) {
                // Announcements keep a one-way path alive, and it would be preferred to any route.
                paths.suspend_until(path, now + 2 * delay);
                if is_late && before.is_some_and(|it| it.is_neighbour) {
                    self.report_unanswered(peer, cx);
                }
            }
            if is_update {
                self.delay_next_update(path, cx);
            }
            self.send_packet(peer, path, &Packet::Neighbours { version, list }, cx);
        }
        let sent = SentList {
            version,
            edition,
            retry: Some((now + delay, tries)),
            is_neighbour: before.is_some_and(|it| it.is_neighbour) && tries < ATTEMPTS,
        };
        if before.is_some_and(|it| it.is_neighbour != sent.is_neighbour) {
            self.neighbours_changed(cx);
        }
        self.state.neighbours.sent.insert(peer, sent);
    }

    /// Has a neighbour acknowledge the list again, because the link to it may have failed.
    pub(super) fn check_neighbour(&mut self, peer: PublicKey, cx: &mut Cx<'_, P>) {
        let sent = self.state.neighbours.sent.get_mut(&peer);
        if let Some(sent) = sent.filter(|it| it.retry.is_none()) {
            sent.retry = Some((cx.now(), 0));
            self.neighbours_changed(cx);
        }
    }

    fn report_unanswered(&mut self, to: PublicKey, cx: &mut Cx<'_, P>) {
        let from = self.mail.identity.key();
        let state = &self.state.neighbours;
        let is_common = |(peer, sent): &(&PublicKey, &SentList)| {
            let list = state.lists.get(peer);
            sent.is_neighbour && list.is_some_and(|it| it.1.contains(&fingerprint(to)))
        };
        let common = state.sent.iter().filter(is_common).map(|(peer, _)| *peer);
        for relay in Vec::from_iter(common.take(RELAYS)) {
            self.send_directly(relay, &Packet::Unanswered { from, to }, cx);
        }
    }

    pub(super) fn on_unanswered(
        &mut self,
        sender: PublicKey,
        (from, to): (PublicKey, PublicKey),
        cx: &mut Cx<'_, P>,
    ) {
        if to == self.mail.identity.key() {
            self.check_neighbour(from, cx);
        } else if sender == from && self.state.neighbours.list.contains(&fingerprint(to)) {
            self.send_directly(to, &Packet::Unanswered { from, to }, cx);
        }
    }

    /// Delays the next update of the list by the time that this one takes at the allowed rate.
    fn delay_next_update(&mut self, path: Path, cx: &Cx<'_, P>) {
        let rate = link(self.mail, path, cx.config()).rate;
        let rate = rate.map_or(RATE, |rate| (rate / LINK_SHARE_DIVISOR).clamp(1, RATE));
        let state = &mut self.state.neighbours;
        let bytes = OVERHEAD + 4 * state.list.len() as u64;
        let delay = Duration::from_millis(1000 * bytes / rate);
        state.next_round = state.next_round.max(cx.now()) + delay;
    }

    pub(super) fn on_neighbours(
        &mut self,
        from: PublicKey,
        path: Path,
        (version, list): (Version, List),
        cx: &mut Cx<'_, P>,
    ) {
        if !self.mail.is_in_group() {
            return;
        }
        let lists = &mut self.state.neighbours.lists;
        if lists.get(&from).is_none_or(|(known, _)| *known < version) {
            lists.insert(from, (version, list));
            // Prune lazily: a member that was removed from the contacts may return, and would not
            // know that it has to resend its list.
            if lists.len() > 2 * self.mail.contacts.len() {
                lists.retain(|peer, _| self.mail.contacts.has(*peer));
            }
            self.neighbours_changed(cx);
        }
        self.send_packet(from, path, &Packet::NeighboursAck { version }, cx);
    }

    pub(super) fn on_neighbours_ack(
        &mut self,
        from: PublicKey,
        version: Version,
        cx: &mut Cx<'_, P>,
    ) {
        let sent = self.state.neighbours.sent.get_mut(&from);
        if let Some(sent) = sent.filter(|it| it.version == version) {
            sent.retry = None;
            if !core::mem::replace(&mut sent.is_neighbour, true) {
                self.neighbours_changed(cx);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const MEMBERS: u8 = 14;

    /// Returns the number of links from `from` to each member, by steps that `may_take` allows
    /// after the previous one.
    fn distances(from: u8, may_take: impl Fn(Option<u8>, u8, u8) -> bool) -> BTreeMap<u8, u32> {
        let mut found = BTreeMap::from([(from, 0)]);
        let mut ends = BTreeSet::from([(None, from)]);
        for links in 1..MEMBERS.into() {
            let steps = ends.iter().flat_map(|it| (0..MEMBERS).map(|to| (*it, to)));
            let steps = steps.filter(|((before, at), to)| may_take(*before, *at, *to));
            ends = steps.map(|((_, at), to)| (Some(at), to)).collect();
            for (_, end) in &ends {
                found.entry(*end).or_insert(links);
            }
        }
        found
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(test_support::sized(8, 32)))]

        #[test]
        fn a_shortest_path_between_any_two_members_leads_through_chosen_gateways(
            links in proptest::collection::btree_set((0..MEMBERS, 0..MEMBERS), 0..70),
        ) {
            let key = |member: u8| PublicKey::from_bytes([member; 32]);
            let is_link = |a, b| a != b && (links.contains(&(a, b)) || links.contains(&(b, a)));
            let one_hop = |a| (0..MEMBERS).filter(move |b| is_link(a, *b));
            let list = |a| List::from_iter(one_hop(a).map(key).map(fingerprint));
            let lists = Vec::from_iter((0..MEMBERS).map(list));
            let chosen = Vec::from_iter((0..MEMBERS).map(|a| {
                let own = one_hop(a).chain([a]).map(key).map(fingerprint).collect();
                relays(one_hop(a).map(|b| (key(b), &lists[usize::from(b)])), &own)
            }));
            let uses = |a: u8, b| chosen[usize::from(a)].contains(&key(b));
            let is_forwarded = |before: Option<u8>, at, to| match before {
                None => is_link(at, to),
                Some(before) => uses(before, at) && uses(to, at),
            };
            for from in 0..MEMBERS {
                let shortest = distances(from, |_, at, to| is_link(at, to));
                prop_assert_eq!(distances(from, is_forwarded), shortest);
            }
        }
    }
}
