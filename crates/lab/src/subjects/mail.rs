//! The scenario adapter for messaging (`protocol = "mail"`), with its guarantees as invariants.
//!
//! All peers are on one LAN and accept unknown peers. Each message goes to a random peer, and its
//! operation ends when it is on that peer's disk.
//!
//! `Event::Letter` delivers a message to the application. A *card* is a peer's signed contact
//! record, which holds its public key.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use peerglass_core::internal::stored_text::PeerText;
use peerglass_core::{Key, Peer, Time};
use peerglass_mail::{
    Command, Config, Draft, Event, Id, Mail, Message, PublicKey, State, Strangers, Wire,
};
use peerglass_sim::Frames;
use peerglass_sim::invariants::{Breach, Invariant, Shown, Verdict, View};
use peerglass_trace::{Record, What};
use serde::Deserialize;

use crate::scenario::Scenario;
use crate::subject::{Ask, Checkpoints, Ended, Heard, Operation, Seen, Subject};
use crate::summary::{Amount, Measure, Quantiles};
use crate::units::Span;

/// The timeout for delivering pending messages on a fault-free network. It exceeds the backoff for
/// an unresponsive peer.
const DRAIN_TIME: Duration = Duration::from_secs(900);

/// The adapter, with the keys of `[mail]`: see [`Config`].
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct People {
    /// The lifetime of a message.
    life: Span,
    /// The interval between a peer's presence announcements.
    announce: Span,
    /// The time that a message waits for an earlier one before its sender is asked about the gap.
    patience: Span,
}

impl Default for People {
    fn default() -> Self {
        let config = Config::default();
        Self {
            life: Span(config.life),
            announce: Span(config.announce),
            patience: Span(config.patience),
        }
    }
}

fn seed(peer: Peer) -> [u8; 32] {
    Key::of(&peer.0.to_be_bytes()).to_bytes()
}

/// Returns the ID of the message that operation `number` sends.
fn id(number: u64) -> Id {
    Id((u128::from(number) << 64 | u128::from(number)).to_be_bytes())
}

/// Returns the number of the operation that sent a message.
fn number(id: Id) -> u64 {
    u128::from_be_bytes(id.0) as u64
}

impl Subject for People {
    type Protocol = Mail;

    const NAME: &'static str = "mail";

    const OPERATIONS: &'static [Operation<Command>] = &[Operation {
        kind: "send",
        ask: |mut ask: Ask<'_>| Command::Send {
            tag: ask.number,
            to: Mail::identity(&seed(ask.other())),
            draft: Draft {
                id: Some(id(ask.number)),
                body: ask.number.to_string().into(),
                ..Draft::default()
            },
        },
    }];

    const LAWS: &'static [&'static str] = &[AT_MOST_ONCE, DURABLE_DELIVERY, EVENTUAL_DELIVERY];
    const STATE_LAWS: &'static [&'static str] = &[AT_MOST_ONCE, DURABLE_DELIVERY];

    fn mistake(&self, _: &Scenario) -> Option<(&'static str, String)> {
        let why = "announce must be above zero";
        self.announce
            .0
            .is_zero()
            .then(|| ("announce", why.to_owned()))
    }

    fn config(&self, scenario: &Scenario) -> Config {
        Config {
            lan: (0..scenario.peers).map(Peer).collect(),
            life: self.life.0,
            announce: self.announce.0,
            patience: self.patience.0,
            strangers: Strangers::Welcome,
            accepts_at_once: true,
            ..Config::default()
        }
    }

    fn broadcast_order(config: &mut Config) -> &mut [Peer] {
        &mut config.lan
    }

    fn checkpoints() -> Option<Checkpoints<Mail>> {
        Some(Checkpoints::by_cloning().with_bytes_per_event(1_500))
    }

    fn frames(&self) -> Frames<Message> {
        Frames::of(Wire)
    }

    fn peer(&self, _: &Config, me: Peer) -> Mail {
        Mail::new(&seed(me), &me.to_string())
    }

    fn ended(event: &Event) -> Option<Ended> {
        match event {
            Event::Refused { tag, .. } => Some(Ended {
                number: *tag,
                well: false,
            }),
            Event::Progress { id, state, .. } if state.is_final() => Some(Ended {
                number: number(*id),
                well: *state == State::Delivered,
            }),
            _ => None,
        }
    }

    fn measure(&self, seen: &Seen<'_, Self>) -> Vec<Measure> {
        let asked: BTreeMap<u64, Time> =
            seen.asked.iter().map(|one| (one.number, one.at)).collect();
        let mut took = Vec::new();
        for (at, _, event) in seen.events() {
            if let Event::Letter(message) = event
                && let Some(since) = asked.get(&number(message.id))
            {
                took.push(at.since(*since).as_secs_f64());
            }
        }
        let waiting = seen
            .peers
            .iter()
            .map(|peer| peer.state.waiting() as u64)
            .sum();
        vec![
            Measure {
                name: "arrived",
                amount: Amount::Count(took.len() as u64),
                says: "messages delivered",
            },
            Measure {
                name: "took",
                amount: Amount::Seconds(Quantiles::of(took)),
                says: "time from sending to delivery",
            },
            Measure {
                name: "waiting",
                amount: Amount::Count(waiting),
                says: "messages still undelivered at the end",
            },
        ]
    }

    fn law(&self, name: &str) -> Option<Box<dyn Invariant<Mail, Heard<Mail>>>> {
        let name = Self::LAWS.iter().copied().find(|known| *known == name)?;
        Some(Box::new(Guarantee {
            name,
            checked: BTreeMap::new(),
            delivered: BTreeSet::new(),
            wiped: BTreeSet::new(),
        }))
    }
}

