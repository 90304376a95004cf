//! `peerglass share`: share files and directories until Ctrl-C.

mod again;
mod keep;

use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::path::Path;

use peerglass_core::plain::one_line;
use peerglass_node::{Network, Node, Shared};
use peerglass_store::disk::RootKind;
use peerglass_store::import::measure;
use peerglass_store::unixfs::Entry;
use peerglass_store::{Cid, HashKind, ImportOptions, Imported, LeftOut, Why, parse_cid};
use serde::{Deserialize, Serialize};

use crate::args::{self, Hash, NodeArgs, ShareArgs};
use crate::background::{Name, Wish};
use crate::checking::Last;
use crate::codes::Thing;
use crate::codes::giving::{Given, Terms, name_of};
use crate::commands::piped::{self, Piped};
use crate::commands::{parity, shares};
use crate::failure::{Code, Failure, While};
use crate::hint::{Hint, local_name};
use crate::left_out::{are_all_taken, failures};
use crate::output::{Output, Units, count, name, warn};
use crate::reach;
use crate::running::{self, Home};

/// Reasons that are spelled out, with a path each. There may be as many as files.
const MAX_NAMED: usize = 20;

/// Runs the command.
pub(crate) async fn run(args: &ShareArgs, output: Output) -> Result<(), Failure> {
    let network = args.node.network;
    let mut paths = parity::all_paths(args.parity.as_ref(), &args.paths)?;
    let piped = match paths.iter().any(|path| piped::is_meant(path)) {
        true => Some(piped_in(args).await?),
        false => None,
    };
    let mut called = paths.clone();
    for (path, called) in paths.iter_mut().zip(&mut called) {
        if piped::is_meant(path) {
            *path = piped.as_ref().map_or(*path, Piped::path);
            *called = Path::new(piped::NAME);
        }
    }
    let wishes: Vec<Wish> = paths.iter().map(|path| wish(args, path)).collect();
    // A misspelt path is said before anything is served.
    let sizes = paths
        .iter()
        .map(|path| {
            measure(path, &options(&wish(args, path), network)).blaming_input(|| "share".to_owned())
        })
        .collect::<Result<Vec<_>, _>>()?;
    warn_of_damage(args, &paths, output)?;
    shares::reconcile(args, &paths, output)?;
    if piped.is_none() && keep::hand_over(args, wishes, sizes.iter().sum(), output)? {
        output.say("the node in the background serves it: `peerglass status` tells how it stands");
        return Ok(());
    }
    let scratch = match piped.is_some() && paths.len() == 1 {
        true => Some(piped::temporary_store(&Home::of(&args.node)?)?),
        false => None,
    };
    let (node, home) = running::start_sharing(&args.node, scratch.as_ref(), output).await?;
    if publishes(args)
        && let Err(why) = may_publish(&home, piped.is_some())
    {
        return running::stop(&node, Err(why), output).await;
    }
    let given = Given::new(&node, terms(args), sizes.iter().sum(), output).await?;
    let (shared, protected, failed) = (RefCell::new(Vec::new()), Cell::new(0), Cell::new(0));
    let read = async {
        let (mut all, mut things) = (Vec::new(), Vec::new());
        for ((path, called), bytes) in paths.iter().zip(&called).zip(sizes) {
            let is_first = all.is_empty();
            let options = options(&wish(args, path), network);
            let item = (*path, *called, bytes, &given);
            let (one, thing) = share(&node, item, options, (&args.node, is_first), output).await?;
            failed.set(failed.get() + failures(&one.imported));
            shared.borrow_mut().push((one.imported.root, *path));
            all.push(one);
            things.push(thing);
        }
        if args.listed {
            node.offered().add(&node, things.clone()).await?;
        }
        given.fill(things).await?;
        Ok::<_, Failure>(all)
    };
    let first = async {
        let all = tokio::select! {
            all = read => all?,
            () = given.tell_how_far() => Vec::new(),
        };
        for (i, shared) in all.iter().enumerate() {
            announce(&node, shared, i == 0, output).await?;
        }
        for (shared, called) in all.iter().zip(&called) {
            if let Some(parity) = &args.parity {
                let (cid, bytes) = (shared.imported.root, shared.imported.bytes);
                let made = parity::protect(&node, cid, parity.code(), bytes, output).await?;
                made.tell(&called.display().to_string(), bytes, output)?;
                protected.set(protected.get() + 1);
            }
        }
        if publishes(args) {
            publish_all(&node, (&all, &called), args, output).await?;
        }
        if home.is_passing() && scratch.is_none() {
            output.say(
                "another peerglass is using the data directory: `peerglass node` will know of \
                 these shares when it is started again",
            );
        }
        Ok(())
    };
    let served = running::serve(&node, (&home, network, false), first, output).await;
    if served.is_ok() && args.parity.is_some() && protected.get() < paths.len() {
        output.warn("the parity was not finished: the same command makes it");
    }
    if piped.is_some() {
        // If this fails, the next command that opens the store does it.
        let _ = piped::forget_leftovers(node.store());
    }
    if served.is_ok() {
        tell_what_stays(&node, &shared.take(), output);
    }
    served.and_then(|()| are_all_taken(failed.get(), "share all of it", "shared"))
}

