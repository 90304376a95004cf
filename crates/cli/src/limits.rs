//! Rate limits: `--up` and `--down`, and `peerglass limit`, which changes them while a node runs.
//! Also the disk quota, which persists until it is changed.

use clap::Args;
use indicatif::HumanBytes;
use peerglass_files::Files;
use peerglass_files::internal::{ErrorExt, FilesExt, Quota};
use serde_json::Value;

use crate::args::{DataArgs, LimitArgs};
use crate::failure::{Code, Failure};
use crate::output::Output;

#[derive(Debug, Args)]
pub(crate) struct ChangeArgs {
    #[command(flatten)]
    limits: LimitArgs,
    /// Keep these rates when the daemon restarts, until its flags or the settings choose others
    #[arg(long)]
    keep: bool,
    /// Disk quota for stored copies (`store`) and parity: 10G, or none for no limit. It persists
    /// until changed. Without a size, show the current usage
    #[arg(long, value_name = "SIZE")]
    quota: Option<Option<Quota>>,
    #[command(flatten)]
    data: DataArgs,
}

/// Runs `peerglass limit`.
pub(crate) fn run(args: &ChangeArgs, output: Output) -> Result<(), Failure> {
    let files = output.files(args.data.data_dir.as_deref())?;
    let limits = args.limits.resolve();
    if args.keep {
        if limits.is_none() {
            let why = "--keep needs a rate: add --up or --down";
            return Err(Failure::new(Code::Usage, "keep the limits", why));
        }
        files.keep_limit(limits)?;
    }
    if let Some(quota) = args.quota {
        let usage = files.quota(quota)?;
        output.result(&usage, text(usage.kept, usage.quota))?;
        if limits.is_none() {
            return Ok(());
        }
    }
    let (current, _, outcome) = files.limit_all(limits)?;
    output.result(&current, describe(&current))?;
    outcome?;
    let is_daemon = || matches!(files.status_if_served(), Ok(Some(status)) if status.background);
    if !args.keep && !limits.is_none() && is_daemon() {
        output.say("this holds until the daemon stops: add --keep to make it last");
    }
    Ok(())
}

/// Applies to the daemon the rate limits that were given with another command.
pub(crate) fn hand_over(limits: LimitArgs, files: &Files, output: Output) -> Result<(), Failure> {
    let limits = limits.resolve();
    if limits.is_none() {
        return Ok(());
    }
    if let Some(limits) = files.limit(limits)? {
        output.say(format_args!(
            "the node in the background now {}",
            describe(&limits)
        ));
    }
    Ok(())
}

fn text(kept: u64, quota: Option<u64>) -> String {
    let kept = HumanBytes(kept);
    match quota {
        None => format!("{kept} of copies and parity are kept, and there is no quota"),
        Some(quota) => {
            let quota = HumanBytes(quota);
            format!("{kept} of copies and parity are kept, and at most {quota} may be")
        }
    }
}

/// Describes the rate limits.
pub(crate) fn describe(limits: &Value) -> String {
    let one = |name: &str| match limits[name].as_str() {
        None | Some("none") => "at any speed".to_owned(),
        Some(rate) => format!("at most {rate} a second"),
    };
    format!("sends {}, takes {}", one("up"), one("down"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_and_its_absence_are_described() {
        let limits = serde_json::json!({ "up": "none", "down": "2M" });
        assert_eq!(
            describe(&limits),
            "sends at any speed, takes at most 2M a second"
        );
    }
}
