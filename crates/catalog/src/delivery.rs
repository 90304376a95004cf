//! Labelled messages and their invariants, for the protocols that deliver messages.
//!
//! A message's text is its [`Label`], so a receiver's event alone tells which operation it ends and
//! whether it has reached the right peer.

use std::collections::BTreeMap;
use std::fmt;

use peerglass_core::{Peer, Protocol, Time};
use peerglass_lab::subject::{Ended, Heard};
use peerglass_sim::invariants::{Breach, Invariant, Shown, Verdict, View};
use peerglass_trace::{Record, What};

pub(crate) const ONCE: &str = "once";
pub(crate) const ADDRESSEE: &str = "addressee";

/// The text of a message: `17 to p5`, or `17 to all`. More may follow after a colon.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Label {
    /// The number of the operation that sent it.
    pub(crate) number: u64,
    /// `None` for a broadcast.
    pub(crate) to: Option<Peer>,
}

impl Label {
    pub(crate) fn parse(text: &[u8]) -> Option<Self> {
        let label = str::from_utf8(text).ok()?.split(':').next()?;
        let (number, to) = label.split_once(" to ")?;
        let to = match to {
            "all" => None,
            peer => Some(Peer(peer.strip_prefix('p')?.parse().ok()?)),
        };
        let number = number.parse().ok()?;
        Some(Self { number, to })
    }

    /// Returns the successful end of the operation that sent this message. An operation succeeds
    /// when its message is first delivered.
    pub(crate) fn ended(self) -> Ended {
        let number = self.number;
        let well = true;
        Ended { number, well }
    }
}

impl fmt::Display for Label {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.to {
            Some(peer) => write!(f, "{} to {peer}", self.number),
            None => write!(f, "{} to all", self.number),
        }
    }
}

/// Returns the text that an event delivers, if any.
pub(crate) type Text<E> = fn(&E) -> Option<&[u8]>;

/// Returns the invariant `name`, if it is [`ONCE`] or [`ADDRESSEE`].
pub(crate) fn invariant<P: Protocol + 'static>(
    name: &str,
    text: Text<P::Event>,
) -> Option<Box<dyn Invariant<P, Heard<P>>>> {
    let name = [ONCE, ADDRESSEE].into_iter().find(|own| *own == name)?;
    Some(Box::new(DeliveryInvariant {
        text,
        checked: BTreeMap::new(),
        deliveries: Deliveries::new(name),
    }))
}

struct DeliveryInvariant<E> {
    text: Text<E>,
    /// The number of events checked so far, for each peer.
    checked: BTreeMap<Peer, usize>,
    deliveries: Deliveries,
}

impl<P: Protocol> Invariant<P, Heard<P>> for DeliveryInvariant<P::Event> {
    fn name(&self) -> &'static str {
        self.deliveries.invariant
    }

    fn says(&self) -> &'static str {
        match self.deliveries.invariant {
            ONCE => "a peer delivers a message at most once between two restarts",
            _ => "a message is delivered with its label intact, and only to its addressee",
        }
    }

    fn on_record(&mut self, record: &Record) -> Verdict {
        if matches!(record.what, What::Up) {
            let starts = self.deliveries.starts.entry(record.peer).or_default();
            starts.push(record.time);
        }
        Ok(())
    }

    fn on_look(&mut self, view: &View<'_, P, Heard<P>>) -> Verdict {
        self.check_new_events(&view.shown())
    }

    /// [`ONCE`] needs the times of restarts, which only records have.
    fn on_peers(&mut self, peers: &[Shown<'_, P, Heard<P>>]) -> Verdict {
        match self.deliveries.invariant {
            ONCE => Ok(()),
            _ => self.check_new_events(peers),
        }
    }
}

impl<E> DeliveryInvariant<E> {
    fn check_new_events<P: Protocol<Event = E>>(
        &mut self,
        peers: &[Shown<'_, P, Heard<P>>],
    ) -> Verdict {
        for shown in peers {
            let events = shown.host.events();
            let checked = self.checked.insert(shown.peer, events.len());
            for (at, event) in events.iter().skip(checked.unwrap_or(0)) {
                if let Some(text) = (self.text)(event) {
                    self.deliveries.check(shown.peer, *at, text)?;
                }
            }
        }
        Ok(())
    }
}

/// The part of an invariant that does not depend on the protocol.
struct Deliveries {
    invariant: &'static str,
    /// The times at which each peer came up.
    starts: BTreeMap<Peer, Vec<Time>>,
    /// The time of the last delivery, by peer and message.
    last: BTreeMap<(Peer, u64), Time>,
}

impl Deliveries {
    fn new(invariant: &'static str) -> Self {
        let starts = BTreeMap::new();
        let last = BTreeMap::new();
        Self {
            invariant,
            starts,
            last,
        }
    }

    fn check(&mut self, peer: Peer, at: Time, text: &[u8]) -> Verdict {
        let label = Label::parse(text);
        if self.invariant == ADDRESSEE {
            if label.is_some_and(|label| label.to.is_none_or(|to| to == peer)) {
                return Ok(());
            }
            let found = format!("the text {:?}", String::from_utf8_lossy(text));
            return Err(Breach::new("a message for this peer", found).of(peer));
        }
        let Some(label) = label else { return Ok(()) };
        let mut starts = self.starts.get(&peer).into_iter().flatten();
        match self.last.insert((peer, label.number), at) {
            Some(before) if !starts.any(|start| (before..=at).contains(start)) => {
                let found = format!("message {label} at {before} and at {at}");
                Err(Breach::new("one delivery", found).of(peer))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_delivery_is_a_violation_unless_the_peer_restarted_in_between() {
        let mut once = Deliveries::new(ONCE);
        let starts = vec![Time::ZERO, Time::from_secs(5)];
        once.starts.insert(Peer(1), starts);
        let deliveries = [(1, 1), (2, 1), (1, 2), (1, 6), (1, 7)];
        let holds = deliveries.map(|(peer, at)| {
            once.check(Peer(peer), Time::from_secs(at), b"3 to all")
                .is_ok()
        });
        assert_eq!(holds, [true, true, false, true, false]);
    }

    #[test]
    fn a_message_for_another_peer_or_without_a_label_is_a_violation() {
        let mut addressee = Deliveries::new(ADDRESSEE);
        let holds = ["3 to p1: hi", "3 to all", "3 to p2", "3 tp p1"].map(|text| {
            addressee
                .check(Peer(1), Time::ZERO, text.as_bytes())
                .is_ok()
        });
        assert_eq!(holds, [true, true, false, false]);
    }
}
