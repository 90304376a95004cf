//! The text of a frame: state, faults, the latest decisions and the messages in flight.

use std::collections::{BTreeMap, BTreeSet};

use super::frame::{self, TOP};
use super::scene::{PeerView, Scene};
use super::svg::{Font, Svg};
use super::{cells, requests};
use crate::colours::{BAD, INK, MUTED};
use crate::replay::drawings::Picture;
use crate::replay::tables::{Fate, Note, NoteKind, Row, StateValue};

pub(super) const LEFT: f64 = 580.0;
pub(super) const WIDTH: f64 = 540.0;
pub(super) const TEXT: Font = Font::new(12.0);

/// The font of the name of a graph or plot.
pub(super) const HEADING: Font = Font::new(14.0).bold();

/// The maximum number of peers whose state is written out side by side.
pub(super) const MAX_SIDE_BY_SIDE: usize = 12;

/// The maximum number of entries in a list.
const MAX_LISTED: usize = 6;

/// A column that is filled from the top.
pub(super) struct Panel<'s> {
    pub(super) svg: &'s mut Svg,
    /// The lower edge of what is written.
    pub(super) y: f64,
}

impl Panel<'_> {
    pub(super) fn heading(&mut self, text: &str) {
        self.y += 28.0;
        self.svg.text(
            (LEFT, self.y),
            text,
            TEXT.bold().colour(MUTED).within(WIDTH),
        );
        self.y += 3.0;
    }

    /// Writes `text` in up to three lines, after a label in a column `indent` pixels wide.
    fn entry(&mut self, label: &str, indent: f64, text: &str, font: Font) {
        self.svg.text(
            (LEFT, self.y + 17.0),
            label,
            TEXT.colour(MUTED).within(indent),
        );
        let font = font.within(WIDTH - indent);
        for line in font.wrap(&requests(text), 3) {
            self.y += 17.0;
            self.svg.text((LEFT + indent, self.y), &line, font);
        }
    }
}

/// Draws the panel beside the network, and returns its lower edge.
pub(super) fn draw(scene: &Scene<'_>, svg: &mut Svg) -> f64 {
    let y = state_or_lookup(scene, Panel { svg, y: TOP });
    events(scene, Panel { svg, y }) + 6.0
}

/// Draws the panel in two columns below the height `y`, and returns its lower edge.
pub(super) fn draw_columns(scene: &Scene<'_>, y: f64, svg: &mut Svg) -> f64 {
    let mut left = Svg::new(frame::WIDTH);
    let bottom = state_or_lookup(scene, Panel { svg: &mut left, y });
    svg.append(&left, (20.0 - LEFT, 0.0), 1.0);
    bottom.max(events(scene, Panel { svg, y })) + 6.0
}

/// Draws only the faults and events below the height `y`, and returns their lower edge.
pub(super) fn draw_events(scene: &Scene<'_>, y: f64, svg: &mut Svg) -> f64 {
    let mut left = Svg::new(frame::WIDTH);
    let mut panel = Panel { svg: &mut left, y };
    decisions(scene, &mut panel);
    let bottom = panel.y;
    svg.append(&left, (20.0 - LEFT, 0.0), 1.0);
    let mut panel = Panel { svg, y };
    faults(scene, &mut panel);
    bottom.max(panel.y) + 6.0
}

fn state_or_lookup(scene: &Scene<'_>, mut panel: Panel<'_>) -> f64 {
    if let Some(lookup) = &scene.lookup {
        lookup.draw_progress(&mut panel);
    } else {
        cells::draw(scene, &mut panel);
        states(scene, &mut panel);
    }
    panel.y
}

fn events(scene: &Scene<'_>, mut panel: Panel<'_>) -> f64 {
    faults(scene, &mut panel);
    decisions(scene, &mut panel);
    messages(scene, &mut panel);
    panel.y
}

fn states(scene: &Scene<'_>, panel: &mut Panel<'_>) {
    if scene.peers.len() > MAX_SIDE_BY_SIDE || scene.frame.states.is_empty() {
        return;
    }
    panel.heading("state");
    for view in scene.peers.values() {
        let font = TEXT.colour(if view.is("down") { MUTED } else { INK });
        panel.entry(view.label, 44.0, &summary(view), font);
    }
}

/// Returns a peer's fields in one line, except those that are drawn.
fn summary(view: &PeerView<'_>) -> String {
    let mut parts: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    let mut words: Vec<String> = view.conditions().map(str::to_owned).collect();
    for state in &view.states {
        let items = parts.entry(&state.field).or_default();
        match &state.value {
            StateValue::Role(role) => words.push(role.clone()),
            StateValue::Buckets { peers, .. } => {
                items.extend(peers.iter().map(|id| format!("p{id}")));
                // Several of Chord's fingers point to the same peer.
                items.dedup();
            }
            StateValue::Tree { label, .. } => items.push(label.clone()),
            _ => {}
        }
    }
    words.extend(view.values());
    parts.retain(|_, items| !items.is_empty());
    words.extend(
        parts
            .iter()
            .map(|(field, items)| format!("{field} [{}]", items.join(" "))),
    );
    words.join(", ")
}

