//! [`Clients`]: the workers that invoke operations, and the history of those operations.
//!
//! Worker i uses node i mod n and has one request open at a time. After the outcome `info`
//! (indeterminate), its request may still take effect, so it continues under a new client name and
//! as a new *process*, which is its identity in the history.

mod reply;
mod setup;

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use peerglass_core::{Rng, Time};
use peerglass_record::What;

use self::setup::Setup;
use super::{Engine, Event, Phase, RngStream, Stop};
use crate::message::{Address, truncated};
use crate::records::{Seq, named};
use crate::results::{OperationCounts, Timeouts};
use crate::workloads::{
    HistoryPoint, Operation, Outcome, Problem, Reply, Request, Rpc, WorkloadSpec,
};
use crate::{Test, Workload};

/// The number of operations after which no more are generated.
const MAX_OPERATIONS: u64 = 1_000_000;

/// The maximum total size of the replies that a checker keeps, in bytes. The first `ORDINARY_REPLY`
/// bytes of each reply are not counted.
const MAX_KEPT: usize = 64 << 20;
const ORDINARY_REPLY: usize = 256;

/// The interval between two final reads of a worker.
const FINAL_INTERVAL: Duration = Duration::from_millis(200);
/// The time limit for all final reads.
const FINAL_LIMIT: Duration = Duration::from_secs(10);

pub(super) struct Clients {
    pub(super) spec: Box<dyn WorkloadSpec>,
    pub(super) counts: OperationCounts,
    pub(super) timeouts: Timeouts,
    /// The number of requests so far.
    pub(super) requests: u64,
    workers: Vec<Worker>,
    /// The workers without an open operation.
    free: Vec<usize>,
    /// The worker of each client name that is in use.
    by_client: HashMap<usize, usize>,
    /// The pending setup request of each node.
    setups: BTreeMap<usize, Setup>,
    /// The RNG for the intervals between requests.
    gap_rng: Rng,
    request_rng: Rng,
    worker_rng: Rng,
    /// The sequence number of the next scheduled request, and the time at which it is due.
    planned_number: u64,
    planned_at: Time,
    /// Whether that request is due and waits for a free worker.
    is_overdue: bool,
    /// Whether the planned request must be an update.
    wants_update: bool,
    operations: u64,
    /// The number of entries in the history.
    entries: u64,
    /// The total by which the replies that the workload keeps exceed `ORDINARY_REPLY`.
    kept_bytes: usize,
    /// The number of workers that have not ended their final reads, and the time limit for those.
    unfinished_workers: usize,
    final_deadline: Time,
    /// Whether that limit kept a worker from a final read.
    is_cut_short: bool,
    /// The number of malformed replies, and the first.
    malformed: Option<(u64, String)>,
    /// The first message to a client that had no integer `in_reply_to`.
    unaddressed: Option<String>,
}

#[derive(Debug, Default)]
struct Worker {
    process: u64,
    /// The number of the worker's client, from its first request on.
    client: Option<usize>,
    msg_id: i64,
    open: Option<OpenOperation>,
    final_reads: u32,
}

#[derive(Debug)]
struct OpenOperation {
    operation: Operation,
    rpc: Rpc,
    is_read_only: bool,
    /// The record of the operation's latest input.
    cause: Seq,
}

impl Clients {
    pub(super) fn new(test: &Test) -> Self {
        let worker = |number| Worker {
            process: number as u64,
            ..Worker::default()
        };
        Self {
            spec: test.workload.spec(test),
            counts: OperationCounts::new(),
            timeouts: Timeouts::default(),
            requests: 0,
            workers: (0..test.workers()).map(worker).collect(),
            free: (0..test.workers()).collect(),
            by_client: HashMap::new(),
            setups: BTreeMap::new(),
            gap_rng: RngStream::Gaps.rng(test, 0),
            request_rng: RngStream::Requests.rng(test, 0),
            worker_rng: RngStream::Workers.rng(test, 0),
            planned_number: 0,
            planned_at: Time::ZERO,
            is_overdue: false,
            wants_update: false,
            operations: 0,
            entries: 0,
            kept_bytes: 0,
            unfinished_workers: 0,
            final_deadline: Time::ZERO,
            is_cut_short: false,
            malformed: None,
            unaddressed: None,
        }
    }

    pub(super) fn are_idle(&self) -> bool {
        self.setups.is_empty()
            && self.free.len() == self.workers.len()
            && self.unfinished_workers == 0
    }

