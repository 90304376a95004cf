//! [`Heard`]: the host that keeps a peer's events, so that invariants and metrics can read them.

use peerglass_core::{Protocol, Time};
use peerglass_sim::{Host, HostCx};

/// The local application of a subject's peer, which collects the protocol's events.
#[derive(Clone, Debug)]
pub struct Heard<P: Protocol>(Vec<(Time, P::Event)>);

impl<P: Protocol> Heard<P> {
    /// An application that has heard this.
    pub(crate) fn of(events: impl Iterator<Item = (Time, P::Event)>) -> Self {
        Self(events.collect())
    }

    pub(crate) fn hear(&mut self, at: Time, event: P::Event) {
        self.0.push((at, event));
    }

    /// Returns all events, each with its time.
    #[must_use]
    pub fn events(&self) -> &[(Time, P::Event)] {
        &self.0
    }
}

impl<P: Protocol> Default for Heard<P> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<P: Protocol> Host<P> for Heard<P> {
    fn hand_over(&mut self, fresh: &mut Self) {
        fresh.0 = std::mem::take(&mut self.0);
    }

    fn on_event(&mut self, event: P::Event, world: &mut HostCx<'_, P>) {
        self.hear(world.now(), event);
    }
}
