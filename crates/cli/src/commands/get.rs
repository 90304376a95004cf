//! `peerglass get`: fetch by CID or ticket, verify, put in place, exit.

use std::fmt::Display;
use std::io;
use std::time::Duration;

use indicatif::HumanBytes;
use peerglass_core::plain::one_line;
use peerglass_files::internal::{Delivery, Fetcher, Query, Redeemed};
use peerglass_files::{Fetched, Offer};

use crate::args::GetArgs;
use crate::commands::piped;
use crate::failure::{Code, Failure, While};
use crate::output::{Output, count};
use crate::routers::in_words;
use crate::running::Nodes;
use crate::signals;

/// Runs the command.
pub(crate) async fn run(args: &GetArgs, output: Output) -> Result<(), Failure> {
    let query = Query::of(&args.what, &args.inside)?;
    let nodes = Nodes::new(&args.node, output)?;
    let fetcher = Fetcher {
        dir: &nodes.dir,
        launcher: &nodes,
        timeout: Duration::from_secs(args.patience),
        overwrite: args.overwrite,
    };
    let out = args.out.as_deref();
    let print = &mut |(fetched, content): Delivery| match content {
        Some(file) => piped::copy_to_output(file),
        None => output.result(&fetched, text(&fetched)),
    };
    match query {
        Query::Other(what) => fetcher.get(&what, out, print).await,
        Query::Code(code, path) => {
            let mut redeemed = Redeemed::new(&fetcher, &code).await?;
            if !redeemed.is_accepted() {
                confirm(args, &code, redeemed.offers()).await?;
                redeemed.accept()?;
            }
            redeemed.fetch(&fetcher, &path, out, print).await
        }
    }
}

/// Shows what would be fetched, and waits for a yes.
async fn confirm(args: &GetArgs, code: &impl Display, offers: &[Offer]) -> Result<(), Failure> {
    if args.yes {
        return Ok(());
    }
    let lines: String = offers
        .iter()
        .map(|offer| format!("\n  {}  {}", one_line(&offer.name), HumanBytes(offer.bytes)))
        .collect();
    // Also for scripts: they have to answer.
    eprintln!("{code} is for:{lines}\nfetch it? [Y/n]");
    let answer = tokio::task::spawn_blocking(|| {
        let mut line = String::new();
        io::stdin()
            .read_line(&mut line)
            .map(|length| (length > 0).then_some(line))
    });
    let answer = tokio::select! {
        answer = answer => answer.map_err(io::Error::other).flatten(),
        () = signals::interruption() => return Err(signals::interrupted()),
    };
    let doing = || "fetch without confirmation".to_owned();
    match answer.while_doing(doing)?.as_deref().map(str::trim) {
        Some("" | "y" | "Y" | "yes" | "Yes") => Ok(()),
        Some(_) => Err(Failure::new(Code::Interrupted, doing(), "you said no")),
        None => {
            let why = "standard input ended without an answer: --yes skips the confirmation";
            Err(Failure::new(Code::Usage, doing(), why))
        }
    }
}

fn text(fetched: &Fetched) -> String {
    if fetched.was_present {
        let (path, bytes) = (one_line(&fetched.path), fetched.bytes);
        return format!("{path}: {bytes} bytes, verified; all of it was there already");
    }
    let speed = fetched.bytes_received as f64 / fetched.seconds.max(1e-9) / f64::from(1 << 20);
    let digits = if speed < 10.0 { 2 } else { 0 };
    let resumed = if fetched.bytes_found > 0 {
        // Blocks have a little more than the bytes of files.
        let found = fetched.bytes_found.min(fetched.bytes);
        format!("; {found} bytes were here already")
    } else {
        String::new()
    };
    let (blocks, peers) = (
        count(fetched.blocks, "block"),
        count(u64::from(fetched.sources), "peer"),
    );
    let ways = match fetched.ways.is_empty() {
        true => String::new(),
        false => format!(" ({})", in_words(&fetched.ways)),
    };
    let whole = match fetched.left_out.is_empty() {
        true => "verified",
        false => "not whole",
    };
    format!(
        "{}: {} bytes, {whole}; {blocks} from {peers}{ways} in {:.2} s ({speed:.digits$} MiB/s){resumed}",
        one_line(&fetched.path),
        fetched.bytes,
        fetched.seconds
    )
}
