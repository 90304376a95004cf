//! The scenario adapter for all discovery protocols: `protocol = "tracker"`, `"flood"` and so on.
//!
//! [`DiscoverySubject`] serves them all, so that they get the same workloads and metrics, and an
//! experiment can compare them. [`peerglass_overlay::discovery`] explains how to add one. A `find`
//! searches for an item that another peer announces. A `copy` makes one more peer announce such an
//! item, so that it is easier to find. Commands call the item's key `thing`.
//!
//! ```toml
//! protocol = "tracker"
//!
//! [[workload]]
//! kind = "announce"
//! count = 100
//! until = "20 s"
//!
//! [[workload]]
//! kind = "find"
//! rate = "5 /s"
//! from = "30 s"
//! ```
//!
//! The plan's RNG chooses the peer, time and item of each operation independently of the protocol,
//! so with the same seed all protocols get the same searches.
//!
//! # Metrics
//!
//! A find counts only if the searching peer and at least one holder of the item are online. It
//! succeeds if it returns a holder that is online at that moment. The cost covers all finds,
//! including those without an online holder, because the searching peer cannot know that. The
//! initialisation phase is excluded.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::marker::PhantomData;

use peerglass_core::{Key, Peer, Protocol, Rng, Time};
use peerglass_overlay::Discovery;
use peerglass_overlay::discovery::{Command, Event, Parameter};
use peerglass_sim::Frames;
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use crate::forgery::is_deceived;
use crate::outcomes::Route;
use crate::scenario::{self, Behaviour, Lie, Scenario};
use crate::subject::{
    self, Ask, Asked, Checkpoints, Ended, Feature, Forgery, Operation, Seen, Subject,
};
use crate::summary::{Amount, Measure, MessageSummary, Quantiles, mean};
use crate::units::Span;

/// A discovery protocol with its parameters.
pub(crate) struct DiscoverySubject<D: Discovery, C = ClonedCheckpoints>(
    D::Config,
    PhantomData<fn() -> C>,
);

/// Declares whether a [`DiscoverySubject`] supports checkpoints. This takes a marker type, because
/// [`Discovery`] does not require `Clone`.
pub(crate) trait CheckpointSupport<D: Discovery>: 'static {
    fn checkpoints() -> Option<Checkpoints<D>> {
        None
    }
}

pub(crate) struct NoCheckpoints;

impl<D: Discovery> CheckpointSupport<D> for NoCheckpoints {}

pub(crate) struct ClonedCheckpoints;

impl<D: Discovery + Clone> CheckpointSupport<D> for ClonedCheckpoints {
    fn checkpoints() -> Option<Checkpoints<D>> {
        Some(Checkpoints::by_cloning())
    }
}

/// The workload in which a peer announces a new item.
pub const ANNOUNCE: &str = "announce";
/// The workload in which a peer announces another peer's item.
pub const COPY: &str = "copy";
/// The workload in which a peer searches for another peer's item.
pub const FIND: &str = "find";

/// The result of a search that returned holders.
#[derive(Debug)]
pub struct Located {
    /// The number of the search's operation.
    pub number: u64,
    /// The peers that the search returned.
    pub holders: Vec<Peer>,
    /// The number of hops that the query took.
    pub hops: u32,
}

impl<D: Discovery, C> Default for DiscoverySubject<D, C> {
    fn default() -> Self {
        Self(D::Config::default(), PhantomData)
    }
}

