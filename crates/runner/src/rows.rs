//! [`Rows`]: the runs of an experiment, stored in a directory as they finish.
//!
//! | file | holds |
//! |---|---|
//! | `runs.jsonl` | one line per run, so that an interrupted experiment can resume |
//! | `runs.csv`, `runs.parquet` | all runs as a table, once the experiment is complete |
//! | `scenarios/` | a scenario file for each variant, to repeat its runs one by one |

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io::{BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use peerglass_archive::{Cells, Grid, WholeFile};
use peerglass_core::internal::text_input;
use peerglass_core::plain::one_line;
use peerglass_core::text;
use peerglass_lab::experiment::{Experiment, Row};

use crate::error::{Doing, Input, RunError};

/// The file with one line per run.
const LINES: &str = "runs.jsonl";

/// The runs of an experiment on disk.
#[derive(Debug)]
pub struct Rows {
    path: PathBuf,
    file: File,
}

impl Rows {
    /// Opens the runs in `dir` for appending, and creates the directory if necessary.
    ///
    /// # Errors
    ///
    /// Fails if the directory or its file of runs cannot be written.
    pub fn open(dir: &Path) -> Result<Self, RunError> {
        let path = dir.join(LINES);
        let open = || {
            fs::create_dir_all(dir)?;
            // Rows are appended in UTF-8, and an editor may have saved the file in UTF-16.
            if let Ok(bytes) = fs::read(&path)
                && let Some(text) = text::decode(&bytes).filter(|text| text.as_bytes() != bytes)
            {
                WholeFile::write(&path, &text)?;
            }
            let mut options = OpenOptions::new();
            let mut file = options.create(true).append(true).read(true).open(&path)?;
            // The last line may be incomplete if the process was killed.
            let mut last = *b"\n";
            if file.seek(SeekFrom::End(0))? > 0 {
                file.seek(SeekFrom::End(-1))?;
                file.read_exact(&mut last)?;
            }
            if last != *b"\n" {
                file.write_all(b"\n")?;
            }
            Ok::<_, std::io::Error>(file)
        };
        let file = open().doing(|| format!("write {}", one_line(path.display())))?;
        Ok(Self { path, file })
    }

    /// Appends a run. Each row is a single write, so a killed process leaves complete lines.
    ///
    /// # Errors
    ///
    /// Fails if the row cannot be written.
    pub fn add(&mut self, row: &Row) -> Result<(), RunError> {
        let doing = || format!("write {}", one_line(self.path.display()));
        let mut line = serde_json::to_vec(row).doing(doing)?;
        line.push(b'\n');
        self.file.write_all(&line).doing(doing)
    }

    /// Reads the runs in `dir`. A truncated line is skipped, so that run is repeated.
    ///
    /// # Errors
    ///
    /// Fails if the file of runs is missing or cannot be read.
    pub fn read(dir: &Path) -> Result<Vec<Row>, RunError> {
        let path = dir.join(LINES);
        let doing = || format!("read the runs in {}", one_line(path.display()));
        let file = File::open(&path).blaming_input(doing)?;
        let mut rows = Vec::new();
        for line in text_input::Decoder::new(BufReader::new(file)).lines() {
            rows.extend(serde_json::from_str::<Row>(&line.doing(doing)?));
        }
        Ok(rows)
    }

    /// Writes the table of all runs, and a scenario file for each variant. Returns the paths of the
    /// scenario files.
    ///
    /// # Errors
    ///
    /// Fails if a file cannot be written.
    pub fn write_results(
        dir: &Path,
        experiment: &Experiment,
        rows: &[Row],
    ) -> Result<Vec<PathBuf>, RunError> {
        Self::write_table(dir, rows)?;
        let scenarios = dir.join("scenarios");
        let mut files = Vec::new();
        for (variant, number) in experiment.variants.iter().zip(1..) {
            let file = scenarios.join(format!("{number}-{}.toml", slug(&variant.name)));
            let doing = || format!("write {}", one_line(file.display()));
            fs::create_dir_all(&scenarios).doing(doing)?;
            let text = variant.scenario.moved_to(&file).to_toml();
            WholeFile::write(&file, &text.doing(doing)?).doing(doing)?;
            files.push(file);
        }
        Ok(files)
    }

    /// Writes the table of all runs.
    ///
    /// # Errors
    ///
    /// Fails if a file cannot be written.
    pub fn write_table(dir: &Path, rows: &[Row]) -> Result<(), RunError> {
        let table = table(rows);
        let csv = dir.join("runs.csv");
        WholeFile::write(&csv, &table.csv())
            .doing(|| format!("write {}", one_line(csv.display())))?;
        let parquet = dir.join("runs.parquet");
        let write = || {
            let mut file = WholeFile::replacing(&parquet)?;
            table.parquet(&mut file)?;
            file.keep()
        };
        write().doing(|| format!("write {}", one_line(parquet.display())))
    }
}

/// Converts a variant's name into a file name.
fn slug(name: &str) -> String {
    let letter = |c: char| if c.is_alphanumeric() { c } else { '-' };
    name.chars().take(40).map(letter).collect()
}

/// Builds a table with a row for each run, and a column for each setting and metric.
fn table(rows: &[Row]) -> Grid {
    let settings: BTreeSet<&String> = rows.iter().flat_map(|row| row.setting.keys()).collect();
    // A run's metrics repeat its seed and settings, which already have columns.
    let is_new = |name: &&String| *name != "seed" && !settings.contains(name);
    let numbers = rows.iter().flat_map(|row| row.numbers.keys());
    let numbers: BTreeSet<&String> = numbers.filter(is_new).collect();
    let variants = rows.iter().map(|row| row.variant.clone()).collect();
    let seeds = rows.iter().map(|row| row.seed).collect();
    let mut table = Grid::default()
        .with("variant", Cells::Texts(variants))
        .with("seed", Cells::Counts(seeds));
    for name in settings {
        let values = || rows.iter().map(|row| row.setting.get(name));
        let all_numbers = values().map(|value| value.and_then(|value| value.parse().ok()));
        let all_numbers: Vec<Option<f64>> = all_numbers.collect();
        let cells = if all_numbers.iter().all(Option::is_some) {
            Cells::Numbers(all_numbers)
        } else {
            Cells::Texts(
                values()
                    .map(|value| value.cloned().unwrap_or_default())
                    .collect(),
            )
        };
        table = table.with(name, cells);
    }
    for name in numbers {
        let values = rows.iter().map(|row| row.numbers.get(name).copied());
        table = table.with(name, Cells::Numbers(values.collect()));
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(seed: u64) -> Row {
        Row {
            engine: "1".to_owned(),
            scenario: "2".to_owned(),
            variant: "a \"b\"".to_owned(),
            setting: [("loss".to_owned(), "0.1".to_owned())].into(),
            seed,
            numbers: [("hops".to_owned(), 2.5)].into(),
        }
    }

    #[test]
    fn a_line_that_was_cut_off_costs_no_other_run() {
        let dir = tempfile::tempdir().unwrap();
        Rows::open(dir.path()).unwrap().add(&row(1)).unwrap();
        let file = dir.path().join(LINES);
        let whole = fs::read(&file).unwrap();
        fs::write(&file, [&whole[..], &whole[..20]].concat()).unwrap();
        Rows::open(dir.path()).unwrap().add(&row(2)).unwrap();
        assert_eq!(Rows::read(dir.path()).unwrap(), [row(1), row(2)]);
    }

    #[test]
    fn the_table_has_a_column_for_each_setting_and_number() {
        let dir = tempfile::tempdir().unwrap();
        Rows::write_table(dir.path(), &[row(1)]).unwrap();
        let table = fs::read_to_string(dir.path().join("runs.csv")).unwrap();
        let expected = "\"variant\",\"seed\",\"loss\",\"hops\"\r\n\"a \"\"b\"\"\",1,0.1,2.5\r\n";
        assert_eq!(table, expected);
    }
}
