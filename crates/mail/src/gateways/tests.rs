//! Peers that break the protocol, which no application can do through `Net`.

use core::time::Duration;
use std::collections::VecDeque;

use peerglass_core::{Cx, Effect, Key, Peer, PeerKeys, Protocol, Rng, Time};

use super::adverts::MAX_ROUTES;
use super::clients::{Gateway, MAX_CLIENTS};
use super::uplinks::Uplink;
use super::wire::{Change, Hello, Packet, RoutedFrame, Update};
use super::{Allow, Federation, Request, Timer};
use crate::endpoint::{self, Endpoint, Headers, Priority};
use crate::envelope::{Id, Item, Kind};
use crate::frame::Frame;
use crate::keys::PublicKey;
use crate::labels::Label;
use crate::mail::routed::Advert;
use crate::{Command, Config, Draft, Event, Mail, State};

const ALICE: usize = 0;
const GATEWAY: usize = 1;
const BOB: usize = 2;
const MALLORY: usize = 3;

/// Four contacts of each other, of which only the gateway has links. Time stands still.
struct Star {
    peers: Vec<Endpoint>,
    config: Config,
    rng: Rng,
    events: Vec<(usize, Event)>,
}

impl Star {
    fn new(policy: impl FnOnce(&Self) -> Option<Federation>) -> Self {
        let peers = (0..4).map(|at| Endpoint::new(Mail::new(&[at; 32], "")));
        let mut star = Self {
            peers: peers.collect(),
            config: Config::default(),
            rng: Rng::new(1),
            events: Vec::new(),
        };
        (0..4).for_each(|at| star.call(at, Endpoint::start));
        for (at, other) in (0..16).map(|pair| (pair / 4, pair % 4)) {
            let card = star.peers[other].mail.card().clone();
            let is_friend = false;
            star.command(at, Command::Add { card, is_friend }.into());
        }
        let at = (0..4).map(Peer).collect();
        star.command(GATEWAY, Command::Announce { carrier: 0, at }.into());
        star.request(GATEWAY, Request::Start(policy(&star).map(Box::new)));
        for at in [ALICE, BOB, MALLORY] {
            star.request(at, Request::Use(star.key(GATEWAY)));
        }
        star
    }

    fn key(&self, at: usize) -> PublicKey {
        self.peers[at].mail.identity.key()
    }

    fn request(&mut self, at: usize, request: Request) {
        let request = endpoint::Request::Gateways(request);
        self.command(at, endpoint::Command::Request(0, request));
    }

    fn command(&mut self, at: usize, command: endpoint::Command) {
        self.call(at, |peer, cx| peer.on_command(command, cx));
    }

