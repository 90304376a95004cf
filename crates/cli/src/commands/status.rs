//! `peerglass status` and `peerglass stop`: the daemon, and every running `share`.

use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

use indicatif::{HumanBytes, HumanDuration};
use peerglass_core::plain::one_line;
use peerglass_files::internal::FilesExt;
use peerglass_files::{Kept, PeerStats, Transfer, TransferState};
use serde_json::Value;

use crate::args::DataArgs;
use crate::commands::kept;
use crate::commands::share::describe;
use crate::failure::Failure;
use crate::hint::Hint;
use crate::limits;
use crate::output::{Output, count};

/// The maximum number of shares, and of peers, that the text names.
const MAX_NAMED: usize = 5;
/// The maximum number of receivers that the text names.
const MAX_RECEIVERS: usize = 20;

/// Runs `peerglass status`.
pub(crate) fn status(args: &DataArgs, output: Output) -> Result<(), Failure> {
    let files = output.files(args.data_dir.as_deref())?;
    let (mut first, others, outcome) = files.status_of_all()?;
    let texts: Vec<String> = [&first].into_iter().chain(&others).map(text).collect();
    // Scripts read one object, however many processes run.
    if let Some(first) = first.as_object_mut() {
        first.insert("others".to_owned(), others.into());
    }
    output.result(&first, texts.join("\n\n"))?;
    outcome
}

/// Returns the strings of a JSON array, each safe for a terminal.
fn texts(array: &Value) -> impl Iterator<Item = String> {
    let texts = array.as_array().into_iter().flatten();
    texts.filter_map(|text| Some(one_line(text.as_str()?).to_string()))
}

/// Describes one process.
fn text(status: &Value) -> String {
    let word = |key: &str| one_line(status[key].as_str().unwrap_or_default()).to_string();
    let number = |key: &str| status[key].as_u64().unwrap_or_default();
    // Other IPFS implementations dial an address only if it has the peer id.
    let id = format!("/p2p/{}", word("peer"));
    let addresses: String = texts(&status["addresses"])
        .map(|address| format!("\n  {}{id}", address.trim_end_matches(&id)))
        .collect();
    let checked = scrub_line(&status["checked"]);
    let checked = checked.unwrap_or("not checked yet whether the stored data is intact".into());
    // The number of connected peers by connection type: direct, hole-punched or relayed.
    let ways = status["ways"].as_object().into_iter().flatten();
    let ways: Vec<String> = ways
        .map(|(way, count)| format!("{count} {}", one_line(way)))
        .collect();
    let ways = match ways.is_empty() {
        true => String::new(),
        false => format!(" ({})", ways.join(", ")),
    };
    // The traffic with each peer, the largest first.
    let accounts = serde_json::from_value::<Vec<PeerStats>>(status["accounts"].clone());
    let accounts = accounts.unwrap_or_default();
    let accounts: String = accounts.iter().take(MAX_NAMED).map(peer_line).collect();
    let unless_empty = |before: &str, text: String| match text.is_empty() {
        true => text,
        false => format!("{before}{text}"),
    };
    let accounts = unless_empty("\ntransfers by peer:", accounts);
    // The state of the port mapping.
    let router = unless_empty("\n  ", word("router"));
    let inspect_hint = status["control"].as_str().map(|address| {
        let inspect = Hint::new("inspect").flag("--live", address);
        format!("\n  look at it with: {inspect}")
    });
    let inspect_hint = inspect_hint.unwrap_or_default();
    let relays = relay_lines(status);
    let shares = unless_empty("\nshares:", share_lines(status));
    let kept = unless_empty("\nkept downloads:", kept_lines(status));
    let receivers = unless_empty("\nreceivers:", receiver_lines(status));
    let ends = match status["background"] == true {
        true => "until `peerglass stop`",
        false => "until the command that shares ends",
    };
    format!(
        "peer {} on the network {}\n  {} connected{ways}, {} in the routing table\
         {router}{relays}\n  {}\n  running for {} s, as process {}, {ends}\n  {checked}\
         {inspect_hint}{shares}{kept}{receivers}\naddresses:{addresses}{accounts}",
        word("peer"),
        word("network"),
        number("connected"),
        number("contacts"),
        limits::describe(&status["limits"]),
        number("seconds"),
        number("process"),
    )
}

