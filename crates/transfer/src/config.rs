//! [`Config`]: all bounds and timeouts of block exchange.
//!
//! A *fetch* downloads one DAG from its *sources*, and a *client* is a peer that downloads from us.
//! A *want* is a Bitswap request: a want-block asks for a block, and a want-have asks whether the
//! peer has it. A source's *window* limits its outstanding want-blocks.
//!
//! The defaults follow the Go implementation (boxo) where other peers would notice a difference.
//! They differ elsewhere: in the window, and in timeouts that account for the bytes in flight.

use core::time::Duration;

/// Parameters of block exchange, shared by many peers.
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// The maximum number of concurrent fetches. Further fetches are refused.
    pub fetches: usize,
    /// The maximum number of blocks in flight per fetch: being looked up, wanted, or waiting for
    /// their links.
    pub wants: usize,
    /// The maximum number of pending store lookups per fetch.
    pub lookups: usize,
    /// The maximum number of sources per fetch. At the limit, a new source can only replace one
    /// that the fetch has dropped, or a connected peer that is not known to have any block.
    pub sources: usize,
    /// The number of known but unvisited links at which a fetch stops looking ahead to further
    /// inner (non-leaf) blocks.
    pub links_ahead: usize,
    /// The maximum number of links in one block.
    pub links: usize,
    /// The maximum depth of a DAG. By default, importing files into the store has the same limit.
    pub depth: u32,
    /// The maximum number of blocks in a DAG. A repeated block counts each time it is visited.
    pub blocks: u64,

    /// The initial window: the number of want-blocks that a source gets before its first response.
    pub window_start: u32,
    /// The maximum number of outstanding want-blocks per source, for large blocks.
    pub window: u32,
    /// The maximum number of outstanding want-blocks per source, for blocks small enough that
    /// `window_bytes` allows it.
    pub window_small: u32,
    /// The window grows past `window` only while its blocks total at most this many bytes.
    pub window_bytes: u64,
    /// The target queueing delay of a want at a source. The window grows below it and shrinks above
    /// it. It should be long enough to keep the pipe full when either side pauses, and short enough
    /// that a slow source does not hoard wants.
    pub queue_time: Duration,
    /// The maximum number of outstanding want-haves per source.
    pub probes: usize,
    /// The number of sources that get a want-have for the root of a fetch, besides the one that
    /// gets the want-block. If the root is small, each of them responds with the block.
    pub root_probes: usize,

    /// The response timeout for a source whose latency is unknown.
    pub answer_default: Duration,
    /// The allowance for a source's disk and its other clients. The response timeout is twice the
    /// smoothed latency plus this.
    pub answer_slack: Duration,
    /// The minimum response timeout.
    pub answer_min: Duration,
    /// The maximum response timeout, before backoff and excluding the transfer time of blocks.
    pub answer_max: Duration,
    /// The rate assumed for an unmeasured source, in bytes per second.
    pub rate_assumed: u64,
    /// The block size assumed for an unmeasured source, in bytes.
    pub size_assumed: u32,

    /// The number of consecutive DONT_HAVEs after which a source is dropped from a fetch.
    pub misses: u32,
    /// The number of consecutive timeouts without any response after which a source is dropped,
    /// unless it is the only one with all blocks.
    pub silences: u32,
    /// The number of unsolicited blocks after which a source is banned and reported. A corrupt
    /// block arrives as an unsolicited one, because its hash differs.
    pub strikes: u32,
    /// The number of unsolicited blocks after which a peer that is not a source is reported. It is
    /// higher than `strikes`, because the blocks may answer wants that were sent before a restart.
    pub unasked: u32,
    /// The maximum number of times that one want moves to a faster source.
    pub moves: u8,
    /// The minimum time that moving a want to a faster source must save. A block must also miss its
    /// estimated arrival by at least this much before it counts as overdue.
    pub move_gain: Duration,

    /// The time without progress after which a fetch searches for sources and retries the known
    /// ones. It doubles with each retry. A fetch that waits for its turn in a swarm searches less
    /// often.
    pub retry: Duration,
    /// The maximum interval between retries. Without a source, it is at most `patience_alone / 6`.
    pub retry_max: Duration,
    /// The idle timeout: a fetch fails after this long without progress.
    pub patience: Duration,
    /// The idle timeout of a fetch that has no source left.
    pub patience_alone: Duration,

    /// The maximum number of wants stored per client.
    pub wantlist: usize,
    /// The maximum number of wants stored for all clients together.
    pub wantlists: usize,
    /// The maximum number of clients with a stored wantlist.
    pub clients: usize,
    /// The number of pending store lookups at which further lookups for clients are queued.
    pub serve_lookups: usize,
    /// The maximum size in bytes of a block that is sent in response to a want-have.
    pub small_block: u32,
    /// The target size in bytes of a message that batches small blocks, HAVEs and DONT_HAVEs.
    pub message_target: usize,
    /// The maximum time that a partly filled message waits for pending lookups that may add to it.
    pub coalesce: Duration,
    /// The limit per client on block bytes that the driver (the I/O layer) has been given but has
    /// not written yet. Further blocks stay in the protocol's queue, where cancels and priorities
    /// still apply to them.
    ///
    /// Use `None` if the driver does not report its writes
    /// ([`Command::Written`](crate::Command::Written)); only the clients' windows limit sending
    /// then. If the driver reports through
    /// [`Protocol::on_written`](peerglass_core::Protocol::on_written), the limit of a fast stream
    /// rises to the bytes that it accepted in the last 100 ms, up to 4 MiB.
    pub outstanding_bytes: Option<u64>,

    /// The maximum number of peers in the ledger, which counts the blocks exchanged with each.
    pub ledger: usize,
    /// The maximum number of banned peers that are remembered.
    pub banned: usize,
}

