//! Formats a [`Comparison`] for the terminal: a table, followed by the conclusions.
//!
//! Two or three variants are shown side by side, and each is compared with the baseline. More would
//! not fit, and each pair would need a line of text. They are therefore listed in rows, followed by
//! a ranking:
//!
//! ```text
//!   messages:  tracker < kademlia ~ ring ~ flood, and kademlia < flood
//! ```
//!
//! `<` marks a significant difference between adjacent variants, and `~` the lack of one. Neither
//! says anything about variants further apart. The pairs after `and` differ significantly although
//! no adjacent variants between them do.

use std::collections::BTreeMap;
use std::fmt;

use super::comparison::{Against, Cell, Comparison, MIN_EFFECT, Mean};

/// The maximum number of variants that are shown side by side.
const MAX_SIDE_BY_SIDE: usize = 3;

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.title)?;
        if self.has_order() {
            self.write_rows(f)?;
        } else {
            self.write_columns(f)?;
        }
        self.write_confidence(f)
    }
}

impl Comparison {
    /// Returns whether there are enough variants to show a ranking instead of baseline comparisons.
    pub(super) fn has_order(&self) -> bool {
        self.variants.len() > MAX_SIDE_BY_SIDE
    }

    /// Formats the ranking of all variants in ascending order.
    pub(super) fn order_of(&self, cell: &Cell) -> String {
        let mut order = String::new();
        for (i, place) in cell.order.iter().enumerate() {
            order += match (i, place.is_more) {
                (0, _) => "",
                (_, true) => " < ",
                (_, false) => " ~ ",
            };
            order += &self.variants[place.variant];
        }
        let name = |variant: usize| &self.variants[variant];
        let apart = cell.apart.iter();
        let apart = apart.map(|(less, more)| format!("{} < {}", name(*less), name(*more)));
        let apart: Vec<String> = apart.collect();
        if !apart.is_empty() {
            order += &format!(", and {}", apart.join(", "));
        }
        order
    }

    /// Returns a note on the number of runs needed to separate adjacent variants, for metrics that
    /// have too few runs.
    fn runs_needed_note(&self) -> Option<String> {
        let mut needed: BTreeMap<&str, u64> = BTreeMap::new();
        for cell in self.cells.iter().filter(|_| self.has_order()) {
            let undecided = cell.order.iter().skip(1).filter(|place| !place.is_more);
            let runs_needed = undecided.map(|place| place.needed).max();
            if let Some(runs_needed) =
                runs_needed.filter(|runs_needed| *runs_needed > cell.runs as u64)
            {
                let known = needed.entry(&cell.measure).or_default();
                *known = runs_needed.max(*known);
            }
        }
        let each = needed.iter().map(|(name, runs)| format!("{name} {runs}"));
        let each: Vec<String> = each.collect();
        (!each.is_empty()).then(|| {
            format!(
                "runs needed to detect differences of 5 %: {}",
                each.join(", ")
            )
        })
    }

    /// Writes a column for each variant, and then the comparisons with the baseline.
    fn write_columns(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let width = widest(self.cells.iter().map(|cell| &cell.measure)).max(8);
        let means = self.cells.iter();
        let means = means.flat_map(|cell| cell.means.iter().map(|mean| interval(mean, cell)));
        let column = widest(&means.collect::<Vec<_>>())
            .max(widest(&self.variants))
            .max(18);
        for cells in self.settings() {
            write!(f, "\n  {:<width$}", setting(&cells[0]))?;
            for name in &self.variants {
                write!(f, "  {name:>column$}")?;
            }
            writeln!(f)?;
            for cell in cells {
                write!(f, "  {:<width$}", cell.measure)?;
                for mean in &cell.means {
                    write!(f, "  {:>column$}", interval(mean, cell))?;
                }
                writeln!(f)?;
            }
        }
        for (at, name) in self.variants.iter().enumerate().skip(1) {
            writeln!(f, "\n  {name} against {}:", self.variants[0])?;
            for cell in &self.cells {
                writeln!(f, "    {}: {}", label(cell), cell.against[at - 1])?;
            }
        }
        Ok(())
    }

