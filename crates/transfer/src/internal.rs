//! Items that only the crates of this workspace use. They are not part of the stable API.

use core::time::Duration;

use peerglass_core::{Peer, expose};
use peerglass_store::Cid;

use crate::config::Config;
use crate::transfer::Transfer;

pub use crate::cid_text::cid_text;

expose! {
    pub trait TransferExt for Transfer {
        fn on_asked_by_driver(&mut self, cid: &Cid, now: peerglass_core::Time);
        fn set_upload_limit(&mut self, rate: Option<u64>);
        fn takers(&self, now: peerglass_core::Time) -> impl Iterator<Item = Peer>;
    }
}

expose! {
    pub trait ConfigExt for Config {
        fn starvation(&self) -> Duration;
    }
}
