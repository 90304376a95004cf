//! The space-time diagram (Lamport 1978): a line for each peer, and time running down.
//!
//! ```text
//!            p0        p1
//!   0.000    │╲        │     p0 → p1 FIRST
//!            │─╲──────▶│     …
//!   0.031    │  ╲─────▶│     p1 receives FIRST from p0
//! ```
//!
//! Each row of the [`Timeline`] is explained in the right margin, where text cannot overlap. With
//! real durations, a longer pause makes a wider gap, up to a limit.

use std::collections::BTreeMap;

use super::Palette;
use super::svg::{Font, Pen, Point, Svg, between};
use super::timeline::{Entry, Mark, Timeline, is_lost_at_once};
use crate::colours::{self, BAD, BYZANTINE, DATA, FAINT, INK, MUTED};
use crate::replay::tables::{Fate, Message, NoteKind, Row, StateValue};
use crate::replay::{Replay, Source};

const LEFT: f64 = 80.0;
const TOP: f64 = 70.0;
const LINE: f64 = 17.0;
const MARGIN_WIDTH: f64 = 500.0;
const TEXT: Font = Font::new(11.0);

struct Diagram<'a> {
    replay: &'a Replay,
    palette: Palette<'a>,
    timeline: Timeline<'a>,
    /// The distance between two peers' lines.
    pitch: f64,
    /// The height of each row, by record.
    heights: BTreeMap<u64, f64>,
    bottom: f64,
}

pub(super) fn draw(replay: &Replay) -> String {
    let (diagram, mut svg) = (Diagram::of(replay), Svg::default());
    let width = diagram.margin() + MARGIN_WIDTH + 16.0;
    svg.text(
        (12.0, 26.0),
        &replay.title,
        Font::new(16.0).bold().within(width - 24.0),
    );
    diagram.partitions(&mut svg);
    diagram.guides(&mut svg);
    diagram.lifelines(&mut svg);
    diagram.operations(&mut svg);
    for message in &diagram.timeline.messages {
        diagram.arrow(message, &mut svg);
    }
    diagram.rows(&mut svg);
    let height = diagram.footer(width, &mut svg);
    svg.finish(width, height, &replay.title)
}

impl<'a> Diagram<'a> {
    fn of(replay: &'a Replay) -> Self {
        let palette = Palette::of(replay);
        let timeline = Timeline::of(replay, &palette);
        let pixels_per_second = match replay.source {
            Source::Counterexample => 0.0,
            _ => LINE / replay.typical_latency(),
        };
        let (mut y, mut heights, mut last) = (TOP, BTreeMap::new(), None);
        for (record, row) in &timeline.rows {
            let pause = last.replace(row.time).map_or(0.0, |last| row.time - last);
            y += LINE + (pause * pixels_per_second).clamp(0.0, 2.0 * LINE);
            heights.insert(*record, y);
            y += LINE * (margin_lines(row).len() - 1) as f64;
        }
        Self {
            replay,
            pitch: (620.0 / timeline.peers.len() as f64).clamp(36.0, 170.0),
            palette,
            timeline,
            heights,
            bottom: y + 2.0 * LINE,
        }
    }

    fn x(&self, peer: u32) -> Option<f64> {
        let column = self
            .timeline
            .peers
            .iter()
            .position(|known| *known == peer)?;
        Some(LEFT + self.pitch * (column as f64 + 0.5))
    }

    fn margin(&self) -> f64 {
        LEFT + self.pitch * self.timeline.peers.len() as f64 + 10.0
    }

    /// The height of the last row at or before `record`.
    fn y(&self, record: u64) -> f64 {
        let before = self.heights.range(..=record).next_back();
        before.map_or(TOP, |(_, y)| *y)
    }

    /// The upper and lower end of an interval, or `None` if it is outside the diagram.
    fn span<T>(&self, row: &Row<T>) -> Option<(f64, f64)> {
        let is_shown = |record: &u64| self.timeline.cut.is_none_or(|cut| *record < cut);
        let y = |record: u64| self.y(self.timeline.start_of_handler(record));
        let end = row.end_record.filter(|_| row.end <= Some(self.replay.end));
        let end = end.filter(is_shown).map_or(self.bottom, y);
        Some((y(Some(row.record).filter(is_shown)?), end)).filter(|(start, end)| start < end)
    }

