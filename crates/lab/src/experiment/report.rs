//! Renders a [`Comparison`] as a Markdown page, with a chart for each metric and the commands that
//! reproduce the results.
//!
//! Charts are Vega-Lite code blocks. Obsidian, HedgeDoc, JupyterLab and VS Code render them,
//! natively or with an extension, and so does <https://vega.github.io/editor>. Each chart embeds
//! its data, and a table precedes it, so the page is readable without a renderer.
//!
//! | variants | the chart |
//! |---|---|
//! | without a sweep | a point for each variant, with its confidence interval |
//! | with a sweep | such a point at each swept value, and a line for each variant |

use std::fmt::Write;

use serde_json::{Value, json};

use super::comparison::{Against, Cell, Comparison};
use super::show::{interval, setting};
use super::stored::VERSION;
use super::{Experiment, Variant};

/// The version of Vega-Lite that charts are written in.
const SCHEMA: &str = "https://vega.github.io/schema/vega-lite/v6.json";

/// The provenance of a report's results.
#[derive(Clone, Debug, Default)]
pub struct Origin {
    /// The command that reproduces all results.
    pub command: String,
    /// The scenario files of the variants, in their order, if they were written.
    pub scenarios: Vec<String>,
}

impl Experiment {
    /// Returns a report page for the comparison `found`.
    #[must_use]
    pub fn report(&self, found: &Comparison, origin: &Origin) -> String {
        self.report_of_version(VERSION, found, origin)
    }

    /// Returns the same page for runs that `version` made ([`Row::engine`](super::Row::engine)).
    #[must_use]
    pub fn report_of_version(&self, version: &str, found: &Comparison, origin: &Origin) -> String {
        let mut page = format!("# {}\n\n", escape(&self.title));
        let lesson = self
            .variants
            .first()
            .map(|variant| &variant.scenario.lesson);
        if let Some(lesson) = lesson.filter(|lesson| !lesson.trim().is_empty()) {
            page += &format!("{}\n\n", lesson.trim().replace('<', "&lt;"));
        }
        page += &format!(
            "{} runs of each variant, with seeds {} to {}, by version {}:\n\n{}\n",
            self.runs,
            self.seed,
            self.seed.wrapping_add(u64::from(self.runs.max(1) - 1)),
            escape(version),
            shell(&origin.command)
        );
        page += "## Results\n\n";
        page += &conclusions(found);
        for measure in self.measures.keys() {
            self.append_measure(&mut page, found, measure);
        }
        self.append_runs(&mut page, origin);
        page
    }

    /// Appends a metric's formula, table and chart.
    fn append_measure(&self, page: &mut String, found: &Comparison, measure: &str) {
        let cells: Vec<&Cell> = found
            .cells
            .iter()
            .filter(|cell| cell.measure == measure)
            .collect();
        let formula = self.measures[measure].to_string().replace('`', "'");
        page.push_str(&format!(
            "## {}\n\n`{formula}` of the summary of each run: the mean of the runs that have it, and half of its {:.0} % \
             interval.\n\n",
            escape(measure),
            found.confidence * 100.0
        ));
        let names = found.variants.iter().map(|name| escape(name));
        page.push_str(&row(std::iter::once(String::new()).chain(names)));
        page.push_str(&row((0..=found.variants.len()).map(|_| "---".to_owned())));
        for cell in &cells {
            let means = cell.means.iter().map(|mean| interval(mean, cell));
            page.push_str(&row(std::iter::once(escape(&setting(cell))).chain(means)));
        }
        let chart = chart(measure, found, &cells);
        let chart = serde_json::to_string_pretty(&chart).unwrap_or_default();
        page.push_str(&format!("\n```vega-lite\n{chart}\n```\n\n"));
    }

    /// Appends the commands that reproduce individual runs.
    fn append_runs(&self, page: &mut String, origin: &Origin) {
        if origin.scenarios.is_empty() {
            return;
        }
        page.push_str(
            "## Reproducing a run\n\nEvery variant is a scenario file. `--seed` selects the \
             run, and `--out run` saves its records.\n\n",
        );
        for (variant, file) in self.variants.iter().zip(&origin.scenarios) {
            let command = format!("peerglass sim {file} --seed {} --json", self.seed);
            page.push_str(&format!(
                "{}:\n\n{}",
                escape(&label(variant)),
                shell(&command)
            ));
            page.push('\n');
        }
    }
}

