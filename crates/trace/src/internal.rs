//! Items that only the crates of this workspace use. They are not part of the stable API.

pub mod sentence {
    pub use crate::sentence::*;
}

use std::io::{self, Write};

use peerglass_core::{Peer, Show, expose};

use crate::filter::Ranges;
use crate::replay::{Frame, Replay, ReplayError};
use crate::topology::Topology;
use crate::topology::draw::Drawing;
use crate::walk::Walk;

pub use crate::partial::{PARTIAL, selection as partial_selection};
pub use crate::replay::build::logged::{horizon, is_key_record};
pub use crate::replay::history::Bar;
pub use crate::replay::html::player_source;
pub use crate::replay::logged::LoggedReplay;
pub use crate::topology::edge::Edge;
pub use peerglass_record::internal::*;

/// A filter for the records that give a [`Topology`] its roles, whose contents are needed.
pub const ROLES: &str =
    "((kind == event && type == mode) || (kind == step && proto == state && type == role))";

expose! {
    pub trait RangesExt for Ranges {
        #[must_use]
        fn between(first: u64, last: u64) -> Ranges;
    }
}

expose! {
    pub trait ReplayErrorExt for ReplayError {
        #[must_use]
        fn of_messages(count: u64) -> Option<ReplayError>;
    }
}

expose! {
    pub trait ReplayExt for Replay {
        #[must_use]
        fn of_history(title: &str, bars: &[Bar], warnings: Vec<String>) -> Replay;
        fn add_violation(&mut self, explanation: &str);
        #[must_use]
        fn warnings_of_records(&self) -> &[String];
        #[must_use]
        fn to_json_with(&self, tables: Option<&[String]>) -> String;
        fn set_groups(&mut self, group_of: &dyn Fn(Peer) -> Option<String>);
        #[must_use]
        fn has_peer(&self, peer: Peer) -> bool;
        fn draw(&mut self, peer: Peer, span: (f64, Option<f64>), draw: impl FnOnce(&mut Show<'_>));
    }
}

expose! {
    pub trait FrameExt for Frame<'_> {
        #[must_use]
        fn to_json_with(&self, tables: Option<&[String]>) -> String;
    }
}

expose! {
    pub trait DrawingExt for Drawing<'_> {
        fn edges(&self) -> impl Iterator<Item = Edge>;
        fn node_link_with(
            &self,
            edges: impl Iterator<Item = Edge>,
            out: &mut impl Write,
        ) -> io::Result<()>;
    }
}

expose! {
    pub trait TopologyExt for Topology {
        fn count_traffic(&mut self, from: Peer, to: Peer, messages: u64, bytes: i64);
        #[must_use]
        fn has_links(&self) -> bool;
    }
}

expose! {
    pub trait WalkExt for Walk {
        #[must_use]
        fn last_cause(&self) -> u64;
    }
}