fn relay_lines(status: &Value) -> String {
    let relayed = &status["relayed"];
    let bytes = relayed["bytes"].as_u64().filter(|bytes| *bytes > 0);
    let relayed = bytes.map(|bytes| {
        let budget = match relayed["budget"].as_u64() {
            Some(budget) => format!("the budget is {} a day", HumanBytes(budget)),
            None => "there is no budget".to_owned(),
        };
        format!("relayed {} for others; {budget}", HumanBytes(bytes))
    });
    let lines = texts(&status["relay_problems"]).chain(relayed);
    lines.map(|line| format!("\n  {line}")).collect()
}

fn share_lines(status: &Value) -> String {
    // Each version of a path is a share.
    let mut seen = BTreeSet::new();
    let mut lines = Vec::from_iter(texts(&status["shares"]).filter(|it| seen.insert(it.clone())));
    if lines.len() > MAX_NAMED {
        let more = lines.split_off(MAX_NAMED).len();
        lines.push(format!("and {more} more: `peerglass list` shows all"));
    }
    lines.extend(texts(&status["share_problems"]));
    lines.iter().map(|line| format!("\n  {line}")).collect()
}

fn kept_lines(status: &Value) -> String {
    let all = serde_json::from_value::<Vec<Kept>>(status["kept"].clone()).unwrap_or_default();
    let line = |it: &Kept| format!("\n  {}: {}", one_line(&it.path), kept::describe(it, "    "));
    all.iter().map(line).collect()
}

/// Describes the receivers: running downloads first and unconfirmed ones last, with the latest
/// first in each group.
fn receiver_lines(status: &Value) -> String {
    let transfers = serde_json::from_value::<Vec<Transfer>>(status["transfers"].clone());
    let mut transfers = transfers.unwrap_or_default();
    transfers.reverse();
    transfers.sort_by_cached_key(|transfer| match transfer.state {
        TransferState::Fetching => 0,
        TransferState::Unconfirmed => 2,
        _ => 1,
    });
    let mut lines: Vec<String> = transfers.iter().map(describe).collect();
    if lines.len() > MAX_RECEIVERS {
        let more = lines.split_off(MAX_RECEIVERS).len();
        lines.push(format!("and {more} more: --json names all"));
    }
    lines.iter().map(|line| format!("\n  {line}")).collect()
}

fn peer_line(stats: &PeerStats) -> String {
    let way = stats.way.as_deref().unwrap_or("gone");
    let bad = match stats.unasked {
        0 => String::new(),
        blocks => format!(
            ", and {} that were not asked for",
            count(blocks.into(), "block")
        ),
    };
    let (given, taken) = (HumanBytes(stats.given), HumanBytes(stats.taken));
    let peer = one_line(&stats.peer);
    format!("\n  {peer} ({way}): given {given}, taken {taken}{bad}")
}

/// Describes the last scrub, which reads all stored data to detect corruption.
fn scrub_line(last: &Value) -> Option<String> {
    let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    let ago = Duration::from_secs(now.saturating_sub(last["when"].as_u64()?));
    let ago = HumanDuration(ago);
    let files = count(last["files"].as_u64()?, "file");
    Some(match last["damaged"].as_array()?.len() as u64 {
        0 => format!(
            "checked {ago} ago: {files}, {}, no damage",
            HumanBytes(last["bytes"].as_u64()?)
        ),
        damaged => format!(
            "checked {ago} ago: {} damaged (`peerglass verify` names all, `peerglass repair` \
             restores them)",
            count(damaged, "thing")
        ),
    })
}

/// Runs `peerglass stop`.
pub(crate) fn stop(args: &DataArgs, output: Output) -> Result<(), Failure> {
    output.files(args.data_dir.as_deref())?.stop_daemon()
}
