use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use peerglass_core::codec::SimulatedPeers;
use peerglass_core::wire::{Directory, take_frame};
use peerglass_core::{Describe, Key, Known, Rng};
use peerglass_record::DropCause;

use super::*;
use crate::world::Peers;

/// A protocol that sums the numbers it receives, and saves the sum before replying with it.
#[derive(Debug, Default, PartialEq)]
struct Sum(u64);

#[derive(Clone, Debug, PartialEq)]
struct Number(u64);

impl Describe for Number {
    fn name(&self) -> &'static str {
        "NUMBER"
    }
}

#[derive(Clone, Copy)]
struct Again;

impl Describe for Again {
    fn name(&self) -> &'static str {
        "again"
    }
}

impl Protocol for Sum {
    type Config = ();
    type Message = Number;
    type Timer = Again;
    type Command = Number;
    type Event = Number;

    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        cx.wake_in(Duration::from_secs(1), Again);
    }

    fn restore(saved: &Saved, cx: &mut Cx<'_, Self>) -> Option<Self> {
        cx.emit(Number(0));
        let sum = saved.get("sum")?.try_into().ok()?;
        Some(Self(u64::from_be_bytes(sum)))
    }

    fn on_message(&mut self, from: Peer, Number(more): Number, cx: &mut Cx<'_, Self>) {
        self.0 = self.0.checked_add(more).expect("small numbers");
        cx.save("sum", self.0.to_be_bytes());
        cx.send(from, Number(self.0));
    }

    fn on_timer(&mut self, _: Again, cx: &mut Cx<'_, Self>) {
        cx.emit(Number(self.0));
    }

    fn on_command(&mut self, number: Number, cx: &mut Cx<'_, Self>) {
        cx.send(Peer(1), number);
    }

    fn on_unreachable(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        cx.emit(Number(peer.0.into()));
    }

    fn peers(&self, _: &mut dyn FnMut(Peer)) {}
}

struct Wire;

impl Codec for Wire {
    type Message = Number;

    fn name(&self) -> &'static str {
        "sum"
    }

    fn encode(&self, Number(number): &Number, _: &dyn Directory, out: &mut Vec<u8>) {
        out.extend_from_slice(&number.to_be_bytes());
    }

    fn decode(&self, body: &[u8], _: &mut dyn Directory) -> Result<Number, WireError> {
        let bytes = body.try_into().map_err(|_| WireError::Truncated)?;
        Ok(Number(u64::from_be_bytes(bytes)))
    }
}

/// An address book of simulated peers.
#[derive(Default)]
struct AddressBook(SimulatedPeers);

impl Known for AddressBook {
    fn key(&self, peer: Peer) -> Key {
        Key::of(&peer.0.to_be_bytes())
    }
}

impl Directory for AddressBook {
    fn intern(&mut self, id: &[u8], addresses: &[&[u8]]) -> Option<Peer> {
        self.0.intern(id, addresses)
    }

    fn id(&self, peer: Peer) -> &[u8] {
        self.0.id(peer)
    }

    fn addresses(&self, peer: Peer) -> Vec<Vec<u8>> {
        self.0.addresses(peer)
    }
}

/// A mock `World` with a manual clock, which stores the sent messages.
#[derive(Default)]
struct TestWorld {
    now: Time,
    book: AddressBook,
    sent: Vec<(Peer, u64)>,
    noted: BTreeMap<&'static str, usize>,
}

impl TestWorld {
    fn count(&mut self, what: &'static str) {
        *self.noted.entry(what).or_default() += 1;
    }
}

impl World for TestWorld {
    fn now(&self) -> Time {
        self.now
    }

    fn me(&self) -> Peer {
        Peer(0)
    }

    fn dice(&mut self) -> Rng {
        Rng::new(1)
    }

    fn peers(&self) -> &dyn Peers {
        &self.book
    }

    fn peers_mut(&mut self) -> &mut dyn Peers {
        &mut self.book
    }

    fn watches_steps(&self) -> bool {
        false
    }

    fn note(&mut self, cause: Cause, note: Note<'_>) -> Cause {
        self.count(match note {
            Note::Command(_) => "command",
            Note::Event(_) => "event",
            Note::Timer(_) => "timer",
            Note::Received { .. } => "received",
            Note::Unreachable(_) => "unreachable",
            Note::Step(_) => "step",
        });
        cause
    }

    fn send(&mut self, frame: Frame<'_>, _: Cause) {
        let body = take_frame(&mut &frame.bytes[..], 100).unwrap();
        let number = u64::from_be_bytes(body.try_into().unwrap());
        self.sent.push((frame.to, number));
    }

