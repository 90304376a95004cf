//! `peerglass status` and `peerglass stop`: the node in the background, and every running `share`.

use std::cmp::Reverse;
use std::time::{Duration, Instant};

use indicatif::HumanBytes;
use peerglass_core::plain::one_line;
use peerglass_node::Status;
use peerglass_store::{DiskStore, OpenError};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::args::DataArgs;
use crate::background::{self, Request};
use crate::checking::Last;
use crate::failure::{Code, Failure};
use crate::hint::Hint;
use crate::limits;
use crate::output::{Output, count, name};
use crate::running::Home;

/// How long a node may take to end.
const ENDING: Duration = Duration::from_secs(30);

/// The maximum number of shares, and of peers, that the text names.
const NAMED: usize = 5;

/// What passed between a node and a peer since it started.
#[derive(Deserialize, Serialize)]
pub(crate) struct Account {
    peer: String,
    /// How it is connected, if it is.
    way: Option<String>,
    /// Bytes of files given to it.
    given: u64,
    /// Bytes of files taken from it.
    taken: u64,
    /// Blocks that it sent and nobody had asked for, damaged ones too.
    unasked: u32,
}

impl Account {
    /// All of them, the largest first.
    pub(crate) fn all(status: &Status) -> Vec<Self> {
        let all = status.accounts.iter().map(|(peer, account)| Self {
            peer: peer.to_string(),
            way: status.ways.get(peer).map(|way| way.name().to_owned()),
            given: account.bytes_sent,
            taken: account.bytes_received,
            unasked: account.unasked,
        });
        let mut all: Vec<Self> = all.collect();
        all.sort_by_key(|account| Reverse(account.given + account.taken));
        all
    }

    fn line(&self) -> String {
        let way = self.way.as_deref().unwrap_or("gone");
        let bad = match self.unasked {
            0 => String::new(),
            blocks => format!(
                ", and {} that were not asked for",
                count(blocks.into(), "block")
            ),
        };
        let (given, taken) = (HumanBytes(self.given), HumanBytes(self.taken));
        let peer = one_line(&self.peer);
        format!("\n  {peer} ({way}): given {given}, taken {taken}{bad}")
    }
}

/// Runs `peerglass status`.
pub(crate) fn status(args: &DataArgs, output: Output) -> Result<(), Failure> {
    let home = Home::at(args.data_dir.as_deref())?;
    let (mut first, others, outcome) = ask_all(&home, &Request::Status, "look at the node")?;
    let texts: Vec<String> = [&first].into_iter().chain(&others).map(text).collect();
    // Scripts read one object, however many processes run.
    if let Some(first) = first.as_object_mut() {
        first.insert("others".to_owned(), others.into());
    }
    output.result(&first, texts.join("\n\n"))?;
    outcome
}

/// Returns the strings of a JSON array, each safe for a terminal.
pub(crate) fn texts(array: &Value) -> impl Iterator<Item = String> {
    let texts = array.as_array().into_iter().flatten();
    texts.filter_map(|text| Some(one_line(text.as_str()?).to_string()))
}

