//! [`DropCounts`]: counters of the publications that were dropped, by cause.
//!
//! A publication is delivered, waits, or is counted here. Each count also reaches the application's
//! log: the first of a cause and topic at once, and the others as a sum at the next announcement or
//! when the peer closes. A stream that loses thousands a second therefore logs two lines a minute.

use std::collections::BTreeMap;

use crate::sample::Sample;

/// The maximum number of topics that are logged for one cause between two announcements.
const MAX_TOPICS: usize = 16;

/// The reason why a publication missed a subscription. See `docs/reference/subscriptions.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum DropReason {
    Absent,
    Cancelled,
    Closed,
    DeadLetter,
    Ended,
    Expired,
    /// The subscriber is a former member of the closed network.
    Former,
    /// The subscription is suspended, because its peer stopped answering.
    Lapsed,
    Lost,
    Misdirected,
    NoSubscriber,
    Refused,
    Skipped,
    TooLong,
    Unconfirmed,
    Undeliverable,
    Unknown,
    Unsubscribed,
    Visitor,
}

impl DropReason {
    /// Returns the `reason` of the metric.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Absent => "absent",
            Self::Cancelled => "cancelled",
            Self::Closed => "closed",
            Self::DeadLetter => "dead_letter",
            Self::Ended => "ended",
            Self::Expired => "expired",
            Self::Former => "former_member",
            Self::Lapsed => "lapsed",
            Self::Lost => "lost",
            Self::Misdirected => "misdirected",
            Self::NoSubscriber => "no_subscriber",
            Self::Refused => "refused",
            Self::Skipped => "skipped",
            Self::TooLong => "too_long",
            Self::Unconfirmed => "unconfirmed",
            Self::Undeliverable => "undeliverable",
            Self::Unknown => "unknown",
            Self::Unsubscribed => "unsubscribed",
            Self::Visitor => "visitor",
        }
    }

    /// Returns whether this reason counts in `publications_missed` and has a line in the log file.
    /// Programs rely on the set of reasons that both had in 0.1.3, so newer reasons are only in
    /// `publications_dropped`.
    pub(super) const fn is_legacy_reason(self) -> bool {
        matches!(
            self,
            Self::Absent
                | Self::DeadLetter
                | Self::Ended
                | Self::Expired
                | Self::Lapsed
                | Self::Lost
                | Self::Misdirected
                | Self::Refused
                | Self::Skipped
                | Self::TooLong
                | Self::Unknown
                | Self::Unsubscribed
                | Self::Visitor
        )
    }

    const fn explanation(self) -> &'static str {
        match self {
            Self::Absent => "the subscription was closed or its peer offline",
            Self::Cancelled => "their call was cancelled after it had reached other subscribers",
            Self::Closed => "this peer closed before they had left; call `drain` first",
            Self::DeadLetter => "workers lost the job too often",
            Self::Ended => "the subscription has ended, or its peer was removed",
            Self::Expired => "they expired before a subscriber or a worker had confirmed them",
            Self::Former => "a subscriber has not been heard under this peer's invitation",
            Self::Lapsed => "the subscriber stopped answering, and is not `durable` or has expired",
            Self::Lost => "they were lost on the way, and only durable ones are sent again",
            Self::Misdirected => "the topic has only another kind of receiver",
            Self::NoSubscriber => {
                "no subscription matches; a subscriber must be a contact of this peer, so `add` it"
            }
            Self::Refused => "a subscriber had no room, so the call failed",
            Self::Skipped => "a subscriber had no room, and `skip_full` left it out",
            Self::TooLong => "a subscriber's setting `longest` or `room` is too small",
            Self::Unconfirmed => "their stream ended or restarted before they were confirmed",
            Self::Undeliverable => {
                "a subscriber could not decrypt them, or a friend refused to hold them"
            }
            Self::Unknown => "a contact has never stated its subscriptions",
            Self::Unsubscribed => "their subscription ended or closed before they were read",
            Self::Visitor => "visitors get only what is published with `public`",
        }
    }
}

