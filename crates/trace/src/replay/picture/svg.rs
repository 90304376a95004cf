//! Writes SVG. All text passes through [`Svg::text`] or [`Svg::finish`], which escape it.

use peerglass_core::internal::escape;
use peerglass_core::plain::one_line;

use super::labels::Space;
use crate::colours::INK;
use crate::sentence::clipped;

pub(super) type Point = (f64, f64);

/// The mean width of a character relative to the font size, in a wide sans-serif font.
const CHARACTER_WIDTH: f64 = 0.58;

/// The distance between the lines of a paragraph, relative to the font size.
const LINE_HEIGHT: f64 = 1.25;

/// The maximum number of lines of a paragraph.
const MAX_LINES: usize = 24;

/// The style of a line or an outline.
#[derive(Clone, Copy)]
pub(super) struct Pen {
    colour: &'static str,
    width: f64,
    is_dashed: bool,
    opacity: f64,
}

impl Pen {
    pub(super) const NONE: Self = Self::new("none", 0.0);

    pub(super) const fn new(colour: &'static str, width: f64) -> Self {
        Self {
            colour,
            width,
            is_dashed: false,
            opacity: 1.0,
        }
    }

    pub(super) fn dashed(self, is_dashed: bool) -> Self {
        Self { is_dashed, ..self }
    }

    /// Sets the opacity of the whole shape, including its fill.
    pub(super) fn faded(self, opacity: f64) -> Self {
        Self { opacity, ..self }
    }
}

/// The style of text.
#[derive(Clone, Copy)]
pub(super) struct Font {
    size: f64,
    colour: &'static str,
    anchor: &'static str,
    is_bold: bool,
    has_halo: bool,
    max_width: f64,
}

impl Font {
    pub(super) const fn new(size: f64) -> Self {
        Self {
            size,
            colour: INK,
            anchor: "start",
            is_bold: false,
            has_halo: false,
            max_width: 240.0,
        }
    }

    pub(super) fn colour(self, colour: &'static str) -> Self {
        Self { colour, ..self }
    }

    pub(super) const fn bold(self) -> Self {
        Self {
            is_bold: true,
            ..self
        }
    }

    /// Centres the text on its position.
    pub(super) fn middle(self) -> Self {
        Self {
            anchor: "middle",
            ..self
        }
    }

    /// Makes the text end at its position.
    pub(super) fn end(self) -> Self {
        Self {
            anchor: "end",
            ..self
        }
    }

    /// Adds a white outline, which keeps text readable on top of lines.
    pub(super) fn halo(self) -> Self {
        Self {
            has_halo: true,
            ..self
        }
    }

    /// Limits the width in pixels: a longer line is cut off, and a paragraph is wrapped.
    pub(super) fn within(self, max_width: f64) -> Self {
        Self { max_width, ..self }
    }

    /// Estimates the width of `text` as drawn.
    pub(super) fn width(self, text: &str) -> f64 {
        text.chars().take(self.capacity() + 1).count() as f64 * self.advance()
    }

    /// Returns the width and height of `text` as a paragraph.
    pub(super) fn extent(self, text: &str) -> Point {
        let lines = self.wrap(text, MAX_LINES);
        let width = lines
            .iter()
            .map(|line| self.measure(line))
            .fold(0.0, f64::max);
        (width, lines.len() as f64 * LINE_HEIGHT * self.size)
    }

    /// Returns the centre and size of a line that is written at `(x, y)`.
    pub(super) fn bounds(self, (x, y): Point, text: &str) -> (Point, Point) {
        let width = self.measure(text);
        let x = match self.anchor {
            "start" => x + width / 2.0,
            "end" => x - width / 2.0,
            _ => x,
        };
        ((x, y - 0.35 * self.size), (width, self.size))
    }

    /// Returns the width of a line in DejaVu Sans, a wide font. Labels are too short to be
    /// estimated from the mean character width.
    fn measure(self, line: &str) -> f64 {
        let widths = line
            .chars()
            .take(self.capacity())
            .map(|character| match character {
                ' ' | '\'' | ',' | '.' | ':' | ';' | 'I' | 'i' | 'j' | 'l' => 0.33,
                '(' | ')' | '[' | ']' | '-' | '/' | 'f' | 'r' | 't' => 0.41,
                'M' | 'W' | 'm' | 'w' => 0.95,
                'a'..='z' | '0'..='9' | '_' | '{' | '}' => 0.64,
                'A'..='Z' => 0.75,
                '\u{2e80}'.. => 1.1,
                _ => 0.9,
            });
        widths.sum::<f64>() * self.advance() / CHARACTER_WIDTH
    }

    /// Returns whether `text` is drawn whole.
    pub(super) fn fits(self, text: &str) -> bool {
        text.chars().nth(self.capacity()).is_none()
    }

