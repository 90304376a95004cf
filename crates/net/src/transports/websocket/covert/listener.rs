//! The operator's side: admits the holders of tickets, and answers all others with 404.
//!
//! Each ticket has one session, whose address stays the same across connections. A new connection
//! replaces the old one, which the listener may not yet know to be broken.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::protocol::Role;

use super::super::MAX_LINKS;
use super::super::link::{DIAL_TIMEOUT, FULL, LinkEvent, Shared, next_stream};
use super::super::slots::Slot;
use super::connection::{Connection, Link, RESUME_TIMEOUT, Stream, new_session, read_head};
use super::cookie::Claim;
use super::line::{TicketId, Url};
use super::noise::{Handshake, SecretKey};
use super::store::Store;
use super::upgrade::{self, NOT_FOUND};
use super::{Covert, CovertError, random_bytes};
use crate::log::TARGET;
use crate::transport::Address;
use crate::transports::tcp::Tcp;

pub(in super::super) struct Listener {
    url: Url,
    secret: SecretKey,
    store: Store,
    /// Held while a cookie is checked and spent.
    spending: Mutex<()>,
    /// One entry for each ticket that was accepted in this run, so the number of issued tickets
    /// bounds the map.
    sessions: Mutex<BTreeMap<TicketId, Entry>>,
    shared: Shared,
}

struct Entry {
    connections: mpsc::Sender<Admitted>,
    /// The slot of the current connection, which its replacement inherits.
    slot: Weak<Slot>,
}

/// A connection, with its permits under the limits `max_peers` and `MAX_LINKS`.
type Admitted = (Connection, Arc<Slot>, OwnedSemaphorePermit);

impl Listener {
    /// Loads or creates the listener's key. This blocks.
    pub(in super::super) fn new(
        url: &str,
        covert: Covert,
        shared: Shared,
    ) -> Result<Self, CovertError> {
        let url = Url::parse(url)?;
        Ok(Self {
            secret: covert.store.start_listener(&url)?,
            url,
            store: covert.store,
            spending: Mutex::default(),
            sessions: Mutex::default(),
            shared,
        })
    }

    /// Accepts connections until the transport is gone.
    pub(in super::super) async fn run(self, socket: Weak<TcpListener>) {
        let this = Arc::new(self);
        let permits = Arc::new(Semaphore::new(MAX_LINKS));
        while let Some((stream, _, permit)) = next_stream(&socket, &permits, &this.shared).await {
            tokio::spawn(timeout(
                DIAL_TIMEOUT,
                Arc::clone(&this).answer(stream, permit),
            ));
        }
    }

    async fn answer(
        self: Arc<Self>,
        stream: TcpStream,
        permit: OwnedSemaphorePermit,
    ) -> Option<()> {
        let mut stream = Stream::Plain(Tcp::new(stream));
        let head = read_head(&mut stream).await.unwrap_or_default();
        let this = Arc::clone(&self);
        let admitted = peerglass_node::blocking(move || this.admit(&head)).await;
        let Some((id, response, noise)) = admitted else {
            return stream.write_all(NOT_FOUND).await.ok();
        };
        let Some((connections, slot)) = self.session_for(id) else {
            return stream.write_all(FULL).await.ok();
        };
        stream.write_all(&response).await.ok()?;
        let connection = Connection::open(stream, Role::Server, noise).await?;
        connections.send((connection, slot, permit)).await.ok()
    }

    /// Spends the request's cookie, and returns its ticket, the response and the handshake.
    fn admit(&self, head: &[u8]) -> Option<(TicketId, Vec<u8>, Handshake)> {
        let upgrade = upgrade::parse_request(head, &self.url)?;
        let (claim, holder) = Claim::decrypt(&upgrade.cookie, &self.secret)?;
        let _guard = self.spending.lock().unwrap_or_else(PoisonError::into_inner);
        let spent = self.store.spend(claim, holder);
        let warn = |why| tracing::warn!(target: TARGET, %why, "cannot check a covert ticket");
        spent.map_err(warn).ok().filter(|is_valid| *is_valid)?;
        let ephemeral = SecretKey(random_bytes().ok()?);
        let noise = Handshake::respond((&self.secret, holder), &upgrade.cookie, ephemeral)?;
        Some((claim.ticket.id(), upgrade.response, noise))
    }

    /// Returns the queue of a ticket's session, and a slot. `None`: `max_peers` is reached.
    fn session_for(&self, id: TicketId) -> Option<(mpsc::Sender<Admitted>, Arc<Slot>)> {
        let mut sessions = self.sessions.lock().unwrap_or_else(PoisonError::into_inner);
        let entry = sessions.entry(id).or_insert_with(|| {
            let (connections, queue) = mpsc::channel(1);
            tokio::spawn(serve(id, self.store.clone(), queue, self.shared.clone()));
            let slot = Weak::new();
            Entry { connections, slot }
        });
        let inherited = entry.slot.upgrade();
        let slot = inherited.or_else(|| self.shared.slots.take().map(Arc::new))?;
        entry.slot = Arc::downgrade(&slot);
        Some((entry.connections.clone(), slot))
    }
}

/// Runs the sessions of one ticket, one after the other, until the transport is gone.
async fn serve(
    id: TicketId,
    store: Store,
    mut connections: mpsc::Receiver<Admitted>,
    shared: Shared,
) -> Option<()> {
    let address = Address::from(format!("covert#{id}"));
    loop {
        let first = connections.recv().await?;
        let (frames, out) = shared.queue(true);
        let accepted = LinkEvent::Accepted(Arc::clone(&address), frames);
        shared.event_sender.send(accepted).await.ok()?;
        let link = Link {
            session: new_session(),
            address: Arc::clone(&address),
            out,
            shared: shared.clone(),
            grant: Some(store.grant_file(id)),
        };
        // Boxed, so that the task of an absent user stays small.
        Box::pin(run_session(link, first, &mut connections)).await?;
    }
}

/// Runs a session until it has had no connection for [`RESUME_TIMEOUT`]. `None`: the transport is
/// gone.
async fn run_session(
    mut link: Link,
    mut admitted: Admitted,
    connections: &mut mpsc::Receiver<Admitted>,
) -> Option<()> {
    loop {
        let replacement = {
            let (connection, _slot, _permit) = admitted;
            tokio::select! {
                () = link.pump_frames(connection) => None,
                Some(next) = connections.recv() => Some(next),
            }
        };
        link.report(LinkEvent::Lost).await?;
        admitted = match replacement {
            Some(next) => next,
            None => match timeout(RESUME_TIMEOUT, connections.recv()).await {
                Ok(next) => next?,
                Err(_) => return link.report(LinkEvent::Ended).await,
            },
        };
        link.report(LinkEvent::Open).await?;
    }
}
