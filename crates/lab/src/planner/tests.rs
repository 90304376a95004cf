use std::collections::{BTreeMap, HashMap};

use peerglass_core::{Key, Rng};
use peerglass_kad::Name;
use peerglass_kad::validator::Validator;
use peerglass_sim::{LinkFault, LinkRule, PeerSet};
use peerglass_stack::provider_name;
use peerglass_store::{Cid, HashKind, cid_of};
use proptest::prelude::*;
use test_support::sized;

use super::*;
use crate::plan::Plan;
use crate::scenario::{Behaviour, samples};

const TEXT: &str = r#"
title = "t"
peers = 50
duration = "60 s"
[[content]]
name = "f"
size = "1 MiB"
publishers = 5
publish_at = "10 s"
fetchers = 20
fetch_at = "20 s"
fetch_within = "10 s"
[[crash]]
at = "30 s"
fraction = 0.2
"#;

fn scenario(more: &str) -> Scenario {
    Scenario::parse(&format!("{TEXT}{more}"), "x.toml".as_ref()).unwrap()
}

fn roots(scenario: &Scenario) -> Vec<Cid> {
    let libraries: u32 = scenario.libraries().iter().map(|(items, _)| items).sum();
    (0..scenario.content.len() as u32 + libraries)
        .map(|i| cid_of(0x55, HashKind::Blake3, &i.to_le_bytes()))
        .collect()
}

fn plan_of(scenario: &Scenario, seed: u64) -> Plan {
    Plan::new(scenario, seed, &roots(scenario)).unwrap()
}

fn plan(more: &str) -> Plan {
    plan_of(&scenario(more), 1)
}

/// Returns the plan's crashes and restarts as `(time, peer, is_up)`.
fn crashes_and_restarts(plan: &Plan) -> Vec<(Time, u32, bool)> {
    let of = |(at, strike): &(Time, Strike)| match strike {
        Strike::Peer {
            peer,
            what: PeerStrike::Crash,
        } => Some((*at, peer.0, false)),
        Strike::Peer {
            peer,
            what: PeerStrike::Restart { .. },
        } => Some((*at, peer.0, true)),
        _ => None,
    };
    plan.strikes.iter().filter_map(of).collect()
}

#[test]
fn publishers_and_fetchers_are_disjoint_and_of_the_requested_size() {
    let plan = plan("");
    assert_eq!(
        (plan.publishes.len(), plan.fetches.len(), plan.strikes.len()),
        (5, 20, 10)
    );
    let mut peers: Vec<Peer> = plan
        .publishes
        .iter()
        .map(|p| p.peer)
        .chain(plan.fetches.iter().map(|f| f.peer))
        .collect();
    peers.sort_unstable();
    peers.dedup();
    assert_eq!(peers.len(), 25);
}

#[test]
fn bootstrap_contacts_have_joined_earlier() {
    for (i, join) in plan("").joins.iter().enumerate() {
        assert!(
            join.contacts.iter().all(|contact| contact.index() < i),
            "peer {i} knows {:?}",
            join.contacts
        );
        assert!(i == 0 || !join.contacts.is_empty());
    }
}

#[test]
fn the_plan_depends_only_on_the_seed() {
    let scenario = scenario("");
    assert_eq!(
        format!("{:?}", plan_of(&scenario, 3)),
        format!("{:?}", plan_of(&scenario, 3))
    );
    assert_ne!(
        plan_of(&scenario, 3).publishes,
        plan_of(&scenario, 4).publishes
    );
}