    /// Writes a row for each variant, and then the ranking.
    fn write_rows(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let width = widest(&self.variants);
        for cells in self.settings() {
            let width = width.max(setting(&cells[0]).chars().count());
            let column = |cell: &Cell| {
                let means = cell.means.iter().map(|mean| interval(mean, cell));
                widest(&means.collect::<Vec<_>>()).max(cell.measure.chars().count())
            };
            write!(f, "\n  {:<width$}", setting(&cells[0]))?;
            for cell in cells {
                write!(f, "  {:>1$}", cell.measure, column(cell))?;
            }
            writeln!(f)?;
            for (at, name) in self.variants.iter().enumerate() {
                write!(f, "  {name:<width$}")?;
                for cell in cells {
                    write!(f, "  {:>1$}", interval(&cell.means[at], cell), column(cell))?;
                }
                writeln!(f)?;
            }
        }
        writeln!(
            f,
            "\n  ranked from low to high (<: a significant difference; ~: no significant difference):"
        )?;
        let width = widest(self.cells.iter().map(|cell| &cell.measure));
        for cells in self.settings() {
            if !cells[0].setting.is_empty() {
                writeln!(f, "  {}", setting(&cells[0]))?;
            }
            for cell in cells {
                writeln!(f, "    {:<width$}  {}", cell.measure, self.order_of(cell))?;
            }
        }
        Ok(())
    }

    /// Groups the cells by sweep setting. Cells of one setting are adjacent.
    fn settings(&self) -> impl Iterator<Item = &[Cell]> {
        self.cells
            .chunk_by(|one, other| one.setting == other.setting)
    }

    fn write_confidence(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let runs = self.cells.iter().map(|cell| cell.runs).min().unwrap_or(0);
        let percent = self.confidence * 100.0;
        write!(
            f,
            "\n  {runs} runs each; ± is a {percent:.0} % confidence interval"
        )?;
        if self.variants.len() > 1 {
            write!(f, ", and the differences hold jointly at that level")?;
        }
        self.notes().try_for_each(|note| write!(f, "\n  {note}"))
    }

    /// Returns the notes that follow the table.
    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        let reversed = self.cells.iter().flat_map(|cell| self.reversed(cell));
        let general = self.runs_needed_note().into_iter().chain(self.caveat());
        let mut means = self.cells.iter().flat_map(|cell| &cell.means);
        let never = "never: no run has this measure, as when no download ends within `duration`";
        let never = means.any(|mean| mean.runs == 0).then(|| never.to_owned());
        general.chain(never).chain(reversed)
    }

    /// Explains each stated difference that has the opposite direction of the means.
    fn reversed(&self, cell: &Cell) -> Vec<String> {
        let stated: Vec<(usize, usize)> = if self.has_order() {
            let neighbours = cell.order.windows(2).filter(|two| two[1].is_more);
            let neighbours = neighbours.map(|two| (two[0].variant, two[1].variant));
            neighbours.chain(cell.apart.iter().copied()).collect()
        } else {
            let significant = (1..).zip(&cell.against).filter(|(_, test)| test.differs());
            let pair = |(at, test): (usize, &Against)| match test.direction().is_gt() {
                true => (0, at),
                false => (at, 0),
            };
            significant.map(pair).collect()
        };
        let note = |(less, more): (usize, usize)| {
            (cell.means[less].mean > cell.means[more].mean).then(|| {
                format!(
                    "{}: {} has less than {} seed by seed, but the greater mean: look for a few \
                     large values, or for runs without a value",
                    label(cell),
                    self.variants[less],
                    self.variants[more]
                )
            })
        };
        stated.into_iter().filter_map(note).collect()
    }

    /// Returns a warning about survivorship bias, if any metric covers only successful operations.
    fn caveat(&self) -> Option<String> {
        let times = self.of_successes.join(", ");
        let is_unfair = self.variants.len() > 1 && !times.is_empty();
        is_unfair.then(|| {
            format!(
                // Released text: durations cover successful operations only.
                "{times}: of what succeeded alone, so a variant that fails more can look quicker"
            )
        })
    }
}

fn widest<'a>(names: impl IntoIterator<Item = &'a String>) -> usize {
    let widths = names.into_iter().map(|name| name.chars().count());
    widths.max().unwrap_or(0)
}

/// Returns the metric's name with the sweep setting, if any.
fn label(cell: &Cell) -> String {
    match &setting(cell)[..] {
        "" => cell.measure.clone(),
        setting => format!("{} ({setting})", cell.measure),
    }
}

/// Formats the sweep setting, such as `network.loss = 0.1`.
pub(super) fn setting(cell: &Cell) -> String {
    let parts = cell.setting.iter();
    let parts = parts.map(|(key, value)| format!("{key} = {value}"));
    parts.collect::<Vec<_>>().join(", ")
}

