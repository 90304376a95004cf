//! Consensus by proof of work: `protocol = "pow"`.
//!
//! Nakamoto, *Bitcoin: A Peer-to-Peer Electronic Cash System* (2008), section 5. Every miner
//! extends the longest chain that it knows, and broadcasts the blocks that it finds. No hashes are
//! computed: the time until a miner finds a block is drawn from the exponential distribution that
//! hashing gives. The difficulty is constant.
//!
//! ```text
//!   ■──■──■──■──■──■   the longest chain
//!         └──□         a stale block, found before the block above it had arrived
//! ```
//!
//! With many small miners, a delay of Δ and λ blocks a second, the fraction λΔ/(1 + λΔ) of the
//! blocks is stale. Any block can still become stale, but ever less probably with each block on top
//! of it. A merchant therefore waits for *confirmations*, and the classic mistake is to deliver
//! without them.
//!
//! p0 can run one of the attacks in [`attack`]. p1 is the merchant.

mod attack;
mod subject;
mod tree;

use std::collections::BTreeSet;
use std::time::Duration;

use peerglass_core::internal::ShowExt;
use peerglass_core::{Cx, Describe, Message, Peer, Protocol, Show};
use peerglass_lab::units::{Share, Span};
use serde::Deserialize;

use self::attack::{Attack, Attacker};
use self::tree::{Block, Spend, Tree};
use crate::{explain, narrate};

const ATTACKER: Peer = Peer(0);
const MERCHANT: Peer = Peer(1);
/// The customary number of confirmations after which a block counts as final.
const FINAL: u64 = 6;
/// Maximum number of accepted payments that the merchant monitors for double spends.
const MAX_ACCEPTED: usize = 1024;
/// Number of blocks that a miner shows.
const SHOWN: usize = 16;
/// Number of heights in the drawing of the tree.
const DRAWN: u64 = 7;

/// The keys of `[pow]`. `docs/reference/protocols.md` lists them.
#[derive(Clone, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Config {
    /// Mean time between two blocks of any miners.
    interval: Span,
    attack: Option<Attack>,
    /// The fraction of all hash power that p0 has. By default all miners are equal.
    alpha: Option<Share>,
    /// The probability that an honest miner switches to the later of two chains of equal length.
    gamma: Share,
    /// The blocks that the merchant awaits before it delivers, counting the one with the payment.
    confirmations: u64,
    #[serde(skip)]
    miners: Vec<Peer>,
}

/// One miner.
#[derive(Clone)]
pub(crate) struct Miner {
    tree: Tree,
    /// The block on which the miner builds.
    tip: Block,
    /// The coin of the latest payment to the merchant, or 0.
    payment: u64,
    /// The coins for which the merchant has delivered goods.
    accepted: BTreeSet<u64>,
    attacker: Option<Attacker>,
}

#[derive(Clone, Message)]
#[message(protocol = "pow")]
pub(crate) enum Packet {
    Block(Block),
    /// Asks for the missing ancestor of a block.
    GetBlock {
        id: u64,
    },
    /// A transaction that gives `coin` to the merchant.
    Payment {
        coin: u64,
    },
    /// The merchant delivers the goods that `coin` paid for, which cannot be undone.
    Goods {
        coin: u64,
    },
}

/// Fires when the miner has found a proof of work.
#[derive(Clone, Copy, Describe)]
pub(crate) struct Solved;

#[derive(Clone, Describe)]
pub(crate) enum Event {
    Mined {
        height: u64,
    },
    /// Another chain has replaced the last `depth` blocks.
    Reorganised {
        depth: u64,
    },
    Accepted {
        coin: u64,
        confirmations: u64,
    },
    /// The merchant's chain now gives an accepted coin to another peer.
    DoubleSpent {
        coin: u64,
    },
}

impl Protocol for Miner {
    type Config = Config;
    type Message = Packet;
    type Timer = Solved;
    type Command = ();
    type Event = Event;

    const REPORTS_TOPOLOGY: bool = true;

