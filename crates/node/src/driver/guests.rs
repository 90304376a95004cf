//! [`Guests`]: protocols that run beside the node's own.
//!
//! The driver knows them by name and as [`AnyPeer`]: what they say is bytes. They have their own
//! streams and timers, and share all else with the node: connections, address book, records.
//!
//! ```text
//!   frame, command, timer, lost peer ──▶ guest ──▶ frames, records
//!                                          │
//!                                          └─ saves ──▶ disk ──▶ then only frames, records
//! ```
//!
//! While a guest's disk writes, what happens to it waits in a queue. Nobody else waits.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::sync::Arc;

use libp2p::StreamProtocol;
use peerglass_core::{Describe, Fields, Peer, Rng, Save, Saved, Time};
use peerglass_store::{SavedError, SavedFile};
use peerglass_trace::{Cause, Described, DropCause, What};
use peerglass_wired::{AnyPeer, Frame, Note, Peers, Turn, World};
use tokio::sync::oneshot;

use super::Driver;
use super::inputs::Input;
use super::record::Log;
use crate::book::Book;
use crate::error::{Ended, RunError};
use crate::streams::frame;
use crate::streams::guest::{self, Pipe};
use crate::streams::link::OnWire;

/// What may wait for one guest while its disk writes. Commands wait in any case.
const WAITING: usize = 4096;

/// A protocol that is to run.
pub(crate) struct Guest {
    pub(crate) machine: Box<dyn AnyPeer>,
    pub(crate) disk: SavedFile,
    pub(crate) saved: Saved,
    /// Hears of peers who are connected and run the same protocol.
    pub(crate) met: Box<dyn FnMut(Peer) + Send>,
    pub(crate) ended: oneshot::Sender<Ended>,
}

impl fmt::Debug for Guest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Guest").field(&self.machine.name()).finish()
    }
}

/// Something that happens to a guest.
pub(crate) enum Occasion {
    Start(Saved),
    Frame(Peer, frame::Frame),
    Timer,
    Command(Box<dyn Any + Send>),
    Unreachable(Peer, Cause),
}

struct Running {
    machine: Box<dyn AnyPeer>,
    protocol: StreamProtocol,
    disk: Arc<SavedFile>,
    /// Whether it waits for its disk.
    writes: bool,
    waiting: VecDeque<Occasion>,
    sending: BTreeMap<Peer, Pipe>,
    met: Box<dyn FnMut(Peer) + Send>,
    ended: oneshot::Sender<Ended>,
}

/// The protocols that run beside the node's own, by name.
#[derive(Default)]
pub(crate) struct Guests {
    running: BTreeMap<&'static str, Running>,
    /// Who serves which of the protocols that guests may have.
    served: BTreeMap<Peer, BTreeSet<String>>,
}

/// The protocol id of streams between guests called `name`.
fn protocol_of(name: &str) -> Option<StreamProtocol> {
    StreamProtocol::try_from_owned(format!("{PREFIX}{name}/1")).ok()
}

const PREFIX: &str = "/peerglass/run/";

impl Guests {
    /// The streams that they take.
    pub(super) fn protocols(&self) -> impl Iterator<Item = StreamProtocol> {
        self.running.values().map(|guest| guest.protocol.clone())
    }

    /// Whether there is one with this name.
    pub(super) fn runs(&self, name: &str) -> bool {
        self.running.contains_key(name)
    }

    /// Whose streams these are.
    pub(super) fn of(&self, protocol: &StreamProtocol) -> Option<&'static str> {
        let mut all = self.running.iter();
        all.find_map(|(name, guest)| (guest.protocol == *protocol).then_some(*name))
    }

    /// When the first of their timers fires.
    pub(super) fn next_timer(&self) -> Option<Time> {
        let idle = self.running.values().filter(|guest| !guest.writes);
        idle.filter_map(|guest| guest.machine.next_timer()).min()
    }

    /// Shows every peer that they hold.
    pub(super) fn visit(&self, visit: &mut dyn FnMut(Peer)) {
        self.served.keys().for_each(|peer| visit(*peer));
        for guest in self.running.values() {
            guest.machine.peers(visit);
            guest.sending.keys().for_each(|peer| visit(*peer));
            for occasion in &guest.waiting {
                if let Occasion::Frame(peer, _) | Occasion::Unreachable(peer, _) = occasion {
                    visit(*peer);
                }
            }
        }
    }

    /// Nobody is connected to `peer` any more.
    pub(super) fn disconnected(&mut self, peer: Peer) {
        self.served.remove(&peer);
    }
}

