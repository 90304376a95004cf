//! The scenario adapter for SWIM: `protocol = "swim"`.

use std::collections::BTreeSet;
use std::time::Duration;

use peerglass_core::{Peer, Rng, Time};
use peerglass_overlay::Swim;
use peerglass_overlay::swim::{
    Belief, Command, Config, Event, MOST_NEWS, Message, News, Status, Wire,
};
use peerglass_sim::Frames;
use serde::Deserialize;

use crate::forgery::is_deceived;
use crate::scenario::{Behaviour, Lie, Scenario};
use crate::search::{self, Searcher};
use crate::subject::{Checkpoints, Forgery, Seen, Subject};
use crate::summary::{Amount, Measure, Quantiles};
use crate::units::Span;

/// The adapter, with the keys of `[swim]`: see [`Config`].
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Group {
    period: Span,
    timeout: Span,
    /// The number of members asked to probe indirectly.
    helpers: usize,
    /// The suspicion timeout, in multiples of log₂ n periods.
    suspicion: u32,
}

impl Default for Group {
    fn default() -> Self {
        let config = Config::default();
        Self {
            period: Span(config.period),
            timeout: Span(config.timeout),
            helpers: config.helpers,
            suspicion: config.suspicion,
        }
    }
}

impl Subject for Group {
    type Protocol = Swim;

    const NAME: &'static str = "swim";
    const JOINS_AT_RESTART: bool = true;
    const SEARCH: Option<Searcher> = Some(search::of::<Self>);

    fn mistake(&self, _: &Scenario) -> Option<(&'static str, String)> {
        let fits = Duration::ZERO < self.timeout.0 && self.timeout.0 < self.period.0;
        let why = "timeout must be above zero and less than period";
        (!fits).then(|| ("timeout", why.to_owned()))
    }

    fn config(&self, scenario: &Scenario) -> Config {
        let default = Config::default();
        Config {
            period: self.period.0,
            timeout: self.timeout.0,
            helpers: self.helpers,
            suspicion: self.suspicion,
            members: default.members.max(scenario.peers as usize),
            ..default
        }
    }

    fn checkpoints() -> Option<Checkpoints<Swim>> {
        Some(Checkpoints::by_cloning())
    }

    fn frames(&self) -> Frames<Message> {
        Frames::of(Wire)
    }

    fn peer(&self, _: &Config, _: Peer) -> Swim {
        Swim::default()
    }

    fn join(&self, contacts: Vec<Peer>) -> Option<Command> {
        let contact = contacts.first().copied()?;
        Some(Command::Join { contact })
    }

    fn forgery(&self, behaviour: Behaviour) -> Option<Forgery<Message>> {
        match behaviour {
            Behaviour::Lie(Lie::Contacts) => Some(declare_dead),
            Behaviour::Equivocate => Some(|message, from, to, rng| {
                is_deceived(to).then(|| declare_dead(message, from, to, rng))?
            }),
            _ => None,
        }
    }

    fn measure(&self, seen: &Seen<'_, Self>) -> Vec<Measure> {
        let absences = seen.absences();
        let events = seen.events();
        let mut first_suspicions = Vec::new();
        let mut confirmations = Vec::new();
        let mut false_positives = 0;
        let mut last = Vec::new();
        let mut missed = 0;
        for absence in &absences {
            let during = |at: &Time| (absence.from..absence.until).contains(at);
            let of = |event: Event| {
                let events = events.iter().filter(|(at, _, _)| during(at));
                events.filter(move |(_, _, emitted)| **emitted == event)
            };
            let after = |at: &Time| at.since(absence.from).as_secs_f64();
            let peer = absence.peer;
            first_suspicions.extend(
                of(Event::Suspected { peer })
                    .map(|(at, ..)| after(at))
                    .next(),
            );
            let before = confirmations.len();
            confirmations.extend(of(Event::Failed { peer }).map(|(at, ..)| after(at)));
            last.extend(confirmations[before..].last().copied());
            missed += u64::from(confirmations.len() == before);
        }
        for (at, _, event) in &events {
            if let Event::Failed { peer } = event {
                false_positives += u64::from(seen.is_there(*peer, *at));
            }
        }
        let up = seen.peers.iter().filter(|peer| peer.is_up);
        let up: BTreeSet<Peer> = up.map(|peer| peer.peer).collect();
        let is_right = |peer: &Peer| {
            let living = seen.peers[peer.index()].state.living();
            living.chain([*peer]).collect::<BTreeSet<_>>() == up
        };
        vec![
            Measure {
                name: "noticed",
                amount: Amount::Seconds(Quantiles::of(first_suspicions)),
                says: "time from a crash to its first suspicion",
            },
            Measure {
                name: "known",
                amount: Amount::Seconds(Quantiles::of(confirmations)),
                says: "time until a member confirms a crash",
            },
            Measure {
                name: "known_last",
                amount: Amount::Seconds(Quantiles::of(last)),
                says: "time until the last member confirms it",
            },
            Measure {
                name: "missed",
                amount: Amount::Count(missed),
                says: "crashes not confirmed before a restart or the end",
            },
            Measure {
                name: "thrown_out",
                amount: Amount::Count(false_positives),
                says: "times that a live peer was declared dead",
            },
            Measure {
                name: "right_views",
                amount: Amount::Count(up.iter().filter(|peer| is_right(peer)).count() as u64),
                says: "peers that know at the end exactly who is up",
            },
        ]
    }
}

/// Adds a false membership update (`News`) saying that a random third member has failed, in the
/// incarnation in which it joined.
fn declare_dead(
    message: &mut Message,
    from: Peer,
    to: Peer,
    rng: &mut Rng,
) -> Option<&'static str> {
    let peer = Peer(rng.below(u64::from(message.members) + 1) as u32);
    if peer == from || peer == to {
        return None;
    }
    let belief = Belief {
        incarnation: 0,
        status: Status::Dead,
    };
    message.news.truncate(MOST_NEWS - 1);
    message.news.push(News { peer, belief });
    Some("declares another member dead")
}
