//! Rate limits, which can be changed while a node runs, and the storage quota.

use std::str::FromStr;

use peerglass_node::rate::{Amount, Rate, RateError, Rates};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::error::{Code, Error};

pub(crate) const KEEPING_LIMITS: &str = "keep the limits";

/// A change of the rate limits. `None` leaves a limit as it is.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
pub struct RateLimits {
    /// The limit for sending.
    pub up: Option<Ceiling>,
    /// The limit for receiving.
    pub down: Option<Ceiling>,
}

impl RateLimits {
    /// Returns whether no limit is changed.
    pub fn is_none(&self) -> bool {
        self.up.is_none() && self.down.is_none()
    }

    /// Applies the limits that are set.
    pub fn apply(&self, rates: &Rates) {
        for (limit, ceiling) in [(&rates.up, self.up), (&rates.down, self.down)] {
            if let Some(Ceiling(rate)) = ceiling {
                limit.set(rate);
            }
        }
    }
}

/// Returns the limits as they are sent to other processes.
pub(crate) fn rates_as_json(rates: &Rates) -> Value {
    let [up, down] = [&rates.up, &rates.down].map(|limit| String::from(Ceiling(limit.get())));
    json!({ "up": up, "down": down })
}

pub(crate) fn no_daemon_keeps_limits() -> Error {
    let why = "no daemon is running: start one with `peerglass node --background`, or limit every \
               node with the settings `up` and `down`";
    Error::new(Code::NotFound, KEEPING_LIMITS, why)
}

/// A rate limit, or none.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
#[serde(try_from = "String", into = "String")]
pub struct Ceiling(pub Option<Rate>);

impl FromStr for Ceiling {
    type Err = RateError;

    fn from_str(text: &str) -> Result<Self, RateError> {
        match text {
            "none" => Ok(Self(None)),
            rate => rate.parse().map(|rate| Self(Some(rate))),
        }
    }
}

impl TryFrom<String> for Ceiling {
    type Error = RateError;

    fn try_from(text: String) -> Result<Self, RateError> {
        text.parse()
    }
}

impl From<Ceiling> for String {
    fn from(Ceiling(rate): Ceiling) -> Self {
        rate.map_or_else(|| "none".to_owned(), |rate| rate.to_string())
    }
}

/// A limit in bytes, or none.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct Quota {
    /// The limit in bytes, if there is one.
    pub bytes: Option<u64>,
}

impl FromStr for Quota {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, &'static str> {
        let wrong = "give a number of bytes, like 500M or 10G, or `none` for no limit";
        match text {
            "none" => Ok(Self { bytes: None }),
            amount => match amount.parse() {
                Ok(Amount(bytes)) => Ok(Self { bytes: Some(bytes) }),
                Err(_) => Err(wrong),
            },
        }
    }
}

/// The space that copies and parity use.
#[derive(Deserialize, Serialize)]
pub struct Usage {
    /// Bytes of copies and parity.
    pub kept: u64,
    /// The quota in bytes.
    pub quota: Option<u64>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unset_limits_stay_and_none_removes_a_limit() {
        let rates = Rates::default();
        let change = |up: Option<&str>, down: Option<&str>| {
            let [up, down] = [up, down].map(|text| text.map(|text| text.parse().unwrap()));
            RateLimits { up, down }.apply(&rates);
            rates_as_json(&rates)
        };
        assert_eq!(
            change(None, Some("2M")),
            json!({ "up": "none", "down": "2M" })
        );
        assert_eq!(
            change(Some("50K"), None),
            json!({ "up": "50K", "down": "2M" })
        );
        assert_eq!(
            change(Some("none"), Some("none")),
            json!({ "up": "none", "down": "none" })
        );
    }
}
