//! A peer that stops on an error reports the cause.

use std::task::{Context, Poll};

use peerglass_net::transports::Hub;
use peerglass_net::{Address, Settings, Signal, Tier, Transport, TransportInfo};

use crate::support::in_time;

#[cfg(unix)]
#[tokio::test(flavor = "multi_thread")]
async fn a_full_disk_is_reported_to_every_caller_and_logged() {
    const LIMITED: &str = "PEERGLASS_TEST_LIMITED";
    if std::env::var_os(LIMITED).is_none() {
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", r#"trap "" XFSZ; ulimit -f 8192; exec "$@""#, "sh"]);
        test_support::rerun_in(shell.env(LIMITED, "1"));
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let settings = |name| Settings::new(folder.path().join(name)).carrier(Hub::default().plug());
    let log = folder.path().join("log");
    let alice = settings("alice.db").log(&log).start().await.unwrap();
    let bob = settings("bob.db").start().await.unwrap();
    bob.clone().close().await;
    assert_eq!((alice.failure(), bob.failure()), (None, None));

    let to = alice.add(bob.card());
    let mut waiting = alice.send(to, "hello").await.unwrap();
    let error = loop {
        if let Err(why) = alice.send(to, vec![0; 200_000]).await {
            break why;
        }
    };
    let failure = alice.failure().unwrap();
    assert!(failure.to_string().contains("alice.db"), "{failure}");
    assert_eq!(error, failure.clone().into());
    assert_eq!(waiting.delivered().await, Err(failure.into()));
    let log = std::fs::read_to_string(log).unwrap();
    let last = log.lines().last().unwrap();
    assert!(
        last.contains("stopped") && last.contains("alice.db"),
        "{last}"
    );
}

struct Panicking;

impl Transport for Panicking {
    fn about(&self) -> TransportInfo {
        TransportInfo::new("panicking", Tier::Direct)
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<Signal> {
        Poll::Pending
    }

    fn send(&mut self, _: &Address, _: Vec<u8>) -> Result<(), String> {
        Ok(())
    }

    fn rate(&self) -> Option<u64> {
        panic!("a planted failure")
    }
}

#[tokio::test]
async fn a_panic_in_a_transport_is_a_failure() {
    let folder = tempfile::tempdir().unwrap();
    let settings = Settings::new(folder.path().join("alice.db"));
    let net = settings.carrier(Panicking).start().await.unwrap();
    assert!(in_time("the end", net.receive()).await.is_none());
    assert!(net.failure().unwrap().to_string().contains("panicked"));
}