    /// Breaks `text` at spaces into at most `max` lines. The last holds all that is left.
    pub(super) fn wrap(self, text: &str, max: usize) -> Vec<String> {
        let text = one_line(text).to_string();
        let mut text = text.as_str();
        let mut lines = Vec::new();
        while lines.len() + 1 < max
            && let Some((end, _)) = text.char_indices().nth(self.capacity())
        {
            let (line, rest) = text.split_at(text[..end].rfind(' ').unwrap_or(end));
            lines.push(line.to_owned());
            text = rest.trim_start();
        }
        lines.push(text.to_owned());
        lines
    }

    fn capacity(self) -> usize {
        (self.max_width / self.advance()) as usize
    }

    fn advance(self) -> f64 {
        self.size * CHARACTER_WIDTH * if self.is_bold { 1.1 } else { 1.0 }
    }
}

/// The elements of a picture, back to front.
pub(super) struct Svg {
    elements: String,
    pub(super) space: Space,
}

impl Svg {
    pub(super) fn new(width: f64) -> Self {
        Self {
            elements: String::new(),
            space: Space::new(width),
        }
    }

    /// Adds another picture, with its origin at `(x, y)`.
    pub(super) fn append(&mut self, part: &Self, (x, y): Point, scale: f64) {
        if (x, y, scale) == (0.0, 0.0, 1.0) {
            return self.elements.push_str(&part.elements);
        }
        self.elements += &format!(
            "<g transform=\"translate({x:.1} {y:.1}) scale({scale:.3})\">\n{}</g>\n",
            part.elements
        );
    }

    pub(super) fn finish(self, height: f64, title: &str) -> String {
        let width = self.space.width;
        format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{width:.0}\" height=\"{height:.0}\" \
             viewBox=\"0 0 {width:.0} {height:.0}\" font-family=\"sans-serif\" \
             stroke-linejoin=\"round\" role=\"img\">\n<title>{}</title>\n\
             <rect width=\"100%\" height=\"100%\" fill=\"white\"/>\n{}</svg>\n",
            escaped(title, 200),
            self.elements
        )
    }

    /// Writes one line of text with its baseline at `y`.
    pub(super) fn text(&mut self, (x, y): Point, text: &str, font: Font) {
        let (centre, extent) = font.bounds((x, y), text);
        self.space.take(centre, extent);
        let bottom = centre.1 + LINE_HEIGHT * font.size / 2.0;
        self.space.bottom = self.space.bottom.max(bottom);
        let Font {
            size,
            colour,
            anchor,
            ..
        } = font;
        let weight = if font.is_bold {
            " font-weight=\"bold\""
        } else {
            ""
        };
        let halo = " stroke=\"white\" stroke-width=\"3\" paint-order=\"stroke\"";
        let halo = if font.has_halo { halo } else { "" };
        self.elements += &format!(
            "<text x=\"{x:.1}\" y=\"{y:.1}\" font-size=\"{size}\" fill=\"{colour}\" \
             text-anchor=\"{anchor}\"{weight}{halo}>{}</text>\n",
            escaped(text, font.capacity())
        );
    }

    /// Writes `text` in as many lines as it needs, centred on the height `y`.
    pub(super) fn paragraph(&mut self, (x, y): Point, text: &str, font: Font) {
        let lines = font.wrap(text, MAX_LINES);
        let pitch = LINE_HEIGHT * font.size;
        let first = y + 0.35 * font.size - pitch * (lines.len() - 1) as f64 / 2.0;
        for (line, number) in lines.iter().zip(0..) {
            self.text((x, first + pitch * f64::from(number)), line, font);
        }
    }

    pub(super) fn circle(&mut self, (x, y): Point, radius: f64, fill: &'static str, pen: Pen) {
        let shape = format!("circle cx=\"{x:.1}\" cy=\"{y:.1}\" r=\"{radius:.1}\"");
        self.shape(&shape, fill, pen);
    }

    pub(super) fn rect(&mut self, (x, y): Point, size: Point, fill: &'static str, pen: Pen) {
        let (width, height) = (size.0.max(0.0), size.1.max(0.0));
        let shape =
            format!("rect x=\"{x:.1}\" y=\"{y:.1}\" width=\"{width:.1}\" height=\"{height:.1}\"");
        self.shape(&shape, fill, pen);
    }

    pub(super) fn polygon(&mut self, points: &[Point], fill: &'static str, pen: Pen) {
        self.shape(&format!("polygon points=\"{}\"", listed(points)), fill, pen);
    }

    /// Draws a diamond whose corners are `reach` from its centre.
    pub(super) fn diamond(&mut self, (x, y): Point, reach: f64, fill: &'static str, pen: Pen) {
        let corners = [
            (x, y - reach),
            (x + reach, y),
            (x, y + reach),
            (x - reach, y),
        ];
        self.polygon(&corners, fill, pen);
    }

    pub(super) fn line(&mut self, points: &[Point], pen: Pen) {
        self.shape(
            &format!("polyline points=\"{}\"", listed(points)),
            "none",
            pen,
        );
    }

    pub(super) fn arrow(&mut self, from: Point, to: Point, pen: Pen) {
        let length = (6.0 + 1.5 * pen.width).min(distance(from, to));
        let base = towards(to, from, length);
        self.line(&[from, base], pen);
        let wings = [0.45, -0.45].map(|side| beside(base, to, side * length));
        self.polygon(
            &[to, wings[0], wings[1]],
            pen.colour,
            Pen::NONE.faded(pen.opacity),
        );
    }

    /// Draws an arrow along the parabola through three points.
    pub(super) fn curved_arrow(&mut self, [from, middle, to]: [Point; 3], pen: Pen) {
        if distance(between(from, to, 0.5), middle) < 1.0 {
            return self.arrow(from, to, pen);
        }
        let at = |part| on_curve([from, middle, to], part);
        self.line(
            &Vec::from_iter((0..=9).map(|step| at(f64::from(step) / 10.0))),
            pen,
        );
        self.arrow(at(0.9), to, pen);
    }

    pub(super) fn cross(&mut self, (x, y): Point, size: f64, pen: Pen) {
        self.line(&[(x - size, y - size), (x + size, y + size)], pen);
        self.line(&[(x - size, y + size), (x + size, y - size)], pen);
    }

    /// Draws `fraction` of a circle, clockwise from the turn `start`.
    pub(super) fn arc(
        &mut self,
        centre: Point,
        radius: f64,
        (start, fraction): (f64, f64),
        pen: Pen,
    ) {
        let steps = (0..=48)
            .map(|step| on_circle(centre, radius, start + fraction * f64::from(step) / 48.0));
        self.line(&steps.collect::<Vec<_>>(), pen);
    }

    /// Fills `fraction` of a disc, clockwise from the top.
    pub(super) fn sector(&mut self, centre: Point, radius: f64, fraction: f64, fill: &'static str) {
        let steps = (fraction * (2.0 * radius).clamp(12.0, 48.0)).ceil();
        let rim = (0..=steps as u32).map(|it| fraction * f64::from(it) / steps);
        let rim = rim.map(|turn| on_circle(centre, radius, turn));
        if fraction > 0.0 {
            self.polygon(&Vec::from_iter(rim.chain([centre])), fill, Pen::NONE);
        }
    }

    fn shape(&mut self, shape: &str, fill: &str, pen: Pen) {
        self.elements += &format!("<{shape} fill=\"{fill}\"");
        if pen.width > 0.0 {
            self.elements += &format!(
                " stroke=\"{}\" stroke-width=\"{:.1}\"",
                pen.colour, pen.width
            );
        }
        if pen.is_dashed {
            self.elements += " stroke-dasharray=\"4 3\"";
        }
        if pen.opacity < 1.0 {
            self.elements += &format!(" opacity=\"{:.2}\"", pen.opacity);
        }
        self.elements += "/>\n";
    }
}

