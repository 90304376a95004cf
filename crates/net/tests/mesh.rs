//! The transport `ble` and the mesh chat, on radios in memory and the real clock.

mod air;
mod anonymous_chat;
mod chat;
mod transport;
