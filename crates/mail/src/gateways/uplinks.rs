//! The client's side: a session with each gateway that it uses, and the routes that it learns.
//!
//! ```text
//!   down ──an update that answers a hello──▶ up ──15 s without an answer, or a bye──▶ down
//! ```
//!
//! A link that goes down loses its routes, and starts again with a new session.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::internal::backoff;
use peerglass_core::{Cx, Peer, Time};

use super::adverts::{MAX_ROUTES, damped_rtt, is_loop_free, link};
use super::wire::{Change, HELLO_EXCHANGE_BYTES, Hello, Packet, Update};
use super::{Gateways, Host, Layer, OPERATION, Route, Timer};
use crate::card::Card;
use crate::keys::PublicKey;
use crate::mail::routed::{Advert, RouteEntry};
use crate::paths::Path;

/// Bounds of the interval between keepalives.
const SHORTEST_INTERVAL: Duration = Duration::from_secs(10);
const LONGEST_INTERVAL: Duration = Duration::from_secs(600);
/// In a group, that interval grows by this for each member. A gateway may serve all of them, and
/// then answers no more hellos than in a small group.
const INTERVAL_PER_MEMBER: Duration = Duration::from_millis(500);
/// A gateway that answers no hello for this long, and for this many attempts, is down.
const DOWN_TIMEOUT: Duration = Duration::from_secs(15);
const ATTEMPTS: u32 = 3;
/// If a gateway does not respond to a frame, a long keepalive interval is divided by this.
const SUSPECT_SPEEDUP: u32 = 4;
/// The cap on a gateway's retry-after time, because this peer may get more quota (`credits`)
/// sooner.
const LONGEST_REFUSAL: Duration = Duration::from_secs(60);
/// The maximum number of routes to one contact, which leaves room for its direct paths.
const MAX_PATHS: usize = 6;

/// A session with a gateway.
#[derive(Clone, Debug, Default)]
pub(super) struct Uplink {
    /// Whether `neighbours` selected the gateway, rather than the application.
    pub(super) is_automatic: bool,
    /// The random session id.
    pub(super) session: u64,
    /// The number of the last page that was applied, or zero.
    pub(super) page: u64,
    /// The timestamp of the last hello, in nanoseconds. The gateway echoes it in its answer.
    timestamp: u64,
    /// The value of `timestamp` when the latest answer arrived. A new answer must echo a later one.
    timestamp_at_answer: u64,
    /// Whether the timer is the timeout of a hello, rather than the interval before the next.
    is_waiting: bool,
    /// The path of the last hello.
    hello_path: Option<Path>,
    /// The number of hellos that have timed out in a row, and the sum of their timeouts.
    attempts: u32,
    timeout_sum: Duration,
    /// The minimum keepalive interval, which grows with the size of the group. The hold time in the
    /// last hello (`Hello::life`) covers it.
    min_interval: Duration,
    /// The number and the delay of the current timer. Timers with other numbers are stale.
    timer: (u64, Duration),
    /// The time of an early hello, unless a packet from the gateway arrives before then.
    pub(super) check: Option<Time>,
    /// The end of the period in which the gateway has declared that it refuses frames.
    refused_until: Time,
    /// The link to the gateway. `None`: it is down.
    pub(super) link: Option<Advert>,
    /// The gateway's routes, by the peers after the gateway.
    pub(super) adverts: BTreeMap<Vec<PublicKey>, Advert>,
}

impl Uplink {
    pub(super) const fn is_up(&self) -> bool {
        self.link.is_some()
    }

    fn interval(&self, link: &Advert) -> Duration {
        interval(link).max(self.min_interval)
    }

    /// Returns whole routes: the gateway, then the peers after it.
    pub(super) fn routes(
        &self,
        gateway: PublicKey,
    ) -> impl Iterator<Item = (Vec<PublicKey>, Advert)> {
        self.adverts.iter().filter_map(move |(hops, advert)| {
            let advert = self.link.as_ref()?.then(advert);
            Some(([&[gateway], &hops[..]].concat(), advert))
        })
    }
}

