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
pub enum Request {
    /// From the driver: a carrier is down for this reason, or up again.
    CarrierStatus(u8, Option<String>),
    /// From the driver: dialling failed for this reason.
    DialFailed(crate::Path, String),
}

impl Describe for Request {
    fn name(&self) -> &'static str {
        "dialling"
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
pub(crate) struct Dialling {}

impl Dialling {
    pub(crate) fn peers(&self, visit: &mut dyn FnMut(Peer)) {}
}

impl Endpoint {
    pub(crate) fn on_dialling_request(
        &mut self,
        tag: Tag,
        request: Request,
        cx: &mut Cx<'_, Self>,
    ) {
    }

    pub(crate) fn start_dialling(&mut self, saved: &Saved, cx: &mut Cx<'_, Self>) {}

    pub(crate) fn on_dialling_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {}

    /// Sees every frame from a carrier, and returns those that are for the delivery layer.
    pub(crate) fn intercept_for_dialling(
        &mut self,
        from: Peer,
        message: Message,
        cx: &mut Cx<'_, Self>,
    ) -> Option<Message> {
        Some(message)
    }

    pub(crate) fn unreachable_for_dialling(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {}
}
