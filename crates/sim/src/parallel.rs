//! Running on several threads, with the same result as on one.
//!
//! No peer can affect another sooner than the *lookahead*: the minimum latency, or the delay until
//! a sender is notified of a dead receiver, if that is shorter. All shards therefore process one
//! window of that length in parallel, and then exchange events (conservative synchronisation;
//! Fujimoto, *Parallel Discrete Event Simulation*, CACM 1990):
//!
//! ```text
//!   thread 0   ▓▓▓▓▓▓▓▓░ │ ▓▓▓▓▓▓░░░ │ …        ▓ events   ░ waiting for the others
//!   thread 1   ▓▓▓▓▓▓▓▓▓ │ ▓▓▓▓▓▓▓▓▓ │ …
//!              ├─ window ─┤ exchange
//! ```
//!
//! Events are totally ordered and each peer has its own RNG, so thread scheduling cannot affect the
//! result. A window starts at the earliest pending event, so idle time costs nothing.
//!
//! A recorded run uses one thread, because a record's number is its position in the global order.
//! The exception is a run with a `Sieve`, a filter for the records that threads collect. A run also
//! uses one thread if its lookahead is zero, or if its network has streams, which couple all peers.
//! The result is identical in every case.

use core::time::Duration;
use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Mutex, MutexGuard, PoisonError};

use peerglass_core::{Peer, Protocol, Time};
use peerglass_record::{Journal, Record, Recorder};

use crate::barrier::Barrier;
use crate::shard::{EventBatch, Executor, Shard};
use crate::show::shown_at;
use crate::window::FilteringRecorder;
use crate::world::World;
use crate::{Detection, Host, Simulation, Stop};

/// The maximum number of shards, and therefore of threads.
const MAX_SHARDS: usize = 64;

impl<P, H, R> Simulation<P, H, R>
where
    P: Protocol<Config: Send + Sync, Message: Send, Timer: Send, Command: Send, Event: Send> + Send,
    H: Host<P> + Send,
    R: Recorder,
{
    /// Runs up to and including `time` on `threads` threads. The result is that of
    /// [`Simulation::run_until`].
    pub fn run_until_on(&mut self, time: Time, threads: usize) -> Stop {
        let lookahead = self.lookahead();
        if threads <= 1 || lookahead.is_zero() {
            self.reshard(1);
            return self.run_until(time);
        }
        self.reshard(threads.next_power_of_two().min(MAX_SHARDS));
        self.run_with_actions(time, |simulation, bound| {
            simulation.run_windows(bound, lookahead, threads)
        });
        // Only events at `Time::MAX` can be left, and they are not worth a window.
        self.run_until(time)
    }

    /// Processes all events up to and including `bound`.
    fn run_windows(&mut self, bound: Time, lookahead: Duration, threads: usize) {
        let world = &self.world;
        let shards = &mut self.shards;
        let per_thread = shards.len().div_ceil(threads);
        let coordinator = Coordinator::new(
            shards.len(),
            shards.len().div_ceil(per_thread),
            bound,
            lookahead,
        );
        let mut jobs: Vec<Job<'_>> = Vec::new();
        for (thread, own_shards) in shards.chunks_mut(per_thread).enumerate() {
            let coordinator = &coordinator;
            jobs.push(Box::new(move || {
                coordinator.work(world, thread, own_shards)
            }));
        }
        run_on_threads(jobs);
        if let Some(panic) = lock(&coordinator.panic).take() {
            resume_unwind(panic);
        }
        self.record_filtered(core::mem::take(&mut *lock(&coordinator.filtered)));
        let now = self
            .shards
            .iter()
            .map(|shard| shard.now)
            .fold(self.now, Time::max);
        self.set_now(now);
    }
}

impl<P: Protocol, H: Host<P>, R: Recorder> Simulation<P, H, R> {
    /// Returns the minimum time in which one peer can affect another, or zero if the run is
    /// confined to one thread.
    #[must_use]
    pub(crate) fn lookahead(&self) -> Duration {
        let network = &self.world.network;
        if (!self.log.is_off() && self.world.record_filter.is_none()) || network.bulk.is_some() {
            return Duration::ZERO;
        }
        match network.detection {
            Detection::After(delay) => network.min_latency().min(delay),
            Detection::Never | Detection::RoundTrip => network.min_latency(),
        }
    }

    /// Redistributes peers and events over `count` shards.
    pub(crate) fn reshard(&mut self, count: usize) {
        if self.shards.len() == count {
            return;
        }
        let bits = count.ilog2();
        let old = core::mem::take(&mut self.shards);
        self.shards = (0..count as u32)
            .map(|number| Shard::new(number, bits, self.world.queue(), self.log.watches_steps()))
            .collect();
        let old_bits = old.len().ilog2();
        let mut slots: Vec<_> = old.into_iter().map(|shard| self.unpack(shard)).collect();
        for i in 0..self.world.peers as usize {
            if let Some(slot) = slots[i & ((1 << old_bits) - 1)].next() {
                self.shard_of(Peer(i as u32)).slots.push(slot);
            }
        }
    }

    /// Moves a shard's events and counts to the new shards, and returns its slots.
    fn unpack(&mut self, mut shard: Shard<P, H>) -> std::vec::IntoIter<crate::slot::Slot<P, H>> {
        while let Some((stamp, pending)) = shard.queue.pop(Time::MAX) {
            self.shard_of(Peer(stamp.dest)).queue.push(stamp, pending);
        }
        for (peer, disk) in shard.disks {
            self.shard_of(peer).disks.insert(peer, disk);
        }
        for (at, shown) in (0..).zip(shard.shown) {
            let peer = Peer(at << shard.bits | shard.number);
            let new = self.shard_of(peer);
            *shown_at(&mut new.shown, peer.index() >> new.bits) = shown;
        }
        self.reshard_links(shard.fifo);
        let first = &mut self.shards[0];
        first.totals.add(&shard.totals);
        first.counts = first.counts.add(shard.counts);
        first.panics.append(&mut shard.panics);
        self.shards
            .iter_mut()
            .for_each(|new| new.now = new.now.max(shard.now));
        shard.slots.into_iter()
    }
}

