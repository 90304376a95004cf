//! `peerglass get`: fetch by CID or ticket, verify, put in place, exit.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Write};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use peerglass_core::plain::one_line;
use peerglass_node::{Fetched, Get, GetError, Node};
use peerglass_store::disk::RootKind;
use peerglass_store::export::Found;
use peerglass_store::import::{import_path, measure};
use peerglass_store::{
    BlockSink, Cid, DownloadError, HashKind, ImportOptions, Leaf, NodeBlock, StorageError,
};
use serde::Serialize;

use crate::args::GetArgs;
use crate::codes::taking;
use crate::failure::{Code, Failure, While};
use crate::output::{Output, Units, count, name};
use crate::reach;
use crate::routers::{Ways, count_ways, in_words};
use crate::running::{self, Home};
use crate::wanted::Wanted;

/// Runs the command.
pub(crate) async fn run(args: &GetArgs, output: Output) -> Result<(), Failure> {
    match taking::Asked::of(&args.what, &args.inside)? {
        taking::Asked::Code(code, path) => taking::run(args, (&code, &path), output).await,
        taking::Asked::Other(what) => {
            one(
                &GetArgs {
                    what,
                    ..args.clone()
                },
                output,
            )
            .await
        }
    }
}

/// Fetches by CID or ticket.
pub(crate) async fn one(args: &GetArgs, output: Output) -> Result<(), Failure> {
    let what = Wanted::parse(&args.what)?;
    if args.out.as_deref() == Some(Path::new("-")) {
        return print(args, &what, output).await;
    }
    let out = args.out.clone().unwrap_or_else(|| what.name());
    let began = Instant::now();
    // What stands at a path is only known once somebody was asked.
    let known = what.path.is_empty().then_some(what.root);
    if let Some(cid) = known
        && let Some(there) = there_already(cid, &out, output).await
    {
        let seconds = began.elapsed().as_secs_f64();
        let shown = Shown {
            bytes: there,
            bytes_found: there,
            seconds,
            ..Shown::new(cid, &out)
        };
        return output.result(
            &shown,
            format_args!(
                "{}: {there} bytes, verified; all of it was there already",
                name(&out)
            ),
        );
    }
    let shown = fetch(args, &what, To::Place(&out), output).await?;
    output.result(&shown, format_args!("{}", shown.text()))?;
    shown.is_whole(args, output)
}

/// Writes a file to standard output. That begins when all of it is here and verified, so whoever
/// reads it gets nothing else; until then it is kept where the same command finds it again.
async fn print(args: &GetArgs, what: &Wanted, output: Output) -> Result<(), Failure> {
    let doing = || "write to standard output".to_owned();
    let kept = Home::of(&args.node)?.path().join("get");
    peerglass_store::private::directory(&kept).while_doing(doing)?;
    let kept = kept.join(format!("{}.out", what.id()));
    let shown = fetch(args, what, To::Output(&kept), output).await?;
    let mut file = fs::File::open(&kept).while_doing(doing)?;
    // Removed first, so that nothing stays if the pipe is killed.
    fs::remove_file(&kept).while_doing(doing)?;
    let mut out = io::stdout().lock();
    let written = io::copy(&mut file, &mut out).and_then(|_| out.flush());
    // Unlike a list that somebody has read enough of, this is wanted whole.
    written.while_doing(doing)?;
    shown.is_whole(args, output)
}

/// Where what is fetched goes.
#[derive(Clone, Copy)]
enum To<'a> {
    /// To standard output, by way of this file.
    Output(&'a Path),
    /// There.
    Place(&'a Path),
}

impl To<'_> {
    /// Whether it matters what is fetched.
    fn depends(self) -> bool {
        match self {
            To::Output(_) => true,
            To::Place(out) => is_folder(out),
        }
    }

    /// The path for what was found, or why there is none.
    fn path(self, found: Option<&Found>, what: &Wanted) -> Result<PathBuf, String> {
        match (self, found) {
            (To::Output(_), Some(Found::Directory)) => Err(
                "it is a folder: name a place for it with -o, or one file in it with /PATH"
                    .to_owned(),
            ),
            // Alone it leads nowhere, or to what the sharer chose among the files here.
            (_, Some(Found::Link(target))) => Err(format!(
                "it is a link to {}, which does not come with it: name that instead, with /PATH",
                one_line(target)
            )),
            (To::Place(out), Some(Found::File)) if is_folder(out) => Ok(out.join(what.name())),
            (To::Output(out) | To::Place(out), _) => Ok(out.to_owned()),
        }
    }
}

