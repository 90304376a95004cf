//! [`Table`]: the codes that a node has issued, and the receivers that have contacted it.
//!
//! It performs no I/O, and is kept in memory only.
//!
//! A receiver sends *reports* of its progress on a stream. A *receipt* is the report that it has a
//! whole share. A report's *claim* is signed by the peer that redeemed the code.

use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use peerglass_node::codes::Code;
use peerglass_node::reports::{PeerId, Report, Stage};
use peerglass_node::{Status, Ticket};
use peerglass_store::Cid;
use serde::{Deserialize, Serialize};

use super::browsers::Link;
use super::{Transfer, TransferState};
use crate::offer::Offer;

/// The maximum number of codes, and of receivers of tickets. The oldest is dropped.
pub(super) const MAX_ROWS: usize = 256;
/// The maximum number of peers that are remembered as having sent reports.
const MAX_REPORTERS: usize = 4096;
/// The time without a stream after which a receiver counts as interrupted. The delay is needed
/// because a receiver replaces its stream when the connection changes, and between the items of a
/// code.
const GRACE: Duration = Duration::from_secs(3);

/// The sender's codes and receivers.
#[derive(Default)]
pub(crate) struct Table {
    pub(crate) codes: Vec<Issued>,
    /// The receivers that use a ticket instead of a code, oldest first.
    by_ticket: VecDeque<Receiver>,
    /// The latest peers that have opened a stream of reports, newest first.
    reporters: VecDeque<PeerId>,
    /// The number of streams so far, which identifies the latest.
    streams: u64,
}

/// An issued code, with its shares and receivers.
pub(crate) struct Issued {
    pub(crate) code: Code,
    /// The number of receivers for which the code was issued.
    pub(super) uses: u32,
    pub(super) items: Vec<Item>,
    /// The receivers: at most one for each use.
    pub(super) receivers: Vec<Receiver>,
    pub(crate) link: Option<Link>,
    /// Whether wrong guesses have invalidated it.
    is_invalidated: bool,
    /// Whether its shares were ended before its receivers were done.
    pub(crate) is_withdrawn: bool,
    /// The shares that exist only for this code.
    pub(crate) temporary: Vec<(PathBuf, Cid)>,
    /// Whether the node exists only for this code.
    pub(super) ends_node: bool,
    /// Whether one of its shares is also a permanent share.
    pub(crate) has_permanent: bool,
    /// Whether its temporary shares have ended, so that its receivers' states are final.
    pub(crate) is_final: bool,
}

/// The reason why a code expects no more receivers.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Ending {
    /// Each of its receivers has everything or has declined.
    Settled,
    /// Wrong guesses invalidated the code, and each earlier receiver has everything or has
    /// declined.
    Invalidated,
    /// Its shares were ended.
    Withdrawn,
}

pub(super) struct Receiver {
    peer: PeerId,
    address: Option<String>,
    items: Vec<Item>,
    /// The bytes sent to each peer id that has reported for this receiver: with a code, one id for
    /// each fetch.
    sent: BTreeMap<PeerId, u64>,
    /// The time at which its last stream ended.
    silent_since: Option<Instant>,
}

/// One share, and the progress that a receiver has reported for it.
#[derive(Clone)]
pub(crate) struct Item {
    pub(super) name: String,
    pub(super) cid: Cid,
    pub(super) bytes: u64,
    stage: Option<Stage>,
    /// The bytes that the receiver has, according to its reports.
    done: u64,
    /// The stream that reports on it.
    stream: Option<u64>,
}

impl Item {
    pub(crate) fn new(name: String, cid: Cid, bytes: u64) -> Self {
        Self {
            name,
            cid,
            bytes,
            stage: None,
            done: 0,
            stream: None,
        }
    }
}

impl Table {
    /// Adds a code for `uses` receivers.
    pub(crate) fn issue(&mut self, code: Code, uses: u32) {
        // A code with temporary shares stays, because it must still end them.
        let is_evictable = |it: &Issued| it.temporary.is_empty() && !it.has_open_link();
        let oldest = self.codes.iter().position(is_evictable);
        if let Some(oldest) = oldest.filter(|_| self.codes.len() >= MAX_ROWS) {
            self.codes.remove(oldest);
        }
        self.codes.push(Issued {
            code,
            uses,
            items: Vec::new(),
            receivers: Vec::new(),
            link: None,
            is_invalidated: false,
            is_withdrawn: false,
            temporary: Vec::new(),
            ends_node: false,
            has_permanent: false,
            is_final: false,
        });
    }