#[test]
fn changing_one_fault_keeps_the_targets_of_the_others() {
    let with = |share: &str| {
        plan(&format!(
            "[[fault]]\nkind = \"slow\"\nat = \"40 s\"\neach = \"1 ms\"\nwho = {{ fraction = \
             {share} }}\n"
        ))
    };
    let crashes = |plan: &Plan| crashes_and_restarts(plan);
    assert_eq!(crashes(&with("0.1")), crashes(&with("0.9")));
    assert_eq!(with("0.1").commands.len(), plan("").commands.len());
    assert_eq!(with("0.1").publishes, plan("").publishes);
    // The fault that was changed does select a different number of peers.
    let slow = |plan: &Plan| {
        plan.strikes
            .iter()
            .filter(|(_, strike)| {
                matches!(
                    strike,
                    Strike::Peer {
                        what: PeerStrike::Slow(_),
                        ..
                    }
                )
            })
            .count()
    };
    assert_eq!((slow(&with("0.1")), slow(&with("0.9"))), (5, 45));
}

#[test]
fn a_partition_cuts_both_ways_spares_its_bridge_and_flaps() {
    let text = r#"
[[fault]]
kind = "partition"
at = "10 s"
for = "5 s"
every = "10 s"
times = 3
sides = [{ range = "0..20" }]
bridge = { range = "15..25" }
"#;
    let plan = plan(text);
    let strikes: Vec<&(Time, Strike)> = plan
        .strikes
        .iter()
        .filter(|(_, strike)| !matches!(strike, Strike::Peer { .. }))
        .collect();
    let times: Vec<u64> = strikes.iter().map(|(at, _)| at.as_secs()).collect();
    assert_eq!(times, [10, 10, 15, 15, 20, 20, 25, 25, 30, 30, 35, 35]);
    let Strike::Rule { rule, .. } = &strikes[0].1 else {
        panic!("{:?}", strikes[0])
    };
    let side = (0..15).map(Peer).collect();
    let others = (25..50).map(Peer).collect();
    assert_eq!(
        **rule,
        LinkRule {
            from: PeerSet::These(side),
            to: PeerSet::These(others),
            what: LinkFault::Cut
        }
    );
    let Strike::Rule { rule: back, .. } = &strikes[1].1 else {
        panic!("{:?}", strikes[1])
    };
    assert_eq!((&back.from, &back.to), (&rule.to, &rule.from));
}

#[test]
fn a_one_way_partition_cuts_one_way() {
    let plan = plan(
        "[[fault]]\nkind = \"partition\"\nat = \"10 s\"\none_way = true\nsides = [{ peers = [1] \
         }, { peers = [2] }]\n",
    );
    let rules: Vec<&Strike> = plan
        .strikes
        .iter()
        .map(|(_, strike)| strike)
        .filter(|strike| matches!(strike, Strike::Rule { .. }))
        .collect();
    let only = LinkRule {
        from: PeerSet::These([Peer(1)].into()),
        to: PeerSet::These([Peer(2)].into()),
        what: LinkFault::Cut,
    };
    assert_eq!(
        rules,
        [&Strike::Rule {
            number: 0,
            rule: Box::new(only)
        }]
    );
}

#[test]
fn only_peers_that_are_down_are_restarted() {
    let plan = plan(
        "[[fault]]\nkind = \"restart\"\nat = \"40 s\"\nwho = { fraction = 0.5 }\nkeep_state = \
         false\n",
    );
    let told = crashes_and_restarts(&plan);
    let down: Vec<u32> = told
        .iter()
        .filter(|(_, _, up)| !up)
        .map(|(_, peer, _)| *peer)
        .collect();
    let up: Vec<u32> = told
        .iter()
        .filter(|(_, _, up)| *up)
        .map(|(_, peer, _)| *peer)
        .collect();
    assert_eq!((down.len(), up.len()), (10, 5));
    assert!(up.iter().all(|peer| down.contains(peer)));
    assert!(plan.strikes.iter().any(|(_, strike)| matches!(
        strike,
        Strike::Peer {
            what: PeerStrike::Restart { fresh: true },
            ..
        }
    )));
}

