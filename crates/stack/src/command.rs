//! The commands that the local application sends to the stack.

use peerglass_core::{Describe, Fields, Peer};
use peerglass_kad::{Mode, Target};
use peerglass_store::{Cid, Local};
use peerglass_transfer::internal::cid_text;

/// A correlation id. The caller chooses it, and the events that answer the command repeat it.
pub type Tag = u64;

/// A command from the local application.
#[derive(Clone, Debug)]
pub enum Command {
    /// Joins the network through these contacts. Answered by
    /// [`Event::Joined`](crate::Event::Joined). If no peer responds, the join is repeated, and so
    /// is that event.
    Join {
        /// The bootstrap peers.
        contacts: Vec<Peer>,
    },
    /// Reports whether `peer` is a Kademlia server.
    Contact {
        /// The remote peer.
        peer: Peer,
        /// Whether the peer accepts our Kademlia protocol.
        server: bool,
    },
    /// Switches Kademlia between server and client mode.
    SetMode {
        /// The new mode.
        mode: Mode,
    },
    /// Announces this peer as a provider of the DAG below `root`, which is already in the store,
    /// and keeps republishing the record. Answered by [`Event::Shared`](crate::Event::Shared).
    ///
    /// A peer that is still fetching `root` joins its swarm: others find it, and its fetch keeps
    /// searching for them.
    Share {
        /// The correlation id.
        tag: Tag,
        /// The root of the DAG.
        root: Cid,
    },
    /// Stops republishing the provider record.
    Unshare {
        /// The root of the DAG.
        root: Cid,
    },
    /// Fetches the DAG below `root`. Answered by [`Event::Fetched`](crate::Event::Fetched) or
    /// [`Event::FetchFailed`](crate::Event::FetchFailed).
    Fetch {
        /// The correlation id.
        tag: Tag,
        /// The root of the DAG.
        root: Cid,
        /// Peers expected to have the DAG. If it is empty, Kademlia searches for providers.
        sources: Vec<Peer>,
    },
    /// Fetches one block, without following its links. Answered like `Fetch`.
    FetchBlock {
        /// The correlation id.
        tag: Tag,
        /// The block to fetch.
        cid: Cid,
        /// Peers expected to have the block. If it is empty, Kademlia searches for providers.
        sources: Vec<Peer>,
    },
    /// Makes a fetch that has just begun request the rarest blocks first: see
    /// [`Transfer::rarest_first`](peerglass_transfer::Transfer::rarest_first).
    RarestFirst {
        /// The tag of the fetch.
        tag: Tag,
    },
    /// Reports connected peers. Fetches probe them for missing blocks, whether or not they are in
    /// the DHT.
    Neighbours {
        /// The connected peers.
        peers: Vec<Peer>,
    },
    /// Makes fetches without a source search again immediately. Send it after finding new peers.
    SearchAgain,
    /// Cancels the operations of an earlier command.
    Cancel {
        /// The tag of the command to cancel.
        tag: Tag,
    },
    /// Finds the peers closest to a target. Answered by [`Event::Nodes`](crate::Event::Nodes).
    FindNode {
        /// The correlation id.
        tag: Tag,
        /// A peer or an arbitrary key.
        target: Target,
    },
    /// Finds providers of `cid`. Answered by one or more
    /// [`Event::Providers`](crate::Event::Providers), of which the last has `done` set.
    FindProviders {
        /// The correlation id.
        tag: Tag,
        /// The content to find providers for.
        cid: Cid,
        /// The number of providers at which the search stops, or 0 for no limit.
        wanted: usize,
    },
    /// Stores a value in the DHT. Answered by [`Event::Stored`](crate::Event::Stored).
    PutValue {
        /// The correlation id.
        tag: Tag,
        /// The key, including its namespace.
        key: Vec<u8>,
        /// The value, which the namespace's validator must accept.
        value: Vec<u8>,
    },
    /// Looks up a value in the DHT. Answered by [`Event::Value`](crate::Event::Value).
    GetValue {
        /// The correlation id.
        tag: Tag,
        /// The key, including its namespace.
        key: Vec<u8>,
    },
    /// The driver's response to [`Event::Lookup`](crate::Event::Lookup).
    Local {
        /// The block that was looked up.
        cid: Cid,
        /// The block's size and links, or `None` if it is not stored.
        found: Option<Local>,
    },
    /// Reports block bytes that the driver has written or discarded. Required for every block if
    /// [`outstanding_bytes`](peerglass_transfer::Config::outstanding_bytes) is set, and only then.
    Written {
        /// The recipient.
        peer: Peer,
        /// The number of bytes of block data.
        bytes: u64,
    },
}

impl Describe for Command {
    fn name(&self) -> &'static str {
        match self {
            Command::Join { .. } => "join",
            Command::Contact { .. } => "contact",
            Command::SetMode { .. } => "set_mode",
            Command::Share { .. } => "share",
            Command::Unshare { .. } => "unshare",
            Command::Fetch { .. } => "fetch",
            Command::FetchBlock { .. } => "fetch_block",
            Command::RarestFirst { .. } => "rarest_first",
            Command::Neighbours { .. } => "neighbours",
            Command::SearchAgain => "search_again",
            Command::Cancel { .. } => "cancel",
            Command::FindNode { .. } => "find_node",
            Command::FindProviders { .. } => "find_providers",
            Command::PutValue { .. } => "put_value",
            Command::GetValue { .. } => "get_value",
            Command::Local { .. } => "local",
            Command::Written { .. } => "written",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        match self {
            Command::Join { contacts } => fields.add("contacts", &contacts[..]),
            Command::Contact { peer, server } => {
                fields.add("peer", *peer);
                fields.add("server", *server);
            }
            Command::SetMode { mode } => fields.add("mode", format!("{mode:?}").to_lowercase()),
            Command::Share { tag, root } => {
                fields.add("tag", *tag);
                fields.add("root", root.to_string());
            }
            Command::Unshare { root } => fields.add("root", root.to_string()),
            Command::Fetch { tag, root, sources } => {
                fields.add("tag", *tag);
                fields.add("root", root.to_string());
                fields.add("sources", &sources[..]);
            }
            Command::FetchBlock { tag, cid, sources } => {
                fields.add("tag", *tag);
                fields.add("cid", cid_text(cid));
                fields.add("sources", &sources[..]);
            }
            Command::Neighbours { peers } => fields.add("peers", &peers[..]),
            Command::SearchAgain => {}
            Command::Cancel { tag } | Command::RarestFirst { tag } => fields.add("tag", *tag),
            Command::FindNode { tag, target } => {
                fields.add("tag", *tag);
                match target {
                    Target::Peer(peer) => fields.add("target", *peer),
                    Target::Name(name) => fields.add("target", name.key()),
                }
            }
            Command::FindProviders { tag, cid, wanted } => {
                fields.add("tag", *tag);
                fields.add("cid", cid_text(cid));
                fields.add("wanted", *wanted);
            }
            Command::PutValue { tag, key, value } => {
                fields.add("tag", *tag);
                fields.add("key", &key[..]);
                fields.add("bytes", value.len());
            }
            Command::GetValue { tag, key } => {
                fields.add("tag", *tag);
                fields.add("key", &key[..]);
            }
            Command::Local { cid, found } => {
                fields.add("cid", cid_text(cid));
                fields.add("here", found.is_some());
            }
            Command::Written { peer, bytes } => {
                fields.add("peer", *peer);
                fields.add("bytes", *bytes);
            }
        }
    }
}
