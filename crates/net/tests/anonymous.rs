//! Private traffic stays on private transports, and anonymous peers have no others.

#[cfg(unix)]
mod isolation;
mod layers;
mod leaks;
