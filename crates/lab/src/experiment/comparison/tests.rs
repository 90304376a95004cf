use peerglass_core::Rng;

use super::*;

#[test]
fn pairing_detects_a_difference_that_independent_samples_hide() {
    // Networks differ by a factor of ten, the variants by 10 %.
    let mut rng = Rng::new(1);
    let first: Vec<f64> = (0..10).map(|_| 1.0 + 9.0 * rng.unit()).collect();
    let noisy = first.iter().map(|value| value * (1.1 + 0.01 * rng.unit()));
    let found = against(&first, &noisy.collect::<Vec<_>>(), 0.95, Intervals::Student);
    assert!(found.differs() && found.is_ratio, "{found:?}");
    assert!(
        (1.09..1.12).contains(&found.low) && found.high < 1.12,
        "{found:?}"
    );
}

#[test]
fn intervals_have_their_stated_coverage_in_long_tier() {
    let mut rng = Rng::new(7);
    let mut student = 0;
    let mut bootstrap = 0;
    for _ in 0..1000 {
        let first: Vec<f64> = (0..20).map(|_| 10.0 + rng.normal()).collect();
        let second: Vec<f64> = first
            .iter()
            .map(|v| v - 20.0 + 0.5 * rng.normal())
            .collect();
        let holds = |intervals| {
            let found = against(&first, &second, 0.95, intervals);
            u32::from((found.low..=found.high).contains(&-20.0))
        };
        student += holds(Intervals::Student);
        bootstrap += holds(Intervals::Bootstrap);
    }
    for held in [student, bootstrap] {
        assert!((930..=970).contains(&held), "{held} of 1000");
    }
}

#[test]
fn differences_between_non_adjacent_variants_are_reported() {
    // Adjacent means differ by 3, and the standard deviation is 4.
    let mut rng = Rng::new(5);
    let seeds: Vec<Vec<Option<f64>>> = (0..12)
        .map(|_| {
            let value = |at: usize| 50.0 + 3.0 * at as f64 + 4.0 * rng.normal();
            (0..5).map(value).map(Some).collect()
        })
        .collect();
    let found = cell(&seeds, 5, (0.95, Intervals::Student), 1);
    let order: Vec<usize> = found.order.iter().map(|place| place.variant).collect();
    assert_eq!(order, [0, 1, 2, 3, 4]);
    assert!(found.order.iter().all(|place| !place.is_more), "{found:?}");
    assert!(!found.apart.is_empty(), "{found:?}");
    let column = |at: usize| seeds.iter().filter_map(|seed| seed[at]).collect::<Vec<_>>();
    for (less, more) in found.apart {
        let found = against(&column(less), &column(more), 0.995, Intervals::Student);
        assert!(less + 1 < more && found.differs() && found.low > 1.0);
    }
}

#[test]
fn runs_without_a_value_are_counted() {
    let seeds = [Some(1.0), None, Some(1.5), Some(2.0)].map(|value| vec![Some(3.0), value]);
    let found = cell(&seeds, 2, (0.95, Intervals::Student), 1);
    let runs: Vec<usize> = found.means.iter().map(|mean| mean.runs).collect();
    assert_eq!(
        (found.runs, runs, found.against[0].runs),
        (4, vec![4, 3], 3)
    );
    let column = |at: usize| [0, 2, 3].map(|seed: usize| seeds[seed][at].unwrap_or_default());
    let alone = against(&column(0), &column(1), 0.95, Intervals::Student);
    assert_eq!(found.against[0].needed, (alone.needed * 4).div_ceil(3));
    let equal = [Some(3.0), None, Some(3.0)].map(|value| vec![Some(3.0), value]);
    let found = cell(&equal, 2, (0.95, Intervals::Student), 1);
    assert_eq!(
        found.against[0].to_string(),
        "the same in each of the 2 runs that both have it in"
    );
}

