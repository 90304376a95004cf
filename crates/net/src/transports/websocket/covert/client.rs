//! The user's side: dials a covert listener, and dials again whenever the connection breaks.

use std::sync::Arc;
use std::time::Duration;

use data_encoding::BASE64;
use peerglass_core::internal::backoff;
use tokio::io::AsyncWriteExt;
use tokio::time::{Instant, sleep, timeout};
use tokio_tungstenite::tungstenite::protocol::Role;

use super::super::dial::{DialError, Dialler};
use super::super::link::{DIAL_TIMEOUT, FIRST_DIAL_PERIOD, LinkEvent, REDIAL_PERIOD, Shared};
use super::super::slots::Slot;
use super::connection::{Connection, Link, RESUME_TIMEOUT, jitter, new_session, read_head};
use super::cookie::Claim;
use super::noise::{Handshake, SecretKey};
use super::session::Session;
use super::store::Site;
use super::{Covert, random_bytes, upgrade};
use crate::transport::Address;
use crate::transports::queue;

/// Bounds of the backoff between two dials.
const MIN_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(30);

pub(in super::super) struct Client {
    pub(in super::super) dialler: Dialler,
    pub(in super::super) covert: Option<Covert>,
    /// Whether the client redials forever. Otherwise it gives up after the redial period, and the
    /// next frame for the address starts a new client.
    pub(in super::super) is_persistent: bool,
}

impl Client {
    /// Carries the frames of `out` to the listener at `address`, until the transport is gone.
    pub(in super::super) async fn run(
        self,
        address: Address,
        out: queue::Receiver,
        shared: Shared,
    ) -> Option<()> {
        let covert = self.covert.as_ref();
        let mut link = Link {
            session: new_session(),
            grant: covert.and_then(|covert| covert.store.site_file(&address)),
            address,
            out,
            shared,
        };
        let mut since = Instant::now();
        let mut limit = FIRST_DIAL_PERIOD;
        let mut retries = 0;
        loop {
            let dialled = tokio::select! {
                dialled = timeout(DIAL_TIMEOUT, self.connect(&link.address, &link.shared)) => dialled,
                () = link.shared.event_sender.closed() => return None,
            };
            match dialled.unwrap_or(Err(DialError::Timeout(DIAL_TIMEOUT.as_secs()))) {
                Ok((connection, _slot)) => {
                    link.report(LinkEvent::Open).await?;
                    link.pump_frames(connection).await;
                    (since, limit, retries) = (Instant::now(), REDIAL_PERIOD, 0);
                }
                Err(why) => {
                    let has_no_line = matches!(why, DialError::NoLine);
                    let failed = LinkEvent::Failed(Arc::clone(&link.address), why);
                    link.shared.event_sender.send(failed).await.ok()?;
                    if has_no_line {
                        return link.report(LinkEvent::Ended).await;
                    }
                }
            }
            if since.elapsed() >= limit && !self.is_persistent {
                return link.report(LinkEvent::Ended).await;
            }
            if since.elapsed() >= RESUME_TIMEOUT {
                link.session = new_session();
                while link.out.try_recv().is_some() {}
            }
            link.fill(Session::has_room);
            link.report(LinkEvent::Lost).await?;
            let retry_delay = backoff::delay(MIN_BACKOFF, retries, MAX_BACKOFF);
            wait(&mut link, retry_delay).await?;
            retries = retries.saturating_add(1);
        }
    }

    async fn connect(
        &self,
        address: &Address,
        shared: &Shared,
    ) -> Result<(Connection, Slot), DialError> {
        let slot = shared.slots.take().ok_or(DialError::Limit)?;
        let site = self.load(address).await?;
        let key = BASE64.encode(&random_bytes::<16>()?);
        let url = &site.line.url;
        let ephemeral = [SecretKey(random_bytes()?), SecretKey(random_bytes()?)];
        let (cookie, noise) = credentials(&site, ephemeral).ok_or(DialError::Noise)?;

        let mut stream = self.dialler.open(&url.uri).await?;
        let request = upgrade::request(url, &key, &cookie);
        let head = async {
            stream.write_all(request.as_bytes()).await?;
            stream.flush().await?;
            read_head(&mut stream).await
        };
        let head = head.await.map_err(DialError::Connect)?;
        upgrade::check_response(&head, &key).map_err(|status| match status {
            Some(503) => DialError::Full,
            Some(status) => DialError::Refused(status),
            None => DialError::Handshake("the response is malformed".to_owned()),
        })?;
        let connection = Connection::open(stream, Role::Client, noise).await;
        Ok((connection.ok_or(DialError::Noise)?, slot))
    }

    async fn load(&self, address: &Address) -> Result<Site, DialError> {
        let covert = self.covert.clone();
        let address = Arc::clone(address);
        let store = covert.ok_or(DialError::NoLine)?.store;
        let site = peerglass_node::blocking(move || store.next_credentials(&address));
        site.await?.ok_or(DialError::NoLine)
    }
}

/// Returns the cookie for one connection, and the handshake that follows it.
fn credentials(site: &Site, [first, second]: [SecretKey; 2]) -> Option<(String, Handshake)> {
    let keys = (&site.secret, site.line.key);
    let ticket = site.line.ticket;
    let counter = site.counter;
    let cookie = Claim { ticket, counter }.encrypt(keys, first)?;
    let noise = Handshake::initiate(keys, &cookie, second)?;
    Some((cookie, noise))
}

/// Waits before the next dial. A new frame shortens the wait. `None`: the transport is gone.
async fn wait(link: &mut Link, retry_delay: Duration) -> Option<()> {
    sleep(MIN_BACKOFF).await;
    tokio::select! {
        () = sleep(jitter(Duration::ZERO, retry_delay)) => {}
        frame = link.out.recv(), if link.session.has_room() => link.session.push_frame(&frame?),
    }
    (!link.shared.event_sender.is_closed()).then_some(())
}
