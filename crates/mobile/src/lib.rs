//! Peerglass messaging for Kotlin and Swift, over a radio that the application supplies.
//!
//! ```text
//!   application ── open, send, … ─────▶ Net ──▶ peerglass_net, on a thread of its own
//!                                                  │ the transport `ble`: BitChat's mesh
//!   its Bluetooth ◀── Radio ───────────────────────┤
//!   code          ─── RadioEvents ─────────────────┘
//! ```
//!
//! UniFFI generates the bindings from the items of this crate, documentation included. It is under
//! the MPL, so no other crate depends on this one. `docs/mobile.md` is the manual.

mod bridge;
mod error;
mod item;
mod net;
mod radio;
mod thread;

pub use error::NetError;
pub use item::{Item, Receipt, Responder};
pub use net::{Contact, Net, Sent};
pub use radio::{Radio, RadioError, RadioEvents, Role};

uniffi::setup_scaffolding!("peerglass");

/// Locks a mutex whose contents stay valid after a panic.
fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(|poison| poison.into_inner())
}
