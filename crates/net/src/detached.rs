//! Encrypting and signing data outside a message.
//!
//! ```
//! use peerglass_net::{Net, World};
//!
//! let mut world = World::new(7);
//! let (alice, bob) = (world.open("alice"), world.open("bob"));
//! let (to_bob, from_alice) = (alice.add(bob.card()), bob.add(alice.card()));
//! world.run(async {
//!     let ciphertext = alice.encrypt(to_bob, "the code is 1234").await.unwrap();
//!     let decrypted = bob.decrypt(ciphertext).await.unwrap();
//!     assert_eq!((decrypted.from, &decrypted.data[..]), (from_alice, &b"the code is 1234"[..]));
//!     let signature = alice.sign("release 1.2").await.unwrap();
//!     assert!(Net::verify(from_alice, b"release 1.2", &signature).is_ok());
//! }).unwrap();
//! ```

use bytes::Bytes;
pub use peerglass_mail::internal::detached::{Decrypted, InvalidData, MAX_DATA};
use peerglass_mail::internal::detached::{Reply, Request, verify};
use peerglass_mail::{PublicKey, endpoint};
use thiserror::Error;

use crate::net::{Net, Stopped};

/// The reason why data cannot be encrypted, decrypted or signed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum DataError {
    /// The data or the other peer is not valid.
    #[error(transparent)]
    Invalid(#[from] InvalidData),
    /// This peer has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

impl Net {
    /// Encrypts data for a contact, who can tell that it is from this peer.
    ///
    /// The ciphertext is not for archives: it becomes unreadable when the contact deletes its
    /// current key, which by default is in four to five weeks if its card is up to date.
    ///
    /// # Errors
    ///
    /// Fails if `to` is not a contact, or the data is longer than [`MAX_DATA`].
    pub async fn encrypt(
        &self,
        to: PublicKey,
        data: impl Into<Bytes>,
    ) -> Result<Vec<u8>, DataError> {
        match self.detached(Request::Encrypt(to, data.into())).await? {
            Reply::Encrypted(ciphertext) => Ok(ciphertext),
            _ => Err(self.stopped().into()),
        }
    }

    /// Decrypts what a contact has encrypted for this peer. Replays are not detected.
    ///
    /// # Errors
    ///
    /// Fails if the ciphertext is damaged, for another peer or an expired key, or from an unknown
    /// peer whose messages would not be accepted.
    pub async fn decrypt(&self, ciphertext: impl Into<Bytes>) -> Result<Decrypted, DataError> {
        match self.detached(Request::Decrypt(ciphertext.into())).await? {
            Reply::Decrypted(decrypted) => Ok(decrypted),
            _ => Err(self.stopped().into()),
        }
    }

    /// Signs data with this peer's identity. The signature never expires.
    ///
    /// # Errors
    ///
    /// Fails if the data is longer than [`MAX_DATA`].
    pub async fn sign(&self, data: impl Into<Bytes>) -> Result<[u8; 64], DataError> {
        match self.detached(Request::Sign(data.into())).await? {
            Reply::Signed(signature) => Ok(signature),
            _ => Err(self.stopped().into()),
        }
    }

    /// Checks that `signer` has [signed](Self::sign) `data`. It needs no running peer.
    ///
    /// # Errors
    ///
    /// Fails if the signature does not match.
    pub fn verify(signer: PublicKey, data: &[u8], signature: &[u8]) -> Result<(), InvalidData> {
        verify(signer, data, signature)
    }

    async fn detached(&self, request: Request) -> Result<Reply, DataError> {
        let mut replies = self.submit(endpoint::Request::Detached(request));
        match replies.next().await? {
            endpoint::Reply::Detached(Reply::Invalid(why)) => Err(why.into()),
            endpoint::Reply::Detached(reply) => Ok(reply),
            _ => Err(self.stopped().into()),
        }
    }
}
