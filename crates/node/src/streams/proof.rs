//! Exchanges [proofs](crate::proof) that both peers know a CID, on one stream.
//!
//! ```text
//!   fetching peer ── its proof, 32 bytes ──▶ other peer
//!                 ◀── its proof, 32 bytes ──
//! ```
//!
//! The other peer tries each CID that it serves or fetches, and closes the stream if none matches.
//! The fetching peer proves first, so only a peer that knows a CID learns who else does.

use std::sync::Arc;
use std::time::Duration;

use futures::{AsyncReadExt, AsyncWriteExt};
use libp2p::StreamProtocol;
use peerglass_store::Cid;
use tokio::time::timeout;

use super::inputs::Input;
use super::link::Link;
use crate::disk::Disk;
use crate::proof::{PeerPair, Proof};
use crate::swarm::{OpenError, Substream};

/// The protocol id of these streams.
pub(crate) const PROTOCOL: StreamProtocol = StreamProtocol::new("/peerglass/proof/1.0.0");
/// The maximum time for one exchange.
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);

/// Asks the peer to prove that it knows `cid`, and reports the outcome to the driver.
pub(crate) async fn request(link: Link, peer_pair: PeerPair, cid: Cid) {
    let opened = link.open(PROTOCOL).await;
    let unreachable = matches!(opened, Err(OpenError::Unreachable(_)));
    let exchange = async {
        let mut stream = opened.ok()?;
        write(&mut stream, &peer_pair.prove(&cid)).await?;
        read(&mut stream).await
    };
    let answer = timeout(TIMEOUT, exchange).await.ok().flatten();
    // Sending fails only when the driver has stopped.
    if answer.is_some_and(|proof| peer_pair.verify(&cid, &proof)) {
        let id = peer_pair.remote;
        let _ = link.send(Input::Proved { id, cid }).await;
    }
    let peer = link.peer;
    let _ = link.send(Input::ProofEnded { peer, unreachable }).await;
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
        let cid = accept(&mut stream, peer_pair, fetching, disk).await?;
        let id = peer_pair.remote;
        link.send(Input::Proved { id, cid }).await.ok()?;
        write(&mut stream, &peer_pair.prove(&cid)).await
    };
    // Without an answer, the other peer assumes that this node does not know the CID, until it asks
    // again.
    let _ = timeout(TIMEOUT, exchange).await;
    let _ = timeout(TIMEOUT, stream.close()).await;
}

/// Reads a proof, and returns its CID if this node is `fetching` or serves that.
pub(super) async fn accept(
    stream: &mut Substream,
    peer_pair: PeerPair,
    fetching: Vec<Cid>,
    disk: Arc<Disk>,
) -> Option<Cid> {
    let proof = read(stream).await?;
    let worker_disk = Arc::clone(&disk);
    let find = move || {
        let matches = |cid: &Cid| peer_pair.verify(cid, &proof);
        let served = || {
            let roots = worker_disk.served().roots(worker_disk.store());
            roots.ok()?.into_iter().find(matches)
        };
        fetching.into_iter().find(matches).or_else(served)
    };
    disk.blocking(find).await.ok()?
}

async fn read(stream: &mut Substream) -> Option<Proof> {
    let mut proof = Proof::default();
    stream.read_exact(&mut proof).await.ok()?;
    Some(proof)
}

pub(super) async fn write(stream: &mut Substream, proof: &Proof) -> Option<()> {
    stream.write_all(proof).await.ok()?;
    stream.flush().await.ok()
}
