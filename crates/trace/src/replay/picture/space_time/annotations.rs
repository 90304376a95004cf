//! The labels and cuts of a space-time diagram. They are drawn last, on top of the arrows.
//!
//! A *cut* is a line that divides each peer's events into earlier and later ones, as a snapshot
//! does.

use std::collections::{BTreeMap, BTreeSet};

use super::{Diagram, TEXT};
use crate::colours::INK;
use crate::replay::drawings::{Drawing, Shape};
use crate::replay::model::Replay;
use crate::replay::picture::svg::{Font, Pen, Point, Svg};
use crate::replay::tables::{Fate, Message, Row};

/// The event at which each cut passes each peer.
pub(super) struct Cuts<'a>(BTreeMap<&'a str, BTreeMap<u32, &'a Row<Drawing>>>);

impl<'a> Cuts<'a> {
    pub(super) fn of(replay: &'a Replay) -> Self {
        let mut cuts = BTreeMap::<_, BTreeMap<_, _>>::new();
        for row in replay
            .drawings
            .iter()
            .filter(|row| matches!(row.value, Shape::Cut {}))
        {
            cuts.entry(row.name.as_str())
                .or_default()
                .entry(row.peer)
                .or_insert(row);
        }
        Self(cuts)
    }

    /// Returns whether `message` crosses a cut. Compares times rather than records: a marker that
    /// is sent or received by the event of the cut itself lies on the cut.
    pub(super) fn is_crossed_by(&self, message: &Row<Message>) -> bool {
        let sent = message.start;
        let received = message.end.unwrap_or(f64::MAX);
        let mut cuts = self
            .0
            .values()
            .filter_map(|cut| Some((cut.get(&message.from)?.start, cut.get(&message.to)?.start)));
        message.fate != Fate::Dropped
            && cuts
                .any(|(from, to)| (sent < from && received > to) || (sent > from && received < to))
    }
}

impl Diagram<'_> {
    pub(super) fn annotate(&self, arrows: &[(&Row<Message>, (Point, Point))], svg: &mut Svg) {
        let labels = self
            .replay
            .drawings
            .iter()
            .filter_map(|row| match &row.value {
                Shape::Label { text } => Some((text, self.event(row)?)),
                _ => None,
            });
        for (_, at) in labels.clone() {
            svg.circle(at, 3.5, INK, Pen::NONE);
            svg.space.take(at, (7.0, 7.0));
        }
        self.draw_cuts(svg);
        for (text, at) in labels {
            // The label takes the side that the event's arrows leave free, or else the outer one.
            let ends = arrows
                .iter()
                .flat_map(|(_, (from, to))| [(from, to), (to, from)]);
            let pull: f64 = ends
                .filter(|(end, _)| **end == at)
                .map(|(_, other)| other.0 - at.0)
                .sum();
            let is_left = pull > 0.0 || (pull == 0.0 && at.0 < self.margin() / 2.0);
            let side = if is_left { 0.0 } else { self.margin() };
            svg.label_near(
                text,
                (at, 6.0),
                (side, at.1),
                Font::new(12.0).bold().within(170.0),
            );
        }
        // The messages of a broadcast share one label.
        let mut written = BTreeSet::new();
        for (message, ends) in arrows {
            let text = self.label(message);
            let colour = self.palette.message(&message.r#type);
            if !message.duplicate && written.insert((message.from, ends.0.1.to_bits(), text)) {
                svg.label_along(text, *ends, TEXT.colour(colour));
            }
        }
    }

    /// Returns the declared label of `message`, or else its type if the lines are far enough apart.
    pub(super) fn label<'m>(&self, message: &'m Message) -> &'m str {
        let default = if self.pitch >= 70.0 {
            message.r#type.as_str()
        } else {
            ""
        };
        message.label.as_deref().unwrap_or(default)
    }

    fn draw_cuts(&self, svg: &mut Svg) {
        for (name, cut) in &self.cuts.0 {
            let points = Vec::from_iter(cut.values().filter_map(|row| self.event(row)));
            let Some((first, last)) = points.first().zip(points.last()) else {
                continue;
            };
            let left = (first.0 - self.pitch / 2.2, first.1);
            let right = (last.0 + self.pitch / 2.2, last.1);
            svg.line(
                &[&[left], &points[..], &[right]].concat(),
                Pen::new(INK, 3.0).dashed(true),
            );
            svg.label_near(
                name,
                (left, 14.0),
                (left.0 + 99.0, left.1 - 99.0),
                TEXT.bold(),
            );
        }
    }

    /// Returns the point of the handler that began to show `row`, if the diagram has it.
    fn event(&self, row: &Row<Drawing>) -> Option<Point> {
        let x = self
            .x(row.peer)
            .filter(|_| row.start >= self.replay.start)?;
        let mut record = row.record;
        if record == 0 {
            // A drawing that was added to the replay has only a time.
            let before = self
                .timeline
                .rows
                .iter()
                .take_while(|(_, it)| it.time <= row.start);
            let own =
                before.max_by_key(|(_, it)| (it.time, it.peer) == (row.start, Some(row.peer)));
            record = own.map_or(0, |(record, _)| *record);
        }
        let is_shown = self
            .timeline
            .truncated_at
            .is_none_or(|limit| record < limit);
        is_shown.then(|| (x, self.y(self.timeline.start_of_handler(record))))
    }
}
