//! `[[order]]`: a run in which everything is said, event by event.
//!
//! The network and the clock decide nothing here. What a search has found is written down like this,
//! and `peerglass sim` runs it as any other scenario:
//!
//! ```toml
//! [[order]]
//! peer = 1
//! what = "message"          # up, crash, ask, timer, message, copy, loss
//! from = 0
//! says = "p1 gets REQUEST_VOTE from p0"
//! ```
//!
//! Whatever does not happen is merely late: a message may take as long as it likes, and so may a
//! timer.

use serde::{Deserialize, Serialize};

/// One event.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Turn {
    /// To whom it happens.
    pub peer: u32,
    /// What.
    pub what: Happens,
    /// Who sent the message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<u32>,
    /// Which of the messages from there that are under way, or of the timers that are set: so many
    /// earlier ones are left waiting. After the last message comes the notice that `from` is
    /// unreachable, if one is pending. For `up`, 1 restarts the peer with its memory.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub nth: u64,
    /// The seed of the dice that the peer throws.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub dice: u64,
    /// The same for readers.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub says: String,
}

/// What happens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Happens {
    /// The peer comes up.
    Up,
    /// It goes down.
    Crash,
    /// Its application asks for the next thing. A peer that is down misses it.
    Ask,
    /// A timer fires.
    Timer,
    /// A message arrives.
    Message,
    /// A message arrives, and will arrive again.
    Copy,
    /// A message is lost.
    Loss,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}
