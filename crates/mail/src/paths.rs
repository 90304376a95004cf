//! Paths to one person, measured, and the choice between them.
//!
//! Everybody has paths of their own: that the LAN is good for the person beside me says nothing of
//! the one abroad. For each message:
//!
//! 1. **Filter.** What is marked private goes by private carriers only. A path that has failed three
//!    times in a row rests, for 15 seconds at first.
//! 2. **Tier.** Direct before relayed; a better tier is taken at once. Or, if that is wanted, the first
//!    carrier of a list before the second.
//! 3. **Time.** Within a tier, the path that should take the least: the bytes by the measured rate,
//!    and the round trip, as often as it takes by the measured loss.
//! 4. **Stay.** Nothing changes for less than a quarter and 20 ms, seen three times, and not twice
//!    in 20 seconds.
//!
//! Every change is a step in the records, with what it was decided by.

use core::time::Duration;

use peerglass_core::{Peer, Time, backoff};

use crate::talk::Config;

/// The carrier number of routes.
pub(crate) const ROUTE: u8 = u8::MAX;
/// Paths to one person at most.
const MOST: usize = 12;
/// What a new measurement counts in a moving average.
const NEW: f64 = 0.3;
/// So many failures in a row, and a path rests.
const FAILURES: u32 = 3;
const FIRST_REST: Duration = Duration::from_secs(15);
const LONGEST_REST: Duration = Duration::from_secs(600);
/// No change of carrier within this time after the last, unless the old one is gone.
const STAY: Duration = Duration::from_secs(20);
/// Another path has to be better so often before it is taken.
const SEEN_BETTER: u8 = 3;

/// A way to reach somebody: an address at a carrier.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Path {
    /// The number of the carrier.
    pub carrier: u8,
    /// The handle of the address.
    pub peer: Peer,
}

/// Returns whether a carrier number stands for routes.
pub(crate) const fn is_route(carrier: u8) -> bool {
    carrier == ROUTE
}

/// What was measured of a path.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Measured {
    /// Which.
    pub path: Path,
    /// When something last came by it.
    pub heard: Option<Time>,
    /// How long an answer takes. `None`: there was none yet.
    pub rtt: Option<Duration>,
    /// Which part of what is sent is answered.
    pub success: f64,
    /// Bytes a second. `None`: there was nothing large enough.
    pub rate: Option<f64>,
    failures: u32,
    /// It is not used before.
    rests_until: Time,
    rest: Duration,
    /// Whether its link has closed or the contact has said goodbye, since it was last heard.
    pub(crate) is_gone: bool,
    /// Whether an authenticated parcel has come by it.
    is_proven: bool,
}

impl Measured {
    fn new(path: Path) -> Self {
        Self {
            path,
            heard: None,
            rtt: None,
            success: 1.0,
            rate: None,
            failures: 0,
            rests_until: Time::ZERO,
            rest: FIRST_REST,
            is_gone: false,
            is_proven: false,
        }
    }

    /// Returns whether the path is used only if there is no other.
    fn rests(&self, now: Time) -> bool {
        self.is_gone || self.rests_until > now
    }

    /// How long a message of so many bytes should take, in seconds.
    fn expected(&self, bytes: usize, config: &Config) -> f64 {
        let typical = config
            .carrier(self.path.carrier)
            .map(|carrier| carrier.typical);
        let rtt = self.rtt.or(typical).unwrap_or(Duration::from_secs(1));
        let sending = self.rate.map_or(0.0, |rate| bytes as f64 / rate.max(1.0));
        sending + rtt.as_secs_f64() / self.success.max(0.05)
    }
}

/// What a message asks of its path.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Wish {
    pub(crate) bytes: usize,
    pub(crate) is_private: bool,
    /// Not this one.
    pub(crate) except: Option<Path>,
    /// Nor the paths whose bit is set, in the order of [`Paths::iter`].
    pub(crate) barred: u64,
}

/// A change of the path that is used, for the records.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Change {
    pub(crate) to: Measured,
    pub(crate) from: Option<Path>,
    pub(crate) why: &'static str,
}

/// All known paths to one person.
#[derive(Clone, Debug, Default)]
pub(crate) struct Paths {
    known: Vec<Measured>,
    chosen: Option<Path>,
    changed: Time,
    better: u8,
}

impl Paths {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Measured> {
        self.known.iter()
    }

    fn get(&mut self, path: Path) -> Option<&mut Measured> {
        self.known.iter_mut().find(|known| known.path == path)
    }

