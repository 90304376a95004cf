//! The contract between a protocol and its driver.
//!
//! # The eight rules
//!
//! 1. **A handler never blocks and accesses its environment only through [`Cx`].** No sockets,
//!    files, clocks, threads or globals.
//! 2. **`now` is monotonic.** It is the peer's own clock: the simulator may make it drift from
//!    other peers' clocks.
//! 3. **Effects are applied in the order pushed, after the handler returns.**
//! 4. **A timer may fire late, and a stale one must do nothing.** Timers cannot be cancelled: a
//!    timer carries the data needed to recognise that it is obsolete.
//! 5. **No handler panics on any message, whatever a hostile peer sends.** Internal invariants may
//!    be asserted.
//! 6. **Every collection is bounded, and the bound is in `Config`.**
//! 7. **Nothing depends on a hasher's iteration order.** The same inputs give the same effects, on
//!    every machine.
//! 8. **Only saved state survives a crash.** Everything that a handler saves ([`Cx::save`]) is on
//!    disk before any of its other effects is applied; if the write fails, the peer goes down and
//!    those effects are discarded. After a restart, a protocol receives that state and nothing else
//!    ([`Protocol::restore`]).
//!
//! # Streams
//!
//! A protocol that moves bulk data marks the messages that need an ordered, reliable stream
//! ([`Protocol::streamed`]). A driver that has streams then reports two facts, and leaves all
//! decisions to the protocol:
//!
//! | fact | handler | lets the protocol |
//! |---|---|---|
//! | the stream has accepted a message | [`Protocol::on_written`] | keep data in its own queue, where it can still be cancelled |
//! | a message has partly arrived | [`Protocol::on_arriving`] | tell a slow sender from a silent one |
//!
//! The simulator has streams, and so has the real node for file sharing. Other drivers report
//! neither fact, so waiting for them must be an option in the protocol's `Config`.
//!
//! # A protocol in twenty lines
//!
//! ```
//! use peerglass_core::{Cx, Describe, Effect, Peer, Protocol, Rng, Time, PeerKeys};
//!
//! /// Answers every ping with a pong.
//! #[derive(Default)]
//! struct Echo;
//!
//! #[derive(Clone, Debug, PartialEq)]
//! enum Message { Ping, Pong }
//! impl Describe for Message {
//!     fn name(&self) -> &'static str { match self { Message::Ping => "PING", Message::Pong => "PONG" } }
//! }
//!
//! impl Protocol for Echo {
//!     type Config = ();
//!     type Message = Message;
//!     type Timer = ();
//!     type Command = ();
//!     type Event = ();
//!     fn start(&mut self, _cx: &mut Cx<'_, Self>) {}
//!     fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
//!         if message == Message::Ping { cx.send(from, Message::Pong); }
//!     }
//!     fn on_timer(&mut self, _timer: (), _cx: &mut Cx<'_, Self>) {}
//!     fn on_command(&mut self, _command: (), _cx: &mut Cx<'_, Self>) {}
//!     fn on_unreachable(&mut self, _peer: Peer, _cx: &mut Cx<'_, Self>) {}
//!     fn peers(&self, _visit: &mut dyn FnMut(Peer)) {}
//! }
//!
//! // A `Vec` is a sink, so a protocol is tested by looking at its effects.
//! let mut effects = Vec::new();
//! let mut rng = Rng::new(1);
//! let mut cx = Cx::new(Time::ZERO, Peer(0), &(), PeerKeys::derived(7), &mut rng, &mut effects);
//! Echo.on_message(Peer(1), Message::Ping, &mut cx);
//! assert!(matches!(effects[..], [Effect::Send { to: Peer(1), message: Message::Pong }]));
//! ```

use core::fmt;
use core::time::Duration;

pub use crate::prefetch::Ahead;
use crate::{Cx, Describe, Saved, Show};

/// The interval at which drivers report a partly received message ([`Protocol::on_arriving`]).
pub const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

/// A sans-IO state machine that defines how one peer reacts to each input.
///
/// See the [module documentation](self) for the rules that bind implementations and drivers.
pub trait Protocol: Sized {
    /// Parameters, shared by many peers: borrowed through [`Cx::config`], never stored per peer.
    type Config;
    /// A message between peers.
    type Message: Clone + Describe;
    /// A timer, which fires once after [`Cx::wake_in`]. A stale timer must be harmless.
    type Timer: Copy + Describe;
    /// A request from the local application.
    type Command: Describe;
    /// A notification to the local application.
    type Event: Describe;

    /// Whether a driver can track the topology without full tracing or [`Protocol::show`]. If
    /// `true`, the protocol and its application must trace every change of an overlay link with
    /// `CxExt::link_step`, and return the peer's role (such as leader) from
    /// [`Protocol::shown_role`]. Every [`Operation`] except background work (number 0) must also
    /// call [`Cx::step`] even if [`Cx::watched`] is false.
    #[doc(hidden)]
    const REPORTS_TOPOLOGY: bool = false;

