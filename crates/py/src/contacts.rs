//! [`Contacts`]: the links of a Python peer, recorded as the steps from which topologies are made.
//!
//! They are those that its `@contacts` method returns, or else its neighbours in the scenario's graph.

use peerglass_core::{Cx, Peer};
use pyo3::intern;
use pyo3::prelude::*;

use crate::class::Class;
use crate::error::PeerglassError;
use crate::protocol::ClassPeer;

#[derive(Default)]
pub(crate) struct Contacts {
    /// The contacts that were recorded last, sorted.
    known: Vec<u32>,
    /// A copy of the method's last result. Comparing is much faster than converting.
    listed: Option<Py<PyAny>>,
    /// Whether the contacts cannot change. Looking up the method takes as long as a handler.
    are_fixed: bool,
}

impl Contacts {
    /// Records how the contacts of `object` have changed.
    pub(crate) fn record(
        &mut self,
        class: &Class,
        object: &Bound<'_, PyAny>,
        cx: &mut Cx<'_, ClassPeer>,
    ) -> PyResult<()> {
        if self.are_fixed || !cx.watched() {
            return Ok(());
        }
        let listed = listed(object)?;
        self.are_fixed = listed.is_none();
        if let (Some(listed), Some(last)) = (&listed, &self.listed)
            && listed.eq(last)?
        {
            return Ok(());
        }
        let declared = listed.as_ref().map(sorted).transpose()?;
        self.listed = listed.map(Bound::unbind);
        let now = declared.or_else(|| class.neighbours(cx.me().0).map(<[u32]>::to_vec));
        let Some(now) = now.filter(|now| *now != self.known) else {
            return Ok(());
        };
        let operation = class.steps();
        for (name, one, other) in [("evict", &self.known, &now), ("admit", &now, &self.known)] {
            for peer in one.iter().filter(|it| other.binary_search(it).is_err()) {
                cx.step(operation, |step| step.named(name).with("peer", Peer(*peer)));
            }
        }
        self.known = now;
        Ok(())
    }
}

/// Returns the sorted result of the method that is marked with `@contacts`, if there is one.
pub(crate) fn declared(object: &Bound<'_, PyAny>) -> PyResult<Option<Vec<u32>>> {
    listed(object)?.as_ref().map(sorted).transpose()
}

fn listed<'py>(object: &Bound<'py, PyAny>) -> PyResult<Option<Bound<'py, PyAny>>> {
    let hook = intern!(object.py(), "__peerglass_contacts__");
    let has_hook = object.get_type().hasattr(hook)?;
    has_hook.then(|| object.call_method0(hook)).transpose()
}

fn sorted(listed: &Bound<'_, PyAny>) -> PyResult<Vec<u32>> {
    let peers = crate::peer::Peer::numbers(listed).or_else(|| listed.extract().ok());
    let mut peers = peers.ok_or_else(|| {
        PeerglassError::new_err(format!(
            "the method with @contacts returns {listed}: return a list of peers"
        ))
    })?;
    peers.sort_unstable();
    peers.dedup();
    Ok(peers)
}