    /// Mining is memoryless, so a change of the tip needs no new timer.
    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        let config = cx.config();
        let mean = config.interval.0.as_secs_f64() / config.power(cx.me());
        if let Ok(delay) = Duration::try_from_secs_f64(cx.rng().exponential(mean)) {
            cx.wake_in(delay, Solved);
        }
    }

    fn on_timer(&mut self, _: Solved, cx: &mut Cx<'_, Self>) {
        self.start(cx);
        let coin = self.payment;
        let to = MERCHANT;
        let spend = match &self.attacker {
            Some(attacker) => attacker.spend(|| self.tree.last_coin(self.tip)),
            None => {
                (coin > 0 && coin > self.tree.last_coin(self.tip)).then_some(Spend { coin, to })
            }
        };
        let block = Block {
            id: cx.rng().bits(),
            parent: self.tip.id,
            height: self.tip.height + 1,
            miner: cx.me(),
            spend,
        };
        if !self.tree.insert(block).is_ok_and(|added| !added.is_empty()) {
            return;
        }
        let height = block.height;
        narrate(
            cx,
            "mines",
            format_args!("mines a block at height {height}"),
        );
        cx.emit(Event::Mined { height });
        match &mut self.attacker {
            Some(attacker) => attacker.on_mined(block, cx),
            None => broadcast(&Packet::Block(block), cx),
        }
        // Adopting the block may send `Goods`. That must follow the broadcast, or the attacker
        // would overrate its lead.
        self.adopt(block, cx);
    }

    fn on_message(&mut self, from: Peer, packet: Packet, cx: &mut Cx<'_, Self>) {
        match packet {
            Packet::Block(block) => match self.tree.insert(block) {
                Ok(added) => added.into_iter().for_each(|it| self.on_block(it, cx)),
                Err(id) => cx.send(from, Packet::GetBlock { id }),
            },
            Packet::GetBlock { id } => {
                if let Some(block) = self.tree.get(id) {
                    cx.send(from, Packet::Block(*block));
                }
            }
            Packet::Payment { coin } => {
                self.payment = self.payment.max(coin);
                self.deliver_if_confirmed(cx);
            }
            Packet::Goods { coin } => {
                if let Some(attacker) = &mut self.attacker {
                    attacker.on_goods(coin, cx);
                }
            }
        }
    }

    fn on_command(&mut self, (): (), _: &mut Cx<'_, Self>) {}

    fn on_unreachable(&mut self, _: Peer, _: &mut Cx<'_, Self>) {}

    fn shown_role(&self, me: Peer, config: &Config) -> Option<&'static str> {
        Some(match (me, config.attack) {
            (ATTACKER, Some(_)) => "attacker",
            (MERCHANT, Some(Attack::DoubleSpend)) => "merchant",
            _ => "miner",
        })
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.tree.peers(visit);
    }

    /// A block is labelled with its miner, or with `$` if it pays the merchant or `!` if it spends
    /// that coin otherwise.
    fn show(&self, config: &Config, show: &mut Show<'_>) {
        show.optional_role("role", self.shown_role(show.me(), config));
        show.value("height", self.tip.height);
        let label = |block: &Block| match block.spend.map(|spend| spend.to) {
            _ if block.height == 0 => "genesis".to_owned(),
            Some(MERCHANT) => "$".to_owned(),
            Some(_) => "!".to_owned(),
            None => block.miner.to_string(),
        };
        let length = self.tip.height.min(SHOWN as u64);
        let chain: Vec<Block> = self.tree.chain(self.tip).take(length as usize).collect();
        let cell = |block: &Block| (label(block), self.tip.height + 1 - block.height >= FINAL);
        let first = self.tip.height + 1 - length;
        show.cells("chain", first, chain.iter().rev().map(cell));
        for block in self.tree.blocks().iter().rev().take(SHOWN).rev() {
            let [id, parent] = [block.id, block.parent].map(|id| format!("{id:x}"));
            let label = format!("{}: {}", block.height, label(block));
            show.tree_node("forks", &id, Some(&parent), &label);
        }
        if show.is_simulated() {
            self.draw_own_blocks(&chain, show);
        }
    }
}

