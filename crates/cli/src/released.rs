//! Checks that every flag of a released version still works, with its default and all of its named
//! values.

use clap::{Arg, Command, CommandFactory, Parser};

use crate::program::Cli;

/// `--help` of the program and of every command, in each release.
const HELPS: [&str; 6] = [
    include_str!("../../../released/3337040/cli.txt"),
    include_str!("../../../released/5675c0d/cli.txt"),
    include_str!("../../../released/4be2d850/cli.txt"),
    include_str!("../../../released/9b733a4d/cli.txt"),
    include_str!("../../../released/9b4473cb/cli.txt"),
    include_str!("../../../released/c7a35ef4/cli.txt"),
];

/// Returns each command in a release's `help`: its name, its current definition and its old help.
fn commands<'a>(program: &'a Command, help: &'a str) -> Vec<(&'a str, &'a Command, &'a str)> {
    let mut sections = help.split("\n======== ");
    let mut commands = vec![("", program, sections.next().unwrap_or_default())];
    // The Python package parses the other commands' arguments, and its tests check them.
    let ours = sections.filter_map(|section| section.strip_prefix("peerglass "));
    for section in ours.filter(|section| !section.starts_with("assignment")) {
        let (name, help) = section.split_once(" --help\n").unwrap();
        let below = |command: &'a Command, word| command.find_subcommand(word).expect(name);
        commands.push((name, name.split(' ').fold(program, below), help));
    }
    commands
}

/// Returns each flag in a command's `help` with its lines.
fn flags(help: &str) -> Vec<(Flag<'_>, Vec<&str>)> {
    let mut flags: Vec<(Flag<'_>, Vec<&str>)> = Vec::new();
    let lines = help.lines().skip_while(|line| *line != "Options:");
    // Headings and closing remarks are not indented.
    for line in lines.filter(|line| line.starts_with(' ')) {
        // Descriptions are indented further, and may begin a line with a flag's name.
        let is_near_margin = !line.starts_with("       ");
        match (flag(line).filter(|_| is_near_margin), flags.last_mut()) {
            (Some(flag), _) => flags.push((flag, vec![line])),
            (None, Some((_, lines))) => lines.push(line),
            (None, None) => {}
        }
    }
    flags
}

/// A flag as the help lists it: `-o, --out <PATH>`.
struct Flag<'a> {
    short: Option<char>,
    long: &'a str,
    takes_value: bool,
}

fn flag(line: &str) -> Option<Flag<'_>> {
    let line = line.trim_start();
    let (short, rest) = match line.strip_prefix('-')?.split_once(", --") {
        Some((short, rest)) => (short.chars().next(), rest),
        None => (None, line.strip_prefix("--")?),
    };
    let long = rest.split([' ', '[']).next()?;
    let value = rest[long.len()..].trim_start();
    Some(Flag {
        short,
        long,
        takes_value: value.starts_with('<') || value.starts_with("[<"),
    })
}

fn find<'a>(program: &'a Command, command: &'a Command, flag: &Flag<'_>) -> Option<&'a Arg> {
    let mut all = command.get_arguments().chain(program.get_arguments());
    all.find(|argument| {
        let aliases = argument.get_all_aliases().unwrap_or_default();
        argument.get_long() == Some(flag.long) || aliases.contains(&flag.long)
    })
}

#[test]
fn every_flag_of_a_released_version_is_there() {
    let mut program = Cli::command();
    program.build();
    let mut seen = 0;
    for (name, command, help) in HELPS.into_iter().flat_map(|help| commands(&program, help)) {
        for (flag, lines) in flags(help) {
            let at = format!("{name} --{}", flag.long);
            let argument = find(&program, command, &flag).unwrap_or_else(|| panic!("{at} is gone"));
            let shorts = argument.get_short_and_visible_aliases().unwrap_or_default();
            assert!(
                flag.short.is_none_or(|short| shorts.contains(&short)),
                "{at}"
            );
            assert_eq!(
                argument.get_action().takes_values(),
                flag.takes_value,
                "{at}"
            );
            seen += 1;
            let listed = lines
                .iter()
                .filter_map(|line| line.trim_start().strip_prefix("- "));
            for (value, _) in listed.filter_map(|line| line.split_once(':')) {
                let values = argument.get_possible_values();
                assert!(
                    values.iter().any(|known| known.matches(value, false)),
                    "{at} {value}"
                );
                seen += 1;
            }
        }
    }
    assert!(seen > 800, "only {seen} were found in the help");
}

