//! [`Replay`]: a run as tables of intervals, from which any moment can be drawn.
//!
//! Each row lasts from one record to another: a message in flight, the value of a field, a
//! partition. A moment is therefore a filter on the rows ([`Replay::at`]), and going back costs the
//! same as going forward. Renderers read only these tables. `docs/reference/replay.md` documents
//! them.
//!
//! A peer *shows* state by reporting named fields, which are recorded when they change. A *part* is
//! a separately recorded piece of a field, such as one bucket of a routing table.
//!
//! | term | meaning |
//! |---|---|
//! | cursor | a moment: a time, and a record number that breaks ties |
//! | frame | the rows that are active at one cursor, or their picture |
//! | window | the selected time range |
//! | drawing | a shape that a peer shows, such as a label, an arrow or a plotted value |
//! | note | a sentence about one record |
//! | decision | a step that is worth stopping at; other steps are *routine* |
//! | ask | a request of the application, from its command to its `done` event |
//! | turn | an angle, as a fraction of a full circle |
//! | player | the web application that animates a replay's JSON *document* |
//! | opening | the time at which the player starts |
//! | live stream | the rows of a run in progress, as JSON Lines |
//!
//! | level | modules | purpose |
//! |---|---|---|
//! | 5 | `logged` | pictures from the log of an unrecorded run |
//! | 4 | `presentation`, `picture`, `html` | an author's additions, and the renderers |
//! | 3 | `build`, `history` | replays of records, and of a history |
//! | 2 | `staging`, `json` | derived tables, and the document |
//! | 1 | `tables`, `drawings`, `model` | the rows, and the replay that holds them |

pub(crate) mod build;
mod drawings;
pub(crate) mod history;
pub(crate) mod html;
mod json;
pub(crate) mod logged;
mod model;
mod picture;
mod presentation;
mod staging;
pub(crate) mod tables;
mod viewer;

pub use build::{Builder, ReplayError, Selection};
#[doc(hidden)]
pub use build::{LiveRows, index};
pub use model::{Frame, Replay};
pub use tables::Cursor;
#[doc(hidden)]
pub use tables::{COUNTEREXAMPLE, LAW_BROKEN};