/// Returns the interval at which keepalives take 1 % of a link.
fn interval(link: &Advert) -> Duration {
    let secs = link
        .rate
        .map_or(0, |rate| HELLO_EXCHANGE_BYTES * 100 / rate);
    Duration::from_secs(secs).clamp(SHORTEST_INTERVAL, LONGEST_INTERVAL)
}

impl Gateways {
    pub(super) fn is_refused(&self, gateway: PublicKey, now: Time) -> bool {
        let uplink = self.uplinks.get(&gateway);
        uplink.is_some_and(|uplink| now < uplink.refused_until)
    }

    pub(super) fn routes(&self) -> Vec<Route> {
        let all = self.uplinks.iter();
        let all = all.flat_map(|(gateway, uplink)| uplink.routes(*gateway));
        let route = |(mut via, advert): (Vec<PublicKey>, Advert)| {
            Some(Route {
                to: via.pop()?,
                via,
                rtt: advert.rtt,
                is_slow: advert.is_slow,
                is_filtered: advert.filter.is_some(),
            })
        };
        let mut routes: Vec<Route> = all.filter_map(route).collect();
        routes.sort_by_cached_key(|route| (route.to, route.rtt));
        routes
    }
}

impl<P: Host> Layer<'_, P> {
    pub(super) fn use_gateway(
        &mut self,
        gateway: PublicKey,
        is_automatic: bool,
        cx: &mut Cx<'_, P>,
    ) {
        if let Some(uplink) = self.state.uplinks.get_mut(&gateway) {
            uplink.is_automatic &= is_automatic;
        } else if gateway != self.mail.identity.key() {
            let uplink = Uplink {
                is_automatic,
                ..Uplink::default()
            };
            self.state.uplinks.insert(gateway, uplink);
            self.reset_uplink(gateway, cx);
            self.send_hello(gateway, cx);
        }
    }

    pub(super) fn leave_gateway(&mut self, gateway: PublicKey, cx: &mut Cx<'_, P>) {
        let Some(Uplink { session, .. }) = self.state.uplinks.remove(&gateway) else {
            return;
        };
        self.send_directly(gateway, &Packet::Bye { session }, cx);
        self.routes_changed(cx);
    }

    pub(super) fn on_gateway_bye(&mut self, gateway: PublicKey, session: u64, cx: &mut Cx<'_, P>) {
        let uplink = self.state.uplinks.get(&gateway);
        if uplink.is_some_and(|uplink| uplink.session == session) {
            self.reset_uplink(gateway, cx);
        }
    }

    /// Handles an announcement. One that asks for an answer may mean that its sender has restarted.
    pub(crate) fn on_announcement(
        &mut self,
        peer: PublicKey,
        path: Path,
        asks: bool,
        cx: &mut Cx<'_, P>,
    ) {
        self.neighbours_changed(cx);
        let is_private = |path| cx.config().is_private(path);
        // A search on a private path must not trigger traffic on a plain one.
        let would_leak =
            |it: &Uplink| is_private(path) && it.hello_path.is_some_and(|it| !is_private(it));
        let uplink = self.state.uplinks.get(&peer);
        if uplink.is_some_and(|uplink| asks && !would_leak(uplink) || !uplink.is_up()) {
            self.send_hello(peer, cx);
        }
    }

    /// Checks at once on the gateways at an address that a transport has lost.
    pub(crate) fn on_unreachable(&mut self, peer: Peer, cx: &mut Cx<'_, P>) {
        self.neighbours_changed(cx);
        let is_lost =
            |it: &Uplink| !it.is_waiting && it.hello_path.is_some_and(|it| it.peer == peer);
        let uplinks = self.state.uplinks.iter();
        let lost = uplinks.filter_map(|(gateway, uplink)| is_lost(uplink).then_some(*gateway));
        for gateway in lost.collect::<Vec<_>>() {
            self.send_hello(gateway, cx);
        }
    }

    /// Schedules an early keepalive when a frame is sent to a gateway. Keepalives on a slow link,
    /// or in a large group, are too rare to detect its failure in time.
    pub(super) fn expect_reply(&mut self, gateway: PublicKey, cx: &mut Cx<'_, P>) {
        if let Some(uplink) = self.state.uplinks.get_mut(&gateway)
            && let Some(interval) = uplink.link.as_ref().map(|it| uplink.interval(it))
            && (interval > SHORTEST_INTERVAL && uplink.check.is_none())
        {
            let delay = interval / SUSPECT_SPEEDUP;
            let timer = Timer::Check(gateway);
            uplink.check = Some(cx.now() + delay);
            cx.wake_in(delay, P::timer(timer));
        }
    }

    pub(super) fn check_uplink(&mut self, gateway: PublicKey, cx: &mut Cx<'_, P>) {
        let is_due = |it: &Uplink| !it.is_waiting && it.check.is_some_and(|at| at <= cx.now());
        if self.state.uplinks.get(&gateway).is_some_and(is_due) {
            self.send_hello(gateway, cx);
        }
    }

    /// Pauses the routes through a gateway for as long as it has asked.
    pub(super) fn on_refused(
        &mut self,
        gateway: PublicKey,
        (session, echo): (u64, u64),
        wait: Duration,
        cx: &mut Cx<'_, P>,
    ) {
        if let Some(uplink) = self.state.uplinks.get_mut(&gateway)
            && (uplink.session == session && echo >= uplink.timestamp_at_answer)
            && uplink.refused_until <= cx.now()
        {
            let wait = wait.min(LONGEST_REFUSAL);
            uplink.refused_until = cx.now() + wait;
            cx.wake_in(wait, P::timer(Timer::Retry(gateway)));
            cx.step(OPERATION, |step| {
                let step = step.named("refused").with("who", gateway.short());
                step.with("retry_after", wait)
            });
        }
    }

    /// Handles the timer of a link: a keepalive is due, or the last one has timed out.
    pub(super) fn keep_alive(&mut self, gateway: PublicKey, number: u64, cx: &mut Cx<'_, P>) {
        let uplink = self.state.uplinks.get_mut(&gateway);
        let Some(uplink) = uplink.filter(|uplink| uplink.timer.0 == number) else {
            return;
        };
        if core::mem::take(&mut uplink.is_waiting) {
            uplink.attempts = uplink.attempts.saturating_add(1);
            uplink.timeout_sum += uplink.timer.1;
            if let Some((path, paths)) =
                uplink.hello_path.zip(self.mail.contacts.paths_mut(gateway))
            {
                paths.failed(path, cx.now());
            }
            if uplink.is_up() && uplink.timeout_sum >= DOWN_TIMEOUT && uplink.attempts >= ATTEMPTS {
                self.reset_uplink(gateway, cx);
            }
        }
        self.send_hello(gateway, cx);
    }

    /// Sends a hello, and starts its timeout unless one is running.
    fn send_hello(&mut self, gateway: PublicKey, cx: &mut Cx<'_, P>) {
        let path = self.with_mail(cx, |mail, cx| mail.direct_path(gateway, cx));
        let Some(uplink) = self.state.uplinks.get_mut(&gateway) else {
            return;
        };
        let mut timeout = Duration::from_secs(1);
        let mut properties = Advert::default();
        if let Some((path, contact)) = path.zip(self.mail.contacts.get(gateway)) {
            timeout = contact.paths.ack_timeout(path, cx.config());
            properties = link(self.mail, path, cx.config());
        }
        if uplink.is_automatic {
            // Answers also keep the routes fresh, as announcements do for direct paths.
            let scaled = INTERVAL_PER_MEMBER * self.mail.contacts.len() as u32;
            uplink.min_interval = scaled.min(cx.config().announce);
        }
        uplink.timestamp = cx.now().as_nanos().max(uplink.timestamp + 1);
        uplink.hello_path = path;
        let hello = Hello {
            session: uplink.session,
            timestamp: uplink.timestamp,
            page: uplink.page,
            rtt: uplink.link.as_ref().unwrap_or(&properties).rtt,
            life: uplink.interval(&properties) + DOWN_TIMEOUT.max(timeout * ATTEMPTS),
        };
        if !uplink.is_waiting {
            uplink.is_waiting = true;
            if !uplink.is_up() {
                let longest = interval(&properties).max(timeout);
                timeout = backoff::delay(timeout, uplink.attempts.min(10), longest);
            }
            set_timer(uplink, gateway, timeout, cx);
        }
        let is_retry = uplink.attempts > 0 && !uplink.is_up();
        match path {
            Some(path) => drop(self.send_packet(gateway, path, &Packet::Hello(hello), cx)),
            // Dials the addresses on the gateway's card.
            None if is_retry => self.with_mail(cx, |mail, cx| mail.announce_to(gateway, true, cx)),
            None => {}
        }
    }

    pub(super) fn on_update(
        &mut self,
        gateway: PublicKey,
        path: Path,
        update: Update,
        cx: &mut Cx<'_, P>,
    ) {
        let uplink = self.state.uplinks.get_mut(&gateway);
        let Some(uplink) = uplink.filter(|uplink| uplink.session == update.session) else {
            return;
        };
        let is_answer = (uplink.timestamp_at_answer + 1..=uplink.timestamp).contains(&update.echo);
        if is_answer && update.page == 0 {
            self.reset_uplink(gateway, cx);
            return self.send_hello(gateway, cx);
        }
        let mut is_changed = false;
        if is_answer {
            let rtt = cx.now().since(Time::from_nanos(update.echo));
            is_changed = self.on_answer(gateway, path, rtt, cx);
        }
        let Some(uplink) = self.state.uplinks.get_mut(&gateway) else {
            return;
        };
        let follows = match uplink.page {
            0 => update.page > 0,
            last => update.page == last.wrapping_add(1),
        };
        let is_next = uplink.is_up() && follows;
        let mut cards = Vec::new();
        let mut records = Vec::new();
        if is_next {
            uplink.page = update.page;
            let ends = [self.mail.identity.key(), gateway];
            for change in update.changes {
                match change {
                    Change::Add(hops, advert) if is_loop_free(&[&ends, &hops]) => {
                        let adverts = &mut uplink.adverts;
                        if adverts.len() < MAX_ROUTES || adverts.contains_key(&hops) {
                            adverts.insert(hops, advert);
                        } else {
                            self.mail.note_overflow("route", cx);
                        }
                    }
                    Change::Add(..) => {}
                    Change::Remove(hops) => drop(uplink.adverts.remove(&hops)),
                    Change::Card(card) => cards.extend(Card::read(&card).ok()),
                    Change::Service(record) => records.push(record),
                }
            }
            self.send_hello(gateway, cx);
        }
        if is_next || is_changed {
            self.routes_changed(cx);
        } else if is_answer {
            self.offer_routes(cx);
        }
        if !cards.is_empty() {
            self.with_mail(cx, |mail, cx| {
                for card in cards {
                    mail.learn_member(card, path, cx);
                }
            });
        }
        for record in records {
            P::learn_service(self, gateway, record, cx);
        }
    }

    /// Handles the answer to a hello. Returns whether the link's properties have changed.
    fn on_answer(
        &mut self,
        gateway: PublicKey,
        path: Path,
        rtt: Duration,
        cx: &mut Cx<'_, P>,
    ) -> bool {
        let mut link = link(self.mail, path, cx.config());
        let uplink = self.state.uplinks.get_mut(&gateway);
        let Some((uplink, paths)) = uplink.zip(self.mail.contacts.paths_mut(gateway)) else {
            return false;
        };
        paths.answered(path, Some(rtt));
        let measured = paths.iter().find(|known| known.path == path);
        let mean = measured.and_then(|known| known.rtt).unwrap_or(rtt);
        link.rtt = damped_rtt(uplink.link.as_ref().map(|old| old.rtt), mean);
        if !uplink.is_up() {
            record_step("gateway_up", gateway, cx);
        }
        (uplink.timestamp_at_answer, uplink.is_waiting) = (uplink.timestamp, false);
        (uplink.attempts, uplink.timeout_sum) = (0, Duration::ZERO);
        set_timer(uplink, gateway, uplink.interval(&link), cx);
        uplink.link.replace(link.clone()) != Some(link)
    }

    /// Forgets a gateway's routes, and generates a new session id.
    fn reset_uplink(&mut self, gateway: PublicKey, cx: &mut Cx<'_, P>) {
        let Some(uplink) = self.state.uplinks.get_mut(&gateway) else {
            return;
        };
        (uplink.session, uplink.page) = (cx.rng().bits(), 0);
        uplink.adverts.clear();
        if uplink.link.take().is_some() {
            record_step("gateway_down", gateway, cx);
            self.routes_changed(cx);
        }
    }

    fn routes_changed(&mut self, cx: &mut Cx<'_, P>) {
        self.offer_routes(cx);
        self.table_changed(cx);
    }

    /// Gives the delivery layer the best routes to its contacts, and withdraws the others.
    pub(super) fn offer_routes(&mut self, cx: &mut Cx<'_, P>) {
        if self.state.uplinks.is_empty() && self.mail.routed.known().is_empty() {
            return;
        }
        let offers = self.best_routes();
        let uplinks = self.state.uplinks.iter();
        let up = uplinks.filter_map(|(gateway, uplink)| uplink.is_up().then_some(*gateway));
        let up: BTreeSet<PublicKey> = up.collect();
        self.with_mail(cx, |mail, cx| {
            for (hops, advert) in &offers {
                mail.offer_route(hops, advert, cx);
            }
            let keep = |known: &RouteEntry| match known.advert {
                Some(_) => offers.contains_key(&known.hops),
                None => up.contains(&known.hops[0]),
            };
            mail.retain_routes(keep, cx);
        });
    }

    /// Selects routes for each contact. Every gateway's best comes before any gateway's second, so
    /// one gateway cannot displace the others by advertising low RTTs.
    fn best_routes(&self) -> BTreeMap<Vec<PublicKey>, Advert> {
        let mut by_contact = BTreeMap::<PublicKey, Vec<_>>::new();
        for (gateway, uplink) in &self.state.uplinks {
            let is_wanted = |hops: &[PublicKey]| self.mail.contacts.has(hops[hops.len() - 1]);
            let routes = uplink.routes(*gateway).filter(|(hops, _)| is_wanted(hops));
            let mut routes: Vec<_> = routes.collect();
            routes.sort_by_cached_key(|(_, advert)| advert.rtt);
            for (hops, advert) in routes {
                let others = by_contact.entry(hops[hops.len() - 1]).or_default();
                let rank = others.last().map_or(
                    0,
                    |(rank, via, _): &(usize, Vec<_>, _)| {
                        if via[0] == *gateway { rank + 1 } else { 0 }
                    },
                );
                others.push((rank, hops, advert));
            }
        }
        let mut best = BTreeMap::new();
        for mut routes in by_contact.into_values() {
            routes.sort_by_cached_key(|(rank, _, advert)| (*rank, advert.rtt));
            let routes = routes.into_iter().take(MAX_PATHS);
            best.extend(routes.map(|(_, hops, advert)| (hops, advert)));
        }
        best
    }
}

fn set_timer<P: Host>(
    uplink: &mut Uplink,
    gateway: PublicKey,
    delay: Duration,
    cx: &mut Cx<'_, P>,
) {
    uplink.timer = (cx.rng().bits(), delay);
    let timer = Timer::Hello(gateway, uplink.timer.0);
    cx.wake_in(delay, P::timer(timer));
}

fn record_step<P: Host>(what: &'static str, gateway: PublicKey, cx: &mut Cx<'_, P>) {
    cx.step(OPERATION, |step| {
        step.named(what).with("who", gateway.short())
    });
}
