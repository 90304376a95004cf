//! SKELETON.
#![allow(unused, reason = "SKELETON")]

use peerglass_core::{Cx, Describe};

use crate::mail::Mail;

/// SKELETON.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Report {}

impl Describe for Report {
    fn name(&self) -> &'static str {
        match *self {}
    }
}

impl Mail {
    pub(crate) fn on_link(&mut self, report: Report, cx: &mut Cx<'_, Self>) {}
}
