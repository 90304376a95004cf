//! [`Job`]: a publication for a work queue, and its two rows.
//!
//! A job has one row that never changes, and another for its lease and its attempts, so that no
//! lease rewrites a body.

use peerglass_core::Time;
use peerglass_core::wire::{FieldReader, WireError, put_bytes_field, put_varint_field};

use crate::envelope::Id;
use crate::headers::Headers;
use crate::keys::PublicKey;
use crate::subscriptions::wire::{Member, text};

/// A job becomes a dead letter when workers have lost it this often after reading it.
pub(super) const MAX_FAILURES: u32 = 5;

/// A job without its body.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Job {
    pub(super) group: String,
    pub(super) topic: String,
    /// The size of the topic and the body, as the limits count it.
    pub(super) length: usize,
    pub(super) headers: Headers,
    /// Whether it may also go to visitors.
    pub(super) is_public: bool,
    /// Whether it may travel only over private transports. Independent of `is_public`.
    pub(super) is_private: bool,
    /// The date at which it expires.
    pub(super) until: Time,
}

/// The outcomes of a job's earlier leases.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Attempts {
    /// The number of leases that ended with the job lost or failed, so that a worker may have seen
    /// it.
    pub(super) deliveries: u32,
    /// The number of failed attempts, mainly leases that were lost after the application had read
    /// the job.
    pub(super) failures: u32,
    pub(super) rejections: u32,
    /// The date until which a rejection delays the job's redelivery. Zero: no delay.
    pub(super) not_before: Time,
    /// The job's expiry date as extended by a rejection. Zero: not extended.
    pub(super) renewed_until: Time,
}

/// The member that holds a job, and the id of its copy.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Lease {
    pub(super) member: Member,
    pub(super) id: Id,
}

impl Job {
    pub(super) fn encode(&self, body: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        put_bytes_field(&mut out, 1, self.group.as_bytes());
        put_bytes_field(&mut out, 2, self.topic.as_bytes());
        put_bytes_field(&mut out, 3, body);
        self.headers.put(4, &mut out);
        put_varint_field(&mut out, 5, self.is_public.into());
        put_varint_field(&mut out, 6, self.is_private.into());
        put_varint_field(&mut out, 7, self.until.as_nanos());
        out
    }

    /// Returns the job in a row, and its body.
    pub(super) fn decode(row: &[u8]) -> Result<(Self, &[u8]), WireError> {
        let mut job = Self::default();
        let mut body = &row[..0];
        let mut fields = FieldReader::new(row);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => job.group = text(value.bytes()?)?,
                2 => job.topic = text(value.bytes()?)?,
                3 => body = value.bytes()?,
                4 => job.headers = Headers::read(value.bytes()?)?,
                5 => job.is_public = value.varint()? != 0,
                6 => job.is_private = value.varint()? != 0,
                7 => job.until = Time::from_nanos(value.varint()?),
                _ => {}
            }
        }
        job.length = job.topic.len() + body.len();
        Ok((job, body))
    }
}

impl Attempts {
    /// Returns the date at which a job with these attempts expires.
    pub(super) fn expiry(&self, job: &Job) -> Time {
        job.until.max(self.renewed_until)
    }

    pub(super) fn encode(&self, lease: Option<Lease>) -> Vec<u8> {
        let mut out = Vec::new();
        put_varint_field(&mut out, 8, self.deliveries.into());
        put_varint_field(&mut out, 9, self.failures.into());
        if let Some(Lease { member, id }) = lease {
            put_bytes_field(&mut out, 10, &member.0.to_bytes());
            put_varint_field(&mut out, 11, member.1);
            put_bytes_field(&mut out, 12, &id.0);
        }
        put_varint_field(&mut out, 13, self.rejections.into());
        put_varint_field(&mut out, 14, self.not_before.as_nanos());
        if self.renewed_until > Time::ZERO {
            put_varint_field(&mut out, 15, self.renewed_until.as_nanos());
        }
        out
    }

    pub(super) fn decode(row: &[u8]) -> Result<(Self, Option<Lease>), WireError> {
        let mut attempts = Self::default();
        let mut fields = FieldReader::new(row);
        let mut peer = None;
        let mut subscription = 0;
        let mut id = None;
        while let Some((field, value)) = fields.next()? {
            match field {
                8 => attempts.deliveries = value.varint()?.try_into().unwrap_or(u32::MAX),
                9 => attempts.failures = value.varint()?.try_into().unwrap_or(u32::MAX),
                10 => peer = value.bytes()?.try_into().ok().map(PublicKey::from_bytes),
                11 => subscription = value.varint()?,
                12 => id = Some(Id::read(value.bytes()?)?),
                13 => attempts.rejections = value.varint()?.try_into().unwrap_or(u32::MAX),
                14 => attempts.not_before = Time::from_nanos(value.varint()?),
                15 => attempts.renewed_until = Time::from_nanos(value.varint()?),
                _ => {}
            }
        }
        let lease = peer.zip(id).map(|(peer, id)| Lease {
            member: (peer, subscription),
            id,
        });
        Ok((attempts, lease))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::headers::Priority;

    #[test]
    fn a_job_is_restored_with_its_lease() {
        let job = Job {
            group: "bakers".to_owned(),
            topic: "order".to_owned(),
            length: 10,
            headers: Headers::new(Some("text/plain".to_owned()), Priority::Bulk),
            is_public: true,
            is_private: true,
            until: Time::from_secs(60),
        };
        assert_eq!(Job::decode(&job.encode(b"rolls")), Ok((job, &b"rolls"[..])));
        let lease = Some(Lease {
            member: (PublicKey::from_bytes([1; 32]), 2),
            id: Id([3; 16]),
        });
        let attempts = Attempts {
            deliveries: 4,
            failures: 2,
            rejections: 3,
            not_before: Time::from_secs(30),
            renewed_until: Time::from_secs(90),
        };
        assert_eq!(
            Attempts::decode(&attempts.encode(lease)),
            Ok((attempts, lease))
        );
    }
}
