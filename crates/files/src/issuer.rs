//! The sender's side of short codes: creates them, and reports their redemptions and wrong guesses.
//!
//! In the node's API, `Codes::give` creates a code, `Codes::news` subscribes to events, and
//! `Event::Given` is a redemption. `Terms::people` is the number of redemptions allowed.

use std::sync::Arc;

use peerglass_node::codes::{Code, Event};
use peerglass_node::internal::NodeExt;
use peerglass_node::{Codes, Node, RunError};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{OnceCell, broadcast, watch};

use crate::anywhere::report_reachability;
use crate::error::{Error, While};
use crate::lan::warn_if_undiscoverable;
use crate::offer::{Offer, to_parcel};
use crate::options::share::Terms;
use crate::report::Reporter;
use crate::transfers::address_of;
use crate::transfers::table::Table;

/// The minimum size in bytes at which the code is reported before the files are hashed.
const EARLY_CODE_BYTES: u64 = 256 << 20;

/// The code protocol of a node, started when the first code is requested.
#[derive(Clone)]
pub(crate) struct Issuer {
    codes: Arc<OnceCell<Codes>>,
    transfers: watch::Sender<Table>,
}

impl Issuer {
    /// Creates an issuer that records its codes and their redemptions in `transfers`.
    pub(crate) fn new(transfers: watch::Sender<Table>) -> Self {
        let codes = Arc::default();
        Self { codes, transfers }
    }

    /// Creates a code, which receivers can enter before [`Issuer::set_offers`] sets its offers.
    pub(crate) async fn issue(
        &self,
        node: &Node,
        terms: Terms,
        reporter: &Reporter,
    ) -> Result<(&Codes, Code), Error> {
        let codes = self
            .start(node, reporter)
            .await
            .while_doing(creating_code)?;
        let code = codes.give(terms.words.into(), terms.people).await;
        let code = code.while_doing(creating_code)?;
        self.transfers
            .send_modify(|table| table.issue(code.clone(), terms.people));
        let reporter = reporter.messages_only();
        if node.is_anywhere() {
            let codes = Arc::downgrade(&self.codes);
            tokio::spawn(report_reachability(codes, code.clone(), reporter));
        } else {
            warn_if_undiscoverable(node, reporter);
        }
        Ok((codes, code))
    }

    /// Returns the code protocol, starting it on first use. One instance both issues and redeems.
    pub(crate) async fn start(&self, node: &Node, reporter: &Reporter) -> Result<&Codes, RunError> {
        let start = async {
            let codes = node.codes().await?;
            tokio::spawn(report_uses(codes.news(), reporter.messages_only()));
            tokio::spawn(record_uses(
                codes.news(),
                node.clone(),
                self.transfers.clone(),
            ));
            Ok(codes)
        };
        self.codes.get_or_try_init(|| start).await
    }

    /// Sets the offers for which a code is exchanged.
    pub(crate) async fn set_offers(&self, code: &str, offers: Vec<Offer>) -> Result<(), Error> {
        let code = code.parse().blaming_input(creating_code)?;
        self.transfers
            .send_modify(|table| table.set_offers(&code, &offers));
        match self.codes.get() {
            Some(codes) => codes
                .fill(&code, to_parcel(offers))
                .await
                .while_doing(creating_code),
            None => Ok(()),
        }
    }

    /// Closes a code.
    pub(crate) async fn close(&self, code: &Code) {
        if let Some(codes) = self.codes.get() {
            // This only fails when the node has stopped, which closes all codes.
            let _ = codes.close(code).await;
        }
    }
}

/// Reports a code before hashing `total` bytes, if that takes a while.
pub(crate) fn report_early(code: impl std::fmt::Display, total: u64, reporter: &Reporter) {
    if total >= EARLY_CODE_BYTES {
        reporter.info(format_args!(
            "the code is {code}: it can be typed already while the files are read"
        ));
    }
}

fn creating_code() -> String {
    "make a code".to_owned()
}

/// Records redemptions and closed codes in `transfers`, until the codes are dropped.
async fn record_uses(
    mut events: broadcast::Receiver<Event>,
    node: Node,
    transfers: watch::Sender<Table>,
) {
    loop {
        match events.recv().await {
            Ok(Event::Guessed { number, left: 0 }) => {
                transfers.send_modify(|table| table.invalidated(number));
            }
            Ok(Event::Given { number, to, .. }) => {
                if let Ok(Some(peer)) = node.peer(to).await {
                    let address = address_of(&node, &peer.id).await;
                    transfers.send_modify(|table| table.redeemed(number, peer.id, address));
                }
            }
            Ok(_) | Err(RecvError::Lagged(_)) => {}
            Err(RecvError::Closed) => return,
        }
    }
}

/// Reports redemptions and wrong guesses, until the node stops.
async fn report_uses(mut events: broadcast::Receiver<Event>, reporter: Reporter) {
    loop {
        match events.recv().await {
            Ok(Event::Guessed { number, left: 0 }) => reporter.warn(format_args!(
                "a peer typed {number} with wrong words too often, and that code is closed now: \
                 share again for a new one. With --words 3 it allows many more attempts"
            )),
            Ok(Event::Guessed { number, left }) => reporter.warn(format_args!(
                "a peer typed {number} with wrong words; the code is closed after {left} \
                 more wrong {}",
                if left == 1 { "try" } else { "tries" }
            )),
            Ok(Event::Given { number, left, .. }) => reporter.info(match left {
                0 => format!(
                    "the code {number} was typed and is used up: other receivers need the ticket \
                     (--tickets), or a code for more --people"
                ),
                _ => format!(
                    "the code {number} was typed; further receivers that can use it: {left}"
                ),
            }),
            Ok(_) | Err(RecvError::Lagged(_)) => {}
            Err(RecvError::Closed) => return,
        }
    }
}
