//! Receipts: the acknowledgements of imported messages, stored until they are carried back.
//!
//! A peer cannot know whether a file has arrived, so every export repeats them. They are dropped
//! when they are old or too many; a message that is then still waiting is exported again, and
//! acknowledged again.

use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::wire::{
    FieldReader, WireError, put_bytes_field, put_varint, put_varint_field, take_varint,
};
use peerglass_core::{Cx, Saved, Time};

use super::MAX_MESSAGES;
use crate::envelope::{Id, Item, Refusal};
use crate::keys::PublicKey;
use crate::mail::Mail;

const ROW: &str = "bundle-receipts";
const VERSION: u64 = 1;

/// The acknowledgement of one message.
#[derive(Clone, Copy, Debug)]
pub(super) struct Receipt {
    pub(super) id: Id,
    pub(super) refused: Option<Refusal>,
    /// The date at which it is dropped.
    pub(super) until: Time,
}

/// The state of this layer: the receipts for each sender, newest first, with their row number.
#[derive(Clone, Debug, Default)]
pub(crate) struct Bundles {
    /// The number of each sender's saved row, and its receipts.
    senders: BTreeMap<PublicKey, (u64, Vec<Receipt>)>,
    next_row: u64,
}

impl Bundles {
    pub(crate) fn restore(saved: &Saved) -> Self {
        let mut all = Self::default();
        for (number, row) in saved.row(ROW) {
            all.next_row = number + 1;
            if let Ok(Some((sender, receipts))) = decode(row) {
                all.senders.insert(sender, (number, receipts));
            }
        }
        all
    }

    /// Returns the acknowledgements for `sender`.
    pub(super) fn receipts(&self, sender: PublicKey, date: Time) -> impl Iterator<Item = Item> {
        let receipts = self.senders.get(&sender).into_iter();
        let receipts = receipts.flat_map(|(_, receipts)| receipts);
        let current = receipts.filter(move |receipt| receipt.until > date);
        current.map(|&Receipt { id, refused, .. }| Item::Ack { id, refused })
    }

    /// Stores the receipts of one import, and forgets those that are old.
    pub(super) fn add_receipts(
        &mut self,
        sender: PublicKey,
        new: Vec<Receipt>,
        date: Time,
        cx: &mut Cx<'_, Mail>,
    ) {
        self.senders.retain(|_, (row, receipts)| {
            receipts.retain(|receipt| receipt.until > date);
            if receipts.is_empty() {
                cx.unsave((ROW, *row));
            }
            !receipts.is_empty()
        });
        if new.is_empty() {
            return;
        }
        let entry = self.senders.entry(sender);
        let (row, receipts) = entry.or_insert((self.next_row, Vec::new()));
        self.next_row += 1;
        receipts.splice(..0, new);
        let mut ids = BTreeSet::new();
        receipts.retain(|receipt| ids.insert(receipt.id));
        receipts.truncate(MAX_MESSAGES);
        cx.save((ROW, *row), encode(sender, receipts));
    }
}

fn encode(sender: PublicKey, receipts: &[Receipt]) -> Vec<u8> {
    let mut out = Vec::new();
    put_varint_field(&mut out, 1, VERSION);
    put_bytes_field(&mut out, 2, &sender.to_bytes());
    for receipt in receipts {
        let mut field = Vec::new();
        put_varint(&mut field, receipt.refused.map_or(0, Refusal::number));
        put_varint(&mut field, receipt.until.as_nanos());
        field.extend(receipt.id.0);
        put_bytes_field(&mut out, 3, &field);
    }
    out
}

/// `None`: the row is of another version.
fn decode(row: &[u8]) -> Result<Option<(PublicKey, Vec<Receipt>)>, WireError> {
    let mut sender = None;
    let mut receipts = Vec::new();
    let mut fields = FieldReader::new(row);
    while let Some((field, value)) = fields.next()? {
        match field {
            1 if value.varint()? != VERSION => return Ok(None),
            2 => sender = value.bytes()?.try_into().ok().map(PublicKey::from_bytes),
            3 => {
                let mut rest = value.bytes()?;
                receipts.push(Receipt {
                    refused: Refusal::from_number(take_varint(&mut rest)?),
                    until: Time::from_nanos(take_varint(&mut rest)?),
                    id: Id::read(rest)?,
                });
            }
            _ => {}
        }
    }
    Ok(sender.map(|sender| (sender, receipts)))
}
