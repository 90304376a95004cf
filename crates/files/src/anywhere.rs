//! Diagnostics for a code that works anywhere: it cannot be reached, its sender is not found, or
//! there is no direct path.
//!
//! A code *works anywhere* if its sender is found through the public IPFS DHT and its relays
//! (`Options::anywhere`). A *limited circuit* is a relayed connection with a data limit.

use std::sync::Weak;
use std::time::{Duration, Instant};

use peerglass_core::plain::one_line;
use peerglass_node::codes::Code as ShortCode;
use peerglass_node::internal::{CodesExt, NodeExt};
use peerglass_node::reports::PeerId;
use peerglass_node::{Codes, Node, PeerInfo, Way};
use tokio::sync::OnceCell;
use tokio::time::{sleep, timeout};

use crate::error::{Code, Error};
use crate::report::Reporter;
use crate::tasks::Pending;

/// The value of [`Status::network`](crate::Status::network) for a node that serves such codes.
pub(crate) const NETWORK: &str = "anywhere";
/// The message for when neither a bootstrap peer nor a peer cached from an earlier run answers.
pub(crate) const NO_BOOTSTRAP: &str = "no entry peer of the public IPFS network answers. If this \
    machine is online and its clock is right, they are blocked or shut down: name any other IPFS \
    peer with --anywhere --bootstrap, or use a relay of your own with only --relay, on both sides";
/// The maximum clock offset, in seconds, at which codes are always found.
const CLOCK_TOLERANCE: i64 = 600;
/// The interval between reachability checks of a waiting code, and how long the code may be
/// unreachable without a warning. Announcing it takes up to 12 s.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
const UNREACHABLE: Duration = Duration::from_secs(15);
/// The largest content that is sent through a limited circuit. Kubo closes one after 128 KiB.
const MAX_RELAYED_BYTES: u64 = 64 << 10;
/// A download's maximum wait for a direct connection, or for the verdict that there is none.
const PATH_WAIT: Duration = Duration::from_secs(20);
/// The interval between checks of the connection during that wait.
const POLL: Duration = Duration::from_millis(50);

/// Explains why a search has not found the sender of a code.
pub(crate) async fn explain_not_found(node: &Node, codes: &Codes) -> String {
    let why = if !node.is_anywhere() {
        "its sender is not on the network that your options or settings select: to look on the \
         Internet, use --anywhere in place of --network and --invited"
    } else if codes.has_record() {
        "the code was announced, but its sender does not answer to it: if it was used already or \
         `share` has ended, ask for a new code"
    } else if node.status().await.is_ok_and(|it| it.contacts == 0) {
        NO_BOOTSTRAP
    } else if let Some(why) = node.clock_offset().await.and_then(describe_clock_skew) {
        return why;
    } else {
        "the DHT has no record of the code: its sender is not yet reachable or is offline, or the \
         code has expired. Check the number, the first two words and what the sender's screen says"
    };
    why.to_owned()
}

/// Describes an `offset` of the clock in seconds, unless codes work with it.
pub(crate) fn describe_clock_skew(offset: i64) -> Option<String> {
    let minutes = (offset.abs() + 30) / 60;
    let side = if offset > 0 { "ahead of" } else { "behind" };
    (offset.abs() > CLOCK_TOLERANCE).then(|| {
        format!(
            "this machine's clock is {minutes} minutes {side} the relays' clocks: correct its time \
             and time zone"
        )
    })
}

/// Warns if a node in `anywhere` mode fails to join the public network.
pub(crate) async fn warn_if_bootstrap_fails(node: &Node, reporter: &Reporter) {
    if node.is_anywhere() && node.joined().await.contacts == 0 && node.status().await.is_ok() {
        reporter.warn(NO_BOOTSTRAP);
    }
}

/// Tells the sender when `code` can be reached, and when it no longer can, until it is closed.
pub(crate) async fn report_reachability(
    codes: Weak<OnceCell<Codes>>,
    code: ShortCode,
    reporter: Reporter,
) -> Option<()> {
    let number = code.number();
    let mut reported = None;
    let mut reached = Instant::now();
    loop {
        sleep(CHECK_INTERVAL).await;
        let codes = codes.upgrade()?.get()?.clone();
        let is_reachable = codes.is_reachable(&code).await?;
        if is_reachable {
            reached = Instant::now();
        }
        if reported == Some(is_reachable) || !is_reachable && reached.elapsed() < UNREACHABLE {
            continue;
        }
        let limited = "may work only on this LAN";
        let is_first = reported.replace(is_reachable).is_none();
        match (is_reachable, is_first) {
            (true, _) => reporter.info(format_args!(
                "the code {number} can now be reached from anywhere"
            )),
            (false, true) => reporter.warn(format_args!(
                "the code {number} {limited} so far: `peerglass doctor --anywhere` names the cause"
            )),
            (false, false) => reporter.warn(format_args!(
                "the code {number} {limited} until its connection to the public network is back"
            )),
        }
        // A node whose clock is ahead gets no relay reservation. One whose clock is behind
        // announces its code for the wrong hour.
        if is_first
            && let Some(why) = codes
                .node()
                .clock_offset()
                .await
                .and_then(describe_clock_skew)
        {
            reporter.warn(why);
        }
    }
}

/// Runs the `download` of `bytes` from `sender`, or fails if only limited circuits lead there.
/// Content that is known to exceed their limit waits for a direct connection, which saves the
/// public relays' bandwidth.
pub(crate) async fn when_reachable<T>(
    node: &Node,
    sender: PeerInfo,
    bytes: Option<u64>,
    download: Pending<'_, Result<T, Error>>,
) -> Result<T, Error> {
    let id = sender.id;
    match bytes {
        Some(..=MAX_RELAYED_BYTES) => return download.await,
        Some(_) => tokio::select! {
            path = timeout(PATH_WAIT, unlimited_path(node, id)) => path.unwrap_or(Ok(()))?,
            // The download retries a sender that is offline, and reports it.
            false = node.connect(sender) => {}
        },
        None => {}
    }
    tokio::select! {
        result = download => result,
        Err(why) = unlimited_path(node, id) => Err(why),
    }
}

/// Waits for a connection to `peer` that has no data limit.
async fn unlimited_path(node: &Node, peer: PeerId) -> Result<(), Error> {
    while let Ok(status) = node.status().await {
        let is_limited = node
            .relay_problems()
            .borrow()
            .iter()
            .any(|problem| !problem.is_inbound());
        if status
            .ways
            .get(&peer)
            .is_some_and(|way| *way != Way::Relayed || !is_limited)
        {
            break;
        }
        let verdicts = node.no_direct_paths().borrow().clone();
        if let Some(why) = verdicts.iter().find(|it| it.peer() == peer) {
            let error = Error::new(Code::Failed, "fetch", one_line(why).to_string());
            return Err(error.with_line("public relays carry only texts and files of up to 64 KiB"));
        }
        sleep(POLL).await;
    }
    Ok(())
}

/// Tells the sender if a download has stopped for lack of a direct path to `receiver`. The two
/// sides reach that verdict at slightly different times.
pub(crate) async fn warn_of_missing_path(node: &Node, receiver: PeerId, reporter: &Reporter) {
    let mut verdicts = node.no_direct_paths();
    let verdict = verdicts.wait_for(|all| all.iter().any(|it| it.peer() == receiver));
    let all = match timeout(PATH_WAIT / 4, verdict).await {
        Ok(Ok(all)) => all.clone(),
        _ => return,
    };
    for why in all.iter().filter(|it| it.peer() == receiver) {
        reporter.warn(one_line(why));
    }
}
