//! The `peerglass` command: a thin layer over the library. Parse, resolve, call, print.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches};
use peerglass_core::internal::redact;
use peerglass_core::plain::{is_obeyed, lines, one_line};
use peerglass_files::internal::{Collection, ErrorExt};

use crate::failure::{Code, Failure};
use crate::invocation::{self, Host};
use crate::output::{self, Output};
use crate::program::{Cli, Command};
use crate::{commands, flags, help, limits, panics, paths, platform, routers, suggestions};

/// Runs the command in a Python process, which must exit afterwards.
///
/// `arguments` start with the program's name, the interpreter `python` starts the program again
/// with the arguments `restart`, and `extension` is the file that contains this code.
pub fn main_in_python(
    arguments: Vec<OsString>,
    python: PathBuf,
    restart: Vec<OsString>,
    extension: PathBuf,
) -> ExitCode {
    let host = Host {
        arguments,
        python,
        restart,
        extension,
    };
    if host.register() {
        return main();
    }
    let why = "this process has run one already: start each command in a new process";
    output::error(&Failure::new(Code::Failed, "run the command", why));
    ExitCode::FAILURE
}

/// Runs the command line of this process.
pub fn main() -> ExitCode {
    platform::with_resources(parse_and_run)
}

/// Returns the definition of the command line on this system.
fn definition() -> clap::Command {
    help::by_task(match cfg!(windows) {
        true => paths::for_windows(Cli::command()),
        false => Cli::command(),
    })
}

fn parse_and_run() -> ExitCode {
    flags::define(definition);
    let given = definition().try_get_matches_from(invocation::arguments());
    let ended = match given.and_then(|given| Cli::from_arg_matches(&given)) {
        Ok(cli) => run(&cli),
        Err(usage) => match commands::python::misplaced_invariant(&usage) {
            Some(failure) => Err(failure),
            None => print_usage(&suggestions::with_synonym(usage)),
        },
    };
    match ended {
        Ok(code) => code,
        Err(failure) => {
            // `Unheard` means that standard output was closed, as by `| head`.
            if failure.code() != Code::Unheard {
                output::error(&failure);
            }
            failure.code().into()
        }
    }
}

/// Prints the help or a usage error. The parser prints an error itself only if it has no secret,
/// and no argument has a terminal control character (`is_obeyed`).
fn print_usage(usage: &clap::Error) -> Result<ExitCode, Failure> {
    if !usage.use_stderr() {
        output::check_write(usage.print())?;
    } else {
        let arguments = output::arguments();
        let safe = safe_text(usage, &arguments);
        if safe == usage.to_string() && !arguments.iter().any(|it| it.contains(is_obeyed)) {
            let _ = usage.print();
        } else {
            eprint!("{safe}");
        }
    }
    Ok(ExitCode::from(u8::try_from(usage.exit_code()).unwrap_or(2)))
}

/// Returns the text of an error without control characters and secrets.
fn safe_text(error: &clap::Error, arguments: &[String]) -> String {
    let text = in_one_line(error.to_string(), arguments);
    redact::quoting(lines(text), &arguments.join(" "))
}

/// Escapes the control characters of `arguments` where `text` quotes them. A pasted argument may
/// come from an untrusted source.
fn in_one_line(text: String, arguments: &[String]) -> String {
    arguments.iter().fold(text, |text, argument| {
        let value = argument.split_once('=').map_or("", |(_, value)| value);
        [argument.as_str(), value]
            .into_iter()
            .filter(|part| part.contains(is_obeyed))
            .fold(text, |text, part| {
                let shown = one_line(part).to_string();
                text.replace(part, &shown)
                    .replace(&without_colours(part), &shown)
            })
    })
}

/// Strips colour escape sequences, as the command-line parser does.
fn without_colours(text: &str) -> String {
    let mut left = String::new();
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        if c != '\x1b' {
            left.push(c);
        } else if chars.next() == Some('[') {
            chars.find(|c| ('\x40'..='\x7e').contains(c));
        }
    }
    left
}

fn run(cli: &Cli) -> Result<ExitCode, Failure> {
    let output = Output { json: cli.json };
    match &cli.command {
        Command::Sim(args) => panics::catch_in_simulation(|| commands::sim::run(args, output)),
        Command::Compare(args) => panics::catch_in_simulation(|| {
            commands::compare::run(args, output).map(|()| ExitCode::SUCCESS)
        }),
        Command::Assignment(args) => {
            commands::python::run(&["peerglass", "assignment"], args, "work on an assignment")
        }
        Command::Course(args) => {
            commands::python::run(&["peerglass.course"], args, "run the course")
        }
        Command::Examples(args) => {
            commands::examples::run(args, output).map(|()| ExitCode::SUCCESS)
        }
        Command::Check(args) => panics::catch_in_simulation(|| commands::check::run(args, output)),
        Command::Recheck(args) => commands::recheck::run(args, output),
        Command::Hunt(args) => panics::catch_in_simulation(|| commands::hunt::run(args, output)),
        Command::Inspect(args) => commands::inspect::run(args, output).map(|()| ExitCode::SUCCESS),
        Command::Diff(args) => commands::diff::run(args, output).map(|()| ExitCode::SUCCESS),
        Command::Merge(args) => commands::merge::run(args, output).map(|()| ExitCode::SUCCESS),
        Command::Topology(args) => {
            commands::topology::run(args, output).map(|()| ExitCode::SUCCESS)
        }
        Command::Trace(args) => commands::trace::run(args, output).map(|()| ExitCode::SUCCESS),
        Command::Completions(args) => {
            commands::install::completions(args, Cli::command()).map(|()| ExitCode::SUCCESS)
        }
        Command::Man(args) => {
            commands::install::man(args, Cli::command(), output).map(|()| ExitCode::SUCCESS)
        }
        Command::Config(args) => commands::config::run(args, output).map(|()| ExitCode::SUCCESS),
        Command::History(args) => commands::history::run(args, output),
        Command::Maelstrom(args) => commands::maelstrom::run(args, output),
        Command::Verify(args) => panics::catch_in_store(|| commands::verify::run(args, output)),
        _ => panics::catch_in_store(|| with_disk(cli, output).map(|()| ExitCode::SUCCESS)),
    }
}