#[test]
fn noise_is_not_significant_and_the_needed_runs_are_reported() {
    let mut rng = Rng::new(3);
    let mut draw = || (0..10).map(|_| 5.0 + rng.normal()).collect::<Vec<f64>>();
    let found = against(&draw(), &draw(), 0.95, Intervals::Student);
    assert!(!found.differs(), "{found:?}");
    assert!(found.needed > 10, "{found:?}");
    assert!(found.to_string().starts_with("no significant difference"));
}

#[test]
fn the_advised_runs_detect_five_percent_four_times_in_five_in_long_tier() {
    let mut rng = Rng::new(9);
    // Ratios and differences, with few and with many runs.
    for (spread, is_ratio) in [(0.03, true), (0.1, true), (0.1, false)] {
        let mut test = |runs: u64| {
            let (first, second): (Vec<f64>, Vec<f64>) = (0..runs)
                .map(|_| match (spread * rng.normal(), is_ratio) {
                    (noise, true) => (1.0, 1.05 * libm::exp(noise)),
                    (noise, false) => (-1.0, -0.95 + noise),
                })
                .unzip();
            against(&first, &second, 0.95, Intervals::Student)
        };
        let advised = test(20_000).needed;
        let detected = (0..500).filter(|_| test(advised).differs()).count();
        assert!(
            (380..=455).contains(&detected),
            "{detected} of 500 with {advised} runs"
        );
    }
    assert_eq!(
        (runs_needed(1e9, 0.95), runs_needed(f64::NAN, 0.95)),
        (0, 0)
    );
}

/// Heavy tails, zeros and missing values make means and paired tests disagree.
#[test]
fn an_order_never_contradicts_an_interval() {
    let mut rng = Rng::new(2);
    let mut against_the_means = 0;
    for _ in 0..60 {
        let kinds: Vec<(f64, usize)> = (0..4).map(|_| (0.1 + rng.unit(), rng.index(4))).collect();
        let mut value = |&(usual, kind): &(f64, usize)| match (kind, rng.chance(0.08)) {
            (1, true) => Some(40.0 * usual),
            (2, true) => Some(0.0),
            (3, true) => None,
            _ => Some(usual * (1.0 + 0.1 * rng.unit())),
        };
        let seeds: Vec<Vec<Option<f64>>> = (0..60)
            .map(|_| kinds.iter().map(&mut value).collect())
            .collect();
        let found = cell(&seeds, 4, (0.95, Intervals::Student), 1);
        let place = |variant| found.order.iter().position(|one| one.variant == variant);
        for (other, against) in (1..).zip(&found.against) {
            let direction = against.direction();
            assert!(
                direction.is_eq() || place(other).cmp(&place(0)) == direction,
                "{found:?}"
            );
        }
        let neighbours = found.order.windows(2).filter(|two| two[1].is_more);
        let claims = neighbours.map(|two| (two[0].variant, two[1].variant));
        for (less, more) in claims.chain(found.apart.iter().copied()) {
            let pairs = seeds.iter().filter_map(|seed| seed[less].zip(seed[more]));
            let (first, second): (Vec<f64>, Vec<f64>) = pairs.unzip();
            let test = against(&first, &second, 0.95, Intervals::Student);
            assert!(test.low > f64::from(u8::from(test.is_ratio)), "{found:?}");
            against_the_means += u32::from(found.means[less].mean > found.means[more].mean);
        }
    }
    assert!(against_the_means > 5, "only {against_the_means} hard cases");
}

#[test]
fn a_bootstrap_with_too_few_differing_runs_reports_no_difference() {
    let mut seeds = vec![vec![Some(1.0), Some(1.0)]; 20];
    seeds[3][1] = Some(2.0);
    let found = cell(&seeds, 2, (0.95, Intervals::Bootstrap), 1);
    assert!(found.means[1].low.is_nan() && !found.against[0].differs());
    assert!(found.against[0].to_string().contains("too few runs differ"));
}
