//! `peerglass verify`: read all that is kept, and name what is damaged.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use indicatif::HumanBytes;
use peerglass_core::plain::one_line;
use peerglass_store::disk::{Root, RootKind, lost_blocks};
use peerglass_store::parity::{Damage, Damaged, Report};
use peerglass_store::{DiskStore, parse_cid};
use serde::{Deserialize, Serialize};

use crate::args::DataArgs;
use crate::background::{Name, Request};
use crate::checking::Last;
use crate::commands::shares::{Kept, Opened, Stores, asked};
use crate::failure::{Code, Failure, While};
use crate::output::{Output, Units, count, name};
use crate::running::Home;

const CHANGED: &str = "changed";
const GONE: &str = "gone";
/// Files that are spelled out. There may be as many as there are.
const MAX_NAMED: usize = 20;

#[derive(Debug, Args)]
pub(crate) struct VerifyArgs {
    /// Paths, names or CIDs of shares. Default: all shares and copies
    #[arg(value_name = "PATH|NAME|CID")]
    what: Vec<PathBuf>,
    #[command(flatten)]
    data: DataArgs,
}

/// What was found out about a share.
#[derive(Deserialize, Serialize)]
pub(crate) struct Shown {
    cid: String,
    pub(crate) path: String,
    pub(crate) whole: bool,
    /// Bytes that were read.
    pub(crate) bytes: u64,
    pub(crate) files: u64,
    pub(crate) damaged: Vec<File>,
    /// Blocks with the names of others, of which there is a second copy.
    lost_nodes: u64,
    parity: Option<Parity>,
}

#[derive(Deserialize, Serialize)]
pub(crate) struct File {
    pub(crate) path: String,
    cid: String,
    /// `decayed`, `changed`, `gone`, `copy` or `refused`.
    damage: String,
    /// Bytes that are others, or missing.
    bytes: u64,
    size: u64,
    /// Whether it is a symbolic link or an empty folder.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    link_or_folder: bool,
}

#[derive(Deserialize, Serialize)]
struct Parity {
    /// As in `32+4`.
    code: String,
    blocks: u64,
    lost: u64,
}

/// Runs the command.
pub(crate) fn run(args: &VerifyArgs, output: Output) -> Result<ExitCode, Failure> {
    let data_dir = args.data.data_dir.as_deref();
    let stores = Stores::open(data_dir, Kept::Shares)?;
    let lost = lost_blocks(Home::at(data_dir)?.path());
    let (mut shown, mut outcome) = (Vec::<Shown>::new(), Ok(()));
    for (store, names) in stores.holders(&args.what)? {
        match in_store(store, names, Some(output)) {
            Ok(found) => {
                for share in &found {
                    output.item(share, share.text())?;
                }
                shown.extend(found);
            }
            // The other stores are still read.
            Err(failure) => outcome = outcome.and(Err(failure)),
        }
    }
    outcome?;
    if shown.is_empty() {
        output.say("nothing is kept, so there is nothing to read");
    }
    if !shown.iter().any(Shown::is_damaged) {
        return Ok(match lost {
            // Nobody knows what they belong to, so nobody knows that all is well.
            Some(_) if args.what.is_empty() => Code::Broken.into(),
            _ => ExitCode::SUCCESS,
        });
    }
    output.say("`peerglass repair` mends what can be mended");
    Ok(Code::Broken.into())
}

/// Reads what one store keeps under these names, or all. Shows progress on `output`.
pub(crate) fn in_store(
    store: &Opened,
    what: Vec<Name>,
    output: Option<Output>,
) -> Result<Vec<Shown>, Failure> {
    match store {
        Opened::Nothing => what.first().map_or(Ok(Vec::new()), |it| Err(unknown(it))),
        Opened::Store(store) => {
            let chosen = chosen(store, &what)?;
            let total = chosen.iter().map(|chosen| chosen.root.size).sum();
            let bar = output.map(|output| output.bar("reading", Units::Bytes, total));
            let shown = read(store, &chosen, &mut |bytes| {
                if let Some(bar) = &bar {
                    bar.set(bytes, total.max(bytes));
                }
                ControlFlow::Continue(())
            })?;
            if what.is_empty() {
                Last::of(&shown).write(store.dir());
            }
            Ok(shown)
        }
        Opened::Used(home) => {
            if let Some(output) = output {
                output.say("a running peerglass reads what it keeps: that takes a while");
            }
            asked(home, &Request::Verify(what))
        }
    }
}

