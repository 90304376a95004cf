//! Work queues: which job a crash, an outage or a rejection counts against.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use futures::channel::mpsc;
use futures::{FutureExt, StreamExt, stream};
use peerglass_net::{Message, Net, Priority, Received, Redelivery};
use test_support::{seeds, sized};

use super::jobs::{Log, worker};
use super::{SECOND, Scene};

const NAMES: [&str; 8] = ["a", "b", "c", "d", "e", "f", "g", "h"];

/// The workers of a queue with one job that kills them.
#[derive(Clone, Copy, Debug)]
struct Poisoning {
    publishers: usize,
    workers: usize,
    /// The number of its eight jobs that a worker runs at once.
    concurrency: usize,
    /// The time that the job runs before the crash. The worker is then down for `downtime`.
    fuse: Duration,
    downtime: Duration,
}

/// The texts of the jobs that were read and finished.
#[derive(Default)]
struct Work {
    read: Vec<String>,
    done: BTreeSet<String>,
}

impl Poisoning {
    fn all() -> Vec<Self> {
        let cases = (0..32).map(|bits: usize| {
            let bit = |at: usize| bits >> at & 1;
            Self {
                publishers: [1, 3][bit(0)],
                workers: [1, 3][bit(1)],
                concurrency: [1, 8][bit(2)],
                fuse: [Duration::ZERO, SECOND * 3][bit(3)],
                downtime: [SECOND * 2, SECOND * 40][bit(4)],
            }
        });
        cases.collect()
    }

    /// Starts the workers, and returns the names of those that are to be killed.
    fn start(
        self,
        scene: &mut Scene,
        work: &Rc<RefCell<Work>>,
    ) -> mpsc::UnboundedReceiver<&'static str> {
        let (kill, killed) = mpsc::unbounded();
        for name in &NAMES[..self.workers] {
            let work = Rc::clone(work);
            let kill = kill.clone();
            scene.world.start(name, move |net: Net| {
                let work = Rc::clone(&work);
                let kill = kill.clone();
                async move {
                    let jobs = net.subscribe(worker(8)).await.unwrap();
                    let run = async |job: Received| {
                        let text = job.text().unwrap().to_owned();
                        work.borrow_mut().read.push(text.clone());
                        if text == "poison" {
                            if !self.fuse.is_zero() {
                                net.sleep(self.fuse).await;
                            }
                            kill.unbounded_send(*name).unwrap();
                        }
                        net.sleep(SECOND * 5).await;
                        work.borrow_mut().done.insert(text);
                        job.accept();
                    };
                    let jobs = stream::unfold((), async |()| Some((jobs.next().await?, ())));
                    jobs.for_each_concurrent(self.concurrency, run).await;
                }
            });
        }
        killed
    }

    /// Returns the dead letters, and what the workers have done.
    fn run(self, seed: u64) -> (Vec<String>, Work) {
        let mut scene = Scene::new(seed);
        let work = Rc::default();
        let mut killed = self.start(&mut scene, &work);
        let mut publishers = Vec::new();
        for name in &["p", "q", "r"][..self.publishers] {
            publishers.push(scene.world.open(name));
            for worker in &NAMES[..self.workers] {
                scene.world.introduce(name, worker);
            }
        }
        scene.wait(5);
        let dead = Vec::from_iter(publishers.iter().map(|it| it.messages("peerglass.dead")));
        for (number, publisher) in (0..12).zip(publishers.iter().cycle()) {
            let text = if number == 6 {
                "poison".to_owned()
            } else {
                number.to_string()
            };
            assert_eq!(scene.run(publisher.publish("t", text)), Ok(1));
        }
        let mut restarts = BTreeMap::new();
        for _ in 0..600 {
            if let Some(Some(name)) = scene.world.run_within(SECOND, killed.next()) {
                scene.world.crash(name);
                restarts.insert(name, scene.world.now() + self.downtime);
            }
            let now = scene.world.now();
            for (name, _) in restarts.extract_if(.., |_, at| *at <= now) {
                scene.world.restart(name);
            }
        }
        for publisher in &publishers {
            scene.run(publisher.drain()).unwrap();
        }
        let letters = dead
            .iter()
            .flat_map(|subscription| std::iter::from_fn(|| subscription.next().now_or_never()?));
        (
            letters.map(|it| it.text().unwrap().to_owned()).collect(),
            work.take(),
        )
    }
}

