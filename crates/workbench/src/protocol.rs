//! Protocols of your own, as sans-IO state machines.
//!
//! ```
//! use peerglass_workbench::protocol::sim::{Frames, Network, Off, Simulation, Start};
//! use peerglass_workbench::protocol::{Cx, Describe, Message, Peer, Protocol, Time};
//!
//! #[derive(Clone, Message)]
//! #[message(protocol = "echo")]
//! enum Packet { Ping, Pong }
//!
//! #[derive(Describe)]
//! struct Call(Peer);
//!
//! struct Echo;
//!
//! impl Protocol for Echo {
//!     type Config = ();
//!     type Message = Packet;
//!     type Timer = ();
//!     type Command = Call;
//!     type Event = ();
//!
//!     fn on_command(&mut self, Call(peer): Call, cx: &mut Cx<'_, Self>) {
//!         cx.send(peer, Packet::Ping);
//!     }
//!     fn on_message(&mut self, from: Peer, packet: Packet, cx: &mut Cx<'_, Self>) {
//!         if let Packet::Ping = packet {
//!             cx.send(from, Packet::Pong);
//!         }
//!     }
//!     fn start(&mut self, _: &mut Cx<'_, Self>) {}
//!     fn on_timer(&mut self, (): (), _: &mut Cx<'_, Self>) {}
//!     fn on_unreachable(&mut self, _: Peer, _: &mut Cx<'_, Self>) {}
//!     fn peers(&self, _: &mut dyn FnMut(Peer)) {}
//! }
//!
//! let (network, frames) = (Network::default(), Frames::of(Packet::codec()));
//! let mut sim = Simulation::start(Start { seed: 1, config: (), network, frames, recorder: Off })?;
//! let (a, b) = (sim.join_at(Time::ZERO, Echo, ()), sim.join_at(Time::ZERO, Echo, ()));
//! sim.command_at(Time::from_secs(1), a, Call(b))?;
//! sim.run_until(Time::from_secs(5));
//! assert_eq!(sim.totals().message("PONG").delivered, 1);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! [`contract`] states the rules for a [`Protocol`], and [`message`] documents the derive macros.
//! The same type runs in the simulator ([`sim`]), in scenarios ([`Subject`](crate::lab::Subject))
//! and, with the `peerglass` crate, on real sockets.

pub use peerglass_core::describe::Describe;
pub use peerglass_core::message::Message;
pub use peerglass_core::{
    Codec, Compose, Cx, Distance, Effect, Fields, Key, Operation, Outcome, Peer, PeerKeys,
    Protocol, Rng, Saved, Show, Sink, Time, ToValue, Value, codec, layout, message,
    protocol as contract, show, wire,
};
#[doc(inline)]
pub use peerglass_derive::{WorkbenchDescribe as Describe, WorkbenchMessage as Message};

// A released name.
pub use peerglass_core::Acquaintances;

/// The discrete-event simulator, driven from code instead of a scenario file.
pub mod sim {
    pub use peerglass_sim::{
        ControlError, Frames, Host, HostCx, Invariant, Latency, Limits, LinkFault, Network,
        PeerFault, SetupError, Simulation, Start, Stop, Violation, Watch, fault, invariants,
        network,
    };
    pub use peerglass_trace::{Off, Recorder};

    // Released names.
    pub use peerglass_sim::{Law, laws};
}
