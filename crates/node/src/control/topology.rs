//! Routing table and connections as node-link JSON, which networkx opens (`node_link_graph`).

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::node::{ContactInfo, PeerInfo, Status};

/// Returns the graph of this node, its contacts and its connections.
pub(super) fn node_link_graph(status: &Status, contacts: &[ContactInfo]) -> Value {
    let mut nodes = BTreeMap::new();
    let mut edges = Vec::new();
    let id = status.id.to_string();
    let known = contacts.iter().map(
        |ContactInfo {
             peer: PeerInfo { id, addresses },
             ..
         }| (id, addresses),
    );
    let described = known.chain([(&status.id, &status.reachable_at)]);
    nodes.extend(described.map(|(id, addresses)| {
        (
            id.to_string(),
            addresses
                .iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>(),
        )
    }));
    edges.extend(
        contacts.iter().map(|contact| json!({ "source": id, "target": contact.peer.id.to_string(), "key": "contact", "bucket": contact.bucket })),
    );
    for (peer, connections) in &status.peers {
        nodes.entry(peer.to_string()).or_default();
        for (i, connection) in connections.iter().enumerate() {
            let key = format!("connection {i}");
            let address = connection.address.to_string();
            let dialled = connection.dialled;
            let seconds = connection.for_the_last.as_secs_f64();
            edges.push(json!({ "source": id, "target": peer.to_string(), "key": key, "address": address, "dialled": dialled, "seconds": seconds }));
        }
    }
    let nodes: Vec<Value> = nodes
        .iter()
        .map(|(peer, addresses)| json!({ "id": peer, "addresses": addresses, "me": *peer == id }))
        .collect();
    json!({ "directed": true, "multigraph": true, "graph": { "network": status.network.to_string() }, "nodes": nodes, "edges": edges })
}
