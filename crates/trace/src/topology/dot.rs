//! A topology in Graphviz's DOT format. Unlike the other formats, it is styled for viewing.
//!
//! | what | drawn as |
//! |---|---|
//! | role | a caption and a fill |
//! | a peer that is down | dashed, captioned "down" |
//! | a Byzantine peer | an octagon, captioned "Byzantine" |
//! | the sides of a partition | shaded boxes; links across it are dashed and red |
//! | transfers | blue arrows, wider for more blocks |
//! | messages, if there are no other links | grey arrows with their number |

use std::collections::BTreeMap;
use std::io::{self, Write};

use peerglass_core::Peer;
use peerglass_record::line::Shortened;

use super::Link;
use super::draw::Drawing;
use super::edge::Edge;
use crate::colours;

/// Above this number of nodes, `dot` would take minutes.
const MAX_LAYERED: usize = 200;

impl Drawing<'_> {
    /// Writes the topology in Graphviz's DOT format.
    ///
    /// # Errors
    ///
    /// Returns the error of `out`.
    pub fn dot(&self, out: &mut impl Write) -> io::Result<()> {
        let nodes = self.nodes();
        writeln!(out, "// {}", self.title())?;
        writeln!(out, "digraph topology {{")?;
        if nodes.len() > MAX_LAYERED {
            writeln!(out, "  layout=sfdp; overlap=prism;")?;
        }
        let peers = self.topology.peers().iter();
        let mut roles: Vec<&str> = peers.filter_map(|node| node.role.as_deref()).collect();
        roles.sort_unstable();
        roles.dedup();
        for peer in &nodes {
            writeln!(out, "  \"{peer}\"{};", self.node_style(*peer, &roles))?;
        }
        for (index, side) in self.topology.partitions().sides(&nodes).iter().enumerate() {
            let number = index + 1;
            let fill = colours::side(index);
            let peers: Vec<String> = side.iter().map(|peer| format!("\"{peer}\";")).collect();
            writeln!(
                out,
                "  subgraph cluster_{number} {{ label=\"side {number}\"; bgcolor=\"{fill}\"; {} }}",
                peers.join(" ")
            )?;
        }
        self.put_links(out)?;
        writeln!(out, "}}")
    }

    fn node_style(&self, peer: Peer, roles: &[&str]) -> String {
        let node = self.topology.peers().get(peer.index());
        let role = node.and_then(|node| node.role.as_deref());
        let mut style = Vec::new();
        let mut captions = Vec::from_iter(role);
        if !node.is_some_and(|node| node.up) {
            style.push("style=dashed".to_owned());
            captions = vec!["down"];
        } else if let Some(role) = role {
            let fill = colours::role(role, roles);
            style.push(format!("style=filled, fillcolor=\"{fill}\""));
        }
        if node.is_some_and(|node| node.is_byzantine) {
            style.push(format!("shape=octagon, color=\"{}\"", colours::BYZANTINE));
            captions.push("Byzantine");
        }
        if captions.is_empty() {
            return String::new();
        }
        let captions: Vec<String> = captions.into_iter().map(escaped).collect();
        let style = style.join(", ");
        let captions = captions.join("\\n");
        format!(" [{style}, label=\"{peer}\\n{captions}\"]")
    }

    fn put_links(&self, out: &mut impl Write) -> io::Result<()> {
        for edge in self.edges() {
            let style = match edge.kind {
                Link::Contact => String::new(),
                Link::Connection => "dir=none, style=bold".to_owned(),
                Link::Transfer => {
                    let width = 1 + edge.blocks.max(1).ilog2() / 2;
                    format!("color=blue, penwidth={width}, label={}", edge.blocks)
                }
            };
            let Edge { from, to, .. } = edge;
            self.put_link(from, to, style, out)?;
        }
        if self.topology.has_links() {
            return Ok(());
        }
        for ((from, to), traffic) in BTreeMap::from_iter(&self.topology.traffic) {
            let style = format!("color=gray, fontsize=9, label={}", traffic.messages);
            self.put_link(*from, *to, style, out)?;
        }
        Ok(())
    }

    fn put_link(
        &self,
        from: Peer,
        to: Peer,
        mut style: String,
        out: &mut impl Write,
    ) -> io::Result<()> {
        if self.topology.partitions().part(from, to) {
            // The last value of an attribute counts.
            style += if style.is_empty() { "" } else { ", " };
            style += "color=red, style=dashed";
        }
        if style.is_empty() {
            writeln!(out, "  \"{from}\" -> \"{to}\";")
        } else {
            writeln!(out, "  \"{from}\" -> \"{to}\" [{style}];")
        }
    }
}

/// Escapes text for a quoted label, where Graphviz also reads backslash escapes and HTML entities.
fn escaped(text: &str) -> String {
    let text = Shortened(text).to_string().replace('\\', "\\\\");
    text.replace('"', "\\\"").replace('&', "&amp;")
}
