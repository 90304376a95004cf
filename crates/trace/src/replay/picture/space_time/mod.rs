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
//! real durations, a longer pause makes a wider gap, up to a limit. In a *frame*, the picture of
//! one moment of a replay, the diagram is compact: all events of one handler call share a point,
//! and the margin has only the notes.

mod annotations;

use std::collections::BTreeMap;

use self::annotations::Cuts;
use super::labels::{LegendEntry, keys};
use super::scene::Scene;
use super::svg::{Font, Pen, Point, Svg, between, towards};
use super::timeline::{Entry, Mark, Timeline, is_lost_at_once, recent};
use super::{Palette, distinct, frame, requests};
use crate::colours::{self, BAD, BYZANTINE, DATA, FAINT, INK, MUTED};
use crate::replay::model::{Replay, Source};
use crate::replay::tables::{Fate, Message, NoteKind, Row, StateValue};

const LEFT: f64 = 80.0;
const TOP: f64 = 70.0;
const LINE: f64 = 17.0;
const MARGIN_WIDTH: f64 = 500.0;
const COMPACT_MARGIN_WIDTH: f64 = 340.0;
const TEXT: Font = Font::new(11.0);

struct Diagram<'a> {
    replay: &'a Replay,
    palette: &'a Palette<'a>,
    /// The lines that divide each peer's events into earlier and later ones.
    cuts: Cuts<'a>,
    is_compact: bool,
    timeline: Timeline<'a>,
    /// The distance between two peers' lines.
    pitch: f64,
    /// The y coordinate ("height") of each row, by record number.
    heights: BTreeMap<u64, f64>,
    bottom: f64,
}

pub(super) fn draw(replay: &Replay) -> String {
    let palette = Palette::of(replay);
    let diagram = Diagram::of(replay, &palette, false);
    let width = diagram.margin() + MARGIN_WIDTH + 16.0;
    let mut svg = Svg::new(width);
    svg.text(
        (12.0, 26.0),
        &replay.title,
        Font::new(16.0).bold().within(width - 24.0),
    );
    let legend = diagram.draw(&mut svg);
    let y = diagram.footer(width, &mut svg);
    let height = svg.legend(legend, y + LINE) + 6.0;
    svg.finish(height, &replay.title)
}

/// Draws the events that lead up to a frame, and returns their lower edge.
pub(super) fn draw_recent(scene: &Scene<'_>, is_main: bool, svg: &mut Svg) -> f64 {
    let replay = recent(
        scene.replay,
        scene.frame.cursor,
        if is_main { 48 } else { 16 },
    );
    let diagram = Diagram::of(&replay, &scene.palette, true);
    let mut legend = diagram.draw(svg);
    legend.extend(keys(&[
        (
            replay.start > scene.replay.start,
            "earlier events are left out",
        ),
        (
            diagram.timeline.truncated_at.is_some(),
            "later events are left out",
        ),
    ]));
    svg.legend(legend, diagram.bottom + 24.0)
}

impl<'a> Diagram<'a> {
    fn of(replay: &'a Replay, palette: &'a Palette<'a>, is_compact: bool) -> Self {
        let mut timeline = Timeline::of(replay, palette);
        let columns = timeline.peers.len().max(1) as f64;
        if is_compact {
            timeline.compact();
        }
        let pitch = if is_compact {
            (frame::WIDTH - LEFT - COMPACT_MARGIN_WIDTH - 30.0) / columns
        } else {
            (620.0 / columns).clamp(36.0, 170.0)
        };
        let mut diagram = Self {
            replay,
            palette,
            cuts: Cuts::of(replay),
            is_compact,
            timeline,
            pitch,
            heights: BTreeMap::new(),
            bottom: TOP,
        };
        diagram.space_rows();
        diagram
    }

