//! The window against a model of a bottleneck.

use super::*;
use crate::headers::Priority;

const fn end(envelope_id: u64, unit: u32, now: Time) -> RoundEnd {
    RoundEnd {
        envelope_id,
        unit,
        sent: Some(now),
        is_delayed: false,
        lane: (Priority::Normal, true),
        may_overtake: false,
    }
}

/// The result of sending for a minute.
#[derive(Debug, Default)]
struct Usage {
    /// The share of the capacity that was used, and the share of the rounds that lost a unit.
    used: f64,
    damaged: f64,
    longest_wait: Duration,
}

/// Sends through a bottleneck whose delay is `delay(now)`, and whose queue holds `queue` bytes.
fn saturate(rate: u64, queue: u64, delay: impl Fn(Time) -> Duration) -> Usage {
    let mut congestion = Congestion::default();
    let limits = Limits::fast(1);
    let time_for = |bytes: u64| Duration::from_secs_f64(bytes as f64 / rate as f64);
    let mut now = Time::ZERO;
    let mut free = Time::ZERO;
    let mut usage = Usage::default();
    let mut answers = VecDeque::new();
    let mut envelope_id = 0;
    let mut timeout = Time::ZERO;
    while now < Time::from_secs(60) {
        while congestion.is_open(limits, now) || timeout <= now {
            let units = congestion.round(limits, now);
            congestion.send(units * UNIT, limits, now);
            congestion.mark(end(envelope_id, units as u32 - 1, now));
            usage.longest_wait = usage.longest_wait.max(free.since(now));
            let room = time_for(queue).saturating_sub(free.since(now));
            let taken = units.min(room.div_duration_f64(time_for(UNIT as u64)) as usize);
            free = free.max(now) + time_for((taken * UNIT) as u64);
            usage.used += (taken * UNIT) as f64 / (60 * rate) as f64;
            match taken == units {
                true => answers.push_back((free + delay(now), envelope_id)),
                false => usage.damaged += 1.0,
            }
            (envelope_id, timeout) = (envelope_id + 1, now + Duration::from_secs(1));
        }
        let answer = answers.front().map(|(at, _)| *at);
        let events = answer.into_iter().chain(congestion.opens_at(limits, now));
        now = events.fold(timeout, Time::min);
        if let Some((_, envelope_id)) = answers.pop_front_if(|(at, _)| *at <= now) {
            congestion.acknowledge(envelope_id, |_| true, now);
        }
    }
    usage.damaged /= envelope_id as f64;
    usage
}

#[test]
fn a_link_is_filled_and_its_queue_stays_short() {
    for rate in [125_000, 2_500_000, 12_500_000] {
        for delay in [1, 20, 100].map(Duration::from_millis) {
            let usage = saturate(rate, 1 << 30, |_| delay);
            let longest = delay / 3 + Duration::from_secs_f64(80_000.0 / rate as f64);
            assert!(
                usage.used > 0.9 && usage.longest_wait < longest,
                "{rate} B/s, {delay:?}: {usage:?}"
            );
        }
    }
}

#[test]
fn a_link_with_a_short_queue_is_filled_and_loses_little() {
    for queue in [25_000, 50_000] {
        for rate in [125_000, 2_500_000] {
            for delay in [1, 50].map(Duration::from_millis) {
                let usage = saturate(rate, queue, |_| delay);
                assert!(
                    usage.used > 0.9 && usage.damaged < 0.01,
                    "{queue} B, {rate} B/s, {delay:?}: {usage:?}"
                );
            }
        }
    }
}

#[test]
fn the_losses_of_one_window_halve_the_headroom_once() {
    let mut congestion = Congestion::default();
    let limits = Limits::fast(1);
    let mut now = Time::ZERO;
    // Each window has four rounds of four units. A lost unit stays missing in later answers.
    let lost = [14, 33, 37, 46, 49];
    for (window, halvings) in [(0, 1), (1, 1), (2, 2), (3, 3), (4, 3)] {
        let ends = [3, 7, 11, 15].map(|unit| 16 * window + unit);
        for unit in ends {
            congestion.send(4 * UNIT, limits, now);
            congestion.mark(end(0, unit, now));
        }
        now += Duration::from_millis(100);
        for end in ends {
            congestion.acknowledge(0, |unit| unit <= end && !lost.contains(&unit), now);
        }
        assert_eq!(congestion.halvings, halvings, "window {window}");
        assert!(congestion.rate(now) >= 160 * UNIT as u64 * 9 / 10);
    }
}

#[test]
fn an_answer_accounts_only_for_what_its_frame_cannot_have_overtaken() {
    // The second frame is urgent, and is answered first.
    for (is_delayed, may_overtake, in_flight, halvings) in [
        ([false, false], false, 0, 1),
        ([true, true], false, 0, 1),
        ([true, false], false, 0, 0),
        ([false, true], true, UNIT, 0),
    ] {
        let mut congestion = Congestion::default();
        for (envelope_id, priority) in [(0, Priority::Bulk), (1, Priority::Urgent)] {
            congestion.send(UNIT, Limits::fast(1), Time::ZERO);
            congestion.mark(RoundEnd {
                is_delayed: is_delayed[envelope_id as usize],
                lane: (priority, false),
                may_overtake,
                ..end(envelope_id, 0, Time::ZERO)
            });
        }
        congestion.acknowledge(1, |_| true, Time::from_millis(1));
        let found = (congestion.in_flight as usize, congestion.halvings);
        assert_eq!(found, (in_flight, halvings), "{is_delayed:?}");
        assert_eq!(congestion.has_settled(UNIT as u64), in_flight == 0);
    }
}

#[test]
fn a_path_that_becomes_longer_is_filled_again() {
    let delay = |now| Duration::from_millis(if now < Time::from_secs(5) { 5 } else { 150 });
    let usage = saturate(2_500_000, 1 << 30, delay);
    assert!(usage.used > 0.75, "{usage:?}");
}

#[test]
fn a_forgotten_envelope_leaves_the_window_and_holds_up_no_other_lane() {
    let mut congestion = Congestion::default();
    for (envelope_id, priority) in [(0, Priority::Bulk), (1, Priority::Normal)] {
        congestion.send(UNIT, Limits::fast(1), Time::ZERO);
        congestion.mark(RoundEnd {
            lane: (priority, false),
            may_overtake: true,
            ..end(envelope_id, 0, Time::ZERO)
        });
    }
    congestion.acknowledge(1, |_| true, Time::from_millis(1));
    assert!(!congestion.has_settled(2 * UNIT as u64));
    congestion.forget(0);
    assert!(congestion.has_settled(2 * UNIT as u64));
    assert_eq!((congestion.in_flight, congestion.halvings), (0, 0));
}
