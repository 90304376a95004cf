//! Items that only the crates of this workspace use. They are not part of the stable API.

use peerglass_core::expose;

use crate::code::{Code, MOST_WORDS};

expose! {
    pub trait CodeExt for Code {
        #[must_use]
        fn anywhere(random: &[u8; 4 + 2 * MOST_WORDS], words: usize) -> Code;
        #[must_use]
        fn is_anywhere(&self) -> bool;
        #[must_use]
        fn typo(&self) -> Option<&'static str>;
        #[must_use]
        fn rendezvous(&self) -> String;
    }
}