#[test]
fn only_the_job_that_kills_its_workers_becomes_a_dead_letter() {
    for seed in seeds(0..sized(1, 10)) {
        for case in Poisoning::all().into_iter().step_by(sized(5, 1)) {
            let (dead, work) = case.run(seed);
            assert_eq!(dead, ["poison"], "seed {seed}: {case:?}");
            assert_eq!(work.done.len(), 11, "seed {seed}: {case:?}");
            // The first crash may be too sudden to be counted.
            let reads = work.read.iter().filter(|it| *it == "poison").count();
            assert!((5..=6).contains(&reads), "seed {seed}: {reads} in {case:?}");
        }
    }
}

#[test]
fn a_worker_that_keeps_crashing_before_it_reads_buries_nothing() {
    let mut scene = Scene::new(1);
    let mut jobs = scene.subscriber("bob", worker(2)).1;
    scene.order(2);
    for _ in 0..12 {
        scene.wait(5);
        scene.world.crash("bob");
        jobs = scene.subscriber("bob", worker(2)).1;
    }
    assert_eq!(scene.read(&jobs), "01");
    assert!(
        scene
            .run(scene.publisher.clone().drain())
            .unwrap()
            .missed()
            .is_empty()
    );
}

#[test]
fn a_job_that_is_too_long_for_its_worker_becomes_a_dead_letter() {
    let mut scene = Scene::new(2);
    let (_bob, _jobs) = scene.subscriber("bob", worker(1));
    scene.world.configure("bob", |config| config.longest = 100);
    scene.publish("t", "a".repeat(200));
    let drained = scene.world.run_within(SECOND * 60, scene.publisher.drain());
    assert_eq!(
        *drained.unwrap().unwrap().missed(),
        [("dead_letter", 1)].into()
    );
}

#[test]
fn an_outage_of_the_publisher_moves_only_the_job_of_a_worker_that_died_meanwhile() {
    for (seed, outage) in (0..)
        .zip([1, 13, 25, 70, 400])
        .filter(|it| test_support::is_long() || it.1 == 70)
    {
        for (workers, has_discovery, dies) in [(2, true, false), (8, false, false), (8, true, true)]
        {
            let mut scene = Scene::new(seed);
            let log = Log::default();
            scene.world.set_discovery("lan", has_discovery);
            for name in &NAMES[..workers] {
                scene.start_worker(name, 1, SECOND * 700, &log);
            }
            scene.order(workers / 2);
            scene.wait(30);
            let victim = log.borrow()[0].clone();
            scene.world.partition(&["publisher"], SECOND * outage);
            if dies {
                scene.world.crash(victim.0);
            }
            let drained = scene
                .world
                .run_within(SECOND * 1_400, scene.publisher.drain());
            assert!(drained.unwrap().unwrap().missed().is_empty());
            let repeated = log.borrow()[workers / 2..].to_vec();
            let repeated = Vec::from_iter(repeated.into_iter().map(|it| it.1));
            let expected = Vec::from_iter(dies.then_some(victim.1));
            assert_eq!(repeated, expected, "{outage} s, {workers} workers");
        }
    }
}

#[test]
fn a_worker_that_redials_late_after_an_outage_of_the_publisher_keeps_its_job() {
    let mut scene = Scene::new(3);
    let log = Log::default();
    for name in &NAMES[..3] {
        scene.start_worker(name, 1, SECOND * 600, &log);
    }
    scene.order(1);
    scene.wait(30);
    let busy = log.borrow()[0].0;
    scene.world.partition(&["publisher"], SECOND * 100);
    scene.world.partition(&[busy], SECOND * 155);
    scene.wait(700);
    assert_eq!((log.borrow().len(), scene.unfinished()), (1, 0));
}

#[test]
fn the_jobs_of_dead_workers_move_within_twenty_seconds_of_a_substitutes_start() {
    for (seed, pause) in (0..).zip([0, 5, 14, 45, 600]) {
        for dead in [1, 6] {
            let mut scene = Scene::new(seed);
            let log = Log::default();
            for name in &NAMES[..dead] {
                scene.start_worker(name, 1, SECOND * 600, &log);
            }
            scene.order(dead);
            scene.wait(5);
            for name in &NAMES[..dead] {
                scene.world.crash(name);
                scene.world.run_for(SECOND / 3);
            }
            scene.wait(pause);
            scene.start_worker("substitute", 1, Duration::ZERO, &log);
            scene.wait(20);
            assert_eq!(scene.unfinished(), 0, "{dead} workers, {pause} s");
        }
    }
}

