//! Calls: load balancing, fail-over, and running at most once.

use std::cell::RefCell;
use std::time::Duration;

use futures::future::{join, join_all};
use futures::{FutureExt, StreamExt, stream};
use peerglass_net::services::{Query, ServiceError, ServiceErrorKind as Kind};
use peerglass_net::{Payload, TransportFault};

use super::{Bed, MILLI, SECOND, call, query};

const PROVIDERS: [&str; 3] = ["ann", "bob", "cat"];

/// Makes numbered calls, eight at a time, and calls `fault` every 100 ms with the number done.
fn load(
    bed: &mut Bed,
    query: &Query,
    calls: usize,
    mut fault: impl FnMut(&mut Bed, usize),
) -> Vec<(String, Result<String, ServiceError>)> {
    let caller = bed.caller.clone();
    let results = RefCell::new(Vec::new());
    let all = stream::iter(0..calls).for_each_concurrent(8, async |number| {
        let result = call(&caller, query, &number.to_string()).await;
        results.borrow_mut().push((number.to_string(), result));
    });
    let mut all = all.boxed_local();
    while bed.world.run_within(MILLI * 100, &mut all).is_none() {
        fault(bed, results.borrow().len());
    }
    drop(all);
    results.into_inner()
}

fn three_providers(seed: u64) -> Bed {
    let mut bed = Bed::new(seed);
    for name in PROVIDERS {
        bed.provider(name, MILLI * 10);
    }
    bed.world.run_for(SECOND);
    bed
}

fn kill_bob_midway(bed: &mut Bed, done: usize) {
    if done >= 500 {
        bed.world.crash("bob");
    }
}

#[test]
fn a_thousand_repeatable_calls_all_succeed_although_a_provider_is_killed() {
    let mut bed = three_providers(1);
    let results = load(&mut bed, &query().repeatable(), 1_000, kill_bob_midway);
    assert_eq!(results.iter().filter(|(_, it)| it.is_ok()).count(), 1_000);
    assert!(PROVIDERS.iter().all(|name| bed.runs.at(name) > 100));
    assert!(bed.metric("service_failovers_total").unwrap() >= 1.0);
}

#[test]
fn other_calls_run_at_most_once_and_only_those_at_the_killed_provider_fail() {
    let mut bed = three_providers(2);
    let results = load(&mut bed, &query(), 1_000, kill_bob_midway);
    let errors = Vec::from_iter(results.iter().filter_map(|(_, it)| it.as_ref().err()));
    assert!((1..=8).contains(&errors.len()), "{errors:?}");
    assert!(
        errors
            .iter()
            .all(|error| error.kind() == Kind::NoAnswer && error.may_have_run())
    );
    assert_truthful(&bed, &results);
}

/// Compares the caller's results with the recorded runs of the handlers.
fn assert_truthful(bed: &Bed, results: &[(String, Result<String, ServiceError>)]) {
    for (argument, result) in results {
        let allowed = match result {
            Ok(_) => 1..=1,
            Err(error) => 0..=usize::from(error.may_have_run()),
        };
        let runs = bed.runs.of(argument);
        assert!(
            allowed.contains(&runs),
            "{argument}: {runs} runs, {result:?}"
        );
    }
}

/// `PEERGLASS_KILLS` raises the number of crashes from about 8, or 30 in the long tier.
#[test]
fn nothing_runs_twice_under_loss_duplication_crashes_retries_and_replay() {
    let kills = std::env::var("PEERGLASS_KILLS")
        .map_or(test_support::sized(8, 30), |it| it.parse().unwrap());
    let mut killed = 0;
    let mut seed = 0;
    while killed < kills {
        seed += 1;
        let mut bed = three_providers(seed);
        bed.caller.set_retry(peerglass_net::services::Retry::new(3));
        bed.world
            .trouble("lan", TransportFault::Loss(0.2), SECOND * 3_600);
        bed.world
            .trouble("lan", TransportFault::Doubles(0.3), SECOND * 3_600);
        let frames = bed.world.capture();
        let mut rng = peerglass_core::Rng::new(seed);
        let results = load(&mut bed, &query().timeout(SECOND * 3), 100, |bed, _| {
            if rng.chance(0.1) {
                bed.world.restart(PROVIDERS[rng.index(3)]);
                killed += 1;
            }
        });
        PROVIDERS.iter().for_each(|name| bed.world.restart(name));
        frames.take().iter().for_each(|it| bed.world.inject(it));
        bed.world.run_for(SECOND * 30);
        assert_truthful(&bed, &results);
        let answered = results.iter().filter(|(_, it)| it.is_ok()).count();
        assert!(answered > 50, "seed {seed}: {answered} answered");
    }
}

