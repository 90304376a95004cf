//! The inner encryption: Noise XK (Noise Protocol Framework, section 7.5).
//!
//! ```text
//!   ← s               the listener's key is in the access line
//!   …
//!   → e, es           each message is padded to between 96 and 512 bytes
//!   ← e, ee
//!   → s, se           the client's key, which must be the one in the cookie
//! ```
//!
//! The prologue is the cookie, so a cookie cannot be moved to another peer's handshake.

use peerglass_core::internal::noise::builder;
use snow::params::DHChoice;
use snow::resolvers::{CryptoResolver, DefaultResolver};
use snow::{HandshakeState, TransportState};

use super::record::{SIZES, TAG};

const PATTERN: &str = "Noise_XK_25519_ChaChaPoly_SHA256";
/// Bounds of the size of a handshake message, in bytes.
const MIN_MESSAGE_LEN: usize = 96;
const MAX_MESSAGE_LEN: usize = 512;
/// The size of each handshake message without its padding.
const UNPADDED: [usize; 3] = [48, 48, 64];
/// The number of records after which a direction changes its key.
const REKEY: u64 = 1 << 16;

/// An X25519 public key.
pub(super) type PublicKey = [u8; 32];

/// An X25519 private key.
#[derive(Clone, Copy)]
pub(super) struct SecretKey(pub(super) [u8; 32]);

/// One side of a handshake. After a failure it must be dropped.
pub(super) struct Handshake {
    state: HandshakeState,
    /// The key that the other side has to prove.
    remote: PublicKey,
    /// The number of messages so far.
    step: usize,
}

/// Encrypts and decrypts the records of one connection, in order.
pub(super) struct Cipher(TransportState);

impl SecretKey {
    pub(super) fn public(&self) -> PublicKey {
        let dh = DefaultResolver.resolve_dh(&DHChoice::Curve25519);
        let mut dh = dh.expect("the manifest enables X25519");
        dh.set(&self.0);
        std::array::from_fn(|at| dh.pubkey()[at])
    }
}

impl Handshake {
    /// Starts the client's side. `ephemeral` must be new.
    pub(super) fn initiate(
        (local, remote): (&SecretKey, PublicKey),
        cookie: &str,
        ephemeral: SecretKey,
    ) -> Option<Self> {
        let builder = builder(PATTERN, cookie.as_bytes(), &local.0, ephemeral.0)?;
        let state = builder.remote_public_key(&remote).ok()?.build_initiator();
        Some(Self::new(state.ok()?, remote))
    }

    /// Starts the listener's side. `ephemeral` must be new.
    pub(super) fn respond(
        (local, remote): (&SecretKey, PublicKey),
        cookie: &str,
        ephemeral: SecretKey,
    ) -> Option<Self> {
        let builder = builder(PATTERN, cookie.as_bytes(), &local.0, ephemeral.0)?;
        Some(Self::new(builder.build_responder().ok()?, remote))
    }

    fn new(state: HandshakeState, remote: PublicKey) -> Self {
        let step = 0;
        Self {
            state,
            remote,
            step,
        }
    }

    pub(super) fn is_finished(&self) -> bool {
        self.state.is_handshake_finished()
    }

    pub(super) fn is_my_turn(&self) -> bool {
        self.state.is_my_turn()
    }

    /// Returns the next message, whose size `random` selects.
    pub(super) fn write(&mut self, random: usize) -> Option<Vec<u8>> {
        let size = MIN_MESSAGE_LEN + random % (MAX_MESSAGE_LEN - MIN_MESSAGE_LEN + 1);
        let padding = vec![0; size - UNPADDED.get(self.step)?];
        let mut message = vec![0; size];
        self.state.write_message(&padding, &mut message).ok()?;
        self.step += 1;
        Some(message)
    }

    pub(super) fn read(&mut self, message: &[u8]) -> Option<()> {
        self.step += 1;
        let read = self.state.read_message(message, &mut [0; MAX_MESSAGE_LEN]);
        read.ok().map(drop)
    }

    /// Returns `None` unless the other side has proved the expected key.
    pub(super) fn finish(self) -> Option<Cipher> {
        if self.state.get_remote_static()? != self.remote {
            return None;
        }
        self.state.into_transport_mode().ok().map(Cipher)
    }
}

