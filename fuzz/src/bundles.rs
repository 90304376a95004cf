//! Bundles and ciphertexts, given to the peer for which those of the corpus are encrypted.

use std::sync::LazyLock;

use bytes::Bytes;
use peerglass_core::{Cx, Effect, Outcome, Peer, PeerKeys, Protocol, Rng, Time};
use peerglass_mail::endpoint::{Command, Endpoint, Event, Reply, Request};
use peerglass_mail::internal::{bundles, detached};
use peerglass_mail::{Config, Mail, Strangers};
use sha2::{Digest, Sha256};

/// The input as a file, and as the body under a right checksum, which no mutation would guess. A
/// file that is refused stores nothing, and one that is taken has no new message the second time.
pub(crate) fn bundle(bytes: &[u8]) {
    for file in [bytes.to_vec(), [bytes, &Sha256::digest(bytes)].concat()] {
        let import = Request::Bundles(bundles::Request::Import(file.into()));
        let mut peer = RECIPIENT.clone();
        match request(&mut peer, import.clone()) {
            (Reply::Bundles(bundles::Reply::Imported(_)), _) => assert!(matches!(
                request(&mut peer, import).0,
                Reply::Bundles(bundles::Reply::Imported(again)) if again.messages == 0
            )),
            (_, saves) => assert_eq!(saves, 0),
        }
    }
}

/// The input as a ciphertext, and as a signature. Nothing but the sender's own text decrypts.
pub(crate) fn detached(bytes: &[u8]) {
    let mut peer = RECIPIENT.clone();
    let decrypt = detached::Request::Decrypt(Bytes::copy_from_slice(bytes));
    let (reply, _) = request(&mut peer, Request::Detached(decrypt));
    if let Reply::Detached(detached::Reply::Decrypted(decrypted)) = reply {
        assert_eq!(decrypted.data, b"hello");
    }
    assert!(detached::verify(peer.mail().card().key, b"never signed", bytes).is_err());
}

static RECIPIENT: LazyLock<Endpoint> = LazyLock::new(|| {
    let mut peer = Endpoint::new(Mail::new(&[2; 32], ""));
    call(|cx| peer.start(cx));
    peer
});

/// Returns the reply to a request, and the number of values that it has saved.
fn request(peer: &mut Endpoint, request: Request) -> (Reply, usize) {
    let outcome = call(|cx| peer.on_command(Command::Request(0, request), cx));
    let reply = outcome.effects.into_iter().find_map(|effect| match effect {
        Effect::Event(event) => match *event {
            Event::Reply(_, reply) => Some(reply),
            _ => None,
        },
        _ => None,
    });
    (
        reply.expect("each request has a reply"),
        outcome.saves.len(),
    )
}

fn call(handler: impl FnOnce(&mut Cx<'_, Endpoint>)) -> Outcome<Endpoint> {
    let config = Config {
        strangers: Strangers::Welcome,
        ..Config::default()
    };
    let mut outcome = Outcome::default();
    let mut rng = Rng::new(2);
    let peers = PeerKeys::derived(0);
    let mut cx = Cx::new(Time::ZERO, Peer(0), &config, peers, &mut rng, &mut outcome);
    handler(&mut cx);
    outcome
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Also pins both formats: what this version has written stays readable.
    #[test]
    fn the_recipient_can_read_the_corpus() {
        let file = Bytes::from_static(include_bytes!("../corpus/mail_bundle/one-message"));
        let import = Request::Bundles(bundles::Request::Import(file));
        std::assert_matches!(request(&mut RECIPIENT.clone(), import).0,
            Reply::Bundles(bundles::Reply::Imported(it)) if it.messages == 1);
        let ciphertext = Bytes::from_static(include_bytes!("../corpus/mail_detached/hello"));
        let decrypt = Request::Detached(detached::Request::Decrypt(ciphertext));
        std::assert_matches!(
            request(&mut RECIPIENT.clone(), decrypt).0,
            Reply::Detached(detached::Reply::Decrypted(_))
        );
    }
}