impl Miner {
    /// Draws the latest blocks that this miner found, and highlights those in its `chain`. The
    /// drawings of all miners add up to the whole tree, including withheld blocks.
    fn draw_own_blocks(&self, chain: &[Block], show: &mut Show<'_>) {
        const GRAPH: &str = "blocks (height: miner)";
        let name = |block: &Block| match block.spend.map(|spend| spend.to) {
            _ if block.height == 0 => "genesis".to_owned(),
            Some(MERCHANT) => format!("{}: {} $", block.height, block.miner),
            Some(_) => format!("{}: {} !", block.height, block.miner),
            None => format!("{}: {}", block.height, block.miner),
        };
        let me = show.me();
        let latest = self.tree.blocks().iter().rev().take(4 * SHOWN);
        // An attacker's own tip may lag, but all miners must draw the same heights.
        let top = latest.clone().map(|it| it.height).max().unwrap_or(0);
        let is_recent = |block: &&Block| block.height + DRAWN > top;
        for block in latest.rev().filter(is_recent).filter(|it| it.miner == me) {
            let is_in_chain = block.height == 0 || chain.iter().any(|it| it.id == block.id);
            let node = name(block);
            let parent = self.tree.get(block.parent).filter(is_recent);
            if is_in_chain || parent.is_some() {
                show.graph_node(GRAPH, &node, &node, is_in_chain);
            }
            if let Some(parent) = parent {
                show.graph_edge(GRAPH, &name(parent), &node, "", is_in_chain);
            }
        }
        if me == Peer(0) {
            show.message_label("BLOCK", "block {height}");
        }
    }

    /// Applies the longest-chain rule to another miner's block.
    fn on_block(&mut self, block: Block, cx: &mut Cx<'_, Self>) {
        let is_longer = block.height > self.tip.height;
        let gamma = cx.config().gamma.0;
        let switches = match &mut self.attacker {
            Some(attacker) => attacker.on_block(block, self.tip, cx),
            None => is_longer || (block.height == self.tip.height && cx.rng().chance(gamma)),
        };
        if switches {
            self.adopt(block, cx);
        }
    }

    /// Makes `tip` the end of this miner's chain.
    fn adopt(&mut self, tip: Block, cx: &mut Cx<'_, Self>) {
        let fork = self.tree.fork_height(self.tip, tip);
        let depth = self.tip.height - fork;
        if depth > 0 {
            let why = format_args!("the chain of {} replaces {depth} of its blocks", tip.miner);
            explain(cx, "reorganises", "reorganises", why);
            cx.emit(Event::Reorganised { depth });
        }
        self.tip = tip;
        let adopted = self.tree.chain(tip).take_while(|block| block.height > fork);
        for Spend { coin, to } in adopted.filter_map(|block| block.spend) {
            if to != MERCHANT && self.accepted.remove(&coin) {
                explain(
                    cx,
                    "loses_payment",
                    "loses the payment",
                    "its chain now spends the coin otherwise",
                );
                cx.emit(Event::DoubleSpent { coin });
            }
        }
        self.deliver_if_confirmed(cx);
    }

    /// Makes the merchant deliver the goods, once the payment has enough confirmations.
    fn deliver_if_confirmed(&mut self, cx: &mut Cx<'_, Self>) {
        let coin = self.payment;
        let to = MERCHANT;
        if cx.me() != MERCHANT || coin == 0 || self.accepted.contains(&coin) {
            return;
        }
        let confirmations = match self.tree.last_spend(self.tip) {
            Some((spend, height)) if spend == (Spend { coin, to }) => self.tip.height + 1 - height,
            _ if coin > self.tree.last_coin(self.tip) => 0,
            _ => return,
        };
        if confirmations >= cx.config().confirmations {
            if self.accepted.len() == MAX_ACCEPTED {
                self.accepted.pop_first();
            }
            self.accepted.insert(coin);
            let why = format_args!("the payment has {confirmations} confirmations");
            explain(cx, "delivers", "delivers the goods", why);
            cx.emit(Event::Accepted {
                coin,
                confirmations,
            });
            cx.send(ATTACKER, Packet::Goods { coin });
        }
    }
}

impl Config {
    /// Returns the fraction of all hash power that `miner` has.
    fn power(&self, miner: Peer) -> f64 {
        match (self.alpha, miner) {
            (None, _) => 1.0 / self.miners.len() as f64,
            (Some(alpha), ATTACKER) => alpha.0,
            (Some(alpha), _) => (1.0 - alpha.0) / (self.miners.len() - 1) as f64,
        }
    }
}

fn broadcast(packet: &Packet, cx: &mut Cx<'_, Miner>) {
    for &peer in &cx.config().miners {
        if peer != cx.me() {
            cx.send(peer, packet.clone());
        }
    }
}
