//! Path measurement and selection for one contact.
//!
//! Paths are measured per contact: a LAN that works well for a nearby peer says nothing about a
//! remote one. A path is selected for each message in four steps:
//!
//! 1. **Filter.** Private messages use only private transports. A path that fails three times in a
//!    row is suspended, initially for 15 seconds.
//! 2. **Tier.** Direct paths come before relayed ones, and a better tier is used at once. With
//!    `Config::is_ordered`, the order of the transports comes first.
//! 3. **Time.** Within a tier, the lowest expected delivery time wins: size / rate + RTT / success
//!    ratio.
//! 4. **Hysteresis.** A switch needs a gain of over 25 % and 20 ms, three times in a row, and at
//!    least 20 seconds since the last switch.
//!
//! Every switch is recorded as a step, with the measurements behind it.

use core::time::Duration;

use peerglass_core::internal::backoff;
use peerglass_core::{Peer, Time};

use crate::config::Config;

/// The transport number of routes.
pub(crate) const ROUTE: u8 = u8::MAX;
/// The maximum number of paths per contact.
const MAX_PATHS: usize = 12;
/// The weight of a new sample in the exponential moving averages.
const SAMPLE_WEIGHT: f64 = 0.3;
/// The number of consecutive failures after which a path is suspended.
const MAX_FAILURES: u32 = 3;
const MIN_SUSPENSION: Duration = Duration::from_secs(15);
const MAX_SUSPENSION: Duration = Duration::from_secs(600);
/// The minimum interval between a switch and the next switch to a faster path.
const MIN_SWITCH_INTERVAL: Duration = Duration::from_secs(20);
/// The number of consecutive selections in which another path must be faster before it is used.
const SWITCH_STREAK: u8 = 3;

/// A path to a peer: a transport and an address on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Path {
    /// The transport's number.
    pub carrier: u8,
    /// The handle of the address.
    pub peer: Peer,
}

/// Returns whether a transport number stands for routes.
pub(crate) const fn is_route(transport: u8) -> bool {
    transport == ROUTE
}

/// A path and its measurements.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Measured {
    /// The path.
    pub path: Path,
    /// The time when the contact last showed a sign of life on this path.
    pub heard: Option<Time>,
    /// The smoothed round-trip time. `None` before the first sample.
    pub rtt: Option<Duration>,
    /// The smoothed fraction of transmissions that were acknowledged.
    pub success: f64,
    /// The smoothed rate in bytes per second. `None` until a transfer is large enough to measure.
    pub rate: Option<f64>,
    failures: u32,
    /// The end of the path's suspension.
    suspended_until: Time,
    /// The length of the next suspension.
    suspension: Duration,
    /// Whether its link has closed or the contact has announced its shutdown, since its last sign
    /// of life.
    pub(crate) is_closed: bool,
    /// Whether an authenticated envelope has come by it.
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
            suspended_until: Time::ZERO,
            suspension: MIN_SUSPENSION,
            is_closed: false,
            is_proven: false,
        }
    }

    /// Returns whether the path is used only if there is no other.
    fn is_suspended(&self, now: Time) -> bool {
        self.is_closed || self.suspended_until > now
    }

    /// Returns the expected delivery time of a message of this size, in seconds.
    fn expected(&self, bytes: usize, config: &Config) -> f64 {
        let typical = config
            .carrier(self.path.carrier)
            .map(|transport| transport.typical);
        let rtt = self.rtt.or(typical).unwrap_or(Duration::from_secs(1));
        let sending = self.rate.map_or(0.0, |rate| bytes as f64 / rate.max(1.0));
        sending + rtt.as_secs_f64() / self.success.max(0.05)
    }
}

/// A message's constraints on path selection.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Constraints {
    pub(crate) bytes: usize,
    pub(crate) is_private: bool,
    /// A path to exclude.
    pub(crate) except: Option<Path>,
    /// A bitmask of further paths to exclude, in the order of [`Paths::iter`].
    pub(crate) excluded: u64,
}

/// A switch of the selected path, for tracing.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Change {
    pub(crate) to: Measured,
    pub(crate) from: Option<Path>,
    pub(crate) why: &'static str,
}

/// The known paths to one contact.
#[derive(Clone, Debug, Default)]
pub(crate) struct Paths {
    known: Vec<Measured>,
    chosen: Option<Path>,
    /// The time at which `chosen` last changed.
    changed: Time,
    /// The number of consecutive choices in which another path was better than `chosen`.
    faster_streak: u8,
}

