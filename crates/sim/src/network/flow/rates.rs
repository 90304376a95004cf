//! Incremental rate computation: finds the flows that a change affects, and their new rates.
//!
//! A link with spare capacity limits no flow, so the rates are the same without it. They are
//! therefore computed over the links that were saturated before. If that overloads another link, it
//! is added and the computation is repeated. When a hundred peers fetch from twenty, a change then
//! affects the flows of one uplink instead of all 2,000.

use core::mem::take;
use std::cmp::Reverse;

use peerglass_core::Time;

use super::Flows;
use super::share::{Path, max_min};

/// The tolerance for rounding errors in the load of a saturated link.
const ROUNDING: f64 = 1e-9;

impl Flows {
    /// Recomputes the rates of all flows that the pending changes can affect.
    pub(super) fn update_rates(&mut self) {
        while !self.changed_flows.is_empty() || !self.changed_links.is_empty() {
            let (flows, links) = self.component();
            let mut maybe_overloaded = self.share(&flows, &links);
            maybe_overloaded.retain(|link| self.table.load(*link) > 1.0 + ROUNDING);
            if maybe_overloaded.is_empty() {
                for link in links {
                    let is_full = self.table.load(link) > 1.0 - ROUNDING;
                    let link = &mut self.table.links[link as usize];
                    (link.is_full, link.was_full) = (is_full, is_full);
                }
            } else {
                for link in maybe_overloaded {
                    self.table.links[link as usize].is_full = true;
                }
                self.changed_flows = flows;
            }
            self.remove_stale();
        }
    }

    /// Returns the indices of the flows that the changes reach through saturated links, and of
    /// those links.
    fn component(&mut self) -> (Vec<u32>, Vec<u32>) {
        self.computations += 1;
        let table = &mut self.table;
        let computation = self.computations;
        let mut flows = take(&mut self.changed_flows);
        let mut open = take(&mut self.changed_links);
        // A flow that has ended since has freed its index, which another may have reused.
        flows.retain(|slot| table.find(table.flow(*slot).id) == Some(*slot));
        flows.sort_unstable();
        flows.dedup();
        for slot in &flows {
            let flow = &mut table.flows[*slot as usize];
            flow.reached = computation;
            open.extend(flow.path.into_iter().flatten());
        }
        let mut links = Vec::new();
        while let Some(index) = open.pop() {
            let link = &mut table.links[index as usize];
            if !link.is_full || link.reached.0 == computation || link.flows.is_empty() {
                continue;
            }
            link.reached = (computation, links.len() as u32);
            links.push(index);
            for slot in &link.flows {
                let flow = &mut table.flows[*slot as usize];
                if flow.reached != computation {
                    flow.reached = computation;
                    flows.push(*slot);
                    open.extend(flow.path.into_iter().flatten().filter(|it| *it != index));
                }
            }
        }
        (flows, links)
    }

    /// Shares `links` among `flows`. Returns the other links on which a flow has become faster.
    fn share(&mut self, flows: &[u32], links: &[u32]) -> Vec<u32> {
        let table = &mut self.table;
        let capacity = |link: &u32| table.links[*link as usize].rate.unwrap_or_default() as f64;
        let mut capacities: Vec<f64> = links.iter().map(capacity).collect();
        let index = |link: u32| {
            let (computation, index) = table.links[link as usize].reached;
            (computation == self.computations).then_some(index)
        };
        let path = |slot: &u32| {
            let flow = table.flow(*slot);
            let [up, down] = flow.path.map(|link| link.and_then(index));
            capacities.extend(flow.limit);
            [up, down, flow.limit.map(|_| capacities.len() as u32 - 1)]
        };
        let paths: Vec<Path> = flows.iter().map(path).collect();
        let mut maybe_overloaded = Vec::new();
        for ((slot, path), rate) in flows.iter().zip(&paths).zip(max_min(&capacities, &paths)) {
            let flow = &mut table.flows[*slot as usize];
            if rate > flow.rate {
                let others = flow
                    .path
                    .iter()
                    .zip(path)
                    .filter(|(_, full)| full.is_none());
                maybe_overloaded.extend(others.filter_map(|(link, _)| *link));
            }
            if flow.rate != rate {
                flow.change(self.now, rate);
                if flow.finish < Time::MAX {
                    (self.completions).push(Reverse((flow.finish, flow.id, *slot)));
                }
            }
        }
        maybe_overloaded.sort_unstable();
        maybe_overloaded.dedup();
        maybe_overloaded
    }
}
