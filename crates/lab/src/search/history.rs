//! [`Histories`]: any protocol as a checkable system, without `Clone`, `Eq` or `Hash`.
//!
//! A peer is deterministic, so the handler calls that it has had identify its state, and repeating
//! them rebuilds it. A message, timer or event is identified by the call that produced it. Orders
//! of events that no peer can tell apart lead to one state. Equal states with different histories
//! are explored separately, which costs time, but skips no run.
//!
//! Nothing here has a type parameter, so the checker is compiled once for all such protocols.

use std::any::Any;
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::rc::Rc;
use std::time::Duration;

use peerglass_check::internal::Hooks;
use peerglass_check::native::{ReadsClock, dice};
use peerglass_check::{Event, Gap, Gaps, Outcome, System};
use peerglass_core::{Describe, Fields, Peer};

use super::checked::Checked;

/// A system whose peer states are their histories.
pub(super) struct Histories {
    pub(super) handlers: Rc<dyn Handlers>,
    /// The descriptions of each peer's requests.
    pub(super) requests: Vec<Vec<String>>,
    /// Whether handlers may read the clock. If not, one that does fails with `ReadsClock`.
    pub(super) reads_clock: bool,
}

/// The type-erased handlers of a protocol.
pub(super) trait Handlers {
    /// Makes `call` in the state that the calls before it lead to.
    fn call(&self, call: Rc<Call>, gaps: &mut Gaps) -> Outcome<Histories>;
}

/// The state of a peer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct History {
    pub(super) last: Rc<Call>,
    /// The panic message, if a handler has panicked.
    pub(super) panic: Option<String>,
    /// Set after a crash from which the disk restores the peer.
    pub(super) is_restored: bool,
}

/// A handler call, linked to the peer's earlier calls.
pub(super) struct Call {
    /// A hash of all other fields.
    pub(super) id: u128,
    pub(super) previous: Option<Rc<Call>>,
    pub(super) peer: usize,
    pub(super) now: Duration,
    pub(super) seed: u64,
    pub(super) input: Input,
}

/// The input of a handler call.
#[derive(Hash)]
pub(super) enum Input {
    Start,
    Crash,
    /// A restart from the disk, or else as a new peer.
    Restart,
    RestartWithMemory,
    Message(Peer, Output),
    Timer(Output),
    /// The peer's request with this index.
    Request(usize),
    Unreachable(Peer),
}

/// A type-erased message, timer or event.
#[derive(Clone)]
pub(super) struct Output {
    /// The ID of the call that produced it, and its index among that call's effects.
    pub(super) id: (u128, usize),
    pub(super) value: Rc<dyn Value>,
}

pub(super) trait Value: Any + Describe {}

impl<T: Any + Describe> Value for T {}

impl Histories {
    fn call(
        &self,
        (peer, state): (usize, Option<&History>),
        now: Duration,
        seed: u64,
        input: Input,
        gaps: &mut Gaps,
    ) -> Result<Outcome<Self>, ReadsClock> {
        let previous = state.map(|state| Rc::clone(&state.last));
        let [high, low] = [0u8, 1].map(|half| {
            let mut hasher = DefaultHasher::new();
            (half, &previous, peer, now, seed, &input).hash(&mut hasher);
            u128::from(hasher.finish())
        });
        let call = Call {
            id: high << 64 | low,
            previous,
            peer,
            now,
            seed,
            input,
        };
        let mut outcome = self.handlers.call(Rc::new(call), gaps);
        if gaps.contains(&Gap::Clock) && !self.reads_clock {
            return Err(ReadsClock);
        }
        let sent = outcome.sent.len();
        outcome.sent.retain(|(to, _)| *to < self.peers());
        gaps.extend((outcome.sent.len() < sent).then_some(Gap::UnknownPeer));
        Ok(outcome)
    }
}

/// Seeds and restarts are those of [`peerglass_check::Native`], as a replay expects.
impl System for Histories {
    type State = History;
    type Message = Output;
    type Timer = Output;
    type Told = Output;
    type Error = ReadsClock;

    fn peers(&self) -> usize {
        self.requests.len()
    }

