//! `peerglass examples`: copies the notebooks and labs (example scenarios) into a directory.
//!
//! They are compiled in, so every kind of installation has those of its own version. Only this
//! workspace's debug builds read them from the checkout, so that editing one compiles nothing.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use peerglass_archive::WholeFile;
use serde_json::json;

use crate::failure::{Failure, While};
use crate::hint::Hint;
use crate::output::{Output, count, name};

#[derive(Debug, Args)]
#[command(after_help = "Existing files are kept. To restore one, delete it and run this again.")]
pub(crate) struct ExamplesArgs {
    /// Output directory; created if it does not exist
    #[arg(value_name = "DIR", default_value = "peerglass-examples")]
    directory: PathBuf,
}

/// Runs the command.
pub(crate) fn run(args: &ExamplesArgs, output: Output) -> Result<(), Failure> {
    let directory = &args.directory;
    let mut copied = 0;
    let mut kept = 0;
    for (file, text) in FILES {
        let path = directory.join(file);
        if path.symlink_metadata().is_ok() {
            kept += 1;
        } else {
            let written = text().and_then(|text| write(&path, &text));
            written.while_doing(|| format!("copy {file} into {}", name(directory)))?;
            copied += 1;
        }
    }
    let mut text = format!("{}: copied {}", name(directory), count(copied, "file"));
    if kept > 0 {
        text += &format!(", and kept {}", count(kept, "existing file"));
    }
    let path = directory.display().to_string();
    output.result(
        &json!({ "path": path, "copied": copied, "kept": kept }),
        text,
    )?;
    let first = Hint::new("sim").arg(directory.join("labs").join("first-look.toml"));
    output.say(format_args!(
        "Run a lab with `{first}`, or open {} in Jupyter.",
        name(&directory.join("notebooks"))
    ));
    Ok(())
}

fn write(path: &Path, text: &str) -> io::Result<()> {
    if let Some(parent) = path.parent() {
        std::fs::create_dir_all(parent)?;
    }
    // Write atomically, because the next run would keep a partially written file.
    let mut file = WholeFile::new(path)?;
    file.write_all(text.as_bytes())?;
    file.keep()
}

/// A path in the repository, and a function that returns the file's text.
pub(super) type File = (&'static str, fn() -> io::Result<String>);

// The build script sets `EMBEDDED` to the parent of `labs/` and `notebooks/`.
#[cfg(not(all(feature = "__examples-from-disk", debug_assertions)))]
macro_rules! text {
    ($path:literal) => {
        Ok(include_str!(concat!("../..", env!("EMBEDDED"), $path)).to_owned())
    };
}

#[cfg(all(feature = "__examples-from-disk", debug_assertions))]
macro_rules! text {
    ($path:literal) => {
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), env!("EMBEDDED"), $path))
    };
}

macro_rules! files {
    ($($path:literal,)*) => { &[$(($path, || text!($path))),*] };
}

/// The lab that the demo simulates.
pub(super) const FIRST_LOOK: File = ("labs/first-look.toml", || text!("labs/first-look.toml"));

const FILES: &[File] = files![
    "labs/bad-day.toml",
    "labs/byzantine-leader.toml",
    "labs/can.toml",
    "labs/churn.toml",
    "labs/discovery.toml",
    "labs/eclipse.toml",
    "labs/epidemics.toml",
    "labs/first-look.toml",
    "labs/flooding.toml",
    "labs/free-riders.toml",
    "labs/how-many-at-once.toml",
    "labs/how-many-contacts.toml",
    "labs/joining.toml",
    "labs/leader.toml",
    "labs/lookup.toml",
    "labs/loss.toml",
    "labs/mesh.toml",
    "labs/messages.toml",
    "labs/mixnet.toml",
    "labs/nats.toml",
    "labs/partition.toml",
    "labs/popular-files.toml",
    "labs/proof-of-work.toml",
    "labs/rarest-first.toml",
    "labs/real-peers.toml",
    "labs/small-worlds.toml",
    "labs/sybils.toml",
    "labs/tit-for-tat.toml",
    "labs/who-is-there.toml",
    "notebooks/1-first-look.ipynb",
    "notebooks/2-churn.ipynb",
    "notebooks/3-a-partition-that-heals.ipynb",
    "notebooks/4-your-own-protocol.ipynb",
    "notebooks/5-check-it.ipynb",
    "notebooks/6-compare-strategies.ipynb",
    "notebooks/course/01-failures.ipynb",
    "notebooks/course/02-time.ipynb",
    "notebooks/course/03-broadcast-and-snapshots.ipynb",
    "notebooks/course/04-coordination.ipynb",
    "notebooks/course/05-membership-and-gossip.ipynb",
    "notebooks/course/06-search.ipynb",
    "notebooks/course/07-replication.ipynb",
    "notebooks/course/08-eventual-consistency.ipynb",
    "notebooks/course/09-transactions.ipynb",
    "notebooks/course/10-consensus.ipynb",
    "notebooks/course/11-byzantine-faults.ipynb",
    "notebooks/course/12-open-networks.ipynb",
    "notebooks/papers/bittyrant.ipynb",
    "notebooks/papers/chord-failures.ipynb",
    "notebooks/papers/clustering.ipynb",
    "notebooks/papers/disjoint-paths.ipynb",
    "notebooks/papers/fluid-model.ipynb",
    "notebooks/papers/gossip-failures.ipynb",
];
