//! Every flag that a released version had goes on working, with every value that it takes by name.

use clap::{Arg, Command, CommandFactory, Parser};

use crate::program::Cli;

/// `--help` of the program and of every command, in each release.
const HELPS: [&str; 2] = [
    include_str!("../../../released/3337040/cli.txt"),
    include_str!("../../../released/5675c0d/cli.txt"),
];

/// The help of each command, by its name; that of the program has none.
fn commands(help: &'static str) -> Vec<(&'static str, &'static str)> {
    let mut sections = help.split("\n======== peerglass ");
    let program = ("", sections.next().unwrap_or_default());
    let command = |section: &'static str| section.split_once(" --help\n");
    std::iter::once(program)
        .chain(sections.map(|section| command(section).unwrap()))
        .collect()
}

/// A flag as help tells it: `-o, --out <PATH>`.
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
    let all = HELPS.into_iter().flat_map(commands);
    // The Python package parses the arguments of `assignment`, and its tests check them.
    for (name, help) in all.filter(|(name, _)| !name.starts_with("assignment")) {
        let command = match name {
            "" => &program,
            _ => program.find_subcommand(name).expect(name),
        };
        let mut last = None;
        for line in help.lines().skip_while(|line| *line != "Options:") {
            if let Some(flag) = flag(line) {
                let argument = find(&program, command, &flag)
                    .unwrap_or_else(|| panic!("{name} --{} is gone", flag.long));
                let shorts = argument.get_short_and_visible_aliases().unwrap_or_default();
                assert!(
                    flag.short.is_none_or(|short| shorts.contains(&short)),
                    "{line}"
                );
                let takes_value = argument.get_action().takes_values();
                assert_eq!(takes_value, flag.takes_value, "{name}: {line}");
                last = Some(argument);
                seen += 1;
            }
            let value = line.trim_start().strip_prefix("- ");
            if let (Some((value, _)), Some(argument)) =
                (value.and_then(|value| value.split_once(':')), last)
            {
                let values = argument.get_possible_values();
                assert!(
                    values.iter().any(|known| known.matches(value, false)),
                    "{line}"
                );
                seen += 1;
            }
        }
    }
    assert!(seen > 400, "only {seen} were found in the help");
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
    for laws in ["conservation,silence,panic", "tables,blocks,values", "all"] {
        understood(&format!("sim s.toml --check {laws}"));
        understood(&format!("hunt s.toml --check {laws} --seeds 0..100"));
    }
    for line in [
        "sim s.toml --check",
        "inspect run --follow p12:kad#7",
        "inspect run --follow 12",
        "topology run --betweenness",
        "topology run --betweenness 5",
        "trace run p12",
    ] {
        understood(line);
    }
}
