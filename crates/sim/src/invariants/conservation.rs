//! Conservation: every message sent is delivered, dropped or in flight, and the engine's counters
//! agree with its records.
//!
//! There are three checks:
//!
//! ```text
//!   each record   sent ──▶ received or dropped, with the same size and the same two peers;
//!                 once, unless the network duplicated it
//!   all records   sent + duplicated = received + dropped + in flight
//!   the totals    the same counts, per message type and per drop cause
//! ```
//!
//! The first runs on each record, and the others at each state check. A message is identified by
//! the number of its `sent` record, which is the cause of its *outcome*: the `received` or
//! `dropped` record ("fate" in reports). A duplicate has its own outcome with the same cause. For a
//! second outcome, only the existence of the `sent` record can be checked at once; the next state
//! check verifies that there are no more of them than duplicates.
//!
//! A corrupted message may be decoded as another type. Use [`Conservation::tolerant`] for networks
//! that corrupt messages.

use core::hash::{BuildHasherDefault, Hasher};
use std::collections::HashMap;

use peerglass_core::{Peer, Protocol};
use peerglass_record::{DropCause, Record, Totals, What};

use super::{Breach, Invariant, Verdict, View};

/// The invariant that no message appears, disappears or changes.
#[derive(Clone, Debug, Default)]
pub struct Conservation {
    /// The messages in flight, keyed by the number of their `sent` record.
    pending: HashMap<u64, Message, BuildHasherDefault<SequenceHasher>>,
    /// One bit per record, set for `sent` records.
    sent: Vec<u64>,
    /// The totals computed from the records.
    totals: Totals,
    /// The number of outcomes of messages that already had one.
    repeated_outcomes: u64,
    /// Whether messages may change their type.
    tolerant: bool,
}

#[derive(Clone, Copy, Debug)]
struct Message {
    from: Peer,
    to: Peer,
    name: &'static str,
    bytes: u64,
}

/// A multiplicative hasher for record numbers. They are sequential, so spreading their bits is
/// enough, and speed matters because each message is hashed twice.
#[derive(Clone, Copy, Debug, Default)]
struct SequenceHasher(u64);

impl Hasher for SequenceHasher {
    fn finish(&self) -> u64 {
        self.0
    }
    fn write(&mut self, bytes: &[u8]) {
        bytes
            .iter()
            .for_each(|byte| self.write_u64(u64::from(*byte)));
    }
    fn write_u64(&mut self, number: u64) {
        self.0 = (self.0 ^ number).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }
}

impl Conservation {
    /// Creates the invariant for networks that corrupt messages, which may change their type.
    #[must_use]
    pub fn tolerant() -> Self {
        Self {
            tolerant: true,
            ..Self::default()
        }
    }

    fn sent(&mut self, seq: u64, message: Message) {
        self.pending.insert(seq, message);
        let word = (seq / 64) as usize;
        if self.sent.len() <= word {
            self.sent.resize(word + 1, 0);
        }
        self.sent[word] |= 1 << (seq % 64);
    }

    fn was_sent(&self, seq: u64) -> bool {
        self.sent
            .get((seq / 64) as usize)
            .is_some_and(|word| word >> (seq % 64) & 1 == 1)
    }

    /// Checks a message's outcome against its `sent` record.
    fn check_outcome(&mut self, record: &Record, observed: Message) -> Verdict {
        let kind = record.what.kind();
        let breach =
            |expected: String, found: String| Err(Breach::new(expected, found).of(record.peer));
        let describe =
            |m: Message| format!("{} of {} B from {} to {}", m.name, m.bytes, m.from, m.to);
        let Some(cause) = record.cause.filter(|cause| self.was_sent(*cause)) else {
            let cause = record.cause.map_or_else(
                || "no record".to_owned(),
                |cause| format!("record {cause}, where nothing is sent"),
            );
            return breach(
                format!("what is {kind} has been sent"),
                format!("{}, which stems from {cause}", describe(observed)),
            );
        };
        let Some(sent) = self.pending.remove(&cause) else {
            self.repeated_outcomes += 1;
            return Ok(());
        };
        let same = (sent.from, sent.to, sent.bytes) == (observed.from, observed.to, observed.bytes)
            && (self.tolerant || sent.name == observed.name);
        if same {
            Ok(())
        } else {
            breach(
                format!("{}, as sent by record {cause}", describe(sent)),
                format!("{} is {kind}", describe(observed)),
            )
        }
    }