#[test]
fn the_publishers_own_worker_takes_over_only_after_five_minutes() {
    let mut scene = Scene::new(4);
    let (_bob, _jobs) = scene.subscriber("bob", worker(1));
    scene.order(1);
    scene.wait(1);
    let own = scene.subscribe(&scene.publisher.clone(), worker(1));
    scene.world.crash("bob");
    assert!(scene.world.run_within(SECOND * 290, own.next()).is_none());
    assert!(scene.world.run_within(SECOND * 60, own.next()).is_some());
}

#[test]
fn rejected_jobs_keep_their_delay_and_their_count_and_hold_up_no_other() {
    for (workers, failing, delay) in [(1, 3, SECOND * 20), (3, 3, SECOND), (3, 30, SECOND / 1_000)]
    {
        let mut scene = Scene::new(5);
        // The time and the count of rejections of each attempt, by job.
        let attempts = Rc::<RefCell<BTreeMap<usize, Vec<(Duration, u32)>>>>::default();
        for name in &NAMES[..workers] {
            let attempts = Rc::clone(&attempts);
            scene.world.start(name, move |net: Net| {
                let attempts = Rc::clone(&attempts);
                async move {
                    let jobs = net.subscribe(worker(1)).await.unwrap();
                    while let Some(job) = jobs.next().await {
                        let number = job.text().unwrap().parse().unwrap();
                        let attempt = (net.now().await.unwrap(), job.rejections());
                        attempts
                            .borrow_mut()
                            .entry(number)
                            .or_default()
                            .push(attempt);
                        net.sleep(SECOND / 2).await;
                        match number < failing {
                            true => {
                                job.reject(&Redelivery::default().delay(delay).max_delay(delay))
                            }
                            false => job.accept(),
                        }
                    }
                }
            });
            scene.world.introduce(name, "publisher");
        }
        scene.order(60);
        scene.wait(10);
        scene.publisher = scene.world.open("publisher");
        scene.wait(60);
        assert_eq!(scene.unfinished(), failing);
        for (number, attempts) in attempts.take() {
            assert_eq!(
                attempts.len() > 2,
                number < failing,
                "{number}: {attempts:?}"
            );
            for (earlier, later) in attempts.iter().zip(&attempts[1..]) {
                assert!(
                    later.0 >= earlier.0 + delay && later.1 == earlier.1 + 1,
                    "{attempts:?}"
                );
            }
        }
    }
}

#[test]
fn a_job_that_is_kept_for_ever_holds_up_a_worker_with_a_suspect_only_for_minutes() {
    for keeps_suspect in [false, true] {
        let mut scene = Scene::new(6);
        let (bob, mut jobs) = scene.subscriber("bob", worker(3));
        scene.publish("t", "suspect");
        for _ in 0..3 {
            assert!(scene.run(jobs.next()).is_some());
            jobs.close();
            scene.wait(1);
            jobs = scene.subscribe(&bob, worker(3));
        }
        let (priority, order) = match keeps_suspect {
            true => (Priority::Normal, ["suspect", "other"]),
            false => (Priority::Urgent, ["other", "suspect"]),
        };
        scene.publish("t", Message::from("other").priority(priority));
        scene.wait(1);
        let kept = scene.run(jobs.next()).unwrap();
        assert!(scene.world.run_within(SECOND * 295, jobs.next()).is_none());
        let next = scene.world.run_within(SECOND * 80, jobs.next()).flatten();
        let next = next.unwrap();
        assert_eq!([kept.text(), next.text()], order.map(Some));
        next.accept();
        scene.order(5);
        assert_eq!(scene.read(&jobs), "01234");
    }
}

#[test]
fn a_job_that_was_ready_but_not_read_is_not_charged_when_its_worker_closes() {
    let mut scene = Scene::new(7);
    let (bob, mut jobs) = scene.subscriber("bob", worker(1));
    scene.publish("t", "a");
    assert!(scene.run(jobs.next()).is_some());
    for _ in 0..8 {
        jobs.close();
        scene.wait(1);
        jobs = scene.subscribe(&bob, worker(1));
        assert!(scene.run(jobs.readable()));
    }
    assert_eq!(scene.read(&jobs), "a");
}