/// Something that is to be looked at.
pub(crate) struct Chosen {
    pub(crate) root: Root,
    /// Only what is there.
    pub(crate) within: Option<PathBuf>,
}

impl Chosen {
    /// The damaged files that are meant.
    pub(crate) fn damaged<'a>(&'a self, report: &'a Report) -> impl Iterator<Item = &'a Damaged> {
        let damaged = report.damaged.iter();
        damaged.filter(|file| {
            self.within
                .as_ref()
                .is_none_or(|path| file.path.starts_with(path))
        })
    }
}

/// What is kept under these names; all if there are none.
pub(crate) fn chosen(store: &DiskStore, what: &[Name]) -> Result<Vec<Chosen>, Failure> {
    let roots = store
        .roots()
        .while_doing(|| "list what is kept".to_owned())?;
    let roots = roots
        .into_iter()
        .filter(|root| root.kind != RootKind::Downloading);
    let all: Vec<Root> = roots.collect();
    if what.is_empty() {
        let chosen = |root| Chosen { root, within: None };
        return Ok(all.into_iter().map(chosen).collect());
    }
    let mut found = Vec::new();
    for name in what {
        let path = name.path();
        let cid = path.to_str().and_then(|text| parse_cid(text).ok());
        let place = path.canonicalize().unwrap_or_else(|_| path.clone());
        let is_at = |root: &Root| {
            let there = root
                .path
                .canonicalize()
                .unwrap_or_else(|_| root.path.clone());
            !root.path.as_os_str().is_empty()
                && (path.starts_with(&root.path) || place.starts_with(there))
        };
        let is_named = |root: &Root| path.file_name() == Some(root.name.as_ref());
        let tries: [&dyn Fn(&Root) -> bool; 3] =
            [&|root: &Root| Some(root.cid) == cid, &is_at, &is_named];
        let meant = tries.iter().find_map(|is_meant| {
            let some: Vec<&Root> = all.iter().filter(|root| is_meant(root)).collect();
            (!some.is_empty()).then_some(some)
        });
        for root in meant.ok_or_else(|| unknown(name))? {
            // A file in a folder that is shared.
            let is_placed = !root.path.as_os_str().is_empty();
            let within = path.strip_prefix(&root.path).ok().filter(|_| is_placed);
            let within = within.filter(|below| !below.as_os_str().is_empty());
            found.push(Chosen {
                root: root.clone(),
                within: within.map(|_| path.clone()),
            });
        }
    }
    Ok(found)
}

fn unknown(what: &Name) -> Failure {
    let doing = format!("look at {}", name(&what.path()));
    let why = "it is not kept here: `peerglass list` shows what is";
    Failure::new(Code::NotFound, doing, why)
}

/// Reads all of it. `progress` is told the bytes read so far, and may end it.
pub(crate) fn read(
    store: &DiskStore,
    chosen: &[Chosen],
    progress: &mut dyn FnMut(u64) -> ControlFlow<()>,
) -> Result<Vec<Shown>, Failure> {
    let (mut all, mut before) = (Vec::new(), 0);
    for one in chosen {
        let report = store.verify(&one.root, &mut |bytes| progress(before + bytes));
        let report = report.while_doing(|| format!("read {}", name(&one.root.path)))?;
        before += report.bytes;
        all.push(Shown::of(one, &report));
    }
    Ok(all)
}

impl Shown {
    fn of(chosen: &Chosen, report: &Report) -> Self {
        let damaged: Vec<File> = chosen.damaged(report).map(File::of).collect();
        let place = match chosen.root.path.as_os_str().is_empty() {
            true => Path::new(&chosen.root.name),
            false => &chosen.root.path,
        };
        Self {
            cid: chosen.root.cid.to_string(),
            path: place.display().to_string(),
            whole: report.is_whole() || (chosen.within.is_some() && damaged.is_empty()),
            bytes: report.bytes,
            files: report.files,
            damaged,
            lost_nodes: report.lost_nodes,
            parity: report.spare.map(|spare| Parity {
                code: spare.code.to_string(),
                blocks: spare.blocks,
                lost: spare.lost,
            }),
        }
    }

