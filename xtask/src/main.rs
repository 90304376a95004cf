//! The project's own tasks: `cargo xtask check`, `test`, `dist` and the others in [`HELP`].
//!
//! A task is a plain function that starts ordinary tools (cargo, rustfmt, clippy) and evaluates
//! their output; nothing here is needed to build or use Peerglass. A check that needs no tool
//! (layering, lengths, words) is a pure function over data, with tests that feed it bad data to
//! prove that it can fail.

mod bench;
mod check;
mod compat;
mod coverage;
mod fuzz;
mod manual;
mod notices;
mod platforms;
mod release_check;
mod subcommands;
mod test;
mod tools;

use std::process::ExitCode;

const HELP: &str = "\
The project's own tasks. Run them from anywhere inside the repository.

  cargo xtask check [NAME…]
      Everything that can be judged without running a test: layering, licences, lengths, words,
      links and commands in Markdown, formats, ruff, pyright, ESLint, actionlint and clippy.
      Names choose: `cargo xtask check layers words`. The slow checks run only by name: `docs`
      (rustdoc), `lab-only`, and `platforms` and `python-platforms` (types on other platforms).
  cargo xtask test [--beds | --long] [--changed | NAME…] [-k TEXT] [--seed N] [--no-run]
      The tests that need only Rust, Python and Node. Ends with `N passed, N failed`.
      --beds     Instead, the tests with BlueZ, Tor, nginx, Kotlin, Kubo, Helia and the browser.
      --long     Adds the slowest tests and those with the last release, and uses full sizes.
      --changed  Only the tests that uncommitted changes can affect, also in dependent crates.
      NAME       Only a crate (`kad`), `rust`, `python`, or a Python test file or notebook.
      -k TEXT    Only the tests whose name contains TEXT.
      --seed N   Repeats the seeds of a round of `explore`.
      --no-run   Only installs and builds what the tests need.
  cargo xtask test --python-coverage
      The Python tests, which must run 95 % of the package's lines.
  cargo xtask explore MINUTES [--beds | --long] [--changed | NAME…] [-k TEXT]
      Runs the generated tests, property tests and fuzz targets on new seeds, and starts further
      rounds for MINUTES. A failure prints its command, and becomes a test in xtask/seeds.txt.
  cargo xtask release-check [PART…]
      Everything that a release must pass, except what has passed on this source tree. Takes hours.
      The parts are gate, rustdoc, types, beds, python-coverage, long-rust, long-python, coverage,
      site and platforms.
  cargo xtask dist [--profile NAME] [TARGET…]
      Builds wheels, archives and checksums into target/release-files. `--help` names the targets.
  cargo xtask test --platforms [TARGET…] [-k WORDS]
      Installs those files in fresh environments and runs user journeys, also under Wine and qemu,
      and in Pyodide.
  cargo xtask notices
      Updates THIRD-PARTY-NOTICES.txt after a change of dependencies.
  cargo xtask site
      Builds the manual and the playground into target/site, for any static host.
  cargo xtask manual
      Builds the manual with rustdoc into target/manual. `check manual` builds the pages alone.
  cargo xtask coverage
      How many lines of each crate up to the lab its tests and theirs run: 95 in 100, or it fails.
      Installs cargo-llvm-cov below the target folder, and builds everything anew there.
  cargo xtask fuzz [TARGET] [--seconds N]
      Feeds every decoder (or one) with mutated bytes, 30 seconds each. `--list` names them.
  cargo xtask bench [sim|glass|transfer|links|swarm|idle|predict]
      Benchmarks of the simulator, of recording, of file transfer on loopback, over long, lossy
      links and in swarms, of an idle daemon, and of the simulator's error against real nodes. The
      last four need Linux, and all of those but `idle` need root, ip and cc; `links` also needs
      micromamba.
  cargo xtask compat [--no-run]
      Whether the releases' Rust programs compile, no library breaks its released API, and new
      public types can grow. Takes minutes. --no-run only installs cargo-semver-checks.

A first change usually goes: edit, `cargo xtask test --changed`, `cargo xtask check`, commit.
CI's gate runs test, check and compat. The rules behind the checks are in CONTRIBUTING.md.
";

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    let task = arguments.next().unwrap_or_else(|| "help".to_owned());
    let rest: Vec<String> = arguments.collect();
    // The scripts behind these two have their own help.
    let is_script = task == "dist" || rest.iter().any(|it| it == "--platforms");
    let wants_help = task == "help" || std::env::args().any(|it| it == "--help" || it == "-h");
    let done = match task.as_str() {
        _ if std::env::var_os(compat::rustdoc::AS_WRAPPER).is_some() => compat::rustdoc::wrap(),
        _ if wants_help && !is_script => {
            print!("{HELP}");
            Ok(())
        }
        "check" => check::run(&rest),
        "test" => test::run(&rest),
        "explore" => test::explore::run(&rest),
        "release-check" => release_check::run(&rest),
        "dist" => platforms::dist(&rest),
        "notices" => notices::run(&rest),
        "site" => platforms::site(&rest),
        "manual" => manual::run(&rest),
        "coverage" => coverage::run(&rest),
        "fuzz" => fuzz::run(&rest),
        "bench" => bench::run(&rest),
        "compat" => compat::run(&rest),
        other => Err(format!(
            "there is no task `{other}`: `cargo xtask` lists them"
        )),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("xtask: {why}");
            ExitCode::FAILURE
        }
    }
}