    /// Sets the offers of a code.
    pub(crate) fn set_offers(&mut self, code: &Code, offers: &[Offer]) {
        let item = |offer: &Offer| {
            let ticket: Ticket = offer.ticket.parse().ok()?;
            Some(Item::new(
                offer.file_name().to_owned(),
                ticket.cid,
                offer.bytes,
            ))
        };
        if let Some(issued) = self.issued(code) {
            issued.items = offers.iter().filter_map(item).collect();
        }
    }

    /// Notes that `peer` has redeemed the open code with this number.
    pub(crate) fn redeemed(&mut self, number: u32, peer: PeerId, address: Option<String>) {
        if let Some(issued) = self.newest(number) {
            let receiver = Receiver::new(peer, address, issued.items.clone());
            issued.receivers.push(receiver);
        }
    }

    /// Notes that wrong guesses have closed the open code with this number.
    pub(crate) fn invalidated(&mut self, number: u32) {
        if let Some(issued) = self.newest(number) {
            issued.is_invalidated = true;
        }
    }

    /// Notes that `cid` is no longer shared.
    pub(crate) fn unshared(&mut self, cid: &Cid) {
        for issued in self.codes.iter_mut().filter(|it| it.offers(cid)) {
            issued.withdraw();
            issued.link.iter_mut().for_each(|it| it.is_unshared = true);
        }
    }

    /// Returns whether the claim of `report` belongs to a receiver of a code.
    pub(crate) fn knows_claim(&self, report: &Report) -> bool {
        self.claimed(report).is_some()
    }

    /// Begins a stream of reports with a known claim, and returns its number unless the code's
    /// states are already final.
    pub(crate) fn open_for_code(&mut self, peer: PeerId, report: &Report) -> Option<u64> {
        let (code, receiver, item) = self.claimed(report)?;
        let stream = self.next_stream(peer);
        let issued = Some(&mut self.codes[code]).filter(|issued| !issued.is_final)?;
        let receiver = &mut issued.receivers[receiver];
        // Declining applies to all items, so a download after a refusal resets all of them.
        for item in &mut receiver.items {
            item.stage.take_if(|stage| *stage == Stage::Declined);
        }
        receiver.items[item].stream = Some(stream);
        if receiver.sent.len() < MAX_ROWS {
            receiver.sent.entry(peer).or_default();
        }
        Some(stream)
    }

    /// Begins a stream of reports about the share of a ticket, and returns its number.
    pub(crate) fn open_for_ticket(
        &mut self,
        peer: PeerId,
        address: Option<String>,
        mut item: Item,
    ) -> u64 {
        let stream = self.next_stream(peer);
        item.stream = Some(stream);
        self.by_ticket
            .retain(|old| old.peer != peer || old.items[0].cid != item.cid);
        if self.by_ticket.len() >= MAX_ROWS {
            self.by_ticket.pop_front();
        }
        let mut receiver = Receiver::new(peer, address, vec![item]);
        receiver.sent.insert(peer, 0);
        self.by_ticket.push_back(receiver);
        stream
    }

    /// Applies a report, unless a later stream has replaced `stream`.
    pub(crate) fn report(&mut self, stream: u64, report: &Report) {
        let Some((receiver, index)) = self.reported_by(stream) else {
            return;
        };
        let item = &mut receiver.items[index];
        // A receipt is final, regardless of how a second download ends.
        if item.cid == report.root && item.stage != Some(Stage::Received) {
            item.stage = Some(report.stage);
            item.done = match report.stage {
                Stage::Received => item.bytes,
                _ => report.done.min(item.bytes),
            };
        }
    }

    /// Copies the bytes sent from the node's ledger, for the receivers that are reporting.
    pub(crate) fn update_bytes_sent(&mut self, status: &Status) {
        let by_code = self.codes.iter_mut().flat_map(|it| &mut it.receivers);
        let receivers = by_code.chain(&mut self.by_ticket);
        for receiver in receivers.filter(|it| it.has_stream()) {
            for (peer, account) in &status.accounts {
                if let Some(sent) = receiver.sent.get_mut(peer) {
                    *sent = account.bytes_sent.max(*sent);
                }
            }
        }
    }

