//! Invariants ([`Invariant`]), checked while a run is in progress.
//!
//! A test asserts the outcome of one scenario. An invariant must hold in every scenario, under any
//! faults. It observes a run from the start, and the run stops at the first violation. An invariant
//! can check every record, the state of all peers (a *state check*, `on_look`), or both:
//!
//! ```text
//!   every record, as it is made       ──▶ Invariant::on_record ─┐
//!                                                         ├─▶ Ok, or what was expected and what was found ──▶ the run stops, with a Violation
//!   the state of all peers, at        ──▶ Invariant::on_look   ─┘
//!   intervals and at the end
//! ```
//!
//! This module has the invariants that hold for every protocol, one per file; protocol-specific
//! ones are defined with their protocols. Invariants are added to a [`Watch`], which wraps the
//! run's recorder, so a run without invariants pays nothing for them. An invariant never changes
//! the run: the same seed under the same invariants reproduces a violation at the same record.
//!
//! A violation is a finding about the simulated system. A panic in an invariant, like any panic
//! outside the handlers of a protocol or host, is a bug in the program and ends the run as such.
//!
//! # Writing an invariant
//!
//! This invariant requires that no peer receives from the same sender twice within a millisecond:
//!
//! ```
//! # use peerglass_core::{Cx, Describe, Peer, Protocol, Time};
//! # #[derive(Clone)] struct Ping; #[derive(Clone)] struct Call(Peer);
//! # impl Describe for Ping { fn name(&self) -> &'static str { "PING" } }
//! # impl Describe for Call { fn name(&self) -> &'static str { "call" } }
//! # #[derive(Clone)] struct Chatter;
//! # impl Protocol for Chatter {
//! #     type Config = (); type Message = Ping; type Timer = (); type Command = Call; type Event = ();
//! #     fn start(&mut self, _: &mut Cx<'_, Self>) {}
//! #     fn on_message(&mut self, _: Peer, _: Ping, _: &mut Cx<'_, Self>) {}
//! #     fn on_timer(&mut self, _: (), _: &mut Cx<'_, Self>) {}
//! #     fn on_command(&mut self, c: Call, cx: &mut Cx<'_, Self>) { cx.send(c.0, Ping); }
//! #     fn on_unreachable(&mut self, _: Peer, _: &mut Cx<'_, Self>) {}
//! #     fn peers(&self, _: &mut dyn FnMut(Peer)) {}
//! # }
//! use std::collections::BTreeMap;
//! use peerglass_sim::invariants::{Breach, Invariant, Verdict, Watch};
//! use peerglass_sim::{Frames, Network, Simulation, Start};
//! use peerglass_record::{Off, Record, What};
//!
//! #[derive(Default)]
//! struct MinGap(BTreeMap<(Peer, Peer), Time>);
//!
//! impl<P: Protocol, H> Invariant<P, H> for MinGap {
//!     fn name(&self) -> &'static str { "min-gap" }
//!     fn says(&self) -> &'static str { "messages from one sender arrive at least a millisecond apart" }
//!     fn on_record(&mut self, record: &Record) -> Verdict {
//!         let What::Received { from, .. } = record.what else { return Ok(()) };
//!         let before = self.0.insert((record.peer, from), record.time).filter(|before| record.time < *before + core::time::Duration::from_millis(1));
//!         before.map_or(Ok(()), |before| Err(Breach::new("a millisecond between them", format!("{from} before at {before}")).of(record.peer)))
//!     }
//! }
//!
//! let recorder = Watch::new(Off).with(MinGap::default());
//! let mut sim = Simulation::start(Start { seed: 1, config: (), network: Network::default(), frames: Frames::Sizes(|_| 8), recorder })?;
//! let [a, b] = [(); 2].map(|()| sim.join_at(Time::ZERO, Chatter, ()));
//! sim.command_at(Time::from_secs(1), a, Call(b))?;
//! sim.command_at(Time::from_secs(2), a, Call(b))?;
//! assert!(sim.run_watched(Time::from_secs(3)).is_none());
//! sim.command_at(Time::from_secs(4), a, Call(b))?;
//! sim.command_at(Time::from_secs(4), a, Call(b))?;
//! let violation = sim.run_watched(Time::from_secs(5)).expect("two at once");
//! assert_eq!((violation.law, violation.peer, violation.time), ("min-gap", Some(b), Time::from_millis(4050)));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod calm;
pub mod conservation;
pub mod panic;
pub mod silence;
#[cfg(test)]
mod tests;
mod view;
mod violation;
mod watch;

use peerglass_core::Protocol;
use peerglass_record::Record;

pub use conservation::Conservation;
pub use panic::NoPanic;
pub use silence::Silence;
pub use view::{Shown, View};
pub use violation::{Breach, Violation};
pub use watch::Watch;

/// The result of checking an invariant.
pub type Verdict = Result<(), Breach>;

/// An invariant that must hold in every run of protocol `P` with local applications `H`.
#[doc(alias = "property")]
pub trait Invariant<P: Protocol, H> {
    /// Returns the invariant's name: one word, or several joined by hyphens.
    fn name(&self) -> &'static str;

    /// Returns a one-sentence statement of the invariant.
    fn says(&self) -> &'static str;

    /// Checks a record. Every record is passed in order, from the start of the run. Contents are
    /// empty unless the run is recorded in full.
    fn on_record(&mut self, _record: &Record) -> Verdict {
        Ok(())
    }

    /// Returns whether the state must be checked after every event, which is slow.
    #[doc(hidden)]
    fn looks_after_every_event(&self) -> bool {
        false
    }

    /// Checks the state of the whole simulation. It is called at intervals of virtual time
    /// ([`Watch::every`]), and at the end ([`View::is_end`]).
    fn on_look(&mut self, view: &View<'_, P, H>) -> Verdict {
        self.on_peers(&view.shown())
    }

    /// Checks the state of the peers and their applications only. The model checker, which exposes
    /// nothing more, can also call it on every state of a small system, each time on a fresh
    /// instance of the invariant.
    fn on_peers(&mut self, _peers: &[Shown<'_, P, H>]) -> Verdict {
        Ok(())
    }
}
