//! Tests of a single peer, which call its handlers directly and inspect its effects.

mod fixture;

use core::time::Duration;

use peerglass_core::describe::Step;
use peerglass_core::{Describe, Effect, Fields, Key, Peer, Protocol, Time, Value};
use peerglass_kad::{
    Command, Config, Event, Message, Mode, Name, Outcome, Record, Request, Response, Target, Timer,
};

use self::fixture::{
    Effects, Fixture, ME, PEER_KEYS, find, name, requests, response, step_names, steps, wake,
};

#[test]
fn an_answer_names_neither_the_requester_nor_oneself() {
    let mut fixture = Fixture::with_contacts(Config::default(), 0..15);
    let Some(Response::Nodes { mut closer }) =
        response(&fixture.ask(Peer(3), find(Target::Name(name("x")))))
    else {
        panic!()
    };
    closer.sort_unstable();
    assert_eq!(
        closer,
        (0..15).filter(|p| *p != 3).map(Peer).collect::<Vec<_>>()
    );
}

#[test]
fn the_target_itself_is_named_if_it_is_oneself_the_requester_or_a_client() {
    let mut fixture = Fixture::with_contacts(Config::default(), 0..60);
    fixture.act(|kad, cx| kad.contact(Peer(800), false, cx));
    for target in [ME, Peer(3), Peer(800)] {
        let Some(Response::Nodes { closer }) =
            response(&fixture.ask(Peer(3), find(Target::Peer(target))))
        else {
            panic!()
        };
        assert!(
            closer.contains(&target) && closer.len() <= 20,
            "{target} is missing"
        );
    }
    let Some(Response::Nodes { closer }) =
        response(&fixture.ask(Peer(3), find(Target::Peer(Peer(801)))))
    else {
        panic!()
    };
    assert!(!closer.contains(&Peer(801)), "nobody knows it");
}

#[test]
fn a_client_rejects_everything_and_probes_nobody() {
    let mut fixture = Fixture::with_contacts(
        Config {
            mode: Mode::Client,
            ..Config::default()
        },
        0..5,
    );
    let effects = fixture.ask(Peer(30), find(Target::Peer(ME)));
    assert_eq!(
        (response(&effects), effects.len()),
        (Some(Response::Rejected), 1)
    );
    assert!(
        fixture
            .ask(
                Peer(30),
                Request::AddProvider {
                    key: name("x"),
                    provider: Peer(30)
                }
            )
            .is_empty(),
        "and is silent where no answer is due"
    );
    let told = fixture.act(|kad, cx| kad.set_mode(Mode::Server, cx));
    std::assert_matches!(
        &told[..],
        [Effect::Event(event)] if matches!(**event, Event::Mode { mode: Mode::Server })
    );
    std::assert_matches!(
        response(&fixture.ask(Peer(30), find(Target::Peer(ME)))),
        Some(Response::Nodes { .. })
    );
}

#[test]
fn a_requester_is_admitted_after_it_has_answered_a_probe_and_not_before() {
    let mut fixture = Fixture::with_contacts(Config::default(), 0..5);
    let asked = fixture.ask(Peer(30), find(Target::Name(name("x"))));
    assert_eq!(
        requests(&asked)
            .iter()
            .map(|(to, _, r)| (*to, r.clone()))
            .collect::<Vec<_>>(),
        [(Peer(30), find(Target::Peer(Peer(30))))]
    );
    assert!(!fixture.contacts().contains(&Peer(30)));
    assert!(
        requests(&fixture.ask(Peer(30), find(Target::Name(name("x"))))).is_empty(),
        "one probe is under way"
    );
    let answered = fixture.answer_all(&asked, &[Peer(1)]);
    assert!(fixture.contacts().contains(&Peer(30)));
    assert!(step_names(&answered).contains(&"admit"));

    let mut amino = Fixture::with_contacts(Config::amino(), 0..5);
    assert!(
        requests(&amino.ask(Peer(30), find(Target::Name(name("x"))))).is_empty(),
        "on Amino, identify tells who is a server"
    );
}

