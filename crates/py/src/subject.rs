//! The scenario adapter (`Subject`) and the codec for protocols written in Python.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use peerglass_core::codec::{Codec, PacketView};
use peerglass_core::internal::flip_bits;
use peerglass_core::wire::{Directory, WireError, varint_len};
use peerglass_core::{Peer as Handle, Rng, Value};
use peerglass_lab::Scenario;
use peerglass_lab::internal::discovery::{ANNOUNCE, COPY, FIND, routes, unannounced};
use peerglass_lab::internal::{Route, ScenarioExt};
use peerglass_lab::subject::{Ask, Ended, Feature, Heard, Operation, Seen, Subject};
use peerglass_lab::summary::Measure;
use peerglass_sim::Frames;
use peerglass_sim::invariants::Invariant;
use pyo3::prelude::*;

use crate::class::{Class, Setup};
use crate::data::Data;
use crate::discovery;
use crate::forgery::corrupt_block;
use crate::invariants::InvariantFunctions;
use crate::protocol::{ClassCommand, ClassEvent, ClassMessage, ClassPeer};
use crate::receipts::Receipts;
use crate::simulate::read;

/// The codec for messages, which uses the encoding of [`Data`].
pub(crate) struct Wire {
    /// The protocol's name in records and between peers: that of the class.
    name: &'static str,
    class: Arc<Class>,
}

impl Wire {
    pub(crate) fn of(class: Arc<Class>) -> Self {
        let name = class.name();
        Self { name, class }
    }
}

impl Codec for Wire {
    type Message = ClassMessage;

    fn name(&self) -> &'static str {
        self.name
    }

    fn encode(&self, message: &ClassMessage, peers: &dyn Directory, out: &mut Vec<u8>) {
        message.data.encode(peers, out);
    }

    fn decode(&self, body: &[u8], peers: &mut dyn Directory) -> Result<ClassMessage, WireError> {
        let data = Data::decode(body, &self.class.messages, peers)?;
        // This rejects, for example, an unknown enum member, which would end the protocol in a
        // handler.
        let value = Python::attach(|py| data.to_python(py).map(Bound::unbind).ok());
        let value = value.ok_or(WireError::Invalid("not a Python value"))?;
        Ok(ClassMessage::by(data, value))
    }

    fn wire_len(&self, message: &ClassMessage) -> u64 {
        wire_len(&message.data, message.size)
    }

    /// Applies bit errors. A simulated file block has no encoded data, so it is marked as corrupt.
    fn damage(
        &self,
        packet: &PacketView<'_, ClassMessage>,
        rng: &mut Rng,
    ) -> Result<ClassMessage, Cow<'static, str>> {
        corrupt_block(packet.message).map_or_else(|| flip_bits(self, packet, rng), Ok)
    }
}

/// Returns the bytes that a message takes on a link, if it was sent with this `size`.
pub(crate) fn wire_len(message: &Data, size: u32) -> u64 {
    let bytes = (message.size() as u64).max(size.into());
    varint_len(bytes) as u64 + bytes
}

/// The `[python]` table of a scenario that Python generated.
#[derive(Clone, Debug, Default, PartialEq, serde::Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ClassSubject {
    /// The number under which the class is registered: see `Class::numbered`.
    pub(crate) class: u64,
}

/// The workload kind for one of a scenario's `asks`.
pub(crate) const ASK: &str = "ask";

/// Returns a placeholder operation. `Subject::command` builds the real command from the class.
const fn operation(kind: &'static str) -> Operation<ClassCommand> {
    Operation {
        kind,
        ask: |ask| ClassCommand::Scheduled(ask.number as u32 - 1, Value::Text(String::new())),
    }
}

impl Subject for ClassSubject {
    type Protocol = ClassPeer;

    const NAME: &'static str = "python";
    const SENDS_BULK: bool = true;
    const OPERATIONS: &'static [Operation<ClassCommand>] = &[
        operation(ASK),
        operation(ANNOUNCE),
        operation(COPY),
        operation(FIND),
    ];
    const LAWS: &'static [&'static str] = &["python"];

    /// Returns the key and the message of a validation error, if there is one.
    fn mistake(&self, scenario: &Scenario) -> Option<(&'static str, String)> {
        if Class::numbered(self.class).is_none() {
            let why = "a Python protocol must be run from Python: peerglass.Scenario(Class, …)";
            return Some(("class", why.to_owned()));
        }
        unannounced(scenario).map(|why| ("", why))
    }

    fn config(&self, scenario: &Scenario) -> Arc<Class> {
        let class = Class::numbered(self.class).unwrap_or_else(Class::none);
        class.ledger.set_peers(scenario.peers);
        class.ledger.keys().clear();
        *class.ledger.receipts() = Receipts::default();
        let are_permanent = scenario.model().permanent_crashes;
        class.ledger.set_permanent_crashes(are_permanent);
        class
    }

    fn command(&self, operation: &Operation<ClassCommand>, mut ask: Ask<'_>) -> ClassCommand {
        let command = Class::numbered(self.class).and_then(|class| match operation.kind {
            ASK => Some(ClassCommand::scheduled(&class, ask.number as usize - 1)),
            kind => discovery::command(&class, kind, &mut ask),
        });
        command.unwrap_or_else(|| (operation.ask)(ask))
    }

    fn join(&self, contacts: Vec<Handle>) -> Option<ClassCommand> {
        discovery::join(&*Class::numbered(self.class)?, &contacts)
    }

    fn ended(event: &ClassEvent) -> Option<Ended> {
        let number = event.ends?.into();
        // An ask succeeds unless it is a search that found no peer with the item.
        let well = discovery::located(event).is_none_or(|found| !found.holders.is_empty());
        Some(Ended { number, well })
    }

    fn measure(&self, seen: &Seen<'_, Self>) -> Vec<Measure> {
        let class = Class::numbered(self.class);
        class.map_or_else(Vec::new, |class| discovery::measures(&class, seen))
    }

    fn routes(&self, seen: &Seen<'_, Self>) -> BTreeMap<u64, Route> {
        routes(seen, &discovery::verified_results(seen))
    }

    fn name_at(&self, peer: Handle) -> &'static str {
        Class::numbered(self.class).map_or(Self::NAME, |class| class.name_at(peer.0))
    }

    fn frames(&self) -> Frames<ClassMessage> {
        Frames::of(Wire::of(
            Class::numbered(self.class).unwrap_or_else(Class::none),
        ))
    }

    fn peer(&self, _: &Arc<Class>, _: Handle) -> ClassPeer {
        ClassPeer::new()
    }

    fn ignores(&self, feature: Feature) -> bool {
        match feature {
            Feature::Disk => Class::numbered(self.class).is_some_and(|of| !of.saves()),
            other => other == Feature::Contacts && self.join(Vec::new()).is_none(),
        }
    }

    fn law(&self, _: &str) -> Option<Box<dyn Invariant<ClassPeer, Heard<ClassPeer>>>> {
        let class = Class::numbered(self.class)?;
        Some(Box::new(InvariantFunctions::of(&class)))
    }
}

/// Returns the members of the scenario's group `name` under `seed`, or `None` if it has no such
/// group.
#[pyfunction]
pub(crate) fn members_of(
    text: String,
    file: PathBuf,
    protocol: Setup,
    name: &str,
    seed: Option<u64>,
) -> PyResult<Option<Vec<u32>>> {
    let (scenario, _registered) = read(text, &file, Some(&Class::new(protocol)?))?;
    let members = scenario.members(name, seed.unwrap_or(scenario.seed));
    Ok(members.map(|members| members.iter().map(|peer| peer.0).collect()))
}
