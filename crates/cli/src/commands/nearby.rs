//! `peerglass list --near`: the machines on the LAN with listed shares.

use std::time::Duration;

use indicatif::HumanBytes;
use peerglass_core::plain::one_line;
use peerglass_files::internal::FilesExt;
use peerglass_files::{Neighbor, Offer};

use crate::args::ListArgs;
use crate::failure::Failure;
use crate::hint::{self, with_context_flags};
use crate::output::{Output, count};
use crate::running::client;

fn text(neighbor: &Neighbor) -> String {
    let line = |offer: &Offer| {
        let get = with_context_flags(&hint::get(&offer.ticket, offer.name.as_ref()));
        let name = one_line(&offer.name);
        let size = HumanBytes(offer.bytes);
        format!("\n  {name}  {size}\n    {get}")
    };
    let lines: String = neighbor.offers.iter().map(line).collect();
    format!("{}{lines}", one_line(&neighbor.host))
}

/// Runs the command.
pub(crate) async fn run(args: &ListArgs, output: Output) -> Result<(), Failure> {
    let timeout = Duration::from_secs(args.seconds);
    let files = client(&args.node, args.seconds, output)?;
    let mut is_empty = true;
    let print = &mut |neighbor| {
        is_empty = false;
        output.item(&neighbor, text(&neighbor))
    };
    let asked = files.nearby_each(timeout, print).await?;
    if is_empty {
        let asked = count(asked.into(), "machine");
        output.say(format_args!(
            "no peer on the local network lists a share ({asked} asked): to list one, run \
             `peerglass share --listed PATH`"
        ));
    }
    Ok(())
}
