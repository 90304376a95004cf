//! The central role: scans, dials, and moves packets on the links that it has dialled.

use std::cell::RefCell;
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::StreamExt;
use futures::channel::mpsc::{self, Receiver, UnboundedSender};
use peerglass_mesh::radio::{MIN_LIMIT, Role};
use tokio::time::{sleep, timeout};

use crate::backend::{Backend, Sighting, Subscription, payload_limit};
use crate::error::Cause;
use crate::links::Links;
use crate::policy::{CONNECT_TIMEOUT, DIAL_INTERVAL, MAX_DIALLED, Outcome, Policy, duty_cycle};

/// Timeout of service discovery and subscription: that of an ATT transaction.
const SUBSCRIBE_TIMEOUT: Duration = Duration::from_secs(30);

/// One write in this many asks for a response. BlueZ queues writes without response without a
/// limit; a response shows that those before it have left, which gives back-pressure.
const CONFIRM_EVERY: usize = 8;

/// Runs the central role. Returns only if the adapter cannot scan and has no links to lose.
pub(crate) async fn run<B: Backend>(backend: &B, links: &Links) -> Cause {
    let central = Central {
        backend,
        links,
        policy: RefCell::default(),
    };
    let (dialled, subscriptions) = mpsc::unbounded();
    let carrying = subscriptions.for_each_concurrent(None, |(sighting, subscription)| {
        central.carry(sighting, subscription)
    });
    tokio::select! {
        cause = central.discover(&dialled) => cause,
        () = carrying => unreachable!("`dialled` outlives its receiver"),
    }
}

struct Central<'a, B> {
    backend: &'a B,
    links: &'a Links,
    policy: RefCell<Policy>,
}

impl<B: Backend> Central<'_, B> {
    /// Scans and dials in turn: many controllers cannot do both at once.
    async fn discover(
        &self,
        dialled: &UnboundedSender<(Sighting, Subscription<B::Remote>)>,
    ) -> Cause {
        loop {
            let window = duty_cycle(self.neighbours()).0 + jitter();
            let sightings = match self.backend.scan(window).await {
                Ok(sightings) => sightings,
                Err(cause) if self.neighbours() == 0 => return cause,
                Err(_) => Vec::new(),
            };
            let (now, neighbours) = (Instant::now(), self.neighbours());
            let ranked = self.policy.borrow_mut().rank(now, sightings, neighbours);
            for sighting in ranked {
                let is_dialled = self.has_link(&sighting, Some(Role::Central));
                if is_dialled || self.is_full() {
                    continue;
                }
                match self.dial(&sighting).await {
                    Ok(subscription) => drop(dialled.unbounded_send((sighting, subscription))),
                    Err(outcome) => self.give_up(sighting, outcome).await,
                }
                sleep(DIAL_INTERVAL).await;
            }
            self.pause().await;
        }
    }

    /// Waits for the next scan, which comes sooner if neighbours leave.
    async fn pause(&self) {
        let start = Instant::now();
        loop {
            sleep(DIAL_INTERVAL).await;
            if !self.is_full() && start.elapsed() >= duty_cycle(self.neighbours()).1 {
                return;
            }
        }
    }

    async fn dial(&self, sighting: &Sighting) -> Result<Subscription<B::Remote>, Outcome> {
        let device = &sighting.device;
        if !sighting.is_connected {
            let connected = timeout(CONNECT_TIMEOUT, self.backend.connect(device)).await;
            connected
                .or(Err(Outcome::Unresponsive))?
                .ok_or(Outcome::Dropped)?;
        }
        let subscribed = timeout(SUBSCRIBE_TIMEOUT, self.backend.subscribe(device)).await;
        subscribed.ok().flatten().ok_or(Outcome::Unresponsive)
    }

    async fn give_up(&self, sighting: Sighting, outcome: Outcome) {
        // A connection that the other device made is not ours to end.
        if !sighting.is_connected && !self.has_link(&sighting, None) {
            self.disconnect(&sighting).await;
        }
        self.record(sighting, outcome);
    }

    /// Moves packets in both directions until the link ends.
    async fn carry(&self, sighting: Sighting, subscription: Subscription<B::Remote>) {
        let limit = payload_limit(subscription.att_mtu);
        let opened = self.links.lock().dialled(&sighting.device, limit);
        let Some((link, packets)) = opened else {
            return self.give_up(sighting, Outcome::Dropped).await;
        };
        let receiving = subscription.notifications.for_each(|packet| async move {
            self.links.lock().receive(link, packet.into());
        });
        tokio::select! {
            () = receiving => {}
            () = self.send(&subscription.remote, packets) => {}
        }
        let has_failed = self.links.lock().close(link).is_some();
        if has_failed {
            // The connection outlives a program that has crashed at the other end.
            self.disconnect(&sighting).await;
        }
        let outcome = match limit {
            ..MIN_LIMIT => Outcome::Unusable,
            _ => Outcome::Dropped,
        };
        self.record(sighting, outcome);
    }

    /// Writes packets until they end or a write fails.
    async fn send(&self, remote: &B::Remote, packets: Receiver<Bytes>) {
        let mut packets = packets.enumerate();
        while let Some((n, packet)) = packets.next().await {
            let confirm = (n + 1).is_multiple_of(CONFIRM_EVERY);
            if self.backend.write(remote, &packet, confirm).await.is_none() {
                return;
            }
        }
    }

    async fn disconnect(&self, sighting: &Sighting) {
        let _ = timeout(CONNECT_TIMEOUT, self.backend.disconnect(&sighting.device)).await;
    }

    fn record(&self, sighting: Sighting, outcome: Outcome) {
        let mut policy = self.policy.borrow_mut();
        policy.record(Instant::now(), sighting, outcome);
    }

    fn has_link(&self, sighting: &Sighting, role: Option<Role>) -> bool {
        self.links.lock().has_link(&sighting.device, role)
    }

    fn neighbours(&self) -> usize {
        self.links.lock().devices(None).len()
    }

    fn is_full(&self) -> bool {
        self.links.lock().devices(Some(Role::Central)).len() >= MAX_DIALLED
    }
}

/// Returns a random time of up to two seconds. A device may stop advertising while it dials, so two
/// that dial each other in lockstep would never connect.
fn jitter() -> Duration {
    Duration::from_millis(RandomState::new().hash_one(()) % 2000)
}
