//! The mixnet in scenario files: `protocol = "mix"`.
//!
//! The first peers are the mixes, the next are the providers, and the rest are clients. They run
//! the protocol of `peerglass mix`, which is Loopix with real Sphinx packets. A mix's *pool* is the
//! packets that it is delaying. Corrupt mixes are passive: they follow the protocol and tell the
//! adversary which output belongs to which input. They therefore exist only in the metrics.
//!
//! A message's text is a `Label` with its number and addressee. The invariants `ONCE` and
//! `ADDRESSEE` use it to detect duplicate and misdirected deliveries.

mod entropy;
mod paths;

use std::sync::OnceLock;
use std::time::Duration;

use peerglass_core::{Peer, Time};
use peerglass_lab::Scenario;
use peerglass_lab::scenario::Scope;
use peerglass_lab::subject::{Ask, Ended, Feature, Heard, Operation, Seen, Subject};
use peerglass_lab::summary::{Amount, Measure, Quantiles};
use peerglass_lab::units::Span;
use peerglass_mix::{Command, Config, Event, Loopix, Message, Testnet, Traffic, Wire};
use peerglass_sim::{Frames, Invariant};
use serde::Deserialize;

use self::entropy::Observer;
use self::paths::Path;
use crate::delivery::{self, ADDRESSEE, Label, ONCE};
use crate::mean;

/// Nearly every packet passes three mixes within this many mean delays. Of the packets that were
/// sent closer to the end of a run, only the fast ones arrive, which would bias the mean.
const LONGEST_TRANSIT: u32 = 12;

/// The keys of `[mix]`. `docs/reference/protocols.md` lists them.
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Mixnet {
    mixes: u32,
    providers: u32,
    /// The number of mixes that collude with the observer of all links.
    corrupt: u32,
    /// The mean of the exponential delay at each mix.
    delay: Span,
    /// The mean interval at which a client sends its next message, or a cover packet if it has
    /// none.
    send_interval: Span,
    /// The mean interval between a client's cover packets to itself.
    loop_interval: Span,
    /// Whether loop and drop cover traffic are sent.
    cover: bool,
    /// The lifetime of keys and layers.
    epoch: Span,
    /// The directory and all keys, derived from a fixed seed. Deriving them is slow, and every peer
    /// and operation needs them.
    #[serde(skip)]
    testnet: OnceLock<Result<Testnet, String>>,
}

impl Default for Mixnet {
    fn default() -> Self {
        Self {
            mixes: 6,
            providers: 2,
            corrupt: 0,
            delay: Span(Traffic::CHAT.delay),
            send_interval: Span(Traffic::CHAT.send_interval),
            loop_interval: Span(Traffic::CHAT.loop_interval),
            cover: true,
            epoch: Span(Duration::from_secs(3600)),
            testnet: OnceLock::new(),
        }
    }
}

impl Mixnet {
    fn try_testnet(&self) -> &Result<Testnet, String> {
        self.testnet.get_or_init(|| {
            let traffic = Traffic::new(self.delay.0, self.send_interval.0, self.loop_interval.0);
            Testnet::new(1, self.providers, self.mixes, traffic, self.epoch.0)
                .map_err(|error| error.to_string())
        })
    }

    fn testnet(&self) -> &Testnet {
        let testnet = self.try_testnet().as_ref();
        testnet.expect("`mistake` rejects a scenario whose directory is invalid")
    }

    fn first_client(&self) -> u32 {
        self.mixes.saturating_add(self.providers)
    }

    /// Returns the corrupt mixes. They are spread evenly over the layers of the first epoch, which
    /// is the adversary's best case.
    fn corrupt_mixes(&self) -> Vec<Peer> {
        let directory = self.testnet().config().directory;
        let layers = directory.layers(directory.epoch_at(Time::ZERO));
        let rows = (0..self.mixes as usize).flat_map(|row| {
            let layers = layers.iter();
            layers.filter_map(move |layer| layer.get(row).copied())
        });
        rows.take(self.corrupt as usize).collect()
    }
}

impl Subject for Mixnet {
    type Protocol = Loopix;

    const NAME: &'static str = "mix";

