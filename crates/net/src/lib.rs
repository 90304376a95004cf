//! One network over every way to reach somebody.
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
//! Which carrier is taken, what is sent again, and how it is sealed is seen to by
//! [`peerglass_mail`]. This crate gives it sockets, a disk and a clock, or a simulated world:
//!
//! ```text
//!                       application
//!                            │
//!                           Net ───────────── the same calls
//!                 ┌──────────┴──────────┐
//!              driver                 World
//!    carriers, disk, system's clock   simulator, virtual time
//! ```
//!
//! | module | holds |
//! |---|---|
//! | `net`, `message` | [`Net`], and what is said and heard |
//! | `settings` | [`Settings`], from code, a file and the environment |
//! | [`carrier`], [`carriers`] | what leads to others: the trait, and those there are |
//! | `driver`, `desk`, `places` | the loop; who waits for which answer; addresses |
//! | `failure`, `steps` | why a dial failed; corrections of the system clock |
//! | `world` | [`World`]: applications in the simulator |
//! | `metrics` | counts for Prometheus |
//! | [`chat`] | the driver of `peerglass chat` on a LAN |

pub mod carrier;
pub mod carriers;
pub mod chat;
mod clock;
mod desk;
mod driver;
mod failure;
mod handles;
mod log;
mod message;
mod metrics;
mod net;
mod places;
mod redact;
mod settings;
mod steps;
mod udp;
mod world;

pub use carrier::{Address, Carrier, Signal};
pub use driver::BoxedRecorder;
pub use failure::DialFailure;
pub use message::{Broadcast, Item, Message, Question, Received, Stranger};
pub use net::{AskError, Net, ReachError, SendError, Sent, Stopped, Undelivered};
pub use peerglass_mail::{
    Card, CardError, Carrier as About, Config, Contact, Hint, Id, Public, State, Strangers, Tier,
    Unanswered, Unsent,
};
pub use settings::{OpenError, Settings, SettingsError};
pub use world::{Stuck, Trouble, World};