    /// Whether anything was lost. What its owner has written to, moved or deleted is another thing.
    pub(crate) fn is_damaged(&self) -> bool {
        let parity = self.parity.as_ref().is_some_and(|parity| parity.lost > 0);
        !self.whole && (self.damaged.iter().any(File::is_lost) || self.lost_nodes > 0 || parity)
    }

    fn text(&self) -> String {
        let (path, read) = (one_line(&self.path), HumanBytes(self.bytes));
        let files = count(self.files, "file");
        let parity = match &self.parity {
            Some(parity) => format!(", parity {}", parity.code),
            None => String::new(),
        };
        if self.whole {
            return format!("{path}: whole ({files}, {read} read{parity})");
        }
        let damaged = self.damaged.len();
        let lost = self.damaged.iter().filter(|file| file.is_lost()).count();
        let others = "written to, moved or deleted since";
        // Links and folders are not among the files that were counted.
        let files = match self.damaged.iter().filter(|it| it.link_or_folder).count() {
            0 => files,
            more => count(self.files + more as u64, "item"),
        };
        let what = match (self.is_damaged(), damaged - lost) {
            (false, _) => format!(
                "{damaged} of {files} {others}: share it again, and others get it as it is now"
            ),
            (true, 0) => format!("{lost} of {files} damaged"),
            (true, more) => format!("{lost} of {files} damaged, and {more} {others}"),
        };
        let mut text = format!("{path}: {what} ({read} read{parity})");
        for file in self.damaged.iter().take(MAX_NAMED) {
            text.push_str(&format!("\n  {}: {}", one_line(&file.path), file.why()));
        }
        if damaged > MAX_NAMED {
            text.push_str(&format!("\n  and {} more", damaged - MAX_NAMED));
        }
        if self.lost_nodes > 0 {
            let blocks = count(self.lost_nodes, "block");
            text.push_str(&format!(
                "\n  {blocks} of its index lost; there is a second copy"
            ));
        }
        if let Some(parity) = self.parity.as_ref().filter(|parity| parity.lost > 0) {
            text.push_str(&format!(
                "\n  parity: {} of {} blocks lost",
                parity.lost, parity.blocks
            ));
        }
        text
    }
}

impl File {
    fn of(damaged: &Damaged) -> Self {
        Self {
            path: damaged.path.display().to_string(),
            cid: damaged.cid.to_string(),
            damage: word(damaged.damage).to_owned(),
            bytes: damaged.bytes,
            size: damaged.size,
            link_or_folder: !damaged.is_file(),
        }
    }

    /// Whether a disk has lost something of it.
    pub(crate) fn is_lost(&self) -> bool {
        ![CHANGED, GONE].contains(&self.damage.as_str())
    }

    fn why(&self) -> String {
        let (bytes, size) = (HumanBytes(self.bytes), HumanBytes(self.size));
        match self.damage.as_str() {
            GONE if self.link_or_folder => "the link or empty folder is gone".to_owned(),
            CHANGED if self.link_or_folder => {
                "the link or empty folder was replaced after it was shared".to_owned()
            }
            GONE => format!("it is gone ({size})"),
            CHANGED => {
                format!("{bytes} of {size} changed: it was written to after it was shared")
            }
            "refused" => "it cannot be read: look at who owns it and who may read it".to_owned(),
            "copy" => format!("{bytes} of {size} lost from the copy that is kept"),
            _ if self.bytes > self.size => format!("the disk has added {bytes} to its {size}"),
            _ => format!("{bytes} of {size} damaged by the disk"),
        }
    }
}

const fn word(damage: Damage) -> &'static str {
    match damage {
        Damage::Decayed => "decayed",
        Damage::Changed => CHANGED,
        Damage::Gone => GONE,
        Damage::Copy => "copy",
        Damage::Refused => "refused",
    }
}
