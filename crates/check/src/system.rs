//! [`System`]: the interface of a system that can be model-checked.

use core::fmt::Debug;
use core::hash::Hash;
use core::time::Duration;

use crate::gap::Gaps;

/// A few peers and what they do. Everything is a function of its arguments: the checker calls a
/// handler once and remembers what came of it.
pub trait System {
    /// What a peer's protocol holds.
    type State: Clone + Eq + Hash + Debug;
    /// What crosses the network.
    type Message: Clone + Eq + Hash + Debug;
    /// What comes back after a delay.
    type Timer: Clone + Eq + Hash + Debug;
    /// What a peer tells its application.
    type Told: Clone + Eq + Hash + Debug;
    /// What ends the search at once: a handler that failed.
    type Error;

    /// How many peers there are.
    fn peers(&self) -> usize;

    /// How many things the application of `peer` asks for, one after the other.
    fn asks(&self, peer: usize) -> usize;

    /// Returns whether handlers read the clock. The clock is then part of the state, and advances
    /// only when a timer fires, to its deadline. The search reports
    /// [`Gap::Clock`](crate::Gap::Clock).
    fn reads_clock(&self) -> bool {
        false
    }

    /// What `peer` does when `event` happens to it in `state`, which is `None` before it has come
    /// up for the first time. `now` is its clock. Where the peer throws dice, there is an outcome
    /// for each throw.
    fn handle(
        &self,
        peer: usize,
        state: Option<&Self::State>,
        now: Duration,
        event: Event<'_, Self>,
    ) -> Result<Vec<Outcome<Self>>, Self::Error>;

    /// Does the same as [`System::handle`], and adds to `gaps` why the outcomes are not all that
    /// are possible. The search calls this method.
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

    /// Does the same as [`System::handle_with_gaps`]. Where that reports
    /// [`Gap::Random`](crate::Gap::Random), each `salt` other than 0 draws other numbers.
    #[doc(hidden)]
    fn handle_salted(
        &self,
        peer: usize,
        state: Option<&Self::State>,
        now: Duration,
        event: Event<'_, Self>,
        _salt: u32,
        gaps: &mut Gaps,
    ) -> Result<Vec<Outcome<Self>>, Self::Error> {
        self.handle_with_gaps(peer, state, now, event, gaps)
    }

    /// Returns whether `message` travels on the stream from its sender to its receiver, as in the
    /// simulator. A stream delivers its messages once and in order. It loses some only if one of
    /// its peers crashes or a partition separates them, and its peers then learn of that.
    fn is_streamed(&self, _message: &Self::Message) -> bool {
        false
    }

    /// Returns whether peers react to [`System::unreachable`]. If so, the search tries both that
    /// the sender of a message to a crashed peer is notified, and that it is not.
    fn handles_unreachable(&self) -> bool {
        false
    }

    /// Returns what `peer` does when it learns that a message to `other` could not be delivered.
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

    /// Fails if a peer has answered an ask that was not made. `asked` returns how many asks a
    /// peer's application has made, which a handler of another peer cannot know.
    #[doc(hidden)]
    fn check_answers(
        &self,
        _peers: &[View<'_, Self>],
        _asked: &dyn Fn(usize) -> usize,
    ) -> Result<(), Self::Error> {
        Ok(())
    }

    /// Returns an event that `peer` emits on receiving its ask of this number, before the handler
    /// runs. `told` is what all peers have emitted so far. States hold no order across peers, so
    /// this is how a law can know what had happened before an ask began.
    #[doc(hidden)]
    fn invocation(
        &self,
        _peer: usize,
        _ask: usize,
        _told: &mut dyn Iterator<Item = &Self::Told>,
    ) -> Option<Self::Told> {
        None
    }

    /// Returns whether `error` asks the search to stop, as Ctrl-C does. The search then reports
    /// [`Gap::Interrupted`](crate::Gap::Interrupted) instead of the error.
    #[doc(hidden)]
    fn is_interrupt(&self, _error: &Self::Error) -> bool {
        false
    }

    /// Says that states which invariants have seen are freed, so their addresses may be used again.
    #[doc(hidden)]
    fn forget(&self) {}

    /// Returns whether equal states compare as equal. Otherwise a state stands for the events that
    /// led to it, and only the random search applies. It then calls no handler just to see what
    /// would happen.
    #[doc(hidden)]
    fn has_comparable_states(&self) -> bool {
        true
    }

    /// Clears the memory of the invariants before a random run, and returns whether they have any.
    /// If so, they see every state of the run, and in order.
    #[doc(hidden)]
    fn reset_invariants(&self) -> Result<bool, Self::Error> {
        Ok(false)
    }

    /// Returns whether a random search has time to continue a long run.
    #[doc(hidden)]
    fn has_time_left(&self) -> Result<bool, Self::Error> {
        Ok(true)
    }

    /// Returns the text by which a saved counterexample names a message.
    #[doc(hidden)]
    fn message_text(&self, message: &Self::Message) -> String {
        format!("{message:?}")
    }

    /// Returns the text by which a saved counterexample names a timer.
    #[doc(hidden)]
    fn timer_text(&self, timer: &Self::Timer) -> String {
        format!("{timer:?}")
    }

    /// What is left of `state` after a crash.
    fn survivor(
        &self,
        peer: usize,
        state: &Self::State,
    ) -> Result<Option<Self::State>, Self::Error>;
}

/// What happens to a peer.
#[derive(Debug)]
pub enum Event<'a, S: System + ?Sized> {
    /// It comes up, for the first time or after a crash.
    Start,
    /// A message arrives.
    Message {
        /// Who sent it.
        from: usize,
        /// What.
        message: &'a S::Message,
    },
    /// A timer fires.
    Timer(&'a S::Timer),
    /// Its application asks for the thing of this number.
    Ask(usize),
}

/// What a peer did.
#[derive(Debug)]
pub struct Outcome<S: System + ?Sized> {
    /// Its state afterwards.
    pub state: S::State,
    /// What it sent, and to whom.
    pub sent: Vec<(usize, S::Message)>,
    /// Which timers it set.
    pub timers: Vec<(Duration, S::Timer)>,
    /// What it told its application.
    pub told: Vec<S::Told>,
}

/// A peer as laws see it.
#[derive(Debug)]
pub struct View<'a, S: System + ?Sized> {
    /// Its state; `None` while it is down and has lost everything.
    pub state: Option<&'a S::State>,
    /// Whether it is up.
    pub up: bool,
    /// What it told its application so far, in order.
    pub told: &'a [S::Told],
}

/// An invariant: a function of the peers that describes a violation, or returns `None`.
#[doc(alias = "invariant")]
pub type Law<'a, S> =
    &'a mut dyn FnMut(&[View<'_, S>]) -> Result<Option<String>, <S as System>::Error>;

/// A fault that the model checker injects into the network or a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[doc(alias = "fault")]
pub enum Surprise {
    /// A message is lost.
    Lost,
    /// A message arrives, and once more later.
    Copied,
    /// A peer goes down.
    Crash,
    /// A timer fires although messages are under way.
    Early,
}

impl Surprise {
    pub(crate) const ALL: [Self; 4] = [Self::Lost, Self::Copied, Self::Crash, Self::Early];

    /// Its name: `lost`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Surprise::Lost => "lost",
            Surprise::Copied => "copied",
            Surprise::Crash => "crash",
            Surprise::Early => "early",
        }
    }
}