#[test]
fn attackers_are_numbered_last_and_are_closest_to_the_key() {
    let scenario = scenario(
        "[[fault]]\nkind = \"eclipse\"\nat = \"30 s\"\ncontent = \"f\"\ncount = 20\nbehaviour \
         = \"silent\"\nfor = \"10 s\"\n",
    );
    let plan = plan_of(&scenario, 7);
    let target = provider_name(&roots(&scenario)[0]).unwrap().key();
    let nearest = (0..50)
        .map(|peer| Key::derived(7, Peer(peer)).common_prefix(target))
        .max()
        .unwrap();
    assert_eq!(plan.joins.len(), 70);
    for join in &plan.joins[50..] {
        assert!(join.key.unwrap().common_prefix(target) > nearest);
        assert!(
            join.at == Time::from_secs(30)
                && join.contacts.iter().all(|contact| contact.0 < 50)
                && !join.contacts.is_empty()
        );
    }
    let silent = |strike: &Strike| matches!(strike, Strike::Peer { peer, what: PeerStrike::Bend(Some(Behaviour::Silent)) } if peer.0 >= 50);
    assert_eq!(
        plan.strikes
            .iter()
            .filter(|(_, strike)| silent(strike))
            .count(),
        20
    );
    let gone = crashes_and_restarts(&plan)
        .into_iter()
        .filter(|(at, peer, _)| *peer >= 50 && *at == Time::from_secs(40))
        .count();
    assert_eq!(gone, 20);
}

/// Returns the fraction of time that peers are up, and the number of fault events in the plan.
fn availability(churn: &str, peers: u32, hours: u64) -> (f64, usize) {
    let text = format!(
        "title = \"t\"\npeers = {peers}\nduration = \"{hours} h\"\njoin = {{ within = \"0 s\" \
         }}\n[churn]\nfrom = \"0 s\"\n{churn}\n"
    );
    let scenario = Scenario::parse(&text, "x.toml".as_ref()).unwrap();
    let plan = plan_of(&scenario, 5);
    let end = Time::ZERO + scenario.duration.0;
    let mut since = BTreeMap::new();
    let mut down = 0.0;
    for (at, peer, up) in crashes_and_restarts(&plan) {
        if up {
            down += since
                .remove(&peer)
                .map_or(0.0, |from: Time| at.since(from).as_secs_f64())
        } else {
            since.insert(peer, at).map_or((), |_| ())
        }
    }
    down += since
        .values()
        .map(|from| end.since(*from).as_secs_f64())
        .sum::<f64>();
    (
        1.0 - down / (f64::from(peers) * scenario.duration.0.as_secs_f64()),
        plan.strikes.len(),
    )
}

#[test]
fn peers_are_up_for_the_share_of_time_that_the_means_say_from_the_first_second_on() {
    // Availability is E[up] / (E[up] + E[down]) for any distributions: 0.6824 for Weibull(0.59,
    // 41.9 min) up and 30 min down. Peers are independent, and one peer's availability over 10
    // hours has a standard deviation below 0.35. With 4,000 peers, 3.29 standard errors are below
    // 0.019.
    let downtime = "downtime = { kind = \"exponential\", mean = \"30 min\" }";
    let (share, strikes) = availability(
        &format!("session = {{ kind = \"weibull\", preset = \"flatout\" }}\n{downtime}"),
        4_000,
        10,
    );
    println!("up {share:.4} of the time, theory 0.6824; {strikes} strikes");
    assert!((share - 0.6824).abs() < 0.019, "{share}");
    // A two-hour cycle changes when peers return, but hardly how often. The tolerance is wider
    // because availability under a varying rate differs slightly from that under its mean.
    let diurnal = "diurnal = { period = \"2 h\", amplitude = 0.8 }";
    let (share, _) = availability(
        &format!(
            "session = {{ kind = \"exponential\", mean = \"30 min\" }}\n{downtime}\n{diurnal}"
        ),
        4_000,
        10,
    );
    assert!((share - 0.5).abs() < 0.05, "{share}");
}

