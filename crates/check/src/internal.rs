//! Items that only the crates of this workspace use. They are not part of the stable API.

pub mod audit;
pub(crate) mod handler;
pub(crate) mod hooks;
pub mod script;

use peerglass_core::{Cx, Effect, Protocol, Saved, expose};

use crate::gap::Gaps;
use crate::native::{Input, Life, Place};

pub use self::handler::Handler;
pub use self::hooks::Hooks;
pub use crate::hunt::recheck::{Recorded, recheck};

expose! {
    pub trait LifeExt<P> for Life<P>
    where [P: Protocol]
    {
        fn observe(
            &mut self,
            place: &Place<'_, P>,
            gaps: &mut Gaps,
            handler: impl FnOnce(&mut P, &Saved, &mut Cx<'_, P>),
        ) -> Vec<Effect<P>>;
    }
}

expose! {
    pub trait InputExt<P> for Input<P>
    where [P: Protocol]
    {
        fn apply(self, protocol: &mut P, disk: &Saved, cx: &mut Cx<'_, P>);
    }
}
