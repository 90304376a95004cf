//! The drawing primitives of [`Show`], which `docs/drawings.md` describes.
//!
//! A drawing is recorded as a field named `KIND:NAME`, in a step named [`DRAWING`], so it cannot
//! collide with a field of the same name, and readers of earlier releases skip it.

use core::panic::Location;

use super::{DRAWING, Show};
use crate::{Fields, Peer, Time, Value};

/// The maximum number of drawings per peer, and of peers per drawing.
const MAX_ELEMENTS: usize = 1000;
/// The maximum length of a name or label, in characters.
const MAX_TEXT: usize = 256;

/// The validation state for the drawings of one call of `show`.
#[derive(Default)]
pub(super) struct Checks {
    /// The number of peers, if the driver knows it.
    peers: Option<usize>,
    /// The number of drawings checked so far, which `MAX_ELEMENTS` limits.
    drawn: usize,
    /// The reason for the first refused drawing.
    refusal: Option<String>,
}

impl Show<'_> {
    /// Writes `text` on the peer's timeline, at each event that changes it, unless it is empty.
    #[track_caller]
    pub fn label(&mut self, name: &str, text: &str) {
        if !text.is_empty() {
            self.draw("label", name, "", &[("text", text.into())]);
        }
    }

    /// Labels all messages of a type with `template`, in which `{field}` stands for that field.
    #[track_caller]
    pub fn message_label(&mut self, r#type: &str, template: &str) {
        self.draw("message_label", r#type, "", &[("text", template.into())]);
    }

    /// Draws an arrow to each of `peers`.
    #[track_caller]
    pub fn edges(&mut self, name: &str, peers: &[Peer], dashed: bool) {
        let values = [("peers", list(peers)), ("dashed", dashed.into())];
        self.draw("edges", name, "", &values);
    }

    /// Places the peer in a grid.
    #[track_caller]
    pub fn place(&mut self, column: f64, row: f64) {
        let values = [("column", column.into()), ("row", row.into())];
        self.draw("place", "", "", &values);
    }

    /// Places the peer on a ring. `turn` is the fraction of a full circle, from 0 to 1, clockwise
    /// from the top.
    #[track_caller]
    pub fn ring_place(&mut self, turn: f64, label: &str) {
        let values = [("turn", turn.into()), ("label", label.into())];
        self.draw("ring_place", "", "", &values);
    }

    /// Marks a key on the ring or, if `owned`, a virtual node of this peer.
    #[track_caller]
    pub fn ring_mark(&mut self, name: &str, turn: f64, owned: bool) {
        let values = [("turn", turn.into()), ("owned", owned.into())];
        self.draw("ring_mark", name, "", &values);
    }

    /// Draws the clockwise arc that this peer owns: the whole ring if `start` equals `end`. Both
    /// are fractions of a full circle.
    #[track_caller]
    pub fn ring_arc(&mut self, name: &str, start: f64, end: f64) {
        let values = [("start", start.into()), ("end", end.into())];
        self.draw("ring_arc", name, "", &values);
    }

    /// Draws a named outline around `peers`.
    #[track_caller]
    pub fn group(&mut self, name: &str, peers: &[Peer]) {
        self.draw("group", name, "", &[("peers", list(peers))]);
    }

    /// Draws a line through the event at which each peer first calls this method with `name`. The
    /// line is a *cut*: it divides each peer's events into earlier and later ones.
    #[track_caller]
    pub fn cut(&mut self, name: &str) {
        self.draw("cut", name, "", &[]);
    }

    /// Adds a node to a graph, which all peers share by its name.
    #[track_caller]
    pub fn graph_node(&mut self, graph: &str, node: &str, label: &str, highlighted: bool) {
        let values = [("label", label.into()), ("highlighted", highlighted.into())];
        self.draw("graph_node", graph, node, &values);
    }

    /// Adds an arrow to a graph, and its nodes if they are missing.
    #[track_caller]
    pub fn graph_edge(
        &mut self,
        graph: &str,
        source: &str,
        target: &str,
        label: &str,
        highlighted: bool,
    ) {
        let values = [
            ("source", source.into()),
            ("target", target.into()),
            ("label", label.into()),
            ("highlighted", highlighted.into()),
        ];
        // The lengths give different edges different `part` keys, whatever their texts.
        let part = format!("{} {} {source}{target}{label}", source.len(), target.len());
        self.draw("graph_edge", graph, &part, &values);
    }

    /// Plots a number over time. The values of all peers in one series are added.
    #[track_caller]
    pub fn plot(&mut self, plot: &str, series: &str, value: f64) {
        self.draw("plot", plot, series, &[("value", value.into())]);
    }

    /// Plots the seconds since a past time on the peer's clock.
    #[track_caller]
    pub fn plot_since(&mut self, plot: &str, series: &str, since: Time) {
        let elapsed = self.now.since(since);
        if let Some(change) = self.draw("plot", plot, series, &[("since", since.into())]) {
            change.add("elapsed", elapsed);
        }
    }

    /// Draws a named, dashed line in a plot.
    #[track_caller]
    pub fn threshold(&mut self, plot: &str, name: &str, value: f64) {
        self.draw("threshold", plot, name, &[("value", value.into())]);
    }

    /// Draws the peer's requests as bars on a *lane*, its own row in a chart over time.
    #[track_caller]
    pub fn lane(&mut self) {
        self.draw("lane", "", "", &[]);
    }

    /// Draws a bar on the peer's lane, for as long as it is shown.
    #[track_caller]
    pub fn interval(&mut self, name: &str, label: &str, highlighted: bool) {
        let values = [("label", label.into()), ("highlighted", highlighted.into())];
        self.draw("interval", name, "", &values);
    }

    /// Marks the interval or request `name` at the moment when a peer first shows this.
    #[track_caller]
    pub fn linearization_point(&mut self, name: &str) {
        self.draw("linearization_point", name, "", &[]);
    }

    /// Sets the number of peers in a simulation, so that drawings of unknown peers are refused.
    #[doc(hidden)]
    pub fn set_peers(&mut self, peers: usize) {
        self.checks.peers = Some(peers);
    }

    /// Returns whether the run is simulated. Built-in protocols draw nothing on a real node, which
    /// sees only its own part of the picture.
    #[must_use]
    pub(crate) fn is_simulated(&self) -> bool {
        self.checks.peers.is_some()
    }

    /// Returns the reason for the first refused drawing.
    #[must_use]
    pub(crate) fn refusal(&self) -> Option<&str> {
        self.checks.refusal.as_deref()
    }

    /// Stores a drawing, and returns its fields if it changed. An invalid drawing must not crash
    /// the peer, or observing a run would change it. The first error is recorded instead of the
    /// drawing.
    #[track_caller]
    fn draw(
        &mut self,
        kind: &str,
        name: &str,
        part: &str,
        values: &[(&'static str, Value)],
    ) -> Option<&mut Fields> {
        let Err(why) = self.checks.drawing(kind, [name, part], values) else {
            let fill = |fields: &mut Fields| values.iter().for_each(|it| fields.add(it.0, &it.1));
            return self.put(&format!("{kind}:{name}"), part, DRAWING, fill);
        };
        if self.checks.refusal.is_none() {
            let why = format!("`show.{kind}` {why}");
            let caller = Location::caller();
            // Only the file's name is the same on every machine.
            let file = caller.file().rsplit(['/', '\\']).next().unwrap_or_default();
            let field = format!("refused:{file}, line {}", caller.line());
            self.put(&field, "", DRAWING, |fields| fields.add("text", &*why));
            self.checks.refusal = Some(why);
        }
        None
    }
}

fn list(peers: &[Peer]) -> Value {
    Value::List(peers.iter().copied().map(Value::Peer).collect())
}

impl Checks {
    fn drawing(
        &mut self,
        kind: &str,
        [name, part]: [&str; 2],
        values: &[(&str, Value)],
    ) -> Result<(), String> {
        self.drawn += 1;
        if self.drawn > MAX_ELEMENTS {
            return Err(format!(
                "exceeds the limit of {MAX_ELEMENTS} drawings of a peer: show only the latest"
            ));
        }
        check_text(name)?;
        // The `part` key of an edge only repeats its values.
        if kind != "graph_edge" {
            check_text(part)?;
        }
        values.iter().try_for_each(|it| self.value(it.0, &it.1))
    }

    fn value(&self, name: &str, value: &Value) -> Result<(), String> {
        let is_turn = matches!(name, "turn" | "start" | "end");
        match (value, self.peers) {
            (Value::Text(text), _) => check_text(text),
            (Value::Real(real), _) if !real.is_finite() => {
                Err(format!("has the {name} {real}: pass a finite number"))
            }
            (Value::Real(real), _) if is_turn && !(0.0..=1.0).contains(real) => Err(format!(
                "has the {name} {real}: pass a fraction of the ring, from 0 to 1"
            )),
            (Value::List(peers), _) if peers.len() > MAX_ELEMENTS => Err(format!(
                "names {} peers: pass at most {MAX_ELEMENTS}",
                peers.len()
            )),
            (Value::List(peers), _) => peers.iter().try_for_each(|peer| self.value(name, peer)),
            (Value::Peer(peer), Some(peers)) if peer.index() >= peers => Err(format!(
                "names the unknown peer {peer}: the run has p0 to p{}",
                peers.saturating_sub(1)
            )),
            _ => Ok(()),
        }
    }
}

fn check_text(text: &str) -> Result<(), String> {
    match text.chars().count() {
        ..=MAX_TEXT => Ok(()),
        length => Err(format!(
            "has a text of {length} characters: shorten it to {MAX_TEXT}"
        )),
    }
}
