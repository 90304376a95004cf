//! Finding providers: versions, metadata, health, trust, and departures.

use peerglass_net::services::{Change, Providers, Query, ServiceErrorKind as Kind};
use peerglass_net::{Strangers, TransportFault};

use super::{Bed, MILLI, SECOND, Service, provide, query, work};

/// Returns a description of the next change within `seconds`.
fn change(bed: &mut Bed, found: &mut Providers, seconds: u32) -> Option<String> {
    let change = bed.world.run_within(SECOND * seconds, found.next())??;
    let kind = match change {
        Change::Arrived(_) => "arrived",
        Change::Left(_) => "left",
        _ if change.provider().is_healthy() => "updated",
        _ => "unhealthy",
    };
    Some(format!("{kind} {}", change.provider().version()))
}

#[test]
fn a_provider_is_found_within_a_second_whichever_side_starts_first() {
    for delay in [0, 3, 20, 100] {
        let mut bed = Bed::new(1);
        let mut early = bed.caller.find("work", "^1").unwrap();
        bed.world.run_for(SECOND * delay);
        bed.provider("bob", MILLI);
        assert_eq!(change(&mut bed, &mut early, 1).unwrap(), "arrived 1.2.0");

        bed.world.run_for(SECOND * (delay + 2));
        bed.caller = bed.world.open("caller");
        let mut late = bed.caller.find("work", "^1").unwrap();
        assert_eq!(change(&mut bed, &mut late, 1).unwrap(), "arrived 1.2.0");
    }
}

#[test]
fn calls_go_only_to_matching_versions_and_metadata() {
    let mut bed = Bed::new(1);
    bed.provider_of("old", work("1.9.0").metadata("gpu", "no"), MILLI);
    bed.provider_of("gpu", work("1.0.0").metadata("gpu", "yes"), MILLI);
    bed.provider_of("new", work("2.0.0"), MILLI);
    bed.provider_of("beta", work("1.10.0-beta.1"), MILLI);
    bed.world.run_for(SECOND);
    for _ in 0..30 {
        bed.call(&query(), "").unwrap();
    }
    assert_eq!(bed.runs.at("old") + bed.runs.at("gpu"), 30);
    for _ in 0..10 {
        assert_eq!(
            bed.call(&query().metadata("gpu", "yes"), "").unwrap(),
            "gpu"
        );
    }
    let error = bed
        .call(&Query::new("work", "^3").unwrap(), "")
        .unwrap_err();
    assert_eq!(
        (error.kind(), error.may_have_run()),
        (Kind::NoProvider, false)
    );
    assert!(error.to_string().contains("other versions"), "{error}");
}

#[test]
fn a_provider_restarted_with_another_version_never_runs_a_call_for_the_old_one() {
    let mut bed = Bed::new(1);
    bed.provider("bob", MILLI);
    bed.call(&query(), "before").unwrap();
    // The new record is lost, so the caller still uses the old one.
    bed.world.cut("caller", "bob");
    bed.provider_of("bob", work("2.0.0"), MILLI);
    bed.world.run_for(SECOND * 10);
    bed.world.heal("caller", "bob");
    let error = bed.call(&query(), "after").unwrap_err();
    assert_eq!(
        (error.kind(), error.may_have_run()),
        (Kind::NoProvider, false)
    );
    assert_eq!(bed.runs.of("after"), 0);
    assert_eq!(
        bed.call(&Query::new("work", "2").unwrap(), "").unwrap(),
        "bob"
    );
}

#[test]
fn a_stopped_service_leaves_at_once_and_replayed_frames_do_not_bring_it_back() {
    let mut bed = Bed::new(1);
    let bob = bed.contact("bob");
    let frames = bed.world.capture();
    let server = bed.world.run(bob.serve("work", "1.2.0")).unwrap().unwrap();
    let mut found = bed.caller.find("work", "*").unwrap();
    assert_eq!(change(&mut bed, &mut found, 1).unwrap(), "arrived 1.2.0");
    assert_eq!(
        change(&mut bed, &mut found, 600),
        None,
        "renewals are no news"
    );
    let recorded = frames.take();
    drop(server);
    assert_eq!(change(&mut bed, &mut found, 1).unwrap(), "left 1.2.0");
    bed.world.run_for(SECOND * 200);
    recorded.iter().for_each(|frame| bed.world.inject(frame));
    assert_eq!(change(&mut bed, &mut found, 200), None);
}

#[test]
fn closing_a_peer_withdraws_its_services() {
    let mut bed = Bed::new(1);
    let bob = bed.contact("bob");
    let _server = bed.world.run(bob.serve("work", "1.2.0")).unwrap().unwrap();
    let mut found = bed.caller.find("work", "*").unwrap();
    change(&mut bed, &mut found, 1).unwrap();
    bed.world.run(bob.close()).unwrap();
    assert_eq!(change(&mut bed, &mut found, 1).unwrap(), "left 1.2.0");
}

