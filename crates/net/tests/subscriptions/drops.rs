//! Counts of dropped publications, parsed from the log. Unlike metrics, they outlive the peer.

use std::cell::{Cell, RefCell};

use peerglass_net::Net;

thread_local!(static DROPS: Cell<Drops> = Cell::default());
thread_local!(static LINES: RefCell<Vec<String>> = RefCell::default());

/// Numbers of dropped publications.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Drops {
    pub(super) all: usize,
    /// The number of those publications that may have arrived nevertheless.
    unconfirmed: usize,
}

impl Drops {
    /// Returns the drops logged on this thread since the last call.
    pub(super) fn take() -> Self {
        DROPS.take()
    }

    /// Returns whether these drops explain `missing` publications that have not arrived.
    pub(super) fn accounts_for(self, missing: usize) -> bool {
        (self.all - self.unconfirmed..=self.all).contains(&missing)
    }
}

/// Counts the publications that a publisher drops.
pub(super) fn count_drops(net: &Net) {
    net.on_log(|_, line| count(line));
}

/// Counts the publications that a subscriber drops, unless its publisher counts them too.
pub(super) fn count_discards(net: &Net) {
    net.on_log(|_, line| {
        if line.contains("reason=unsubscribed") {
            count(line);
        }
    });
}

/// Keeps the lines of a peer's log for [`take_lines`].
pub(super) fn keep_lines(net: &Net) {
    net.on_log(|level, line| LINES.with_borrow_mut(|it| it.push(format!("{level}: {line}"))));
}

/// Returns the lines of this thread since the last call, each after its level.
pub(super) fn take_lines() -> String {
    LINES.take().join("\n")
}

fn count(line: &str) {
    if let Some((before, after)) = line.split_once(" count=") {
        let digits = after.split([' ', ':', ')']).next().unwrap();
        let count = digits.parse::<usize>().unwrap();
        let mut drops = DROPS.get();
        drops.all += count;
        drops.unconfirmed += count * usize::from(before.ends_with("unconfirmed"));
        DROPS.set(drops);
    }
}
