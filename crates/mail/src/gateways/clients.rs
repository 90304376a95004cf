//! The gateway's side: its clients, and when it sends them changes.

use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::{Cx, Time};

use super::adverts::{Candidates, damped_rtt, link};
use super::feed::{Feed, Record};
use super::policy::{Federation, FederationError};
use super::wire::{Change, Hello, Packet, Update};
use super::{Host, Layer, Timer};
use crate::keys::PublicKey;
use crate::mail::Mail;
use crate::mail::routed::Advert;
use crate::paths::Path;

/// The maximum number of clients.
pub(super) const MAX_CLIENTS: usize = 1_024;
/// The time for which changes are batched before they are advertised.
const BATCH_DELAY: Duration = Duration::from_millis(10);
/// The interval between sweeps.
const SWEEP: Duration = Duration::from_secs(2);
/// The minimum interval between two refusals to one client.
const REFUSAL_INTERVAL: Duration = Duration::from_secs(1);

/// The state of a peer that is a gateway.
#[derive(Clone, Debug, Default)]
pub(super) struct Gateway {
    pub(super) policy: Option<Box<Federation>>,
    pub(super) clients: BTreeMap<PublicKey, Client>,
}

impl Gateway {
    /// Returns the policy and whether `from` is inside, if two clients are on different sides.
    pub(super) fn border(&self, from: PublicKey, to: PublicKey) -> Option<(&Federation, bool)> {
        let policy = self.policy.as_deref()?;
        let is_inside = |key| {
            let client = self.clients.get(&key);
            client.is_some_and(|client| policy.is_inside(key, &client.transport))
        };
        (is_inside(from) != is_inside(to)).then(|| (policy, is_inside(from)))
    }
}

/// A peer that uses this gateway.
#[derive(Clone, Debug)]
pub(super) struct Client {
    /// The path of its last hello, and the name of that path's transport.
    pub(super) path: Path,
    transport: String,
    is_private: bool,
    pub(super) link: Advert,
    /// The timestamp of its last hello.
    timestamp: u64,
    expires: Time,
    /// The earliest time at which the client is sent another refusal.
    next_refusal: Time,
    feed: Feed,
}

