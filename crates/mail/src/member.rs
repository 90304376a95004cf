//! The state of a member of a group, and the last sighting from which it follows.
//!
//! ```text
//!   present ──its paths close, or it stops answering──▶ away ──absent for `life`──▶ expired
//!      ▲                                                │ ▲                           │
//!      └──────────────── it is heard ───────────────────┘ └─── any member hears it ───┘
//! ```
//!
//! A member that is present gets jobs, calls and turns in queue groups. One that is away gets copies
//! for its durable subscriptions, which friends hold too. One that has expired gets no new copies,
//! and blocks nothing. Outside a group, no contact expires.

use core::time::Duration;

use peerglass_core::Time;

use crate::config::Config;

/// The last sighting of a contact. It has no dates, so peers need no common clock to compare two.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sighting {
    /// The time since the contact was heard.
    pub(crate) age: Duration,
    /// The part of `age` in which an observer was running, and so could have heard the contact.
    pub(crate) absence: Duration,
}

impl Sighting {
    /// Stands for a member that this peer has not heard. Its absence begins now, unless another
    /// member knows better.
    pub(crate) const UNKNOWN: Self = Self {
        age: Duration::MAX,
        absence: Duration::ZERO,
    };

    /// Combines what two observers know: the later sighting, and the shorter downtime.
    pub(crate) fn merge(self, other: Self, config: &Config) -> Self {
        // Transit makes a sighting look younger. Passing it back and forth must not renew it.
        let is_later = other.age.saturating_add(config.announce) < self.age;
        let age = if is_later { other.age } else { self.age };
        let downtime = |it: Self| it.age.max(age).saturating_sub(it.absence);
        let absence = age.saturating_sub(downtime(self).min(downtime(other)));
        Self { age, absence }
    }

    pub(crate) fn is_expired(self, config: &Config) -> bool {
        // A present member may be heard only once in a few announcements.
        self.absence >= config.life.max(config.announce * 4)
    }

    /// Returns whether the difference is worth a write to the disk, or a message.
    pub(crate) fn differs(self, other: Self, config: &Config) -> bool {
        let step = (config.life / 64).max(config.announce);
        self.is_expired(config) != other.is_expired(config)
            || self.age.abs_diff(other.age) > step
            || !self.is_expired(config) && self.absence.abs_diff(other.absence) > step
    }
}

/// A [`Sighting`] as its observer keeps it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LastSeen {
    pub(crate) date: Time,
    pub(crate) absence: Duration,
}

impl LastSeen {
    pub(crate) fn new(sighting: Sighting, today: Time) -> Self {
        Self {
            date: today - sighting.age,
            absence: sighting.absence,
        }
    }

    pub(crate) fn sighting(self, today: Time) -> Sighting {
        Sighting {
            age: today.since(self.date),
            absence: self.absence,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    proptest! {
        /// Each observer has a timeline of hours, the latest first: whether it ran, and heard.
        #[test]
        fn merging_counts_only_hours_in_which_someone_ran_and_no_one_has_heard_since(
            timelines in any::<[[bool; 24]; 2]>(),
            heard in [0..24_usize, 0..24_usize],
        ) {
            let hours = |count: usize| HOUR * count as u32;
            let [one, other] = [0, 1].map(|at| Sighting {
                age: hours(heard[at]),
                absence: hours(timelines[at][..heard[at]].iter().filter(|ran| **ran).count()),
            });
            let merged = one.merge(other, &Config::default());
            let latest = heard[0].min(heard[1]);
            let watched = (0..latest).filter(|hour| timelines[0][*hour] || timelines[1][*hour]);
            prop_assert_eq!(merged, other.merge(one, &Config::default()));
            prop_assert_eq!(merged.age, hours(latest));
            prop_assert!(merged.absence <= hours(watched.count()));
            let later = if heard[0] < heard[1] { one } else { other };
            prop_assert!(merged.absence >= later.absence);
        }
    }
}
