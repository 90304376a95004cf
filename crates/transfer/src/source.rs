//! [`Source`]: the state of one peer in one fetch.
//!
//! ```text
//!             HAVE           16 HAVEs or blocks in a row
//!   Unknown ───────▶ Some ───────────────────────────────▶ All            Blocks
//!                      ▲────────────── DONT_HAVE ───────────┘
//!
//!                                      16 DONT_HAVEs in a row, silence,
//!                any answer            a lost connection, corrupt blocks
//!   Unconfirmed ───────────▶ Confirmed ───────────────────▶ Lost          State
//!      ▲────────── the fetch retries, unless it is corrupt ──┘
//! ```
//!
//! A source that lacks a block may have it later: a restarted sender is still reading its files
//! when the first wants arrive.

use peerglass_core::Peer;

/// After this many HAVEs or blocks in a row, a source is again assumed to have all blocks.
const HITS_TO_TRUST: u32 = 16;

#[derive(Clone, Debug)]
pub(crate) struct Source {
    pub(crate) peer: Peer,
    pub(crate) state: State,
    pub(crate) blocks: Blocks,
    pub(crate) role: Role,
    /// The number of consecutive DONT_HAVEs.
    pub(crate) misses: u32,
    /// Whether the peer has delivered a block.
    pub(crate) has_delivered: bool,
    /// Whether the peer holds all our waiting wants.
    pub(crate) has_wantlist: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// The peer has not responded since it was added or since a retry reset its state.
    Unconfirmed,
    Confirmed,
    /// The peer gets no more wants.
    Lost(LossReason),
}

/// The reason for losing a source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LossReason {
    MissingBlocks,
    Unreachable,
    Silent,
    Misbehaved,
}

/// The blocks of the DAG that a source is assumed to have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Blocks {
    /// A *neighbour*: a peer that is only known to be connected. It neither keeps a fetch from
    /// timing out nor displaces a source.
    Unknown,
    /// The peer gets a want-block only after it has sent HAVE.
    Some { hits: u32 },
    /// The peer gets want-blocks without a prior HAVE.
    All,
}

/// The role of a source in a swarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// Serves blocks on request.
    Server,
    /// Makes offers. `is_busy` is true if it has sent a busy message since the last retry.
    Seeder { is_busy: bool },
    /// Fetches the same DAG outside the swarm.
    Reader,
    /// Fetches the same DAG, and makes offers.
    Member,
}

impl LossReason {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            LossReason::MissingBlocks => "does not have the blocks",
            LossReason::Unreachable => "unreachable",
            LossReason::Silent => "silent",
            LossReason::Misbehaved => "sent blocks that were not asked of it",
        }
    }
}

impl Source {
    pub(crate) fn new(peer: Peer, blocks: Blocks) -> Self {
        Self {
            peer,
            state: State::Unconfirmed,
            blocks,
            role: Role::Server,
            misses: 0,
            has_delivered: false,
            has_wantlist: false,
        }
    }

    /// Returns whether the source is not lost.
    pub(crate) fn is_active(&self) -> bool {
        !matches!(self.state, State::Lost(_))
    }

    /// Returns whether the peer is only known to be connected, not to have any block.
    pub(crate) fn is_neighbour(&self) -> bool {
        self.blocks == Blocks::Unknown
    }

    pub(crate) fn is_fetching(&self) -> bool {
        matches!(self.role, Role::Reader | Role::Member)
    }

    pub(crate) fn makes_offers(&self) -> bool {
        matches!(self.role, Role::Seeder { .. } | Role::Member)
    }

    /// Returns whether a want-block needs no prior HAVE. `is_swarm_leaf` marks a leaf of a swarm.
    pub(crate) fn can_request(&self, is_swarm_leaf: bool) -> bool {
        let must_offer = matches!(self.role, Role::Seeder { is_busy: true } | Role::Member);
        self.blocks == Blocks::All && !(is_swarm_leaf && must_offer)
    }

    /// Returns whether the last response was DONT_HAVE.
    pub(crate) fn lacks_blocks(&self) -> bool {
        match self.state {
            State::Lost(why) => why == LossReason::MissingBlocks,
            _ => self.misses > 0,
        }
    }

    /// Handles a HAVE or a block.
    pub(crate) fn on_hit(&mut self) {
        self.on_answer();
        self.misses = 0;
        self.blocks = match self.blocks {
            Blocks::Unknown => Blocks::Some { hits: 1 },
            Blocks::Some { hits } if hits + 1 < HITS_TO_TRUST => Blocks::Some { hits: hits + 1 },
            _ => Blocks::All,
        };
    }

    /// Handles a DONT_HAVE, and returns the number of consecutive ones.
    pub(crate) fn on_miss(&mut self) -> u32 {
        self.on_answer();
        if !self.is_neighbour() {
            self.blocks = Blocks::Some { hits: 0 };
        }
        self.misses += 1;
        self.misses
    }

    /// Handles a busy message, which shows that the peer makes offers.
    pub(crate) fn on_busy(&mut self) {
        self.on_answer();
        self.role = match self.is_fetching() {
            true => Role::Member,
            false => Role::Seeder { is_busy: true },
        };
    }

    /// Handles the peer's want for a block of the same DAG.
    pub(crate) fn on_want(&mut self, is_member: bool) {
        self.role = match is_member || self.makes_offers() {
            true => Role::Member,
            false => Role::Reader,
        };
    }

    fn on_answer(&mut self) {
        if self.is_active() {
            self.state = State::Confirmed;
        }
    }

    /// Makes a lost source active again, unless it has sent corrupt blocks.
    pub(crate) fn revive(&mut self) {
        if matches!(self.state, State::Lost(why) if why != LossReason::Misbehaved) {
            self.state = State::Unconfirmed;
        }
    }

    /// Handles a retry. A seeder gets want-blocks again, so that it reveals whether it is just
    /// busy.
    pub(crate) fn on_retry(&mut self) {
        self.revive();
        if let Role::Seeder { is_busy } = &mut self.role {
            *is_busy = false;
            if self.state == State::Confirmed && self.blocks == Blocks::All {
                self.state = State::Unconfirmed;
            }
        }
    }
}
