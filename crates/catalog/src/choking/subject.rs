//! BitTorrent's incentives in scenario files: the defaults, measures and invariants.

use std::collections::{BTreeMap, VecDeque};

use peerglass_core::{Message, Peer};
use peerglass_lab::Scenario;
use peerglass_lab::subject::{Checkpoints, Heard, Seen, Subject};
use peerglass_lab::summary::{Amount, Measure, Quantiles};
use peerglass_lab::units::{Frequency, Share};
use peerglass_sim::Frames;
use peerglass_sim::invariants::{Breach, Invariant, Verdict};

use super::choker::{REGULAR_SLOTS, ROTATION, Slot};
use super::{Bitfield, Client, Config, Connect, Event, Packet, SEED};
use crate::invariant::{self, Check, NamedInvariant, Peers};

const INVARIANTS: &[NamedInvariant<Client>] = &[
    NamedInvariant {
        name: "upload-slots",
        says: "a peer unchokes at most four neighbours, and one more optimistically",
        check: Check::Safety(upload_slots),
    },
    NamedInvariant {
        name: "no-starvation",
        says: "a newcomer is unchoked before the optimistic slot can have visited all neighbours",
        check: Check::Safety(no_starvation),
    },
];

impl Default for Config {
    fn default() -> Self {
        Self {
            pieces: 200,
            upload: Frequency(1.0),
            seed_upload: None,
            free_riders: Share(0.0),
            optimistic_unchoke: true,
            peers: 0,
        }
    }
}

impl Subject for Config {
    type Protocol = Client;

    const NAME: &'static str = "choking";
    const LAWS: &'static [&'static str] = &[INVARIANTS[0].name, INVARIANTS[1].name];
    const STATE_LAWS: &'static [&'static str] = Self::LAWS;

    fn mistake(&self, _: &Scenario) -> Option<(&'static str, String)> {
        // Five neighbours must each get a piece before their requests expire.
        let is_valid = |rate: Frequency| (0.2..=1e6).contains(&rate.0);
        let rates = "0.2 to 1,000,000 pieces a second";
        crate::first_unmet(&[
            ("pieces", (1..=10_000).contains(&self.pieces), "1 to 10,000"),
            ("upload", is_valid(self.upload), rates),
            ("seed_upload", self.seed_upload.is_none_or(is_valid), rates),
        ])
    }

    fn config(&self, scenario: &Scenario) -> Self {
        Self {
            peers: scenario.peers,
            ..self.clone()
        }
    }

    fn checkpoints() -> Option<Checkpoints<Client>> {
        Some(Checkpoints::by_cloning())
    }

    fn frames(&self) -> Frames<Packet> {
        Frames::of(Packet::codec())
    }

    /// Free riders are spread evenly over the order of joining.
    fn peer(&self, _: &Self, me: Peer) -> Client {
        let riders_up_to = |number: u32| (f64::from(number) * self.free_riders.0).floor();
        let mut pieces = Bitfield::default();
        if me == SEED {
            (0..self.pieces as u32).for_each(|piece| pieces.insert(piece));
        }
        Client {
            pieces,
            is_free_rider: riders_up_to(me.0) > riders_up_to(me.0.saturating_sub(1)),
            neighbours: BTreeMap::new(),
            queue: VecDeque::new(),
            is_uploading: false,
            round: 0,
        }
    }

    fn join(&self, peers: Vec<Peer>) -> Option<Connect> {
        Some(Connect { peers })
    }

    fn measure(&self, seen: &Seen<'_, Self>) -> Vec<Measure> {
        let mut first = Vec::new();
        let mut contributors = Vec::new();
        let mut riders = Vec::new();
        let mut unfinished = 0;
        for peer in seen.peers.iter().filter(|peer| peer.peer != SEED) {
            let time_of = |event: Event| peer.events.iter().find(|(_, own)| *own == event);
            let Some((joined, _)) = time_of(Event::Joined) else {
                continue;
            };
            // Leaving out the peers that still wait would make a starving swarm look fast.
            let until = |event| {
                let at = time_of(event).map_or(seen.end, |(at, _)| *at);
                at.since(*joined).as_secs_f64()
            };
            first.push(until(Event::FirstPiece));
            if peer.state.is_free_rider {
                riders.push(until(Event::Complete));
            } else {
                contributors.push(until(Event::Complete));
            }
            unfinished += u64::from(time_of(Event::Complete).is_none());
        }
        crate::measures([
            (
                "first_piece",
                Amount::Seconds(Quantiles::of(first)),
                "from joining until the first piece, or the end of the run",
            ),
            (
                "contributors",
                Amount::Seconds(Quantiles::of(contributors)),
                "from joining until a peer that uploads has the file, or the end of the run",
            ),
            (
                "free_riders",
                Amount::Seconds(Quantiles::of(riders)),
                "the same for free riders",
            ),
            (
                "unfinished",
                Amount::Count(unfinished),
                "peers that never had the whole file",
            ),
        ])
    }

    fn law(&self, name: &str) -> Option<Box<dyn Invariant<Client, Heard<Client>>>> {
        invariant::find(INVARIANTS, name)
    }
}

fn upload_slots(peers: &Peers<'_, Client>) -> Verdict {
    for (peer, client) in peers.iter().map(|shown| (shown.peer, shown.protocol)) {
        let [regular, optimistic] = [Slot::Regular, Slot::Optimistic].map(|it| client.in_slot(it));
        if regular.len() > REGULAR_SLOTS || optimistic.len() > 1 {
            let found = format!("{} + {}", regular.len(), optimistic.len());
            return Err(Breach::new("at most 4 + 1 unchoked neighbours", found).of(peer));
        }
    }
    Ok(())
}

/// Checks that no neighbour without pieces stays choked for too long. Its wait is counted in the
/// uploader's own rounds, so the bound holds under any faults.
fn no_starvation(peers: &Peers<'_, Client>) -> Verdict {
    for (peer, client) in peers.iter().map(|shown| (shown.peer, shown.protocol)) {
        let limit = ROTATION * client.neighbours.len() as u64;
        for (newcomer, neighbour) in &client.neighbours {
            let waited = neighbour.account.waited;
            if neighbour.pieces.len() == 0 && waited > limit {
                let expected = format!("{peer} unchokes {newcomer} within {limit} rounds");
                let found = format!("{newcomer} has no piece, and has waited for {waited} rounds");
                return Err(Breach::new(expected, found).of(*newcomer));
            }
        }
    }
    Ok(())
}
