//! [`System`]: the interface of a system that can be model-checked.
//!
//! A [gap](crate::Gap) is a reason why a search skipped runs.

use core::fmt::Debug;
use core::hash::Hash;
use core::time::Duration;

use crate::gap::Gaps;
use crate::internal::hooks::{Hooks, NoHooks};

// Released names.
pub use {InjectedFault as Surprise, Invariant as Law};

/// A small set of peers and their handlers. Every handler must be a pure function of its arguments:
/// the checker calls it once for each distinct input and caches the result.
pub trait System {
    /// The protocol state of one peer.
    type State: Clone + Eq + Hash + Debug;
    /// A message between peers.
    type Message: Clone + Eq + Hash + Debug;
    /// The value that identifies a timer when it fires.
    type Timer: Clone + Eq + Hash + Debug;
    /// An event that a peer emits to its application.
    type Told: Clone + Eq + Hash + Debug;
    /// The error of a handler or an invariant, which ends the search immediately.
    type Error;

    /// Returns the number of peers.
    fn peers(&self) -> usize;

    /// Returns the number of requests ("asks") that the application of `peer` makes, in sequence.
    fn asks(&self, peer: usize) -> usize;

    /// Returns whether handlers read the clock. If so, the clock is part of the state, and advances
    /// only when a timer fires, to that timer's deadline. Other timings are not explored, so the
    /// search reports [`Gap::Clock`](crate::Gap::Clock).
    fn reads_clock(&self) -> bool {
        false
    }

    /// Handles `event` at `peer` in `state`, which is `None` before the peer's first start. `now`
    /// is the peer's clock. A handler that makes random choices returns one outcome for each
    /// choice.
    fn handle(
        &self,
        peer: usize,
        state: Option<&Self::State>,
        now: Duration,
        event: Event<'_, Self>,
    ) -> Result<Vec<Outcome<Self>>, Self::Error>;

    /// Does the same as [`System::handle`], and records the reason in `gaps` if the result omits
    /// possible outcomes. The search calls this method.
    fn handle_with_gaps(
        &self,
        peer: usize,
        state: Option<&Self::State>,
        now: Duration,
        event: Event<'_, Self>,
        _gaps: &mut Gaps,
    ) -> Result<Vec<Outcome<Self>>, Self::Error> {
        self.handle(peer, state, now, event)
    }

    /// Returns whether `message` travels on the stream from its sender to its receiver, as in the
    /// simulator. A stream delivers its messages once and in order. It loses some only if one of
    /// its peers crashes or a partition separates them, and its peers then learn of that.
    fn is_streamed(&self, _message: &Self::Message) -> bool {
        false
    }

    /// Returns whether peers react to [`System::unreachable`]. If so, the search explores two cases
    /// for each message to a crashed peer: its sender is notified, or it is not.
    fn handles_unreachable(&self) -> bool {
        false
    }

    /// Handles the notice to `peer` that a message to `other` could not be delivered.
    fn unreachable(
        &self,
        _peer: usize,
        state: &Self::State,
        _now: Duration,
        _other: usize,
        _gaps: &mut Gaps,
    ) -> Result<Vec<Outcome<Self>>, Self::Error> {
        Ok(vec![Outcome {
            state: state.clone(),
            sent: Vec::new(),
            timers: Vec::new(),
            told: Vec::new(),
        }])
    }

    /// Returns the system's hooks into the search.
    #[doc(hidden)]
    fn hooks(&self) -> &dyn Hooks<Self> {
        &NoHooks
    }

    /// Returns an event that `peer` emits on receiving the request with index `ask`, before the
    /// handler runs. `told` yields the events that all peers have emitted so far. States record no
    /// order across peers, so an invariant needs this to know which events preceded a request.
    #[doc(hidden)]
    fn invocation(
        &self,
        _peer: usize,
        _ask: usize,
        _told: &mut dyn Iterator<Item = &Self::Told>,
    ) -> Option<Self::Told> {
        None
    }

    /// Returns the part of `state` that survives a crash, or `None` if nothing does.
    fn survivor(
        &self,
        peer: usize,
        state: &Self::State,
    ) -> Result<Option<Self::State>, Self::Error>;
}

/// An input to a peer.
#[derive(Debug)]
pub enum Event<'a, S: System + ?Sized> {
    /// The peer starts, for the first time or after a crash.
    Start,
    /// A message arrives.
    Message {
        /// The sender.
        from: usize,
        /// The message.
        message: &'a S::Message,
    },
    /// A timer fires.
    Timer(&'a S::Timer),
    /// The application makes the request with this index.
    Ask(usize),
}

/// The result of one handler call.
#[derive(Debug)]
pub struct Outcome<S: System + ?Sized> {
    /// The peer's new state.
    pub state: S::State,
    /// The messages sent, each with its receiver.
    pub sent: Vec<(usize, S::Message)>,
    /// The timers set, each with its delay.
    pub timers: Vec<(Duration, S::Timer)>,
    /// The events emitted to the application.
    pub told: Vec<S::Told>,
}

/// A read-only view of a peer, for invariants.
#[derive(Debug)]
pub struct View<'a, S: System + ?Sized> {
    /// The peer's state, or `None` while it is down and no state has survived.
    pub state: Option<&'a S::State>,
    /// True if the peer is running.
    pub up: bool,
    /// The events that the peer has emitted to its application so far, in order.
    pub told: &'a [S::Told],
}

/// An invariant: a function of the peers that describes a violation, or returns `None`.
pub type Invariant<'a, S> =
    &'a mut dyn FnMut(&[View<'_, S>]) -> Result<Option<String>, <S as System>::Error>;

/// A fault that the model checker injects into the network or a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum InjectedFault {
    /// A message is lost.
    Lost,
    /// A message is duplicated: it arrives, and a copy stays in flight.
    Copied,
    /// A peer crashes.
    Crash,
    /// A timer fires while messages are in flight.
    Early,
}

impl InjectedFault {
    pub(crate) const ALL: [Self; 4] = [Self::Lost, Self::Copied, Self::Crash, Self::Early];

    /// Returns the fault's name, such as `lost`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            InjectedFault::Lost => "lost",
            InjectedFault::Copied => "copied",
            InjectedFault::Crash => "crash",
            InjectedFault::Early => "early",
        }
    }
}
