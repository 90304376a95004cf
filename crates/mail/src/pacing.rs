//! SKELETON.
#![allow(unused, reason = "SKELETON")]

use peerglass_core::{Cx, Describe, Fields};

use crate::mail::Mail;

/// What a driver reports about a carrier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Report {
    /// The carrier's rate has changed.
    Rate {
        /// The number of the carrier.
        carrier: u8,
        /// Bytes of frames a second, for all peers together. `None`: not limited.
        rate: Option<u64>,
    },
    /// The carrier's queue has filled up, or has room again.
    Room {
        /// The number of the carrier.
        carrier: u8,
        /// Whether it takes frames.
        has_room: bool,
    },
}

impl Describe for Report {
    fn name(&self) -> &'static str {
        match self {
            Self::Rate { .. } => "rate",
            Self::Room { .. } => "room",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        match *self {
            Self::Rate { carrier, rate } => {
                fields.add("carrier", carrier);
                if let Some(rate) = rate {
                    fields.add("rate", rate);
                }
            }
            Self::Room { carrier, has_room } => {
                fields.add("carrier", carrier);
                fields.add("has_room", has_room);
            }
        }
    }
}

impl Mail {
    pub(crate) fn on_link(&mut self, report: Report, cx: &mut Cx<'_, Self>) {}
}