    /// Sets the height of each row, and the lower edge.
    fn space_rows(&mut self) {
        let pixels_per_second = match self.replay.source {
            Source::Counterexample => 0.0,
            _ => LINE / self.replay.typical_latency(),
        };
        // The next free height in the margin, and on each peer's line.
        let mut margin = TOP + LINE;
        let mut lines = BTreeMap::new();
        let mut y = TOP + LINE;
        let mut last = None::<&Entry>;
        for (record, row) in &self.timeline.rows {
            let pause = last.map_or(0.0, |last| row.time - last.time) * pixels_per_second;
            if !self.is_compact {
                y = margin + pause.clamp(0.0, 2.0 * LINE);
            } else if row.handler == *record {
                y += (2.0 * pause).clamp(3.0, 2.0 * LINE);
                y = y.max(lines.get(&row.peer).copied().unwrap_or(y));
            }
            if let count @ 1.. = self.margin_lines(row).len() {
                y = y.max(margin);
                margin = y + LINE * count as f64;
            }
            lines.insert(row.peer, y + LINE);
            self.heights.insert(*record, y);
            last = Some(row);
        }
        self.bottom = margin.max(y + LINE) + LINE;
    }

    /// Draws everything between the title and the footer, and returns the legend.
    fn draw(&self, svg: &mut Svg) -> Vec<LegendEntry> {
        self.partitions(svg);
        self.guides(svg);
        let names = self.lifelines(svg);
        let has_requests = self.operations(svg);
        let messages = &self.timeline.messages;
        let arrows = Vec::from_iter(
            messages
                .iter()
                .filter_map(|row| Some((*row, self.arrow(row, svg)?))),
        );
        self.rows(svg);
        // Labels stay out of the margin.
        svg.space.take(
            (self.margin() + MARGIN_WIDTH / 2.0, 0.0),
            (MARGIN_WIDTH, f64::MAX),
        );
        self.annotate(&arrows, svg);
        for (word, (x, y), font) in names {
            let places = [0.0, 8.0, 16.0].map(|down| {
                [
                    ((x - 8.0, y + down), font.end()),
                    ((x + 12.0, y + down), font),
                ]
            });
            svg.label(word, places.as_flattened());
        }
        self.legend(has_requests)
    }

