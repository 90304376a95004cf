//! Drives lookups: turns the actions of the pure iterator ([`crate::lookup`]) into requests, and
//! feeds it the responses.
//!
//! An operation is removed from the running list while it is handled, and put back unless it has
//! ended. It can thus be borrowed alongside the rest of the state. Operations beyond
//! [`Config::operations`](crate::Config::operations) are queued, and [`Kad::run_pending`] starts
//! them when others end. It uses a loop rather than recursion, because thousands may end at once
//! when there are no peers.

use std::collections::VecDeque;

use peerglass_core::describe::Step;
use peerglass_core::internal::CxExt;
use peerglass_core::{Cx, Key, Operation, Peer, PeerKeys, Time};
use smallvec::SmallVec;

use crate::Target;
use crate::event::{Event, Outcome, Report};
use crate::kad::Kad;
use crate::lookup::{Next, State};
use crate::message::{Message, Request, Response};
use crate::operation::{Job, Queued, Running, operation};
use crate::paths::Paths;
use crate::requests::{Outstanding, Purpose};

/// The number of candidates per path that each step records.
const SHOWN: usize = 20;

impl Kad {
    /// Finds the k peers closest to `target`. Ends with [`Event::Found`].
    pub fn find_node(&mut self, target: Target, cx: &mut Cx<'_, Self>) -> Operation {
        self.begin(Job::Find, target, cx.config().k, cx)
    }

    /// Starts or queues an operation. If the queue is full, ends it at once with `Outcome::Busy`.
    pub(crate) fn begin(
        &mut self,
        job: Job,
        target: Target,
        k: usize,
        cx: &mut Cx<'_, Self>,
    ) -> Operation {
        let id = self.next_operation();
        self.begin_as(id, job, target, k, cx);
        id
    }

    /// Like [`Kad::begin`], with an id from [`Kad::next_operation`].
    pub(crate) fn begin_as(
        &mut self,
        id: Operation,
        job: Job,
        target: Target,
        k: usize,
        cx: &mut Cx<'_, Self>,
    ) {
        let queued = Queued {
            number: id.number,
            job,
            target,
            k,
            requested_at: cx.now(),
        };
        if self.queued.len() >= cx.config().waiting && self.running.len() >= cx.config().operations
        {
            let running = Box::new(self.prepare(queued, cx));
            self.conclude_as(running, Outcome::Busy, cx);
        } else {
            self.queued.push_back(queued);
            self.run_pending(cx);
        }
    }

    pub(crate) fn next_operation(&mut self) -> Operation {
        self.operations = self.operations.wrapping_add(1).max(1);
        operation(self.operations)
    }

    /// Resumes lookups that the limit on outstanding requests has stalled, and starts queued
    /// operations, as far as the limits allow.
    pub(crate) fn run_pending(&mut self, cx: &mut Cx<'_, Self>) {
        if self.stalled && self.requests.len() < cx.config().outstanding {
            self.stalled = false;
            self.advance_all(cx);
        }
        while self.running.len() < cx.config().operations.max(1)
            && let Some(queued) = self.queued.pop_front()
        {
            if self.queued.is_empty() {
                // Every operation passes through the queue. Free it, or every idle peer would keep
                // half a kilobyte, even if no operation ever had to wait.
                self.queued = VecDeque::new();
            }
            let mut running = Box::new(self.prepare(queued, cx));
            self.seed(&mut running, cx);
            self.advance(running, cx);
        }
    }

    /// Creates the state of a running operation, whose lookup has no seeds yet.
    fn prepare(&self, queued: Queued, cx: &Cx<'_, Self>) -> Running {
        let Queued {
            number,
            job,
            target,
            k,
            requested_at,
        } = queued;
        let key = target.key(cx.acquaintances());
        let search = Paths::none(cx.config().shape(k));
        let deadline = cx.now() + cx.config().operation_timeout;
        Running {
            number,
            job,
            target,
            key,
            search,
            started: requested_at,
            deadline,
            requests: 0,
            answers: 0,
            failures: 0,
        }
    }

    /// Seeds the lookup of `running` with the closest contacts. Adds the peers that a join or a
    /// sweep already has and, except in a join, the bootstrap peers and lost contacts
    /// (`entry_peers`) if no contact responds.
    pub(crate) fn seed(&mut self, running: &mut Running, cx: &mut Cx<'_, Self>) {
        let config = cx.config();
        let peer_keys = cx.acquaintances();
        let me = cx.me();
        let shape = running.search.shape();
        let mut seeds = Vec::with_capacity(shape.k);
        self.table
            .closest(running.key, shape.k, me, peer_keys, &mut seeds);
        let needs_entry = seeds.is_empty() || self.is_isolated();
        if seeds.is_empty() {
            // Fall back to contacts that have failed recently.
            seeds.extend(self.table.contacts().map(|c| c.peer).take(shape.k));
        }
        match &running.job {
            Job::Join { contacts, .. } => seeds.extend(contacts),
            Job::Sweep(sweep) => seeds.extend(&sweep.near),
            _ => {}
        }
        if needs_entry && !matches!(running.job, Job::Join { .. }) {
            seeds.extend(self.entry_peers().filter(|it| !self.clients().contains(it)));
        }
        running.search = Paths::new(
            shape,
            config.paths,
            me,
            seeds,
            distances(running.key, peer_keys),
        );
        self.table.mark_refreshed(running.key, cx.now());
        boundary_step(running, cx, |step| {
            let step = step
                .named("begin")
                .with("job", running.job.name())
                .with("target", &running.target)
                .with("key", running.key);
            with_shortlist(step, running)
        });
    }