fn faults(scene: &Scene<'_>, panel: &mut Panel<'_>) {
    let mut faults = scene.frame.faults.clone();
    faults.retain(|fault| !fault.planned);
    if !faults.is_empty() {
        panel.heading(&format!("faults in effect: {}", faults.len()));
    }
    for fault in &faults[faults.len().saturating_sub(MAX_LISTED)..] {
        panel.entry(
            &scene.replay.moment(fault.start),
            76.0,
            &fault.text,
            TEXT.colour(BAD),
        );
    }
}

fn decisions(scene: &Scene<'_>, panel: &mut Panel<'_>) {
    let mut notes = latest_notes(scene);
    if scene.replay.picture() == Picture::SpaceTime {
        // All other notes already appear in the margin of the space-time diagram.
        notes.retain(|note| note.kind == NoteKind::Violation);
    }
    if !notes.is_empty() {
        panel.heading("latest decisions and events");
    }
    for (age, note) in notes.iter().enumerate().rev() {
        let font = match note.kind {
            NoteKind::Violation => TEXT.bold().colour(BAD),
            _ if age == 0 => TEXT.bold(),
            _ => TEXT,
        };
        // A checker explains a violation in several lines.
        let mut time = scene.replay.moment(note.start);
        for line in note
            .text
            .splitn(if is_presented(scene) { 12 } else { 1 }, '\n')
        {
            panel.entry(&std::mem::take(&mut time), 76.0, line, font);
        }
    }
}

/// Returns the notes worth listing, newest first. Of those that differ only in numbers, such as a
/// leader's commits, only the newest is kept, so that they do not push out its election.
fn latest_notes<'a>(scene: &Scene<'a>) -> Vec<&'a Row<Note>> {
    let all = &scene.replay.notes;
    let begun = crate::replay::model::begun(all, scene.frame.cursor)
        .iter()
        .rev();
    if let Some(lookup) = &scene.lookup {
        let own = begun.filter(|note| lookup.owns(note.operation.as_deref()));
        let own = own.filter(|note| note.kind != NoteKind::Event);
        return own.take(MAX_LISTED).collect();
    }
    let has_decisions = all.iter().any(|note| note.kind == NoteKind::Decision);
    let mut seen = BTreeSet::new();
    let notes = begun.filter(|note| match note.kind {
        NoteKind::Step => false,
        NoteKind::Event | NoteKind::Command => !has_decisions,
        NoteKind::Decision => seen.insert((note.peer, note.text.replace(char::is_numeric, ""))),
        // A fault that is still in effect is listed above.
        NoteKind::Fault => !scene
            .frame
            .faults
            .iter()
            .any(|fault| fault.start == note.start && !fault.is_departure()),
        NoteKind::Violation => true,
    });
    notes.take(MAX_LISTED).collect()
}

fn messages(scene: &Scene<'_>, panel: &mut Panel<'_>) {
    let lost = scene
        .messages
        .iter()
        .filter(|row| scene.is_lost(row))
        .count();
    match (scene.messages.len() - lost, lost) {
        (0, 0) => {}
        (flying, 0) => panel.heading(&format!("messages: {flying} in flight")),
        (flying, _) => panel.heading(&format!("messages: {flying} in flight, {lost} just lost")),
    }
    for message in scene.messages.iter().take(MAX_LISTED) {
        let fate = match message.fate {
            Fate::Dropped if scene.is_lost(message) => format!(" ({})", scene.replay.loss(message)),
            Fate::Dropped => " (will be lost)".to_owned(),
            _ if let Some(action) = scene.tampered.get(&message.record) => format!(" ({action})"),
            _ if message.duplicate => " (duplicate)".to_owned(),
            _ => String::new(),
        };
        let text = match message.label.as_deref() {
            Some("") => format!("{}{fate}", message.heading()),
            Some(label) => format!("{}{fate}: {label}", message.heading()),
            None => format!("{}{fate} {}", message.heading(), message.fields),
        };
        let font = TEXT
            .colour(scene.palette.message(&message.r#type))
            .within(WIDTH);
        for line in font.wrap(&text, if is_presented(scene) { 3 } else { 1 }) {
            panel.y += 17.0;
            panel.svg.text((LEFT, panel.y), &line, font);
        }
    }
}

/// Returns whether the replay has drawings or captions. Its frames are then meant to stand alone,
/// so long texts are wrapped instead of truncated.
fn is_presented(scene: &Scene<'_>) -> bool {
    !(scene.replay.drawings.is_empty() && scene.replay.captions.is_empty())
}