    fn lose(&mut self, _: Frame<'_>, _: Cause, _: DropCause) {
        self.count("lost");
    }
}

type Events = Arc<Mutex<Vec<u64>>>;

fn peer() -> (Wired<Sum>, Events) {
    let events = Events::default();
    let collected = Arc::clone(&events);
    let listener = Box::new(move |_, Number(number)| {
        collected
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .push(number);
    });
    let wired = Wired::new(Sum::default(), Arc::new(()), Arc::new(Wire), listener);
    (wired, events)
}

#[test]
fn outputs_wait_until_the_state_is_saved() {
    let (mut peer, _) = peer();
    let mut world = TestWorld::default();
    let turn = peer.on_frame(Peer(1), &7_u64.to_be_bytes(), &mut world);
    let Turn::Save(saves) = turn else {
        panic!("{turn:?}")
    };
    assert_eq!((saves.len(), world.sent.len()), (1, 0));
    peer.saved(&mut world);
    assert_eq!(world.sent, [(Peer(1), 7)]);
}

#[test]
fn a_restart_restores_the_saved_state_or_starts_fresh() {
    let mut saved = Saved::new();
    saved.change(Save {
        name: "sum".into(),
        value: Some(9_u64.to_be_bytes().to_vec()),
    });
    let (mut again, events) = peer();
    let mut world = TestWorld::default();
    assert_eq!(again.start(&saved, &mut world, Cause::NONE), Turn::Done);
    assert_eq!(*events.lock().unwrap(), [0]);
    let state = Box::new(again).into_state();
    assert_eq!(*state.downcast::<Sum>().unwrap(), Sum(9));

    let (mut fresh, events) = peer();
    assert_eq!(
        fresh.start(&Saved::new(), &mut world, Cause::NONE),
        Turn::Done
    );
    assert_eq!(fresh.next_timer(), Some(Time::from_secs(1)));
    assert_eq!(fresh.on_timer(&mut world), Turn::Done);
    assert!(events.lock().unwrap().is_empty(), "it is not due yet");
    world.now = Time::from_secs(1);
    assert_eq!(fresh.on_timer(&mut world), Turn::Done);
    assert_eq!(*events.lock().unwrap(), [0]);
}

#[test]
fn invalid_frames_and_commands_change_nothing() {
    let (mut peer, _) = peer();
    let mut world = TestWorld::default();
    let turn = peer.on_frame(Peer(1), b"short", &mut world);
    assert_eq!(turn, Turn::Invalid(WireError::Truncated));
    assert_eq!(peer.on_command(Box::new("seven"), &mut world), Turn::Done);
    assert!(world.noted.is_empty() && world.sent.is_empty());
    assert_eq!(peer.on_command(Box::new(Number(7)), &mut world), Turn::Done);
    assert_eq!(world.sent, [(Peer(1), 7)]);
}

#[test]
fn a_panic_is_reported_with_its_message() {
    let (mut peer, _) = peer();
    let mut world = TestWorld::default();
    let turn = peer.on_frame(Peer(1), &u64::MAX.to_be_bytes(), &mut world);
    std::assert_matches!(turn, Turn::Save(_));
    peer.saved(&mut world);
    let turn = peer.on_frame(Peer(1), &1_u64.to_be_bytes(), &mut world);
    assert_eq!(turn, Turn::Panicked("small numbers".to_owned()));
}

#[test]
fn a_peer_is_remembered_while_a_message_to_it_waits_for_the_disk() {
    let (mut peer, _) = peer();
    let mut world = TestWorld::default();
    let held = |peer: &dyn AnyPeer| {
        let mut held = Vec::new();
        peer.peers(&mut |other| held.push(other));
        held
    };
    let turn = peer.on_frame(Peer(4), &7_u64.to_be_bytes(), &mut world);
    std::assert_matches!(turn, Turn::Save(_));
    assert_eq!(held(&peer), [Peer(4)]);
    peer.saved(&mut world);
    assert_eq!(held(&peer), []);
}

#[test]
fn an_unreachable_peer_is_recorded_and_reported_to_the_protocol() {
    let (mut peer, events) = peer();
    let mut world = TestWorld::default();
    assert_eq!(
        peer.on_unreachable(Peer(4), &mut world, Cause::NONE),
        Turn::Done
    );
    assert_eq!(world.noted["unreachable"], 1);
    assert_eq!(*events.lock().unwrap(), [4]);
}