    /// Somebody may be there. Whoever was never heard gives way.
    pub(crate) fn learn(&mut self, path: Path) {
        if self.get(path).is_some() {
            return;
        }
        if self.known.len() >= MOST {
            let known = self.known.iter().enumerate();
            let last = known.min_by_key(|(_, known)| (known.heard, u32::MAX - known.failures));
            let Some((last, _)) = last else { return };
            self.known.remove(last);
        }
        self.known.push(Measured::new(path));
    }

    /// Removes a path, such as a route that was withdrawn.
    pub(crate) fn forget(&mut self, path: Path) {
        self.known.retain(|known| known.path != path);
    }

    /// Somebody seems to be there.
    pub(crate) fn seen(&mut self, path: Path, now: Time) {
        self.learn(path);
        if let Some(known) = self.get(path) {
            known.heard = Some(now);
            known.is_gone = false;
        }
    }

    /// Something came by this path that nobody else can have sent, or it is the only sign of life.
    pub(crate) fn heard(&mut self, path: Path, now: Time) {
        self.learn(path);
        if let Some(known) = self.get(path) {
            known.heard = Some(now);
            known.is_gone = false;
            known.failures = 0;
            known.rests_until = Time::ZERO;
        }
    }

    /// Notes that a parcel which is no replay has come by this path. The first one replaces the
    /// contact's other addresses at that carrier until they are heard again: a connection that has
    /// died with its machine looks open for a minute.
    pub(crate) fn prove(&mut self, path: Path) {
        let is_new =
            (self.get(path)).is_some_and(|it| !core::mem::replace(&mut it.is_proven, true));
        if is_new && !is_route(path.carrier) {
            let others = self.known.iter_mut().filter(|it| it.path != path);
            (others.filter(|it| it.is_proven && it.path.carrier == path.carrier))
                .for_each(|it| it.is_gone = true);
        }
    }

    /// Returns whether the contact was reached, and all of those paths are known to be gone.
    pub(crate) fn are_closed(&self) -> bool {
        let mut used = self.known.iter().filter(|it| it.heard.is_some()).peekable();
        used.peek().is_some() && used.all(|it| it.is_gone)
    }

    /// Returns the path that plain messages have taken last.
    pub(crate) const fn chosen(&self) -> Option<Path> {
        self.chosen
    }

    /// What was sent by this path was answered; after how long, if that is clear.
    pub(crate) fn answered(&mut self, path: Path, rtt: Option<Duration>) {
        let Some(known) = self.get(path) else { return };
        known.success += NEW * (1.0 - known.success);
        known.rest = FIRST_REST;
        if let Some(rtt) = rtt {
            self.measure(path, rtt);
        }
    }

    /// Adds a sample to the path's smoothed round trip.
    pub(crate) fn measure(&mut self, path: Path, rtt: Duration) {
        if let Some(known) = self.get(path) {
            let old = known.rtt.unwrap_or(rtt).as_secs_f64();
            let mean = old + NEW * (rtt.as_secs_f64() - old);
            known.rtt = Some(Duration::from_secs_f64(mean));
        }
    }

    /// Returns that estimate, on which all timeouts are based.
    pub(crate) fn rtt(&self, path: Path) -> Option<Duration> {
        self.known.iter().find(|known| known.path == path)?.rtt
    }

    /// So many bytes came through in this time.
    pub(crate) fn carried(&mut self, path: Path, bytes: usize, took: Duration) {
        if let Some(known) = self.get(path) {
            let new = bytes as f64 / took.as_secs_f64().max(1e-6);
            known.rate = Some(known.rate.map_or(new, |old| old + NEW * (new - old)));
        }
    }

    /// What was sent by this path was not answered in time.
    pub(crate) fn failed(&mut self, path: Path, now: Time) {
        let Some(known) = self.get(path) else { return };
        known.success -= NEW * known.success;
        known.failures += 1;
        if known.failures >= FAILURES {
            known.rests_until = now + known.rest;
            known.rest = backoff::delay(known.rest, 1, LONGEST_REST);
            known.failures = 0;
        }
    }

    /// Avoids a path until `time`, or until a parcel comes by it.
    pub(crate) fn rest_until(&mut self, path: Path, time: Time) {
        if let Some(known) = self.get(path) {
            known.rests_until = known.rests_until.max(time);
        }
    }

    /// The carrier says that nobody is there.
    pub(crate) fn lost(&mut self, path: Path, now: Time) {
        if let Some(known) = self.get(path) {
            known.failures = FAILURES;
            known.is_gone = true;
        }
        self.failed(path, now);
    }