    /// Checks that the engine's totals match the records.
    fn compare(&self, counted: &Totals) -> Verdict {
        let breach = |what: String, recorded: u64, counted: u64| {
            Err(Breach::new(
                format!("{what}: {recorded}, by the records"),
                format!("{counted}, by the totals"),
            ))
        };
        let names = counted
            .messages()
            .into_iter()
            .chain(self.totals.messages())
            .map(|(name, _)| name);
        for name in names {
            let (ours, theirs) = (self.totals.message(name), counted.message(name));
            let pairs = [
                ("sent", ours.sent, theirs.sent),
                ("delivered", ours.delivered, theirs.delivered),
                ("dropped", ours.dropped, theirs.dropped),
                ("bytes sent", ours.bytes_sent, theirs.bytes_sent),
                (
                    "bytes delivered",
                    ours.bytes_delivered,
                    theirs.bytes_delivered,
                ),
            ];
            for (what, ours, theirs) in pairs {
                if ours != theirs {
                    return breach(format!("{name}: {what}"), ours, theirs);
                }
            }
        }
        match DropCause::ALL
            .into_iter()
            .find(|why| self.totals.drops(*why) != counted.drops(*why))
        {
            Some(why) => breach(
                format!("dropped, {}", why.name()),
                self.totals.drops(why),
                counted.drops(why),
            ),
            None => Ok(()),
        }
    }

    /// Checks that sent + duplicated = delivered + dropped + in flight.
    fn balance(&self, duplicated: u64, in_flight: u64) -> Verdict {
        let all = self.totals.all();
        let created = all.sent + duplicated;
        let accounted = all.delivered + all.dropped + in_flight;
        if created != accounted {
            // "Doubled" means duplicated, and "under way" in flight.
            let expected = format!("{} sent + {duplicated} doubled = {created}", all.sent);
            return Err(Breach::new(
                expected,
                format!(
                    "{} delivered + {} dropped + {in_flight} under way = {accounted}",
                    all.delivered, all.dropped
                ),
            ));
        }
        if self.repeated_outcomes > duplicated {
            return Err(Breach::new(
                format!(
                    "at most {duplicated} repeated deliveries or drops, one per duplicated message"
                ),
                format!("{} of them", self.repeated_outcomes),
            ));
        }
        Ok(())
    }
}

