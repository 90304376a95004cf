//! Value records: PUT, GET, local storage and entry correction.
//!
//! PUT looks up the key and sends the record to the k closest peers. GET performs the same lookup
//! and may find several versions. It validates each, keeps the best, and ends once it has seen
//! [`Config::quorum`](crate::Config::quorum) valid values. *Entry correction* (read repair)
//! follows: the best value is sent to those of the closest peers that returned no value or a worse
//! one.
//!
//! ```text
//!   GET /v/x     p4: v7   p9: –   p2: v7   p5: v6          ──▶ result v7
//!                         └─────────────────┴──── PUT v7 ──▶ corrected
//! ```
//!
//! The store is bounded in records and in bytes. When it is full, the record farthest from this
//! peer is evicted for a closer one, never the reverse, because other peers look for the close ones
//! here.

use std::collections::BTreeMap;
use std::sync::Arc;

use peerglass_core::{Cx, Key, Operation, Peer, Time};
use thiserror::Error;

use crate::event::{Event, Outcome};
use crate::kad::Kad;
use crate::message::{Record, Request, Response};
use crate::operation::{Job, Running, Storing};
use crate::requests::Purpose;
use crate::validator::Invalid;
use crate::{Config, Name, Target};

/// The reason why a value was not stored.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum PutError {
    /// The value is too long.
    #[error(
        "the value has {length} bytes and at most {limit} are stored; make it shorter, or store \
         its digest"
    )]
    TooLong {
        /// The value's length in bytes.
        length: usize,
        /// The maximum length in bytes (`Config::value_bytes`).
        limit: usize,
    },
    /// The namespace's validator rejected the value.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// A different value is already stored, and the new one is not better.
    #[error("a newer value is held under this key; get it first, and put one that supersedes it")]
    Outdated,
    /// The store is full, and has no record farther from this peer's key to evict.
    #[error(
        "there is no room for more values; raise the bounds in the configuration, or try again \
         when others have expired"
    )]
    Full,
}

/// The state of a GET.
#[derive(Clone, Debug)]
pub(crate) struct Get {
    pub(crate) key: Name,
    /// The value that the validator prefers among those seen so far.
    best: Option<Arc<[u8]>>,
    /// The number of valid values seen.
    seen: usize,
    /// The peers that responded, and whether each returned the best value.
    holders: Vec<(Peer, bool)>,
}

/// The locally stored values.
#[derive(Clone, Debug, Default)]
pub(crate) struct Values {
    held: BTreeMap<Name, StoredValue>,
    /// The total length of the values in `held`.
    bytes: usize,
}

#[derive(Clone, Debug)]
struct StoredValue {
    value: Arc<[u8]>,
    /// The time of receipt on the local clock, so that no sender can extend a record's lifetime.
    received: Time,
}

impl StoredValue {
    fn is_unexpired(&self, now: Time, config: &Config) -> bool {
        now.since(self.received) < config.value_lifetime
    }
}

impl Values {
    fn get(&self, key: &Name, now: Time, config: &Config) -> Option<Arc<[u8]>> {
        let held = self
            .held
            .get(key)
            .filter(|held| held.is_unexpired(now, config))?;
        // Some values carry their own expiry (IPNS), so validate again on every read.
        config
            .validators
            .validate(key.bytes(), &held.value, now)
            .ok()?;
        Some(held.value.clone())
    }

    fn put(
        &mut self,
        own: Key,
        record: Record,
        now: Time,
        config: &Config,
    ) -> Result<(), PutError> {
        let Record { key, value } = record;
        check(&key, &value, now, config)?;
        if let Some(held) = self.get(&key, now, config)
            && held != value
            && !config.validators.prefers(key.bytes(), &value, &held, now)
        {
            return Err(PutError::Outdated);
        }
        if !self.has_room(value.len(), config) {
            self.expire(now, config);
            if !self.fits_beside_closer(own, &key, value.len(), config) {
                return Err(PutError::Full);
            }
        }
        self.remove(&key);
        while !self.has_room(value.len(), config)
            && let Some(farthest) = self.held.keys().max_by_key(|it| it.key() ^ own).cloned()
        {
            self.remove(&farthest);
        }
        self.bytes += value.len();
        self.held.insert(
            key,
            StoredValue {
                value,
                received: now,
            },
        );
        Ok(())
    }

