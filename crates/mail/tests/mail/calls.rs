//! Requests between two endpoints: their headers, and their cost in writes, frames and waiting.

use core::time::Duration;
use std::collections::VecDeque;

use peerglass_core::{Cx, Effect, Outcome, Peer, PeerKeys, Protocol, Rng, Saved, Time};
use peerglass_mail::endpoint::{self, Endpoint, Headers, Priority, Timer};
use peerglass_mail::pacing::Report;
use peerglass_mail::services::{self, Query, Service};
use peerglass_mail::{Command, Config, Event, Mail, Message, Tier, TransportInfo};

use crate::world::key;

/// Two endpoints that echo requests. Frames take no time, and timers fire only in `wait`.
struct Pair {
    peers: [Endpoint; 2],
    config: Config,
    rng: Rng,
    now: Time,
    timers: Vec<(Time, usize, Timer)>,
    wire: VecDeque<(usize, Message)>,
    events: Vec<(Event, Headers)>,
    frames: usize,
    saves: usize,
    disks: [Saved; 2],
    replies: Vec<endpoint::Reply>,
}

impl Pair {
    fn new() -> Self {
        let mut pair = Self {
            peers: [1, 2].map(|seed| Endpoint::new(Mail::new(&[seed; 32], ""))),
            config: Config {
                carriers: vec![
                    TransportInfo::new("lan", Tier::Direct),
                    TransportInfo::new("relay", Tier::Relayed),
                ],
                lan: vec![Peer(0), Peer(1)],
                ..Config::default()
            },
            rng: Rng::new(1),
            now: Time::ZERO,
            timers: Vec::new(),
            wire: VecDeque::new(),
            events: Vec::new(),
            frames: 0,
            saves: 0,
            disks: Default::default(),
            replies: Vec::new(),
        };
        (0..2).for_each(|peer| pair.call(peer, Endpoint::start));
        for peer in 0..2 {
            let card = pair.peers[1 - peer].mail().card().clone();
            let is_friend = false;
            pair.command(peer, Command::Add { card, is_friend }, Headers::default());
        }
        pair.wait(Duration::from_secs(10));
        (pair.frames, pair.saves, pair.events) = (0, 0, Vec::new());
        pair
    }

