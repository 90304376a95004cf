//! The BitChat mesh protocol: chat among nearby devices, without servers or accounts.
//!
//! Bluetooth LE reaches some tens of metres. To talk further, devices relay for each other. They
//! move, sleep and lose packets, so the mesh keeps no routes. It floods, and repairs what the flood
//! misses. [`Mesh`] is one peer, as a sans-IO [`Protocol`](peerglass_core::Protocol): the same code
//! runs on a [`Radio`](radio::Radio) and in the simulator.
//!
//! # The model
//!
//! A *link* is a connection to one *neighbour*, and carries writes of 107 to 512 bytes, which may
//! be lost. A link's *limit* is its largest write, and a *narrow* link has a low limit. The driver
//! (the code that performs the I/O) names each link by a [`Peer`](peerglass_core::Peer) handle and
//! reports it with [`Command::LinkUp`]. A peer's identity is a pair of keys: X25519 for Noise and
//! Ed25519 for signatures. Its [`PeerId`] is the start of the first key's hash. *The apps* are
//! BitChat's clients for iOS and Android, and a *foreign* peer runs any client other than
//! Peerglass. A *directed* packet is addressed to one peer; all others are broadcasts.
//!
//! The driver's clock ([`Cx::now`](peerglass_core::Cx::now)) is Unix time. Packets more than two
//! minutes from it are dropped, and the cause is reported ([`Event::WrongClock`]).
//!
//! # Flooding
//!
//! Each peer repeats a new packet on its other links. Two rules end the flood: a peer drops a
//! packet that it has seen, and each relay decrements a hop limit (*ttl*) that starts at 7.
//!
//! ```text
//!   a ──7──▶ b ──6──▶ c ──5──▶ e       c and d both relay to e;
//!            │                 ▲       e drops the second copy
//!            └───6──▶ d ──5────┘
//! ```
//!
//! A flood costs up to two writes for every link in range, most of them wasted: the *broadcast
//! storm*. Peers with many links therefore wait longer, cut the ttl to 5, and relay public text to
//! only some neighbours, or to none if a second copy arrives while they wait.
//!
//! Peers learn of each other in the same way: each floods a signed *announce* with its nickname and
//! keys every 15 to 30 seconds. A peer is *present* while it is a neighbour or its packets keep
//! arriving.
//!
//! # Public text: anti-entropy
//!
//! A flood is fast but incomplete. Over a chain of 7 links that each lose 20 % of writes, it
//! arrives with probability 0.8⁷ = 21 %, and over 8 links never. So every 15 seconds a peer sends
//! each neighbour a compact filter of the messages that it has, and gets the others in reply
//! (*sync*). A message then advances at least a hop in each successful round, until every connected
//! peer has it, including those that arrive up to six hours later. Every relay checks the
//! signature, so a forgery ends at the first hop.
//!
//! # Private text: end-to-end retransmission
//!
//! Two peers run a Noise XX handshake across the mesh, and encrypt with its keys. Relays see the
//! sender and the recipient, but not the text. They store nothing for sync, so the endpoints
//! provide reliability:
//!
//! ```text
//!   sender                                         recipient
//!   save in the outbox
//!      │ ── message ───────────────────────────▶ save its id, deliver
//!      │                     lost ◀── receipt ── │
//!      │ ── message, after 2 s, 4 s, 8 s … ────▶ known id: do not deliver
//!   remove ◀───────────────────────── receipt ── │
//! ```
//!
//! Retransmission gives *at least once*, and the saved ids give *at most once*. Both survive a
//! restart. Messages may arrive out of order.
//!
//! The mesh saves a message's id, not its text. A driver must therefore store the text of an
//! [`Event::Private`] in the same disk write as the state that the emitting handler has saved, as
//! `MeshChat` in `peerglass-net` does. With two writes, a crash between them would lose the text.
//!
//! Private text needs a path of at most 7 links. Loss compounds along it: with 20 % on each of 7
//! links and no second path, 4 % of round trips succeed, and a receipt takes minutes.
//!
//! [Frames](Command::Frame) use the same sessions without retransmission. They carry the `ble`
//! transport, which retransmits by itself. Other BitChat clients relay them like any ciphertext.
//!
//! # Partitions: couriers
//!
//! If the recipient is out of reach, the sender encrypts the message to the recipient's long-term
//! key and gives this *envelope* to three neighbours (*couriers*). They replicate it to the peers
//! that they connect to, up to 12 copies, and the first courier that connects to the recipient
//! delivers it. Sender and recipient need never be connected at the same time. The price is forward
//! secrecy: an attacker who later obtains the recipient's key can read a recorded envelope, but not
//! a recorded session.
//!
//! # What the mesh does not hide or prevent
//!
//! * Ids, nicknames, times and lengths are in clear, and an id never changes.
//! * A nickname proves nothing. Compare [fingerprints](Profile::fingerprint) in person.
//! * The first signing key received for an id is trusted until a session corrects it.
//! * The ttl is not signed. A relay can drop packets, or pose as a peer's last hop to attract them.
//! * Identities are free. Every collection is bounded ([`Config`]), but a flood of new identities
//!   displaces honest entries.
//!
//! # Example
//!
//! Three simulated peers stand in a line. Bob relays Alice's private message to Carol:
//!
//! ```
//! use peerglass_core::{Peer, Time};
//! use peerglass_mesh::{Command, Config, Mesh, Raw, radio::Role};
//! use peerglass_sim::{Frames, Network, Simulation, Start};
//!
//! let (config, frames) = (Config::new([0; 32]), Frames::of(Raw));
//! let start = Start { seed: 1, config, network: Network::default(), frames, recorder: Vec::new() };
//! let mut sim = Simulation::start(start)?;
//! let [alice, bob, carol] = [(1, "alice"), (2, "bob"), (3, "carol")]
//!     .map(|(secret, name)| sim.join_at(Time::ZERO, Mesh::new(&[secret; 32], name), ()));
//!
//! let up = |link: Peer, role| Command::LinkUp { link, role, limit: 512 };
//! for end in [alice, carol] {
//!     sim.command_at(Time::from_secs(1), end, up(bob, Role::Central))?;
//!     sim.command_at(Time::from_secs(1), bob, up(end, Role::Peripheral))?;
//! }
//! let (to, text) = (Mesh::id_of(&[3; 32]), "hello".to_owned());
//! sim.command_at(Time::from_secs(2), alice, Command::Private { id: 1, to, text })?;
//!
//! sim.run_until(Time::from_secs(5));
//! assert_eq!(sim.totals().message("HANDSHAKE").delivered, 6); // three messages, two hops each
//! assert_eq!(sim.peer(alice).map(Mesh::pending), Some(0)); // the receipt has come back
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Modules
//!
//! | module | contents |
//! |---|---|
//! | `mesh`, `receive` | [`Mesh`], and the path of a received packet |
//! | `command`, `event`, `message`, `config` | the interface to the driver |
//! | [`radio`], `links` | the radio interface; queues, pacing and fragments |
//! | `presence`, `peers` | announces; known keys |
//! | `relay`, `seen` | flooding, and the *spool* of directed packets without a next hop; deduplication |
//! | `public`, `sync` | public messages and their repair |
//! | `sessions`, `outbox`, `inbox` | Noise sessions; retransmission; duplicate detection |
//! | `couriers` | store-and-forward |
//! | `unsupported` | reports of pictures, voice and other content that is not supported |
//! | `clock`, `stored`, `signatures` | timestamps; the saved state; [`SignatureCache`] |
//! | `wire` | the packet format, payloads and cryptography |

mod clock;
mod command;
mod config;
mod couriers;
mod event;
mod inbox;
mod links;
mod mesh;
mod message;
mod outbox;
mod peers;
mod presence;
mod public;
pub mod radio;
mod receive;
mod relay;
mod seen;
mod sessions;
mod signatures;
mod stored;
mod sync;
mod unsupported;
// Public for the fuzz targets and tests of this workspace; not part of the stable API.
#[doc(hidden)]
pub mod wire;

pub use command::Command;
pub use config::{Config, MAX_FRAME, MAX_PRIVATE_TEXT, MAX_PUBLIC_TEXT};
pub use event::{ClockSkew, Event, LinkError, Profile, SendError};
pub use mesh::{Mesh, Timer};
pub use message::{Message, Raw};
pub use signatures::SignatureCache;
pub use wire::{InvalidPeerId, PeerId};
