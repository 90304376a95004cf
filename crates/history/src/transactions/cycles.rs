//! Finds short cycles of each kind in the dependency graph.
//!
//! Each [`Pattern`] takes linear time: strongly connected components tell which edges lie on a
//! cycle, and a breadth-first search closes one. The verdict depends only on those. Further edges
//! are tried, within a bound, to find a shorter cycle or one with a more specific name.
//!
//! Snapshot isolation allows exactly the cycles with two anti-dependencies in a row (Cerone and
//! Gotsman 2016). To exclude those, a search gives each transaction a second node, which is reached
//! by an anti-dependency and cannot be left by one.

use std::collections::{BTreeMap, HashMap, VecDeque};

use super::Findings;
use super::graph::Kind::{ReadWrite, RealTime, WriteRead, WriteWrite};
use super::graph::{Edge, Graph, Kind};
use super::table::Table;
use crate::history::shown;
use crate::names::Consistency::{
    self, ReadCommitted, ReadUncommitted, Serializable, SnapshotIsolation, StrictSerializable,
};

/// Cycles that begin with an edge of one kind, and return by edges of the others.
struct Pattern(Consistency, Kind, &'static [Kind]);

const PATTERNS: [Pattern; 9] = [
    Pattern(ReadUncommitted, WriteWrite, &[WriteWrite]),
    Pattern(ReadCommitted, WriteRead, &[WriteWrite, WriteRead]),
    Pattern(SnapshotIsolation, ReadWrite, &[WriteWrite, WriteRead]),
    Pattern(SnapshotIsolation, ReadWrite, DEPENDENCIES),
    Pattern(Serializable, ReadWrite, DEPENDENCIES),
    Pattern(StrictSerializable, RealTime, &[WriteWrite, RealTime]),
    Pattern(StrictSerializable, RealTime, IN_ORDER),
    Pattern(StrictSerializable, ReadWrite, IN_ORDER),
    Pattern(StrictSerializable, RealTime, ALL),
];
const DEPENDENCIES: &[Kind] = &[WriteWrite, WriteRead, ReadWrite];
const IN_ORDER: &[Kind] = &[WriteWrite, WriteRead, RealTime];
const ALL: &[Kind] = &[WriteWrite, WriteRead, ReadWrite, RealTime];

/// How many edges the searches for one pattern visit before no further search begins.
const EFFORT: usize = 200_000;

type Cycle<'h> = Vec<Edge<'h>>;

pub(super) fn find(graph: &Graph<'_>, findings: &mut Findings<'_>) {
    let mut shortest: BTreeMap<_, Cycle<'_>> = BTreeMap::new();
    for pattern in PATTERNS.iter().filter(|it| findings.requires(it.0)) {
        for cycle in (Walk { graph, pattern }).cycles() {
            let known = shortest.entry(classify(&cycle)).or_default();
            if known.is_empty() || cycle.len() < known.len() {
                *known = cycle;
            }
        }
    }
    for ((is_real_time, name, meaning), cycle) in shortest {
        let name = format!("{name}{}", if is_real_time { "-realtime" } else { "" });
        if findings.anomalies.iter().all(|it| it.name != name) {
            let transactions: Vec<_> = cycle.iter().map(|edge| edge.from).collect();
            let why = explain(&cycle, findings.table);
            findings.add((&name, meaning), &transactions, 0, &why);
        }
    }
}

/// The graph as one pattern sees it. Node `2t` is transaction `t`, and `2t + 1` its second node.
struct Walk<'a, 'h> {
    graph: &'a Graph<'h>,
    pattern: &'a Pattern,
}

impl<'h> Walk<'_, 'h> {
    /// Returns the node that an edge leads to from `node`, if the pattern may use it.
    fn follow(&self, node: usize, edge: &Edge<'_>) -> Option<usize> {
        let Pattern(level, first, rest) = self.pattern;
        let is_marked = *level == SnapshotIsolation && edge.kind == ReadWrite;
        let is_allowed = edge.kind == *first || rest.contains(&edge.kind);
        (is_allowed && !(is_marked && node % 2 == 1)).then(|| 2 * edge.to + usize::from(is_marked))
    }

    fn cycles(&self) -> Vec<Cycle<'h>> {
        let (components, mut cycles, mut effort) = (self.components(), Vec::new(), 0);
        for node in 0..components.len() {
            let edges = self.graph.edges[node / 2].iter();
            for edge in edges.filter(|edge| edge.kind == self.pattern.1) {
                let next = self.follow(node, edge);
                if let Some(next) = next.filter(|next| components[*next] == components[node]) {
                    let path = self.path(next, node, &components, &mut effort);
                    cycles.extend(path.map(|path| shortened(*edge, path)));
                }
                if effort > EFFORT {
                    return cycles;
                }
            }
        }
        cycles
    }

    /// Returns a shortest path within one component, last edge first.
    fn path(
        &self,
        from: usize,
        to: usize,
        components: &[usize],
        effort: &mut usize,
    ) -> Option<Cycle<'h>> {
        let (mut queue, mut reached) = (VecDeque::from([from]), HashMap::new());
        while !reached.contains_key(&to) {
            let node = queue.pop_front()?;
            let edges = &self.graph.edges[node / 2];
            *effort += edges.len();
            for edge in edges.iter().filter(|it| self.pattern.2.contains(&it.kind)) {
                let next = self.follow(node, edge);
                if let Some(next) = next.filter(|next| components[*next] == components[to]) {
                    reached.entry(next).or_insert_with(|| {
                        queue.push_back(next);
                        (node, edge)
                    });
                }
            }
        }
        let (mut path, mut node) = (Vec::new(), to);
        while node != from {
            path.push(*reached[&node].1);
            node = reached[&node].0;
        }
        Some(path)
    }

    /// Returns the strongly connected component of each node (Tarjan 1972), without recursion.
    fn components(&self) -> Vec<usize> {
        const NONE: usize = usize::MAX;
        let nodes = 2 * self.graph.edges.len();
        let (mut component, mut low) = (vec![NONE; nodes], vec![NONE; nodes]);
        let (mut open, mut calls) = (Vec::new(), Vec::new());
        for root in 0..nodes {
            let mut entered = (low[root] == NONE).then_some(root);
            loop {
                if let Some(node) = entered.take() {
                    low[node] = open.len();
                    calls.push((node, open.len(), 0));
                    open.push(node);
                }
                let Some((node, place, tried)) = calls.last_mut() else {
                    break;
                };
                let Some(edge) = self.graph.edges[*node / 2].get(*tried) else {
                    if low[*node] == *place {
                        open.drain(*place..).for_each(|it| component[it] = *node);
                    }
                    calls.pop();
                    continue;
                };
                match self.follow(*node, edge) {
                    // The edge is looked at again when the call returns.
                    Some(next) if low[next] == NONE => entered = Some(next),
                    Some(next) if component[next] == NONE => {
                        low[*node] = low[*node].min(low[next]);
                        *tried += 1;
                    }
                    _ => *tried += 1,
                }
            }
        }
        component
    }
}

