//! Scenarios and experiments in the deterministic simulator.
//!
//! ```
//! use peerglass::lab::{self, Findings, Options, Scenario};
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
//! A [`Subject`] adapts a protocol to scenarios, and is deserialized from its table in the
//! scenario. Without a dependency of your own on Serde, derive `peerglass::serde::Deserialize` with
//! `#[serde(crate = "peerglass::serde")]`.

pub use peerglass_runs::{RealOutcome, run_real};
pub use peerglass_workbench::lab::*;
