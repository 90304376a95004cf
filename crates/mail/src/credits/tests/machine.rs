//! [`Machine`]: an endpoint with a disk and a clock that a test controls, and no network.

use core::time::Duration;

use peerglass_core::{Cx, Effect, Outcome, Peer, PeerKeys, Protocol, Rng, Saved, Time};

use crate::endpoint::{Command, Endpoint, Event, Reply, Request, Timer};
use crate::{Config, Mail, PublicKey};

pub(crate) const DAY: Duration = Duration::from_secs(24 * 3600);

/// The moment of the power failure, relative to a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Crash {
    Before,
    After,
}

#[derive(Clone)]
pub(crate) struct Machine {
    pub(crate) endpoint: Endpoint,
    pub(crate) config: Config,
    pub(crate) now: Time,
    pub(crate) disk: Saved,
    /// The number of handlers that have saved something.
    pub(crate) writes: usize,
    /// The number of the write at which the machine crashes.
    pub(crate) crash: Option<(usize, Crash)>,
    pub(crate) events: Vec<Event>,
    rng: Rng,
}

impl Machine {
    pub(crate) fn new(seed: u8) -> Self {
        let mut machine = Self {
            endpoint: Endpoint::new(Mail::new(&[seed; 32], "")),
            config: Config::default(),
            now: Time::ZERO + DAY * 1000,
            disk: Saved::new(),
            writes: 0,
            crash: None,
            events: Vec::new(),
            rng: Rng::new(seed.into()),
        };
        machine.call(Endpoint::start);
        machine
    }

    /// Returns two machines that have added each other.
    pub(crate) fn pair() -> (Self, Self) {
        let (mut one, mut other) = (Self::new(1), Self::new(2));
        one.add(&other);
        other.add(&one);
        (one, other)
    }

    pub(crate) fn key(&self) -> PublicKey {
        self.endpoint.mail.identity.key()
    }

    pub(crate) fn add(&mut self, other: &Self) -> PublicKey {
        let card = other.endpoint.mail.card().clone();
        let is_friend = false;
        self.command(crate::Command::Add { card, is_friend }.into());
        other.key()
    }

    /// Runs a handler. `None`: the machine has crashed at its write, and has to be restarted.
    pub(crate) fn call<R>(
        &mut self,
        handler: impl FnOnce(&mut Endpoint, &mut Cx<'_, Endpoint>) -> R,
    ) -> Option<R> {
        let mut outcome = Outcome::default();
        let peers = PeerKeys::derived(0);
        let config = &self.config;
        let rng = &mut self.rng;
        let mut cx = Cx::new(self.now, Peer(0), config, peers, rng, &mut outcome);
        let result = handler(&mut self.endpoint, &mut cx);
        self.writes += usize::from(!outcome.saves.is_empty());
        let crash = self.crash.take_if(|(write, _)| *write == self.writes);
        if !matches!(crash, Some((_, Crash::Before))) {
            for save in outcome.saves {
                self.disk.change(save);
            }
        }
        if crash.is_some() {
            return None;
        }
        for effect in outcome.effects {
            if let Effect::Event(event) = effect {
                self.events.push(*event);
            }
        }
        Some(result)
    }

    pub(crate) fn command(&mut self, command: Command) -> Option<()> {
        self.call(|endpoint, cx| endpoint.on_command(command, cx))
    }

    /// Makes a request. `None`: it has no reply, or the machine has crashed.
    pub(crate) fn request(&mut self, request: Request) -> Option<Reply> {
        self.command(Command::Request(0, request))?;
        match self
            .events
            .pop_if(|event| matches!(event, Event::Reply(..)))?
        {
            Event::Reply(_, reply) => Some(reply),
            Event::Mail(..) | Event::Warning(_) | Event::Notice(_) => None,
        }
    }

    /// Lets time pass, and runs the periodic work once.
    pub(crate) fn wait(&mut self, time: Duration) -> Option<()> {
        self.now += time;
        self.call(|endpoint, cx| endpoint.on_timer(Timer::Mail(crate::Timer::Announce), cx))
    }

    /// Starts again from the disk, with a clock that shows `now`.
    pub(crate) fn restart(&mut self, now: Time) {
        let disk = self.disk.clone();
        self.now = now;
        let restart = |endpoint: &mut Endpoint, cx: &mut Cx<'_, Endpoint>| {
            *endpoint = Endpoint::restore(&disk, cx).unwrap();
        };
        self.call(restart).unwrap();
    }
}
