//! The cookie that presents a ticket: a one-way Noise X message to the listener.
//!
//! ```text
//!   base64url( e ‖ encrypted key of the client ‖ encrypted( ticket, 16 ‖ counter, 8 ) )
//! ```
//!
//! A party that terminates TLS reads every cookie, so it could reuse a bearer token to gain access.
//! This cookie hides the ticket and proves the client's key, and no two cookies look related. The
//! listener binds the ticket to the first key that presents it, and accepts only strictly
//! increasing counters.

use data_encoding::BASE64URL_NOPAD;
use peerglass_core::internal::noise::builder;

use super::line::Ticket;
use super::noise::{PublicKey, SecretKey};

const PATTERN: &str = "Noise_X_25519_ChaChaPoly_SHA256";
const PROLOGUE: &[u8] = b"peerglass-covert-cookie-v1";
const PAYLOAD: usize = 16 + 8;
const MESSAGE: usize = 32 + (32 + 16) + (PAYLOAD + 16);

/// The contents of a cookie.
#[derive(Clone, Copy)]
pub(super) struct Claim {
    pub(super) ticket: Ticket,
    /// Rises with each cookie, so that the listener can reject a replayed one.
    pub(super) counter: u64,
}

impl Claim {
    /// Returns the cookie's value. `ephemeral` must be new.
    pub(super) fn encrypt(
        &self,
        (client, listener): (&SecretKey, PublicKey),
        ephemeral: SecretKey,
    ) -> Option<String> {
        let builder = builder(PATTERN, PROLOGUE, &client.0, ephemeral.0)?;
        let builder = builder.remote_public_key(&listener).ok()?;
        let payload = [&self.ticket.0[..], &self.counter.to_be_bytes()].concat();
        let mut state = builder.build_initiator().ok()?;
        let mut message = [0; MESSAGE];
        state.write_message(&payload, &mut message).ok()?;
        Some(BASE64URL_NOPAD.encode(&message))
    }

    /// Returns the claim in a cookie, and the key of the client that made it.
    pub(super) fn decrypt(cookie: &str, listener: &SecretKey) -> Option<(Self, PublicKey)> {
        let message = BASE64URL_NOPAD.decode(cookie.as_bytes()).ok()?;
        let message: [u8; MESSAGE] = message.try_into().ok()?;
        // The receiver of a one-way message never uses an ephemeral key.
        let builder = builder(PATTERN, PROLOGUE, &listener.0, [0; 32])?;
        let mut state = builder.build_responder().ok()?;
        let mut payload = [0; PAYLOAD];
        state.read_message(&message, &mut payload).ok()?;
        let claim = Self {
            ticket: Ticket(*payload.first_chunk()?),
            counter: u64::from_be_bytes(*payload.last_chunk()?),
        };
        Some((claim, state.get_remote_static()?.try_into().ok()?))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn only_the_listener_reads_a_cookie_and_only_unchanged(
            keys: [[u8; 32]; 3], ticket: [u8; 16], counter: u64, bit in 0..MESSAGE * 8,
        ) {
            let [client, listener, ephemeral] = keys.map(SecretKey);
            let claim = Claim { ticket: Ticket(ticket), counter };
            let cookie = claim.encrypt((&client, listener.public()), ephemeral).unwrap();
            let (read, holder) = Claim::decrypt(&cookie, &listener).unwrap();
            prop_assert_eq!((read.ticket.0, read.counter), (ticket, counter));
            prop_assert_eq!(holder, client.public());
            prop_assert!(Claim::decrypt(&cookie, &client).is_none());

            let mut bytes = BASE64URL_NOPAD.decode(cookie.as_bytes()).unwrap();
            prop_assert!(bytes.windows(16).all(|it| it != ticket && it != &holder[..16]));
            bytes[bit / 8] ^= 1 << (bit % 8);
            prop_assert!(Claim::decrypt(&BASE64URL_NOPAD.encode(&bytes), &listener).is_none());
        }
    }
}
