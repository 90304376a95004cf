//! `peerglass share`: share files and directories until Ctrl-C, or until they are received.
//!
//! A receiver names a share by its *code*, a short phrase such as `417-ocean-violin`, or by its
//! *ticket*, which holds the CID, the peer id and the addresses.
//!
//! A `Plan` holds the checked paths, and a `Step` reports each completed stage of sharing them: for
//! example, the code is issued, or a share is *protected* by parity. A `Watch` polls the transfers
//! of one code, and returns them as a `Snapshot`. An *unconfirmed* transfer goes to a peer that
//! reports no progress.

mod once;
mod receivers;
mod screen;
mod tally;

use std::path::Path;
use std::time::Duration;

use peerglass_core::plain::one_line;
use peerglass_files::internal::{
    self, ErrorExt, FilesExt, Piped, Plan, Purpose, Server, Snapshot, Step, Watch,
};
use peerglass_files::{Files, Hash, Share, ShareOptions};
use peerglass_node::Node;
use peerglass_node::internal::NodeExt;
use tokio::sync::SetOnce;

use self::receivers::Receivers;
pub(crate) use self::receivers::describe;
use self::screen::Screen;
use crate::args::ShareArgs;
use crate::commands::{parity, piped};
use crate::failure::{Code, Failure};
use crate::hint::Hint;
use crate::left_out::check_none_left_out;
use crate::output::Output;
use crate::running::{Nodes, serve};
use crate::status_panel::StatusPanel;
use crate::{args, limits, settings, signals};

/// The timeout for writing the last lines to a slow reader.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs the command.
pub(crate) async fn run(args: &ShareArgs, output: Output) -> Result<(), Failure> {
    let (mut paths, piped_name) = match args.text {
        Some(_) => (vec![Path::new("-")], "text"),
        None => (
            parity::all_paths(args.parity.as_ref(), &args.paths)?,
            internal::PIPED,
        ),
    };
    let piped = match paths.iter().any(|path| piped::is_stdio(path)) {
        true => Some(piped_in(args).await?),
        false => None,
    };
    let mut names = paths.clone();
    for (path, name) in paths.iter_mut().zip(&mut names) {
        if piped::is_stdio(path) {
            *path = piped.as_ref().map_or(*path, Piped::path);
            *name = Path::new(args.name.as_deref().unwrap_or(piped_name));
        }
    }
    let adapt = |options| match settings::anywhere_if(args.anywhere, options) {
        options if args.swarm => options.swarm(true),
        options => options,
    };
    let (files, nodes) = Nodes::open(&args.node, &adapt, output)?;
    let mut plan = files.plan(&paths, options(args))?;
    if args.text.is_some() {
        plan = plan.into_text()?;
    }
    if piped.is_none() && hand_over(args, &files, &nodes, &plan, paths.len()).await? {
        return Ok(());
    }
    let purpose = match args.once || piped.is_some() && paths.len() == 1 {
        true => Purpose::TemporaryShares,
        false => Purpose::Shares,
    };
    let server = files.serve(purpose).await?;
    let uses_other_dir = purpose == Purpose::Shares && server.files.dir() != files.dir();
    if plan.publishes()
        && let Err(why) = may_publish(piped.is_some(), uses_other_dir)
    {
        // The first error is the one to report.
        let _ = server.files.close().await;
        return Err(why);
    }
    let panel = StatusPanel::new(output);
    let mut screen = Screen::new(args, &nodes, &panel, paths.len(), false);
    let issued = SetOnce::new();
    let mut protected = 0;
    let setup = async {
        let on_step = &mut |step: Step<'_>| {
            screen.show(&step)?;
            match step {
                // Only the first share sets `issued`. All shares have the same code.
                Step::Shared(Share {
                    code: Some(code), ..
                }) => drop(issued.set(server.files.watch(code)?)),
                Step::Protected(..) => protected += 1,
                _ => {}
            }
            Ok(())
        };
        server.share(&plan, &names, on_step).await?;
        if uses_other_dir {
            output.say(
                "another peerglass is using the data directory: `peerglass node` will know of \
                 these shares when it is started again",
            );
        }
        if args.once {
            output.say(once::waiting(args.web));
        }
        Ok(())
    };
    let receivers = Receivers::new(output, panel.clone(), args.people);
    let served = serve_receivers(&server, setup, &issued, receivers, args.once, output).await;
    if served.is_ok() && args.parity.is_some() && protected < paths.len() {
        output.warn("the parity was not finished: the same command makes it");
    }
    if piped.is_some() {
        // If this fails, the next command that opens the store removes the piped share.
        let _ = internal::forget_piped(server.node().store());
    }
    match (served?, args.once) {
        (last, true) => once::conclude(last.as_ref(), output)?,
        (_, false) => report_remaining(server.node(), &screen.shares, &paths, output),
    }
    check_all_shared(&screen.shares)
}

/// Serves, and shows the receivers of the code once it is `issued`. With `once`, it ends when they
/// are done. Returns the last snapshot.
async fn serve_receivers(
    server: &Server,
    setup: impl Future<Output = Result<(), Failure>>,
    issued: &SetOnce<Watch>,
    receivers: Receivers,
    once: bool,
    output: Output,
) -> Result<Option<Snapshot>, Failure> {
    let following = async {
        let is_last = |snapshot: &Snapshot| once && snapshot.outcome().is_some();
        let watch = issued.wait().await;
        receivers.follow(watch, is_last).await.map(drop)
    };
    serve(server, setup, following, output).await?;
    let Some(watch) = issued.get() else {
        return Ok(None);
    };
    let last = watch.now().await?;
    let shown = tokio::time::timeout(FLUSH_TIMEOUT, receivers.show(&last, true));
    shown.await.unwrap_or(Ok(())).map(|()| Some(last))
}

