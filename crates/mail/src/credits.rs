//! SKELETON.
#![allow(unused, reason = "SKELETON")]

use peerglass_core::{Cx, Describe, Peer, Saved};

use crate::control::Control;
use crate::endpoint::{Endpoint, Headers, Sample, Tag};
use crate::frame::Message;
use crate::keys::Public;

/// SKELETON.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Request {}

impl Describe for Request {
    fn name(&self) -> &'static str {
        match *self {}
    }
}

/// SKELETON.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Reply {}

impl Describe for Reply {
    fn name(&self) -> &'static str {
        match *self {}
    }
}

/// SKELETON.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Timer {}

impl Describe for Timer {
    fn name(&self) -> &'static str {
        match *self {}
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Credits {}

impl Credits {
    pub(crate) fn sample(&self, samples: &mut Vec<Sample>) {}
}

impl Endpoint {
    pub(crate) fn on_credits_request(&mut self, tag: Tag, request: Request, cx: &mut Cx<'_, Self>) {
    }

    pub(crate) fn start_credits(&mut self, saved: &Saved, cx: &mut Cx<'_, Self>) {}

    pub(crate) fn on_credits_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {}

    pub(crate) fn on_credits_control(&mut self, control: Control, cx: &mut Cx<'_, Self>) {}

    /// Charges `who` for `amount` of a resource, if the allowance covers it.
    ///
    /// The error is the time after which it will. A resource without an allowance is free.
    pub(crate) fn charge(
        &mut self,
        who: Public,
        resource: &str,
        amount: u64,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), core::time::Duration> {
        Ok(())
    }
}

/// The resource of bytes that a gateway forwards.
pub(crate) const FORWARDED: &str = "forwarded";
/// The resource of calls to this peer's services.
pub(crate) const CALLS: &str = "calls";