/// Describes one process.
fn text(status: &Value) -> String {
    let word = |key: &str| one_line(status[key].as_str().unwrap_or_default()).to_string();
    let number = |key: &str| status[key].as_u64().unwrap_or_default();
    // IPFS programs dial no address without it.
    let id = format!("/p2p/{}", word("peer"));
    let addresses: String = texts(&status["addresses"])
        .map(|address| format!("\n  {}{id}", address.trim_end_matches(&id)))
        .collect();
    let checked = serde_json::from_value::<Option<Last>>(status["checked"].clone());
    let checked = match checked {
        Ok(Some(last)) => last.text(),
        _ => "not checked yet whether all that is kept is whole".to_owned(),
    };
    let ways = status["ways"].as_object().into_iter().flatten();
    let ways: Vec<String> = ways
        .map(|(way, count)| format!("{count} {}", one_line(way)))
        .collect();
    let ways = match ways.is_empty() {
        true => String::new(),
        false => format!(" ({})", ways.join(", ")),
    };
    let accounts = serde_json::from_value::<Vec<Account>>(status["accounts"].clone());
    let accounts = accounts.unwrap_or_default();
    let accounts: String = accounts.iter().take(NAMED).map(Account::line).collect();
    let unless_empty = |before: &str, text: String| match text.is_empty() {
        true => text,
        false => format!("{before}{text}"),
    };
    let accounts = unless_empty("\nfiles went to and came from:", accounts);
    let router = unless_empty("\n  ", word("router"));
    let look = status["control"].as_str().map(|address| {
        let inspect = Hint::new("inspect").flag("--live", address);
        format!("\n  look at it with: {inspect}")
    });
    let (look, relays) = (look.unwrap_or_default(), relay_lines(status));
    let shares = unless_empty("\nshares:", share_lines(status));
    let ends = match status["background"] == true {
        true => "until `peerglass stop`",
        false => "until the command that shares ends",
    };
    format!(
        "peer {} on the network {}\n  {} connected{ways}, {} in the routing table\
         {router}{relays}\n  {}\n  running for {} s, as process {}, {ends}\n  {checked}{look}{shares}\n\
         addresses:{addresses}{accounts}",
        word("peer"),
        word("network"),
        number("connected"),
        number("contacts"),
        limits::in_words(&status["limits"]),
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
    let mut lines: Vec<String> = texts(&status["shares"]).collect();
    if lines.len() > NAMED {
        let more = lines.split_off(NAMED).len();
        lines.push(format!("and {more} more: `peerglass list` shows all"));
    }
    lines.iter().map(|line| format!("\n  {line}")).collect()
}

/// Runs `peerglass stop`.
pub(crate) fn stop(args: &DataArgs, output: Output) -> Result<(), Failure> {
    let home = Home::at(args.data_dir.as_deref())?;
    let doing = "stop the node";
    let is_any_beside = || home.beside().iter().any(|path| background::is_there(path));
    let status = background::ask(home.path(), &Request::Status)?;
    match status.as_ref().and_then(|status| status.first()) {
        Some(status) if status["background"] == true => {}
        None if !is_any_beside() => return Err(none_runs(&home, doing)),
        _ => {
            let why = "none runs in the background. What is shared from a terminal ends with \
                       Ctrl-C there";
            return Err(Failure::new(Code::NotFound, doing, why));
        }
    }
    background::ask(home.path(), &Request::Stop)?;
    // Whoever starts another one next finds the data directory free.
    let began = Instant::now();
    while matches!(DiskStore::open(home.path()), Err(OpenError::InUse(_))) {
        if began.elapsed() > ENDING {
            let why = "it was told to, and still uses its data directory";
            return Err(Failure::new(
                Code::Failed,
                "wait until the node has ended",
                why,
            ));
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    output.say("it has ended; what it shared stays noted");
    if is_any_beside() {
        output.say("`share` still runs in another terminal: `peerglass status` shows it");
    }
    Ok(())
}

/// The first answer, the other answers, and an error if a process did not answer.
type Answers = (Value, Vec<Value>, Result<(), Failure>);

/// Sends `request` to every process that serves from `home`, the one with its own store first.
pub(crate) fn ask_all(home: &Home, request: &Request, doing: &str) -> Result<Answers, Failure> {
    let (mut answers, mut outcome) = (Vec::new(), Ok(()));
    for path in [home.path().to_owned()].into_iter().chain(home.beside()) {
        match background::ask(&path, request) {
            Ok(answer) => answers.extend(answer.into_iter().flatten()),
            Err(failure) => outcome = outcome.and(Err(failure)),
        }
    }
    if answers.is_empty() {
        return outcome.and(Err(none_runs(home, doing)));
    }
    Ok((answers.remove(0), answers, outcome))
}

fn none_runs(home: &Home, doing: &str) -> Failure {
    let why = format!(
        "none runs in {}: `peerglass node` or `peerglass share --keep PATH` starts one",
        name(home.path())
    );
    Failure::new(Code::NotFound, doing, why)
}
