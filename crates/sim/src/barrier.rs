//! [`Barrier`]: where threads wait for each other after a window.
//!
//! A window often takes less time than the system needs to wake a thread, so a thread spins first.
//! Where that keeps failing, the other threads have no core, and it sleeps at once for a while. It
//! never yields: on a busy machine, that gives a whole time slice away in every window.

use std::hint::spin_loop;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Condvar, Mutex, PoisonError};

/// Some hundred microseconds: longer than it takes to wake a thread, or one sleep would cause the
/// next.
const SPINS: u32 = 1 << 13;
/// After this many sleeps in a row, threads stop spinning.
const ATTEMPTS: usize = 4;
/// After this many, they try again.
const PERIOD: usize = 128;

/// A reusable barrier. It has its own cache line, on which the waiting threads spin.
#[derive(Default)]
#[repr(align(128))]
pub(crate) struct Barrier {
    /// The calls of [`Barrier::wait`] so far.
    arrivals: AtomicUsize,
    sleepers: AtomicUsize,
    /// The sleeps since spinning last succeeded.
    sleeps: AtomicUsize,
    lock: Mutex<()>,
    woken: Condvar,
}

impl Barrier {
    /// Returns when all `threads` have called it equally often.
    pub(crate) fn wait(&self, threads: usize) {
        let arrival = self.arrivals.fetch_add(1, SeqCst);
        let all = (arrival / threads + 1) * threads;
        let lock = || self.lock.lock().unwrap_or_else(PoisonError::into_inner);
        if arrival + 1 == all {
            if self.sleepers.load(SeqCst) > 0 {
                // A sleeper holds the lock from its last check until it sleeps.
                drop(lock());
                self.woken.notify_all();
            }
            return;
        }
        let is_closed = || self.arrivals.load(SeqCst) < all;
        let sleeps = self.sleeps.load(SeqCst);
        let spins = if sleeps % PERIOD < ATTEMPTS { SPINS } else { 0 };
        for _ in 0..spins {
            if !is_closed() {
                if sleeps > 0 {
                    self.sleeps.store(0, SeqCst);
                }
                return;
            }
            spin_loop();
        }
        self.sleeps.fetch_add(1, SeqCst);
        self.sleepers.fetch_add(1, SeqCst);
        drop(self.woken.wait_while(lock(), |()| is_closed()));
        self.sleepers.fetch_sub(1, SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_thread_passes_before_all_have_arrived_even_if_the_others_sleep() {
        const THREADS: usize = 3;
        let (barrier, count) = (Barrier::default(), AtomicUsize::new(0));
        let rounds = |is_late: bool| {
            for round in 1..=20 {
                while is_late && round == 10 && barrier.sleepers.load(SeqCst) < THREADS - 1 {
                    std::thread::yield_now();
                }
                count.fetch_add(1, SeqCst);
                barrier.wait(THREADS);
                assert!((round * THREADS..(round + 1) * THREADS).contains(&count.load(SeqCst)));
            }
        };
        std::thread::scope(|scope| {
            for thread in 0..THREADS {
                scope.spawn(move || rounds(thread == 0));
            }
        });
    }
}
