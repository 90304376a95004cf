//! The end of a test run's output: what it cost, and what failed.

use std::time::Instant;

use super::tally::{Tally, excerpt};
use crate::tools::Failure;

/// The number of tests that are listed with their times.
const COSTLIEST: usize = 15;

#[derive(Default)]
pub(super) struct Report {
    total: Tally,
    /// A line with the times of each phase.
    phases: Vec<String>,
}

impl Report {
    pub(super) fn phase(&mut self, name: &str, run: impl FnOnce() -> Result<Tally, Failure>) {
        println!("== {name}");
        let (start, cpu_before) = (Instant::now(), cpu_seconds());
        match run() {
            Ok(tally) => self.total.add(tally),
            Err(why) => self.total.fail(format!("{name}: {why}")),
        }
        let cpu = cpu_seconds().zip(cpu_before);
        let cpu = cpu.map_or_else(String::new, |(now, before)| {
            format!("{:>6} CPU-s", now - before)
        });
        self.phases
            .push(format!("{:>6} s{cpu}  {name}", start.elapsed().as_secs()));
    }

    pub(super) fn has_failed(&self) -> bool {
        self.total.failed > 0
    }

    pub(super) fn finish(self) -> Result<(), Failure> {
        let costliest = self.total.costliest();
        if !costliest.is_empty() {
            println!("\nThe costliest tests (CONTRIBUTING.md has the budget):");
        }
        for (time, test) in costliest.iter().take(COSTLIEST) {
            println!("{:>6} s  {test}", time.as_secs());
        }
        println!("\n{}", self.phases.join("\n"));
        for (heading, lines) in &self.total.outputs {
            println!("\n{heading}\n{}", excerpt(lines));
        }
        for failure in &self.total.failures {
            println!("failed: {failure}");
        }
        for advice in &self.total.advice {
            println!("{advice}");
        }
        println!("{}", self.total);
        match self.total.failed {
            0 if self.total == Tally::default() => Err(
                "no test is selected: check the names and the text after -k. A slow test of a \
                 crate needs --long or --beds"
                    .to_owned(),
            ),
            0 => Ok(()),
            _ => Err("not every test passed".to_owned()),
        }
    }
}

/// Returns the CPU time of all child processes that have ended, on Linux.
fn cpu_seconds() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/stat").ok()?;
    // `cutime` and `cstime` of proc_pid_stat(5), in hundredths of a second.
    let times = status.rsplit_once(") ")?.1.split(' ').skip(13).take(2);
    Some(
        times
            .map(|it| it.parse::<u64>().ok())
            .sum::<Option<u64>>()?
            / 100,
    )
}