    fn has_room(&self, length: usize, config: &Config) -> bool {
        self.held.len() < config.values && self.bytes + length <= config.values_bytes
    }

    /// Returns whether a value of `length` bytes fits beside the records that are closer to `own`
    /// than `key`. All farther records may be evicted for it.
    fn fits_beside_closer(&self, own: Key, key: &Name, length: usize, config: &Config) -> bool {
        let distance = key.key() ^ own;
        let closer = (self.held.iter()).filter(|(name, _)| (name.key() ^ own) < distance);
        let bytes: usize = closer.clone().map(|(_, held)| held.value.len()).sum();
        closer.count() < config.values && bytes + length <= config.values_bytes
    }

    fn remove(&mut self, key: &Name) {
        if let Some(held) = self.held.remove(key) {
            self.bytes -= held.value.len();
        }
    }

    /// Removes expired values, and returns the number of remaining ones.
    pub(crate) fn expire(&mut self, now: Time, config: &Config) -> usize {
        self.held.retain(|_, held| held.is_unexpired(now, config));
        self.bytes = self.held.values().map(|held| held.value.len()).sum();
        self.held.len()
    }
}

/// Checks a value's length, and runs the validator of its key's namespace.
fn check(key: &Name, value: &[u8], now: Time, config: &Config) -> Result<(), PutError> {
    if value.len() > config.value_bytes {
        return Err(PutError::TooLong {
            length: value.len(),
            limit: config.value_bytes,
        });
    }
    Ok(config.validators.validate(key.bytes(), value, now)?)
}

impl Kad {
    /// Stores `value` under `key` at the k closest peers, and republishes it until
    /// [`Kad::stop_putting`]. Ends with [`Event::Put`].
    ///
    /// # Errors
    /// Fails if the value is too long, invalid under this key or outdated, or if the local store is
    /// full.
    pub fn put_value(
        &mut self,
        key: Name,
        value: &[u8],
        cx: &mut Cx<'_, Self>,
    ) -> Result<Operation, PutError> {
        let record = Record {
            key: key.clone(),
            value: value.into(),
        };
        self.store_value(record.clone(), cx)?;
        self.publish_value(key.clone(), record.value.clone(), cx);
        Ok(self.begin(
            Job::Put {
                record,
                storing: None,
            },
            Target::Name(key),
            cx.config().k,
            cx,
        ))
    }

    /// Finds the value under `key`. Ends with [`Event::Value`].
    pub fn get_value(&mut self, key: Name, cx: &mut Cx<'_, Self>) -> Operation {
        let best = self.held_value(&key, cx);
        let get = Get {
            key: key.clone(),
            seen: usize::from(best.is_some()),
            best,
            holders: Vec::new(),
        };
        self.begin(
            Job::Get(Box::new(get)),
            Target::Name(key),
            cx.config().k,
            cx,
        )
    }

    /// Returns the locally stored value under `key`, if it is still valid.
    #[must_use]
    pub fn held_value(&self, key: &Name, cx: &Cx<'_, Self>) -> Option<Arc<[u8]>> {
        self.values.as_ref()?.get(key, cx.now(), cx.config())
    }

    /// Returns whether this peer stores exactly `value` under `key`, even if it has expired and has
    /// not been removed yet.
    #[must_use]
    pub fn holds_value(&self, key: &Name, value: &[u8]) -> bool {
        self.values
            .as_ref()
            .and_then(|values| values.held.get(key))
            .is_some_and(|held| *held.value == *value)
    }

