//! The central role: scans, dials, and moves packets on the links that it has dialled.

use std::cell::RefCell;
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::StreamExt;
use futures::channel::mpsc::{self, Receiver, UnboundedSender};
use peerglass_mesh::radio::MIN_LIMIT;
use tokio::time::{sleep, timeout};

use crate::backend::{Backend, ScanResult, Subscription};
use crate::error::Cause;
use crate::links::Links;
use crate::policy::{CONNECT_TIMEOUT, DIAL_INTERVAL, MAX_DIALLED, Outcome, Policy, duty_cycle};

/// Timeout of service discovery and subscription: that of an ATT transaction.
const SUBSCRIBE_TIMEOUT: Duration = Duration::from_secs(30);

/// One write in this many asks for a response. BlueZ queues writes without response without a
/// limit; a response shows that all earlier writes were transmitted, which gives back-pressure.
const CONFIRM_EVERY: usize = 8;

/// Failed scans in a row that are tolerated. After a daemon has crashed, its scan blocks new ones
/// for some seconds.
const MAX_FAILED_SCANS: usize = 6;

/// Runs the central role. Returns only if the adapter cannot scan and has no links to lose.
pub(crate) async fn run<B: Backend>(backend: &B, links: &Links) -> Cause {
    let central = Central {
        backend,
        links,
        policy: RefCell::default(),
    };
    let (dialled, subscriptions) = mpsc::unbounded();
    let running_links = subscriptions.for_each_concurrent(None, |(scan_result, subscription)| {
        central.run_link(scan_result, subscription)
    });
    tokio::select! {
        cause = central.discover(&dialled) => cause,
        () = running_links => unreachable!("`dialled` outlives its receiver"),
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
        dialled: &UnboundedSender<(ScanResult, Subscription<B::Remote>)>,
    ) -> Cause {
        let mut failures = 0;
        loop {
            let (scan_time, _) = duty_cycle(self.neighbours());
            let window = scan_time + jitter();
            let scan_results = match self.backend.scan(window).await {
                Ok(scan_results) => scan_results,
                Err(cause) if failures >= MAX_FAILED_SCANS && self.neighbours() == 0 => {
                    return cause;
                }
                Err(_) => {
                    failures += 1;
                    sleep(window).await;
                    continue;
                }
            };
            failures = 0;
            let now = Instant::now();
            let neighbours = self.neighbours();
            let ranked = self.policy.borrow_mut().rank(now, scan_results, neighbours);
            for scan_result in ranked {
                let is_dialled =
                    (self.links.lock().dialled_devices()).contains(&scan_result.device);
                if is_dialled || self.is_full() {
                    continue;
                }
                match self.dial(&scan_result.device).await {
                    Ok(subscription) => drop(dialled.unbounded_send((scan_result, subscription))),
                    Err(outcome) => self.record(scan_result, outcome),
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
            let (_, idle_time) = duty_cycle(self.neighbours());
            if !self.is_full() && start.elapsed() >= idle_time {
                return;
            }
        }
    }

    async fn dial(&self, device: &str) -> Result<Subscription<B::Remote>, Outcome> {
        let is_ours = self.connect(device).await?;
        let subscribed = timeout(SUBSCRIBE_TIMEOUT, self.backend.subscribe(device)).await;
        let subscription = subscribed.ok().flatten();
        if subscription.is_none() && is_ours {
            self.release(device).await;
        }
        subscription.ok_or(Outcome::Unresponsive)
    }

    /// Connects unless already connected. Returns whether this call made the connection.
    async fn connect(&self, device: &str) -> Result<bool, Outcome> {
        if self.backend.is_connected(device).await == Some(true) {
            return Ok(false);
        }
        let outcome = match timeout(CONNECT_TIMEOUT, self.backend.connect(device)).await {
            Ok(Some(())) => return Ok(true),
            Ok(None) => Outcome::Dropped,
            Err(_) => Outcome::Unresponsive,
        };
        // The other device may have dialled at the same time, and won.
        if self.backend.is_connected(device).await == Some(true) {
            return Ok(false);
        }
        self.disconnect(device).await;
        Err(outcome)
    }

    /// Disconnects a device, unless it has started a link of its own.
    async fn release(&self, device: &str) {
        let has_link = self.links.lock().find(device).is_some();
        if !has_link {
            self.disconnect(device).await;
        }
    }

    /// Moves packets in both directions until the link ends.
    async fn run_link(&self, scan_result: ScanResult, subscription: Subscription<B::Remote>) {
        let limit = subscription.limit;
        let opened = self.links.lock().dialled(&scan_result.device, limit);
        let Some((link, packets)) = opened else {
            self.release(&scan_result.device).await;
            return self.record(scan_result, Outcome::Dropped);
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
            self.disconnect(&scan_result.device).await;
        }
        let outcome = match limit {
            ..MIN_LIMIT => Outcome::Unusable,
            _ => Outcome::Dropped,
        };
        self.record(scan_result, outcome);
    }

    /// Writes packets until the queue closes or a write fails.
    async fn send(&self, remote: &B::Remote, packets: Receiver<Bytes>) {
        let mut packets = packets.enumerate();
        while let Some((n, packet)) = packets.next().await {
            let confirm = (n + 1).is_multiple_of(CONFIRM_EVERY);
            if self.backend.write(remote, &packet, confirm).await.is_none() {
                return;
            }
        }
    }

    async fn disconnect(&self, device: &str) {
        let _ = timeout(CONNECT_TIMEOUT, self.backend.disconnect(device)).await;
    }

    fn record(&self, scan_result: ScanResult, outcome: Outcome) {
        let mut policy = self.policy.borrow_mut();
        policy.record(Instant::now(), scan_result, outcome);
    }

    fn neighbours(&self) -> usize {
        self.links.lock().devices().len()
    }

    fn is_full(&self) -> bool {
        self.links.lock().dialled_devices().len() >= MAX_DIALLED
    }
}

/// Returns a random time of up to two seconds. A device may stop advertising while it dials, so two
/// that dial each other in lockstep would never connect.
fn jitter() -> Duration {
    Duration::from_millis(RandomState::new().hash_one(()) % 2000)
}