    /// Removes and returns the running operation with this number.
    pub(crate) fn take(&mut self, number: u32) -> Option<Box<Running>> {
        let at = self
            .running
            .iter()
            .position(|(running, _)| *running == number)?;
        Some(self.running.swap_remove(at).1)
    }

    /// Returns an operation to the running list.
    pub(crate) fn put_back(&mut self, running: Box<Running>) {
        self.running.push((running.number, running));
    }

    /// Sends the lookup's next queries. Ends the operation if it has finished or timed out.
    pub(crate) fn advance(&mut self, mut running: Box<Running>, cx: &mut Cx<'_, Self>) {
        if cx.now() >= running.deadline {
            return self.conclude(running, Outcome::Deadline, cx);
        }
        while !running.is_storing() {
            if self.requests.len() >= cx.config().outstanding {
                self.stalled = true;
                break;
            }
            match running
                .search
                .next(cx.now(), distances(running.key, cx.acquaintances()))
            {
                Next::Query(peer) => {
                    self.query(&mut running, peer, cx);
                    if running.search.is_full() {
                        break;
                    }
                }
                Next::Waiting => break,
                Next::Finished => return self.conclude(running, Outcome::Done, cx),
            }
        }
        self.wake_at(running.deadline, cx);
        self.put_back(running);
    }

    pub(crate) fn advance_all(&mut self, cx: &mut Cx<'_, Self>) {
        let numbers: Vec<u32> = self.running.iter().map(|(number, _)| *number).collect();
        for number in numbers {
            if let Some(running) = self.take(number) {
                self.advance(running, cx);
            }
        }
    }

    fn query(&mut self, running: &mut Running, peer: Peer, cx: &mut Cx<'_, Self>) {
        running.requests += 1;
        let distance = distances(running.key, cx.acquaintances());
        cx.step(running.operation(), |step| {
            step.named("query")
                .with("peer", peer)
                .with("distance", &distance(peer).to_be_bytes()[..])
        });
        // Set the earlier alarm first, so that the later one needs no timer of its own.
        self.wake_at(cx.now() + cx.config().patience, cx);
        self.send_request(peer, running.request(), Purpose::Lookup(running.number), cx);
    }

    /// Sends a request that expects a response, and starts its timeout.
    pub(crate) fn send_request(
        &mut self,
        peer: Peer,
        request: Request,
        purpose: Purpose,
        cx: &mut Cx<'_, Self>,
    ) {
        let deadline = cx.now() + cx.config().request_timeout;
        let id = self.requests.push(peer, deadline, purpose);
        cx.send(peer, Message::Request { id, request });
        self.wake_at(deadline, cx);
    }

    /// Handles the response of `from` to a query of the operation `number`.
    pub(crate) fn on_query_response(
        &mut self,
        number: u32,
        from: Peer,
        response: &Response,
        cx: &mut Cx<'_, Self>,
    ) {
        let Some(mut running) = self.take(number) else {
            return;
        };
        // The next request will clone the target.
        running.target.prefetch(cx.acquaintances());
        running.answers += 1;
        if matches!(response, Response::Rejected) {
            running.search.on_failure(from);
        } else {
            running.search.on_answer(
                from,
                response.closer(),
                distances(running.key, cx.acquaintances()),
            );
            self.collect(&mut running, from, response, cx);
        }
        cx.step(running.operation(), |step| {
            let step = step
                .named(if matches!(response, Response::Rejected) {
                    "refused"
                } else {
                    "answer"
                })
                .with("peer", from);
            let step = step.with("closer", response.closer().len());
            with_shortlist(with_findings(step, from, response, &running), &running)
        });
        self.advance(running, cx);
    }

    /// Handles a request that timed out or whose peer is unreachable.
    pub(crate) fn on_request_failed(
        &mut self,
        request: Outstanding,
        why: &'static str,
        cx: &mut Cx<'_, Self>,
    ) {
        match request.purpose {
            Purpose::Lookup(number) => {
                let Some(mut running) = self.take(number) else {
                    return;
                };
                running.failures += 1;
                running.search.on_failure(request.peer);
                cx.step(running.operation(), |step| {
                    with_shortlist(step.named(why).with("peer", request.peer), &running)
                });
                self.advance(running, cx);
            }
            Purpose::Store(number) => self.on_store_response(number, request.peer, false, cx),
            Purpose::Replicate | Purpose::Probe | Purpose::Check | Purpose::Knock => {}
        }
    }