    /// Returns the number of stored values, including expired ones that have not been removed yet.
    #[must_use]
    pub fn values_held(&self) -> usize {
        self.values.as_ref().map_or(0, |values| values.held.len())
    }

    pub(crate) fn store_value(
        &mut self,
        record: Record,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), PutError> {
        let own = self.table.own();
        self.values
            .get_or_insert_default()
            .put(own, record, cx.now(), cx.config())?;
        self.arm_expiry(cx);
        Ok(())
    }

    /// Handles a response to GET_VALUE: validates its record, and ends the lookup at the quorum.
    pub(crate) fn collect_value(
        running: &mut Running,
        from: Peer,
        record: Option<&Record>,
        cx: &mut Cx<'_, Self>,
    ) {
        let operation = running.operation();
        let config = cx.config();
        let now = cx.now();
        let Job::Get(get) = &mut running.job else {
            return;
        };
        let valid = record.filter(|record| {
            record.key == get.key && check(&get.key, &record.value, now, config).is_ok()
        });
        if record.is_some() && valid.is_none() {
            cx.step(operation, |step| {
                step.named("invalid value").with("peer", from)
            });
        }
        let holds_best = valid.is_some_and(|record| get.observe(&record.value, now, config));
        get.holders.push((from, holds_best));
        if get.has_found() {
            running.search.found();
        }
        if config.quorum > 0 && get.seen >= config.quorum {
            running.search.finish();
        }
    }

    /// Handles the end of a GET's lookup: emits the result, and sends the best value to the closest
    /// peers that returned none or a worse one.
    pub(crate) fn finish_get(
        &mut self,
        running: Box<Running>,
        outcome: Outcome,
        cx: &mut Cx<'_, Self>,
    ) {
        let Job::Get(get) = &running.job else { return };
        cx.emit(Event::Value {
            operation: running.operation(),
            value: get.best.clone(),
            report: running.report(outcome),
        });
        let Some(value) = &get.best else { return };
        for candidate in running.search.closest() {
            let needs_repair = get
                .holders
                .iter()
                .any(|(peer, holds_best)| *peer == candidate.peer && !holds_best);
            if needs_repair && self.requests.len() < cx.config().outstanding {
                cx.step(running.operation(), |step| {
                    step.named("correct").with("peer", candidate.peer)
                });
                let record = Box::new(Record {
                    key: get.key.clone(),
                    value: value.clone(),
                });
                self.send_request(
                    candidate.peer,
                    Request::PutValue { record },
                    Purpose::Replicate,
                    cx,
                );
            }
        }
    }

    /// Handles the end of a PUT's lookup by sending the record to the closest peers. Emits the
    /// result if no acknowledgement is pending or the operation has timed out.
    pub(crate) fn store(
        &mut self,
        mut running: Box<Running>,
        outcome: Outcome,
        cx: &mut Cx<'_, Self>,
    ) {
        let number = running.number;
        let operation = running.operation();
        let closest = running.search.closest();
        let Job::Put { record, storing } = &mut running.job else {
            return;
        };
        if storing.is_none() && !matches!(outcome, Outcome::Busy) {
            let mut pending = 0;
            for candidate in closest.iter().filter(|_| outcome == Outcome::Done) {
                cx.step(operation, |step| {
                    step.named("store").with("peer", candidate.peer)
                });
                self.send_request(
                    candidate.peer,
                    Request::PutValue {
                        record: Box::new(record.clone()),
                    },
                    Purpose::Store(number),
                    cx,
                );
                pending += 1;
            }
            *storing = Some(Storing { pending, stored: 0 });
            running.requests += pending;
        }
        self.finish_put(running, outcome, cx);
    }

