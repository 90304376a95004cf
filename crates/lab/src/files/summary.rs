//! The metrics of a run's fetches, lookups and values.
//!
//! In the counts, `whole` means completed, `under_way` still pending, and `absent` never started
//! because the peer was offline. `at_least` is a lower bound on the mean duration.

mod values;

use std::collections::BTreeMap;

use peerglass_core::{Peer, Time};
use peerglass_sim::Host;
use peerglass_stack::{Stack, Tag};
use peerglass_trace::Recorder;

use super::plan::{Fetch, Lookup, Orders, Publish};
use crate::adapter::{Adapter, CommandOf};
use crate::files::host::{Answer, Answered, Catalogue};
use crate::outcomes::{Attempt, DownloadRow, LookupRow, Outcomes, Receipt, Route, Status};
use crate::planner::Schedule;
use crate::run::{Run, SimulationOf};
use crate::scenario::{Operation, Scenario};
use crate::summary::{Quantiles, dropped, mean, messages};

pub use crate::summary::{ContentSummary, FetchSummary, LookupSummary, Summary, ValueSummary};

/// An adapter whose hosts keep the results of file-sharing commands.
pub(crate) trait StoresAnswers: Adapter {
    /// Returns the result of the command with `tag`, or `None` while it is pending.
    fn answer(operations: &Self::Operations, host: &Self::Host, tag: Tag) -> Option<Answered>;
}

/// A view of a run for computing metrics. Only operations that start at `from` or later count.
struct Measured<'a, R: Recorder, S: StoresAnswers> {
    from: Time,
    scenario: &'a Scenario,
    plan: &'a Schedule<CommandOf<S>>,
    operations: &'a Orders,
    /// The same operations, in the protocol adapter's own representation.
    adapted: &'a S::Operations,
    simulation: &'a SimulationOf<S, R>,
}

impl Summary {
    /// Computes the metrics of `run`. `contacts` returns the size of a peer's routing table.
    pub(crate) fn of<R: Recorder, S: StoresAnswers>(
        run: &Run<R, S>,
        catalogue: &Catalogue,
        operations: &Orders,
        contacts: fn(&S::Protocol) -> usize,
    ) -> Self {
        let scenario = run.scenario();
        let simulation = run.simulation();
        let peers = run.plan().joins.len()
            - run
                .plan()
                .late_arrivals(scenario.duration, simulation.now());
        let contacts: Vec<f64> = simulation
            .living()
            .map(|(_, peer)| contacts(peer) as f64)
            .collect();
        let measured = Measured::of(run, operations);
        Self {
            title: scenario.title.clone(),
            seed: simulation.seed(),
            seconds: simulation.now().as_secs_f64(),
            peers,
            down_at_end: peers - contacts.len(),
            crashes: measured.crashes(),
            mean_contacts: mean(&contacts).unwrap_or(0.0),
            contents: (catalogue.named(scenario))
                .filter_map(|(n, name)| measured.content(n, name, catalogue))
                .collect(),
            library: Some(measured.fetches(|it| catalogue.libraries(scenario).contains(&it)))
                .filter(|library| library.fetches > 0),
            lookups: measured.lookups(),
            values: measured.values(),
            messages: messages(&simulation.totals()),
            dropped: dropped(&simulation.totals()),
            watched: None,
        }
    }

    /// Returns a placeholder summary with every metric that a run of `scenario` can produce.
    pub(super) fn placeholder(scenario: &Scenario) -> Self {
        let seconds = Some(Quantiles::default());
        let has_workload =
            |is: fn(&Operation) -> bool| scenario.workload.iter().any(|w| is(&w.what));
        let contents = scenario.content.iter().map(|content| ContentSummary {
            name: content.name.clone(),
            seconds,
            at_least: Some(0.0),
            ..ContentSummary::default()
        });
        let has_library = !scenario.libraries().is_empty();
        let has_lookups = !scenario.lookup.is_empty() || has_workload(Operation::is_lookup);
        let has_values = has_workload(|what| matches!(what, Operation::Put(_) | Operation::Get(_)));
        Self {
            contents: contents.collect(),
            library: has_library.then(|| FetchSummary {
                seconds,
                at_least: Some(0.0),
                ..FetchSummary::default()
            }),
            lookups: has_lookups.then(|| LookupSummary {
                stretch: seconds,
                ..LookupSummary::default()
            }),
            values: has_values.then(|| ValueSummary {
                seconds,
                ..ValueSummary::default()
            }),
            ..Self::default()
        }
    }
}