/// The work of one thread. Its type is erased, so that spawning is compiled once.
type Job<'a> = Box<dyn FnOnce() + Send + 'a>;

/// Runs each job on its own thread. The calling thread runs one of them, so that its caches and its
/// heap stay in use.
fn run_on_threads(mut jobs: Vec<Job<'_>>) {
    std::thread::scope(|scope| {
        let own = jobs.pop();
        for job in jobs {
            scope.spawn(job);
        }
        own.into_iter().for_each(|job| job());
    });
}

/// A value with a cache line of its own.
#[derive(Default)]
#[repr(align(128))]
struct Padded<T>(T);

/// The data that threads exchange at the end of a window.
struct Exchange<P: Protocol, H> {
    /// Per thread, the time of the earliest event that it holds or has sent, in nanoseconds.
    next: Vec<Padded<AtomicU64>>,
    /// Mailboxes, indexed by receiving shard and then by sending shard.
    mail: Vec<Padded<Mutex<EventBatch<P, H>>>>,
    has_panicked: AtomicBool,
}

/// The state through which threads synchronise between windows.
struct Coordinator<P: Protocol, H> {
    /// The time up to and including which events are processed.
    bound: Time,
    /// The minimum time in which one peer can affect another, and so the length of a window.
    lookahead: Duration,
    shards: usize,
    threads: usize,
    barrier: Barrier,
    /// Double-buffered: a thread fills one while a slower thread still reads the other. A window
    /// then needs one barrier instead of two.
    exchanges: [Exchange<P, H>; 2],
    /// The records that passed the record filter ([`crate::window`]).
    filtered: Mutex<Vec<Record>>,
    panic: Mutex<Option<Box<dyn Any + Send>>>,
}

impl<P: Protocol, H: Host<P>> Coordinator<P, H> {
    fn new(shards: usize, threads: usize, bound: Time, lookahead: Duration) -> Self {
        let exchange = || Exchange {
            next: (0..threads).map(|_| Padded::default()).collect(),
            mail: (0..shards * shards).map(|_| Padded::default()).collect(),
            has_panicked: AtomicBool::new(false),
        };
        Self {
            bound,
            lookahead,
            shards,
            threads,
            barrier: Barrier::default(),
            exchanges: [exchange(), exchange()],
            filtered: Mutex::default(),
            panic: Mutex::new(None),
        }
    }

    /// Runs one thread's shards, window by window, until no window is left.
    fn work(&self, world: &World<P>, thread: usize, own_shards: &mut [Shard<P, H>]) {
        let mut log = Journal::new(FilteringRecorder {
            filter: world.record_filter,
            records: Vec::new(),
        });
        let [mut exchange, mut following] = self.exchanges.each_ref();
        while let Some(end) = self.synchronise(exchange, thread, own_shards) {
            core::mem::swap(&mut exchange, &mut following);
            // A panic outside protocols and hosts ends the run. It is caught so that the other
            // threads do not wait at the barrier forever.
            let outcome = catch_unwind(AssertUnwindSafe(|| {
                for shard in &mut *own_shards {
                    Executor::new(world, shard, &mut log).process_until(end);
                }
            }));
            if let Err(panic) = outcome {
                *lock(&self.panic) = Some(panic);
                exchange.has_panicked.store(true, Relaxed);
            }
        }
        lock(&self.filtered).append(&mut log.recorder.records);
    }

    /// Exchanges the events between the shards, and returns the end of the next window, if any.
    fn synchronise(
        &self,
        exchange: &Exchange<P, H>,
        thread: usize,
        own_shards: &mut [Shard<P, H>],
    ) -> Option<Time> {
        let mut next = Time::MAX;
        for shard in &mut *own_shards {
            next = shard
                .queue
                .first()
                .map_or(next, |first| next.min(first.time));
            let boxes = exchange.mail[shard.number as usize..]
                .iter()
                .step_by(self.shards);
            for (mail, sent) in boxes
                .zip(&mut shard.outbox)
                .filter(|(_, sent)| !sent.is_empty())
            {
                next = sent
                    .iter()
                    .map(|(stamp, _)| stamp.time)
                    .fold(next, Time::min);
                // The mailbox is empty, and its allocation becomes the new outbox.
                core::mem::swap(&mut *lock(&mail.0), sent);
            }
        }
        exchange.next[thread].0.store(next.as_nanos(), Relaxed);
        self.barrier.wait(self.threads);
        for shard in own_shards {
            for mail in &exchange.mail[shard.number as usize * self.shards..][..self.shards] {
                for (stamp, pending) in lock(&mail.0).drain(..) {
                    shard.queue.push(stamp, pending);
                }
            }
        }
        let start = exchange.next.iter().map(|next| next.0.load(Relaxed)).min();
        let start = Time::from_nanos(start?);
        (start < Time::MAX && start <= self.bound && !exchange.has_panicked.load(Relaxed))
            .then(|| (start + self.lookahead - Duration::from_nanos(1)).min(self.bound))
    }
}

/// Locks a mutex and ignores poisoning. Panics are caught by `catch_unwind` and forwarded, so the
/// data is never left inconsistent.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
