//! The fields that a peer written in Python shows in replays. `peerglass.show` lists them.

use std::time::Duration;

use peerglass_core::{Peer, Show, Time};
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;

use crate::class::Class;
use crate::error::PeerglassError;

/// A field as Python lists it: its kind, name and part, and its contents.
type Field<'py> = (String, String, String, Bound<'py, PyAny>);

/// Lists the fields of `object`, a peer of `class`.
pub(crate) fn list(class: &Class, object: &Bound<'_, PyAny>, show: &mut Show<'_>) -> PyResult<()> {
    static FIELDS_OF: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    let fields_of = FIELDS_OF.import(object.py(), "peerglass.show", "fields_of")?;
    let fields: Vec<Field<'_>> = fields_of.call1((object,))?.extract()?;
    if class.runs_another(show.me().0) {
        show.value("class", object.get_type().name()?.to_str()?);
    }
    fields.into_iter().try_for_each(|field| add(field, show))
}

fn add((kind, name, part, contents): Field<'_>, show: &mut Show<'_>) -> PyResult<()> {
    match kind.as_str() {
        "role" => show.role(&name, &contents.extract::<String>()?),
        "value" => show.value(&name, contents.extract::<String>()?.as_str()),
        "cells" => {
            let (first, cells): (u64, Vec<(String, bool)>) = contents.extract()?;
            show.cells(&name, first, cells);
        }
        "buckets" => {
            let (peers, capacity): (Vec<u32>, Option<usize>) = contents.extract()?;
            let peers: Vec<Peer> = peers.into_iter().map(Peer).collect();
            show.bucket(&name, &part, &peers, capacity);
        }
        "tree" => {
            let (parent, label): (Option<String>, String) = contents.extract()?;
            show.tree_node(&name, &part, parent.as_deref(), &label);
        }
        "countdown" => {
            let due = Duration::try_from_secs_f64(contents.extract()?).map_err(|_| {
                PeerglassError::new_err(format!(
                    "the countdown `{name}` is due at {contents}: pass a time such as cx.now + 2"
                ))
            })?;
            show.countdown(&name, Time::ZERO + due);
        }
        _ => {
            return Err(PeerglassError::new_err(format!(
                "the field `{name}` is of the unknown kind `{kind}`: use the methods of pg.Show"
            )));
        }
    }
    Ok(())
}