/// Returns the defaults that a flag's help states: `[default: X]`, `Default: X` and
/// `X (the default)`. The last two are for defaults that depend on other flags.
fn defaults(lines: &[&str]) -> Vec<String> {
    let words: Vec<&str> = lines
        .iter()
        .flat_map(|line| line.split_whitespace())
        .collect();
    let phrase = |from: usize| {
        let mut phrases = words[from..].split_inclusive(|word| word.ends_with([']', '.']));
        phrases.next().map(|phrase| phrase.join(" "))
    };
    let stated = (0..words.len()).filter_map(|at| match words[at] {
        "[default:" | "Default:" => phrase(at + 1),
        "(the" if words.get(at + 1)?.starts_with("default)") => Some(words[at - 1].to_owned()),
        _ => None,
    });
    stated
        .map(|phrase| phrase.trim_end_matches([']', '.']).to_owned())
        .collect()
}

#[test]
fn a_default_of_several_words_is_compared_as_a_whole() {
    let help = ["a (the default). Default: the", "first. See [default: 1 s]"];
    assert_eq!(defaults(&help), ["a", "the first", "1 s"]);
}

#[test]
fn every_flag_of_the_last_release_has_its_default() {
    let mut program = Cli::command();
    program.build();
    let mut seen = 0;
    for (name, command, help) in commands(&program, HELPS[HELPS.len() - 1]) {
        let today = command.clone().render_long_help().to_string();
        let today = flags(&today);
        for (flag, lines) in flags(help) {
            let released = defaults(&lines);
            // A renamed flag is described under its new name.
            let long = find(&program, command, &flag).and_then(Arg::get_long);
            let same = today.iter().find(|(other, _)| Some(other.long) == long);
            let stated = same.map(|(_, lines)| defaults(lines)).unwrap_or_default();
            assert!(
                released.iter().all(|default| stated.contains(default)),
                "{name} --{}: the default was {released:?}, and is {stated:?}",
                flag.long
            );
            seen += released.len();
        }
    }
    assert!(seen > 60, "only {seen} were found in the help");
}

#[test]
fn every_value_of_a_released_version_is_understood() {
    let understood = |line: &str| {
        let words = std::iter::once("peerglass").chain(line.split(' '));
        if let Err(why) = Cli::try_parse_from(words) {
            panic!("{line}: {why}");
        }
    };
    for format in "table jsonl json csv mermaid mermaid:parts pcapng shiviz chrome otlp \
                   vega:messages vega:hops vega:latency vega:alive graphml gexf dot node-link"
        .split_whitespace()
    {
        understood(&format!("inspect run --as {format}"));
    }
    for by in ["kind", "type", "peer", "pair", "100ms", "1s"] {
        understood(&format!("inspect run --by {by}"));
    }
    for format in ["graphml", "gexf", "dot", "json", "node-link"] {
        understood(&format!("topology run --as {format} --at 30s"));
    }
    for invariants in ["conservation,silence,panic", "tables,blocks,values", "all"] {
        understood(&format!("sim s.toml --check {invariants}"));
        understood(&format!("hunt s.toml --check {invariants} --seeds 0..100"));
    }
    for line in [
        "sim s.toml --check",
        "inspect run --follow p12:kad#7",
        "inspect run --follow 12",
        "topology run --betweenness",
        "topology run --betweenness 5",
        "trace run p12",
        "repair --patience 5",
        "repair --timeout 5",
        "chat --carriers tor,mix",
        "chat --transports tor,mix",
        "check s.toml --laws panic --surprises 1",
        "check s.toml --invariants panic --max-faults 1",
    ] {
        understood(line);
    }
}