fn options(args: &ShareArgs) -> ShareOptions {
    let mut options = ShareOptions::new()
        .hidden(!args.no_hidden)
        .permissions(!args.no_permissions)
        .times(args.times)
        .listed(args.listed)
        .publish(args.publish)
        .findable(args.findable)
        .code(true)
        .once(args.once)
        .web(args.web)
        .code_words(args.words)
        .code_uses(args.people);
    options = args.exclude.iter().fold(options, ShareOptions::exclude);
    if let Some(parity) = &args.parity {
        options = options.parity(parity.code().to_string());
    }
    if let Some(name) = &args.name {
        options = options.name(name);
    }
    match args.hash {
        Some(args::Hash::Blake3) => options.hash(Hash::Blake3),
        Some(args::Hash::Sha256) => options.hash(Hash::Sha256),
        None => options,
    }
}

/// Hands the share to the daemon, if one is running or requested. Returns whether it did.
async fn hand_over(
    args: &ShareArgs,
    files: &Files,
    nodes: &Nodes,
    plan: &Plan,
    paths: usize,
) -> Result<bool, Failure> {
    let Some(daemon) = nodes.find_daemon(files, args.keep)? else {
        return Ok(false);
    };
    let output = nodes.output;
    let mut awaited = None;
    limits::hand_over(args.node.limits, files, output)?;
    let panel = StatusPanel::new(output);
    let mut screen = Screen::new(args, nodes, &panel, paths, true);
    let shares = files.submit(plan, daemon, &mut |step| {
        screen.show(&step)?;
        match step {
            Step::Issued(code, _) if args.once && !args.keep => {
                awaited = Some(once::InDaemon::new(files.watch(code)?));
            }
            Step::Submitted => report_nat(files, output)?,
            _ => {}
        }
        Ok(())
    })?;
    match awaited {
        Some(share) => {
            let receivers = Receivers::new(output, panel.clone(), args.people);
            share.wait(receivers, args.web, output).await?;
        }
        None => output.say("the daemon serves it: `peerglass status` shows its receivers"),
    }
    check_all_shared(&shares).map(|()| true)
}

/// Reports the state of the daemon's NAT traversal, which only its log has.
fn report_nat(files: &Files, output: Output) -> Result<(), Failure> {
    let status = files.status_if_served()?.unwrap_or_default();
    if !status.router.is_empty() {
        output.say(one_line(&status.router));
    }
    for problem in &status.relay_problems {
        output.warn(one_line(problem));
    }
    Ok(())
}

fn check_all_shared(shares: &[Share]) -> Result<(), Failure> {
    let failed = shares.iter().map(|share| share.failed).sum();
    check_none_left_out(failed, "share all of it", "shared")
}

/// Tells the user how to serve again, or forget, those `paths` that the store still lists.
fn report_remaining(node: &Node, shares: &[Share], paths: &[&Path], output: Output) {
    let roots = node.store().roots().unwrap_or_default();
    let is_stored = |share: &Share| roots.iter().any(|root| root.cid.to_string() == share.cid);
    let mut stored = shares
        .iter()
        .zip(paths)
        .filter(|(share, _)| is_stored(share))
        .peekable();
    if stored.peek().is_some() {
        let unshare = stored.fold(Hint::new("unshare"), |hint, (_, path)| hint.arg(path));
        // A daemon would offer all earlier shares on the Internet, and the old code and ticket
        // would still not work.
        let again = match node.is_anywhere() {
            true => "the same command shares it again",
            false => "`peerglass node` serves it again",
        };
        output.say(format_args!(
            "no longer shared; {again}, `{unshare}` forgets it"
        ));
    }
}

/// Fails if the share cannot be published, because it would not outlast this command.
fn may_publish(is_piped: bool, uses_other_dir: bool) -> Result<(), Failure> {
    let why = match (is_piped, uses_other_dir) {
        (true, _) => "what is piped in is gone when this command ends: save it as a file first",
        (_, true) => {
            "another peerglass uses the data directory: end it, or have it share with --keep"
        }
        _ => return Ok(()),
    };
    Err(Failure::new(Code::Usage, "publish it", why))
}

/// Buffers `--text` or standard input, which is shared for as long as this command runs.
async fn piped_in(args: &ShareArgs) -> Result<Piped, Failure> {
    if args.keep {
        let why = "what is piped in is gone when this command ends: leave out --keep, or save it as a \
                   file first";
        return Err(Failure::new(Code::Usage, "keep the share", why));
    }
    let interruption = signals::interruption();
    let piped = match args.text.as_deref() {
        None | Some("-") => Piped::new()?,
        Some(text) => return Piped::with_text(text),
    };
    let path = piped.path().to_owned();
    let is_text = args.text.is_some();
    let fill = move || match is_text {
        true => piped::fill_with_text(&path),
        false => piped::fill(&path),
    };
    tokio::select! {
        read = internal::blocking(fill) => read.map(|()| piped),
        () = interruption => Err(signals::interrupted()),
    }
}
