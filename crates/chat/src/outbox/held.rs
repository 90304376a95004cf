//! The sender's side of a group message that its recipient holds (`groups/holding.rs`).
//!
//! Such a message is not delivered yet, so it stays in the outbox. But it lets later messages pass,
//! because the invitation that it waits for may take days.

use peerglass_core::Cx;

use crate::Chat;
use crate::history::Delivery;
use crate::people::Who;

/// The maximum number of held messages that are repeated at once.
const BURST: usize = 16;

impl Chat {
    /// Records that `who` holds a message, and sends the next message.
    pub(super) fn on_held(&mut self, number: u64, who: &Who, cx: &mut Cx<'_, Self>) {
        let outgoing = self.outbox.pending.get_mut(&number);
        let Some(outgoing) = outgoing.filter(|it| it.open.contains(who)) else {
            return;
        };
        outgoing.held_by.insert(who.clone());
        let in_flight = &mut self.outbox.in_flight;
        in_flight.retain(|to, flight| to != who || flight.outgoing != number);
        self.mark(number, who, Delivery::Waiting, cx);
        self.send_next(who, cx);
    }

    /// Repeats a sample of the held messages, whose final acknowledgement may have been lost.
    pub(crate) fn repeat_held(&self, cx: &mut Cx<'_, Self>) {
        let mut held = Vec::new();
        for outgoing in self.outbox.pending.values() {
            let holders = outgoing.held_by.intersection(&outgoing.open);
            let present = holders.filter(|who| self.takes_datagrams(who));
            held.extend(present.map(|who| (who, &outgoing.draft)));
        }
        for _ in 0..held.len().min(BURST) {
            let (who, draft) = held.swap_remove(cx.rng().index(held.len()));
            if let Some((person, address)) = self.roster.people().present(who) {
                let message = self.addressed(draft, person, address, cx);
                self.roster.send_to(who, address, message, cx);
            }
        }
    }
}
