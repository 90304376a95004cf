//! [`AccessTicket`]: a signed grant that is redeemed once, encoded as one token to paste.
//!
//! ```text
//!   pga1 ‖ base64url( body ‖ Ed25519 signature of "mail-ticket-v1" ‖ 0 ‖ body )
//!   body = protobuf { 1: version, 2: resource, 3: issuer, 4: id, 5: amount, 5: expiry }
//! ```

use core::fmt;
use core::str::FromStr;
use core::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use peerglass_core::Time;
use peerglass_core::internal::pasted;
use thiserror::Error;

use crate::envelope::Id;
use crate::keys::{PublicKey, Secret};
use crate::ledger::rows::Row;

const PREFIX: &str = "pga1";
/// The prefix of the tickets of shared files.
const FILE_PREFIX: &str = "pg1";
const DOMAIN: &str = "mail-ticket-v1";
/// Maximum length of a resource's name in a ticket, in bytes.
const LONGEST_RESOURCE: usize = 64;
/// Maximum length of a ticket as text.
const LONGEST: usize = 512;

/// A grant of an amount of a resource, signed by its issuer, who accepts it once. It is a bearer
/// token, so treat it like a password.
#[derive(Clone, PartialEq, Eq)]
pub struct AccessTicket {
    issuer: PublicKey,
    resource: String,
    amount: u64,
    pub(super) expiry: Time,
    id: Id,
    /// The body and its signature.
    pub(super) raw: Bytes,
}

/// The reason why an access ticket cannot be issued, decoded or accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum InvalidTicket {
    /// The text does not start with `pga1`.
    #[error("an access ticket begins with `pga1`: paste the whole token that its issuer gave you")]
    Prefix,
    /// The text is the ticket of a shared file.
    #[error(
        "this is the ticket of a shared file (`pg1`), not an access ticket (`pga1`): pass it to \
         `peerglass get`"
    )]
    FileTicket,
    /// The ticket is malformed, or its signature is invalid.
    #[error("the access ticket is damaged, cut short or forged: copy it again")]
    Damaged,
    /// The resource name is empty or too long.
    #[error("the resource of an access ticket needs a name of 1 to 64 bytes")]
    Resource,
    /// The ticket was issued by another peer.
    #[error("the access ticket was issued by another peer: redeem it there")]
    Foreign,
    /// The ticket has expired, by the issuer's clock.
    #[error("the access ticket has expired: ask its issuer for a new one")]
    Expired,
    /// The ticket was already redeemed.
    #[error("the access ticket was already used: ask its issuer for a new one")]
    Used,
    /// The ticket was already redeemed by the same holder.
    #[error("the access ticket was already used by this holder, who was credited for it then")]
    AlreadyCredited,
}

impl AccessTicket {
    pub(super) fn sign(
        secret: &Secret,
        (resource, amount): (&str, u64),
        expiry: Time,
        id: Id,
    ) -> Result<Self, InvalidTicket> {
        let body = Row {
            name: resource,
            key: Some(secret.public()),
            data: &id.0,
            numbers: [amount, expiry.as_nanos()],
        };
        let body = body.encode();
        Self::read(&[&body[..], &secret.sign_with_domain(DOMAIN, &body)].concat())
    }

    /// Reads a ticket, and checks its signature.
    pub(super) fn read(raw: &[u8]) -> Result<Self, InvalidTicket> {
        let damaged = InvalidTicket::Damaged;
        let (body, signature) = raw.split_last_chunk::<64>().ok_or(damaged)?;
        let row = Row::decode(body).ok_or(damaged)?;
        let issuer = row.key.ok_or(damaged)?;
        if !issuer.verify_with_domain(DOMAIN, body, signature) {
            return Err(damaged);
        }
        if !(1..=LONGEST_RESOURCE).contains(&row.name.len()) {
            return Err(InvalidTicket::Resource);
        }
        let [amount, expiry] = row.numbers;
        Ok(Self {
            issuer,
            resource: row.name.to_owned(),
            amount,
            expiry: Time::from_nanos(expiry),
            id: Id::read(row.data).map_err(|_| damaged)?,
            raw: Bytes::copy_from_slice(raw),
        })
    }

    /// Returns the peer that has signed the ticket, and accepts it.
    #[must_use]
    pub fn issuer(&self) -> PublicKey {
        self.issuer
    }

    /// Returns the name of the resource.
    #[must_use]
    pub fn resource(&self) -> &str {
        &self.resource
    }

    /// Returns the number of units that it grants.
    #[must_use]
    pub fn amount(&self) -> u64 {
        self.amount
    }

    /// Returns when it expires on the issuer's clock: the time since the Unix epoch, or since the
    /// start of a simulation.
    #[must_use]
    pub fn expires(&self) -> Duration {
        self.expiry.since(Time::ZERO)
    }

    /// Returns the ticket's id, which is not secret.
    #[must_use]
    pub fn id(&self) -> Id {
        self.id
    }
}

impl FromStr for AccessTicket {
    type Err = InvalidTicket;

    fn from_str(text: &str) -> Result<Self, InvalidTicket> {
        let read = pasted::read(text, PREFIX, |body| {
            if PREFIX.len() + body.len() > LONGEST {
                return Err(InvalidTicket::Damaged);
            }
            let raw = URL_SAFE_NO_PAD.decode(body);
            Self::read(&raw.map_err(|_| InvalidTicket::Damaged)?)
        });
        read.ok_or_else(|| match pasted::has_prefix(text, FILE_PREFIX) {
            true => InvalidTicket::FileTicket,
            false => InvalidTicket::Prefix,
        })?
    }
}

impl fmt::Display for AccessTicket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}", URL_SAFE_NO_PAD.encode(&self.raw))
    }
}

/// Omits the signature, without which the ticket cannot be redeemed.
impl fmt::Debug for AccessTicket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let amount = self.amount;
        let resource = &self.resource;
        let id = self.id;
        write!(f, "AccessTicket({amount} of {resource:?}, {id})")
    }
}
