//! Fragments: a packet that exceeds a link's limit travels as several smaller packets.
//!
//! ```text
//!   payload of a fragment:   id (8)   index (2)   total (2)   original kind (1)   data
//! ```
//!
//! The data is a piece of the whole encoded packet, signature included. Fragments themselves are
//! not signed, so a forged one can spoil a packet but cannot forge it. A relay that must pass a
//! fragment to a narrower link splits it again, and the receiver reassembles twice.

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use bytes::{Buf, Bytes};
use peerglass_core::Time;

use super::{Packet, PeerId, kind};

/// The maximum number of fragments that a packet is split into. The Android app refuses more.
pub const MAX_FRAGMENTS: usize = 256;

/// The maximum number of fragments of a received packet.
const MAX_TOTAL: u16 = 10_000;
const HEADER_LEN: usize = 13;
/// The memory that a stored fragment is charged beyond its data, so that empty ones count too.
const BOOKKEEPING: usize = 48;

impl Packet {
    /// Returns the writes that carry this packet over a link with this payload limit: the packet
    /// itself, without padding if necessary, or else fragments with the id `fragment_id`.
    ///
    /// Returns `None` if that takes more than [`MAX_FRAGMENTS`].
    #[must_use]
    pub fn split(&self, limit: usize, fragment_id: u64) -> Option<Vec<Bytes>> {
        let padded = self.encode();
        if padded.len() <= limit {
            return Some(vec![padded]);
        }
        let whole = self.unpadded();
        if whole.len() <= limit {
            return Some(vec![whole.into()]);
        }
        let overhead = self.fragment(Vec::new()).len() + HEADER_LEN;
        let data_len = limit.min(u16::MAX.into()).checked_sub(overhead);
        let pieces = whole.chunks(data_len.filter(|&data_len| data_len > 0)?);
        let total = Some(pieces.len()).filter(|&total| total <= MAX_FRAGMENTS)? as u16;
        let fragments = (0..total).zip(pieces).map(|(index, data)| {
            let id = fragment_id.to_be_bytes();
            let (index, total) = (index.to_be_bytes(), total.to_be_bytes());
            self.fragment([&id[..], &index, &total, &[self.kind], data].concat())
        });
        Some(fragments.collect())
    }

    /// Encodes a fragment that is relayed as this packet would be.
    fn fragment(&self, payload: Vec<u8>) -> Bytes {
        let mut fragment = Self::new(kind::FRAGMENT, self.sender, self.timestamp, payload);
        fragment.ttl = self.ttl;
        fragment.recipient = self.recipient;
        fragment.route.clone_from(&self.route);
        fragment.is_sync_reply = self.is_sync_reply;
        fragment.encode()
    }
}

/// Joins fragments, in bounded memory.
#[derive(Clone, Debug)]
pub struct Reassembler {
    max_assemblies: usize,
    max_bytes: usize,
    lifetime: Duration,
    /// Incomplete packets. The one that has waited longest for a new fragment is first.
    assemblies: VecDeque<Assembly>,
    /// The sum of their `bytes`.
    bytes: usize,
}

/// The fields that all fragments of one packet share.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Series {
    sender: PeerId,
    id: u64,
    total: u16,
    kind: u8,
}

#[derive(Clone, Debug)]
struct Assembly {
    series: Series,
    pieces: BTreeMap<u16, Vec<u8>>,
    bytes: usize,
    last_progress: Time,
}

impl Reassembler {
    /// Returns a reassembler for at most `max_assemblies` incomplete packets of `max_bytes` in all.
    /// Each is dropped after `lifetime` without a new fragment.
    #[must_use]
    pub fn new(max_assemblies: usize, max_bytes: usize, lifetime: Duration) -> Self {
        Self {
            max_assemblies,
            max_bytes,
            lifetime,
            assemblies: VecDeque::new(),
            bytes: 0,
        }
    }

    /// Adds a fragment, and returns the packet that it completes. That packet has the fragment's
    /// TTL and sync flag, and may be a fragment itself.
    pub fn push(&mut self, now: Time, fragment: &Packet) -> Option<Packet> {
        let (series, index, data) = parse(fragment)?;
        self.evict(now);
        let mut assembly = match self.assemblies.iter().rposition(|it| it.series == series) {
            Some(at) if self.assemblies[at].pieces.contains_key(&index) => return None,
            Some(at) => self.remove(at)?,
            None => Assembly {
                series,
                pieces: BTreeMap::new(),
                bytes: 0,
                last_progress: now,
            },
        };
        assembly.pieces.insert(index, data.to_vec());
        assembly.bytes += data.len() + BOOKKEEPING;
        assembly.last_progress = now;
        if assembly.bytes > self.max_bytes {
            return None;
        }
        if assembly.pieces.len() < usize::from(series.total) {
            self.bytes += assembly.bytes;
            self.assemblies.push_back(assembly);
            self.evict(now);
            return None;
        }
        let pieces: Vec<_> = assembly.pieces.into_values().collect();
        let mut packet = Packet::decode(&pieces.concat().into())?;
        packet.ttl = fragment.ttl;
        packet.is_sync_reply = fragment.is_sync_reply;
        (packet.sender == series.sender && packet.kind == series.kind).then_some(packet)
    }

    /// Drops the stalest assemblies while they have expired or a bound is exceeded.
    fn evict(&mut self, now: Time) {
        while self.assemblies.front().is_some_and(|stalest| {
            now.since(stalest.last_progress) >= self.lifetime
                || self.assemblies.len() > self.max_assemblies
                || self.bytes > self.max_bytes
        }) {
            self.remove(0);
        }
    }

    fn remove(&mut self, at: usize) -> Option<Assembly> {
        let assembly = self.assemblies.remove(at)?;
        self.bytes -= assembly.bytes;
        Some(assembly)
    }
}

/// Returns a fragment's series, index and data.
fn parse(fragment: &Packet) -> Option<(Series, u16, &[u8])> {
    let (mut header, data) = fragment.payload().split_at_checked(HEADER_LEN)?;
    let id = header.get_u64();
    let index = header.get_u16();
    let series = Series {
        sender: fragment.sender,
        id,
        total: header.get_u16(),
        kind: header.get_u8(),
    };
    let is_valid = index < series.total && series.total <= MAX_TOTAL;
    (is_valid && fragment.kind == kind::FRAGMENT).then_some((series, index, data))
}
