//! The delivery state of sent messages, summarized for the user.
//!
//! On a LAN a message is delivered almost at once, so "sent" is shown only if no acknowledgement
//! follows, and a post to twenty people gets one line, not twenty. Scripts receive every step as it
//! happens.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use peerglass_chat::{Delivery, Entry, What};
use peerglass_core::plain::one_line;
/// The time after which an undelivered message is reported as pending.
const PENDING_DELAY: Duration = Duration::from_secs(1);
/// The maximum number of characters of a message that a notice quotes.
const MAX_QUOTE_LEN: usize = 30;

/// The messages in flight.
#[derive(Debug, Default)]
pub(super) struct Deliveries {
    /// Keyed by the number of the message's `Entry`.
    messages: BTreeMap<u64, Outgoing>,
    /// The number of the message that was sent last.
    latest: u64,
}

#[derive(Debug)]
struct Outgoing {
    /// Whether it is a text. An action, such as a game move, is not reported if it arrives at once.
    is_text: bool,
    /// The beginning of its text.
    quote: String,
    /// The number of recipients.
    recipients: usize,
    /// The delivery state for each recipient.
    states: BTreeMap<String, Delivery>,
    /// The time at which to report it as pending. `None`: already reported.
    due: Option<Instant>,
}

impl Deliveries {
    /// Starts tracking a message that the user has sent.
    pub(super) fn begin(&mut self, entry: &Entry, now: Instant) {
        self.latest = entry.number;
        if !entry.to.is_empty() {
            let mut quote = String::from_iter(entry.text.chars().take(MAX_QUOTE_LEN));
            quote.extend((quote.len() < entry.text.len()).then_some('…'));
            let message = Outgoing {
                quote,
                is_text: entry.what != What::Deed,
                recipients: entry.to.len(),
                states: BTreeMap::new(),
                due: Some(now + PENDING_DELAY),
            };
            self.messages.insert(entry.number, message);
        }
    }

    /// Returns the quotation that identifies a message in a notice. It is empty for the latest
    /// message, which is just above the notice.
    pub(super) fn quotation(&self, number: u64) -> String {
        let earlier = self.messages.get(&number).filter(|_| number != self.latest);
        earlier.map_or_else(String::new, |it| format!(" (\"{}\")", one_line(&it.quote)))
    }

    /// Records a new delivery state for one recipient. Returns the line to show, if any.
    pub(super) fn update(&mut self, number: u64, to: &str, delivery: Delivery) -> Option<String> {
        let Some(message) = self.messages.get_mut(&number) else {
            // The message was sent in an earlier run.
            let text = format!("  {} {}", state_label(delivery), one_line(to));
            return (delivery != Delivery::Sent).then_some(text);
        };
        message.states.insert(to.to_owned(), delivery);
        match delivery {
            Delivery::Sent => None,
            Delivery::Delivered | Delivery::Received | Delivery::Unconfirmed
                if message.recipients > 1 || delivery == Delivery::Delivered =>
            {
                let is_done = message.is_done();
                let should_report = message.is_text || message.due.is_none();
                let text = message.text();
                if is_done {
                    self.messages.remove(&number);
                }
                (is_done && should_report).then_some(text)
            }
            other => {
                message.due = None;
                Some(format!("  {} {}", state_label(other), one_line(to)))
            }
        }
    }

    /// Counts the messages that are not known to have reached all recipients: those that have failed
    /// for a recipient, and the others.
    pub(super) fn undelivered(&self) -> (u64, u64) {
        let messages = self.messages.values().filter(|message| !message.is_done());
        let failed = (messages.clone()).filter(|message| message.count(&[Delivery::Failed]) > 0);
        let failed = failed.count();
        (failed as u64, (messages.count() - failed) as u64)
    }

    /// Returns the next time at which a message is to be reported as pending.
    pub(super) fn due(&self) -> Option<Instant> {
        self.messages
            .values()
            .filter_map(|message| message.due)
            .min()
    }

    /// Returns the lines for the messages that have become overdue.
    pub(super) fn overdue(&mut self, now: Instant) -> Vec<String> {
        let mut late = Vec::new();
        for (number, message) in &mut self.messages {
            if message.due.take_if(|due| *due <= now).is_some() {
                late.push((*number, message.text()));
            }
        }
        let named = |(number, text): (u64, String)| text + &self.quotation(number);
        late.into_iter().map(named).collect()
    }
}

impl Outgoing {
    /// Returns whether every recipient has reached a final state.
    fn is_done(&self) -> bool {
        let has_arrived = |state: &&Delivery| {
            matches!(
                state,
                Delivery::Unconfirmed | Delivery::Received | Delivery::Delivered
            )
        };
        self.states.values().filter(has_arrived).count() == self.recipients
    }

    fn count(&self, states: &[Delivery]) -> usize {
        self.states
            .values()
            .filter(|state| states.contains(state))
            .count()
    }

