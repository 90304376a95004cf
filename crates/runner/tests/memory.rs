//! The estimated memory of a checkpoint, against what copying it allocates.

use peerglass_core::Time;
use peerglass_lab::Scenario;
use peerglass_lab::repeat::Repeatable;
use peerglass_record::Focus;
use peerglass_trace::{Capture, Off};
use test_support::allocations::Counting;

use crate::scenarios::small;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

#[test]
fn the_estimate_is_within_a_factor_of_four() {
    // In a small network, the empty queue would be most of the memory.
    let large = ["files", "swim", "chord", "can", "epidemic"].map(|name| small(name, 200, ""));
    let long = ["leader", "proof-of-work", "messages"].map(|name| {
        let file = format!("{}/../../labs/{name}.toml", env!("CARGO_MANIFEST_DIR"));
        Scenario::load_about(file.as_ref(), peerglass_catalog::protocols()).unwrap()
    });
    for scenario in large.iter().chain(&long).step_by(test_support::sized(3, 1)) {
        let repeatable = Repeatable::new(scenario, 1, Capture::Full).unwrap();
        let mut run = repeatable.unwrap().start(Focus::All).unwrap();
        run.advance(Off, 50_000, Time::MAX);
        let allocated = ALLOCATOR.measure(|| drop(run.checkpoint().unwrap()));
        let ratio = run.memory() as f64 / allocated as f64;
        println!(
            "{:?}: {ratio:.2}",
            scenario.protocol.as_ref().map(|it| it.name())
        );
        assert!((0.25..4.0).contains(&ratio));
    }
}