    fn partitions(&self, svg: &mut Svg) {
        for fault in &self.replay.faults {
            let Some((sides, (top, bottom))) = fault.partition().zip(self.span(fault)) else {
                continue;
            };
            for (index, side) in sides.iter().enumerate() {
                for x in side.iter().filter_map(|peer| self.x(*peer)) {
                    let size = (self.pitch, bottom - top);
                    svg.rect(
                        (x - self.pitch / 2.0, top),
                        size,
                        colours::side(index),
                        Pen::NONE,
                    );
                    let font = Font::new(9.0).colour(BAD).within(self.pitch / 2.0);
                    svg.text((x + 7.0, top + 10.0), &format!("side {}", index + 1), font);
                }
            }
        }
    }

    /// Leads the eye from each row's peer to its text.
    fn guides(&self, svg: &mut Svg) {
        for (row, y) in self.timeline.rows.values().zip(self.heights.values()) {
            if let Some(x) = row.peer.and_then(|peer| self.x(peer)) {
                svg.line(
                    &[(x, *y), (self.margin() - 4.0, *y)],
                    Pen::new(FAINT, 0.5).faded(0.45),
                );
            }
        }
    }

    fn lifelines(&self, svg: &mut Svg) {
        for peer in &self.replay.peers {
            if let Some(x) = self.x(peer.id) {
                svg.text(
                    (x, TOP - 12.0),
                    &peer.label,
                    TEXT.bold().middle().within(self.pitch + 4.0),
                );
                svg.line(&[(x, TOP - 4.0), (x, self.bottom)], Pen::new(MUTED, 1.0));
            }
        }
        let mut role_fields = BTreeMap::new();
        for state in &self.replay.states {
            if let StateValue::Role(role) = &state.value
                && **role_fields.entry(state.peer).or_insert(&state.field) == state.field
            {
                self.band(
                    state,
                    state.peer,
                    Pen::new(self.palette.role(role), 8.0),
                    (role, MUTED),
                    svg,
                );
            }
        }
        for fault in &self.replay.faults {
            let (pen, word) = match fault.kind {
                "down" => (Pen::new("white", 9.0), ("down", BAD)),
                "paused" => (Pen::new(INK, 4.0).dashed(true), ("paused", BAD)),
                "byzantine" => (Pen::new(BYZANTINE, 3.0), ("Byzantine", BYZANTINE)),
                _ => continue,
            };
            for peer in &fault.peers {
                self.band(fault, *peer, pen, word, svg);
            }
        }
    }

    /// Draws the history: a bar beside a peer's line from each ask to its answer. Asks that overlap
    /// stand side by side.
    fn operations(&self, svg: &mut Svg) {
        let mut lanes = BTreeMap::<u32, [f64; 3]>::new();
        for ask in &self.replay.operations {
            let is_history = !ask.name.contains('#');
            let place = self.x(ask.peer).filter(|_| is_history).zip(self.span(ask));
            let Some((x, (top, bottom))) = place else {
                continue;
            };
            let ends = lanes.entry(ask.peer).or_default();
            let lane = ends.iter().position(|end| *end < top).unwrap_or(2);
            ends[lane] = ends[lane].max(bottom);
            let x = x + 9.0 + 5.0 * lane as f64;
            let pen = Pen::new(if ask.impossible { BAD } else { DATA }, 3.0);
            let is_open = ask.end.is_none_or(|end| end > self.replay.end);
            svg.line(&[(x, top), (x, bottom)], pen.dashed(is_open).faded(0.55));
        }
    }

