//! [`Report`] and its encoding: protobuf fields after a length of two bytes, big-endian.

use peerglass_core::wire::{FieldReader, WireError, put_bytes_field, put_varint_field};
use peerglass_store::Cid;

use super::claim::Claim;

/// The maximum length of an encoded report in bytes.
pub(super) const MAX_LENGTH: usize = 2048;

/// A receiver's report about one share.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Report {
    /// The CID of the ticket.
    pub root: Cid,
    /// The receiver's stage.
    pub stage: Stage,
    /// The bytes that it has verified.
    pub done: u64,
    /// The code through which it got the ticket, if any.
    pub claim: Option<Claim>,
}

/// The stage of a receiver. All but the first are outcomes, which end a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Stage {
    /// Blocks are being fetched.
    Fetching = 1,
    /// Everything is verified and durably written.
    Received = 2,
    /// Only a part is written: the user selected a path, or entries could not be written.
    Partial = 3,
    /// The user does not want it.
    Declined = 4,
    /// The fetch ended with an error.
    Failed = 5,
}

const STAGES: [Stage; 5] = [
    Stage::Fetching,
    Stage::Received,
    Stage::Partial,
    Stage::Declined,
    Stage::Failed,
];

impl Report {
    /// Returns the fields, without the length.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_bytes_field(&mut out, 1, &self.root.to_bytes());
        put_varint_field(&mut out, 2, self.stage as u64);
        put_varint_field(&mut out, 3, self.done);
        if let Some(claim) = &self.claim {
            put_bytes_field(&mut out, 4, &claim.token);
            put_varint_field(&mut out, 5, claim.item as u64);
        }
        out
    }

    /// Reverses [`Report::encode`]. Unknown fields are skipped, and an unknown stage is an error.
    pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        let mut root = None;
        let mut stage = 0;
        let mut done = 0;
        let mut token = None;
        let mut item = 0;
        let mut fields = FieldReader::new(bytes);
        while let Some((number, value)) = fields.next()? {
            match number {
                1 => root = Cid::try_from(value.bytes()?).ok(),
                2 => stage = value.varint()?,
                3 => done = value.varint()?,
                4 => token = Some(value.bytes()?.to_vec()),
                5 => item = usize::try_from(value.varint()?).unwrap_or(usize::MAX),
                _ => {}
            }
        }
        let stage = STAGES.into_iter().find(|known| *known as u64 == stage);
        Ok(Self {
            root: root.ok_or(WireError::Invalid("a report has no valid CID"))?,
            stage: stage.ok_or(WireError::Invalid("a report has no known stage"))?,
            done,
            claim: token.map(|token| Claim::new(token, item)),
        })
    }

    pub(crate) fn frame(&self) -> Vec<u8> {
        let body = self.encode();
        // Saturating is harmless: the share's sender rejects any report longer than `MAX_LENGTH`.
        let length = u16::try_from(body.len()).unwrap_or(u16::MAX);
        [&length.to_be_bytes()[..], &body].concat()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The fields of a report about the CID of one inlined byte, up to the stage's value.
    const START: [u8; 8] = [0x0a, 5, 1, 0x55, 0, 1, b'x', 0x10];

    #[test]
    fn the_format_is_fixed_and_only_one_stage_is_a_receipt() {
        let bytes = [&START[..], &[2, 0x18, 7, 0x22, 1, 9, 0x28, 3]].concat();
        let report = Report::decode(&bytes).unwrap();
        assert_eq!((report.stage, report.done), (Stage::Received, 7));
        assert_eq!(report.claim, Some(Claim::new(vec![9], 3)));
        assert_eq!(report.frame(), [&[0, 16], &bytes[..]].concat());
        for stage in [0, 6, 127] {
            assert!(Report::decode(&[&START[..], &[stage]].concat()).is_err());
        }
        assert!(Report::decode(&START[..7]).is_err());
    }
}