    /// Returns whether all shares of a code end once `stream` is closed.
    pub(crate) fn ends_with(&self, stream: u64) -> bool {
        self.codes.iter().any(|issued| {
            let mut items = issued.receivers.iter().flat_map(|it| &it.items);
            items.any(|item| item.stream == Some(stream))
                && (issued.ends_node || !issued.temporary.is_empty() && !issued.has_permanent)
                && issued.is_used_up()
                && issued.receivers.iter().all(Receiver::has_answered)
        })
    }

    /// Ends a stream.
    pub(crate) fn close(&mut self, stream: u64, now: Instant) {
        if let Some((receiver, index)) = self.reported_by(stream) {
            receiver.items[index].stream = None;
            receiver.silent_since = Some(now);
        }
    }

    /// Returns all transfers, or those of the shares of one code.
    pub(crate) fn transfers(&self, of: Option<&Issued>, now: Instant) -> Vec<Transfer> {
        let mut all = Vec::new();
        for issued in &self.codes {
            if of.is_none_or(|of| of.code == issued.code) {
                let number = Some(issued.code.number());
                all.extend(issued.receivers.iter().map(|it| it.transfer(number, now)));
                all.extend(issued.downloads());
            }
        }
        let is_wanted = |it: &&Receiver| of.is_none_or(|of| of.offers(&it.items[0].cid));
        let by_ticket = self.by_ticket.iter().filter(is_wanted);
        all.extend(by_ticket.map(|it| it.transfer(None, now)));
        all
    }

    /// Returns the name under which a code last offered `cid`.
    pub(crate) fn name_of(&self, cid: &Cid) -> Option<String> {
        let mut items = self.codes.iter().flat_map(|issued| &issued.items);
        Some(items.rfind(|item| item.cid == *cid)?.name.clone())
    }

    pub(crate) fn has_reported(&self, peer: &PeerId) -> bool {
        self.reporters.contains(peer)
    }

    pub(crate) fn issued(&mut self, code: &Code) -> Option<&mut Issued> {
        self.codes.iter_mut().find(|issued| issued.code == *code)
    }

    /// Returns the newest code with `number`. A number is reused only after its code is closed, so
    /// the newest is the open one.
    fn newest(&mut self, number: u32) -> Option<&mut Issued> {
        let mut codes = self.codes.iter_mut();
        codes.rfind(|issued| issued.code.number() == number)
    }

    /// Returns the positions of the code, the receiver and the item that a report claims.
    fn claimed(&self, report: &Report) -> Option<(usize, usize, usize)> {
        let claim = report.claim.as_ref()?;
        self.codes.iter().enumerate().find_map(|(code, issued)| {
            let item = issued.items.get(claim.item);
            item.filter(|item| item.cid == report.root)?;
            let is_signer = |it: &Receiver| claim.is_signed_by(&it.peer, &issued.code);
            let receiver = issued.receivers.iter().position(is_signer)?;
            Some((code, receiver, claim.item))
        })
    }

    fn next_stream(&mut self, peer: PeerId) -> u64 {
        if !self.has_reported(&peer) {
            self.reporters.truncate(MAX_REPORTERS - 1);
            self.reporters.push_front(peer);
        }
        self.streams += 1;
        self.streams
    }

    /// Returns the receiver that reports on `stream`, and the index of the item.
    fn reported_by(&mut self, stream: u64) -> Option<(&mut Receiver, usize)> {
        let by_code = self.codes.iter_mut().flat_map(|it| &mut it.receivers);
        by_code.chain(&mut self.by_ticket).find_map(|receiver| {
            let mut items = receiver.items.iter();
            let index = items.position(|item| item.stream == Some(stream))?;
            Some((receiver, index))
        })
    }
}

impl Issued {
    /// Returns why the code has ended, or `None` if it has not.
    pub(crate) fn ending(&self) -> Option<Ending> {
        if self.is_withdrawn {
            Some(Ending::Withdrawn)
        } else if !self.receivers.iter().all(Receiver::is_settled) || self.is_being_downloaded() {
            None
        } else if self.is_used_up() {
            Some(Ending::Settled)
        } else {
            self.is_invalidated.then_some(Ending::Invalidated)
        }
    }

