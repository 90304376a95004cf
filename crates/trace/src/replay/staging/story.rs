//! The table `story` and the [`Suggestion`]: generated captions and an *opening* (the moment shown
//! first) for a run of Kademlia or a swarm to which no author has added any.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::lookups::{ALIVE, Lookup};
use super::xor_tree::{DEPTH, shared};
use super::{before, intervals, table};
use crate::replay::drawings::Picture;
use crate::replay::model::{FEW_PEERS, Frame, Replay, counted};
use crate::replay::tables::{
    Cursor, Job, Link, Note, NoteKind, Row, SHORTEST_TRANSFER, State, StateValue,
};
use crate::sentence::joined;

/// The maximum number of instants with faults, and of failed downloads, that get a caption.
const MAX_FAULTS: usize = 3;
/// The maximum number of peers that a caption names.
const MAX_NAMED: usize = 4;

/// A caption of the whole run, or of one operation.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Sentence {
    pub(crate) operation: Option<String>,
    pub(crate) text: String,
}

/// The moment and picture with which a replay opens.
#[derive(Serialize)]
pub(crate) struct Suggestion<'a> {
    opening: f64,
    operation: Option<&'a str>,
    pub(crate) picture: Picture,
}

impl Replay {
    /// Suggests the middle of the transfers, or else the moment at which the most informative
    /// lookup has found its closest peer.
    pub(crate) fn suggestion(&self) -> Option<Suggestion<'_>> {
        let is_violation = |note: &Row<Note>| note.kind == NoteKind::Violation;
        let is_presented = self.opening.is_some() || self.chosen_picture.is_some();
        if is_presented
            || !(self.captions.is_empty() && self.drawings.is_empty())
            || self.notes.iter().any(is_violation)
        {
            return None;
        }
        let blocks = self.blocks();
        let mut operation = None;
        let (start, end) = if let Some(middle) = blocks.get(blocks.len() / 2) {
            (middle.start, middle.end?)
        } else {
            let lookup = self.featured_lookups().into_iter().next()?;
            if self.operations.len() == 1 || self.peers.len() > FEW_PEERS {
                operation = Some(lookup.operation.name.as_str());
            }
            let closest = lookup.closest(lookup.steps.last()?, ALIVE);
            let mut steps = lookup
                .steps
                .iter()
                .skip_while(|it| lookup.closest(it, ALIVE) != closest);
            let interval =
                steps.find_map(|it| Some((it.start, it.end.filter(|end| *end > it.start)?)));
            interval.unwrap_or((lookup.operation.start, lookup.operation.start))
        };
        Some(Suggestion {
            // At 30 % of the interval, messages are visibly in flight, whether it spans a one-way
            // delay or a round trip.
            opening: (start + 0.3 * (end - start)).clamp(self.start, self.end),
            picture: operation.map_or(Picture::Network, |_| Picture::XorTree),
            operation,
        })
    }

    /// The story of a run follows one lookup, whereas a frame draws whichever is running. If that
    /// is `drawn`, the story tells of it instead.
    pub(crate) fn story(&self, drawn: Option<&Lookup<'_>>) -> Vec<Row<Sentence>> {
        if self.suggestion().is_none() {
            return Vec::new();
        }
        let lookups = self.featured_lookups();
        let mut rows = self.sentences(None, self.narrate_run(lookups.first(), drawn));
        for lookup in &lookups {
            rows.extend(self.sentences(Some(&lookup.operation.name), self.narrate_lookup(lookup)));
        }
        table(rows)
    }

    /// Joins the texts of one instant into one caption, which is shown until the next.
    fn sentences(
        &self,
        operation: Option<&str>,
        mut texts: Vec<(f64, String)>,
    ) -> Vec<Row<Sentence>> {
        texts.retain(|(time, _)| (self.start..=self.end).contains(time));
        texts.sort_by(|a, b| a.0.total_cmp(&b.0));
        intervals(texts.chunk_by(|a, b| a.0 == b.0).map(|texts| {
            let sentence = Sentence {
                operation: operation.map(str::to_owned),
                text: Vec::from_iter(texts.iter().map(|it| it.1.as_str())).join(" "),
            };
            (before(texts[0].0), vec![sentence])
        }))
    }

    fn narrate_run(
        &self,
        lookup: Option<&Lookup<'_>>,
        drawn: Option<&Lookup<'_>>,
    ) -> Vec<(f64, String)> {
        let late = self.faults.iter().filter(|it| it.kind == "unstarted");
        let started = late.filter_map(|it| it.end).fold(self.start, f64::max);
        let mut texts = self.narrate_swarm();
        let first = texts.first().map_or(self.end, |it| it.0);
        if lookup.is_some() && self.start < first {
            let peers = match self.has_all_peers() {
                true => counted(self.peers.len(), "peer"),
                false => "The peers".to_owned(),
            };
            let text = "a Kademlia network: each keeps some of the others in its routing table.";
            texts.push((self.start, format!("{peers} form {text}")));
            if self.start < started && started < first {
                texts.push((started, "All peers have started.".to_owned()));
            }
        }
        if let Some(lookup) = lookup.filter(|_| self.transfers().next().is_none()) {
            let other = drawn.filter(|it| !std::ptr::eq(it.operation, lookup.operation));
            let told = [Some(beginning(lookup)), ending(lookup)];
            for (time, text) in told.into_iter().flatten() {
                texts.push((time, other.map_or(text, |it| beginning(it).1)));
            }
        }
        let faults = self.faults.iter().filter(|it| !it.planned);
        let faults = Vec::from_iter(faults.filter(|it| it.start >= self.start));
        for faults in faults.chunk_by(|a, b| a.start == b.start).take(MAX_FAULTS) {
            let first = faults[0].text.trim_end_matches('.');
            let text = match faults.len() - 1 {
                0 => format!("Fault: {first}."),
                others => format!("Faults: {first}, and {others} more."),
            };
            texts.push((faults[0].start, text));
        }
        let downloads = self
            .operations
            .iter()
            .filter(|it| it.job == Some(Job::Fetch));
        let failures = downloads.filter_map(|it| {
            let why = it.failure.as_deref()?;
            Some((
                it.end?,
                format!("The download of p{} fails: {why}.", it.peer),
            ))
        });
        texts.extend(failures.take(MAX_FAULTS));
        texts
    }

    fn narrate_swarm(&self) -> Vec<(f64, String)> {
        let blocks = self.blocks();
        let Some(first) = blocks.first() else {
            let unfinished = self.unfinished();
            let caption =
                |(since, text)| (since, format!("No block arrives in this replay.{text}"));
            return Vec::from_iter(unfinished.map(caption));
        };
        let text = format!("Blocks flow: p{} sends one to p{}.", first.from, first.to);
        let mut texts = vec![(first.start.max(self.start), text)];
        let mut receivers = BTreeSet::new();
        let is_passed_on = |it: &&&Row<Link>| {
            receivers.insert(it.to);
            receivers.contains(&it.from)
        };
        let passed_on = blocks.iter().find(is_passed_on);
        let receivers = BTreeSet::from_iter(blocks.iter().map(|it| it.to));
        let text = "Receivers pass their blocks on to each other.".to_owned();
        texts.extend(passed_on.map(|it| (it.start, text)));
        let mut states = self.states.iter().filter(|it| it.start > first.start);
        let done = states.find(|it| has_role(it, "seeder") && receivers.contains(&it.peer));
        texts.extend(done.map(|it| {
            (
                it.start,
                format!("p{} has all blocks, and is now a seeder.", it.peer),
            )
        }));
        let last = blocks.iter().filter_map(|it| it.end);
        let mut sent = BTreeMap::new();
        for link in self.transfers() {
            *sent.entry(link.from).or_insert(0.0) += bytes(link);
        }
        let part = 100.0 * sent.get(&first.from).unwrap_or(&0.0) / sent.values().sum::<f64>();
        let outcome = self.unfinished().map(|(_, text)| text).unwrap_or_default();
        let sender = format!("p{} has sent {part:.0} % of the bytes", first.from);
        let text = format!("No later block arrives in this replay: {sender}.{outcome}");
        texts.extend(last.reduce(f64::max).map(|time| (time, text)));
        texts
    }

    /// If any peers still lack blocks at the end, returns the time at which the last of them began
    /// its download, and a sentence that counts them.
    fn unfinished(&self) -> Option<(f64, String)> {
        let end = Cursor::new(self.end, None);
        let finally = self.states.iter().filter(|it| it.is_active(end));
        let leechers = Vec::from_iter(finally.filter(|it| has_role(it, "leecher")));
        let peers = counted(leechers.len(), "peer");
        let text = format!(" It ends with {peers} without all blocks.");
        Some((leechers.last()?.start, text))
    }

    /// Describes what the peer that runs the lookup sends at each instant, and how close it has
    /// come.
    fn narrate_lookup(&self, lookup: &Lookup<'_>) -> Vec<(f64, String)> {
        let operation = lookup.operation;
        let me = operation.peer;
        let mut texts = vec![beginning(lookup)];
        let mut failed = BTreeSet::new();
        for step in &lookup.steps {
            let states = step.shortlist.iter().zip(step.states.chars());
            let new = states.filter(|(peer, state)| *state == 'f' && failed.insert(**peer));
            texts.extend(new.map(|(peer, _)| (step.start, format!("p{me} gives up on p{peer}."))));
        }
        let mut closest = Vec::from_iter(
            lookup
                .steps
                .iter()
                .filter_map(|it| Some((it.start, lookup.closest(it, ALIVE)?))),
        );
        closest.dedup_by_key(|it| it.1);
        for (index, (time, peer)) in closest.iter().enumerate() {
            let is_final = closest.get(index + 1).is_none_or(|next| next.0 > *time);
            if let Some(key) = self.key(*peer).filter(|_| is_final) {
                let bits = match shared(key, lookup.target()) {
                    DEPTH.. => format!("at least {DEPTH} bits"),
                    bits => counted(bits as usize, "bit"),
                };
                texts.push((
                    *time,
                    format!(
                        "The closest that p{me} knows is p{peer}: it shares {bits} with the key."
                    ),
                ));
            }
        }
        texts.extend(ending(lookup));
        let own = Vec::from_iter(
            lookup
                .messages()
                .filter(|it| it.from == me && !it.duplicate),
        );
        for sent in own.chunk_by(|a, b| (a.start, &a.r#type) == (b.start, &b.r#type)) {
            let to = listed(&Vec::from_iter(sent.iter().map(|it| it.to)));
            let is_later = operation.end.is_some_and(|end| end <= sent[0].start);
            let why = match is_later && operation.job == Some(Job::Join) {
                true => ", to fill its other buckets",
                false => "",
            };
            texts.push((
                sent[0].start,
                format!("p{me} sends {} to {to}{why}.", sent[0].r#type),
            ));
        }
        texts
    }

    pub(crate) fn transfers(&self) -> impl Iterator<Item = &Row<Link>> + Clone {
        self.links.iter().filter(|link| link.rate.is_some())
    }

    /// Returns the transfers, without the tiny ones of a file's non-leaf blocks.
    fn blocks(&self) -> Vec<&Row<Link>> {
        let least =
            self.transfers().map(bytes).sum::<f64>() / 4.0 / self.transfers().count() as f64;
        self.transfers().filter(|it| bytes(it) >= least).collect()
    }
}

impl Frame<'_> {
    /// Counts the peers of a swarm by role, while some have departed and others still download.
    pub(crate) fn role_counts(&self) -> Option<String> {
        let departed = self.faults.iter().filter(|it| it.is_departure()).count();
        let downtimes = self.faults.iter().filter(|it| it.kind == "down");
        let down = BTreeSet::from_iter(downtimes.flat_map(|it| &it.peers));
        let [leechers, seeders] = ["leecher", "seeder"].map(|role| {
            let online = self.states.iter().filter(|it| !down.contains(&it.peer));
            online.filter(|it| has_role(it, role)).count()
        });
        (departed > 0 && leechers > 0).then(|| {
            format!("Peers: {leechers} downloading, {seeders} seeding, {departed} departed.")
        })
    }
}

