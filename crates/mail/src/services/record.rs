//! Service records: a provider's signed description of one of its services.
//!
//! ```text
//!   record = protobuf { 1: what is signed, 2: signature }                at most 512 bytes
//!   what is signed = { 1: provider, 2: name, 3: version, 4: { 1: key, 2: value }, repeated,
//!                      5: counter, 6: instance, 7: life in ms, 8: status, 9: is public }
//! ```
//!
//! Of two records of one provider and name, the one with the higher counter wins. The lifetime is a
//! duration, because the peers' clocks are not synchronized.

use core::time::Duration;
use std::collections::BTreeMap;

use bytes::Bytes;
use peerglass_core::wire::{FieldReader, WireError, put_bytes_field, put_varint_field};
use semver::Version;

use super::error::ServiceError;
use crate::keys::{PublicKey, Secret};

/// The maximum size of a signed record, in bytes.
const MAX_SIZE: usize = 512;
/// The maximum length of a name, in bytes.
const MAX_NAME: usize = 64;
const DEFAULT_LIFE: Duration = Duration::from_secs(90);
const MIN_LIFE: Duration = Duration::from_secs(3);
const MAX_LIFE: Duration = Duration::from_secs(24 * 3600);
const DOMAIN: &str = "mail-service-v1";

/// A service that a peer offers: a name, a semantic version and options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Service {
    pub(super) name: String,
    pub(super) version: Version,
    pub(super) metadata: BTreeMap<String, String>,
    /// The record's time to live.
    pub(super) life: Duration,
    pub(super) is_public: bool,
}

impl Service {
    /// Describes a service such as `Service::new("weather", "1.2.0")`.
    ///
    /// # Errors
    ///
    /// If the name is not 1 to 64 ASCII letters, digits and `-_./`, or the version is not a
    /// semantic version.
    pub fn new(name: &str, version: &str) -> Result<Self, ServiceError> {
        check_name(name)?;
        let version = Version::parse(version).map_err(|why| {
            ServiceError::invalid(format!(
                "invalid version {version:?} of the service {name:?}: {why}; write it like \"1.2.0\""
            ))
        })?;
        Ok(Self {
            name: name.to_owned(),
            version,
            metadata: BTreeMap::new(),
            life: DEFAULT_LIFE,
            is_public: false,
        })
    }

    /// Adds an entry that callers can read and select by. All entries share about 300 bytes.
    #[must_use]
    pub fn metadata(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.metadata.insert(key.into(), value.into());
        self
    }

    /// Sets how long callers list a provider that has gone silent: 90 s by default, from 3 s to a
    /// day. The record is sent three times per lifetime, so choose a long one on a slow transport.
    #[must_use]
    pub fn life(mut self, life: Duration) -> Self {
        self.life = life;
        self
    }

    /// Lets gateways pass the record, and this peer's contact record, on to peers that are not its
    /// contacts.
    #[must_use]
    pub fn public(mut self) -> Self {
        self.is_public = true;
        self
    }

    /// Returns the name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Checks that every record of this service will be valid.
    pub(super) fn check(&self, secret: &Secret) -> Result<(), ServiceError> {
        let name = &self.name;
        if !(MIN_LIFE..=MAX_LIFE).contains(&self.life) {
            return Err(ServiceError::invalid(format!(
                "invalid life {:?} of the service {name:?}: choose from 3 s to a day",
                self.life
            )));
        }
        let largest = Record::sign(secret, self, (u64::MAX, u64::MAX), Status::Withdrawn);
        let size = largest.signed.len();
        if size > MAX_SIZE {
            return Err(ServiceError::invalid(format!(
                "the record of the service {name:?} has {size} bytes, and may have {MAX_SIZE}: \
                 shorten its metadata"
            )));
        }
        Ok(())
    }
}

pub(super) fn check_name(name: &str) -> Result<(), ServiceError> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./".contains(&byte);
    if (1..=MAX_NAME).contains(&name.len()) && name.bytes().all(is_allowed) {
        return Ok(());
    }
    Err(ServiceError::invalid(format!(
        "invalid service name {name:?}: use 1 to {MAX_NAME} ASCII letters, digits and `-_./`"
    )))
}

/// Whether a service takes calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Status {
    Healthy = 0,
    Unhealthy = 1,
    Withdrawn = 2,
}

/// A record whose signature is valid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) provider: PublicKey,
    pub(super) service: Service,
    /// Grows with each record of the provider, across restarts too.
    pub(super) counter: u64,
    /// The counter of the first record since the service was started. A call names it, so that no
    /// later instance runs a call that was meant for this one.
    pub(super) instance: u64,
    pub(super) status: Status,
    /// The encoded record with its signature.
    pub(super) signed: Bytes,
}

