//! IPNS records: a signed, expiring mapping from a peer ID to a path. The format follows the
//! `ipns-record` specification, so other IPFS programs can read and write it.
//!
//! A record's DHT key is `/ipns/` ‖ binary peer ID. Of several records, the one with the highest
//! sequence number wins. Records are signed, so any peer may pass them on.

use std::cmp::Reverse;
use std::time::Duration;

use libp2p::PeerId;
use libp2p::identity::{Keypair, PublicKey, SigningError};
use peerglass_core::Time;
use peerglass_core::wire::{FieldReader, put_bytes_field};
use peerglass_kad::{Invalid, Validator};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// The prefix of a record's DHT key.
const NAMESPACE: &[u8] = b"/ipns/";
/// The prefix of the signed bytes.
const SIGNATURE_PREFIX: &[u8] = b"ipns-signature:";
/// Maximum size of a record, in bytes.
const MAX_LENGTH: usize = 10 << 10;
/// The record's TTL: how long other peers may cache it.
const TTL: Duration = Duration::from_secs(300);

/// Returns the DHT key of this peer's record.
pub(crate) fn key(peer: &PeerId) -> Vec<u8> {
    [NAMESPACE, &peer.to_bytes()].concat()
}

/// The signed data. The fields are in DAG-CBOR's canonical key order.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct SignedData {
    #[serde(rename = "TTL")]
    ttl: u64,
    value: ByteBuf,
    sequence: u64,
    validity: ByteBuf,
    validity_type: u64,
}

/// The content of a valid record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Record {
    /// The sequence number. The record with the higher one wins.
    pub(crate) sequence: u64,
    /// The expiry time.
    expiry: OffsetDateTime,
    /// A path, as `/ipfs/CID`.
    pub(crate) value: String,
}

impl Record {
    /// Creates a record that is valid for `lifetime` from `now`.
    pub(crate) fn new(value: String, sequence: u64, now: Time, lifetime: Duration) -> Self {
        Self {
            sequence,
            expiry: date(now) + lifetime,
            value,
        }
    }

    /// Returns the sequence number and the expiry in Unix nanoseconds.
    pub(crate) fn version(&self) -> (u64, u64) {
        let expiry = self.expiry.unix_timestamp_nanos().clamp(0, u64::MAX.into());
        (self.sequence, expiry as u64)
    }

    /// Signs and encodes the record.
    pub(crate) fn sign(&self, key: &Keypair) -> Result<Vec<u8>, SigningError> {
        let signed_data = SignedData {
            ttl: TTL.as_nanos() as u64,
            value: ByteBuf::from(self.value.clone()),
            sequence: self.sequence,
            validity: ByteBuf::from(self.expiry.format(&Rfc3339).unwrap_or_default()),
            validity_type: 0,
        };
        // Serializing only integers and bytes cannot fail.
        let data = serde_ipld_dagcbor::to_vec(&signed_data).unwrap_or_default();
        let signature = key.sign(&[SIGNATURE_PREFIX, &data].concat())?;
        let mut record = Vec::new();
        put_bytes_field(&mut record, 8, &signature);
        put_bytes_field(&mut record, 9, &data);
        Ok(record)
    }

    /// Decodes the record under `key`, and validates everything but its expiry.
    pub(crate) fn read(key: &[u8], record: &[u8]) -> Result<Self, Invalid> {
        let name = key.strip_prefix(NAMESPACE);
        let name = name.and_then(|name| PeerId::from_bytes(name).ok());
        let name = name.ok_or(Invalid::Key("it must be /ipns/ and a binary peer id"))?;
        if record.len() > MAX_LENGTH {
            return Err(Invalid::Value("it is longer than 10 KiB"));
        }
        let fields = Fields::of(record).ok_or(Invalid::Value("it is not an IPNS record"))?;
        let owner = owner(&name, fields.public_key).filter(|owner| owner.to_peer_id() == name);
        let owner = owner.ok_or(Invalid::Value(
            "it has no public key that matches its peer id",
        ))?;
        let signed = [SIGNATURE_PREFIX, fields.data].concat();
        if fields.data.is_empty() || !owner.verify(&signed, fields.signature) {
            return Err(Invalid::Value("its signature is wrong"));
        }
        let signed_data: SignedData = serde_ipld_dagcbor::from_slice(fields.data)
            .map_err(|_| Invalid::Value("its signed data is malformed"))?;
        if !fields.agree_with(&signed_data) {
            return Err(Invalid::Value(
                "its legacy fields differ from its signed data",
            ));
        }
        let expiry = str::from_utf8(&signed_data.validity).ok();
        let expiry = expiry.and_then(|text| OffsetDateTime::parse(text, &Rfc3339).ok());
        match (expiry, String::from_utf8(signed_data.value.into_vec())) {
            (Some(expiry), Ok(value))
                if signed_data.validity_type == 0 && value.starts_with('/') =>
            {
                Ok(Self {
                    sequence: signed_data.sequence,
                    expiry,
                    value,
                })
            }
            _ => Err(Invalid::Value("its path or expiry time is invalid")),
        }
    }
}

