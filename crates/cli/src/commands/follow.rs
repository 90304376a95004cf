//! `peerglass follow` and `unfollow`: manage subscriptions to publishers.

use clap::Args;
use indicatif::HumanBytes;
use peerglass_files::Publisher;
use peerglass_files::internal::FilesExt;

use crate::args::{DataArgs, NodeArgs};
use crate::failure::Failure;
use crate::output::{Output, count};
use crate::running::{block_on, client};

#[derive(Debug, Args)]
pub(crate) struct FollowArgs {
    /// Publisher to follow: any of their codes or tickets, or their peer id. Default: list the
    /// publishers that you follow
    #[arg(value_name = "CODE|TICKET|ID")]
    who: Option<String>,
    /// Your name for the publisher
    #[arg(value_name = "NAME")]
    name: Option<String>,
    /// Time to wait for the list of what they publish
    #[arg(long, value_name = "SECONDS", default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    #[command(flatten)]
    node: NodeArgs,
}

#[derive(Debug, Args)]
pub(crate) struct UnfollowArgs {
    /// Your name for the publisher
    #[arg(value_name = "NAME")]
    name: String,
    #[command(flatten)]
    data: DataArgs,
}

/// Runs `peerglass follow`.
pub(crate) async fn follow(args: &FollowArgs, output: Output) -> Result<(), Failure> {
    let files = client(&args.node, args.seconds, output)?;
    let who = args.who.as_deref().map(|who| (who, args.name.as_deref()));
    let mut is_empty = true;
    let print = &mut |one: Publisher| {
        is_empty = false;
        // If the publisher could not be asked now, the figures are from the last successful query.
        let since = match one.asked {
            true => "",
            false => ", when they were last reachable",
        };
        let files = count(one.files as u64, "file");
        let bytes = HumanBytes(one.bytes);
        output.item(&one, format_args!("{}: {files}, {bytes}{since}", one.name))
    };
    files.follow_each(who, print).await?;
    if is_empty {
        output.say("you follow no peers: `peerglass follow TICKET NAME`");
    }
    Ok(())
}

/// Runs `peerglass unfollow`.
pub(crate) fn unfollow(args: &UnfollowArgs, output: Output) -> Result<(), Failure> {
    let files = output.files(args.data.data_dir.as_deref())?;
    block_on(files.unfollow(&args.name))?;
    output.say(format_args!("you follow {} no longer", args.name));
    Ok(())
}
