//! `[watch]`: optional metrics beyond the outcomes of operations: load distribution, how fast new
//! peers find contacts, the overlay graph, and its resilience to crashes and partitions.
//!
//! ```text
//!   simulation ──records──▶ Watching ─┬─▶ Load, Contacts: counted as they come
//!                                     └─▶ the recorder that the run has anyway
//!   findings ◀── Watched ◀── at the end
//! ```
//!
//! The metrics are computed from the same records as in a recorded run, but no record is kept. This
//! costs time, so it is done only if the scenario requests it.
//!
//! | module | measures |
//! |---|---|
//! | `load` | messages and bytes per peer, and their imbalance |
//! | `contacts` | the overlay: time to find contacts, their number, and the graph's structure |
//! | `breaking` | how many peers can fail before the overlay is disconnected |
//! | `healing` | recovery from a partition |

mod breaking;
mod contacts;
mod healing;
mod load;

use std::cell::RefCell;
use std::fmt;
use std::io;
use std::rc::Rc;

use peerglass_core::Time;
use peerglass_sim::{Panic, Stats, Violation};
use peerglass_trace::{Capture, Record, Recorder, Totals};
use serde::de::value::MapAccessDeserializer;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use crate::runner::Runner;
use crate::stepping::Controls;
use crate::summary::Findings;

pub use breaking::Breaking;
pub use contacts::ContactReport;
pub use healing::Healing;
pub use load::{LoadReport, Spread};

use contacts::Contacts;
use load::Load;

/// `[watch]`: what is measured besides.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct WatchSpec {
    /// Messages and bytes of each peer.
    pub load: bool,
    /// Who knows whom.
    pub contacts: bool,
    /// A newcomer knows enough others when it knows so many.
    pub enough: u32,
}

impl Default for WatchSpec {
    fn default() -> Self {
        Self {
            load: true,
            contacts: true,
            enough: 20,
        }
    }
}

impl WatchSpec {
    /// `watch = true` is all of it, as `watch = {}` is.
    pub(crate) fn read<'de, D: Deserializer<'de>>(given: D) -> Result<Option<Self>, D::Error> {
        given.deserialize_any(Given)
    }
}

/// Reads [`WatchSpec`] where a yes or no may stand too.
struct Given;

impl<'de> Visitor<'de> for Given {
    type Value = Option<WatchSpec>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("`watch = true`, or a table [watch] with `load`, `contacts` or `enough`")
    }

    fn visit_bool<E>(self, wanted: bool) -> Result<Self::Value, E> {
        Ok(wanted.then(WatchSpec::default))
    }

    fn visit_map<A: MapAccess<'de>>(self, table: A) -> Result<Self::Value, A::Error> {
        WatchSpec::deserialize(MapAccessDeserializer::new(table)).map(Some)
    }
}

/// What was measured.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Watched {
    /// How the work was spread.
    #[serde(flatten)]
    pub load: Option<LoadReport>,
    /// Who knew whom.
    #[serde(flatten)]
    pub contacts: Option<ContactReport>,
}

impl Watched {
    /// One that has every number which such a `[watch]` can give.
    pub(crate) fn to_come(spec: WatchSpec) -> Self {
        Self {
            load: spec.load.then(LoadReport::default),
            contacts: spec.contacts.then(ContactReport::to_come),
        }
    }
}

impl fmt::Display for Watched {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.load.iter().try_for_each(|load| load.fmt(f))?;
        self.contacts
            .iter()
            .try_for_each(|contacts| contacts.fmt(f))
    }
}

/// What is counted as records come.
struct Counts {
    load: Option<Load>,
    contacts: Option<Contacts>,
}

impl Counts {
    fn new(spec: WatchSpec) -> Self {
        Self {
            load: spec.load.then(Load::default),
            contacts: spec.contacts.then(|| Contacts::new(spec.enough)),
        }
    }

    fn wants(&self) -> Capture {
        let some = |wanted: bool, capture| if wanted { capture } else { Capture::Off };
        some(self.load.is_some(), Capture::Summary)
            .with(some(self.contacts.is_some(), Capture::Operations))
    }

    fn see(&mut self, record: &Record) {
        self.load.iter_mut().for_each(|load| load.see(record));
        let contacts = self.contacts.iter_mut();
        contacts.for_each(|contacts| contacts.see(record));
    }

    fn report(&self) -> Watched {
        Watched {
            load: self.load.as_ref().map(Load::report),
            contacts: self.contacts.as_ref().map(Contacts::report),
        }
    }
}

/// A recorder through which all records go.
struct Watching {
    counts: Rc<RefCell<Counts>>,
    inner: Box<dyn Recorder>,
    /// How much of each record is for the inner one.
    share: Capture,
    wants: Capture,
}

impl Recorder for Watching {
    fn wants(&self) -> Capture {
        self.wants
    }

    fn record(&mut self, record: &Record) {
        self.counts.borrow_mut().see(record);
        if self.share == self.wants {
            self.inner.record(record);
        } else if let Some(record) = self.share.of(record) {
            self.inner.record(&record);
        }
    }

    fn error(&self) -> Option<&io::Error> {
        self.inner.error()
    }

    fn finish(&mut self) -> io::Result<()> {
        self.inner.finish()
    }
}

/// Has `start` begin a run whose records are watched.
pub(crate) fn run<E>(
    spec: WatchSpec,
    inner: Box<dyn Recorder>,
    start: impl FnOnce(Box<dyn Recorder>) -> Result<Box<dyn Runner>, E>,
) -> Result<Box<dyn Runner>, E> {
    let counts = Counts::new(spec);
    let share = inner.wants();
    let wants = counts.wants().with(share);
    let counts = Rc::new(RefCell::new(counts));
    let run = start(Box::new(Watching {
        counts: Rc::clone(&counts),
        inner,
        share,
        wants,
    }))?;
    Ok(Box::new(WatchedRun { run, counts }))
}

/// A run whose findings tell what was watched too.
struct WatchedRun {
    run: Box<dyn Runner>,
    counts: Rc<RefCell<Counts>>,
}

impl Runner for WatchedRun {
    fn run(&mut self, threads: usize, progress: &mut dyn FnMut(Time) -> bool) -> Option<Violation> {
        self.run.run(threads, progress)
    }

    fn findings(&self) -> Findings {
        self.run.findings().with(self.counts.borrow().report())
    }

    fn now(&self) -> Time {
        self.run.now()
    }

    fn stats(&self) -> Stats {
        self.run.stats()
    }

    fn totals(&self) -> Totals {
        self.run.totals()
    }

    fn panics(&self) -> Vec<Panic> {
        self.run.panics()
    }

    fn is_recorded(&self) -> bool {
        self.run.is_recorded()
    }

    fn finish(self: Box<Self>) -> io::Result<()> {
        self.run.finish()
    }

    fn controls(&mut self) -> Option<&mut dyn Controls> {
        self.run.controls()
    }
}