const AT_MOST_ONCE: &str = "once";
const DURABLE_DELIVERY: &str = "truth";
const EVENTUAL_DELIVERY: &str = "arrival";

/// One of the three delivery guarantees. Peers that have lost their disk are exempt, because their
/// stored messages are gone.
struct Guarantee {
    name: &'static str,
    /// The number of each peer's events that have been checked.
    checked: BTreeMap<Peer, usize>,
    /// The messages delivered to applications: receiver, sender and ID.
    delivered: BTreeSet<(Peer, PublicKey, Id)>,
    /// The peers that have lost their state or had a disk fault.
    wiped: BTreeSet<Peer>,
}

impl Invariant<Mail, Heard<Mail>> for Guarantee {
    fn name(&self) -> &'static str {
        self.name
    }

    fn says(&self) -> &'static str {
        match self.name {
            // "Handed over" means delivered to the application.
            AT_MOST_ONCE => "no message is handed over twice",
            DURABLE_DELIVERY => "a message reported as delivered is on the receiver's disk",
            _ => "what is on the sender's disk arrives, once the network has healed",
        }
    }

    fn on_record(&mut self, record: &Record) -> Verdict {
        if let What::Fault { name, detail } = &record.what
            && (*name == "disk" || PeerText::parse(detail) == Some(PeerText::Wiped))
        {
            self.wiped.insert(record.peer);
        }
        Ok(())
    }

    fn on_look(&mut self, view: &View<'_, Mail, Heard<Mail>>) -> Verdict {
        if self.name == EVENTUAL_DELIVERY && view.is_end() {
            return self.check_eventual_delivery(view);
        }
        self.on_peers(&view.shown())
    }

    fn on_peers(&mut self, peers: &[Shown<'_, Mail, Heard<Mail>>]) -> Verdict {
        let keys = peers.iter().map(|shown| (shown.protocol.card().key, shown));
        let keys = BTreeMap::from_iter(keys);
        for &Shown {
            peer,
            protocol: mail,
            host,
            ..
        } in peers
        {
            let checked = self.checked.entry(peer).or_default();
            let new = &host.events()[*checked..];
            *checked = host.events().len();
            for (_, event) in new {
                match event {
                    Event::Letter(message) if self.name == AT_MOST_ONCE => {
                        let is_new = self.delivered.insert((peer, message.from, message.id));
                        if !is_new && !self.wiped.contains(&peer) {
                            let found = format!("{} of {:?} again", message.id, message.from);
                            return Err(Breach::new("each message once", found).of(peer));
                        }
                    }
                    Event::Progress {
                        to,
                        id,
                        state: State::Delivered,
                    } if self.name == DURABLE_DELIVERY => {
                        let other = keys
                            .get(to)
                            .filter(|other| !self.wiped.contains(&other.peer));
                        let receiver = other.map(|other| other.protocol);
                        if receiver.is_some_and(|it| !it.has(mail.card().key, *id)) {
                            let found =
                                format!("{id} is reported as delivered, but its receiver lacks it");
                            return Err(Breach::new(
                                "the message on the disk of its receiver",
                                found,
                            )
                            .of(peer));
                        }
                    }
                    _ => {}
                }
            }
        }
        Ok(())
    }
}

impl Guarantee {
    /// Runs a fork of the simulation without faults, and fails if a message for a healthy peer is
    /// still pending afterwards. A healthy peer has kept its disk, and is *sound*: up, honest, not
    /// behind a NAT, and without any clock fault.
    fn check_eventual_delivery(&self, view: &View<'_, Mail, Heard<Mail>>) -> Verdict {
        let mut fork = view.calm();
        fork.run_until(fork.now() + DRAIN_TIME);
        let is_healthy = |peer: Peer| view.is_sound(peer) && !self.wiped.contains(&peer);
        let healthy: BTreeSet<PublicKey> = view
            .peers()
            .filter(|(peer, _)| is_healthy(*peer))
            .map(|(_, mail)| mail.card().key)
            .collect();
        for (peer, mail) in fork.peers().filter(|(peer, _)| is_healthy(*peer)) {
            let contacts = mail.contacts(fork.now(), DRAIN_TIME);
            let mut late = contacts
                .iter()
                .filter(|other| healthy.contains(&other.card.key));
            if let Some(late) = late.find(|other| other.waiting > 0) {
                let found = format!("{} messages still wait for {:?}", late.waiting, late.card);
                return Err(Breach::new("the delivery of every message", found).of(peer));
            }
        }
        Ok(())
    }
}
