//! The gateway's side: its clients, and the pages of changes that it sends them.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use peerglass_core::{Cx, Time};

use super::Timer;
use super::adverts::{Candidates, Table, limit, link, steady};
use super::policy::{Federation, FederationError};
use super::uplinks::EXCHANGE;
use super::wire::{Advert, Change, Hello, Packet, Update};
use crate::endpoint::{self, Endpoint};
use crate::keys::Public;
use crate::paths::Path;

/// The maximum number of clients.
const MAX_CLIENTS: usize = 1_024;
/// How long changes are collected before they are advertised.
const COLLECT: Duration = Duration::from_millis(10);
/// The interval between sweeps.
const SWEEP: Duration = Duration::from_secs(2);
/// A page takes no further change once it has this many bytes, on a limited link and on others.
const SMALL_PAGE: usize = 700;
const LARGE_PAGE: usize = 4 << 10;
/// On a limited link, pages take this many bytes at once, and then this percentage of its rate.
const BURST: u64 = 8 << 10;
const PERCENT: u64 = 2;

/// A service record: its provider, name, counter and bytes.
type Record = (Public, String, u64, Bytes);

/// The state of a peer that is a gateway.
#[derive(Clone, Debug, Default)]
pub(super) struct Gateway {
    policy: Option<Box<Federation>>,
    pub(super) clients: BTreeMap<Public, Client>,
}

impl Gateway {
    /// Returns the policy and whether `from` is inside, if two clients are on different sides.
    pub(super) fn border(&self, from: Public, to: Public) -> Option<(&Federation, bool)> {
        let policy = self.policy.as_deref()?;
        let is_inside = |key| {
            let client = self.clients.get(&key);
            client.is_some_and(|client| policy.is_inside(key, &client.carrier))
        };
        (is_inside(from) != is_inside(to)).then(|| (policy, is_inside(from)))
    }
}

/// A peer that uses this gateway.
#[derive(Clone, Debug)]
pub(super) struct Client {
    /// The path of its last hello, and the name of that path's carrier.
    pub(super) path: Path,
    carrier: String,
    pub(super) link: Advert,
    session: u64,
    stamp: u64,
    expires: Time,
    /// The number of the last page, and its changes until the client has applied them.
    page: u64,
    pending: Option<Vec<Change>>,
    /// The client's table after that page.
    routes: Table,
    /// The counters of the records that it has got, each with the number of its page.
    records: BTreeMap<(Public, String), (u64, u64)>,
    /// Whether its table may differ from what it should be.
    is_stale: bool,
    /// When the pages so far are paid for, on a limited link.
    paid: Time,
}

impl Client {
    fn is_ready(&self, now: Time) -> bool {
        self.is_stale && self.pending.is_none() && self.paid <= now + self.price(BURST)
    }

    /// Returns the time in which the link earns this many bytes for pages.
    fn price(&self, bytes: u64) -> Duration {
        let millis = limit(&self.link).map_or(0, |rate| bytes * 100_000 / PERCENT / rate);
        Duration::from_millis(millis)
    }

    /// Starts the next page, unless the client is up to date. Returns whether it has.
    fn next_page(&mut self, table: &Table, records: &[Record], now: Time) -> bool {
        let room = limit(&self.link).map_or(LARGE_PAGE, |_| SMALL_PAGE);
        let (mut page, mut bytes) = (Vec::new(), 0);
        self.is_stale = false;
        for (change, record) in self.changes(table, records) {
            if bytes >= room {
                self.is_stale = true;
                break;
            }
            match (&change, record) {
                (Change::Add(hops, it), _) => drop(self.routes.insert(hops.clone(), it.clone())),
                (Change::Remove(hops), _) => drop(self.routes.remove(hops)),
                (_, Some((provider, name, counter, _))) => {
                    let told = (*counter, self.page + 1);
                    self.records.insert((*provider, name.clone()), told);
                }
                (_, None) => {}
            }
            bytes += change.encode().len();
            page.push(change);
        }
        // The first page is sent even if it is empty, as it confirms the session.
        if page.is_empty() && self.page > 0 {
            return false;
        }
        self.paid = self.paid.max(now) + self.price(bytes as u64 + EXCHANGE * 3 / 2);
        (self.page, self.pending) = (self.page + 1, Some(page));
        true
    }

