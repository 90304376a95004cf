//! Bluetooth LE as a radio.

use std::task::{Context, Poll};

use bytes::Bytes;
use peerglass_mesh::radio::{LinkId, Radio, RadioEvent};

/// This machine's Bluetooth adapter as a [`Radio`].
#[derive(Debug)]
pub struct Bluetooth(());

/// Why Bluetooth cannot be used. The message names the cause and the remedy.
#[derive(Debug, thiserror::Error)]
#[error("Bluetooth is not supported on this system; use another transport")]
pub struct OpenError(());

impl Bluetooth {
    /// Opens the adapter with this name, such as `hci0`, or the default one.
    pub async fn open(_adapter: Option<&str>) -> Result<Self, OpenError> {
        Err(OpenError(()))
    }
}

impl Radio for Bluetooth {
    fn poll(&mut self, _: &mut Context<'_>) -> Poll<RadioEvent> {
        Poll::Pending
    }

    fn poll_ready(&mut self, _: LinkId, _: &mut Context<'_>) -> Poll<()> {
        Poll::Ready(())
    }

    fn write(&mut self, _: LinkId, _: Bytes) {}

    fn disconnect(&mut self, _: LinkId) {}
}