#[test]
fn a_peer_that_rejects_a_probe_is_a_client_and_is_not_probed_again() {
    let mut fixture = Fixture::with_contacts(Config::default(), 0..5);
    let asked = fixture.ask(Peer(30), find(Target::Name(name("x"))));
    let (to, id, _) = requests(&asked)[0].clone();
    fixture.act(|kad, cx| {
        kad.on_message(
            to,
            Message::Response {
                id,
                response: Response::Rejected,
            },
            cx,
        )
    });
    assert!(requests(&fixture.ask(Peer(30), find(Target::Name(name("x"))))).is_empty());
    assert!(
        !requests(&fixture.act(|kad, cx| kad.contact(Peer(30), true, cx))).is_empty(),
        "until the driver knows better"
    );
}

#[test]
fn peers_listed_in_a_response_do_not_enter_the_table() {
    let mut fixture = Fixture::with_contacts(Config::default(), 0..5);
    let effects = fixture.act(|kad, cx| _ = kad.find_node(Target::Name(name("x")), cx));
    fixture.answer_all(&effects, &[Peer(70), Peer(71), Peer(72)]);
    assert!(fixture.contacts().iter().all(|p| p.0 < 5));
}

#[test]
fn an_unreachable_peer_fails_at_once_and_the_next_is_asked() {
    let mut fixture = Fixture::with_contacts(Config::default(), 0..10);
    let effects = fixture.act(|kad, cx| _ = kad.find_node(Target::Name(name("x")), cx));
    let asked = requests(&effects);
    assert_eq!(asked.len(), 3, "alpha");
    let lost = asked[0].0;
    let effects = fixture.act(|kad, cx| kad.on_unreachable(lost, cx));
    assert_eq!(requests(&effects).len(), 1, "its slot is used at once");
    assert!(
        step_names(&effects).contains(&"unreachable") && step_names(&effects).contains(&"demote")
    );
    assert_eq!(
        fixture
            .kad
            .table()
            .contacts()
            .filter(|c| !c.is_healthy())
            .map(|c| c.peer)
            .collect::<Vec<_>>(),
        [lost]
    );
    let Some(Response::Nodes { closer }) =
        response(&fixture.ask(Peer(77), find(Target::Name(name("x")))))
    else {
        panic!()
    };
    assert!(
        !closer.contains(&lost),
        "it is not told to others while it is in doubt"
    );
}

#[test]
fn requests_share_one_timer_and_fail_when_they_are_due() {
    let mut fixture = Fixture::with_contacts(Config::default(), 0..3);
    fixture.wait(Duration::from_secs(100));
    let effects = fixture.act(|kad, cx| _ = kad.find_node(Target::Name(name("x")), cx));
    let wakes: Vec<Duration> = effects
        .iter()
        .filter_map(wake)
        .map(|(delay, _)| delay)
        .collect();
    assert_eq!(wakes.iter().min(), Some(&fixture.config.patience));
    assert!(
        wakes.len() <= 2,
        "{wakes:?}: one for the timeout, one earlier for the patience, none for each request"
    );
    let later = fixture.wait(Duration::from_secs(2));
    let found_none = |event: &Event| matches!(event, Event::Found { report, .. } if report.outcome == Outcome::NoPeers);
    let is_told = |effects: &Effects| {
        effects
            .iter()
            .any(|e| matches!(e, Effect::Event(event) if found_none(event)))
    };
    assert!(!is_told(&later), "all are slow, and may still answer");
    let latest = fixture.wait(Duration::from_secs(10));
    assert!(is_told(&latest), "nobody has");
    assert_eq!(fixture.kad.outstanding(), 0);
    assert_eq!(
        step_names(&latest)
            .iter()
            .filter(|name| **name == "demote")
            .count(),
        3,
        "the requests themselves still time out"
    );
}

