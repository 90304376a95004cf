//! `kafka`: clients send to append-only logs, poll them, and commit what they have polled.
//!
//! A client polls the keys that are assigned to it, each from its next offset. An assignment starts
//! a new key at its committed offset. In the end, new clients poll all keys from the start.

mod commits;
mod logs;

use std::collections::BTreeMap;
use std::time::Duration;

use peerglass_core::{Rng, Time};
use serde_json::{Value, json};

use self::commits::Commits;
use self::logs::Logs;
use super::keys::Keys;
use super::{
    Body, Findings, HistoryPoint, Operation, Outcome, Reply, Request, Rpc, WorkloadSpec, take,
};
use crate::Test;

/// One operation in this many is an assignment.
const ASSIGN_EVERY: u64 = 64;

/// The upper bound of a client's uniformly random lifetime, after which it is replaced.
const MAX_LIFETIME: Duration = Duration::from_secs(60);

type Key = u64;
type Offset = i64;

#[derive(Debug)]
pub(super) struct Kafka {
    keys: Keys,
    /// The maximum number of keys in a random assignment to a client.
    max_assigned: usize,
    clients: Vec<Client>,
    logs: Logs,
    commits: Commits,
}

#[derive(Clone, Debug, Default)]
struct Client {
    /// The time at which the client is replaced; `None` until its first request.
    expires: Option<Time>,
    /// The next offset to poll of each assigned key.
    next: BTreeMap<Key, Offset>,
    /// The last offset that was polled of each key since the assignment.
    polled: BTreeMap<Key, Offset>,
    /// The offset of the client's last send to each key.
    sent: BTreeMap<Key, Offset>,
    /// The value of the open poll, while its offsets are being committed.
    committing: Option<Value>,
    /// Whether the client has been rewound for the final polls, and has ended them.
    is_rewound: bool,
    is_finished: bool,
}

impl Kafka {
    pub(super) fn new(test: &Test) -> Self {
        Self {
            keys: Keys::new(test),
            max_assigned: test.max_txn_length,
            clients: vec![Client::default(); test.workers()],
            logs: Logs::default(),
            commits: Commits::default(),
        }
    }

    fn assign(&mut self, worker: usize, keys: Vec<Key>) -> Request {
        self.commits.begin_listing(worker);
        let keys: Value = keys.iter().map(Key::to_string).collect();
        let rpc = Rpc::new(
            "list_committed_offsets",
            json!({"keys": keys}),
            &["offsets"],
        );
        Request {
            f: "assign",
            is_read_only: true,
            ..Request::new(keys, rpc)
        }
    }

    fn poll(&self, worker: usize) -> Request {
        let offsets = by_name(&self.clients[worker].next);
        let rpc = Rpc::new("poll", json!({"offsets": offsets}), &["msgs"]);
        Request::new(json!([["poll"]]), rpc)
    }

    fn sent(&mut self, operation: &Operation, body: Body) -> Result<Reply, String> {
        let offset = take(body, "offset").as_i64();
        let offset = offset.ok_or("`offset` must be an integer")?;
        let (key, message) = sent_by(operation);
        let previous = self.clients[operation.worker].sent.insert(key, offset);
        self.logs.acknowledged(key, offset, message, previous);
        let step = json!(["send", key.to_string(), [offset, message]]);
        Ok(Reply::Done(json!([step])))
    }

    fn polled(&mut self, worker: usize, body: Body) -> Result<Reply, String> {
        let value = take(body, "msgs");
        let lists: BTreeMap<Key, Option<Vec<(Offset, i64)>>> = parse(&value)
            .ok_or("`msgs` must map keys to lists of [offset, message], both integers")?;
        let client = &mut self.clients[worker];
        let mut highest = BTreeMap::new();
        for (key, list) in lists {
            let list = list.unwrap_or_default();
            let offsets = list.iter().map(|(offset, _)| *offset);
            let (Some(last), Some(max)) = (offsets.clone().next_back(), offsets.max()) else {
                continue;
            };
            self.logs
                .polled(key, &list, client.polled.insert(key, last));
            let next = client.next.entry(key).or_default();
            *next = max.saturating_add(1).max(*next);
            highest.insert(key, max);
        }
        let value = json!([["poll", value]]);
        if highest.is_empty() {
            return Ok(Reply::Done(value));
        }
        client.committing = Some(value);
        self.commits.begin(worker, &highest);
        let fields = json!({"offsets": by_name(&highest)});
        Ok(Reply::Continue(Rpc::new("commit_offsets", fields, &[])))
    }

