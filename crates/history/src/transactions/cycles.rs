//! Finds short cycles of each kind in the dependency graph.
//!
//! Each [`Pattern`] takes linear time: strongly connected components tell which edges lie on a
//! cycle, and a breadth-first search closes one. The verdict depends only on those. Further edges
//! are tried, within a bound, to find a shorter cycle or one with a more specific name. The
//! exception is a level that forbids G-single alone: it needs a search from every anti-dependency.
//!
//! Snapshot isolation allows exactly the cycles with two anti-dependencies in a row (Cerone and
//! Gotsman 2016). To exclude those, a search gives each transaction a second node, which is reached
//! by an anti-dependency and cannot be left by one.
//!
//! A *hub* is an auxiliary node of the graph that links many readers to many writers. An edge into
//! it and a `FromHub` edge out of it together form one anti-dependency.

use std::collections::{BTreeMap, HashMap, VecDeque};

use super::Findings;
use super::graph::Kind::{FromHub, Precedes, ReadWrite, WriteRead, WriteWrite};
use super::graph::{Edge, Graph, Kind};
use super::levels::Class::{self, DirtyRead, DirtyWrite, GSingle, Nonadjacent, WriteSkew};
use super::levels::Level;
use super::table::Table;
use crate::history::shown;
use crate::search::Order;

/// A kind of cycle: its anomaly class, the kind of its first edge, and the kinds allowed on the
/// path back.
struct Pattern(Class, Kind, &'static [Kind]);

const PATTERNS: [Pattern; 10] = [
    Pattern(DirtyWrite, WriteWrite, &[WriteWrite]),
    Pattern(DirtyRead, WriteRead, &[WriteWrite, WriteRead]),
    Pattern(GSingle, ReadWrite, &[WriteWrite, WriteRead]),
    Pattern(Nonadjacent, ReadWrite, DEPENDENCIES),
    Pattern(WriteSkew, ReadWrite, DEPENDENCIES),
    Pattern(DirtyWrite, Precedes, &[WriteWrite, Precedes]),
    Pattern(DirtyRead, Precedes, WITHOUT_ANTI_DEPENDENCIES),
    Pattern(GSingle, ReadWrite, WITHOUT_ANTI_DEPENDENCIES),
    Pattern(Nonadjacent, ReadWrite, ALL),
    Pattern(WriteSkew, Precedes, ALL),
];
const DEPENDENCIES: &[Kind] = &[WriteWrite, WriteRead, ReadWrite];
const WITHOUT_ANTI_DEPENDENCIES: &[Kind] = &[WriteWrite, WriteRead, Precedes];
const ALL: &[Kind] = &[WriteWrite, WriteRead, ReadWrite, Precedes];

/// The number of edge visits for one pattern after which no further search begins.
const MAX_EDGE_VISITS: usize = 200_000;

type Cycle<'h> = Vec<Edge<'h>>;

/// Reports the cycles that the level forbids. Returns whether the budget sufficed.
pub(super) fn find(graph: &Graph<'_>, findings: &mut Findings<'_>) -> bool {
    let level = findings.level;
    let mut is_complete = true;
    let mut shortest: BTreeMap<_, Cycle<'_>> = BTreeMap::new();
    for pattern in PATTERNS.iter().filter(|it| it.is_needed(level)) {
        let Pattern(class, ..) = pattern;
        let is_exhaustive = *class == GSingle && !level.forbids(Nonadjacent);
        let steps = if is_exhaustive { graph.budget.0 } else { 0 };
        let cycles = Walk { graph, pattern }.cycles(steps);
        is_complete &= cycles.is_some() || !is_exhaustive;
        for cycle in cycles.into_iter().flatten() {
            let known = shortest.entry(classify(&cycle)).or_default();
            if known.is_empty() || cycle.len() < known.len() {
                *known = cycle;
            }
        }
    }
    for ((needs_order, name, meaning), cycle) in shortest {
        let name = match level.order.filter(|_| needs_order) {
            Some(Order::RealTime) => format!("{name}-realtime"),
            Some(Order::Program) => format!("{name}-process"),
            None => name.to_owned(),
        };
        if findings.anomalies.iter().all(|it| it.name != name) {
            let transactions: Vec<_> = cycle.iter().map(|edge| edge.from).collect();
            let why = explain(&cycle, findings.table);
            findings.add((&name, meaning), &transactions, 0, &why);
        }
    }
    is_complete
}

impl Pattern {
    fn is_needed(&self, level: Level) -> bool {
        let Self(class, _, rest) = self;
        // Where all cycles are forbidden, the last pattern finds these too.
        let is_covered = *class == Nonadjacent && level.forbids(WriteSkew);
        level.forbids(*class)
            && (!rest.contains(&Precedes) || (level.order.is_some() && !is_covered))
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
        if edge.kind == FromHub {
            return Some(2 * edge.to + node % 2);
        }
        let Pattern(class, first, rest) = self.pattern;
        let enters_second_node = matches!(class, GSingle | Nonadjacent) && edge.kind == ReadWrite;
        let is_allowed = edge.kind == *first || rest.contains(&edge.kind);
        let is_at_second_node = node % 2 == 1;
        (is_allowed && !(enters_second_node && is_at_second_node))
            .then(|| 2 * edge.to + usize::from(enters_second_node))
    }

    /// Finds cycles of the pattern. Returns `None` if it gives up without one, after visiting at
    /// least `steps` edges.
    fn cycles(&self, steps: u64) -> Option<Vec<Cycle<'h>>> {
        let Pattern(_, first, _) = self.pattern;
        let components = self.components();
        let mut cycles = Vec::new();
        let mut edge_visits = 0;
        for node in 0..components.len() {
            let edges = self.graph.edges[node / 2].iter();
            for edge in edges.filter(|edge| edge.kind == *first) {
                let next = self.follow(node, edge);
                if let Some(next) = next.filter(|next| components[*next] == components[node]) {
                    let path = self.path(next, node, &components, &mut edge_visits);
                    cycles.extend(path.map(|path| shortened(*edge, path)));
                }
                if edge_visits > MAX_EDGE_VISITS
                    && (!cycles.is_empty() || edge_visits as u64 > steps)
                {
                    return (!cycles.is_empty()).then_some(cycles);
                }
            }
        }
        Some(cycles)
    }

    /// Returns a shortest path within one component, last edge first.
    fn path(
        &self,
        from: usize,
        to: usize,
        components: &[usize],
        edge_visits: &mut usize,
    ) -> Option<Cycle<'h>> {
        let Pattern(_, _, rest) = self.pattern;
        let mut queue = VecDeque::from([from]);
        let mut reached = HashMap::new();
        while !reached.contains_key(&to) {
            let node = queue.pop_front()?;
            let edges = &self.graph.edges[node / 2];
            *edge_visits += edges.len();
            let is_allowed = |it: &&Edge<'_>| it.kind == FromHub || rest.contains(&it.kind);
            for edge in edges.iter().filter(is_allowed) {
                let next = self.follow(node, edge);
                if let Some(next) = next.filter(|next| components[*next] == components[to]) {
                    reached.entry(next).or_insert_with(|| {
                        queue.push_back(next);
                        (node, edge)
                    });
                }
            }
        }
        let mut path = Vec::new();
        let mut node = to;
        while node != from {
            let (previous, edge) = reached[&node];
            path.push(*edge);
            node = previous;
        }
        Some(path)
    }

    /// Returns the strongly connected component of each node (Tarjan 1972), without recursion.
    fn components(&self) -> Vec<usize> {
        const NONE: usize = usize::MAX;
        let nodes = 2 * self.graph.edges.len();
        let mut component = vec![NONE; nodes];
        let mut low = vec![NONE; nodes];
        let mut stack = Vec::new();
        let mut calls = Vec::new();
        for root in 0..nodes {
            let mut entered = (low[root] == NONE).then_some(root);
            loop {
                if let Some(node) = entered.take() {
                    low[node] = stack.len();
                    calls.push((node, stack.len(), 0));
                    stack.push(node);
                }
                let Some((node, stack_index, next_edge)) = calls.last_mut() else {
                    break;
                };
                let Some(edge) = self.graph.edges[*node / 2].get(*next_edge) else {
                    if low[*node] == *stack_index {
                        stack
                            .drain(*stack_index..)
                            .for_each(|it| component[it] = *node);
                    }
                    calls.pop();
                    continue;
                };
                match self.follow(*node, edge) {
                    // The edge is examined again when the call returns.
                    Some(next) if low[next] == NONE => entered = Some(next),
                    Some(next) if component[next] == NONE => {
                        low[*node] = low[*node].min(low[next]);
                        *next_edge += 1;
                    }
                    _ => *next_edge += 1,
                }
            }
        }
        component
    }
}

