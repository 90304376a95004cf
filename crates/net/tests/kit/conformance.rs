//! All built-in transports pass the conformance suite, and each planted defect fails it.

use std::sync::mpsc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use peerglass_net::testing::{Conformance, MockTransport, Rule, Violation};
use peerglass_net::transports::{Hub, Libp2p, Plug, WebSocket};
use peerglass_net::{Address, Signal, Transport, TransportInfo};
use peerglass_node::Options;

#[tokio::test]
async fn the_hub_and_the_mock_conform() {
    let hub = Hub::default();
    let mock = MockTransport::default();
    let suite = Conformance::default;
    suite().run(hub.plug(), hub.plug()).await.unwrap();
    suite().run(mock.peer(), mock).await.unwrap();
}

/// The loopback's broadcast address keeps the frames off the machine's networks.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn the_lan_conforms() {
    let open = || peerglass_net::transports::Lan::open().unwrap();
    let suite = Conformance::default().address("127.255.255.255:50998");
    suite.run(open(), open()).await.unwrap();
}

#[tokio::test]
async fn websocket_conforms() {
    let listener = WebSocket::new().listen("127.0.0.1:0".parse().unwrap());
    let suite = Conformance::default();
    let outcome = suite.run(WebSocket::new(), listener.await.unwrap());
    outcome.await.unwrap();
}

#[tokio::test]
async fn libp2p_conforms() {
    let folder = tempfile::tempdir().unwrap();
    let start = async |name: &str| {
        let options = || Options {
            listen: vec!["/ip4/127.0.0.1/tcp/0".parse().unwrap()],
            ..Options::new(folder.path().join(name))
        };
        Libp2p::start(options).await.unwrap()
    };
    let outcome = Conformance::default().run(start("a").await, start("b").await);
    outcome.await.unwrap();
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Quirk {
    LosesAndDuplicates,
    TinyFrames,
    NoAddresses,
    DropsLargeFrames,
    Truncates,
    MergesFrames,
    WrongSender,
    HidesFailures,
    SlowSend,
    StuckSend,
    Spins,
    NeverWakes,
    NeverWakesForRoom,
    Panics,
}

/// A hub's transport with a quirk.
struct Quirky {
    plug: Plug,
    quirk: Quirk,
    sends: usize,
    is_full: bool,
    /// Nothing is sent here, and the test closes it at its end.
    stuck: mpsc::Receiver<()>,
}

impl Transport for Quirky {
    fn about(&self) -> TransportInfo {
        let mut about = self.plug.about();
        if self.quirk == Quirk::TinyFrames {
            about.frame = 512;
        }
        about
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Signal> {
        let polled = match self.quirk {
            Quirk::NeverWakes => self.plug.poll(&mut Context::from_waker(Waker::noop())),
            _ => self.plug.poll(cx),
        };
        match (self.quirk, polled) {
            (Quirk::Spins, Poll::Pending) => {
                cx.waker().wake_by_ref();
                Poll::Pending
            }
            (Quirk::NoAddresses, Poll::Ready(Signal::Places(_))) => self.poll(cx),
            (Quirk::WrongSender, Poll::Ready(Signal::Frame { frame, .. })) => {
                let from = "somewhere".into();
                Poll::Ready(Signal::Frame { from, frame })
            }
            (_, polled) => polled,
        }
    }

    fn send(&mut self, to: &Address, mut frame: Vec<u8>) -> Result<(), String> {
        self.sends += 1;
        match self.quirk {
            // Sends to an invalid address still have to fail.
            Quirk::LosesAndDuplicates if self.sends % 3 == 1 && to.starts_with("plug") => {
                return Ok(());
            }
            Quirk::LosesAndDuplicates => self.plug.send(to, frame.clone())?,
            Quirk::DropsLargeFrames if frame.len() > 2_000 => return Ok(()),
            Quirk::Truncates => frame.truncate(1_200),
            Quirk::MergesFrames if self.sends > 10 => frame = frame.repeat(2),
            Quirk::HidesFailures => return self.plug.send(to, frame).or(Ok(())),
            Quirk::SlowSend => drop(self.stuck.recv_timeout(Duration::from_millis(25))),
            Quirk::StuckSend => drop(self.stuck.recv()),
            Quirk::NeverWakesForRoom => self.is_full = true,
            Quirk::Panics => assert!(to.starts_with("plug"), "a planted panic"),
            _ => {}
        }
        self.plug.send(to, frame)
    }

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<()> {
        // There is room again at the next poll, but the task is never woken.
        if std::mem::take(&mut self.is_full) && self.sends > 10 {
            return Poll::Pending;
        }
        Poll::Ready(())
    }
}

async fn check(quirk: Quirk, suite: Conformance) -> Result<(), Violation> {
    let hub = Hub::default();
    let mut releases = Vec::new();
    let mut plug = || {
        let (release, stuck) = mpsc::channel();
        releases.push(release);
        Quirky {
            plug: hub.plug(),
            quirk,
            sends: 0,
            is_full: false,
            stuck,
        }
    };
    suite.run(plug(), plug()).await
}

#[tokio::test]
async fn a_transport_may_lose_and_duplicate_frames() {
    let suite = Conformance::default();
    check(Quirk::LosesAndDuplicates, suite).await.unwrap();
}

#[tokio::test]
async fn each_defect_is_reported_with_its_rule() {
    let cases = [
        (Quirk::TinyFrames, Rule::Capabilities, "512 bytes"),
        (Quirk::NoAddresses, Rule::Addresses, "no address"),
        (Quirk::DropsLargeFrames, Rule::Delivery, "16384 bytes"),
        (Quirk::Truncates, Rule::Integrity, "truncated to 1200"),
        (Quirk::MergesFrames, Rule::Integrity, "merged"),
        (Quirk::WrongSender, Rule::SenderAddress, "no peer at"),
        (Quirk::HidesFailures, Rule::FailureReporting, "accepted"),
        (Quirk::SlowSend, Rule::NonBlocking, "`send` typically"),
        (Quirk::StuckSend, Rule::NonBlocking, "`send` has not"),
        (Quirk::Spins, Rule::NonBlocking, "never becomes idle"),
        (Quirk::NeverWakes, Rule::Waking, "keep the waker"),
        (Quirk::NeverWakesForRoom, Rule::Waking, "keep the waker"),
        (Quirk::Panics, Rule::NoPanic, "`send` panicked"),
    ];
    // A hub delivers within `send`, so no outcome depends on the length of the timeout.
    let suite = Conformance::default().timeout(Duration::from_millis(100));
    let outcomes = cases.map(|(quirk, ..)| check(quirk, suite.clone()));
    let outcomes = futures::future::join_all(outcomes).await;
    for ((quirk, rule, words), outcome) in cases.into_iter().zip(outcomes) {
        let violation = outcome.expect_err(&format!("{quirk:?} passes"));
        let message = violation.to_string();
        assert_eq!(violation.rule(), rule, "{quirk:?}: {message}");
        assert!(message.contains(rule.name()), "{message}");
        assert!(message.contains(words), "{message}");
    }
}