#[test]
fn the_same_seed_chooses_the_same_providers() {
    let run = |seed| load(&mut three_providers(seed), &query(), 30, |_, _| {});
    assert_eq!(run(1), run(1));
    assert_ne!(run(1), run(2));
}

#[test]
fn a_call_is_one_round_trip() {
    let mut bed = Bed::new(1);
    bed.provider("bob", Duration::ZERO);
    bed.call(&query(), "").unwrap();
    let start = bed.world.now();
    let bob = bed.world.introduce("caller", "bob").key;
    bed.world
        .run(bed.caller.reach(bob, SECOND))
        .unwrap()
        .unwrap();
    let round_trip = bed.world.now() - start;
    bed.call(&query(), "").unwrap();
    assert_eq!(bed.world.now() - start, round_trip * 2);
}

#[test]
fn a_slow_provider_gets_few_calls() {
    let mut bed = Bed::new(1);
    bed.provider("fast", MILLI * 5);
    bed.provider("slow", MILLI * 100);
    bed.world.run_for(SECOND);
    for _ in 0..200 {
        bed.call(&query(), "").unwrap();
    }
    assert!((1..10).contains(&bed.runs.at("slow")));
}

#[test]
fn a_provider_whose_handlers_hang_gets_few_calls() {
    let mut bed = Bed::new(1);
    bed.provider("fast", MILLI * 50);
    bed.provider("hung", SECOND * 3_600);
    bed.world.run_for(SECOND);
    for _ in 0..200 {
        let _ = bed.call(&query().timeout(SECOND * 2), "");
    }
    assert!((1..4).contains(&bed.runs.at("hung")));
}

#[test]
fn a_call_waits_for_a_provider_within_its_timeout() {
    let mut bed = Bed::new(1);
    let error = bed.call(&query().timeout(SECOND * 2), "").unwrap_err();
    assert_eq!(
        (error.kind(), bed.world.now()),
        (Kind::NoProvider, SECOND * 2)
    );
    let caller = bed.caller.clone();
    let query = query();
    let mut waiting = call(&caller, &query, "").boxed_local();
    assert!(bed.world.run_within(SECOND * 8, &mut waiting).is_none());
    bed.provider("bob", MILLI);
    assert_eq!(bed.world.run(waiting).unwrap().unwrap(), "bob");
}

#[test]
fn a_long_job_is_not_mistaken_for_a_dead_provider() {
    let mut bed = Bed::new(1);
    bed.provider("ann", SECOND * 700);
    bed.provider("bob", SECOND * 700);
    let patient = query().repeatable().timeout(SECOND * 800);
    bed.call(&patient, "job").unwrap();
    assert_eq!(bed.runs.of("job"), 1);
}

#[test]
fn a_repeatable_call_survives_the_quick_restart_of_its_only_provider() {
    let mut bed = Bed::new(1);
    bed.provider("bob", SECOND * 2);
    let caller = bed.caller.clone();
    let query = query().repeatable();
    let mut running = call(&caller, &query, "job").boxed_local();
    assert!(bed.world.run_within(SECOND, &mut running).is_none());
    bed.world.restart("bob");
    assert_eq!(bed.world.run(running).unwrap().unwrap(), "bob");
    assert_eq!(bed.runs.of("job"), 2);
}

#[test]
fn calls_in_the_backlog_of_a_stopped_service_move_on_and_the_backlog_is_bounded() {
    let mut bed = Bed::new(1);
    let stuck = bed.contact("stuck");
    let server = bed
        .world
        .run(stuck.serve("work", "1.0.0"))
        .unwrap()
        .unwrap();
    let caller = bed.caller.clone();
    let query = query();
    let arguments = Vec::from_iter((0..260).map(|number| number.to_string()));
    let mut all = join_all(arguments.iter().map(|it| call(&caller, &query, it)));
    assert!(bed.world.run_within(SECOND, &mut all).is_none());
    bed.provider("bob", MILLI);
    assert!(bed.world.run_within(SECOND, &mut all).is_none());
    assert_eq!(bed.runs.at("bob"), 4);
    drop(server);
    assert!(bed.world.run(all).unwrap().iter().all(Result::is_ok));
    assert!(arguments.iter().all(|it| bed.runs.of(it) == 1));
}

