//! Runs scenarios, and compares their figures with theory.

use std::path::{Path, PathBuf};

use peerglass_lab::Scenario;
use peerglass_lab::experiment::Experiment;
use peerglass_lab::formula::Numbers;
use peerglass_lab::hunt::{Drawing, Hunt};
use peerglass_lab::invariants::Invariants;
use peerglass_sim::statistics::{Comparison, Tolerance, t_interval};
use peerglass_trace::Off;
use test_support::sized;

pub(crate) fn lab(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../labs");
    folder.join(name).with_extension("toml")
}

/// Parses a scenario that lacks only its title.
pub(crate) fn parse(text: &str) -> Result<Scenario, String> {
    let text = format!("title = 't'\n{text}");
    let protocols = peerglass_catalog::protocols();
    Scenario::parse_about(&text, "t.toml".as_ref(), protocols).map_err(|error| error.to_string())
}

/// The figures of a run.
#[derive(Debug)]
pub(crate) struct Figures(Numbers);

impl Figures {
    /// Runs `scenario` with all its invariants, and checks its expectations.
    pub(crate) fn of(scenario: &Scenario, seed: u64) -> Self {
        let invariants: Invariants = peerglass_catalog::invariants("all").expect("all laws");
        Self::under(Some(&invariants), scenario, seed)
    }

    /// Runs the scenario `text` with `count` seeds, without invariants, which is faster.
    pub(crate) fn sample(text: &str, count: u64) -> Vec<Self> {
        let scenario = parse(text).expect("a valid scenario");
        let runs = (0..count).map(|seed| Self::under(None, &scenario, seed));
        runs.collect()
    }

    fn under(invariants: Option<&Invariants>, scenario: &Scenario, seed: u64) -> Self {
        let run = scenario.clone().start(seed, Box::new(Off), invariants);
        let mut run = run.expect("a valid scenario");
        assert_eq!(run.run(1, &mut |_| true), None, "seed {seed}");
        let findings = run.findings();
        let numbers = Numbers::of(&serde_json::to_value(&findings).expect("JSON"));
        for expectation in &scenario.expect {
            let unmet = expectation.judge(&numbers).expect("a known figure");
            assert_eq!(unmet.map(|it| it.to_string()), None, "{findings}");
        }
        Self(numbers)
    }

    #[track_caller]
    pub(crate) fn get(&self, path: &str) -> f64 {
        let found = self.0.iter().find(|(name, _)| *name == path);
        found.unwrap_or_else(|| panic!("no {path} in {self:?}")).1
    }
}

/// Checks the expectations of each variant of a lab. Invariants are off, because a variant may
/// plant a bug.
pub(crate) fn run_variants(name: &str) {
    let experiment = Experiment::load_about(&lab(name), peerglass_catalog::protocols());
    for variant in experiment.expect("a valid lab").variants {
        println!("{name}: {}", variant.name);
        Figures::under(None, &variant.scenario, variant.scenario.seed);
    }
}

/// Injects random faults as `peerglass hunt` does, and returns the invariant that the first failing
/// seed violates.
pub(crate) fn hunt(text: &str, seeds: u64) -> Option<&'static str> {
    let most = 8;
    let byzantine = false;
    let scenario = parse(text).expect("a valid scenario");
    let hunt = Hunt::new(scenario, Invariants::all(), Drawing { most, byzantine });
    let seeds = 0..sized(seeds, 10 * seeds);
    let outcome = hunt.expect("no content").run(seeds, 1, false, &());
    let found = outcome.expect("valid faults").found.pop()?;
    println!("{}", found.violation);
    Some(found.violation.law)
}

/// Asserts that each of `values`, such as `alpha = 1`, is refused with an error that names its key.
pub(crate) fn refuses(protocol: &str, values: &[&str]) {
    for value in values {
        let text = format!("protocol = '{protocol}'\npeers = 9\nduration = '1 min'");
        let error = parse(&format!("{text}\n[{protocol}]\n{value}")).expect_err(value);
        let key = value.split(' ').next().expect("a key");
        assert!(error.contains(&format!("`{key}` must be")), "{error}");
    }
}

/// A quantity, its value in theory, the formula and its source.
pub(crate) type Theory = (&'static str, f64, &'static str, &'static str);

/// Prints how the figure `path` of independent runs compares with theory, and fails unless the two
/// agree. `docs/theory.md` explains the tolerances.
#[track_caller]
pub(crate) fn claim(runs: &[Figures], path: &str, theory: Theory, tolerance: Tolerance) {
    let values: Vec<f64> = runs.iter().map(|run| run.get(path)).collect();
    let confidence = match tolerance {
        Tolerance::Inside { .. } => 0.999,
        Tolerance::Within(_) => 0.99,
    };
    let (quantity, theory, formula, source) = theory;
    let comparison = Comparison {
        quantity: quantity.to_owned(),
        simulated: t_interval(&values, confidence).expect("several runs"),
        theory,
        formula,
        source,
    };
    println!("{comparison}");
    assert!(comparison.holds(tolerance), "{comparison}: {tolerance:?}");
}
