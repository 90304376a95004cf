//! A [`Topology`] in the formats of graph tools: GraphML, DOT and node-link JSON for a snapshot,
//! and GEXF for its whole history.
//!
//! | format | opened by |
//! |---|---|
//! | GraphML | networkx, Gephi, yEd, igraph |
//! | GEXF 1.3, with time intervals | Gephi's timeline, networkx |
//! | DOT | Graphviz; `layout=sfdp` is set above 200 nodes, where `dot` would take minutes |
//! | node-link JSON | networkx (`edges`), D3 |
//!
//! Nodes are named like `p7`. They carry, where known, whether they are up and since when, their
//! number of contacts, their key, their role, their side of a partition and whether they are
//! Byzantine. Links carry their kind, their start time, and their traffic if it was counted. Every
//! file states its run and time. A pair may have a link of each kind, so graphs are multigraphs.
//! Only one of those links has the pair's traffic, so that sums count it once: the transfer, or
//! else the connection or the contact.

use std::collections::BTreeMap;
use std::io::{self, Write};

use peerglass_core::internal::escape;
use peerglass_core::{Key, Peer, Time};

use super::edge::Edge;
use super::{Change, Link, Topology, Traffic};
use crate::RunHeader;
use crate::json::put_text;

/// A topology to be written, with its run.
pub struct Drawing<'a> {
    /// The topology.
    pub topology: &'a Topology,
    /// The run's header.
    pub header: &'a RunHeader,
    /// The key of each peer, if known. A Sybil has the key that it chose.
    pub key: Option<&'a dyn Fn(Peer) -> Key>,
    /// The betweenness centrality of each peer, if it was computed.
    pub betweenness: Option<&'a BTreeMap<Peer, f64>>,
}

impl Link {
    /// Returns the name used in files.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Link::Contact => "contact",
            Link::Connection => "connection",
            Link::Transfer => "transfer",
        }
    }
}