impl<D, C: CheckpointSupport<D>> Subject for DiscoverySubject<D, C>
where
    D: Discovery<Config: Send + Sync, Message: Send, Timer: Send> + Send + 'static,
{
    type Protocol = D;

    const NAME: &'static str = D::NAME;

    const OPERATIONS: &'static [Operation<Command>] = &[
        Operation {
            kind: ANNOUNCE,
            ask: |mut ask: Ask<'_>| Command::Announce {
                number: ask.number,
                thing: item(ANNOUNCE, &mut ask),
            },
        },
        Operation {
            kind: COPY,
            ask: |mut ask: Ask<'_>| Command::Announce {
                number: ask.number,
                thing: item(COPY, &mut ask),
            },
        },
        Operation {
            kind: FIND,
            ask: |mut ask: Ask<'_>| Command::Find {
                number: ask.number,
                thing: item(FIND, &mut ask),
            },
        },
    ];

    fn mistake(&self, scenario: &Scenario) -> Option<(&'static str, String)> {
        if let Some(why) = unannounced(scenario) {
            return Some(("", why));
        }
        let mut config = self.0.clone();
        let is_zero = |parameter: &Parameter<'_>| match parameter {
            Parameter::Count(count) => **count == 0,
            Parameter::Size(size) => **size == 0,
            Parameter::Length(length) => length.is_zero(),
        };
        let mut parameters = D::parameters(&mut config).into_iter();
        let (name, _) = parameters.find(|(_, parameter)| is_zero(parameter))?;
        Some((name, format!("{name} must be above zero")))
    }

    fn config(&self, scenario: &Scenario) -> D::Config {
        let mut config = self.0.clone();
        D::fit(&mut config, scenario.peers);
        config
    }

    fn checkpoints() -> Option<Checkpoints<D>> {
        C::checkpoints()
    }

    fn frames(&self) -> Frames<D::Message> {
        Frames::of(D::Wire::default())
    }

    fn peer(&self, _: &D::Config, _: Peer) -> D {
        D::default()
    }

    fn join(&self, contacts: Vec<Peer>) -> Option<Command> {
        Some(Command::Join { contacts })
    }

    fn ignores(&self, feature: Feature) -> bool {
        match feature {
            Feature::Contacts => !D::USES_CONTACTS,
            Feature::Disk => true,
        }
    }

    fn forgery(&self, behaviour: Behaviour) -> Option<Forgery<D::Message>> {
        D::FALSE_HOLDER?;
        match behaviour {
            Behaviour::Lie(Lie::Providers) => Some(claim_to_hold::<D>),
            Behaviour::Equivocate => Some(|message, from, to, rng| {
                is_deceived(to).then(|| claim_to_hold::<D>(message, from, to, rng))?
            }),
            _ => None,
        }
    }

    fn ended(event: &Event) -> Option<Ended> {
        let (Event::Announced { number }
        | Event::Found { number, .. }
        | Event::NotFound { number, .. }) = *event;
        let well = !matches!(event, Event::NotFound { .. });
        Some(Ended { number, well })
    }

    fn measure(&self, seen: &Seen<'_, Self>) -> Vec<Measure> {
        measures(seen, D::FINDING, &located)
    }

    fn routes(&self, seen: &Seen<'_, Self>) -> BTreeMap<u64, Route> {
        routes(seen, &located)
    }
}

fn located(event: &Event) -> Option<Located> {
    match event {
        Event::Found {
            number,
            holders,
            hops,
            ..
        } => Some(Located {
            number: *number,
            holders: holders.clone(),
            hops: *hops,
        }),
        _ => None,
    }
}

/// Answers a search with the claim that the sender holds the item.
fn claim_to_hold<D: Discovery>(
    message: &mut D::Message,
    from: Peer,
    _: Peer,
    _: &mut Rng,
) -> Option<&'static str> {
    D::FALSE_HOLDER?(message, from).then_some("names its sender as the only holder")
}

/// Returns the item that an operation of this kind is about: a hash of its first announcement's
/// number.
pub fn item(kind: &str, ask: &mut Ask<'_>) -> Key {
    let number = match kind {
        ANNOUNCE => ask.number,
        _ => ask.earlier(ANNOUNCE).map_or(0, |asked| asked.number),
    };
    Key::of(&number.to_be_bytes())
}

/// Returns the error for a scenario whose workloads refer to items that no peer announces.
#[must_use]
pub fn unannounced(scenario: &Scenario) -> Option<String> {
    let has_workload = |kind: &str| {
        let mut workloads = scenario.workload.iter();
        workloads.any(|w| matches!(&w.what, scenario::Operation::Other(other) if other == kind))
    };
    let why =
        "nothing is announced that could be found: add a [[workload]] with kind = \"announce\"";
    ((has_workload(FIND) || has_workload(COPY)) && !has_workload(ANNOUNCE)).then(|| why.to_owned())
}

/// Returns the measures of any discovery protocol. `finding` names the messages that searches
/// consist of, and `located` recognises the event that ends a search with holders.
pub fn measures<S: Subject>(
    seen: &Seen<'_, S>,
    finding: &[&str],
    located: &dyn Fn(&subject::Event<S>) -> Option<Located>,
) -> Vec<Measure> {
    let mut measures = success(&find_outcomes(seen, located), seen.from);
    measures.extend(cost(seen, finding));
    measures
}

