//! Invariants that are plain functions of the state of all peers.

use std::time::Duration;

use peerglass_core::{Peer, Protocol};
use peerglass_lab::subject::Heard;
use peerglass_sim::invariants::{Invariant, Shown, Verdict, View};

/// A run as an invariant sees it.
pub(crate) type World<'a, P> = View<'a, P, Heard<P>>;

/// All peers, by number.
pub(crate) type Peers<'a, P> = [Shown<'a, P, Heard<P>>];

/// A stateless invariant.
pub(crate) struct NamedInvariant<P: Protocol> {
    pub(crate) name: &'static str,
    /// The statement of the invariant, in words.
    pub(crate) says: &'static str,
    pub(crate) check: Check<P>,
}

/// The function that decides an invariant.
pub(crate) enum Check<P: Protocol> {
    /// Reads only the peers, so the model checker can call it too.
    Safety(fn(&Peers<'_, P>) -> Verdict),
    /// Continues the simulation ([`eventually`]).
    Liveness(fn(&World<'_, P>) -> Verdict),
}

/// Returns the one of `invariants` that is called `name`.
pub(crate) fn find<P: Protocol + 'static>(
    invariants: &'static [NamedInvariant<P>],
    name: &str,
) -> Option<Box<dyn Invariant<P, Heard<P>>>> {
    Some(Box::new(invariants.iter().find(|it| it.name == name)?))
}

impl<P: Protocol> Invariant<P, Heard<P>> for &NamedInvariant<P> {
    fn name(&self) -> &'static str {
        self.name
    }

    fn says(&self) -> &'static str {
        self.says
    }

    fn on_look(&mut self, world: &World<'_, P>) -> Verdict {
        match self.check {
            Check::Safety(check) => check(&world.shown()),
            Check::Liveness(check) => check(world),
        }
    }

    fn on_peers(&mut self, peers: &Peers<'_, P>) -> Verdict {
        match self.check {
            Check::Safety(check) => check(peers),
            Check::Liveness(_) => Ok(()),
        }
    }
}

/// Returns the correct peers, by number: those that are up, not Byzantine, behind no NAT, and have
/// an accurate clock.
pub(crate) fn correct<'a, P: Protocol>(world: &'a World<'_, P>) -> Vec<(Peer, &'a P)> {
    let peers = world.peers();
    peers.filter(|(peer, _)| world.is_sound(*peer)).collect()
}

/// Checks a liveness property of the correct peers, at the end of a run.
///
/// Faults can delay progress for as long as they last. The run is therefore continued in a copy
/// without faults (`View::calm`), in which the property must come to hold within `steps` times
/// `step`.
pub(crate) fn eventually<P>(
    world: &World<'_, P>,
    step: Duration,
    steps: usize,
    property: impl Fn(&[(Peer, &P)]) -> Verdict,
) -> Verdict
where
    P: Protocol<Command: Clone, Event: Clone> + Clone,
{
    if !world.is_end() {
        return Ok(());
    }
    let peers = correct(world);
    let Err(mut breach) = property(&peers) else {
        return Ok(());
    };
    let mut fork = world.calm();
    for _ in 0..steps {
        fork.run_until(fork.now() + step);
        let later = peers.iter();
        let later = later.filter_map(|(peer, _)| Some((*peer, fork.peer(*peer)?)));
        match property(&later.collect::<Vec<_>>()) {
            Ok(()) => return Ok(()),
            Err(latest) => breach = latest,
        }
    }
    Err(breach)
}