/// Runs a command that uses a data directory.
fn with_disk(cli: &Cli, output: Output) -> Result<(), Failure> {
    match &cli.command {
        Command::List(args) if !args.near => {
            commands::shares::list(args.node.data_dir.as_deref(), output)
        }
        Command::Unshare(args) => commands::shares::forget(args, Collection::Shares, output),
        Command::Discard(args) => commands::shares::forget(args, Collection::Copies, output),
        Command::Unfollow(args) => commands::follow::unfollow(args, output),
        Command::Store(args) => commands::content::store(args, output),
        Command::Retrieve(args) => commands::content::retrieve(args, output),
        Command::Clean(args) => commands::bins::clean(args, output),
        Command::Undo(args) => commands::bins::undo(args, output),
        Command::Status(args) => commands::status::status(args, output),
        Command::Invite(args) => routers::invite(&args.file, output),
        Command::Limit(args) => limits::run(args, output),
        Command::Stop(args) => commands::status::stop(args, output),
        _ => run_nodes(cli, output),
    }
}

/// Runs a command that starts real nodes.
fn run_nodes(cli: &Cli, output: Output) -> Result<(), Failure> {
    // Huge pages add 20 to 30 MiB to each side of a transfer. Failing to disable them only costs
    // that memory.
    #[cfg(target_os = "linux")]
    let _ = nix::sys::prctl::set_thp_disable(true);
    if let Command::Chat(args) = &cli.command {
        commands::chat::prepare(args, output);
    }
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::new(Code::Failed, "start", error))?;
    let result = runtime.block_on(async {
        match &cli.command {
            Command::Demo(args) => commands::demo::run(args, output).await,
            Command::Share(args) => commands::share::run(args, output).await,
            Command::Get(args) => commands::get::run(args, output).await,
            Command::Collect(args) => commands::collect::run(args, output).await,
            Command::List(args) => commands::nearby::run(args, output).await,
            Command::Node(args) => commands::node::run(args, output).await,
            Command::Repair(args) => commands::repair::run(args, output).await,
            Command::Follow(args) => commands::follow::follow(args, output).await,
            Command::Doctor(args) => commands::doctor::run(args, output).await,
            Command::Search(args) => commands::search::run(args, output).await,
            Command::Chat(args) => commands::chat::run(args, output).await,
            Command::Mix(args) => commands::mix::run(args, output).await,
            // These run no nodes.
            _ => Ok(()),
        }
    });
    // Abandoned disk work must not delay the exit.
    runtime.shutdown_timeout(std::time::Duration::from_secs(1));
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &str = "Zq3x9KfT0aWm7Lc2VbN8sYhR";

    /// Returns the start of a command line for each option and argument of `command` and of its
    /// subcommands.
    fn openings(command: &clap::Command, start: &str) -> Vec<String> {
        let start = format!("{start} {}", command.get_name());
        let longs = command.get_arguments().filter_map(clap::Arg::get_long);
        let mut all: Vec<String> = longs.map(|long| format!("{start} --{long}")).collect();
        all.extend([format!("{start} a b"), format!("{start} a"), start.clone()]);
        all.extend(
            command
                .get_subcommands()
                .flat_map(|sub| openings(sub, &start)),
        );
        all
    }

    #[test]
    fn no_option_of_any_command_repeats_a_secret() {
        let mut program = Cli::command();
        let key = "k".repeat(43);
        let mut repeated = 0;
        for opening in openings(&program, "") {
            for secret in [
                format!("pgw1{key}{SECRET}"),
                format!("pgw1{key}{key}{SECRET}{key}"),
                format!("pga1{key} {SECRET}"),
                format!("http://mia:{SECRET}@proxy:3128"),
                format!("proxy:3128:mia:{SECRET}"),
                format!("wss://example.org/{SECRET}"),
            ] {
                let line = format!("{opening} {secret}");
                let arguments: Vec<String> = line.split_whitespace().map(String::from).collect();
                if let Err(error) = program.try_get_matches_from_mut(&arguments) {
                    repeated += usize::from(error.to_string().contains(SECRET));
                    let shown = safe_text(&error, &arguments);
                    assert!(!shown.contains(&SECRET[..8]), "{line}: {shown}");
                }
            }
        }
        assert!(repeated > 500, "the parser itself repeats only {repeated}");
    }
}
