//! The peer under test, and filters for its effects.

use core::time::Duration;

use peerglass_core::describe::Step;
use peerglass_core::{Cx, Effect, Peer, PeerKeys, Protocol, Rng, Time};
use peerglass_kad::{Config, Kad, Message, Name, Request, Response, Target, Timer};

pub(super) const ME: Peer = Peer(500_000);
pub(super) const PEER_KEYS: PeerKeys<'static> = PeerKeys::derived(4);

/// The peer under test, with its clock and timers.
pub(super) struct Fixture {
    pub(super) kad: Kad,
    pub(super) config: Config,
    pub(super) now: Time,
    turns: u64,
    pub(super) timers: Vec<(Time, Timer)>,
}

pub(super) type Effects = Vec<Effect<Kad>>;

impl Fixture {
    pub(super) fn new(config: Config) -> Fixture {
        let mut fixture = Fixture {
            kad: Kad::new(&config),
            config,
            now: Time::from_secs(5000),
            turns: 0,
            timers: Vec::new(),
        };
        fixture.act(|kad, cx| kad.start(cx));
        fixture
    }

    /// Creates a peer with contacts, each of which has answered a probe.
    pub(super) fn with_contacts(
        config: Config,
        contacts: impl IntoIterator<Item = u32>,
    ) -> Fixture {
        let mut fixture = Fixture::new(config);
        for contact in contacts {
            let effects = fixture.act(|kad, cx| kad.contact(Peer(contact), true, cx));
            fixture.answer_all(&effects, &[Peer(999_999)]);
        }
        fixture
    }

    pub(super) fn act(&mut self, act: impl FnOnce(&mut Kad, &mut Cx<'_, Kad>)) -> Effects {
        self.turns += 1;
        let mut effects = Vec::new();
        let mut rng = Rng::new(self.turns);
        act(
            &mut self.kad,
            &mut Cx::new(
                self.now,
                ME,
                &self.config,
                PEER_KEYS,
                &mut rng,
                &mut effects,
            ),
        );
        self.timers.extend(
            effects
                .iter()
                .filter_map(wake)
                .map(|(delay, timer)| (self.now + delay, timer)),
        );
        effects
    }

    pub(super) fn ask(&mut self, from: Peer, request: Request) -> Effects {
        self.act(|kad, cx| kad.on_message(from, Message::Request { id: 7, request }, cx))
    }

    pub(super) fn answer(&mut self, from: Peer, id: u64, closer: &[Peer]) -> Effects {
        let response = Response::Nodes {
            closer: closer.to_vec(),
        };
        self.act(|kad, cx| kad.on_message(from, Message::Response { id, response }, cx))
    }

    /// Answers all requests among `effects`, and returns the resulting effects.
    pub(super) fn answer_all(&mut self, effects: &Effects, closer: &[Peer]) -> Effects {
        requests(effects)
            .into_iter()
            .flat_map(|(to, id, _)| self.answer(to, id, closer))
            .collect()
    }

    /// Advances the clock, and fires the timers that become due.
    pub(super) fn wait(&mut self, length: Duration) -> Effects {
        let end = self.now + length;
        let mut all = Vec::new();
        while let Some(next) = (0..self.timers.len())
            .min_by_key(|i| self.timers[*i].0)
            .filter(|i| self.timers[*i].0 <= end)
        {
            let (at, timer) = self.timers.swap_remove(next);
            self.now = at;
            all.extend(self.act(|kad, cx| kad.on_timer(timer, cx)));
        }
        self.now = end;
        all
    }

    pub(super) fn contacts(&self) -> Vec<Peer> {
        self.kad.table().contacts().map(|c| c.peer).collect()
    }
}

pub(super) fn wake(effect: &Effect<Kad>) -> Option<(Duration, Timer)> {
    match effect {
        Effect::Wake { delay, timer } => Some((*delay, *timer)),
        _ => None,
    }
}

pub(super) fn requests(effects: &Effects) -> Vec<(Peer, u64, Request)> {
    let requests = effects.iter().filter_map(|effect| match effect {
        Effect::Send {
            to,
            message: Message::Request { id, request },
        } => Some((*to, *id, request.clone())),
        _ => None,
    });
    requests.collect()
}

pub(super) fn response(effects: &Effects) -> Option<Response> {
    effects.iter().find_map(|effect| match effect {
        Effect::Send {
            message: Message::Response { id: 7, response },
            ..
        } => Some(response.clone()),
        _ => None,
    })
}

pub(super) fn steps(effects: &Effects) -> Vec<&Step> {
    let steps = effects.iter().filter_map(|effect| match effect {
        Effect::Step(recorded) => Some(&recorded.step),
        _ => None,
    });
    steps.collect()
}

pub(super) fn step_names(effects: &Effects) -> Vec<&'static str> {
    steps(effects).iter().map(|step| step.name).collect()
}

pub(super) fn name(text: &str) -> Name {
    Name::new(text.as_bytes()).expect("a short name")
}

pub(super) fn find(target: Target) -> Request {
    Request::FindNode { target }
}
