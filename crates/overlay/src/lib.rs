//! Overlay networks: membership, content discovery, broadcast and failure detection.
//!
//! In the discovery protocols, a `thing` is an item's key, a `holder` is a provider of the item, a
//! `find` is a search, and an `asker` is its initiator. `Find::way` is a protocol's own state for
//! one search. A *step* (`cx.step`) is a trace record of an operation's progress; operation 0
//! stands for joining and membership changes. `cx.link_step` records a step that changes the
//! topology, and `Protocol::show` reports a peer's state to the viewer that replays a run.
//!
//! A `Peer` is a local *handle* for a peer. `PeerKeys` maps handles to keys, and a codec's
//! `Directory` maps them to ids and addresses. A *point* is the first 64 bits of a key
//! (`key_high`), and `Position` gives the points of this peer and of others. A codec's `Format`
//! lists its protobuf fields for packet inspection, each as `Known(number, name, type)`.
//!
//! A *scenario* is a file that describes a simulation. `Discovery::FINDING` names the messages that
//! count as search traffic in its metrics.
//!
//! | module | contents |
//! |---|---|
//! | [`swim`] | SWIM: membership with failure detection by random probes |
//! | [`discovery`] | the interface shared by all discovery protocols, so that they can be compared |
//! | [`tracker`] | a central tracker that indexes the providers |
//! | [`neighbours`] | a random graph for flooding and random walks |
//! | [`flood`] | flooding: a query goes to every peer |
//! | [`ring`] | expanding ring search: floods of growing radius |
//! | [`walk`] | random walks |
//! | [`lan`] | multicast announcements on the local link |
//! | [`chord`] | Chord: a ring in which each key belongs to its successor |
//! | [`recursive`] | Kademlia with recursive routing |
//! | [`cyclon`] | Cyclon: random peer sampling, and searches among the sampled peers |
//! | [`hyparview`] | HyParView: a small active view, repaired from a large passive view |
//! | [`plumtree`] | Plumtree: epidemic broadcast trees |

pub mod chord;
pub mod cyclon;
pub mod discovery;
pub mod flood;
pub mod hyparview;
pub mod lan;
pub mod neighbours;
pub mod plumtree;
pub mod recursive;
pub mod ring;
pub mod swim;
pub mod tracker;
pub mod walk;

mod contacts;
mod index;
mod position;
mod recent;
mod rejoin;
mod show;
mod wire;

pub use chord::Chord;
pub use cyclon::Cyclon;
pub use discovery::Discovery;
pub use flood::Flood;
pub use lan::Lan;
pub use plumtree::Plumtree;
pub use recursive::Recursive;
pub use ring::Ring;
pub use swim::Swim;
pub use tracker::Tracker;
pub use walk::Walk;
