//! [`Checkpoints`]: functions that copy a run, and an estimate of a copy's size.

use peerglass_core::Protocol;
use peerglass_sim::{Simulation, Stats, Watch};
use peerglass_trace::{Off, Recorder, Totals};

use crate::heard::Heard;

/// A simulation between two events. It has no recorder, so it can move between threads.
pub(crate) type Paused<P, H> = Simulation<P, H, Off>;

/// A simulation with the recorder type of all runs, for which the event loop is compiled.
pub(crate) type Running<P, H> = Simulation<P, H, Watch<P, H, Box<dyn Recorder>>>;

/// The functions that copy runs of the protocol `P`
/// ([`Subject::checkpoints`](crate::subject::Subject::checkpoints)).
pub struct Checkpoints<P: Protocol, H = Heard<P>> {
    pub(crate) copy: fn(&Paused<P, H>) -> Paused<P, H>,
    /// Copies a run in progress, without its recorder and its invariants.
    pub(crate) copy_running: fn(&Running<P, H>) -> Paused<P, H>,
    /// The bytes that each emitted event adds to a peer, for the memory estimate.
    pub(crate) bytes_per_event: u64,
}

impl<P: Protocol<Command: Clone> + Clone, H: Clone> Checkpoints<P, H> {
    /// Copies peers, messages and commands with [`Clone`]. A clone must not share mutable state
    /// with its original, such as an `Arc<Mutex<_>>`, unless that only caches a pure function. The
    /// same holds for the `Config`, which all copies share.
    #[must_use]
    pub fn by_cloning() -> Self {
        Self {
            copy: |simulation| simulation.fork(Off),
            copy_running: |simulation| {
                let unwatched = Watch::under_no_law(Box::new(Off) as Box<dyn Recorder>);
                simulation.fork(unwatched).with_recorder(Off)
            },
            bytes_per_event: EVENT_BYTES,
        }
    }

    /// Sets the bytes that each emitted event adds to a peer, for the memory estimate.
    #[must_use]
    pub(crate) fn with_bytes_per_event(self, bytes_per_event: u64) -> Self {
        Self {
            bytes_per_event,
            ..self
        }
    }
}

/// Typical heap bytes of a peer (including the fields that it reports to `Protocol::show`), of a
/// pending input, and of an emitted event.
const PEER_BYTES: u64 = 2_500;
const PENDING_BYTES: u64 = 64;
const EVENT_BYTES: u64 = 100;

/// Estimates the bytes of a copy. The engine knows the size of its array of peers and of its event
/// queue, but not what they point to. `crates/runner/tests/memory.rs` compares the estimate with
/// allocations.
pub(crate) fn memory(stats: &Stats, totals: &Totals, bytes_per_event: Option<u64>) -> u64 {
    let events: u64 = totals.events().iter().map(|(_, count)| count).sum();
    stats.memory as u64
        + stats.peers as u64 * PEER_BYTES
        // Packets queued in links do not count as pending events.
        + (stats.pending as u64).max(stats.in_flight) * PENDING_BYTES
        + events * bytes_per_event.unwrap_or(EVENT_BYTES)
}
