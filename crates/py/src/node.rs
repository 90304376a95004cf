//! [`Node`]: a protocol written in Python as a peer on real sockets.
//!
//! The node runs on background threads. It passes notifications to a callback of the Python
//! package, which forwards them to the program's event loop.

use std::path::PathBuf;
use std::sync::Arc;

use peerglass_archive::Live;
use peerglass_node::options::BoxedRecorder;
use peerglass_node::run::Hosted;
use peerglass_node::{Network, Options, PeerInfo, StartError, identity};
use peerglass_trace::{Capture, RunHeader};
use peerglass_wired::Wired;
use pyo3::prelude::*;
use tokio::sync::{Mutex, mpsc};

use crate::class::{Class, NodeSettings};
use crate::data::Data;
use crate::error::{PeerglassError, raise};
use crate::peer::Peer;
use crate::protocol::{ClassCommand, ClassEvent, ClassPeer};
use crate::runtime::runtime;
use crate::subject::Wire;

/// A notification from a node.
enum Notification {
    /// A peer that runs the same protocol has connected.
    Connected(u32),
    Event(ClassEvent),
    /// A handler raised an exception.
    Raised,
}

/// The hosted protocol, until it ends.
type HostedSlot = Arc<Mutex<Option<Hosted>>>;

/// A protocol that runs on a node of its own.
#[pyclass(frozen, module = "peerglass._native")]
pub(crate) struct Node {
    node: peerglass_node::Node,
    slot: HostedSlot,
    class: Arc<Class>,
}

#[pymethods]
impl Node {
    /// Starts a node. `tell` gets `("met", peer)`, `("told", event)` and at the end `("ended", why)`.
    #[new]
    #[pyo3(signature = (class, survives, folder, listen, lan, group, record, tell))]
    #[allow(
        clippy::too_many_arguments,
        reason = "the package gives them all, once"
    )]
    fn start(
        py: Python<'_>,
        class: Py<PyAny>,
        survives: Vec<String>,
        folder: PathBuf,
        listen: Vec<String>,
        lan: bool,
        group: Vec<String>,
        record: Option<PathBuf>,
        tell: Py<PyAny>,
    ) -> PyResult<Self> {
        let mut options = Options::new(&folder);
        options.network = if lan { Network::Lan } else { Network::Private };
        options.server = Some(false);
        options.earlier_shares = false;
        options.group = group
            .iter()
            .map(|peer| peer_at(peer))
            .collect::<PyResult<_>>()?;
        for address in &listen {
            let parsed = address.parse();
            options
                .listen
                .push(parsed.map_err(|why| raise(&format!("listen on `{address}`"), &why))?);
        }
        options.recorder = record.map(recorder).transpose()?;
        let (notifications, listener) = mpsc::unbounded_channel();
        // Only the protocol keeps the channel open, so that it closes when the protocol ends.
        let weak_sender = notifications.downgrade();
        let real = NodeSettings {
            group: group.len() as u32,
            on_exception: Box::new(move || {
                if let Some(notifications) = weak_sender.upgrade() {
                    let _ = notifications.send(Notification::Raised);
                }
            }),
        };
        let class = Class::on_node(class, survives, real)?;
        let started = py.detach(|| runtime()?.block_on(started(options, &class, notifications)));
        let (node, hosted) = started?;
        let slot = Arc::new(Mutex::new(Some(hosted)));
        runtime()?.spawn(forward(
            listener,
            Arc::clone(&class),
            Arc::clone(&slot),
            tell,
        ));
        Ok(Self { node, slot, class })
    }

    /// Returns the node's id and addresses, as advertised to other peers.
    fn address(&self, py: Python<'_>) -> PyResult<String> {
        let status = py.detach(|| runtime()?.block_on(self.node.status()).map_err(stopped))?;
        let info = PeerInfo {
            id: status.id,
            addresses: status.invitation,
        };
        Ok(address_of(&info))
    }

    /// Returns the number by which the protocol refers to the peer at `address`.
    fn meet(&self, py: Python<'_>, address: &str) -> PyResult<Peer> {
        let peer = peer_at(address)?;
        let met = py.detach(|| runtime()?.block_on(self.node.meet(peer)).map_err(stopped))?;
        met.map(|peer| Peer(peer.0))
            .ok_or_else(|| PeerglassError::new_err("the node's peer table is full"))
    }

    /// Returns the address of the peer with this number.
    fn who(&self, py: Python<'_>, peer: &Peer) -> PyResult<Option<String>> {
        let peer = peerglass_core::Peer(peer.0);
        let found = py.detach(|| runtime()?.block_on(self.node.peer(peer)).map_err(stopped))?;
        Ok(found.as_ref().map(address_of))
    }

    /// Submits a command to the protocol's `on_command`, and returns the number of the ask.
    fn ask(&self, py: Python<'_>, command: Py<PyAny>) -> PyResult<u32> {
        // A command that cannot be serialized is still submitted, and is recorded as text.
        let shown = Data::of(command.bind(py), "").map_or_else(
            |_| peerglass_core::Value::Text(command.to_string()),
            |data| data.to_value(),
        );
        let number = self.class.ledger.next_ask();
        let command = Box::new(ClassCommand::Unscheduled(number, command, shown));
        py.detach(|| {
            runtime()?.block_on(async {
                match &*self.slot.lock().await {
                    Some(hosted) => hosted.command(command).await.map_err(stopped),
                    None => Err(stopped(peerglass_node::Stopped)),
                }
            })
        })?;
        Ok(number)
    }

    /// Stops the protocol and its node, and flushes the records.
    fn stop(&self, py: Python<'_>) -> PyResult<()> {
        py.detach(|| {
            runtime()?.block_on(async {
                if let Some(hosted) = self.slot.lock().await.take() {
                    hosted.stop().await;
                }
                let ended = self.node.shutdown().await;
                ended.map_err(|why| raise("write all records of the node", &why))
            })
        })
    }

    fn __repr__(&self) -> String {
        format!("<{} on {}>", self.class.name(), self.node.id())
    }
}