#[test]
fn a_welcomed_stranger_is_not_trusted_until_it_is_added() {
    let mut bed = Bed::new(1);
    bed.world.set_strangers("caller", Strangers::Welcome);
    let card = bed.caller.card();
    let runs = bed.runs.clone();
    bed.world.start("eve", move |net| {
        net.add(card.clone());
        provide(net, work("1.2.0"), MILLI, runs.clone())
    });
    let mut found = bed.caller.find("work", "*").unwrap();
    let error = bed.call(&query(), "secret").unwrap_err();
    assert!(error.to_string().contains("not trusted"), "{error}");
    assert_eq!(bed.call(&query().trust_anyone(), "").unwrap(), "eve");
    assert_eq!(change(&mut bed, &mut found, 60), None);
    bed.world.introduce("caller", "eve");
    assert_eq!(change(&mut bed, &mut found, 1).unwrap(), "arrived 1.2.0");
    assert_eq!(bed.call(&query(), "").unwrap(), "eve");
}

#[test]
fn a_lost_withdrawal_is_repeated() {
    let mut bed = Bed::new(1);
    let bob = bed.contact("bob");
    let server = bed.world.run(bob.serve("work", "1.2.0")).unwrap().unwrap();
    let mut found = bed.caller.find("work", "*").unwrap();
    change(&mut bed, &mut found, 1).unwrap();
    bed.world.trouble("lan", TransportFault::Cut, SECOND * 2);
    drop(server);
    assert_eq!(change(&mut bed, &mut found, 6).unwrap(), "left 1.2.0");
}

#[test]
fn a_killed_provider_leaves_within_its_life_and_returns_with_its_restart() {
    let mut bed = Bed::new(1);
    bed.provider_of("bob", work("1.2.0").life(SECOND * 30), MILLI);
    let mut found = bed.caller.find("work", "*").unwrap();
    change(&mut bed, &mut found, 1).unwrap();
    assert_eq!(change(&mut bed, &mut found, 100), None);
    bed.world.crash("bob");
    assert_eq!(change(&mut bed, &mut found, 30).unwrap(), "left 1.2.0");
    bed.world.restart("bob");
    assert_eq!(change(&mut bed, &mut found, 1).unwrap(), "arrived 1.2.0");
}

#[test]
fn an_unhealthy_provider_is_listed_and_gets_no_calls() {
    let mut bed = Bed::new(1);
    let bob = bed.contact("bob");
    let server = bed.world.run(bob.serve("work", "1.2.0")).unwrap().unwrap();
    let mut found = bed.caller.find("work", "*").unwrap();
    change(&mut bed, &mut found, 1).unwrap();
    server.health().set(false);
    // This call leaves before the new record arrives.
    let error = bed.call(&query(), "").unwrap_err();
    assert_eq!(
        (error.kind(), error.may_have_run()),
        (Kind::Unavailable, false)
    );
    assert_eq!(change(&mut bed, &mut found, 1).unwrap(), "unhealthy 1.2.0");
    server.health().set(true);
    assert_eq!(change(&mut bed, &mut found, 1).unwrap(), "updated 1.2.0");
}

#[test]
fn only_trusted_keys_are_called_and_a_removed_contact_is_not_trusted() {
    let mut bed = Bed::new(1);
    bed.provider("bob", MILLI);
    bed.provider("eve", MILLI);
    let bob = bed.world.introduce("caller", "bob").key;
    bed.world.run_for(SECOND);
    for _ in 0..20 {
        assert_eq!(bed.call(&query().trust([bob]), "").unwrap(), "bob");
    }
    let error = bed.call(&query().trust([]), "").unwrap_err();
    assert!(error.to_string().contains("not trusted"), "{error}");
    bed.caller.remove(bob);
    for _ in 0..20 {
        assert_eq!(bed.call(&query(), "").unwrap(), "eve");
    }
}

#[test]
fn invalid_services_and_calls_are_refused_with_a_remedy() {
    let mut bed = Bed::new(1);
    let net = bed.caller.clone();
    let mut serve = |service| bed.world.run(net.serve_with(service)).unwrap();
    let _running = serve(work("1.0.0")).unwrap();
    let other = || Service::new("other", "1.0.0").unwrap();
    let errors = [
        (serve(work("2.0.0")).unwrap_err(), "stop that service first"),
        (
            serve(other().metadata("a", "b".repeat(400))).unwrap_err(),
            "shorten",
        ),
        (serve(other().life(MILLI)).unwrap_err(), "from 3 s"),
        (Service::new("a b", "1.0.0").unwrap_err(), "ASCII letters"),
        (Service::new("work", "1").unwrap_err(), "like \"1.2.0\""),
        (Query::new("work", "one").unwrap_err(), "like \"^1\""),
        (
            bed.call(&query(), &"x".repeat(300_000)).unwrap_err(),
            "split the data",
        ),
    ];
    for (error, remedy) in errors {
        assert_eq!(error.kind(), Kind::Invalid);
        assert!(error.to_string().contains(remedy), "{error}");
    }
}
