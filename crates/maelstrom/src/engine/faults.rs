//! Applies the faults of the nemesis to the network and the nodes' processes.

use peerglass_core::internal::stored_text::PeerText;
use peerglass_record::What;

use super::{Engine, Event, NodeState, RngStream, Stop};
use crate::message::Address;
use crate::nemesis::{Fault, Schedule};
use crate::{Nemesis, Test};

/// Returns the schedule of each kind of fault that the test has.
pub(super) fn schedules(test: &Test) -> Vec<Schedule> {
    let kinds = Nemesis::NAMES.into_iter().map(|(_, kind)| kind);
    let chosen = kinds.filter(|kind| test.nemesis.contains(kind));
    let schedule = |kind| Schedule::new(kind, test, RngStream::Faults.rng(test, kind as usize));
    chosen.map(schedule).collect()
}

impl Engine<'_> {
    pub(super) fn begin_faults(&mut self) {
        self.record_loss(false);
        for (_, kind) in Nemesis::NAMES {
            self.plan_fault(kind);
        }
    }

    pub(super) fn end_loss(&mut self) {
        self.network.make_reliable();
        self.record_loss(true);
    }

    fn plan_fault(&mut self, kind: Nemesis) {
        let schedule = self.schedules.iter_mut().find(|it| it.kind == kind);
        if let Some(fault) = schedule.and_then(Iterator::next) {
            let at = self.start + fault.start;
            self.queue.push(at, Event::Begin(Box::new(fault)));
        }
    }

    pub(super) fn begin_fault(&mut self, fault: Fault) {
        let end = self.start + fault.end;
        self.set_cuts(&fault, true);
        for &node in &fault.nodes {
            let what = if fault.kind == Nemesis::Kill {
                self.kill(node);
                let why = "crash".into();
                What::Down { why }
            } else {
                self.set_paused(node, true);
                What::Fault {
                    name: "freeze",
                    detail: PeerText::Paused(end.since(self.now)).to_string().into(),
                }
            };
            self.records.add(self.now, Address::Node(node), None, what);
        }
        self.log_fault(&fault, 0);
        if let Some(store) = self.store.as_mut().filter(|_| !fault.is_empty()) {
            store.fault(self.now, end);
        }
        // A write during the test's last partition reaches all nodes only if it is retransmitted.
        if fault.is_final_split {
            self.plan_update();
        }
        self.queue.push(end, Event::End(Box::new(fault)));
    }

    pub(super) fn end_fault(&mut self, fault: &Fault) -> Result<(), Stop> {
        self.log_fault(fault, 1);
        self.set_cuts(fault, false);
        for &node in &fault.nodes {
            if fault.kind == Nemesis::Kill {
                let process = self.program.start(self.now, self.seeds.bits() as u32)?;
                self.nodes[node].process = Some(process);
                self.set_up(node);
            } else {
                self.set_paused(node, false);
                self.release(node)?;
                self.plan_wake(node);
            }
        }
        self.plan_fault(fault.kind);
        Ok(())
    }

    fn kill(&mut self, node: usize) {
        self.nodes[node].kill();
        self.clients.cancel_setup(node);
        self.discard_held(node);
        self.states[node] = NodeState::default();
    }

    fn set_paused(&mut self, node: usize, is_paused: bool) {
        self.states[node].is_paused = is_paused && !self.nodes[node].is_killed();
        // In virtual time, a paused node gets no turns, so its process need not be suspended.
        if !self.test.virtual_time {
            self.nodes[node].set_paused(is_paused);
        }
    }

    fn set_cuts(&mut self, fault: &Fault, is_cut: bool) {
        for cut in &fault.cuts {
            self.network.set_cut(cut, is_cut);
            let now = self.now;
            let sides = [&cut[0][..], &cut[1][..]];
            self.records.link_fault(now, "cut", "cut", sides, !is_cut);
        }
    }

    fn record_loss(&mut self, is_over: bool) {
        let all = Vec::from_iter(0..self.nodes.len());
        let now = self.now;
        let sides = [&all[..]; 2];
        for (name, effect, probability) in [
            ("loss", "loss", self.test.loss),
            ("duplicate", "duplication", self.test.duplication),
        ] {
            if probability > 0.0 {
                let effect = format!("{effect} of {probability}");
                self.records.link_fault(now, name, &effect, sides, is_over);
            }
        }
    }

    /// Adds the beginning (0) or the end (1) of a fault to the log and the history.
    fn log_fault(&mut self, fault: &Fault, edge: usize) {
        if fault.is_empty() {
            return;
        }
        let names = |nodes: &[usize]| {
            Vec::from_iter(nodes.iter().map(|node| self.test.nodes[*node].as_str())).join(" ")
        };
        let f = match fault.kind {
            Nemesis::Partition | Nemesis::OneWay => ["start-partition", "stop-partition"][edge],
            Nemesis::Kill => ["kill", "start"][edge],
            Nemesis::Pause => ["pause", "resume"][edge],
        };
        let description = match &fault.cuts[..] {
            [] => names(&fault.nodes),
            [[from, to]] => format!("{} cannot reach {}", names(from), names(to)),
            [[few, rest], _] => format!("{} | {}", names(few), names(rest)),
            _ => "each node hears a different majority".to_owned(),
        };
        self.log_progress(&format!("{f}: {description}"));
        let at = self.clients.next_entry(self.now);
        if let Some(store) = &mut self.store {
            store.nemesis(at, f, &description);
        }
    }
}
