//! Validation of groups, and of the scopes that select peers in other tables.

use super::Rules;
use crate::scenario::{
    ALL, DistributionSpec, FETCHERS, PUBLISHERS, ScenarioError, Scope, Start, Table, scope_size,
};

impl Rules<'_> {
    pub(super) fn groups(&self) -> Result<(), ScenarioError> {
        let groups = &self.scenario.group;
        for (i, group) in groups.iter().enumerate() {
            let table = Table::nth("group", i);
            let is_unique = ![ALL, PUBLISHERS, FETCHERS, ""].contains(&group.name.as_str())
                && groups[..i].iter().all(|other| other.name != group.name);
            self.require(is_unique, table, "name", || {
                format!(
                    "the name `{}` is taken: give the group one of its own",
                    group.name
                )
            })?;
            let key = match group.members {
                Scope::Peers(_) => "peers",
                Scope::Range(_) => "range",
                Scope::Fraction(..) => "fraction",
                Scope::Count(..) => "count",
                Scope::Group(_) => "of",
            };
            let known =
                |name: &str| name == ALL || groups[..i].iter().any(|other| other.name == name);
            let of = group.members.group();
            self.require(of.is_none_or(known), table, "of", || {
                format!(
                    "there is no group `{}` above this one: groups are made of `all` or of \
                         groups that are defined earlier",
                    of.unwrap_or_default()
                )
            })?;
            self.scope(table, key, &group.members)?;
            let empty =
                self.scenario.peers > 0 && scope_size(self.scenario, &group.members) == Some(0);
            self.require(!empty, table, key, || {
                format!("nobody is in the group `{}`: make it larger", group.name)
            })?;
        }
        Ok(())
    }

    pub(super) fn group_settings(&self) -> Result<(), ScenarioError> {
        let end = self.scenario.duration;
        for (i, settings) in self.scenario.group_settings() {
            let table = Table::nth("group", i);
            if let Some(arrivals) = settings.arrivals {
                let from = arrivals.from.unwrap_or(self.scenario.settled_at());
                self.require(from < end, table, "arrivals", || {
                    format!("arrivals begin at {from}, but the run ends at {end}: lower `from`")
                })?;
            }
            match &settings.seed_for {
                // Unlike a churn session, a constant seeding time may be zero.
                None | Some(DistributionSpec::Constant { .. }) => {}
                Some(time) => self.distribution(table, "seed_for", time, Start::Fresh)?,
            }
        }
        Ok(())
    }

    pub(super) fn bootstrap(&self) -> Result<(), ScenarioError> {
        let Some(scope) = &self.scenario.origin.population.bootstrap else {
            return Ok(());
        };
        let table = Table::only("join");
        self.scope(table, "bootstrap", scope)?;
        let why = match scope_size(self.scenario, scope) {
            None => "publishers and fetchers are chosen after the joins: name peers or a group",
            Some(0) => "`bootstrap` selects no peer: select at least one",
            Some(_) => return Ok(()),
        };
        Err(self.scenario.origin.error(table, "bootstrap", why))
    }

    /// Checks that the groups and peers in `scope` exist, and that a count does not exceed its
    /// group.
    pub(crate) fn scope(
        &self,
        table: Table<'_>,
        key: &str,
        scope: &Scope,
    ) -> Result<(), ScenarioError> {
        let peers = self.scenario.numbered_peers();
        let unknown = scope.group().filter(|name| !self.is_group(name));
        self.require(unknown.is_none(), table, key, || {
            let mut names = vec![ALL, PUBLISHERS, FETCHERS];
            names.extend(self.scenario.group.iter().map(|group| group.name.as_str()));
            format!(
                "there is no group `{}`: there are {}",
                unknown.unwrap_or_default(),
                names.join(", ")
            )
        })?;
        match scope {
            Scope::Peers(named) => {
                self.require(!named.is_empty(), table, key, || {
                    "no peer is named here: name some".into()
                })?;
                let last = named.last().copied().unwrap_or(0);
                self.require(last < peers, table, key, || no_such_peer(last, peers))
            }
            Scope::Range(range) => self.require(range.to <= peers, table, key, || {
                no_such_peer(range.to - 1, peers)
            }),
            Scope::Count(count, of) => {
                let group_size = scope_size(self.scenario, &Scope::Group(of.clone()));
                self.require(
                    group_size.is_none_or(|group_size| *count <= group_size),
                    table,
                    key,
                    || {
                        format!(
                            "{count} peers are asked for, but there are {} of {{{of}}}",
                            group_size.unwrap_or(0)
                        )
                    },
                )
            }
            Scope::Group(_) | Scope::Fraction(..) => Ok(()),
        }
    }

    fn is_group(&self, name: &str) -> bool {
        [ALL, PUBLISHERS, FETCHERS].contains(&name)
            || self.scenario.group.iter().any(|group| group.name == name)
    }
}

fn no_such_peer(peer: u32, peers: u32) -> String {
    match peers {
        0 => format!("there is no peer {peer}: there are no peers at all"),
        _ => format!(
            "there is no peer {peer}: they are numbered from 0 to {}",
            peers - 1
        ),
    }
}
