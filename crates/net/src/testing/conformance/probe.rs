//! [`Probe`]: one transport under test, with its wake-ups and the duration of its calls.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use super::{Rule, Violation};
use crate::{Address, Signal, Transport};

/// The longest median duration of a call. The median ignores a busy machine's occasional stalls.
const SLOW: Duration = Duration::from_millis(20);
/// The minimum number of calls for a meaningful median.
const SAMPLES: usize = 5;
/// The number of consecutive polls after which a transport is taken to spin.
const SPIN: usize = 10_000;

/// The durations of a transport's calls, by name. Shared with the watchdog.
#[derive(Clone, Default)]
pub(super) struct Calls(Arc<Mutex<Timings>>);

#[derive(Default)]
struct Timings {
    finished: BTreeMap<String, Vec<Duration>>,
    current: Option<(&'static str, Instant)>,
}

impl Calls {
    pub(super) fn time<T>(&self, name: &'static str, call: impl FnOnce() -> T) -> T {
        let start = Instant::now();
        self.lock().current = Some((name, start));
        let result = call();
        self.lock().current = None;
        self.add(name, start.elapsed());
        result
    }

    pub(super) fn add(&self, name: &str, lasted: Duration) {
        let finished = &mut self.lock().finished;
        finished.entry(name.to_owned()).or_default().push(lasted);
    }

    /// Returns the call that is running or has panicked, and its start.
    pub(super) fn current(&self) -> Option<(&'static str, Instant)> {
        self.lock().current
    }

    pub(super) fn check_current(&self, limit: Duration) -> Result<(), Violation> {
        match self.current() {
            Some((name, start)) if start.elapsed() > limit => {
                Err(Rule::NonBlocking.broken(format!(
                    "`{name}` has not returned for {limit:?}: wait in a task or thread instead"
                )))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn check(&self) -> Result<(), Violation> {
        for (name, durations) in &mut self.lock().finished {
            durations.sort_unstable();
            let median = durations[durations.len() / 2];
            if durations.len() >= SAMPLES && median > SLOW {
                return Err(Rule::NonBlocking.broken(format!(
                    "`{name}` typically holds its thread for {median:.0?}, which stalls the peer: \
                     use non-blocking I/O or another thread"
                )));
            }
        }
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, Timings> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A waker that records a wake-up, and unparks the suite's thread.
struct ThreadWaker {
    is_woken: AtomicBool,
    thread: Thread,
}

impl Wake for ThreadWaker {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::SeqCst);
        self.thread.unpark();
    }
}

pub(super) struct Probe {
    transport: Box<dyn Transport>,
    calls: Calls,
    thread_waker: Arc<ThreadWaker>,
    has_room: bool,
    /// The reason for the latest failure that the transport reported.
    pub(super) failure: Option<String>,
}

impl Probe {
    pub(super) fn new(transport: Box<dyn Transport>, calls: &Calls) -> Self {
        let thread_waker = ThreadWaker {
            is_woken: AtomicBool::new(true),
            thread: thread::current(),
        };
        Self {
            transport,
            calls: calls.clone(),
            thread_waker: Arc::new(thread_waker),
            has_room: false,
            failure: None,
        }
    }

    /// Returns whether the transport was ready to send when it was last polled.
    pub(super) fn has_room(&self) -> bool {
        self.has_room
    }

    /// Returns whether the transport accepted the frame.
    pub(super) fn send(&mut self, to: &Address, frame: Vec<u8>) -> bool {
        let sent = self.calls.time("send", || self.transport.send(to, frame));
        // The driver polls a transport after it has used it.
        self.wake();
        sent.map_err(|why| self.failure = Some(why)).is_ok()
    }

    pub(super) fn wake(&self) {
        Arc::clone(&self.thread_waker).wake();
    }

    /// Polls the transport for as long as it is woken, and returns its signals.
    pub(super) fn drain(&mut self) -> Result<Vec<Signal>, Violation> {
        let waker = Waker::from(Arc::clone(&self.thread_waker));
        let cx = &mut Context::from_waker(&waker);
        let mut signals = Vec::new();
        for _ in 0..SPIN {
            if !self.thread_waker.is_woken.swap(false, Ordering::SeqCst) {
                return Ok(signals);
            }
            if let Poll::Ready(signal) = self.calls.time("poll", || self.transport.poll(cx)) {
                self.note_failure(&signal);
                signals.push(signal);
                self.wake();
            }
            let room = self
                .calls
                .time("poll_ready", || self.transport.poll_ready(cx));
            self.has_room = room.is_ready();
        }
        Err(Rule::NonBlocking.broken(
            "`poll` never becomes idle: without news, return `Pending` and do not wake the task",
        ))
    }

    fn note_failure(&mut self, signal: &Signal) {
        match signal {
            Signal::Down(why) => self.failure = Some(why.clone()),
            Signal::Lost(address) => {
                let take = || self.transport.take_failure(address);
                let failure = self.calls.time("take_failure", take);
                let failure = failure.map(|why| why.to_string());
                self.failure = failure.or_else(|| Some(format!("{address} is lost")));
            }
            _ => {}
        }
    }
}
