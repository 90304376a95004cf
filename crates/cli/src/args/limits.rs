//! `--up` and `--down`.

use std::str::FromStr;

use clap::Args;
use peerglass_node::rate::{Rate, RateError};
use serde::{Deserialize, Serialize};

/// What every command that runs a node takes.
#[derive(Clone, Copy, Debug, Default, Args, Deserialize, Serialize)]
pub(crate) struct LimitArgs {
    /// Upload limit for file data in bytes per second, over all peers: 500K, 2M, or none for no
    /// limit
    #[arg(long, value_name = "RATE")]
    pub(crate) up: Option<Ceiling>,
    /// Download limit, in the same format
    #[arg(long, value_name = "RATE")]
    pub(crate) down: Option<Ceiling>,
}

/// A limit, or that there is none.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct Ceiling(pub(crate) Option<Rate>);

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
