use peerglass_core::protocol::PROGRESS_INTERVAL;

use super::*;
use crate::tests::leaf;

const MIB: u32 = 1 << 20;

/// Transfers `blocks` blocks from a source of `rate` bytes per second, with a full window. Returns
/// the link, the end time and the number of missed deadlines.
fn busy(rate: u64, latency: Duration, blocks: u32) -> (Link, Time, u32) {
    let config = Config::default();
    let mut now = Time::ZERO;
    let mut link = Link::new(now, &config);
    let mut next = 0;
    let mut late = 0;
    let mut sent = Time::ZERO;
    for _ in 0..blocks {
        while link.is_free() {
            link.request(leaf(next), 1, now, &config);
            next += 1;
        }
        let first = *link.requests().next().unwrap();
        sent = sent.max(first.at + latency) + transfer_time(u64::from(MIB), rate);
        if link.deadline(&config).unwrap() < sent {
            late += 1;
        }
        now = now.max(sent);
        link.delivered(&first.cid, MIB, now, &config);
    }
    (link, now, late)
}

#[test]
fn a_fast_source_gets_the_whole_window_and_a_slow_one_little() {
    assert_eq!(
        busy(400 << 20, Duration::from_micros(100), 300).0.window(),
        64
    );
    assert!(busy(1 << 20, Duration::from_millis(20), 100).0.window() <= 3);
}

#[test]
fn the_estimate_matches_the_actual_rate() {
    let (link, ..) = busy(10 << 20, Duration::from_millis(1), 100);
    let rate = link.estimator.rate().unwrap() as f64 / f64::from(10 << 20);
    assert!((0.9..1.1).contains(&rate), "{rate}");
}

#[test]
fn blocks_queued_behind_others_on_a_slow_link_are_not_late() {
    assert_eq!(busy(200 << 10, Duration::from_millis(50), 100).2, 0);
}

#[test]
fn all_wants_of_a_silent_source_time_out_soon() {
    let config = Config::default();
    let (mut link, now, _) = busy(100 << 20, Duration::from_millis(1), 100);
    link.request(leaf(1000), 1, now, &config);
    let deadline = link.deadline(&config).unwrap();
    assert!(
        deadline.since(now) < Duration::from_secs(2),
        "{:?}",
        deadline.since(now)
    );
    let (late, silent) = link.late(deadline, &config);
    assert!(silent);
    assert_eq!(late.len(), link.requests().len());
}

#[test]
fn blocks_that_come_twice_keep_a_slow_source_from_being_late_but_not_for_ever() {
    let config = Config::default();
    let mut link = Link::new(Time::ZERO, &config);
    link.request(leaf(0), 1, Time::ZERO, &config);
    for repeats in 1..300 {
        link.delivered(&leaf(1), MIB, Time::from_secs(170), &config);
        assert_eq!(link.receiving(0, Time::from_secs(200)), repeats < 255);
    }
}

#[test]
fn a_block_that_trickles_in_is_not_late_until_it_stops_or_never_ends() {
    let config = Config::default();
    let mut link = Link::new(Time::ZERO, &config);
    assert!(!link.receiving(0, Time::ZERO), "nothing is asked of it");
    link.request(leaf(0), 1, Time::ZERO, &config);
    for now in (5..180).step_by(5).map(Time::from_secs) {
        assert_eq!(link.late(now, &config), (vec![], false));
        assert!(link.receiving(0, now));
    }
    assert!(!link.receiving(0, Time::from_secs(180)));
    let end = Time::from_secs(185);
    assert_eq!(link.deadline(&config), Some(end));
    assert_eq!(link.late(end, &config), (vec![leaf(0)], true));
}

#[test]
fn a_slow_block_is_overdue_soon_after_it_stops_growing() {
    let config = Config::for_streams();
    let (mut link, mut now, _) = busy(100 << 10, Duration::from_millis(50), 10);
    let is_overdue = |link: &Link, now| {
        let links = Links::from([(Peer(1), link.clone())]);
        link.is_overdue(0, &LinkStats::of(&links, now, &config))
    };
    for report in 1..4 {
        now += PROGRESS_INTERVAL;
        assert!(link.receiving(report * (50 << 10), now));
    }
    assert!(!is_overdue(&link, now + Duration::from_secs(2)));
    assert!(is_overdue(&link, now + Duration::from_secs(3)));
}

#[test]
fn the_window_doubles_each_round_trip_even_if_all_its_blocks_come_at_once() {
    let config = Config::for_streams();
    let mut link = Link::new(Time::ZERO, &config);
    let mut next = 0;
    for (round, window) in (1..).zip([16, 32, 64]) {
        let asked = next;
        while link.is_free() {
            link.request(leaf(next), 1, Time::from_millis(100 * (round - 1)), &config);
            next += 1;
        }
        for number in asked..next {
            link.delivered(&leaf(number), 2000, Time::from_millis(100 * round), &config);
        }
        assert_eq!(link.window(), window);
    }
}

#[test]
fn a_block_whose_reports_have_no_byte_count_is_not_overdue() {
    let config = Config::for_streams();
    let (mut link, mut now, _) = busy(10 << 20, Duration::from_millis(1), 10);
    for _ in 0..40 {
        now += PROGRESS_INTERVAL;
        let links = Links::from([(Peer(1), link.clone())]);
        assert!(!link.is_overdue(0, &LinkStats::of(&links, now, &config)));
        assert!(link.receiving(0, now));
    }
}

#[test]
fn a_block_that_others_may_have_starved_is_overdue_later() {
    let config = Config {
        outstanding_bytes: Some(256 << 10),
        ..Config::default()
    };
    // The block of peer 0 stalls after a second, and the others continue at `rate`.
    let is_overdue = |others: u32, rate: u64, seconds: u32| {
        let now = Time::ZERO + Duration::from_secs(seconds.into());
        let links = Links::from_iter((0..=others).map(|peer| {
            let mut link = Link::new(Time::ZERO, &config);
            link.learn_size(&leaf(peer), MIB.into());
            link.request(leaf(peer), 1, Time::ZERO, &config);
            for report in 1..=if peer == 0 { 2 } else { 2 * seconds } {
                let at = Time::ZERO + PROGRESS_INTERVAL * report;
                link.receiving(rate * u64::from(report) / 2, at);
            }
            (Peer(peer), link)
        }));
        links[&Peer(0)].is_overdue(0, &LinkStats::of(&links, now, &config))
    };
    assert!(is_overdue(1, 40_000, 6) && is_overdue(6, 150_000, 6));
    assert!(!is_overdue(6, 40_000, 6) && is_overdue(6, 40_000, 11));
}
