//! Paths on a command line of Windows, whose shells pass `~` and wildcards on unexpanded.

use std::path::{Component, PathBuf};

use clap::builder::{PathBufValueParser, TypedValueParser, ValueParser};
use clap::{Arg, Command};

/// Makes each path argument of `command` and its subcommands expand `~`, and explain the characters
/// that a shell has left in it.
pub(crate) fn for_windows(command: Command) -> Command {
    let adapt = |argument: Arg| {
        if argument.get_value_parser().type_id() != ValueParser::path_buf().type_id() {
            return argument;
        }
        let parser = PathBufValueParser::new().map(with_home);
        match argument.get_id().as_str() {
            // This argument may name stored content, whose names may contain quotes and wildcards.
            "what" => argument.value_parser(parser),
            _ => argument.value_parser(parser.try_map(checked)),
        }
    };
    command.mut_args(adapt).mut_subcommands(for_windows)
}

/// Replaces a first component `~` with the home directory.
pub(crate) fn with_home(path: PathBuf) -> PathBuf {
    // `Path::strip_prefix` would drop a final separator, which marks a directory.
    let rest = path.to_str().and_then(|text| text.strip_prefix('~'));
    match (rest, std::env::home_dir()) {
        (Some(rest), Some(home)) if path.starts_with("~") => {
            home.join(rest.trim_start_matches(std::path::is_separator))
        }
        _ => path,
    }
}

fn checked(path: PathBuf) -> Result<PathBuf, &'static str> {
    // The prefix `\\?\` is not a file name.
    let has = |symbol: char| {
        path.components().any(
            |it| matches!(it, Component::Normal(name) if name.to_string_lossy().contains(symbol)),
        )
    };
    if has('"') {
        return Err(
            "a name cannot contain a quote on Windows. A backslash before a closing quote \
                    causes this: leave out that backslash",
        );
    }
    if has('*') || has('?') {
        return Err(
            "a name cannot contain * or ? on Windows, and wildcards are not expanded: name \
                    each file, or write (Get-Item PATTERN) in PowerShell",
        );
    }
    Ok(path)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::program::Cli;

    fn parse(line: &str) -> Result<clap::ArgMatches, clap::Error> {
        let words = ["peerglass"].into_iter().chain(line.split(' '));
        let mut given = for_windows(Cli::command()).try_get_matches_from(words)?;
        Ok(given.remove_subcommand().unwrap().1)
    }

    #[test]
    fn a_tilde_is_the_home_directory_in_paths_only() {
        let videos = std::env::home_dir().unwrap().join("Videos/");
        for (typed, meant) in [
            ("~/Videos/", videos),
            ("~a", "~a".into()),
            ("./~", "./~".into()),
        ] {
            let given = parse(&format!("get pg1 ~ --out={typed}")).unwrap();
            let out = given.get_one::<PathBuf>("out").unwrap();
            assert_eq!(out.as_os_str(), meant.as_os_str());
            assert_eq!(given.get_one::<String>("inside").unwrap(), "~");
        }
    }

    #[test]
    fn wildcards_and_stray_quotes_are_explained() {
        for (line, cause) in [
            ("share dir/*.jpg", "wildcards"),
            ("mix init dir\" --address a:1", "closing quote"),
        ] {
            let error = parse(line).unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
        parse("share --text why?").unwrap();
        parse("retrieve copy/why?").unwrap();
    }
}
