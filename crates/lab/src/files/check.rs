//! Validates the file-sharing parts of a scenario: `[kademlia]`, `[[content]]`, `[[lookup]]` and
//! the targets of each `[[workload]]`.

use std::ops::RangeInclusive;

use super::value;
use crate::check::Rules;
use crate::scenario::{
    ContentSpec, FETCHERS, Item, LOOKUP_PEER, Operation, PUBLISHERS, PeerRange, PopularitySpec,
    Scenario, ScenarioError, Table, fixed_members, scope_size,
};

/// The maximum number of items in a library. Each generated content is a DAG kept in memory.
const MAX_ITEMS: u32 = 100_000;
/// The maximum total size of a library in bytes, which bounds its number of blocks.
const MAX_BYTES: u128 = 1 << 43;
/// The allowed sizes of a workload's value in bytes, including its version and checksum.
const VALUE_SIZES: RangeInclusive<u64> = value::HEADER_LEN as u64..=value::MAX_SIZE as u64;

/// Validates the file-sharing tables. Assumes that the common checks of groups, times and peers
/// have passed.
pub(super) fn check(scenario: &Scenario) -> Result<(), ScenarioError> {
    let rules = Rules { scenario };
    rules.kademlia()?;
    rules.contents()?;
    rules.lookups()?;
    rules.items()
}