/// Lists the fetches and lookups of `run`. `protocol` returns the name of a peer's protocol.
pub(crate) fn outcomes<R: Recorder, S: StoresAnswers>(
    run: &Run<R, S>,
    catalogue: &Catalogue,
    operations: &Orders,
    receipt: &dyn Fn(&Fetch) -> Option<Receipt>,
    protocol: &dyn Fn(Peer) -> &'static str,
) -> Outcomes {
    let measured = Measured::of(run, operations);
    let scenario = run.scenario();
    let names: BTreeMap<usize, &str> = catalogue.named(scenario).collect();
    let download = |fetch: &Fetch| {
        let (attempt, reason) = measured.fetch(fetch);
        DownloadRow {
            attempt,
            content: match names.get(&fetch.content) {
                Some(name) => (*name).to_owned(),
                None => format!("library {}", fetch.content - scenario.content.len()),
            },
            size: catalogue
                .content(fetch.content)
                .map_or(0, |dag| dag.bytes()),
            reason,
            receipt: receipt(fetch).unwrap_or_default(),
        }
    };
    let group = scenario.group_of_peers(run.simulation().seed());
    Outcomes::new(
        run.simulation().now(),
        operations.fetches.iter().map(download).collect(),
        Vec::from_iter(operations.lookups.iter().map(|it| measured.lookup(it).0)),
        &|peer| (group(peer), protocol(peer)),
    )
}

impl<'a, R: Recorder, S: StoresAnswers> Measured<'a, R, S> {
    fn of(run: &'a Run<R, S>, operations: &'a Orders) -> Self {
        Self {
            from: Time::ZERO + run.scenario().phases.initialisation.0,
            scenario: run.scenario(),
            plan: run.plan(),
            operations,
            adapted: run.operations(),
            simulation: run.simulation(),
        }
    }

    fn content(&self, n: usize, name: &str, catalogue: &Catalogue) -> Option<ContentSummary> {
        let dag = catalogue.content(n)?;
        let publishes: Vec<&Publish> = self
            .operations
            .publishes
            .iter()
            .filter(|publish| publish.content == n)
            .collect();
        let measured = publishes.iter().filter(|publish| publish.at >= self.from);
        let replicas: Vec<f64> = measured
            .filter_map(|publish| self.replicas(publish))
            .collect();
        let fetches = self.fetches(|content| content == n);
        Some(ContentSummary {
            name: name.to_owned(),
            cid: dag.root().to_string(),
            bytes: dag.bytes(),
            blocks: dag.len(),
            publishers: publishes.len(),
            mean_replicas: mean(&replicas).unwrap_or(0.0),
            fetchers: fetches.fetches + fetches.absent,
            absent: fetches.absent,
            whole: fetches.whole,
            down_at_end: fetches.down_at_end,
            failed: fetches.failed,
            under_way: fetches.under_way,
            seconds: fetches.seconds,
            at_least: fetches.at_least,
        })
    }

    /// Returns the number of peers to which a publication was announced.
    fn replicas(&self, publish: &Publish) -> Option<f64> {
        self.answer(publish.peer, publish.tag).and_then(|asked| {
            if let Answer::Shared { replicas } = &asked.answer {
                Some(*replicas as f64)
            } else {
                None
            }
        })
    }

