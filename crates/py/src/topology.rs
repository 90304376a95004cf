//! A [`Topology`] as the node-link graph of networkx.

use std::collections::HashMap;

use peerglass_core::{Key, KeySeed, Peer};
use peerglass_trace::RunHeader;
use peerglass_trace::internal::DrawingExt;
use peerglass_trace::topology::Topology;
use peerglass_trace::topology::draw::Drawing;
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyList, PyString};

/// Returns the parsed form of [`Drawing::node_link`].
pub(crate) fn graph<'py>(
    py: Python<'py>,
    topology: &Topology,
    header: &RunHeader,
) -> PyResult<Bound<'py, PyAny>> {
    let seed = header.seed.map(KeySeed::new);
    let key = seed.map(|seed| move |peer: Peer| seed.key(peer));
    let drawing = Drawing {
        topology,
        header,
        key: key.as_ref().map(|key| key as &dyn Fn(Peer) -> Key),
        betweenness: None,
    };
    let mut json = Vec::new();
    drawing.node_link_with(std::iter::empty(), &mut json)?;
    let graph = py.import("json")?.call_method1("loads", (json,))?;
    graph.set_item("edges", edges(py, &drawing)?)?;
    Ok(graph)
}

/// Builds the edge list. 10,000 peers have half a million edges, and copying a dict is several
/// times faster than writing and parsing its JSON.
fn edges<'py>(py: Python<'py>, drawing: &Drawing<'_>) -> PyResult<Bound<'py, PyList>> {
    let mut names = HashMap::new();
    let mut name = |peer: Peer| {
        let new = || PyString::new(py, &peer.to_string());
        names.entry(peer).or_insert_with(new).clone()
    };
    let edges = PyList::empty(py);
    let template = PyDict::new(py);
    let mut shared = None;
    for key in ["source", "target", "key", "begun_ns", "messages", "bytes"] {
        template.set_item(PyString::intern(py, key), 0)?;
    }
    for edge in drawing.edges() {
        if shared.replace((edge.from, edge.kind)) != shared {
            template.set_item("source", name(edge.from))?;
            template.set_item("key", edge.kind.name())?;
        }
        let dict = template.copy()?;
        dict.set_item(intern!(py, "target"), name(edge.to))?;
        dict.set_item(intern!(py, "begun_ns"), edge.since.as_nanos().to_string())?;
        if edge.traffic.messages > 0 {
            dict.set_item(intern!(py, "messages"), edge.traffic.messages)?;
            dict.set_item(intern!(py, "bytes"), edge.traffic.bytes)?;
        }
        if edge.blocks > 0 {
            dict.set_item(intern!(py, "blocks"), edge.blocks)?;
        }
        edges.append(dict)?;
    }
    Ok(edges)
}