impl Driver {
    /// A guest comes.
    pub(super) fn run_guest(&mut self, guest: Guest) -> Result<(), RunError> {
        let name = guest.machine.name();
        let protocol = protocol_of(name).ok_or(RunError::Name(name))?;
        if self.guests.runs(name) {
            return Err(RunError::Twice(name));
        }
        let running = Running {
            machine: guest.machine,
            protocol: protocol.clone(),
            disk: Arc::new(guest.disk),
            writes: false,
            waiting: VecDeque::new(),
            sending: BTreeMap::new(),
            met: guest.met,
            ended: guest.ended,
        };
        self.guests.running.insert(name, running);
        self.serve();
        self.befall(name, Occasion::Start(guest.saved));
        let serves = |(peer, served): (&Peer, &BTreeSet<String>)| {
            served.contains(protocol.as_ref()).then_some(*peer)
        };
        let there: Vec<Peer> = self.guests.served.iter().filter_map(serves).collect();
        if let Some(guest) = self.guests.running.get_mut(name) {
            there.into_iter().for_each(|peer| (guest.met)(peer));
        }
        Ok(())
    }

    /// A guest goes. Its last state, if it was there.
    pub(super) fn end_guest(&mut self, name: &str, why: Ended) -> Option<Box<dyn AnyPeer>> {
        let guest = self.guests.running.remove(name)?;
        // Whoever ran it may have gone.
        let _ = guest.ended.send(why);
        self.serve();
        Some(guest.machine)
    }

    /// A peer serves these protocols too, or no longer.
    pub(super) fn guests_served(&mut self, peer: Peer, added: bool, protocols: &[StreamProtocol]) {
        for protocol in protocols {
            if !protocol.as_ref().starts_with(PREFIX) {
                continue;
            }
            let served = self.guests.served.entry(peer).or_default();
            if !added {
                served.remove(protocol.as_ref());
            } else if served.insert(protocol.as_ref().to_owned()) {
                let same = |guest: &&mut Running| guest.protocol == *protocol;
                if let Some(guest) = self.guests.running.values_mut().find(same) {
                    (guest.met)(peer);
                }
            }
        }
    }

    /// Fires the timers of guests that are due.
    pub(super) fn on_guest_timers(&mut self) {
        let now = self.clock.now();
        loop {
            let due = |(name, guest): (&&'static str, &Running)| {
                let due = guest.machine.next_timer().is_some_and(|time| time <= now);
                (due && !guest.writes).then_some(*name)
            };
            let Some(name) = self.guests.running.iter().find_map(due) else {
                return;
            };
            self.befall(name, Occasion::Timer);
        }
    }

    /// Something happens to a guest: now, or when its disk has written.
    pub(super) fn befall(&mut self, name: &'static str, occasion: Occasion) {
        let Some(guest) = self.guests.running.get_mut(name) else {
            return;
        };
        if !guest.writes {
            return self.turn(name, occasion);
        }
        let is_frame = matches!(occasion, Occasion::Frame(..));
        if !is_frame || guest.waiting.len() < WAITING {
            return guest.waiting.push_back(occasion);
        }
        let detail = format!("{name}: its disk is slower than its peers; a message is lost");
        self.log
            .note(self.clock.now(), Cause::NONE, |_| What::Fault {
                name: "overrun",
                detail: detail.into(),
            });
    }