    /// Handles the outcome of a PUT_VALUE to `peer`.
    pub(crate) fn on_store_response(
        &mut self,
        number: u32,
        peer: Peer,
        stored: bool,
        cx: &mut Cx<'_, Self>,
    ) {
        let Some(mut running) = self.take(number) else {
            return;
        };
        if stored {
            running.answers += 1;
        } else {
            running.failures += 1;
        }
        cx.step(running.operation(), |step| {
            step.named(if stored { "stored" } else { "not stored" })
                .with("peer", peer)
        });
        if let Job::Put {
            storing: Some(storing),
            ..
        } = &mut running.job
        {
            storing.pending = storing.pending.saturating_sub(1);
            storing.stored += u32::from(stored);
        }
        self.finish_put(running, Outcome::Done, cx);
    }

    fn finish_put(&mut self, running: Box<Running>, outcome: Outcome, cx: &mut Cx<'_, Self>) {
        let Job::Put { storing, record } = &running.job else {
            return;
        };
        let Storing { pending, stored } = storing.unwrap_or_default();
        if pending > 0 && outcome == Outcome::Done && cx.now() < running.deadline {
            return self.put_back(running);
        }
        self.on_published(record.key.key(), stored as usize, cx);
        cx.emit(Event::Put {
            operation: running.operation(),
            replicas: stored as usize,
            report: running.report(outcome),
        });
    }
}

impl Get {
    /// Iterates over the peers that returned the best value so far.
    pub(crate) fn holders(&self) -> impl Iterator<Item = Peer> {
        let best = self.holders.iter().filter(|(_, holds_best)| *holds_best);
        best.map(|(peer, _)| *peer)
    }

    /// Returns whether a value has been found, including one from the local store.
    pub(crate) const fn has_found(&self) -> bool {
        self.best.is_some()
    }

    /// Records a valid value. Returns whether it is, or equals, the best so far.
    fn observe(&mut self, value: &Arc<[u8]>, now: Time, config: &Config) -> bool {
        self.seen += 1;
        match &self.best {
            Some(best) if best == value => true,
            Some(best)
                if !config
                    .validators
                    .prefers(self.key.bytes(), value, best, now) =>
            {
                false
            }
            _ => {
                self.holders
                    .iter_mut()
                    .for_each(|(_, holds_best)| *holds_best = false);
                self.best = Some(value.clone());
                true
            }
        }
    }
}

impl Kad {
    /// Collects the value or the providers from a response.
    pub(crate) fn collect(
        &mut self,
        running: &mut Running,
        from: Peer,
        response: &Response,
        cx: &mut Cx<'_, Self>,
    ) {
        match response {
            Response::Value { record, .. } => {
                Self::collect_value(running, from, record.as_deref(), cx)
            }
            Response::Providers { providers, .. } => {
                Self::collect_providers(running, providers, cx)
            }
            Response::Nodes { .. } | Response::Stored { .. } | Response::Rejected => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::validator::{Newest, Validators};

    #[test]
    fn a_put_that_finds_no_room_removes_nothing() {
        let config = Config {
            values_bytes: 30,
            validators: Validators::none().with("v", Newest),
            ..Config::default()
        };
        let own = Key::of(b"own");
        let mut names = [b"/v/a", b"/v/b", b"/v/c"].map(|name| Name::new(name).unwrap());
        names.sort_by_key(|name| name.key() ^ own);
        let put = |values: &mut Values, key: &Name, value: &[u8]| {
            let (key, value) = (key.clone(), value.into());
            values.put(own, Record { key, value }, Time::ZERO, &config)
        };
        let mut values = Values::default();
        for name in &names {
            assert_eq!(put(&mut values, name, &[1; 10]), Ok(()));
        }
        assert_eq!(put(&mut values, &names[1], &[2; 21]), Err(PutError::Full));
        assert_eq!((values.held.len(), values.bytes), (3, 30));
        assert_eq!(put(&mut values, &names[1], &[2; 20]), Ok(()));
        assert!(values.held.contains_key(&names[0]) && !values.held.contains_key(&names[2]));
    }
}
