//! Swarms come close to the lower bound of their completion time, whatever some members do.

use std::fs;
use std::path::{Path, PathBuf};

use peerglass_core::{Peer, Rng};
use peerglass_lab::files::host::Answer;
use peerglass_lab::{Run, Scenario};
use peerglass_trace::Off;
use test_support::{seeds, sized};

const MIB: f64 = (1 << 20) as f64;

/// One seeder, which is peer 0, and its receivers. Rates are in Mbit/s.
#[derive(Clone, Debug)]
struct Swarm {
    receivers: u32,
    mib: f64,
    up: f64,
    down: f64,
    round_trip_ms: f64,
    seconds_apart: f64,
    meet: bool,
    order: &'static str,
    faults: String,
    /// Shared instead of a generated file.
    folder: Option<PathBuf>,
}

#[derive(Debug)]
struct Outcome {
    whole: u32,
    /// The longest and the median download, as multiples of the time for one copy on an uplink.
    longest: f64,
    median: f64,
    seeder_copies: f64,
    /// Bytes of blocks beyond one copy for each receiver, and other Bitswap bytes, as fractions.
    duplicates: f64,
    control: f64,
    /// CANCEL messages for each MiB that a receiver needs.
    cancels: f64,
    /// Requests for providers by each receiver.
    searches: f64,
    /// The most peers with which a receiver has exchanged blocks.
    partners: usize,
}

impl Swarm {
    fn of(receivers: u32) -> Self {
        Self {
            receivers,
            mib: 32.0,
            up: 20.0,
            down: 1000.0,
            round_trip_ms: 1.0,
            seconds_apart: 0.0,
            meet: true,
            order: "rarest-first",
            faults: String::new(),
            folder: None,
        }
    }

    /// Adds a fault of the peers in `range` that begins `after` seconds of the downloads.
    fn with(mut self, range: &str, after: f64, fault: &str) -> Self {
        let at = 20.0 + after;
        self.faults +=
            &format!("[[fault]]\nwho = {{ range = '{range}' }}\nat = '{at} s'\n{fault}\n");
        self
    }

    /// Returns the longest download, as a multiple of that between receivers that do not meet.
    fn against_the_sender_alone(&self, seed: u64) -> f64 {
        let [together, alone] = [true, false].map(|meet| {
            let outcome = Swarm {
                meet,
                ..self.clone()
            }
            .run(seed);
            assert_eq!(outcome.whole, self.receivers);
            outcome.longest
        });
        together / alone
    }