/// The reason why a record is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rejection {
    TooLong,
    Malformed,
    Forged,
    /// It came from a third party, and is not public.
    Private,
    /// Its provider has too many records.
    Quota,
}

impl Rejection {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::TooLong => "too_long",
            Self::Malformed => "malformed",
            Self::Forged => "forged",
            Self::Private => "private",
            Self::Quota => "quota",
        }
    }
}

impl From<WireError> for Rejection {
    fn from(_: WireError) -> Self {
        Self::Malformed
    }
}

impl Record {
    pub(super) fn sign(
        secret: &Secret,
        service: &Service,
        (counter, instance): (u64, u64),
        status: Status,
    ) -> Self {
        let mut record = Self {
            provider: secret.public(),
            service: service.clone(),
            counter,
            instance,
            status,
            signed: Bytes::new(),
        };
        let body = record.encode_body();
        let mut signed = Vec::new();
        put_bytes_field(&mut signed, 1, &body);
        put_bytes_field(&mut signed, 2, &secret.sign_with_domain(DOMAIN, &body));
        record.signed = signed.into();
        record
    }

    /// Decodes a record and verifies its signature.
    pub(super) fn read(signed: &[u8]) -> Result<Self, Rejection> {
        if signed.len() > MAX_SIZE {
            return Err(Rejection::TooLong);
        }
        let mut body = &[][..];
        let mut signature = &[][..];
        let mut fields = FieldReader::new(signed);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => body = value.bytes()?,
                2 => signature = value.bytes()?,
                _ => {}
            }
        }
        let mut record = Self::decode_body(body)?;
        if !record.provider.verify_with_domain(DOMAIN, body, signature) {
            return Err(Rejection::Forged);
        }
        record.signed = Bytes::copy_from_slice(signed);
        Ok(record)
    }

    pub(super) fn encode_body(&self) -> Vec<u8> {
        let mut out = Vec::new();
        let service = &self.service;
        put_bytes_field(&mut out, 1, &self.provider.to_bytes());
        put_bytes_field(&mut out, 2, service.name.as_bytes());
        put_bytes_field(&mut out, 3, service.version.to_string().as_bytes());
        for (key, value) in &service.metadata {
            let mut entry = Vec::new();
            put_bytes_field(&mut entry, 1, key.as_bytes());
            put_bytes_field(&mut entry, 2, value.as_bytes());
            put_bytes_field(&mut out, 4, &entry);
        }
        put_varint_field(&mut out, 5, self.counter);
        put_varint_field(&mut out, 6, self.instance);
        put_varint_field(&mut out, 7, millis(service.life));
        put_varint_field(&mut out, 8, self.status as u64);
        put_varint_field(&mut out, 9, service.is_public.into());
        out
    }

    pub(super) fn decode_body(body: &[u8]) -> Result<Self, Rejection> {
        let mut provider = None;
        let mut name = "";
        let mut version = "";
        let mut counter = 0;
        let mut instance = 0;
        let mut life = 0;
        let mut status = 0;
        let mut is_public = false;
        let mut metadata = BTreeMap::new();
        let mut fields = FieldReader::new(body);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => provider = value.bytes()?.try_into().ok(),
                2 => name = text(value.bytes()?)?,
                3 => version = text(value.bytes()?)?,
                4 => metadata.extend([decode_entry(value.bytes()?)?]),
                5 => counter = value.varint()?,
                6 => instance = value.varint()?,
                7 => life = value.varint()?,
                8 => status = value.varint()?,
                9 => is_public = value.varint()? != 0,
                _ => {}
            }
        }
        let service = Service {
            metadata,
            life: Duration::from_millis(life).min(MAX_LIFE),
            is_public,
            ..Service::new(name, version).map_err(|_| Rejection::Malformed)?
        };
        let status = match status {
            0 => Status::Healthy,
            2 => Status::Withdrawn,
            // Do not call a service whose status is unknown to this version.
            _ => Status::Unhealthy,
        };
        Ok(Self {
            provider: PublicKey::from_bytes(provider.ok_or(Rejection::Malformed)?),
            service,
            counter,
            instance,
            status,
            signed: Bytes::new(),
        })
    }
}

fn decode_entry(entry: &[u8]) -> Result<(String, String), Rejection> {
    let mut key = "";
    let mut value = "";
    let mut fields = FieldReader::new(entry);
    while let Some((field, bytes)) = fields.next()? {
        match field {
            1 => key = text(bytes.bytes()?)?,
            2 => value = text(bytes.bytes()?)?,
            _ => {}
        }
    }
    Ok((key.to_owned(), value.to_owned()))
}

pub(super) fn text(bytes: &[u8]) -> Result<&str, Rejection> {
    core::str::from_utf8(bytes).map_err(|_| Rejection::Malformed)
}

/// Returns a duration in milliseconds, rounded up.
pub(super) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}