    /// What a guest had saved is on disk, or not.
    pub(super) fn guest_saved(&mut self, name: &'static str, result: Result<(), SavedError>) {
        if let Err(error) = result {
            self.end_guest(name, Ended::Disk(error));
            return;
        }
        let _done = self.with_guest(name, |machine, world| {
            machine.saved(world);
            Turn::Done
        });
        if let Some(guest) = self.guests.running.get_mut(name) {
            guest.writes = false;
        }
        loop {
            let Some(guest) = self.guests.running.get_mut(name) else {
                return;
            };
            if guest.writes {
                return;
            }
            let Some(occasion) = guest.waiting.pop_front() else {
                return;
            };
            self.turn(name, occasion);
        }
    }

    fn turn(&mut self, name: &'static str, occasion: Occasion) {
        let (mut from, clock) = (None, self.clock);
        let turn = self.with_guest(name, |machine, world| match occasion {
            Occasion::Start(saved) => machine.start(&saved, world, Cause::NONE),
            Occasion::Frame(peer, frame) => {
                from = Some(peer);
                machine.on_frame(peer, &frame.body, world)
            }
            Occasion::Timer => machine.on_timer(world),
            Occasion::Command(command) => machine.on_command(command, world),
            Occasion::Unreachable(peer, cause) => machine.on_unreachable(peer, world, cause),
        });
        match turn {
            Turn::Done => {}
            Turn::Save(saves) => self.save_for(name, saves),
            Turn::Invalid(error) => {
                if let Some(peer) = from {
                    self.violation(peer, name, &error.to_string());
                }
            }
            Turn::Panicked(why) => {
                let detail = format!("{name} panicked: {why}");
                self.log.note(clock.now(), Cause::NONE, |_| What::Fault {
                    name: "panic",
                    detail: detail.into(),
                });
                self.end_guest(name, Ended::Panicked(why));
            }
        }
    }

    /// Lends a guest the world for a call, and sends what it wants sent.
    fn with_guest(
        &mut self,
        name: &'static str,
        call: impl FnOnce(&mut dyn AnyPeer, &mut dyn World) -> Turn,
    ) -> Turn {
        let Some(guest) = self.guests.running.get_mut(name) else {
            return Turn::Done;
        };
        self.calls += 1;
        let mut world = Lent {
            name,
            now: self.clock.now(),
            dice: Rng::for_step(self.seed, self.book.me(), self.calls),
            book: &mut self.book,
            log: &mut self.log,
            frames: Vec::new(),
        };
        let turn = call(&mut *guest.machine, &mut world);
        for frame in world.frames {
            self.send_frame(name, frame);
        }
        turn
    }

    fn send_frame(&mut self, name: &'static str, frame: Outgoing) {
        let Outgoing {
            to,
            bytes,
            told,
            cause,
        } = frame;
        let length = bytes.len() as u64;
        if let Err(why) = self.enqueue_frame(name, to, bytes) {
            let now = self.clock.now();
            self.log.dropped(now, cause, to, told, length, why);
        }
    }

    fn enqueue_frame(
        &mut self,
        name: &'static str,
        to: Peer,
        frame: Vec<u8>,
    ) -> Result<(), DropCause> {
        let is_me = to == self.book.me();
        if !is_me && self.book.id_of(to).is_none() {
            return Err(DropCause::NoSuchPeer);
        }
        let link = self.link(to);
        let guest = self.guests.running.get_mut(name).ok_or(DropCause::Closed)?;
        if frame.len() > guest::LIMIT {
            return Err(DropCause::TooLong);
        }
        guest.sending.retain(|_, pipe| pipe.is_open());
        let pipe = guest.sending.entry(to).or_insert_with(|| {
            let (pipe, frames) = Pipe::new();
            if is_me {
                self.tasks.spawn(guest::send_back(link, name, frames));
            } else {
                let sending = guest::send(link, name, guest.protocol.clone(), frames);
                self.tasks.spawn(sending);
            }
            pipe
        });
        pipe.put(frame).then_some(()).ok_or(DropCause::QueueFull)
    }

