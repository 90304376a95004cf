//! The effects of a crash with a flush interval.
//!
//! A copy of a running peer's file stands for what a crash leaves. Windows locks that file.
#![cfg(unix)]

use std::path::PathBuf;
use std::time::Duration;

use peerglass_net::credits::{Allowance, InvalidTicket};
use peerglass_net::transports::Hub;
use peerglass_net::{Net, Settings};
use peerglass_store::SavedFile;
use tempfile::TempDir;

use crate::support::{
    LIMIT, contains, deliver, in_time, introduce, next_message, receive, send, until,
};

const NEVER: Duration = Duration::MAX;

struct Site {
    folder: TempDir,
    hub: Hub,
    interval: Duration,
}

impl Site {
    /// Starts Alice and Bob, with nothing left to write.
    async fn start(interval: Duration) -> (Self, Net, Net) {
        let folder = tempfile::tempdir().unwrap();
        let hub = Hub::default();
        let site = Self {
            folder,
            hub,
            interval,
        };
        let (alice, bob) = (site.open("alice").await, site.open("bob").await);
        introduce(&alice, &bob);
        alice.reach(bob.key(), LIMIT).await.unwrap();
        bob.reach(alice.key(), LIMIT).await.unwrap();
        (site, alice, bob)
    }

    async fn open(&self, name: &str) -> Net {
        let mut settings = Settings::new(self.path(name)).carrier(self.hub.plug());
        settings.config().each = 10_000;
        settings
            .flush_interval(self.interval)
            .start()
            .await
            .unwrap()
    }

    async fn crash(&self, name: &str, peer: Net) -> Net {
        let left = self.copy(name);
        peer.close().await;
        std::fs::rename(left, self.path(name)).unwrap();
        self.open(name).await
    }

    /// Counts rows on disk.
    fn rows(&self, name: &str, row: &'static str) -> usize {
        SavedFile::open(&self.copy(name))
            .unwrap()
            .1
            .row(row)
            .count()
    }

    fn copy(&self, name: &str) -> PathBuf {
        std::fs::copy(self.path(name), self.path("copy")).unwrap();
        self.path("copy")
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }
}

#[tokio::test]
async fn a_crash_loses_a_delivered_message_only_with_an_interval_and_later_ones_arrive() {
    for interval in [Duration::ZERO, NEVER] {
        let (site, alice, bob) = Site::start(interval).await;
        send(&alice, &bob, "before").await;
        let bob = site.crash("bob", bob).await;
        if interval.is_zero() {
            assert_eq!(receive(&bob).await, b"before");
        }
        deliver(&alice, &bob, "after").await;
    }
}

#[tokio::test]
async fn close_flushes_and_a_lost_accept_is_a_marked_redelivery() {
    let (site, alice, bob) = Site::start(NEVER).await;
    send(&alice, &bob, "kept").await;
    assert_eq!(site.rows("bob", "came"), 0);
    bob.close().await;
    alice.close().await;
    let bob = site.open("bob").await;
    assert_eq!(receive(&bob).await, b"kept");
    bob.people().await.unwrap();
    let bob = site.crash("bob", bob).await;
    assert!(in_time("a redelivery", next_message(&bob)).await.is_again());
}

#[tokio::test]
async fn an_idle_peer_flushes_when_the_interval_ends() {
    let (site, alice, bob) = Site::start(Duration::from_millis(50)).await;
    let file = || std::fs::read(site.path("bob")).unwrap();
    send(&alice, &bob, "on disk soon").await;
    until("a flush", async || contains(&file(), b"on disk soon")).await;
}

#[tokio::test]
async fn many_changes_end_the_interval_early() {
    let (site, alice, bob) = Site::start(NEVER).await;
    site.hub.cut(true);
    for _ in 0..4096 {
        alice.send(bob.key(), "queued").await.unwrap();
    }
    assert_eq!(site.rows("alice", "said"), 4096);
}

#[tokio::test]
async fn a_sender_that_has_lost_its_last_messages_reuses_no_id() {
    let (site, mut alice, bob) = Site::start(NEVER).await;
    for run in 0..3 {
        // Bob would discard a message with a known id.
        deliver(&alice, &bob, [run]).await;
        alice = site.crash("alice", alice).await;
    }
}

#[tokio::test]
async fn the_id_of_a_request_is_on_disk_before_it_runs() {
    let (site, alice, bob) = Site::start(NEVER).await;
    let requests = bob.requests("pay");
    let asking = alice.ask(bob.key(), "pay", Vec::new(), LIMIT, false);
    tokio::select! {
        answer = asking => panic!("{answer:?}"),
        _request = requests.next() => assert_eq!(site.rows("bob", "came"), 1),
    }
}

#[tokio::test]
async fn a_crash_restores_neither_a_spent_ticket_nor_spent_credit() {
    let (site, alice, bob) = Site::start(NEVER).await;
    let payer = alice.key();
    alice.close().await;
    bob.set_allowance("jobs", Allowance::new(0));
    let ticket = bob.issue_ticket("jobs", 5, LIMIT * 10).await.unwrap();
    bob.accept_ticket(&ticket, Some(payer)).await.unwrap();
    let mut bob = site.crash("bob", bob).await;
    assert_eq!(
        bob.check_ticket(&ticket).await,
        Err(InvalidTicket::Used.into())
    );
    for _ in 0..2 {
        bob.charge_once(payer, "jobs", 2, "job-1").await.unwrap();
        bob = site.crash("bob", bob).await;
        assert_eq!(bob.balance(payer, "jobs").await.unwrap(), Some(3));
    }
}
