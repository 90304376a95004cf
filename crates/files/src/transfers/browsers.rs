//! The browsers that download by a code's [link](crate::web). Each IP address is one receiver.
//!
//! A browser may download a file in several ranges, and a folder file by file or as a ZIP. It is
//! complete when its downloads together cover every byte of the shares.
//!
//! A download is *confirmed* if the browser closed the connection gracefully after the response.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::Range;
use std::time::{Duration, Instant};

use peerglass_node::codes::Code;
use peerglass_store::Cid;

use super::table::{Issued, MAX_ROWS, Table};
use super::{BROWSER, Transfer, TransferState};

/// The maximum number of separate ranges that are kept of one file.
const MAX_RANGES: usize = 64;
/// The time for which a link stays open after its last receiver has finished. Some browsers fetch a
/// file a second time for their download manager, and a user who has discarded a blocked download
/// tries again.
const GRACE: Duration = Duration::from_secs(10);

/// A part of the file at a path in the link.
pub(crate) struct Piece {
    pub(crate) path: String,
    pub(crate) range: Range<u64>,
}

/// The state of a code's link.
#[derive(Default)]
pub(crate) struct Link {
    /// Whether the link ends once the code has reached its maximum number of receivers.
    is_once: bool,
    /// Whether one of its shares has ended.
    pub(super) is_unshared: bool,
    /// The end of the [`GRACE`] period, while there is one.
    pub(crate) grace: Option<Instant>,
    browsers: BTreeMap<IpAddr, Browser>,
}

/// The downloads from one IP address.
#[derive(Default)]
pub(crate) struct Browser {
    /// The ranges of each file that finished downloads have delivered, and their total in bytes.
    files: BTreeMap<String, Vec<Range<u64>>>,
    covered: u64,
    /// The number of running downloads, and their bytes so far.
    running: u32,
    running_bytes: u64,
    /// The bytes sent in all downloads, including repeated ranges.
    sent: u64,
    /// Whether any download was confirmed, and whether the last one was.
    any_confirmed: bool,
    last_confirmed: bool,
}

impl Browser {
    /// Counts bytes that a running download has sent.
    pub(crate) fn send(&mut self, bytes: u64) {
        self.running_bytes += bytes;
        self.sent += bytes;
    }

    /// Ends a download that transferred `sent` bytes, and delivered `pieces`.
    pub(crate) fn end(&mut self, sent: u64, pieces: Vec<Piece>, is_confirmed: bool) {
        self.running -= 1;
        self.running_bytes -= sent;
        self.any_confirmed |= is_confirmed;
        self.last_confirmed = is_confirmed;
        for Piece { path, mut range } in pieces.into_iter().filter(|it| !it.range.is_empty()) {
            let ranges = self.files.entry(path).or_default();
            let new = range.clone();
            for old in ranges.extract_if(.., |it| it.start <= new.end && new.start <= it.end) {
                self.covered -= old.end - old.start;
                range = range.start.min(old.start)..range.end.max(old.end);
            }
            if ranges.len() < MAX_RANGES {
                self.covered += range.end - range.start;
                ranges.push(range);
            }
        }
    }

    fn has_all(&self, total: u64) -> bool {
        self.any_confirmed && self.covered >= total
    }

    fn state(&self, total: u64) -> TransferState {
        match self.last_confirmed {
            _ if self.has_all(total) => TransferState::Downloaded,
            _ if self.running > 0 => TransferState::Fetching,
            true => TransferState::Partial,
            false => TransferState::Interrupted,
        }
    }
}

impl Table {
    pub(crate) fn open_link(&mut self, code: &Code, is_once: bool) {
        if let Some(issued) = self.issued(code) {
            issued.link.insert(Link::default()).is_once = is_once;
        }
    }

    /// Returns the name, CID and size of each share of a link that is open. There are none while
    /// the sender is still hashing them.
    pub(crate) fn linked(&self, code: &Code) -> Option<Vec<(String, Cid, u64)>> {
        let issued = self.codes.iter().find(|issued| issued.code == *code)?;
        let shares = issued.items.iter();
        let shares = shares.map(|it| (it.name.clone(), it.cid, it.bytes));
        issued.has_open_link().then(|| shares.collect())
    }

    /// Returns whether a link has a limited number of receivers, and browsers have exhausted that
    /// limit.
    pub(crate) fn is_used_up_by_browsers(&self, code: &Code) -> bool {
        self.codes.iter().any(|it| {
            let is_once = it.link.as_ref().is_some_and(|link| link.is_once);
            it.code == *code && is_once && it.is_used_up() && it.receivers.len() < it.uses as usize
        })
    }

