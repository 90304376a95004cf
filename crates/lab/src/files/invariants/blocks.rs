//! Invariant: no peer accepts a block whose hash is wrong.
//!
//! Blocks are content-addressed, and the receiver computes the CID itself. Data altered in transit
//! or by its sender therefore arrives under a different CID. The only way to accept wrong data is
//! to mistake such a block for a wanted one. In a simulation, every wanted block belongs to one of
//! the run's contents. The local application records each accepted block that does not, or whose
//! size does not match its CID ([`LabHost::wrong`]).

use peerglass_sim::Invariant;
use peerglass_sim::invariants::{Breach, Verdict, View};
use peerglass_stack::Stack;

use crate::files::host::LabHost;

/// The invariant that no peer accepts a block whose hash is wrong.
#[derive(Clone, Copy, Debug, Default)]
pub struct Blocks;

impl Invariant<Stack, LabHost> for Blocks {
    fn name(&self) -> &'static str {
        "blocks"
    }

    fn says(&self) -> &'static str {
        "no block is accepted whose hash is wrong"
    }

    fn on_look(&mut self, view: &View<'_, Stack, LabHost>) -> Verdict {
        let mut hosts = view
            .peers()
            .filter_map(|(peer, _)| Some((peer, view.host(peer)?)));
        hosts.try_for_each(|(peer, host)| check(host).map_err(|breach| breach.of(peer)))
    }
}

fn check(host: &LabHost) -> Verdict {
    host.wrong.map_or(Ok(()), |(cid, count)| {
        Err(Breach::new(
            "only blocks of the run's contents, of their sizes",
            format!("{cid}, the first of {count} others"),
        ))
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use peerglass_core::{Peer, Time};
    use peerglass_sim::{Frames, Host, HostCx, Network, Simulation, Start};
    use peerglass_stack::{Config, Event, Stack, Wire};
    use peerglass_store::{Cid, Dag, HashKind, Shape, cid_of};
    use peerglass_trace::Off;

    use super::*;
    use crate::files::host::Catalogue;

    /// A local application that receives the given block arrivals when it starts.
    struct Told(LabHost, Vec<(Cid, u32)>);

    impl Host<Stack> for Told {
        fn on_event(&mut self, _: Event, _: &mut HostCx<'_, Stack>) {}

        fn on_start(&mut self, world: &mut HostCx<'_, Stack>) {
            for (cid, size) in &self.1 {
                self.0.on_event(
                    Event::Arrived {
                        tag: 1,
                        cid: *cid,
                        size: *size,
                        from: Peer(9),
                    },
                    world,
                );
            }
        }
    }

    fn after(arrivals: Vec<(Cid, u32)>, catalogue: &Arc<Catalogue>) -> Verdict {
        let setup = Start {
            seed: 1,
            config: Config::default(),
            network: Network::default(),
            frames: Frames::of(Wire),
            recorder: Off,
        };
        let mut simulation: Simulation<Stack, Told, Off> =
            Simulation::start(setup).expect("the parameters are valid");
        let stack = Stack::new(simulation.config());
        simulation.join_at(
            Time::ZERO,
            stack,
            Told(LabHost::new(Arc::clone(catalogue)), arrivals),
        );
        simulation.run_until(Time::from_secs(1));
        check(&simulation.host(Peer(0)).expect("the peer is there").0)
    }

    #[test]
    fn only_a_block_with_a_wrong_cid_or_size_is_a_violation() {
        let dag = Dag::synthetic(1, 3 << 20, Shape::default());
        let right: Vec<(Cid, u32)> = (0..dag.len() as u32)
            .map(|block| (*dag.cid(block), dag.size(block)))
            .collect();
        let catalogue = Catalogue::new(vec![dag]);
        assert!(after(right.clone(), &catalogue).is_ok());
        let foreign = cid_of(0x55, HashKind::Blake3, b"other bytes");
        let broken = after(vec![right[0], (foreign, 5), (foreign, 5)], &catalogue)
            .expect_err("two foreign blocks");
        assert!(
            format!("{broken:?}").contains(&format!("{foreign}, the first of 2 others")),
            "{broken:?}"
        );
        assert!(after(vec![(right[1].0, right[1].1 - 1)], &catalogue).is_err());
    }
}
