//! [`Report`]: the control item of work queues.
//!
//! Peers up to 0.1.3 know four outcomes. Each newer outcome is encoded as the closest of those
//! four, followed by a field that they skip.

use core::time::Duration;

use peerglass_core::wire::{FieldReader, WireError, put_bytes_field, put_varint_field};

use crate::envelope::Id;

/// The largest `prefetch`. A poll names every job of its member.
pub(super) const MAX_PREFETCH: u32 = 256;

const HELD: u32 = 4;
const DONE: u32 = 5;
const REFUSED: u32 = 6;
const LOST: u32 = 7;
/// The application has read the job that the preceding field names.
const BEGUN: u32 = 8;
/// The application has rejected that job, with a retry delay of this many milliseconds.
const DELAY: u32 = 9;

/// The state of a job at a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// It is in the member's inbox.
    Held,
    /// It is held, and the application has read it.
    Running,
    /// The application has accepted it, or made it a dead letter.
    Done,
    /// The application has not seen it.
    Refused,
    /// The application may have seen it.
    Lost,
    /// The application had read it, and has closed or crashed.
    Failed,
    /// The application wants it to be tried again after this time.
    Rejected(Duration),
}

/// A member's report, or a publisher's poll for one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Report {
    pub(super) subscription: u64,
    pub(super) is_poll: bool,
    /// Whether the publisher may send a job. In a poll: whether it has none to send.
    pub(super) is_free: bool,
    pub(super) jobs: Vec<(Id, Outcome)>,
}

impl Report {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_varint_field(&mut out, 1, self.subscription);
        put_varint_field(&mut out, 2, self.is_poll.into());
        put_varint_field(&mut out, 3, self.is_free.into());
        for (id, outcome) in &self.jobs {
            let field = match outcome {
                Outcome::Held | Outcome::Running => HELD,
                Outcome::Done => DONE,
                Outcome::Refused => REFUSED,
                Outcome::Lost | Outcome::Failed | Outcome::Rejected(_) => LOST,
            };
            put_bytes_field(&mut out, field, &id.0);
            match outcome {
                Outcome::Running | Outcome::Failed => put_varint_field(&mut out, BEGUN, 1),
                Outcome::Rejected(delay) => {
                    let millis = delay.as_nanos().div_ceil(1_000_000);
                    put_varint_field(&mut out, DELAY, millis.try_into().unwrap_or(u64::MAX));
                }
                _ => {}
            }
        }
        out
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        let mut report = Self::default();
        let mut fields = FieldReader::new(bytes);
        while let Some((field, value)) = fields.next()? {
            let is_full = report.jobs.len() == MAX_PREFETCH as usize;
            match (field, report.jobs.last_mut().map(|(_, outcome)| outcome)) {
                (1, _) => report.subscription = value.varint()?,
                (2, _) => report.is_poll = value.varint()? != 0,
                (3, _) => report.is_free = value.varint()? != 0,
                (HELD..=LOST, _) if is_full => break,
                (HELD..=LOST, _) => {
                    let all = [
                        Outcome::Held,
                        Outcome::Done,
                        Outcome::Refused,
                        Outcome::Lost,
                    ];
                    let outcome = all[(field - HELD) as usize];
                    report.jobs.push((Id::read(value.bytes()?)?, outcome));
                }
                (BEGUN, Some(last @ Outcome::Held)) => *last = Outcome::Running,
                (BEGUN, Some(last @ Outcome::Lost)) => *last = Outcome::Failed,
                (DELAY, Some(last @ Outcome::Lost)) => {
                    *last = Outcome::Rejected(Duration::from_millis(value.varint()?));
                }
                _ => {}
            }
        }
        Ok(report)
    }
}

#[cfg(test)]
mod tests {
    use super::Outcome::{Done, Failed, Held, Lost, Refused, Rejected, Running};
    use super::*;

    fn report(outcomes: [Outcome; 7]) -> Report {
        Report {
            jobs: (0..).map(|it| Id([it; 16])).zip(outcomes).collect(),
            ..Report::default()
        }
    }

    #[test]
    fn each_outcome_round_trips_and_an_earlier_version_reads_the_nearest() {
        let rejected = Rejected(Duration::from_millis(1_500));
        let full = report([Held, Running, Done, Refused, Lost, Failed, rejected]);
        let bytes = full.encode();
        assert_eq!(Report::decode(&bytes), Ok(full));
        let mut known = Vec::new();
        let mut fields = FieldReader::new(&bytes);
        while let Some((field, value)) = fields.next().unwrap() {
            if (4..8).contains(&field) {
                put_bytes_field(&mut known, field, value.bytes().unwrap());
            }
        }
        let nearest = report([Held, Held, Done, Refused, Lost, Lost, Lost]);
        assert_eq!(Report::decode(&known), Ok(nearest));
    }
}