    /// Starts the peer. The driver calls it once, before any other handler.
    fn start(&mut self, cx: &mut Cx<'_, Self>);

    /// Rebuilds the peer after a crash, from its [saved](Cx::save) state and the parameters. Set
    /// timers here, as in [`Protocol::start`].
    ///
    /// `saved` is empty if the peer never saved anything. It may have been written by an older
    /// version of the protocol: skip unreadable entries, and do not panic.
    ///
    /// The default returns `None`, for protocols that save nothing. A real node starts such a peer
    /// afresh. The simulator can also preserve its memory across a restart ([`Protocol::restart`]),
    /// as if it had only been disconnected.
    fn restore(_saved: &Saved, _cx: &mut Cx<'_, Self>) -> Option<Self> {
        None
    }

    /// Restarts the peer with the memory that it had when it went down. Only a simulator does this,
    /// and only if the protocol [saves nothing](Protocol::restore). Timers are lost, and pending
    /// requests will not be answered.
    ///
    /// The default calls [`Protocol::start`], which suits protocols that can safely start twice.
    fn restart(&mut self, cx: &mut Cx<'_, Self>) {
        self.start(cx);
    }

    /// Handles a message. The driver has authenticated `from`; the message's content is untrusted.
    fn on_message(&mut self, from: Peer, message: Self::Message, cx: &mut Cx<'_, Self>);

    /// Handles a timer set by [`Cx::wake_in`]. The timer may fire late.
    fn on_timer(&mut self, timer: Self::Timer, cx: &mut Cx<'_, Self>);

    /// Handles a request from the local application.
    fn on_command(&mut self, command: Self::Command, cx: &mut Cx<'_, Self>);

    /// Handles a failed or lost connection to `peer`. Pending requests to that peer will not be
    /// answered.
    fn on_unreachable(&mut self, peer: Peer, cx: &mut Cx<'_, Self>);

    /// Returns how many bytes of bulk data `message` carries if it needs a [stream](self#streams),
    /// and `None` otherwise. A message without bulk data may need one to keep its order.
    fn streamed(_message: &Self::Message) -> Option<u32> {
        None
    }

    /// Returns whether `message` is sent as a packet regardless of its size. Otherwise a simulator
    /// puts a large message on a [stream](self#streams). [`Protocol::streamed`] takes precedence.
    fn is_packet(_message: &Self::Message) -> bool {
        false
    }

    /// Handles the simulator's report that `message` is on a stream only because of its size, and
    /// so is not affected by `fault`: `loss`, `duplication`, `reordering` or `a partition`.
    #[doc(hidden)]
    fn note_spared(_config: &Self::Config, _message: &Self::Message, _fault: &'static str) {}

    /// Handles the report that the stream to `to` has accepted or discarded `bytes` of bulk data.
    /// Every byte is reported once, unless `to` is reported [unreachable](Protocol::on_unreachable)
    /// or this peer restarts.
    fn on_written(&mut self, _to: Peer, _bytes: u64, _cx: &mut Cx<'_, Self>) {}

    /// Handles the report that `bytes` of a bulk message from `from` have arrived so far. The
    /// report repeats every [`PROGRESS_INTERVAL`] while more bytes arrive.
    fn on_arriving(&mut self, _from: Peer, _bytes: u64, _cx: &mut Cx<'_, Self>) {}

    /// Calls `visit` with every peer handle in this state.
    ///
    /// The real node's address book is bounded: it removes entries that no protocol holds, and
    /// reuses their handles. A handle that is kept but not reported here may later refer to another
    /// peer.
    fn peers(&self, visit: &mut dyn FnMut(Peer));

    /// Lists the fields of this state that the replay viewer displays. It is called only if the
    /// trace includes the contents of messages and states. See [`crate::show`].
    fn show(&self, _config: &Self::Config, _show: &mut Show<'_>) {}

    /// Returns the first role that [`Protocol::show`] lists for the peer `me`.
    #[doc(hidden)]
    fn shown_role(&self, _me: Peer, _config: &Self::Config) -> Option<&'static str> {
        None
    }

    /// Prefetches what a handler will read. Only very large simulations need it. See [`Ahead`].
    fn prefetch(&self, _ahead: Ahead<'_, Self>) {}
}

/// A peer, as a handle: an index in the simulator, a row of the address book in the real node.
///
/// Handles are four bytes because a million Kademlia peers hold about 330 contacts each: 1.3 KB a
/// peer as handles, 10.6 KB as 32-byte ids. Wire codecs translate handles to ids and addresses at
/// the edge.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Peer(pub u32);

impl Peer {
    /// Returns the handle as an index into a table of peers.
    #[must_use]
    pub fn index(self) -> usize {
        self.0 as usize
    }
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "p{}", self.0)
    }
}

/// One execution of an algorithm at one peer, such as a lookup, join or fetch. A trace groups
/// *steps*, the events logged with [`Cx::step`], by operation.
///
/// It is displayed as `kad#12`. It is unique during a peer's lifetime, so peer and operation
/// together are unique in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Operation {
    /// The name of the protocol that runs the operation.
    pub protocol: &'static str,
    /// The sequence number among that protocol's operations at this peer, from 1. Number 0 stands
    /// for background work, such as maintaining a routing table.
    pub number: u32,
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{}", self.protocol, self.number)
    }
}
