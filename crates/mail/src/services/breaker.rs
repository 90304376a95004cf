//! [`CircuitBreaker`]: failing fast while a peer does not answer.
//!
//! ```text
//!   closed ── N failures in a row ──▶ open ── cooldown ──▶ half-open: admits one trial
//!     ▲                                ▲──────── no answer ────┤
//!     └───────────────────────────────────────── any answer ───┘
//! ```
//!
//! Each peer has one circuit for plain requests and one for each of its services. A refusal counts
//! as an answer, so that one caller's bad input does not cut off a working peer.

use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::Time;

use crate::keys::PublicKey;

/// The maximum number of circuits that have recent failures.
const MAX_CIRCUITS: usize = 1_024;

/// The parameters of a circuit breaker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CircuitBreaker {
    failures: u32,
    cooldown: Duration,
}

impl Default for CircuitBreaker {
    /// Returns a breaker that opens after five failures.
    fn default() -> Self {
        Self::new(5)
    }
}

impl CircuitBreaker {
    /// Returns a breaker that opens after this many attempts in a row without an answer.
    #[must_use]
    pub const fn new(failures: u32) -> Self {
        Self {
            failures,
            cooldown: Duration::from_secs(30),
        }
    }

    /// Sets how long a circuit stays open before it admits a trial: 30 s by default.
    #[must_use]
    pub const fn cooldown(mut self, cooldown: Duration) -> Self {
        self.cooldown = cooldown;
        self
    }
}

/// A peer, and the name of a service or an empty one for plain requests.
pub(super) type Target = (PublicKey, String);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Closed {
        failures: u32,
    },
    Open {
        until: Time,
    },
    /// `trial` is the tag of the attempt that has been admitted, and until when it excludes others.
    HalfOpen {
        trial: Option<(u64, Time)>,
    },
}

/// The circuits that have failed since their last answer. All others are closed.
#[derive(Clone, Debug, Default)]
pub(super) struct Circuits {
    breaker: Option<CircuitBreaker>,
    pub(super) states: BTreeMap<Target, State>,
    /// The number of times that a circuit has opened.
    pub(super) opened: u64,
}

impl Circuits {
    pub(super) fn configure(&mut self, breaker: Option<CircuitBreaker>) {
        self.breaker = breaker;
        self.states.clear();
    }

    pub(super) fn is_enabled(&self) -> bool {
        self.breaker.is_some()
    }

    /// Returns how long a circuit still rejects attempts. `None`: it admits one now.
    pub(super) fn wait(&self, target: &Target, now: Time) -> Option<Duration> {
        match *self.states.get(target)? {
            State::Open { until } if now < until => Some(until.since(now)),
            State::HalfOpen {
                trial: Some((_, until)),
            } if now < until => Some(until.since(now)),
            _ => None,
        }
    }

    /// Notes that an admitted attempt is being sent. It is the trial unless the circuit is closed.
    pub(super) fn begin(&mut self, target: &Target, tag: u64, now: Time, timeout: Duration) {
        if let Some(breaker) = self.breaker
            && let Some(state) = self.states.get_mut(target)
            && !matches!(state, State::Closed { .. })
        {
            // A trial with a long timeout, or a cancelled one, must not block other attempts for
            // longer than the cooldown.
            let trial = Some((tag, now + timeout.min(breaker.cooldown)));
            *state = State::HalfOpen { trial };
        }
    }

    pub(super) fn succeed(&mut self, target: &Target) {
        self.states.remove(target);
    }

    /// Notes that an attempt has failed. Returns the cooldown, if that opens the circuit.
    pub(super) fn fail(&mut self, target: &Target, tag: u64, now: Time) -> Option<Duration> {
        let breaker = self.breaker?;
        let failures = match self.states.get(target) {
            None => 1,
            Some(State::Closed { failures }) => failures + 1,
            Some(State::HalfOpen {
                trial: Some((trial, _)),
            }) if *trial == tag => breaker.failures,
            // The attempt was sent before the circuit opened.
            Some(_) => return None,
        };
        let state = if failures < breaker.failures {
            State::Closed { failures }
        } else {
            self.opened += 1;
            let until = now + breaker.cooldown;
            State::Open { until }
        };
        if self.states.len() >= MAX_CIRCUITS && !self.states.contains_key(target) {
            self.states.pop_first();
        }
        self.states.insert(target.clone(), state);
        matches!(state, State::Open { .. }).then_some(breaker.cooldown)
    }

    pub(super) fn cool_down(&mut self, now: Time) {
        for state in self.states.values_mut() {
            if matches!(state, State::Open { until } if *until <= now) {
                *state = State::HalfOpen { trial: None };
            }
        }
    }
}