/// Returns a variant's name with its sweep setting.
pub(super) fn label(variant: &Variant) -> String {
    let setting = variant.setting.iter();
    let setting = setting.map(|(key, value)| format!(", {key} = {value}"));
    variant.name.clone() + &setting.collect::<String>()
}

/// Returns the conclusions as a Markdown list, worded as in the terminal output. Many variants are
/// ranked; a few are each compared with the first, which is the baseline.
fn conclusions(found: &Comparison) -> String {
    let mut conclusions = String::new();
    for cell in &found.cells {
        let under = match &setting(cell)[..] {
            "" => String::new(),
            setting => format!(" ({})", escape(setting)),
        };
        let _ = write!(conclusions, "- **{}**{under}: ", escape(&cell.measure));
        if found.variants.len() < 2 {
            conclusions += &interval(&cell.means[0], cell);
        } else if found.has_order() {
            conclusions += &escape(&found.order_of(cell));
        } else {
            let others = found.variants.iter().skip(1).zip(&cell.against);
            let comparisons = others
                .map(|(name, against)| format!("{}: {against}{}", escape(name), effect(against)));
            conclusions += &comparisons.collect::<Vec<_>>().join("; ");
            conclusions += &format!(", compared with {}", escape(&found.variants[0]));
        }
        conclusions.push('\n');
    }
    for note in found.notes() {
        let _ = writeln!(conclusions, "\n{}.", escape(&note));
    }
    conclusions.push('\n');
    conclusions
}

/// Formats the effect size of a significant difference, or returns an empty string.
fn effect(against: &Against) -> String {
    let size = against.effect.abs();
    if against.differs() && (0.0..100.0).contains(&size) && size > 0.0 {
        format!(" (effect size {size:.1})")
    } else {
        String::new()
    }
}

/// Returns a metric's chart: the means with their confidence intervals.
fn chart(measure: &str, found: &Comparison, cells: &[&Cell]) -> Value {
    let swept = cells.iter().any(|cell| !cell.setting.is_empty());
    // A sweep over a single numeric key gets a quantitative axis.
    let number = |cell: &Cell| -> Option<f64> {
        let mut values = cell.setting.values();
        let only = values.next().filter(|_| cell.setting.len() == 1);
        only.and_then(|value| value.parse().ok())
    };
    let numbers: Option<Vec<f64>> = cells.iter().map(|cell| number(cell)).collect();
    let mut values = Vec::new();
    for (i, cell) in cells.iter().enumerate() {
        for (variant, mean) in found.variants.iter().zip(&cell.means) {
            if mean.runs == 0 {
                continue;
            }
            let end = |end: f64| if end.is_finite() { end } else { mean.mean };
            let at = match &numbers {
                Some(numbers) => json!(numbers[i]),
                None => json!(setting(cell)),
            };
            values.push(json!({
                "variant": variant, "setting": at,
                "mean": mean.mean, "low": end(mean.low), "high": end(mean.high),
            }));
        }
    }
    let x_axis = match (swept, &numbers) {
        (false, _) => json!({"field": "variant", "type": "nominal", "title": null, "sort": null}),
        (true, Some(_)) => {
            let key = cells[0].setting.keys().next();
            json!({"field": "setting", "type": "quantitative", "title": key})
        }
        (true, None) => json!({"field": "setting", "type": "ordinal", "title": null, "sort": null}),
    };
    let color = json!({"field": "variant", "type": "nominal", "title": null, "sort": null});
    let mean = json!({"field": "mean", "type": "quantitative", "title": measure});
    let interval = json!({
        "mark": {"type": "rule", "tooltip": true},
        "encoding": {
            "x": x_axis, "color": color,
            "y": {"field": "low", "type": "quantitative", "title": measure}, "y2": {"field": "high"},
        },
    });
    let line = if swept { "line" } else { "point" };
    let means = json!({
        "mark": {"type": line, "point": true, "tooltip": true},
        "encoding": {"x": x_axis, "y": mean, "color": color},
    });
    json!({
        "$schema": SCHEMA, "title": found.title, "width": 500, "height": 300,
        "data": {"values": values}, "layer": [interval, means],
    })
}

