//! Node processes with pipes that never block, and the means to end all their descendants.

mod reaper;
#[cfg(unix)]
mod unix;
#[cfg(not(unix))]
mod unsupported;

pub use reaper::Reaper;
#[cfg(unix)]
pub(crate) use unix::{Process, wait};
#[cfg(not(unix))]
pub(crate) use unsupported::{Process, wait};

/// Which pipes of a process can be read.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Ready {
    pub(crate) stdout: bool,
    pub(crate) stderr: bool,
}