    const OPERATIONS: &'static [Operation<Command>] = &[Operation {
        kind: "send",
        ask: |_| unreachable!("`command` makes the command, because it needs the addresses"),
    }];

    const LAWS: &'static [&'static str] = &[ONCE, ADDRESSEE];
    const STATE_LAWS: &'static [&'static str] = &[ADDRESSEE];

    /// Validates the settings. Returns the first invalid key and the reason.
    fn mistake(&self, scenario: &Scenario) -> Option<(&'static str, String)> {
        let first = self.first_client();
        let peers = scenario.peers;
        if peers < first.saturating_add(2) {
            let why = format!(
                "{peers} peers are too few for {} mixes, {} providers and 2 clients: raise `peers`",
                self.mixes, self.providers
            );
            return Some(("mixes", why));
        }
        if self.corrupt > self.mixes {
            let why = format!("`corrupt` must be at most the {} mixes", self.mixes);
            return Some(("corrupt", why));
        }
        let mut senders = scenario.workload.iter().map(|it| &it.who);
        if senders.any(|who| can_select_below(first, who, scenario)) {
            let why = format!(
                "only clients send: give each workload `who = {{ range = \"{first}..{peers}\" }}`"
            );
            return Some(("", why));
        }
        Some(("", self.try_testnet().as_ref().err()?.clone()))
    }

    fn config(&self, _: &Scenario) -> Config {
        let mut config = self.testnet().config();
        (config.loop_cover, config.drop_cover) = (self.cover, self.cover);
        config
    }

    fn frames(&self) -> Frames<Message> {
        Frames::of(Wire)
    }

    fn peer(&self, _: &Config, me: Peer) -> Loopix {
        self.testnet().peer(me)
    }

    fn ignores(&self, feature: Feature) -> bool {
        feature == Feature::Contacts
    }

    /// Sends to another client, chosen at random.
    fn command(&self, _: &Operation<Command>, ask: Ask<'_>) -> Command {
        let first = self.first_client();
        // `Scenario::with_peers` can leave fewer clients than `mistake` allows.
        let others = ask.peers.saturating_sub(first + 1);
        let other = first + ask.rng.below(others.into()) as u32;
        let to = Peer(other + u32::from(other >= ask.peer.0));
        let label = Label {
            number: ask.number,
            to: Some(to),
        };
        Command::Send {
            to: self.testnet().address(to),
            body: label.to_string().into(),
            hide_sender: false,
        }
    }

    fn ended(event: &Event) -> Option<Ended> {
        Label::parse(text(event)?).map(Label::ended)
    }

    fn measure(&self, run: &Seen<'_, Self>) -> Vec<Measure> {
        let paths = paths::of(run, self.mixes);
        let corrupt = self.corrupt_mixes();
        let observer = Observer::new(&paths, run.from, run.end);
        let measured = || paths.iter().filter(|path| path.sent >= run.from);
        let is_compromised = |path: &Path| path.route.iter().all(|mix| corrupt.contains(mix));
        let has_time = |path: &&Path| path.sent + self.delay.0 * LONGEST_TRANSIT <= run.end;
        let transit = measured()
            .filter(has_time)
            .filter_map(|path| Some(path.received?.since(path.sent)));
        let hops = paths.iter().flat_map(|path| &path.hops);
        let hops = hops.filter(|hop| hop.arrived >= run.from);
        let payloads = mean(measured().map(|path| f64::from(path.is_payload)));
        let measures = [
            (
                "entropy",
                Amount::Mean(observer.mean_entropy(&corrupt)),
                // The entropy of the anonymity set, in bits.
                "bits that hide a message from an observer of all links and the corrupt mixes",
            ),
            (
                "link_entropy",
                Amount::Mean(observer.mean_entropy(&[])),
                "the same without the corrupt mixes",
            ),
            (
                "compromised",
                Amount::Mean(mean(measured().map(|path| f64::from(is_compromised(path))))),
                "fraction of paths whose three mixes are all corrupt",
            ),
            (
                "occupancy",
                Amount::Mean(mean(hops.map(|hop| hop.pool as f64))),
                "packets that a mix holds when another arrives",
            ),
            (
                "transit",
                Amount::Seconds(Quantiles::of(transit.map(|it| it.as_secs_f64()).collect())),
                "from leaving the sender's queue until delivery",
            ),
            (
                "overhead",
                Amount::Mean(payloads.filter(|share| *share > 0.0).map(f64::recip)),
                "packets that clients send for each message, cover included",
            ),
        ];
        crate::measures(measures)
    }

    fn law(&self, name: &str) -> Option<Box<dyn Invariant<Loopix, Heard<Loopix>>>> {
        delivery::invariant(name, text)
    }
}

/// Returns whether `scope` can select a peer whose number is below `first`, with any seed.
fn can_select_below(first: u32, scope: &Scope, scenario: &Scenario) -> bool {
    match scope {
        Scope::Peers(peers) => peers.iter().any(|peer| *peer < first),
        Scope::Range(range) => range.from < first,
        // A group is made only of earlier ones, so the recursion ends.
        Scope::Group(name) | Scope::Fraction(_, name) | Scope::Count(_, name) => {
            let group = scenario.group.iter().find(|group| group.name == *name);
            group.is_none_or(|group| can_select_below(first, &group.members, scenario))
        }
    }
}

/// Returns the body of the message that `event` delivers, if any.
fn text(event: &Event) -> Option<&[u8]> {
    match event {
        Event::Received { body, .. } => Some(body),
        _ => None,
    }
}