    fn run(&self, seed: u64) -> Outcome {
        let receivers = f64::from(self.receivers);
        let bytes = self.mib * MIB;
        let one_copy = 8.0 * bytes / self.up / 1e6;
        let within = self.seconds_apart * receivers;
        let content = match &self.folder {
            Some(folder) => format!("path = '{}'", folder.display()),
            None => format!("size = '{bytes:.0} B'"),
        };
        let text = format!(
            r#"title = "swarm"
            peers = {peers}
            duration = "{duration:.0} s"
            [network]
            transport = "quic"
            latency = {{ kind = "constant", mean = "{latency} ms" }}
            up = "{up} Mbit/s"
            down = "{down} Mbit/s"
            [[content]]
            name = "file"
            {content}
            publishers = 1
            publishers_from = {{ range = "0..1" }}
            publish_at = "15 s"
            fetchers = {receivers}
            fetch_at = "20 s"
            fetch_within = "{within} s"
            swarm = {meet}
            order = "{order}"
            {faults}"#,
            peers = self.receivers + 1,
            duration = 100.0 + within + one_copy * 1.2 * receivers.min(30.0),
            latency = self.round_trip_ms / 2.0,
            up = self.up,
            down = self.down,
            meet = self.meet,
            order = self.order,
            faults = self.faults,
        );
        let scenario = Scenario::parse(&text, Path::new("swarm.toml")).expect("it is valid");
        let mut run = Run::new(scenario, seed, Off).expect("it can be run");
        run.run(|_| ());
        self.check_invariants(&run, seed);
        let summary = run.summary();
        let ledger = |peer| Some(run.simulation().peer(Peer(peer))?.transfer()?.ledger());
        let sent = |types: &[&str]| -> f64 {
            let all = types.iter().filter_map(|it| summary.messages.get(*it));
            all.map(|it| it.bytes as f64).sum::<f64>() / bytes / receivers
        };
        let count = |name| summary.messages.get(name).map_or(0.0, |it| it.sent as f64) / receivers;
        let content = &summary.contents[0];
        let partners = (1..=self.receivers).filter_map(ledger);
        Outcome {
            whole: content.whole as u32,
            longest: (content.seconds.as_ref()).map_or(f64::NAN, |it| it.max / one_copy),
            median: (content.seconds.as_ref()).map_or(f64::NAN, |it| it.p50 / one_copy),
            seeder_copies: ledger(0).map_or(f64::NAN, |it| it.total().bytes_sent as f64 / bytes),
            duplicates: sent(&["BLOCK"]) - 1.0,
            control: sent(&["WANT_BLOCK", "WANT_HAVE", "HAVE", "DONT_HAVE", "CANCEL"]),
            cancels: count("CANCEL") / self.mib,
            searches: count("GET_PROVIDERS"),
            partners: partners.map(|it| it.accounts().count()).max().unwrap_or(0),
        }
    }

    /// No honest peer is penalised, and few bytes come twice.
    fn check_invariants(&self, run: &Run<Off>, seed: u64) {
        let corrupt = self.faults.contains("'corrupt'").then_some(Peer(1));
        let mut needed = 0;
        let mut received = 0;
        for (peer, stack) in run.simulation().peers() {
            let host = run.simulation().host(peer).expect("each peer has a host");
            let mut fetched = host.answers().iter().filter_map(|it| match &it.answer {
                Answer::Fetched(summary) => Some(summary.bytes),
                _ => None,
            });
            let fetched = fetched.next();
            needed += fetched.unwrap_or(0);
            let accounts = stack
                .transfer()
                .into_iter()
                .flat_map(|it| it.ledger().accounts());
            for (other, account) in accounts.filter(|(other, _)| Some(*other) != corrupt) {
                assert_eq!(account.unasked, 0, "{peer} blames {other}: {seed} {self:?}");
                received += fetched.map_or(0, |_| account.bytes_received);
            }
        }
        let most = 1.1 * needed as f64;
        assert!(
            received as f64 <= most,
            "{received} for {needed}: {seed} {self:?}"
        );
    }
}

fn mean_longest(runs: &[Outcome]) -> f64 {
    runs.iter().map(|it| it.longest).sum::<f64>() / runs.len() as f64
}

fn throttle(mbit: f64) -> String {
    format!("kind = 'throttle'\nup = '{mbit} Mbit/s'")
}

fn byzantine(behaviour: &str) -> String {
    format!("kind = 'byzantine'\nbehaviour = '{behaviour}'")
}

#[test]
fn the_last_receiver_finishes_near_the_bound_with_few_duplicates() {
    for receivers in sized(vec![4], vec![2, 4, 12, 30]) {
        for (round_trip_ms, seconds_apart) in [(1.0, 0.0), (50.0, 0.0), (50.0, 1.0)] {
            let swarm = Swarm {
                round_trip_ms,
                // All have started within the time for one copy, which is the bound.
                seconds_apart: f64::min(seconds_apart, 12.0 / f64::from(receivers)),
                ..Swarm::of(receivers)
            };
            // Early receivers yield to latecomers, and so take longer.
            let most = match receivers {
                30.. => 1.8,
                _ if seconds_apart > 0.0 => 1.55,
                _ => 1.5,
            };
            for it in (0..sized(1, 5)).map(|seed| swarm.run(seed)) {
                assert_eq!(it.whole, receivers);
                assert!((1.0..most).contains(&it.longest), "{it:?} {swarm:?}");
                assert!(it.duplicates < 0.1 && it.control < 0.01, "{it:?} {swarm:?}");
            }
        }
    }
}