    /// Summarizes the measured fetches of the contents whose numbers satisfy `of`.
    fn fetches(&self, of: impl Fn(usize) -> bool) -> FetchSummary {
        let mut summary = FetchSummary::default();
        let mut seconds = Vec::new();
        let mut so_far = Vec::new();
        for fetch in self
            .operations
            .fetches
            .iter()
            .filter(|fetch| of(fetch.content) && fetch.at >= self.from)
        {
            let (attempt, _) = self.fetch(fetch);
            match attempt.result {
                Status::Complete => {
                    summary.whole += 1;
                    seconds.extend(attempt.seconds);
                }
                Status::Failed => summary.failed += 1,
                Status::Absent => {
                    summary.absent += 1;
                    continue;
                }
                Status::Down => summary.down_at_end += 1,
                Status::Running => {
                    summary.under_way += 1;
                    so_far.push(self.simulation.now().since(fetch.at).as_secs_f64());
                }
            }
            summary.fetches += 1;
        }
        so_far.extend(&seconds);
        summary.at_least = mean(&so_far);
        summary.seconds = Quantiles::of(seconds);
        summary
    }

    fn lookups(&self) -> Option<LookupSummary> {
        let mut hops = Vec::new();
        let mut requests = Vec::new();
        let mut seconds = Vec::new();
        let mut exact = 0.0;
        let mut began = 0;
        let mut absent = 0;
        let mut under_way = 0;
        let mut stretch = Vec::new();
        for lookup in self
            .operations
            .lookups
            .iter()
            .filter(|lookup| lookup.at >= self.from)
        {
            let (LookupRow { attempt, route, .. }, found) = self.lookup(lookup);
            absent += usize::from(attempt.result == Status::Absent);
            began += usize::from(attempt.result != Status::Absent);
            under_way += usize::from(attempt.result == Status::Running);
            let Some((found, took)) = found.zip(attempt.seconds) else {
                continue;
            };
            hops.extend(route.hops.map(f64::from));
            requests.extend(route.requests.map(f64::from));
            seconds.push(took);
            let direct = self.round_trip(lookup.peer, found);
            stretch.extend((direct > 0.0).then(|| took / direct));
            exact += f64::from(u8::from(route.correct == Some(true)));
        }
        let ended = hops.len();
        let of_ended = |values| Quantiles::of(values).unwrap_or(Quantiles::OF_NONE);
        (began + absent > 0).then(|| LookupSummary {
            ended,
            unanswered: began - ended,
            under_way,
            absent,
            exact: exact / ended as f64,
            hops: of_ended(hops),
            requests: of_ended(requests),
            seconds: of_ended(seconds),
            stretch: Quantiles::of(stretch),
        })
    }

    /// Returns the outcome of a fetch, and the reason if it failed.
    fn fetch(&self, fetch: &Fetch) -> (Attempt, Option<String>) {
        let peer = fetch.peer;
        let at = fetch.at;
        let answered = self.answer(peer, fetch.tag);
        let end = answered.as_ref().map(|it| it.at);
        let (result, reason) = match answered.map(|it| it.answer) {
            Some(Answer::Fetched(_)) => (Status::Complete, None),
            Some(Answer::Failed(why)) => (Status::Failed, Some(why.to_string())),
            Some(Answer::Rejected(why)) => (Status::Failed, Some(why)),
            Some(_) => (Status::Failed, None),
            None if self.is_absent(peer, at) => (Status::Absent, None),
            None if !self.simulation.alive(peer) => (Status::Down, None),
            None if self.is_resumed(fetch) || self.is_pending(peer, at) => (Status::Running, None),
            None => (Status::Failed, Some("its peer crashed".to_owned())),
        };
        (Attempt::new(peer, at, end, result, self.from), reason)
    }