#[test]
fn a_lookup_at_the_request_limit_sets_no_alarm_without_delay() {
    let config = Config {
        outstanding: 2,
        ..Config::default()
    };
    let mut fixture = Fixture::with_contacts(config, 0..3);
    let _ = fixture.act(|kad, cx| _ = kad.find_node(Target::Name(name("x")), cx));
    fixture.now += fixture.config.patience;
    let alarm = Timer::Alarm { at: fixture.now };
    let effects = fixture.act(|kad, cx| kad.on_timer(alarm, cx));
    let wakes = Vec::from_iter(effects.iter().filter_map(wake));
    assert!(wakes.iter().all(|(delay, _)| !delay.is_zero()), "{wakes:?}");
    fixture.wait(3 * fixture.config.request_timeout);
    assert_eq!(fixture.kad.operations(), 0);
}

#[test]
fn stale_and_early_timers_do_nothing() {
    let mut fixture = Fixture::with_contacts(Config::default(), 0..3);
    let _ = fixture.act(|kad, cx| _ = kad.find_node(Target::Name(name("x")), cx));
    for generation in [0, 1_000, u32::MAX] {
        for timer in [
            Timer::Alarm {
                at: Time::from_nanos(generation.into()),
            },
            Timer::Refresh { generation },
            Timer::Republish { generation },
            Timer::Expire,
        ] {
            assert!(
                fixture.act(|kad, cx| kad.on_timer(timer, cx)).is_empty(),
                "{timer:?}"
            );
        }
    }
}

/// Returns peers that share no prefix with this one, and so fall into one bucket.
fn far(n: usize) -> Vec<u32> {
    (0..10_000)
        .filter(|p| PEER_KEYS.key(Peer(*p)).common_prefix(PEER_KEYS.key(ME)) == 0)
        .take(n)
        .collect()
}

#[test]
fn the_oldest_contact_is_checked_before_a_replacement_takes_its_place() {
    let config = Config {
        k: 3,
        max_buckets: 1,
        rejoin_interval: Duration::from_secs(3600),
        ..Config::default()
    };
    let peers = far(4);
    let mut fixture = Fixture::with_contacts(config, peers[..3].iter().copied());
    // A newcomer finds the bucket full, and the oldest has been silent for some minutes.
    fixture.wait(Duration::from_secs(400));
    let probe = fixture.act(|kad, cx| kad.contact(Peer(peers[3]), true, cx));
    let check = fixture.answer_all(&probe, &[Peer(1)]);
    let [(oldest, id, _)] = &requests(&check)[..] else {
        panic!("the oldest is checked")
    };
    assert_eq!(
        (oldest.0, step_names(&check)),
        (peers[0], vec!["wait", "check"])
    );
    // The contact answers, so it becomes the most recently seen and none is evicted.
    fixture.answer(*oldest, *id, &[Peer(1)]);
    assert_eq!(
        (
            fixture.contacts().len(),
            fixture.kad.table().oldest(0).map(|c| c.peer.0)
        ),
        (3, Some(peers[1]))
    );
    // The next oldest fails two liveness checks, and is evicted.
    let probe = fixture.act(|kad, cx| kad.contact(Peer(peers[3]), true, cx));
    let check = fixture.answer_all(&probe, &[Peer(1)]);
    assert_eq!(requests(&check)[0].0, Peer(peers[1]));
    let first = fixture.wait(Duration::from_secs(11));
    assert!(
        step_names(&first).contains(&"demote") && requests(&first)[0].0 == Peer(peers[1]),
        "asked once more"
    );
    let second = fixture.wait(Duration::from_secs(11));
    assert_eq!(step_names(&second), ["evict", "replace"]);
    assert!(fixture.contacts().contains(&Peer(peers[3])));
}

