//! [`Plots`]: the latency and the rate of operations over time, as SVG. Faults are shaded.

use std::collections::BTreeMap;

use peerglass_core::Time;

use crate::workloads::{Operation, Outcome};

/// The maximum number of dots of one series, and of shaded faults.
const MAX_MARKS: usize = 4000;

/// The number of intervals over which rates and quantiles are computed.
const BINS: usize = 30;

const LEFT: f64 = 70.0;
const TOP: f64 = 40.0;
const WIDTH: f64 = 660.0;
const HEIGHT: f64 = 310.0;
const COLOURS: [&str; 7] = [
    "#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9", "#444444",
];

/// A time in seconds, and a value.
type Point = (f64, f64);

#[derive(Debug, Default)]
pub(super) struct Plots {
    /// The start and the latency in milliseconds of operations, by name and outcome.
    operations: BTreeMap<(&'static str, usize), Vec<Point>>,
    /// The start and the end of each fault, in seconds.
    faults: Vec<[f64; 2]>,
    /// The end of the time axis, in seconds.
    end: f64,
}

impl Plots {
    pub(super) fn add(&mut self, operation: &Operation, outcome: &Outcome, now: Time) {
        let start = operation.invoked.time;
        let point = (start.as_secs_f64(), now.since(start).as_secs_f64() * 1000.0);
        let series = self.operations.entry((operation.f, outcome.index()));
        series.or_default().push(point);
        self.end = now.as_secs_f64();
    }

    pub(super) fn shade(&mut self, start: Time, end: Time) {
        if self.faults.len() < MAX_MARKS {
            self.faults.push([start, end].map(Time::as_secs_f64));
        }
    }

    /// Returns the name and the contents of each plot.
    pub(super) fn files(mut self) -> [(&'static str, String); 3] {
        self.end = self.end.max(0.001);
        let mut raw = Vec::new();
        let mut quantiles = Vec::new();
        let mut rates = Vec::new();
        let width = self.end / BINS as f64;
        for ((f, outcome), points) in &self.operations {
            let name = format!("{f} {}", Outcome::NAMES[*outcome]);
            let dots = points.iter().step_by(points.len().div_ceil(MAX_MARKS));
            raw.push((name.clone(), dots.copied().collect()));
            let mut bins = Vec::from_iter((0..BINS).map(|at| ((at as f64 + 0.5) * width, vec![])));
            for (time, latency) in points {
                let bin = ((time / width) as usize).min(BINS - 1);
                bins[bin].1.push(*latency);
            }
            let rate = bins.iter().map(|(at, bin)| (*at, bin.len() as f64 / width));
            rates.push((name, rate.collect()));
            bins.retain(|(_, bin)| *outcome == 0 && !bin.is_empty());
            for (_, bin) in &mut bins {
                bin.sort_unstable_by(f64::total_cmp);
            }
            for percent in [50, 99].into_iter().filter(|_| !bins.is_empty()) {
                let of = |(at, bin): &(f64, Vec<f64>)| (*at, bin[bin.len() * percent / 100]);
                quantiles.push((format!("{f} p{percent}"), bins.iter().map(of).collect()));
            }
        }
        let raw = self.draw("Latency (ms)", &raw, Style::Dots);
        let quantiles = self.draw("Latency of successes (ms)", &quantiles, Style::Log);
        let rates = self.draw("Operations per second", &rates, Style::Linear);
        [
            ("latency-raw.svg", raw),
            ("latency-quantiles.svg", quantiles),
            ("rate.svg", rates),
        ]
    }

    fn draw(&self, title: &str, series: &[(String, Vec<Point>)], style: Style) -> String {
        let values = series.iter().flat_map(|(_, points)| points);
        let axis = Axis::new(values.map(|(_, value)| *value).fold(1.0, f64::max), style);
        let x = |time: f64| LEFT + WIDTH * time.min(self.end) / self.end;
        let mut svg = format!(
            "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 900 400' \
             font-family='sans-serif' font-size='12'>\n\
             <rect width='900' height='400' fill='white'/>\n\
             <text x='{LEFT}' y='24' font-size='15'>{title}</text>\n"
        );
        for [start, end] in &self.faults {
            let left = x(*start);
            let width = x(*end) - x(*start);
            let place = format!("x='{left:.1}' y='{TOP}' width='{width:.1}' height='{HEIGHT}'");
            svg += &format!("<rect {place} fill='#d55e00' opacity='0.1'/>\n");
        }
        for tick in axis.ticks() {
            let y = axis.y(tick);
            svg += &format!("<path d='M{LEFT} {y:.1}h{WIDTH}' stroke='#ddd'/>\n");
            svg += &format!("<text x='62' y='{y:.1}' dy='4' text-anchor='end'>{tick}</text>\n");
        }
        for time in (0..=5).map(|step| self.end * f64::from(step) / 5.0) {
            let x = x(time);
            svg += &format!("<text x='{x:.1}' y='372' text-anchor='middle'>{time:.1} s</text>\n");
        }
        let (pen, width) = match style {
            Style::Dots => ('M', 4),
            _ => ('L', 2),
        };
        for (at, (name, points)) in series.iter().enumerate() {
            let colour = COLOURS[at % COLOURS.len()];
            let y = 50 + 18 * at;
            svg += &format!("<path fill='none' stroke='{colour}' stroke-linecap='round' d='");
            for (index, (time, value)) in points.iter().enumerate() {
                let pen = if index == 0 { 'M' } else { pen };
                svg += &format!("{pen}{:.1} {:.1}h0", x(*time), axis.y(*value));
            }
            svg += &format!("' stroke-width='{width}'/>\n");
            svg += &format!("<text x='750' y='{y}' fill='{colour}'>{name}</text>\n");
        }
        svg + "</svg>\n"
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Style {
    /// Dots on a logarithmic axis.
    Dots,
    /// Lines on a logarithmic axis.
    Log,
    Linear,
}

/// The vertical axis. A logarithmic one starts at 0.01.
#[derive(Debug)]
struct Axis {
    /// The maximum of the axis, or its base-10 logarithm if `is_log`.
    top: f64,
    is_log: bool,
}

impl Axis {
    fn new(max: f64, style: Style) -> Self {
        let is_log = style != Style::Linear;
        let top = if is_log {
            max.log10().ceil()
        } else {
            (max / 5.0).ceil() * 5.0
        };
        Self { top, is_log }
    }

    fn ticks(&self) -> Vec<f64> {
        if self.is_log {
            (-2..=self.top as i32).map(|it| 10_f64.powi(it)).collect()
        } else {
            (0..=5).map(|it| self.top / 5.0 * f64::from(it)).collect()
        }
    }

    fn y(&self, value: f64) -> f64 {
        let fraction = if self.is_log {
            (value.max(0.01).log10() + 2.0) / (self.top + 2.0)
        } else {
            value / self.top
        };
        TOP + HEIGHT * (1.0 - fraction)
    }
}
