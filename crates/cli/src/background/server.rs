//! Answering other commands about the data directory that this one uses.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use peerglass_node::Node;
use peerglass_store::parity::Code as Shape;
use peerglass_store::{import, parse_cid};
use serde::Serialize;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::{Name, Reply, Request, Wish, flags, short, socket};
use crate::args;
use crate::checking::Last;
use crate::codes::Thing;
use crate::codes::giving::Counter;
use crate::commands::nearby::Offered;
use crate::commands::shares::Kept;
use crate::commands::status::Account;
use crate::commands::{content, parity, repair, share, shares, verify};
use crate::failure::{Code, Failure, While};
use crate::limits;
use crate::output::{Output, name, warn};
use crate::routers::{count_ways, forwarding_in_words, in_hex};
use crate::running::{Running, blocking};

/// The longest request: a path, mostly.
const LONGEST: u64 = 1 << 20;
/// How long a request may take to arrive.
const PATIENCE: Duration = Duration::from_secs(5);

/// How often it is looked whether the data directory is still there: without it nobody could end a
/// node that serves in the background.
const GLANCE: Duration = Duration::from_secs(5);

/// Other commands can ask, as long as this is kept.
pub(crate) struct Listening {
    path: PathBuf,
    stop: Arc<Notify>,
    task: JoinHandle<()>,
}

/// What those who answer know.
#[derive(Clone)]
struct Office {
    node: Node,
    /// Where the node can be looked at.
    control: Option<SocketAddr>,
    codes: Counter,
    offered: Offered,
    network: args::Network,
    /// Whether it goes on when what it was started for is done.
    stays: bool,
    stop: Arc<Notify>,
}

impl Listening {
    /// Answers what is asked of `node`, which has `home` for itself. Only a node that `stays` takes
    /// shares from others.
    pub(crate) fn start(
        node: &Running,
        home: &Path,
        network: args::Network,
        stays: bool,
    ) -> io::Result<Self> {
        let path = socket(home);
        // Of one that was killed: nobody else uses the directory.
        match std::fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let (bound, _directory) = short(home)?;
        let listener = UnixListener::bind(bound)?;
        let stop = Arc::new(Notify::new());
        let office = Office {
            node: Node::clone(node),
            control: node.control(),
            codes: Counter::default(),
            offered: node.offered().clone(),
            network,
            stays,
            stop: Arc::clone(&stop),
        };
        let at = path.clone();
        let task = tokio::spawn(async move {
            loop {
                tokio::select! {
                    Ok((stream, _)) = listener.accept() => {
                        tokio::spawn(answer(stream, office.clone()));
                    }
                    () = sleep(GLANCE) => {
                        if office.stays && !at.exists() {
                            let home = name(at.parent().unwrap_or(&at)).to_string();
                            warn(format_args!("{home} is gone, and with it what is shared"));
                            office.stop.notify_one();
                        }
                    }
                }
            }
        });
        Ok(Self { path, stop, task })
    }

    /// Waits until somebody asks it to end.
    pub(crate) async fn told_to_stop(&self) {
        self.stop.notified().await;
    }
}

impl Drop for Listening {
    fn drop(&mut self) {
        self.task.abort();
        // If it stays, the next one removes it.
        let _ = std::fs::remove_file(&self.path);
    }
}

/// Answers one request. Whoever asked may have gone.
async fn answer(stream: UnixStream, office: Office) {
    let (read, mut write) = stream.into_split();
    let mut line = String::new();
    let mut reader = BufReader::new(read.take(LONGEST));
    if !matches!(
        timeout(PATIENCE, reader.read_line(&mut line)).await,
        Ok(Ok(_))
    ) {
        return;
    }
    let replies = match serde_json::from_str(&line) {
        Ok(request) => office.carry_out(request).await,
        Err(error) => Err(Failure::new(Code::Usage, "read what is asked", error)),
    };
    let replies: Vec<Reply> = match replies {
        Ok(items) => items
            .into_iter()
            .map(Reply::Item)
            .chain([Reply::Done])
            .collect(),
        Err(failure) => {
            let (code, doing, why) = failure.parts();
            vec![Reply::Failed(code, doing, why)]
        }
    };
    for reply in replies {
        let mut line = serde_json::to_vec(&reply).unwrap_or_default();
        line.push(b'\n');
        if write.write_all(&line).await.is_err() {
            return;
        }
    }
}

