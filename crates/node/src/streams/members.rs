//! Asks a source of a share for its other receivers, on one stream for each request.
//!
//! ```text
//!   receiver ── its proof, 32 bytes ──▶ source
//!            ◀── ids and addresses ───           of up to twelve peers that have asked the same
//! ```
//!
//! The source closes the stream unless the [proof](crate::proof) is for a CID that it serves or
//! fetches. The answer is a frame of protobuf fields: each field 1 is a peer, whose own fields are
//! its id (1) and its addresses (2).

use std::sync::Arc;
use std::time::Duration;

use futures::AsyncWriteExt;
use libp2p::StreamProtocol;
use peerglass_core::Peer;
use peerglass_core::internal::backoff;
use peerglass_core::wire::{Directory, FieldReader, WireError, put_bytes_field, put_frame};
use peerglass_stack::Tag;
use peerglass_stack::internal::INTRODUCTIONS;
use peerglass_store::Cid;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::frame::FrameReader;
use super::inputs::Input;
use super::link::Link;
use super::proof::{self, TIMEOUT};
use crate::disk::Disk;
use crate::proof::PeerPair;
use crate::swarm::{OpenError, Substream};

/// The protocol id of these streams.
pub(crate) const PROTOCOL: StreamProtocol = StreamProtocol::new("/peerglass/members/1.0.0");
/// The maximum length of an answer in bytes.
const MAX_LENGTH: usize = 128 << 10;
/// The initial and maximum polling interval. Polling continues because members leave, and those
/// behind a NAT get their addresses late.
const MIN_POLL_INTERVAL: Duration = Duration::from_secs(2);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(60);
/// Number of consecutive failed requests after which a source is no longer asked.
const MAX_TRIES: u32 = 3;

/// Polls for the members of the swarm of `cid`, until the source stops answering.
pub(crate) async fn request(link: Link, peer_pair: PeerPair, tag: Tag, cid: Cid) {
    let mut failures = 0;
    for round in 0.. {
        let opened = link.open(PROTOCOL).await;
        let is_unsupported = matches!(opened, Err(OpenError::Unsupported));
        let exchange = async {
            let mut stream = opened.ok()?;
            proof::write(&mut stream, &peer_pair.prove(&cid)).await?;
            let mut reader = FrameReader::new(stream, MAX_LENGTH, link.budget.clone());
            let answer = reader.next(TIMEOUT).await.ok()??.body.to_vec();
            link.send(Input::Members { tag, cid, answer }).await.ok()
        };
        failures = exchange.await.map_or(failures + 1, |()| 0);
        if is_unsupported || failures == MAX_TRIES {
            return;
        }
        sleep(backoff::delay(MIN_POLL_INTERVAL, round, MAX_POLL_INTERVAL)).await;
    }
}

/// Answers a request, if its proof is for one of the CIDs that this node is `fetching` or serves.
pub(crate) async fn serve(
    mut stream: Substream,
    link: Link,
    peer_pair: PeerPair,
    fetching: Vec<Cid>,
    disk: Arc<Disk>,
) {
    let exchange = async {
        let cid = proof::accept(&mut stream, peer_pair, fetching, disk).await?;
        let id = peer_pair.remote;
        let (reply, answer) = oneshot::channel();
        link.send(Input::RegisterMember { id, cid, reply })
            .await
            .ok()?;
        let mut frame = Vec::new();
        put_frame(&mut frame, &answer.await.ok()?);
        stream.write_all(&frame).await.ok()
    };
    // Without an answer, the other peer asks its next source.
    let _ = timeout(TIMEOUT, exchange).await;
    let _ = timeout(TIMEOUT, stream.close()).await;
}

/// Returns an answer that names `peers`.
pub(crate) fn encode(peers: &[Peer], book: &dyn Directory) -> Vec<u8> {
    let mut answer = Vec::new();
    for peer in peers {
        let mut fields = Vec::new();
        put_bytes_field(&mut fields, 1, book.id(*peer));
        for address in book.addresses(*peer) {
            put_bytes_field(&mut fields, 2, &address);
        }
        put_bytes_field(&mut answer, 1, &fields);
    }
    answer
}

/// Adds the peers of an answer to the address book, and returns them.
pub(crate) fn decode(answer: &[u8], book: &mut dyn Directory) -> Result<Vec<Peer>, WireError> {
    let mut peers = Vec::new();
    for peer in values(answer, 1)?.into_iter().take(INTRODUCTIONS) {
        let ids = values(peer, 1)?;
        let addresses = values(peer, 2)?;
        peers.extend(ids.first().and_then(|id| book.intern(id, &addresses)));
    }
    Ok(peers)
}

/// Returns the bytes of all fields with this number.
fn values(message: &[u8], wanted: u32) -> Result<Vec<&[u8]>, WireError> {
    let mut fields = FieldReader::new(message);
    let mut values = Vec::new();
    while let Some((number, value)) = fields.next()? {
        if number == wanted {
            values.push(value.bytes()?);
        }
    }
    Ok(values)
}
