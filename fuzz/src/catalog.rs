//! The frames of the simulated radio, which `peerglass sim --real` reads from sockets.

use peerglass_catalog::radio::frames;
use peerglass_core::codec::SimulatedPeers;
use peerglass_mesh::Mesh;

/// A frame between two stations. Frames cannot be compared, so their bytes are.
pub(crate) fn radio(bytes: &[u8]) {
    let frames = frames::<Mesh>();
    let codec = frames.codec().expect("the radio has a codec");
    let reencode = |bytes: &[u8]| {
        let frame = codec.decode(bytes, &mut SimulatedPeers::default()).ok()?;
        let mut again = Vec::new();
        codec.encode(&frame, &SimulatedPeers::default(), &mut again);
        Some(again)
    };
    if let Some(again) = reencode(bytes) {
        assert_eq!(reencode(&again), Some(again));
    }
}
