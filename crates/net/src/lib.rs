//! Reliable, end-to-end encrypted messaging with one API over every transport.
//!
//! ```no_run
//! # use peerglass_net::{Card, Item, Net};
//! # async fn app(bobs_card: Card) -> Result<(), Box<dyn std::error::Error>> {
//! let net = Net::open("alice.db").await?;
//! let bob = net.add(bobs_card);
//! let mut sent = net.send(bob, "hello").await?;     // on this disk
//! sent.delivered().await?;                          // on Bob's disk
//! let answer = net.request(bob, "weather/1", "Oslo").await?;
//! let reached = net.broadcast("news", "hi all").await?;
//! while let Some(item) = net.next().await {
//!     if let Item::Message(message) = item {
//!         println!("{}", message.text().unwrap_or("?"));
//!         message.accept();                         // only now does it leave the inbox
//!     }
//! }
//! # Ok(()) }
//! ```
//!
//! The sans-IO protocol in [`peerglass_mail`] selects the transport, retransmits and encrypts. This
//! crate runs it with sockets, a disk and a clock, or in the simulator:
//!
//! ```text
//!                       application
//!                            │
//!                           Net ───────────── the same calls
//!                 ┌──────────┴──────────┐
//!              driver                 World
//!    transports, disk, system clock   simulator, virtual time
//! ```
//!
//! # Terms
//!
//! | term | meaning |
//! |---|---|
//! | card, hint | a signed contact record; an address on it |
//! | contact, stranger | a peer whose card was added; any other peer |
//! | visitor | a contact that was added automatically, and may be evicted |
//! | friend | a contact that acts as a store-and-forward relay |
//! | private, plain | a transport that hides who talks to whom; any other transport |
//! | place | an address to which a peer sends its announcements |
//! | path, route | a transport and an address on it; a path through gateways |
//! | group | peers that share an invitation file, talk only to each other, and are all contacts |
//! | covert listener, access line | a WebSocket listener hidden behind a web site; the token that admits one user to it |
//! | accept, reject | to remove a processed message from the inbox; to have it redelivered |
//! | transient, job | a publication that is not stored; a message of a work queue |
//! | layer | a feature built on message delivery, such as services or subscriptions |
//! | endpoint | the sans-IO state machine of a peer: message delivery (`Mail`) and the layers |
//! | tag | a number that matches the endpoint's replies to a local request |
//! | handle (`Peer`) | the number by which a protocol refers to an address |
//! | save, row | a change to the stored state; one key and value of that state |
//! | record, cause | an entry in the trace of a run; the earlier record that led to it |
//! | `Keys` | a deserialized table of a settings file |
//!
//! # Modules
//!
//! | module | contents |
//! |---|---|
//! | `net`, `message` | [`Net`], and the messages that it sends and receives |
//! | [`payload`], [`topics`] | structured bodies; streams of one topic |
//! | [`connect`], [`discovery`] | addresses, pinned keys and modes; custom discovery |
//! | [`services`] | versioned services, retries and circuit breakers |
//! | [`subscriptions`] | publish and subscribe |
//! | [`gateways`], [`credits`] | live forwarding; allowances and access tickets |
//! | [`bundles`], [`detached`] | messages as files; encryption and signatures of data |
//! | `settings`, `mode`, `error` | [`Settings`], from code, a file and the environment; the allowed kinds of transport; the errors of a start |
//! | [`transport`], [`transports`] | the transport trait and its implementations |
//! | [`mesh`], [`mix`] | the drivers of the Bluetooth mesh and of a mix node |
//! | `driver`, `dispatcher`, `replies` | the event loop; matching of replies to callers |
//! | `host`, `clock`, `udp` | the timers, storage, clock and UDP sockets that the drivers share |
//! | `handles`, `address_table` | the generic address table; that of the messaging driver |
//! | `failure`, `clock_steps` | dial failures; corrections of the system clock |
//! | `world`, [`testing`] | [`World`]: applications in the simulator; mocks and the conformance suite |
//! | `metrics`, `log` | Prometheus metrics; the log file and `tracing` events |
//! | [`chat`] | the driver of `peerglass chat` |

mod address_table;
pub mod bundles;
pub mod chat;
mod clock;
mod clock_steps;
pub mod connect;
pub mod credits;
pub mod detached;
pub mod discovery;
mod dispatcher;
mod driver;
mod error;
mod failure;
pub mod gateways;
mod handles;
mod host;
#[doc(hidden)]
pub mod internal;
mod log;
pub mod mesh;
mod message;
mod metrics;
pub mod mix;
mod mode;
mod net;
pub mod payload;
mod released;
mod replies;
pub mod services;
mod settings;
pub mod subscriptions;
pub mod testing;
pub mod topics;
pub mod transport;
pub mod transports;
mod udp;
mod world;

pub use driver::BoxedRecorder;
pub use error::{OpenError, SettingsError};
pub use failure::DialFailure;
pub use message::{
    Broadcast, Incoming, Item, Message, Question, Received, ReceivedBroadcast, Redelivery, Stranger,
};
pub use net::drain::Drained;
pub use net::{
    Answer, AskError, Net, ReachError, Request, RequestError, SendError, Sent, Stopped,
    TimeoutError, Undelivered,
};
pub use payload::Payload;
pub use peerglass_mail::endpoint::Priority;
pub use peerglass_mail::{
    Card, CardError, Config, Contact, Hint, Id, PublicKey, State, Strangers, Tier, TransportInfo,
    Unanswered, Unsent,
};
pub use released::{About, Carrier, Public, Trouble, carrier, carriers};
pub use settings::Settings;
pub use transport::{Address, Signal, Transport};
pub use world::{Stuck, TransportFault, World};