fn listed(points: &[Point]) -> String {
    let points: Vec<String> = points
        .iter()
        .map(|(x, y)| format!("{x:.1},{y:.1}"))
        .collect();
    points.join(" ")
}

fn escaped(text: &str, max: usize) -> String {
    // Escaped control characters and the "…" of a truncated text count towards `max`.
    let text = one_line(text).to_string();
    let is_long = text.chars().nth(max).is_some();
    escape::markup(&clipped(&text, max.saturating_sub(is_long.into()).max(1)))
}

pub(super) fn distance(a: Point, b: Point) -> f64 {
    // Unlike `hypot`, a square root is the same on every platform.
    let (x, y) = (b.0 - a.0, b.1 - a.1);
    (x * x + y * y).sqrt()
}

/// Returns the point at `fraction` of the way from `a` to `b`.
pub(super) fn between(a: Point, b: Point, fraction: f64) -> Point {
    (a.0 + (b.0 - a.0) * fraction, a.1 + (b.1 - a.1) * fraction)
}

/// Returns the point at `fraction` of the parabola through three points.
pub(super) fn on_curve([from, middle, to]: [Point; 3], fraction: f64) -> Point {
    let control = between(between(from, to, 0.5), middle, 2.0);
    between(
        between(from, control, fraction),
        between(control, to, fraction),
        fraction,
    )
}

/// Returns the point `length` pixels from `a` in the direction of `b`.
pub(super) fn towards(a: Point, b: Point, length: f64) -> Point {
    between(a, b, length / distance(a, b).max(0.01))
}

/// Returns the point `offset` pixels to the right of `a`, looking towards `b`.
pub(super) fn beside(a: Point, b: Point, offset: f64) -> Point {
    let ahead = towards(a, b, offset);
    (a.0 - (ahead.1 - a.1), a.1 + (ahead.0 - a.0))
}

/// Returns the point at `turn` (0 to 1) of a circle, clockwise from the top.
pub(super) fn on_circle(centre: Point, radius: f64, turn: f64) -> Point {
    let (sin, cos) = (turn * std::f64::consts::TAU).sin_cos();
    // The last digits of a sine differ between platforms.
    let [sin, cos] = [sin, cos].map(|value| (value * 1e8).round() / 1e8);
    (centre.0 + radius * sin, centre.1 - radius * cos)
}
