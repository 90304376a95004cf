//! Every fault acts on whatever has not left its link, and bytes count as they leave.
//!
//! In every case, p0 sends p1 a burst that keeps the one limited link busy for four seconds, and a
//! fault begins between 1 s and 2 s. The expected arrivals and byte counts are computed directly.

use core::time::Duration;

use crate::common::{Sim, arrivals, heard_by, ms, send_many, world};
use peerglass_core::{Peer, Time};
use peerglass_record::{Totals, What};
use peerglass_sim::internal::InFlight;
use peerglass_sim::{
    Access, Link, LinkFault, LinkRule, Network, PeerFault, PeerSet, Stop, Transport,
};

const SIZES: [u64; 7] = [100, 16_383, 16_384, 65_535, 65_536, 1 << 20, 4 << 20];
/// In seconds: the length of the burst, the start of the fault, and the network's latency.
const BURST: f64 = 4.0;
const AT: f64 = 1.03;
const LATENCY: f64 = 0.05;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    None,
    Crash,
    /// A crash, and a restart a millisecond later.
    Restart,
    /// For two seconds.
    Freeze,
    /// To a quarter of the rate.
    Throttle,
    /// To an unlimited rate.
    Widen,
    Link(LinkFault),
}

const FAULTS: [Fault; 11] = [
    Fault::None,
    Fault::Crash,
    Fault::Restart,
    Fault::Freeze,
    Fault::Throttle,
    Fault::Widen,
    Fault::Link(LinkFault::Cut),
    Fault::Link(LinkFault::Loss(1.0)),
    Fault::Link(LinkFault::Corrupt(1.0)),
    Fault::Link(LinkFault::Duplicate(1.0)),
    Fault::Link(LinkFault::Delay(Duration::from_millis(300))),
];

#[derive(Clone, Copy, Debug)]
struct Case {
    fault: Fault,
    /// The peer of the fault, and the peer with the limited link.
    victim: u32,
    limited: u32,
    size: u64,
    count: u64,
    /// The size from which messages travel on streams.
    bulk: Option<u64>,
    is_fifo: bool,
}

fn cases() -> Vec<Case> {
    let mut cases = Vec::new();
    for (fault, size) in FAULTS
        .into_iter()
        .flat_map(|fault| SIZES.map(|size| (fault, size)))
    {
        for (victim, limited) in [(0, 0), (0, 1), (1, 0), (1, 1)] {
            for bulk in [None, Some(16 << 10), Some(64 << 10)] {
                for (count, is_fifo) in [(1, false), (16, false), (16, true)] {
                    cases.push(Case {
                        fault,
                        victim,
                        limited,
                        size,
                        count,
                        bulk,
                        is_fifo,
                    });
                }
            }
        }
    }
    cases
}

fn seconds(seconds: f64) -> Time {
    Time::ZERO + Duration::from_secs_f64(seconds)
}

impl Case {
    fn is_stream(&self) -> bool {
        self.bulk.is_some_and(|least| self.size >= least)
    }

    /// In bytes a second.
    fn rate(&self) -> f64 {
        (self.count * self.size) as f64 / BURST
    }

    fn access(&self, share: f64) -> Access {
        let mut access = Access::default();
        let link = Link::of((8.0 * self.rate() * share) as u64);
        *[&mut access.up, &mut access.down][self.limited as usize] = link;
        access
    }

    fn start(&self) -> Sim {
        let network = Network {
            bulk: self.bulk,
            ..Network::default()
        };
        let mut sim = world(1, 2, network);
        if self.is_fifo {
            sim.use_fifo_links();
        }
        let at = seconds(AT);
        let victim = Peer(self.victim);
        let limited = Peer(self.limited);
        sim.set_access(limited, self.access(1.0)).unwrap();
        let burst = send_many(Peer(1), self.count, self.size);
        sim.command_at(Time::ZERO, Peer(0), burst).unwrap();
        let lasting = Duration::from_secs(2);
        match self.fault {
            Fault::None => Ok(()),
            Fault::Crash => sim.crash_at(at, victim),
            Fault::Restart => sim.crash_at(at, victim).and_then(|()| {
                let restart = PeerFault::Restart { fresh: None };
                sim.fault_at(seconds(AT + 0.001), victim, restart)
            }),
            Fault::Freeze => sim.fault_at(at, victim, PeerFault::Freeze { lasting }),
            Fault::Throttle => {
                sim.fault_at(at, limited, PeerFault::Access(Some(self.access(0.25))))
            }
            Fault::Widen => sim.fault_at(at, limited, PeerFault::Access(Some(Access::default()))),
            Fault::Link(what) => {
                let mut sides = [PeerSet::All, PeerSet::All];
                sides[self.victim as usize] = PeerSet::of([victim]);
                let [from, to] = sides;
                sim.rule_at(at, LinkRule { from, to, what }).map(drop)
            }
        }
        .unwrap();
        sim
    }

