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

impl Endpoint {
    pub(crate) fn on_bundles_request(&mut self, tag: Tag, request: Request, cx: &mut Cx<'_, Self>) {
    }
}
