//! [`Kad`]: the state of one peer, and the dispatch of its inputs.
//!
//! ```text
//!              ┌───────────────────────────── Kad ─────────────────────────────┐
//!   command ──▶│ join  search  values  providers        (start an operation)    │──▶ event
//!              │           │                                                    │
//!   request ──▶│ server    ▼                                                    │──▶ answer
//!   answer  ──▶│ search ◀─ Requests ──▶ maintenance (admit, evict) ────▶ Table  │──▶ request
//!   timer   ──▶│ alarm · refresh · expire · republish                           │──▶ wake
//!              └────────────────────────────────────────────────────────────────┘
//! ```
//!
//! This file only holds the state and dispatches inputs. Each module in the diagram adds its own
//! `impl Kad` block.

use std::collections::VecDeque;

use peerglass_core::internal::CxExt;
use peerglass_core::{Ahead, Cx, Operation, Peer, Protocol, Show, Time, prefetch};
use smallvec::SmallVec;

use crate::config::{Config, Mode};
use crate::event::{Command, Event, Outcome, Timer};
use crate::message::{Message, Response};
use crate::operation::{MAINTENANCE, Queued, Running};
use crate::providers::Providers;
use crate::rejoin::Isolation;
use crate::republish::Published;
use crate::requests::{Purpose, Requests};
use crate::table::Table;
use crate::values::Values;

/// The Kademlia state of one peer: its routing table, stored records and running operations.
///
/// An idle peer is small, because rarely used state is allocated on demand. The fields that every
/// request needs come first, then those for responses, because cache misses dominate a large
/// simulation.
#[derive(Clone, Debug, Default)]
#[repr(C)]
pub struct Kad {
    pub(crate) mode: Mode,
    /// `true` if a lookup is blocked by the limit on outstanding requests.
    pub(crate) stalled: bool,
    /// `true` if the expiry timer is pending.
    pub(crate) expiring: bool,
    /// The number of the most recent operation.
    pub(crate) operations: u32,
    /// The peers known to be clients, oldest first. Boxed to keep the field small: every request
    /// reads it, and it is usually empty.
    #[allow(clippy::box_collection, reason = "saves two machine words per peer")]
    pub(crate) clients: Option<Box<Vec<Peer>>>,
    pub(crate) table: Table,
    pub(crate) requests: Requests,
    /// The running operations. Their numbers are stored inline, so that finding one does not read
    /// the others. They are boxed because every response removes and reinserts one, which would
    /// otherwise move three kilobytes.
    pub(crate) running: SmallVec<(u32, Box<Running>), 1>,
    /// The state of rejoining, while this peer has lost all contact with the network.
    pub(crate) isolation: Option<Box<Isolation>>,
    pub(crate) alarms: Alarms,
    pub(crate) queued: VecDeque<Queued>,
    /// The current generation of the refresh timer.
    pub(crate) refresh: u32,
    /// Estimated number of peers in the network; 0 when unknown.
    pub(crate) size: f32,
    /// The bootstrap peers, kept for rejoining.
    #[allow(clippy::box_collection, reason = "as above")]
    pub(crate) bootstrap: Option<Box<Vec<Peer>>>,
    pub(crate) values: Option<Box<Values>>,
    pub(crate) providers: Option<Box<Providers>>,
    /// This peer's own records, which it republishes.
    pub(crate) published: Option<Box<Published>>,
}

/// The due times of the pending timers for all timeouts: request timeouts, the soft timeouts of
/// lookups, and operation deadlines.
///
/// A new timer is set only if no pending one fires by then, so there are rarely more than three.
/// Timers cannot be cancelled, so a new one does not supersede the others: each is handled when it
/// fires.
pub(crate) type Alarms = SmallVec<Time, 4>;

impl Kad {
    /// Creates a peer with an empty routing table. Call [`Protocol::start`] before anything else.
    #[must_use]
    pub fn new(config: &Config) -> Self {
        Self {
            mode: config.mode,
            ..Self::default()
        }
    }

