//! The BitChat mesh on a real [`Radio`].
//!
//! The sans-IO protocol is in [`peerglass_mesh`]. One driver gives it a radio, a disk and a clock,
//! and has two users:
//!
//! ```text
//!   Net ──▶ transports::Ble ─┐                     ┌─ Bluetooth LE
//!                          ├─▶ driver ─▶ Radio ──┤
//!         chat::MeshChat ──┘    (Mesh)           └─ an application's own
//! ```
//!
//! Each user has mesh keys of its own, which are unrelated to the key of a card or of the LAN chat.

mod driver;
mod links;

use std::path::PathBuf;

pub use peerglass_mesh::radio;
use peerglass_store::SavedError;
use thiserror::Error;

pub(crate) use self::driver::{Driver, Report, system_time};
use self::radio::Radio;

/// The reason why a mesh peer cannot start or continue.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum MeshError {
    /// Bluetooth cannot be used. The text has the cause and the remedy.
    #[error("{0}")]
    Bluetooth(String),
    /// The file with its keys and state cannot be used.
    #[error(transparent)]
    Disk(#[from] SavedError),
    /// That file does not contain mesh state, or was written by a later version.
    #[error("{} does not contain readable mesh state: move it away to start with new keys",
            .0.display())]
    Unreadable(PathBuf),
    /// The system supplies no randomness for keys.
    #[error("the system's random number generator failed: {0}")]
    Random(String),
}

/// Opens a Bluetooth adapter of this machine, such as `hci1`, or the default one.
#[cfg(feature = "bluetooth")]
pub(crate) async fn bluetooth(adapter: Option<&str>) -> Result<Box<dyn Radio>, MeshError> {
    match peerglass_ble::Bluetooth::open(adapter).await {
        Ok(radio) => Ok(Box::new(radio)),
        Err(why) => Err(MeshError::Bluetooth(why.to_string())),
    }
}

/// Fails, because this build has no Bluetooth.
#[cfg(not(feature = "bluetooth"))]
pub(crate) async fn bluetooth(_adapter: Option<&str>) -> Result<Box<dyn Radio>, MeshError> {
    let why = "this build has no Bluetooth support: build it with the Cargo feature `bluetooth`";
    Err(MeshError::Bluetooth(why.to_owned()))
}