/// Formats a mean with its interval, and the number of runs that have the metric if some lack it.
pub(super) fn interval(mean: &Mean, cell: &Cell) -> String {
    if mean.runs == 0 {
        return "never".to_owned();
    }
    // Bootstrap intervals are asymmetric.
    let is_skewed = (mean.high - mean.mean - mean.half()).abs() > 1e-9 * mean.high.abs();
    let interval = match is_skewed {
        _ if mean.low.is_nan() => format!("{} (no interval)", short(mean.mean)),
        true => format!(
            "{} [{}, {}]",
            short(mean.mean),
            short(mean.low),
            short(mean.high)
        ),
        false => format!("{} ± {}", short(mean.mean), short(mean.half())),
    };
    match mean.runs < cell.runs {
        true => format!("{interval} ({} of {} runs)", mean.runs, cell.runs),
        false => interval,
    }
}

impl fmt::Display for Against {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (low, high) = (short(self.low), short(self.high));
        let times = if self.is_ratio { " times" } else { "" };
        let no_effect = if self.is_ratio { 1.0 } else { 0.0 };
        if self.high.is_infinite() {
            return f.write_str(match self.runs {
                0 | 1 => "cannot be compared: too few runs of both have it",
                _ => "cannot be compared: too few runs differ for the bootstrap; make more runs",
            });
        }
        if (self.low, self.high) == (no_effect, no_effect) {
            return match self.runs {
                all if all == self.of => f.write_str("the same in every run"),
                some => write!(
                    f,
                    "the same in each of the {some} runs that both have it in"
                ),
            };
        }
        if self.differs() {
            return if self.is_ratio {
                write!(f, "{low} to {high} times as much")
            } else if self.high < 0.0 {
                // Write the smaller magnitude first, as in every other line.
                write!(f, "{} to {} less", short(-self.high), short(-self.low))
            } else {
                write!(f, "{low} to {high} more")
            };
        }
        if self.is_ratio && self.low > 1.0 - MIN_EFFECT && self.high < 1.0 + MIN_EFFECT {
            return write!(f, "the same, to 5 % ({low} to {high}{times})");
        }
        f.write_str("no significant difference")?;
        // A wider interval is uninformative and takes many digits.
        if !self.is_ratio || self.high < TOO_WIDE * self.low {
            write!(f, " ({low} to {high}{times})")?;
        }
        match self.needed {
            0 => Ok(()),
            needed if needed <= self.of as u64 => Ok(()),
            needed => write!(f, "; {needed} runs would detect one of 5 %"),
        }
    }
}

/// An interval of ratios is too wide to show if its bounds differ by this factor or more.
const TOO_WIDE: f64 = 1000.0;

/// Formats a value with about three digits, which exceeds the precision of any experiment.
fn short(value: f64) -> String {
    let size = value.abs();
    if !value.is_finite() {
        "?".to_owned()
    } else if size >= 100.0 || value == 0.0 {
        format!("{value:.0}")
    } else if size >= 10.0 {
        format!("{value:.1}")
    } else if size >= 1.0 {
        format!("{value:.2}")
    } else {
        format!("{value:.3}")
    }
}

#[cfg(test)]
mod tests {
    use super::super::comparison::Place;
    use super::*;

    #[test]
    fn the_runs_needed_to_separate_neighbours_are_noted_once() {
        let place = |variant, is_more, needed| Place {
            variant,
            is_more,
            needed,
        };
        let cell = |measure: &str, undecided| Cell {
            setting: BTreeMap::new(),
            measure: measure.to_owned(),
            runs: 3,
            means: Vec::new(),
            against: Vec::new(),
            order: vec![
                place(0, false, 0),
                place(1, true, 90),
                place(2, false, undecided),
            ],
            apart: Vec::new(),
        };
        let found = |cells| Comparison {
            title: String::new(),
            confidence: 0.95,
            variants: ["a", "b", "c", "d"].map(str::to_owned).to_vec(),
            of_successes: Vec::new(),
            cells,
        };
        let few = found(vec![cell("cost", 12), cell("cost", 40), cell("hops", 2)]);
        assert_eq!(
            few.runs_needed_note().as_deref(),
            Some("runs needed to detect differences of 5 %: cost 40")
        );
        assert_eq!(found(vec![cell("hops", 3)]).runs_needed_note(), None);
    }
}