/// The counts since the start, and those that are not logged yet.
#[derive(Clone, Debug, Default)]
pub(super) struct DropCounts {
    totals: BTreeMap<DropReason, u64>,
    /// The topics that were logged since the last announcement, each with the number of drops since
    /// its last log line. Warnings are tracked separately, so that no other line suppresses one.
    unlogged: BTreeMap<(DropReason, bool), BTreeMap<String, u64>>,
}

impl DropCounts {
    /// Counts publications, and returns whether the caller has to log them now.
    pub(super) fn add(
        &mut self,
        cause: DropReason,
        is_warning: bool,
        topic: &str,
        count: u64,
    ) -> bool {
        let total = self.totals.entry(cause).or_default();
        *total = total.saturating_add(count);
        let topics = self.unlogged.entry((cause, is_warning)).or_default();
        let is_named = topics.len() < MAX_TOPICS || topics.contains_key(topic);
        let topic = if is_named { topic } else { "" };
        match topics.get_mut(topic) {
            Some(sum) => {
                *sum = sum.saturating_add(count);
                false
            }
            None => topics.insert(topic.to_owned(), 0).is_none(),
        }
    }

    /// Returns the lines for what is not logged yet.
    pub(super) fn take_lines(&mut self) -> Vec<String> {
        let mut lines = Vec::new();
        for ((cause, _), topics) in &mut self.unlogged {
            let counted = topics.iter_mut().filter(|(_, count)| **count > 0);
            lines.extend(counted.map(|(topic, count)| line(*cause, topic, core::mem::take(count))));
        }
        lines
    }

    /// Resets the log's rate limit for all causes and topics. Call it after [`Self::take_lines`].
    pub(super) fn begin_period(&mut self) {
        self.unlogged.clear();
    }

    pub(super) fn totals(&self) -> BTreeMap<&'static str, u64> {
        let totals = self.totals.iter();
        totals
            .map(|(cause, count)| (cause.name(), *count))
            .collect()
    }

    pub(super) fn sample(&self, samples: &mut Vec<Sample>) {
        let sample = |name, help, (cause, count): (&DropReason, &u64)| {
            Sample::counter(name, help, *count as f64).with("reason", cause.name())
        };
        let help = "Publications that were refused, or did not reach a subscription";
        let legacy = self
            .totals
            .iter()
            .filter(|(cause, _)| cause.is_legacy_reason());
        samples.extend(legacy.map(|it| sample("publications_missed", help, it)));
        let help = "Publications that were dropped, for any reason";
        samples.extend((self.totals.iter()).map(|it| sample("publications_dropped", help, it)));
    }
}

/// Returns the line of the log. An empty topic stands for an unknown one, or for several.
pub(super) fn line(cause: DropReason, topic: &str, count: u64) -> String {
    let topic = match topic {
        "" => String::new(),
        topic => format!(" topic={topic:?}"),
    };
    let reason = cause.name();
    let why = cause.explanation();
    format!("publications missed: reason={reason} count={count}{topic}: {why}")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_lines_are_few_and_add_up_to_the_total(
            drops in prop::collection::vec((0..40u8, 1..9u64), 0..300),
        ) {
            let mut counts = DropCounts::default();
            let mut lines = Vec::new();
            for (topic, count) in &drops {
                let topic = topic.to_string();
                if counts.add(DropReason::Lost, false, &topic, *count) {
                    lines.push(line(DropReason::Lost, &topic, *count));
                }
            }
            lines.extend(counts.take_lines());
            prop_assert!(lines.len() <= 2 * (MAX_TOPICS + 1));
            let count = |line: &String| {
                let (_, rest) = line.split_once("count=")?;
                rest.split([' ', ':']).next()?.parse::<u64>().ok()
            };
            let total: u64 = drops.iter().map(|(_, count)| count).sum();
            prop_assert_eq!(lines.iter().filter_map(count).sum::<u64>(), total);
            prop_assert_eq!(counts.totals().values().sum::<u64>(), total);
        }
    }
}