async fn started(
    options: Options,
    class: &Arc<Class>,
    notifications: mpsc::UnboundedSender<Notification>,
) -> PyResult<(peerglass_node::Node, Hosted)> {
    let node = peerglass_node::Node::start(options)
        .await
        .map_err(|why| cannot_start(&why))?;
    let met = notifications.clone();
    let met =
        Box::new(move |peer: peerglass_core::Peer| drop(met.send(Notification::Connected(peer.0))));
    let listener = Box::new(move |_, told| drop(notifications.send(Notification::Event(told))));
    let codec = Arc::new(Wire::of(Arc::clone(class)));
    let wired = Wired::new(
        ClassPeer::new(),
        Arc::new(Arc::clone(class)),
        codec,
        listener,
    );
    let hosted = node.host(Box::new(wired), met).await;
    let hosted = hosted.map_err(|why| raise("run the protocol", &why))?;
    Ok((node, hosted))
}

/// Forwards notifications to the program in order, and finally the reason why the protocol ended.
async fn forward(
    mut listener: mpsc::UnboundedReceiver<Notification>,
    class: Arc<Class>,
    slot: HostedSlot,
    tell: Py<PyAny>,
) {
    while let Some(notification) = listener.recv().await {
        if matches!(notification, Notification::Raised) {
            break;
        }
        // The program's event loop may be closed, and there is no other listener.
        let _ = Python::attach(|py| match notification {
            Notification::Connected(peer) => tell.call1(py, ("met", Peer(peer))),
            Notification::Event(told) => tell.call1(py, ("told", told.to_python(py)?)),
            Notification::Raised => Ok(py.None()),
        });
    }
    let why = match slot.lock().await.take() {
        // The program has called `stop`.
        None => None,
        Some(hosted) if class.has_raised() => {
            hosted.stop().await;
            class.take_raised().map(|raised| raised.with_note(""))
        }
        Some(mut hosted) => Some(raise("keep the protocol running", &hosted.ended().await)),
    };
    let _ = Python::attach(|py| tell.call1(py, ("ended", why)));
}

fn stopped(why: peerglass_node::Stopped) -> PyErr {
    raise("send the command to the node", &why)
}

fn recorder(folder: PathBuf) -> PyResult<BoxedRecorder> {
    let doing = || format!("record into {}", folder.display());
    std::fs::create_dir_all(&folder).map_err(|why| raise(&doing(), &why))?;
    let recorder = Live::create(&folder, RunHeader::node("python", 0), Capture::Full);
    Ok(Box::new(recorder.map_err(|why| raise(&doing(), &why))?))
}

/// Returns the id of the node whose data is in `folder`. Creates the identity if it is missing.
#[pyfunction]
pub(crate) fn identity_in(folder: PathBuf) -> PyResult<String> {
    let doing = || format!("create an identity in {}", folder.display());
    identity::make_directory(&folder).map_err(|why| raise(&doing(), &why))?;
    let key = identity::load_or_create(&folder).map_err(|why| raise(&doing(), &why))?;
    Ok(key.public().to_peer_id().to_string())
}

/// Formats a peer as its comma-separated addresses, each with its id.
fn address_of(peer: &PeerInfo) -> String {
    let id = peer.id;
    let addresses = peer.addresses.iter();
    let mut all: Vec<String> = addresses
        .map(|address| format!("{address}/p2p/{id}"))
        .collect();
    if all.is_empty() {
        all.push(format!("/p2p/{id}"));
    }
    all.join(",")
}

/// Parses the output of `address_of`.
fn peer_at(text: &str) -> PyResult<PeerInfo> {
    let refused = || {
        PeerglassError::new_err(format!(
            "`{text}` is not a peer address: expected \
             /ip4/192.168.1.5/udp/4001/quic-v1/p2p/12D3…, as in a node's `address`"
        ))
    };
    let mut found: Option<PeerInfo> = None;
    for part in text.split(',') {
        let address = part.trim().parse().map_err(|_| refused())?;
        let mut peer = PeerInfo::at(&address).ok_or_else(refused)?;
        match &mut found {
            None => found = Some(peer),
            Some(found) if found.id == peer.id => found.addresses.append(&mut peer.addresses),
            Some(_) => return Err(refused()),
        }
    }
    found.ok_or_else(refused)
}

/// Converts the error. Its attribute `_address` is the address that could not be listened on.
fn cannot_start(why: &StartError) -> PyErr {
    let exception = raise("start a node", why);
    let (StartError::Listen { address, .. } | StartError::PortInUse { address }) = why else {
        return exception;
    };
    let attached =
        Python::attach(|py| exception.value(py).setattr("_address", address.to_string()));
    attached.err().unwrap_or(exception)
}