    /// Runs a handler, and all that follows from it without delay.
    fn call(&mut self, at: usize, handler: impl FnOnce(&mut Endpoint, &mut Cx<'_, Endpoint>)) {
        let mut effects = VecDeque::from(self.step(at, handler));
        while let Some((from, effect)) = effects.pop_front() {
            match effect {
                Effect::Send { to, message } if [from, to.index()].contains(&GATEWAY) => {
                    let from = Peer(from as u32);
                    effects.extend(self.step(to.index(), |endpoint, cx| {
                        endpoint.on_message(from, message, cx)
                    }));
                }
                Effect::Wake {
                    timer:
                        timer @ (endpoint::Timer::Gateways(Timer::Advertise)
                        | endpoint::Timer::Mail(crate::Timer::Acks(_))),
                    ..
                } => effects.extend(self.step(from, |it, cx| it.on_timer(timer, cx))),
                Effect::Event(event) => {
                    if let endpoint::Event::Mail(event, _) = *event {
                        self.events.push((from, event));
                    }
                }
                _ => {}
            }
        }
    }

    fn step(
        &mut self,
        at: usize,
        handler: impl FnOnce(&mut Endpoint, &mut Cx<'_, Endpoint>),
    ) -> Vec<(usize, Effect<Endpoint>)> {
        let now = Time::from_secs(1);
        let me = Peer(at as u32);
        let mut effects = Vec::new();
        let known = PeerKeys::derived(0);
        let cx = &mut Cx::new(now, me, &self.config, known, &mut self.rng, &mut effects);
        handler(&mut self.peers[at], cx);
        effects.into_iter().map(|effect| (at, effect)).collect()
    }

    /// Returns a frame with an item that `from` has encrypted for `to`.
    fn frame(&mut self, from: usize, to: usize, item: Item) -> Frame {
        let to = self.key(to);
        let mut sealed = None;
        self.call(from, |peer, cx| {
            sealed = peer.with_mail(cx, |mail, cx| mail.seal(to, vec![item], None, cx));
        });
        let bytes = sealed.unwrap();
        Frame::Part {
            parcel: self.rng.bits(),
            whole: bytes.len() as u32,
            unit: 0,
            bytes: bytes.into(),
            asks: false,
        }
    }

    fn send(&mut self, from: usize, to: usize, packet: &Packet) {
        let to = self.key(to);
        self.call(from, |peer, cx| {
            let path = peer.with_mail(cx, |mail, cx| mail.direct_path(to, cx));
            assert!(
                peer.stack()
                    .gateways()
                    .send_packet(to, path.unwrap(), packet, cx)
            );
        });
    }

    fn routed_frame(
        &self,
        behind: &[usize],
        ahead: &[usize],
        label: Option<Label>,
        frame: Frame,
    ) -> Packet {
        Packet::RoutedFrame(RoutedFrame {
            behind: behind.iter().map(|at| self.key(*at)).collect(),
            ahead: ahead.iter().map(|at| self.key(*at)).collect(),
            label,
            priority: Priority::Normal,
            is_transient: false,
            frame,
        })
    }

    fn topics(&self, at: usize) -> Vec<&str> {
        let events = self.events.iter().filter(|(of, _)| *of == at);
        let topics = events.filter_map(|(_, event)| match event {
            Event::Letter(letter) => Some(&*letter.topic),
            _ => None,
        });
        topics.collect()
    }

    fn dropped(&self, reason: &str) -> u64 {
        let dropped = &self.peers[GATEWAY].gateways.dropped;
        dropped.get(reason).copied().unwrap_or_default()
    }
}

fn letter(topic: &str) -> Item {
    Item::Message {
        id: Id::of(&[topic.as_bytes()]),
        kind: Kind::Own,
        left: Duration::from_secs(60),
        after: None,
        order: None,
        to: None,
        topic: topic.to_owned(),
        body: "text".into(),
        headers: Headers::default(),
    }
}

fn label(topic: &str) -> Option<Label> {
    Some(Label::Topic(topic.to_owned()))
}

/// Lets alice, and only her, send news to bob.
fn news_from_alice(star: &Star) -> Option<Federation> {
    let allow = Allow::new().topics(["news"]).senders([star.key(ALICE)]);
    Some(
        Federation::new()
            .inside_peers([star.key(BOB)])
            .inbound(allow),
    )
}

#[test]
fn the_gateway_drops_a_barred_label_and_the_receiver_a_false_one() {
    let mut star = Star::new(news_from_alice);
    let labels = [None, label("payroll"), label("news"), Some(Label::Protocol)];
    let cases = labels.into_iter().map(|label| ("payroll", label));
    for (topic, label) in cases.chain([("news", label("news"))]) {
        let frame = star.frame(ALICE, BOB, letter(topic));
        star.send(
            ALICE,
            GATEWAY,
            &star.routed_frame(&[], &[BOB], label, frame),
        );
    }
    assert_eq!(
        (star.topics(BOB), star.dropped("policy")),
        (vec!["news"], 2)
    );
}

#[test]
fn a_peer_that_is_not_listed_cannot_pass_as_one_that_is() {
    let mut star = Star::new(news_from_alice);
    let frame = star.frame(MALLORY, BOB, letter("news"));
    for (sender, behind) in [(MALLORY, &[][..]), (MALLORY, &[ALICE]), (ALICE, &[])] {
        let routed = star.routed_frame(behind, &[BOB], label("news"), frame.clone());
        star.send(sender, GATEWAY, &routed);
    }
    assert_eq!(
        ["policy", "unknown_gateway"].map(|it| star.dropped(it)),
        [1, 1]
    );
    assert_eq!(star.peers[GATEWAY].gateways.forwarded_frames, 1);
    assert!(star.topics(BOB).is_empty());
}

#[test]
fn a_gateway_cannot_forge_an_acknowledgement_even_if_it_knows_the_id() {
    let mut star = Star::new(|_| None);
    star.peers[BOB].gateways.uplinks.clear();
    let id = Id([7; 16]);
    let to = star.key(BOB);
    let draft = Draft {
        id: Some(id),
        ..Draft::default()
    };
    star.command(ALICE, Command::Send { tag: 0, to, draft }.into());
    for (author, expected) in [(GATEWAY, State::Sent), (BOB, State::Delivered)] {
        let frame = star.frame(author, ALICE, Item::Ack { id, refused: None });
        star.send(GATEWAY, ALICE, &star.routed_frame(&[BOB], &[], None, frame));
        let state = star.events.iter().rev().find_map(|(_, event)| match event {
            Event::Progress { state, .. } => Some(*state),
            _ => None,
        });
        assert_eq!(state, Some(expected));
    }
}

#[test]
fn a_page_from_before_a_restart_does_not_leave_a_client_with_a_wrong_table() {
    let mut star = Star::new(|_| None);
    let gateway = star.key(GATEWAY);
    star.peers[GATEWAY].gateways.gateway = Some(Gateway::default());
    // A delayed copy of the session's first hello reaches the new gateway.
    let hello = Hello {
        session: star.peers[ALICE].gateways.uplinks[&gateway].session,
        life: Duration::from_secs(60),
        ..Hello::default()
    };
    star.send(ALICE, GATEWAY, &Packet::Hello(hello));
    let contact = star.peers[ALICE].mail.contacts.get(gateway).unwrap();
    let path = contact.paths.iter().next().unwrap().path;
    star.call(ALICE, |peer, cx| {
        peer.stack()
            .gateways()
            .on_announcement(gateway, path, true, cx)
    });
    assert!(star.peers[ALICE].gateways.uplinks[&gateway].is_up());
    assert_eq!(star.peers[ALICE].gateways.routes(), []);
}

#[test]
fn a_route_with_a_loop_or_too_many_hops_is_refused() {
    let mut star = Star::new(|_| None);
    let frame = star.frame(ALICE, BOB, letter("news"));
    for ahead in [&[BOB, GATEWAY, BOB][..], &[ALICE]] {
        star.send(
            ALICE,
            GATEWAY,
            &star.routed_frame(&[], ahead, None, frame.clone()),
        );
    }
    assert_eq!(star.dropped("loop"), 2);
    for (behind, is_valid) in [(&[0, 1][..], true), (&[0, 1, 2], false)] {
        let bytes = star
            .routed_frame(behind, &[2, 3], None, frame.clone())
            .encode();
        assert_eq!(Packet::decode(&bytes).is_ok(), is_valid);
    }
}

#[test]
fn a_gateway_that_makes_up_routes_and_senders_fills_only_bounded_tables() {
    let mut star = Star::new(|_| None);
    let key = |number: u64| PublicKey::from_bytes(Key::of(&number.to_be_bytes()).to_bytes());
    let gateway = star.key(GATEWAY);
    for first in (0..3_000).step_by(1_000) {
        let Uplink { session, page, .. } = star.peers[ALICE].gateways.uplinks[&gateway];
        let routes = (first..first + 1_000).map(|it| Change::Add(vec![key(it)], Advert::default()));
        let update = Update {
            session,
            echo: 0,
            page: page + 1,
            changes: routes.collect(),
        };
        // The real gateway would disown these pages, so it must not hear of them.
        star.step(ALICE, |peer, cx| {
            let path = peer.with_mail(cx, |mail, cx| mail.direct_path(gateway, cx));
            peer.stack()
                .gateways()
                .on_update(gateway, path.unwrap(), update, cx);
        });
    }
    assert_eq!(star.peers[ALICE].gateways.routes().len(), MAX_ROUTES);
    for number in 0..1_100 {
        let routed = RoutedFrame {
            behind: vec![key(number)],
            ahead: Vec::new(),
            label: None,
            priority: Priority::Normal,
            is_transient: false,
            frame: Frame::Got {
                parcel: 0,
                units: Vec::new(),
            },
        };
        star.step(ALICE, |peer, cx| {
            peer.stack()
                .gateways()
                .on_routed_frame(gateway, routed, 0, cx)
        });
    }
    // Those to bob and mallory stay.
    assert_eq!(star.peers[ALICE].mail.routed.known().len(), 1_024 + 2);
}

#[test]
fn a_contact_displaces_a_stranger_from_a_full_gateway() {
    for is_untrusted in [true, false] {
        let mut star = Star::new(|_| None);
        let bob = star.key(BOB);
        let full = &mut star.peers[GATEWAY];
        full.mail.contacts.set_untrusted(bob, is_untrusted);
        let clients = &mut full.gateways.gateway.as_mut().unwrap().clients;
        let client = clients.remove(&bob).unwrap();
        for number in clients.len()..MAX_CLIENTS {
            let key = PublicKey::from_bytes(Key::of(&number.to_be_bytes()).to_bytes());
            clients.insert(key, client.clone());
        }
        let path = full.mail.contacts.get(bob).unwrap().paths.iter().next();
        let path = path.unwrap().path;
        star.step(GATEWAY, |endpoint, cx| {
            endpoint
                .stack()
                .gateways()
                .on_hello(bob, path, &Hello::default(), cx)
        });
        let clients = &star.peers[GATEWAY]
            .gateways
            .gateway
            .as_ref()
            .unwrap()
            .clients;
        assert_eq!(clients.len(), MAX_CLIENTS);
        assert_eq!(clients.contains_key(&bob), !is_untrusted);
        assert!(clients.contains_key(&star.key(ALICE)));
    }
}
