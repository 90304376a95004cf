//! [`Server`]: Raft together with the application that scenarios replicate.
//!
//! Raft compacts its log only when the application supplies a snapshot of its state (section 7 of
//! the paper). The application here is a hash chain over the committed commands. It is composed
//! with Raft, so it takes snapshots alike in the simulator, in the model checker and on real
//! sockets.

use peerglass_agree::Raft;
use peerglass_agree::raft::{self, Command, Event, Message, Timer};
use peerglass_core::internal::{CxExt, ShowExt};
use peerglass_core::{Cx, Effect, Key, Operation, Peer, Protocol, Save, Saved, Show, Sink};

/// The number of commands that a replay shows. It is small because all of them are recorded
/// whenever the log changes.
const COMMAND_CELLS: usize = 16;

/// Parameters of all servers.
#[derive(Clone, Debug)]
pub(crate) struct Config {
    pub(super) raft: raft::Config,
    /// The number of committed entries between snapshots. Zero disables snapshots.
    pub(super) snapshot: u64,
}

/// One Raft server and its application.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Server {
    pub(super) raft: Raft,
    /// The application's state: a digest of all commands up to [`Raft::commit`].
    pub(super) digest: [u8; 32],
}

impl Server {
    /// Runs a handler of Raft, applies what it committed, and takes a snapshot if one is due.
    fn handle(
        &mut self,
        cx: &mut Cx<'_, Self>,
        handler: impl FnOnce(&mut Raft, &mut Cx<'_, Raft>),
    ) {
        let config = cx.config();
        let mut rng = cx.rng().clone();
        let now = cx.now();
        let me = cx.me();
        let peer_keys = cx.acquaintances();
        let mut application = Application {
            digest: &mut self.digest,
            cx,
        };
        let sink = &mut application;
        let mut inner = Cx::new(now, me, &config.raft, peer_keys, &mut rng, sink);
        handler(&mut self.raft, &mut inner);
        let index = self.raft.commit();
        if config.snapshot > 0 && index >= self.raft.log().snapshot_at().index + config.snapshot {
            let state = (*application.digest).into();
            let sink = &mut application;
            let mut inner = Cx::new(now, me, &config.raft, peer_keys, &mut rng, sink);
            let snapshot = Command::Snapshot { index, state };
            self.raft.on_command(snapshot, &mut inner);
        }
        *cx.rng() = rng;
    }
}

/// Applies Raft's events, and passes all effects on in their order.
///
/// [`Cx::child`] would move the events behind the messages. The simulator's random draws depend on
/// that order, so the seed of a stored counterexample would give another run.
struct Application<'a, 'cx> {
    digest: &'a mut [u8; 32],
    cx: &'a mut Cx<'cx, Server>,
}

impl Application<'_, '_> {
    fn apply(&mut self, event: &Event) {
        match event {
            Event::Committed { command, .. } => {
                *self.digest = Key::of(&[&self.digest[..], &command[..]].concat()).to_bytes();
            }
            // The state before the first snapshot is empty.
            Event::Restored { state, .. } => {
                *self.digest = state[..].try_into().unwrap_or_default();
            }
            Event::Leader { .. } | Event::Refused { .. } => {}
        }
    }
}

impl Sink<Raft> for Application<'_, '_> {
    fn push(&mut self, effect: Effect<Raft>) {
        match effect {
            Effect::Send { to, message } => self.cx.send(to, message),
            Effect::Wake { delay, timer } => self.cx.wake_in(delay, timer),
            Effect::Step(emitted) => self.cx.step(emitted.operation, |_| emitted.step),
            Effect::Event(event) => {
                self.apply(&event);
                self.cx.emit(*event);
            }
        }
    }

    fn save(&mut self, save: Save) {
        match save.value {
            Some(value) => self.cx.save(save.name, value),
            None => self.cx.unsave(save.name),
        }
    }

    fn watched(&self) -> bool {
        self.cx.watched()
    }

    fn watches_step(&mut self, operation: Operation) -> bool {
        self.cx.watches_step(operation)
    }
}

impl Protocol for Server {
    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    const REPORTS_TOPOLOGY: bool = true;

    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        self.handle(cx, |raft, cx| raft.start(cx));
    }

    fn restore(saved: &Saved, cx: &mut Cx<'_, Self>) -> Option<Self> {
        let mut server = Self::default();
        server.handle(cx, |raft, cx| {
            *raft = Raft::restore(saved, cx).unwrap_or_default();
        });
        Some(server)
    }

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        self.handle(cx, |raft, cx| raft.on_message(from, message, cx));
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        self.handle(cx, |raft, cx| raft.on_timer(timer, cx));
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_, Self>) {
        self.handle(cx, |raft, cx| raft.on_command(command, cx));
    }

    fn on_unreachable(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        self.handle(cx, |raft, cx| raft.on_unreachable(peer, cx));
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.raft.peers(visit);
    }

    fn shown_role(&self, me: Peer, config: &Config) -> Option<&'static str> {
        self.raft.shown_role(me, &config.raft)
    }

    fn show(&self, config: &Config, show: &mut Show<'_>) {
        self.raft.show(&config.raft, show);
        // Unlike the list of recent commands, the digest also covers the commands in a snapshot.
        let [first, second, ..] = self.digest;
        show.value("digest", format!("{first:02x}{second:02x}"));
        if show.is_simulated() {
            show_commands(&self.raft, show);
            show.message_label("REQUEST_VOTE", "vote for me?");
            show.message_label("VOTE", "vote: {granted}");
        }
    }
}

/// Shows the commands of the last entries, whose terms Raft shows in its field `log`.
fn show_commands(raft: &Raft, show: &mut Show<'_>) {
    let entries = raft.log().entries();
    let entries = &entries[entries.len().saturating_sub(COMMAND_CELLS)..];
    let first = raft.log().last().index + 1 - entries.len() as u64;
    let cells = entries.iter().zip(first..);
    let cells =
        cells.map(|(entry, index)| (label(entry.command.as_deref()), index <= raft.commit()));
    show.cells("commands", first, cells);
}

/// Returns "c4" for a scenario's fourth command, and "-" for a new leader's empty entry. Any other
/// command is forged, and is labelled with two digits of its hash.
fn label(command: Option<&[u8]>) -> String {
    match command {
        None => "-".to_owned(),
        Some(&[0, 0, 0, 0, a, b, c, d]) => format!("c{}", u32::from_be_bytes([a, b, c, d])),
        Some(forged) => format!("?{:02x}", Key::of(forged).to_bytes()[0]),
    }
}