    /// Returns whether the fault of a peer reaches the limited link. A stream has both ends.
    fn reaches_link(&self) -> bool {
        self.is_stream() || self.victim == self.limited
    }

    /// Returns when the limited link begins: packets first cross the network to a downlink.
    fn offset(&self) -> f64 {
        match self.limited == 1 && !self.is_stream() {
            true => LATENCY,
            false => 0.0,
        }
    }

    /// Returns when the limited link has done `work` seconds of the burst, if it ever does.
    fn served(&self, work: f64) -> Option<f64> {
        let due = self.offset() + work;
        match self.fault {
            _ if due < AT => Some(due),
            Fault::Crash | Fault::Restart if self.reaches_link() => None,
            Fault::Link(LinkFault::Cut | LinkFault::Loss(_)) if self.is_stream() => None,
            Fault::Freeze if self.reaches_link() => Some(due + 2.0),
            Fault::Throttle => Some(AT + 4.0 * (due - AT)),
            Fault::Widen => Some(AT),
            _ => Some(due),
        }
    }

    fn arrivals(&self) -> Vec<f64> {
        let work = (1..=self.count).map(|done| done as f64 * BURST / self.count as f64);
        let times = work.filter_map(|work| self.served(work)).flat_map(|left| {
            let arrives = left + LATENCY - self.offset();
            match (self.fault, self.victim) {
                (Fault::Crash, 1) if arrives > AT => vec![],
                (Fault::Freeze, 1) if arrives > AT => vec![arrives.max(AT + 2.0)],
                (Fault::Restart, 1) if self.is_stream() && arrives > AT => vec![],
                (Fault::Restart, 1) if (AT..AT + 0.001).contains(&arrives) => vec![],
                (Fault::Link(_), _) if left < AT => vec![arrives],
                (Fault::Link(LinkFault::Delay(extra)), _) => vec![arrives + extra.as_secs_f64()],
                (Fault::Link(LinkFault::Duplicate(_)), _) if self.is_stream() => vec![arrives],
                (Fault::Link(LinkFault::Duplicate(_)), _) => vec![arrives; 2],
                (Fault::Link(_), _) => vec![],
                _ => vec![arrives],
            }
        });
        times.collect()
    }

    /// Returns the bytes that have left p0 by `time`.
    fn bytes_left(&self, time: f64) -> f64 {
        if self.offset() > 0.0 {
            return self.rate() * BURST;
        }
        let (mut low, mut high) = (0.0, BURST);
        for _ in 0..40 {
            let middle = (low + high) / 2.0;
            match self.served(middle).is_some_and(|served| served <= time) {
                true => low = middle,
                false => high = middle,
            }
        }
        self.rate() * low
    }
}

/// Returns the bytes sent, after checking that the records give the same totals.
fn counted(sim: &Sim) -> f64 {
    let mut totals = Totals::new();
    (sim.recorder().iter()).for_each(|record| totals.observe(&record.what));
    assert_eq!(totals, *sim.totals());
    totals.all().bytes_sent as f64
}

#[test]
fn every_fault_acts_on_what_has_not_left_its_link() {
    for case in cases() {
        let mut sim = case.start();
        assert_eq!(sim.run_until_idle(10_000), Stop::Idle, "{case:?}");
        assert_eq!(sim.stats().in_flight, 0, "{case:?}");
        let found = heard_by(&sim, 1, |received| received.0.as_secs_f64());
        let expected = case.arrivals();
        // A link that changes its rate rounds to whole bytes.
        let margin = 1e-4 + 4.0 / case.rate();
        let is_near = |(found, expected): (&f64, &f64)| (found - expected).abs() <= margin;
        assert!(
            found.len() == expected.len() && found.iter().zip(&expected).all(is_near),
            "{case:?}\n{found:?}\nnot {expected:?}"
        );
        assert!(
            heard_by(&sim, 1, |received| received.2).is_sorted(),
            "{case:?}"
        );
    }
}

