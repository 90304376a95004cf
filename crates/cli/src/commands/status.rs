//! `peerglass status` and `peerglass stop`: the node in the background.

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
use crate::limits;
use crate::output::{Output, count, name};
use crate::running::Home;

/// How long a node may take to end.
const ENDING: Duration = Duration::from_secs(30);

/// So many of those who gave and took most are named to people.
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
    let status = ask(&home, &Request::Status, "look at the node")?;
    let status = status.first().unwrap_or(&Value::Null);
    let word = |key: &str| one_line(status[key].as_str().unwrap_or_default()).to_string();
    let number = |key: &str| status[key].as_u64().unwrap_or_default();
    let addresses = status["addresses"].as_array().into_iter().flatten();
    let addresses = addresses.filter_map(Value::as_str);
    // IPFS programs dial no address without it.
    let id = format!("/p2p/{}", word("peer"));
    let addresses: String = addresses
        .map(|address| format!("\n  {}{id}", one_line(address.trim_end_matches(&id))))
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
    let look = "\n  look at it with: peerglass inspect --live ";
    let look = unless_empty(look, word("control"));
    let ends = match status["background"] == true {
        true => "until `peerglass stop`",
        false => "until the command that shares ends",
    };
    output.result(
        status,
        format_args!(
            "peer {} on the network {}\n  {} connected{ways}, {} in the routing table{router}\n  \
             {}\n  running for {} s, as process {}, {ends}\n  {checked}{look}\naddresses:{addresses}{accounts}",
            word("peer"),
            word("network"),
            number("connected"),
            number("contacts"),
            limits::in_words(&status["limits"]),
            number("seconds"),
            number("process"),
        ),
    )
}

/// Runs `peerglass stop`.
pub(crate) fn stop(args: &DataArgs, output: Output) -> Result<(), Failure> {
    let home = Home::at(args.data_dir.as_deref())?;
    let doing = "stop the node";
    let status = ask(&home, &Request::Status, doing)?;
    if status
        .first()
        .is_some_and(|status| status["background"] == false)
    {
        let why =
            "none runs in the background. What is shared from a terminal ends with Ctrl-C there";
        return Err(Failure::new(Code::NotFound, doing, why));
    }
    ask(&home, &Request::Stop, doing)?;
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
    Ok(())
}

pub(crate) fn ask(home: &Home, request: &Request, doing: &str) -> Result<Vec<Value>, Failure> {
    background::ask(home.path(), request)?.ok_or_else(|| {
        let why = format!(
            "none runs in {}: `peerglass node` or `peerglass share --keep` starts one",
            name(home.path())
        );
        Failure::new(Code::NotFound, doing, why)
    })
}
