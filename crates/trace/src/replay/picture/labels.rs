//! Labels and legends. A label is placed where it covers no other text, or is left out and counted.

use super::counted;
use super::frame::TOP;
use super::svg::{Font, Pen, Point, Svg, between, distance, towards};
use crate::colours::MUTED;

/// Symbols that tell lines apart without their colours.
pub(super) const SYMBOLS: [&str; 12] = ["■", "▲", "◆", "★", "▼", "●", "□", "△", "◇", "☆", "▽", "○"];

/// An entry of a legend: a colour, if it has one, and its meaning.
pub(super) type LegendEntry = (Option<&'static str>, String);

/// The free space of a picture.
pub(super) struct Space {
    pub(super) width: f64,
    /// The lower edge of the lowest text.
    pub(super) bottom: f64,
    /// The centre and size of each text, and of each shape that labels avoid.
    taken: Vec<(Point, Point)>,
    left_out: usize,
}

impl Space {
    pub(super) fn new(width: f64) -> Self {
        Self {
            width,
            bottom: TOP,
            taken: Vec::new(),
            left_out: 0,
        }
    }

    /// Marks a rectangle as occupied, so that labels avoid it.
    pub(super) fn take(&mut self, centre: Point, size: Point) {
        self.taken.push((centre, size));
    }

    fn is_free(&self, (x, y): Point, (width, height): Point) -> bool {
        let covers = |(at, size): &(Point, Point)| {
            2.0 * (x - at.0).abs() < width + size.0 && 2.0 * (y - at.1).abs() < height + size.1
        };
        let is_inside = x.min(self.width - x) >= width / 2.0 && y - height / 2.0 >= TOP;
        is_inside && !self.taken.iter().any(covers)
    }
}

impl Svg {
    /// Writes a line at the first free one of `places`. If none is free, the line is left out
    /// without being counted.
    pub(super) fn label(&mut self, text: &str, places: &[(Point, Font)]) {
        let free = places.iter().find(|(at, font)| {
            let (centre, size) = font.bounds(*at, text);
            self.space.is_free(centre, size)
        });
        if let Some((at, font)) = free {
            self.text(*at, text, *font);
        }
    }

    /// Writes `text` at least `gap` pixels from `at`, if possible on the side that faces `goal`.
    /// A thin line leads to a label that had to move away.
    pub(super) fn label_near(
        &mut self,
        text: &str,
        (at, gap): (Point, f64),
        goal: Point,
        font: Font,
    ) {
        let mut sides: [Point; 8] = [
            (1.0, 0.0),
            (-1.0, 0.0),
            (0.0, -1.0),
            (0.0, 1.0),
            (1.0, -1.0),
            (-1.0, -1.0),
            (1.0, 1.0),
            (-1.0, 1.0),
        ];
        let out = |(x, y): Point, gap: f64| towards(at, (at.0 + x, at.1 + y), gap);
        sides.sort_by_key(|side| (distance(out(*side, 100.0), goal) * 100.0) as u64);
        let (width, height) = font.extent(text);
        for further in [3.0, 16.0, 32.0, 50.0, 70.0] {
            for side in sides {
                let (x, y) = out(side, gap + further);
                let centre = (x + side.0 * width / 2.0, y + side.1 * height / 2.0);
                if self.label_at(text, centre, (width, height), font) {
                    if further > 3.0 {
                        self.line(&[out(side, gap), (x, y)], Pen::new(MUTED, 0.6));
                    }
                    return;
                }
            }
        }
        self.space.left_out += 1;
    }

    /// Writes `text` on the line between two points, or else beside it.
    pub(super) fn label_along(&mut self, text: &str, (from, to): (Point, Point), font: Font) {
        let places = [0.5, 0.38, 0.62, 0.26, 0.74, 0.15, 0.85].map(|part| between(from, to, part));
        let size = font.extent(text);
        if !places.iter().any(|at| self.label_at(text, *at, size, font)) {
            self.label_near(text, (places[0], 0.0), to, font);
        }
    }

    fn label_at(&mut self, text: &str, centre: Point, (width, height): Point, font: Font) -> bool {
        let is_free = self.space.is_free(centre, (width + 4.0, height + 2.0));
        if is_free && !text.is_empty() {
            // A white outline (halo) alone would leave lines visible between the words.
            let corner = (centre.0 - width / 2.0, centre.1 - height / 2.0);
            self.rect(corner, (width, height), "white", Pen::NONE.faded(0.8));
            self.paragraph(centre, text, font.middle().halo());
        }
        is_free || text.is_empty()
    }

    /// Writes a legend from the baseline `y`, or below all text, and returns its lower edge.
    pub(super) fn legend(&mut self, mut keys: Vec<LegendEntry>, y: f64) -> f64 {
        if let count @ 1.. = std::mem::take(&mut self.space.left_out) {
            keys.push((None, format!("no room for {}", counted(count, "label"))));
        }
        let font = Font::new(12.0).within(self.space.width - 100.0);
        let (mut x, mut y) = (20.0, y.max(self.space.bottom + 16.0));
        for (colour, text) in &keys {
            let width = font.width(text).max(font.extent(text).0 - 18.0);
            if x > 20.0 && x + width > self.space.width - 40.0 {
                (x, y) = (20.0, y + 20.0);
            }
            if let Some(colour) = colour {
                self.circle((x + 6.0, y - 4.0), 6.0, colour, Pen::new(MUTED, 0.5));
                x += 17.0;
            }
            self.text((x, y), text, font);
            x += width + 22.0;
        }
        y + 6.0
    }
}

/// Returns a legend entry, without a colour, for each text whose condition holds.
pub(super) fn keys(entries: &[(bool, &str)]) -> Vec<LegendEntry> {
    let drawn = entries.iter().filter(|(is_drawn, _)| *is_drawn);
    drawn.map(|(_, text)| (None, (*text).to_owned())).collect()
}
