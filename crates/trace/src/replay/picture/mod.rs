//! Still pictures of a [`Replay`], and an animation for Vega. They read only its tables.
//!
//! A *frame* shows one moment of the replay, the *cursor*. Its `Scene` has a `PeerView` for each
//! peer, with the peer's position, state and faults, and its *panel* is the text beside the
//! pictures. The *main* picture is drawn first and largest. *Drawings* are shapes that a protocol
//! or an author has declared. *Notes* are sentences about records, and *decisions* are the notes of
//! important steps. *Cells* are a state field in the form of a row of boxes, each *solid* (such as
//! a committed log entry) or dashed. A *turn* is an angle, as a fraction of a full circle. A fault
//! is `planned` if it is a late start or an orderly departure. The *player* is the interactive web
//! version.
//!
//! | module | contents |
//! |---|---|
//! | `frame` | the layout of a frame's pictures |
//! | `scene` | a frame, arranged by peer |
//! | `network`, `overlay`, `lookup` | the network, and what is drawn into it |
//! | `swarm` | a swarm as a grid of peers by blocks |
//! | `graph`, `plot`, `lanes`, `xor_tree` | the other pictures of a frame |
//! | `panel`, `cells` | a frame's state and events |
//! | `space_time`, `timeline` | the space-time diagram and its rows |
//! | `vega` | the Vega specification |
//! | `svg`, `labels` | shapes and escaped text; labels that avoid each other |
//!
//! An SVG has no script, style sheet or link, so it also works inside an `<img>`.

mod cells;
mod frame;
mod graph;
mod labels;
mod lanes;
mod lookup;
mod network;
mod overlay;
mod panel;
mod plot;
mod scene;
mod space_time;
mod svg;
mod swarm;
mod timeline;
mod vega;
mod xor_tree;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::drawings::Picture;
use super::model::{Replay, Source, counted};
use super::tables::{Cursor, Direction, Fault, Message, Row, StateValue};
use crate::colours;

/// The largest magnitude that can be scaled to pixels without overflow.
const MAX_NUMBER: f64 = 1e305;

impl Replay {
    /// Draws the frame at `cursor` as SVG: the peers and their messages, and beside them their
    /// state, the latest decisions and the progress of a lookup. A replay with drawings has its
    /// main picture first, and its other pictures below.
    #[must_use]
    pub fn frame_svg(&self, cursor: Cursor) -> String {
        frame::draw(self, cursor)
    }

    /// Draws a space-time diagram as SVG: a line for each peer, time running down, and a slanted
    /// arrow for each message. It ends after 200 messages, 30 peers or 600 rows, and then says so.
    #[must_use]
    pub fn space_time_svg(&self) -> String {
        space_time::draw(self)
    }

    /// Returns a Vega 5 specification that animates the peers, their roles and the first 20,000
    /// messages, with a slider for the time.
    #[must_use]
    pub fn vega(&self) -> String {
        vega::specification(self)
    }

    /// Returns the first picture of every frame.
    pub(super) fn main_picture(&self) -> Picture {
        match swarm::is_only_picture(self) {
            true => Picture::Blocks,
            false => frame::pictures(self)[0],
        }
    }

    /// Returns whether the network at `cursor` has neither a lookup nor transfers to show instead
    /// of the peers' contacts.
    pub(super) fn draws_contacts(&self, cursor: Cursor) -> bool {
        self.lookup_at(cursor).is_none() && self.transfers().all(|it| it.begins() > cursor)
    }

    /// Formats a time as "1.500 s", or as "event 3": a counterexample's nth event is recorded at n
    /// milliseconds.
    fn moment(&self, time: f64) -> String {
        match (self.source, (time * 1e3 + 1e-6).floor()) {
            (Source::Counterexample, 0.0) => "start".to_owned(),
            (Source::Counterexample, number) => format!("event {number}"),
            _ => format!("{time:.3} s"),
        }
    }

