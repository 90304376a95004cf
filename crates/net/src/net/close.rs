//! Graceful shutdown.
//!
//! Frames wait in several queues between `send` and the wire, and a program usually exits right
//! after `close`. The peer therefore sends each online contact an empty request, which queues
//! behind the earlier frames, and stops when it is answered. That covers broadcasts and
//! acknowledgements, and needs no support from the transport. Messages, answers and transient
//! publications may take several rounds, so their own confirmations are awaited too.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use peerglass_mail::endpoint::{Reply, Request};
use peerglass_mail::{Contact, PublicKey};

use super::{Net, Stopped};
use crate::dispatcher::Call;

/// Bounds of the time for which `close` waits for contacts.
const MIN_LINGER: Duration = Duration::from_secs(2);
const MAX_LINGER: Duration = Duration::from_secs(30);
/// The interval at which `close` checks which contacts are still online.
const POLL: Duration = Duration::from_millis(20);

impl Net {
    /// Stops the peer, for all handles to it, and waits until its file is free.
    ///
    /// Contacts that are online first get up to two seconds to receive what was sent to them, or
    /// two round trips of the slowest transport, at most 30 seconds. Cancelling the call, or
    /// dropping the last handle instead, stops the peer at once. Call [`Net::drain`] first to wait
    /// for everything. What is left behind is logged, as a warning if it has publications or jobs.
    pub async fn close(self) {
        let stop = StopOnDrop(&self);
        let linger = self.linger().await;
        // Messages that are still undelivered stay on disk.
        let _ = self.timeout(linger, self.flush(linger)).await;
        drop(stop);
        self.closed().await;
    }

    /// Waits until the peer has stopped, for whatever reason.
    pub async fn closed(&self) {
        let mut card = self.card.clone();
        // The driver drops the sender last, after it has released the file.
        while card.changed().await.is_ok() {}
    }

    /// Returns the error on which the peer has stopped, such as a full disk, or a crash in a
    /// [`World`](crate::World). `None`: it is running, or was closed.
    ///
    /// Streams and [`Net::closed`] end without an error, so check this before exiting.
    #[must_use]
    pub fn failure(&self) -> Option<Stopped> {
        Some(self.stopped()).filter(|stopped| stopped.0.is_some())
    }

    /// Returns how long `close` waits: two round trips of the slowest usable transport, clamped.
    async fn linger(&self) -> Duration {
        let transports = self.transports().await.unwrap_or_default();
        let usable = transports.iter().filter(|it| it.problem.is_none());
        let slowest = usable
            .filter_map(|transport| Some(transport.about.as_ref()?.typical))
            .max();
        slowest
            .unwrap_or_default()
            .saturating_mul(2)
            .clamp(MIN_LINGER, MAX_LINGER)
    }

    /// Waits until each online contact has answered a ping, and has acknowledged the messages and
    /// responses that were sent to it.
    async fn flush(&self, linger: Duration) -> Result<(), Stopped> {
        // The pings have to follow the transient publications.
        let mut contacts = loop {
            let is_handed_over = self.batches.is_empty();
            let answering = self.answering().await?;
            let mut contacts = self.people().await?;
            contacts.retain(|contact| contact.is_here);
            if is_handed_over && !contacts.iter().any(|it| answering.contains(&it.card.key)) {
                break contacts;
            }
            self.sleep(POLL).await;
        };
        let mut pinged: BTreeSet<PublicKey> = contacts.iter().map(|it| it.card.key).collect();
        let mut pings: FuturesUnordered<_> =
            pinged.iter().map(|key| self.ping(*key, linger)).collect();
        loop {
            let answering = self.answering().await?;
            let is_open = |contact: &Contact| {
                let key = &contact.card.key;
                contact.waiting > 0 || pinged.contains(key) || answering.contains(key)
            };
            if !contacts.iter().any(|it| it.is_here && is_open(it)) {
                return Ok(());
            }
            if pinged.is_empty() {
                self.sleep(POLL).await;
            } else {
                let collect = async {
                    while let Some(key) = pings.next().await {
                        pinged.remove(&key);
                    }
                };
                let _ = self.timeout(POLL, collect).await;
            }
            contacts = self.people().await?;
        }
    }

    /// Returns the contacts that are still being sent a response or transient publications.
    async fn answering(&self) -> Result<Vec<PublicKey>, Stopped> {
        let mut replies = self.submit(Request::Answering);
        loop {
            if let Reply::Answering(contacts) = replies.next().await? {
                return Ok(contacts);
            }
        }
    }

    /// Returns `key` when that contact has answered or the request has failed.
    async fn ping(&self, key: PublicKey, timeout: Duration) -> PublicKey {
        // A request with an empty topic is a ping, which the remote endpoint answers without its
        // application.
        let _ = self.ask(key, "", Bytes::new(), timeout, true).await;
        key
    }
}

struct StopOnDrop<'a>(&'a Net);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        // The peer may have stopped already.
        let _ = self.0.calls.send(Call::Stop);
    }
}
