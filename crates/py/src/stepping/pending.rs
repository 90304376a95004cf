//! Pending messages and timers, as Python names them.

use std::time::Duration;

use peerglass_core::Time;
use peerglass_sim::internal::Intervention;
use peerglass_sim::queue::Stamp;
use pyo3::prelude::*;
use pyo3::types::PyDict;

use super::Packet;
use crate::error::PeerglassError;

/// An event's identity in the simulator's queue (a `Stamp`): its time in nanoseconds, its
/// destination peer, its source, and the source's event counter.
pub(super) type Key = (u64, u32, u32, u64);

/// A message, and if its arrival is scheduled, its key and the number of its `sent` record.
pub(super) type InFlight = (Packet, Option<Key>, Option<u64>);

/// A timer's key, name and fields.
pub(super) type Timer<'py> = (Key, &'static str, Bound<'py, PyDict>);

pub(super) fn key(stamp: Stamp) -> Key {
    (stamp.time.as_nanos(), stamp.dest, stamp.source, stamp.order)
}

pub(super) fn stamp((time, dest, source, order): Key) -> Stamp {
    Stamp {
        time: Time::from_nanos(time),
        dest,
        source,
        order,
    }
}

/// Converts an action. `delay` is in nanoseconds.
pub(super) fn intervention(kind: &str, key: Option<Key>, delay: u64) -> PyResult<Intervention> {
    Ok(match (kind, key.map(stamp)) {
        ("heal", None) => Intervention::Heal,
        ("fire", Some(stamp)) => Intervention::Fire(stamp),
        ("deliver_in_flight", Some(stamp)) => Intervention::Deliver(stamp),
        ("drop_in_flight", Some(stamp)) => Intervention::Drop(stamp),
        ("delay_in_flight", Some(stamp)) => Intervention::Delay(stamp, Duration::from_nanos(delay)),
        ("duplicate_in_flight", Some(stamp)) => Intervention::Duplicate(stamp),
        _ => return Err(PeerglassError::new_err(format!("unknown action `{kind}`"))),
    })
}