/// Returns the hop count and the correctness of each find that could succeed, by number.
pub fn routes<S: Subject>(
    seen: &Seen<'_, S>,
    located: &dyn Fn(&subject::Event<S>) -> Option<Located>,
) -> BTreeMap<u64, Route> {
    let route = |(find, hit): (Asked, Option<Hit>)| {
        let route = Route {
            correct: Some(hit.is_some()),
            hops: hit.map(|hit| hit.hops),
            requests: None,
        };
        (find.number, route)
    };
    find_outcomes(seen, located)
        .into_iter()
        .map(route)
        .collect()
}

/// A successful find.
struct Hit {
    hops: u32,
    seconds: f64,
    /// `seconds` divided by the round-trip time to the nearest holder found, unless that is unknown
    /// or zero.
    stretch: Option<f64>,
}

/// Returns the finds that could succeed, each with a `Hit` if it did.
fn find_outcomes<S: Subject>(
    seen: &Seen<'_, S>,
    located: &dyn Fn(&subject::Event<S>) -> Option<Located>,
) -> Vec<(Asked, Option<Hit>)> {
    let mut ends = HashMap::new();
    for (at, event) in seen.peers.iter().flat_map(|peer| peer.events) {
        if let Some(end) = located(event) {
            ends.entry(end.number).or_insert((*at, end));
        }
    }
    let was_issued = |asked: &&Asked| seen.is_there(asked.peer, asked.at);
    let all = holders(seen.asked.iter().filter(was_issued));
    let mut outcomes = Vec::new();
    for find in seen.asked.iter().filter(|asked| asked.kind == FIND) {
        let holders = find.about.and_then(|about| all.get(&about));
        let is_holder = |peer: Peer, at: Time| {
            let mut known = holders.into_iter().flatten();
            known.any(|asked| asked.peer == peer && asked.at <= at) && seen.is_there(peer, at)
        };
        let mut known = holders.into_iter().flatten();
        if find.at > seen.end
            || !seen.is_there(find.peer, find.at)
            || !known.any(|asked| is_holder(asked.peer, find.at))
        {
            continue;
        }
        let end: Option<&(Time, Located)> = ends.get(&find.number);
        let end = end.filter(|(at, end)| end.holders.iter().any(|peer| is_holder(*peer, *at)));
        let hit = end.map(|(at, end)| {
            let seconds = at.since(find.at).as_secs_f64();
            let holders = end.holders.iter().filter(|peer| is_holder(**peer, *at));
            let nearest = holders
                .filter_map(|peer| seen.round_trip(find.peer, *peer))
                .min();
            let direct = nearest.filter(|direct| !direct.is_zero());
            Hit {
                hops: end.hops,
                seconds,
                stretch: direct.map(|direct| seconds / direct.as_secs_f64()),
            }
        });
        outcomes.push((*find, hit));
    }
    outcomes
}

/// Returns the success rate of the finds since `from`, and their duration, hops and stretch.
fn success(outcomes: &[(Asked, Option<Hit>)], from: Time) -> Vec<Measure> {
    let counted = outcomes.iter().filter(|(find, _)| find.at >= from);
    let hits = Vec::from_iter(counted.clone().filter_map(|(_, hit)| hit.as_ref()));
    let hops = Vec::from_iter(hits.iter().map(|hit| f64::from(hit.hops)));
    let seconds = Vec::from_iter(hits.iter().map(|hit| hit.seconds));
    let stretch = Vec::from_iter(hits.iter().filter_map(|hit| hit.stretch));
    let mut measures = vec![
        ratio(
            "found",
            hops.len() as f64,
            counted.count() as f64,
            "fraction of the finds that located a holder of the item",
        ),
        Measure {
            name: "time",
            amount: Amount::Seconds(Quantiles::of(seconds)),
            says: "duration of a successful find",
        },
    ];
    for (name, values, says) in [
        ("hops", hops, "mean hops of a successful find"),
        (
            "stretch",
            stretch,
            "duration of a find, divided by the round trip to the nearest holder found",
        ),
    ] {
        let amount = Amount::Mean(mean(&values));
        measures.push(Measure { name, amount, says });
    }
    measures
}

/// Groups announcements by item. The key is the number of the item's first announcement.
fn holders<'a>(asked: impl Iterator<Item = &'a Asked>) -> HashMap<u64, Vec<Asked>> {
    let mut holders: HashMap<u64, Vec<Asked>> = HashMap::new();
    for asked in asked {
        let first = match asked.kind {
            ANNOUNCE => Some(asked.number),
            COPY => asked.about,
            _ => None,
        };
        if let Some(first) = first {
            holders.entry(first).or_default().push(*asked);
        }
    }
    holders
}