/// Whether `out` means a folder: it is one, or is written like one.
pub(crate) fn is_folder(out: &Path) -> bool {
    let written = out.as_os_str().as_encoded_bytes();
    out.is_dir()
        || written
            .last()
            .is_some_and(|last| std::path::is_separator((*last).into()))
}

async fn fetch(
    args: &GetArgs,
    what: &Wanted,
    to: To<'_>,
    output: Output,
) -> Result<Shown, Failure> {
    let home = Home::for_getting(&args.node, what)?;
    let node = running::start_patient(
        &args.node,
        &home,
        Duration::from_secs(args.patience),
        output,
    )
    .await?;
    let bar = output.bar("fetching", Units::Bytes, 0);
    let fetching = async {
        let givers = RefCell::new(BTreeSet::new());
        let progress = |progress: peerglass_node::Progress| {
            bar.set(progress.download.bytes, progress.download.total);
            givers.borrow_mut().extend(progress.from);
        };
        let doing = || format!("get {}", short(&args.what));
        let sources = what.sources();
        // Only a bare CID may be disclosed to other peers.
        let node = match &what.ticket {
            Some(ticket) => node.within(ticket.cid),
            None => Node::clone(&node),
        };
        let find = async {
            let root = node.resolve(what.root, &what.path, &sources).await?;
            let found = match to.depends() || !what.path.is_empty() {
                true => Some(node.look(root, &sources).await?),
                false => None,
            };
            Ok((root, found))
        };
        let (root, found) = match find.await {
            Ok(found) => found,
            Err(error) => return Err(reach::failure(&node, doing(), error).await),
        };
        let out = to.path(found.as_ref(), what).blaming_input(doing)?;
        if found == Some(Found::File)
            && let To::Place(folder) = to
            && is_folder(folder)
        {
            make_folder(folder)?;
        }
        let get = Get {
            sources,
            overwrite: args.overwrite,
            ..Get::new(root, &out)
        };
        match node.get(get, progress).await {
            Ok(fetched) => {
                let givers = givers.take();
                let ways = node.status().await.map(|status| status.ways);
                let ways = ways.map(|ways| count_ways(&ways, |peer| givers.contains(peer)));
                Ok(Shown {
                    ways: ways.unwrap_or_default(),
                    ..Shown::of(root, &fetched)
                })
            }
            Err(GetError::Download(DownloadError::OutputExists(path))) => {
                let why = output_exists(&path, args.overwrite);
                Err(Failure::new(Code::Failed, doing(), why))
            }
            Err(error) => Err(reach::failure(&node, doing(), error).await),
        }
    };
    let fetched = running::until_done(&node, fetching, output).await;
    drop(bar);
    // What is not whole is gone on with by the same command; when there is nothing to go on with,
    // nothing is left behind.
    if !node
        .store()
        .roots()
        .is_ok_and(|roots| roots.iter().any(|root| root.kind == RootKind::Downloading))
    {
        home.done();
    }
    fetched
}

/// Says which flags help when other content is at the output path.
pub(crate) fn output_exists(path: &Path, overwrite: bool) -> String {
    let or = match (overwrite, path.is_dir()) {
        (false, false) => ", or replace it with --overwrite",
        (false, true) => ", or replace the files in it with --overwrite",
        (true, _) => {
            " (--overwrite does not replace a folder with a file, or a file with a folder)"
        }
    };
    let path = path.display();
    format!("{path} exists already and is not this content: give another output path with -o{or}")
}

/// A folder that was named for a file is made, as long as the one above it is there: otherwise the
/// name is more likely misspelt.
pub(crate) fn make_folder(folder: &Path) -> Result<(), Failure> {
    let doing = || format!("make the folder {}", name(folder));
    match fs::create_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let above = folder.parent().unwrap_or(folder);
            let why = format!(
                "{} is not there: make it first, or name another",
                name(above)
            );
            Err(Failure::new(Code::Usage, doing(), why))
        }
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error).while_doing(doing),
        _ => Ok(()),
    }
}

