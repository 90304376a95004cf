//! The text of a CID in records.
//!
//! The log of a swarm of 1,000 peers names over a million CIDs. `Cid::to_string` allocates several
//! times for each, which would be most of the cost of that log (`xtask/bench/first_view.py`).

use peerglass_store::Cid;

/// The alphabet of RFC 4648, section 6, in lower case.
const BASE32: &[u8; 32] = b"abcdefghijklmnopqrstuvwxyz234567";

/// Returns the same text as `cid.to_string()`.
#[must_use]
pub fn cid_text(cid: &Cid) -> String {
    let (codec, hash) = (cid.codec(), cid.hash());
    // The fast path takes version 1 with 32 bytes of digest, and codes that are one-byte varints.
    if u64::from(cid.version()) != 1 || hash.size() != 32 || (codec | hash.code()) >= 0x80 {
        return cid.to_string();
    }
    let mut bytes = [0; 40];
    bytes[..4].copy_from_slice(&[1, codec as u8, hash.code() as u8, 32]);
    bytes[4..36].copy_from_slice(hash.digest());
    let mut text = [b'b'; 65];
    let groups = bytes.as_chunks::<5>().0.iter();
    for (&[a, b, c, d, e], digits) in groups.zip(text[1..].as_chunks_mut::<8>().0) {
        let bits = u64::from_be_bytes([0, 0, 0, a, b, c, d, e]);
        let at = |shift: u32| BASE32[(bits >> shift) as usize & 31];
        *digits = [at(35), at(30), at(25), at(20), at(15), at(10), at(5), at(0)];
    }
    // The prefix `b` and 58 digits hold the 36 bytes.
    str::from_utf8(&text[..59]).unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_text_is_that_of_the_cid_crate(digest: [u8; 32], codec in 0..128_u8) {
            let prefixes: [&[u8]; 4] =
                [&[1, codec, 0x1e, 32], &[1, 0xa9, 2, 0x12, 32], &[1, codec, 0, 7], &[0x12, 32]];
            for prefix in prefixes {
                let cid = Cid::read_bytes(&[prefix, &digest].concat()[..]).unwrap();
                prop_assert_eq!(cid_text(&cid), cid.to_string());
            }
        }
    }
}
