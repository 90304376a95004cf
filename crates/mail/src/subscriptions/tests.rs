//! What subscribers and publications leave on a publisher's disk.

use peerglass_core::{Peer, Protocol};

use super::wire::{Interest, Notice};
use super::{Publish, Reply, Request};
use crate::credits::tests::machine::{DAY, Machine};
use crate::mail::control::Control;
use crate::mail::presence::here;
use crate::parcel::Channel;
use crate::{Command, Message, Public, Strangers, dialling, endpoint};

/// Returns a publisher with a visitor that has a durable subscription.
fn publisher(setting: dialling::Request) -> Machine {
    let mut host = Machine::new(0);
    host.config.strangers = Strangers::Welcome;
    host.request(endpoint::Request::Dialling(setting));
    subscribe(&mut host, 1, true);
    host
}

/// Adds a visitor with a subscription, and returns its key.
fn subscribe(host: &mut Machine, number: u8, is_durable: bool) -> Public {
    let visitor = Machine::new(number);
    let (carrier, frame) = (0, here(visitor.endpoint.mail.card(), false));
    host.call(|it, cx| it.on_message(Peer(number.into()), Message { carrier, frame }, cx));
    let interest = Interest {
        pattern: ">".to_owned(),
        is_durable,
        ..Interest::default()
    };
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
    assert_eq!(host.endpoint.subscriptions.links.interests().count(), 0);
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
    let (tag, draft) = (0, crate::Draft::default());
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
