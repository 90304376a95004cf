//! Two peers driven by hand, for what the simulator does not do: clocks that go back across a
//! restart, disks restored from a backup, and frames that are replayed at will.

use core::time::Duration;
use std::collections::VecDeque;

use peerglass_core::{Cx, Effect, Outcome, Peer, PeerKeys, Protocol, Rng, Saved, Time};
use peerglass_mail::{Command, Config, Draft, Event, Mail, Message, Timer};

use crate::world::{App, key};

pub(crate) const ALICE: usize = 0;
pub(crate) const BOB: usize = 1;
pub(crate) const DAY: Duration = Duration::from_secs(24 * 3600);
/// The initial time of both clocks.
pub(crate) const START: Time = Time::from_secs(1_800_000_000);

pub(crate) struct Machine {
    pub(crate) mail: Mail,
    pub(crate) disk: Saved,
    pub(crate) clock: Time,
    pub(crate) app: App,
    /// Every frame that it has sent.
    pub(crate) sent: Vec<Message>,
    /// Whether its frames are lost.
    pub(crate) is_muted: bool,
    pub(crate) timers: Vec<(Time, Timer)>,
}

/// Alice and bob, who know each other. Frames take no time.
pub(crate) struct Pair {
    pub(crate) machines: [Machine; 2],
    pub(crate) config: Config,
    rng: Rng,
    wire: VecDeque<(usize, Message)>,
}

impl Pair {
    pub(crate) fn new() -> Self {
        let machine = |seed| Machine {
            mail: Mail::new(&[seed; 32], ""),
            disk: Saved::new(),
            clock: START,
            app: App::default(),
            sent: Vec::new(),
            is_muted: false,
            timers: Vec::new(),
        };
        let config = Config {
            lan: vec![Peer(0), Peer(1)],
            accepts_at_once: true,
            ..Config::default()
        };
        let mut pair = Self {
            machines: [machine(1), machine(2)],
            config,
            rng: Rng::new(1),
            wire: VecDeque::new(),
        };
        pair.call(ALICE, Mail::start);
        pair.call(BOB, Mail::start);
        for peer in [ALICE, BOB] {
            let card = pair.machines[1 - peer].mail.card().clone();
            let is_friend = false;
            pair.command(peer, Command::Add { card, is_friend });
        }
        pair.run(10);
        pair
    }

    /// Restarts a peer from its disk, with its clock at `clock`.
    pub(crate) fn restart(&mut self, peer: usize, clock: Time) {
        let machine = &mut self.machines[peer];
        machine.clock = clock;
        machine.timers.clear();
        let disk = machine.disk.clone();
        self.call(peer, |mail, cx| *mail = Mail::restore(&disk, cx).unwrap());
    }

    /// Has alice send a message to bob.
    pub(crate) fn send_text(&mut self, text: &'static str) {
        let draft = Draft {
            body: text.into(),
            ..Draft::default()
        };
        let tag = 0;
        let to = key(1);
        self.command(ALICE, Command::Send { tag, to, draft });
    }

    /// Has alice send a request to bob.
    pub(crate) fn request(&mut self) {
        let command = Command::Ask {
            tag: 0,
            to: key(1),
            topic: "pay".to_owned(),
            body: "10".into(),
            patience: Duration::from_secs(60),
            is_repeatable: false,
        };
        self.command(ALICE, command);
    }

    /// Returns how often a request has run at bob.
    pub(crate) fn runs(&self) -> usize {
        let events = self.machines[BOB].app.events.iter();
        events
            .filter(|event| matches!(event, Event::Asked { .. }))
            .count()
    }

    /// Delivers again every frame that alice has ever sent.
    pub(crate) fn replay(&mut self) {
        for message in self.machines[ALICE].sent.clone() {
            self.deliver(BOB, message);
        }
    }

    pub(crate) fn deliver(&mut self, to: usize, message: Message) {
        let from = Peer(1 - to as u32);
        self.call(to, |mail, cx| mail.on_message(from, message, cx));
    }

    pub(crate) fn run(&mut self, seconds: u32) {
        self.step(seconds * 10, Duration::from_millis(100));
    }

    /// Runs just long enough for frames to arrive and be acknowledged.
    pub(crate) fn settle(&mut self) {
        self.step(2, Duration::from_millis(1));
    }

    pub(crate) fn step(&mut self, steps: u32, each: Duration) {
        for _ in 0..steps {
            while let Some((to, message)) = self.wire.pop_front() {
                self.deliver(to, message);
            }
            for peer in [ALICE, BOB] {
                let Machine { clock, timers, .. } = &mut self.machines[peer];
                *clock += each;
                let due = timers.partition_point(|(at, _)| at <= clock);
                let due: Vec<_> = timers.drain(..due).collect();
                for (_, timer) in due {
                    self.call(peer, |mail, cx| mail.on_timer(timer, cx));
                }
            }
        }
    }

    pub(crate) fn command(&mut self, peer: usize, command: Command) {
        self.call(peer, |mail, cx| mail.on_command(command, cx));
    }

    pub(crate) fn call(&mut self, peer: usize, handler: impl FnOnce(&mut Mail, &mut Cx<'_, Mail>)) {
        let machine = &mut self.machines[peer];
        let mut outcome = Outcome::default();
        let now = machine.clock;
        let me = Peer(peer as u32);
        let known = PeerKeys::derived(0);
        let mut cx = Cx::new(now, me, &self.config, known, &mut self.rng, &mut outcome);
        handler(&mut machine.mail, &mut cx);
        for save in outcome.saves {
            machine.disk.change(save);
        }
        for effect in outcome.effects {
            match effect {
                Effect::Send { to, message } if to != me => {
                    machine.sent.push(message.clone());
                    self.wire
                        .extend((!machine.is_muted).then_some((to.index(), message)));
                }
                Effect::Wake { delay, timer } => {
                    let place = machine.timers.partition_point(|(at, _)| *at <= now + delay);
                    machine.timers.insert(place, (now + delay, timer));
                }
                Effect::Event(event) => machine.app.events.push(*event),
                Effect::Send { .. } | Effect::Step(_) => {}
            }
        }
    }
}
