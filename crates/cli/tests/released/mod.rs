//! Data stored by a released version opens intact in this one. `released/COMMIT` at the root holds
//! samples, and its README has the expected results.

mod fifth;
mod first;
mod fourth;
mod second;
mod sixth;
mod third;

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::support::{Ended, Home};
use serde_json::Value;

/// The samples of the release with this commit.
struct Release(&'static str);

impl Release {
    fn file(&self, name: &str) -> String {
        let package = env!("CARGO_MANIFEST_DIR");
        format!("{package}/../../released/{}/{name}", self.0)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.file(name)).unwrap()
    }

    fn json(&self, name: &str) -> Value {
        serde_json::from_str(&self.read(name)).unwrap()
    }

    /// Returns the stem and the path of each file in `folder` whose name ends with `end`.
    fn ending(&self, folder: &str, end: &str) -> Vec<(String, PathBuf)> {
        let mut found: Vec<_> = fs::read_dir(self.file(folder))
            .unwrap()
            .filter_map(|entry| {
                let path = entry.unwrap().path();
                let name = path.file_name()?.to_str()?.strip_suffix(end)?.to_owned();
                Some((name, path))
            })
            .collect();
        found.sort();
        assert!(!found.is_empty(), "{folder} has no {end}");
        found
    }

    /// Runs a command on stored runs.
    fn of_runs(&self, home: &Home, command: &str, runs: &[&str], more: &[&str]) -> Ended {
        let runs: Vec<String> = runs
            .iter()
            .map(|run| self.file(&format!("runs/{run}")))
            .collect();
        let runs: Vec<&str> = runs.iter().map(String::as_str).collect();
        home.run(&[&[command], &runs[..], more].concat()).fine()
    }

    /// Checks `inspect` of every stored run against the release's output.
    fn inspects_as_it_did(&self, home: &Home) {
        for (run, reported) in self.ending("runs", ".inspect.json") {
            let shown = self.of_runs(home, "inspect", &[&run], &["--json"]);
            lines_say_all(&shown.out, &fs::read_to_string(reported).unwrap(), &run);
        }
    }

    /// Checks every record of every stored run against the release's output.
    fn has_its_records(&self, home: &Home) {
        for (run, file) in self.ending("runs", ".jsonl") {
            // Real peers were recorded as JSON Lines alone.
            let run = if run == "real" { "real.jsonl" } else { &run };
            let shown = self.of_runs(home, "inspect", &[run], &["--as", "jsonl"]);
            lines_say_all(&shown.out, &fs::read_to_string(file).unwrap(), run);
        }
    }

    /// Like `has_its_records`, for output that is stored with gzip.
    fn has_its_compressed_records(&self, home: &Home) {
        for (run, file) in self.ending("runs", ".jsonl.gz") {
            let released = Command::new("gzip").arg("-dc").arg(file).output().unwrap();
            let shown = self.of_runs(home, "inspect", &[&run], &["--as", "jsonl"]);
            lines_say_all(&shown.out, str::from_utf8(&released.stdout).unwrap(), &run);
        }
    }

    /// Checks a new replay of `run` against the release's.
    fn has_the_replay(&self, run: &str, replay: Value) {
        let released = self.json(&format!("runs/{run}.replay.json"));
        says_all(&by_column(replay), &by_column(released), run);
    }

    /// Checks the exit code and the verdict of `history` against the release's.
    fn judges_its_history(&self, name: &str, model: &str, code: i32) {
        let file = self.file(&format!("histories/{name}"));
        let ran = Home::new().run(&["history", &file, "--model", model, "--json"]);
        assert_eq!(ran.code, Some(code), "{ran:?}");
        let (stem, _) = name.split_once('.').unwrap();
        let mut released = self.json(&format!("histories/{stem}.json"));
        for anomaly in released["anomalies"].as_array_mut().unwrap() {
            // The wording may change.
            anomaly.as_object_mut().unwrap().remove("explanation");
        }
        says_all(&ran.json(), &released, name);
    }

    /// Checks that every scenario meets its expectations and keeps the fields of its summary.
    fn runs_its_scenarios(&self, home: &Home) {
        for (name, file) in self.ending("scenarios", ".toml") {
            let ran = home.run(&["sim", file.to_str().unwrap(), "--json"]).fine();
            let released = self.json(&format!("runs/{name}/summary.json"));
            has_fields(&ran.json(), &released, &name);
        }
    }
}

/// Keys each table's cells by their position: the format allows new columns after the old ones.
fn by_column(mut replay: Value) -> Value {
    let keyed = |row: &mut Value| {
        let cells = row.as_array().unwrap().iter().cloned().enumerate();
        *row = cells.map(|(at, cell)| (at.to_string(), cell)).collect();
    };
    for table in replay["tables"].as_object_mut().unwrap().values_mut() {
        keyed(&mut table["columns"]);
        let rows = table["rows"].as_array_mut().unwrap();
        rows.iter_mut().for_each(keyed);
    }
    replay
}

/// Checks that `new` has every field of `old`, whatever its value. Counts of messages, drops and
/// operations exist only for what happened in a run.
#[track_caller]
fn has_fields(new: &Value, old: &Value, at: &str) {
    for (key, old) in old.as_object().into_iter().flatten() {
        let at = format!("{at}.{key}");
        let new = new.get(key).unwrap_or_else(|| panic!("{at} is gone"));
        if !new.is_null() && !["messages", "dropped"].contains(&key.as_str()) {
            has_fields(new, old, &at);
        }
    }
}

/// Asserts that `new` contains everything in `old`. It may have more fields.
#[track_caller]
fn says_all(new: &Value, old: &Value, at: &str) {
    match (new, old) {
        (Value::Object(new), Value::Object(old)) => {
            for (key, old) in old {
                let at = format!("{at}.{key}");
                // Release 3337040 measured `completeness` against k = 20, not the scenario's k.
                if key != "completeness" {
                    says_all(new.get(key).unwrap_or(&Value::Null), old, &at);
                }
            }
        }
        (Value::Array(new), Value::Array(old)) => {
            assert_eq!(new.len(), old.len(), "{at}");
            for (number, (new, old)) in new.iter().zip(old).enumerate() {
                says_all(new, old, &format!("{at}[{number}]"));
            }
        }
        // JSON has one type of number: 7 is 7.0.
        _ if new.is_f64() => assert_eq!(new.as_f64(), old.as_f64(), "{at}"),
        _ => assert_eq!(new, old, "{at}"),
    }
}

/// Like `says_all`, for JSON Lines.
#[track_caller]
fn lines_say_all(new: &str, old: &str, at: &str) {
    let parse = |text: &str| -> Vec<Value> {
        let lines = text.lines().filter(|line| !line.is_empty());
        lines
            .map(|line| serde_json::from_str(line).unwrap())
            .collect()
    };
    says_all(&parse(new).into(), &parse(old).into(), at);
}
