//! [`Report`]: anomaly counts by kind, with the first examples of each.

use core::fmt;
use std::collections::BTreeMap;

use peerglass_core::Peer;

/// The maximum number of examples kept of each kind.
pub(super) const EXAMPLES: usize = 100;

/// An unusual event in a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anomaly {
    /// The kind of anomaly.
    pub kind: Kind,
    /// The peer concerned and its counterpart; for a message, the sender and the receiver.
    pub peers: (Peer, Option<Peer>),
    /// The sequence numbers of the records that show the anomaly.
    pub records: Vec<u64>,
    /// A human-readable description.
    pub says: String,
}

/// The kind of an anomaly. The module documentation describes each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A request arrived and timed out without a response.
    Unanswered,
    /// A message was received twice.
    Doubled,
    /// A message arrived after one that was sent later.
    Overtaken,
    /// A message was neither received nor dropped.
    NoFate,
    /// A peer responded, but the requester was gone or there was no request.
    AnswerToNobody,
    /// A record's cause is not in the run.
    NoSuchCause,
    /// A record's cause is not older than the record.
    CauseNotOlder,
    /// A record's sequence number does not exceed the previous one.
    NumberGoesBack,
}

impl Kind {
    /// Returns whether this kind indicates corrupt records: it cannot occur in an intact run.
    #[must_use]
    pub const fn is_damage(self) -> bool {
        matches!(
            self,
            Kind::NoSuchCause | Kind::CauseNotOlder | Kind::NumberGoesBack
        )
    }

    /// Returns the name used in reports.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Kind::Unanswered => "unanswered",
            Kind::Doubled => "doubled",
            Kind::Overtaken => "overtaken",
            Kind::NoFate => "no fate",
            // A response that was unsolicited, or whose requester was gone.
            Kind::AnswerToNobody => "answer to nobody",
            Kind::NoSuchCause => "no such cause",
            Kind::CauseNotOlder => "cause not older",
            Kind::NumberGoesBack => "number goes back",
        }
    }
}

/// The anomalies of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The count and the examples of each kind.
    kinds: BTreeMap<Kind, (u64, Vec<Anomaly>)>,
}

impl Report {
    /// Returns the number of anomalies of `kind`.
    #[must_use]
    pub fn seen(&self, kind: Kind) -> u64 {
        self.kinds.get(&kind).map_or(0, |(count, _)| *count)
    }

    /// Returns each kind that occurred, with its count and its first hundred examples (for
    /// overtaken messages, the first of each of up to a hundred pairs of peers).
    pub fn kinds(&self) -> impl Iterator<Item = (Kind, u64, &[Anomaly])> {
        self.kinds
            .iter()
            .map(|(kind, (count, examples))| (*kind, *count, examples.as_slice()))
    }

    /// Returns whether no anomaly was found.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.kinds.is_empty()
    }

    /// Returns whether the records are corrupt.
    #[must_use]
    pub fn is_damaged(&self) -> bool {
        self.kinds.keys().any(|kind| kind.is_damage())
    }

    /// Counts an anomaly, and keeps it as an example unless the limit is reached. `says` builds its
    /// description.
    pub(super) fn note(
        &mut self,
        kind: Kind,
        peers: (Peer, Option<Peer>),
        records: &[u64],
        says: impl FnOnce() -> String,
    ) {
        let (count, examples) = self.kinds.entry(kind).or_default();
        *count += 1;
        if examples.len() < EXAMPLES {
            examples.push(Anomaly {
                kind,
                peers,
                records: records.to_vec(),
                says: says(),
            });
        }
    }

    /// Counts an anomaly without keeping an example.
    pub(super) fn count(&mut self, kind: Kind) {
        self.kinds.entry(kind).or_default().0 += 1;
    }

    /// Counts `count` anomalies of the examples' kind. Does nothing if there are no examples.
    pub(super) fn note_many(&mut self, count: u64, examples: impl IntoIterator<Item = Anomaly>) {
        let mut count = Some(count);
        for anomaly in examples {
            let (seen, kept) = self.kinds.entry(anomaly.kind).or_default();
            *seen += count.take().unwrap_or_default();
            if kept.len() < EXAMPLES {
                kept.push(anomaly);
            }
        }
    }
}

impl fmt::Display for Report {
    /// Writes each kind with its count and its first three examples.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_empty() {
            return f.write_str("nothing odd");
        }
        for (n, (kind, count, examples)) in self.kinds().enumerate() {
            write!(
                f,
                "{}{count:>9}  {}",
                if n > 0 { "\n" } else { "" },
                kind.name()
            )?;
            examples
                .iter()
                .take(3)
                .try_for_each(|anomaly| write!(f, "\n           {}", anomaly.says))?;
        }
        Ok(())
    }
}