    /// Redraws a stretch of a peer's line, and names it.
    fn band<T>(
        &self,
        row: &Row<T>,
        peer: u32,
        pen: Pen,
        (word, colour): (&str, &'static str),
        svg: &mut Svg,
    ) {
        let Some((x, (top, bottom))) = self.x(peer).zip(self.span(row)) else {
            return;
        };
        svg.line(&[(x, top), (x, bottom)], pen);
        if self.pitch >= 70.0 {
            // Faults are named a line lower than roles, which may begin in the same row.
            let y = top + if colour == MUTED { 10.0 } else { 20.0 };
            let font = Font::new(10.0)
                .colour(colour)
                .halo()
                .within((self.pitch / 2.0).max(56.0));
            svg.label(word, &[((x - 8.0, y), font.end()), ((x + 8.0, y), font)]);
        }
    }

    fn arrow(&self, message: &Row<Message>, svg: &mut Svg) {
        let Some((from_x, to_x)) = self.x(message.from).zip(self.x(message.to)) else {
            return;
        };
        let y = self.y(message.record);
        let end = message
            .end_record
            .and_then(|record| self.heights.get(&record).copied());
        let end = end.or(is_lost_at_once(message).then_some(y + 0.8 * LINE));
        let (mut from, to) = ((from_x, y), (to_x, end.unwrap_or(self.bottom)));
        let colour = self.palette.message(&message.r#type);
        let pen = Pen::new(colour, 1.4).dashed(message.duplicate);
        if message.from == message.to {
            let turn = (from_x + self.pitch / 3.0, f64::midpoint(from.1, to.1));
            svg.line(&[from, turn], pen);
            from = turn;
        }
        let short_of = |fraction| (between(from, to, fraction).0, to.1);
        match (end, message.fate) {
            (Some(_), Fate::Dropped) => {
                let at = short_of(if message.reason == Some("peer_down") {
                    0.95
                } else {
                    0.6
                });
                svg.line(&[from, at], pen);
                svg.cross(at, 4.0, Pen::new(BAD, 2.0));
            }
            (Some(_), _) => svg.arrow(from, to, pen),
            (None, _) => {
                svg.line(&[from, short_of(0.7)], pen.faded(0.45));
                svg.circle(short_of(0.7), 3.0, "white", pen);
            }
        }
        svg.circle((from_x, y), 2.2, colour, Pen::NONE);
        if self.pitch >= 70.0 && !message.duplicate {
            let font = Font::new(10.0)
                .colour(colour)
                .halo()
                .within(self.pitch - 10.0);
            let mut places = [
                ((from_x + 8.0, y - 2.0), font),
                ((from_x - 8.0, y - 2.0), font.end()),
            ];
            if to_x < from_x {
                places.reverse();
            }
            svg.label(&message.r#type, &places);
        }
    }

    fn rows(&self, svg: &mut Svg) {
        let mut last_label = String::new();
        for (row, y) in self.timeline.rows.values().zip(self.heights.values()) {
            let label = self.replay.moment(row.time);
            if label != last_label {
                svg.text((LEFT - 6.0, y + 4.0), &label, TEXT.colour(MUTED).end());
                last_label = label;
            }
            if let Some(x) = row.peer.and_then(|peer| self.x(peer)) {
                mark(row.mark, (x, *y), svg);
            }
            for (line, number) in margin_lines(row).into_iter().zip(0..) {
                let at = (self.margin(), y + 4.0 + LINE * f64::from(number));
                svg.text(at, &line, margin_font(row));
            }
        }
    }

    /// Writes what was left out, the violation and the legend, and returns the lower edge.
    fn footer(&self, width: f64, svg: &mut Svg) -> f64 {
        let mut y = self.bottom + 6.0;
        let mut write = |text: &str, font: Font| {
            let font = font.within(width - 24.0);
            for line in font.wrap(text, 4) {
                y += LINE;
                svg.text((12.0, y), &line, font);
            }
            y += 4.0;
        };
        if self.timeline.cut.is_some() {
            let (shown, all) = (self.timeline.messages.len(), self.replay.messages.len());
            let text = format!(
                "The diagram ends after {shown} of {all} messages. \
                 Choose a time window or a filter to see the rest."
            );
            write(&text, TEXT.bold());
        }
        let notes = self.replay.notes.iter();
        for note in notes
            .filter(|note| note.kind == NoteKind::Violation)
            .take(3)
        {
            write(
                &format!("Violation: {}", note.text),
                Font::new(13.0).bold().colour(BAD),
            );
        }
        let legend = "Time runs down. Arrows: × lost, dashed duplicate, ○ still in flight. \
                      Lines: ◆ decision, ● event, □ timer, × fault, ▼ restart. \
                      Blue bars: from an ask to its answer, dashed if there is none.";
        write(legend, TEXT.colour(MUTED));
        y + 8.0
    }
}

fn margin_font(row: &Entry) -> Font {
    let font = TEXT.colour(row.colour).within(MARGIN_WIDTH);
    if matches!(row.mark, Mark::Decision | Mark::Fault | Mark::Restart) {
        font.bold()
    } else {
        font
    }
}

fn margin_lines(row: &Entry) -> Vec<String> {
    margin_font(row).wrap(row.text.trim_end(), 2)
}

fn mark(mark: Mark, (x, y): Point, svg: &mut Svg) {
    match mark {
        Mark::Message | Mark::State => {}
        Mark::Note => svg.circle((x, y), 3.2, INK, Pen::NONE),
        Mark::Decision => svg.polygon(
            &[(x, y - 6.0), (x + 6.0, y), (x, y + 6.0), (x - 6.0, y)],
            INK,
            Pen::NONE,
        ),
        Mark::Restart => svg.polygon(
            &[(x - 6.0, y - 5.0), (x + 6.0, y - 5.0), (x, y + 6.0)],
            INK,
            Pen::NONE,
        ),
        Mark::Timer => svg.rect((x - 4.0, y - 4.0), (8.0, 8.0), "white", Pen::new(INK, 1.2)),
        Mark::Fault => svg.cross((x, y), 5.0, Pen::new(BAD, 2.5)),
    }
}
