//! Small protocols generated from a seed, and their adapter for scenarios.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use peerglass_core::{Cx, Describe, Peer, Protocol, Rng, Saved, Time};
use peerglass_lab::Scenario;
use peerglass_lab::search::{self, Searcher};
use peerglass_lab::subject::{Heard, Operation, Subject};
use peerglass_sim::Frames;
use peerglass_sim::invariants::{Breach, Invariant, Shown, Verdict};
use serde::Deserialize;

/// A protocol: a pseudo-random table from peer, phase and input to a reaction.
#[derive(Clone, Copy, Debug)]
pub(super) struct Program {
    pub(super) seed: u64,
    pub(super) peers: u32,
    /// Whether reactions depend on the time.
    pub(super) reads_clock: bool,
    /// Whether reactions depend on the RNG.
    pub(super) is_random: bool,
    /// Whether peers save their state.
    pub(super) is_durable: bool,
}

impl Program {
    pub(super) fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        Self {
            seed,
            peers: if rng.chance(0.1) { 3 } else { 2 },
            reads_clock: rng.chance(0.1),
            is_random: rng.chance(0.1),
            is_durable: rng.chance(0.5),
        }
    }
}

/// A message, a timer or a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Tag(pub(super) u8);

/// What happens to a peer. It emits each, so that its events show the order of all its inputs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Input {
    Start,
    Message(Peer, Tag),
    Timer(Tag),
    Command(Tag),
    Unreachable(Peer),
    /// No input: it follows a command, so that one handler emits two events.
    Accepted,
}

impl Describe for Tag {
    fn name(&self) -> &'static str {
        "tag"
    }
}

impl Describe for Input {
    fn name(&self) -> &'static str {
        match self {
            Input::Command(_) => "command",
            _ => "input",
        }
    }
}

/// One peer of a [`Program`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Machine {
    phase: u8,
    /// Only the first few inputs have a reaction, so that every run ends.
    reactions: u8,
}

impl Machine {
    fn react(&mut self, input: Input, cx: &mut Cx<'_, Self>) {
        cx.emit(input);
        let max_reactions = if cx.me() == Peer(0) { 3 } else { 2 };
        if self.reactions == max_reactions {
            return;
        }
        let program = *cx.config();
        let is_late = program.reads_clock && cx.now() > Time::from_secs(2);
        let is_heads = program.is_random && cx.rng().chance(0.5);
        let row = (program.seed, cx.me(), self.phase, input, is_late, is_heads);
        let mut table = Rng::new(digest(&row));
        let tag = |table: &mut Rng| Tag(table.below(2) as u8);
        (self.phase, self.reactions) = (table.below(3) as u8, self.reactions + 1);
        if table.chance(if input == Input::Start { 0.1 } else { 0.45 }) {
            let to = Peer(table.below(program.peers.into()) as u32);
            let tag = tag(&mut table);
            for _ in 0..if table.chance(0.08) { 3 } else { 1 } {
                cx.send(to, tag);
            }
        }
        for _ in 0..[2, 1, 1, 1, 0, 0, 0, 0, 0, 0, 0, 0][table.index(12)] {
            let delay = Duration::from_secs([1, 2, 5, 6][table.index(4)]);
            cx.wake_in(delay, tag(&mut table));
        }
        if program.is_durable && table.chance(0.7) {
            cx.save("state", [self.phase, self.reactions]);
        }
    }
}

impl Protocol for Machine {
    type Config = Program;
    type Message = Tag;
    type Timer = Tag;
    type Command = Tag;
    type Event = Input;

    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        self.react(Input::Start, cx);
    }

    fn restore(saved: &Saved, cx: &mut Cx<'_, Self>) -> Option<Self> {
        cx.config().is_durable.then(|| {
            let mut machine = match saved.get("state") {
                Some(&[phase, reactions]) => Self { phase, reactions },
                _ => Self::default(),
            };
            machine.start(cx);
            machine
        })
    }

    fn on_message(&mut self, from: Peer, tag: Tag, cx: &mut Cx<'_, Self>) {
        self.react(Input::Message(from, tag), cx);
    }

    fn on_timer(&mut self, tag: Tag, cx: &mut Cx<'_, Self>) {
        self.react(Input::Timer(tag), cx);
    }

    fn on_command(&mut self, tag: Tag, cx: &mut Cx<'_, Self>) {
        self.react(Input::Command(tag), cx);
        cx.emit(Input::Accepted);
    }

    fn on_unreachable(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        self.react(Input::Unreachable(peer), cx);
    }

    fn peers(&self, _: &mut dyn FnMut(Peer)) {}
}

/// All that an invariant can see: of each peer its state while it is up, and its events.
pub(super) type Snapshot = Vec<(Option<Machine>, Vec<Input>)>;

/// The table `[generated]` of a scenario, and its invariant: one snapshot never occurs. Without
/// `COMPARES`, the checker identifies states by their histories.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Generated<const COMPARES: bool> {
    program: u64,
    /// The [`digest`] of that snapshot.
    forbidden: u64,
}

impl<const COMPARES: bool> Subject for Generated<COMPARES> {
    type Protocol = Machine;

    const NAME: &'static str = "generated";
    const OPERATIONS: &'static [Operation<Tag>] = &[
        Operation {
            kind: "first",
            ask: |_| Tag(0),
        },
        Operation {
            kind: "second",
            ask: |_| Tag(1),
        },
    ];
    const LAWS: &'static [&'static str] = &["avoids"];
    const STATE_LAWS: &'static [&'static str] = Self::LAWS;
    const SEARCH: Option<Searcher> = match COMPARES {
        true => Some(search::of::<Self>),
        false => None,
    };

    fn config(&self, _: &Scenario) -> Program {
        Program::new(self.program)
    }

    fn frames(&self) -> Frames<Tag> {
        Frames::Sizes(|_| 1)
    }

    fn peer(&self, _: &Program, _: Peer) -> Machine {
        Machine::default()
    }

    fn law(&self, _: &str) -> Option<Box<dyn Invariant<Machine, Heard<Machine>>>> {
        Some(Box::new(self.clone()))
    }
}

impl<const COMPARES: bool> Invariant<Machine, Heard<Machine>> for Generated<COMPARES> {
    fn name(&self) -> &'static str {
        "avoids"
    }

    fn says(&self) -> &'static str {
        "the forbidden snapshot never occurs"
    }

    fn on_peers(&mut self, peers: &[Shown<'_, Machine, Heard<Machine>>]) -> Verdict {
        let peers = peers.iter().map(|peer| {
            let events = peer.host.events().iter().map(|(_, event)| *event);
            (peer.is_up.then_some(*peer.protocol), events.collect())
        });
        let snapshot: Snapshot = peers.collect();
        if digest(&snapshot) == self.forbidden {
            return Err(Breach::new("another snapshot", format!("{snapshot:?}")));
        }
        Ok(())
    }
}

/// Returns a hash of 63 bits, which fits an integer of TOML.
pub(super) fn digest(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish() >> 1
}
