//! How fast blocks are sent and taken: `--up` and `--down`, and `peerglass limit`, which changes that
//! while a node runs. And how much may be kept, which holds until it is changed.

use std::str::FromStr;

use clap::Args;
use indicatif::HumanBytes;
use peerglass_node::rate::{Amount, Rates};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::args::{Ceiling, DataArgs, LimitArgs};
use crate::background::{self, Request};
use crate::commands::{content, status};
use crate::failure::Failure;
use crate::output::Output;
use crate::running::Home;

#[derive(Debug, Args)]
pub(crate) struct ChangeArgs {
    #[command(flatten)]
    limits: LimitArgs,
    /// Disk quota for stored copies (`store`) and parity: 10G, or none for no limit. It persists
    /// until changed. Without a size, show the current usage
    #[arg(long, value_name = "SIZE")]
    quota: Option<Option<Quota>>,
    #[command(flatten)]
    data: DataArgs,
}

/// How many bytes may be kept, or that any number may.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(crate) struct Quota {
    pub(crate) bytes: Option<u64>,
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

/// How much is kept.
#[derive(Deserialize, Serialize)]
pub(crate) struct Kept {
    /// Bytes of copies and parity.
    pub(crate) kept: u64,
    /// How many there may be.
    pub(crate) quota: Option<u64>,
}

impl Kept {
    fn text(&self) -> String {
        let kept = HumanBytes(self.kept);
        match self.quota {
            None => format!("{kept} of copies and parity are kept, and there may be any number"),
            Some(quota) => {
                let quota = HumanBytes(quota);
                format!("{kept} of copies and parity are kept, and at most {quota} may be")
            }
        }
    }
}

impl LimitArgs {
    /// Whether nothing is to be changed.
    pub(crate) fn is_none(&self) -> bool {
        self.up.is_none() && self.down.is_none()
    }

    /// Changes what is named, and nothing else.
    pub(crate) fn put_into(&self, rates: &Rates) {
        for (limit, ceiling) in [(&rates.up, self.up), (&rates.down, self.down)] {
            if let Some(Ceiling(rate)) = ceiling {
                limit.set(rate);
            }
        }
    }
}

/// How they stand, for other processes.
pub(crate) fn as_json(rates: &Rates) -> Value {
    let [up, down] = [&rates.up, &rates.down].map(|limit| String::from(Ceiling(limit.get())));
    json!({ "up": up, "down": down })
}

/// The same in words.
pub(crate) fn in_words(limits: &Value) -> String {
    let one = |name: &str| match limits[name].as_str() {
        None | Some("none") => "at any speed".to_owned(),
        Some(rate) => format!("at most {rate} a second"),
    };
    format!("sends {}, takes {}", one("up"), one("down"))
}

/// Runs `peerglass limit`.
pub(crate) fn run(args: &ChangeArgs, output: Output) -> Result<(), Failure> {
    let limits = args.limits;
    if let Some(quota) = args.quota {
        for kept in content::done::<Kept>(&args.data, true, &Request::Quota(quota))? {
            output.result(&kept, kept.text())?;
        }
        if limits.is_none() {
            return Ok(());
        }
    }
    let home = Home::at(args.data.data_dir.as_deref())?;
    let request = Request::Limit(limits);
    let (limits, _, outcome) = status::ask_all(&home, &request, "change the limits")?;
    output.result(&limits, in_words(&limits))?;
    outcome
}

/// Has the node in the background keep to limits that were named together with something else.
pub(crate) fn hand_over(limits: LimitArgs, home: &Home, output: Output) -> Result<(), Failure> {
    if limits.is_none() {
        return Ok(());
    }
    let answer = background::ask(home.path(), &Request::Limit(limits))?;
    if let Some(limits) = answer.as_ref().and_then(|answer| answer.first()) {
        output.say(format_args!(
            "the node in the background now {}",
            in_words(limits)
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_named_changes_and_none_lifts_a_limit() {
        let rates = Rates::default();
        let change = |up: Option<&str>, down: Option<&str>| {
            let [up, down] = [up, down].map(|text| text.map(|text| text.parse().unwrap()));
            LimitArgs { up, down }.put_into(&rates);
            in_words(&as_json(&rates))
        };
        assert_eq!(
            change(None, Some("2M")),
            "sends at any speed, takes at most 2M a second"
        );
        assert_eq!(
            change(Some("50K"), None),
            "sends at most 50K a second, takes at most 2M a second"
        );
        assert_eq!(
            change(Some("none"), Some("none")),
            "sends at any speed, takes at any speed"
        );
    }
}