    /// Returns the outcome of a lookup, and the closest peer that it found.
    fn lookup(&self, lookup: &Lookup) -> (LookupRow, Option<Peer>) {
        let peer = lookup.peer;
        let at = lookup.at;
        let answered = self.answer(peer, lookup.tag);
        let end = answered.as_ref().map(|it| it.at);
        let mut route = Route::default();
        let mut found = None;
        let result = match answered.map(|it| it.answer) {
            Some(Answer::Nodes {
                closest,
                hops,
                requests,
            }) if !closest.is_empty() => {
                found = Some(closest[0]);
                route = Route {
                    hops: Some(hops),
                    requests: Some(requests),
                    correct: end.map(|end| self.is_exact(lookup, &closest, end)),
                };
                Status::Complete
            }
            None if self.is_absent(peer, at) => Status::Absent,
            None if self.is_pending(peer, at) => Status::Running,
            _ => Status::Failed,
        };
        let attempt = Attempt::new(peer, at, end, result, self.from);
        let row = LookupRow {
            attempt,
            route,
            ask: None,
        };
        (row, found)
    }

    /// Returns the round-trip time between two peers, in seconds.
    fn round_trip(&self, one: Peer, other: Peer) -> f64 {
        let distance = |from, to| self.simulation.distance(from, to).as_secs_f64();
        distance(one, other) + distance(other, one)
    }

    /// Returns whether the lookup's first result is the peer closest to its key. Only peers online
    /// at `ended` count, and the initiator is not a candidate.
    fn is_exact(&self, lookup: &Lookup, closest: &[Peer], ended: Time) -> bool {
        let is_online = |peer: &Peer| !self.is_absent(*peer, ended);
        let found = closest.iter().copied().find(is_online);
        let distance = |peer: &Peer| self.simulation.key(*peer) ^ lookup.key;
        // Compare distances first: that avoids the online check for nearly all peers.
        let bound = found.as_ref().map(distance);
        let nearest = (0..self.plan.joins.len() as u32)
            .map(Peer)
            .filter(|peer| bound.is_none_or(|bound| distance(peer) <= bound))
            .filter(|peer| *peer != lookup.peer && is_online(peer))
            .min_by_key(distance);
        found == nearest
    }

    /// Returns whether `peer` was offline at `at`, and so never received a command issued then.
    fn is_absent(&self, peer: Peer, at: Time) -> bool {
        !self.plan.is_online(peer, at) || self.has_left(peer, at)
    }

    /// Counts the crashes. The engine's count includes the departures after `seed_for`.
    fn crashes(&self) -> u64 {
        let simulation = self.simulation;
        let left_while_up = |peer: &Peer| {
            let departure = simulation.host(*peer).and_then(|host| host.leaves_at());
            departure.is_some_and(|at| at <= simulation.now() && self.plan.is_online(*peer, at))
        };
        let peers = (0..self.plan.joins.len() as u32).map(Peer);
        let down = peers.filter(|peer| !simulation.alive(*peer));
        let departures = down.filter(left_while_up).count() as u64;
        simulation.stats().crashes.saturating_sub(departures)
    }

    fn has_left(&self, peer: Peer, at: Time) -> bool {
        let departure = self.simulation.host(peer).and_then(|host| host.leaves_at());
        departure.is_some_and(|departure| departure <= at)
    }

    /// Returns whether `peer` has been online since `at`, so that an operation may still be
    /// pending.
    fn is_pending(&self, peer: Peer, at: Time) -> bool {
        let now = self.simulation.now();
        self.plan.stays_online(peer, at, now) && !self.has_left(peer, now)
    }

    /// Returns whether `fetch` resumes after its peer restarts.
    fn is_resumed(&self, fetch: &Fetch) -> bool {
        let content = self.scenario.content.get(fetch.content);
        content.is_some_and(|content| self.scenario.resumes(&content.name))
    }

    fn answer(&self, peer: Peer, tag: Tag) -> Option<Answered> {
        S::answer(self.adapted, self.simulation.host(peer)?, tag)
    }
}

impl<R: Recorder> Run<R> {
    /// Returns the metrics of the run so far.
    #[must_use]
    pub fn summary(&self) -> Summary {
        let contacts = |peer: &Stack| peer.kad().contacts();
        Summary::of(
            self,
            self.adapter().catalogue(),
            self.operations(),
            contacts,
        )
    }
}