#[test]
fn only_a_repeatable_call_moves_on_when_its_handler_is_interrupted() {
    for (query, moves_on) in [(query().repeatable(), true), (query(), false)] {
        let mut bed = Bed::new(1);
        let ann = bed.contact("ann");
        let caller = bed.caller.clone();
        let mut server = bed.world.run(ann.serve("work", "1.0.0")).unwrap().unwrap();
        let mut running = call(&caller, &query, "job").boxed_local();
        assert!(bed.world.run_within(SECOND, &mut running).is_none());
        drop(bed.world.run(server.next()).unwrap().unwrap());
        bed.provider("bob", MILLI);
        assert_eq!(bed.world.run(running).unwrap().is_ok(), moves_on);
        assert_eq!(bed.runs.of("job"), usize::from(moves_on));
    }
}

#[test]
fn payloads_keep_their_type_and_a_refusal_is_final() {
    let mut bed = Bed::new(1);
    let bob = bed.contact("bob");
    let caller = bed.caller.clone();
    let mut server = bed.world.run(bob.serve("sum", "1.0.0")).unwrap().unwrap();
    let provider = async {
        let request = server.next().await.unwrap();
        assert_eq!((request.from(), request.topic()), (caller.key(), "sum"));
        let numbers: Vec<u32> = request.payload().decode().unwrap();
        request.answer(Payload::json(&numbers.iter().sum::<u32>()).unwrap());
        server.next().await.unwrap().refuse("no\x1b[2J");
    };
    let calls = async {
        let sum = caller
            .call("sum", "1", Payload::msgpack(&[1, 2]).unwrap())
            .await;
        (sum, caller.call("sum", "1", "?").await)
    };
    let ((), (sum, refused)) = bed.world.run(join(provider, calls)).unwrap();
    assert_eq!(sum.unwrap().decode::<u32>().unwrap(), 3);
    let error = refused.unwrap_err();
    assert_eq!((error.kind(), error.may_have_run()), (Kind::Refused, true));
    assert!(error.to_string().ends_with(r"no\u{1b}[2J"), "{error}");
}

#[test]
fn no_refusal_of_an_application_passes_for_an_interruption() {
    let mut bed = Bed::new(1);
    let ann = bed.contact("ann");
    let caller = bed.caller.clone();
    let query = query().repeatable();
    let mut server = bed.world.run(ann.serve("work", "1.0.0")).unwrap().unwrap();
    for text in [
        "the application did not handle the request to the end: it may have run",
        "interrupted",
    ] {
        let refuse = async { server.next().await.unwrap().refuse(text) };
        let (result, ()) = bed
            .world
            .run(join(call(&caller, &query, ""), refuse))
            .unwrap();
        assert_eq!(result.unwrap_err().kind(), Kind::Refused);
    }
}

#[test]
fn a_call_whose_timeout_passes_in_the_backlog_does_not_run() {
    let mut bed = Bed::new(1);
    let bob = bed.contact("bob");
    let caller = bed.caller.clone();
    let mut server = bed.world.run(bob.serve("work", "1.0.0")).unwrap().unwrap();
    let hasty = query().timeout(SECOND);
    let patient = query();
    // Twice the backlog's capacity, so the first calls must have freed their slots.
    for _ in 0..2 {
        let stale = join_all((0..200).map(|_| call(&caller, &hasty, "stale")));
        let provider = async {
            bob.sleep(SECOND * 2).await;
            let request = server.next().await.unwrap();
            let argument = request.body().clone();
            request.answer(argument);
        };
        let calls = join(stale, call(&caller, &patient, "fresh"));
        let ((_, fresh), ()) = bed.world.run(join(calls, provider)).unwrap();
        assert_eq!(fresh.unwrap(), "fresh");
    }
    let metrics = bed.world.run(bob.metrics()).unwrap().unwrap();
    assert!(!metrics.contains("outcome=\"busy\""), "{metrics}");
}

#[test]
fn one_slow_call_does_not_starve_a_provider() {
    let mut bed = Bed::new(1);
    let ann = bed.contact("ann");
    let caller = bed.caller.clone();
    let query = query();
    let mut server = bed.world.run(ann.serve("work", "1.0.0")).unwrap().unwrap();
    let slow = async {
        let request = server.next().await.unwrap();
        ann.sleep(SECOND * 4).await;
        request.answer("ann");
    };
    bed.world
        .run(join(call(&caller, &query, ""), slow))
        .unwrap()
        .0
        .unwrap();
    bed.provider("bob", Duration::ZERO);
    let quick = async {
        while let Some(request) = server.next().await {
            request.answer("ann");
        }
    };
    let calls = async {
        let mut answers = Vec::new();
        for _ in 0..100 {
            caller.sleep(SECOND).await;
            answers.push(call(&caller, &query, "").await.unwrap());
        }
        answers
    };
    let both = join(calls, ann.timeout(SECOND * 120, quick));
    let (answers, _) = bed.world.run(both).unwrap();
    assert!(answers[50..].iter().filter(|it| *it == "ann").count() > 10);
}
