//! Items that only the crates of this workspace use. They are not part of the stable API.

use std::collections::BTreeSet;

use peerglass_core::expose;
use peerglass_trace::{Capture, RunHeader};

use crate::error::ReadError;
use crate::recorded::{Recorded, RecordedError};
use crate::recording::Recording;
use crate::run::Run;

pub use crate::computed::{Segment, Source, Start};

expose! {
    pub trait RecordingExt for Recording {
        fn mark_partial(&mut self, selection: String);
    }
}

expose! {
    pub trait RecordedExt for Recorded {
        #[must_use]
        fn exceeds_replay(&self) -> bool;
        fn index_blocks(&self, condition: &str) -> Result<BTreeSet<u64>, RecordedError>;
    }
}

expose! {
    pub trait RunExt for Run {
        fn computed(
            header: RunHeader,
            capture: Capture,
            start: Start,
            budget: u64,
            is_interrupted: fn() -> bool,
        ) -> Run;
        #[must_use]
        fn is_computed(&self) -> bool;
        #[must_use]
        fn memory(&self) -> u64;
        fn count_all(&self) -> Result<u64, ReadError>;
    }
}
