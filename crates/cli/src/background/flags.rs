//! What this command line says of a node, for another program that is to run that node: the one in
//! the background, or the system's.
//!
//! It is read off the definition of the command line. So whatever `peerglass node` takes is passed
//! on, and there is no list of flags that one could be missing from.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, CommandFactory};

use crate::program::Cli;

/// What says how a node is started and where it lives, and not how it is.
const HOW: [&str; 4] = ["background", "detached", "service", "data_dir"];

/// The flags of this command line that `peerglass node` takes too, with paths that hold in every
/// directory.
pub(crate) fn of_this_command() -> Vec<OsString> {
    // It was understood once, or this program would have ended.
    let given: Option<ArgMatches> = Cli::command().try_get_matches().ok();
    given.as_ref().map(passed_on).unwrap_or_default()
}

fn passed_on(given: &ArgMatches) -> Vec<OsString> {
    let program = Cli::command();
    let (Some(node), Some((_, given))) = (program.find_subcommand("node"), given.subcommand())
    else {
        return Vec::new();
    };
    let typed = |id: &str| {
        given.ids().any(|known| known == id)
            && given.value_source(id) == Some(ValueSource::CommandLine)
    };
    let meant = node.get_arguments().filter(|argument| {
        let id = argument.get_id().as_str();
        typed(id) && !HOW.contains(&id)
    });
    meant.flat_map(|argument| words(argument, given)).collect()
}

/// The flag, once for each of its values.
fn words(argument: &Arg, given: &ArgMatches) -> Vec<OsString> {
    let id = argument.get_id().as_str();
    let flag = OsString::from(format!("--{}", argument.get_long().unwrap_or(id)));
    if !argument.get_action().takes_values() {
        return vec![flag];
    }
    let paths = given.try_get_many::<PathBuf>(id).ok().flatten();
    let values: Vec<OsString> = match paths {
        Some(paths) => paths
            .map(|path| std::path::absolute(path).unwrap_or_else(|_| path.clone()))
            .map(PathBuf::into_os_string)
            .collect(),
        None => given
            .get_raw(id)
            .into_iter()
            .flatten()
            .map(OsString::from)
            .collect(),
    };
    let both = |value: OsString| {
        let mut word = flag.clone();
        word.push("=");
        word.push(value);
        word
    };
    values.into_iter().map(both).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What is passed on of a command line, in one line.
    fn said(line: &str) -> String {
        let words = std::iter::once("peerglass").chain(line.split_whitespace());
        let given = Cli::command().try_get_matches_from(words).unwrap();
        let passed: Vec<String> = passed_on(&given)
            .into_iter()
            .map(|word| word.into_string().unwrap())
            .collect();
        passed.join(" ")
    }

    /// A value that the argument takes.
    fn value(argument: &Arg) -> &str {
        let known = [
            "lan",
            "full",
            "2M",
            "7",
            "10G",
            "127.0.0.1:0",
            "/ip4/127.0.0.1/tcp/1",
        ];
        let mut parsed = known.into_iter().filter(|value| {
            let line = ["peerglass".into(), "node".into(), flag(argument, value)];
            // What another argument has to be there for is not the value's fault.
            Cli::command()
                .try_get_matches_from(line)
                .err()
                .is_none_or(|error| error.kind() == clap::error::ErrorKind::MissingRequiredArgument)
        });
        parsed
            .next()
            .unwrap_or_else(|| panic!("no known value fits {argument}: name one here"))
    }

    fn flag(argument: &Arg, value: &str) -> String {
        format!("--{}={value}", argument.get_long().unwrap())
    }

    #[test]
    fn every_flag_of_a_node_is_passed_on() {
        let program = Cli::command();
        let node = program.find_subcommand("node").unwrap();
        let all = node
            .get_arguments()
            .filter(|argument| !HOW.contains(&argument.get_id().as_str()));
        let flags: Vec<String> = all
            .map(|argument| match argument.get_action().takes_values() {
                true => flag(argument, value(argument)),
                false => format!("--{}", argument.get_long().unwrap()),
            })
            .collect();
        assert!(flags.len() > 15, "{flags:?}");
        let said = said(&format!("node --background {}", flags.join(" ")));
        for flag in &flags {
            let (name, value) = flag.split_once('=').unwrap_or((flag, ""));
            let same = |word: &str| {
                let (there, given) = word.split_once('=').unwrap_or((word, ""));
                // Paths are made to hold everywhere.
                there == name && given.ends_with(value)
            };
            assert!(said.split(' ').any(same), "{flag} is not in {said}");
        }
    }

    #[test]
    fn only_what_was_typed_and_a_node_knows_is_passed_on() {
        assert_eq!(said("node --background --data-dir there"), "");
        assert_eq!(
            said("share --keep --hash sha256 --up 2M --relay /a --relay /b film"),
            "--relay=/a --relay=/b --up=2M"
        );
        let here = std::env::current_dir().unwrap();
        assert_eq!(
            said("node --invited family --no-relaying"),
            format!("--no-relaying --invited={}", here.join("family").display())
        );
    }
}
