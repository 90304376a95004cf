//! `peerglass search`: files by their names, with the people whom one follows, around, and everywhere.

use std::time::Duration;

use clap::Args;
use indicatif::HumanBytes;
use peerglass_core::plain::one_line;
use peerglass_node::{Near, Node, comparable};
use serde::Serialize;

use crate::args::NodeArgs;
use crate::codes::Thing;
use crate::commands::follow::ask;
use crate::failure::{Code, Failure, While};
use crate::followed::{self, Followed};
use crate::hint::Hint;
use crate::output::{Output, count};
use crate::running::{self, Home};

/// Strangers who are asked at most.
const STRANGERS: usize = 20;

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

/// A file that was found.
#[derive(Serialize)]
struct Match {
    path: String,
    bytes: u64,
    /// Who has it.
    who: String,
    ticket: String,
}

impl Match {
    /// All that somebody publishes.
    fn all_of(one: &Followed) -> impl Iterator<Item = Self> {
        one.files.iter().filter_map(|file| {
            Some(Self {
                path: file.path.clone(),
                bytes: file.bytes,
                who: one.name.clone(),
                ticket: one.ticket(file)?,
            })
        })
    }
}

/// Runs the command.
pub(crate) async fn run(args: &SearchArgs, output: Output) -> Result<(), Failure> {
    let words: Vec<String> = args.words.iter().map(|word| comparable(word)).collect();
    let is_meant = |found: &Match| {
        let path = comparable(&found.path);
        words.iter().all(|word| path.contains(word.as_str()))
    };
    let home = Home::of(&args.node)?;
    let all = followed::all(home.path())?;
    let passing = home.passing();
    let node = running::start(&args.node, &passing, output).await?;
    let looking = async {
        let doing = || "search".to_owned();
        let patience = Duration::from_secs(args.seconds);
        let near = node.near().await.while_doing(doing)?;
        let (around, followed, strangers) = tokio::join!(
            around(&near, patience),
            ask(&node, all, patience),
            strangers(&node, args, patience)
        );
        let around = around?;
        for (one, _) in &followed {
            one.save(home.path())?;
        }
        let known: Vec<&str> = followed.iter().map(|(one, _)| one.peer.as_str()).collect();
        let strangers = strangers.iter();
        let strangers = strangers.filter(|one| !known.contains(&one.peer.as_str()));
        let everybody = followed.iter().map(|(one, _)| one).chain(strangers);
        let found = everybody.flat_map(Match::all_of).chain(around);
        let found: Vec<Match> = found.filter(is_meant).collect();
        if found.is_empty() {
            let people = count(followed.len() as u64, "person");
            let others = match args.everywhere {
                true => "no stranger lets it be found by these words",
                false => "--everywhere asks strangers too",
            };
            let why = format!(
                "nobody has it whom you follow ({people}), nobody around offers it openly, and \
                 {others}"
            );
            let doing = format!("find {}", one_line(args.words.join(" ")));
            return Err(Failure::new(Code::NotFound, doing, why));
        }
        for one in found {
            let text = format!(
                "{}  {}  ({})\n  {}",
                one_line(&one.path),
                HumanBytes(one.bytes),
                one_line(&one.who),
                Hint::get(&one.ticket, one.path.as_ref()).here()
            );
            output.item(&one, text)?;
        }
        Ok(())
    };
    let done = running::until_done(&node, looking, output).await;
    passing.done();
    done
}

/// What people on the same network offer openly.
async fn around(near: &Near, patience: Duration) -> Result<Vec<Match>, Failure> {
    let mut around = Vec::new();
    let seen = |seen: peerglass_node::Seen| {
        for thing in seen.parcel.items.into_iter().map(Thing::from) {
            around.push(Match {
                path: thing.name,
                bytes: thing.bytes,
                who: seen.host.clone(),
                ticket: thing.ticket,
            });
        }
    };
    let asked = near.look(patience, seen).await;
    asked.while_doing(|| "search".to_owned())?;
    Ok(around)
}

/// What strangers publish who have something with these words.
async fn strangers(node: &Node, args: &SearchArgs, patience: Duration) -> Vec<Followed> {
    if !args.everywhere {
        return Vec::new();
    }
    let text = args.words.join(" ");
    let looking = node.who_publishes(&text, STRANGERS, patience);
    let found = looking.await.unwrap_or_default();
    let found = found.into_iter();
    let found = found.filter_map(Followed::stranger).collect();
    let asked = ask(node, found, patience).await;
    asked.into_iter().map(|(one, _)| one).collect()
}
