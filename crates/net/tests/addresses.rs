//! Connecting by address: pins, modes, limits and discovery.

mod modes;
mod simulated;
mod sockets;
