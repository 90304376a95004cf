//! The account as the logger gets it. Unlike a metric, it outlasts its peer.

use std::cell::Cell;

use peerglass_net::Net;

thread_local!(static DROPS: Cell<Drops> = Cell::default());

/// Numbers of dropped publications.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Drops {
    pub(super) all: usize,
    /// Those that may have arrived all the same.
    unconfirmed: usize,
}

impl Drops {
    /// Returns those that were logged on this thread since the last call.
    pub(super) fn take() -> Self {
        DROPS.take()
    }

    /// Returns whether they explain this many publications that have not arrived.
    pub(super) fn accounts_for(self, missing: usize) -> bool {
        (self.all - self.unconfirmed..=self.all).contains(&missing)
    }
}

/// Counts what a publisher drops.
pub(super) fn count_drops(net: &Net) {
    net.on_log(|_, line| count(line));
}

/// Counts what a subscriber drops, unless its publisher counts that too.
pub(super) fn count_discards(net: &Net) {
    net.on_log(|_, line| {
        if line.contains("reason=unsubscribed") {
            count(line);
        }
    });
}

fn count(line: &str) {
    if let Some((before, after)) = line.split_once(" count=") {
        let digits = after.split([' ', ':', ')']).next().unwrap();
        let (count, mut drops) = (digits.parse::<usize>().unwrap(), DROPS.get());
        drops.all += count;
        drops.unconfirmed += count * usize::from(before.ends_with("unconfirmed"));
        DROPS.set(drops);
    }
}