    /// Returns all outstanding changes. Removals come first, so that the table stays within its
    /// bound, and records last, after the routes to their providers.
    fn changes<'a>(
        &mut self,
        table: &Table,
        records: &'a [Record],
    ) -> Vec<(Change, Option<&'a Record>)> {
        let removed = self.routes.keys().filter(|hops| !table.contains_key(*hops));
        let removed = removed.map(|hops| Change::Remove(hops.clone()));
        let added = table.iter();
        let added = added.filter(|(hops, advert)| self.routes.get(*hops) != Some(advert));
        let added = added.map(|(hops, advert)| Change::Add(hops.clone(), advert.clone()));
        let mut changes: Vec<_> = removed.chain(added).map(|change| (change, None)).collect();

        let mut filters = BTreeMap::<Public, Vec<_>>::new();
        for (hops, advert) in table {
            let to = hops[hops.len() - 1];
            filters.entry(to).or_default().push(&advert.filter);
        }
        let (mut current, mut due) = (BTreeSet::new(), Vec::new());
        for record @ (provider, name, counter, _) in records {
            let mut filters = filters.get(provider).into_iter().flatten();
            if filters.any(|it| it.as_ref().is_none_or(|it| it.allows_service(name))) {
                let key = (*provider, name.clone());
                match self.records.get(&key) {
                    Some((told, _)) if told == counter => {}
                    told => due.push((told.map(|(_, page)| *page), record)),
                }
                current.insert(key);
            }
        }
        self.records.retain(|key, _| current.contains(key));
        // The record that has waited longest goes first, so that a slow link starves none.
        due.sort_by_cached_key(|(page, _)| *page);
        let due = due.into_iter();
        changes.extend(due.map(|(_, it)| (Change::Service(it.3.clone()), Some(it))));
        changes
    }

    fn update(&self, echo: u64) -> Packet {
        Packet::Update(Update {
            session: self.session,
            echo,
            page: self.page,
            changes: self.pending.clone().unwrap_or_default(),
        })
    }
}

impl Endpoint {
    pub(super) fn start_gateway(
        &mut self,
        policy: Option<Box<Federation>>,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), FederationError> {
        if let Some(policy) = &policy {
            let carriers = cx.config().carriers.iter();
            policy.check(&carriers.map(|it| it.name.clone()).collect::<Vec<_>>())?;
        }
        let is_new = self.gateways.gateway.is_none();
        self.gateways.gateway.get_or_insert_default().policy = policy;
        self.table_changed(cx);
        if is_new {
            // Clients that have been waiting answer an announcement with a hello.
            self.with_mail(cx, |mail, cx| mail.announce_at_places(true, cx));
        }
        Ok(())
    }

    pub(super) fn stop_gateway(&mut self, cx: &mut Cx<'_, Self>) {
        let clients = self.gateways.gateway.take().unwrap_or_default().clients;
        for (key, Client { path, session, .. }) in clients {
            self.send_packet(key, path, &Packet::Bye { session }, cx);
        }
    }

    pub(super) fn on_hello(
        &mut self,
        from: Public,
        path: Path,
        hello: &Hello,
        cx: &mut Cx<'_, Self>,
    ) {
        let Some(gateway) = &mut self.gateways.gateway else {
            return;
        };
        let known = gateway.clients.get(&from);
        let is_full = gateway.clients.len() >= MAX_CLIENTS;
        if known.map_or(is_full, |client| hello.stamp <= client.stamp) {
            return;
        }
        let is_new = known.is_none_or(|client| client.session != hello.session);
        if is_new && hello.page > 0 {
            let unknown = Update {
                session: hello.session,
                echo: hello.stamp,
                ..Update::default()
            };
            self.send_packet(from, path, &Packet::Update(unknown), cx);
            return;
        }
        let mut link = link(&self.mail, path, cx.config());
        link.rtt = steady(None, hello.rtt);
        let carrier = cx.config().carrier(path.carrier).map(|it| it.name.clone());
        let carrier = carrier.unwrap_or_default();
        let is_changed = known.is_none_or(|it| it.link != link || it.carrier != carrier);
        let mut client = Client {
            path,
            carrier,
            link,
            session: hello.session,
            stamp: hello.stamp,
            expires: cx.now() + hello.life,
            page: 0,
            pending: None,
            routes: Table::new(),
            records: BTreeMap::new(),
            is_stale: true,
            paid: Time::ZERO,
        };
        if let Some(old) = gateway.clients.remove(&from).filter(|_| !is_new) {
            client.pending = old.pending.filter(|_| hello.page != old.page);
            (client.page, client.routes, client.records) = (old.page, old.routes, old.records);
            (client.is_stale, client.paid) = (old.is_stale, old.paid);
        }
        gateway.clients.insert(from, client);
        if is_changed {
            self.table_changed(cx);
        }
        self.start_pages(&[from], cx.now());
        self.send_update(from, hello.stamp, cx);
        self.set_sweep(cx);
    }

