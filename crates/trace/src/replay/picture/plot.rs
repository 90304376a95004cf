//! Plots: the sum of each series over all peers, during the whole replay.
//!
//! The part after the cursor is faded, so the axes are the same in every frame.

use std::collections::BTreeMap;

use super::frame::{TOP, WIDTH};
use super::labels::SYMBOLS;
use super::panel::HEADING;
use super::scene::Scene;
use super::svg::{Font, Pen, Point, Svg, between};
use super::{MAX_NUMBER, distinct, range};
use crate::colours::{self, BAD, FAINT, INK, MUTED};
use crate::replay::drawings::{Drawing, Shape};
use crate::replay::tables::Row;

const MAX_PLOTS: usize = 3;
const LEFT: f64 = 90.0;
const RIGHT: f64 = WIDTH - 50.0;
const TEXT: Font = Font::new(12.0);

/// Draws the plots one below the other, and returns their lower edge.
pub(super) fn draw(scene: &Scene<'_>, is_main: bool, svg: &mut Svg) -> f64 {
    let rows = scene.replay.drawings.iter();
    let rows = rows.filter(|row| matches!(row.value, Shape::Plot { .. }));
    let mut names = distinct(rows.clone().map(|row| row.name.as_str()));
    names.truncate(MAX_PLOTS);
    let height = if is_main {
        120.0 + 260.0 / names.len() as f64
    } else {
        150.0
    };
    names.into_iter().fold(TOP, |top, name| {
        let mut series = BTreeMap::<_, Vec<_>>::new();
        for row in rows.clone().filter(|row| row.name == name) {
            let part = row.part.as_deref().unwrap_or_default();
            series.entry((part.len(), part)).or_default().push(row);
        }
        let curves = series.iter().take(SYMBOLS.len());
        let curves: Vec<_> = curves
            .map(|((_, name), rows)| (*name, curve(scene, rows)))
            .collect();
        let heading = match series.len() {
            all if all > curves.len() => format!("{name} ({} of {all} series)", curves.len()),
            _ => name.to_owned(),
        };
        svg.text((20.0, top + 20.0), &heading, HEADING.within(RIGHT));
        plot(scene, name, &curves, (top + 40.0, top + 40.0 + height), svg)
    })
}

/// Returns the vertices of the sum of `rows`, as times and values.
fn curve(scene: &Scene<'_>, rows: &[&Row<Drawing>]) -> Vec<Point> {
    let mut changes = Vec::new();
    for row in rows {
        if let Shape::Plot { value, slope } = row.value {
            let change = |time: f64, sign: f64| {
                let time = time.max(scene.replay.start);
                (
                    time,
                    sign * (value + slope * (time - row.start)),
                    sign * slope,
                )
            };
            changes.push(change(row.start, 1.0));
            changes.push(match row.end {
                Some(end) if end <= scene.replay.end => change(end, -1.0),
                _ => change(scene.replay.end, 0.0),
            });
        }
    }
    changes.sort_by(|a, b| a.0.total_cmp(&b.0));
    let mut points = Vec::<Point>::new();
    let mut value = 0.0;
    let mut slope = 0.0;
    for instant in changes.chunk_by(|a, b| a.0 == b.0) {
        let time = instant[0].0;
        if let Some((before, _)) = points.last() {
            value += slope * (time - before);
            points.push((time, value));
        }
        for (_, step, slope_change) in instant {
            (value, slope) = (value + step, slope + slope_change);
        }
        points.push((time, value));
    }
    // A series that is no longer shown ends; it does not fall to zero.
    if !rows
        .iter()
        .any(|row| row.end.is_none_or(|end| end > scene.replay.end))
    {
        points.pop();
    }
    points
}

/// Returns each threshold of a plot as a step function: its name and its (time, value) vertices.
fn thresholds<'a>(scene: &Scene<'a>, plot: &str) -> Vec<(&'a str, Vec<Point>)> {
    let mut lines = BTreeMap::<&str, Vec<Point>>::new();
    for row in &scene.replay.drawings {
        if let Shape::Threshold { value } = &row.value
            && row.name == plot
        {
            let points = lines
                .entry(row.part.as_deref().unwrap_or_default())
                .or_default();
            let start = row.start.max(scene.replay.start);
            if let Some(before) = points.last_mut() {
                before.0 = start;
            }
            points.extend([
                (start, *value),
                (row.end.unwrap_or(f64::MAX).min(scene.replay.end), *value),
            ]);
        }
    }
    lines.into_iter().take(SYMBOLS.len()).collect()
}

