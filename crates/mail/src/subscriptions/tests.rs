//! The rows that subscribers leave on a publisher's disk, and peers that a `World` cannot imitate.

use peerglass_core::{Peer, Protocol};

use super::report::{Outcome, Report};
use super::wire::{Interest, Notice};
use super::{Publish, Reply, Request, Subscribe};
use crate::credits::tests::machine::{DAY, Machine};
use crate::envelope::{Channel, Id};
use crate::headers::Headers;
use crate::interface::Letter;
use crate::mail::control::Control;
use crate::mail::presence::announcement;
use crate::{Command, Message, PublicKey, Strangers, dialling, endpoint};

/// Returns a publisher with a visitor that has a durable subscription.
fn publisher(setting: dialling::Request) -> Machine {
    let mut host = Machine::new(0);
    host.config.strangers = Strangers::Welcome;
    host.request(endpoint::Request::Dialling(setting));
    subscribe(&mut host, 1, true);
    host
}

/// Adds a visitor with a subscription, and returns its key.
fn subscribe(host: &mut Machine, number: u8, is_durable: bool) -> PublicKey {
    let interest = Interest {
        pattern: ">".to_owned(),
        is_durable,
        ..Interest::default()
    };
    subscribe_with(host, number, interest)
}

fn subscribe_with(host: &mut Machine, number: u8, interest: Interest) -> PublicKey {
    let visitor = Machine::new(number);
    let transport = 0;
    let frame = announcement(visitor.endpoint.mail.card(), false);
    host.call(|it, cx| {
        it.on_message(
            Peer(number.into()),
            Message {
                carrier: transport,
                frame,
            },
            cx,
        )
    });
    let notice = Notice {
        version: (1, 1),
        list: Some(vec![interest]),
        ..Notice::default()
    };
    let control = Control {
        from: visitor.key(),
        path: None,
        channel: Channel::Subscriptions,
        body: notice.encode().into(),
    };
    host.call(|it, cx| it.stack().subscriptions().on_notice(control, cx));
    visitor.key()
}

#[test]
fn a_durable_subscription_is_forgotten_with_its_visitor() {
    let mut host = publisher(dialling::Request::ForgetVisitors(DAY));
    assert_eq!(host.disk.row("interests").count(), 1);
    host.wait(DAY);
    assert_eq!(host.disk.row("interests").count(), 0);
    assert_eq!(host.endpoint.subscriptions.exchanges.interests().count(), 0);
}

#[test]
fn the_list_of_a_restored_backup_outranks_that_of_the_lost_run() {
    let mut host = Machine::new(0);
    // Starts in quick succession put the edition ahead of the clock.
    (0..5).for_each(|_| host.restart(host.now));
    let backup = host.disk.clone();
    let [lost, restored] = ["lost", "restored"].map(|topic| {
        host.disk = backup.clone();
        host.restart(host.now + core::time::Duration::from_secs(1));
        host.request(Request::Subscribe(Subscribe::new(topic)).into());
        host.call(|it, _| it.stack().subscriptions().list_version())
    });
    assert!(lost < restored, "{lost:?} {restored:?}");
}

#[test]
fn max_keys_bounds_the_keys_of_publications() {
    let mut host = publisher(dialling::Request::MaxKeys(2));
    for (key, is_new) in [
        ("a", true),
        ("b", true),
        ("c", true),
        ("b", false),
        ("a", true),
    ] {
        let mut publish = Publish::default();
        (publish.draft.topic, publish.draft.key) = ("t".to_owned(), Some(key.to_owned()));
        publish.is_public = true;
        host.request(Request::Publish(publish).into());
        let copy = host.endpoint.mail.outbox().waiting().next();
        assert_eq!(copy.is_some(), is_new, "{key}");
        if let Some((to, id)) = copy.map(|(_, it)| (it.to, it.id)) {
            host.command(Command::Cancel { to, id }.into());
        }
    }
}

#[test]
fn a_stream_that_restarts_with_a_new_card_counts_what_was_not_confirmed() {
    let mut host = Machine::new(0);
    host.config.strangers = Strangers::Welcome;
    let interest = Interest {
        pattern: ">".to_owned(),
        is_open: true,
        takes_transient: true,
        reports_backlog: true,
        ..Interest::default()
    };
    subscribe_with(&mut host, 1, interest);
    let mut publish = Publish::default();
    (publish.draft.topic, publish.is_public) = ("t".to_owned(), true);
    publish.transient = vec!["a".into(), "b".into()];
    host.request(Request::Publish(publish.clone()).into());
    let transport = host.config.carriers[0].name.clone();
    let address = "elsewhere".to_owned();
    host.command(
        Command::Hints(vec![crate::Hint {
            carrier: transport,
            address,
        }])
        .into(),
    );
    host.request(Request::Publish(publish).into());
    let totals = host.endpoint.subscriptions.drops.totals();
    assert_eq!(totals, [("unconfirmed", 2)].into());
}

#[test]
fn a_body_is_stored_once_for_all_copies_until_the_last_is_over() {
    let mut host = publisher(dialling::Request::ForgetVisitors(DAY * 30));
    let second = subscribe(&mut host, 2, true);
    let mut publish = Publish::default();
    (publish.draft.topic, publish.draft.body) = ("t".to_owned(), vec![7; 50_000].into());
    publish.is_public = true;
    host.request(Request::Publish(publish).into());
    let size = |host: &Machine| host.disk.iter().map(|it| it.1.len()).sum::<usize>();
    assert!((50_000..55_000).contains(&size(&host)));
    host.restart(host.now);
    assert_eq!(host.endpoint.mail.outbox().bytes(), 100_000);
    host.command(Command::Remove(second).into());
    host.restart(host.now);
    assert_eq!(host.endpoint.mail.outbox().bytes(), 50_000);
    host.wait(DAY * 7);
    assert!(size(&host) < 5_000);
}