/// Says how to serve again, or forget, those of the `shared` paths that are still noted.
fn tell_what_stays(node: &Node, shared: &[(Cid, &Path)], output: Output) {
    let roots = node.store().roots().unwrap_or_default();
    let is_noted = |cid: &Cid| roots.iter().any(|root| root.cid == *cid);
    let mut noted = shared.iter().filter(|(cid, _)| is_noted(cid)).peekable();
    if noted.peek().is_some() {
        let unshare = noted.fold(Hint::new("unshare"), |hint, (_, path)| hint.arg(path));
        output.say(format_args!(
            "no longer shared; `peerglass node` serves it again, `{unshare}` forgets it"
        ));
    }
}

/// Who shares again what the disk has damaged should know that it is not what it was.
fn warn_of_damage(args: &ShareArgs, paths: &[&Path], output: Output) -> Result<(), Failure> {
    let Some(last) = Last::read(Home::of(&args.node)?.path()) else {
        return Ok(());
    };
    for path in paths {
        let full = std::path::absolute(path).while_doing(|| "share".to_owned())?;
        if last.finds_damage_in(&full) {
            output.warn(format_args!(
                "the disk has damaged {}, and it is shared as it is now: `peerglass repair` mends it",
                name(path)
            ));
        }
    }
    Ok(())
}

fn publishes(args: &ShareArgs) -> bool {
    args.publish || args.findable
}

/// Whether what is shared here can be published: that lasts longer than this command.
fn may_publish(home: &Home, is_piped: bool) -> Result<(), Failure> {
    let why = match (is_piped, home.is_passing()) {
        (true, _) => "what is piped in is gone when this command ends: save it as a file first",
        (_, true) => {
            "another peerglass uses the data directory: end it, or have it share with --keep"
        }
        _ => return Ok(()),
    };
    Err(Failure::new(Code::Usage, "publish it", why))
}

/// Shows all that was shared to those who follow, and says how one does.
async fn publish_all(
    node: &Node,
    (all, called): (&[Shared], &[&Path]),
    args: &ShareArgs,
    output: Output,
) -> Result<(), Failure> {
    let shares = all.iter().zip(called).map(|(shared, called)| {
        let imported = &shared.imported;
        (name_of(called), imported.root.to_string(), imported.bytes)
    });
    publish(node, shares.collect(), args.findable).await?;
    if let Some(shared) = all.first() {
        tell_of_following(&shared.ticket.to_string(), &args.node, output);
    }
    Ok(())
}

/// Shows shares to all who follow, or to whoever looks for their names too: names, CIDs and bytes.
pub(crate) async fn publish(
    node: &Node,
    shares: Vec<(String, String, u64)>,
    are_findable: bool,
) -> Result<(), Failure> {
    let doing = || "publish it".to_owned();
    let entry = |(name, cid, size): (String, String, u64)| {
        let (name, cid) = (name.into_bytes(), parse_cid(&cid).while_doing(doing)?);
        Ok(Entry { name, cid, size })
    };
    let shares = shares
        .into_iter()
        .map(entry)
        .collect::<Result<_, Failure>>()?;
    node.publish(shares, are_findable)
        .await
        .while_doing(doing)?;
    Ok(())
}

/// Tells those who follow what is still shared, if anything was ever published. Nobody waits for it.
pub(crate) fn publish_again(node: &Node) {
    let node = node.clone();
    tokio::spawn(async move {
        // Of one that is being stopped nobody needs to know.
        if matches!(node.store().published(), Ok(Some(_)))
            && let Err(why) = publish(&node, Vec::new(), false).await
            && node.status().await.is_ok()
        {
            warn(why);
        }
    });
}

fn tell_of_following(ticket: &str, args: &NodeArgs, output: Output) {
    let follow = among(Hint::new("follow").arg(ticket), args);
    output.say(format_args!(
        "everybody whom you tell can follow what you publish:\n  {follow}"
    ));
}

