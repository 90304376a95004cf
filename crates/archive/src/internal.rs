//! Items that only the crates of this workspace use. They are not part of the stable API.

use std::collections::BTreeSet;

use peerglass_core::{Time, expose};
use peerglass_trace::follow::Chain;
use peerglass_trace::replay::index::Indexed;
use peerglass_trace::topology::Topology;
use peerglass_trace::topology::draw::History;
use peerglass_trace::{Capture, RunHeader};

use crate::computed::Start;
use crate::error::ReadError;
use crate::recorded::{Recorded, RecordedError};
use crate::recording::Recording;
use crate::run::Run;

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
        #[must_use]
        fn partial(&self) -> Option<String>;
        fn why(&self, seq: u64) -> Result<Chain, RecordedError>;
        fn topology(
            &self,
            at: Option<Time>,
            topology: Topology,
            history: Option<&mut History>,
        ) -> Result<Topology, RecordedError>;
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
        fn with_index<T>(
            &self,
            read: impl FnOnce(&dyn Indexed) -> Option<T>,
        ) -> Result<Option<T>, ReadError>;
        #[must_use]
        fn known_len(&self) -> Option<u64>;
    }
}