impl Drawing<'_> {
    /// Returns the links, in the order that all formats use.
    pub(crate) fn edges(&self) -> impl Iterator<Item = Edge> {
        let edge = |kind, from, to, since| Edge {
            kind,
            from,
            to,
            since,
            traffic: self.traffic_of(kind, (from, to)),
            blocks: 0,
        };
        let peers = self
            .topology
            .peers()
            .iter()
            .enumerate()
            .map(|(peer, node)| (Peer(peer as u32), node));
        let contacts = peers.flat_map(move |(from, node)| {
            node.contacts
                .iter()
                .map(move |contact| edge(Link::Contact, from, contact.peer, contact.since))
        });
        let connections = self
            .topology
            .connections()
            .map(move |(one, other, since)| edge(Link::Connection, one, other, since));
        let transfers = self.topology.transfers();
        let transfers = transfers.map(move |(from, to, transfer)| Edge {
            blocks: transfer.blocks,
            ..edge(Link::Transfer, from, to, transfer.since)
        });
        contacts.chain(connections).chain(transfers)
    }

    fn traffic_of(&self, kind: Link, pair: (Peer, Peer)) -> Traffic {
        let has_transfer = || self.topology.transfers.contains_key(&pair);
        let is_on_other_link = match kind {
            Link::Transfer => false,
            Link::Connection => has_transfer(),
            Link::Contact => has_transfer() || self.topology.connections.contains_key(&pair),
        };
        match is_on_other_link {
            true => Traffic::default(),
            false => self.topology.traffic(pair.0, pair.1),
        }
    }

    /// Returns the peers that went up or down, or are the end of a link.
    pub(super) fn nodes(&self) -> Vec<Peer> {
        let peers = self.topology.peers();
        let mut nodes: Vec<Peer> = (0..peers.len() as u32)
            .map(Peer)
            .filter(|peer| peers[peer.index()].known)
            .collect();
        let ends = self.edges().flat_map(|edge| [edge.from, edge.to]);
        nodes.extend(ends.filter(|peer| peers.get(peer.index()).is_none_or(|node| !node.known)));
        nodes.sort_unstable();
        nodes.dedup();
        nodes
    }

    /// Returns a node's role and betweenness, where known.
    fn extras(&self, peer: Peer) -> (Option<&str>, Option<f64>) {
        let role = self
            .topology
            .peers()
            .get(peer.index())
            .and_then(|node| node.role.as_deref());
        (
            role,
            self.betweenness.and_then(|all| all.get(&peer)).copied(),
        )
    }

    /// Returns the side of a partition that each peer is on, numbered from 1.
    fn sides(&self) -> BTreeMap<Peer, usize> {
        let sides = self.topology.partitions().sides(&self.nodes());
        let sides = sides.into_iter().zip(1..);
        sides
            .flat_map(|(side, number)| side.into_iter().map(move |peer| (peer, number)))
            .collect()
    }

    /// Returns the attributes that only nodes under a fault have, with their values.
    fn faults(&self, peer: Peer, sides: &BTreeMap<Peer, usize>) -> Vec<(&'static str, String)> {
        let node = self.topology.peers().get(peer.index());
        let byzantine = node.filter(|node| node.is_byzantine);
        let byzantine = byzantine.map(|_| ("byzantine", true.to_string()));
        let side = sides.get(&peer).map(|side| ("side", side.to_string()));
        byzantine.into_iter().chain(side).collect()
    }

    /// Returns whether a node is up, since when, and its number of contacts.
    fn state(&self, peer: Peer) -> (bool, Time, usize) {
        self.topology
            .peers()
            .get(peer.index())
            .map_or((false, Time::ZERO, 0), |node| {
                (node.up, node.since, node.contacts.len())
            })
    }

    fn key_of(&self, peer: Peer) -> Option<Key> {
        let derived = self.key?;
        let node = self.topology.peers().get(peer.index());
        let chosen = node.and_then(|node| node.chosen_key);
        Some(chosen.unwrap_or_else(|| derived(peer)))
    }

    pub(super) fn title(&self) -> String {
        format!(
            "{} at {} s",
            self.header.to_json(),
            self.topology.now().as_secs_f64()
        )
    }

    /// Writes the topology as GraphML.
    ///
    /// # Errors
    ///
    /// Returns the error of `out`.
    pub fn graphml(&self, out: &mut impl Write) -> io::Result<()> {
        writeln!(
            out,
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<!-- {} -->",
            comment(&self.title())
        )?;
        writeln!(
            out,
            "<graphml xmlns=\"http://graphml.graphdrawing.org/xmlns\">"
        )?;
        for (id, what, kind) in [
            ("up", "node", "boolean"),
            ("since_ns", "node", "long"),
            ("contacts", "node", "int"),
            ("key", "node", "string"),
            ("role", "node", "string"),
            ("byzantine", "node", "boolean"),
            ("side", "node", "int"),
            ("betweenness", "node", "double"),
            ("kind", "edge", "string"),
            ("begun_ns", "edge", "long"),
            ("messages", "edge", "long"),
            ("bytes", "edge", "long"),
            ("blocks", "edge", "long"),
        ] {
            writeln!(
                out,
                "  <key id=\"{id}\" for=\"{what}\" attr.name=\"{id}\" attr.type=\"{kind}\"/>"
            )?;
        }
        writeln!(out, "  <graph id=\"topology\" edgedefault=\"directed\">")?;
        let sides = self.sides();
        for peer in self.nodes() {
            let (up, since, contacts) = self.state(peer);
            write!(
                out,
                "    <node id=\"{peer}\"><data key=\"up\">{up}</data><data \
                 key=\"since_ns\">{}</data>",
                since.as_nanos()
            )?;
            for (name, value) in self.faults(peer, &sides) {
                write!(out, "<data key=\"{name}\">{value}</data>")?;
            }
            let key = self
                .key_of(peer)
                .map_or_else(String::new, |key| format!("<data key=\"key\">{key}</data>"));
            let (role, betweenness) = self.extras(peer);
            // A role is untrusted text if the run comes from elsewhere.
            let role = role.map_or_else(String::new, |role| {
                format!(
                    "<data key=\"role\">{}</data>",
                    escape::markup(&role.replace(char::is_control, ""))
                )
            });
            let betweenness = betweenness.map_or_else(String::new, |count| {
                format!("<data key=\"betweenness\">{count}</data>")
            });
            writeln!(
                out,
                "<data key=\"contacts\">{contacts}</data>{key}{role}{betweenness}</node>"
            )?;
        }
        for (id, edge) in self.edges().enumerate() {
            let Edge {
                kind,
                from,
                to,
                since,
                traffic,
                blocks,
            } = edge;
            write!(
                out,
                "    <edge id=\"e{id}\" source=\"{from}\" target=\"{to}\"><data \
                 key=\"kind\">{}</data>",
                kind.name()
            )?;
            write!(out, "<data key=\"begun_ns\">{}</data>", since.as_nanos())?;
            let blocks = if blocks > 0 {
                format!("<data key=\"blocks\">{blocks}</data>")
            } else {
                String::new()
            };
            writeln!(
                out,
                "<data key=\"messages\">{}</data><data key=\"bytes\">{}</data>{blocks}</edge>",
                traffic.messages, traffic.bytes
            )?;
        }
        writeln!(out, "  </graph>\n</graphml>")
    }

    /// Writes the topology as node-link JSON, as networkx reads and writes it.
    ///
    /// # Errors
    ///
    /// Returns the error of `out`.
    pub fn node_link(&self, out: &mut impl Write) -> io::Result<()> {
        self.node_link_with(self.edges(), out)
    }

    /// Writes node-link JSON with only these links.
    pub(crate) fn node_link_with(
        &self,
        edges: impl Iterator<Item = Edge>,
        out: &mut impl Write,
    ) -> io::Result<()> {
        write!(
            out,
            "{{\"directed\":true,\"multigraph\":true,\"graph\":{{\"run\":{},",
            self.header.to_json()
        )?;
        if self.topology.counts_traffic {
            let Traffic { messages, bytes } = self.topology.total;
            write!(out, "\"messages\":{messages},\"bytes\":{bytes},")?;
        }
        write!(
            out,
            "\"t_ns\":\"{}\"}},\"nodes\":[",
            self.topology.now().as_nanos()
        )?;
        let sides = self.sides();
        for (i, peer) in self.nodes().into_iter().enumerate() {
            let (up, since, contacts) = self.state(peer);
            let key = self.key_of(peer).map_or_else(String::new, |key| {
                format!(",\"key\":{}", quoted(&key.to_string()))
            });
            let between = if i > 0 { "," } else { "" };
            let (role, betweenness) = self.extras(peer);
            let role = role.map_or_else(String::new, |role| format!(",\"role\":{}", quoted(role)));
            let betweenness =
                betweenness.map_or_else(String::new, |count| format!(",\"betweenness\":{count}"));
            write!(
                out,
                "{between}\n{{\"id\":\"{peer}\",\"up\":{up},\"since_ns\":\"{}\",\"contacts\":{contacts}{key}{role}{betweenness}",
                since.as_nanos()
            )?;
            for (name, value) in self.faults(peer, &sides) {
                write!(out, ",\"{name}\":{value}")?;
            }
            write!(out, "}}")?;
        }
        write!(out, "],\"edges\":[")?;
        for (i, edge) in edges.enumerate() {
            let Edge {
                kind,
                from,
                to,
                since,
                traffic: Traffic { messages, bytes },
                blocks,
            } = edge;
            let between = if i > 0 { "," } else { "" };
            write!(
                out,
                "{between}\n{{\"source\":\"{from}\",\"target\":\"{to}\",\"key\":\"{}\",\"begun_ns\":\"{}\",",
                kind.name(),
                since.as_nanos()
            )?;
            let blocks = if blocks > 0 {
                format!(",\"blocks\":{blocks}")
            } else {
                String::new()
            };
            write!(out, "\"messages\":{messages},\"bytes\":{bytes}{blocks}}}")?;
        }
        writeln!(out, "]}}")
    }
}

