//! The peers' drawings in the network picture: groups, edges, and the arcs and marks of a ring.
//!
//! A *group* is a named outline around peers. An *arc* is the key range that a peer owns, and a
//! *mark* is a key or, if `owned`, a virtual node. Peers on a ring are spread apart; `scene.drawn`
//! maps a true angle to the one at which it is drawn.

use std::collections::{BTreeMap, BTreeSet};

use super::counted;
use super::labels::{LegendEntry, SYMBOLS, keys};
use super::network::{MAX_LINES, sample};
use super::scene::{FEW, Scene};
use super::svg::{Font, Pen, Point, Svg, beside, between, distance, on_circle, on_curve, towards};
use crate::colours::{self, INK, MUTED};
use crate::replay::drawings::Shape;

const MAX_GROUPS: usize = 8;
const MAX_MARKS: usize = 200;
const TEXT: Font = Font::new(12.0);

/// A label that is deferred until the peers are drawn: the arguments of [`Svg::label_near`].
pub(super) type Label = (String, (Point, f64), Point, Font);

pub(super) fn groups(
    scene: &Scene<'_>,
    svg: &mut Svg,
    legend: &mut Vec<LegendEntry>,
) -> Vec<Label> {
    let mut groups = BTreeMap::<&str, BTreeSet<u32>>::new();
    let mut labels = Vec::new();
    for row in &scene.frame.drawings {
        if let Shape::Group { peers } = &row.value {
            groups.entry(&row.name).or_default().extend(peers);
        }
    }
    for (index, (name, members)) in groups.iter().enumerate().take(MAX_GROUPS) {
        let places: Vec<Point> = members
            .iter()
            .filter_map(|peer| scene.place(*peer))
            .collect();
        // Groups that share a peer get different paddings, so that their outlines do not coincide.
        let earlier = groups
            .values()
            .take(index)
            .filter(|other| !other.is_disjoint(members));
        let rim = scene.radius + (scene.radius / 2.0).min(8.0) * (earlier.count() + 1) as f64;
        let colour = colours::strong(index);
        let outline = hull(&places, rim);
        let pen = Pen::new(colour, 2.0).dashed(index % 2 == 1);
        // The name is placed where the outline is farthest from the other peers.
        let others = scene.peers.iter().filter(|(id, _)| !members.contains(id));
        let others: Vec<Point> = others.map(|(_, view)| view.at).collect();
        let clearance = |at: &&Point| {
            others
                .iter()
                .map(|other| distance(**at, *other) as u64)
                .min()
        };
        let Some(at) = outline.iter().max_by_key(clearance) else {
            continue;
        };
        if others.iter().any(|other| encloses(&outline, *other)) {
            sample(&places, MAX_MARKS).for_each(|at| svg.circle(*at, rim, "none", pen));
        } else {
            svg.polygon(&outline, colour, Pen::NONE.faded(0.08));
            svg.polygon(&outline, "none", pen);
        }
        labels.push((
            (*name).to_owned(),
            (*at, 1.0),
            scene.outside(*at),
            TEXT.bold().colour(colour),
        ));
        let members = match members.len() {
            1 => continue,
            2..=12 => Vec::from_iter(members.iter().map(|id| format!("p{id}"))).join(" "),
            count => counted(count, "peer"),
        };
        legend.push((Some(colour), format!("{name}: {members}")));
    }
    if groups.len() > MAX_GROUPS {
        legend.push((None, format!("{MAX_GROUPS} of {} groups", groups.len())));
    }
    labels
}

/// Returns the convex outline at `rim` pixels around `places`, clockwise: in each direction it
/// passes the place that lies farthest out.
fn hull(places: &[Point], rim: f64) -> Vec<Point> {
    let corner = |step| {
        let (x, y) = on_circle((0.0, 0.0), rim, (f64::from(step) + 0.5) / 72.0);
        let reach = |at: &Point| at.0 * x + at.1 * y;
        let at = places.iter().max_by(|a, b| reach(a).total_cmp(&reach(b)))?;
        Some((at.0 + x, at.1 + y))
    };
    (0..72).filter_map(corner).collect()
}

