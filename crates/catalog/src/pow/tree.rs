//! [`Tree`]: the blocks that a miner knows, each linked to its parent.

use std::collections::BTreeMap;

use peerglass_core::{Message, Peer};

/// Maximum number of blocks in a tree. A miner whose tree is full accepts no more.
const MAX_BLOCKS: usize = 1_000_000;
/// Maximum number of blocks that wait for their parents.
const MAX_ORPHANS: usize = 4096;

#[derive(Clone, Copy, Message)]
pub(crate) struct Block {
    /// A stand-in for the block's hash.
    pub(super) id: u64,
    pub(super) parent: u64,
    pub(super) height: u64,
    pub(super) miner: Peer,
    pub(super) spend: Option<Spend>,
}

/// A transaction that gives one of the attacker's coins to `to`. Coins are spent in the order of
/// their numbers.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Spend {
    pub(super) coin: u64,
    pub(super) to: Peer,
}

pub(super) const GENESIS: Block = Block {
    id: 0,
    parent: u64::MAX,
    height: 0,
    miner: Peer(0),
    spend: None,
};

#[derive(Clone)]
pub(super) struct Tree {
    /// Parents come before their children.
    blocks: Vec<Block>,
    /// The index of each id in `blocks`.
    indices: BTreeMap<u64, usize>,
    orphans: Vec<Block>,
}

impl Tree {
    pub(super) fn new() -> Self {
        Self {
            blocks: vec![GENESIS],
            indices: [(GENESIS.id, 0)].into(),
            orphans: Vec::new(),
        }
    }

    pub(super) fn get(&self, id: u64) -> Option<&Block> {
        self.indices.get(&id).map(|index| &self.blocks[*index])
    }

    /// Returns all blocks but the orphans, in the order in which they were added.
    pub(super) fn blocks(&self) -> &[Block] {
        &self.blocks
    }

    /// Returns the chain that ends in `tip`, from there back to the genesis block.
    pub(super) fn chain(&self, tip: Block) -> impl Iterator<Item = Block> {
        std::iter::successors(Some(tip), |block| self.get(block.parent).copied())
    }

    /// Returns the last transaction of the chain that ends in `tip`, and the height of its block.
    pub(super) fn last_spend(&self, tip: Block) -> Option<(Spend, u64)> {
        let mut chain = self.chain(tip);
        chain.find_map(|block| Some((block.spend?, block.height)))
    }

    /// Returns the coin of the last transaction of the chain that ends in `tip`, or 0.
    pub(super) fn last_coin(&self, tip: Block) -> u64 {
        self.last_spend(tip).map_or(0, |(spend, _)| spend.coin)
    }

    /// Returns the height of the last block that two chains share.
    pub(super) fn fork_height(&self, mut one: Block, mut other: Block) -> u64 {
        while one.id != other.id {
            if one.height < other.height {
                (one, other) = (other, one);
            }
            one = *self.get(one.parent).unwrap_or(&GENESIS);
        }
        one.height
    }

    /// Adds a block. Returns the blocks that this links to the tree, parents first: the block
    /// itself and the orphans that descend from it.
    ///
    /// # Errors
    /// The id of the missing ancestor, if the block is a new orphan.
    pub(super) fn insert(&mut self, block: Block) -> Result<Vec<Block>, u64> {
        let orphan = |orphans: &[Block], id| orphans.iter().find(|it| it.id == id).copied();
        if block.id == GENESIS.parent || orphan(&self.orphans, block.id).is_some() {
            return Ok(Vec::new());
        }
        if self.get(block.parent).is_none() {
            if self.orphans.len() == MAX_ORPHANS {
                self.orphans.remove(0);
            }
            self.orphans.push(block);
            let ancestors =
                std::iter::successors(Some(block), |it| orphan(&self.orphans, it.parent));
            // The limit ends a cycle of forged ids.
            return Err(ancestors.take(MAX_ORPHANS).last().unwrap_or(block).parent);
        }
        let before = self.blocks.len();
        let mut ready = vec![block];
        while let Some(block) = ready.pop() {
            let is_valid = self.get(block.parent).is_some_and(|parent| {
                let is_unspent = |spend: Spend| spend.coin > self.last_coin(*parent);
                block.height == parent.height + 1 && block.spend.is_none_or(is_unspent)
            });
            let is_new = !self.indices.contains_key(&block.id);
            if is_new && is_valid && self.blocks.len() < MAX_BLOCKS {
                self.indices.insert(block.id, self.blocks.len());
                self.blocks.push(block);
                ready.extend(self.orphans.extract_if(.., |it| it.parent == block.id));
            }
        }
        Ok(self.blocks[before..].to_vec())
    }

    /// Visits every peer that a block names.
    pub(super) fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        for block in self.blocks.iter().chain(&self.orphans) {
            visit(block.miner);
            block.spend.inspect(|spend| visit(spend.to));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn insert(tree: &mut Tree, id: u64, parent: u64, height: u64) -> Result<Vec<u64>, u64> {
        let block = Block {
            id,
            parent,
            height,
            ..GENESIS
        };
        Ok(tree.insert(block)?.iter().map(|it| it.id).collect())
    }

    #[test]
    fn orphans_wait_for_their_first_missing_ancestor() {
        let mut tree = Tree::new();
        assert_eq!(insert(&mut tree, 2, 1, 2), Err(1));
        assert_eq!(insert(&mut tree, 3, 2, 3), Err(1));
        assert_eq!(insert(&mut tree, 1, 0, 1), Ok(vec![1, 2, 3]));
        assert_eq!(insert(&mut tree, 4, 1, 2), Ok(vec![4]));
        assert_eq!(tree.fork_height(tree.blocks[3], tree.blocks[4]), 1);
    }

    #[test]
    fn a_chain_spends_a_coin_only_once() {
        let mut tree = Tree::new();
        let linked = [(1, 0, 1), (2, 1, 2), (3, 0, 1)].map(|(id, parent, height)| {
            let coin = 1;
            let to = Peer(id as u32);
            let block = Block {
                id,
                parent,
                height,
                miner: to,
                spend: Some(Spend { coin, to }),
            };
            tree.insert(block).map(|added| added.len())
        });
        assert_eq!(linked, [Ok(1), Ok(0), Ok(1)]);
    }

    #[test]
    fn duplicates_wrong_heights_and_cycles_are_not_linked() {
        let mut tree = Tree::new();
        assert_eq!(insert(&mut tree, 1, 0, 1), Ok(vec![1]));
        assert_eq!(insert(&mut tree, 1, 0, 1), Ok(vec![]));
        assert_eq!(insert(&mut tree, 2, 1, 9), Ok(vec![]));
        assert_eq!(insert(&mut tree, GENESIS.parent, 1, 2), Ok(vec![]));
        assert_eq!(insert(&mut tree, 7, 7, 2), Err(7));
    }
}
