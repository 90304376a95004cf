//! The BitChat mesh in scenario files: `protocol = "mesh"`.
//!
//! Every peer runs the protocol of `peerglass chat --mesh`, with real signatures and encryption,
//! on a simulated [radio]. A `Station` is a peer that runs a `Linked` protocol over that radio.
//!
//! A message's text is a `Label` with its number and addressee. The invariants `ONCE` and
//! `ADDRESSEE` use it to detect duplicate and misdirected deliveries.

use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::{Key, Peer, Rng};
use peerglass_lab::Scenario;
use peerglass_lab::subject::{Ask, Asked, Ended, Feature, Heard, Operation, Seen, Subject};
use peerglass_lab::summary::{Amount, Measure, Quantiles};
use peerglass_lab::units::{Size, Span};
use peerglass_mesh::radio::{MAX_LIMIT, MIN_LIMIT};
use peerglass_mesh::{
    Command, Config, Event, MAX_PRIVATE_TEXT, MAX_PUBLIC_TEXT, Mesh, Message, SignatureCache,
};
use peerglass_sim::invariants::{Breach, Shown, Verdict};
use peerglass_sim::{Frames, Invariant};
use serde::Deserialize;

use crate::delivery::{self, ADDRESSEE, Label, ONCE};
use crate::mean;
use crate::radio::{self, Linked, Radio, Role, Station};

const BROADCAST: &str = "broadcast";
const SEND: &str = "send";
const MTU: &str = "mtu";

/// The mesh's adapter, whose fields are the keys of `[mesh]`. `docs/reference/protocols.md` lists
/// them.
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Crowd {
    radio: Radio,
    ttl: u8,
    /// The interval between a peer's announcements.
    announce: Span,
    /// Zero turns synchronisation off.
    sync: Span,
    /// The number of neighbours that are asked to carry an undeliverable private message.
    couriers: usize,
    /// Whether a second copy of a public message can cancel its pending relay.
    cancel_duplicates: bool,
    /// The size to which texts are padded.
    text: Size,
    signature_cache: bool,
}

impl Default for Crowd {
    fn default() -> Self {
        let config = Config::new([0; 32]);
        Self {
            radio: Radio::default(),
            ttl: config.ttl,
            announce: Span(config.announce_interval),
            sync: Span(config.sync_interval.unwrap_or_default()),
            couriers: config.couriers,
            cancel_duplicates: config.cancel_duplicates,
            text: Size(0),
            signature_cache: true,
        }
    }
}

impl Linked for Mesh {
    const NAME: &'static str = "mesh";

    fn link_up(link: Peer, role: Role, limit: usize) -> Command {
        Command::LinkUp { link, role, limit }
    }

    fn link_down(link: Peer) -> Command {
        Command::LinkDown(link)
    }

    fn encode(message: &Message) -> &[u8] {
        message.bytes()
    }

    fn decode(bytes: &[u8]) -> Option<Message> {
        Some(Message::from(bytes::Bytes::copy_from_slice(bytes)))
    }

    fn delivers(event: &Event) -> bool {
        text(event).is_some()
    }
}

impl Subject for Crowd {
    type Protocol = Station<Mesh>;

    const NAME: &'static str = <Mesh as Linked>::NAME;