    /// Describes why `message` was dropped. Records give the reason `fault` for a partition too, so
    /// partitions are looked up.
    fn loss(&self, message: &Row<Message>) -> String {
        let is_cut = |fault: &Row<Fault>| {
            message.ends().is_some_and(|end| fault.is_active(end)) && fault.separates(message)
        };
        match message.reason.unwrap_or("loss") {
            "loss" => "lost".to_owned(),
            "fault" if self.faults.iter().any(is_cut) => "lost to the partition".to_owned(),
            "fault" => "lost to a fault".to_owned(),
            reason => format!("lost: {}", reason.replace('_', " ")),
        }
    }

    /// Returns the median time that the first messages took, in seconds.
    fn typical_latency(&self) -> f64 {
        let latencies = self
            .messages
            .iter()
            .filter_map(|row| Some(row.end? - row.start));
        let mut latencies: Vec<f64> = latencies.filter(|time| *time > 0.0).take(1000).collect();
        latencies.sort_by(f64::total_cmp);
        latencies.get(latencies.len() / 2).copied().unwrap_or(0.001)
    }
}

/// The colours of message types and roles, which are the same at every moment of a replay.
struct Palette<'a> {
    types: Vec<&'a str>,
    roles: Vec<&'a str>,
}

impl<'a> Palette<'a> {
    fn of(replay: &'a Replay) -> Self {
        Self {
            types: distinct(replay.messages.iter().map(|row| row.r#type.as_str())),
            roles: roles(replay),
        }
    }

    fn message(&self, r#type: &str) -> &'static str {
        let index = self.types.iter().position(|known| *known == r#type);
        colours::strong(index.unwrap_or_default())
    }

    fn role(&self, role: &str) -> &'static str {
        colours::role(role, &self.roles)
    }
}

/// Returns the roles that colour peers, in the player's order: first the one that most peers begin
/// with, which is drawn neutral, and then by appearance.
fn roles(replay: &Replay) -> Vec<&str> {
    let mut fields = BTreeMap::new();
    let mut initial_counts = BTreeMap::new();
    let mut all = Vec::new();
    for state in &replay.states {
        let StateValue::Role(role) = &state.value else {
            continue;
        };
        let first = fields.entry(state.peer).or_insert_with(|| {
            *initial_counts.entry(role.as_str()).or_insert(0_usize) += 1;
            &state.field
        });
        if **first == state.field {
            all.push(role.as_str());
        }
    }
    let all = distinct(all.into_iter());
    let most_common = all
        .iter()
        .min_by_key(|role| Reverse(initial_counts.get(*role)));
    distinct(most_common.into_iter().chain(&all).copied())
}

/// Returns each word once, in the order of first appearance.
fn distinct<'a>(words: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let mut seen = BTreeSet::new();
    words.filter(|word| seen.insert(*word)).collect()
}

/// Returns the least and the greatest of `values`.
fn range(values: impl Iterator<Item = f64>) -> (f64, f64) {
    values.fold((f64::MAX, f64::MIN), |(low, high), value| {
        (low.min(value), high.max(value))
    })
}

/// Rewrites the names that records give to requests: "ask 3" becomes "request 3".
fn requests(text: &str) -> String {
    let mut shown = String::new();
    let mut done = 0;
    for (at, word) in text.match_indices("ask ") {
        let end = at + word.len();
        if !text[..at].ends_with(char::is_alphanumeric) && text[end..].starts_with(char::is_numeric)
        {
            shown.extend([&text[done..at], "request "]);
            done = end;
        }
    }
    shown + &text[done..]
}

impl Row<Fault> {
    /// Returns the sides of a partition. Other link faults have sides too, but those are not
    /// shaded.
    fn partition(&self) -> Option<&[Vec<u32>]> {
        self.sides.as_deref().filter(|_| self.kind == "partition")
    }

    /// Returns whether this is a partition that blocks `message`.
    fn separates(&self, message: &Message) -> bool {
        let side = |peer| {
            self.partition()?
                .iter()
                .position(|side| side.contains(&peer))
        };
        match (side(message.from), side(message.to), self.direction) {
            (Some(from), Some(to), Some(Direction::OneWay)) => from < to,
            (Some(from), Some(to), _) => from != to,
            _ => false,
        }
    }
}

impl Message {
    /// Returns a heading such as "p0 → p1 APPEND".
    fn heading(&self) -> String {
        format!("p{} → p{} {}", self.from, self.to, self.r#type)
    }
}