#[test]
fn a_full_subscriber_stops_a_topic_only_until_its_connection_closes() {
    let mut host = publisher(dialling::Request::ForgetVisitors(DAY));
    let plain = subscribe(&mut host, 2, false);
    let publish = |host: &mut Machine| {
        let mut publish = Publish::default();
        (publish.draft.topic, publish.is_public) = ("t".to_owned(), true);
        match host.request(Request::Publish(publish).into()) {
            Some(endpoint::Reply::Subscriptions(Reply::Published(result))) => result.ok(),
            other => panic!("{other:?}"),
        }
    };
    host.config.each = 1;
    let tag = 0;
    let draft = crate::Draft::default();
    host.command(
        Command::Send {
            tag,
            to: plain,
            draft,
        }
        .into(),
    );
    assert_eq!(publish(&mut host), None);
    host.call(|it, cx| it.on_unreachable(Peer(2), cx));
    assert_eq!(publish(&mut host), Some(1));
}

#[test]
fn a_pattern_beyond_the_limit_is_not_indexed() {
    for (tokens, pools) in [(128, 1), (129, 0), (4_000, 0)] {
        let mut host = Machine::new(0);
        host.config.strangers = Strangers::Welcome;
        let pattern = vec!["a"; tokens].join(".");
        let interest = Interest {
            pattern: pattern.clone(),
            ..Interest::default()
        };
        subscribe_with(&mut host, 1, interest);
        host.call(|it, _| it.stack().subscriptions().refresh_index());
        assert_eq!(
            host.endpoint.subscriptions.index.matching(&pattern).len(),
            pools
        );
    }
}

#[test]
fn only_a_worker_that_does_not_report_its_reads_has_its_oldest_lost_job_charged() {
    for (reports_begun, dead) in [(false, Some(1)), (true, None)] {
        let mut host = Machine::new(0);
        host.config.strangers = Strangers::Welcome;
        let interest = Interest {
            pattern: ">".to_owned(),
            queue: Some("q".to_owned()),
            is_durable: true,
            is_open: true,
            prefetch: 2,
            reports_begun,
            ..Interest::default()
        };
        let worker = subscribe_with(&mut host, 1, interest);
        for topic in ["old", "young"] {
            let mut publish = Publish::default();
            (publish.draft.topic, publish.is_public) = (topic.to_owned(), true);
            host.request(Request::Publish(publish).into());
        }
        for _ in 0..5 {
            let copies = Vec::from_iter(host.endpoint.mail.outbox().waiting().map(|it| it.1.id));
            let report = Report {
                is_free: true,
                jobs: copies
                    .iter()
                    .rev()
                    .take(2)
                    .map(|id| (*id, Outcome::Lost))
                    .collect(),
                ..Report::default()
            };
            host.call(|endpoint, cx| {
                endpoint
                    .stack()
                    .subscriptions()
                    .on_job_report(worker, &report, cx)
            });
            host.call(|it, cx| it.stack().subscriptions().after_input(cx));
        }
        let totals = host.endpoint.subscriptions.drops.totals();
        assert_eq!(totals.get("dead_letter").copied(), dead);
        let last = host.endpoint.mail.outbox().waiting().last();
        assert_eq!(last.unwrap().1.topic, "young");
    }
}

#[test]
fn a_rejected_job_keeps_its_slot_if_its_publisher_cannot_take_it_back() {
    for is_returnable in [false, true] {
        let (mut host, publisher) = Machine::pair();
        let options = Subscribe::new(">").queue("q").durable("d").prefetch(1);
        host.request(Request::Subscribe(options).into());
        let own = &host.endpoint.subscriptions.own;
        let subscription = own.interests().next().unwrap().id;
        let headers = Headers {
            deliveries: Some(0),
            is_returnable,
            ..Headers::default()
        };
        let job = |number: u8| Letter {
            number: number.into(),
            id: Id([number; 16]),
            from: publisher.key(),
            topic: "t".to_owned(),
            body: bytes::Bytes::new(),
            is_again: false,
        };
        host.call(|endpoint, cx| {
            let mut layer = endpoint.stack().subscriptions();
            assert!(layer.hold_job(subscription, &job(1), &headers, cx));
            assert_eq!(layer.return_job(1, DAY, cx), is_returnable);
            assert_eq!(
                layer.hold_job(subscription, &job(2), &headers, cx),
                is_returnable
            );
        });
    }
}

#[test]
fn a_step_of_the_clock_rewrites_no_job_and_shortens_no_life() {
    let mut host = Machine::new(0);
    let options = Subscribe::new(">").queue("q").durable("d").prefetch(1);
    host.request(Request::Subscribe(options).into());
    host.command(endpoint::Command::Abandon(0));
    let mut publish = Publish::default();
    (publish.draft.topic, publish.draft.life) = ("t".to_owned(), Some(DAY * 2));
    host.request(Request::Publish(publish).into());
    let rows = |host: &Machine| Vec::from_iter(host.disk.row("job").map(|it| it.1.to_vec()));
    let before = rows(&host);
    host.now += DAY * 100;
    host.call(|it, cx| it.clock_stepped(DAY * 100, cx));
    assert_eq!(rows(&host), before);
    host.restart(host.now);
    for left in [1, 0] {
        host.wait(DAY);
        assert_eq!(rows(&host).len(), left);
    }
}
