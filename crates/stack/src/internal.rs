//! Items that only the crates of this workspace use. They are not part of the stable API.

use peerglass_core::{Cx, expose};
use peerglass_transfer::Want;

use crate::stack::Stack;

/// The maximum number of other downloaders of a share that a peer learns in one peer exchange.
/// About as many others learn of that peer.
pub const INTRODUCTIONS: usize = 12;

expose! {
    pub trait StackExt for Stack {
        fn on_asked_by_driver(&mut self, wants: &[Want], cx: &mut Cx<'_, Stack>);
        fn set_upload_limit(&mut self, rate: Option<u64>, cx: &mut Cx<'_, Stack>);
    }
}