fn quoted(text: &str) -> String {
    let mut out = Vec::new();
    put_text(&mut out, text);
    String::from_utf8(out).unwrap_or_default()
}

/// Sanitizes text for an XML comment: splits double hyphens and removes control characters.
fn comment(text: &str) -> String {
    text.chars()
        .filter(|c| !c.is_control())
        .collect::<String>()
        .replace("--", "- -")
        .replace("--", "- -")
}

/// The intervals during which each peer was up and each link existed.
#[derive(Clone, Debug, Default)]
pub struct History {
    peers: BTreeMap<Peer, Vec<Spell>>,
    /// Keyed by source, target and `Link as u8`.
    links: BTreeMap<(Peer, Peer, u8), Vec<Spell>>,
    end: Time,
}

/// An interval, which GEXF calls a spell. Its end is `None` while it is open.
type Spell = (Time, Option<Time>);

impl History {
    /// Creates an empty history.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Records a change. `topology` is the state after it.
    pub fn add(&mut self, change: Change, topology: &Topology) {
        let now = topology.now();
        self.end = now;
        match change {
            Change::Up(peer) => self.peers.entry(peer).or_default().push((now, None)),
            Change::Down(peer, _) => {
                end(self.peers.get_mut(&peer), now);
                let contacts = (peer, Peer(0), Link::Contact as u8)
                    ..=(peer, Peer(u32::MAX), Link::Contact as u8);
                self.links
                    .range_mut(contacts)
                    .filter(|((_, _, kind), _)| *kind == Link::Contact as u8)
                    .for_each(|(_, spells)| end(Some(spells), now));
            }
            Change::Resumed(peer, _) => {
                for contact in topology
                    .peers()
                    .get(peer.index())
                    .map_or(&[][..], |node| &node.contacts)
                {
                    self.links
                        .entry((peer, contact.peer, Link::Contact as u8))
                        .or_default()
                        .push((now, None));
                }
            }
            Change::Linked(kind, from, to) => self
                .links
                .entry((from, to, kind as u8))
                .or_default()
                .push((now, None)),
            Change::Unlinked(kind, from, to) => {
                end(self.links.get_mut(&(from, to, kind as u8)), now)
            }
        }
    }

