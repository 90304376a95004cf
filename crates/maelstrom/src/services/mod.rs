//! The four services that nodes may call: three key-value stores and a timestamp oracle.
//!
//! Keys and values are any JSON. They are kept as canonical text, which makes them comparable.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use peerglass_core::Rng;
use serde_json::{Map, Value};

/// The number of states of `seq-kv` from which a request may be answered.
const STATES: usize = 32;

/// The maximum size of the keys and values in one store, in bytes.
const MAX_STORED: usize = 256 << 20;

/// The memory that an entry takes beside its text.
const ENTRY_OVERHEAD: usize = 96;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Service {
    LinKv,
    SeqKv,
    LwwKv,
    LinTso,
}

impl Service {
    pub(crate) const ALL: [Self; 4] = [Self::LinKv, Self::SeqKv, Self::LwwKv, Self::LinTso];

    pub(crate) fn name(self) -> &'static str {
        ["lin-kv", "seq-kv", "lww-kv", "lin-tso"][self as usize]
    }
}

/// A service's reply.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) body: String,
    /// For a stale reply of `seq-kv`: the numbers of the state that it used and of the newest.
    pub(crate) stale: Option<[u64; 2]>,
}

/// The fields of a reply as JSON text, without braces.
type Fields = String;

#[derive(Debug)]
pub(crate) struct Services {
    rng: Rng,
    linearizable: Table,
    sequential: Sequential,
    replicas: [Replica; 2],
    /// The next value that the timestamp oracle returns.
    timestamp: u64,
}

impl Services {
    pub(crate) fn new(rng: Rng) -> Self {
        Self {
            rng,
            linearizable: Table::default(),
            sequential: Sequential::default(),
            replicas: Default::default(),
            timestamp: 0,
        }
    }