/// If the first receiver finished together with the latecomers, the mean would be 1.52.
#[test]
fn an_early_receiver_gets_its_last_blocks_before_the_latecomers_in_long_tier() {
    let swarm = Swarm {
        round_trip_ms: 50.0,
        seconds_apart: 1.0,
        ..Swarm::of(12)
    };
    let runs = Vec::from_iter((0..20).map(|seed| swarm.run(seed)));
    assert!(runs.iter().all(|it| it.whole == 12), "{runs:?}");
    assert!(mean_longest(&runs) < 1.5, "{runs:?}");
}

#[test]
fn a_swarm_that_starts_over_a_long_time_ends_soon_after_its_last_start() {
    let receivers = sized(12, 30);
    let swarm = Swarm {
        seconds_apart: 30.0 / f64::from(receivers),
        round_trip_ms: 50.0,
        ..Swarm::of(receivers)
    };
    // Early receivers yield to latecomers, so the longest download says nothing here.
    let ended = swarm.with(&format!("0..{}", receivers + 1), 36.0, "kind = 'crash'");
    for seed in seeds(0..sized(1, 5)) {
        assert_eq!(ended.run(seed).whole, receivers);
    }
}

#[test]
fn new_blocks_do_not_wait_at_members_with_slow_uplinks() {
    for receivers in sized(vec![4, 12], vec![4, 12, 30]) {
        let half = 1 + receivers / 2;
        let all = 1 + receivers;
        let swarm = Swarm::of(receivers)
            .with(&format!("1..{half}"), -1.0, &throttle(5.0))
            .with(&format!("{half}..{all}"), -1.0, &throttle(40.0));
        let most = if receivers < 30 { 1.4 } else { 1.55 };
        for it in (0..sized(1, 5)).map(|seed| swarm.run(seed)) {
            assert_eq!(it.whole, receivers);
            assert!(it.longest < most && it.duplicates < 0.1, "{it:?}");
        }
    }
}

#[test]
fn new_blocks_do_not_wait_at_newcomers_whose_uplinks_are_unknown_in_long_tier() {
    let swarm = Swarm {
        up: 4.0,
        seconds_apart: 1.0,
        ..Swarm::of(30)
    };
    let swarm = (swarm.with("1..16", -1.0, &throttle(1.0))).with("16..31", -1.0, &throttle(8.0));
    let runs = Vec::from_iter((0..sized(2, 10)).map(|seed| swarm.run(seed)));
    assert!(runs.iter().all(|it| it.whole == 30), "{runs:?}");
    assert!(mean_longest(&runs) < 1.33, "{runs:?}");
}

#[test]
fn a_short_download_does_not_wait_for_members_with_very_slow_uplinks() {
    let swarm = Swarm {
        mib: 8.0,
        ..Swarm::of(4)
    };
    // The seeder alone needs 4.2 times one copy, with headers.
    let swarm = swarm.with("1..5", -1.0, &throttle(0.5));
    for it in (0..sized(2, 5)).map(|seed| swarm.run(seed)) {
        assert!(it.whole == 4 && it.longest < 4.5, "{it:?}");
    }
}

#[test]
fn a_member_that_holds_the_first_offers_does_not_stop_the_others_from_sharing() {
    let swarm = Swarm {
        mib: 16.0,
        ..Swarm::of(6)
    };
    let slow = "kind = 'throttle'\ndown = '0.5 Mbit/s'".to_owned();
    for (after, fault) in [(-1.0, slow), (0.3, byzantine("silent"))] {
        let swarm = swarm.clone().with("1..2", after, &fault);
        let swarm = swarm.with("1..2", 30.0, "kind = 'crash'");
        // The seeder alone needs five times one copy.
        for it in (0..sized(1, 5)).map(|seed| swarm.run(seed)) {
            assert!(it.whole == 5 && it.longest < 2.5, "{fault}: {it:?}");
        }
    }
}

