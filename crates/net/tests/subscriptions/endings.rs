//! Every kind of subscription, with every way to end or lapse, alone and beside another.
//!
//! The oracle: each subscription that is owed a publication reads it, or it is logged as dropped.

use std::collections::BTreeSet;

use peerglass_net::subscriptions::{Publication, Subscribe, Subscriber};

use super::drops::{Drops, count_discards, count_drops};
use super::{SECOND, Scene};

/// The number of publications before the ending, and also after it.
const HALF: u8 = 8;
/// The number that are read before the ending. It stops within a batch.
const READ: usize = 3;
const HOUR: u32 = 3_600;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Plain,
    /// The only member of a queue group.
    Member,
    Durable,
    Worker,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Ending {
    CloseReader,
    Unsubscribe,
    ClosePeer,
    /// It is long enough for a plain subscription to lapse.
    Outage,
}

#[derive(Clone, Copy, Debug)]
struct Case {
    is_transient: bool,
    kind: Kind,
    ending: Ending,
    has_other: bool,
}

#[test]
fn what_a_subscription_misses_by_ending_or_lapsing_is_counted_once() {
    use Ending::{ClosePeer, CloseReader, Outage, Unsubscribe};

    for kind in [Kind::Plain, Kind::Member, Kind::Durable, Kind::Worker] {
        for ending in [CloseReader, Unsubscribe, ClosePeer, Outage] {
            for number in (0..4).step_by(test_support::sized(3, 1)) {
                let case = Case {
                    is_transient: number % 2 == 1,
                    kind,
                    ending,
                    has_other: number / 2 == 1,
                };
                if ending != Unsubscribe || case.is_durable() {
                    case.run(number);
                }
            }
        }
    }
}

#[test]
fn a_lapsed_subscription_is_counted_for_a_day_across_restarts_and_resumes_even_later() {
    let mut scene = Scene::new(1);
    let (_bob, all) = scene.subscriber("bob", ">");
    scene.world.cut("bob", "publisher");
    scene.publish("t", "a");
    for (hours, reason) in [(23, "lapsed"), (2, "no_subscriber")] {
        scene.wait(hours * HOUR);
        scene.publisher = scene.world.open("publisher");
        assert_eq!(scene.publish("t", "b"), 0);
        assert_eq!(scene.drain(), [(reason, 1)]);
    }
    scene.world.heal("bob", "publisher");
    scene.wait(130);
    assert_eq!(scene.publish("t", "c"), 1);
    assert_eq!(scene.read(&all), "c");
}

impl Case {
    fn run(self, seed: u64) {
        let mut scene = Scene::new(seed);
        let (mut bob, mut reader) = scene.subscriber("bob", self.options("bob"));
        let other = (self.has_other).then(|| scene.subscriber("carol", self.options("carol")));
        count_drops(&scene.publisher);
        count_discards(&bob);
        self.publish(&mut scene, 0..HALF);
        scene.world.run_for(SECOND / 10);
        let mut read = read_up_to(READ, &mut scene, &reader);
        assert_eq!(read.len(), READ, "{self:?}");
        match self.ending {
            Ending::CloseReader => reader.close(),
            Ending::Unsubscribe => assert_eq!(scene.run(bob.unsubscribe("all")), Ok(true)),
            Ending::ClosePeer => scene.run(bob.clone().close()),
            Ending::Outage => scene.world.partition(&["bob"], SECOND * 100 * HALF.into()),
        }
        for number in HALF..2 * HALF {
            scene.wait(if self.ending == Ending::Outage { 90 } else { 5 });
            self.publish(&mut scene, number..number + 1);
        }
        if self.is_transient || self.ending == Ending::ClosePeer {
            // A publication that is counted as dropped must not be readable.
            read.extend(read_up_to(usize::MAX, &mut scene, &reader));
        }
        if self.ending == Ending::ClosePeer {
            bob = scene.world.open("bob");
            count_discards(&bob);
        }
        match self.ending {
            Ending::Outage => scene.wait(200),
            _ => reader = scene.subscribe(&bob, self.options("bob")),
        }
        scene.wait(70);
        read.extend(read_up_to(usize::MAX, &mut scene, &reader));
        if let Some((_, reader)) = &other {
            let read = read_up_to(usize::MAX, &mut scene, reader);
            assert!(read.into_iter().eq(0..2 * HALF), "{self:?}");
        }
        scene.drain();
        scene.wait(70);
        self.judge(&read, Drops::take());
    }

    fn judge(self, read: &BTreeSet<u8>, drops: Drops) {
        let has_ended = match self.ending {
            Ending::CloseReader | Ending::ClosePeer => !self.is_durable(),
            Ending::Unsubscribe => true,
            Ending::Outage => false,
        };
        // An ended subscription is owed nothing, but a publication without any is counted too.
        let owed = usize::from(HALF) * if has_ended && self.has_other { 1 } else { 2 };
        let missing = owed - read.len();
        let context = format!("{self:?}: {read:?}, {drops:?}");
        match self.ending {
            // The outage takes the confirmations of the last ones that have arrived.
            Ending::Outage => assert!(drops.accounts_for(missing), "{context}"),
            _ => assert_eq!(drops.all, missing, "{context}"),
        }
        let is_lossless = !self.is_transient && self.is_durable() && !has_ended;
        // A reader outlasts its peer, and so gets all that an ended subscription is owed.
        let is_read_later = self.ending == Ending::ClosePeer && has_ended && self.has_other;
        assert_eq!(
            missing == 0,
            is_lossless || is_read_later || self.keeps_jobs(),
            "{context}"
        );
    }

    fn is_durable(self) -> bool {
        matches!(self.kind, Kind::Durable | Kind::Worker)
    }

    /// Returns whether all that is owed are jobs, which wait for a later worker.
    fn keeps_jobs(self) -> bool {
        !self.is_transient && self.kind == Kind::Worker && self.has_other
    }

    /// Each subscriber has a group of its own, so that it is owed every publication.
    fn options(self, group: &str) -> Subscribe {
        let plain = Subscribe::new("t");
        match self.kind {
            Kind::Plain => plain,
            Kind::Member => plain.queue(group),
            Kind::Durable => plain.durable("all"),
            Kind::Worker => plain.durable("all").queue(group).prefetch(2),
        }
    }

    fn publish(self, scene: &mut Scene, numbers: std::ops::Range<u8>) {
        let publishing = async {
            for number in numbers {
                let mut publication = Publication::new("t", vec![number]);
                if self.is_transient {
                    publication = publication.transient();
                }
                scene.publisher.publish_with(publication).await.unwrap();
            }
        };
        scene.world.run_within(SECOND * 9, publishing).unwrap();
    }
}

/// Accepts up to `limit` publications, until none has come for ten seconds.
fn read_up_to(limit: usize, scene: &mut Scene, reader: &Subscriber) -> BTreeSet<u8> {
    let mut numbers = BTreeSet::new();
    while numbers.len() < limit
        && let Some(Some(message)) = scene.world.run_within(SECOND * 10, reader.next())
    {
        numbers.insert(message.body()[0]);
        message.accept();
    }
    numbers
}