#[test]
fn a_lookup_records_its_steps() {
    let mut fixture = Fixture::with_contacts(Config::default(), 0..1);
    let begun = fixture.act(|kad, cx| _ = kad.find_node(Target::Peer(Peer(9)), cx));
    assert_eq!(step_names(&begun), ["begin", "query"]);
    let answered = fixture.answer_all(&begun, &[Peer(9)]);
    assert_eq!(step_names(&answered), ["answer", "query"]);
    let answer = steps(&answered)[0];
    let shortlist = |step: &Step| {
        ["shortlist", "states"].map(|name| {
            step.fields
                .get(name)
                .expect("it tells the shortlist")
                .to_string()
        })
    };
    assert_eq!(shortlist(steps(&begun)[0]), ["[p0]", "h"]);
    assert_eq!(shortlist(answer), ["[p9 p0]", "ha"]);
    let done = fixture.answer_all(&answered, &[]);
    assert_eq!(step_names(&done), ["admit", "answer", "done"]);
    let Some(Effect::Event(event)) = done.last() else {
        panic!("{done:?}")
    };
    let Event::Found {
        operation,
        hops: 2,
        report,
        ..
    } = &**event
    else {
        panic!("{done:?}")
    };
    assert_eq!(
        (
            operation.to_string(),
            report.requests,
            report.answers,
            report.failures
        ),
        ("kad#1".to_owned(), 2, 2, 0)
    );
}

#[test]
fn every_handle_that_is_held_is_shown() {
    let mut fixture = Fixture::with_contacts(
        Config {
            k: 3,
            max_buckets: 1,
            ..Config::default()
        },
        far(5),
    );
    fixture.act(|kad, cx| _ = kad.join(&[Peer(90_001)], cx));
    fixture.act(|kad, cx| _ = kad.find_node(Target::Peer(Peer(90_002)), cx));
    fixture.act(|kad, cx| kad.contact(Peer(90_003), false, cx));
    fixture.ask(
        Peer(90_004),
        Request::AddProvider {
            key: name("x"),
            provider: Peer(90_004),
        },
    );
    let mut shown = Vec::new();
    fixture.kad.peers(&mut |peer| shown.push(peer.0));
    for peer in far(5).into_iter().chain(90_001..=90_004) {
        assert!(shown.contains(&peer), "{peer} is held and not shown");
    }
}

#[test]
fn commands_do_what_the_methods_do() {
    let mut fixture = Fixture::with_contacts(Config::default(), 0..3);
    let key = name("/pk/x");
    let value = Command::PutValue {
        key: key.clone(),
        value: b"invalid"[..].into(),
    };
    let refused = fixture.act(|kad, cx| kad.on_command(value, cx));
    let [Effect::Event(event)] = &refused[..] else {
        panic!("{refused:?}")
    };
    std::assert_matches!(
        **event,
        Event::Put { replicas: 0, report, .. } if report.outcome == Outcome::Refused
    );
    let begun = |fixture: &mut Fixture, command: Command| {
        requests(&fixture.act(|kad, cx| kad.on_command(command, cx)))
            .first()
            .map(|(_, _, r)| r.clone())
    };
    let find_node = |name: Name| Some(find(Target::Name(name)));
    assert_eq!(
        begun(
            &mut fixture,
            Command::FindNode {
                target: Target::Name(key.clone())
            }
        ),
        find_node(key.clone())
    );
    assert_eq!(
        begun(&mut fixture, Command::Provide { key: key.clone() }),
        find_node(key.clone())
    );
    assert!(fixture.kad.is_providing(&key));
    assert_eq!(
        begun(&mut fixture, Command::StopProviding { key: key.clone() }),
        None
    );
    assert!(!fixture.kad.is_providing(&key));
    assert_eq!(
        begun(&mut fixture, Command::GetValue { key: key.clone() }),
        Some(Request::GetValue { key: key.clone() })
    );
    assert_eq!(
        begun(
            &mut fixture,
            Command::FindProviders {
                key: key.clone(),
                wanted: 1
            }
        ),
        Some(Request::GetProviders { key })
    );
    assert_eq!(fixture.kad.operations(), 4);
}