/// Joins an edge and the reversed path back into a cycle, without hubs, and with one edge for each
/// run of [`Precedes`].
fn shortened<'h>(first: Edge<'h>, mut cycle: Cycle<'h>) -> Cycle<'h> {
    cycle.push(first);
    cycle.reverse();
    let start = cycle.iter().position(|edge| edge.kind != Precedes);
    cycle.rotate_left(start.unwrap_or(0));
    cycle.dedup_by(|next, edge| {
        let continues = next.kind == FromHub || (edge.kind == Precedes && next.kind == Precedes);
        if continues {
            (edge.to, edge.value) = (next.to, next.value);
        }
        continues
    });
    cycle
}

/// Returns whether a cycle has an edge of real-time or per-process order, the anomaly's name, and
/// its description.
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
    (count(Precedes) > 0, name, meaning)
}

fn explain(cycle: &[Edge<'_>], table: &Table<'_>) -> String {
    let mut text = "Each must come before the next, which no order allows:".to_owned();
    for edge in cycle {
        let (from, to) = (table.label(edge.from), table.label(edge.to));
        let write = || {
            let value = shown(edge.value);
            let key = shown(table.keys[edge.key].name);
            format!("{value} to key {key}")
        };
        let why = match edge.kind {
            WriteWrite => format!("{to} appended {} after the append of {from}", write()),
            WriteRead => format!("{from} wrote {}, and {to} saw that", write()),
            ReadWrite | FromHub => format!("{to} wrote {}, and {from} did not see that", write()),
            Precedes => format!("{from} ended before {to} began"),
        };
        text += &format!("\n  {from} before {to}: {why}");
    }
    text
}
