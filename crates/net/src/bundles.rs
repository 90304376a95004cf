//! Messages as files, for peers that have no network path to each other. Such a file is a *bundle*.
//!
//! ```
//! use peerglass_net::{State, World};
//!
//! let mut world = World::new(7);
//! let (alice, bob) = (world.open("alice"), world.open("bob"));
//! world.partition(&["bob"], std::time::Duration::from_secs(3600));
//! let (to_bob, to_alice) = (alice.add(bob.card()), bob.add(alice.card()));
//! world.run(async {
//!     let sent = alice.send(to_bob, "hello").await.unwrap();
//!     bob.import(alice.export(to_bob).await.unwrap().bytes).await.unwrap();
//!     alice.import(bob.export(to_alice).await.unwrap().bytes).await.unwrap();
//!     assert_eq!(sent.state(), State::Delivered);
//! }).unwrap();
//! ```

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use bytes::Bytes;
pub use peerglass_mail::internal::bundles::{Exported, Imported, InvalidBundle, MAX_BUNDLE};
use peerglass_mail::internal::bundles::{Reply, Request};
use peerglass_mail::{PublicKey, endpoint};
use thiserror::Error;

use crate::net::{Net, Stopped};

/// The reason why a bundle cannot be exported or imported.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum BundleError {
    /// The bundle or its recipient is not valid. No message was taken from it.
    #[error(transparent)]
    Invalid(#[from] InvalidBundle),
    /// The file cannot be read or written.
    #[error("the bundle's file {} is not accessible: {source}", .path.display())]
    #[non_exhaustive]
    File {
        /// The path of the file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// This peer has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

impl Net {
    /// Returns a bundle with the messages that wait for a contact, and the acknowledgements of the
    /// messages that were imported from it. Private messages and jobs are left out.
    ///
    /// # Errors
    ///
    /// Fails if `to` is not a contact.
    pub async fn export(&self, to: PublicKey) -> Result<Exported, BundleError> {
        match self.bundles(Request::Export(to)).await? {
            Reply::Exported(exported) => Ok(exported),
            _ => Err(self.stopped().into()),
        }
    }

    /// Imports the messages and acknowledgements of a bundle. When this returns they are on disk,
    /// and [`Net::next`] returns the messages. Importing a bundle again does no harm.
    ///
    /// # Errors
    ///
    /// Fails if the bundle is damaged, too large, for another peer, or from an unknown peer.
    pub async fn import(&self, bundle: impl Into<Bytes>) -> Result<Imported, BundleError> {
        match self.bundles(Request::Import(bundle.into())).await? {
            Reply::Imported(imported) => Ok(imported),
            _ => Err(self.stopped().into()),
        }
    }

    async fn bundles(&self, request: Request) -> Result<Reply, BundleError> {
        let mut replies = self.submit(endpoint::Request::Bundles(request));
        match replies.next().await? {
            endpoint::Reply::Bundles(Reply::Invalid(why)) => Err(why.into()),
            endpoint::Reply::Bundles(reply) => Ok(reply),
            _ => Err(self.stopped().into()),
        }
    }
}

/// Writes a bundle to a file, replacing its content, and blocks until it is synced to disk.
///
/// # Errors
///
/// Fails if the file cannot be written.
pub fn write(path: impl AsRef<Path>, bundle: &[u8]) -> Result<(), BundleError> {
    let write = |mut file: File| file.write_all(bundle).and_then(|()| file.sync_all());
    let written = File::create(&path).and_then(write);
    written.map_err(|source| inaccessible(path.as_ref(), source))
}

/// Reads a file for [`Net::import`], blocking. It stops reading once the size limit is exceeded.
///
/// # Errors
///
/// Fails if the file cannot be read, or is larger than [`MAX_BUNDLE`].
pub fn read(path: impl AsRef<Path>) -> Result<Vec<u8>, BundleError> {
    let mut bundle = Vec::new();
    let read = |file: File| file.take(MAX_BUNDLE as u64 + 1).read_to_end(&mut bundle);
    match File::open(&path).and_then(read) {
        Ok(length) if length > MAX_BUNDLE => Err(InvalidBundle::TooLarge.into()),
        Ok(_) => Ok(bundle),
        Err(source) => Err(inaccessible(path.as_ref(), source)),
    }
}

fn inaccessible(path: &Path, source: io::Error) -> BundleError {
    let path = path.to_owned();
    BundleError::File { path, source }
}
