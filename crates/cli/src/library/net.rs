//! Reliable, end-to-end encrypted messaging between programs.
//!
//! ```
//! use peerglass::net::{Item, World};
//!
//! // A simulated network. `Net::open("alice.db").await` gives the same handle on real sockets.
//! let mut world = World::new(1);
//! let (alice, bob) = (world.open("alice"), world.open("bob"));
//! let to = alice.add(world.introduce("alice", "bob"));
//!
//! let received = world.run(async move {
//!     alice.send(to, "hello").await.ok()?;
//!     bob.next().await
//! })?;
//! assert!(matches!(received, Some(Item::Message(message)) if message.text() == Some("hello")));
//! # Ok::<(), peerglass::net::Stuck>(())
//! ```
//!
//! [`Net`] is the handle and [`Settings`] configures it. A [`Card`] is a signed contact record, and
//! a [`Transport`] carries frames to other peers.

pub use peerglass_net::{
    Address, Answer, AskError, Broadcast, Card, CardError, Config, Contact, DialFailure, Hint, Id,
    Incoming, Item, Message, Net, OpenError, Payload, Priority, PublicKey, Question, ReachError,
    Received, ReceivedBroadcast, Redelivery, Request, RequestError, SendError, Sent, Settings,
    SettingsError, Signal, State, Stopped, Stranger, Strangers, Stuck, Tier, TimeoutError,
    Transport, TransportFault, TransportInfo, Unanswered, Undelivered, Unsent, World, bundles,
    connect, credits, detached, discovery, gateways, mesh, mix, payload, services, subscriptions,
    testing, topics, transport, transports,
};

// Released names.
pub use peerglass_net::{About, Carrier, Public, Trouble, carrier, carriers};
