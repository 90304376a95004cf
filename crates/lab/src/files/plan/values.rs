//! Plans the DHT puts and gets of workloads.

use peerglass_core::{Peer, Rng, Time};
use peerglass_kad::Name;
use peerglass_stack::Tag;

use super::OperationsBuilder;
use super::zipf::Zipf;
use crate::files::value;
use crate::planner::Members;
use crate::scenario::PopularitySpec;
use crate::units::Size;

/// A planned DHT put.
#[derive(Clone, Debug, PartialEq)]
pub struct Put {
    /// The tag of the command.
    pub tag: Tag,
    /// The peer that puts the value.
    pub peer: Peer,
    /// The start time. It is also the value's version, so later puts are newer.
    pub at: Time,
    /// The value's key.
    pub name: Name,
    /// The size of the value, including its version and checksum.
    pub size: Size,
}

/// A planned DHT get.
#[derive(Clone, Debug, PartialEq)]
pub struct Get {
    /// The tag of the command.
    pub tag: Tag,
    /// The peer that gets the value.
    pub peer: Peer,
    /// The start time.
    pub at: Time,
    /// The value's key.
    pub name: Name,
}

impl Put {
    /// Generates the value. It is not stored, because a plan may have a million puts.
    #[must_use]
    pub fn value(&self) -> Vec<u8> {
        value::value(&self.name, self.at, self.size)
    }
}

impl OperationsBuilder<'_, '_> {
    /// Puts each value once, in order of popularity. Further puts write newer versions of values
    /// sampled by popularity.
    pub(super) fn plan_puts(
        &mut self,
        values: &PopularitySpec,
        who: &Members,
        times: &[Time],
        rng: &mut Rng,
    ) {
        let zipf = Zipf::new(values.items as usize, values.exponent);
        for (i, at) in times.iter().copied().enumerate() {
            let number = if i < zipf.items() { i } else { zipf.draw(rng) };
            let (Some(peer), Some(name)) = (
                who.get(rng.index(who.len())),
                value::name(values.items, values.size, number),
            ) else {
                continue;
            };
            self.put(name, &value::padding(values.size), peer, at);
        }
    }

    pub(super) fn plan_gets(
        &mut self,
        values: &PopularitySpec,
        who: &Members,
        times: &[Time],
        rng: &mut Rng,
    ) {
        let zipf = Zipf::new(values.items as usize, values.exponent);
        for at in times.iter().copied() {
            let number = zipf.draw(rng);
            let (Some(peer), Some(name)) = (
                who.get(rng.index(who.len())),
                value::name(values.items, values.size, number),
            ) else {
                continue;
            };
            self.get(name, peer, at);
        }
    }
}