#[test]
fn the_count_of_bytes_is_exact_every_half_second_and_never_ahead_of_the_link() {
    for case in cases() {
        let mut sim = case.start();
        let margin = 2.0 + 1e-5 * case.rate();
        for tenth in (1..50).chain([130, 200]) {
            sim.run_until(ms(100 * tenth));
            let time = tenth as f64 / 10.0;
            let found = counted(&sim);
            let left = case.bytes_left(time);
            let (least, most) = match tenth % 5 {
                0 => (left, left),
                _ => (case.bytes_left(time - 0.5), left + 0.05 * case.rate()),
            };
            assert!(
                (least - margin..=most + margin).contains(&found),
                "{case:?}: {found} bytes at {time} s, not {left}"
            );
        }
    }
}

#[test]
fn threads_and_forks_continue_with_the_packets_in_links() {
    let cases = cases().into_iter().filter(|it| it.bulk.is_none());
    // The step shares no factor with a dimension, so the sample has each value of each.
    for case in cases.step_by(test_support::sized(5, 1)) {
        let mut sim = case.start();
        sim.run_until(ms(700));
        let mut fork = sim.clone().with_recorder(peerglass_record::Off);
        sim.run_until(ms(20_000));
        fork.run_until_on(ms(20_000), 2);
        let received = &fork.peer(Peer(1)).unwrap().received;
        assert_eq!(*received, sim.peer(Peer(1)).unwrap().received, "{case:?}");
        assert_eq!(fork.totals(), sim.totals(), "{case:?}");
    }
}

#[test]
fn nothing_leaves_a_peer_that_went_down_during_a_handshake() {
    for (crash, expected) in [(199, vec![]), (201, vec![ms(250)])] {
        let mut sim = world(1, 2, Network::default());
        sim.use_transport(Transport::Quic);
        (sim.command_at(Time::ZERO, Peer(0), send_many(Peer(1), 1, 100))).unwrap();
        sim.crash_at(ms(crash), Peer(0)).unwrap();
        sim.run_until_idle(100);
        assert_eq!(arrivals(&sim, 1), expected);
    }
}

/// A megabyte a second from p0, with room for `buffer` bytes.
fn uplink(buffer: u64) -> Sim {
    let mut network = Network::default();
    (network.access.up.rate, network.access.up.buffer) = (Some(8_000_000), buffer);
    world(1, 2, network)
}

#[test]
fn a_burst_on_a_new_connection_keeps_the_rate_of_its_uplink() {
    let mut sim = uplink(Link::BUFFER);
    sim.use_transport(Transport::Quic);
    (sim.command_at(Time::ZERO, Peer(0), send_many(Peer(1), 100, 1_000))).unwrap();
    sim.run_until_idle(1_000);
    assert_eq!(arrivals(&sim, 1), Vec::from_iter((251..=350).map(ms)));
}

#[test]
fn a_burst_whose_first_dial_is_lost_passes_its_uplink_once() {
    let mut network = Network::default();
    network.access.up.rate = Some(80_000);
    let mut sim = world(1, 2, network);
    sim.use_transport(Transport::Quic);
    crate::streams::rule(&mut sim, 0, LinkFault::Loss(0.99), [0, 20]);
    (sim.command_at(ms(1), Peer(0), send_many(Peer(1), 50, 1_000))).unwrap();
    sim.run_until_idle(10_000);
    // The dial is repeated 300 ms after the first packet has passed the uplink, in 100 ms.
    let last = ms(1 + 5000 + 100 + 300 + 200 + 50);
    assert_eq!(arrivals(&sim, 1)[49..], [last]);
}

#[test]
fn a_stream_behind_a_packet_goes_on_when_a_throttle_ends() {
    let network = Network {
        bulk: Some(16 << 10),
        ..Network::default()
    };
    let mut sim = world(1, 2, network);
    let throttle = PeerFault::Access(Some(Access::of(8_000, 8_000)));
    sim.fault_at(Time::ZERO, Peer(0), throttle).unwrap();
    for bytes in [10_000, 20_000] {
        (sim.command_at(ms(1), Peer(0), send_many(Peer(1), 1, bytes))).unwrap();
    }
    (sim.fault_at(ms(1000), Peer(0), PeerFault::Access(None))).unwrap();
    sim.run_until_idle(100);
    assert_eq!(arrivals(&sim, 1), [ms(1050); 2]);
}

