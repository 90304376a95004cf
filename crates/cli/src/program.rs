//! The table of all commands, with their help.

use clap::{Parser, Subcommand};

use crate::args::{
    ChatArgs, CompareArgs, DataArgs, DemoArgs, DiffArgs, GetArgs, HuntArgs, InspectArgs, ListArgs,
    MergeArgs, NodeCommandArgs, ShareArgs, SimArgs, TopologyArgs, TraceArgs, UnshareArgs,
};
use crate::commands::bins::{CleanArgs, UndoArgs};
use crate::commands::check::CheckArgs;
use crate::commands::collect::CollectArgs;
use crate::commands::config::ConfigArgs;
use crate::commands::content::{RetrieveArgs, StoreArgs};
use crate::commands::doctor::DoctorArgs;
use crate::commands::examples::ExamplesArgs;
use crate::commands::follow::{FollowArgs, UnfollowArgs};
use crate::commands::history::HistoryArgs;
use crate::commands::install::{CompletionsArgs, ManArgs};
use crate::commands::maelstrom::MaelstromArgs;
use crate::commands::mix::MixArgs;
use crate::commands::python::PythonArgs;
use crate::commands::recheck::RecheckArgs;
use crate::commands::repair::RepairArgs;
use crate::commands::search::SearchArgs;
use crate::commands::verify::VerifyArgs;
use crate::limits::ChangeArgs;
use crate::routers::InviteArgs;

