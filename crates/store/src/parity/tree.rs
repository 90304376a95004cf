//! The inner nodes of some content, and their redundant copy as a CAR file.
//!
//! A CAR (<https://ipld.io/specs/transport/car/carv1/>) is a header followed by blocks, each
//! prefixed with its length and CID. Other IPFS implementations can read it.
//!
//! An inner node is a block with links. All other blocks are leaves, which parity protects.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use peerglass_core::wire::{put_varint, take_bytes, take_minimal_varint};

use super::error::ParityError;
use super::manifest::put_cid;
use crate::cid::{DAG_PB, inline_data};
use crate::dag_pb::PbNode;
use crate::hash::verify;
use crate::{Cid, Link, ReadError};

/// The inner nodes of some content.
#[derive(Debug, Default)]
pub(super) struct Tree {
    nodes: BTreeMap<Cid, Bytes>,
}

impl Tree {
    /// Adds all inner nodes below `root`.
    pub(super) fn add(
        &mut self,
        root: &Cid,
        read: impl Fn(&Cid) -> Result<Bytes, ReadError>,
    ) -> Result<(), ReadError> {
        let mut stack = vec![*root];
        let mut seen = BTreeSet::new();
        while let Some(cid) = stack.pop() {
            if cid.codec() == DAG_PB && seen.insert(cid) {
                let data = read(&cid)?;
                let links = links(&data);
                if !links.is_empty() {
                    stack.extend(links.into_iter().map(|link| link.cid));
                    self.nodes.insert(cid, data);
                }
            }
        }
        Ok(())
    }

    /// Parses the output of [`Tree::to_car`].
    pub(super) fn from_car(mut car: &[u8]) -> Result<Self, ParityError> {
        let damaged = || ParityError::Malformed("the CAR of the inner nodes is invalid");
        let mut nodes = BTreeMap::new();
        let mut is_header = true;
        while !car.is_empty() {
            let length = take_minimal_varint(&mut car).map_err(|_| damaged())?;
            let part = take_bytes(&mut car, length).map_err(|_| damaged())?;
            if std::mem::take(&mut is_header) {
                continue;
            }
            let cid = Cid::read_bytes(part).map_err(|_| damaged())?;
            let data = part.get(cid.encoded_len()..).ok_or_else(damaged)?;
            verify(&cid, data).map_err(|_| damaged())?;
            nodes.insert(cid, Bytes::copy_from_slice(data));
        }
        Ok(Self { nodes })
    }

    pub(super) fn to_car(&self, root: &Cid) -> Vec<u8> {
        // {"roots": [root], "version": 1}
        let mut header = b"\xa2\x65roots\x81".to_vec();
        put_cid(&mut header, root);
        header.extend(b"\x67version\x01");
        let mut car = Vec::new();
        put_varint(&mut car, header.len() as u64);
        car.extend(header);
        for (cid, data) in &self.nodes {
            put_varint(&mut car, (cid.encoded_len() + data.len()) as u64);
            car.extend(cid.to_bytes());
            car.extend_from_slice(data);
        }
        car
    }

    /// Returns the bytes of an inner node.
    pub(super) fn node(&self, cid: &Cid) -> Option<&Bytes> {
        self.nodes.get(cid)
    }

    /// Iterates over all inner nodes.
    pub(super) fn nodes(&self) -> impl Iterator<Item = (&Cid, &Bytes)> {
        self.nodes.iter()
    }

    /// Returns the distinct leaves below `root`, in DAG order.
    pub(super) fn leaves(&self, root: &Link) -> Vec<Link> {
        let mut stack = vec![root.clone()];
        let mut seen = BTreeSet::new();
        let mut leaves = Vec::new();
        while let Some(link) = stack.pop() {
            match self.nodes.get(&link.cid) {
                _ if inline_data(&link.cid).is_some() || !seen.insert(link.cid) => {}
                Some(data) => stack.extend(links(data).into_iter().rev()),
                None => leaves.push(link),
            }
        }
        leaves
    }

    /// Returns the leaves of a file in order, including repetitions.
    pub(super) fn blocks_of_file(&self, root: &Cid) -> Vec<Cid> {
        let mut stack = vec![*root];
        let mut blocks = Vec::new();
        while let Some(cid) = stack.pop() {
            match self.nodes.get(&cid) {
                Some(data) => stack.extend(links(data).into_iter().rev().map(|link| link.cid)),
                None => blocks.push(cid),
            }
        }
        blocks
    }
}

/// Returns a block's links. An undecodable block has none.
fn links(node: &[u8]) -> Vec<Link> {
    let links = PbNode::decode(node).unwrap_or_default().links.into_iter();
    let link = |link: crate::dag_pb::PbLink| Link {
        cid: link.cid,
        size: link.size.unwrap_or_default(),
    };
    links.map(link).collect()
}