impl<P: Host> Layer<'_, P> {
    pub(super) fn start_gateway(
        &mut self,
        policy: Option<Box<Federation>>,
        cx: &mut Cx<'_, P>,
    ) -> Result<(), FederationError> {
        if let Some(policy) = &policy {
            let transports = cx.config().carriers.iter();
            policy.check(&transports.map(|it| it.name.clone()).collect::<Vec<_>>())?;
        }
        let is_new = self.state.gateway.is_none();
        self.state.gateway.get_or_insert_default().policy = policy;
        self.table_changed(cx);
        if is_new {
            // Clients that have been waiting answer an announcement with a hello.
            self.with_mail(cx, |mail, cx| mail.announce_on(false, true, cx));
        }
        Ok(())
    }

    pub(super) fn stop_gateway(&mut self, cx: &mut Cx<'_, P>) {
        let clients = self.state.gateway.take().unwrap_or_default().clients;
        for (key, Client { path, feed, .. }) in clients {
            let session = feed.session;
            self.send_packet(key, path, &Packet::Bye { session }, cx);
        }
    }

    pub(super) fn on_hello(
        &mut self,
        from: PublicKey,
        path: Path,
        hello: &Hello,
        cx: &mut Cx<'_, P>,
    ) {
        let Some(gateway) = &mut self.state.gateway else {
            return;
        };
        // Keys cost nothing, so unknown and automatically added peers must not keep the other
        // contacts out.
        let is_untrusted = |key| {
            self.mail
                .contacts
                .get(key)
                .is_none_or(|contact| contact.is_untrusted())
        };
        if gateway.clients.len() >= MAX_CLIENTS
            && (hello.page == 0 && !gateway.clients.contains_key(&from) && !is_untrusted(from))
            && let Some(stranger) = gateway.clients.keys().copied().find(|it| is_untrusted(*it))
        {
            gateway.clients.remove(&stranger);
            self.mail.note_overflow("gateway_client", cx);
        }
        let known = gateway.clients.get(&from);
        if known.is_none() && gateway.clients.len() >= MAX_CLIENTS {
            return self.mail.note_overflow("gateway_client", cx);
        }
        if known.is_some_and(|client| hello.timestamp <= client.timestamp) {
            return;
        }
        let is_new = known.is_none_or(|client| !client.feed.continues(hello));
        if is_new && hello.page > 0 {
            let unknown = Update {
                session: hello.session,
                echo: hello.timestamp,
                ..Update::default()
            };
            self.send_packet(from, path, &Packet::Update(unknown), cx);
            return;
        }
        let mut link = link(self.mail, path, cx.config());
        link.rtt = damped_rtt(None, hello.rtt);
        let transport = cx.config().carrier(path.carrier).map(|it| it.name.clone());
        let transport = transport.unwrap_or_default();
        let is_changed = known.is_none_or(|it| it.link != link || it.transport != transport);
        let mut feed = match gateway.clients.remove(&from) {
            Some(client) if !is_new => client.feed,
            _ => Feed::new(hello.session, cx.rng()),
        };
        feed.acknowledge(hello.page);
        feed.set_rate(link.rate, cx.now());
        let client = Client {
            path,
            transport,
            is_private: cx.config().is_private(path),
            link,
            timestamp: hello.timestamp,
            expires: cx.now() + hello.life,
            next_refusal: Time::ZERO,
            feed,
        };
        gateway.clients.insert(from, client);
        if is_changed {
            self.table_changed(cx);
        }
        if is_new {
            self.state.neighbours.has_new_client = true;
            self.neighbours_changed(cx);
        }
        self.start_pages(&[from], cx.now());
        self.send_update(from, hello.timestamp, cx);
        self.set_sweep(cx);
    }

    /// Tells a client when its allowance will cover a frame, unless that is never.
    pub(super) fn refuse(&mut self, key: PublicKey, wait: Duration, cx: &mut Cx<'_, P>) {
        let gateway = self.state.gateway.as_mut();
        if let Some(client) = gateway.and_then(|gateway| gateway.clients.get_mut(&key))
            && (wait < Duration::MAX && client.next_refusal <= cx.now())
        {
            client.next_refusal = cx.now() + REFUSAL_INTERVAL;
            let path = client.path;
            let session = client.feed.session;
            let echo = client.timestamp;
            self.send_packet(
                key,
                path,
                &Packet::Refused {
                    session,
                    echo,
                    wait,
                },
                cx,
            );
        }
    }

    pub(super) fn on_client_bye(&mut self, from: PublicKey, session: u64, cx: &mut Cx<'_, P>) {
        self.retain_clients(|_, key, it| key != from || it.feed.session != session, cx);
    }

    pub(super) fn remove_former_contacts(&mut self, cx: &mut Cx<'_, P>) {
        self.retain_clients(|mail, key, _| mail.contacts.has(key), cx);
    }

    /// Withdraws the routes over a connection that has closed. Only its gateway can see that.
    pub(super) fn remove_clients_at(&mut self, path: Path, cx: &mut Cx<'_, P>) {
        self.retain_clients(|_, _, client| client.path != path, cx);
    }

    pub(super) fn sweep_clients(&mut self, cx: &mut Cx<'_, P>) {
        let now = cx.now();
        self.retain_clients(|_, _, client| client.expires > now, cx);
        self.advertise(cx);
        self.set_sweep(cx);
    }

    fn retain_clients(
        &mut self,
        keep: impl Fn(&Mail, PublicKey, &Client) -> bool,
        cx: &mut Cx<'_, P>,
    ) {
        let Some(Gateway { clients, .. }) = &mut self.state.gateway else {
            return;
        };
        let before = clients.len();
        clients.retain(|key, client| keep(self.mail, *key, client));
        if clients.len() != before {
            self.table_changed(cx);
        }
    }

    fn set_sweep(&mut self, cx: &mut Cx<'_, P>) {
        let gateway = self.state.gateway.as_ref();
        if gateway.is_some_and(|it| !it.clients.is_empty()) && !self.state.is_sweep_due {
            self.state.is_sweep_due = true;
            cx.wake_in(SWEEP, P::timer(Timer::Sweep));
        }
    }

    /// Schedules advertisements, because what clients should know may have changed.
    pub(crate) fn table_changed(&mut self, cx: &mut Cx<'_, P>) {
        let Some(gateway) = &mut self.state.gateway else {
            return;
        };
        for client in gateway.clients.values_mut() {
            client.feed.is_stale = true;
        }
        if !core::mem::replace(&mut self.state.is_advertise_due, true) {
            cx.wake_in(BATCH_DELAY, P::timer(Timer::Advertise));
        }
    }

    /// Sends a page to each client that can take one. If it is lost, the next hello fetches it.
    pub(super) fn advertise(&mut self, cx: &mut Cx<'_, P>) {
        let clients = self.state.gateway.iter();
        let clients: Vec<PublicKey> = clients.flat_map(|it| it.clients.keys().copied()).collect();
        for client in self.start_pages(&clients, cx.now()) {
            self.send_update(client, 0, cx);
        }
    }

    /// Starts the next page for those of these clients that need one, and returns them.
    fn start_pages(&mut self, clients: &[PublicKey], now: Time) -> Vec<PublicKey> {
        let Some(gateway) = &self.state.gateway else {
            return Vec::new();
        };
        let is_ready = |key: &PublicKey| {
            gateway
                .clients
                .get(key)
                .is_some_and(|client| client.feed.is_ready(now))
        };
        let mut ready: Vec<PublicKey> = clients.iter().copied().filter(is_ready).collect();
        if ready.is_empty() {
            return ready;
        }
        // A gateway's own services show another card to clients on private paths.
        let records = [false, true].map(|is_private| {
            let mut clients = ready.iter().filter_map(|key| gateway.clients.get(key));
            let is_needed = clients.any(|client| client.is_private == is_private);
            let records = is_needed.then(|| self.records(is_private, now));
            records.unwrap_or_default()
        });
        let uplinks = &self.state.uplinks;
        let candidates = Candidates::new(gateway, uplinks);
        if let Some(gateway) = &mut self.state.gateway {
            ready.retain(|key| {
                let table = candidates.table(gateway, *key, uplinks.contains_key(key));
                let client = gateway.clients.get_mut(key);
                client.is_some_and(|client| {
                    let records = &records[usize::from(client.is_private)];
                    client.feed.next_page(&table, records, now)
                })
            });
        }
        ready
    }

    /// Returns the cards of a group's members, and the records of services.
    fn records(&self, is_private: bool, now: Time) -> Vec<Record> {
        let is_group = self.mail.is_in_group();
        let members = self.mail.contacts.select(|_| is_group).into_iter();
        let cards =
            members.filter_map(|peer| Some(self.mail.contacts.get(peer)?.card_to_forward(false)));
        let cards = cards.map(|it| (it.key, None, it.number, Change::Card(it.bytes().clone())));
        let services = P::forwardable_services(self, is_private, now).into_iter();
        let services = services.map(|(provider, name, counter, record)| {
            (provider, Some(name), counter, Change::Service(record))
        });
        cards.chain(services).collect()
    }

    fn send_update(&mut self, to: PublicKey, echo: u64, cx: &mut Cx<'_, P>) {
        let gateway = self.state.gateway.as_ref();
        if let Some(client) = gateway.and_then(|gateway| gateway.clients.get(&to)) {
            let path = client.path;
            let update = client.feed.update(echo);
            self.send_packet(to, path, &update, cx);
        }
    }
}
