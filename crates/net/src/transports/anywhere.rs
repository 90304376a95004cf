//! The transport `anywhere`: contacts find and reach each other through the public IPFS DHT and its
//! relays.
//!
//! It wraps [`Libp2p`] on a node with a throwaway peer ID. The address on the card is a random
//! secret that never changes, and the node announces itself under a hash of it and the hour.
//!
//! ```text
//!   a frame for a secret ──▶ DHT lookup ──▶ proof to each provider ──▶ proof in return
//!                                           both then report the other's ID as a place
//! ```
//!
//! The frame itself is dropped, because the layer above sends an announcement to every new *place*
//! (an address that the transport reports for announcements). An announcement carries the card, so
//! a DHT server that dials the node must not become a place: see [`Gate`].

mod gate;

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use data_encoding::HEXLOWER;
use peerglass_core::internal::backoff;
use peerglass_mail::TransportInfo;
use peerglass_node::internal::NodeExt;
use peerglass_node::{Node, Options, PeerInfo};
use peerglass_store::private;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;

use self::gate::{Gate, Verdict};
use super::Libp2p;
use super::libp2p::{address_list, id_address, ports};
use crate::failure::DialFailure;
use crate::transport::{Address, Signal, Transport};

const NAME: &str = "anywhere";
/// The length of a secret in bytes.
const SECRET_LEN: usize = 16;
/// Maximum number of secrets that are searched for, and of concurrent lookups.
const MAX_SEARCHES: usize = 1_024;
const MAX_LOOKUPS: usize = 4;
/// The initial and the maximum backoff before a lookup. The maximum can be long, because a contact
/// that comes back online starts a lookup of its own.
const LOOKUP_DELAYS: [Duration; 2] = [Duration::from_millis(500), Duration::from_secs(300)];

pub(crate) struct Anywhere {
    node: Node,
    link: Libp2p,
    gate: Gate,
    /// The secret, until it is reported for the card.
    hint: Option<String>,
    /// The admitted peers that are connected.
    places: Vec<Address>,
    searches: BTreeMap<Address, Search>,
    tasks: JoinSet<()>,
    /// Limits the number of concurrent DHT lookups.
    lookups: Arc<Semaphore>,
    /// The sending end of `progress`, cloned for each lookup task.
    report: mpsc::Sender<Progress>,
    progress: mpsc::Receiver<Progress>,
}

#[derive(Default)]
struct Search {
    is_running: bool,
    /// The number of lookups since the secret's owner last answered.
    tries: u32,
}

/// A secret and one of its providers. `None`: the lookup has ended.
type Progress = (Address, Option<PeerInfo>);

impl Anywhere {
    /// Returns the directory of the transport of the peer in `file`.
    pub(crate) fn folder(file: &Path) -> PathBuf {
        file.with_added_extension(NAME)
    }

    pub(crate) async fn open(file: &Path) -> Result<Self, String> {
        let folder = Self::folder(file);
        let owned = folder.clone();
        let secret = peerglass_node::blocking(move || load_secret(&owned)).await;
        let shown = folder.display();
        let secret = secret.map_err(|why| format!("cannot use the secret in {shown}: {why}"))?;
        // mDNS is off, because only the transport `lan` may advertise the peer on the LAN.
        let options = || Options {
            mdns: Some(false),
            ..Options::new(&folder)
        };
        let node = ports::start_as(options, true).await;
        let node = node.map_err(|why| why.to_string())?;
        let link = Libp2p::for_kind(NAME, node.clone(), None).await;
        let link = link.map_err(|why| why.to_string())?;
        node.announce_at(secret.clone());
        let (report, progress) = mpsc::channel(MAX_SEARCHES);
        Ok(Self {
            gate: Gate::new(format!("/p2p/{}", link.id()), secret.clone()),
            node,
            link,
            hint: Some(secret),
            places: Vec::new(),
            searches: BTreeMap::new(),
            tasks: JoinSet::new(),
            lookups: Arc::new(Semaphore::new(MAX_LOOKUPS)),
            report,
            progress,
        })
    }