impl<P: Protocol, H> Invariant<P, H> for Conservation {
    fn name(&self) -> &'static str {
        "conservation"
    }

    fn says(&self) -> &'static str {
        "sent = delivered + dropped, by kind and cause, except for messages in flight"
    }

    fn on_record(&mut self, record: &Record) -> Verdict {
        self.totals.observe(&record.what);
        let peer = record.peer;
        match &record.what {
            What::Sent { to, message, bytes } => {
                self.sent(
                    record.seq,
                    Message {
                        from: peer,
                        to: *to,
                        name: message.name,
                        bytes: *bytes,
                    },
                );
                Ok(())
            }
            What::Received {
                from,
                message,
                bytes,
            } => self.check_outcome(
                record,
                Message {
                    from: *from,
                    to: peer,
                    name: message.name,
                    bytes: *bytes,
                },
            ),
            What::Dropped {
                to, message, bytes, ..
            } => self.check_outcome(
                record,
                Message {
                    from: peer,
                    to: *to,
                    name: message.name,
                    bytes: *bytes,
                },
            ),
            _ => Ok(()),
        }
    }

    fn on_look(&mut self, view: &View<'_, P, H>) -> Verdict {
        self.compare(&view.totals())?;
        self.balance(view.duplicated(), view.in_flight())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::tests::Mute;
    use peerglass_core::Time;
    use peerglass_record::Described;

    fn ping() -> Described {
        Described {
            name: "PING",
            ..Described::default()
        }
    }

    fn sent(bytes: u64) -> (u32, Option<u64>, What) {
        (
            1,
            None,
            What::Sent {
                to: Peer(2),
                message: ping(),
                bytes,
            },
        )
    }

    fn received(cause: u64, from: u32, name: &'static str, bytes: u64) -> (u32, Option<u64>, What) {
        (
            2,
            Some(cause),
            What::Received {
                from: Peer(from),
                message: Described {
                    name,
                    ..Described::default()
                },
                bytes,
            },
        )
    }

    fn dropped(cause: Option<u64>) -> (u32, Option<u64>, What) {
        (
            1,
            cause,
            What::Dropped {
                to: Peer(2),
                message: Described {
                    name: "PING",
                    ..Described::default()
                },
                bytes: 8,
                why: DropCause::Loss,
            },
        )
    }

    fn feed(
        invariant: &mut Conservation,
        events: Vec<(u32, Option<u64>, What)>,
    ) -> Option<(usize, Breach)> {
        events
            .into_iter()
            .enumerate()
            .find_map(|(seq, (peer, cause, what))| {
                let record = Record {
                    seq: seq as u64,
                    time: Time::ZERO,
                    peer: Peer(peer),
                    cause,
                    what,
                };
                Invariant::<Mute, ()>::on_record(invariant, &record)
                    .err()
                    .map(|breach| (seq, breach))
            })
    }

    fn first_violation(events: Vec<(u32, Option<u64>, What)>) -> Option<(usize, Breach)> {
        feed(&mut Conservation::default(), events)
    }

    #[test]
    fn an_outcome_that_does_not_match_its_message_is_a_violation() {
        assert_eq!(
            first_violation(vec![
                sent(8),
                sent(8),
                received(0, 1, "PING", 8),
                dropped(Some(1))
            ]),
            None
        );
        let cases = [
            (
                vec![sent(8), received(0, 3, "PING", 8)],
                "PING of 8 B from p3 to p2 is received",
            ),
            (
                vec![sent(8), received(0, 1, "PONG", 8)],
                "PONG of 8 B from p1 to p2 is received",
            ),
            (
                vec![sent(9), dropped(Some(0))],
                "PING of 8 B from p1 to p2 is dropped",
            ),
            (vec![sent(8), dropped(None)], "stems from no record"),
            (
                vec![sent(8), dropped(Some(7))],
                "stems from record 7, where nothing is sent",
            ),
        ];
        for (events, found) in cases {
            let (at, breach) = first_violation(events).unwrap();
            assert!(
                at == 1 && breach.found.contains(found),
                "{breach:?}\nnot {found}"
            );
        }
        let damaged = vec![sent(8), received(0, 1, "PONG", 8)];
        assert_eq!(feed(&mut Conservation::tolerant(), damaged), None);
    }

    #[test]
    fn a_second_outcome_needs_a_duplicate() {
        let mut invariant = Conservation::default();
        assert_eq!(
            feed(
                &mut invariant,
                vec![
                    sent(8),
                    received(0, 1, "PING", 8),
                    received(0, 1, "PING", 8)
                ]
            ),
            None
        );
        assert_eq!(invariant.balance(1, 0), Ok(()));
        assert!(invariant.balance(0, 0).unwrap_err().found.contains("= 2"));
        // The extra delivery is detected even if an unrecorded loss makes the sums agree.
        let mut invariant = Conservation::default();
        feed(
            &mut invariant,
            vec![
                sent(8),
                sent(8),
                received(0, 1, "PING", 8),
                received(0, 1, "PING", 8),
            ],
        );
        assert!(
            invariant
                .balance(0, 0)
                .unwrap_err()
                .expected
                .contains("repeated deliveries or drops")
        );
    }

    #[test]
    fn totals_that_are_not_those_of_the_records_are_named() {
        let mut invariant = Conservation::default();
        feed(&mut invariant, vec![sent(8), dropped(Some(0))]);
        let mut counted = invariant.totals.clone();
        assert_eq!(invariant.compare(&counted), Ok(()));
        let kind = counted.kind("PING");
        counted.dropped(kind, DropCause::Fault);
        assert_eq!(
            invariant.compare(&counted).unwrap_err(),
            Breach::new("PING: dropped: 1, by the records", "2, by the totals")
        );
        invariant.totals.dropped(kind, DropCause::Loss);
        assert_eq!(
            invariant.compare(&counted).unwrap_err(),
            Breach::new("dropped, loss: 2, by the records", "1, by the totals")
        );
        assert!(
            invariant
                .compare(&Totals::new())
                .unwrap_err()
                .expected
                .starts_with("PING: sent: 1")
        );
    }
}
