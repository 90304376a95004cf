//! The demo's real network: nodes on loopback that bootstrap from the first. Two share a file, and
//! the others fetch it concurrently, by CID alone.

use std::fs::{self, File};
use std::io::{BufWriter, Read};
use std::path::{Path, PathBuf};
use std::time::Instant;

use peerglass_files::internal::ErrorExt;
use peerglass_lab::summary::{MessageSummary, messages};
use peerglass_node::internal::NodeExt;
use peerglass_node::options::BoxedRecorder;
use peerglass_node::{Fetched, Get, Network, Node, Options, Progress};
use peerglass_store::{Cid, ImportOptions};
use peerglass_trace::{Csv, JsonLines, RunHeader, Tee, Totals};
use serde::Serialize;
use std::collections::BTreeMap;

use crate::failure::{Code, Failure, While};
use crate::output::{Output, Units};
use crate::signals::{self, Interruption};

/// The number of nodes.
pub(crate) const NODES: usize = 5;
/// The nodes that share the file.
const SHARERS: [usize; 2] = [1, 2];
/// The nodes that fetch it. The summary describes the first.
const FETCHERS: [usize; 3] = [4, 3, 0];
const FETCHER: usize = FETCHERS[0];

/// The results of the real run.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Summary {
    pub(crate) nodes: usize,
    pub(crate) cid: String,
    pub(crate) bytes: u64,
    pub(crate) blocks: u64,
    /// The number of peers that sent blocks in one fetch.
    pub(crate) sources: u32,
    pub(crate) fetchers: usize,
    /// The total upload of the sharers, in copies of the file.
    pub(crate) copies_from_sharers: f64,
    pub(crate) providers_found: usize,
    pub(crate) lookup_hops: u32,
    pub(crate) join_seconds: f64,
    /// The duration of the longest fetch.
    pub(crate) fetch_seconds: f64,
    pub(crate) verified: bool,
    pub(crate) messages: BTreeMap<String, MessageSummary>,
}

/// Runs the real network, and writes the nodes' records to `dir`.
pub(crate) async fn run(
    file: &Path,
    dir: &Path,
    interruption: &mut Interruption,
    output: Output,
) -> Result<Summary, Failure> {
    fs::create_dir_all(dir).while_doing(|| format!("make the directory {}", dir.display()))?;
    let data_dirs = DataDirs(dir.join("homes"));
    let mut nodes = Vec::new();
    let result = tokio::select! {
        result = share_and_fetch(file, dir, &data_dirs, &mut nodes, output) => result,
        () = interruption => Err(signals::interrupted()),
    };
    for node in &nodes {
        node.shutdown()
            .await
            .while_doing(|| "write all records".to_owned())?;
    }
    result
}

async fn share_and_fetch(
    file: &Path,
    dir: &Path,
    data_dirs: &DataDirs,
    nodes: &mut Vec<Node>,
    output: Output,
) -> Result<Summary, Failure> {
    let mut summary = Summary {
        nodes: NODES,
        fetchers: FETCHERS.len(),
        ..Summary::default()
    };
    let began = Instant::now();
    start(dir, data_dirs, nodes).await?;
    summary.join_seconds = began.elapsed().as_secs_f64();
    output.say(format_args!(
        "   The nodes start and find each other in {:.2} s.",
        summary.join_seconds
    ));

    let mut cid = None;
    for sharer in SHARERS {
        let node = &nodes[sharer];
        let shared = node
            .share(file, ImportOptions::default(), |_| {})
            .await
            .while_doing(|| format!("share {}", file.display()))?;
        node.announce(shared.imported.root)
            .await
            .while_doing(|| "announce the file".to_owned())?;
        summary.bytes = shared.imported.bytes;
        cid = Some(shared.imported.root);
    }
    let Some(cid) = cid else { return Ok(summary) };
    summary.cid = cid.to_string();

    let fetcher = &nodes[FETCHER];
    let found = fetcher
        .find_providers(cid, 0)
        .await
        .while_doing(|| "find who has the file".to_owned())?;
    (summary.providers_found, summary.lookup_hops) = (found.peers.len(), found.hops);
    output.say(format_args!(
        "   Two have the file. Another looks up its hash in the DHT, and finds {} sharers.",
        found.peers.len()
    ));
    let copies = FETCHERS.map(|node| match node {
        FETCHER => dir.join("fetched"),
        _ => data_dirs.0.join(format!("copy-{node}")),
    });
    let fetch_quietly = |at: usize| fetch(&nodes[FETCHERS[at]], cid, &copies[at], |_| {});
    let bar = output.bar("fetching", Units::Bytes, summary.bytes);
    let began = Instant::now();
    let draw = move |it: Progress| bar.set(it.download.bytes, it.download.total);
    let shown = fetch(fetcher, cid, &copies[0], draw);
    let fetched = tokio::try_join!(shown, fetch_quietly(1), fetch_quietly(2))?
        .0
        .summary;
    summary.fetch_seconds = began.elapsed().as_secs_f64();
    copies.iter().try_for_each(|copy| compare(file, copy))?;
    (summary.blocks, summary.sources, summary.verified) = (fetched.blocks, fetched.sources, true);
    for sharer in SHARERS {
        let uploads = nodes[sharer].uploads().await;
        let sent = uploads
            .while_doing(|| "count what was sent".to_owned())?
            .bytes;
        summary.copies_from_sharers += sent as f64 / summary.bytes as f64;
    }
    output.say(format_args!(
        "   Three nodes download it at once, and each copy is identical to the original.\n   \
         The sharers upload {:.1} copies in all; the downloaders exchange the rest.",
        summary.copies_from_sharers
    ));
    summary.messages = count(nodes).await?;
    Ok(summary)
}

