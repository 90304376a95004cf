//! `peerglass list --near`: which machines around offer something openly, and what; and how this one
//! does so with `peerglass share --listed`.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use indicatif::HumanBytes;
use peerglass_core::plain::one_line;
use peerglass_node::{Near, Node, Seen};
use peerglass_store::Cid;
use serde::Serialize;
use tokio::sync::OnceCell;

use crate::args::ListArgs;
use crate::codes::{Thing, parcel};
use crate::failure::{Failure, While};
use crate::hint::Hint;
use crate::output::{Output, count};
use crate::running::{self, Home};

/// A machine that offers something.
#[derive(Serialize)]
struct Shown {
    host: String,
    peer: String,
    offers: Vec<Thing>,
}

impl Shown {
    fn of(seen: Seen) -> Self {
        Self {
            host: seen.host,
            peer: seen.peer.id.to_string(),
            offers: seen.parcel.items.into_iter().map(Thing::from).collect(),
        }
    }

    fn text(&self) -> String {
        let line = |thing: &Thing| {
            let get = Hint::get(&thing.ticket, thing.name.as_ref()).here();
            let (name, size) = (one_line(&thing.name), HumanBytes(thing.bytes));
            format!("\n  {name}  {size}\n    {get}")
        };
        let lines: String = self.offers.iter().map(line).collect();
        format!("{}{lines}", one_line(&self.host))
    }
}

/// Runs the command.
pub(crate) async fn run(args: &ListArgs, output: Output) -> Result<(), Failure> {
    let home = Home::of(&args.node)?.passing();
    let node = running::start(&args.node, &home, output).await?;
    let looking = async {
        let near = node.near().await.while_doing(looking)?;
        let (mut machines, mut printed) = (0, Ok(()));
        let patience = Duration::from_secs(args.seconds);
        let seen = |seen| {
            machines += 1;
            let shown = Shown::of(seen);
            if printed.is_ok() {
                printed = output.item(&shown, shown.text());
            }
        };
        let asked = near.look(patience, seen).await.while_doing(looking)?;
        printed?;
        if machines == 0 {
            let asked = count(asked.into(), "machine");
            output.say(format_args!(
                "nobody around offers anything openly ({asked} with such offers met): `peerglass \
                 share --listed PATH` does"
            ));
        }
        Ok(())
    };
    let listed = running::until_done(&node, looking, output).await;
    home.done();
    listed
}

fn looking() -> String {
    "look at what is offered around".to_owned()
}

/// What this machine offers openly, for as long as its node runs. Nothing, until somebody asks for it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Offered {
    near: Arc<OnceCell<Near>>,
    things: Arc<Mutex<Vec<Thing>>>,
}

impl Offered {
    /// Offers these too.
    pub(crate) async fn add(&self, node: &Node, things: Vec<Thing>) -> Result<(), Failure> {
        let near = self.near.get_or_try_init(|| node.near());
        near.await.while_doing(offering)?;
        self.change(|all| {
            all.retain(|old| !things.iter().any(|new| new.name == old.name));
            all.extend(things);
        })
        .await
    }

    /// Offers these no longer.
    pub(crate) async fn remove(&self, is_gone: impl Fn(&Thing) -> bool) -> Result<(), Failure> {
        self.change(|all| all.retain(|thing| !is_gone(thing))).await
    }

    /// What is offered, by its CID.
    pub(crate) fn has(&self, cid: &Cid) -> bool {
        let things = self.things.lock().unwrap_or_else(PoisonError::into_inner);
        things.iter().any(|thing| thing.is(cid))
    }

    async fn change(&self, change: impl FnOnce(&mut Vec<Thing>)) -> Result<(), Failure> {
        let things = {
            let mut things = self.things.lock().unwrap_or_else(PoisonError::into_inner);
            change(&mut things);
            things.clone()
        };
        match self.near.get() {
            Some(near) => near
                .offer(host(), parcel(things))
                .await
                .while_doing(offering),
            None => Ok(()),
        }
    }
}

fn offering() -> String {
    "offer it to everybody around".to_owned()
}

/// What this machine is called.
fn host() -> String {
    let told = std::fs::read_to_string("/proc/sys/kernel/hostname").ok();
    let named = ["HOSTNAME", "COMPUTERNAME"]
        .iter()
        .find_map(|name| std::env::var(name).ok());
    let name = told.or(named).map(|name| name.trim().to_owned());
    name.filter(|name| !name.is_empty())
        .unwrap_or_else(|| "a machine without a name".to_owned())
}
