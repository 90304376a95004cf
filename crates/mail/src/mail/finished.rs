//! [`Finished`]: bounds on the finished messages that stay in the outbox.
//!
//! An idempotency key has to be remembered somewhere, in one of two ways:
//!
//! | `max_keys` | the id of the message | a repetition is recognised by | state |
//! |---|---|---|---|
//! | not set | a hash of the key | the sender, and later the receiver | an entry for each key at both |
//! | set | the next in sequence | the sender alone, by the hash as an alias | bounded |

use std::collections::VecDeque;

use peerglass_core::Cx;

use super::Mail;
use crate::envelope::Kind;
use crate::outbox::{Draft, Outbox};

/// The maximum number of finished messages without a key.
const MAX_OTHERS: usize = 10_000;

/// The numbers of finished messages, the oldest first. Some may have left the outbox since.
#[derive(Clone, Debug, Default)]
pub(crate) struct Finished {
    /// The maximum number of finished messages that are remembered by an alias. `None`: new
    /// messages get no alias.
    pub(crate) max_keys: Option<usize>,
    aliased: VecDeque<u64>,
    others: VecDeque<u64>,
}

impl Finished {
    pub(super) fn restore(outbox: &Outbox) -> Self {
        let mut finished = Self::default();
        let mut drafts = Vec::from_iter(outbox.iter().filter(|(_, it)| it.state.is_final()));
        drafts.sort_by_key(|(_, it)| it.finish_order);
        for (number, draft) in drafts {
            finished.push(number, draft);
        }
        finished
    }

    pub(super) fn push(&mut self, number: u64, draft: &Draft) {
        match draft.kind {
            Kind::Own if draft.alias.is_some() => self.aliased.push_back(number),
            // Its idempotency key is kept until a day after it expires.
            Kind::Own if draft.is_remembered => {}
            // Kept as long as the inner message, which would otherwise be sent to the friend again.
            Kind::Hold if draft.is_remembered => {}
            _ => self.others.push_back(number),
        }
    }

    fn pop_excess(&mut self, outbox: &Outbox) -> Option<u64> {
        let pop = |numbers: &mut VecDeque<u64>, max| {
            let is_full = numbers.len() > max;
            numbers.pop_front_if(|oldest| is_full || outbox.get(*oldest).is_none())
        };
        let max_keys = self.max_keys.unwrap_or(usize::MAX);
        pop(&mut self.aliased, max_keys).or_else(|| pop(&mut self.others, MAX_OTHERS))
    }
}

impl Mail {
    /// Forgets the oldest finished messages beyond the bounds.
    pub(super) fn trim_finished(&mut self, cx: &mut Cx<'_, Self>) {
        while let Some(number) = self.finished.pop_excess(&self.outbox) {
            self.forget_draft(number, cx);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::credits::tests::machine::Machine;
    use crate::{Command, Event, Id, PublicKey, endpoint};

    fn queue(host: &mut Machine, to: PublicKey, key: Option<&str>) -> Id {
        let draft = crate::Draft {
            key: key.map(str::to_owned),
            ..Default::default()
        };
        host.command(Command::Send { tag: 0, to, draft }.into());
        let Some(endpoint::Event::Mail(Event::Queued { id, .. }, _)) = host.events.pop() else {
            panic!("the message was not queued");
        };
        id
    }

    /// Sends a message, cancels it, and returns its id.
    fn finish(host: &mut Machine, to: PublicKey, key: Option<&str>) -> Id {
        let id = queue(host, to, key);
        host.command(Command::Cancel { to, id }.into());
        id
    }

    #[test]
    fn the_latest_keys_hold_across_a_restart_and_so_do_those_from_before_the_setting() {
        let (mut host, other) = Machine::pair();
        let send = |host: &mut Machine, key| finish(host, other.key(), Some(key));
        let old = send(&mut host, "old");
        host.endpoint.mail.finished.max_keys = Some(2);
        let [a, b] = ["a", "b"].map(|key| send(&mut host, key));
        assert_eq!(b.number(), a.number() + 1);
        host.restart(host.now);
        host.endpoint.mail.finished.max_keys = Some(2);
        send(&mut host, "c");
        assert_eq!(["old", "b"].map(|key| send(&mut host, key)), [old, b]);
        assert_ne!(send(&mut host, "a"), a);
        assert_eq!(host.disk.row(Outbox::ROW).count(), 3);
    }

    #[test]
    fn failed_messages_are_bounded_and_displace_no_key() {
        let (mut host, other) = Machine::pair();
        finish(&mut host, other.key(), Some("kept"));
        for _ in 0..MAX_OTHERS + 5 {
            finish(&mut host, other.key(), None);
        }
        assert_eq!(host.disk.row(Outbox::ROW).count(), MAX_OTHERS + 1);
    }

    #[test]
    fn keys_age_in_the_order_of_finishing_across_restarts() {
        let (mut host, other) = Machine::pair();
        let to = other.key();
        host.endpoint.mail.finished.max_keys = Some(2);
        let slow = queue(&mut host, to, Some("slow"));
        for key in ["fast", "slow", "next"] {
            finish(&mut host, to, Some(key));
            host.restart(host.now);
            host.endpoint.mail.finished.max_keys = Some(2);
        }
        assert_eq!(queue(&mut host, to, Some("slow")), slow);
        let samples = host.endpoint.samples();
        let remembered = samples.iter().find(|it| it.name == "messages_remembered");
        assert_eq!(remembered.map(|it| it.value), Some(2.0));
    }
}
