//! Two attacks that mine a private fork and publish it when that is profitable.
//!
//! **Selfish mining** is algorithm 1 of Eyal and Sirer, *Majority is not Enough* (2014). The
//! attacker reveals blocks only to make honest ones stale. It earns more than its share α of the
//! hash power if α > (1 − γ)/(3 − 2γ).
//!
//! **Double spending** follows Rosenfeld, *Analysis of Hashrate-Based Double Spending* (2014). The
//! attacker mines one private block that gives a coin to itself, and then pays the merchant with
//! the same coin. Once it has the goods and the longer chain, it publishes that chain.

use std::cmp::Ordering;
use std::collections::VecDeque;

use peerglass_core::Cx;
use serde::Deserialize;

use super::{ATTACKER, Block, Miner, Packet, Spend, broadcast};
use crate::explain;

/// A double spender gives up when it is this many blocks behind, beyond the confirmations. With
/// 30 % of the hash power, it would catch up from there less than once in 20,000 times.
const MAX_DEFICIT: u64 = 12;

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Attack {
    Selfish,
    DoubleSpend,
}

#[derive(Clone)]
pub(super) struct Attacker {
    attack: Attack,
    /// The unpublished end of its chain.
    withheld: VecDeque<Block>,
    /// The height of the longest published chain.
    public: u64,
    /// Whether its published fork is exactly as long as the honest chain.
    is_racing: bool,
    /// The coin of the latest double spend.
    coin: u64,
    /// Whether the merchant has delivered what `coin` paid for.
    has_goods: bool,
}

impl Attacker {
    pub(super) fn new(attack: Attack) -> Self {
        Self {
            attack,
            withheld: VecDeque::new(),
            public: 0,
            is_racing: false,
            coin: 0,
            has_goods: false,
        }
    }

    /// Returns the transaction for the attacker's next block. The first block of a fork spends a
    /// new coin, numbered above `last_coin`, the last coin spent in the attacker's chain.
    /// `last_coin` is evaluated lazily, because it scans the whole chain if there are no
    /// transactions.
    pub(super) fn spend(&self, last_coin: impl FnOnce() -> u64) -> Option<Spend> {
        let starts_fork = self.attack == Attack::DoubleSpend && self.withheld.is_empty();
        starts_fork.then(|| Spend {
            coin: self.coin.max(last_coin()).saturating_add(1),
            to: ATTACKER,
        })
    }

    pub(super) fn on_mined(&mut self, block: Block, cx: &mut Cx<'_, Miner>) {
        self.withheld.push_back(block);
        if let Some(Spend { coin, .. }) = block.spend {
            (self.coin, self.has_goods) = (coin, false);
            explain(
                cx,
                "pays",
                "pays the merchant",
                "its private block takes the same coin back",
            );
            broadcast(&Packet::Payment { coin }, cx);
        } else if self.is_racing {
            self.is_racing = false;
            self.publish(block.height, "its new block wins the race", cx);
        } else {
            self.try_double_spend(cx);
        }
    }

    /// Reacts to an honest block. Returns whether the attacker abandons its own `tip` and mines on
    /// `block` instead.
    pub(super) fn on_block(&mut self, block: Block, tip: Block, cx: &mut Cx<'_, Miner>) -> bool {
        if block.height <= self.public {
            return false;
        }
        (self.public, self.is_racing) = (block.height, false);
        let tolerated = match self.attack {
            Attack::DoubleSpend if !self.withheld.is_empty() => {
                cx.config().confirmations + MAX_DEFICIT
            }
            _ => 0,
        };
        if block.height > tip.height + tolerated {
            if !self.withheld.is_empty() {
                explain(cx, "gives_up", "gives up", "its fork is too far behind");
            }
            self.withheld.clear();
            return true;
        }
        if self.attack == Attack::Selfish {
            self.is_racing = tip.height == block.height;
            let (height, why) = match (tip.height - block.height).cmp(&1) {
                Ordering::Less => (tip.height, "its lead is gone, and it starts a race"),
                Ordering::Equal => (tip.height, "its lead has fallen to one block"),
                Ordering::Greater => (block.height, "it can match the block and still lead"),
            };
            self.publish(height, why, cx);
        }
        false
    }

    pub(super) fn on_goods(&mut self, coin: u64, cx: &mut Cx<'_, Miner>) {
        self.has_goods |= coin == self.coin && self.attack == Attack::DoubleSpend;
        self.try_double_spend(cx);
    }

    fn try_double_spend(&mut self, cx: &mut Cx<'_, Miner>) {
        let height = self.withheld.back().map_or(0, |block| block.height);
        if self.has_goods && height > self.public {
            self.publish(height, "it has the goods and the longer chain", cx);
        }
    }

    /// Broadcasts the withheld blocks up to `height`.
    fn publish(&mut self, height: u64, why: &str, cx: &mut Cx<'_, Miner>) {
        let says = format_args!("publishes its blocks up to height {height}");
        explain(cx, "publishes", says, why);
        while let Some(block) = self.withheld.pop_front_if(|block| block.height <= height) {
            broadcast(&Packet::Block(block), cx);
        }
        self.public = self.public.max(height);
    }
}