fn row(cells: impl Iterator<Item = String>) -> String {
    format!("| {} |\n", cells.collect::<Vec<_>>().join(" | "))
}

/// Formats a command as a code block.
fn shell(command: &str) -> String {
    format!("```sh\n{}\n```\n", command.replace(['\n', '`'], " "))
}

/// Escapes text for use within a line of Markdown.
fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for c in text.chars() {
        match c {
            '\\' | '`' | '*' | '_' | '[' | ']' | '|' | '#' | '~' => escaped.extend(['\\', c]),
            '<' => escaped.push_str("&lt;"),
            '&' => escaped.push_str("&amp;"),
            c if c.is_control() => escaped.push(' '),
            c => escaped.push(c),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::experiment::Row;

    const FILE: &str = r#"
title = "A | B"
lesson = "What to look at: <b>."
peers = 10
duration = "30 s"
[experiment]
runs = 3
against = "one"
[experiment.measures]
"cost" = "lookups.hops.mean"
[compare]
"one" = {}
"two" = { kademlia = { alpha = 1 } }
[sweep]
"network.loss" = [0.0, 0.25]
[[lookup]]
count = 1
at = "10 s"
"#;

    /// Returns synthetic results: the second variant costs twice as much, and loss adds 50 %.
    fn found() -> (Experiment, Comparison) {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("x.toml");
        std::fs::write(&file, FILE).unwrap();
        let experiment = Experiment::load(&file).unwrap();
        let mut rows = Vec::new();
        for variant in &experiment.variants {
            let setting: BTreeMap<_, _> = variant.setting.iter().cloned().collect();
            for seed in 1..4 {
                let twice = if variant.name == "two" { 2.0 } else { 1.0 };
                let loss: f64 = setting["network.loss"].parse().unwrap();
                let cost = twice * (1.0 + 2.0 * loss) * (10.0 + seed as f64 / 100.0);
                rows.push(Row {
                    engine: "0".to_owned(),
                    scenario: String::new(),
                    variant: variant.name.clone(),
                    setting: setting.clone(),
                    seed,
                    numbers: [("lookups.hops.mean".to_owned(), cost)].into(),
                });
            }
        }
        let found = experiment.judge(&rows).unwrap();
        (experiment, found)
    }

    #[test]
    fn a_page_has_the_answer_the_numbers_a_chart_of_them_and_the_commands() {
        let (experiment, found) = found();
        let origin = Origin {
            command: "peerglass compare x.toml --runs 3".to_owned(),
            scenarios: (0..4).map(|i| format!("out/{i}.toml")).collect(),
        };
        let page = experiment.report(&found, &origin);
        for part in [
            "# A \\| B\n",
            "What to look at: &lt;b>.",
            "3 runs of each variant, with seeds 1 to 3",
            "```sh\npeerglass compare x.toml --runs 3\n```",
            "- **cost** (network.loss = 0.0): two: 2.00 to 2.00 times as much, compared with one",
            "`lookups.hops.mean` of the summary of each run",
            "|  | one | two |\n| --- | --- | --- |\n| network.loss = 0.0 | 10.0 ± ",
            "two, network.loss = 0.25:\n\n```sh\npeerglass sim out/3.toml --seed 1 --json\n```",
        ] {
            assert!(page.contains(part), "{part}\nis not in\n{page}");
        }
        let chart = page.split("```vega-lite\n").nth(1).unwrap();
        let chart: Value = serde_json::from_str(chart.split("```").next().unwrap()).unwrap();
        let values = chart["data"]["values"].as_array().unwrap();
        assert_eq!(values.len(), 4);
        for (value, mean) in values.iter().zip([10.02, 20.04, 15.03, 30.06]) {
            assert!((value["mean"].as_f64().unwrap() - mean).abs() < 1e-9);
        }
        assert_eq!(values[3]["setting"], 0.25, "it is drawn at its place");
    }
}