    /// Returns the position of a new entry in the history.
    pub(super) fn next_entry(&mut self, time: Time) -> HistoryPoint {
        self.entries += 1;
        let index = self.entries - 1;
        HistoryPoint { index, time }
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let malformed = self.malformed.as_ref().map(|(count, first)| {
            format!("malformed replies count as `info`; the first of {count}: {first}")
        });
        let unaddressed = self.unaddressed.as_ref().map(|first| {
            format!("clients ignore a reply without an integer `in_reply_to`, such as {first}")
        });
        let capped = (self.operations >= MAX_OPERATIONS)
            .then(|| format!("the load ended early, at the limit of {MAX_OPERATIONS} operations"));
        let cut = self.is_cut_short.then(|| {
            format!("the final reads had not reached the end when their {FINAL_LIMIT:?} were over")
        });
        [malformed, unaddressed, capped, cut]
            .into_iter()
            .flatten()
            .collect()
    }

    /// Retires the worker's client name, if it has one, and gives it a new process number.
    fn renew(&mut self, worker: usize) {
        let count = self.workers.len() as u64;
        let worker = &mut self.workers[worker];
        if let Some(client) = worker.client.take() {
            self.by_client.remove(&client);
            (worker.process, worker.msg_id) = (worker.process + count, 0);
        }
    }
}