impl Office {
    async fn carry_out(&self, request: Request) -> Result<Vec<Value>, Failure> {
        match request {
            Request::Status => self.status().await.map(|status| vec![status]),
            Request::List => {
                let store = self.node.store().clone();
                let list = move || shares::all(&store);
                let mut all = blocking(list).await?;
                all.iter_mut()
                    .for_each(|shown| shown.look_who_gives(&self.node, &self.offered));
                values(all)
            }
            Request::Discard(what) => {
                let store = self.node.store().clone();
                let discard = move || {
                    let gone = Kept::Copies.forget(Some(&store), &what.path())?;
                    store.collect().while_doing(|| "remove it".to_owned())?;
                    Ok(gone)
                };
                values(blocking(discard).await?)
            }
            Request::Unshare(what) => self.unshare(&what).await,
            Request::Share(wish) => self.share(wish).await.map(|shared| vec![shared]),
            Request::Code(terms) => {
                let code = self.codes.give(&self.node, terms).await?;
                Ok(vec![code.to_string().into()])
            }
            Request::Fill(code, things) => {
                self.codes.fill(&code, things).await.map(|()| Vec::new())
            }
            Request::Offer(things) => self
                .offered
                .add(&self.node, things)
                .await
                .map(|()| Vec::new()),
            Request::Unlist(cid) => self.unlist(&cid).await,
            Request::Publish(shares, are_findable) => {
                share::publish(&self.node, shares, are_findable)
                    .await
                    .map(|()| Vec::new())
            }
            Request::Protect(cid, code) => {
                let doing = || "make parity".to_owned();
                let (cid, code) = (parse_cid(&cid), code.parse::<Shape>());
                let (cid, code) = (cid.while_doing(doing)?, code.while_doing(doing)?);
                let made = parity::protect(&self.node, cid, code, 0, Output { json: true }).await?;
                Ok(vec![value(&made)?])
            }
            Request::Verify(what) => {
                let (store, is_all) = (self.node.store().clone(), what.is_empty());
                let read = move || {
                    let on = &mut import::unwatched;
                    let shown = verify::read(&store, &verify::chosen(&store, &what)?, on)?;
                    if is_all {
                        Last::of(&shown).write(store.dir());
                    }
                    Ok(shown)
                };
                values(blocking(read).await?)
            }
            Request::Repair(what, patience) => self.repair(what, patience).await,
            request @ (Request::Store(..)
            | Request::Retrieve(..)
            | Request::Clean
            | Request::Quota(_)) => {
                let store = self.node.store().clone();
                let is_copied = matches!(request, Request::Store(..));
                let work = move || content::carry_out(&store, &request);
                let done = blocking(work).await?;
                if is_copied {
                    // A copy is for nobody else.
                    let looked = self.node.look_at_audiences().await;
                    looked.while_doing(|| "keep copies back".to_owned())?;
                }
                Ok(vec![done])
            }
            Request::Limit(limits) => {
                limits.put_into(self.node.rates());
                Ok(vec![limits::as_json(self.node.rates())])
            }
            Request::Stop => {
                self.stop.notify_one();
                Ok(Vec::new())
            }
        }
    }

    async fn unlist(&self, cid: &str) -> Result<Vec<Value>, Failure> {
        let cid = parse_cid(cid).while_doing(|| "unlist it".to_owned())?;
        self.offered.remove(|thing| thing.is(&cid)).await?;
        Ok(Vec::new())
    }

