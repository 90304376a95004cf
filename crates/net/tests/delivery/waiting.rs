//! Sends that wait for room in the outbox.

use std::time::Duration;

use futures::future::{BoxFuture, try_join_all};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use peerglass_net::{Config, Message, Net, PublicKey, SendError, Sent, Unsent, World};

use crate::support::next_message;

const INSTANT: Duration = Duration::from_nanos(1);
const HOUR: Duration = Duration::from_secs(3600);

type Outcome = Result<Sent, SendError>;
type Pending = BoxFuture<'static, Outcome>;

/// Alice, and two contacts that are offline.
struct Bed {
    world: World,
    alice: Net,
}

impl Bed {
    fn new(limits: impl FnOnce(&mut Config)) -> (Self, [PublicKey; 2]) {
        let mut world = World::new(1);
        let alice = world.open("alice");
        world.configure("alice", limits);
        let contacts = ["bob", "carol"].map(|name| {
            let key = world.open(name).key();
            world.introduce("alice", name);
            world.crash(name);
            key
        });
        (Self { world, alice }, contacts)
    }

    fn send(&mut self, to: PublicKey, message: impl Into<Message>) -> Outcome {
        self.now(self.alice.clone().send(to, message))
    }

    /// Starts a send, and asserts that it waits.
    fn wait(&mut self, to: PublicKey, message: impl Into<Message>) -> Pending {
        let alice = self.alice.clone();
        let message = message.into();
        let mut send = async move { alice.send_waiting(to, message, None).await }.boxed();
        assert!(self.world.run_within(INSTANT, &mut send).is_none());
        send
    }

    /// Returns the outcome of a send that must take no time, which rules out polling.
    #[track_caller]
    fn now(&mut self, send: impl Future<Output = Outcome>) -> Outcome {
        self.world.run_within(INSTANT, send).unwrap()
    }

    /// Starts Bob, and returns all that he receives.
    fn received(&mut self) -> Vec<String> {
        let bob = self.world.open("bob");
        let all = std::iter::from_fn(|| self.world.run_within(HOUR, next_message(&bob)));
        all.map(|it| it.text().unwrap().to_owned()).collect()
    }
}

fn is_full(outcome: &Outcome) -> bool {
    matches!(outcome, Err(SendError::Unsent(Unsent::Full { .. })))
}

#[test]
fn concurrent_sends_keep_their_order_at_every_limit_under_loss() {
    let limits: [fn(&mut Config); 3] = [|it| it.each = 3, |it| it.all = 3, |it| it.room = 20];
    for limit in limits {
        let (mut bed, [bob, _]) = Bed::new(limit);
        let alice = bed.alice.clone();
        let mut count = 0;
        bed.world.drop_if(move |_| {
            count += 1;
            count % 7 == 0
        });
        let texts: Vec<_> = (0..100).map(|n| n.to_string().repeat(1 + n % 9)).collect();
        let mut sends = try_join_all(texts.iter().map(|it| alice.send_waiting(bob, &**it, None)));
        assert!(bed.world.run_within(HOUR, &mut sends).is_none());
        assert_eq!(bed.received(), texts);
        bed.world.run(sends).unwrap().unwrap();
    }
}

#[test]
fn a_contact_at_its_own_limit_holds_up_no_other() {
    let (mut bed, [bob, carol]) = Bed::new(|it| it.each = 1);
    bed.send(bob, "first").unwrap();
    let _stuck = bed.wait(bob, "second");
    let first = bed.send(carol, "first").unwrap();
    let second = bed.wait(carol, "second");
    let metrics = bed.world.run(bed.alice.metrics()).unwrap().unwrap();
    assert!(metrics.contains("sends_waiting 2"), "{metrics}");
    bed.alice.cancel(&first);
    bed.now(second).unwrap();
}

#[test]
fn small_messages_do_not_take_the_room_that_a_large_one_waits_for() {
    let (mut bed, [bob, carol]) = Bed::new(|it| it.room = 10);
    let first = bed.send(bob, "x").unwrap();
    // The share of each contact is five bytes.
    let large = bed.wait(bob, vec![0; 10]);
    let mut small = bed.wait(carol, "beyond");
    assert!(is_full(&bed.send(bob, "x")) && is_full(&bed.send(carol, "x")));
    bed.alice.cancel(&first);
    let large = bed.now(large).unwrap();
    assert!(bed.world.run_within(HOUR, &mut small).is_none());
    bed.alice.cancel(&large);
    bed.now(small).unwrap();
}