/// The raw protobuf fields of a record.
#[derive(Default)]
struct Fields<'a> {
    value: Option<&'a [u8]>,
    has_old_signature: bool,
    validity_type: u64,
    validity: &'a [u8],
    sequence: u64,
    ttl: u64,
    public_key: Option<&'a [u8]>,
    signature: &'a [u8],
    data: &'a [u8],
}

impl<'a> Fields<'a> {
    fn of(record: &'a [u8]) -> Option<Self> {
        let mut found = Self::default();
        let mut fields = FieldReader::new(record);
        while let Some((number, value)) = fields.next().ok()? {
            match number {
                1 => found.value = Some(value.bytes().ok()?),
                2 => found.has_old_signature = true,
                3 => found.validity_type = value.varint().ok()?,
                4 => found.validity = value.bytes().ok()?,
                5 => found.sequence = value.varint().ok()?,
                6 => found.ttl = value.varint().ok()?,
                7 => found.public_key = Some(value.bytes().ok()?),
                8 => found.signature = value.bytes().ok()?,
                9 => found.data = value.bytes().ok()?,
                _ => {}
            }
        }
        Some(found)
    }

    /// Returns whether the legacy (V1) fields, if present, match the signed data. The V2 signature
    /// does not cover them.
    fn agree_with(&self, signed_data: &SignedData) -> bool {
        (self.value.is_none() && !self.has_old_signature)
            || (self.value == Some(&signed_data.value[..])
                && self.validity_type == signed_data.validity_type
                && self.validity == &signed_data.validity[..]
                && self.sequence == signed_data.sequence
                && self.ttl == signed_data.ttl)
    }
}

/// Returns the public key for a peer ID: from the record, or from the ID if that inlines it.
fn owner(name: &PeerId, embedded: Option<&[u8]>) -> Option<PublicKey> {
    /// The multihash code of the identity hash.
    const IDENTITY: u64 = 0;
    let hash = name.as_ref();
    let own = (hash.code() == IDENTITY).then(|| hash.digest());
    PublicKey::try_decode_protobuf(embedded.or(own)?).ok()
}

fn date(time: Time) -> OffsetDateTime {
    OffsetDateTime::UNIX_EPOCH + Duration::from_nanos(time.as_nanos())
}

/// The DHT's validator for IPNS records.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ipns;

impl Validator for Ipns {
    fn validate(&self, key: &[u8], value: &[u8], now: Time) -> Result<(), Invalid> {
        match Record::read(key, value)?.expiry > date(now) {
            true => Ok(()),
            false => Err(Invalid::Value("it has expired")),
        }
    }

    fn select(&self, key: &[u8], values: &[&[u8]], _: Time) -> usize {
        let rank = |value: &[u8]| (Record::read(key, value).ok(), value.to_vec());
        let ranked = values.iter().enumerate();
        let best = ranked.max_by_key(|(at, value)| (rank(value), Reverse(*at)));
        best.map_or(0, |(at, _)| at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_secs(86_400);

    #[test]
    fn a_record_is_valid_under_its_own_key_until_it_expires() {
        let now = Time::from_secs(1_800_000_000);
        let mine = Keypair::generate_ed25519();
        let key = key(&mine.public().to_peer_id());
        let record = |sequence, value: &str| {
            let record = Record::new(value.to_owned(), sequence, now, DAY);
            record.sign(&mine).unwrap()
        };
        let (old, new) = (record(7, "/ipfs/zebra"), record(8, "/ipfs/ape"));
        assert_eq!(Ipns.validate(&key, &old, now), Ok(()));
        assert_eq!(Record::read(&key, &new).unwrap().value, "/ipfs/ape");
        assert_eq!(Ipns.select(&key, &[&old, &new], now), 1);
        assert_eq!(Ipns.select(&key, &[&new, &old], now), 0);
        assert_eq!(Ipns.select(&key, &[&new, &new], now), 0);

        let later = Time::from_secs(1_800_086_400);
        assert_eq!(
            Ipns.validate(&key, &old, later),
            Err(Invalid::Value("it has expired"))
        );
        let others = Keypair::generate_ed25519().public().to_peer_id();
        for (key, value) in [
            (super::key(&others), old.clone()),
            (b"/ipns/me".to_vec(), old.clone()),
            (key.clone(), Vec::new()),
            (key.clone(), vec![0; MAX_LENGTH + 1]),
        ] {
            assert!(Ipns.validate(&key, &value, now).is_err());
        }
        // Changing any byte invalidates the record.
        for at in 0..old.len() {
            let mut damaged = old.clone();
            damaged[at] ^= 1;
            assert!(Ipns.validate(&key, &damaged, now).is_err(), "{at}");
        }
    }

    #[test]
    fn legacy_fields_must_match_the_signed_data() {
        let now = Time::from_secs(1_800_000_000);
        let mine = Keypair::generate_ed25519();
        let key = key(&mine.public().to_peer_id());
        let mut record = Record::new("/ipfs/ape".to_owned(), 1, now, DAY)
            .sign(&mine)
            .unwrap();
        put_bytes_field(&mut record, 1, b"/ipfs/zebra");
        assert!(Ipns.validate(&key, &record, now).is_err());
    }
}