#[test]
fn a_retransmission_meets_the_loss_of_its_own_time() {
    let mut sim = world(1, 2, Network::default());
    sim.use_transport(Transport::Quic);
    let from = PeerSet::All;
    let to = PeerSet::All;
    let what = LinkFault::Loss(0.9);
    let rule = sim.rule_at(ms(4990), LinkRule { from, to, what }).unwrap();
    sim.lift_at(ms(5010), rule);
    for (at, count) in [(1000, 1), (5000, 100)] {
        (sim.command_at(ms(at), Peer(0), send_many(Peer(1), count, 20_000))).unwrap();
    }
    sim.run_until_idle(1_000);
    let arrivals = arrivals(&sim, 1);
    assert!(
        arrivals.len() == 101 && arrivals[100] < ms(5400),
        "{arrivals:?}"
    );
}

#[test]
fn the_refusal_of_a_crashed_peer_takes_the_way_back() {
    let delay = LinkFault::Delay(Duration::from_secs(2));
    for (what, bulk, notice) in [
        (delay, None, vec![3100]),
        (delay, Some(1), vec![3100]),
        (LinkFault::Cut, None, vec![]),
        (LinkFault::Cut, Some(1), vec![11_000]),
    ] {
        let mut sim = world(
            1,
            2,
            Network {
                bulk,
                ..Network::default()
            },
        );
        let (from, to) = (PeerSet::of([Peer(1)]), PeerSet::All);
        sim.rule_at(ms(1), LinkRule { from, to, what }).unwrap();
        sim.crash_at(ms(1), Peer(1)).unwrap();
        (sim.command_at(ms(1000), Peer(0), send_many(Peer(1), 1, 100))).unwrap();
        sim.run_until_idle(100);
        let lost = sim.peer(Peer(0)).unwrap().lost.iter().map(|(at, _)| *at);
        assert!(lost.eq(notice.into_iter().map(ms)), "{what:?}, {bulk:?}");
    }
}

#[test]
fn a_long_freeze_takes_few_events() {
    let mut sim = uplink(Link::BUFFER);
    (sim.command_at(Time::ZERO, Peer(0), send_many(Peer(1), 1, 100_000))).unwrap();
    let lasting = Duration::from_secs(1_000_000);
    (sim.fault_at(ms(10), Peer(0), PeerFault::Freeze { lasting })).unwrap();
    assert_eq!(sim.run_until_idle(20), Stop::Idle);
    assert_eq!(arrivals(&sim, 1), [ms(150) + lasting]);
}

#[test]
fn packets_that_find_the_buffer_full_do_not_count() {
    let mut sim = uplink(3_500);
    (sim.command_at(Time::ZERO, Peer(0), send_many(Peer(1), 10, 1_000))).unwrap();
    sim.run_until_idle(100);
    assert_eq!(counted(&sim), 3_000.0);
}

#[test]
fn packets_that_hardly_wait_need_no_correction() {
    let mut sim = uplink(Link::BUFFER);
    (sim.command_at(Time::ZERO, Peer(0), send_many(Peer(1), 50, 1_000))).unwrap();
    sim.run_until_idle(1_000);
    let is_step = |what: &What| matches!(what, What::Step { .. });
    assert!(!sim.recorder().iter().any(|record| is_step(&record.what)));
    assert_eq!(counted(&sim), 50_000.0);
}

#[test]
fn packets_in_an_uplink_are_in_flight_with_their_arrivals() {
    let mut sim = uplink(Link::BUFFER);
    (sim.command_at(Time::ZERO, Peer(0), send_many(Peer(1), 3, 100_000))).unwrap();
    sim.run_until(ms(120));
    let mut due = Vec::new();
    sim.in_flight(&mut |it: InFlight<'_, _>| due.extend(it.due.map(|stamp| stamp.time)));
    due.sort();
    sim.run_until_idle(100);
    assert_eq!(due, [150, 250, 350].map(ms));
    assert_eq!(due, arrivals(&sim, 1));
}
