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
pub(crate) struct Gateways {}

impl Gateways {
    pub(crate) fn sample(&self, samples: &mut Vec<Sample>) {}
}

impl Endpoint {
    pub(crate) fn on_gateways_request(
        &mut self,
        tag: Tag,
        request: Request,
        cx: &mut Cx<'_, Self>,
    ) {
    }

    pub(crate) fn start_gateways(&mut self, saved: &Saved, cx: &mut Cx<'_, Self>) {}

    pub(crate) fn on_gateways_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {}

    pub(crate) fn on_gateways_control(&mut self, control: Control, cx: &mut Cx<'_, Self>) {}

    /// Sends a frame of the delivery layer, through a gateway if its path is a route.
    pub(crate) fn route(&mut self, to: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        cx.send(to, message);
    }

    /// Tells a gateway that [`Self::forwardable_services`] has changed.
    pub(crate) fn services_changed(&mut self, cx: &mut Cx<'_, Self>) {}
}
