//! The registry of every protocol that a scenario (a TOML file that describes a simulation) can
//! name.
//!
//! The command line and the Python package take their protocols from here. Each entry (a *row*)
//! instantiates the simulator for its protocol. The entries are kept outside the *lab*
//! (`peerglass-lab`, which runs scenarios), so that adding one does not rebuild it.
//!
//! ```
//! use peerglass_lab::Scenario;
//!
//! let text = "title = 'Five'\nprotocol = 'swim'\npeers = 5\nduration = '60 s'";
//! let scenario = Scenario::parse_about(text, "five.toml".as_ref(), peerglass_catalog::protocols())?;
//! assert_eq!(scenario.protocol.map(|protocol| protocol.name()), Some("swim"));
//! # Ok::<(), peerglass_lab::scenario::ScenarioError>(())
//! ```
//!
//! To use a protocol of your own beside these, append its [`row`] to
//! a copy of [`protocols`] and pass that list to the lab.
//!
//! # Terms
//!
//! Each protocol has a `Subject`: the adapter that lets scenarios run it. Peers are numbered p0, p1
//! and so on. A *replay* is the animation of a recorded run; `show` lists the state that it
//! displays, and `explain` and `narrate` add its sentences. Adapters use these names of the lab and
//! the simulator:
//!
//! | name | meaning |
//! |---|---|
//! | `mistake` | validates the settings; returns the invalid key and the error message |
//! | `Operation` | a kind of request in a workload |
//! | `Ask`, `Asked` | the inputs for building one request; a scheduled request |
//! | `Ended` | the end of a request, which succeeded if `well` is set |
//! | `Seen`, `Measure` | a finished run, whose warm-up ends at `from`; a metric computed from it |
//! | `Heard` | a peer's application (its `host`), which stores the events that the peer emits |
//! | `says`, `Breach` | the statement of an invariant; a violation |
//! | `on_look`, `Shown` | a check of the whole simulation's state; one peer in such a check |
//! | `STATE_LAWS` | the invariants that read only the peers, which the model checker can evaluate |
//! | `Checkpoints` | how to copy a running simulation, so that it can be resumed from there |
//! | `Frames` | the wire format of the messages |
//! | `Feature::Contacts` | the bootstrap peers that a scenario gives to a joining peer |
//! | `Span`, `Share` | a duration and a fraction in a scenario file |

mod can;
mod choking;
mod delivery;
mod epidemic;
mod invariant;
mod mesh;
mod mix;
mod pow;
pub mod radio;
mod released;

use std::fmt::Display;
use std::sync::OnceLock;

use peerglass_core::layout::Format;
use peerglass_core::{Cx, Operation, PeerKeys, Protocol};
use peerglass_lab::invariants::{Invariants, ParseInvariantsError};
use peerglass_lab::registry;
use peerglass_lab::runner::AnyProtocol;
use peerglass_lab::subject::row;
use peerglass_lab::summary::{Amount, Measure};

pub use released::laws;

/// The protocols that are not compiled into the lab. Add a new one here, as `row::<ItsSubject>()`
/// or `discovery_row::<ItsProtocol>()`.
const ROWS: &[&dyn AnyProtocol] = &[
    row::<mesh::Crowd>(),
    row::<mix::Mixnet>(),
    row::<epidemic::Config>(),
    row::<can::Config>(),
    row::<pow::Config>(),
    row::<choking::Config>(),
];

/// Returns every protocol. The first, file sharing, is the default of a scenario that names none.
#[must_use]
pub fn protocols() -> &'static [&'static dyn AnyProtocol] {
    // A `LazyLock` would refer to the rows, and the unit tests would then compile their simulators.
    static ALL: OnceLock<Vec<&dyn AnyProtocol>> = OnceLock::new();
    ALL.get_or_init(|| [registry::PROTOCOLS, ROWS].concat())
}

/// Returns the wire formats of all protocols, by their names in records.
#[must_use]
pub fn formats() -> Vec<(&'static str, &'static Format)> {
    registry::formats_of(protocols())
}

/// Parses comma-separated names of invariants of any protocol, or `all`.
///
/// # Errors
/// Fails at the first unknown name.
pub fn invariants(text: &str) -> Result<Invariants, ParseInvariantsError> {
    Invariants::parse_about(text, protocols())
}

/// Returns measures from their names, amounts and descriptions.
fn measures<const N: usize>(rows: [(&'static str, Amount, &'static str); N]) -> Vec<Measure> {
    let measure = |(name, amount, says)| Measure { name, amount, says };
    rows.map(measure).into()
}

/// Returns the error for the first key whose requirement is not met. A row is the key, whether its
/// value is valid, and what it must be.
fn first_unmet(rows: &[(&'static str, bool, &str)]) -> Option<(&'static str, String)> {
    let (key, _, requirement) = rows.iter().find(|(_, is_valid, _)| !is_valid)?;
    Some((key, format!("`{key}` must be {requirement}")))
}

/// Records a decision (`says`) and its reason (`why`). Replays stop at decisions.
fn explain<P: Protocol>(
    cx: &mut Cx<'_, P>,
    decision: &'static str,
    says: impl Display,
    why: impl Display,
) {
    let protocol = "decisions";
    let number = 1;
    cx.step(Operation { protocol, number }, |step| {
        let step = step.named(decision).with("why", why.to_string());
        step.with("says", says.to_string())
    });
}

/// Records a sentence for replays: the peer's name, followed by `says`. It belongs to no traced
/// operation. A real node omits it, because it only repeats an event or a message.
fn narrate<P: Protocol>(cx: &mut Cx<'_, P>, name: &'static str, says: impl Display) {
    if matches!(cx.acquaintances(), PeerKeys::Known(table) if !table.is_simulated()) {
        return;
    }
    let protocol = "decisions";
    let number = 0;
    cx.step(Operation { protocol, number }, |step| {
        step.named(name).with("says", says.to_string())
    });
}

fn mean(values: impl Iterator<Item = f64>) -> Option<f64> {
    let values = Vec::from_iter(values);
    (!values.is_empty()).then(|| peerglass_sim::statistics::mean(&values))
}