    const OPERATIONS: &'static [Operation<Command>] = &[
        Operation {
            kind: BROADCAST,
            ask: |Ask { number, .. }| Command::Public {
                text: Label { number, to: None }.to_string(),
            },
        },
        Operation {
            kind: SEND,
            ask: |mut ask| {
                let number = ask.number;
                let to = ask.other();
                let label = Label {
                    number,
                    to: Some(to),
                };
                Command::Private {
                    id: number,
                    to: Mesh::id_of(&secret(to)),
                    text: label.to_string(),
                }
            },
        },
    ];

    const LAWS: &'static [&'static str] = &[ONCE, ADDRESSEE, MTU];
    const STATE_LAWS: &'static [&'static str] = &[ADDRESSEE, MTU];

    fn mistake(&self, scenario: &Scenario) -> Option<(&'static str, String)> {
        if let Some(why) = self.radio.mistake(scenario) {
            return Some(("radio", why));
        }
        let sends = peerglass_lab::scenario::Operation::Other(SEND.to_owned());
        let longest = match scenario.workload.iter().any(|it| it.what == sends) {
            true => MAX_PRIVATE_TEXT,
            false => MAX_PUBLIC_TEXT,
        };
        let (key, why) = if !(MIN_LIMIT..=MAX_LIMIT).contains(&self.radio.mtu()) {
            let why = format!("the radio's `mtu` must be from {MIN_LIMIT} B to {MAX_LIMIT} B");
            ("radio", why)
        } else if !(1..=7).contains(&self.ttl) {
            ("ttl", "`ttl` must be from 1 to 7".to_owned())
        } else if self.announce.is_zero() {
            ("announce", "`announce` must be more than zero".to_owned())
        } else if self.text.0 > longest as u64 {
            let why = format!("`text` must be at most {longest} B for these workloads");
            ("text", why)
        } else {
            return None;
        };
        Some((key, why))
    }

    fn config(&self, scenario: &Scenario) -> radio::Config<Config> {
        let mut config = Config::new([0; 32]);
        config.ttl = self.ttl;
        config.announce_interval = self.announce.0;
        config.sync_interval = (!self.sync.is_zero()).then_some(self.sync.0);
        config.couriers = self.couriers;
        config.cancel_duplicates = self.cancel_duplicates;
        config.signatures = self.signature_cache.then(SignatureCache::default);
        // The radio already limits the number of links.
        config.max_links = usize::MAX;
        radio::Config::new(&self.radio, scenario, config)
    }

    fn frames(&self) -> Frames<peerglass_lab::subject::Message<Self>> {
        radio::frames::<Mesh>()
    }

    fn peer(&self, _: &radio::Config<Config>, me: Peer) -> Station<Mesh> {
        Station::new(Mesh::new(&secret(me), &me.to_string()))
    }

    fn ignores(&self, feature: Feature) -> bool {
        feature == Feature::Contacts
    }

    /// Pads the text with random characters, which compress only a little.
    fn command(&self, operation: &Operation<Command>, ask: Ask<'_>) -> Command {
        let mut rng = Rng::new(ask.number);
        let mut command = (operation.ask)(ask);
        if let Command::Public { text } | Command::Private { text, .. } = &mut command {
            let filler = (0..).map(|_| char::from(b'!' + rng.below(94) as u8));
            let missing = (self.text.0 as usize).saturating_sub(text.len());
            text.extend(":".chars().chain(filler).take(missing));
        }
        command
    }

    fn ended(event: &Event) -> Option<Ended> {
        Label::parse(text(event)?).map(Label::ended)
    }

    fn measure(&self, seen: &Seen<'_, Self>) -> Vec<Measure> {
        let broadcasts = Tally::of(seen, BROADCAST);
        let sends = Tally::of(seen, SEND);
        let bytes = seen.messages.values().map(|total| total.bytes).sum();
        // The total online time of all peers.
        let presence = seen.presence().as_secs_f64();
        let airtime = (presence > 0.0).then(|| self.radio.airtime(bytes) / presence);
        let up = seen.peers.iter().filter(|peer| peer.is_up);
        crate::measures([
            (
                "reach",
                Amount::Mean(broadcasts.fraction()),
                "fraction of the other peers that a broadcast reached",
            ),
            (
                "delivered",
                Amount::Mean(sends.fraction()),
                "fraction of the private messages that arrived",
            ),
            (
                "duplicates",
                Amount::Count(broadcasts.duplicates + sends.duplicates),
                "deliveries of a message that the peer already had",
            ),
            (
                "latency",
                Amount::Seconds(Quantiles::of(broadcasts.seconds)),
                "from a broadcast until each peer had it",
            ),
            (
                "airtime",
                Amount::Mean(airtime.map(|fraction| 100.0 * fraction)),
                "percent of the time that a peer transmits",
            ),
            (
                "links",
                Amount::Mean(mean(up.map(|peer| peer.state.links().count() as f64))),
                "links of a peer at the end",
            ),
            (
                "overflows",
                Amount::Count(seen.peers.iter().map(|peer| peer.state.overflows()).sum()),
                "frames that found a transmitter's buffer full",
            ),
        ])
    }

    fn law(&self, name: &str) -> Option<Box<dyn Invariant<Station<Mesh>, Heard<Station<Mesh>>>>> {
        match name {
            MTU => Some(Box::new(WithinMtu)),
            _ => delivery::invariant(name, text),
        }
    }
}

fn secret(peer: Peer) -> [u8; 32] {
    Key::of(&peer.0.to_be_bytes()).to_bytes()
}

/// Returns the text of the message that `event` delivers, if any.
fn text(event: &Event) -> Option<&[u8]> {
    match event {
        Event::Public { text, .. } | Event::Private { text, .. } => Some(text.as_bytes()),
        _ => None,
    }
}

/// The deliveries of the measured messages of one kind.
struct Tally {
    /// The number of deliveries if every message had reached all its addressees.
    possible: usize,
    /// The latency of each first delivery.
    seconds: Vec<f64>,
    duplicates: u64,
}

impl Tally {
    fn of(seen: &Seen<'_, Crowd>, kind: &str) -> Self {
        let is_measured = |it: &&Asked| {
            it.kind == kind
                && (seen.from..=seen.end).contains(&it.at)
                && seen.is_there(it.peer, it.at)
        };
        let measured = seen.asked.iter().filter(is_measured);
        let sent: BTreeMap<_, _> = measured.map(|it| (it.number, it.at)).collect();
        let addressees = match kind {
            BROADCAST => seen.peers.len().saturating_sub(1),
            _ => 1,
        };
        let mut seconds = Vec::new();
        let mut duplicates = 0;
        for peer in &seen.peers {
            let mut delivered = BTreeSet::new();
            for (at, event) in peer.events {
                let number = text(event).and_then(Label::parse).map(|label| label.number);
                match number.and_then(|number| sent.get(&number)) {
                    Some(sent) if delivered.insert(number) => {
                        seconds.push(at.since(*sent).as_secs_f64())
                    }
                    Some(_) => duplicates += 1,
                    None => {}
                }
            }
        }
        Self {
            possible: sent.len() * addressees,
            seconds,
            duplicates,
        }
    }

    fn fraction(&self) -> Option<f64> {
        (self.possible > 0).then(|| self.seconds.len() as f64 / self.possible as f64)
    }
}

/// The mesh must fragment whatever exceeds a link's MTU, because the radio drops it.
struct WithinMtu;

impl<P: Linked, H> Invariant<Station<P>, H> for WithinMtu {
    fn name(&self) -> &'static str {
        MTU
    }

    fn says(&self) -> &'static str {
        "no packet exceeds the MTU of its link"
    }

    fn on_peers(&mut self, peers: &[Shown<'_, Station<P>, H>]) -> Verdict {
        let Some(shown) = peers.iter().find(|it| it.protocol.oversized() > 0) else {
            return Ok(());
        };
        let found = format!("{} larger ones", shown.protocol.oversized());
        Err(Breach::new("packets within the MTU", found).of(shown.peer))
    }
}