    /// Records that the code's shares end now. That is not a failure if the code was only waiting
    /// in case a browser repeats its download.
    pub(crate) fn withdraw(&mut self) {
        self.link.iter_mut().for_each(|it| it.grace = None);
        self.is_withdrawn |= self.ending().is_none();
    }

    fn offers(&self, cid: &Cid) -> bool {
        self.items.iter().any(|item| item.cid == *cid)
    }
}

impl Receiver {
    fn new(peer: PeerId, address: Option<String>, items: Vec<Item>) -> Self {
        Self {
            peer,
            address,
            items,
            sent: BTreeMap::new(),
            silent_since: None,
        }
    }

    fn transfer(&self, code: Option<u32>, now: Instant) -> Transfer {
        let items = self.items.iter();
        Transfer {
            peer: self.peer.to_string(),
            address: self.address.clone(),
            code,
            names: items.clone().map(|item| item.name.clone()).collect(),
            cids: items.clone().map(|item| item.cid.to_string()).collect(),
            state: self.state(now),
            done: items.clone().map(|item| item.done).sum(),
            total: items.map(|item| item.bytes).sum(),
            sent: self.sent.values().sum(),
        }
    }

    fn state(&self, now: Instant) -> TransferState {
        let is_fetching =
            |item: &Item| item.stream.is_some() && item.stage == Some(Stage::Fetching);
        let is_late = |since| now.saturating_duration_since(since) >= GRACE;
        if self.has_everything() {
            TransferState::Received
        } else if self.items.iter().any(is_fetching) {
            TransferState::Fetching
        } else if self.any(Stage::Declined) {
            TransferState::Declined
        } else if self.any(Stage::Failed) {
            TransferState::Failed
        } else if self.any(Stage::Partial) {
            TransferState::Partial
        } else if self.items.iter().all(|item| item.stage.is_none()) {
            TransferState::Waiting
        } else if !self.has_stream() && self.silent_since.is_some_and(is_late) {
            TransferState::Interrupted
        } else {
            TransferState::Fetching
        }
    }

    /// Returns whether the receiver needs nothing more, not even an acknowledgement.
    fn is_settled(&self) -> bool {
        self.has_answered() && !self.has_stream()
    }

    /// Returns whether the receiver has received every item or has declined.
    fn has_answered(&self) -> bool {
        self.has_everything() || self.any(Stage::Declined)
    }

    fn has_everything(&self) -> bool {
        let is_received = |item: &Item| item.stage == Some(Stage::Received);
        !self.items.is_empty() && self.items.iter().all(is_received)
    }

    fn has_stream(&self) -> bool {
        self.items.iter().any(|item| item.stream.is_some())
    }

    fn any(&self, stage: Stage) -> bool {
        self.items.iter().any(|item| item.stage == Some(stage))
    }
}

#[cfg(test)]
mod tests {
    use peerglass_store::{HashKind, cid_of};

    use super::*;

    fn code(number: usize) -> Code {
        format!("{number}-ocean-violin").parse().unwrap()
    }

    #[test]
    fn wrong_guesses_end_a_code_unless_a_receiver_is_still_expected() {
        let mut table = Table::default();
        for number in [100, 200] {
            table.issue(code(number), 2);
        }
        table.redeemed(200, PeerId::random(), None);
        for number in [100, 200] {
            table.invalidated(number);
        }
        let endings: Vec<_> = table.codes.iter().map(Issued::ending).collect();
        assert_eq!(endings, [Some(Ending::Invalidated), None]);
    }

    #[test]
    fn the_table_is_bounded_and_keeps_a_code_that_must_end_a_share() {
        let mut table = Table::default();
        let cid = cid_of(0x55, HashKind::Blake3, b"x");
        table.issue(code(100), 1);
        table.shared_once(&code(100), ("x".into(), cid), false);
        for number in 101..=100 + MAX_ROWS {
            table.issue(code(number), 1);
        }
        for _ in 0..=MAX_ROWS {
            table.open_for_ticket(PeerId::random(), None, Item::new("x".into(), cid, 1));
        }
        let sizes = [table.codes.len(), table.by_ticket.len()];
        assert_eq!(sizes, [MAX_ROWS; 2]);
        assert!(table.issued(&code(100)).is_some() && table.issued(&code(101)).is_none());
    }
}
