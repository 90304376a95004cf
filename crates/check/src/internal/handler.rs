//! [`Handler`]: a call of a Rust protocol's handler.

use peerglass_core::{Cx, Saved};

/// A handler call. Replays box their handlers, so that they share one instantiation of
/// `Life::observe`.
pub type Handler<'a, P> = Box<dyn FnOnce(&mut P, &Saved, &mut Cx<'_, P>) + 'a>;
