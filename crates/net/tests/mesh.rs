//! The transport `ble` and the mesh chat, on radios in memory and the real clock.

mod air;
mod anonymous_chat;
mod chat;
mod transport;

use std::time::Duration;

/// Waits for `work`, for long enough on a loaded machine.
async fn within<T>(what: &str, work: impl Future<Output = T>) -> T {
    let outcome = tokio::time::timeout(Duration::from_secs(120), work).await;
    outcome.unwrap_or_else(|_| panic!("timed out waiting for {what}"))
}

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}
