//! [`Request`]: which search the package asks for, and the JSON form of a script.

use std::sync::Arc;
use std::time::Duration;

use peerglass_check::hunt::Hunt;
use peerglass_check::script::{Act, Cue, Origin, Partition};
use peerglass_check::{Limits, Model, Surprise};
use peerglass_lab::internal::stream_threshold;
use peerglass_lab::scenario::BandwidthSpec;
use pyo3::prelude::*;
use serde::{Deserialize, Serialize};

use crate::error::PeerglassError;

/// `peerglass._search.Request`.
#[derive(FromPyObject)]
pub(crate) struct Request {
    max_faults: u32,
    kinds: Vec<String>,
    fifo: bool,
    permanent_crashes: bool,
    /// Whether the scenario has `bandwidth = "max-min"`.
    is_max_min: bool,
    pub(super) rngs: Py<PyAny>,
    states: usize,
    events: Option<u32>,
    pub(super) goal: Option<Py<PyAny>>,
    /// Makes it a random search.
    seed: Option<u64>,
    /// Makes it a repetition of these events.
    script: Option<String>,
    /// Gets the number of states or runs so far, and returns whether to go on.
    pub(super) go_on: Py<PyAny>,
}

pub(super) enum Method {
    Check(Limits),
    Hunt(Hunt),
    Follow(Hunt, Vec<Cue>),
}

impl Request {
    pub(super) fn model(&self) -> Model {
        let mut model = Model::default();
        (model.fifo, model.permanent_crashes) = (self.fifo, self.permanent_crashes);
        model
    }

    pub(super) fn stream_threshold(&self) -> u64 {
        stream_threshold(match self.is_max_min {
            true => BandwidthSpec::MaxMin,
            false => BandwidthSpec::Queue,
        })
    }

    /// Returns a fault that the search injects into packets, and not into streams.
    pub(super) fn fault_of_packets(&self) -> Option<&'static str> {
        let injects = |kind: Surprise| self.max_faults > 0 && self.has(kind.name());
        if injects(Surprise::Lost) {
            Some("loss")
        } else if injects(Surprise::Copied) {
            Some("duplication")
        } else {
            (!self.fifo).then_some("reordering")
        }
    }

    fn has(&self, kind: &str) -> bool {
        self.kinds.iter().any(|it| it == kind)
    }

    pub(super) fn method(&self, progress_within: Option<Duration>) -> PyResult<Method> {
        let mut kinds: Vec<Surprise> = Limits::default().kinds;
        kinds.retain(|kind| self.has(kind.name()));
        let mut hunt = Hunt::default();
        hunt.model = self.model();
        hunt.patience = progress_within.unwrap_or(hunt.patience);
        Ok(match (&self.script, self.seed) {
            (Some(script), _) => Method::Follow(hunt, parse(script)?),
            (None, Some(seed)) => {
                (hunt.seed, hunt.max_faults) = (seed, self.max_faults);
                (hunt.kinds, hunt.has_partitions) = (kinds, self.has("partition"));
                Method::Hunt(hunt)
            }
            (None, None) => Method::Check(Limits {
                surprises: self.max_faults,
                kinds,
                states: self.states,
                events: self.events.unwrap_or(u32::MAX),
            }),
        })
    }
}

/// A cue in a saved counterexample (docs/reference/checking.md). It is stored: only add to it.
#[derive(Serialize, Deserialize)]
struct Saved {
    #[serde(flatten)]
    what: What,
    peer: u32,
    outcome: u32,
    salt: u32,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "what", rename_all = "snake_case")]
enum What {
    Start,
    Ask,
    Crash,
    Timer {
        timer: u32,
        timely: bool,
        early: bool,
    },
    Deliver {
        sent_by: u32,
        nth: u32,
    },
    Duplicate {
        sent_by: u32,
        nth: u32,
    },
    Lose {
        sent_by: u32,
        nth: u32,
    },
    Partition {
        from: Vec<u32>,
        to: Vec<u32>,
        one_way: bool,
        lasting: bool,
    },
    Heal,
}

pub(super) fn to_json(script: &[Cue]) -> String {
    let saved = script.iter().map(|cue| Saved {
        what: match cue.act.clone() {
            Act::Start => What::Start,
            Act::Ask => What::Ask,
            Act::Crash => What::Crash,
            Act::Fire {
                timer,
                is_timely: timely,
                is_early: early,
            } => What::Timer {
                timer,
                timely,
                early,
            },
            Act::Deliver(Origin {
                cue: sent_by, nth, ..
            }) => What::Deliver { sent_by, nth },
            Act::Copy(Origin {
                cue: sent_by, nth, ..
            }) => What::Duplicate { sent_by, nth },
            Act::Lose(Origin {
                cue: sent_by, nth, ..
            }) => What::Lose { sent_by, nth },
            Act::Partition(Some(it)) => What::Partition {
                from: it.from.clone(),
                to: it.to.clone(),
                one_way: it.is_one_way,
                lasting: it.is_lasting,
            },
            Act::Partition(None) => What::Heal,
            other => unreachable!("{other:?} has no saved form"),
        },
        peer: cue.peer,
        outcome: cue.outcome,
        salt: cue.salt,
    });
    serde_json::to_string(&Vec::from_iter(saved)).expect("numbers and names are valid JSON")
}

fn parse(json: &str) -> PyResult<Vec<Cue>> {
    let events: Vec<serde_json::Value> = serde_json::from_str(json)
        .map_err(|_| PeerglassError::new_err("its `events` are no list"))?;
    let cue = |(event, number): (serde_json::Value, usize)| {
        let saved = Saved::deserialize(event)
            .map_err(|why| PeerglassError::new_err(format!("event {number} is damaged: {why}")))?;
        let act = match saved.what {
            What::Start => Act::Start,
            What::Ask => Act::Ask,
            What::Crash => Act::Crash,
            What::Timer {
                timer,
                timely: is_timely,
                early: is_early,
            } => Act::Fire {
                timer,
                is_timely,
                is_early,
            },
            What::Deliver { sent_by: cue, nth } => Act::Deliver(Origin::new(cue, nth)),
            What::Duplicate { sent_by: cue, nth } => Act::Copy(Origin::new(cue, nth)),
            What::Lose { sent_by: cue, nth } => Act::Lose(Origin::new(cue, nth)),
            What::Partition {
                from,
                to,
                one_way,
                lasting,
            } => {
                let mut partition = Partition::default();
                (partition.from, partition.to) = (from, to);
                (partition.is_one_way, partition.is_lasting) = (one_way, lasting);
                Act::Partition(Some(Arc::new(partition)))
            }
            What::Heal => Act::Partition(None),
        };
        Ok(Cue::new(saved.peer, act, saved.outcome, saved.salt))
    };
    events.into_iter().zip(0..).map(cue).collect()
}

/// Raises unless `json` is a script.
#[pyfunction]
pub(crate) fn check_script(json: &str) -> PyResult<()> {
    parse(json).map(drop)
}