fn encloses(hull: &[Point], (x, y): Point) -> bool {
    let mut sides = hull.iter().zip(hull.iter().cycle().skip(1));
    sides.all(|(a, b)| (b.0 - a.0) * (y - a.1) >= (b.1 - a.1) * (x - a.0))
}

/// Draws the edges, and returns whether there are any.
pub(super) fn edges(scene: &Scene<'_>, svg: &mut Svg, legend: &mut Vec<LegendEntry>) -> bool {
    let mut kinds = BTreeMap::<(bool, &str), Vec<(u32, u32)>>::new();
    for row in &scene.frame.drawings {
        if let Shape::Edges { peers, dashed } = &row.value
            && scene
                .peers
                .get(&row.peer)
                .is_some_and(|view| !view.is("down"))
        {
            for to in peers.iter().filter(|to| scene.peers.contains_key(to)) {
                kinds
                    .entry((*dashed, &row.name))
                    .or_default()
                    .push((row.peer, *to));
            }
        }
    }
    let mut curves = BTreeMap::<_, BTreeSet<usize>>::new();
    let max = MAX_LINES / kinds.len().clamp(1, SYMBOLS.len());
    for (index, ((is_dashed, name), pairs)) in kinds.iter().enumerate().take(SYMBOLS.len()) {
        // The first strong colours are those of messages.
        let colour = [INK, MUTED]
            .get(index)
            .copied()
            .unwrap_or(colours::strong(index + 5));
        let needs_symbol = kinds
            .keys()
            .take(index)
            .any(|(dashed, _)| dashed == is_dashed);
        let pen = match pairs.len() {
            ..=24 => Pen::new(colour, 1.8),
            25..=100 => Pen::new(colour, if *is_dashed { 0.8 } else { 1.2 }),
            _ => Pen::new(colour, 0.8).faded(0.5),
        };
        for &(source, target) in sample(pairs, max) {
            let Some((from, to)) = scene.place(source).zip(scene.place(target)) else {
                continue;
            };
            if source == target {
                let path = [(3.0, 0.06), (22.0, 0.125), (3.0, 0.19)];
                let path = path.map(|(out, turn)| on_circle(from, scene.radius + out, turn));
                svg.curved_arrow(path, pen.dashed(*is_dashed));
                continue;
            }
            let (from, to) = (
                towards(from, to, scene.radius + 3.0),
                towards(to, from, scene.radius + 3.0),
            );
            // Each kind has its own curve between two peers, which both directions share.
            let curves = curves
                .entry((source.min(target), source.max(target)))
                .or_default();
            let is_first = curves.insert(index);
            let (one, other) = if source < target {
                (from, to)
            } else {
                (to, from)
            };
            let detour = detour(scene, one, other);
            let bend = detour + (12.0 * (curves.len() - 1) as f64).copysign(detour);
            let middle = beside(between(one, other, 0.5), other, bend);
            if is_first {
                svg.curved_arrow([from, middle, to], pen.dashed(*is_dashed));
            } else {
                svg.arrow(towards(to, on_curve([from, middle, to], 0.9), 9.0), to, pen);
            }
            if needs_symbol {
                svg.label(
                    SYMBOLS[index],
                    &[((middle.0, middle.1 + 4.0), TEXT.middle().colour(colour))],
                );
            }
        }
        let mut text = if *is_dashed {
            "dashed arrows"
        } else {
            "arrows"
        }
        .to_owned();
        if needs_symbol {
            text += &format!(" with {}", SYMBOLS[index]);
        }
        if pairs.len() > max {
            text += &format!(" ({} of {})", sample(pairs, max).count(), pairs.len());
        }
        legend.push((Some(colour), format!("{text}: {name}")));
    }
    !kinds.is_empty()
}

/// Returns how far an arrow bends to the right to avoid a disc, at which it would seem to end.
fn detour(scene: &Scene<'_>, from: Point, to: Point) -> f64 {
    let length = distance(from, to).max(1.0);
    let (dx, dy) = ((to.0 - from.0) / length, (to.1 - from.1) / length);
    let mut discs = scene.peers.values().take_while(|_| scene.radius >= 12.0);
    let blocking = discs.find_map(|view| {
        let (x, y) = (view.at.0 - from.0, view.at.1 - from.1);
        let ahead = x * dx + y * dy;
        let right = y * dx - x * dy;
        ((0.0..length).contains(&ahead) && right.abs() < scene.radius + 4.0).then_some(right)
    });
    blocking.map_or(0.0, |right| right - (1.4 * scene.radius).copysign(right))
}

