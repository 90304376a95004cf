//! The tests of the workspace: built by cargo, and run as many programs at once as there are cores.
//!
//! `cargo test` runs one after the other, and many wait for sockets and disks while a core is idle.

use std::collections::VecDeque;
use std::io::{BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Instant;

use cargo_metadata::Message;

use super::tally::Tally;
use crate::tools::{self, Failure};

/// A test program, and the folder of its package, where it runs.
pub(crate) struct Program {
    file: PathBuf,
    folder: PathBuf,
}

/// Runs the programs that were `built`, and the examples in the documentation.
pub(crate) fn check(
    built: Result<VecDeque<Program>, Failure>,
    skips: &Path,
) -> Result<Tally, Failure> {
    println!("== the workspace");
    std::fs::create_dir_all(tools::target_dir())
        .and_then(|()| std::fs::write(skips, ""))
        .map_err(|why| format!("cannot write {}: {why}", skips.display()))?;
    let programs = match built {
        Ok(programs) => Mutex::new(programs),
        Err(why) => {
            let mut tally = Tally::default();
            tally.fail(why);
            return Ok(tally);
        }
    };
    let tally = Mutex::new(Tally::default());
    let cores = thread::available_parallelism().map_or(1, usize::from);
    thread::scope(|scope| {
        for _ in 0..cores {
            scope.spawn(|| {
                while let Some(program) = with(&programs, VecDeque::pop_front) {
                    let said = program.run(skips);
                    with(&tally, |tally| hear(tally, &program, said));
                }
            });
        }
    });
    let mut tally = with(&tally, std::mem::take);
    // Only examples have a file's name in theirs. With `--doc` cargo would share other crates between
    // macros and programs than it did above, and build nearly everything again.
    let mut examples = tools::cargo(&[
        "test",
        "--workspace",
        "--quiet",
        "--no-fail-fast",
        "--",
        ".rs",
    ]);
    let fine = tools::aloud(&mut examples, |line| tally.hear(line))?;
    if !fine && tally.failed == 0 {
        tally.fail("cargo stopped before the examples in the documentation did".to_owned());
    }
    let skipped = std::fs::read_to_string(skips).unwrap_or_default();
    tally.set_aside(&skipped.lines().collect::<Vec<_>>(), tools::in_ci());
    Ok(tally)
}

fn with<T, R>(shared: &Mutex<T>, act: impl FnOnce(&mut T) -> R) -> R {
    act(&mut shared.lock().unwrap_or_else(PoisonError::into_inner))
}

/// Has cargo build the test programs, in its order.
pub(crate) fn build() -> Result<VecDeque<Program>, Failure> {
    let mut command = tools::cargo(&[
        "test",
        "--workspace",
        "--no-run",
        "--message-format=json-render-diagnostics",
    ]);
    let blame = |why: std::io::Error| format!("cannot build the tests: {why}");
    let mut child = command.stdout(Stdio::piped()).spawn().map_err(blame)?;
    let said = child.stdout.take().into_iter();
    let messages = said.flat_map(|said| Message::parse_stream(BufReader::new(said)));
    let programs = messages.filter_map(|message| match message {
        Ok(Message::CompilerArtifact(made)) if made.profile.test => Some(Program {
            file: made.executable?.into(),
            folder: made.manifest_path.parent()?.into(),
        }),
        _ => None,
    });
    let programs = programs.collect();
    match child.wait().map_err(blame)?.success() {
        true => Ok(programs),
        false => Err("cannot build the tests: see above".to_owned()),
    }
}

/// What a program said, and whether it ended well.
struct Said {
    text: Vec<u8>,
    is_fine: bool,
    seconds: f64,
}

impl Program {
    fn run(&self, skips: &Path) -> Result<Said, std::io::Error> {
        let begun = Instant::now();
        let mut command = Command::new(&self.file);
        command
            .current_dir(&self.folder)
            .env("CARGO_MANIFEST_DIR", &self.folder)
            .env("PEERGLASS_SKIPS", skips)
            .stdin(Stdio::null());
        if tools::in_ci() && std::env::var_os("PROPTEST_RNG_SEED").is_none() {
            // Here properties explore; in CI they try the same cases every time.
            command.env("PROPTEST_RNG_SEED", "1");
        }
        let output = command.output()?;
        let mut text = output.stdout;
        if !output.status.success() {
            text.extend(output.stderr);
            text.extend(format!("it ended with {}\n", output.status).bytes());
        }
        Ok(Said {
            text,
            is_fine: output.status.success(),
            seconds: begun.elapsed().as_secs_f64(),
        })
    }
}

/// Shows what a program said and adds it up.
fn hear(tally: &mut Tally, program: &Program, said: Result<Said, std::io::Error>) {
    let name = program.file.file_name().unwrap_or_default();
    let name = name.to_string_lossy();
    let failed = tally.failed;
    let is_fine = match said {
        Ok(said) => {
            println!("\n-- {name}, {:.1} s", said.seconds);
            // Where nobody reads any more, there is nobody to tell.
            let _ = std::io::stdout().write_all(&said.text);
            let text = String::from_utf8_lossy(&said.text);
            text.lines().for_each(|line| tally.hear(line));
            said.is_fine
        }
        Err(why) => {
            println!("\ncannot start {name}: {why}");
            false
        }
    };
    if !is_fine && tally.failed == failed {
        tally.fail(format!("{name} stopped before its tests did"));
    }
}