/// Joins an edge and the reversed path back into a cycle, with one edge for each run of real time.
fn shortened<'h>(first: Edge<'h>, mut cycle: Cycle<'h>) -> Cycle<'h> {
    cycle.push(first);
    cycle.reverse();
    let start = cycle.iter().position(|edge| edge.kind != RealTime);
    cycle.rotate_left(start.unwrap_or(0));
    cycle.dedup_by(|next, edge| {
        let is_run = edge.kind == RealTime && next.kind == RealTime;
        edge.to = if is_run { next.to } else { edge.to };
        is_run
    });
    cycle
}

/// Returns whether a cycle needs real time, its name, and what that means.
fn classify(cycle: &[Edge<'_>]) -> (bool, &'static str, &'static str) {
    let count = |kind| cycle.iter().filter(|edge| edge.kind == kind).count();
    let mut pairs = cycle.iter().zip(cycle.iter().cycle().skip(1));
    let is_adjacent = pairs.any(|(one, next)| one.kind == ReadWrite && next.kind == ReadWrite);
    let (name, meaning) = match (count(ReadWrite), count(WriteRead)) {
        (0, 0) => ("G0", "the writes of transactions have no common order"),
        (0, _) => ("G1c", "information flows between transactions in a circle"),
        (1, _) => (
            "G-single",
            "a transaction missed a write that came before it",
        ),
        _ if is_adjacent => (
            "G2-item",
            "transactions missed each other's writes (write skew)",
        ),
        _ => (
            "G-nonadjacent",
            "transactions saw writes in different orders",
        ),
    };
    (count(RealTime) > 0, name, meaning)
}

fn explain(cycle: &[Edge<'_>], table: &Table<'_>) -> String {
    let mut text = "Each must come before the next, which no order allows:".to_owned();
    for edge in cycle {
        let (from, to) = (table.label(edge.from), table.label(edge.to));
        let write = || {
            let (value, key) = (shown(edge.value), shown(table.keys[edge.key].name));
            format!("{value} to key {key}")
        };
        let why = match edge.kind {
            WriteWrite => format!("{to} appended {} after the append of {from}", write()),
            WriteRead => format!("{from} wrote {}, and {to} saw that", write()),
            ReadWrite => format!("{to} wrote {}, and {from} did not see that", write()),
            RealTime => format!("{from} ended before {to} began"),
        };
        text += &format!("\n  {from} before {to}: {why}");
    }
    text
}