    fn assigned(&mut self, operation: &Operation, body: Body) -> Result<Reply, String> {
        let listed: BTreeMap<Key, Offset> =
            parse(&take(body, "offsets")).ok_or("`offsets` must map keys to integers")?;
        let client = &mut self.clients[operation.worker];
        let before = std::mem::take(&mut client.next);
        client.polled.clear();
        let names = operation.value.as_array().into_iter().flatten();
        for key in names.filter_map(key_of) {
            let committed = listed.get(&key);
            self.commits
                .listed(operation.worker, key, committed.copied());
            let next = before.get(&key).or(committed).map_or(0, |it| *it.max(&0));
            client.next.insert(key, next);
        }
        Ok(Reply::Done(operation.value.clone()))
    }
}

impl WorkloadSpec for Kafka {
    fn request(&mut self, worker: usize, now: Time, rng: &mut Rng) -> Request {
        let client = &mut self.clients[worker];
        let renews_client = client.expires.is_some_and(|expires| expires <= now);
        let is_new = renews_client || client.expires.is_none();
        if is_new {
            *client = Client::default();
            client.expires = Some(now + rng.duration(Duration::ZERO, MAX_LIFETIME));
        }
        if is_new || rng.below(ASSIGN_EVERY) == 0 {
            let keys = (0..=rng.index(self.max_assigned)).map(|_| self.keys.read(rng));
            let mut keys = Vec::from_iter(keys);
            keys.sort_unstable();
            keys.dedup();
            return Request {
                renews_client,
                ..self.assign(worker, keys)
            };
        }
        if rng.chance(0.5) {
            return self.poll(worker);
        }
        let (key, message) = self.keys.write(rng);
        self.logs.attempted(key, message as i64);
        let key = key.to_string();
        let rpc = Rpc::new("send", json!({"key": key, "msg": message}), &["offset"]);
        Request::new(json!([["send", key, message]]), rpc)
    }

    fn final_request(&mut self, worker: usize, _: u32) -> Option<Request> {
        let client = &mut self.clients[worker];
        if !client.is_rewound {
            *client = Client::default();
            client.is_rewound = true;
            client.next = self.logs.keys().map(|key| (key, 0)).collect();
            return Some(Request {
                renews_client: true,
                ..self.poll(worker)
            });
        }
        if client.is_finished {
            return None;
        }
        if !self.logs.is_read_up_to(&client.next) {
            return Some(self.poll(worker));
        }
        client.is_finished = true;
        Some(self.assign(worker, self.logs.keys().collect()))
    }

    fn reply(&mut self, operation: &Operation, body: Body) -> Result<Reply, String> {
        let worker = operation.worker;
        match (operation.f, self.clients[worker].committing.take()) {
            ("send", _) => self.sent(operation, body),
            ("assign", _) => self.assigned(operation, body),
            (_, Some(value)) => Ok(Reply::Done(value)),
            (_, None) => self.polled(worker, body),
        }
    }

    fn completed(&mut self, operation: &Operation, outcome: &Outcome, _: HistoryPoint) {
        self.commits.end(operation.worker, outcome);
        let client = &mut self.clients[operation.worker];
        client.committing = None;
        match outcome {
            Outcome::Fail(_) if operation.f == "send" => {
                let (key, message) = sent_by(operation);
                self.logs.refused(key, message);
            }
            Outcome::Info(_) => *client = Client::default(),
            _ => {}
        }
    }

    fn check(&self) -> Findings {
        let mut findings = self.logs.check();
        findings.strict.include(&self.commits.judgement);
        findings
    }
}

/// Parses a map that is indexed by log key. Go encodes an empty one as null.
fn parse<T: serde::de::DeserializeOwned + Default>(value: &Value) -> Option<T> {
    let parsed: Option<T> = serde::Deserialize::deserialize(value).ok()?;
    Some(parsed.unwrap_or_default())
}

fn by_name(offsets: &BTreeMap<Key, Offset>) -> Value {
    let pairs = offsets.iter();
    pairs.map(|(key, at)| (key.to_string(), *at)).collect()
}

fn key_of(name: &Value) -> Option<Key> {
    name.as_str()?.parse().ok()
}

/// Returns the key and the message of a send.
fn sent_by(operation: &Operation) -> (Key, i64) {
    let step = &operation.value[0];
    let message = step[2].as_i64().unwrap_or_default();
    (key_of(&step[1]).unwrap_or_default(), message)
}
