//! Other crates can implement the released traits that the derive macros also re-export.

use peerglass_core::wire::Directory;
use peerglass_core::{Describe, Peer};

struct Single;

impl Describe for Single {
    fn name(&self) -> &'static str {
        "SINGLE"
    }
}

impl Directory for Single {
    fn intern(&mut self, id: &[u8], _: &[&[u8]]) -> Option<Peer> {
        (id == b"id").then_some(Peer(0))
    }

    fn id(&self, _: Peer) -> &[u8] {
        b"id"
    }

    fn addresses(&self, _: Peer) -> Vec<Vec<u8>> {
        Vec::new()
    }
}

#[test]
fn describe_and_directory_are_not_sealed() {
    let described: &dyn Describe = &Single;
    assert_eq!((described.name(), described.protocol()), ("SINGLE", ""));
    let directory: &mut dyn Directory = &mut Single;
    assert_eq!(directory.intern(b"id", &[]), Some(Peer(0)));
}