    /// Records the end of the lookup of `running`, and continues according to its job.
    fn conclude(&mut self, running: Box<Running>, outcome: Outcome, cx: &mut Cx<'_, Self>) {
        let outcome = if outcome == Outcome::Done && running.answers == 0 {
            Outcome::NoPeers
        } else {
            outcome
        };
        self.update_size_estimate(&running);
        let me = cx.me();
        boundary_step(&running, cx, |step| {
            let step = step
                .named("done")
                .with("job", running.job.name())
                .with("hops", running.search.hops())
                .with("requests", running.requests)
                .with("failures", running.failures);
            with_shortlist(with_result(step, &running, me), &running)
        });
        self.conclude_as(running, outcome, cx);
    }

    /// Emits the operation's final event, or starts the work that follows its lookup.
    fn conclude_as(&mut self, running: Box<Running>, outcome: Outcome, cx: &mut Cx<'_, Self>) {
        let operation = running.operation();
        let report = running.report(outcome);
        match &running.job {
            Job::Find => {
                let closest = running.search.closest().iter().map(|c| c.peer).collect();
                cx.emit(Event::Found {
                    operation,
                    closest,
                    hops: report.hops,
                    report,
                });
            }
            Job::Refresh => {}
            Job::Join { .. } => self.continue_join(running, outcome, cx),
            Job::Providers { found, .. } => cx.emit(Event::ProvidersEnded {
                operation,
                total: found.len(),
                report,
            }),
            Job::Provide { key } => {
                let key = key.clone();
                self.announce(&running, &key, outcome, cx);
            }
            Job::Put { .. } => self.store(running, outcome, cx),
            Job::Get(_) => self.finish_get(running, outcome, cx),
            Job::Sweep(_) => self.continue_sweep(running, outcome, cx),
        }
    }

    /// Returns the report of an operation that never started.
    pub(crate) const fn empty_report(outcome: Outcome, now: Time) -> Report {
        Report {
            outcome,
            hops: 0,
            requests: 0,
            answers: 0,
            failures: 0,
            started: now,
        }
    }

    /// Updates the estimate of the network's size from the distance `d` of the k-th closest peer,
    /// as a fraction of the key space: `N = (k - 1) / d - 1`.
    fn update_size_estimate(&mut self, running: &Running) {
        let k = running.search.shape().k;
        if let Some(last) = running.search.closest().get(k.wrapping_sub(1))
            && k > 1
            && last.distance > 0
        {
            let fraction = last.distance as f64 / 2f64.powi(64);
            let size = ((k - 1) as f64 / fraction - 1.0) as f32;
            self.size = if self.size > 0.0 {
                0.8 * self.size + 0.2 * size
            } else {
                size
            };
        }
    }
}

/// Returns a function that computes the first 64 bits of a peer's distance to `key`.
fn distances(key: Key, peer_keys: PeerKeys<'_>) -> impl Fn(Peer) -> u64 {
    move |peer| peer_keys.key_high(peer) ^ key.high()
}

/// Adds to `step` whether `from` returned the best value so far, or which providers it returned.
fn with_findings(step: Step, from: Peer, response: &Response, running: &Running) -> Step {
    match (&running.job, response) {
        (Job::Get(get), _) if get.holders().any(|holder| holder == from) => {
            step.with("had_it", true)
        }
        (_, Response::Providers { providers, .. }) if !providers.is_empty() => {
            step.with("providers", &providers[..])
        }
        _ => step,
    }
}

/// Adds the lookup's result to `step`: the holders of the best value, or the providers found.
fn with_result(step: Step, running: &Running, me: Peer) -> Step {
    match &running.job {
        Job::Get(get) => {
            let mut holders: Vec<Peer> = get.holders().collect();
            if holders.is_empty() && get.has_found() {
                holders.push(me);
            }
            step.with("had_by", &holders[..])
        }
        Job::Providers { found, .. } => step.with("found", &found[..]),
        _ => step,
    }
}

/// Records the first or last step of a lookup. The log of an unrecorded run takes the span of an
/// operation from these steps, and that of a join ends before its many refreshes of buckets.
fn boundary_step(running: &Running, cx: &mut Cx<'_, Kad>, build: impl FnOnce(Step) -> Step) {
    match running.job {
        Job::Join {
            next_bucket: Some(_),
            ..
        } => cx.step(running.operation(), build),
        _ => cx.link_step(running.operation(), build),
    }
}

/// Adds the closest candidates to `step`, with one letter for the state of each. For example,
/// `[p17 p4]` and `aw` mean that p17 has answered and p4 is pending.
fn with_shortlist(step: Step, running: &Running) -> Step {
    let mut peers = SmallVec::<Peer, SHOWN>::new();
    let mut states = SmallVec::<u8, SHOWN>::new();
    for path in running.search.paths() {
        peers.extend(path.nearest(SHOWN));
        states.extend(path.states(SHOWN).map(State::letter));
    }
    step.with("shortlist", &peers[..])
        .with("states", core::str::from_utf8(&states).unwrap_or_default())
}
