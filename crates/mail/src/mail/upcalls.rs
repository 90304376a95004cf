//! [`Upcalls`]: notifications from delivery to the upper layers. They are separate from [`Event`]
//! because that enum is released and cannot gain variants.

use core::mem::take;
use std::collections::BTreeSet;

use bytes::Bytes;
use peerglass_core::Cx;

use super::Mail;
use super::control::Control;
use crate::envelope::Id;
use crate::headers::Headers;
use crate::interface::{Event, State};
use crate::keys::PublicKey;
use crate::outbox::Draft;
use crate::paths::Path;

/// The notifications that the endpoint has not collected yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct Upcalls {
    /// Whether there are layers. Without them nothing is kept.
    pub(crate) is_enabled: bool,
    /// Formats the refusal of a request that found no room, given its topic and body, if a layer
    /// has its own format for that.
    pub(crate) busy: Option<fn(&str, &Bytes) -> Option<String>>,
    /// Whether capacity was freed in a contact's send queue of transient publications.
    pub(super) has_batch_room: bool,
    headers: Vec<Headers>,
    controls: Vec<Control>,
    reachable: BTreeSet<PublicKey>,
    unanswered: BTreeSet<PublicKey>,
    lost_paths: Vec<Path>,
    /// The topic and the final state of each failed copy of a publication.
    failed_copies: Vec<(String, State)>,
}

impl Upcalls {
    /// Emits an event for which [`has_headers`] holds, and keeps its headers.
    pub(super) fn emit(&mut self, event: Event, id: Id, headers: Headers, cx: &mut Cx<'_, Mail>) {
        debug_assert!(has_headers(&event));
        if self.is_enabled {
            let id = Some(id);
            self.headers.push(Headers { id, ..headers });
        }
        cx.emit(event);
    }

    pub(super) fn control(&mut self, control: Control) {
        self.controls.extend(self.is_enabled.then_some(control));
    }

    /// Notes that a silent contact has shown a sign of life, or that a contact has become trusted.
    pub(super) fn reachable(&mut self, peer: PublicKey) {
        self.reachable.extend(self.is_enabled.then_some(peer));
    }

    /// Notes that a contact has stopped answering plain frames.
    pub(super) fn unanswered(&mut self, peer: PublicKey) {
        self.unanswered.extend(self.is_enabled.then_some(peer));
    }

    pub(crate) fn take_unanswered(&mut self) -> BTreeSet<PublicKey> {
        take(&mut self.unanswered)
    }

    /// Notes that a path to a contact has closed.
    pub(super) fn lost(&mut self, path: Path) {
        self.lost_paths.extend(self.is_enabled.then_some(path));
    }

    pub(crate) fn take_lost_paths(&mut self) -> Vec<Path> {
        take(&mut self.lost_paths)
    }

    /// Notes that a message has ended undelivered, if it is a copy of a publication. The outbox
    /// may have forgotten it by the time that its event is handled.
    pub(super) fn failed(&mut self, draft: &Draft, state: State) {
        if self.is_enabled && draft.headers.subscription_unless_job().is_some() {
            self.failed_copies.push((draft.topic.clone(), state));
        }
    }

    /// Removes and returns the topics and final states of those copies.
    pub(crate) fn take_failed_copies(&mut self) -> Vec<(String, State)> {
        take(&mut self.failed_copies)
    }

    /// Removes and returns the headers of events, the control items and the reachable contacts.
    pub(crate) fn take(&mut self) -> (Vec<Headers>, Vec<Control>, BTreeSet<PublicKey>) {
        let headers = take(&mut self.headers);
        let controls = take(&mut self.controls);
        (headers, controls, take(&mut self.reachable))
    }
}

/// Returns the headers of the next event, given the queue that [`Upcalls::emit`] has filled.
pub(crate) fn headers_of(event: &Event, queue: &mut impl Iterator<Item = Headers>) -> Headers {
    match event {
        Event::Queued { id, .. } | Event::Progress { id, .. } => Headers {
            id: Some(*id),
            ..Headers::default()
        },
        _ if has_headers(event) => queue.next().unwrap_or_default(),
        _ => Headers::default(),
    }
}

const fn has_headers(event: &Event) -> bool {
    matches!(
        event,
        Event::Letter(_)
            | Event::Asked { .. }
            | Event::Answered { .. }
            | Event::Heard { .. }
            | Event::Told { .. }
    )
}
