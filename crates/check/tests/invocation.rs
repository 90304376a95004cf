//! A system can make the order of asks across peers a part of the state.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use peerglass_check::{Event, Limits, Outcome, System, View, explore};

/// Three peers with one ask each. Each notes how many were asked before it.
struct Counting;

impl System for Counting {
    type State = ();
    type Message = ();
    type Timer = ();
    type Told = usize;
    type Error = Infallible;

    fn peers(&self) -> usize {
        3
    }

    fn asks(&self, _peer: usize) -> usize {
        1
    }

    fn handle(
        &self,
        _peer: usize,
        _state: Option<&()>,
        _now: Duration,
        _event: Event<'_, Self>,
    ) -> Result<Vec<Outcome<Self>>, Infallible> {
        Ok(vec![Outcome {
            state: (),
            sent: Vec::new(),
            timers: Vec::new(),
            told: Vec::new(),
        }])
    }

    fn invocation(
        &self,
        _peer: usize,
        _ask: usize,
        told: &mut dyn Iterator<Item = &usize>,
    ) -> Option<usize> {
        Some(told.count())
    }

    fn survivor(&self, _peer: usize, _state: &()) -> Result<Option<()>, Infallible> {
        Ok(None)
    }
}

#[test]
fn every_order_of_asks_is_a_state_of_its_own() {
    let mut orders = BTreeSet::new();
    let mut invariant = |peers: &[View<'_, Counting>]| {
        let places = peers.iter().map(|peer| peer.told.first().copied());
        orders.extend(places.collect::<Option<Vec<_>>>());
        Ok(None)
    };
    let explored = explore(
        &Counting,
        &Limits::default(),
        &mut invariant,
        None,
        &mut |_| Ok(true),
    );
    assert!(explored.is_ok());
    let all = [
        [0, 1, 2],
        [0, 2, 1],
        [1, 0, 2],
        [1, 2, 0],
        [2, 0, 1],
        [2, 1, 0],
    ];
    assert_eq!(orders, all.map(Vec::from).into());
}
