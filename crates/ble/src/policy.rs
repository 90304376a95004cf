//! The connection policy: when to scan, and which devices to dial.
//!
//! The figures are those of the BitChat app for iOS, so that this device uses no more airtime and
//! connection slots than a phone does.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::backend::ScanResult;

/// Maximum number of links that this device dials.
pub(crate) const MAX_DIALLED: usize = 6;
/// Minimum interval between attempts to connect.
pub(crate) const DIAL_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout of an attempt to connect.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(8);

/// The weakest signal that is dialled while there are neighbours, in dBm.
const WEAK_RSSI: i16 = -90;

/// The outcome of a link or of a connection attempt.
#[derive(Clone, Copy)]
pub(crate) enum Outcome {
    /// The link was lost, or the attempt failed at once.
    Dropped,
    /// The device did not answer, or does not have the characteristic.
    Unresponsive,
    /// The link's MTU is too small for the mesh.
    Unusable,
}

/// Returns the duration of a scan and of the pause after it.
pub(crate) fn duty_cycle(neighbours: usize) -> (Duration, Duration) {
    let (scan, pause) = match neighbours {
        0 => (2, 0),
        1..MAX_DIALLED => (5, 10),
        _ => (3, 15),
    };
    (Duration::from_secs(scan), Duration::from_secs(pause))
}

#[derive(Default)]
pub(crate) struct Policy {
    /// The end of each device's backoff. The dial interval bounds the number of entries.
    ignored: BTreeMap<String, Instant>,
    /// Since when there has been no neighbour. `None` while there is one.
    alone_since: Option<Instant>,
}

impl Policy {
    /// Returns the devices that are worth dialling, the strongest signal first.
    pub(crate) fn rank(
        &mut self,
        now: Instant,
        mut scan_results: Vec<ScanResult>,
        neighbours: usize,
    ) -> Vec<ScanResult> {
        self.ignored.retain(|_, until| now < *until);
        self.alone_since = (neighbours == 0).then(|| self.alone_since.unwrap_or(now));
        let floor = match self.alone_since {
            None => WEAK_RSSI,
            Some(since) if now - since < Duration::from_secs(30) => -95,
            Some(_) => -100,
        };
        scan_results.retain(|scan_result| {
            let is_near =
                scan_result.is_connected || scan_result.rssi.is_some_and(|rssi| rssi >= floor);
            is_near && !self.ignored.contains_key(&scan_result.device)
        });
        scan_results.sort_by_cached_key(|scan_result| Reverse(scan_result.rssi));
        scan_results
    }

    /// Backs off from a device for a time that depends on the outcome.
    pub(crate) fn record(&mut self, now: Instant, scan_result: ScanResult, outcome: Outcome) {
        let seconds = match outcome {
            Outcome::Dropped => 3,
            Outcome::Unresponsive if scan_result.rssi.is_some_and(|rssi| rssi <= WEAK_RSSI) => 30,
            Outcome::Unresponsive => 15,
            Outcome::Unusable => 60,
        };
        let until = now + Duration::from_secs(seconds);
        self.ignored.insert(scan_result.device, until);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn heard(rssi: i16) -> ScanResult {
        ScanResult {
            device: rssi.to_string(),
            rssi: Some(rssi),
            is_connected: false,
        }
    }

    fn ranked(policy: &mut Policy, now: Instant, neighbours: usize) -> Vec<i16> {
        let scan_results = [-98, -60, -93, -90, -101, -40].map(heard).into();
        let ranked = policy.rank(now, scan_results, neighbours);
        ranked
            .iter()
            .filter_map(|scan_result| scan_result.rssi)
            .collect()
    }

    #[test]
    fn weaker_signals_are_dialled_the_longer_a_device_is_alone() {
        let mut policy = Policy::default();
        let start = Instant::now();
        let later = start + Duration::from_secs(30);
        assert_eq!(ranked(&mut policy, start, 0), [-40, -60, -90, -93]);
        assert_eq!(ranked(&mut policy, later, 0), [-40, -60, -90, -93, -98]);
        assert_eq!(ranked(&mut policy, later, 1), [-40, -60, -90]);
        assert_eq!(ranked(&mut policy, later, 0), [-40, -60, -90, -93]);
    }

    #[test]
    fn a_device_is_dialled_again_after_its_cool_down() {
        let mut policy = Policy::default();
        let start = Instant::now();
        policy.record(start, heard(-40), Outcome::Dropped);
        policy.record(start, heard(-60), Outcome::Unresponsive);
        policy.record(start, heard(-90), Outcome::Unresponsive);
        let mut after = |seconds| ranked(&mut policy, start + Duration::from_secs(seconds), 1);
        assert!(after(2).is_empty());
        assert_eq!(after(14), [-40]);
        assert_eq!(after(29), [-40, -60]);
        assert_eq!(after(30), [-40, -60, -90]);
        assert!(policy.ignored.is_empty());
    }
}
