//! [`FaultKind`]: the names by which hunts and model checks (*searches*) select their faults.

use std::fmt;
use std::str::FromStr;

use peerglass_check::{InjectedFault, Limits, Model, Partitions};
use thiserror::Error;

/// A kind of fault that a search may inject. The model checker supports the variants up to
/// [`FaultKind::HealingPartition`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FaultKind {
    /// Messages are lost.
    Lost,
    /// Messages are duplicated.
    Copied,
    /// Peers crash, and may restart.
    Crash,
    /// Timers fire while messages are in flight. A simulation delays the messages.
    Early,
    /// A partition, which may last for ever.
    Partition,
    /// A partition that heals.
    HealingPartition,
    /// Peers pause.
    Freeze,
    /// Peers have a processing delay for each event.
    Slow,
    /// Clocks are skewed, or drift.
    Clock,
    /// Links have less bandwidth.
    Throttle,
    /// Disks are full, broken or corrupt.
    Disk,
    /// Peers turn Byzantine, and attackers join.
    Byzantine,
}

/// Each kind with its name.
const NAMES: [(FaultKind, &str); 12] = [
    (FaultKind::Lost, InjectedFault::Lost.name()),
    (FaultKind::Copied, InjectedFault::Copied.name()),
    (FaultKind::Crash, InjectedFault::Crash.name()),
    (FaultKind::Early, InjectedFault::Early.name()),
    (FaultKind::Partition, "partition"),
    (FaultKind::HealingPartition, "healing-partition"),
    (FaultKind::Freeze, "freeze"),
    (FaultKind::Slow, "slow"),
    (FaultKind::Clock, "clock"),
    (FaultKind::Throttle, "throttle"),
    (FaultKind::Disk, "disk"),
    (FaultKind::Byzantine, "byzantine"),
];

/// The reason why a search cannot use a kind of fault.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum FaultKindError {
    /// No kind has this name.
    #[error("unknown fault kind `{0}`: choose from {all}", all = NAMES.map(|it| it.1).join(", "))]
    Unknown(String),
    /// The model checker does not have this kind.
    #[error(
        "only a hunt of a built-in protocol injects `{0}`: leave it out, or simulate that fault"
    )]
    OnlySimulated(FaultKind),
}

impl FaultKind {
    /// Returns all kinds.
    pub fn all() -> impl Iterator<Item = Self> {
        NAMES.into_iter().map(|(kind, _)| kind)
    }

    /// Returns whether only simulations have this kind, and the model checker does not.
    #[must_use]
    pub const fn is_only_simulated(self) -> bool {
        self as usize > Self::HealingPartition as usize
    }

    /// Makes `kinds` the faults of the model checker.
    ///
    /// # Errors
    /// Fails for a kind that only simulations have.
    pub fn select(
        kinds: &[Self],
        limits: &mut Limits,
        model: &mut Model,
    ) -> Result<(), FaultKindError> {
        model.partitions = Partitions::None;
        for kind in kinds {
            let partitions = match kind {
                _ if kind.is_only_simulated() => return Err(FaultKindError::OnlySimulated(*kind)),
                Self::HealingPartition => Partitions::Healing,
                Self::Partition => Partitions::Any,
                _ => Partitions::None,
            };
            model.partitions = model.partitions.max(partitions);
        }
        limits.kinds = Limits::default().kinds;
        (limits.kinds).retain(|fault| kinds.iter().any(|kind| kind.name() == fault.name()));
        Ok(())
    }

    /// Returns its name, such as `healing-partition`.
    #[must_use]
    pub fn name(self) -> &'static str {
        NAMES[self as usize].1
    }
}

impl FromStr for FaultKind {
    type Err = FaultKindError;

    fn from_str(name: &str) -> Result<Self, FaultKindError> {
        let known = NAMES.iter().find(|(_, known)| *known == name.trim());
        (known.map(|(kind, _)| *kind)).ok_or_else(|| FaultKindError::Unknown(name.to_owned()))
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