impl Engine<'_> {
    /// Schedules the next request. It replaces any request that is already scheduled.
    pub(super) fn plan_request(&mut self, at: Time) {
        if self.test.rate > 0.0 && self.clients.operations < MAX_OPERATIONS {
            let number = self.clients.planned_number + 1;
            self.clients.planned_number = number;
            self.clients.planned_at = at;
            self.clients.is_overdue = false;
            self.queue.push(at, Event::Request(number));
        }
    }

    /// Makes the next request an update (a write that must reach every node), and makes it now.
    pub(super) fn plan_update(&mut self) {
        self.clients.wants_update = true;
        self.plan_request(self.now);
    }

    /// Generates the planned request with this number, unless a later plan has replaced it.
    pub(super) fn request_is_due(&mut self, number: u64) {
        if number == self.clients.planned_number {
            self.generate(self.clients.planned_at);
        }
    }

    /// Invokes an operation if a worker is free, and plans the next at a random delay after
    /// `since`.
    fn generate(&mut self, since: Time) {
        let clients = &mut self.clients;
        clients.is_overdue = clients.free.is_empty();
        if clients.is_overdue || self.phase != Phase::Load {
            return;
        }
        let choice = clients.worker_rng.index(clients.free.len());
        let worker = clients.free.swap_remove(choice);
        let spec = &mut clients.spec;
        let wants_update = std::mem::take(&mut clients.wants_update);
        let request = match wants_update.then(|| spec.update()) {
            Some(Some(update)) => update,
            _ => spec.request(worker, self.now, &mut clients.request_rng),
        };
        let gap = clients.gap_rng.unit() * 2.0 / self.test.rate;
        let gap = Duration::from_secs_f64(gap.min(self.test.time_limit.as_secs_f64()));
        self.invoke(worker, request);
        self.plan_request(since + gap);
    }

    pub(super) fn begin_final_reads(&mut self) {
        let count = self.clients.workers.len();
        self.clients.unfinished_workers = count;
        self.clients.final_deadline = self.now + FINAL_LIMIT;
        (0..count).for_each(|worker| self.final_read(worker));
    }

    pub(super) fn final_read(&mut self, worker: usize) {
        let clients = &mut self.clients;
        let round = clients.workers[worker].final_reads;
        clients.workers[worker].final_reads += 1;
        let request = clients.spec.final_request(worker, round);
        let is_in_time = self.now < clients.final_deadline;
        clients.is_cut_short |= request.is_some() && !is_in_time;
        match request.filter(|_| is_in_time) {
            Some(request) => {
                clients.free.retain(|free| *free != worker);
                self.invoke(worker, request);
            }
            None => clients.unfinished_workers -= 1,
        }
    }

    fn invoke(&mut self, worker: usize, request: Request) {
        if request.renews_client {
            self.clients.renew(worker);
        }
        let operation = Operation {
            f: request.f,
            value: request.value,
            worker,
            process: self.clients.workers[worker].process,
            invoked: self.clients.next_entry(self.now),
            is_final: self.phase == Phase::Final,
        };
        self.clients.operations += 1;
        self.clients.spec.invoked(&operation);
        if let Some(store) = &mut self.store {
            store.invoked(&operation);
        }
        let at = Address::Client(0);
        let command = What::Command(named(request.f));
        let cause = self.records.add(self.now, at, None, command);
        self.call(OpenOperation {
            operation,
            rpc: request.rpc,
            is_read_only: request.is_read_only,
            cause,
        });
    }

    /// Sends the request of an open operation.
    fn call(&mut self, open: OpenOperation) {
        let number = open.operation.worker;
        let worker = &mut self.clients.workers[number];
        let node = number % self.nodes.len();
        let client = *worker
            .client
            .get_or_insert_with(|| self.addresses.add_client());
        worker.msg_id += 1;
        let msg_id = worker.msg_id;
        let cause = open.cause;
        let body = reply::request_body(&open.rpc, msg_id);
        self.records.request(self.now, cause, &open.operation, node);
        worker.open = Some(open);
        self.clients.by_client.insert(client, number);
        self.clients.requests += 1;
        self.send([Address::Client(client), Address::Node(node)], &body, cause);
        let timeout = match self.test.workload {
            Workload::LinKv => Duration::from_secs(1).max(10 * self.test.latency),
            _ => Duration::from_secs(5),
        };
        self.after(
            timeout,
            Event::Timeout {
                client,
                msg_id,
                is_extended: false,
            },
        );
    }

    /// Removes and returns the client's open operation, if its pending request has this `msg_id`.
    fn take_open(&mut self, client: usize, msg_id: Option<i64>) -> Option<OpenOperation> {
        let worker = &mut self.clients.workers[*self.clients.by_client.get(&client)?];
        worker.open.take_if(|_| Some(worker.msg_id) == msg_id)
    }

    pub(super) fn time_out(&mut self, client: usize, msg_id: i64) {
        if let Some(open) = self.take_open(client, Some(msg_id)) {
            let at = Address::Client(client);
            let timer = What::Timer(named("timeout"));
            let cause = self.records.add(self.now, at, Some(open.cause), timer);
            self.clients.timeouts.add(&open.operation);
            self.complete(&OpenOperation { cause, ..open }, Err(Problem::Timeout));
        }
    }

    /// Handles a message to a client. One that answers no open request is ignored.
    pub(super) fn on_reply(&mut self, client: usize, body: &str, cause: Seq) -> Result<(), Stop> {
        let msg_id = reply::answered_id(body);
        if msg_id.is_none() && self.clients.unaddressed.is_none() {
            self.clients.unaddressed = Some(truncated(body, 200).into_owned());
        }
        let Some(open) = self.take_open(client, msg_id) else {
            return self.on_setup_reply(client, msg_id, body, cause);
        };
        let open = OpenOperation { cause, ..open };
        let clients = &mut self.clients;
        if self.test.workload.keeps_replies() {
            clients.kept_bytes += body.len().saturating_sub(ORDINARY_REPLY);
        }
        if clients.kept_bytes > MAX_KEPT {
            let node = open.operation.worker % self.nodes.len();
            let limit = MAX_KEPT >> 20;
            let problem = format!("floods its output: the replies exceed {limit} MiB");
            return Err(self.nodes[node].line_misbehaviour(problem).into());
        }
        let reply = reply::check(&open.rpc, body).and_then(|fields| {
            let reply = clients.spec.reply(&open.operation, fields);
            reply.map_err(|how| reply::malformed(&how, body))
        });
        match reply {
            Ok(Reply::Continue(rpc)) => self.call(OpenOperation { rpc, ..open }),
            Ok(Reply::Done(value)) => self.complete(&open, Ok(value)),
            Err(problem) => self.complete(&open, Err(problem)),
        }
        Ok(())
    }

    fn complete(&mut self, open: &OpenOperation, result: Result<serde_json::Value, Problem>) {
        let operation = &open.operation;
        let clients = &mut self.clients;
        let outcome = match result {
            Ok(value) => Outcome::Ok(value),
            Err(Problem::Malformed(how)) => {
                clients.malformed.get_or_insert_with(|| (0, how.clone())).0 += 1;
                Outcome::Info(Problem::Malformed(how))
            }
            Err(problem) if open.is_read_only || problem.is_definite() => Outcome::Fail(problem),
            Err(problem) => Outcome::Info(problem),
        };
        let at = clients.next_entry(self.now);
        let cause = open.cause;
        clients.counts.entry(operation.f).or_default()[outcome.index()] += 1;
        clients.spec.completed(operation, &outcome, at);
        self.records.completed(self.now, cause, operation, &outcome);
        if let Some(store) = &mut self.store {
            store.completed(operation, &outcome, at);
        }
        if matches!(outcome, Outcome::Info(_)) {
            clients.renew(operation.worker);
        }
        clients.free.push(operation.worker);
        if operation.is_final {
            self.after(FINAL_INTERVAL, Event::FinalRead(operation.worker));
        } else if clients.is_overdue {
            self.generate(self.now);
        }
    }
}
