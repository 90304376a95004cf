//! SKELETON.
#![allow(unused, reason = "SKELETON")]

use peerglass_core::{Cx, Describe, Peer, Saved};

use crate::control::Control;
use crate::endpoint::{Endpoint, Headers, Sample, Tag};
use crate::frame::Message;
use crate::keys::Public;

/// The topic of a call is this prefix and the name of the service.
pub(crate) const TOPIC: &str = "peerglass.service/";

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
pub(crate) struct Services {}

impl Services {
    pub(crate) fn sample(&self, samples: &mut Vec<Sample>) {}
}

impl Endpoint {
    pub(crate) fn on_services_request(
        &mut self,
        tag: Tag,
        request: Request,
        cx: &mut Cx<'_, Self>,
    ) {
    }

    pub(crate) fn start_services(&mut self, saved: &Saved, cx: &mut Cx<'_, Self>) {}

    pub(crate) fn on_services_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {}

    pub(crate) fn on_services_control(&mut self, control: Control, cx: &mut Cx<'_, Self>) {}

    /// Sees every event of the delivery layer, and returns those that are for the application.
    pub(crate) fn intercept_for_services(
        &mut self,
        event: crate::Event,
        headers: Headers,
        cx: &mut Cx<'_, Self>,
    ) -> Option<(crate::Event, Headers)> {
        Some((event, headers))
    }

    pub(crate) fn abandon_for_services(&mut self, tag: Tag, cx: &mut Cx<'_, Self>) {}

    /// Returns the signed records that a gateway may pass on, each with its provider and name.
    pub(crate) fn forwardable_services(
        &self,
        now: peerglass_core::Time,
    ) -> Vec<(Public, String, bytes::Bytes)> {
        Vec::new()
    }

    /// Takes a signed record that the gateway `via` has passed on.
    pub(crate) fn learn_service(
        &mut self,
        via: Public,
        record: bytes::Bytes,
        cx: &mut Cx<'_, Self>,
    ) {
    }
}