/// How many bytes are at `out`, if that is the content already. Found out without asking anybody,
/// so that it also works when nobody is there.
///
/// Content that other software cut into other pieces is not recognized here, but later, by its
/// blocks.
async fn there_already(cid: Cid, out: &Path, output: Output) -> Option<u64> {
    let options = ImportOptions {
        hash: HashKind::from_code(cid.hash().code())?,
        hidden: true,
        ..ImportOptions::default()
    };
    let (out, total) = (out.to_owned(), measure(out, &options).ok()?);
    let bar = output.bar("comparing", Units::Bytes, total);
    let import = move || {
        let progress = &mut |bytes| {
            bar.set(bytes, total);
            ControlFlow::Continue(())
        };
        import_path(&out, &options, &mut OnlyNames, progress)
    };
    let imported = tokio::task::spawn_blocking(import).await.ok()?.ok()?;
    (imported.root == cid).then_some(imported.bytes)
}

/// Takes an import's blocks and keeps none.
struct OnlyNames;

impl BlockSink for OnlyNames {
    fn wants_bytes(&self) -> bool {
        false
    }

    fn leaf(&mut self, _: Leaf<'_>) -> Result<(), StorageError> {
        Ok(())
    }

    fn node(&mut self, _: NodeBlock<'_>) -> Result<(), StorageError> {
        Ok(())
    }
}

/// Tickets are long; errors should not be.
fn short(what: &str) -> String {
    if what.chars().count() <= 70 {
        what.to_owned()
    } else {
        what.chars().take(24).chain(['…']).collect()
    }
}

/// An entry that is not there as it was shared.
#[derive(Serialize)]
struct LeftOut {
    path: String,
    why: String,
}

#[derive(Serialize)]
struct Shown {
    cid: String,
    path: String,
    bytes: u64,
    bytes_received: u64,
    bytes_found: u64,
    blocks: u64,
    sources: u32,
    /// How those who gave something are connected: `direct`, `punched` or `relayed`, and how many.
    ways: Ways,
    seconds: f64,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    left_out: Vec<LeftOut>,
}

impl Shown {
    fn new(cid: Cid, path: &Path) -> Self {
        let (cid, path) = (cid.to_string(), path.display().to_string());
        Self {
            cid,
            path,
            bytes: 0,
            bytes_received: 0,
            bytes_found: 0,
            blocks: 0,
            sources: 0,
            ways: Ways::new(),
            seconds: 0.0,
            left_out: Vec::new(),
        }
    }

    fn of(cid: Cid, fetched: &Fetched) -> Self {
        let summary = &fetched.summary;
        let left_out = fetched.finished.left_out.iter().map(|entry| LeftOut {
            path: entry.path.display().to_string(),
            why: entry.why.to_string(),
        });
        Self {
            left_out: left_out.collect(),
            bytes: fetched.finished.progress.total,
            bytes_received: summary.bytes,
            bytes_found: summary.found_bytes,
            blocks: summary.blocks,
            sources: summary.sources,
            seconds: summary.took.as_secs_f64(),
            ..Self::new(cid, &fetched.finished.path)
        }
    }

    /// Names what is not there. A script sees it by the exit code.
    fn is_whole(&self, args: &GetArgs, output: Output) -> Result<(), Failure> {
        for LeftOut { path, why } in &self.left_out {
            output.warn(format_args!("{path} is left out: {why}"));
        }
        if self.left_out.is_empty() {
            return Ok(());
        }
        let entries = match self.left_out.len() {
            1 => "1 entry is".to_owned(),
            number => format!("{number} entries are"),
        };
        let or = match args.overwrite {
            true => "",
            false => ", or replace what stands there with --overwrite",
        };
        let why =
            format!("{entries} left out, and the rest is there: give another place with -o{or}");
        Err(Failure::new(
            Code::Failed,
            format!("put all of it into {}", self.path),
            why,
        ))
    }

    fn text(&self) -> String {
        let speed = self.bytes_received as f64 / self.seconds.max(1e-9) / f64::from(1 << 20);
        let digits = if speed < 10.0 { 2 } else { 0 };
        let resumed = if self.bytes_found > 0 {
            // Blocks have a little more than the bytes of files.
            let found = self.bytes_found.min(self.bytes);
            format!("; {found} bytes were here already")
        } else {
            String::new()
        };
        let (blocks, peers) = (
            count(self.blocks, "block"),
            count(u64::from(self.sources), "peer"),
        );
        let ways = match self.ways.is_empty() {
            true => String::new(),
            false => format!(" ({})", in_words(&self.ways)),
        };
        let whole = match self.left_out.is_empty() {
            true => "verified",
            false => "not whole",
        };
        format!(
            "{}: {} bytes, {whole}; {blocks} from {peers}{ways} in {:.2} s ({speed:.digits$} MiB/s){resumed}",
            one_line(&self.path),
            self.bytes,
            self.seconds
        )
    }
}