/// Starts the nodes on ports that the system picks.
async fn start(dir: &Path, data_dirs: &DataDirs, nodes: &mut Vec<Node>) -> Result<(), Failure> {
    let mut bootstrap = Vec::new();
    for i in 0..NODES {
        let mut options = Options::new(data_dirs.0.join(i.to_string()));
        options.network = Network::Private;
        options.listen = peerglass_node::internal::loopback_addresses();
        options.bootstrap = bootstrap.clone();
        options.recorder =
            Some(recorder(dir, i).while_doing(|| format!("write records into {}", dir.display()))?);
        let node = Node::start(options)
            .await
            .while_doing(|| format!("start node {i}"))?;
        if i == 0 {
            let info = node
                .info()
                .await
                .while_doing(|| "ask node 0 for its addresses".to_owned())?;
            bootstrap = info
                .addresses
                .into_iter()
                .filter_map(|address| address.with_p2p(info.id).ok())
                .collect();
        } else if node.joined().await.contacts == 0 {
            nodes.push(node);
            return Err(Failure::new(
                Code::Failed,
                format!("join node {i} to the others"),
                "node 0 did not answer on loopback",
            ));
        }
        nodes.push(node);
    }
    Ok(())
}

/// Returns a recorder that writes JSON Lines and CSV, with the run's header in a separate file.
fn recorder(dir: &Path, node: usize) -> std::io::Result<BoxedRecorder> {
    let file = |extension: &str| {
        File::create(dir.join(format!("node-{node}.{extension}"))).map(BufWriter::new)
    };
    // A node's records carry the time since the Unix epoch.
    let header = RunHeader::node(&format!("node {node}"), 0);
    header.write_to(&mut file("run.json")?)?;
    Ok(Box::new(Tee(
        JsonLines::new(file("jsonl")?, &header),
        Csv::new(file("csv")?),
    )))
}

/// Fetches `cid` to `copy`.
async fn fetch(
    node: &Node,
    cid: Cid,
    copy: &Path,
    progress: impl FnMut(Progress),
) -> Result<Fetched, Failure> {
    let get = Get {
        overwrite: true,
        ..Get::new(cid, copy)
    };
    let fetched = node.get(get, progress).await;
    fetched.while_doing(|| "fetch the file".to_owned())
}

/// Fails if `copy` differs from `file`.
fn compare(file: &Path, copy: &Path) -> Result<(), Failure> {
    if same(file, copy).while_doing(|| "compare the two files".to_owned())? {
        return Ok(());
    }
    let why = format!("{} differs from {}", copy.display(), file.display());
    Err(Failure::new(Code::Failed, "verify the fetched file", why))
}

/// Sums the message counts of all nodes.
async fn count(nodes: &[Node]) -> Result<BTreeMap<String, MessageSummary>, Failure> {
    let mut all = Totals::new();
    for node in nodes {
        all.add(
            &node
                .totals()
                .await
                .while_doing(|| "count messages".to_owned())?,
        );
    }
    Ok(messages(&all))
}

/// Returns whether two files have the same contents.
fn same(a: &Path, b: &Path) -> std::io::Result<bool> {
    let (mut a, mut b) = (File::open(a)?, File::open(b)?);
    if a.metadata()?.len() != b.metadata()?.len() {
        return Ok(false);
    }
    let (mut left, mut right) = (vec![0; 1 << 20], vec![0; 1 << 20]);
    loop {
        let n = a.read(&mut left)?;
        if n == 0 {
            return Ok(true);
        }
        b.read_exact(&mut right[..n])?;
        if left[..n] != right[..n] {
            return Ok(false);
        }
    }
}

/// The nodes' data directories, which are removed on drop.
struct DataDirs(PathBuf);

impl Drop for DataDirs {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}