#[test]
fn churn_plans_one_event_per_departure_and_return() {
    // A sixteenth of the peers has four times the relative standard deviation.
    let (peers, expected, slack, share_slack) = sized(
        (62_500, 156_250, 1_325, 0.008),
        (1_000_000, 2_500_000, 5_300, 0.002),
    );
    let half = "{ kind = \"exponential\", mean = \"30 min\" }";
    let (share, strikes) = availability(&format!("session = {half}\ndowntime = {half}"), peers, 1);
    println!("{strikes} strikes of {} bytes", size_of::<(Time, Strike)>());
    // Half of the peers leave immediately. Each peer then changes state every 30 min on average. A
    // million peers give 2,500,000 events, with a standard deviation below 1,600.
    assert!(strikes.abs_diff(expected) < slack, "{strikes}");
    assert!((share - 0.5).abs() < share_slack, "{share}");
}

#[test]
fn a_stream_of_arrivals_keeps_the_population_that_littles_law_says() {
    // With 10 min sessions and an arrival every 2 s, 300 of 1,000 peers are up.
    let churn = "session = { kind = \"exponential\", mean = \"10 min\" }\ninterarrival = { kind \
                 = \"exponential\", mean = \"2 s\" }";
    let (share, _) = availability(churn, 1_000, 10);
    // The number of online peers is Poisson with mean 300 and a correlation time of 10 min. Over 60
    // such intervals, 3.29 standard errors are below 0.011.
    assert!((share - 0.3).abs() < 0.011, "{share}");
}

#[test]
fn a_poisson_workload_has_as_many_operations_as_its_rate_says_and_a_fixed_one_exactly() {
    let count = |pace: &str| {
        plan(&format!("[[workload]]\nkind = \"lookup\"\n{pace}\n"))
            .lookups
            .len()
    };
    // 6,000 expected, standard deviation 77.
    assert!(
        count("rate = \"100 /s\"").abs_diff(6_000) < 255,
        "{}",
        count("rate = \"100 /s\"")
    );
    assert_eq!(
        (
            count("every = \"200 ms\""),
            count("count = 17\nfrom = \"5 s\"\nuntil = \"6 s\"")
        ),
        (300, 17)
    );
}

#[test]
fn a_library_is_published_whole_before_anything_twice_and_popular_items_are_fetched_more() {
    let library = "popularity = { exponent = 1.0, items = 10, size = \"64 KiB\" }";
    let plan = plan(&format!(
        "[[workload]]\nkind = \"publish\"\ncount = 15\nuntil = \"10 \
         s\"\n{library}\n[[workload]]\nkind = \"fetch\"\ncount = 200\nfrom = \"15 \
         s\"\n{library}\n"
    ));
    let published: Vec<usize> = plan.publishes[5..]
        .iter()
        .map(|publish| publish.content)
        .collect();
    assert_eq!(published[..10], (1..=10).collect::<Vec<_>>());
    let fetched = |item: usize| {
        plan.fetches
            .iter()
            .filter(|fetch| fetch.content == item)
            .count()
    };
    assert!(fetched(1) > fetched(10), "{} {}", fetched(1), fetched(10));
    let mut pairs: Vec<(usize, Peer)> = plan
        .fetches
        .iter()
        .map(|fetch| (fetch.content, fetch.peer))
        .collect();
    pairs.extend(
        plan.publishes
            .iter()
            .map(|publish| (publish.content, publish.peer)),
    );
    let all = pairs.len();
    pairs.sort_unstable();
    pairs.dedup();
    assert_eq!(pairs.len(), all, "nobody fetches what it has");
}

#[test]
fn every_value_is_put_before_any_is_replaced_and_later_versions_are_newer() {
    let values = "popularity = { exponent = 1.0, items = 10, size = \"64 B\" }";
    let plan = plan(&format!(
        "[[workload]]\nkind = \"put\"\ncount = 40\nfrom = \"10 s\"\nuntil = \"30 \
         s\"\n{values}\n[[workload]]\nkind = \"get\"\ncount = 200\nfrom = \"15 s\"\n{values}\n"
    ));
    let mut first: Vec<_> = plan.puts[..10].iter().map(|put| put.name.clone()).collect();
    first.sort();
    first.dedup();
    assert_eq!(
        (first.len(), plan.puts.len(), plan.gets.len()),
        (10, 40, 200)
    );
    assert!(
        plan.puts[10..].iter().all(|put| first.contains(&put.name))
            && plan.gets.iter().all(|get| first.contains(&get.name))
    );
    let of = |name: &Name| plan.gets.iter().filter(|get| get.name == *name).count();
    assert!(
        of(&plan.puts[0].name) > of(&plan.puts[9].name),
        "the first is the most popular"
    );
    let rule = crate::files::value::ChecksumValidator;
    let old = plan.puts[0].value();
    let new = plan.puts[10..]
        .iter()
        .find(|put| put.name == plan.puts[0].name)
        .unwrap()
        .value();
    assert_eq!(
        rule.select(plan.puts[0].name.bytes(), &[&old, &new], Time::ZERO),
        1
    );
}