#[test]
fn a_member_that_is_slow_only_takes_corrupts_or_stalls_costs_the_others_little() {
    let faults = [
        (-1.0, throttle(0.5)),
        (-1.0, byzantine("free-ride")),
        (-1.0, byzantine("corrupt")),
        (6.0, byzantine("silent")),
        (9.0, "kind = 'crash'".to_owned()),
    ];
    let swarm = Swarm::of(sized(6, 12));
    for seed in 0..sized(1, 10) {
        let usual = swarm.run(seed).longest;
        for (after, fault) in &faults {
            let it = swarm.clone().with("1..2", *after, fault).run(seed);
            let has_left = *after > 0.0;
            assert_eq!(it.whole, swarm.receivers - u32::from(has_left), "{fault}");
            assert!(it.longest < 1.3 * usual, "{fault}: {it:?} against {usual}");
        }
    }
}

#[test]
fn the_seeder_does_not_wait_long_for_each_member_that_has_crashed() {
    let swarm = Swarm::of(30).with("1..21", 6.0, "kind = 'crash'");
    let runs = Vec::from_iter((0..sized(3, 10)).map(|seed| swarm.run(seed)));
    assert!(runs.iter().all(|it| it.whole == 10), "{runs:?}");
    assert!(mean_longest(&runs) < 2.6, "{runs:?}");
}

#[test]
fn receivers_finish_without_the_seeder_if_and_only_if_it_has_sent_one_copy() {
    for (seconds, whole) in [(15.5, 6), (13.0, 0)] {
        let swarm = Swarm::of(6).with("0..1", seconds, "kind = 'crash'");
        assert_eq!(swarm.run(1).whole, whole);
    }
}

#[test]
fn receivers_that_cannot_meet_lose_no_time_by_waiting_for_their_turn() {
    let [in_turn, at_once] = ["rarest-first", "sequential"].map(|order| {
        let swarm = Swarm {
            meet: false,
            order,
            round_trip_ms: 20.0,
            ..Swarm::of(12)
        };
        swarm.run(1)
    });
    assert_eq!(in_turn.whole, 12);
    assert!(in_turn.longest < 1.01 * at_once.longest, "{in_turn:?}");
    assert!(in_turn.seeder_copies < 12.01, "{in_turn:?}");
}

#[test]
fn the_costs_of_a_peer_do_not_grow_with_the_swarm() {
    let swarm = Swarm {
        mib: sized(4.0, 64.0),
        ..Swarm::of(sized(60, 300))
    };
    let it = swarm.run(1);
    assert_eq!(it.whole, swarm.receivers);
    assert!(it.partners <= 40 && it.control < 0.01, "{it:?}");
    assert!(it.longest < sized(6.0, 2.0), "{it:?}");
    // One search asks about 20 peers. A receiver that waits for its turn seldom repeats it.
    assert!(it.searches < 40.0, "{it:?}");
}

#[test]
fn a_block_costs_far_fewer_cancel_messages_than_its_receiver_has_members() {
    let swarm = Swarm {
        round_trip_ms: 50.0,
        ..Swarm::of(30)
    };
    // Each receiver meets about 20 others.
    let it = swarm.run(1);
    assert!(it.whole == 30 && it.cancels < 12.0, "{it:?}");
    assert!(it.longest < 1.65 && it.duplicates < 0.01, "{it:?}");
}

/// Writes a folder of `files`, of which every third repeats an earlier one.
fn folder(files: usize, bytes: usize) -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("a temporary folder");
    for number in 0..files {
        let mut rng = Rng::new(if number % 3 == 2 { number - 2 } else { number } as u64);
        let content = Vec::from_iter((0..bytes).map(|_| rng.bits() as u8));
        let parent = folder.path().join((number / 25).to_string());
        fs::create_dir_all(&parent).expect("it is writable");
        fs::write(parent.join(number.to_string()), content).expect("it is writable");
    }
    folder
}

