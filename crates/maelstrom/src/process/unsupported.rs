//! [`Process`] on systems without process groups and `poll`: none can be started.

use std::io;
use std::process::{Command, ExitStatus};
use std::time::Duration;

use super::Ready;

#[derive(Debug)]
pub(crate) enum Process {}

impl Process {
    pub(crate) fn spawn(_: Command) -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(crate) fn send(&mut self, _: &[u8]) {
        match *self {}
    }

    pub(crate) fn flush(&mut self) -> io::Result<()> {
        match *self {}
    }

    pub(crate) fn backlog(&self) -> usize {
        match *self {}
    }

    pub(crate) fn position_if_behind(&self) -> Option<u64> {
        match *self {}
    }

    pub(crate) fn read_stdout(&mut self, _: &mut [u8]) -> io::Result<Option<usize>> {
        match *self {}
    }

    pub(crate) fn read_stderr(&mut self, _: &mut [u8]) -> usize {
        match *self {}
    }

    pub(crate) fn status(&mut self) -> Option<ExitStatus> {
        match *self {}
    }

    pub(crate) fn set_paused(&self, _: bool) {
        match *self {}
    }
}

pub(crate) fn wait(_: &[&Process], _: Duration) -> io::Result<Vec<Ready>> {
    Err(io::ErrorKind::Unsupported.into())
}