    /// Returns the current mode: client or server.
    #[must_use]
    pub fn mode(&self) -> Mode {
        self.mode
    }

    /// Returns the routing table.
    #[must_use]
    pub fn table(&self) -> &Table {
        &self.table
    }

    /// Returns the number of contacts in the routing table.
    #[must_use]
    pub fn contacts(&self) -> usize {
        self.table.len()
    }

    /// Estimates the number of peers in the network from the density of peers around past targets.
    /// One lookup's estimate has a standard deviation of 24 %, so this is a moving average.
    /// Returns `None` until a lookup has found k peers.
    #[must_use]
    pub fn network_size(&self) -> Option<u64> {
        (self.size > 0.0).then_some(self.size as u64)
    }

    /// Returns the number of running and queued operations.
    #[must_use]
    pub fn operations(&self) -> usize {
        self.running.len() + self.queued.len()
    }

    /// Returns the number of unanswered requests.
    #[must_use]
    pub fn outstanding(&self) -> usize {
        self.requests.len()
    }

    /// Switches between client and server mode. Stored records are kept until they expire.
    pub fn set_mode(&mut self, mode: Mode, cx: &mut Cx<'_, Self>) {
        if self.mode != mode {
            self.mode = mode;
            cx.emit(Event::Mode { mode });
        }
    }

    /// Cancels an operation. It emits no further event, and late responses do not resume it.
    pub fn cancel(&mut self, operation: Operation, cx: &mut Cx<'_, Self>) {
        self.queued
            .retain(|queued| queued.number != operation.number || queued.job.is_internal());
        match self.take(operation.number) {
            // Internal operations cannot be cancelled. The republish timer is set only when the
            // current sweep ends.
            Some(running) if running.job.is_internal() => self.put_back(running),
            _ => self.run_pending(cx),
        }
    }

    /// Ensures that an alarm fires at `at` or earlier.
    pub(crate) fn wake_at(&mut self, at: Time, cx: &mut Cx<'_, Self>) {
        if self.alarms.iter().all(|alarm| at < *alarm) {
            self.alarms.push(at);
            cx.wake_in(at.since(cx.now()), Timer::Alarm { at });
        }
    }

    /// Removes the alarm due at `at`, and returns whether it was pending. Alarms that were set
    /// before a restart are not.
    fn take_alarm(&mut self, at: Time) -> bool {
        let awaited = self.alarms.iter().position(|alarm| *alarm == at);
        awaited.map(|i| self.alarms.swap_remove(i)).is_some()
    }

    /// Handles all expired timeouts, and sets the alarm for the next one.
    fn on_alarm(&mut self, cx: &mut Cx<'_, Self>) {
        while let Some(request) = self.requests.expire(cx.now()) {
            self.on_request_failed(request, "timeout", cx);
            self.demote(request.peer, cx);
        }
        self.advance_all(cx);
        let next = self
            .running
            .iter()
            .map(|(_, running)| running.next_timeout())
            // A stalled lookup keeps its expired timeouts until a request ends.
            .filter(|at| !self.stalled || *at > cx.now())
            .chain(self.requests.next_deadline())
            .min();
        if let Some(at) = next {
            self.wake_at(at, cx);
        }
    }
}

