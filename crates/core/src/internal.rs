//! Items that only the crates of this workspace use. They are not part of the stable API.

mod alarm;
pub mod backoff;
pub mod escape;
mod expose;
#[cfg(feature = "_noise")]
pub mod noise;
pub mod pasted;
pub mod quantity;
pub mod quic;
pub mod redact;
pub mod stored_text;
pub mod text_input;

use crate::describe::Step;
use crate::{Cx, Operation, Protocol, Show, Shown, expose};

pub use self::alarm::Alarm;
pub use crate::codec::flips::flip_bits;

/// The number of bytes that a stream buffers beyond those in flight.
pub const SEND_BUFFER: u64 = 512 << 10;

expose! {
    pub trait CxExt<P> for Cx<'_, P>
    where [P: Protocol]
    {
        fn watches_step(&mut self, operation: Operation) -> bool;
        fn link_step(&mut self, operation: Operation, build: impl FnOnce(Step) -> Step);
    }
}

expose! {
    pub trait ShowExt for Show<'_> {
        fn optional_role(&mut self, name: &str, role: Option<&str>);
        #[must_use]
        fn is_simulated(&self) -> bool;
        #[must_use]
        fn refusal(&self) -> Option<&str>;
    }
}

expose! {
    pub trait ShownExt for Shown {
        fn prefetch(&self);
    }
}
