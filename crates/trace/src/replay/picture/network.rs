//! The network of a frame: peers, partitions, links and messages, and a legend below them.
//!
//! `scene.radius` is the radius of a peer's disc, and `scene.reach` that of the whole network. In
//! the layout `Plane`, peers are at their physical positions and have radio links. A peer's
//! *conditions* are its faults, as words.

use std::collections::BTreeMap;

use super::labels::LegendEntry;
use super::scene::{BUSY, CONDITIONS, FEW, PeerView, Scene};
use super::svg::{Font, Pen, Point, Svg, beside, between, towards};
use super::{counted, distinct, overlay};
use crate::colours::{self, BAD, BYZANTINE, DATA, FAINT, INK, MUTED, NEUTRAL};
use crate::replay::model::Layout;
use crate::replay::tables::{Message, Row, StateValue};

/// The maximum number of links or messages drawn. More would merge into a disc.
pub(super) const MAX_LINES: usize = 600;

/// The limit for links in a plane, which are short.
const MAX_SHORT_LINES: usize = 6000;

/// The maximum number of transfers drawn. More would hide the peers.
const MAX_TRANSFERS: usize = 60;

/// The smallest radius of a disc that holds a role and a value.
const LARGE_RADIUS: f64 = 30.0;

/// Draws the network, and returns its lower edge.
pub(super) fn draw(scene: &Scene<'_>, svg: &mut Svg) -> f64 {
    let mut legend = Vec::new();
    sides(scene, svg, &mut legend);
    if scene.layout == Layout::Ring {
        svg.circle(scene.centre, scene.reach, "none", Pen::new(FAINT, 1.5));
    }
    if scene.layout == Layout::Plane {
        let corner = (scene.centre.0 - scene.reach, scene.centre.1 - scene.reach);
        let side = 2.0 * scene.reach;
        svg.rect(corner, (side, side), "none", Pen::new(FAINT, 1.5));
    }
    let mut labels = overlay::groups(scene, svg, &mut legend);
    labels.extend(overlay::ring(scene, svg, &mut legend));
    let has_edges = overlay::edges(scene, svg, &mut legend);
    if let Some(lookup) = &scene.lookup {
        lookup.draw_requests(scene, svg);
        legend.push((None, "grey lines: requests".to_owned()));
        legend.push((
            Some(DATA),
            "N: the closest known peer before hop N".to_owned(),
        ));
    } else if scene.layout == Layout::Plane || (!has_edges && labels.is_empty()) {
        // Outside a plane, links are long and would hide the drawings.
        links(scene, svg, &mut legend);
    }
    let is_swarm = scene.replay.transfers().next().is_some();
    for view in scene.peers.values() {
        disc(scene, view, svg);
        if let Some(held) = view.held().filter(|_| is_swarm && !view.is("down")) {
            svg.sector(view.at, scene.radius, held, scene.palette.role("seeder"));
        }
    }
    if is_swarm && scene.peers.values().any(|it| it.held().is_some()) {
        legend.push((None, "green sector: the blocks that a peer has".to_owned()));
    }
    for message in sample(&scene.messages, MAX_LINES) {
        draw_message(scene, message, svg, &mut labels);
    }
    side_numbers(scene, svg);
    captions(scene, svg, &mut legend);
    if let Some(lookup) = &scene.lookup {
        lookup.draw_marks(scene, svg);
    }
    for view in scene.peers.values().filter(|_| scene.peers.len() <= FEW) {
        svg.space
            .take(view.at, (1.6 * scene.radius, 1.6 * scene.radius));
    }
    for (text, place, goal, font) in labels {
        svg.label_near(&text, place, goal, font);
    }
    let types = distinct(scene.messages.iter().map(|message| message.r#type.as_str()));
    let types = types.into_iter().take(8);
    legend.extend(types.map(|name| (Some(scene.palette.message(name)), name.to_owned())));
    let in_flight = scene.messages.iter().filter(|row| !scene.is_lost(row));
    let actions = distinct(in_flight.filter_map(|row| scene.tampered.get(&row.record).copied()));
    if !actions.is_empty() {
        let actions = actions.join(" or ");
        legend.push((None, format!("◇ around a message: {actions}")));
    }
    svg.legend(legend, scene.centre.1 + scene.reach + 72.0)
}

/// Returns at most `max` evenly spaced items.
pub(super) fn sample<T>(all: &[T], max: usize) -> impl Iterator<Item = &T> {
    all.iter().step_by(all.len().div_ceil(max).max(1))
}

/// Returns the sides of the partitions in effect, each with its index.
fn each_side<'a>(scene: &'a Scene<'_>) -> impl Iterator<Item = (usize, Vec<Point>)> + 'a {
    let sides = scene
        .frame
        .faults
        .iter()
        .filter_map(|fault| fault.partition());
    let places = |side: &Vec<u32>| side.iter().filter_map(|peer| scene.place(*peer)).collect();
    sides.flatten().take(8).map(places).enumerate()
}

fn sides(scene: &Scene<'_>, svg: &mut Svg, legend: &mut Vec<LegendEntry>) {
    for (index, mut places) in each_side(scene) {
        let fill = colours::side(index);
        let count = places.len();
        legend.push((
            Some(fill),
            format!(
                "side {} of the partition: {}",
                index + 1,
                counted(count, "peer")
            ),
        ));
        if scene.radius < LARGE_RADIUS || count == 1 {
            for place in &places {
                let rim = if count == 1 { 13.0 } else { 6.0 };
                svg.circle(*place, scene.radius + rim, fill, Pen::NONE);
            }
            continue;
        }
        let sum = places
            .iter()
            .fold((0.0, 0.0), |sum, at| (sum.0 + at.0, sum.1 + at.1));
        let middle = (sum.0 / count as f64, sum.1 / count as f64);
        let angle = |at: &Point| (at.1 - middle.1).atan2(at.0 - middle.0);
        places.sort_by(|a, b| angle(a).total_cmp(&angle(b)));
        svg.polygon(
            &places,
            fill,
            Pen::new(fill, 2.0 * scene.radius + 26.0).faded(0.8),
        );
    }
}

/// Writes each peer's side on its outer rim, where no message passes.
fn side_numbers(scene: &Scene<'_>, svg: &mut Svg) {
    let offset = 0.8 * scene.radius + 3.0;
    let font = Font::new(11.0).colour("white").bold().middle();
    for (index, places) in each_side(scene).filter(|_| scene.radius >= 12.0) {
        for (x, y) in places {
            let (x, y) = (x + offset.copysign(x - scene.centre.0), y - offset);
            svg.circle((x, y), 8.0, BAD, Pen::new("white", 1.0));
            svg.text((x, y + 4.0), &(index + 1).to_string(), font);
        }
    }
}

/// Draws the transfers and the links that have carried blocks or, before any transfer, the contacts
/// and connections.
fn links(scene: &Scene<'_>, svg: &mut Svg, legend: &mut Vec<LegendEntry>) {
    let cursor = scene.frame.cursor;
    let past = scene.replay.transfers().filter(|it| it.begins() <= cursor);
    let pairs = Vec::from_iter(past.map(|it| (it.from.min(it.to), it.from.max(it.to))));
    if !pairs.is_empty() {
        if scene.peers.len() <= FEW {
            lines(scene, pairs, "that have carried blocks", svg, legend);
        }
        return transfers(scene, svg, legend);
    }
    let mut pairs = Vec::from_iter(scene.frame.links.iter().map(|link| (link.from, link.to)));
    for (id, view) in scene.peers.iter().filter(|(_, view)| !view.is("down")) {
        pairs.extend(view.contacts().map(|to| (*id, to)));
    }
    lines(scene, pairs, "", svg, legend);
}

fn transfers(scene: &Scene<'_>, svg: &mut Svg, legend: &mut Vec<LegendEntry>) {
    let all = scene.frame.links.iter();
    let all = Vec::from_iter(all.filter_map(|link| Some((link.from, link.to, link.rate?))));
    let Some(fastest) = all.iter().map(|&(.., rate)| rate).reduce(f64::max) else {
        return;
    };
    for &(from, to, rate) in sample(&all, MAX_TRANSFERS) {
        let width = 0.6 + (scene.radius / 4.0).clamp(1.5, 7.0) * rate / fastest.max(1.0);
        if let Some((from, to)) = route(scene, from, to) {
            svg.arrow(from, to, Pen::new(DATA, width).faded(0.55));
        }
    }
    let count = part_of(&all, MAX_TRANSFERS, "transfer");
    let widest = fastest / 1e3;
    legend.push((
        None,
        format!("arrows: {count}, the widest {widest:.0} kB/s"),
    ));
}

fn lines(
    scene: &Scene<'_>,
    mut pairs: Vec<(u32, u32)>,
    which: &str,
    svg: &mut Svg,
    legend: &mut Vec<LegendEntry>,
) {
    let mut max = MAX_LINES;
    let mut pen = Pen::new(FAINT, 0.6).faded(0.6);
    if scene.layout == Layout::Plane {
        // Both ends list a radio link.
        for (one, other) in &mut pairs {
            if one > other {
                std::mem::swap(one, other);
            }
        }
        (max, pen) = (MAX_SHORT_LINES, Pen::new(MUTED, 0.6).faded(0.5));
    }
    pairs.sort_unstable();
    pairs.dedup();
    for (from, to) in sample(&pairs, max) {
        if let Some((from, to)) = scene.place(*from).zip(scene.place(*to)) {
            svg.line(&[from, to], pen);
        }
    }
    if !pairs.is_empty() {
        let text = format!("grey lines: {} {which}", part_of(&pairs, max, "link"));
        legend.push((None, text.trim_end().to_owned()));
    }
}

/// Returns "3 links", or "600 of 900 links" if a sample of `all` is drawn.
pub(super) fn part_of<T>(all: &[T], max: usize, noun: &str) -> String {
    match sample(all, max).count() {
        drawn if drawn < all.len() => format!("{drawn} of {}", counted(all.len(), noun)),
        _ => counted(all.len(), noun),
    }
}

/// Returns the line from one disc's edge to another's, shifted so that the two directions do not
/// overlap.
fn route(scene: &Scene<'_>, from: u32, to: u32) -> Option<(Point, Point)> {
    let from = scene.place(from)?;
    let to = scene.place(to)?;
    let gap = scene.radius + 4.0;
    let shift = scene.radius / 6.0;
    let start = towards(from, to, gap);
    let end = towards(to, from, gap);
    Some((beside(start, to, shift), beside(end, from, -shift)))
}

/// Draws a message that is in flight or was just lost.
fn draw_message(
    scene: &Scene<'_>,
    message: &Row<Message>,
    svg: &mut Svg,
    labels: &mut Vec<overlay::Label>,
) {
    let Some((from, to)) = route(scene, message.from, message.to) else {
        return;
    };
    let colour = scene.palette.message(&message.r#type);
    let is_busy = scene.messages.len() > BUSY;
    let trail = Pen::new(colour, if is_busy { 0.6 } else { 1.8 }).faded(0.6);
    let mut label = |at: Point, svg: &mut Svg| {
        if let Some(text) = message.label.clone().filter(|_| !is_busy) {
            svg.space.take(at, (10.0, 10.0));
            labels.push((
                text,
                (at, 6.0),
                beside(at, to, 99.0),
                Font::new(12.0).colour(colour),
            ));
        }
    };
    if scene.is_lost(message) {
        let end = between(from, to, 0.45);
        label(end, svg);
        svg.line(&[from, end], trail.dashed(true));
        svg.cross(end, if is_busy { 3.0 } else { 5.0 }, Pen::new(BAD, 2.0));
        if scene.messages.len() <= 12 {
            let font = Font::new(10.0).colour(BAD).middle().halo();
            svg.label(
                &scene.replay.loss(message),
                &[((end.0, end.1 + 18.0), font)],
            );
        }
        return;
    }
    let duration = message
        .end
        .map(|end| end - message.start)
        .filter(|time| *time > 0.0);
    let fraction = duration.map_or(0.5, |time| (scene.frame.cursor.time - message.start) / time);
    let at = between(from, to, fraction.clamp(0.12, 0.95));
    svg.line(&[from, at], trail);
    label(at, svg);
    if scene.tampered.contains_key(&message.record) {
        diamond(at, if is_busy { 2.5 } else { 6.0 }, svg);
    }
    svg.circle(at, if is_busy { 2.5 } else { 6.0 }, colour, Pen::NONE);
}

/// Draws a peer. One that is down is hollow, a paused one is in a square, and a Byzantine one in a
/// diamond.
fn disc(scene: &Scene<'_>, view: &PeerView<'_>, svg: &mut Svg) {
    let (x, y) = view.at;
    let radius = scene.radius;
    if view.is("byzantine") {
        diamond(view.at, radius, svg);
    }
    if view.is("paused") {
        let half = radius + 2.0;
        svg.rect(
            (x - half, y - half),
            (2.0 * half, 2.0 * half),
            "none",
            Pen::new(INK, 1.5),
        );
    }
    if view.is("unstarted") {
        return svg.circle(view.at, radius, "white", Pen::new(FAINT, 1.0));
    }
    if view.is("down") {
        svg.circle(view.at, radius, "white", Pen::new(FAINT, 1.2).dashed(true));
        let colour = if view.is_absent_as_planned {
            MUTED
        } else {
            BAD
        };
        let pen = Pen::new(colour, 1.4).faded(if radius < 12.0 { 1.0 } else { 0.3 });
        return svg.cross(view.at, 0.7 * radius + 0.5, pen);
    }
    let fill = view.role().map_or(NEUTRAL, |role| scene.palette.role(role));
    match fill {
        // Outlines of dots would merge into a smear.
        NEUTRAL if radius < 3.0 => svg.circle(view.at, radius, FAINT, Pen::NONE),
        _ => svg.circle(view.at, radius, fill, Pen::new(MUTED, 0.5)),
    }
    if radius >= 12.0
        && let Some((_, left)) = time_left(view, scene.frame.cursor.time)
    {
        svg.arc(view.at, radius + 2.0, (0.0, left), Pen::new(MUTED, 3.5));
    }
}

/// Draws the mark of Byzantine behaviour behind a disc of this radius.
fn diamond(at: Point, radius: f64, svg: &mut Svg) {
    svg.diamond(
        at,
        1.45 * radius + 3.0,
        "#ecdcf3",
        Pen::new(BYZANTINE, (radius / 4.0).clamp(1.0, 2.0)),
    );
}

/// Returns a peer's first running countdown, and the fraction of it that is left.
fn time_left<'a>(view: &PeerView<'a>, now: f64) -> Option<(&'a str, f64)> {
    view.states.iter().find_map(|state| match state.value {
        StateValue::Countdown { set, due } if due > now && due > set => {
            Some((state.field.as_str(), (due - now) / (due - set)))
        }
        _ => None,
    })
}

/// Writes names, roles and conditions: inside large discs, and beside the few small ones that
/// differ from the rest.
fn captions(scene: &Scene<'_>, svg: &mut Svg, legend: &mut Vec<LegendEntry>) {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for view in scene.peers.values() {
        status(view).for_each(|word| *counts.entry(word).or_default() += 1);
    }
    for view in scene.peers.values() {
        if scene.radius >= LARGE_RADIUS {
            label_disc(view, scene.radius, svg);
            continue;
        }
        let is_rare = |word: &&str| counts[word] <= 8 && 2 * counts[word] < scene.peers.len();
        let mut words: Vec<&str> = status(view).filter(is_rare).collect();
        let (x, y) = view.at;
        let font = Font::new(10.0).middle();
        if scene.radius >= 12.0 {
            let lift = if words.is_empty() { 0.0 } else { 5.0 };
            svg.text((x, y + 3.5 - lift), view.label, font);
        } else if !words.is_empty() || scene.peers.len() <= 40 {
            words.insert(0, view.label);
        }
        let text = words.join(" ");
        let font = font.halo().within(110.0);
        match scene.radius {
            _ if text.is_empty() => {}
            12.0.. => svg.text((x, y + 10.0), &text, font),
            // The labels of peers with close keys alternate between the outside and the inside of
            // the ring.
            radius => {
                let places = [-radius - 14.0, radius + 14.0, -radius - 28.0, radius + 28.0];
                let places = places.map(|inward| towards(view.at, scene.centre, inward));
                svg.label(&text, &places.map(|(x, y)| ((x, y + 4.0), font)));
            }
        }
    }
    if scene.radius < LARGE_RADIUS {
        legend.push((None, format!("{} peers", scene.peers.len())));
        legend.extend(counts.into_iter().take(10).map(|(word, count)| {
            match CONDITIONS.into_iter().find(|(_, known, _)| *known == word) {
                Some((.., symbol)) => (None, format!("{symbol} {word}: {count}")),
                None => (Some(scene.palette.role(word)), format!("{word}: {count}")),
            }
        }));
    }
    let running = scene.peers.values().filter(|view| !view.is("down"));
    let mut timers = running.filter_map(|view| time_left(view, scene.frame.cursor.time));
    if scene.radius >= 12.0
        && let Some((field, _)) = timers.next()
    {
        legend.push((None, format!("arc: time left on the {field} timer")));
    }
}

/// Returns the role of a peer that is up, and its conditions.
fn status<'a>(view: &PeerView<'a>) -> impl Iterator<Item = &'a str> {
    let role = view.role().filter(|_| !view.is("down"));
    role.into_iter()
        .chain(view.conditions().map(|word| -> &'a str { word }))
}

/// Writes a peer's name, role and values inside its disc, and its conditions below it.
fn label_disc(view: &PeerView<'_>, radius: f64, svg: &mut Svg) {
    let (x, y) = view.at;
    let colour = if view.is("down") { MUTED } else { INK };
    let font = Font::new(11.0)
        .colour(colour)
        .middle()
        .within(2.0 * radius - 4.0);
    // Omit values that would be truncated. The panel shows them in full.
    let lines = view
        .role()
        .map(str::to_owned)
        .into_iter()
        .chain(view.values().take(2).filter(|value| font.fits(value)));
    let lines: Vec<String> = lines.take(2).collect();
    let top = y + 5.0 - 7.0 * lines.len() as f64;
    svg.text(
        (x, top),
        view.label,
        Font::new(14.0).colour(colour).bold().middle(),
    );
    for (line, row) in lines.iter().zip(1..) {
        // A long role extends beyond its disc.
        svg.text(
            (x, top + 13.0 * f64::from(row)),
            line,
            font.within(4.0 * radius),
        );
    }
    let conditions: Vec<&str> = view.conditions().collect();
    if !conditions.is_empty() {
        let colour = if view.is("byzantine") {
            BYZANTINE
        } else if view.is_absent_as_planned {
            MUTED
        } else {
            BAD
        };
        let font = Font::new(12.0).colour(colour).bold().middle().halo();
        svg.text((x, y + radius + 14.0), &conditions.join(", "), font);
    }
}