impl Cipher {
    pub(super) fn encrypt(&mut self, record: &[u8]) -> Option<Vec<u8>> {
        let mut message = vec![0; record.len() + TAG];
        self.0.write_message(record, &mut message).ok()?;
        if self.0.sending_nonce().is_multiple_of(REKEY) {
            self.0.rekey_outgoing();
        }
        Some(message)
    }

    /// Returns `None` for a message that was changed, repeated or reordered.
    pub(super) fn decrypt(&mut self, message: &[u8]) -> Option<Vec<u8>> {
        let size = SIZES.into_iter().find(|size| *size == message.len())?;
        let mut record = vec![0; size - TAG];
        self.0.read_message(message, &mut record).ok()?;
        if self.0.receiving_nonce().is_multiple_of(REKEY) {
            self.0.rekey_incoming();
        }
        Some(record)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const CLIENT: SecretKey = SecretKey([1; 32]);
    const LISTENER: SecretKey = SecretKey([2; 32]);
    const OTHER: SecretKey = SecretKey([3; 32]);
    const RECORD: [u8; SIZES[0] - TAG] = [7; _];

    /// Runs a handshake in which each side expects the other's constant. `wire` sees the messages.
    fn connect(
        [client, listener]: [SecretKey; 2],
        cookie: &str,
        random: usize,
        mut wire: impl FnMut(usize, &mut Vec<u8>),
    ) -> Option<[Cipher; 2]> {
        let mut sides = [
            Handshake::initiate((&client, LISTENER.public()), cookie, SecretKey([4; 32]))?,
            Handshake::respond((&listener, CLIENT.public()), "c", SecretKey([5; 32]))?,
        ];
        for step in 0..3 {
            let mut message = sides[step % 2].write(random)?;
            wire(step, &mut message);
            sides[1 - step % 2].read(&message)?;
        }
        let [client, listener] = sides.map(Handshake::finish);
        Some([client?, listener?])
    }

    fn ciphers() -> [Cipher; 2] {
        connect([CLIENT, LISTENER], "c", 0, |_, _| {}).unwrap()
    }

    #[test]
    fn another_key_on_either_side_or_another_cookie_fails_the_handshake() {
        assert!(connect([OTHER, LISTENER], "c", 0, |_, _| {}).is_none());
        assert!(connect([CLIENT, OTHER], "c", 0, |_, _| {}).is_none());
        assert!(connect([CLIENT, LISTENER], "d", 0, |_, _| {}).is_none());
    }

    #[test]
    fn a_record_is_accepted_once_and_in_order() {
        let [mut client, mut listener] = ciphers();
        let [first, second] = [(); 2].map(|()| client.encrypt(&RECORD).unwrap());
        assert_eq!(listener.decrypt(&second), None);
        assert_eq!(listener.decrypt(&first).unwrap(), RECORD);
        assert_eq!(listener.decrypt(&first), None);
    }

    #[test]
    fn both_sides_change_the_key_at_the_same_record() {
        let [mut client, mut listener] = ciphers();
        let [_, mut stale] = ciphers();
        for _ in 1..REKEY {
            client.0.write_message(&[], &mut [0; TAG]).unwrap();
        }
        listener.0.set_receiving_nonce(REKEY - 1);
        stale.0.set_receiving_nonce(REKEY);
        let [last, first] = [(); 2].map(|()| client.encrypt(&RECORD).unwrap());
        assert_eq!(listener.decrypt(&last).unwrap(), RECORD);
        assert_eq!(listener.decrypt(&first).unwrap(), RECORD);
        assert_eq!(stale.decrypt(&first), None);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn messages_are_padded_and_a_changed_bit_fails(random: usize, at in 0..3usize, bit: usize) {
            let size = MIN_MESSAGE_LEN + random % 417;
            let measure = |_, message: &mut Vec<u8>| assert_eq!(message.len(), size);
            prop_assert!(connect([CLIENT, LISTENER], "c", random, measure).is_some());
            let flip = |step, message: &mut Vec<u8>| {
                message[bit / 8 % size] ^= u8::from(step == at) << (bit % 8);
            };
            prop_assert!(connect([CLIENT, LISTENER], "c", random, flip).is_none());
        }
    }
}
