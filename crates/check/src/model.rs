//! [`Model`]: the assumptions of a search about links and crashes.

use core::fmt;

use crate::partition::Partitions;

/// The assumptions of a system model. By default, links reorder messages and crashed peers restart.
///
/// ```
/// let mut model = peerglass_check::Model::default();
/// model.fifo = true;
/// assert_eq!(model.to_string(), "links are FIFO; crashed peers restart");
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Model {
    /// If set, messages from one peer to another arrive in the order of sending. They can still be
    /// lost or duplicated; a duplicate follows its original directly.
    pub fifo: bool,
    /// If set, a crashed peer stays down (crash-stop). Links are then reliable only between correct
    /// peers: any of a crashed peer's messages in flight can be lost without counting as a fault,
    /// whichever handler sent them. With `fifo`, only the last ones of each link can.
    pub permanent_crashes: bool,
    /// The partitions that a search injects. Each counts as one fault, however many messages it
    /// drops. A scenario file does not store this.
    pub partitions: Partitions,
}

impl fmt::Display for Model {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let links = if self.fifo {
            "links are FIFO"
        } else {
            "links reorder messages"
        };
        let crashes = match self.permanent_crashes {
            true => "crashes are permanent",
            false => "crashed peers restart",
        };
        write!(f, "{links}; {crashes}")
    }
}
