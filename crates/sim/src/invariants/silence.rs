//! A peer that is down produces no message, timer or step, and neither does a past incarnation.
//!
//! A crashed peer's messages in flight may still arrive or be dropped, so drop records do not count
//! as its activity. But it sends, receives and handles nothing until it restarts. After that, its
//! activity must be caused by the new incarnation: timers and delayed messages from before the
//! crash must never take effect.
//!
//! ```text
//!   up ──▶ sent, received, timer, step, command, event, unreachable ──▶ down ──▶ (dropped, fault) ──▶ up ──▶ …
//!          └── causes not before this up ──┘                                    nothing else
//! ```

use peerglass_core::{Peer, Protocol};
use peerglass_record::internal::corrected;
use peerglass_record::{Record, What};

use super::{Breach, Invariant, Verdict};

/// The invariant that a peer that is down does nothing.
#[derive(Clone, Debug, Default)]
pub struct Silence {
    /// Indexed by peer handle.
    states: Vec<Lifecycle>,
}

/// A peer's lifecycle state, according to the records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Lifecycle {
    /// It has not come up yet.
    #[default]
    NotStarted,
    /// It has been up since this record.
    Up(u64),
    /// It has been down since this record.
    Down(u64),
}

impl Silence {
    fn state(&mut self, peer: Peer) -> &mut Lifecycle {
        if self.states.len() <= peer.index() {
            self.states.resize(peer.index() + 1, Lifecycle::NotStarted);
        }
        &mut self.states[peer.index()]
    }

    /// Checks a record that only a running peer can produce. `own` is true if its cause is a record
    /// of the same peer.
    fn check_running(&mut self, record: &Record, own: bool) -> Verdict {
        let peer = record.peer;
        let kind = record.what.kind();
        let since = match *self.state(peer) {
            Lifecycle::Up(since) => since,
            Lifecycle::NotStarted => {
                return Err(Breach::new(
                    "nothing before it has come up",
                    format!("a {kind} record"),
                )
                .of(peer));
            }
            Lifecycle::Down(down) => {
                return Err(Breach::new(
                    format!("nothing since it went down by record {down}"),
                    format!("a {kind} record"),
                )
                .of(peer));
            }
        };
        match record.cause.filter(|cause| own && *cause < since) {
            Some(cause) => {
                let expected = format!("nothing caused before its start at record {since}");
                Err(Breach::new(
                    expected,
                    format!("a {kind} record that stems from record {cause}"),
                )
                .of(peer))
            }
            None => Ok(()),
        }
    }
}

impl<P: Protocol, H> Invariant<P, H> for Silence {
    fn name(&self) -> &'static str {
        "silence"
    }

    fn says(&self) -> &'static str {
        "no message, timer or step comes from a peer that is down, or from before its restart"
    }

    fn on_record(&mut self, record: &Record) -> Verdict {
        let peer = record.peer;
        match record.what {
            What::Up => match core::mem::replace(self.state(peer), Lifecycle::Up(record.seq)) {
                Lifecycle::Up(since) => Err(Breach::new(
                    "a peer starts only when it is not up",
                    format!("it is up already, since record {since}"),
                )
                .of(peer)),
                Lifecycle::NotStarted | Lifecycle::Down(_) => Ok(()),
            },
            What::Down { .. } => {
                match core::mem::replace(self.state(peer), Lifecycle::Down(record.seq)) {
                    Lifecycle::Up(_) => Ok(()),
                    Lifecycle::NotStarted | Lifecycle::Down(_) => Err(Breach::new(
                        "a peer goes down only when it is up",
                        "it is not up",
                    )
                    .of(peer)),
                }
            }
            // Drops are recorded under the sender, which may be down. Faults can hit any peer, and
            // link records come from the driver.
            What::Dropped { .. }
            | What::Fault { .. }
            | What::LinkUp { .. }
            | What::LinkDown { .. } => Ok(()),
            // A stream may correct the byte count of a peer after it has gone down.
            What::Step { .. } if corrected(&record.what).is_some() => Ok(()),
            // The cause of a message or notification may precede this incarnation.
            What::Received { .. } | What::Unreachable { .. } => self.check_running(record, false),
            What::Sent { .. }
            | What::Timer(_)
            | What::Command(_)
            | What::Event(_)
            | What::Step { .. } => self.check_running(record, true),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use peerglass_core::Time;
    use peerglass_record::{Described, DropCause};

    fn first_violation(events: Vec<(u32, Option<u64>, What)>) -> Option<(usize, Breach)> {
        let mut invariant = Silence::default();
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
                Invariant::<crate::invariants::tests::Mute, ()>::on_record(&mut invariant, &record)
                    .err()
                    .map(|breach| (seq, breach))
            })
    }

    fn down() -> What {
        What::Down {
            why: "crash".into(),
        }
    }

    fn sent() -> What {
        What::Sent {
            to: Peer(9),
            message: Described::default(),
            bytes: 1,
        }
    }

    fn dropped() -> What {
        What::Dropped {
            to: Peer(9),
            message: Described {
                name: "M",
                ..Described::default()
            },
            bytes: 1,
            why: DropCause::Loss,
        }
    }

    fn timer() -> What {
        What::Timer(Described::default())
    }

    #[test]
    fn a_normal_crash_and_restart_is_no_violation() {
        let events = vec![
            (1, None, What::Up),
            (1, Some(0), sent()),
            (1, None, down()),
            (1, Some(1), dropped()),
            (1, None, What::Up),
            (1, Some(4), timer()),
        ];
        assert_eq!(first_violation(events), None);
    }

    #[test]
    fn activity_of_a_peer_that_is_not_up_is_a_violation() {
        for what in [
            sent(),
            timer(),
            What::Unreachable { peer: Peer(2) },
            What::Command(Described::default()),
            What::Event(Described::default()),
        ] {
            let (at, breach) = first_violation(vec![
                (1, None, What::Up),
                (1, None, down()),
                (1, None, what.clone()),
            ])
            .unwrap();
            assert!(
                at == 2 && breach.peer == Some(Peer(1)) && breach.expected.contains("record 1"),
                "{breach:?}"
            );
            assert_eq!(
                first_violation(vec![(1, None, What::Up), (2, None, what)])
                    .unwrap()
                    .0,
                1
            );
        }
        assert_eq!(
            first_violation(vec![(1, None, What::Up), (1, None, What::Up)])
                .unwrap()
                .0,
            1
        );
        assert_eq!(first_violation(vec![(1, None, down())]).unwrap().0, 0);
    }

    #[test]
    fn a_timer_of_an_earlier_incarnation_is_a_violation() {
        let (at, breach) = first_violation(vec![
            (1, None, What::Up),
            (1, None, down()),
            (1, None, What::Up),
            (1, Some(0), timer()),
        ])
        .unwrap();
        assert!(
            at == 3 && breach.found.contains("stems from record 0"),
            "{breach:?}"
        );
    }
}
