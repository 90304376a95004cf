//! Runs applications and the test in step with the simulator.
//!
//! Virtual time advances only while every task is waiting, so computation takes no time.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use peerglass_core::{Peer, Time};
use peerglass_mail::{Event, State, endpoint};
use peerglass_sim::{Limits, Stop};
use thiserror::Error;

use super::World;
use super::sim_peer::{Input, SimPeer};
use crate::dispatcher::Action;

/// The timeout of [`World::run`].
const TIMEOUT: Duration = Duration::from_secs(60 * 24 * 3600);

pub(super) type Task = Pin<Box<dyn Future<Output = ()>>>;

/// The future given to [`World::run`] did not complete within 60 simulated days.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error(
    "the future did not complete within 60 simulated days: it awaits an event that never occurs"
)]
pub struct Stuck;

/// A waker that records whether its task has been woken.
struct Flag(AtomicBool);

impl Wake for Flag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// An application's task.
pub(super) struct Running {
    pub(super) peer: Peer,
    task: Task,
    flag: Arc<Flag>,
}

impl World {
    /// Advances the simulation until `test` completes, and returns its result.
    ///
    /// # Errors
    ///
    /// Fails if it has not completed after 60 simulated days.
    pub fn run<T>(&mut self, test: impl Future<Output = T>) -> Result<T, Stuck> {
        self.run_within(TIMEOUT, test).ok_or(Stuck)
    }

    /// Like [`World::run`], but returns `None` after `lasting`.
    pub fn run_within<T>(&mut self, lasting: Duration, test: impl Future<Output = T>) -> Option<T> {
        let mut test = std::pin::pin!(test);
        let flag = Arc::new(Flag(AtomicBool::new(true)));
        let waker = Waker::from(Arc::clone(&flag));
        let end = self.sim.now() + lasting;
        while self.sim.now() < end {
            if flag.0.swap(false, Ordering::Relaxed)
                && let Poll::Ready(output) = test.as_mut().poll(&mut Context::from_waker(&waker))
            {
                return Some(output);
            }
            // If an application wakes the test, no time may pass before the test runs.
            let was_woken = flag.0.load(Ordering::Relaxed);
            self.poll();
            if was_woken || !flag.0.load(Ordering::Relaxed) {
                self.step(end);
            }
        }
        None
    }

    /// Advances the simulation by `lasting`.
    pub fn run_for(&mut self, lasting: Duration) {
        let end = self.sim.now() + lasting;
        while self.sim.now() < end || self.is_busy() {
            self.poll();
            self.step(end);
        }
    }

    fn is_busy(&self) -> bool {
        self.running
            .iter()
            .any(|running| running.flag.0.load(Ordering::Relaxed))
    }

    /// Executes the applications' calls or, if they are all waiting, the next event.
    fn step(&mut self, end: Time) {
        let had_calls = self.take_calls();
        if had_calls || self.is_busy() {
            self.sim.run_until(self.sim.now());
            return self.deliver_events();
        }
        let wake = self.wakes.first_key_value().map(|((at, _), _)| *at);
        let until = wake.map_or(end, |wake| wake.min(end));
        let limits = Limits { until, events: 1 };
        if self.sim.run(limits) == Stop::Idle {
            // Time passes even if no peer is running.
            self.sim.run_until(until);
        }
        while let Some(wake) = self.wakes.first_entry()
            && wake.key().0 <= self.sim.now()
        {
            // The caller may have gone.
            let _ = wake.remove().send(());
        }
        self.deliver_events();
    }

    fn poll(&mut self) {
        if self.is_busy()
            && let Some(order) = &mut self.order
        {
            order.shuffle(&mut self.running);
        }
        let mut finished = Vec::new();
        for (at, running) in self.running.iter_mut().enumerate() {
            if running.flag.0.swap(false, Ordering::Relaxed) {
                let waker = Waker::from(Arc::clone(&running.flag));
                if running
                    .task
                    .as_mut()
                    .poll(&mut Context::from_waker(&waker))
                    .is_ready()
                {
                    finished.push(at);
                }
            }
        }
        for at in finished.into_iter().rev() {
            drop(self.running.remove(at));
        }
    }

    /// Passes the applications' calls to their peers. Returns whether there were any.
    pub(super) fn take_calls(&mut self) -> bool {
        let now = self.sim.now();
        let mut any = false;
        let mut stopped = Vec::new();
        for (peer, program) in (0..).map(Peer).zip(&mut self.programs) {
            let Some((dispatcher, calls)) = &mut program.dispatcher else {
                continue;
            };
            while let Ok(call) = calls.try_recv() {
                any = true;
                match dispatcher.handle(call) {
                    Action::Command(command) => {
                        let known = self.sim.command_at(now, peer, command.into());
                        debug_assert!(known.is_ok(), "each program has a peer");
                    }
                    Action::Wake(after, reply) => {
                        self.sleep_count += 1;
                        self.wakes.insert((now + after, self.sleep_count), reply);
                    }
                    Action::Now(reply) => drop(reply.send(now.since(Time::ZERO))),
                    Action::Metrics(reply) => {
                        let text = self.sim.peer(peer).and_then(|SimPeer { endpoint, .. }| {
                            let mail = endpoint.mail();
                            let samples = endpoint.samples();
                            let contacts = mail.contacts(now, self.topology.config(peer).announce);
                            self.counts
                                .of(peer, |all| all.text(mail.waiting(), &contacts, &samples))
                        });
                        drop(reply.send(text.unwrap_or_default()));
                    }
                    Action::AnonymitySets(reply) => drop(reply.send(Vec::new())),
                    // Simulated dials have no reasons to report.
                    Action::Failures(_, reply) => drop(reply.send(Vec::new())),
                    Action::Nothing => {}
                    Action::Stop => stopped.push(peer),
                }
            }
        }
        for peer in stopped {
            self.command(peer, Input::Leave);
            // Apply the peer's earlier calls before it stops.
            self.sim.run_until(now);
            self.deliver_events();
            // This is a clean shutdown, so detach the peer's `Net` handles from the failure reason
            // that `kill` sets.
            self.programs[peer.index()].end = Arc::default();
            self.kill(peer);
        }
        any
    }

    /// Passes the peers' events to their applications.
    pub(super) fn deliver_events(&mut self) {
        for (peer, event) in self.collector.take() {
            self.counts.of(peer, |metrics| metrics.count(&event));
            if let endpoint::Event::Mail(Event::Progress { to, id, state }, _) = &event
                && *state == State::Delivered
            {
                self.delivered.push((peer, *to, *id, self.sim.now()));
            }
            if let Some((dispatcher, _)) = &mut self.programs[peer.index()].dispatcher {
                dispatcher.on_event(event);
            }
        }
    }

    pub(super) fn spawn(&mut self, peer: Peer, task: Task) {
        let flag = Arc::new(Flag(AtomicBool::new(true)));
        self.running.push(Running { peer, task, flag });
    }
}