fn beginning(lookup: &Lookup<'_>) -> (f64, String) {
    let what = match lookup.operation.job {
        Some(Job::FindProviders) => "looks for peers that have a file",
        Some(Job::Join) => "joins: it looks up its own key",
        Some(Job::Put) => "stores a value: it looks for the peers closest to its key",
        Some(Job::Get) => "reads a value: it looks for the peers closest to its key",
        _ => "looks for the peers closest to a key",
    };
    (
        lookup.operation.start,
        format!("p{} {what}.", lookup.operation.peer),
    )
}

fn ending(lookup: &Lookup<'_>) -> Option<(f64, String)> {
    let me = lookup.operation.peer;
    let last = lookup.steps.last()?;
    let outcome = match lookup.closest(last, "a") {
        Some(peer) => format!("the closest peer that answered is p{peer}"),
        None => "no peer has answered".to_owned(),
    };
    let result = lookup.operation.result.as_deref()?;
    Some((
        lookup.operation.end?,
        format!("The lookup of p{me} has ended ({result}): {outcome}."),
    ))
}

fn bytes(link: &Row<Link>) -> f64 {
    link.rate.unwrap_or(0.0) * (link.end.unwrap_or(link.start) - link.start).max(SHORTEST_TRANSFER)
}

/// Returns "p1, p2 and p4", or "p1, p2, p4 and 9 others".
fn listed(peers: &[u32]) -> String {
    let mut names = Vec::from_iter(peers.iter().take(MAX_NAMED).map(|peer| format!("p{peer}")));
    if peers.len() > MAX_NAMED {
        names[MAX_NAMED - 1] = counted(peers.len() + 1 - MAX_NAMED, "other");
    }
    joined(&names)
}

fn has_role(state: &State, role: &str) -> bool {
    matches!(&state.value, StateValue::Role(it) if it == role)
}