    /// Formats the delivery state as one line.
    fn text(&self) -> String {
        let delivered = self.count(&[Delivery::Delivered]);
        let recipients = self.recipients;
        let others = self.count(&[Delivery::Received, Delivery::Unconfirmed]);
        match self.states.first_key_value() {
            _ if recipients > 1 && others > 0 => {
                format!("  delivered to {delivered} of {recipients}, unconfirmed for {others}")
            }
            _ if recipients > 1 => format!("  delivered to {delivered} of {recipients}"),
            Some((to, state)) => format!("  {} {}", state_label(*state), one_line(to)),
            None => "  kept until they are here and have the earlier messages".to_owned(),
        }
    }
}

/// Returns the line for a message that the friend `by` stores for its receiver.
pub(super) fn held(to: &str, by: &str) -> String {
    let to = one_line(to);
    let by = one_line(by);
    format!("  not delivered yet: {by} stores it, encrypted, until {to} is online")
}

/// Returns the text for a delivery state, which precedes the recipient's name.
fn state_label(delivery: Delivery) -> &'static str {
    match delivery {
        Delivery::Waiting => "not delivered yet, and kept until they answer:",
        Delivery::Sent => "sent, and no answer yet:",
        Delivery::Unconfirmed => "sent, and their program does not say whether it arrived:",
        Delivery::Failed => "NOT DELIVERED to",
        Delivery::Received => "received by the program of",
        Delivery::Delivered => "delivered to",
    }
}

#[cfg(test)]
mod tests {
    use peerglass_chat::Who;

    use super::*;

    fn entry(what: What, recipients: usize) -> Entry {
        let who = |number: usize| Who::User(format!("u{number}@10.0.0.1"));
        Entry {
            number: 1,
            at: 0,
            what,
            from: None,
            name: String::new(),
            group: None,
            text: "hi".to_owned(),
            id: String::new(),
            stamp: String::new(),
            is_sealed: false,
            to: (0..recipients)
                .map(|number| (who(number), Delivery::Waiting))
                .collect(),
        }
    }

    #[test]
    fn a_fast_delivery_is_one_line_and_a_slow_one_is_reported_as_pending() {
        let mut all = Deliveries::default();
        let now = Instant::now();
        all.begin(&entry(What::Dm, 1), now);
        assert_eq!(all.update(1, "bob", Delivery::Sent), None);
        assert_eq!(all.overdue(now), [""; 0]);
        assert_eq!(
            all.overdue(now + PENDING_DELAY),
            ["  sent, and no answer yet: bob"]
        );
        assert_eq!(all.undelivered(), (0, 1));
        let done = all.update(1, "bob", Delivery::Delivered);
        assert_eq!(done.as_deref(), Some("  delivered to bob"));
        assert_eq!((all.due(), all.undelivered()), (None, (0, 0)));
        all.begin(&entry(What::Dm, 1), now);
        all.update(1, "bob", Delivery::Failed);
        assert_eq!(all.undelivered(), (1, 0));
    }

    #[test]
    fn a_fast_delivery_of_an_earlier_run_is_one_line_too() {
        let mut all = Deliveries::default();
        assert_eq!(all.update(1, "bob", Delivery::Sent), None);
        let done = all.update(1, "bob", Delivery::Delivered);
        assert_eq!(done.as_deref(), Some("  delivered to bob"));
    }

    #[test]
    fn a_notice_quotes_its_message_if_another_was_sent_since() {
        let mut all = Deliveries::default();
        let now = Instant::now();
        let (mut first, mut second) = (entry(What::Dm, 1), entry(What::Post, 2));
        (first.text, second.number) = ("é".repeat(31), 2);
        all.begin(&first, now);
        all.begin(&second, now);
        let kept = "  kept until they are here and have the earlier messages";
        let quoted = format!("{kept} (\"{}…\")", "é".repeat(30));
        assert_eq!(
            all.overdue(now + PENDING_DELAY),
            [&quoted, "  delivered to 0 of 2"]
        );
    }

    #[test]
    fn a_post_is_reported_once_and_a_game_move_never() {
        let mut all = Deliveries::default();
        let now = Instant::now();
        all.begin(&entry(What::Post, 2), now);
        assert_eq!(all.update(1, "bob", Delivery::Delivered), None);
        let done = all.update(1, "carol", Delivery::Delivered);
        assert_eq!(done.as_deref(), Some("  delivered to 2 of 2"));
        all.begin(&entry(What::Post, 3), now);
        assert_eq!(all.update(1, "sam", Delivery::Unconfirmed), None);
        assert_eq!(all.update(1, "zoe", Delivery::Unconfirmed), None);
        let done = all.update(1, "bob", Delivery::Delivered).unwrap();
        assert_eq!(done, "  delivered to 1 of 3, unconfirmed for 2");
        all.begin(&entry(What::Deed, 1), now);
        assert_eq!(all.update(1, "bob", Delivery::Delivered), None);
        all.begin(&entry(What::Deed, 1), now);
        let failed = all.update(1, "bob", Delivery::Failed);
        assert_eq!(failed.as_deref(), Some("  NOT DELIVERED to bob"));
    }
}