/// Returns the cost metrics: traffic per find, maintenance traffic per peer, peak load and state
/// size.
fn cost<S: Subject>(seen: &Seen<'_, S>, searching: &[&str]) -> Vec<Measure> {
    let mut finding = MessageSummary::default();
    let mut others = 0;
    for (name, messages) in seen.messages {
        if searching.contains(&name.as_str()) {
            finding.sent += messages.sent;
            finding.bytes += messages.bytes;
        } else {
            others += messages.sent;
        }
    }
    let asked = seen.asked.iter().filter(|asked| asked.kind == FIND);
    let finds = asked.filter(|find| {
        (seen.from..=seen.end).contains(&find.at) && seen.is_there(find.peer, find.at)
    });
    let finds = finds.count() as f64;
    let peers = seen.peers.len().max(1) as f64;
    let minutes = seen.presence().as_secs_f64() / 60.0;

    let received = || seen.peers.iter().map(|peer| f64::from(peer.received));
    let states = || {
        seen.peers
            .iter()
            .map(|peer| f64::from(peer_references(peer.state)))
    };
    let all = received().sum::<f64>();
    let max_received = received().fold(0.0, f64::max);
    vec![
        ratio(
            "messages",
            finding.sent as f64,
            finds,
            "messages sent per find",
        ),
        ratio("bytes", finding.bytes as f64, finds, "bytes sent per find"),
        ratio(
            "upkeep",
            others as f64,
            minutes,
            "maintenance messages per peer and minute online",
        ),
        ratio(
            "total",
            (finding.sent + others) as f64,
            minutes,
            "all messages per peer and minute online",
        ),
        ratio(
            "busiest",
            max_received,
            all / peers,
            "messages that the busiest peer received, divided by the mean",
        ),
        number(
            "state",
            states().sum::<f64>() / peers,
            "references to other peers that a peer stores, on average",
        ),
        number(
            "largest_state",
            states().fold(0.0, f64::max),
            "the most such references at one peer",
        ),
    ]
}

/// Returns the metric `amount / each`, which has no value if `each` is zero.
fn ratio(name: &'static str, amount: f64, each: f64, says: &'static str) -> Measure {
    let amount = Amount::Mean((each > 0.0).then(|| amount / each));
    Measure { name, amount, says }
}

fn number(name: &'static str, amount: f64, says: &'static str) -> Measure {
    let amount = Amount::Number(amount);
    Measure { name, amount, says }
}

/// Counts the peer references in a state, which make up nearly all of a discovery protocol's
/// memory.
fn peer_references(state: &impl Protocol) -> u32 {
    let mut peer_references = 0;
    state.peers(&mut |_| peer_references += 1);
    peer_references
}

/// Reads the protocol's table, using the parameter names that the protocol declares.
impl<'de, D: Discovery, C> Deserialize<'de> for DiscoverySubject<D, C> {
    fn deserialize<T: Deserializer<'de>>(table: T) -> Result<Self, T::Error> {
        let config = table.deserialize_map(Keys::<D>(PhantomData))?;
        Ok(Self(config, PhantomData))
    }
}

struct Keys<D>(PhantomData<D>);

impl<'de, D: Discovery> Visitor<'de> for Keys<D> {
    type Value = D::Config;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the parameters of `{}`", D::NAME)
    }

    fn visit_map<M: MapAccess<'de>>(self, mut table: M) -> Result<D::Config, M::Error> {
        let mut config = D::Config::default();
        while let Some(key) = table.next_key::<String>()? {
            let mut parameters = D::parameters(&mut config);
            let Some(at) = parameters.iter().position(|(name, _)| *name == key) else {
                let known = parameters.iter().map(|(name, _)| format!("`{name}`"));
                let known = known.collect::<Vec<_>>().join(", ");
                // Serde's wording, from which `load/spelling.rs` and Python suggest a key.
                let message = format!("unknown field `{key}`, expected one of {known}");
                return Err(M::Error::custom(message));
            };
            match &mut parameters[at].1 {
                Parameter::Count(count) => **count = table.next_value()?,
                Parameter::Size(size) => **size = table.next_value()?,
                Parameter::Length(length) => **length = table.next_value::<Span>()?.0,
            }
        }
        Ok(config)
    }
}