    /// Handles a message from `caller`. A reply gets no answer, or two parties could loop forever.
    pub(crate) fn handle(&mut self, service: Service, caller: &str, body: &str) -> Option<Answer> {
        let body: Map<String, Value> = serde_json::from_str(body).unwrap_or_default();
        let kind = body.get("type").and_then(Value::as_str).unwrap_or_default();
        if kind == "error" || kind.ends_with("_ok") {
            return None;
        }
        let mut stale = None;
        let fields = match (service, Request::parse(kind, &body)) {
            (Service::LinTso, _) if kind == "ts" => {
                self.timestamp += 1;
                format!(r#""type":"ts_ok","ts":{}"#, self.timestamp - 1)
            }
            (Service::LinTso, _) => error(10, "the only request is ts"),
            (_, Err(fields)) => fields,
            (Service::LinKv, Ok(request)) => self.linearizable.apply(&request).0,
            (Service::SeqKv, Ok(request)) => {
                let (fields, state) = self.sequential.apply(&request, caller, &mut self.rng);
                let newest = self.sequential.newest;
                stale = (state < newest).then_some([state, newest]);
                fields
            }
            (Service::LwwKv, Ok(request)) => self.last_write_wins(request),
        };
        let id = body.get("msg_id").unwrap_or(&Value::Null);
        let body = format!(r#"{{{fields},"in_reply_to":{id}}}"#);
        Some(Answer { body, stale })
    }

    /// With probability 1/2, merges one replica into the other. Then applies the request to either.
    fn last_write_wins(&mut self, mut request: Request) -> Fields {
        let [first, second] = &mut self.replicas;
        match self.rng.below(4) {
            0 => first.merge(second),
            1 => second.merge(first),
            _ => {}
        }
        if let Action::Cas { creates, .. } = &mut request.action {
            *creates = false;
        }
        let index = self.rng.index(2);
        let replica = &mut self.replicas[index];
        let (fields, is_written) = replica.table.apply(&request);
        if is_written {
            replica.clock += 1;
            let version = (replica.clock, index);
            replica.versions.insert(request.key.clone(), version);
            replica.unmerged.insert(request.key);
        }
        fields
    }
}

#[derive(Debug)]
struct Request {
    key: String,
    action: Action,
}

#[derive(Debug)]
enum Action {
    Read,
    Write(String),
    Cas {
        from: String,
        to: String,
        creates: bool,
    },
}

impl Request {
    fn parse(kind: &str, body: &Map<String, Value>) -> Result<Self, Fields> {
        // Libraries omit null fields, so a missing one is null.
        let field = |name| body.get(name).unwrap_or(&Value::Null).to_string();
        let action = match kind {
            "read" => Action::Read,
            "write" => Action::Write(field("value")),
            "cas" => Action::Cas {
                from: field("from"),
                to: field("to"),
                creates: field("create_if_not_exists") == "true",
            },
            _ => return Err(error(10, "the requests are read, write and cas")),
        };
        let key = field("key");
        Ok(Self { key, action })
    }

    /// Returns the reply if the key has the value `current`, and the value to write.
    fn evaluate(&self, current: Option<&str>) -> (Fields, Option<&str>) {
        let ok = |kind: &str| format!(r#""type":"{kind}_ok""#);
        match (&self.action, current) {
            (Action::Read, Some(value)) => (format!(r#"{},"value":{value}"#, ok("read")), None),
            (Action::Write(value), _) => (ok("write"), Some(value)),
            (Action::Cas { to, creates, .. }, None) if *creates => (ok("cas"), Some(to)),
            (Action::Cas { from, to, .. }, Some(value)) if from == value => (ok("cas"), Some(to)),
            (Action::Cas { from, .. }, Some(value)) => {
                let text = format!("current value {value} is not {from}");
                (error(22, &text), None)
            }
            (_, None) => (error(20, "key does not exist"), None),
        }
    }
}

fn error(code: u8, text: &str) -> Fields {
    let text = Value::from(text);
    format!(r#""type":"error","code":{code},"text":{text}"#)
}

#[derive(Debug, Default)]
struct Table {
    values: BTreeMap<String, String>,
    bytes: usize,
}

impl Table {
    fn get(&self, key: &str) -> Option<&str> {
        self.values.get(key).map(String::as_str)
    }

    /// Returns the reply, and whether the request wrote.
    fn apply(&mut self, request: &Request) -> (Fields, bool) {
        let current = self.get(&request.key);
        match request.evaluate(current) {
            (fields, None) => (fields, false),
            (_, Some(value))
                if self.bytes >= MAX_STORED && current.is_none_or(|it| it.len() < value.len()) =>
            {
                (error(11, "the store is full"), false)
            }
            (fields, Some(value)) => {
                self.put(&request.key, value);
                (fields, true)
            }
        }
    }

    fn put(&mut self, key: &str, value: &str) {
        self.bytes += value.len();
        match self.values.insert(key.to_owned(), value.to_owned()) {
            Some(old) => self.bytes -= old.len(),
            None => self.bytes += key.len() + ENTRY_OVERHEAD,
        }
    }
}

/// A sequentially consistent store: each caller moves forward through one order of states.
#[derive(Debug, Default)]
struct Sequential {
    table: Table,
    /// The number of the state in `table`.
    newest: u64,
    /// The key that each of the last changes wrote, with its previous value; oldest first.
    undo: VecDeque<(String, Option<String>)>,
    /// The last state that each caller saw.
    seen: BTreeMap<String, u64>,
}

impl Sequential {
    /// Returns the reply, and the number of the state that gave it.
    fn apply(&mut self, request: &Request, caller: &str, rng: &mut Rng) -> (Fields, u64) {
        let oldest = self.newest - self.undo.len() as u64;
        let first = self.seen.get(caller).map_or(oldest, |it| oldest.max(*it));
        let mut state = first + rng.below(self.newest - first + 1);
        let mut later = self.undo.iter().skip((state - oldest) as usize);
        let undone = later.find(|(key, _)| *key == request.key);
        let value_in_state = undone.map_or(self.table.get(&request.key), |(_, old)| old.as_deref());
        let (mut fields, written) = request.evaluate(value_in_state);
        if written.is_some() && written != value_in_state {
            fields = self.apply_to_newest(request);
            state = self.newest;
        }
        self.seen.insert(caller.to_owned(), state);
        (fields, state)
    }

    fn apply_to_newest(&mut self, request: &Request) -> Fields {
        let old = self.table.get(&request.key).map(str::to_owned);
        let (fields, is_written) = self.table.apply(request);
        if is_written {
            self.newest += 1;
            self.undo.push_back((request.key.clone(), old));
            if self.undo.len() == STATES {
                self.undo.pop_front();
            }
        }
        fields
    }
}

/// One of the two replicas of `lww-kv`.
#[derive(Debug, Default)]
struct Replica {
    table: Table,
    /// A Lamport clock.
    clock: u64,
    /// The clock and the replica of each key's last write.
    versions: BTreeMap<String, (u64, usize)>,
    /// The keys that were written since the other replica last merged this one's writes.
    unmerged: BTreeSet<String>,
}

impl Replica {
    fn merge(&mut self, other: &mut Self) {
        self.clock = self.clock.max(other.clock);
        for key in std::mem::take(&mut other.unmerged) {
            if let (Some(version), Some(value)) = (other.versions.get(&key), other.table.get(&key))
                && self.versions.get(&key) < Some(version)
            {
                self.table.put(&key, value);
                self.versions.insert(key, *version);
            }
        }
    }
}

#[cfg(test)]
mod tests;
