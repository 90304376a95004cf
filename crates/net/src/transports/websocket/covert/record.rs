//! [`Record`]: the plaintext of one WebSocket message, padded to a size class.
//!
//! ```text
//!   hello = 0 ‖ id ‖ peer ‖ received ‖ first ‖ zeros        numbers: 8 bytes, big-endian
//!   data  = 1 ‖ received ‖ length, 2 bytes ‖ bytes ‖ zeros
//! ```

/// The sizes of encrypted records, in bytes.
pub(super) const SIZES: [usize; 4] = [512, 1_024, 4_096, LARGEST];
pub(super) const LARGEST: usize = 16_384;
/// The size of the authentication tag that encryption adds to a record, in bytes.
pub(super) const TAG: usize = 16;
/// Maximum number of stream bytes in a record.
pub(in super::super) const CAPACITY: usize = LARGEST - TAG - (1 + 8 + 2);

const HELLO: u8 = 0;
const DATA: u8 = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Record<'a> {
    /// The first record of each side on a connection.
    Hello(Hello),
    Data {
        /// The number of the next frame that the sender expects.
        received: u64,
        /// The next bytes of the stream of frames, at most [`CAPACITY`].
        bytes: &'a [u8],
    },
}

/// The state of the sender's session, from which both sides work out where to resume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Hello {
    pub(super) id: u64,
    /// The ID of the other session that the sender knows, or 0.
    pub(super) peer: u64,
    /// The number of the next frame that the sender expects from `peer`.
    pub(super) received: u64,
    /// The number of the oldest frame that the sender still has.
    pub(super) first: u64,
}

impl<'a> Record<'a> {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        match self {
            Self::Hello(hello) => {
                out.push(HELLO);
                for number in [hello.id, hello.peer, hello.received, hello.first] {
                    out.extend_from_slice(&number.to_be_bytes());
                }
            }
            Self::Data { received, bytes } => {
                out.push(DATA);
                out.extend_from_slice(&received.to_be_bytes());
                out.extend_from_slice(&(bytes.len() as u16).to_be_bytes());
                out.extend_from_slice(bytes);
            }
        }
        let size = SIZES.into_iter().find(|size| out.len() + TAG <= *size);
        let mut padded = vec![0; size.unwrap_or(LARGEST) - TAG];
        padded[..out.len()].copy_from_slice(&out);
        padded
    }

    pub(super) fn decode(record: &'a [u8]) -> Option<Self> {
        let (kind, mut rest) = record.split_first()?;
        let mut number = || {
            let (number, after) = rest.split_first_chunk()?;
            rest = after;
            Some(u64::from_be_bytes(*number))
        };
        match *kind {
            HELLO => Some(Self::Hello(Hello {
                id: number()?,
                peer: number()?,
                received: number()?,
                first: number()?,
            })),
            DATA => {
                let received = number()?;
                let (length, rest) = rest.split_first_chunk()?;
                let bytes = rest.get(..usize::from(u16::from_be_bytes(*length)))?;
                (bytes.len() <= CAPACITY).then_some(Self::Data { received, bytes })
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_record_has_the_smallest_size_that_fits(
            received: u64,
            length in prop_oneof![0..=CAPACITY, 484..=486usize, Just(CAPACITY)],
        ) {
            let bytes = &vec![0xff; length];
            let record = Record::Data { received, bytes };
            let encoded = record.encode();
            let expected = match length {
                ..=485 => 512,
                486..=997 => 1_024,
                998..=4_069 => 4_096,
                _ => 16_384,
            };
            prop_assert_eq!(encoded.len() + TAG, expected);
            prop_assert_eq!(Record::decode(&encoded), Some(record));
        }
    }
}
