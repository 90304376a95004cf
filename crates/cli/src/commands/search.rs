//! `peerglass search`: find files by name, at followed publishers, on the LAN and network-wide.

use std::time::Duration;

use clap::Args;
use indicatif::HumanBytes;
use peerglass_core::plain::one_line;
use peerglass_files::internal::FilesExt;
use peerglass_files::{Match, SearchOptions};

use crate::args::NodeArgs;
use crate::failure::Failure;
use crate::hint::{self, with_context_flags};
use crate::output::Output;
use crate::running::client;

#[derive(Debug, Args)]
pub(crate) struct SearchArgs {
    /// Words that must all occur in a file's name or path
    #[arg(value_name = "WORD", required = true)]
    words: Vec<String>,
    /// Also search publishers that you do not follow, for shares made with `share --findable`
    #[arg(long)]
    everywhere: bool,
    /// Time to wait for responses
    #[arg(long, value_name = "SECONDS", default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    #[command(flatten)]
    node: NodeArgs,
}

/// Runs the command.
pub(crate) async fn run(args: &SearchArgs, output: Output) -> Result<(), Failure> {
    let timeout = Duration::from_secs(args.seconds);
    let files = client(&args.node, args.seconds, output)?;
    let options = SearchOptions::new()
        .everywhere(args.everywhere)
        .timeout(timeout);
    let print = &mut |found: Match| {
        let path = one_line(&found.path);
        let who = one_line(&found.who);
        let get = with_context_flags(&hint::get(&found.ticket, found.path.as_ref()));
        output.item(
            &found,
            format_args!("{path}  {}  ({who})\n  {get}", HumanBytes(found.bytes)),
        )
    };
    files.search_each(&args.words, &options, print).await
}