    /// Writes the history as GEXF 1.3, with times in seconds.
    ///
    /// # Errors
    ///
    /// Returns the error of `out`.
    pub fn gexf(&self, header: &RunHeader, out: &mut impl Write) -> io::Result<()> {
        writeln!(
            out,
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<!-- {} -->",
            comment(&header.to_json())
        )?;
        writeln!(out, "<gexf xmlns=\"http://gexf.net/1.3\" version=\"1.3\">")?;
        writeln!(
            out,
            "  <graph defaultedgetype=\"directed\" mode=\"dynamic\" timeformat=\"double\" \
             timerepresentation=\"interval\">"
        )?;
        writeln!(
            out,
            "    <attributes class=\"edge\" mode=\"static\"><attribute id=\"0\" title=\"kind\" \
             type=\"string\"/></attributes>"
        )?;
        writeln!(out, "    <nodes>")?;
        let mut nodes: BTreeMap<Peer, &[Spell]> = self
            .links
            .keys()
            .flat_map(|(from, to, _)| [(*from, &[][..]), (*to, &[][..])])
            .collect();
        nodes.extend(
            self.peers
                .iter()
                .map(|(peer, spells)| (*peer, spells.as_slice())),
        );
        for (peer, spells) in nodes {
            write!(out, "      <node id=\"{peer}\" label=\"{peer}\">")?;
            self.put_spells(spells, out)?;
            writeln!(out, "</node>")?;
        }
        writeln!(out, "    </nodes>\n    <edges>")?;
        for (id, ((from, to, kind), spells)) in self.links.iter().enumerate() {
            let kinds = [Link::Contact, Link::Connection, Link::Transfer];
            let kind = kinds
                .into_iter()
                .find(|known| *known as u8 == *kind)
                .unwrap_or(Link::Contact);
            write!(
                out,
                "      <edge id=\"{id}\" source=\"{from}\" target=\"{to}\"><attvalues><attvalue \
                 for=\"0\" value=\"{}\"/></attvalues>",
                kind.name()
            )?;
            self.put_spells(spells, out)?;
            writeln!(out, "</edge>")?;
        }
        writeln!(out, "    </edges>\n  </graph>\n</gexf>")
    }

