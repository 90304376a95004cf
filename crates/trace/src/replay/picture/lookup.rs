//! A lookup in a frame: its target and requests on the ring, its shortlist, and the distance to the
//! target after each hop.

use super::panel::{LEFT, Panel, TEXT, WIDTH};
use super::scene::Scene;
use super::svg::{Font, Pen, Point, Svg, distance, towards};
use crate::colours::{BAD, DATA, FAINT, INK, MUTED, NEUTRAL, light};
use crate::replay::model::{Layout, Replay, begun};
use crate::replay::tables::{Cursor, Operation, Progress, Row};
use crate::sentence::candidate_state;

const MAX_SHORTLIST: usize = 30;
const MAX_HOPS: usize = 16;
const MAX_REQUESTS: usize = 100;

/// The letter and the colour of each state of a candidate.
const STATES: [(char, &str); 5] = [
    ('h', NEUTRAL),
    ('w', light(1)),
    ('s', light(3)),
    ('a', light(2)),
    ('f', "#f2a49e"),
];

/// Returns the colour of the state that has this letter in `STATES`.
pub(super) fn colour_of(letter: char) -> &'static str {
    let state = STATES.iter().find(|(known, _)| *known == letter);
    state.map_or(NEUTRAL, |&(_, colour)| colour)
}

/// Returns the colour and the label of each state, for a legend.
pub(super) fn states() -> impl Iterator<Item = (&'static str, String)> {
    let label = |letter| Some(format!("{letter}: {}", candidate_state(letter)?));
    STATES
        .into_iter()
        .filter_map(move |(letter, colour)| Some((colour, label(letter)?)))
}

pub(super) struct Lookup<'a> {
    operation: &'a Row<Operation>,
    now: &'a Progress,
    /// The last step of each hop so far.
    hops: Vec<&'a Progress>,
}

impl<'a> Lookup<'a> {
    pub(super) fn at(replay: &'a Replay, cursor: Cursor) -> Option<Self> {
        let lookup = replay.lookup_at(cursor)?;
        let hops = lookup.hops(cursor);
        Some(Self {
            operation: lookup.operation,
            now: lookup.steps.last().copied()?,
            hops,
        })
    }

    /// Returns whether `operation` is the name of this lookup.
    pub(super) fn owns(&self, operation: Option<&str>) -> bool {
        operation == Some(&self.operation.name)
    }

    /// Draws a line to each peer that was asked so far.
    pub(super) fn draw_requests(&self, scene: &Scene<'_>, svg: &mut Svg) {
        let sent = begun(&scene.replay.messages, scene.frame.cursor).iter();
        let sent = sent
            .filter(|row| row.from == self.operation.peer && self.owns(row.operation.as_deref()));
        for request in sent.take(MAX_REQUESTS) {
            if let Some((from, to)) = scene.place(request.from).zip(scene.place(request.to)) {
                svg.line(&[from, to], Pen::new(FAINT, 0.8));
            }
        }
    }

    /// Marks the shortlist, the closest peer of each hop, the initiator, and the target.
    pub(super) fn draw_marks(&self, scene: &Scene<'_>, svg: &mut Svg) {
        let radius = scene.radius.max(4.0);
        for (peer, colour) in self.shortlist().filter(|_| scene.radius < 12.0) {
            if let Some(at) = scene.place(peer) {
                svg.circle(at, radius, colour, Pen::new(INK, 0.6));
            }
        }
        let Some(origin) = scene.place(self.operation.peer) else {
            return;
        };
        self.draw_path(scene, origin, svg);
        svg.circle(origin, radius + 3.0, "none", Pen::new(INK, 2.5));
        let font = TEXT.bold().middle().halo();
        let asker = format!("p{} asks", self.operation.peer);
        let mut place = towards(origin, scene.centre, -radius - 46.0);
        if let Some(target) = self
            .operation
            .target
            .filter(|_| scene.layout == Layout::Ring)
        {
            let at = |gap: f64| scene.on_ring(target, radius + gap);
            svg.arrow(at(26.0), at(2.0), Pen::new(BAD, 3.0));
            let label = (at(44.0).0, at(38.0).1 + 4.0);
            svg.text(label, "target", font.colour(BAD));
            place = towards(label, place, distance(label, place).max(72.0));
        }
        svg.text((place.0.max(42.0), place.1.max(54.0)), &asker, font);
    }