    pub(super) fn on_client_bye(&mut self, from: Public, session: u64, cx: &mut Cx<'_, Self>) {
        self.retain_clients(|_, key, it| key != from || it.session != session, cx);
    }

    pub(super) fn remove_former_contacts(&mut self, cx: &mut Cx<'_, Self>) {
        self.retain_clients(|mail, key, _| mail.people.get(key).is_some(), cx);
    }

    pub(super) fn sweep_clients(&mut self, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        self.retain_clients(|_, _, client| client.expires > now, cx);
        self.advertise(cx);
        self.set_sweep(cx);
    }

    fn retain_clients(
        &mut self,
        keep: impl Fn(&crate::Mail, Public, &Client) -> bool,
        cx: &mut Cx<'_, Self>,
    ) {
        let Some(Gateway { clients, .. }) = &mut self.gateways.gateway else {
            return;
        };
        let before = clients.len();
        clients.retain(|key, client| keep(&self.mail, *key, client));
        if clients.len() != before {
            self.table_changed(cx);
        }
    }

    fn set_sweep(&mut self, cx: &mut Cx<'_, Self>) {
        let gateway = self.gateways.gateway.as_ref();
        if gateway.is_some_and(|it| !it.clients.is_empty()) && !self.gateways.is_sweep_due {
            self.gateways.is_sweep_due = true;
            cx.wake_in(SWEEP, endpoint::Timer::Gateways(Timer::Sweep));
        }
    }

    /// Tells a gateway that [`Self::forwardable_services`] has changed.
    pub(crate) fn services_changed(&mut self, cx: &mut Cx<'_, Self>) {
        self.table_changed(cx);
    }

    /// Schedules advertisements, because what clients should know may have changed.
    pub(super) fn table_changed(&mut self, cx: &mut Cx<'_, Self>) {
        let Some(gateway) = &mut self.gateways.gateway else {
            return;
        };
        for client in gateway.clients.values_mut() {
            client.is_stale = true;
        }
        if !core::mem::replace(&mut self.gateways.is_advertise_due, true) {
            cx.wake_in(COLLECT, endpoint::Timer::Gateways(Timer::Advertise));
        }
    }

    /// Sends a page to each client that can take one. If it is lost, the next hello fetches it.
    pub(super) fn advertise(&mut self, cx: &mut Cx<'_, Self>) {
        let clients = self.gateways.gateway.iter();
        let clients: Vec<Public> = clients.flat_map(|it| it.clients.keys().copied()).collect();
        for client in self.start_pages(&clients, cx.now()) {
            self.send_update(client, 0, cx);
        }
    }

    /// Starts the next page for those of these clients that need one, and returns them.
    fn start_pages(&mut self, clients: &[Public], now: Time) -> Vec<Public> {
        let Some(gateway) = &self.gateways.gateway else {
            return Vec::new();
        };
        let is_ready = |key: &Public| gateway.clients.get(key).is_some_and(|it| it.is_ready(now));
        let mut ready: Vec<Public> = clients.iter().copied().filter(is_ready).collect();
        if ready.is_empty() {
            return ready;
        }
        let records = self.forwardable_services(now);
        let uplinks = &self.gateways.uplinks;
        let candidates = Candidates::new(gateway, uplinks);
        if let Some(gateway) = &mut self.gateways.gateway {
            ready.retain(|key| {
                let table = candidates.table(gateway, *key, uplinks.contains_key(key));
                let client = gateway.clients.get_mut(key);
                client.is_some_and(|client| client.next_page(&table, &records, now))
            });
        }
        ready
    }

    fn send_update(&mut self, to: Public, echo: u64, cx: &mut Cx<'_, Self>) {
        let gateway = self.gateways.gateway.as_ref();
        if let Some(client) = gateway.and_then(|gateway| gateway.clients.get(&to)) {
            let (path, update) = (client.path, client.update(echo));
            self.send_packet(to, path, &update, cx);
        }
    }
}