/// Reads what is piped in, which is shared as long as this command runs.
async fn piped_in(args: &ShareArgs) -> Result<Piped, Failure> {
    if args.keep {
        let why = "what is piped in is gone when this command ends: leave out --keep, or save it as a \
                   file first";
        return Err(Failure::new(Code::Usage, "keep the share", why));
    }
    let interruption = running::interruption();
    let piped = Piped::new()?;
    let path = piped.path().to_owned();
    tokio::select! {
        read = running::blocking(move || Piped::fill(&path)) => read.map(|()| piped),
        () = interruption => Err(running::interrupted()),
    }
}

/// What is to be shared, for whoever does it.
fn wish(args: &ShareArgs, path: &Path) -> Wish {
    Wish {
        path: Name::here(path),
        hash: args.hash,
        hidden: !args.no_hidden,
        permissions: !args.no_permissions,
        times: args.times,
    }
}

/// How the code for it is to be.
fn terms(args: &ShareArgs) -> Terms {
    Terms {
        words: args.words,
        people: args.people,
    }
}

/// How it is read.
pub(crate) fn options(wish: &Wish, network: args::Network) -> ImportOptions {
    ImportOptions {
        hash: hash(wish.hash, network.resolve()),
        hidden: wish.hidden,
        permissions: wish.permissions,
        times: wish.times,
        ..ImportOptions::default()
    }
}

/// SHA2-256 where peers may know nothing else.
fn hash(asked: Option<Hash>, network: Network) -> HashKind {
    match (asked, network) {
        (Some(Hash::Sha256), _) | (None, Network::Ipfs) => HashKind::Sha256,
        (Some(Hash::Blake3) | None, _) => HashKind::Blake3,
    }
}

/// What was shared, and how others get it.
#[derive(Deserialize, Serialize)]
pub(crate) struct Shown {
    path: String,
    /// What to say to whoever is to have all that is shared together.
    code: Option<String>,
    cid: String,
    ticket: String,
    /// Who can fetch it with the ticket: `everybody`, `network`, `machine` or `nobody`.
    reach: Cow<'static, str>,
    bytes: u64,
    command: String,
    /// Files that are shared although their names begin with a dot.
    #[serde(default)]
    hidden: u64,
    /// What others do not get, and why.
    left_out: Vec<Missing>,
    /// How many of these they should get.
    #[serde(default, skip_serializing_if = "is_zero")]
    failed: usize,
    /// CIDs under which the same path was shared before, and still is.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    earlier: Vec<String>,
    #[serde(flatten)]
    again: again::Again,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde asks so")]
fn is_zero(number: &usize) -> bool {
    *number == 0
}

#[derive(Deserialize, Serialize)]
struct Missing {
    path: String,
    why: String,
}

async fn share(
    node: &Node,
    (path, called, total, given): (&Path, &Path, u64, &Given),
    options: ImportOptions,
    (args, is_first): (&NodeArgs, bool),
    output: Output,
) -> Result<(Shared, Thing), Failure> {
    let bar = output.bar("reading", Units::Bytes, total);
    let count = given.counter();
    let read = move |bytes| {
        bar.set(bytes, total);
        count(bytes);
    };
    let shared = node
        .share(path, options, read)
        .await
        .while_doing(|| "share".to_owned())?;
    let shown = Shown {
        code: Some(given.code().to_string()),
        command: command(&shared.ticket.to_string(), called, args),
        ..Shown::of(called, &shared, node)?
    };
    shown.print(args, output)?;
    tell_missing(&shared.imported, output);
    // The same holds for all that is shared together.
    if is_first {
        reach::tell(&shared.ticket, output);
    }
    Ok((shared, shown.thing()))
}

/// Shares something at the wish of another process. What to tell there, apart from how others are to
/// join, and what to announce.
pub(crate) async fn add(
    node: &Node,
    path: &Path,
    options: ImportOptions,
) -> Result<(Shown, Cid), Failure> {
    let shared = node.share(path, options, |_| {}).await;
    let shared = shared.while_doing(|| "share".to_owned())?;
    Ok((Shown::of(path, &shared, node)?, shared.imported.root))
}

impl Shown {
    fn of(path: &Path, shared: &Shared, node: &Node) -> Result<Self, Failure> {
        let Shared { imported, ticket } = shared;
        let roots = node.store().roots().while_doing(|| "share".to_owned())?;
        let shares = roots
            .into_iter()
            .filter(|root| root.kind == RootKind::Shared);
        let (same, mut earlier): (Vec<_>, Vec<_>) =
            shares.partition(|root| root.cid == imported.root);
        earlier.retain(|root| same.iter().any(|new| new.path == root.path));
        Ok(Self {
            path: path.display().to_string(),
            code: None,
            cid: imported.root.to_string(),
            ticket: ticket.to_string(),
            reach: reach::name(ticket).into(),
            bytes: imported.bytes,
            command: String::new(),
            hidden: imported.hidden,
            left_out: imported.left_out.iter().map(Missing::of).collect(),
            failed: failures(imported),
            earlier: earlier.iter().map(|root| root.cid.to_string()).collect(),
            again: again::Again::of(node.store(), &same).while_doing(|| "share".to_owned())?,
        })
    }

