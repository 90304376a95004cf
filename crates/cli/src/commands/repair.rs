//! `peerglass repair`: repair damaged data, from parity first, then from peers.

use std::path::PathBuf;

use clap::{Args, value_parser};
use peerglass_core::plain::one_line;
use peerglass_files::internal::{ErrorExt, FilesExt};
use peerglass_files::{Repair, RepairSource, RepairState};

use crate::args::NodeArgs;
use crate::failure::{Code, Failure};
use crate::output::{Output, count};
use crate::running::client;

#[derive(Clone, Debug, Args)]
pub(crate) struct RepairArgs {
    /// Paths, names or CIDs of shares. Default: all shares and copies, except files that have since
    /// been modified, moved or deleted
    #[arg(value_name = "PATH|NAME|CID")]
    what: Vec<PathBuf>,
    /// Idle timeout: fail when no data has arrived for this long
    #[arg(long = "timeout", visible_alias = "patience")]
    #[arg(value_name = "SECONDS", default_value_t = 60, value_parser = value_parser!(u64).range(1..))]
    patience: u64,
    #[command(flatten)]
    node: NodeArgs,
}

/// Runs the command.
pub(crate) async fn run(args: &RepairArgs, output: Output) -> Result<(), Failure> {
    let files = client(&args.node, args.patience, output)?;
    let mut printer = Printer::new(output);
    let report = &mut |repair| printer.print(&repair);
    files.repair_each(&args.what, report).await?;
    printer.finish()
}

/// Prints results, and counts them for the exit code.
struct Printer {
    output: Output,
    printed: u64,
    /// The number of items that could not be repaired.
    lost: u64,
    /// The first error in printing. It does not stop the repair.
    written: Result<(), Failure>,
}

impl Printer {
    fn new(output: Output) -> Self {
        Self {
            output,
            printed: 0,
            lost: 0,
            written: Ok(()),
        }
    }

    fn print(&mut self, repair: &Repair) {
        self.printed += 1;
        self.lost += u64::from(repair.state == RepairState::Lost);
        if self.written.is_ok() {
            self.written = self.output.item(repair, text(repair));
        }
    }

    /// Fails if damage remains.
    fn finish(self) -> Result<(), Failure> {
        if self.printed == 0 {
            self.output.say("nothing is damaged");
        }
        self.written?;
        if self.lost == 0 {
            return Ok(());
        }
        let why = format!("{} could not be repaired", count(self.lost, "thing"));
        Err(Failure::new(Code::Failed, "repair all", why))
    }
}

fn text(repair: &Repair) -> String {
    let path = one_line(&repair.path);
    let why = repair.why.as_deref().map(one_line);
    let why = why.map(|why| format!(": {why}")).unwrap_or_default();
    let kept = match &repair.kept {
        Some(kept) => format!("\n  what was there is kept as {}", one_line(kept)),
        None => String::new(),
    };
    match (repair.state, repair.from, &repair.cid) {
        (RepairState::Mended, Some(RepairSource::Peers), _) => {
            format!("repaired with the help of peers: {path}{kept}")
        }
        (RepairState::Mended, ..) => format!("repaired: {path}{why}{kept}"),
        (RepairState::Left, ..) => format!("left as it is: {path}{why}"),
        (RepairState::Unshared, _, Some(cid)) => format!("no longer shared: {cid}  {path}{why}"),
        _ => format!("not repaired: {path}{why}"),
    }
}