/// Share files without a server, and simulate and inspect peer-to-peer protocols
#[derive(Debug, Parser)]
#[command(
    name = "peerglass",
    version,
    max_term_width = 110,
    after_help = "Start with `peerglass demo`. To share a file, run `peerglass share FILE` on \
                  one machine, then the `peerglass get …` that it prints on another.\n\n\
                  Exit codes: 0 success; 1 failure; 2 invalid command line or input file; 3 not \
                  found; 4 an invariant is violated (sim --check, check, hunt), an \
                  expectation of a scenario is not met, or data is damaged (verify); 130 \
                  interrupted."
)]
pub(crate) struct Cli {
    /// Print results as JSON, one object per line
    #[arg(long, global = true)]
    pub(crate) json: bool,
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Share a file among five real nodes, then simulate 1,000
    #[command(
        after_help = "Writes records and summaries of the real and the simulated run to \
                      ./peerglass-demo/ and exits within a minute.\n\n\
                      Example: peerglass demo --peers 200"
    )]
    Demo(DemoArgs),
    /// Copy the notebooks, the course and example scenarios
    #[command(after_help = "Example: peerglass examples work")]
    Examples(ExamplesArgs),
    /// Share files, directories or a text, and show who receives them
    #[command(
        after_help = "Files are served in place, as they were when they were shared. Only very \
                      small ones are copied: any other file is no longer served once those bytes \
                      change, and what is appended is not served. Prints the command for the \
                      recipient, and with --tickets each CID and ticket (CID, peer id and \
                      addresses).\n\n\
                      Entries that cannot be shared, and Peerglass's own files, are skipped and \
                      listed. Shares persist: `peerglass node` serves them again, `peerglass \
                      list` shows them and `peerglass unshare` removes them. If a node is \
                      running, it takes over the shares and this command returns, unless you \
                      specify addresses or a relay, which that node may not have.\n\n\
                      Example: peerglass share --once holiday"
    )]
    Share(ShareArgs),
    /// Take back the last update or overwrite of a download
    #[command(
        after_help = "The earlier files come back from the bin, and what you have edited since \
                      stays. Repeat the command to go back further.\n\n\
                      Example: peerglass undo course"
    )]
    Undo(UndoArgs),
    /// Take files from phones and browsers on the LAN, by a link
    #[command(
        after_help = "Prints a link and its QR code, whose page uploads into the folder until \
                      Ctrl-C. An upload never replaces a file, and the page shows nothing of the \
                      folder. The link is not encrypted.\n\n\
                      Example: peerglass collect homework"
    )]
    Collect(CollectArgs),
    /// Follow a publisher, and include their files in searches
    #[command(after_help = "Example: peerglass follow pg1… anna")]
    Follow(FollowArgs),
    /// Stop following a publisher
    #[command(after_help = "Example: peerglass unfollow anna")]
    Unfollow(UnfollowArgs),
    /// Search for files by name
    #[command(after_help = "Example: peerglass search beach")]
    Search(SearchArgs),
    /// List your shares, or with --near what others offer
    #[command(after_help = "Example: peerglass list --near")]
    List(ListArgs),
    /// Stop sharing or keeping; only unfinished downloads are deleted
    #[command(after_help = "Example: peerglass unshare holiday")]
    Unshare(UnshareArgs),
    /// Show the state of the daemon and of every running `share`
    #[command(after_help = "Example: peerglass status")]
    Status(DataArgs),
    /// Diagnose the network: NAT, firewall, DHT, relays and clock
    Doctor(DoctorArgs),
    /// Create the invitation file of a closed group
    Invite(InviteArgs),
    /// Show or change the bandwidth limits of running nodes
    #[command(after_help = "Example: peerglass limit --up 2M")]
    Limit(ChangeArgs),
    /// Stop the daemon; its shares are remembered
    #[command(after_help = "Example: peerglass stop")]
    Stop(DataArgs),
    /// Show or change the remembered settings
    Config(ConfigArgs),
    /// Copy files or directories into the block store
    #[command(after_help = "Example: peerglass store thesis.pdf")]
    Store(StoreArgs),
    /// Verify a stored copy and write it out
    #[command(after_help = "Example: peerglass retrieve thesis.pdf -o copy.pdf")]
    Retrieve(RetrieveArgs),
    /// Remove a stored copy
    #[command(after_help = "Example: peerglass discard thesis.pdf")]
    Discard(UnshareArgs),
    /// Delete data that no share or copy refers to, or a bin
    #[command(after_help = "Example: peerglass clean")]
    Clean(CleanArgs),
    /// Verify stored copies and shared files, and list what is damaged
    #[command(after_help = "Example: peerglass verify")]
    Verify(VerifyArgs),
    /// Repair damaged content from parity or from peers
    #[command(
        after_help = "The repaired file is built beside the damaged one, which is kept under \
                      another name, so no data is destroyed. Only missing blocks are fetched.\n\n\
                      Example: peerglass repair holiday"
    )]
    Repair(RepairArgs),
    /// Download shared content by code, ticket or CID
    #[command(
        after_help = "Every block is verified against the CID. The output is written to \
                      NAME.part and renamed when it is complete. Run the same command again to \
                      resume after an interruption.\n\n\
                      Example: peerglass get 417-ocean-violin"
    )]
    Get(GetArgs),
    /// Run a node that serves earlier shares until it is stopped
    #[command(after_help = "Example: peerglass node --background")]
    Node(NodeCommandArgs),
    /// Chat with people on the same LAN, without a server
    #[command(
        after_help = "Users who run this command on the same LAN discover each other \
                      automatically. Type HELP for the list of commands, or see docs/chat.md.\n\n\
                      Examples: peerglass chat --name alice\n          \
                      peerglass chat --discover\n          \
                      peerglass chat --meet pgi1…\n          \
                      echo 'DM bob lunch?' | peerglass chat --json"
    )]
    Chat(ChatArgs),
    /// Run a node of a mixnet, or create its keys and directory
    #[command(
        after_help = "A mixnet needs three mixes and one provider, through which clients connect. \
                      Peers use it as the transport `mix`; see docs/mixnet.md.\n\n\
                      Examples: peerglass mix init m1 --address mix1.example:7000\n          \
                      peerglass mix init p --address p.example:7000 --provider\n          \
                      peerglass mix sign p m1 m2 m3\n          \
                      peerglass mix m1"
    )]
    Mix(MixArgs),
    /// Run a scenario in the simulator
    #[command(
        after_help = "The same scenario, seed and version give byte-identical results. Scenarios \
                      with lessons are in labs/; docs/reference/scenarios.md has every key.\n\n\
                      Examples: peerglass sim labs/first-look.toml --peers 200 --out \
                      run/\n          \
                      peerglass sim labs/bad-day.toml --check"
    )]
    Sim(SimArgs),
    /// Search random faults for a violated invariant, and shrink it
    #[command(
        after_help = "Each seed determines the RNG and the injected faults. The first run that \
                      violates an invariant is shrunk (fewer faults, peers and operations; shorter; \
                      simpler) to a small scenario that still violates it, and written as a \
                      scenario file. The result does not depend on the number of threads. See \
                      docs/reference/checking.md for the invariants.\n\n\
                      Exit codes: 0 no violation; 4 an invariant is violated.\n\n\
                      Example: peerglass hunt labs/bad-day.toml --seeds 0..10"
    )]
    Hunt(HuntArgs),
    /// Model-check a few peers, for the shortest counterexample
    #[command(after_help = "A bounded model checker. See docs/checking.md.\n\n\
                      Exit codes: 0 no violation; 3 the event of --reach was not reached; 4 an \
                      invariant is violated.\n\n\
                      Example: peerglass check labs/leader.toml --peers 3 --events 6")]
    Check(CheckArgs),
    /// Look for a saved bug again (needs the Python package)
    #[command(
        after_help = "Exit codes: 0 no violation; 1 the case no longer fits, or another gap; 4 an \
                      invariant is violated.\n\n\
                      Example: peerglass recheck bank.py bank.found.json"
    )]
    Recheck(RecheckArgs),
    /// Check a history for linearizability or transaction isolation
    History(HistoryArgs),
    /// Compare variants of a scenario statistically
    #[command(
        after_help = "The file defines the variants, parameter sweeps and metrics; see \
                      docs/experiments.md.\n\n\
                      Examples: peerglass compare labs/how-many-at-once.toml\n          \
                      peerglass compare labs/how-many-at-once.toml --runs 30 --out found/ \
                      --report found.md"
    )]
    Compare(CompareArgs),
    /// Create, verify and grade assignments (needs the Python package)
    #[command(
        after_help = "Verbs: new, verify, handout, gradescope, nbgrader, grade, gradebook.\n\n\
                      Example: peerglass assignment new ping"
    )]
    Assignment(PythonArgs),
    /// List or run the modules of the course (needs the Python package)
    #[command(
        after_help = "Without a module's name or number, lists the modules. After it:\n  \
                      --demo WHICH   Run another demonstration than the first\n  \
                      --bug [WHICH]  Plant a bug, and search for it\n  \
                      --live         Control the run in a browser\n  \
                      --sandbox      As --live, but without scripted faults or an end\n  \
                      --out DIR      The folder for the replay\n\n\
                      Example: peerglass course mutex --bug"
    )]
    Course(PythonArgs),
    /// Test a program that speaks Maelstrom's protocol, in any language
    #[command(after_help = "Example: peerglass maelstrom test --challenge 3c --bin ./node")]
    Maelstrom(MaelstromArgs),
    /// Show an overview of a run, its filtered records, or counts
    #[command(
        after_help = "RUN is a directory written by `peerglass sim --out` or `--record`, \
                      finished or not, or a JSON Lines file. See docs/filters.md for the filter \
                      syntax.\n\n\
                      Examples: peerglass inspect run/\n          \
                      peerglass inspect run/ --filter 'proto == kad && type == FIND_NODE && peer \
                      in 3..9 && time > 2s'\n          \
                      peerglass inspect run/ --by 1s --filter 'kind == dropped'\n          \
                      peerglass inspect run/ --follow p12:kad#1 --as mermaid -o lookup.mmd"
    )]
    Inspect(InspectArgs),
    /// Show one operation step by step: a lookup, a join, a fetch
    #[command(
        after_help = "Without an operation, or with a partial name, lists the matching \
                      operations.\n\n\
                      Examples: peerglass trace run/ p12\n          \
                      peerglass trace run/ p12:kad#1"
    )]
    Trace(TraceArgs),
    /// Show or export the overlay topology at a given time
    #[command(after_help = "Examples: peerglass topology run/ --at 30s\n          \
                      peerglass topology run/ --as gexf -o run.gexf\n\n\
                      GEXF holds the whole run up to that time as a dynamic graph; the other \
                      formats hold the links at that time. networkx reads all formats, Gephi reads \
                      GraphML and GEXF, and Graphviz reads DOT.")]
    Topology(TopologyArgs),
    /// Find the first record in which two runs differ
    #[command(after_help = "Example: peerglass diff before/ after/")]
    Diff(DiffArgs),
    /// Merge the runs of several real nodes, and align their clocks
    #[command(
        after_help = "Sent and received messages are matched by content and order. As in NTP, \
                      the offset between two clocks is estimated from the fastest message in \
                      each direction, and is accurate to half the minimum round-trip time. The \
                      result is a JSON Lines file, accepted by every command that reads runs.\n\n\
                      Example: peerglass merge a/ b/ c/ -o all.jsonl"
    )]
    Merge(MergeArgs),
    /// Print a shell completion script
    Completions(CompletionsArgs),
    /// Write the man pages of all commands
    Man(ManArgs),
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::CommandFactory;

    use super::Cli;

    /// Formats the name of `command` and the flags that its help, or that of `nested`, shows.
    fn line(command: &clap::Command, nested: &[&clap::Command]) -> String {
        let mut flags = BTreeSet::new();
        let all = nested
            .iter()
            .chain([&command])
            .flat_map(|command| command.get_arguments());
        for argument in all.filter(|arg| !arg.is_hide_set()) {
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
        let mut listing = line(&program, &[]);
        for command in program.get_subcommands() {
            listing += &line(command, &Vec::from_iter(command.get_subcommands()));
        }
        assert!(
            listing == include_str!("../commands.txt"),
            "crates/cli/commands.txt is out of date; replace its contents with:\n{listing}"
        );
    }
}
