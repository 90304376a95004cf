//! File sharing: the recorded routing tables and blocks equal the peers' at every state check.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Mutex};

use peerglass_core::{Peer, Protocol, Value};
use peerglass_lab::host::LabHost;
use peerglass_lab::invariants::{Invariants, WatchedRun};
use peerglass_lab::{Run, Scenario};
use peerglass_sim::invariants::{Verdict, View};
use peerglass_sim::{Host, Invariant};
use peerglass_stack::Stack;
use peerglass_trace::{Capture, Counting, Record};

use super::{State, list};

#[derive(Default)]
struct Truth {
    states: BTreeMap<Peer, State>,
    /// The fields that were compared.
    compared: Arc<Mutex<BTreeSet<String>>>,
}

impl Invariant<Stack, LabHost> for Truth {
    fn name(&self) -> &'static str {
        "state"
    }

    fn says(&self) -> &'static str {
        "the recorded state is that of the peers"
    }

    fn on_record(&mut self, record: &Record) -> Verdict {
        self.states.entry(record.peer).or_default().add(record);
        Ok(())
    }

    fn on_look(&mut self, view: &View<'_, Stack, LabHost>) -> Verdict {
        for (peer, stack) in view.peers().filter(|(peer, _)| view.has_joined(*peer)) {
            let state = &self.states[&peer];
            let host = view.host(peer).unwrap();
            let fresh = State::fresh(peer, |show| {
                stack.show(view.config(), show);
                host.show(show);
            });
            assert_eq!(*state, fresh, "{peer} at {}", view.now());
            let table = stack.kad().table();
            for index in 0..table.buckets() {
                let contacts = list(table.bucket(index).map(|contact| contact.peer));
                assert_eq!(state.get("table", &index.to_string(), "peers"), contacts);
            }
            let is_whole = matches!(
                state.get("blocks", "", "solid"),
                Some(Value::List(cells)) if !cells.contains(&Value::Bool(false))
            );
            assert_eq!(is_whole, host.has_whole(0), "{peer} at {}", view.now());
            let fields = state.0.keys().map(|(field, _)| field.clone());
            self.compared.lock().unwrap().extend(fields);
        }
        Ok(())
    }
}

/// Compares through a whole run, and returns the fields that were compared.
fn compare(lab: &str, peers: u32) -> BTreeSet<String> {
    let labs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../labs");
    let scenario = Scenario::load(&labs.join(lab)).unwrap().with_peers(peers);
    let invariants: Invariants = "panic,silence".parse().unwrap();
    let recorder = Counting::new(Capture::Operations);
    let mut run: WatchedRun<Counting> = Run::watched(scenario, 1, recorder, &invariants).unwrap();
    let truth = Truth::default();
    let compared = Arc::clone(&truth.compared);
    run.under(Box::new(truth));
    assert_eq!(run.run_watched(|_| true), None);
    compared.lock().unwrap().clone()
}

#[test]
fn a_swarm_shows_its_blocks_and_the_rates_of_its_sources() {
    let fields = compare("rarest-first.toml", 25);
    for field in ["table", "role", "blocks", "sources"] {
        assert!(fields.contains(field), "{field} in {fields:?}");
    }
}

#[test]
fn no_fault_makes_the_records_differ_from_the_state() {
    assert!(compare("bad-day.toml", 60).contains("table"));
}