impl Rules<'_> {
    fn kademlia(&self) -> Result<(), ScenarioError> {
        let spec = &self.scenario.kademlia;
        for (key, value, max) in [
            ("k", spec.k, 1000),
            ("alpha", spec.alpha, 100),
            ("disjoint_paths", spec.disjoint_paths, 20),
        ] {
            let is_valid = value.is_none_or(|value| (1..=max).contains(&value));
            self.require(is_valid, Table::only("kademlia"), key, || {
                format!("{key} must be 1 to {max}")
            })?;
        }
        Ok(())
    }

    fn contents(&self) -> Result<(), ScenarioError> {
        self.scenario
            .content
            .iter()
            .enumerate()
            .try_for_each(|(i, content)| self.content(Table::nth("content", i), content))
    }

    fn content(&self, table: Table<'_>, content: &ContentSpec) -> Result<(), ScenarioError> {
        let at = |key, is_valid, message: &str| {
            self.require(is_valid, table, key, || message.to_owned())
        };
        at(
            "name",
            content.path.is_some() != content.size.is_some(),
            "content needs either a path (a real file or directory) or a size, and not both",
        )?;
        at(
            "publishers",
            content.publishers >= 1,
            "content needs at least one publisher",
        )?;
        for (key, scope) in [
            ("publishers_from", &content.publishers_from),
            ("fetchers_from", &content.fetchers_from),
        ] {
            self.scope(table, key, scope)?;
            let circular = scope
                .group()
                .is_some_and(|name| [PUBLISHERS, FETCHERS].contains(&name));
            at(
                key,
                !circular,
                "publishers and fetchers are chosen from other groups: name one of those, or `all`",
            )?;
        }
        self.enough_peers(table, content)?;
        at(
            "fetch_at",
            content.fetchers == 0 || content.fetch_at >= content.publish_at,
            "nobody can fetch before publish_at: set \"fetch_at\" to a later time",
        )?;
        self.times(table, &[("publish_at", content.publish_at)])?;
        self.times(
            table,
            &[
                ("fetch_at", content.fetch_at),
                ("fetch_within", content.fetch_within),
            ],
        )
    }

    /// Checks that there are enough peers, given that a peer cannot both publish and fetch a
    /// content.
    fn enough_peers(&self, table: Table<'_>, content: &ContentSpec) -> Result<(), ScenarioError> {
        let wanted = u64::from(content.publishers) + u64::from(content.fetchers);
        let peers = self.scenario.peers;
        self.require(wanted <= u64::from(peers), table, "publishers", || {
            format!(
                "{wanted} publishers and fetchers are asked for, but there are {peers} peers: \
                     a peer is one or the other"
            )
        })?;
        let count = |scope| scope_size(self.scenario, scope).unwrap_or(peers);
        let publishers = count(&content.publishers_from);
        self.require(
            content.publishers <= publishers,
            table,
            "publishers",
            || {
                format!(
                    "{} publishers are asked for, but there are {publishers} of {}",
                    content.publishers, content.publishers_from
                )
            },
        )?;
        let are_disjoint = match (
            fixed_members(self.scenario, &content.publishers_from),
            fixed_members(self.scenario, &content.fetchers_from),
        ) {
            (Some(publishers), Some(fetchers)) => disjoint(&publishers, &fetchers),
            _ => false,
        };
        let taken = if are_disjoint { 0 } else { content.publishers };
        let fetchers = count(&content.fetchers_from).saturating_sub(taken);
        self.require(content.fetchers <= fetchers, table, "fetchers", || {
            format!(
                "{} fetchers are asked for, but there may be only {fetchers} of {} that do \
                     not publish",
                content.fetchers, content.fetchers_from
            )
        })
    }

    fn lookups(&self) -> Result<(), ScenarioError> {
        let lookups = self.scenario.lookup.iter().enumerate();
        lookups.into_iter().try_for_each(|(i, lookup)| {
            self.times(
                Table::nth("lookup", i),
                &[("at", lookup.at), ("within", lookup.within)],
            )
        })
    }

    /// Checks the contents and values that workloads publish, fetch, put and get.
    fn items(&self) -> Result<(), ScenarioError> {
        for (i, workload) in self.scenario.workload.iter().enumerate() {
            let table = Table::nth("workload", i);
            if matches!(&workload.what, Operation::Other(kind) if kind == LOOKUP_PEER) {
                let has_two =
                    scope_size(self.scenario, &workload.who).is_none_or(|peers| peers >= 2);
                self.require(has_two, table, "who", || {
                    "the peers of `who` look each other up: select at least two".into()
                })?;
            }
            if let Some(Item::Content(name)) = workload.what.item() {
                self.content_name(table, "content", name)?;
            }
            workload
                .what
                .popularity()
                .iter()
                .try_for_each(|popularity| self.popularity(table, &workload.what, popularity))?;
        }
        Ok(())
    }

    fn popularity(
        &self,
        table: Table<'_>,
        what: &Operation,
        popularity: &PopularitySpec,
    ) -> Result<(), ScenarioError> {
        let at =
            |is_valid, message: String| self.require(is_valid, table, "popularity", || message);
        at(
            (1..=MAX_ITEMS).contains(&popularity.items),
            format!("items must be 1 to {MAX_ITEMS}"),
        )?;
        at(
            (0.0..=10.0).contains(&popularity.exponent),
            "the exponent must be 0.0 to 10.0".into(),
        )?;
        let others = || self.scenario.workload.iter().map(|workload| &workload.what);
        let same = |other: &PopularitySpec| {
            (other.items, other.size) == (popularity.items, popularity.size)
        };
        match what {
            Operation::Put(_) | Operation::Get(_) => {
                at(
                    VALUE_SIZES.contains(&popularity.size.0),
                    format!(
                        "a value has {} to {} bytes, and not {}",
                        VALUE_SIZES.start(),
                        VALUE_SIZES.end(),
                        popularity.size.0
                    ),
                )?;
                let is_put =
                    || others().any(|other| matches!(other, Operation::Put(put) if same(put)));
                let message = "nobody puts these values: add a workload of kind \"put\" with the \
                              same items and size";
                at(
                    matches!(what, Operation::Put(_)) || is_put(),
                    message.into(),
                )
            }
            _ => {
                let bytes = u128::from(popularity.items) * u128::from(popularity.size.0);
                at(
                    bytes <= MAX_BYTES,
                    format!(
                        "items of {} are {} TiB in all: allowed are up to {}",
                        popularity.size,
                        bytes >> 40,
                        MAX_BYTES >> 40
                    ),
                )?;
                let is_published = || {
                    others().any(|other| matches!(other, Operation::Publish(Item::Popular(published)) if same(published)))
                };
                let message = "nobody publishes these items: add a workload of kind \"publish\" \
                              with the same items and size";
                at(
                    !matches!(what, Operation::Fetch(_)) || is_published(),
                    message.into(),
                )
            }
        }
    }
}

fn disjoint(a: &[PeerRange], b: &[PeerRange]) -> bool {
    let mut all: Vec<(PeerRange, bool)> = a
        .iter()
        .map(|range| (*range, true))
        .chain(b.iter().map(|range| (*range, false)))
        .collect();
    all.sort_by_key(|(range, _)| range.from);
    // Ranges of the same set may touch or overlap, so track only the furthest end of each set.
    let mut furthest_end = [0, 0];
    all.iter().all(|(range, first)| {
        let (own, other) = (usize::from(*first), usize::from(!*first));
        furthest_end[own] = furthest_end[own].max(range.to);
        range.from >= furthest_end[other]
    })
}