    fn call(&mut self, peer: usize, handler: impl FnOnce(&mut Endpoint, &mut Cx<'_, Endpoint>)) {
        let mut outcome = Outcome::default();
        let me = Peer(peer as u32);
        let config = &self.config;
        let peers = PeerKeys::derived(0);
        let rng = &mut self.rng;
        let mut cx = Cx::new(self.now, me, config, peers, rng, &mut outcome);
        handler(&mut self.peers[peer], &mut cx);
        self.saves += outcome.saves.len();
        for save in outcome.saves {
            self.disks[peer].change(save);
        }
        for effect in outcome.effects {
            match effect {
                Effect::Send { to, message } if to != me => self.wire.push_back((peer, message)),
                Effect::Wake { delay, timer } => self.timers.push((self.now + delay, peer, timer)),
                Effect::Event(event) => self.on_event(peer, *event),
                _ => {}
            }
        }
        self.deliver();
    }

    fn deliver(&mut self) {
        while let Some((from, message)) = self.wire.pop_front() {
            self.frames += 1;
            self.call(1 - from, |peer, cx| {
                peer.on_message(Peer(from as u32), message, cx)
            });
        }
    }

    fn on_event(&mut self, peer: usize, event: endpoint::Event) {
        let (event, headers) = match event {
            endpoint::Event::Mail(event, headers) => (event, headers),
            endpoint::Event::Reply(_, reply) => return self.replies.push(reply),
            _ => return,
        };
        self.events.push((event.clone(), headers));
        if let Event::Asked { number, body, .. } = event {
            // A real application answers after the driver has fired the timers that are due.
            self.wait(Duration::ZERO);
            let headers = Headers::new(Some("text/csv".to_owned()), Priority::Normal);
            let answer = Ok(body);
            self.command(peer, Command::Answer { number, answer }, headers);
        }
    }

    fn command(&mut self, index: usize, command: Command, headers: Headers) {
        let command = endpoint::Command::Mail(command, headers);
        self.call(index, |peer, cx| peer.on_command(command, cx));
    }

    fn wait(&mut self, duration: Duration) {
        let end = self.now + duration;
        while let Some(next) = (0..self.timers.len()).min_by_key(|at| self.timers[*at].0)
            && self.timers[next].0 <= end
        {
            let (at, index, timer) = self.timers.remove(next);
            self.now = at;
            self.call(index, |peer, cx| peer.on_timer(timer, cx));
        }
        self.now = end;
    }

    fn ask(&mut self, is_repeatable: bool, headers: Headers) {
        let ask = Command::Ask {
            tag: 0,
            to: key(1),
            topic: "echo".to_owned(),
            body: "hello".into(),
            patience: Duration::from_secs(15),
            is_repeatable,
        };
        self.command(0, ask, headers);
    }
}

#[test]
fn a_repeatable_request_costs_two_frames_no_write_and_no_timer() {
    let mut pair = Pair::new();
    (0..100).for_each(|_| pair.ask(true, Headers::default()));
    let is_answer = |it: &&(Event, _)| matches!(it.0, Event::Answered { answer: Ok(_), .. });
    assert_eq!(pair.events.iter().filter(is_answer).count(), 100);
    assert_eq!((pair.frames, pair.saves), (200, 0));
    // Only the last answer is still to be acknowledged, and nothing is retransmitted.
    pair.wait(Duration::from_secs(10));
    assert_eq!((pair.frames, pair.saves), (201, 0));
    pair.ask(false, Headers::default());
    assert_eq!(pair.saves, 2, "the request's id, and its flush barrier");
}

#[test]
fn a_request_and_its_answer_share_id_and_priority_but_not_the_content_type() {
    let mut pair = Pair::new();
    let json = Some("application/json".to_owned());
    pair.ask(true, Headers::new(json.clone(), Priority::Urgent));
    let [
        (Event::Asked { .. }, asked),
        (Event::Answered { .. }, answered),
    ] = &pair.events[..]
    else {
        panic!("{:?}", pair.events);
    };
    assert!(asked.id.is_some() && asked.id == answered.id);
    assert_eq!(
        (&asked.content_type, asked.priority),
        (&json, Priority::Urgent)
    );
    assert_eq!(answered.content_type.as_deref(), Some("text/csv"));
    assert_eq!(answered.priority, Priority::Urgent);
}

#[test]
fn an_oversized_content_type_is_not_sent() {
    let mut pair = Pair::new();
    let long = "x".repeat(Headers::MAX_CONTENT_TYPE + 1);
    pair.ask(true, Headers::new(Some(long), Priority::Normal));
    std::assert_matches!(
        pair.events[..],
        [(Event::Answered { answer: Err(_), .. }, _)]
    );
    assert_eq!(pair.frames, 0);
}

#[test]
fn a_transport_that_never_has_room_is_left_for_another() {
    let mut pair = Pair::new();
    let transport = 1;
    let at = vec![Peer(1)];
    pair.command(
        0,
        Command::Announce {
            carrier: transport,
            at,
        },
        Headers::default(),
    );
    let transport = 0;
    let has_room = false;
    let full = endpoint::Command::Link(Report::Room {
        carrier: transport,
        has_room,
    });
    pair.call(0, |peer, cx| peer.on_command(full, cx));
    pair.ask(false, Headers::default());
    pair.wait(Duration::from_secs(9));
    assert!(pair.events.is_empty());
    pair.wait(Duration::from_secs(2));
    std::assert_matches!(
        pair.events[..],
        [_, (Event::Answered { answer: Ok(_), .. }, _)]
    );
}

#[test]
fn a_provider_that_is_restored_after_running_with_a_fast_clock_is_called_again() {
    let request = |pair: &mut Pair, index, request| {
        let command = endpoint::Command::Request(1, endpoint::Request::Services(request));
        pair.call(index, |peer, cx| peer.on_command(command, cx));
    };
    let serve = || services::Request::Serve(Service::new("square", "1.0.0").unwrap());
    let mut pair = Pair::new();
    let backup = pair.disks[1].clone();
    let now = pair.now;
    pair.now += Duration::from_secs(24 * 3600);
    request(&mut pair, 1, serve());
    pair.now = now;
    pair.call(1, |peer, cx| {
        *peer = Endpoint::restore(&backup, cx).unwrap()
    });
    request(&mut pair, 1, serve());
    let query = Query::new("square", "^1").unwrap();
    request(
        &mut pair,
        0,
        services::Request::Call(query, "7".into(), None),
    );
    pair.wait(Duration::from_secs(5));
    let is_call = |reply| {
        matches!(
            reply,
            endpoint::Reply::Services(services::Reply::Called { .. })
        )
    };
    assert!(pair.replies.into_iter().any(is_call));
}

#[test]
fn items_that_overflow_the_queue_of_the_application_are_counted_by_kind() {
    let mut pair = Pair::new();
    for item in ["broadcast", "request", "broadcast"] {
        pair.call(0, |peer, cx| {
            peer.on_command(endpoint::Command::Overflow(item), cx)
        });
    }
    let samples = pair.peers[0].samples();
    let overflows = samples.iter().filter(|sample| sample.name == "overflows");
    let counts: Vec<_> = overflows.map(|it| (&*it.labels[0].1, it.value)).collect();
    assert_eq!(counts, [("broadcast", 2.0), ("request", 1.0)]);
}