#[test]
fn a_send_that_is_dropped_or_times_out_is_never_sent_and_frees_its_place() {
    let (mut bed, [bob, _]) = Bed::new(|it| it.room = 10);
    bed.send(bob, "first").unwrap();
    let dropped = bed.wait(bob, "dropped");
    let next = bed.wait(bob, "next");
    drop(dropped);
    bed.now(next).unwrap();
    let start = bed.world.now();
    assert!(is_full(
        &bed.world
            .run(bed.alice.send_waiting(bob, "late", HOUR))
            .unwrap()
    ));
    assert_eq!(bed.world.now() - start, HOUR);
    assert_eq!(bed.received(), ["first", "next"]);
}

#[test]
fn an_expiry_makes_room_and_a_life_begins_with_the_room() {
    let (mut bed, [bob, _]) = Bed::new(|it| it.each = 1);
    bed.send(bob, Message::from("first").expires(HOUR * 2))
        .unwrap();
    let second = bed.wait(bob, Message::from("second").expires(HOUR));
    bed.world.run(second).unwrap().unwrap();
    assert_eq!(bed.received(), ["second"]);
}

#[test]
fn a_send_that_room_would_not_change_ends_at_once() {
    let (mut bed, [bob, _]) = Bed::new(|it| (it.each, it.room) = (1, 10));
    let alice = bed.alice.clone();
    let keyed = Message::from("first").key("key");
    let first = bed.send(bob, keyed.clone()).unwrap();
    let _earlier = bed.wait(bob, "second");
    assert_eq!(
        bed.now(alice.send_waiting(bob, keyed, None)).unwrap().id(),
        first.id()
    );
    let too_long = |length, limit| Unsent::TooLong { length, limit };
    for (to, message, why) in [
        (bob, Message::from(vec![0; 10]).topic("t"), too_long(11, 10)),
        (bob, Message::from("x").private(), Unsent::NoPrivateCarrier),
        (alice.key(), Message::from("x"), Unsent::NoContact),
    ] {
        assert_eq!(
            bed.now(alice.send_waiting(to, message, None)).unwrap_err(),
            why.into()
        );
    }
    bed.world.configure("alice", |it| it.all = 0);
    assert!(is_full(&bed.now(alice.send_waiting(bob, "x", None))));
}

#[test]
fn a_wait_ends_when_the_contact_is_removed_or_the_peer_stops() {
    for is_crash in [false, true] {
        let (mut bed, [bob, carol]) = Bed::new(|it| it.all = 1);
        bed.send(bob, "first").unwrap();
        let stopped = bed.wait(bob, "second");
        let removed = bed.wait(carol, "x");
        bed.alice.remove(carol);
        assert_eq!(bed.now(removed).unwrap_err(), Unsent::NoContact.into());
        if is_crash {
            bed.world.crash("alice");
        } else {
            bed.world.run(bed.alice.clone().close()).unwrap();
        }
        std::assert_matches!(bed.now(stopped), Err(SendError::Stopped(_)));
        assert_eq!(bed.alice.failure().is_some(), is_crash);
        bed.alice = bed.world.open("alice");
        assert_eq!(bed.received(), ["first"]);
    }
}

#[test]
fn a_repeated_key_waits_no_longer_than_its_first_send() {
    let (mut bed, [bob, _]) = Bed::new(|it| it.each = 1);
    let first = bed.send(bob, "first").unwrap();
    let [keyed, _between, repeat] =
        ["a", "b", "a"].map(|key| bed.wait(bob, Message::from(key).key(key)));
    bed.alice.cancel(&first);
    assert_eq!(bed.now(keyed).unwrap().id(), bed.now(repeat).unwrap().id());
}

#[test]
fn concurrent_waits_end_at_their_own_timeouts() {
    let (mut bed, [bob, _]) = Bed::new(|it| it.each = 1);
    bed.send(bob, "first").unwrap();
    let alice = bed.alice.clone();
    let start = bed.world.now();
    let sends = [3, 1, 4, 2].map(|hours| alice.send_waiting(bob, "late", HOUR * hours));
    let mut sends = FuturesUnordered::from_iter(sends);
    for hours in 1..=4 {
        assert!(is_full(&bed.world.run(sends.next()).unwrap().unwrap()));
        assert_eq!(bed.world.now() - start, HOUR * hours);
    }
}
