//! Passes this command's node flags on to another process: the daemon, a system service, or a
//! command that a message suggests.
//!
//! The flags are read from the definition of the command line, so every flag of `peerglass node` is
//! passed on without a separate list that could miss one.

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::OnceLock;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};

/// Builds the definition of the command line. It names every command, and commands use this
/// module, so `main` passes it in.
static PROGRAM: OnceLock<fn() -> Command> = OnceLock::new();

/// The flags that select how a node is launched and its data directory, but not its behaviour.
const LAUNCH_FLAGS: [&str; 4] = ["background", "detached", "service", "data_dir"];

/// The flags that select the data directory and the peers. A suggested command needs all of these
/// that it accepts.
const CONTEXT_FLAGS: [&str; 9] = [
    "anywhere",
    "data_dir",
    "network",
    "bootstrap",
    "relay",
    "upnp",
    "no_upnp",
    "no_config",
    "invited",
];
/// The further flags that a suggested `node` or `share` needs to serve as this command does.
const SERVING_FLAGS: [&str; 7] = [
    "listen",
    "port",
    "announce",
    "no_relaying",
    "relay_budget",
    "up",
    "down",
];

/// A flag with its dashes, and its value if it takes one.
type Flag = (String, Option<OsString>);

/// Sets the definition of the command line. Until then no flags are passed on.
pub(crate) fn define(program: fn() -> Command) {
    PROGRAM.get_or_init(|| program);
}

/// Returns the flags of this command line that `peerglass node` accepts too, with absolute paths.
pub(crate) fn of_this_command() -> Vec<OsString> {
    parsed_arguments()
        .as_ref()
        .map(passed_on)
        .unwrap_or_default()
}

/// Returns the flags of this command line without which the command `name` would act on another
/// data directory or network.
pub(crate) fn context_for(name: &str) -> Vec<Flag> {
    let Some(given) = parsed_arguments() else {
        return Vec::new();
    };
    let serves = |name| matches!(name, "node" | "share");
    match given.subcommand_name() {
        // The chat prints text from other users, and has its own node.
        Some("chat") | None => Vec::new(),
        Some(this) => common(&given, name, |id| {
            CONTEXT_FLAGS.contains(&id)
                || serves(this) && serves(name) && SERVING_FLAGS.contains(&id)
        }),
    }
}

/// Returns the parsed command line of this process.
fn parsed_arguments() -> Option<ArgMatches> {
    // Parsing has succeeded once already, or the program would have exited.
    PROGRAM.get()?()
        .try_get_matches_from(crate::invocation::arguments())
        .ok()
}

/// Returns the flags in `given` to forward to `peerglass node`, each as one argument.
fn passed_on(given: &ArgMatches) -> Vec<OsString> {
    let joined = |(flag, value): Flag| {
        let mut word = OsString::from(flag);
        if let Some(value) = value {
            word.push("=");
            word.push(value);
        }
        word
    };
    let flags = common(given, "node", |id| !LAUNCH_FLAGS.contains(&id));
    flags.into_iter().map(joined).collect()
}

/// Returns the `wanted` flags that were `given` and that the command `name` takes too.
fn common(given: &ArgMatches, name: &str, wanted: impl Fn(&str) -> bool) -> Vec<Flag> {
    let program = PROGRAM.get().map(|program| program());
    let other = program.as_ref().and_then(|it| it.find_subcommand(name));
    let (Some(other), Some((_, given))) = (other, given.subcommand()) else {
        return Vec::new();
    };
    let is_explicit = |id: &str| {
        given.ids().any(|known| known == id)
            && given.value_source(id) != Some(ValueSource::DefaultValue)
    };
    let selected = other.get_arguments().filter(|argument| {
        let id = argument.get_id().as_str();
        is_explicit(id) && wanted(id)
    });
    selected
        .flat_map(|argument| flags(argument, given))
        .collect()
}

/// Returns the flag once for each of its values.
fn flags(argument: &Arg, given: &ArgMatches) -> Vec<Flag> {
    let id = argument.get_id().as_str();
    let flag = format!("--{}", argument.get_long().unwrap_or(id));
    if !argument.get_action().takes_values() {
        return vec![(flag, None)];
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
    let with_flag = |value| (flag.clone(), Some(value));
    values.into_iter().map(with_flag).collect()
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::program::Cli;

    /// Returns the flags of `line` that are passed on, joined by spaces.
    fn forwarded(line: &str) -> String {
        define(Cli::command);
        let words = std::iter::once("peerglass").chain(line.split_whitespace());
        let given = Cli::command().try_get_matches_from(words).unwrap();
        let passed: Vec<String> = passed_on(&given)
            .into_iter()
            .map(|word| word.into_string().unwrap())
            .collect();
        passed.join(" ")
    }

    /// Returns a valid value for `argument`.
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
            // A missing required argument does not make the value invalid.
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
            .filter(|argument| !LAUNCH_FLAGS.contains(&argument.get_id().as_str()))
            // It would override --upnp.
            .filter(|argument| argument.get_id() != "no_upnp");
        let flags: Vec<String> = all
            .map(|argument| match argument.get_action().takes_values() {
                true => flag(argument, value(argument)),
                false => format!("--{}", argument.get_long().unwrap()),
            })
            .collect();
        assert!(flags.len() > 15, "{flags:?}");
        let forwarded = forwarded(&format!("node --background {}", flags.join(" ")));
        for flag in &flags {
            let (name, value) = flag.split_once('=').unwrap_or((flag, ""));
            let same = |word: &str| {
                let (given_name, given_value) = word.split_once('=').unwrap_or((word, ""));
                // Paths are made absolute.
                given_name == name && given_value.ends_with(value)
            };
            assert!(
                forwarded.split(' ').any(same),
                "{flag} is not in {forwarded}"
            );
        }
    }

    #[test]
    fn only_typed_flags_that_a_node_accepts_are_passed_on() {
        assert_eq!(forwarded("node --background --data-dir there"), "");
        assert_eq!(forwarded("node --upnp --no-upnp"), "--no-upnp");
        assert_eq!(
            forwarded("share --keep --hash sha256 --up 2M --relay /a --relay /b film"),
            "--relay=/a --relay=/b --up=2M"
        );
        let here = std::env::current_dir().unwrap();
        assert_eq!(
            forwarded("node --invited family --no-relaying"),
            format!("--no-relaying --invited={}", here.join("family").display())
        );
    }
}