    /// Records the start of a download. Returns `false` if there is no such link, or it has reached
    /// its limit of receivers.
    pub(crate) fn begin_download(&mut self, code: &Code, address: IpAddr) -> bool {
        let Some(issued) = self.issued(code) else {
            return false;
        };
        let is_used_up = issued.is_used_up();
        let total = issued.bytes();
        let Some(Link {
            is_once, browsers, ..
        }) = &mut issued.link
        else {
            return false;
        };
        if !browsers.contains_key(&address) {
            if *is_once && is_used_up {
                return false;
            }
            if browsers.len() >= MAX_ROWS {
                let must_keep = |it: &Browser| it.running > 0 || *is_once && it.has_all(total);
                browsers.extract_if(.., |_, it| !must_keep(it)).next();
            }
        }
        browsers.entry(address).or_default().running += 1;
        true
    }

    /// Applies the `end` of a download. On a `once` link, a browser that is complete starts a grace
    /// period, in which it may download again.
    pub(crate) fn end_download(
        &mut self,
        code: &Code,
        address: IpAddr,
        now: Instant,
        end: impl FnOnce(&mut Browser),
    ) {
        let Some(issued) = self.issued(code) else {
            return;
        };
        let is_open = issued.has_open_link();
        let total = issued.bytes();
        if let Some(link) = &mut issued.link
            && let Some(browser) = link.browsers.get_mut(&address)
        {
            end(browser);
            if is_open && link.is_once && browser.has_all(total) {
                link.grace = Some(now + GRACE);
            }
        }
    }

    /// Returns the end of a link's grace period.
    pub(crate) fn grace(&self, code: &Code) -> Option<Instant> {
        let issued = self.codes.iter().find(|issued| issued.code == *code)?;
        issued.link.as_ref()?.grace
    }

    /// Ends a grace period, unless a download has moved its `end`.
    pub(crate) fn end_grace(&mut self, code: &Code, end: Instant) {
        if let Some(link) = self.issued(code).and_then(|it| it.link.as_mut()) {
            link.grace.take_if(|grace| *grace == end);
        }
    }

    pub(crate) fn browser(&mut self, code: &Code, address: IpAddr) -> Option<&mut Browser> {
        self.issued(code)?.link.as_mut()?.browsers.get_mut(&address)
    }
}

impl Issued {
    pub(super) fn has_open_link(&self) -> bool {
        let has_ended = |it: &Link| it.is_unshared || it.is_once && self.ending().is_some();
        !self.is_withdrawn && self.link.as_ref().is_some_and(|link| !has_ended(link))
    }

    /// Returns whether the code has had its maximum number of receivers.
    pub(super) fn is_used_up(&self) -> bool {
        let complete = self.browsers().filter(|(_, it)| it.has_all(self.bytes()));
        self.receivers.len() + complete.count() >= self.uses as usize
    }

    /// Returns whether a download is running, or may be repeated.
    pub(super) fn is_being_downloaded(&self) -> bool {
        let has_grace = self.link.as_ref().is_some_and(|it| it.grace.is_some());
        has_grace || self.browsers().any(|(_, it)| it.running > 0)
    }

    pub(super) fn downloads(&self) -> impl Iterator<Item = Transfer> {
        let items = &self.items;
        let total = self.bytes();
        self.browsers().map(move |(address, browser)| Transfer {
            peer: format!("{BROWSER}{address}"),
            address: Some(address.to_string()),
            code: Some(self.code.number()),
            names: items.iter().map(|item| item.name.clone()).collect(),
            cids: items.iter().map(|item| item.cid.to_string()).collect(),
            state: browser.state(total),
            done: total.min(browser.covered + browser.running_bytes),
            total,
            sent: browser.sent,
        })
    }

    fn browsers(&self) -> impl Iterator<Item = (&IpAddr, &Browser)> {
        self.link.iter().flat_map(|link| &link.browsers)
    }

    fn bytes(&self) -> u64 {
        self.items.iter().map(|item| item.bytes).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_count_once_in_any_order() {
        let ranges = Vec::from_iter((0..5).flat_map(|a| (a..=5).map(move |b| a..b)));
        for n in 0..ranges.len().pow(3) {
            let chosen = [0, 1, 2].map(|place| &ranges[n / ranges.len().pow(place) % ranges.len()]);
            let mut browser = Browser::default();
            for range in chosen {
                let path = String::new();
                let range = range.clone();
                browser.running += 1;
                browser.end(0, vec![Piece { path, range }], true);
            }
            let expected = (0..5).filter(|byte| chosen.iter().any(|it| it.contains(byte)));
            assert_eq!(browser.covered, expected.count() as u64, "{chosen:?}");
        }
    }
}