#[test]
fn a_self_certifying_record_is_stored_served_and_echoed() {
    let mut fixture = Fixture::with_contacts(Config::default(), 0..3);
    let key = Name::new(&[b"/sha256/", &Key::of(b"hello").to_bytes()[..]].concat())
        .expect("a short name");
    let record = Box::new(Record {
        key: key.clone(),
        value: b"hello"[..].into(),
    });
    assert_eq!(
        response(&fixture.ask(
            Peer(1),
            Request::PutValue {
                record: record.clone()
            }
        )),
        Some(Response::Stored {
            record: record.clone()
        })
    );
    let Some(Response::Value {
        record: served,
        closer,
    }) = response(&fixture.ask(Peer(2), Request::GetValue { key: key.clone() }))
    else {
        panic!()
    };
    assert_eq!((served, closer.len()), (Some(record), 2));
    let forged = Box::new(Record {
        key: key.clone(),
        value: b"hullo"[..].into(),
    });
    assert_eq!(
        response(&fixture.ask(Peer(1), Request::PutValue { record: forged })),
        Some(Response::Rejected)
    );
    // An expired record is not served, even before its removal.
    fixture.now += fixture.config.value_lifetime;
    std::assert_matches!(
        response(&fixture.ask(Peer(2), Request::GetValue { key })),
        Some(Response::Value { record: None, .. })
    );
}

#[test]
fn a_search_that_ends_at_once_reports_the_stored_providers_before_its_end() {
    let mut fixture = Fixture::new(Config::default());
    let key = name("content");
    let provider = Peer(1);
    let request = Request::AddProvider {
        key: key.clone(),
        provider,
    };
    fixture.ask(provider, request);
    let effects =
        fixture.act(|kad, cx| kad.on_command(Command::FindProviders { key, wanted: 0 }, cx));
    let events = effects.iter().filter_map(|effect| match effect {
        Effect::Event(event) => Some(&**event),
        _ => None,
    });
    let events: Vec<&Event> = events.collect();
    let [
        Event::Providers { providers, .. },
        Event::ProvidersEnded { total: 1, .. },
    ] = events[..]
    else {
        panic!("{events:?}")
    };
    assert_eq!(*providers, [provider]);
}

#[test]
fn descriptions_have_names_and_fields() {
    let join = Command::Join {
        contacts: vec![Peer(1)],
    };
    assert_eq!(
        (
            join.name(),
            Fields::of(&join)
                .get("contacts")
                .map(|value| value.to_string())
        ),
        ("join", Some("[p1]".to_owned()))
    );
    assert_eq!(Timer::Alarm { at: Time::ZERO }.name(), "alarm");
    let mut fixture = Fixture::new(Config::default());
    let effects = fixture.act(|kad, cx| _ = kad.find_node(Target::Name(name("x")), cx));
    let Some(Effect::Event(event)) = effects.last() else {
        panic!()
    };
    assert_eq!(event.name(), "found");
    assert_eq!(
        Fields::of(&**event).get("outcome"),
        Some(Value::Text("no peers".to_owned()))
    );
}

#[test]
fn a_restart_keeps_the_table_and_records_and_drops_pending_operations() {
    let mut fixture = Fixture::with_contacts(Config::default(), 1..=30);
    fixture.act(|kad, cx| kad.on_command(Command::Provide { key: name("a") }, cx));
    let in_flight = requests(&fixture.act(|kad, cx| {
        kad.on_command(
            Command::FindNode {
                target: Target::Name(name("b")),
            },
            cx,
        )
    }));
    let contacts = fixture.contacts();
    assert!(!in_flight.is_empty() && fixture.kad.operations() == 2);
    // A crash discards the timers.
    fixture.timers.clear();
    fixture.now += Duration::from_secs(3600);
    let effects = fixture.act(|kad, cx| kad.restart(cx));
    assert_eq!(fixture.contacts(), contacts);
    assert!(
        effects
            .iter()
            .all(|effect| !matches!(effect, Effect::Event(_))),
        "nobody is told of what was under way"
    );
    // Idle contacts are checked, and buckets are refreshed. Responses to requests from before the
    // restart are ignored.
    let asked = requests(&effects);
    assert!(asked.len() >= 20, "{} requests", asked.len());
    let (peer, id, _) = &in_flight[0];
    let before = fixture.kad.outstanding();
    fixture.answer(*peer, *id, &[]);
    assert_eq!(fixture.kad.outstanding(), before);
    assert!(
        fixture
            .timers
            .iter()
            .any(|(_, timer)| matches!(timer, Timer::Refresh { .. }))
    );
}