#[test]
fn pauses_and_slow_drivers_make_no_honest_peer_an_offender() {
    let folders = [(300, 500), (150, 8 << 10), (6, 1100 << 10)];
    for (files, bytes) in folders.into_iter().step_by(sized(2, 1)) {
        let folder = folder(files, bytes);
        let swarm = Swarm {
            folder: Some(folder.path().to_owned()),
            mib: (files * bytes) as f64 / MIB,
            up: 4.0,
            round_trip_ms: 4.0,
            ..Swarm::of(5)
        };
        let pause = |swarm: Swarm, turn: u32| {
            let range = format!("{}..6", turn % 6);
            swarm.with(
                &range,
                0.15 * f64::from(turn),
                "kind = 'freeze'\nfor = '50 ms'",
            )
        };
        let paused = (0..20).fold(swarm.clone(), pause);
        let slowed = swarm.with("0..4", 0.0, "kind = 'slow'\neach = '2 ms'");
        for seed in seeds(0..sized(1, 20)) {
            assert_eq!(
                (paused.run(seed).whole, slowed.run(seed).whole),
                (5, 5),
                "seed {seed}"
            );
        }
    }
}

#[test]
fn a_swarm_of_slow_receivers_is_about_as_fast_as_the_sender_alone() {
    // The receivers, MiB, the sender's uplink, their downlinks and uplinks, and the highest ratio.
    let cases = [
        (4, 32.0, 20.0, 1000.0, 0.5, 1.02),
        (4, 32.0, 100.0, 20.0, 20.0, 1.08),
        (8, 16.0, 100.0, 10.0, 10.0, 1.08),
        (6, 16.0, 50.0, 10.0, 2.0, 1.02),
        (8, 8.0, 20.0, 16.0, 1.0, 1.0),
        // The first uploads delay the acknowledgements of downloads that the sender could fill.
        (8, 16.0, 100.0, 10.0, 1.0, 1.25),
        (4, 48.0, 1000.0, 50.0, 10.0, 1.3),
    ];
    for (receivers, mib, sender, down, up, most) in cases.into_iter().step_by(sized(3, 1)) {
        for round_trip_ms in [1.0, 50.0] {
            let swarm = Swarm {
                mib,
                up: sender,
                down,
                round_trip_ms,
                ..Swarm::of(receivers)
            };
            let swarm = swarm.with(&format!("1..{}", receivers + 1), -1.0, &throttle(up));
            let ratio = swarm.against_the_sender_alone(1);
            assert!(ratio < most, "{ratio}: {swarm:?}");
        }
    }
}

/// Single runs range from 1.0 to 1.2, so the bound is on their mean.
#[test]
fn a_dozen_slow_receivers_lose_under_a_tenth_by_meeting_in_long_tier() {
    for round_trip_ms in [1.0, 50.0] {
        let swarm = Swarm {
            mib: 16.0,
            up: 100.0,
            down: 5.0,
            round_trip_ms,
            ..Swarm::of(12)
        };
        let swarm = swarm.with("1..13", -1.0, &throttle(1.0));
        let ratios = Vec::from_iter((0..12).map(|seed| swarm.against_the_sender_alone(seed)));
        assert!(ratios.iter().sum::<f64>() / 12.0 < 1.1, "{ratios:?}");
    }
}

#[test]
fn a_late_receiver_fetches_from_all_that_have_finished() {
    let swarm = Swarm {
        seconds_apart: 20.0,
        round_trip_ms: 50.0,
        ..Swarm::of(6)
    };
    let it = swarm.run(1);
    assert!(it.whole == 6 && it.median < 0.5, "{it:?}");
}
