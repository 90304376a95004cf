//! Priorities on a simulated link of 2,000 bytes a second. The world models it as a serial line
//! with a queue of its own, so frames that are released too early delay the others.

use std::time::Duration;

use peerglass_net::{
    AskError, Config, Item, Message, Net, Payload, Priority, Received, Sent, State, Tier,
    TransportFault, TransportInfo, Unanswered, World,
};
use peerglass_record::Off;

use crate::support::next_message;

const RATE: usize = 2_000;
const FULL: usize = 256 << 10;
const MOMENT: Duration = Duration::from_micros(1);
const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);

/// The sender alice and the receiver bob, 100 ms apart. The transport accepts frames of 16 KiB.
struct Link {
    world: World,
    alice: Net,
    bob: Net,
}

impl Link {
    fn new(seed: u64) -> Self {
        let radio = TransportInfo {
            frame: 16 << 10,
            typical: Duration::from_millis(200),
            ..TransportInfo::new("radio", Tier::Direct)
        };
        let mut world = World::with(seed, vec![radio], Config::default(), Box::new(Off));
        world.set_rate("radio", RATE as u64);
        let (alice, bob) = (world.open("alice"), world.open("bob"));
        world.introduce("alice", "bob");
        world.run_for(SECOND * 20);
        let mut link = Self { world, alice, bob };
        // Until the first acknowledgement, only one message at a time is sent.
        link.send("hello".into());
        assert_eq!(link.receive_all(SECOND * 2).len(), 1);
        link
    }

    fn send(&mut self, message: Message) -> Sent {
        let sending = self.alice.send(self.bob.key(), message);
        self.world.run(sending).unwrap().unwrap()
    }

    fn receive(&mut self, within: Duration) -> Option<Received> {
        self.world.run_within(within, next_message(&self.bob))
    }

    /// Returns all messages that arrive within this time.
    fn receive_all(&mut self, lasting: Duration) -> Vec<Received> {
        self.world.run_for(lasting);
        std::iter::from_fn(|| self.receive(MOMENT)).collect()
    }
}

fn filler(bytes: usize, priority: Priority) -> Message {
    Message::new(vec![0; bytes]).priority(priority)
}

#[test]
fn an_urgent_message_arrives_within_two_seconds_on_a_full_link() {
    let mut link = Link::new(1);
    for priority in Priority::ALL {
        link.send(filler(FULL, priority));
    }
    for _ in 0..100 {
        link.send(filler(900, Priority::Bulk));
    }
    for pause in 0..20 {
        link.world.run_for(Duration::from_millis(137) * pause);
        link.send(Message::from("fire").priority(Priority::Urgent));
        let end = link.world.now() + SECOND * 2;
        while link
            .receive(end - link.world.now())
            .expect("in time")
            .text()
            != Some("fire")
        {}
    }
}

#[test]
fn alone_bulk_gets_85_percent_of_the_link_and_nothing_is_sent_twice() {
    for (count, bytes) in [(1, FULL), (30, 4_000)] {
        let mut link = Link::new(2);
        let packets = link.world.capture();
        let start = link.world.now();
        for _ in 0..count {
            link.send(filler(bytes, Priority::Bulk));
        }
        for _ in 0..count {
            assert_eq!(link.receive(HOUR).unwrap().body().len(), bytes);
        }
        let capacity = (link.world.now() - start).as_secs_f64() * RATE as f64;
        let share = (count * bytes) as f64 / capacity;
        assert!((0.85..1.0).contains(&share), "{share} with {bytes} bytes");
        let mut parts = packets.take();
        parts.retain(|packet| packet.kind == "PART");
        let distinct: std::collections::BTreeSet<_> = parts.iter().map(|it| &it.bytes).collect();
        assert_eq!(distinct.len(), parts.len());
    }
}

#[test]
fn busy_priorities_share_the_link_eight_to_four_to_one() {
    let mut link = Link::new(3);
    for priority in Priority::ALL.into_iter().rev() {
        for _ in 0..130 {
            link.send(filler(800, priority));
        }
    }
    let first: Vec<Priority> = (0..130)
        .map(|_| link.receive(HOUR).unwrap().priority())
        .collect();
    for (priority, share) in Priority::ALL.into_iter().zip([80, 40, 10]) {
        let count = first.iter().filter(|it| **it == priority).count();
        assert!(count.abs_diff(share) <= 2, "{count} are {priority:?}");
    }
}

#[test]
fn a_large_bulk_message_advances_under_urgent_load() {
    let mut link = Link::new(4);
    for _ in 0..250 {
        link.send(filler(800, Priority::Urgent));
    }
    link.send(filler(20_000, Priority::Bulk));
    let overtakes = |message: &Received| message.priority() == Priority::Urgent;
    let urgent = std::iter::from_fn(|| link.receive(HOUR))
        .take_while(overtakes)
        .count();
    assert!((140..200).contains(&urgent), "{urgent}");
}

