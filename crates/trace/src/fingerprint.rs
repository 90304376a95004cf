//! Message fingerprints: a hash of the contents, to compare two messages without storing either.
//!
//! The hash is FNV-1a over the type and the fields' names and displayed values. It is not keyed: an
//! attacker who crafts a collision can make one message look like a retransmission of another in a
//! report, but nothing more.

use core::fmt::{self, Write as _};

use peerglass_core::Value;

use crate::Row;

/// The field with which a protocol matches responses to requests. A retransmitted request has a
/// different value.
const ID_FIELD: &str = "id";

/// The treatment of peers in a fingerprint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeerHandles {
    /// Peers have the same handles (node-local numbers) wherever the message is seen.
    Shared,
    /// The message is seen at two nodes, which have different handles for the same peers.
    NodeLocal,
    /// Like `NodeLocal`, and one node may know only as a key what the other knows as a peer.
    NodeLocalOrKeys,
}

/// Hashes the type and contents of `row`, except its id; `None` if contents were not recorded.
pub(crate) fn contents(row: &Row, peers: PeerHandles) -> Option<u64> {
    (!row.fields.is_empty()).then(|| content_hash(row, peers))
}

/// Returns the id that the protocol gave the message.
pub(crate) fn request_id(row: &Row) -> Option<u64> {
    if let Some(Value::Number(number)) = row.field(ID_FIELD) {
        Some(*number)
    } else {
        None
    }
}

/// Returns the hash of each string in the lists of `row`.
pub(crate) fn listed(row: &Row) -> impl Iterator<Item = u64> {
    let lists = row.fields.iter().filter_map(|(_, value)| match value {
        Value::List(list) if matches!(list.first(), Some(Value::Text(_))) => Some(list),
        _ => None,
    });
    lists.flatten().map(|text| {
        let mut hash = Fnv::NEW;
        put(&mut hash, text, PeerHandles::Shared);
        hash.0
    })
}

/// Hashes the protocol of `row`.
pub(crate) fn protocol_of(row: &Row) -> u64 {
    let mut hash = Fnv::NEW;
    // Writing to a hash cannot fail.
    let _ = hash.write_str(row.protocol.as_deref().unwrap_or_default());
    hash.0
}

/// Hashes the protocol and type of `row`.
pub(crate) fn type_of(row: &Row) -> u64 {
    let mut hash = Fnv::NEW;
    // Writing to a hash cannot fail.
    let _ = write!(
        hash,
        "{} {}",
        row.protocol.as_deref().unwrap_or_default(),
        row.name.as_deref().unwrap_or_default()
    );
    hash.0
}

/// Hashes the type of `row` and any recorded contents, except its id.
pub(crate) fn content_hash(row: &Row, peers: PeerHandles) -> u64 {
    let mut hash = Fnv(type_of(row));
    for (name, value) in row.fields.iter().filter(|(name, _)| name != ID_FIELD) {
        let _ = write!(hash, "\u{2}{name}");
        put(&mut hash, value, peers);
    }
    hash.0
}

fn put(hash: &mut Fnv, value: &Value, peers: PeerHandles) {
    let _ = match (value, peers) {
        (Value::Key(_), PeerHandles::NodeLocalOrKeys)
        | (Value::Peer(_), PeerHandles::NodeLocal | PeerHandles::NodeLocalOrKeys) => {
            hash.write_str("\u{1}peer")
        }
        // A node may have no handle for some of the peers that a message names, so lists of peers
        // differ in length too.
        (Value::List(list), PeerHandles::NodeLocal | PeerHandles::NodeLocalOrKeys)
            if matches!(list.first(), None | Some(Value::Peer(_))) =>
        {
            hash.write_str("\u{1}peers")
        }
        (Value::List(list), _) => {
            let _ = hash.write_str("\u{1}[");
            list.iter().for_each(|element| put(hash, element, peers));
            hash.write_str("\u{1}]")
        }
        _ => write!(hash, "\u{1}{value}\u{2}"),
    };
}

struct Fnv(u64);

impl Fnv {
    const NEW: Fnv = Fnv(0xcbf2_9ce4_8422_2325);
}

impl fmt::Write for Fnv {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0 = text.bytes().fold(self.0, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::synthetic::SyntheticRun;
    use peerglass_core::{Key, Peer};

    fn of(fields: &[(&str, Value)], peers: PeerHandles) -> Option<u64> {
        let mut synthetic = SyntheticRun::new();
        synthetic.sent(0, None, (1, 2), "FIND_NODE");
        let mut row = synthetic.rows.remove(0);
        row.fields = fields
            .iter()
            .map(|(name, value)| ((*name).to_owned(), value.clone()))
            .collect();
        contents(&row, peers)
    }

    #[test]
    fn a_fingerprint_ignores_the_request_id() {
        let one = ("id", Value::Number(1));
        let two = ("id", Value::Number(2));
        let a = ("target", Value::Text("a".to_owned()));
        let b = ("target", Value::Text("b".to_owned()));
        assert_eq!(
            of(&[one.clone(), a.clone()], PeerHandles::Shared),
            of(&[two, a.clone()], PeerHandles::Shared)
        );
        assert_ne!(
            of(&[one.clone(), a], PeerHandles::Shared),
            of(&[one, b], PeerHandles::Shared)
        );
        assert_eq!(of(&[], PeerHandles::Shared), None, "nothing was recorded");
    }

    #[test]
    fn handles_count_only_where_they_mean_the_same() {
        let peers = |handles: &[u32]| {
            (
                "peers",
                Value::List(
                    handles
                        .iter()
                        .map(|handle| Value::Peer(Peer(*handle)))
                        .collect(),
                ),
            )
        };
        assert_eq!(
            of(&[peers(&[1, 2])], PeerHandles::NodeLocal),
            of(&[peers(&[7])], PeerHandles::NodeLocal)
        );
        assert_ne!(
            of(&[peers(&[1, 2])], PeerHandles::Shared),
            of(&[peers(&[1, 3])], PeerHandles::Shared)
        );
        let peer = ("target", Value::Peer(Peer(1)));
        let key = ("target", Value::Key(Key::from_bytes([7; 32])));
        assert_ne!(
            of(std::slice::from_ref(&peer), PeerHandles::NodeLocal),
            of(std::slice::from_ref(&key), PeerHandles::NodeLocal)
        );
        assert_eq!(
            of(&[peer], PeerHandles::NodeLocalOrKeys),
            of(&[key], PeerHandles::NodeLocalOrKeys)
        );
    }
}
