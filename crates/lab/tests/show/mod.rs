//! State records: the state that they add up to is the peers' true state, in every protocol.

#![allow(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod engine;
mod files;
mod protocols;
mod views;

use std::collections::BTreeMap;
use std::path::Path;

use peerglass_core::describe::Step;
use peerglass_core::{Peer, PeerKeys, Show, Shown, Time, Value};
use peerglass_lab::Scenario;
use peerglass_trace::internal::corrected;
use peerglass_trace::{Capture, Record, What};

use crate::keep::Keep;

/// One peer's state: the last step of each field and part.
#[derive(Clone, Debug, Default, PartialEq)]
struct State(BTreeMap<(String, String), Entry>);

type Entry = (&'static str, BTreeMap<&'static str, Value>);

impl State {
    /// The state that `show` lists now, without any history.
    fn fresh(peer: Peer, show: impl FnOnce(&mut Show<'_>)) -> Self {
        let mut state = Self::default();
        let keys = PeerKeys::derived(0);
        Shown::default().update(Time::ZERO, peer, keys, show, |told| state.apply(&told.step));
        state
    }

    /// The state of `peer` after `records`.
    fn recorded(peer: Peer, records: &[Record]) -> Self {
        let mut state = Self::default();
        let own = records.iter().filter(|record| record.peer == peer);
        own.for_each(|record| state.add(record));
        state
    }

    fn add(&mut self, record: &Record) {
        if let (What::Step { step, .. }, true) = (&record.what, record.is_state())
            && corrected(&record.what).is_none()
        {
            self.apply(step);
        }
    }

    fn apply(&mut self, step: &Step) {
        let text = |name| step.fields.get(name).map(|value| value.to_string());
        let key = (text("field").unwrap(), text("part").unwrap_or_default());
        if step.name == "gone" {
            assert!(self.0.remove(&key).is_some(), "{key:?} was not shown");
            return;
        }
        // The remaining time of a countdown depends on when it is shown.
        let fields = step.fields.iter().filter(|field| field.name != "left");
        let fields = fields.map(|field| (field.name, field.value.to_value()));
        let entry = (step.name, fields.collect());
        let before = self.0.insert(key, entry.clone());
        assert_ne!(before, Some(entry), "only changes are recorded");
    }

    /// The value `name` of the entry for `field` and `part`.
    fn get(&self, field: &str, part: &str, name: &str) -> Option<Value> {
        let (_, fields) = self.0.get(&(field.to_owned(), part.to_owned()))?;
        fields.get(name).cloned()
    }
}

fn list<T: Into<Value>>(values: impl IntoIterator<Item = T>) -> Option<Value> {
    Some(Value::List(values.into_iter().map(Into::into).collect()))
}

/// Returns the findings of a scenario as text, and its records.
fn run(text: &str, capture: Capture) -> (String, Vec<Record>) {
    let scenario = Scenario::parse(text, Path::new("show.toml"));
    let scenario = scenario.unwrap_or_else(|error| panic!("{error}"));
    let records = Keep::new(capture);
    let mut run = scenario.start(1, Box::new(records.clone()), None).unwrap();
    run.run(1, &mut |_| true);
    assert_eq!(run.panics(), []);
    (format!("{:?}", run.findings()), records.take())
}
