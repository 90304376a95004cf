//! [`Source`]: the state of one peer in one fetch.
//!
//! ```text
//!             HAVE           16 HAVEs or blocks in a row
//!   Unknown ───────▶ Some ───────────────────────────────▶ All            Blocks
//!                      ▲────────────── DONT_HAVE ───────────┘
//!
//!            any answer       16 DONT_HAVEs in a row, silence, a lost connection, corrupt blocks
//!   Unheard ───────────▶ Heard ───────────────────────────▶ Lost          State
//!      ▲────────── the fetch retries, unless it is corrupt ──┘
//! ```
//!
//! A source that lacks a block may get it: a sender that was restarted is still reading its files
//! when the first wants come.

use peerglass_core::Peer;

/// After this many HAVEs or blocks in a row, a source is again assumed to have all blocks.
const TRUST: u32 = 16;

#[derive(Clone, Debug)]
pub(crate) struct Source {
    pub(crate) peer: Peer,
    pub(crate) state: State,
    pub(crate) blocks: Blocks,
    pub(crate) role: Role,
    /// Its DONT_HAVEs in a row.
    pub(crate) misses: u32,
    /// Whether it has sent a block, and whether it has all our waiting wants.
    pub(crate) gave: bool,
    pub(crate) has_list: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// It has not answered since it was added, or since a retry put it in doubt.
    Unheard,
    Heard,
    /// It is not asked.
    Lost(Gone),
}

/// The reason for losing a source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Gone {
    Without,
    Unreachable,
    Silent,
    Misbehaved,
}

/// The blocks of the DAG that a source is assumed to have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Blocks {
    /// A *neighbour*, which is only known to be connected. It neither keeps a fetch going nor takes
    /// the place of a source.
    Unknown,
    /// It is asked for a block only after a HAVE.
    Some { hits: u32 },
    /// It is asked for blocks outright.
    All,
}

/// The part that a source plays in a swarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// It serves blocks as they are asked for.
    Server,
    /// It makes offers. It `is_busy` if it has said so since the fetch last retried.
    Seeder { is_busy: bool },
    /// It fetches the same DAG outside the swarm.
    Reader,
    /// It fetches the same DAG, and makes offers.
    Member,
}

impl Gone {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Gone::Without => "does not have the blocks",
            Gone::Unreachable => "unreachable",
            Gone::Silent => "silent",
            Gone::Misbehaved => "sent blocks that were not asked of it",
        }
    }
}

impl Source {
    pub(crate) fn new(peer: Peer, blocks: Blocks) -> Self {
        Self {
            peer,
            state: State::Unheard,
            blocks,
            role: Role::Server,
            misses: 0,
            gave: false,
            has_list: false,
        }
    }

    pub(crate) fn is_active(&self) -> bool {
        !matches!(self.state, State::Lost(_))
    }

    pub(crate) fn is_neighbour(&self) -> bool {
        self.blocks == Blocks::Unknown
    }

    pub(crate) fn is_fetching(&self) -> bool {
        matches!(self.role, Role::Reader | Role::Member)
    }

    pub(crate) fn makes_offers(&self) -> bool {
        matches!(self.role, Role::Seeder { .. } | Role::Member)
    }

    /// Whether it may be asked for a block without a HAVE. A leaf of a swarm `is_offered`.
    pub(crate) fn is_certain(&self, is_offered: bool) -> bool {
        let must_offer = matches!(self.role, Role::Seeder { is_busy: true } | Role::Member);
        self.blocks == Blocks::All && !(is_offered && must_offer)
    }

    /// Whether its last answer was DONT_HAVE.
    pub(crate) fn lacks_it(&self) -> bool {
        match self.state {
            State::Lost(why) => why == Gone::Without,
            _ => self.misses > 0,
        }
    }

    /// Handles a HAVE or a block.
    pub(crate) fn on_hit(&mut self) {
        self.on_answer();
        self.misses = 0;
        self.blocks = match self.blocks {
            Blocks::Unknown => Blocks::Some { hits: 1 },
            Blocks::Some { hits } if hits + 1 < TRUST => Blocks::Some { hits: hits + 1 },
            _ => Blocks::All,
        };
    }

    /// Handles a DONT_HAVE, and returns how many that makes in a row.
    pub(crate) fn on_miss(&mut self) -> u32 {
        self.on_answer();
        if !self.is_neighbour() {
            self.blocks = Blocks::Some { hits: 0 };
        }
        self.misses += 1;
        self.misses
    }

    pub(crate) fn on_busy(&mut self) {
        self.on_answer();
        self.role = match self.is_fetching() {
            true => Role::Member,
            false => Role::Seeder { is_busy: true },
        };
    }

    /// Handles its want for a block of the same DAG.
    pub(crate) fn on_want(&mut self, is_member: bool) {
        self.role = match is_member || self.makes_offers() {
            true => Role::Member,
            false => Role::Reader,
        };
    }

    fn on_answer(&mut self) {
        if self.is_active() {
            self.state = State::Heard;
        }
    }

    /// Gives a lost source another chance, unless it has sent corrupt blocks.
    pub(crate) fn revive(&mut self) {
        if matches!(self.state, State::Lost(why) if why != Gone::Misbehaved) {
            self.state = State::Unheard;
        }
    }

    /// The fetch retries. A seeder is asked outright again, so that it says whether it is only busy.
    pub(crate) fn on_retry(&mut self) {
        self.revive();
        if let Role::Seeder { is_busy } = &mut self.role {
            *is_busy = false;
            if self.state == State::Heard && self.blocks == Blocks::All {
                self.state = State::Unheard;
            }
        }
    }
}
