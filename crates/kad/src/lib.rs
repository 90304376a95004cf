//! Kademlia: a distributed hash table (DHT) for finding peers, values and content.
//!
//! A DHT answers one question: *which peers are responsible for this key?* Kademlia (Petar
//! Maymounkov and David Mazières, *Kademlia: A Peer-to-peer Information System Based on the XOR
//! Metric*, IPTPS 2002) answers it in about log(N) steps with a routing table of about log(N)
//! buckets. Peer ids and keys are 256-bit numbers, and the distance between two of them is their
//! XOR. This crate implements Kademlia as used on libp2p networks, including the public IPFS
//! network. It is a sans-IO protocol in the sense of [`peerglass_core`], so the same code runs in
//! the simulator and on the Internet.
//!
//! A `Peer` is a local *handle* for a peer, and `PeerKeys` maps handles to keys and address groups
//! (an IP prefix or autonomous system). `key_high` returns a key's first 64 bits. The *driver* is
//! the code that performs the I/O, and its `Directory` maps handles to peer ids and addresses. A
//! *contact* is a peer in the routing table. A *step* (`cx.step`) is a trace record of an
//! operation's progress; `cx.link_step` records one that changes the topology. *Amino* is the
//! public IPFS DHT.
//!
//! An *operation* is a lookup and the work that follows it, and its `Job` says which kind it is. A
//! *sweep* is the operation that republishes the records in one region of the key space. A lookup's
//! *shortlist* holds its candidates, and its `Shape` its parameters. `patience` is its *soft
//! timeout*, after which an unanswered query no longer counts as in flight. A `Name` is a byte
//! string, such as a record key, together with its hash.
//!
//! # Modules, in reading order
//!
//! | module | contents |
//! |---|---|
//! | [`name`] | lookup targets |
//! | [`bucket`], [`table`] | k-buckets and the routing table |
//! | [`lookup`], [`paths`] | iterative lookups, and disjoint paths |
//! | [`message`] | requests and responses |
//! | [`event`] | commands and events of the application |
//! | [`validator`] | validation of value records |
//! | [`preimage`] | preimages for lookups of random keys |
//! | [`config`] | all parameters and bounds, with their sources |
//! | [`wire`] | the wire format of libp2p's `/kad/1.0.0` |
//! | [`Kad`] | the protocol, implemented in `search`, `join`, `rejoin`, `maintenance`, `server`, `values`, `providers`, `republish`, `requests` |
//!
//! # Lookup length
//!
//! The best contact in the target's bucket shares with the target the one bit that defines the
//! bucket and, as the best of k random contacts, about log2(k) + 0.33 further bits. Each hop
//! therefore gains log2(k) + 1.33 bits, of the log2(N/k) bits needed before the target's
//! neighbourhood is fully known:
//!
//! ```text
//!   hops  =  (log2 N − log2 k) / (log2 k + 1.333) + 1        k = 20:  2.0 at N = 1,000   2.6 at 10,000   3.8 at 1,000,000
//! ```
//!
//! The test `a_lookup_takes_the_hops_that_theory_says_in_long_tier` measures this in a network of
//! this crate's peers.
//!
//! # Example
//!
//! ```
//! use peerglass_core::{PeerKeys, Cx, Effect, Peer, Protocol, Rng, Time};
//! use peerglass_kad::{Config, Event, Kad, Message, Request, Response, Target};
//!
//! let config = Config::default();
//! let mut kad = Kad::new(&config);
//! let (mut rng, mut effects) = (Rng::new(1), Vec::new());
//! let mut cx = Cx::new(Time::ZERO, Peer(0), &config, PeerKeys::derived(7), &mut rng, &mut effects);
//! kad.start(&mut cx);
//! kad.join(&[Peer(1)], &mut cx);
//!
//! // The peer asks its contact for the peers closest to its own id.
//! let asked = effects.iter().find_map(|effect| match effect {
//!     Effect::Send { to: Peer(1), message: Message::Request { id, request } } => Some((*id, request.clone())),
//!     _ => None,
//! });
//! let Some((id, request)) = asked else { panic!() };
//! assert_eq!(request, Request::FindNode { target: Target::Peer(Peer(0)) });
//!
//! // The contact knows no other peer, so the network has two members.
//! effects.clear();
//! let mut cx = Cx::new(Time::from_millis(50), Peer(0), &config, PeerKeys::derived(7), &mut rng, &mut effects);
//! kad.on_message(Peer(1), Message::Response { id, response: Response::Nodes { closer: vec![] } }, &mut cx);
//! assert!(effects.iter().any(|e| matches!(e, Effect::Event(event) if matches!(**event, Event::Joined { contacts: 1, .. }))));
//! ```

pub mod bucket;
pub mod config;
pub mod event;
pub mod lookup;
pub mod message;
pub mod name;
pub mod paths;
pub mod preimage;
pub mod table;
pub mod validator;
pub mod wire;

mod join;
mod kad;
mod maintenance;
mod operation;
mod providers;
mod rejoin;
mod released;
mod republish;
mod requests;
mod search;
mod server;
mod show;
mod values;

/// The protocol's name in records.
pub const PROTOCOL: &str = "kad";

pub use config::{Config, Mode};
pub use event::{Command, Event, Outcome, Report, Timer};
pub use kad::Kad;
pub use message::{Message, Record, Request, Response};
pub use name::{Name, Target};
pub use validator::{Invalid, Validator, Validators};
pub use values::PutError;
