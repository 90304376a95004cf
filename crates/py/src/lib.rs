//! The native extension module of the Python package.
//!
//! It contains only what must be Rust: running scenarios, experiments, nodes and protocols,
//! searching their runs, reading records and exporting tables. The public API is
//! `python/peerglass`, which imports this module as `peerglass._native`. Long calls release the GIL
//! and periodically check for signals such as Ctrl-C.
//!
//! In this crate's names, a *class* is a user's Python protocol, and an *ask* is a numbered command
//! from a peer's application. A *step* is a decision that a handler records for traces. A *hunt* is
//! a random search, and a *gap* is a reason why a search skipped runs. `says` is the text of an
//! invariant or of its violation, and `told` holds the events that a peer has emitted to its
//! application. A run is *at rest* when it is quiescent.
//!
//! The *lab* (`peerglass_lab`) runs scenarios, and a *subject* is its adapter for one protocol.
//! `Heard` is its simulated application, which collects a peer's events, and `Seen` a finished run.
//! A class's *ledger* holds the state that spans all peers of a run. `Data` is a Python value
//! copied into Rust. Its `Message` variant holds an instance of a Python class, as the class's
//! *shape* (name and fields) and the instance's *parts* (field values).
//!
//! A run's trace consists of *records*, and the *capture level* selects their detail. A *replay* is
//! the trace as tables for the viewer, and a *frame* is one moment of it. A peer *shows* named
//! fields of its state there; a *part* of a field is one row or node of it. The *walk* of an
//! operation is its steps as text.
//!
//! An asynchronous method returns a cancellable `Call`, and passes its result to the callback
//! `done`. `raise(doing, why)` builds the exception "cannot {doing}: {why}". The *grader* tests
//! students' solutions of assignments.

// Shared modules have parts that only nodes and worlds use. The default build finds dead code.
#![cfg_attr(not(feature = "net"), allow(dead_code))]

#[cfg(any(feature = "files", feature = "net"))]
mod call;
mod check;
mod class;
#[cfg(feature = "command")]
mod command;
mod contacts;
mod context;
mod csv;
mod data;
mod discovery;
mod error;
mod experiment;
#[cfg(feature = "files")]
mod files;
mod forgery;
mod found;
mod history;
mod interrupt;
mod invariants;
mod key_path;
mod ledger;
mod message;
#[cfg(feature = "net")]
mod net;
#[cfg(feature = "net")]
mod node;
mod object;
mod on_demand;
mod peer;
mod protocol;
mod receipts;
mod recorded;
mod replay;
mod rest;
mod row_limit;
#[cfg(any(feature = "files", feature = "net"))]
mod runtime;
mod scenario_file;
#[cfg(feature = "files")]
mod settings;
mod sharing;
mod show;
mod simulate;
mod stepping;
mod subject;
mod table;
mod text;
mod thread_bound;
mod topology;
mod violation;
mod work;
#[cfg(feature = "net")]
mod world;

use pyo3::prelude::*;

/// The command line's allocator, without which a simulation takes a seventh longer. It is tested
/// alongside the allocators of PyArrow and Polars on Linux only.
#[cfg(target_os = "linux")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The native module that `python/peerglass` imports.
#[pymodule(gil_used = true)]
mod _native {
    #[cfg(any(feature = "files", feature = "net"))]
    #[pymodule_export]
    use super::call::Call;
    #[cfg(all(unix, any(feature = "files", feature = "net")))]
    #[pymodule_export]
    use super::call::completions::Completions;
    #[pymodule_export]
    use super::check::{
        built_in::{follow_order, hunt_by_simulation, move_case, search_built_in},
        external::judge_world,
        request::{assumptions, check_script, fault_kinds},
        search,
    };
    #[cfg(feature = "command")]
    #[pymodule_export]
    use super::command::run_command;
    #[pymodule_export]
    use super::context::Context;
    #[pymodule_export]
    use super::csv::to_csv;
    #[pymodule_export]
    use super::error::{PeerglassError, redact};
    #[pymodule_export]
    use super::experiment::{Comparison, Experiment, Rows};
    #[cfg(feature = "files")]
    #[pymodule_export]
    use super::files::{ClosedError, Files, InvalidInputError, NotFoundError, open_files};
    #[pymodule_export]
    use super::history::History;
    #[pymodule_export]
    use super::message::Message;
    #[cfg(feature = "net")]
    #[pymodule_export]
    use super::node::{Node, identity_in};
    #[pymodule_export]
    use super::on_demand::{FirstRunLog, LoggedReplay, OnDemand};
    #[pymodule_export]
    use super::peer::Peer;
    #[pymodule_export]
    use super::recorded::Recorded;
    #[pymodule_export]
    use super::replay::{Replay, player_source};
    #[pymodule_export]
    use super::row_limit::available_memory;
    #[pymodule_export]
    use super::scenario_file::move_scenario;
    #[cfg(feature = "files")]
    #[pymodule_export]
    use super::settings::Settings;
    #[pymodule_export]
    use super::simulate::{
        builtin_invariants, check_expected, check_scenario, decode, expand_fault, is_saved_case,
        protocol_names, scenario_to_toml, simulate,
    };
    #[pymodule_export]
    use super::stepping::{LiveRows, Packet, Stepper};
    #[pymodule_export]
    use super::subject::members_of;
    #[pymodule_export]
    use super::table::Table;
    #[pymodule_export]
    use super::text::{as_field, as_python_text};
    #[pymodule_export]
    use super::violation::headline;
    #[pymodule_export]
    use super::work::work;
    #[cfg(feature = "net")]
    #[pymodule_export]
    use super::world::NetWorld;

    use super::{Bound, PyModule, PyModuleMethods, PyResult};

    #[pymodule_init]
    fn init(module: &Bound<'_, PyModule>) -> PyResult<()> {
        #[cfg(any(feature = "files", feature = "net"))]
        super::runtime::reseed_after_forks(module.py())?;
        #[cfg(any(feature = "files", feature = "net"))]
        super::call::finish_callbacks_at_exit(module.py())?;
        #[cfg(feature = "net")]
        super::net::register(module)?;
        module.add("BARE_ASSERTION", super::invariants::BARE_ASSERTION)?;
        module.add("__version__", env!("CARGO_PKG_VERSION"))
    }
}