    /// The same for those who type a code.
    fn thing(&self) -> Thing {
        Thing {
            name: name_of(self.path.as_ref()),
            bytes: self.bytes,
            ticket: self.ticket.clone(),
        }
    }

    fn print(&self, args: &NodeArgs, output: Output) -> Result<(), Failure> {
        let (path, command) = (one_line(&self.path), &self.command);
        // A code is looked for among the peers that both know: on a network of one's own there are none
        // that are not named.
        let is_found = args.network != args::Network::Private || !args.routers.relay.is_empty();
        let by_code = match &self.code {
            Some(code) if is_found => {
                // The ticket names them, and a code has no room.
                let relays = args.routers.relay.iter().map(|relay| ("--relay", relay));
                let peers = relays.chain(args.bootstrap.iter().map(|peer| ("--bootstrap", peer)));
                let get = Hint::new("get").arg(code);
                let get = peers.fold(get, |get, (flag, address)| get.flag(flag, address));
                format!("{}\n  or\n    ", among(get, args))
            }
            _ => String::new(),
        };
        for cid in &self.earlier {
            output.warn(format_args!(
                "an earlier version of {path} stays shared as it was, with all that was in it: \
                 `peerglass unshare {cid}` ends that"
            ));
        }
        self.again.print(output);
        crate::qr::show(&self.ticket, output);
        output.result(
            self,
            format_args!(
                "{path}\n  CID      {}\n  ticket   {}\n  on the other side:\n    \
                 {by_code}{command}\n",
                self.cid, self.ticket,
            ),
        )
    }

    /// What another process has shared, with all that is to be said of it.
    fn tell(&self, args: &NodeArgs, output: Output) -> Result<(), Failure> {
        self.print(args, output)?;
        for left in self.left_out.iter().take(MAX_NAMED) {
            let Missing { path, why } = left;
            output.warn(format_args!("not shared: {}: {why}", one_line(path)));
        }
        tell_hidden(self.hidden, output);
        if let Ok(ticket) = self.ticket.parse() {
            reach::tell(&ticket, output);
        }
        Ok(())
    }
}

impl Missing {
    fn of(left: &LeftOut) -> Self {
        Self {
            path: left.path.display().to_string(),
            why: left.why.to_string(),
        }
    }
}

/// Names what others will not get.
fn tell_missing(imported: &Imported, output: Output) {
    let (by_choice, missing): (Vec<_>, Vec<_>) = imported
        .left_out
        .iter()
        .partition(|left| left.why == Why::Hidden);
    for left in missing.iter().take(MAX_NAMED) {
        output.warn(format_args!(
            "not shared: {}: {}",
            name(&left.path),
            left.why
        ));
    }
    if missing.len() > MAX_NAMED {
        output.warn(format_args!(
            "not shared either: {} more (--json names all)",
            missing.len() - MAX_NAMED
        ));
    }
    if !by_choice.is_empty() {
        let names = count(by_choice.len() as u64, "hidden name");
        output.say(format_args!("left out, as asked: {names}"));
    }
    tell_hidden(imported.hidden, output);
}

fn tell_hidden(hidden: u64, output: Output) {
    if hidden > 0 {
        output.say(format_args!(
            "hidden files are shared too: {hidden} (--no-hidden leaves them out)"
        ));
    }
}

/// Tells the DHT. That nobody is there to be told is normal for the first peer of a network: the
/// ticket works all the same.
async fn announce(
    node: &Node,
    shared: &Shared,
    is_first: bool,
    output: Output,
) -> Result<(), Failure> {
    node.joined().await;
    match node
        .announce(shared.imported.root)
        .await
        .while_doing(|| "announce what is shared".to_owned())?
    {
        0 if is_first => output.say(reach::unannounced(&shared.ticket)),
        0 => {}
        peers => output.say(format_args!("announced to {}", count(peers as u64, "peer"))),
    }
    Ok(())
}

/// What the other side types.
fn command(ticket: &str, path: &Path, args: &NodeArgs) -> String {
    among(Hint::get(ticket, path), args).to_string()
}

/// Adds the flags with which the other side joins the same peers.
fn among(mut hint: Hint, args: &NodeArgs) -> Hint {
    if args.network != args::Network::Lan {
        hint = hint.flag("--network", args.network.resolve().to_string());
    }
    match &args.routers.invited {
        // The other side has the file elsewhere.
        Some(file) => hint.flag("--invited", local_name(file)),
        None => hint,
    }
}
