//! Scenarios and experiments in the deterministic simulator.
//!
//! ```
//! use peerglass_workbench::lab::{self, Findings, Options, Scenario};
//!
//! let text = r#"
//!     title = "Ten lookups"
//!     peers = 50
//!     duration = "30 s"
//!     lookup = [{ count = 10, at = "20 s" }]
//! "#;
//! let scenario = Scenario::parse_about(text, "lookups.toml".as_ref(), lab::protocols())?;
//! let outcome = lab::run(scenario, &Options::default(), |_time| {})?;
//! println!("{}", outcome.summary);
//!
//! let Findings::Files(summary) = outcome.summary else { panic!("not the default protocol") };
//! assert_eq!(summary.lookups.map(|lookups| lookups.ended), Some(10));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! | to | use |
//! |---|---|
//! | check invariants during a run | [`Options::laws`], [`invariants`] |
//! | record a run and read it | [`Options::out`], [`Recorded`] |
//! | compare variants over many seeds | [`Experiment`] |
//! | inject random faults and shrink a failure | [`hunt`] |
//! | model-check a few peers | [`search`] |
//! | name your own protocol in a scenario | [`Subject`], [`row`] |
//!
//! A [`Subject`] is deserialized from its table in the scenario. Without a dependency of your own
//! on Serde, derive `peerglass_workbench::serde::Deserialize` with
//! `#[serde(crate = "peerglass_workbench::serde")]`.

pub use peerglass_archive::{Recorded, RecordedError};
pub use peerglass_catalog::{invariants, protocols};
pub use peerglass_lab::experiment::{self, Experiment};
pub use peerglass_lab::invariants::{Invariants, ParseInvariantsError};
pub use peerglass_lab::runner::AnyProtocol;
pub use peerglass_lab::subject::{self, Subject, row};
pub use peerglass_lab::summary::{self, Findings};
pub use peerglass_lab::{Scenario, ScenarioError, Violation, hunt, scenario, search, units};
pub use peerglass_runner::{
    Broken, Options, Outcome, RunError, Window, record_violation, run, run_window,
};
pub use peerglass_trace::{Capture, Filter};

// Released names.
pub use {Invariants as Laws, ParseInvariantsError as ParseLawsError, invariants as laws};
