//! Operation lanes: requests and intervals as bars, as in Herlihy and Wing (1990).
//!
//! Only the order of events matters to a history, so the time axis stretches until each bar holds
//! its label. If the bars then do not fit, the oldest are left out.

use std::collections::{BTreeMap, BTreeSet};

use super::frame::{TOP, WIDTH};
use super::labels::keys;
use super::scene::Scene;
use super::svg::{Font, Pen, Svg};
use crate::colours::{self, BAD, DATA, FAINT, INK, MUTED};
use crate::replay::drawings::Shape;
use crate::replay::model::begun;
use crate::replay::tables::{Cursor, Row};

const MAX_BARS: usize = 40;
const LEFT: f64 = 70.0;
const LENGTH: f64 = WIDTH - LEFT - 40.0;

/// A cursor as a sortable key: the bits of its time, and its record number. The bits of a
/// non-negative `f64` sort in numeric order.
type Moment = (u64, u64);

/// The end of a bar that is open at the cursor.
const OPEN: Moment = (u64::MAX, 0);

struct Bar<'a> {
    peer: u32,
    name: &'a str,
    label: String,
    start: Moment,
    end: Moment,
    /// The linearization point.
    point: Option<Moment>,
    is_highlighted: bool,
    /// Whether a consistency checker has ruled out the result.
    is_impossible: bool,
}

/// Draws the lanes, and returns their lower edge.
pub(super) fn draw(scene: &Scene<'_>, is_main: bool, svg: &mut Svg) -> f64 {
    let all = bars(scene);
    let font = Font::new(if is_main { 13.0 } else { 12.0 }).middle();
    let choices = (all.len().saturating_sub(MAX_BARS)..all.len())
        .flat_map(|first| [300.0, 160.0, 100.0].map(|width| (&all[first..], font.within(width))));
    let mut fitting = choices.filter_map(|(bars, font)| Some((bars, font, axis(bars, font)?)));
    let Some((bars, font, x)) = fitting.next() else {
        return TOP;
    };
    let mut y = TOP + 16.0;
    let padding = if is_main { 22.0 } else { 14.0 };
    for (id, view) in &scene.peers {
        let mut own = Vec::from_iter(bars.iter().filter(|bar| bar.peer == *id));
        own.sort_by_key(|bar| bar.start);
        let Some(height) = own
            .iter()
            .map(|bar| font.extent(&bar.label).1 + padding)
            .reduce(f64::max)
        else {
            continue;
        };
        let middle = y + height / 2.0;
        svg.paragraph((LEFT / 2.0, middle), view.label, font.bold());
        svg.line(
            &[(LEFT, middle), (LEFT + LENGTH, middle)],
            Pen::new(FAINT, 1.0),
        );
        // Bars of one peer that overlap are stacked.
        let mut ends = BTreeMap::new();
        for bar in own {
            let track = ends
                .values()
                .position(|end| *end <= bar.start)
                .unwrap_or(ends.len());
            ends.insert(track, bar.end);
            bar.draw(&x, (y + (height + 8.0) * track as f64, height), font, svg);
        }
        y += (height + 8.0) * ends.len() as f64 + padding;
    }
    svg.arrow((LEFT, y), (LEFT + LENGTH + 16.0, y), Pen::new(MUTED, 1.0));
    let mut next = 0.0;
    for (moment, x) in x.iter().filter(|(moment, _)| **moment != OPEN) {
        if *x >= next {
            let time = scene.replay.moment(f64::from_bits(moment.0));
            svg.line(&[(*x, y), (*x, y + 5.0)], Pen::new(MUTED, 1.0));
            svg.text(
                (*x, y + 18.0),
                &time,
                Font::new(11.0).colour(MUTED).middle(),
            );
            next = x + 100.0;
        }
    }
    let legend = keys(&[
        (true, "events are in order, not to scale"),
        (
            bars.iter().any(|bar| bar.end == OPEN),
            "dashed: not finished",
        ),
        (
            bars.iter().any(|bar| bar.point.is_some()),
            "◆ linearization point",
        ),
        (
            bars.iter().any(|bar| bar.is_impossible),
            "✕ impossible result",
        ),
        (
            bars.len() < all.len(),
            &format!("the latest {} of {} bars", bars.len(), all.len()),
        ),
    ]);
    svg.legend(legend, y + 42.0)
}

