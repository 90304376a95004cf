//! Peer-to-peer file sharing: share, fetch, store, verify, repair, follow and search.
//!
//! [`Files`] is a handle to a data directory. It runs a node in this process, or works through the
//! daemon that already serves the directory. The `peerglass` command uses the same code.
//!
//! ```
//! use peerglass_files::{Files, Options};
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let dir = tempfile::tempdir()?;
//! let path = |name| dir.path().join(name);
//! std::fs::write(path("x.txt"), "hello")?;
//!
//! let local = Options::new().listen("/ip4/127.0.0.1/tcp/0").mdns(false);
//! let a = Files::open_with(path("a"), local.clone()).await?;
//! let b = Files::open_with(path("b"), local).await?;
//!
//! let share = a.share(path("x.txt")).await?;
//! b.get(&share.ticket, path("y.txt")).await?;
//! assert_eq!(std::fs::read(path("y.txt"))?, b"hello");
//!
//! a.close().await?;
//! b.close().await?;
//! # Ok(())
//! # }
//! ```
//!
//! Content is named in three ways:
//!
//! | name | example | contains |
//! |---|---|---|
//! | CID | `bafy…` | the hash of the content; providers are looked up in the DHT |
//! | ticket | `pg1…` | a CID, and the id and addresses of a peer that has it |
//! | code | `417-ocean-violin` | a short password that is exchanged for tickets (SPAKE2) |
//!
//! Other terms:
//!
//! | term | meaning |
//! |---|---|
//! | share | a local file or directory that is served in place |
//! | copy | content that [`Files::store`] keeps privately inside the store |
//! | listed | discoverable by every peer on the LAN |
//! | published | visible to the peers that follow this one |
//! | findable | published, and searchable by name by any peer |
//! | kept download | a download that a node fetches, serves and updates by itself |
//! | link | an HTTP URL for browsers on the LAN |
//! | offer | the name, size and ticket of a share; *redeeming* a code yields its offers |
//! | receipt | a receiver's report to the sender that a share has arrived |
//! | target | the output path of a download |
//! | root | the top block of some content, or the store's record that retains that content |
//! | parity | Reed–Solomon blocks from which lost blocks are rebuilt |
//! | closed group | the peers that hold the same secret *invitation* file |
//! | anywhere | the mode in which codes work across the Internet, through the public IPFS DHT |
//! | once | the option by which a share ends when the receivers of its code are done |
//!
//! The library never prints. Use [`Options::on_message`] for warnings and
//! [`Files::with_progress`] for progress. Results serialize as the command's `--json` output.
//!
//! # Reading the source
//!
//! | name | meaning |
//! |---|---|
//! | `Service` | a running node with its codes, listings, links and kept downloads |
//! | `Lease` | an operation's access to a node, which the `Launcher` starts or borrows |
//! | `Fetcher`, `Job` | the settings that downloads share; one download |
//! | `Saved` | the daemon's state file |
//! | `Reporter` | an operation's messages, progress callbacks (*meters*) and cancellation |
//! | `Pending` | a boxed future |
//! | `error::Code` | a command's exit code; beside it, a short code is imported as `ShortCode` |
//! | `doing` | the operation that an error names, as in "cannot DOING: WHY" |
//! | `while_doing`, `blaming_input` | wrap an error as a failure of `doing`, or as invalid input |
//! | claim | a signed token that ties a receiver's reports to an offer (`item`) of a code |
//! | scope (of saved state) | the network and closed group in which that state applies |
//! | `swarm`, `introduce` | whether a sender gives a share's receivers each other's addresses |
//!
//! From other crates:
//!
//! | name | meaning |
//! |---|---|
//! | `Node::gives` | whether the node may serve a root |
//! | `Node::look` | finds out whether a CID is a file, a directory or a symbolic link |
//! | `Node::look_at_audiences` | recomputes which blocks are withheld from peers |
//! | `Near` | the protocol that lists shares on the LAN; its `look` queries the peers there |
//! | `Parcel` | a list of offers in its wire form |
//! | `Way` | a connection type: direct, hole-punched or relayed |
//! | `accounts` | the totals of the block traffic with each peer |
//! | `RootKind::Pinned` | the kind of a copy's root |
//! | `Records` | for each target, the entries that earlier downloads delivered there |
//! | `is_meant` | whether a text looks like a ticket or code, valid or not |
//! | `is_obeyed` | whether a character is a terminal control character |

mod anywhere;
mod availability;
mod bins;
mod change;
mod chunks;
mod clock;
mod codes;
mod contents;
mod copies;
mod daemon;
mod data_dir;
mod diagnosis;
mod doctor;
mod error;
mod files;
mod follow;
mod get;
mod hint;
#[doc(hidden)]
pub mod internal;
mod issuer;
mod kept;
mod lan;
mod last_check;
mod left_out;
mod limits;
mod listed;
mod nearby;
mod nesting;
mod node;
mod notices;
mod offer;
mod options;
mod output_paths;
mod patterns;
mod piped;
mod ports;
mod raw_path;
mod receivers;
mod repair;
mod report;
mod requests;
mod retrieval;
mod saved;
mod scratch;
mod search;
mod service;
mod settings;
mod share;
mod source;
mod status;
mod stores;
mod tasks;
mod text;
mod transfers;
mod verify;
mod web;

pub use peerglass_node::{NatType, Network};

pub use crate::availability::Availability;
pub use crate::bins::{Binned, Undone};
pub use crate::change::{Change, ChangeKind};
pub use crate::contents::SharedFile;
pub use crate::copies::{Cleaned, Stored};
pub use crate::doctor::{Check, Checkup};
pub use crate::error::{Error, ErrorKind};
pub use crate::files::Files;
pub use crate::follow::Publisher;
pub use crate::get::Fetched;
pub use crate::kept::{Kept, KeptState};
pub use crate::left_out::LeftOut;
pub use crate::nearby::Neighbor;
pub use crate::offer::Offer;
pub use crate::options::Options;
pub use crate::options::get::GetOptions;
pub use crate::options::hash::Hash;
pub use crate::options::search::SearchOptions;
pub use crate::options::share::ShareOptions;
pub use crate::repair::outcome::{Repair, RepairSource, RepairState};
pub use crate::report::{Message, Progress, Stage};
pub use crate::retrieval::Retrieved;
pub use crate::search::Match;
pub use crate::settings::{Setting, Settings};
pub use crate::share::outcome::{Reach, Share, Suspect};
pub use crate::status::{PeerStats, Status};
pub use crate::stores::entry::{Audience, Entry, EntryKind, Visibility};
pub use crate::transfers::{Transfer, TransferState};
pub use crate::verify::{Damage, DamagedFile, ParityHealth, Verified};
pub use crate::web::upload::options::{CollectOptions, Inbox, Upload};
