//! Random plans for a group whose members join, sleep, crash, lose their database or never return.
//!
//! The test keeps its own record of who could have known what ([`presence`]), and of what is
//! therefore owed to whom ([`oracle`]). A publication is *owed* to each durable subscription of
//! which its publisher could know and which cannot have expired, unless the call failed or counted
//! it as `unknown`. [`Invariant`] lists what must hold.
//!
//! To search other seeds, run `cargo xtask explore MINUTES net -k world::search::groups`.

mod oracle;
mod plan;
mod presence;
mod run;

use std::collections::BTreeMap;
use std::time::Duration;

use test_support::{seeds, sized};

use self::plan::Plan;
use self::run::run;
use super::shrink;

const SECOND: Duration = Duration::from_secs(1);
/// The lifetime of messages and of absent members. It stands for the default of a week.
const LIFE: Duration = Duration::from_secs(720);
/// The time in which connected members must have exchanged everything: over one announcement.
const SETTLE_TIME: Duration = Duration::from_secs(80);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Invariant {
    /// A member can dial a hub that is online.
    Joins,
    /// `publish` reports a copy for each subscription to which it is owed.
    Copied,
    /// What is owed arrives if publisher and subscriber meet during its life.
    Delivered,
    /// It also arrives if first the publisher and then the subscriber meet the publisher's friend.
    DeliveredByFriend,
    /// A subscription gets no publication twice, unless it is marked as redelivered.
    Once,
    /// A job is done if its publisher meets a worker during its life.
    JobDone,
    /// Each durable copy and job has arrived, waits, or is counted as dropped.
    Accounted,
    /// A call fails only for lack of room at a member that may not have expired.
    ExpiredBlocksNothing,
    /// A member whose connection has closed gets no turn in a queue group.
    OnlyPresentGetTurns,
    /// `close` warns if it leaves jobs behind.
    CloseWarns,
    /// A transient publication that has arrived can be read after `close`.
    ReadableAfterClose,
    /// [`World::check`](crate::World::check) passes.
    WorldCheck,
}

/// The number of variants of [`Invariant`].
const INVARIANTS: usize = Invariant::WorldCheck as usize + 1;

#[derive(Default)]
struct Verdict {
    /// The number of cases to which each invariant applied.
    cases: BTreeMap<Invariant, usize>,
    /// The first violation of each invariant.
    violations: BTreeMap<Invariant, String>,
}

impl Verdict {
    fn require(&mut self, invariant: Invariant, holds: bool, why: impl FnOnce() -> String) {
        *self.cases.entry(invariant).or_default() += 1;
        if !holds {
            self.violations.entry(invariant).or_insert_with(why);
        }
    }
}

#[test]
fn publications_and_jobs_arrive_or_are_counted_while_members_come_and_go() {
    let seeds = seeds(0..sized(3, 60));
    let mut cases = BTreeMap::<Invariant, usize>::new();
    let mut first_seeds = BTreeMap::new();
    for seed in seeds.clone() {
        let verdict = run(&Plan::random(seed));
        for (invariant, count) in verdict.cases {
            *cases.entry(invariant).or_default() += count;
        }
        for (invariant, why) in verdict.violations {
            println!("seed {seed} violates {invariant:?}: {why}");
            first_seeds.entry(invariant).or_insert(seed);
        }
    }
    println!("cases: {cases:?}");
    // Shrinking takes dozens of runs, so only the first violation gets it.
    if let Some((invariant, seed)) = first_seeds.iter().min_by_key(|(_, seed)| **seed) {
        print_shrunk(*invariant, *seed);
    }
    assert!(first_seeds.is_empty(), "violated, by seed: {first_seeds:?}");
    // The long tier's plans must have cases of every kind. Others may lack one by chance.
    assert!(
        seeds.start != 0 || cases.len() >= sized(INVARIANTS / 2, INVARIANTS),
        "{cases:?}"
    );
}

fn print_shrunk(invariant: Invariant, seed: u64) {
    let violation = |plan: &Plan| run(plan).violations.remove(&invariant);
    let fails = |plan: &Plan| violation(plan).is_some();
    let plan = shrink(Plan::random(seed), |plan| &mut plan.steps, fails);
    println!("\n{invariant:?}: {}\n{plan:?}", violation(&plan).unwrap());
    println!("replay with `cargo xtask test net -k world::search::groups --seed {seed}`");
}