/// Returns the bars that have begun, in the order in which they end.
fn bars<'a>(scene: &Scene<'a>) -> Vec<Bar<'a>> {
    let replay = scene.replay;
    let cursor = scene.frame.cursor;
    let mut bars = Vec::<Bar<'a>>::new();
    let mut latest = BTreeMap::<_, usize>::new();
    let mut lanes = BTreeSet::new();
    let mut points = BTreeSet::new();
    for row in begun(&replay.drawings, cursor) {
        match &row.value {
            Shape::Lane {} => _ = lanes.insert(row.peer),
            Shape::LinearizationPoint {} => {
                _ = points.insert((row.name.as_str(), moment(row.begins())))
            }
            Shape::Interval { label, highlighted } => {
                let mut bar = Bar::new(row, row.peer, &row.name, cursor);
                (bar.label, bar.is_highlighted) = (label.clone(), *highlighted);
                // A new label begins a new row, but continues the bar.
                match latest
                    .get(&(bar.peer, bar.name))
                    .map(|index| &mut bars[*index])
                {
                    Some(before) if before.end == bar.start => {
                        *before = Bar {
                            start: before.start,
                            ..bar
                        }
                    }
                    _ => {
                        latest.insert((bar.peer, bar.name), bars.len());
                        bars.push(bar);
                    }
                }
            }
            _ => {}
        }
    }
    let is_undeclared = lanes.is_empty() && bars.is_empty();
    for row in begun(&replay.operations, cursor) {
        // Names such as `kad#12` are a protocol's own operations, not application requests.
        if !row.name.contains('#') && (is_undeclared || lanes.contains(&row.peer)) {
            let mut bar = Bar::new(row, row.peer, &row.name, cursor);
            // The result `None` is only worth showing if a checker has ruled it out.
            let is_informative =
                |result: &&str| !result.is_empty() && (row.impossible || *result != "None");
            bar.label = match row.result.as_deref().filter(is_informative) {
                Some(result) if bar.end != OPEN => format!("{} → {result}", row.call),
                _ => row.call.clone(),
            };
            bar.is_impossible = row.impossible && bar.end != OPEN;
            if bar.is_impossible {
                bar.label = format!("✕ {}: {}", super::requests(&row.name), bar.label);
            }
            bars.push(bar);
        }
    }
    for bar in &mut bars {
        let mut own = points.range((bar.name, (bar.start.0, 0))..=(bar.name, OPEN));
        // The handler that begins or ends a bar may record the point just outside it.
        bar.point = own.next().map(|&(_, point)| {
            if point.0 > bar.end.0 {
                point
            } else {
                point.min(bar.end).max(bar.start)
            }
        });
    }
    bars.sort_by_key(|bar| bar.end);
    bars
}

/// Returns the horizontal position of each moment, or `None` if the bars do not fit.
fn axis(bars: &[Bar<'_>], font: Font) -> Option<BTreeMap<Moment, f64>> {
    let moments = bars
        .iter()
        .flat_map(|bar| [bar.start, bar.end].into_iter().chain(bar.point));
    let mut axis = BTreeMap::new();
    let mut x = 0.0;
    for moment in BTreeSet::from_iter(moments) {
        let ending = bars.iter().filter(|bar| bar.end == moment);
        let needed =
            ending.filter_map(|bar| Some(axis.get(&bar.start)? + font.extent(&bar.label).0 + 10.0));
        x = needed.fold(x + 9.0, f64::max);
        axis.insert(moment, x);
    }
    axis.values_mut()
        .for_each(|at| *at = LEFT + *at * LENGTH / x);
    (x <= LENGTH).then_some(axis)
}

fn moment(cursor: Cursor) -> Moment {
    (cursor.time.abs().to_bits(), cursor.record)
}

impl<'a> Bar<'a> {
    fn new<T>(row: &Row<T>, peer: u32, name: &'a str, cursor: Cursor) -> Self {
        Self {
            peer,
            name,
            label: String::new(),
            start: moment(row.begins()),
            end: row.ends().filter(|end| *end <= cursor).map_or(OPEN, moment),
            point: None,
            is_highlighted: false,
            is_impossible: false,
        }
    }

    fn draw(
        &self,
        x: &BTreeMap<Moment, f64>,
        (top, height): (f64, f64),
        font: Font,
        svg: &mut Svg,
    ) {
        let (left, right) = (x[&self.start], x[&self.end]);
        let (fill, pen) = if self.is_highlighted || self.is_impossible {
            (colours::side(0), Pen::new(BAD, 3.0))
        } else {
            (colours::side(1), Pen::new(DATA, 1.0))
        };
        svg.rect(
            (left, top),
            (right - left, height),
            fill,
            pen.dashed(self.end == OPEN),
        );
        svg.paragraph(
            (left.midpoint(right), top + height / 2.0),
            &self.label,
            font,
        );
        if let Some(point) = self.point {
            let at = (x[&point], top + height);
            // A write may take effect after it has returned.
            if point > self.end {
                svg.line(&[(right, at.1), at], Pen::new(INK, 1.0).dashed(true));
            }
            svg.diamond(at, 7.0, INK, Pen::new("white", 1.0));
        }
    }
}