impl Paths {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Measured> {
        self.known.iter()
    }

    fn get(&mut self, path: Path) -> Option<&mut Measured> {
        self.known.iter_mut().find(|known| known.path == path)
    }

    /// Adds a candidate path. If the table is full, evicts the path with the oldest sign of life.
    pub(crate) fn learn(&mut self, path: Path) {
        if self.get(path).is_some() {
            return;
        }
        if self.known.len() >= MAX_PATHS {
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

    /// Records an unauthenticated sign of life on a path.
    pub(crate) fn seen(&mut self, path: Path, now: Time) {
        self.learn(path);
        if let Some(known) = self.get(path) {
            known.heard = Some(now);
            known.is_closed = false;
        }
    }

    /// Records an authenticated envelope, or the only available sign of life, and ends any
    /// suspension of the path.
    pub(crate) fn heard(&mut self, path: Path, now: Time) {
        self.learn(path);
        if let Some(known) = self.get(path) {
            known.heard = Some(now);
            known.is_closed = false;
            known.failures = 0;
            known.suspended_until = Time::ZERO;
        }
    }

    /// Records an envelope on this path that is not a replay. The first one closes the contact's
    /// other addresses on that transport until frames arrive from them again, because the
    /// connection to a crashed machine looks open for a minute.
    pub(crate) fn prove(&mut self, path: Path) {
        let is_new =
            (self.get(path)).is_some_and(|it| !core::mem::replace(&mut it.is_proven, true));
        if is_new && !is_route(path.carrier) {
            let others = self.known.iter_mut().filter(|it| it.path != path);
            (others.filter(|it| it.is_proven && it.path.carrier == path.carrier))
                .for_each(|other| other.is_closed = true);
        }
    }

    /// Returns whether the contact has been seen on some path, and all such paths are closed.
    pub(crate) fn are_closed(&self) -> bool {
        let mut used = self.known.iter().filter(|it| it.heard.is_some()).peekable();
        used.peek().is_some() && used.all(|it| it.is_closed)
    }

    /// Returns the path that plain messages have taken last.
    pub(crate) const fn chosen(&self) -> Option<Path> {
        self.chosen
    }

    /// Records an acknowledgement, with its RTT sample if that is unambiguous.
    pub(crate) fn answered(&mut self, path: Path, rtt: Option<Duration>) {
        let Some(known) = self.get(path) else { return };
        known.success += SAMPLE_WEIGHT * (1.0 - known.success);
        known.suspension = MIN_SUSPENSION;
        if let Some(rtt) = rtt {
            self.measure(path, rtt);
        }
    }

    /// Adds a sample to the path's smoothed round trip.
    pub(crate) fn measure(&mut self, path: Path, rtt: Duration) {
        if let Some(known) = self.get(path) {
            let old = known.rtt.unwrap_or(rtt).as_secs_f64();
            let mean = old + SAMPLE_WEIGHT * (rtt.as_secs_f64() - old);
            known.rtt = Some(Duration::from_secs_f64(mean));
        }
    }

    /// Returns the smoothed RTT, on which all timeouts are based.
    pub(crate) fn rtt(&self, path: Path) -> Option<Duration> {
        self.known.iter().find(|known| known.path == path)?.rtt
    }

    /// Adds a sample to the path's smoothed rate.
    pub(crate) fn measure_rate(&mut self, path: Path, bytes: usize, took: Duration) {
        if let Some(known) = self.get(path) {
            let new = bytes as f64 / took.as_secs_f64().max(1e-6);
            known.rate = Some(
                known
                    .rate
                    .map_or(new, |old| old + SAMPLE_WEIGHT * (new - old)),
            );
        }
    }

    /// Records a timeout. Repeated timeouts suspend the path, with exponential backoff.
    pub(crate) fn failed(&mut self, path: Path, now: Time) {
        let Some(known) = self.get(path) else { return };
        known.success -= SAMPLE_WEIGHT * known.success;
        known.failures += 1;
        if known.failures >= MAX_FAILURES {
            known.suspended_until = now + known.suspension;
            known.suspension = backoff::delay(known.suspension, 1, MAX_SUSPENSION);
            known.failures = 0;
        }
    }

    /// Avoids a path until `time`, or until an envelope comes by it.
    pub(crate) fn suspend_until(&mut self, path: Path, time: Time) {
        if let Some(known) = self.get(path) {
            known.suspended_until = known.suspended_until.max(time);
        }
    }

    /// Closes and suspends a path that its transport reports as unreachable.
    pub(crate) fn lost(&mut self, path: Path, now: Time) {
        if let Some(known) = self.get(path) {
            known.failures = MAX_FAILURES;
            known.is_closed = true;
        }
        self.failed(path, now);
    }

    /// Closes the paths, except routes, whose last sign of life satisfies `is_old`.
    pub(crate) fn close_direct(&mut self, is_old: impl Fn(Time) -> bool) {
        for known in self
            .known
            .iter_mut()
            .filter(|known| !is_route(known.path.carrier))
        {
            known.is_closed |= known.heard.is_some_and(&is_old);
        }
    }

    /// Notes that the contact has announced its shutdown.
    pub(crate) fn close(&mut self) {
        self.known
            .iter_mut()
            .for_each(|known| known.is_closed = true);
    }

    /// Closes the plain paths when a silent contact returns on a private one. They were
    /// unresponsive, and must not carry the traffic that the return triggers.
    pub(crate) fn close_plain(&mut self, config: &Config) {
        let plain = self
            .known
            .iter_mut()
            .filter(|known| !config.is_private(known.path));
        plain.for_each(|known| known.is_closed = true);
    }

    /// Returns whether a private path is usable now.
    pub(crate) fn has_private(&self, now: Time, config: &Config) -> bool {
        self.known.iter().any(|known| {
            config.is_private(known.path) && known.heard.is_some() && known.suspended_until <= now
        })
    }

    /// Selects the path for a message, and returns the switch if there is one. Suspended paths are
    /// a last resort.
    pub(crate) fn choose(
        &mut self,
        constraints: Constraints,
        now: Time,
        config: &Config,
    ) -> Option<(Path, Option<Change>)> {
        let best = |suspended: bool| {
            let fits = |known: &&Measured| {
                let transport = config.carrier(known.path.carrier);
                transport.is_some_and(|transport| transport.is_private || !constraints.is_private)
                    && known.heard.is_some()
                    && constraints.except != Some(known.path)
                    && known.is_suspended(now) == suspended
            };
            let cost = |known: &Measured| {
                let expected = known.expected(constraints.bytes, config);
                (config.rank(known.path.carrier), expected)
            };
            let all = self.known.iter().enumerate();
            let all = all
                .filter_map(|(at, known)| (constraints.excluded >> at & 1 == 0).then_some(known))
                .filter(fits)
                .map(|known| (cost(known), *known));
            all.min_by(|((a, x), _), ((b, y), _)| a.cmp(b).then(x.total_cmp(y)))
        };
        let is_constrained =
            constraints.is_private || constraints.except.is_some() || constraints.excluded != 0;
        let Some(((rank, expected), best)) = best(false) else {
            let ((_, _), last) = best(true).filter(|_| constraints.except.is_none())?;
            return Some((last.path, None));
        };
        if is_constrained || Some(best.path) == self.chosen {
            self.faster_streak = if is_constrained {
                self.faster_streak
            } else {
                0
            };
            return Some((best.path, None));
        }
        let current = self
            .known
            .iter()
            .find(|known| Some(known.path) == self.chosen);
        let current = current.filter(|known| !known.is_suspended(now));
        let why = match current {
            None if self.chosen.is_some() => "the last one is gone",
            None => "it is the first",
            Some(current) => {
                let took = current.expected(constraints.bytes, config);
                let is_better = expected < took * 0.75 && expected + 0.02 < took;
                if config.rank(current.path.carrier) != rank {
                    "it is more direct"
                } else {
                    self.faster_streak = if is_better {
                        self.faster_streak.saturating_add(1)
                    } else {
                        0
                    };
                    if self.faster_streak < SWITCH_STREAK
                        || now < self.changed + MIN_SWITCH_INTERVAL
                    {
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
        (self.chosen, self.changed, self.faster_streak) = (Some(best.path), now, 0);
        Some((best.path, Some(change)))
    }

    /// Returns the timeout of an acknowledgement, which may also wait for the receiver's disk.
    pub(crate) fn ack_timeout(&self, path: Path, config: &Config) -> Duration {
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
                .map_or(Duration::from_secs(10), |transport| transport.patience),
        }
    }

    /// Returns the delay before a hedged transmission on a second path.
    pub(crate) fn hedge(&self, path: Path, config: &Config) -> Duration {
        match self.rtt(path) {
            Some(rtt) => (rtt * 2).max(Duration::from_millis(250)),
            None => self.ack_timeout(path, config) / 2,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Tier, TransportInfo};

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
        let transport = |name: &str, tier, is_private| TransportInfo {
            is_private,
            ..TransportInfo::new(name, tier)
        };
        Config {
            carriers: vec![
                transport("lan", Tier::Direct, false),
                transport("relay", Tier::Relayed, true),
                transport("other", Tier::Direct, false),
            ],
            ..Config::default()
        }
    }

    fn choose(
        paths: &mut Paths,
        secs: u64,
        constraints: Constraints,
    ) -> Option<(Path, Option<&'static str>)> {
        let chosen = paths.choose(constraints, Time::from_secs(secs), &config());
        chosen.map(|(path, change)| (path, change.map(|change| change.why)))
    }

    #[test]
    fn a_direct_path_is_taken_at_once_and_left_at_once_when_it_is_gone() {
        let mut paths = Paths::default();
        let constraints = Constraints::default();
        paths.learn(LAN);
        assert_eq!(
            choose(&mut paths, 0, constraints),
            None,
            "nobody was heard there"
        );
        paths.heard(RELAY, Time::ZERO);
        assert_eq!(
            choose(&mut paths, 0, constraints),
            Some((RELAY, Some("it is the first")))
        );
        paths.heard(LAN, Time::ZERO);
        assert_eq!(
            choose(&mut paths, 1, constraints),
            Some((LAN, Some("it is more direct")))
        );
        assert_eq!(choose(&mut paths, 1, constraints), Some((LAN, None)));
        (0..3).for_each(|_| paths.failed(LAN, Time::from_secs(2)));
        assert_eq!(
            choose(&mut paths, 2, constraints),
            Some((RELAY, Some("the last one is gone")))
        );
        paths.heard(LAN, Time::from_secs(3));
        assert_eq!(
            choose(&mut paths, 3, constraints),
            Some((LAN, Some("it is more direct")))
        );
    }

    #[test]
    fn switching_to_a_faster_path_of_the_same_tier_has_hysteresis() {
        let mut paths = Paths::default();
        let constraints = Constraints::default();
        for (path, millis) in [(LAN, 100), (OTHER, 90)] {
            paths.heard(path, Time::ZERO);
            paths.answered(path, Some(Duration::from_millis(millis)));
        }
        paths.chosen = Some(LAN);
        for secs in 30..99 {
            assert_eq!(
                choose(&mut paths, secs, constraints),
                Some((LAN, None)),
                "10 ms are little"
            );
        }
        (0..9).for_each(|_| paths.answered(OTHER, Some(Duration::from_millis(10))));
        let chosen = [100, 101, 102].map(|secs| choose(&mut paths, secs, constraints));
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
    fn a_private_message_takes_only_private_paths() {
        let mut paths = Paths::default();
        paths.heard(LAN, Time::ZERO);
        let private = Constraints {
            is_private: true,
            ..Constraints::default()
        };
        assert_eq!(choose(&mut paths, 0, private), None);
        paths.heard(RELAY, Time::ZERO);
        assert_eq!(choose(&mut paths, 0, private), Some((RELAY, None)));
        assert_eq!(
            choose(&mut paths, 0, Constraints::default()).unwrap().0,
            LAN
        );
    }

    #[test]
    fn a_configured_order_overrides_measurements() {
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
            let chosen = paths.choose(Constraints::default(), Time::ZERO, &config);
            assert_eq!(chosen.unwrap().0, expected);
        }
    }

    #[test]
    fn fifty_dead_addresses_do_not_evict_a_working_one() {
        let mut paths = Paths::default();
        paths.heard(LAN, Time::ZERO);
        for peer in 10..60 {
            paths.learn(Path {
                carrier: 0,
                peer: Peer(peer),
            });
        }
        assert_eq!(paths.iter().count(), MAX_PATHS);
        assert_eq!(
            choose(&mut paths, 0, Constraints::default()).unwrap().0,
            LAN
        );
    }
}
