//! [`Row`]: a system state encoded as indices, and its fingerprint.

/// A system state: the indices of each peer's interned state and of the messages in flight.
pub(crate) struct Row {
    pub(crate) peers: Vec<u32>,
    /// Sorted.
    pub(crate) packets: Vec<u32>,
    /// The number of the current partition, or 0.
    pub(crate) partition: u32,
    /// The sum of one hash for each peer and message, so that a step updates only a few terms.
    sum: u128,
}

/// A row's 96-bit fingerprint. The chance of any collision among a million rows is 1 in 10^17.
/// Lookups in the table of keys dominate a search, and 128 bits would double the table's size.
pub(crate) type Fingerprint = [u32; 3];

/// A row in compact form for storage: the partition, then the peers, then the packets.
pub(crate) struct Packed {
    numbers: Box<[u32]>,
    /// The row's sum of hashes, from which its fingerprint is taken.
    sum: u128,
}

impl Packed {
    pub(crate) fn key(&self) -> Fingerprint {
        key_of(self.sum)
    }
}

impl Clone for Row {
    fn clone(&self) -> Self {
        Self {
            peers: self.peers.clone(),
            packets: self.packets.clone(),
            partition: self.partition,
            sum: self.sum,
        }
    }

    fn clone_from(&mut self, other: &Self) {
        self.peers.clone_from(&other.peers);
        self.packets.clone_from(&other.packets);
        self.partition = other.partition;
        self.sum = other.sum;
    }
}

impl Row {
    /// Creates a row with these peer states and no message in flight.
    pub(crate) fn of(peers: Vec<u32>) -> Self {
        Self {
            sum: hash_peers(&peers),
            peers,
            packets: Vec::new(),
            partition: 0,
        }
    }

    pub(crate) fn key(&self) -> Fingerprint {
        key_of(self.sum)
    }

    pub(crate) fn pack(&self) -> Packed {
        Packed {
            numbers: [&[self.partition], &self.peers[..], &self.packets]
                .concat()
                .into(),
            sum: self.sum,
        }
    }

    /// Overwrites `self` with a packed row of `peers` peers.
    pub(crate) fn unpack(&mut self, row: &Packed, peers: usize) {
        let (peers, packets) = row.numbers[1..].split_at(peers);
        self.partition = row.numbers[0];
        self.peers.clear();
        self.peers.extend_from_slice(peers);
        self.packets.clear();
        self.packets.extend_from_slice(packets);
        self.sum = row.sum;
    }

    /// Sets the index of the state of `peer`.
    pub(crate) fn set_peer(&mut self, peer: u32, local: u32) {
        let old = core::mem::replace(&mut self.peers[peer as usize], local);
        self.sum = self
            .sum
            .wrapping_sub(hash_peer(peer, old))
            .wrapping_add(hash_peer(peer, local));
    }

    /// Sets the number of the current partition; 0 heals it.
    pub(crate) fn set_partition(&mut self, partition: u32) {
        let old = core::mem::replace(&mut self.partition, partition);
        self.sum =
            (self.sum.wrapping_sub(hash_partition(old))).wrapping_add(hash_partition(partition));
    }

    pub(crate) fn remove(&mut self, packet: u32) {
        if let Ok(at) = self.packets.binary_search(&packet) {
            self.packets.remove(at);
            self.sum = self.sum.wrapping_sub(hash_packet(packet));
        }
    }

    pub(crate) fn add(&mut self, packet: u32) {
        let at = self.packets.partition_point(|other| *other < packet);
        self.packets.insert(at, packet);
        self.sum = self.sum.wrapping_add(hash_packet(packet));
    }

    /// Returns whether more than `limit` equal messages are in flight.
    pub(crate) fn has_more_equal_than(&self, limit: usize) -> bool {
        let mut windows = self.packets.windows(limit + 1);
        windows.any(|window| window[0] == window[limit])
    }

    /// Returns the fingerprint of the peer states alone.
    pub(crate) fn peers_key(&self) -> Fingerprint {
        key_of(hash_peers(&self.peers))
    }
}

fn key_of(sum: u128) -> Fingerprint {
    [sum as u32, (sum >> 32) as u32, (sum >> 64) as u32]
}

fn hash_peers(peers: &[u32]) -> u128 {
    let terms = (0..)
        .zip(peers)
        .map(|(peer, local)| hash_peer(peer, *local));
    terms.fold(0, u128::wrapping_add)
}

fn hash_peer(peer: u32, local: u32) -> u128 {
    mix(u64::from(peer) << 32 | u64::from(local))
}

fn hash_packet(packet: u32) -> u128 {
    mix(u64::from(u32::MAX) << 32 | u64::from(packet))
}

fn hash_partition(partition: u32) -> u128 {
    match partition {
        0 => 0,
        _ => mix(u64::from(u32::MAX - 1) << 32 | u64::from(partition)),
    }
}

/// Hashes 64 bits to 128. A sum of such hashes is pseudorandom and independent of their order.
fn mix(seed: u64) -> u128 {
    let half = |seed: u64| {
        // The finaliser of SplitMix64.
        let mut x = seed.wrapping_add(0x9e37_79b9_7f4a_7c15);
        x = (x ^ x >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        x = (x ^ x >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        x ^ x >> 31
    };
    u128::from(half(seed)) << 64 | u128::from(half(half(seed ^ 0x5851_f42d_4c95_7f2d)))
}
