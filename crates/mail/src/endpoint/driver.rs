//! The interface for drivers on real transports: transport reports and paging.

use std::collections::BTreeMap;
use std::sync::Arc;

use peerglass_core::{Cx, Peer, Saved};

use super::{Endpoint, Group};
use crate::frame::Message;
use crate::mail::Mail;
use crate::paging::{Body, BodyLocation, Rows, StartupState};
use crate::subscriptions::JOB_ROWS;

impl Endpoint {
    /// Limits the frames for one address to `size` bytes, until it is reported as unreachable.
    pub fn set_frame_size(&mut self, to: Peer, size: usize) {
        self.mail.pacer.set_frame_size(to, Some(size));
    }

    /// Counts and logs the items for which a transport had no room.
    pub fn note_overflows(&mut self, item: &'static str, count: u64, cx: &mut Cx<'_, Self>) {
        self.mail.note_overflows(item, count, cx);
    }

    /// Takes back a frame that its transport refused, as if the transport had reported
    /// back-pressure before the frame was sent.
    pub fn requeue(&mut self, to: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        self.with_mail(cx, |mail, cx| mail.requeue(to, message, cx));
    }

    /// Returns the labels of the rows that [`Self::restore_paged`] reads by itself.
    #[must_use]
    pub fn backlog_labels() -> Vec<&'static str> {
        [&Mail::MESSAGE_ROWS[..], &JOB_ROWS].concat()
    }

    /// Restores a peer with its backlog paged out. `saved` may omit the backlog's rows.
    pub fn restore_paged(
        group: Option<Group>,
        saved: &Saved,
        rows: &Arc<dyn Rows>,
        cx: &mut Cx<'_, Self>,
    ) -> Option<Self> {
        let rows = Some(rows);
        Self::restore_from(group, StartupState { saved, rows }, cx)
    }

    /// Returns the bytes that [`Self::page_out`] would free.
    #[must_use]
    pub fn pageable_bytes(&self) -> usize {
        // Copies that share a row share their bytes.
        let lengths = self
            .pageable()
            .map(|(body, location)| (location, body.len()));
        let bodies: usize = BTreeMap::from_iter(lengths).values().sum();
        bodies + self.subscriptions.resident_bytes()
    }

    /// Frees the bodies of queued messages. All saves so far must be in `rows`.
    pub fn page_out(&mut self, rows: &Arc<dyn Rows>) {
        self.subscriptions.page_out(rows);
        for (body, location) in self.pageable() {
            body.page_out(rows, location);
        }
    }

    fn pageable(&self) -> impl Iterator<Item = (&Body, BodyLocation)> {
        self.mail.bodies().filter(|(body, _)| body.is_pageable())
    }
}