    fn put_spells(&self, spells: &[Spell], out: &mut impl Write) -> io::Result<()> {
        if spells.is_empty() {
            return Ok(());
        }
        write!(out, "<spells>")?;
        for (start, end) in spells {
            write!(
                out,
                "<spell start=\"{}\" end=\"{}\"/>",
                start.as_secs_f64(),
                end.unwrap_or(self.end).as_secs_f64()
            )?;
        }
        write!(out, "</spells>")
    }
}

/// Closes the last interval if it is open.
fn end(spells: Option<&mut Vec<Spell>>, now: Time) {
    if let Some((_, open @ None)) = spells.and_then(|spells| spells.last_mut()) {
        *open = Some(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Row;

    /// Returns two connected peers that know each other, one of which goes down.
    fn drawn() -> (Topology, History) {
        let mut topology = Topology::new();
        let mut history = History::new();
        let rows = [
            ("up", 0, None, ""),
            ("up", 1, None, ""),
            ("step", 0, Some(1), "admit"),
            ("step", 1, Some(0), "admit"),
            ("link_up", 0, Some(1), ""),
            ("down", 1, None, ""),
        ];
        for (seq, (kind, peer, other, name)) in rows.into_iter().enumerate() {
            let row = Row {
                seq: seq as u64,
                time: Time::from_millis(500 * seq as u64),
                peer: Peer(peer),
                kind: kind.to_owned(),
                other: other.map(Peer),
                name: Some(name.to_owned()),
                ..Row::default()
            };
            if let Some(change) = topology.add(&row) {
                history.add(change, &topology);
            }
        }
        (topology, history)
    }

    fn written(write: impl FnOnce(&Drawing<'_>, &mut Vec<u8>)) -> String {
        let (topology, _) = drawn();
        let header = RunHeader::sim("--> <evil> & \"co\"", 7);
        let mut out = Vec::new();
        write(
            &Drawing {
                topology: &topology,
                header: &header,
                key: Some(&|peer| Key::derived(1, peer)),
                betweenness: None,
            },
            &mut out,
        );
        String::from_utf8(out).expect("it is text")
    }

    #[test]
    fn node_link_json_is_json_with_the_links_that_are_left() {
        let text = written(|drawing, out| drawing.node_link(out).unwrap());
        let json: serde_json::Value = serde_json::from_str(&text).unwrap();
        assert_eq!(
            (
                json["nodes"].as_array().unwrap().len(),
                json["edges"].as_array().unwrap().len()
            ),
            (2, 2)
        );
        assert_eq!(
            (
                &json["nodes"][1]["up"],
                &json["edges"][0]["target"],
                &json["graph"]["t_ns"]
            ),
            (&false.into(), &"p1".into(), &"2500000000".into())
        );
    }

    #[test]
    fn xml_comments_and_dot_hold_hostile_titles() {
        let graphml = written(|drawing, out| drawing.graphml(out).unwrap());
        let title = graphml
            .split("<!--")
            .nth(1)
            .unwrap()
            .split("-->")
            .next()
            .unwrap();
        assert!(!title.contains("--") && title.contains("evil"), "{title}");
        assert_eq!(graphml.matches("<edge ").count(), 2);
        let dot = written(|drawing, out| drawing.dot(out).unwrap());
        assert!(
            dot.lines().skip(1).all(|line| !line.contains("evil"))
                && dot.contains("\"p1\" [style=dashed, label=\"p1\\ndown\"];"),
            "{dot}"
        );
    }

    #[test]
    fn roles_byzantine_peers_sides_and_messages_are_marked() {
        let mut run = crate::synthetic::SyntheticRun::new();
        (0..3).for_each(|peer| _ = run.note("up", 0, None, (peer, None), None));
        for (field, role) in [
            ("role", "follower"),
            ("role", "a \"boss\""),
            ("mood", "calm"),
        ] {
            run.note("step", 1, None, (0, None), Some("role"));
            run.with("field", field).with("value", role);
            let row = run.rows.last_mut().unwrap();
            row.protocol = Some("state".to_owned());
            row.operation = Some("state#0".to_owned());
        }
        for (peer, name, why) in [
            (1, "byzantine", "lie: its effects are changed from now on"),
            (2, "byzantine", "lie: its effects are changed from now on"),
            (1, "byzantine", "it is honest again"),
            (0, "cut", "cut from {p0} to {p1 p2}"),
        ] {
            run.note("fault", 2, None, (peer, None), Some(name));
            run.rows.last_mut().unwrap().why = Some(why.to_owned());
        }
        run.sent(3, None, (0, 1), "APPEND");
        let mut topology = Topology::with_traffic();
        run.rows.iter().for_each(|row| _ = topology.add(row));
        let drawing = Drawing {
            topology: &topology,
            header: &RunHeader::sim("x", 1),
            key: None,
            betweenness: None,
        };
        let mut json = Vec::new();
        let mut dot = Vec::new();
        drawing.node_link(&mut json).unwrap();
        let json: serde_json::Value = serde_json::from_slice(&json).unwrap();
        let column = |name: &str| {
            (0..3)
                .map(|i| json["nodes"][i][name].to_string())
                .collect::<Vec<_>>()
        };
        assert_eq!(column("role"), [r#""a \"boss\"""#, "null", "null"]);
        assert_eq!(column("byzantine"), ["null", "null", "true"]);
        assert_eq!(column("side"), ["1", "2", "2"]);
        drawing.dot(&mut dot).unwrap();
        let dot = String::from_utf8(dot).unwrap();
        for part in [
            r#"label="p0\na \"boss\""]"#,
            r#"label="p2\nByzantine"]"#,
            r#""p1"; "p2"; }"#,
            r#""p0" -> "p1" [color=gray, fontsize=9, label=1, color=red, style=dashed]"#,
        ] {
            assert!(dot.contains(part), "{part} in {dot}");
        }
    }

    #[test]
    fn a_history_knows_when_everything_began_and_ended() {
        let (_, history) = drawn();
        let mut out = Vec::new();
        history.gexf(&RunHeader::sim("x", 1), &mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        assert!(
            text.contains(
                "<node id=\"p1\" label=\"p1\"><spells><spell start=\"0.5\" \
                               end=\"2.5\"/></spells></node>"
            ),
            "{text}"
        );
        assert!(
            text.contains(
                "source=\"p1\" target=\"p0\"><attvalues><attvalue for=\"0\" \
                               value=\"contact\"/></attvalues><spells><spell start=\"1.5\" \
                               end=\"2.5\"/></spells>"
            ),
            "{text}"
        );
        assert_eq!(text.matches("<edge ").count(), 3);
    }
}