    async fn repair(
        &self,
        what: Vec<Name>,
        patience: Option<Duration>,
    ) -> Result<Vec<Value>, Failure> {
        let (node, mut all) = (&self.node, Vec::new());
        let peers = patience.map(|patience| repair::Peers { node, patience });
        let rest = repair::mend(node.store(), peers, what, &mut |shown| all.push(shown)).await?;
        all.extend(rest);
        values(all)
    }

    async fn unshare(&self, what: &Name) -> Result<Vec<Value>, Failure> {
        let (store, what) = (self.node.store().clone(), what.path());
        let doing = || "unshare".to_owned();
        let forget = move || {
            let gone = Kept::Shares.forget(Some(&store), &what)?;
            store.collect().while_doing(doing)?;
            Ok(gone)
        };
        let gone = blocking(forget).await?;
        let looked = self.node.look_at_audiences().await;
        looked.while_doing(doing)?;
        // The same content may be shared under another name too.
        for cid in shares::cids(&gone).filter(|cid| !self.node.gives(cid)) {
            self.node.withdraw(cid).await.while_doing(doing)?;
        }
        let cids: Vec<_> = shares::cids(&gone).collect();
        let is_gone = |thing: &Thing| cids.iter().any(|cid| thing.is(cid));
        self.offered.remove(is_gone).await?;
        share::publish_again(&self.node);
        values(gone)
    }

    async fn share(&self, wish: Wish) -> Result<Value, Failure> {
        if !self.stays {
            let why = "the peerglass that uses the data directory ends with what it shares";
            return Err(Failure::new(Code::Failed, "hand the share over", why));
        }
        let options = share::options(&wish, self.network);
        let path = wish.path.path();
        let (shown, root) = share::add(&self.node, &path, options).await?;
        // Who shares it again without `--listed` means that.
        self.offered.remove(|thing| thing.is(&root)).await?;
        let node = self.node.clone();
        // Nobody waits for it: the ticket works without.
        tokio::spawn(async move { node.announce(root).await });
        value(&shown)
    }

    async fn status(&self) -> Result<Value, Failure> {
        let status = self.node.status().await;
        let status = status.map_err(|why| Failure::new(Code::Failed, "look at the node", why))?;
        let node = self.node.clone();
        // `stop` begins with this request, and has to work when the index cannot be read.
        let served = blocking(move || shares::served_paths(&node)).await.ok();
        let problems = self.node.relay_problems().borrow().clone();
        let problems = problems.iter().filter(|problem| problem.is_inbound());
        let budget = self.node.relay_budget();
        Ok(json!({
            "peer": status.id.to_string(),
            "process": std::process::id(),
            "network": status.network.to_string(),
            "group": self.node.group().map(|group| in_hex(&group)),
            "background": self.stays,
            "flags": flags::of_this_command().iter().map(|flag| flag.to_string_lossy()).collect::<Vec<_>>(),
            "control": self.control.map(|address| address.to_string()),
            "addresses": status.reachable_at.iter().map(ToString::to_string).collect::<Vec<_>>(),
            "connected": status.peers.len(),
            "router": forwarding_in_words(&self.node),
            "relay_problems": problems.map(ToString::to_string).collect::<Vec<_>>(),
            "relayed": { "bytes": budget.used(), "budget": budget.limit() },
            "shares": served,
            "ways": count_ways(&status.ways, |_| true),
            "accounts": Account::all(&status),
            "limits": limits::as_json(self.node.rates()),
            "contacts": status.contacts,
            "seconds": status.running_for.as_secs(),
            "checked": Last::read(self.node.store().dir()),
        }))
    }
}

fn value(item: &impl Serialize) -> Result<Value, Failure> {
    serde_json::to_value(item).map_err(|why| Failure::new(Code::Failed, "write the answer", why))
}

fn values(items: Vec<impl Serialize>) -> Result<Vec<Value>, Failure> {
    items.iter().map(value).collect()
}
