//! [`OperationId`]: the name of an operation as numbers. Most are only compared, and never shown.

use peerglass_core::Peer;
use rustc_hash::FxHashMap;

use super::fields::number;
use crate::Kind;
use crate::filter::Look;

/// The name of an operation: `p7:kad#1`, `ask 3`, or on a real node `p7:ask 3`. An *ask* is an
/// application request, which begins with a command and ends with a `done` event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct OperationId {
    /// The peer at which the operation ends. A simulated ask may end at any peer.
    pub(super) peer: Option<Peer>,
    /// Its protocol's number in [`OperationIds`]. An ask has none.
    pub(super) protocol: Option<u32>,
    pub(super) number: u64,
}

impl OperationId {
    /// Returns the operation of a step, unless it belongs to none.
    pub(super) fn of_step(step: &(impl Look + ?Sized), protocol: u32) -> Option<Self> {
        Some(Self {
            number: step.operation_number().filter(|it| *it > 0)?.into(),
            peer: Some(step.peer()),
            protocol: Some(protocol),
        })
    }
}

/// Numbers the protocols in the order of their appearance.
#[derive(Clone, Debug, Default)]
pub(super) struct OperationIds {
    protocols: Vec<String>,
    numbers: FxHashMap<String, u32>,
}

impl OperationIds {
    /// Returns the operation of a step, or the ask that a command begins or a `done` event ends.
    pub(super) fn of(
        &mut self,
        record: &dyn Look,
        kind: Kind,
        is_real: bool,
    ) -> Option<OperationId> {
        match kind {
            Kind::Step if record.operation_number() == Some(0) => None,
            Kind::Step => OperationId::of_step(record, self.number(record.protocol()?)),
            Kind::Event if record.name() != Some("done") => None,
            Kind::Command | Kind::Event => Some(OperationId {
                number: number(record, "ask")?,
                // Each real node counts its own asks.
                peer: is_real.then(|| record.peer()),
                protocol: None,
            }),
            _ => None,
        }
    }

    pub(super) fn number(&mut self, protocol: &str) -> u32 {
        self.numbers.get(protocol).copied().unwrap_or_else(|| {
            let number = self.protocols.len() as u32;
            self.protocols.push(protocol.to_owned());
            self.numbers.insert(protocol.to_owned(), number);
            number
        })
    }

    pub(super) fn text(&self, name: OperationId) -> String {
        let protocol = name.protocol.and_then(|it| self.protocols.get(it as usize));
        match (name.peer, protocol, name.number) {
            (Some(Peer(peer)), Some(protocol), number) => format!("p{peer}:{protocol}#{number}"),
            (Some(peer), None, number) => format!("{peer}:ask {number}"),
            (None, _, number) => format!("ask {number}"),
        }
    }
}