    /// Draws the lookup's path. The peers of later hops are adjacent on the ring, so the path is
    /// drawn inside the ring, each hop at a larger radius than the previous one.
    fn draw_path(&self, scene: &Scene<'_>, origin: Point, svg: &mut Svg) {
        let mut hops = self.hops();
        hops.dedup_by_key(|(_, (_, closest))| *closest);
        let step = (160.0 / hops.len() as f64).min(34.0);
        let marks = hops
            .iter()
            .rev()
            .zip(0..)
            .filter_map(|((hop, (_, closest)), later)| {
                let peer = scene.place((*closest)?)?;
                let inset = scene.radius + 20.0 + step * f64::from(later);
                // The next hop goes to the peer that is closest after this one.
                Some((*hop + 1, peer, towards(peer, scene.centre, inset)))
            });
        let marks: Vec<(u64, Point, Point)> = marks.collect();
        let mut last = origin;
        for (_, peer, at) in marks.iter().rev() {
            svg.line(&[*peer, *at], Pen::new(DATA, 0.8).dashed(true));
            svg.arrow(
                towards(last, *at, 9.0),
                towards(*at, last, 9.0),
                Pen::new(DATA, 1.8),
            );
            last = *at;
        }
        let font = Font::new(11.0).colour("white").bold().middle();
        for (hop, _, at) in marks {
            svg.circle(at, 9.0, DATA, Pen::NONE);
            svg.text((at.0, at.1 + 4.0), &hop.to_string(), font);
        }
    }

    pub(super) fn draw_progress(&self, panel: &mut Panel<'_>) {
        panel.heading(&format!("{}: {}", self.operation.name, self.operation.call));
        if self.hops.iter().any(|step| step.distance.is_some()) {
            panel.heading("closest known peer after each hop, and log₂ of its distance");
            self.draw_distances(panel);
        }
        if !self.now.shortlist.is_empty() {
            panel.heading("shortlist, closest first");
            self.draw_shortlist(panel);
        }
    }

    /// Returns the distance and the closest peer at the end of each hop.
    fn hops(&self) -> Vec<(u64, (f64, Option<u32>))> {
        let hops = self
            .hops
            .iter()
            .filter_map(|step| Some((step.hop, (step.distance?, step.shortlist.first().copied()))));
        hops.take(MAX_HOPS).collect()
    }

    fn shortlist(&self) -> impl Iterator<Item = (u32, &'static str)> {
        let peers = self.now.shortlist.iter().copied();
        peers
            .zip(self.now.states.chars().map(colour_of))
            .take(MAX_SHORTLIST)
    }

    fn draw_distances(&self, panel: &mut Panel<'_>) {
        let hops = self.hops();
        let distances = || hops.iter().map(|(_, (distance, _))| *distance);
        let low = distances().fold(f64::MAX, f64::min);
        let high = distances().fold(0.0, f64::max);
        let top = panel.y + 26.0;
        let bottom = panel.y + 140.0;
        let pitch = (WIDTH / hops.len() as f64).min(110.0);
        let place = |(column, distance): (usize, f64)| {
            let fall = (high - distance) / (high - low).max(1.0);
            (
                LEFT + pitch * (column as f64 + 0.5),
                top + (bottom - top - 14.0) * fall,
            )
        };
        let points: Vec<Point> = distances().enumerate().map(place).collect();
        let svg = &mut *panel.svg;
        let font = Font::new(11.0).middle().halo();
        svg.line(
            &[(LEFT, top - 14.0), (LEFT, bottom), (LEFT + WIDTH, bottom)],
            Pen::new(FAINT, 1.0),
        );
        svg.line(&points, Pen::new(DATA, 2.0));
        for ((hop, (distance, closest)), (x, y)) in hops.iter().zip(points) {
            svg.circle((x, y), 4.0, DATA, Pen::NONE);
            svg.text((x, y - 9.0), &format!("{distance:.1}"), font.bold());
            let label = match hop {
                0 => "start".to_owned(),
                _ => format!("hop {hop}"),
            };
            svg.text((x, bottom + 14.0), &label, font);
            if let Some(peer) = closest {
                svg.text((x, bottom + 28.0), &format!("p{peer}"), font.colour(MUTED));
            }
        }
        panel.y = bottom + 28.0;
    }

    fn draw_shortlist(&self, panel: &mut Panel<'_>) {
        let top = panel.y + 6.0;
        let font = Font::new(10.0).middle();
        let mut chip = |place: usize, width: f64, top: f64, text: &str, colour| {
            let x = LEFT + width * place as f64;
            panel
                .svg
                .rect((x, top), (width - 3.0, 19.0), colour, Pen::NONE);
            panel
                .svg
                .text((x + width / 2.0 - 1.5, top + 13.0), text, font);
            top + 22.0
        };
        let mut bottom = top;
        for (place, ((peer, colour), letter)) in
            self.shortlist().zip(self.now.states.chars()).enumerate()
        {
            let top = top + 22.0 * (place / 10) as f64;
            bottom = chip(
                place % 10,
                WIDTH / 10.0,
                top,
                &format!("p{peer} {letter}"),
                colour,
            );
        }
        for (place, (colour, label)) in states().enumerate() {
            chip(place, 81.0, bottom + 6.0, &label, colour);
        }
        panel.y = bottom + 25.0;
    }
}