    /// Closes the paths other than routes that were last heard at a time that `is_old`.
    pub(crate) fn close_direct(&mut self, is_old: impl Fn(Time) -> bool) {
        for known in self
            .known
            .iter_mut()
            .filter(|it| !is_route(it.path.carrier))
        {
            known.is_gone |= known.heard.is_some_and(&is_old);
        }
    }

    /// Notes that the contact has said goodbye.
    pub(crate) fn close(&mut self) {
        self.known.iter_mut().for_each(|known| known.is_gone = true);
    }

    /// Notes that a silent contact is back on a private path. Its plain paths have had no answer,
    /// and must not carry what its return sets off.
    pub(crate) fn close_plain(&mut self, config: &Config) {
        let plain = self
            .known
            .iter_mut()
            .filter(|it| !config.is_private(it.path));
        plain.for_each(|known| known.is_gone = true);
    }

    /// Whether what is private can go now.
    pub(crate) fn has_private(&self, now: Time, config: &Config) -> bool {
        self.known.iter().any(|known| {
            config.is_private(known.path) && known.heard.is_some() && known.rests_until <= now
        })
    }

    /// The path for a message, and whether that is another than before. Paths that rest are taken
    /// if there is no other.
    pub(crate) fn choose(
        &mut self,
        wish: Wish,
        now: Time,
        config: &Config,
    ) -> Option<(Path, Option<Change>)> {
        let best = |resting: bool| {
            let fits = |known: &&Measured| {
                let carrier = config.carrier(known.path.carrier);
                carrier.is_some_and(|carrier| carrier.is_private || !wish.is_private)
                    && known.heard.is_some()
                    && wish.except != Some(known.path)
                    && known.rests(now) == resting
            };
            let cost = |known: &Measured| {
                let expected = known.expected(wish.bytes, config);
                (config.rank(known.path.carrier), expected)
            };
            let all = self.known.iter().enumerate();
            let all = all
                .filter_map(|(at, known)| (wish.barred >> at & 1 == 0).then_some(known))
                .filter(fits)
                .map(|known| (cost(known), *known));
            all.min_by(|((a, x), _), ((b, y), _)| a.cmp(b).then(x.total_cmp(y)))
        };
        let is_special = wish.is_private || wish.except.is_some() || wish.barred != 0;
        let Some(((rank, expected), best)) = best(false) else {
            let ((_, _), last) = best(true).filter(|_| wish.except.is_none())?;
            return Some((last.path, None));
        };
        if is_special || Some(best.path) == self.chosen {
            self.better = if is_special { self.better } else { 0 };
            return Some((best.path, None));
        }
        let current = self
            .known
            .iter()
            .find(|known| Some(known.path) == self.chosen);
        let current = current.filter(|known| !known.rests(now));
        let why = match current {
            None if self.chosen.is_some() => "the last one is gone",
            None => "it is the first",
            Some(current) => {
                let took = current.expected(wish.bytes, config);
                let is_better = expected < took * 0.75 && expected + 0.02 < took;
                if config.rank(current.path.carrier) != rank {
                    "it is more direct"
                } else {
                    self.better = if is_better {
                        self.better.saturating_add(1)
                    } else {
                        0
                    };
                    if self.better < SEEN_BETTER || now < self.changed + STAY {
                        return Some((current.path, None));
                    }
                    "it is faster"
                }
            }
        };
        let change = Change {
            to: best,
            from: self.chosen,
            why,
        };
        (self.chosen, self.changed, self.better) = (Some(best.path), now, 0);
        Some((best.path, Some(change)))
    }

    /// Returns the timeout of an acknowledgement, which may also wait for the receiver's disk.
    pub(crate) fn patience(&self, path: Path, config: &Config) -> Duration {
        self.timeout_from(Duration::from_secs(1), path, config)
    }

    /// Returns the timeout of a `GOT`, which is sent at once.
    pub(crate) fn timeout(&self, path: Path, config: &Config) -> Duration {
        self.timeout_from(Duration::from_millis(100), path, config)
    }

    fn timeout_from(&self, least: Duration, path: Path, config: &Config) -> Duration {
        match self.rtt(path) {
            Some(rtt) => (rtt * 4).clamp(least, Duration::from_secs(60)),
            None => config
                .carrier(path.carrier)
                .map_or(Duration::from_secs(10), |carrier| carrier.patience),
        }
    }