    /// Schedules a lookup of `secret`, unless one is running.
    fn search(&mut self, secret: Address) -> Result<(), String> {
        while self.tasks.try_join_next().is_some() {}
        if self.searches.len() >= MAX_SEARCHES {
            self.searches.retain(|_, search| search.is_running);
        }
        if self.searches.len() >= MAX_SEARCHES {
            return Err("too many contacts are being searched for".to_owned());
        }
        let search = self.searches.entry(Arc::clone(&secret)).or_default();
        if search.is_running {
            return Ok(());
        }
        let retry_delay = backoff::delay(LOOKUP_DELAYS[0], search.tries, LOOKUP_DELAYS[1]);
        (search.is_running, search.tries) = (true, search.tries.saturating_add(1));
        let node = self.node.clone();
        let report = self.report.clone();
        let lookups = Arc::clone(&self.lookups);
        self.tasks.spawn(async move {
            // If the node has stopped, the link reports that.
            let _ = tokio::join!(node.settled(), tokio::time::sleep(retry_delay));
            let _permit = lookups.acquire().await;
            // If the queue is full, the next lookup finds this provider again.
            let found = |peer| drop(report.try_send((Arc::clone(&secret), Some(peer))));
            node.find_at(&secret, found).await;
            let _ = report.send((secret, None)).await;
        });
        Ok(())
    }

    fn on_progress(&mut self, (secret, provider): Progress) -> Option<Signal> {
        let Some(provider) = provider else {
            self.searches.get_mut(&secret)?.is_running = false;
            return Some(Signal::Lost(secret));
        };
        let proof = self.gate.request(id_address(&provider), secret);
        // The next lookup repeats a proof that is lost.
        let _ = self.link.send(&address_list(&provider).into(), proof);
        None
    }

    /// Filters the link's signals, and passes on those that concern admitted peers.
    fn on_signal(&mut self, signal: Signal) -> Option<Signal> {
        match signal {
            Signal::Frame { from, frame } => {
                match self.gate.check(&from, &frame) {
                    Verdict::Drop => return None,
                    Verdict::Pass => return Some(Signal::Frame { from, frame }),
                    Verdict::Request(answer) => self.link.send(&from, answer).ok()?,
                    Verdict::Response(secret) => {
                        self.searches.entry(secret).and_modify(|it| it.tries = 0);
                    }
                }
                (self.places).retain(|place| *place != from && self.gate.admits(place));
                self.places.push(from);
            }
            Signal::Places(connected) => {
                self.places = connected;
                self.places.retain(|place| self.gate.admits(place));
            }
            Signal::Lost(address) if self.places.contains(&address) => {
                self.places.retain(|place| *place != address);
            }
            Signal::Lost(ref address) => return self.gate.admits(address).then_some(signal),
            Signal::Hints(_) => return None,
            Signal::Down(_) => return Some(signal),
        }
        Some(Signal::Places(self.places.clone()))
    }
}

impl Transport for Anywhere {
    fn about(&self) -> TransportInfo {
        TransportInfo {
            name: NAME.to_owned(),
            ..self.link.about()
        }
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Signal> {
        if let Some(secret) = self.hint.take() {
            return Poll::Ready(Signal::Hints(vec![secret]));
        }
        loop {
            let signal = if let Poll::Ready(Some(progress)) = self.progress.poll_recv(cx) {
                self.on_progress(progress)
            } else {
                let signal = ready!(self.link.poll(cx));
                self.on_signal(signal)
            };
            if let Some(signal) = signal {
                return Poll::Ready(signal);
            }
        }
    }

    fn send(&mut self, to: &Address, frame: Vec<u8>) -> Result<(), String> {
        if self.gate.admits(to) {
            self.link.send(to, frame)
        } else if is_secret(to) {
            self.search(Arc::clone(to))
        } else {
            Err("it is not an address of `anywhere`: use the contact's card".to_owned())
        }
    }

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.link.poll_ready(cx)
    }

    fn take_failure(&mut self, address: &Address) -> Option<DialFailure> {
        // A first lookup usually ends before its providers can answer.
        self.searches.get(address).filter(|it| it.tries > 1)?;
        let reason = "the contact does not answer: check that it runs with the transport \
                      `anywhere`, and that both machines have Internet access and the correct time";
        // Failures are logged, so they do not name the secret.
        Some(DialFailure::new("the public DHT".into(), "connect", reason))
    }
}

fn is_secret(text: &str) -> bool {
    let bytes = HEXLOWER.decode(text.as_bytes());
    bytes.is_ok_and(|bytes| bytes.len() == SECRET_LEN)
}

/// Reads the secret in `folder`, or creates it.
fn load_secret(folder: &Path) -> io::Result<String> {
    private::directory(folder)?;
    let file = folder.join("secret");
    match std::fs::read_to_string(&file) {
        Ok(secret) if is_secret(&secret) => Ok(secret),
        Ok(_) => Err(io::Error::other(
            "it is damaged: restore it from a backup, or delete it to get a new address",
        )),
        Err(why) if why.kind() == ErrorKind::NotFound => {
            let mut bytes = [0; SECRET_LEN];
            getrandom::fill(&mut bytes).map_err(io::Error::other)?;
            let secret = HEXLOWER.encode(&bytes);
            private::create(&file, secret.as_bytes()).map(|()| secret)
        }
        Err(why) => Err(why),
    }
}