impl Protocol for Kad {
    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        self.table = Table::new(cx.key(cx.me()));
        self.arm_refresh(cx);
    }

    /// Keeps the routing table and stored records, and drops pending operations without an event.
    fn restart(&mut self, cx: &mut Cx<'_, Self>) {
        cx.link_step(MAINTENANCE, |step| {
            step.named("resume").with("contacts", self.table.len())
        });
        self.requests.clear();
        self.running.clear();
        self.queued.clear();
        self.alarms.clear();
        (self.stalled, self.expiring) = (false, false);
        self.on_expire(cx);
        self.resume_republishing(cx);
        self.on_refresh(cx);
    }

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        if from == cx.me() {
            return;
        }
        match message {
            Message::Request { id, request } => self.serve(from, id, request, cx),
            Message::Response { id, response } => {
                // Drop late, duplicate and forged responses: they match no outstanding request.
                let Some(request) = self.requests.complete(id, from) else {
                    return;
                };
                self.update_table(from, &response, request.purpose, cx);
                self.dispatch_response(from, &response, request.purpose, cx);
                // The driver reuses the list's allocation.
                cx.take_back(response.into_closer());
                self.run_pending(cx);
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        match timer {
            Timer::Alarm { at } if self.take_alarm(at) => self.on_alarm(cx),
            Timer::Refresh { generation } if generation == self.refresh => self.on_refresh(cx),
            Timer::Expire if self.expiring => self.on_expire(cx),
            Timer::Republish { generation } => self.on_republish(generation, cx),
            _ => {}
        }
        self.run_pending(cx);
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_, Self>) {
        match command {
            Command::Join { contacts } => _ = self.join(&contacts, cx),
            Command::Contact { peer, server } => self.contact(peer, server, cx),
            Command::FindNode { target } => _ = self.find_node(target, cx),
            Command::FindProviders { key, wanted } => _ = self.find_providers(key, wanted, cx),
            Command::Provide { key } => _ = self.provide(key, cx),
            Command::StopProviding { key } => self.stop_providing(&key),
            Command::PutValue { key, value } => {
                if self.put_value(key, &value, cx).is_err() {
                    let operation = self.next_operation();
                    let report = Self::empty_report(Outcome::Refused, cx.now());
                    cx.emit(Event::Put {
                        operation,
                        replicas: 0,
                        report,
                    });
                }
            }
            Command::GetValue { key } => _ = self.get_value(key, cx),
            Command::SetMode { mode } => self.set_mode(mode, cx),
            Command::Cancel { operation } => self.cancel(operation, cx),
        }
    }

    fn on_unreachable(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        for request in self.requests.take(peer) {
            self.on_request_failed(request, "unreachable", cx);
        }
        self.demote(peer, cx);
        self.run_pending(cx);
    }

    fn prefetch(&self, ahead: Ahead<'_, Self>) {
        self.requests.prefetch();
        let Ahead::Message {
            from,
            message,
            acquaintances: peer_keys,
        } = ahead
        else {
            return;
        };
        self.table.prefetch_around(peer_keys.key_high(from));
        match message {
            Message::Request { request, .. } => {
                if let Some(target) = request.target() {
                    self.table.prefetch_towards(target.prefetch(peer_keys));
                }
            }
            Message::Response { response, .. } => {
                prefetch(response.closer());
                // Finding the response's operation means reading the requests, which may miss the
                // cache. Usually only one is running, so prefetch the first few.
                self.running
                    .iter()
                    .take(4)
                    .for_each(|(_, running)| running.prefetch());
            }
        }
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.table.contacts().for_each(|c| visit(c.peer));
        self.table.replacements().for_each(&mut *visit);
        self.requests.peers().for_each(&mut *visit);
        self.running
            .iter()
            .for_each(|(_, running)| running.peers(visit));
        self.queued
            .iter()
            .for_each(|queued| queued.job.peers(visit));
        self.entry_peers()
            .chain(self.clients().iter().copied())
            .for_each(&mut *visit);
        if let Some(providers) = &self.providers {
            providers.peers(visit);
        }
    }

    fn show(&self, config: &Config, show: &mut Show<'_>) {
        self.show_fields(config, show);
    }
}

impl Kad {
    /// Dispatches a response according to the purpose of its request.
    fn dispatch_response(
        &mut self,
        from: Peer,
        response: &Response,
        purpose: Purpose,
        cx: &mut Cx<'_, Self>,
    ) {
        match purpose {
            Purpose::Lookup(number) => self.on_query_response(number, from, response, cx),
            Purpose::Store(number) => self.on_store_response(
                number,
                from,
                matches!(response, Response::Stored { .. }),
                cx,
            ),
            Purpose::Knock => self.probe_neighbours(response.closer(), cx),
            Purpose::Replicate | Purpose::Probe | Purpose::Check => {}
        }
    }
}
