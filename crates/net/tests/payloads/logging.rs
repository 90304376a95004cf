//! Events of `tracing`.

use std::fmt::{Debug, Write};
use std::process::Command;
use std::sync::{Arc, Mutex};

use peerglass_net::Message;
use peerglass_net::Request;
use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Metadata, Subscriber};

use super::pair;

/// Collects each event as a line.
#[derive(Clone, Default)]
struct Lines(Arc<Mutex<String>>);

impl Subscriber for Lines {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target() == "peerglass::net"
    }

    fn event(&self, event: &Event<'_>) {
        let mut text = self.0.lock().expect("no test panics under the lock");
        event.record(&mut |field: &Field, value: &dyn Debug| {
            let _ = write!(text, "{field}={value:?} ");
        });
        text.push('\n');
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

#[test]
fn both_ends_trace_one_id_and_no_contents() {
    // `tracing` caches for the whole process which events are wanted, so other tests would race.
    const ALONE: &str = "PEERGLASS_TEST_ALONE";
    if std::env::var_os(ALONE).is_none() {
        let mut alone = Command::new(std::env::current_exe().unwrap());
        alone.arg("both_ends_trace_one_id").env(ALONE, "1");
        let output = String::from_utf8(alone.output().unwrap().stdout).unwrap();
        return assert!(output.contains("ok. 1 passed"), "{output}");
    }
    let lines = Lines::default();
    tracing::subscriber::set_global_default(lines.clone()).unwrap();
    let (mut world, alice, bob) = pair();
    let test = async {
        let message = Message::from("secret").topic("\u{1b}[2J");
        let mut sent = alice.send(bob.key(), message).await.unwrap();
        sent.delivered().await.unwrap();
        bob.messages("\u{1b}[2J").next().await.unwrap().accept();
        let refuse = async { bob.requests("a").next().await.unwrap().refuse("secret") };
        let (why, ()) = tokio::join!(
            alice.request_with(bob.key(), Request::new("a", "secret")),
            refuse
        );
        alice.broadcast("a", "secret").await.unwrap();
        let broadcast = bob.broadcasts("a").next().await.unwrap();
        [sent.id(), why.unwrap_err().id().unwrap(), broadcast.id()]
    };
    let [message, request, broadcast] = world.run(test).unwrap();
    let text = lines.0.lock().unwrap();
    for (id, event) in [
        (message, "message queued"),
        (message, "message received"),
        (message, "message delivered"),
        (message, "message accepted"),
        (request, "request received"),
        (request, "request refused"),
        (request, "request failed"),
        (broadcast, "broadcast sent"),
        (broadcast, "broadcast received"),
    ] {
        let is_it = |line: &str| line.contains(event) && line.contains(&format!("id={id}"));
        assert!(text.lines().any(is_it), "no {event} of {id} in {text}");
    }
    assert!(
        !text.contains("secret") && !text.contains('\u{1b}'),
        "{text}"
    );
}
