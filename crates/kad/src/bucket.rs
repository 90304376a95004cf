//! [`Contact`]: one entry of a k-bucket, in eight bytes.
//!
//! A peer of a million-peer network holds about 330 contacts, and a simulation holds a million such
//! peers, so each byte of a contact costs a third of a gigabyte. An entry is a peer handle and a
//! `Stamp`, which packs the last-seen time and the failure count:
//!
//! ```text
//!   ┌──────────── 32 bits ───────────┐   ┌──────────── 30 bits ──────────┬─ 2 bits ─┐
//!   │ peer                           │   │ last seen, in units of 4 s    │ failures │
//!   └────────────────────────────────┘   └───────────────────────────────┴──────────┘
//! ```
//!
//! A resolution of four seconds is enough to tell which contacts have been silent for minutes. The
//! key of a contact is not stored: it is derived from the handle.

use core::time::Duration;

use peerglass_core::{Peer, Time};

const TICK_SECS: u64 = 4;
const FAILURES: u32 = 0b11;

/// A k-bucket entry: a peer, the time it was last seen, and its failures since then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Contact {
    /// The contact's handle.
    pub peer: Peer,
    pub(crate) stamp: Stamp,
}

/// A contact's last-seen time and its number of failures since then, packed into 32 bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp(pub(crate) u32);

impl Stamp {
    /// Creates a stamp for a contact seen at `now`. Unix times are representable until 2106.
    fn new(now: Time) -> Self {
        let ticks = (now.as_secs() / TICK_SECS).min(u64::from(u32::MAX >> 2));
        Self((ticks as u32) << 2)
    }

    /// Returns whether no request has failed since the contact was last seen.
    pub(crate) const fn is_healthy(self) -> bool {
        self.0 & FAILURES == 0
    }

    /// Returns the eviction order: the contact with the smallest value is evicted first. Failed
    /// contacts come first, then the least recently seen.
    pub(crate) const fn eviction_rank(self) -> u32 {
        self.0 >> 2 | (self.is_healthy() as u32) << 31
    }
}

impl Contact {
    /// Creates a contact that was last seen at `now`.
    #[must_use]
    pub fn new(peer: Peer, now: Time) -> Self {
        Self {
            peer,
            stamp: Stamp::new(now),
        }
    }

    /// Marks the contact as seen at `now`, and resets its failure count.
    pub fn see(&mut self, now: Time) {
        self.stamp = Stamp::new(now);
    }

    /// Records a failed request. Returns the number of consecutive failures, saturating at three.
    pub fn fail(&mut self) -> u32 {
        let failures = (self.failures() + 1).min(FAILURES);
        self.stamp = Stamp(self.stamp.0 & !FAILURES | failures);
        failures
    }

    /// Returns the number of failures since the contact was last seen, saturating at three.
    #[must_use]
    pub const fn failures(&self) -> u32 {
        self.stamp.0 & FAILURES
    }

    /// Returns whether no request has failed since the contact was last seen.
    #[must_use]
    pub const fn is_healthy(&self) -> bool {
        self.stamp.is_healthy()
    }

    /// Returns the time the contact was last seen, rounded down to a multiple of four seconds.
    #[must_use]
    pub const fn seen(&self) -> Time {
        Time::from_secs((self.stamp.0 >> 2) as u64 * TICK_SECS)
    }

    /// Returns whether the contact has failed a request, or has been silent for at least `length`.
    #[must_use]
    pub fn is_questionable(&self, now: Time, length: Duration) -> bool {
        !self.is_healthy() || now.since(self.seen()) >= length
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_contact_takes_eight_bytes() {
        assert_eq!(size_of::<Contact>(), 8);
    }

    #[test]
    fn seeing_a_contact_resets_its_failures() {
        let mut contact = Contact::new(Peer(1), Time::from_secs(10));
        assert_eq!(
            (
                contact.fail(),
                contact.fail(),
                contact.fail(),
                contact.fail()
            ),
            (1, 2, 3, 3)
        );
        assert_eq!(contact.seen(), Time::from_secs(8));
        contact.see(Time::from_secs(21));
        assert!(contact.is_healthy());
        assert_eq!(contact.seen(), Time::from_secs(20));
    }

    #[test]
    fn silence_makes_a_contact_questionable() {
        let contact = Contact::new(Peer(1), Time::from_secs(100));
        assert!(!contact.is_questionable(Time::from_secs(399), Duration::from_secs(300)));
        assert!(contact.is_questionable(Time::from_secs(400), Duration::from_secs(300)));
    }

    #[test]
    fn timestamps_saturate_after_the_year_2100() {
        assert_eq!(
            Contact::new(Peer(1), Time::from_secs(4_000_000_000)).seen(),
            Time::from_secs(4_000_000_000)
        );
        assert!(Contact::new(Peer(1), Time::MAX).seen() > Time::from_secs(4_000_000_000));
    }
}