impl Config {
    /// Returns the parameters for a driver with [streams](peerglass_core::protocol#streams). The
    /// real node and the simulator both use them.
    #[must_use]
    pub fn for_streams() -> Self {
        Self {
            // A transport's slow start or loss recovery delays blocks by a second on a high-latency
            // link. The window must not shrink for that, or the link goes idle afterwards.
            queue_time: Duration::from_secs(2),
            // One large block, or enough small ones to read them from disk together.
            outstanding_bytes: Some(256 << 10),
            ..Self::default()
        }
    }

    /// Returns the longest time that a fetch waits by choice, which leaves it most of the idle
    /// timeout to use any source.
    pub(crate) fn starvation(&self) -> Duration {
        self.patience / 3
    }

    /// Returns whether sending is limited by the driver's reports of written bytes.
    pub(crate) fn has_streams(&self) -> bool {
        self.outstanding_bytes.is_some()
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            fetches: 64,
            wants: 1024,
            lookups: 64,
            sources: 64,
            links_ahead: 16_384,
            links: 65_536,
            depth: peerglass_store::import::MAX_LEVELS,
            blocks: 1 << 32,
            window_start: 8,
            window: 64,
            window_small: 512,
            window_bytes: 16 << 20,
            queue_time: Duration::from_millis(500),
            probes: 32,
            root_probes: 3,
            answer_default: Duration::from_secs(5),
            answer_slack: Duration::from_secs(1),
            answer_min: Duration::from_millis(50),
            answer_max: Duration::from_secs(7),
            rate_assumed: 512 << 10,
            size_assumed: 1 << 20,
            misses: 16,
            silences: 3,
            strikes: 3,
            unasked: 128,
            moves: 3,
            move_gain: Duration::from_millis(100),
            retry: Duration::from_secs(1),
            retry_max: Duration::from_secs(30),
            patience: Duration::from_secs(120),
            patience_alone: Duration::from_secs(30),
            wantlist: 1024,
            wantlists: 1 << 17,
            clients: 4096,
            serve_lookups: 256,
            small_block: 1024,
            message_target: 16 << 10,
            coalesce: Duration::from_millis(2),
            outstanding_bytes: None,
            ledger: 1024,
            banned: 256,
        }
    }
}