    fn save_for(&mut self, name: &'static str, saves: Vec<Save>) {
        let Some(guest) = self.guests.running.get_mut(name) else {
            return;
        };
        guest.writes = true;
        let (disk, inputs) = (Arc::clone(&guest.disk), self.inputs.0.clone());
        self.tasks.spawn(async move {
            let write = tokio::task::spawn_blocking(move || disk.write(saves));
            // Nothing cancels it. If it panicked, the guest waits for ever, as after a crash.
            if let Ok(result) = write.await {
                // If the driver is gone, so is the guest.
                let _ = inputs.send(Input::GuestSaved { of: name, result }).await;
            }
        });
    }
}

/// A frame that a guest wants sent.
struct Outgoing {
    to: Peer,
    bytes: Vec<u8>,
    told: Described,
    cause: Cause,
}

/// The node's world, lent to a guest.
struct Lent<'a> {
    name: &'static str,
    now: Time,
    dice: Rng,
    book: &'a mut Book,
    log: &'a mut Log,
    frames: Vec<Outgoing>,
}

impl Lent<'_> {
    /// Records that a frame was sent.
    fn sent(&mut self, frame: Frame<'_>, cause: Cause) -> Outgoing {
        let Frame { to, message, bytes } = frame;
        let message = Whose {
            name: self.name,
            thing: message,
        };
        let wire = OnWire::frame(&bytes, self.log.watches_wire());
        let cause = self.log.sent(self.now, cause, to, &message, wire);
        Outgoing {
            to,
            bytes,
            told: Described::name_of(&message),
            cause,
        }
    }
}

impl World for Lent<'_> {
    fn now(&self) -> Time {
        self.now
    }

    fn me(&self) -> Peer {
        self.book.me()
    }

    fn dice(&mut self) -> Rng {
        Rng::new(self.dice.bits())
    }

    fn peers(&self) -> &dyn Peers {
        self.book
    }

    fn peers_mut(&mut self) -> &mut dyn Peers {
        self.book
    }

    fn watches_steps(&self) -> bool {
        self.log.watches_steps()
    }

    fn note(&mut self, cause: Cause, note: Note<'_>) -> Cause {
        let (now, name) = (self.now, self.name);
        let whose = |thing| Whose { name, thing };
        match note {
            Note::Command(command) => self.log.note(now, cause, |words| {
                What::Command(words.describe(&whose(command)))
            }),
            Note::Event(event) => self.log.event(now, cause, &whose(event)),
            Note::Timer(timer) => self.log.timer(now, cause, &whose(timer)),
            Note::Received {
                from,
                message,
                body,
            } => {
                let wire = OnWire::body(body, self.log.watches_wire());
                self.log.received(now, cause, from, &whose(message), wire)
            }
            Note::Unreachable(peer) => {
                let what = |_: &mut _| What::Unreachable { peer };
                self.log.note(now, cause, what)
            }
            Note::Step(told) => {
                self.log.step(now, cause, told);
                cause
            }
        }
    }

    fn send(&mut self, frame: Frame<'_>, cause: Cause) {
        let frame = self.sent(frame, cause);
        self.frames.push(frame);
    }

    fn lose(&mut self, frame: Frame<'_>, cause: Cause, why: DropCause) {
        let lost = self.sent(frame, cause);
        let (length, now) = (lost.bytes.len() as u64, self.now);
        self.log
            .dropped(now, lost.cause, lost.to, lost.told, length, why);
    }
}

/// Something of a guest: in the records of a node that runs several protocols, each thing says
/// whose it is.
struct Whose<'a> {
    name: &'static str,
    thing: &'a dyn Describe,
}

impl Describe for Whose<'_> {
    fn name(&self) -> &'static str {
        self.thing.name()
    }

    fn fields(&self, fields: &mut Fields) {
        self.thing.fields(fields);
    }

    fn protocol(&self) -> &'static str {
        match self.thing.protocol() {
            "" => self.name,
            own => own,
        }
    }
}