    fn asks(&self, peer: usize) -> usize {
        self.requests[peer].len()
    }

    fn reads_clock(&self) -> bool {
        self.reads_clock
    }

    fn hooks(&self) -> &dyn Hooks<Self> {
        self
    }

    fn handle(
        &self,
        peer: usize,
        state: Option<&History>,
        now: Duration,
        event: Event<'_, Self>,
    ) -> Result<Vec<Outcome<Self>>, ReadsClock> {
        self.handle_salted(self, (peer, state), now, event, 0, &mut Gaps::new())
    }

    fn handles_unreachable(&self) -> bool {
        true
    }

    fn unreachable(
        &self,
        peer: usize,
        state: &History,
        now: Duration,
        other: usize,
        gaps: &mut Gaps,
    ) -> Result<Vec<Outcome<Self>>, ReadsClock> {
        let seed = dice::<Self>(peer, Some(state), &Event::Start);
        let input = Input::Unreachable(Peer(other as u32));
        let outcome = self.call((peer, Some(state)), now, seed, input, gaps)?;
        Ok(vec![outcome])
    }

    fn survivor(&self, peer: usize, state: &History) -> Result<Option<History>, ReadsClock> {
        let gaps = &mut Gaps::new();
        let outcome = self.call((peer, Some(state)), Duration::ZERO, 0, Input::Crash, gaps)?;
        Ok(Some(outcome.state))
    }
}

impl Hooks<Self> for Histories {
    fn handle_salted(
        &self,
        _: &Self,
        (peer, state): (usize, Option<&History>),
        now: Duration,
        event: Event<'_, Self>,
        salt: u32,
        gaps: &mut Gaps,
    ) -> Result<Vec<Outcome<Self>>, ReadsClock> {
        let seed = dice(peer, state, &event) ^ u64::from(salt);
        let inputs = match event {
            Event::Start => match state {
                None => vec![Input::Start],
                Some(state) if state.is_restored => vec![Input::Restart],
                Some(_) => vec![Input::Restart, Input::RestartWithMemory],
            },
            Event::Message { from, message } => {
                vec![Input::Message(Peer(from as u32), message.clone())]
            }
            Event::Timer(timer) => vec![Input::Timer(timer.clone())],
            Event::Ask(number) => vec![Input::Request(number)],
        };
        let call = |input| self.call((peer, state), now, seed, input, gaps);
        inputs.into_iter().map(call).collect()
    }

    fn has_comparable_states(&self) -> bool {
        false
    }
}

impl Checked for Histories {
    fn enable_clock(&mut self) {
        self.reads_clock = true;
    }

    fn panic(state: &History) -> Option<&str> {
        state.panic.as_deref()
    }

    fn request_text(&self, peer: usize, number: usize) -> String {
        self.requests[peer][number].clone()
    }
}

impl Output {
    /// Returns a copy of the value, which must be a `T`.
    pub(super) fn get<T: Any + Clone>(&self) -> T {
        let value: &dyn Any = &*self.value;
        match value.downcast_ref::<T>() {
            Some(value) => value.clone(),
            None => unreachable!("the checker keeps messages, timers and events apart"),
        }
    }
}

impl Describe for Output {
    fn name(&self) -> &'static str {
        self.value.name()
    }

    fn fields(&self, fields: &mut Fields) {
        self.value.fields(fields);
    }
}

impl Drop for Call {
    /// Unlinks in a loop, because recursion would overflow the stack on a long history.
    fn drop(&mut self) {
        while let Some(mut call) = self.previous.take().and_then(Rc::into_inner) {
            self.previous = call.previous.take();
        }
    }
}

/// Implements the traits that the checker requires from a type's `id` alone.
macro_rules! identified_by_id {
    ($name:ident) => {
        impl PartialEq for $name {
            fn eq(&self, other: &Self) -> bool {
                self.id == other.id
            }
        }

        impl Eq for $name {}

        impl Hash for $name {
            fn hash<H: Hasher>(&self, hasher: &mut H) {
                self.id.hash(hasher);
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.id.fmt(f)
            }
        }
    };
}

identified_by_id!(Call);
identified_by_id!(Output);
