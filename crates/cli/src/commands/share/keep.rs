//! Shares that the node in the background takes over.

use std::path::Path;

use peerglass_core::plain::one_line;
use serde_json::Value;

use super::{Shown, command, publishes, tell_of_following, terms};
use crate::args::{NodeArgs, ShareArgs};
use crate::background::{self, Request, Wish};
use crate::codes::giving::tell_early;
use crate::commands::status::texts;
use crate::commands::{parity, shares};
use crate::failure::{Code, Failure, While};
use crate::left_out::are_all_taken;
use crate::limits;
use crate::output::Output;
use crate::running::Home;

/// Why a node that runs cannot take a share over: it does not stay, is on another network, or is for others.
fn why_not_there(stays: bool, is_network: bool) -> &'static str {
    match (stays, is_network) {
        (false, _) => {
            "the data directory is in use by a command in another terminal, which ends with \
             that: end it with Ctrl-C, and share all of it with --keep"
        }
        (true, false) => {
            "the node that uses the data directory is on another network: name that with \
             --network, or another directory with --data-dir"
        }
        (true, true) => {
            "the node that uses the data directory is for others: for everybody, or for a \
             closed group. End it with `peerglass stop`, name its invitation with \
             --invited, or name another directory with --data-dir"
        }
    }
}

/// Has the node in the background share it, if there is one or is to be one, and tells what it
/// answers. Whether it did.
pub(super) fn hand_over(
    args: &ShareArgs,
    wishes: Vec<Wish>,
    bytes: u64,
    output: Output,
) -> Result<bool, Failure> {
    let home = Home::of(&args.node)?;
    let Some(Daemon { is_new }) = daemon(args, &home, output)? else {
        return Ok(false);
    };
    limits::hand_over(args.node.limits, &home, output)?;
    // It can be typed while the files are still read.
    let code = background::ask(home.path(), &Request::Code(terms(args)))?;
    let code = code.and_then(|mut code| code.pop());
    let code: Option<String> = code.and_then(|code| Some(code.as_str()?.to_owned()));
    if let Some(code) = &code {
        tell_early(code, bytes, output);
    }
    let (mut things, mut protected, mut failed) = (Vec::new(), Vec::new(), 0);
    for wish in wishes {
        let shared = background::ask(home.path(), &Request::Share(wish));
        if shared.is_err() && is_new && things.is_empty() {
            // It was started for this alone.
            background::ask(home.path(), &Request::Stop)?;
        }
        let Some(items) = shared? else {
            let why = "the node in the background has ended: `peerglass node` starts one";
            return Err(Failure::new(Code::Failed, "hand the share over", why));
        };
        for item in items {
            let shown: Shown = serde_json::from_value(item).while_doing(|| "share".to_owned())?;
            things.push(shown.thing());
            protected.push((shown.cid.clone(), shown.path.clone(), shown.bytes));
            failed += shown.failed;
            let code = code.clone();
            let command = command(&shown.ticket, Path::new(&shown.path), &args.node);
            let shown = Shown {
                code,
                command,
                ..shown
            };
            shown.tell(&args.node, output)?;
        }
    }
    tell_of_nat(home.path(), output)?;
    if is_new {
        shares::tell_what_waits(home.path(), output)?;
    }
    if args.listed {
        background::ask(home.path(), &Request::Offer(things.clone()))?;
    }
    if publishes(args) {
        let shares = things.iter().zip(&protected);
        let shares =
            shares.map(|(thing, (cid, ..))| (thing.name.clone(), cid.clone(), thing.bytes));
        background::ask(
            home.path(),
            &Request::Publish(shares.collect(), args.findable),
        )?;
        things
            .first()
            .inspect(|thing| tell_of_following(&thing.ticket, &args.node, output));
    }
    if let Some(code) = code {
        background::ask(home.path(), &Request::Fill(code, things))?;
    }
    protect_there(args, home.path(), protected, output)?;
    are_all_taken(failed, "share all of it", "shared").map(|()| true)
}

/// A node in the background that takes the share.
struct Daemon {
    /// Whether it was started for this command.
    is_new: bool,
}

/// Finds or starts the node in the background. Returns `None` if this command serves the share
/// itself.
fn daemon(args: &ShareArgs, home: &Home, output: Output) -> Result<Option<Daemon>, Failure> {
    if !args.keep && !args.node.takes_any() {
        return Ok(None);
    }
    let status = match background::ask(home.path(), &Request::Status) {
        // A process that does not answer must not keep this one from sharing.
        Err(silence) if !args.keep => {
            output.warn(silence);
            return Ok(None);
        }
        status => status?,
    };
    let status = status.and_then(|mut status| status.pop());
    let is_new = status.is_none();
    let there = |key: &str| status.as_ref().map(|status| status[key].clone());
    let network = there("network") == Some(args.node.network.resolve().to_string().into());
    let group = there("group") == Some(args.node.routers.group()?.into());
    match there("background") {
        // One that ends with what it shares, or has other peers: this share goes its own way.
        Some(stays) if !(args.keep || network && group && stays == true) => return Ok(None),
        Some(stays) if !(network && group && stays == true) => {
            let why = why_not_there(stays == true, network);
            return Err(Failure::new(Code::Usage, "keep the share", why));
        }
        None if !args.keep => return Ok(None),
        None => background::start_node(home.path(), &["--new-only"])?,
        Some(_) if !apart_from_its_group(&args.node).takes_any() && !was_started_so(&status) => {
            let why = "a node runs already, and goes on as it was started: leave out what you say \
                       of addresses, relays and records, or end that node with `peerglass stop` \
                       first";
            return Err(Failure::new(Code::Usage, "keep the share", why));
        }
        Some(_) => {}
    }
    Ok(Some(Daemon { is_new }))
}

/// Repeats what the node in the background knows of its router and relays: its log is not seen.
fn tell_of_nat(home: &Path, output: Output) -> Result<(), Failure> {
    for status in background::ask(home, &Request::Status)?.unwrap_or_default() {
        if let Some(router) = status["router"].as_str().filter(|text| !text.is_empty()) {
            output.say(one_line(router));
        }
        for problem in texts(&status["relay_problems"]) {
            output.warn(problem);
        }
    }
    Ok(())
}

/// Has the node in the background make parity for what it shares: CIDs, paths and bytes.
fn protect_there(
    args: &ShareArgs,
    home: &Path,
    shares: Vec<(String, String, u64)>,
    output: Output,
) -> Result<(), Failure> {
    for (cid, path, bytes) in shares {
        if let Some(parity) = &args.parity {
            let request = Request::Protect(cid, parity.code().to_string());
            for made in background::ask(home, &request)?.unwrap_or_default() {
                let made: parity::Shown =
                    serde_json::from_value(made).while_doing(|| "make parity".to_owned())?;
                made.tell(&path, bytes, output)?;
            }
        }
    }
    Ok(())
}

/// Whether the node was started with all that this command says of one: it is the same command again.
fn was_started_so(status: &Option<Value>) -> bool {
    let flags = status
        .as_ref()
        .and_then(|status| status["flags"].as_array());
    let flags = flags.map_or(&[][..], Vec::as_slice);
    let ours = background::flags::of_this_command();
    let mut ours = ours.iter().map(|flag| flag.to_string_lossy());
    ours.all(|flag| flags.iter().any(|theirs| *theirs == *flag))
}

/// What is said of a node, but for the invitation: that is known to be the same.
fn apart_from_its_group(args: &NodeArgs) -> NodeArgs {
    let mut args = args.clone();
    args.routers.invited = None;
    args
}