fn plot(
    scene: &Scene<'_>,
    name: &str,
    curves: &[(&str, Vec<Point>)],
    (top, bottom): Point,
    svg: &mut Svg,
) -> f64 {
    let thresholds = thresholds(scene, name);
    let values = curves
        .iter()
        .chain(&thresholds)
        .flat_map(|(_, points)| points);
    if !values.clone().all(|point| point.1.abs() <= MAX_NUMBER) {
        return svg.legend(vec![(None, "too large to plot".to_owned())], top);
    }
    let (low, high) = range(values.map(|point| point.1).chain([0.0]));
    let high = if high - low > 1e-9 { high } else { 1.0 };
    let start = scene.replay.start;
    let end = scene.replay.end.max(scene.replay.start + 0.001);
    let x = |time: f64| LEFT + (RIGHT - LEFT) * (time - start) / (end - start);
    let y = |value: f64| bottom - 0.95 * (bottom - top) * (value - low) / (high - low);
    axes(
        scene,
        ticks(start, end).map(|time| (time, x(time))),
        ticks(low, high).map(|value| (value, y(value))),
        (top, bottom),
        svg,
    );
    let pixels = |points: &[Point]| {
        thinned(&Vec::from_iter(
            points.iter().map(|(time, value)| (x(*time), y(*value))),
        ))
    };
    let mut legend = Vec::new();
    for (index, (_, points)) in curves.iter().enumerate() {
        svg.line(&pixels(points), Pen::new(colours::strong(index), 2.0));
    }
    for (_, points) in &thresholds {
        svg.line(&pixels(points), Pen::new(BAD, 1.5).dashed(true));
    }
    let now = x(scene.now().max(start));
    svg.rect(
        (now + 1.0, top),
        (RIGHT - now, bottom - top - 1.0),
        "white",
        Pen::NONE.faded(0.6),
    );
    svg.line(&[(now, top), (now, bottom)], Pen::new(INK, 0.8));
    let describe = |name: &str, points| match value_at(points, scene.now()) {
        Some(value) if name.is_empty() => number(value),
        Some(value) => format!("{name}: {}", number(value)),
        None => name.to_owned(),
    };
    for (index, (name, points)) in curves.iter().enumerate() {
        let mut text = describe(name, points);
        if curves.len() > 1 {
            symbols(&pixels(points), index, svg);
            text = format!("{} {text}", SYMBOLS[index]);
        }
        legend.push((Some(colours::strong(index)), text));
    }
    for (name, points) in &thresholds {
        let at = value_at(points, scene.now()).map_or(pixels(points)[0], |value| (now, y(value)));
        svg.label_near(
            &describe(name, points),
            (at, 2.0),
            (at.0 - 99.0, at.1 - 99.0),
            TEXT.colour(BAD).within(400.0),
        );
    }
    svg.legend(legend, bottom + 44.0)
}

/// Draws the axes. Each tick is a number and its position.
fn axes(
    scene: &Scene<'_>,
    times: impl Iterator<Item = Point>,
    values: impl Iterator<Item = Point>,
    (top, bottom): Point,
    svg: &mut Svg,
) {
    let font = TEXT.colour(MUTED);
    for (value, y) in values {
        svg.line(&[(LEFT, y), (RIGHT, y)], Pen::new(FAINT, 0.5));
        svg.label(&number(value), &[((LEFT - 8.0, y + 4.0), font.end())]);
    }
    for (time, x) in times {
        svg.line(&[(x, bottom), (x, bottom + 5.0)], Pen::new(INK, 1.0));
        svg.label(
            &scene.replay.moment(time),
            &[((x, bottom + 20.0), font.middle())],
        );
    }
    svg.line(
        &[(LEFT, top), (LEFT, bottom), (RIGHT, bottom)],
        Pen::new(INK, 1.0),
    );
}

/// Keeps only the extremes of the points within a few pixels.
fn thinned(points: &[Point]) -> Vec<Point> {
    let columns = points.chunk_by(|a, b| (a.0 / 4.0).floor() == (b.0 / 4.0).floor());
    let thinned = columns.flat_map(|column| match *column {
        [first, _, _, .., last] => {
            let (low, high) = range(column.iter().map(|point| point.1));
            let (near, far) = if first.1 < last.1 {
                (low, high)
            } else {
                (high, low)
            };
            vec![first, (first.0, near), (last.0, far), last]
        }
        _ => column.to_vec(),
    });
    thinned.collect()
}

/// Writes the symbol of the series number `index` along its line.
fn symbols(points: &[Point], index: usize, svg: &mut Svg) {
    let font = Font::new(14.0).colour(colours::strong(index)).middle();
    for step in 0..5 {
        let x = RIGHT - 200.0 * f64::from(step) - 16.0 * (index + 1) as f64;
        if let Some(y) = value_at(points, x) {
            svg.label(SYMBOLS[index], &[((x, y + 4.0), font.halo())]);
        }
    }
}

/// Returns the height of a line at `x`, after any step there.
fn value_at(points: &[Point], x: f64) -> Option<f64> {
    let next = points.partition_point(|point| point.0 <= x);
    let a = *points[..next].last()?;
    match points.get(next) {
        Some(b) => Some(between(a, *b, (x - a.0) / (b.0 - a.0)).1),
        None => (a.0 == x).then_some(a.1),
    }
}

/// Returns up to seven round numbers from `low` to `high`.
fn ticks(low: f64, high: f64) -> impl Iterator<Item = f64> {
    // `log10` and `powi` differ between platforms.
    let powers = std::iter::successors(Some(1e-9), |power| Some(power * 10.0)).take(320);
    let mut steps = powers.flat_map(|power| [power, 2.0 * power, 5.0 * power]);
    let step = steps.find(|step| 6.0 * step >= high - low).unwrap_or(1.0);
    let all = (0..7).map(move |index| ((low / step - 1e-6).ceil() + f64::from(index)) * step);
    all.filter(move |tick| *tick <= high + step * 1e-6)
}

/// Formats `value` with four significant digits, without the rounding errors of a sum.
fn number(value: f64) -> String {
    match value.abs() {
        ..1e-9 => "0".to_owned(),
        1e3..1e9 => format!("{value:.0}"),
        1e9.. => format!("{value:.2e}"),
        _ => format!("{value:.3e}").parse().unwrap_or(value).to_string(),
    }
}
