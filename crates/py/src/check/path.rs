//! The events of a counterexample as Python values.

use peerglass_check::path::{Detail, What};
use peerglass_check::{InjectedFault, Moment};
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyString};

use super::ClassSystem;
use crate::data::Data;
use crate::protocol::ClassEvent;

impl ClassSystem {
    /// Converts a path to one dict per event, which the Python package formats.
    pub(super) fn path<'py>(
        &self,
        py: Python<'py>,
        path: &[Moment<Self>],
        details: &[Detail],
    ) -> PyResult<Vec<Bound<'py, PyDict>>> {
        path.iter()
            .zip(details)
            .map(|(moment, detail)| self.moment(py, moment, detail))
            .collect()
    }

    fn moment<'py>(
        &self,
        py: Python<'py>,
        moment: &Moment<Self>,
        detail: &Detail,
    ) -> PyResult<Bound<'py, PyDict>> {
        let dict = PyDict::new(py);
        dict.set_item("peer", moment.peer)?;
        let (what, from, value) = match &moment.what {
            What::Start => ("start", None, py.None()),
            What::Crash => ("crash", None, py.None()),
            What::Message { from, .. } if detail.is_unreachable => {
                ("unreachable", Some(*from), py.None())
            }
            What::Message { from, message } => {
                let what = if detail.is_cut_off {
                    "cut_off"
                } else {
                    "message"
                };
                (what, Some(*from), message.data.to_python(py)?.unbind())
            }
            What::Timer(timer) => ("timer", None, timer.to_python(py)?.unbind()),
            What::Ask(number) => {
                let ask = &self.class.asks[self.asks[moment.peer][*number]];
                ("ask", None, ask.clone_ref(py))
            }
        };
        dict.set_item("what", what)?;
        dict.set_item("from", from)?;
        dict.set_item("value", value)?;
        let fault = moment.surprise.filter(|_| !detail.is_cut_off);
        let partition = detail.is_partitioned.then_some("partition");
        dict.set_item("surprise", partition.or(fault.map(InjectedFault::name)))?;
        let sent = moment
            .sent
            .iter()
            .map(|(to, message)| Ok((*to, message.data.to_python(py)?)));
        dict.set_item("sent", sent.collect::<PyResult<Vec<_>>>()?)?;
        let told = moment
            .told
            .iter()
            .map(|(name, fields)| ClassEvent::of(name, fields.clone()).to_python(py));
        dict.set_item("told", told.collect::<PyResult<Vec<_>>>()?)?;
        let before = self.attributes(py, moment.peer, moment.before.as_ref())?;
        let after = self.attributes(py, moment.peer, moment.after.as_ref())?;
        dict.set_item("changed", changed(py, before.as_ref(), after.as_ref())?)?;
        Ok(dict)
    }
}

/// A changed attribute: its name, old value and new value.
type Changed<'py> = (Bound<'py, PyAny>, Bound<'py, PyAny>, Bound<'py, PyAny>);

/// Returns the attributes that differ between two states.
fn changed<'py>(
    py: Python<'py>,
    before: Option<&Data>,
    after: Option<&Data>,
) -> PyResult<Vec<Changed<'py>>> {
    let (Some(Data::Map(before)), Some(Data::Map(after))) = (before, after) else {
        return Ok(Vec::new());
    };
    let mut found = Vec::new();
    for (name, value) in after {
        let old = before.iter().find(|(known, _)| known == name);
        if old.is_none_or(|(_, old)| old != value) {
            let old = old.map_or(Ok(PyString::new(py, "–").into_any()), |(_, old)| {
                old.to_python(py)
            });
            found.push((name.to_python(py)?, old?, value.to_python(py)?));
        }
    }
    Ok(found)
}
