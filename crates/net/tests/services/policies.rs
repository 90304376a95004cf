//! Retries, circuit breakers and rate limits.

use std::time::Duration;

use futures::future::join;
use peerglass_net::credits::{Allowance, CALLS};
use peerglass_net::services::{CircuitBreaker, Retry, ServiceErrorKind as Kind};
use peerglass_net::{AskError, Item, PublicKey, Settings, TransportFault, Unanswered};

use super::{Bed, MILLI, SECOND, provide, query, work};

/// Starts a contact that answers requests, except for those with the topic `refuse` or `ignore`.
fn responder(bed: &mut Bed) -> PublicKey {
    let runs = bed.runs.clone();
    bed.world.start("bob", move |net| {
        let runs = runs.clone();
        async move {
            let mut ignored = Vec::new();
            while let Some(item) = net.next().await {
                if let Item::Question(question) = item {
                    runs.note(&net, question.topic().as_bytes());
                    match question.topic() {
                        "refuse" => question.refuse("no"),
                        "ignore" => ignored.push(question),
                        _ => question.answer("yes"),
                    }
                }
            }
        }
    });
    bed.world.introduce("caller", "bob").key
}

/// Makes a request with a timeout of one second. Returns its error and how long it took.
fn ask(
    bed: &mut Bed,
    to: PublicKey,
    topic: &str,
    is_repeatable: bool,
) -> (Option<Unanswered>, Duration) {
    let start = bed.world.now();
    let asking = bed.caller.ask(to, topic, "", SECOND, is_repeatable);
    let error = bed
        .world
        .run(asking)
        .unwrap()
        .err()
        .map(|error| match error {
            AskError::Unanswered(why) => why,
            AskError::Stopped(why) => panic!("{why}"),
        });
    (error, bed.world.now() - start)
}

#[test]
fn without_a_policy_a_request_is_one_attempt() {
    let mut bed = Bed::new(1);
    let bob = responder(&mut bed);
    for _ in 0..10 {
        assert_eq!(
            ask(&mut bed, bob, "ignore", true),
            (Some(Unanswered::MayHaveRun), SECOND)
        );
    }
    assert_eq!((bed.runs.of("ignore"), bed.metric("retries")), (10, None));
}

#[test]
fn a_request_that_may_have_run_is_retried_only_if_it_is_repeatable() {
    let mut bed = Bed::new(1);
    let bob = responder(&mut bed);
    bed.caller.set_retry(Retry::new(3).delay(SECOND));
    assert_eq!(
        ask(&mut bed, bob, "ignore", false),
        (Some(Unanswered::MayHaveRun), SECOND)
    );
    assert_eq!(bed.runs.of("ignore"), 1);
    let (error, took) = ask(&mut bed, bob, "ignore", true);
    assert_eq!(
        (error, bed.runs.of("ignore")),
        (Some(Unanswered::MayHaveRun), 4)
    );
    // Three timeouts, and delays of 1 to 2 and 2 to 4 seconds.
    assert!((SECOND * 6..=SECOND * 9).contains(&took), "{took:?}");
    assert_eq!(
        ask(&mut bed, bob, "refuse", true).0,
        Some(Unanswered::Refused("no".into()))
    );
    assert_eq!(
        (bed.runs.of("refuse"), bed.metric("retries_total")),
        (1, Some(2.0))
    );
}

#[test]
fn a_request_that_was_not_sent_is_retried_at_the_same_times_for_the_same_seed() {
    let run = |seed| {
        let mut bed = Bed::new(seed);
        bed.world.trouble("lan", TransportFault::Cut, SECOND * 4);
        let bob = responder(&mut bed);
        bed.caller.set_retry(Retry::new(5).delay(SECOND * 3));
        let (error, took) = ask(&mut bed, bob, "hello", false);
        assert_eq!((error, bed.runs.of("hello")), (None, 1));
        took
    };
    assert_eq!(run(1), run(1));
    assert_ne!(run(1), run(2));
}