pub(super) fn ring(scene: &Scene<'_>, svg: &mut Svg, legend: &mut Vec<LegendEntry>) -> Vec<Label> {
    let at = |turn: f64, out: f64| scene.on_ring(turn, out);
    let mut arcs = Vec::new();
    let mut marks = BTreeMap::new();
    let mut labels = Vec::new();
    for row in &scene.frame.drawings {
        let Some(place) = scene.place(row.peer) else {
            continue;
        };
        match &row.value {
            Shape::RingArc { start, end } => {
                arcs.push((row.peer, *start, 1.0 - (start - end).rem_euclid(1.0)))
            }
            Shape::RingMark { turn, owned } => {
                _ = marks.insert(&row.name, (*turn, owned.then_some(row.peer)))
            }
            Shape::RingPlace { label, .. } if scene.peers.len() <= FEW => {
                labels.push((
                    label.clone(),
                    (place, scene.radius + 2.0),
                    scene.outside(place),
                    TEXT,
                ));
            }
            _ => {}
        }
    }
    for &(peer, start, length) in sample(&arcs, MAX_MARKS) {
        let pen = Pen::new(colours::strong(peer as usize), 9.0).faded(0.5);
        let (from, to) = (scene.drawn(start), scene.drawn(start + length));
        let drawn = if length < 1.0 {
            (to - from).rem_euclid(1.0)
        } else {
            1.0
        };
        svg.arc(scene.centre, scene.reach, (from, drawn), pen);
        svg.line(&[at(start, -8.0), at(start, 8.0)], Pen::new(INK, 1.0));
        let is_end = |turn: f64| distance(at(turn, 0.0), at(start + length, 0.0)) < 1.0;
        let is_named = marks
            .values()
            .any(|(turn, owner)| *owner == Some(peer) && is_end(*turn))
            || scene
                .place(peer)
                .is_some_and(|place| distance(place, at(start + length, 0.0)) < 1.0);
        if !is_named && length > 0.015 {
            let font = TEXT.colour(colours::strong(peer as usize));
            labels.push((
                format!("p{peer}"),
                (at(start + length / 2.0, 0.0), 6.0),
                scene.centre,
                font,
            ));
        }
    }
    let marks = Vec::from_iter(marks);
    for &(name, (turn, owner)) in sample(&marks, MAX_MARKS) {
        // A key is moved outside a disc that would hide it.
        let point = at(turn, 0.0);
        let is_hidden = scene
            .peers
            .values()
            .any(|view| distance(view.at, point) < scene.radius + 14.0);
        let (x, y) = at(turn, if is_hidden { scene.radius + 14.0 } else { 0.0 });
        let colour = owner.map_or(INK, |peer| colours::strong(peer as usize));
        match owner {
            Some(_) => svg.rect(
                (x - 6.0, y - 6.0),
                (12.0, 12.0),
                colour,
                Pen::new("white", 1.0),
            ),
            None => svg.diamond((x, y), 7.0, colour, Pen::new("white", 1.0)),
        }
        svg.space.take((x, y), (10.0, 10.0));
        labels.push(match owner {
            Some(peer) => (
                format!("p{peer}"),
                ((x, y), 8.0),
                scene.centre,
                TEXT.colour(colour),
            ),
            None => (name.clone(), ((x, y), 8.0), at(turn, 99.0), TEXT.bold()),
        });
    }
    let has = |is_owned| {
        marks
            .iter()
            .any(|(_, (_, owner))| owner.is_some() == is_owned)
    };
    legend.extend(keys(&[
        (has(false), "◆ key"),
        (has(true), "■ virtual node"),
        (!arcs.is_empty(), "thick arc: the keys of one peer"),
        (
            arcs.len().max(marks.len()) > MAX_MARKS,
            "the ring shows a sample",
        ),
    ]));
    labels
}
