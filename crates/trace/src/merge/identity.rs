//! [`Identities`]: the peer ids behind the handles in a real node's run.
//!
//! A node records peers as handles: small local numbers, where 0 is the node itself. Two kinds of
//! records map handles to ids:
//!
//! ```text
//!   event    identity  id=12D3KooWA…                                     the node's id
//!   link_up  p0 - p7   dialled /ip4/192.0.2.7/udp/4001/quic-v1 of 12D3KooWB…    the id of p7
//! ```
//!
//! The id follows the last ` of ` and has no spaces. Failing that, it is taken from an address that
//! ends in `/p2p/` and an id.

use std::collections::BTreeMap;

use peerglass_core::internal::stored_text::LinkUpText;
use peerglass_core::{Peer, Value};

use crate::{Kind, Row};

/// The maximum length of an accepted id. A peer id has about fifty characters.
const MAX_ID_LENGTH: usize = 128;

/// The peer ids of a run's handles.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Identities {
    ids: BTreeMap<Peer, String>,
    /// The node's own handle, if its records state it.
    me: Option<Peer>,
}

impl Identities {
    /// The node's own handle, unless its records state another: several nodes may share one
    /// numbering.
    pub const ME: Peer = Peer(0);

    /// Returns the node's own handle.
    #[must_use]
    pub fn me(&self) -> Peer {
        self.me.unwrap_or(Self::ME)
    }

    /// Processes the next record.
    pub fn add(&mut self, row: &Row) {
        match (row.which(), row.other) {
            (Some(Kind::Event), _) if row.name.as_deref() == Some("identity") => {
                if let Some(Value::Text(id)) = row.field("id") {
                    self.me = Some(row.peer);
                    self.tell(row.peer, id);
                }
            }
            (Some(Kind::LinkUp), Some(peer)) => {
                if let Some(id) = row.why.as_deref().and_then(LinkUpText::parse) {
                    self.tell(peer, id);
                }
            }
            _ => {}
        }
    }

    /// Sets the id of `peer`.
    pub fn tell(&mut self, peer: Peer, id: &str) {
        if id.len() <= MAX_ID_LENGTH {
            self.ids.insert(peer, id.to_owned());
        }
    }

    /// Returns the id of `peer`.
    #[must_use]
    pub fn id(&self, peer: Peer) -> Option<&str> {
        self.ids.get(&peer).map(String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::synthetic::SyntheticRun;

    #[test]
    fn a_run_identifies_its_node_and_its_peers() {
        let mut synthetic = SyntheticRun::new();
        let mut identities = Identities::default();
        synthetic.note("event", 0, None, (0, None), Some("identity"));
        synthetic.with("id", "12D3KooWA");
        for (peer, detail) in [
            (7, "dialled /ip4/192.0.2.7/tcp/1 of 12D3KooWB"),
            (8, "accepted /ip4/192.0.2.8/tcp/1"),
            (9, "dialled /ip4/192.0.2.9/tcp/1/p2p/12D3KooWC"),
        ] {
            synthetic.note("link_up", 1, None, (0, Some(peer)), None);
            synthetic.rows.last_mut().expect("just told").why = Some(detail.to_owned());
        }
        synthetic.rows.iter().for_each(|row| identities.add(row));
        let ids = [0, 7, 8, 9].map(|peer| identities.id(Peer(peer)));
        assert_eq!(
            ids,
            [
                Some("12D3KooWA"),
                Some("12D3KooWB"),
                None,
                Some("12D3KooWC")
            ]
        );
    }

    #[test]
    fn an_invalid_id_is_ignored() {
        for detail in [
            "",
            "dialled",
            "accepted /ip4/192.0.2.1/tcp/1/p2p/",
            "dialled x of a b",
            "/p2p/12D3/p2p-circuit",
        ] {
            assert_eq!(LinkUpText::parse(detail), None, "{detail}");
        }
    }
}