#[test]
fn a_circuit_opens_after_its_failures_admits_one_trial_and_closes() {
    let mut bed = Bed::new(1);
    let bob = responder(&mut bed);
    bed.caller
        .set_circuit_breaker(CircuitBreaker::new(3).cooldown(SECOND * 30));
    // A refusal is an answer, and restarts the count.
    for topic in ["ignore", "ignore", "refuse", "ignore", "ignore"] {
        ask(&mut bed, bob, topic, false);
    }
    assert_eq!(bed.metric("circuit_state"), Some(0.0));
    ask(&mut bed, bob, "ignore", false);
    assert_eq!(bed.metric("circuit_state"), Some(2.0));
    let rejected = (Some(Unanswered::NotSent), Duration::ZERO);
    assert_eq!(ask(&mut bed, bob, "hello", false), rejected);
    assert!(
        bed.world
            .run(bed.caller.reach(bob, SECOND))
            .unwrap()
            .is_ok()
    );

    bed.world.run_for(SECOND * 30);
    assert_eq!(bed.metric("circuit_state"), Some(1.0));
    let attempt = |topic| bed.caller.ask(bob, topic, "", SECOND, false);
    let (trial, second) = bed
        .world
        .run(join(attempt("ignore"), attempt("hello")))
        .unwrap();
    assert_eq!(trial, Err(Unanswered::MayHaveRun.into()));
    assert_eq!(second, Err(Unanswered::NotSent.into()));
    bed.world.run_for(SECOND * 29);
    assert_eq!(ask(&mut bed, bob, "hello", false), rejected);

    bed.world.run_for(SECOND);
    assert_eq!(ask(&mut bed, bob, "hello", false).0, None);
    assert_eq!(
        (bed.runs.of("hello"), bed.metric("circuit_state")),
        (1, None)
    );
    assert_eq!(bed.metric("circuits_opened_total"), Some(2.0));
    assert_eq!(bed.metric("circuit_rejections_total"), Some(3.0));
}

#[test]
fn an_open_circuit_fails_calls_at_once_until_another_provider_appears() {
    let mut bed = Bed::new(1);
    bed.provider("hung", SECOND * 3_600);
    bed.caller.set_circuit_breaker(CircuitBreaker::new(2));
    for _ in 0..2 {
        assert_eq!(bed.call(&query(), "").unwrap_err().kind(), Kind::NoAnswer);
    }
    let error = bed.call(&query(), "rejected").unwrap_err();
    assert_eq!(
        (error.kind(), error.may_have_run()),
        (Kind::CircuitOpen, false)
    );
    assert_eq!(error.retry_after(), Some(SECOND * 30));
    bed.provider("bob", MILLI);
    bed.world.run_for(SECOND);
    for _ in 0..10 {
        assert_eq!(bed.call(&query(), "").unwrap(), "bob");
    }
    assert_eq!(bed.runs.at("hung"), 2);
}

#[test]
fn a_call_is_retried_only_if_it_has_not_run_or_is_repeatable() {
    let mut bed = Bed::new(1);
    bed.caller.set_retry(Retry::new(3));
    assert_eq!(bed.call(&query(), "").unwrap_err().kind(), Kind::NoProvider);
    assert_eq!(bed.metric("retries_total"), Some(2.0));
    bed.provider("hung", SECOND * 3_600);
    assert!(bed.call(&query(), "once").unwrap_err().may_have_run());
    assert!(
        bed.call(&query().repeatable(), "again")
            .unwrap_err()
            .may_have_run()
    );
    assert_eq!((bed.runs.of("once"), bed.runs.of("again")), (1, 3));
}

fn limited_provider(bed: &mut Bed, allowance: Allowance) {
    let runs = bed.runs.clone();
    bed.world.start("limited", move |net| {
        net.set_allowance(CALLS, allowance);
        provide(net, work("1.2.0"), MILLI, runs.clone())
    });
    bed.world.introduce("caller", "limited");
}

