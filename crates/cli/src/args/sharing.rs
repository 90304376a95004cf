//! The arguments of `share` and `get`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum, value_parser};
use peerglass_lab::units::Span;

use super::{NodeArgs, Parity};

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Hash {
    /// BLAKE3: fast on every processor
    Blake3,
    /// SHA2-256: for networks whose peers support no other hash
    Sha256,
}

#[derive(Debug, Args)]
pub(crate) struct ShareArgs {
    /// Files or directories, or - for standard input
    #[arg(required_unless_present_any = ["parity", "text"], value_name = "PATH")]
    pub(crate) paths: Vec<PathBuf>,
    /// Share this text, which the receiver's `get` prints; - reads it from standard input, where
    /// other users of this machine cannot see it
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    #[arg(conflicts_with_all = ["paths", "name", "keep", "parity", "listed", "publish", "findable"])]
    pub(crate) text: Option<String>,
    /// File name that the code and --listed offer; --publish ignores it. Default: the path's own,
    /// or `piped` for standard input
    #[arg(long, value_name = "NAME")]
    pub(crate) name: Option<String>,
    /// Exit and forget the share when each receiver of the code has everything or has declined.
    /// With --keep, return at once and let the daemon forget it
    #[arg(long, conflicts_with_all = ["parity", "publish", "findable"])]
    pub(crate) once: bool,
    /// Make the code work from anywhere on the Internet; it then has at least five words. Uses the
    /// public IPFS DHT and its relays, which learn no CID, and requests a port mapping
    #[arg(long, conflicts_with_all = ["network", "invited", "listed", "publish", "findable"])]
    pub(crate) anywhere: bool,
    /// Also print a link and its QR code, for a phone or any browser on the LAN. The link is not
    /// encrypted
    #[arg(long, conflicts_with = "invited")]
    pub(crate) web: bool,
    /// In a terminal, also show the CID and the ticket of each path. A pipe always gets them
    #[arg(long)]
    pub(crate) tickets: bool,
    /// With --anywhere, tell the receivers each other's addresses, so that they exchange blocks.
    /// Other shares do that by default
    #[arg(long)]
    pub(crate) swarm: bool,
    /// Hash function for blocks. Default: blake3, or sha256 with --network ipfs
    #[arg(long, value_enum)]
    pub(crate) hash: Option<Hash>,
    /// Hand the share to the daemon, starting it if necessary, and return immediately
    #[arg(long)]
    pub(crate) keep: bool,
    /// Store Reed-Solomon parity (erasure coding) so that `repair` can restore lost blocks. 32+4,
    /// the default, adds 4 parity blocks for every 32 data blocks
    #[arg(long, value_name = "32+4", num_args = 0..=1, default_missing_value = "32+4")]
    pub(crate) parity: Option<Parity>,
    /// Exclude what matches this pattern, written as a line of .gitignore: '*.tmp', /solutions/.
    /// May be repeated
    #[arg(long, value_name = "PATTERN", conflicts_with = "text")]
    pub(crate) exclude: Vec<String>,
    /// Exclude files whose names begin with a dot, this time only
    #[arg(long)]
    pub(crate) no_hidden: bool,
    /// Include files whose names begin with a dot (the default); overrides --no-hidden
    #[arg(long, hide = true, overrides_with = "no_hidden")]
    pub(crate) hidden: bool,
    /// Do not record which files are executable or private to their owner. The CID then matches
    /// that of other IPFS implementations
    #[arg(long)]
    pub(crate) no_permissions: bool,
    /// Record modification times. The CID then changes whenever a file is touched
    #[arg(long)]
    pub(crate) times: bool,
    /// Show the share to anyone on the same network who runs `list --near`, while it is served
    #[arg(long)]
    pub(crate) listed: bool,
    /// Publish the share to your followers (`peerglass follow`), wherever they are, until you
    /// unshare it
    #[arg(long)]
    pub(crate) publish: bool,
    /// Publish the share, and let anyone find it by the words in its name (`search --everywhere`)
    #[arg(long)]
    pub(crate) findable: bool,
    /// Number of recipients who may use the code; the ticket has no such limit
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u32).range(1..))]
    pub(crate) people: u32,
    /// Number of words in the code. With two, 10 wrong guesses close it, plus 3 for each further
    /// recipient, up to 400. With three or more, it takes 10,000
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = value_parser!(u8).range(2..=8))]
    pub(crate) words: u8,
    #[command(flatten)]
    pub(crate) node: NodeArgs,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct GetArgs {
    /// Content to fetch: a code (417-ocean-violin), a ticket (pg1…) or a CID (bafy…, Qm…). Default:
    /// $PEERGLASS_CODE, or else ask. Other users of this machine can see an argument
    #[arg(value_name = "CODE|TICKET|CID")]
    pub(crate) what: Option<String>,
    /// Fetch only this file or directory of the share, such as `days/beach.jpg`. Several paths, and
    /// patterns such as '*.pdf', keep their places in the output directory
    #[arg(value_name = "PATH")]
    pub(crate) inside: Vec<String>,
    /// Output path, or - for standard output. If it is an existing directory, a file is saved into
    /// it, as is all that a code offers. A ticket's directory completes it if it holds no other
    /// names. Default: the last component of the path, or the CID, in the current directory
    #[arg(short, long, value_name = "PATH")]
    pub(crate) out: Option<PathBuf>,
    /// Replace the output if it exists; in a directory, replace only the fetched files
    #[arg(long)]
    pub(crate) overwrite: bool,
    /// Bring an earlier download to this version, and keep your changes. Where both sides changed a
    /// file, yours is renamed
    #[arg(long, conflicts_with = "overwrite")]
    pub(crate) update: bool,
    /// Hand the download to the daemon, starting it if necessary, and return. It waits for a
    /// source, resumes after a restart and serves the copy, until `unshare`. What a followed peer
    /// publishes can be given as PEER/NAME, and is updated with each new version
    #[arg(long, conflicts_with_all = ["list", "seed", "seed_time", "seed_ratio"])]
    pub(crate) keep: bool,
    /// Show the files of the share, and fetch none
    #[arg(long, conflicts_with_all = ["out", "overwrite", "update"])]
    #[arg(conflicts_with_all = ["seed", "seed_time", "seed_ratio"])]
    pub(crate) list: bool,
    /// Idle timeout: fail when no data has arrived for this long. Until then, newly discovered
    /// peers are tried
    #[arg(long = "timeout", visible_alias = "patience")]
    #[arg(value_name = "SECONDS", default_value_t = 90, value_parser = value_parser!(u64).range(1..))]
    pub(crate) patience: u64,
    /// Fetch the content of a code without asking for confirmation
    #[arg(long)]
    pub(crate) yes: bool,
    /// After the download, go on serving it to other receivers until Ctrl-C
    #[arg(long)]
    pub(crate) seed: bool,
    /// Like --seed, for at most this long: seconds, or with a unit, such as 10min
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) seed_time: Option<Duration>,
    /// Like --seed, until this many copies are uploaded, such as 1.5
    #[arg(long, value_name = "COPIES", value_parser = ratio)]
    pub(crate) seed_ratio: Option<f64>,
    /// Fetch a ticket of `share --anywhere`. Its code needs no flag
    #[arg(long, conflicts_with_all = ["network", "invited"])]
    pub(crate) anywhere: bool,
    #[command(flatten)]
    pub(crate) node: NodeArgs,
}

/// Parses a number of seconds, or a time with a unit.
pub(crate) fn duration(text: &str) -> Result<Duration, &'static str> {
    let whole = text.parse().ok().map(Duration::from_secs);
    whole
        .or_else(|| Duration::try_from_secs_f64(text.parse().ok()?).ok())
        .or_else(|| text.parse().ok().map(|Span(time)| time))
        .ok_or("give a number of seconds, or a time with a unit, such as 90s, 10min or 2h")
}

fn ratio(text: &str) -> Result<f64, &'static str> {
    let ratio = text
        .parse()
        .ok()
        .filter(|ratio| (0.0..f64::INFINITY).contains(ratio));
    ratio.ok_or("give a number of copies, such as 1 or 1.5")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_time_is_in_seconds_or_has_a_unit() {
        for (text, seconds) in [
            ("600", 600.0),
            ("1.5", 1.5),
            ("90s", 90.0),
            ("10min", 600.0),
            ("2h", 7200.0),
        ] {
            assert_eq!(duration(text), Ok(Duration::from_secs_f64(seconds)));
        }
        for text in ["", "-1", "inf", "NaN", "soon"] {
            assert!(duration(text).unwrap_err().contains("10min"), "{text}");
        }
    }
}