#[test]
fn peers_get_equal_shares_however_much_waits_for_them() {
    let mut link = Link::new(5);
    let carol = link.world.open("carol");
    link.world.introduce("alice", "carol");
    link.world.run_for(SECOND * 20);
    for _ in 0..300 {
        link.send(filler(3_000, Priority::Normal));
    }
    for _ in 0..100 {
        let sending = link.alice.send(carol.key(), filler(800, Priority::Normal));
        link.world.run(sending).unwrap().unwrap();
    }
    let to_bob = link.receive_all(SECOND * 60).len() * 3_000;
    let to_carol = std::iter::from_fn(|| link.world.run_within(MOMENT, next_message(&carol)));
    let to_carol = to_carol.count() * 800;
    // The per-message overhead is relatively larger for carol's short messages.
    assert!(to_carol > 40_000 && to_bob > 48_000, "{to_bob} {to_carol}");
}

#[test]
fn acknowledgements_overtake_urgent_messages() {
    let mut link = Link::new(6);
    for _ in 0..40 {
        link.send(filler(900, Priority::Urgent));
    }
    let sending = link.bob.send(link.alice.key(), "hello");
    let mut sent = link.world.run(sending).unwrap().unwrap();
    let delivery = link.world.run_within(SECOND * 3 / 2, sent.delivered());
    assert_eq!(delivery, Some(Ok(())));
}

#[test]
fn what_expires_or_is_cancelled_in_the_queue_is_never_sent() {
    let mut link = Link::new(7);
    // They leave room in the reserve, so the next two wait in the queue and not in the outbox.
    for _ in 0..7 {
        link.send(filler(900, Priority::Normal));
    }
    let expiring = link.send(Message::from("stale").expires(SECOND * 2));
    let cancelled = link.send(Message::from("never mind"));
    assert_eq!(cancelled.state(), State::Queued);
    link.alice.cancel(&cancelled);
    let request = link.alice.ask(link.bob.key(), "job", "", SECOND * 2, false);
    let answer = link.world.run(request).unwrap();
    assert_eq!(answer, Err(AskError::Unanswered(Unanswered::NotSent)));
    for _ in 0..7 {
        assert_eq!(link.receive(HOUR).unwrap().body().len(), 900);
    }
    assert!(
        link.world
            .run_within(SECOND * 120, link.bob.next())
            .is_none()
    );
    assert_eq!(expiring.state(), State::Expired);
    let metrics = link.world.run(link.alice.metrics()).unwrap().unwrap();
    assert!(
        metrics.contains("peerglass_net_frames_dropped_total 3\n"),
        "{metrics}"
    );
}

#[test]
fn each_priority_keeps_its_order_under_loss_and_duplication() {
    for seed in test_support::seeds(0..3) {
        let mut link = Link::new(seed);
        link.world
            .trouble("radio", TransportFault::Loss(0.15), HOUR);
        link.world
            .trouble("radio", TransportFault::Doubles(0.1), HOUR);
        let sizes = [60_000, 17_000].into_iter().chain([100; 60]);
        for (number, bytes) in sizes.enumerate() {
            let priority = Priority::ALL[if bytes > 100 { 2 } else { number % 3 }];
            link.send(filler(bytes, priority).topic(format!("{number:02}")));
        }
        let mut all = link.receive_all(SECOND * 600);
        assert_eq!(all.len(), 62, "seed {seed}");
        all.sort_by_key(|it| (it.body().len() > 100, it.priority()));
        for lane in all.chunk_by(|a, b| {
            (a.priority(), a.body().len() > 100) == (b.priority(), b.body().len() > 100)
        }) {
            let topics: Vec<&str> = lane.iter().map(Received::topic).collect();
            assert!(topics.is_sorted(), "seed {seed}: {topics:?}");
        }
    }
}

#[test]
fn broadcasts_that_a_slow_link_cannot_carry_are_not_counted() {
    let mut link = Link::new(8);
    let mut reached = 0;
    for _ in 0..100 {
        let broadcast = link.alice.broadcast("news", vec![0; 800]);
        reached += link.world.run(broadcast).unwrap().unwrap();
    }
    let heard = std::iter::from_fn(|| link.world.run_within(SECOND * 10, link.bob.next()));
    let heard = heard.filter(|item| matches!(item, Some(Item::Broadcast(_))));
    assert_eq!(heard.count(), reached);
    assert!((10..30).contains(&reached), "{reached}");
}

#[test]
fn headers_survive_restarts_and_a_friend() {
    let mut world = World::new(9);
    let [alice, bob, carol] = ["alice", "bob", "carol"].map(|name| world.open(name));
    for (one, other) in [(&alice, &carol), (&bob, &carol)] {
        one.add_friend(other.card());
        other.add_friend(one.card());
    }
    world.introduce("alice", "bob");
    world.cut("alice", "bob");
    world.run_for(SECOND);
    world.crash("bob");
    let payload = Payload::new("1,2", "text/csv").unwrap();
    let message = Message::new(payload.clone()).priority(Priority::Urgent);
    let id = world
        .run(alice.send(bob.key(), message))
        .unwrap()
        .unwrap()
        .id();
    let _alice = world.open("alice");
    world.run_for(SECOND * 60);
    world.crash("alice");
    let _carol = world.open("carol");
    for is_again in [false, true] {
        let bob = world.open("bob");
        let message = world.run_within(HOUR, next_message(&bob)).unwrap();
        assert_eq!((message.id(), message.is_again()), (id, is_again));
        assert_eq!(
            (message.payload(), message.priority()),
            (&payload, Priority::Urgent)
        );
    }
}