#[test]
fn a_call_beyond_the_allowance_says_when_to_retry() {
    let mut bed = Bed::new(1);
    bed.world
        .trouble("lan", TransportFault::Doubles(1.0), SECOND * 3_600);
    limited_provider(&mut bed, Allowance::new(2).refill(1, SECOND * 5));
    (0..2).for_each(|_| drop(bed.call(&query(), "").unwrap()));
    let error = bed.call(&query(), "over").unwrap_err();
    assert_eq!(
        (error.kind(), error.may_have_run()),
        (Kind::RateLimited, false)
    );
    let wait = error.retry_after().unwrap();
    bed.world.run_for(wait - MILLI * 100);
    assert_eq!(
        bed.call(&query(), "over").unwrap_err().kind(),
        Kind::RateLimited
    );
    bed.world.run_for(MILLI * 100);
    bed.call(&query(), "").unwrap();

    bed.caller.set_retry(Retry::new(2));
    bed.call(&query(), "waits").unwrap();
    assert_eq!((bed.runs.of("over"), bed.runs.of("waits")), (0, 1));
}

#[test]
fn a_used_up_allowance_is_not_retried_and_calls_move_to_other_providers() {
    let mut bed = Bed::new(1);
    bed.caller.set_retry(Retry::new(5));
    limited_provider(&mut bed, Allowance::new(1));
    bed.call(&query(), "").unwrap();
    let error = bed.call(&query(), "").unwrap_err();
    assert_eq!(
        (error.kind(), error.retry_after()),
        (Kind::RateLimited, None)
    );
    assert_eq!(bed.metric("retries_total"), None);
    bed.provider("bob", MILLI);
    bed.world.run_for(SECOND);
    for _ in 0..10 {
        assert_eq!(bed.call(&query(), "").unwrap(), "bob");
    }
}

#[tokio::test]
async fn a_settings_file_sets_both_policies() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("peer.toml");
    let start = async |table: &str| {
        let text = format!("carriers = ['websocket']\n[retry]\n{table}");
        std::fs::write(&path, text).unwrap();
        let settings = Settings::read(&path).map_err(|why| why.to_string())?;
        settings.start().await.map_err(|why| why.to_string())
    };
    let error = start("delay_secs = -1").await.unwrap_err();
    assert!(error.contains("retry.delay_secs"), "{error}");
    let net = start("attempts = 4\ndelay_secs = 0\nbreaker_failures = 2")
        .await
        .unwrap();
    let error = net
        .call_with(&query().timeout(MILLI), "")
        .await
        .unwrap_err();
    assert_eq!(error.kind(), Kind::NoProvider);
    let metrics = net.metrics().await.unwrap();
    assert!(
        metrics.contains("peerglass_net_retries_total 3"),
        "{metrics}"
    );
    assert!(
        metrics.contains("peerglass_net_circuits_opened_total 0"),
        "{metrics}"
    );
}

#[test]
fn a_cancelled_trial_keeps_the_circuit_shut_for_one_cooldown_only() {
    let mut bed = Bed::new(1);
    bed.provider("bob", SECOND * 500);
    let caller = bed.caller.clone();
    caller.set_circuit_breaker(CircuitBreaker::new(1).cooldown(SECOND * 5));
    let hasty = query().timeout(SECOND);
    let patient = query().timeout(SECOND * 600);
    bed.call(&hasty, "").unwrap_err();
    bed.world.run_for(SECOND * 6);
    let trial = super::call(&caller, &patient, "trial");
    assert!(bed.world.run_within(SECOND, trial).is_none());
    let wait = bed.call(&hasty, "").unwrap_err().retry_after().unwrap();
    assert!(wait <= SECOND * 5, "{wait:?}");
    bed.world.run_for(wait);
    bed.call(&hasty, "next").unwrap_err();
    assert_eq!(["trial", "next"].map(|it| bed.runs.of(it)), [1, 1]);
}
