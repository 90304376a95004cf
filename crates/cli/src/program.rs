//! The table of all commands, with their help.

use clap::{Parser, Subcommand};

use crate::args::{
    ChatArgs, CompareArgs, DataArgs, DemoArgs, DiffArgs, GetArgs, HuntArgs, InspectArgs, ListArgs,
    MergeArgs, NodeCommandArgs, ShareArgs, SimArgs, TopologyArgs, TraceArgs, UnshareArgs,
};
use crate::commands::assignment::AssignmentArgs;
use crate::commands::check::CheckArgs;
use crate::commands::content::{RetrieveArgs, StoreArgs};
use crate::commands::follow::{FollowArgs, UnfollowArgs};
use crate::commands::install::{CompletionsArgs, ManArgs};
use crate::commands::repair::RepairArgs;
use crate::commands::search::SearchArgs;
use crate::commands::verify::VerifyArgs;
use crate::limits::ChangeArgs;
use crate::routers::InviteArgs;

/// Share files without a server, and see through the network that does it.
#[derive(Debug, Parser)]
#[command(
    name = "peerglass",
    version,
    max_term_width = 110,
    after_help = "Start with `peerglass demo`. To share a file: `peerglass share FILE` on one \
                  machine, then the `peerglass get …` that it prints on another.\n\n\
                  Exit codes: 0 done; 1 failed; 2 the command line or an input file is wrong; 3 \
                  not found; 4 a law is broken (sim --check, check, hunt) or an expectation of a scenario, or something is damaged (verify); 130 interrupted."
)]
pub(crate) struct Cli {
    /// Print results as JSON, one object a line, for scripts
    #[arg(long, global = true)]
    pub(crate) json: bool,
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Watch it work: five real nodes share a real file, then 1,000 simulated peers run the same
    /// code
    #[command(
        after_help = "Leaves records and summaries of both worlds in ./peerglass-demo/ and ends \
                      by itself within a minute."
    )]
    Demo(DemoArgs),
    /// Share files or directories until Ctrl-C
    #[command(
        after_help = "The files stay where they are: nothing is copied but very small ones, and \
                      if another one changes it is no longer served. Prints a CID, a ticket (CID, peer id and \
                      addresses, good for somebody elsewhere) and the exact command for the other \
                      side.\n\n\
                      What cannot be shared is left out and named, and so is what Peerglass keeps \
                      for itself. Shares are remembered: `peerglass node` serves them again, \
                      `peerglass list` shows them, `peerglass unshare` forgets them. While a \
                      node runs, it takes the shares over, and this command returns; but not if \
                      you name addresses or a relay, which that node may not have."
    )]
    Share(ShareArgs),
    /// See what somebody publishes (`share --publish`), now and when you search
    Follow(FollowArgs),
    /// Follow somebody no longer
    Unfollow(UnfollowArgs),
    /// Find files by name: with the people whom you follow, on this network, and everywhere
    Search(SearchArgs),
    /// List what is shared, and whether others can still have it as it was; with --near what others
    /// offer
    List(ListArgs),
    /// Share something no longer; the files stay
    Unshare(UnshareArgs),
    /// Show the state of the node in the background and of every running `share`
    Status(DataArgs),
    /// Make an invitation to a closed group: a file for all who are to be in it
    Invite(InviteArgs),
    /// Change how fast the node in the background and every running `share` transfer files, or show
    /// it
    Limit(ChangeArgs),
    /// End the node in the background; what it shares stays noted
    Stop(DataArgs),
    /// Keep a copy of files or directories here, under their CID
    Store(StoreArgs),
    /// Give back what `store` keeps, verified
    Retrieve(RetrieveArgs),
    /// Let go a copy that `store` keeps
    Discard(UnshareArgs),
    /// Remove what nothing keeps any more
    Clean(DataArgs),
    /// Read all that is kept, files where they lie too, and name what is damaged: exit code 4
    Verify(VerifyArgs),
    /// Mend what is damaged, from parity (`share --parity`) or else from peers
    #[command(
        after_help = "A damaged file is made whole beside it, and keeps a second name: nothing is \
                      destroyed. Only what is missing is fetched."
    )]
    Repair(RepairArgs),
    /// Fetch what somebody shares, by CID or ticket
    #[command(
        after_help = "Every block is verified against the CID. The output appears under its final \
                      name only when it is whole; until then it grows as NAME.part. \
                      Run the same command again to resume after an interruption."
    )]
    Get(GetArgs),
    /// Run a node: serve what was shared before and keep its records alive, until told to stop
    Node(NodeCommandArgs),
    /// Talk with people on the same LAN, without a server
    #[command(
        after_help = "Whoever runs the same command on the same LAN is found by itself. Type \
                      HELP for what can be said and done; docs/chat.md has it in one page.\n\n\
                      Examples: peerglass chat --name alice\n          \
                      peerglass chat --discover\n          \
                      peerglass chat --meet pgi1…\n          \
                      echo 'DM bob lunch?' | peerglass chat --json"
    )]
    Chat(ChatArgs),
    /// Run a scenario in the simulator
    #[command(
        after_help = "The same scenario, seed and version give byte-identical results. Scenarios \
                      with lessons are in labs/; docs/scenarios.md explains every key.\n\n\
                      Examples: peerglass sim labs/first-look.toml --peers 200 --out \
                      run/\n          \
                      peerglass sim labs/bad-day.toml --check"
    )]
    Sim(SimArgs),
    /// Search many runs of a scenario, under random faults, for one in which a law is broken
    #[command(
        after_help = "Every seed draws its own dice and its own faults. The first that breaks a \
                      law is shrunk (fewer faults, peers and operations, shorter, simpler) to a \
                      small scenario \
                      that still breaks it, and written as a scenario file. The result does not \
                      depend on the number of threads. Laws are explained in \
                      docs/checking.md.\n\n\
                      Exit codes: 0 no law is broken; 4 one is.\n\n\
                      Example: peerglass hunt labs/bad-day.toml --seeds 0..100"
    )]
    Hunt(HuntArgs),
    /// Model-check a few peers: search the orders of events for the shortest run that violates a law
    #[command(
        after_help = "Explained in docs/checking.md. Exit codes: 0 no law is broken; 4 one is.\n\n\
                      Example: peerglass check labs/leader.toml --peers 3 --events 12"
    )]
    Check(CheckArgs),
    /// Run a scenario in several variants under the same seeds, and say what differs
    #[command(
        after_help = "The file says what is compared, swept over and measured: \
                      docs/experiments.md.\n\n\
                      Examples: peerglass compare labs/how-many-at-once.toml\n          \
                      peerglass compare labs/how-many-at-once.toml --runs 30 --out found/ \
                      --report found.md"
    )]
    Compare(CompareArgs),
    /// Lay out, try and grade assignments for a class; it needs the Python package
    Assignment(AssignmentArgs),
    /// Look at a recorded run: an overview, records that pass a filter, or counts
    #[command(
        after_help = "RUN is a directory that `peerglass sim --out` or `--record` left, finished \
                      or not, or a file of JSON Lines. Filters are explained in \
                      docs/filters.md.\n\n\
                      Examples: peerglass inspect run/\n          \
                      peerglass inspect run/ --filter 'proto == kad && type == FIND_NODE && peer \
                      in 3..9 && time > 2s'\n          \
                      peerglass inspect run/ --by 1s --filter 'kind == dropped'\n          \
                      peerglass inspect run/ --follow p12:kad#7 --as mermaid -o lookup.mmd"
    )]
    Inspect(InspectArgs),
    /// Go through one operation of a recorded run step by step: a lookup, a join, a fetch
    #[command(
        after_help = "Without an operation, or with part of one, lists what there is.\n\n\
                      Examples: peerglass trace run/ p12\n          \
                      peerglass trace run/ p12:kad#7"
    )]
    Trace(TraceArgs),
    /// Who was there and who knew whom, at a time of a recorded run: measures, or the graph for
    /// other tools
    #[command(
        after_help = "Examples: peerglass topology run/ --at '30 s'\n          \
                      peerglass topology run/ --as gexf -o run.gexf\n\n\
                      GEXF holds the whole run up to that time, with spells; the other formats \
                      the links of that time. networkx opens all of them, Gephi GraphML and GEXF, \
                      Graphviz DOT."
    )]
    Topology(TopologyArgs),
    /// Compare two recorded runs: the first record that differs, and what changed
    Diff(DiffArgs),
    /// Make one run of the runs of several real nodes: who received what from whom, and by how much
    /// their clocks differ
    #[command(
        after_help = "What one node sent and another received is matched by contents and order; \
                      the difference of two clocks follows from the fastest messages in both \
                      directions, as in NTP, and is known to half \
                      of the least round trip. The result is a file of JSON Lines, which every \
                      command that reads runs takes.\n\n\
                      Example: peerglass merge a/ b/ c/ -o all.jsonl"
    )]
    Merge(MergeArgs),
    /// Print what completes the words of this program in your shell
    Completions(CompletionsArgs),
    /// Write the manual pages of all commands
    Man(ManArgs),
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::CommandFactory;

    use super::Cli;

    /// Formats the name of `command` and the flags that its help shows.
    fn line(command: &clap::Command) -> String {
        let mut flags = BTreeSet::new();
        for argument in command.get_arguments().filter(|arg| !arg.is_hide_set()) {
            let longs = argument.get_long_and_visible_aliases().unwrap_or_default();
            let shorts = argument.get_short_and_visible_aliases().unwrap_or_default();
            flags.extend(longs.iter().map(|long| format!(" --{long}")));
            flags.extend(shorts.iter().map(|short| format!(" -{short}")));
        }
        format!("{}{}\n", command.get_name(), String::from_iter(flags))
    }

    /// `cargo xtask check commands` compares the documentation with this listing.
    #[test]
    fn the_listing_names_every_command_and_flag() {
        let mut program = Cli::command();
        program.build();
        let commands = std::iter::once(&program).chain(program.get_subcommands());
        let listing: String = commands.map(line).collect();
        assert!(
            listing == include_str!("../commands.txt"),
            "crates/cli/commands.txt is out of date; replace its contents with:\n{listing}"
        );
    }
}
