//! From workloads to values: who puts what into the DHT, who gets it, and when.

use peerglass_core::{Peer, Rng, Time};
use peerglass_kad::Name;
use peerglass_stack::Tag;

use super::Asking;
use super::zipf::Zipf;
use crate::files::value;
use crate::plan::Members;
use crate::scenario::PopularitySpec;
use crate::units::Size;

/// A peer puts a value.
#[derive(Clone, Debug, PartialEq)]
pub struct Put {
    /// Of its command.
    pub tag: Tag,
    /// Who.
    pub peer: Peer,
    /// When: also the version, which is newer than all that were put earlier.
    pub at: Time,
    /// Under which name.
    pub name: Name,
    /// How long the value is.
    pub size: Size,
}

/// A peer gets a value.
#[derive(Clone, Debug, PartialEq)]
pub struct Get {
    /// Of its command.
    pub tag: Tag,
    /// Who.
    pub peer: Peer,
    /// When it begins.
    pub at: Time,
    /// Under which name.
    pub name: Name,
}

impl Put {
    /// The value itself. It is made anew whenever it is asked for: a plan may have a million of
    /// them.
    #[must_use]
    pub fn value(&self) -> Vec<u8> {
        value::value(&self.name, self.at, self.size)
    }
}

impl Asking<'_, '_> {
    /// Each value is put once, the most popular first; then popular ones are put again, in a newer
    /// version.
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
            self.put(name, &value::filling(values.size), peer, at);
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