    fn legend(&self, has_requests: bool) -> Vec<LegendEntry> {
        let messages = &self.timeline.messages;
        let has = |mark| {
            self.timeline
                .rows
                .values()
                .any(|row| row.mark == mark && row.peer.is_some())
        };
        let is_lost = |row: &&Row<Message>| row.fate == Fate::Dropped && self.end(row).is_some();
        let mut legend = keys(&[
            (true, "Time runs down."),
            (messages.iter().any(is_lost), "× after an arrow: lost"),
            (
                messages.iter().any(|row| row.duplicate),
                "dashed arrow: duplicate",
            ),
            (
                messages.iter().any(|row| self.end(row).is_none()),
                "○ still in flight",
            ),
            (
                messages.iter().any(|row| self.cuts.is_crossed_by(row)),
                "thick arrow: crosses a cut",
            ),
            (has(Mark::Decision), "◆ decision"),
            (has(Mark::Note), "● event"),
            (has(Mark::Timer), "□ timer"),
            (has(Mark::Fault), "× on a line: fault"),
            (has(Mark::Restart), "▼ restart"),
            (
                has_requests,
                "bar beside a line: a request until its result",
            ),
        ]);
        let unlabelled = messages
            .iter()
            .filter(|row| self.is_compact && self.label(row).is_empty());
        let types = distinct(unlabelled.map(|row| row.r#type.as_str())).into_iter();
        legend.extend(
            types
                .take(8)
                .map(|name| (Some(self.palette.message(name)), name.to_owned())),
        );
        legend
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

    /// Returns the height of the last row at or before `record`.
    fn y(&self, record: u64) -> f64 {
        let before = self.heights.range(..=record).next_back();
        before.map_or(TOP, |(_, y)| *y)
    }

    /// Returns the upper and lower end of an interval, or `None` if it is outside the diagram.
    fn span<T>(&self, row: &Row<T>) -> Option<(f64, f64)> {
        let is_shown = |record: &u64| {
            self.timeline
                .truncated_at
                .is_none_or(|limit| *record < limit)
        };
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

    /// Draws a guide line from each row's peer to its text.
    fn guides(&self, svg: &mut Svg) {
        for (row, y) in self.timeline.rows.values().zip(self.heights.values()) {
            if let Some(x) = row.peer.and_then(|peer| self.x(peer))
                && !self.margin_lines(row).is_empty()
            {
                svg.line(
                    &[(x, *y), (self.margin() - 4.0, *y)],
                    Pen::new(FAINT, 0.5).faded(0.45),
                );
            }
        }
    }

    /// Draws the peers' lines, with a band for each role or fault. Returns the bands' labels, which
    /// are drawn last.
    fn lifelines(&self, svg: &mut Svg) -> Vec<(&str, Point, Font)> {
        for peer in &self.replay.peers {
            if let Some(x) = self.x(peer.id) {
                svg.label(
                    &peer.label,
                    &[12.0, 0.0].map(|lift| ((x, TOP - lift), TEXT.bold().middle().halo())),
                );
                svg.line(&[(x, TOP - 4.0), (x, self.bottom)], Pen::new(MUTED, 1.0));
            }
        }
        let mut names = Vec::new();
        let mut band = |peer, span: Option<Point>, pen, (word, colour)| {
            if let Some((x, (top, bottom))) = self.x(peer).zip(span) {
                svg.line(&[(x, top), (x, bottom)], pen);
                let font = Font::new(10.0).colour(colour).halo();
                names.extend((self.pitch >= 70.0).then_some((word, (x, top + 12.0), font)));
            }
        };
        let mut role_fields = BTreeMap::new();
        for state in &self.replay.states {
            if let StateValue::Role(role) = &state.value
                && **role_fields.entry(state.peer).or_insert(&state.field) == state.field
            {
                let pen = Pen::new(self.palette.role(role), 8.0);
                band(state.peer, self.span(state), pen, (role.as_str(), MUTED));
            }
        }
        for fault in &self.replay.faults {
            let (pen, word) = match fault.kind {
                "down" if fault.planned => (Pen::new("white", 9.0), ("departed", MUTED)),
                "down" => (Pen::new("white", 9.0), ("down", BAD)),
                "paused" => (Pen::new(INK, 4.0).dashed(true), ("paused", BAD)),
                "byzantine" => (Pen::new(BYZANTINE, 3.0), ("Byzantine", BYZANTINE)),
                _ => continue,
            };
            for peer in &fault.peers {
                band(*peer, self.span(fault), pen, word);
            }
        }
        names
    }

    /// Draws the history: a bar beside a peer's line from each request to its result. Requests that
    /// overlap are drawn side by side. Returns whether there are any.
    fn operations(&self, svg: &mut Svg) -> bool {
        let mut lanes = BTreeMap::<u32, [f64; 3]>::new();
        for request in &self.replay.operations {
            // Names such as `kad#12` are a protocol's own operations, not application requests.
            let is_history = !request.name.contains('#');
            let place = self
                .x(request.peer)
                .filter(|_| is_history)
                .zip(self.span(request));
            let Some((x, (top, bottom))) = place else {
                continue;
            };
            let ends = lanes.entry(request.peer).or_default();
            let lane = ends.iter().position(|end| *end < top).unwrap_or(2);
            ends[lane] = ends[lane].max(bottom);
            let x = x + 9.0 + 5.0 * lane as f64;
            let pen = Pen::new(if request.impossible { BAD } else { DATA }, 3.0);
            let is_open = request.end.is_none_or(|end| end > self.replay.end);
            svg.line(&[(x, top), (x, bottom)], pen.dashed(is_open).faded(0.55));
        }
        !lanes.is_empty()
    }

    /// Returns the height at which `message` arrives or is lost, unless it is still in flight.
    fn end(&self, message: &Row<Message>) -> Option<f64> {
        let end = message
            .end_record
            .and_then(|record| self.heights.get(&record).copied());
        end.or(is_lost_at_once(message).then(|| self.y(message.record) + 0.8 * LINE))
    }

    /// Draws `message`, and returns the ends of its arrow.
    fn arrow(&self, message: &Row<Message>, svg: &mut Svg) -> Option<(Point, Point)> {
        let from_x = self.x(message.from)?;
        let to_x = self.x(message.to)?;
        let y = self.y(message.record);
        let end = self.end(message);
        let mut from = (from_x, y);
        let mut to = (to_x, end.unwrap_or(self.bottom));
        let colour = self.palette.message(&message.r#type);
        let width = if self.cuts.is_crossed_by(message) {
            3.6
        } else {
            1.4
        };
        let pen = Pen::new(colour, width).dashed(message.duplicate);
        if message.from == message.to {
            let turn = (from_x + self.pitch / 3.0, f64::midpoint(from.1, to.1));
            svg.line(&[from, turn], pen);
            from = turn;
        }
        let short_of = |fraction| (between(from, to, fraction).0, to.1);
        match (end, message.fate) {
            (Some(_), Fate::Dropped) => {
                to = short_of(if message.reason == Some("peer_down") {
                    0.95
                } else {
                    0.6
                });
                svg.line(&[from, to], pen);
                svg.cross(to, 4.0, Pen::new(BAD, 2.0));
            }
            (Some(_), _) => svg.arrow(from, towards(to, from, 4.0), pen),
            (None, _) => {
                to = short_of(0.7);
                svg.line(&[from, to], pen.faded(0.45));
                svg.circle(to, 3.0, "white", pen);
            }
        }
        svg.circle((from_x, y), 2.2, colour, Pen::NONE);
        Some((from, to))
    }

    fn rows(&self, svg: &mut Svg) {
        let mut last_label = String::new();
        let mut last_y = 0.0;
        for (row, y) in self.timeline.rows.values().zip(self.heights.values()) {
            let label = self.replay.moment(row.time);
            if label != last_label && y - last_y > LINE - 1.0 {
                svg.text((LEFT - 6.0, y + 4.0), &label, TEXT.colour(MUTED).end());
                (last_label, last_y) = (label, *y);
            }
            if let Some(x) = row.peer.and_then(|peer| self.x(peer)) {
                mark(row.mark, (x, *y), svg);
                svg.space.take((x, *y), (8.0, 8.0));
            }
            for (line, number) in self.margin_lines(row).into_iter().zip(0..) {
                let at = (self.margin(), y + 4.0 + LINE * f64::from(number));
                svg.text(at, &line, self.margin_font(row));
            }
        }
    }

    /// Writes what was left out and the violation, and returns the lower edge.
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
        if self.timeline.truncated_at.is_some() {
            let shown = self.timeline.messages.len();
            let all = self.replay.messages.len();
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
                &format!("Violation: {}", requests(&note.text)),
                Font::new(13.0).bold().colour(BAD),
            );
        }
        y
    }

    fn margin_font(&self, row: &Entry) -> Font {
        let font = TEXT.colour(row.colour).within(MARGIN_WIDTH);
        match row.mark {
            _ if self.is_compact => font.within(COMPACT_MARGIN_WIDTH),
            Mark::Decision | Mark::Fault | Mark::Restart => font.bold(),
            _ => font,
        }
    }

    fn margin_lines(&self, row: &Entry) -> Vec<String> {
        if self.is_compact && row.text.is_empty() {
            return Vec::new();
        }
        let max = if self.is_compact { 8 } else { 2 };
        self.margin_font(row).wrap(row.text.trim_end(), max)
    }
}

fn mark(mark: Mark, (x, y): Point, svg: &mut Svg) {
    match mark {
        Mark::Message | Mark::Arrival | Mark::State => {}
        Mark::Note => svg.circle((x, y), 3.2, INK, Pen::NONE),
        Mark::Decision => svg.diamond((x, y), 6.0, INK, Pen::NONE),
        Mark::Restart => svg.polygon(
            &[(x - 6.0, y - 5.0), (x + 6.0, y - 5.0), (x, y + 6.0)],
            INK,
            Pen::NONE,
        ),
        Mark::Timer => svg.rect((x - 4.0, y - 4.0), (8.0, 8.0), "white", Pen::new(INK, 1.2)),
        Mark::Fault => svg.cross((x, y), 5.0, Pen::new(BAD, 2.5)),
    }
}
