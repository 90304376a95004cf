//! Compares this machine's clock with those of relays.
//!
//! A relay reservation expires at an absolute time, by default one hour after it is granted. A
//! machine whose clock is that far ahead takes every reservation for expired, and the DHT keys of
//! transfer codes contain the hour. libp2p does not report the expiry, so this module requests one
//! itself (circuit relay v2 specification, "Reservation").

use std::time::Duration;

use futures::AsyncWriteExt;
use futures::future::join_all;
use libp2p::PeerId;
use libp2p::relay::HOP_PROTOCOL_NAME;
use peerglass_core::wire::{FieldReader, FieldValue};
use tokio::time::timeout;

use crate::driver::clock::unix_time;
use crate::driver::requests::Request;
use crate::node::{Node, PeerInfo};
use crate::streams::frame::{Budget, FrameReader};
use crate::streams::opening::StreamRequest;
use crate::way::relay_of;

/// A framed `HopMessage` of the type `RESERVE`.
const RESERVE: [u8; 3] = [2, 0x08, 0];
/// The fields `HopMessage.reservation` and `Reservation.expire`.
const RESERVATION: u32 = 3;
const EXPIRE: u32 = 1;
/// The default duration of a reservation in seconds.
const DURATION: i64 = 3600;
/// The maximum size of an answer, and the time that it may take.
const MAX_RESPONSE: usize = 4096;
const TIMEOUT: Duration = Duration::from_secs(3);
/// The number of peers that are asked.
const MAX_RELAYS: usize = 5;

impl Node {
    /// Returns by how many seconds this machine's clock is ahead of the relays that it is connected
    /// to. A relay may grant other durations, so at least two must answer, and the offset of the
    /// smallest magnitude is returned.
    pub(crate) async fn clock_offset(&self) -> Option<i64> {
        let status = self.status().await.ok()?;
        let relays = status.reachable_at.iter().filter_map(relay_of);
        let mut peers = Vec::from_iter(relays.map(|(id, _)| id));
        peers.dedup();
        if peers.len() < 2 {
            peers = status.peers.iter().map(|(id, _)| *id).collect();
        }
        let ask = async |id: &PeerId| timeout(TIMEOUT, self.expiry_at(*id)).await.ok()?;
        let expiries = join_all(peers.iter().take(MAX_RELAYS).map(ask)).await;
        let now = unix_time().as_secs() as i64;
        let offsets = Vec::from_iter(expiries.into_iter().flatten().map(|it| now + DURATION - it));
        let smallest = offsets.iter().min_by_key(|offset| offset.unsigned_abs());
        smallest.copied().filter(|_| offsets.len() >= 2)
    }

    async fn expiry_at(&self, id: PeerId) -> Option<i64> {
        let addresses = Vec::new();
        let open = |reply| Request::Open {
            peer: PeerInfo { id, addresses },
            opening: StreamRequest::new(HOP_PROTOCOL_NAME, reply),
        };
        let mut stream = self.request(open).await.ok()?.ok()?;
        stream.write_all(&RESERVE).await.ok()?;
        stream.flush().await.ok()?;
        let mut reader = FrameReader::new(stream, MAX_RESPONSE, Budget::new(MAX_RESPONSE));
        let answer = reader.next(TIMEOUT).await.ok()??;
        let reservation = field(&answer.body, RESERVATION)?.bytes().ok()?;
        field(reservation, EXPIRE)?.varint().ok()?.try_into().ok()
    }
}

fn field(message: &[u8], number: u32) -> Option<FieldValue<'_>> {
    let mut reader = FieldReader::new(message);
    let mut fields = std::iter::from_fn(|| reader.next().ok()?);
    fields.find_map(|(found, value)| (found == number).then_some(value))
}