    /// How long to wait before another path is tried as well.
    pub(crate) fn hedge(&self, path: Path, config: &Config) -> Duration {
        match self.rtt(path) {
            Some(rtt) => (rtt * 2).max(Duration::from_millis(250)),
            None => self.patience(path, config) / 2,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::talk::{Carrier, Tier};

    const LAN: Path = Path {
        carrier: 0,
        peer: Peer(1),
    };
    const RELAY: Path = Path {
        carrier: 1,
        peer: Peer(2),
    };
    const OTHER: Path = Path {
        carrier: 2,
        peer: Peer(3),
    };

    fn config() -> Config {
        let carrier = |name: &str, tier, is_private| Carrier {
            is_private,
            ..Carrier::new(name, tier)
        };
        Config {
            carriers: vec![
                carrier("lan", Tier::Direct, false),
                carrier("relay", Tier::Relayed, true),
                carrier("other", Tier::Direct, false),
            ],
            ..Config::default()
        }
    }

    fn choose(paths: &mut Paths, secs: u64, wish: Wish) -> Option<(Path, Option<&'static str>)> {
        let chosen = paths.choose(wish, Time::from_secs(secs), &config());
        chosen.map(|(path, change)| (path, change.map(|change| change.why)))
    }

    #[test]
    fn a_direct_path_is_taken_at_once_and_left_at_once_when_it_is_gone() {
        let (mut paths, wish) = (Paths::default(), Wish::default());
        paths.learn(LAN);
        assert_eq!(choose(&mut paths, 0, wish), None, "nobody was heard there");
        paths.heard(RELAY, Time::ZERO);
        assert_eq!(
            choose(&mut paths, 0, wish),
            Some((RELAY, Some("it is the first")))
        );
        paths.heard(LAN, Time::ZERO);
        assert_eq!(
            choose(&mut paths, 1, wish),
            Some((LAN, Some("it is more direct")))
        );
        assert_eq!(choose(&mut paths, 1, wish), Some((LAN, None)));
        (0..3).for_each(|_| paths.failed(LAN, Time::from_secs(2)));
        assert_eq!(
            choose(&mut paths, 2, wish),
            Some((RELAY, Some("the last one is gone")))
        );
        paths.heard(LAN, Time::from_secs(3));
        assert_eq!(
            choose(&mut paths, 3, wish),
            Some((LAN, Some("it is more direct")))
        );
    }

    #[test]
    fn a_faster_path_of_the_same_tier_has_to_prove_it() {
        let (mut paths, wish) = (Paths::default(), Wish::default());
        for (path, millis) in [(LAN, 100), (OTHER, 90)] {
            paths.heard(path, Time::ZERO);
            paths.answered(path, Some(Duration::from_millis(millis)));
        }
        paths.chosen = Some(LAN);
        for secs in 30..99 {
            assert_eq!(
                choose(&mut paths, secs, wish),
                Some((LAN, None)),
                "10 ms are little"
            );
        }
        (0..9).for_each(|_| paths.answered(OTHER, Some(Duration::from_millis(10))));
        let chosen = [100, 101, 102].map(|secs| choose(&mut paths, secs, wish));
        assert_eq!(
            chosen,
            [
                Some((LAN, None)),
                Some((LAN, None)),
                Some((OTHER, Some("it is faster")))
            ]
        );
    }

    #[test]
    fn what_is_private_never_takes_another_path() {
        let mut paths = Paths::default();
        paths.heard(LAN, Time::ZERO);
        let private = Wish {
            is_private: true,
            ..Wish::default()
        };
        assert_eq!(choose(&mut paths, 0, private), None);
        paths.heard(RELAY, Time::ZERO);
        assert_eq!(choose(&mut paths, 0, private), Some((RELAY, None)));
        assert_eq!(choose(&mut paths, 0, Wish::default()).unwrap().0, LAN);
    }

    #[test]
    fn the_order_of_a_list_counts_more_than_what_is_measured_if_that_is_wanted() {
        let mut paths = Paths::default();
        for (path, millis) in [(RELAY, 900), (OTHER, 1)] {
            paths.heard(path, Time::ZERO);
            paths.answered(path, Some(Duration::from_millis(millis)));
        }
        let is_ordered = true;
        for (config, expected) in [
            (config(), OTHER),
            (
                Config {
                    is_ordered,
                    ..config()
                },
                RELAY,
            ),
        ] {
            let chosen = paths.choose(Wish::default(), Time::ZERO, &config);
            assert_eq!(chosen.unwrap().0, expected);
        }
    }

    #[test]
    fn fifty_dead_addresses_do_not_push_out_a_living_one() {
        let mut paths = Paths::default();
        paths.heard(LAN, Time::ZERO);
        for peer in 10..60 {
            paths.learn(Path {
                carrier: 0,
                peer: Peer(peer),
            });
        }
        assert_eq!(paths.iter().count(), MOST);
        assert_eq!(choose(&mut paths, 0, Wish::default()).unwrap().0, LAN);
    }
}
