//! [`Collector`]: collects the events of simulated peers, and summarizes them for replays.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use peerglass_core::{Peer, Show};
use peerglass_mail::{Event, Id, PublicKey, State, endpoint};
use peerglass_sim::{Host, HostCx};

use super::sim_peer::SimPeer;

/// The number of outgoing messages that a replay shows for each peer.
const SHOWN: usize = 12;

/// The collector of peers' events. Each peer has a clone of the world's.
#[derive(Clone, Default)]
pub(super) struct Collector {
    events: Rc<RefCell<Vec<(Peer, endpoint::Event)>>>,
    /// The first letter of each peer's name.
    initials: Rc<RefCell<BTreeMap<PublicKey, char>>>,
    activity: Activity,
}

impl Collector {
    /// Removes and returns the events of all peers.
    pub(super) fn take(&self) -> Vec<(Peer, endpoint::Event)> {
        self.events.take()
    }
}

impl Host<SimPeer> for Collector {
    fn on_event(&mut self, event: endpoint::Event, world: &mut HostCx<'_, SimPeer>) {
        if let endpoint::Event::Mail(event, _) = &event {
            self.activity.note(event);
            if let Event::Card(card) = event {
                let initial = card.name.chars().next().map(|first| (card.key, first));
                self.initials.borrow_mut().extend(initial);
            }
        }
        self.events.borrow_mut().push((world.me(), event));
    }

    fn show(&self, show: &mut Show<'_>) {
        self.activity.show(&self.initials.borrow(), show);
    }
}

/// A peer's messages, as a replay draws them.
#[derive(Clone, Default)]
struct Activity {
    name: String,
    /// The latest outgoing messages, and whether each is delivered.
    outgoing: VecDeque<((PublicKey, Id), bool)>,
    sent: u64,
    received: u64,
}

impl Activity {
    fn note(&mut self, event: &Event) {
        match *event {
            Event::Card(ref card) => self.name.clone_from(&card.name),
            Event::Queued {
                to,
                id,
                state: State::Queued,
                ..
            } => {
                self.sent += 1;
                self.outgoing.push_back(((to, id), false));
                if self.outgoing.len() > SHOWN {
                    self.outgoing.pop_front();
                }
            }
            Event::Progress { to, id, state } => {
                let mut outgoing = self.outgoing.iter_mut();
                if let Some((_, is_delivered)) = outgoing.find(|(key, _)| *key == (to, id)) {
                    *is_delivered = state == State::Delivered;
                }
            }
            Event::Letter(ref letter) if !letter.is_again => self.received += 1,
            _ => {}
        }
    }

    /// Shows a box for each outgoing message, with its receiver's initial. It is solid once the
    /// message is delivered.
    fn show(&self, initials: &BTreeMap<PublicKey, char>, show: &mut Show<'_>) {
        // Replays refer to peers by number, and draw a role next to the number.
        show.role("name", &self.name);
        show.value("received", self.received);
        if !self.outgoing.is_empty() {
            let initial = |to| initials.get(to).unwrap_or(&'?').to_string();
            let cells = self.outgoing.iter();
            let cells = cells.map(|((to, _), is_delivered)| (initial(to), *is_delivered));
            show.cells("sent to", self.sent + 1 - self.outgoing.len() as u64, cells);
        }
    }
}

#[cfg(test)]
mod tests {
    use peerglass_mail::Letter;

    use super::*;

    #[test]
    fn a_redelivery_is_not_another_message() {
        let mut activity = Activity::default();
        for is_again in [false, true] {
            activity.note(&Event::Letter(Letter {
                number: 0,
                id: Id([1; 16]),
                from: PublicKey::from_bytes([2; 32]),
                topic: String::new(),
                body: "".into(),
                is_again,
            }));
        }
        assert_eq!(activity.received, 1);
    }
}
