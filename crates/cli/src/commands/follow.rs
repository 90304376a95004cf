//! `peerglass follow` and `unfollow`: what people publish whom one knows.

use std::time::Duration;

use clap::Args;
use indicatif::HumanBytes;
use peerglass_core::plain::one_line;
use peerglass_node::Node;
use serde::Serialize;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::args::{DataArgs, NodeArgs};
use crate::failure::{Code, Failure};
use crate::followed::{self, Followed};
use crate::output::{Output, count};
use crate::running::{self, Home};

#[derive(Debug, Args)]
pub(crate) struct FollowArgs {
    /// Publisher to follow: any of their tickets, or their peer id. Default: list the publishers
    /// that you follow
    #[arg(value_name = "TICKET|ID")]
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

/// Somebody whom one follows.
#[derive(Serialize)]
struct Shown<'a> {
    name: &'a str,
    peer: &'a str,
    files: usize,
    bytes: u64,
    /// Whether they, or others who know, could be asked just now.
    asked: bool,
}

/// Runs `peerglass follow`.
pub(crate) async fn follow(args: &FollowArgs, output: Output) -> Result<(), Failure> {
    let home = Home::of(&args.node)?;
    let known = followed::all(home.path())?;
    let new = match &args.who {
        Some(who) => Some(Followed::new(who, args.name.as_deref())?),
        None => None,
    };
    let all = match &new {
        Some(new) => {
            let is_other = |one: &Followed| one.name == new.name && one.peer != new.peer;
            if known.iter().any(is_other) {
                // A name has only letters, digits, `_` and `-`, and may begin with a dash.
                let why = format!(
                    "you call somebody else so: give another name, or `peerglass unfollow -- {}`",
                    new.name
                );
                return Err(Failure::new(
                    Code::Usage,
                    format!("follow {}", new.name),
                    why,
                ));
            }
            vec![new.clone()]
        }
        None => known.clone(),
    };
    if all.is_empty() {
        output.say("you follow nobody: `peerglass follow TICKET NAME`");
        return Ok(());
    }
    let passing = home.passing();
    let node = running::start(&args.node, &passing, output).await?;
    let looking = async {
        let patience = Duration::from_secs(args.seconds);
        for (one, asked) in ask(&node, all, patience).await {
            if new.is_some() && !asked {
                let why = "nobody who could be asked knows what they publish. They have to run \
                           `share --publish`, and you both have to be on one network";
                let doing = format!("follow {}", one.name);
                return Err(Failure::new(Code::NotFound, doing, why));
            }
            // Known by another name until now.
            for old in known
                .iter()
                .filter(|old| new.is_some() && old.peer == one.peer)
            {
                old.forget(home.path())?;
            }
            one.save(home.path())?;
            let bytes = one.files.iter().map(|file| file.bytes).sum();
            let shown = Shown {
                name: &one.name,
                peer: &one.peer,
                files: one.files.len(),
                bytes,
                asked,
            };
            let since = match asked {
                true => "",
                false => ", when they could be asked last",
            };
            let (files, bytes) = (count(shown.files as u64, "file"), HumanBytes(bytes));
            output.item(
                &shown,
                format_args!("{}: {files}, {bytes}{since}", one.name),
            )?;
        }
        Ok(())
    };
    let done = running::until_done(&node, looking, output).await;
    passing.done();
    done
}

/// Runs `peerglass unfollow`.
pub(crate) fn unfollow(args: &UnfollowArgs, output: Output) -> Result<(), Failure> {
    let home = Home::at(args.data.data_dir.as_deref())?;
    let all = followed::all(home.path())?;
    let Some(one) = all.iter().find(|one| one.name == args.name) else {
        let doing = format!("follow {} no longer", one_line(&args.name));
        let why = "you follow nobody of that name: `peerglass follow` lists all";
        return Err(Failure::new(Code::NotFound, doing, why));
    };
    one.forget(home.path())?;
    output.say(format_args!("you follow {} no longer", one.name));
    Ok(())
}

/// Asks what all of them publish now, and tells of whom that could be learnt.
pub(crate) async fn ask(
    node: &Node,
    all: Vec<Followed>,
    patience: Duration,
) -> Vec<(Followed, bool)> {
    let mut asking = JoinSet::new();
    for mut one in all {
        let node = node.clone();
        asking.spawn(async move {
            let Some(who) = one.info() else {
                return (one, false);
            };
            let answer = timeout(patience, node.follow(&who, one.folder())).await;
            let is_known = match answer {
                Ok(Ok((folder, listing))) => {
                    if let Some(listing) = listing {
                        one.learn(folder, listing);
                    }
                    true
                }
                _ => false,
            };
            (one, is_known)
        });
    }
    let mut all = asking.join_all().await;
    all.sort_by(|(a, _), (b, _)| a.name.cmp(&b.name));
    all
}