proptest! {
    #[test]
    fn a_plan_stays_within_the_run_and_its_temporary_faults_end(seed: u64) {
        let scenario = samples::scenario(&mut Rng::new(seed));
        prop_assume!(scenario.check().is_ok());
        let plan = plan_of(&scenario, seed);
        let end = Time::ZERO + scenario.duration.0;
        prop_assert!(plan.strikes.iter().all(|(at, _)| *at <= end));
        prop_assert!(plan.strikes.is_sorted_by_key(|(at, _)| *at));
        prop_assert!(plan.commands.iter().all(|(at, peer, _)| *at <= end && peer.0 < scenario.peers));
        assert_crashes_and_restarts_alternate(&plan);
        rules_are_lifted_once(&plan, end);
        // If every fault has a duration, none is active at the end of the run.
        let faults: Vec<FaultSpec> = scenario.faults().map(|(_, fault)| fault).collect();
        if faults.iter().all(|fault| fault.lasting.is_some()) {
            assert_peer_faults_end(&plan);
        }
    }
}

/// Asserts that each peer's crashes and restarts alternate, and that none precedes its join.
fn assert_crashes_and_restarts_alternate(plan: &Plan) {
    let mut up = vec![true; plan.joins.len()];
    for (at, peer, comes) in crashes_and_restarts(plan) {
        assert_ne!(up[peer as usize], comes, "p{peer} at {at}");
        assert!(
            at >= plan.joins[peer as usize].at,
            "p{peer} at {at} is not there"
        );
        up[peer as usize] = comes;
    }
}

fn rules_are_lifted_once(plan: &Plan, end: Time) {
    let mut set = BTreeMap::new();
    for (at, strike) in &plan.strikes {
        match strike {
            Strike::Rule { number, .. } => assert!(
                set.insert(*number, *at).is_none(),
                "rule {number} is set twice"
            ),
            Strike::Lift { number } => assert!(
                set.remove(number)
                    .is_some_and(|from| from < *at && *at <= end),
                "rule {number} is lifted in vain"
            ),
            Strike::Peer { .. } => {}
        }
    }
}

fn assert_peer_faults_end(plan: &Plan) {
    let mut last = HashMap::new();
    for (_, strike) in &plan.strikes {
        if let Strike::Peer { peer, what } = strike
            && !matches!(
                what,
                PeerStrike::Crash | PeerStrike::Restart { .. } | PeerStrike::Freeze(_)
            )
            && plan.joins[peer.index()].key.is_none()
        {
            last.insert((peer.0, std::mem::discriminant(what)), what);
        }
    }
    let over = |what: &PeerStrike| match what {
        PeerStrike::Slow(each) => each.is_zero(),
        PeerStrike::Clock { drift, .. } => drift.abs() < 1e-6,
        PeerStrike::Access(what) => what.is_none(),
        PeerStrike::Disk(what) => what.is_none(),
        PeerStrike::Bend(what) => what.is_none(),
        PeerStrike::Crash | PeerStrike::Restart { .. } | PeerStrike::Freeze(_) => true,
    };
    let left: Vec<_> = last
        .into_iter()
        .filter(|(_, what)| !over(what))
        .map(|((peer, _), what)| (peer, what))
        .collect();
    assert!(left.is_empty(), "peers are left with {left:?}");
}
