//! [`Upcalls`]: what delivery tells the layers above, because the released [`Event`] cannot grow.

use core::mem::take;
use std::collections::BTreeSet;

use bytes::Bytes;
use peerglass_core::Cx;

use super::Mail;
use super::control::Control;
use crate::headers::Headers;
use crate::keys::Public;
use crate::parcel::Id;
use crate::talk::Event;

/// What has happened since the endpoint last asked.
#[derive(Clone, Debug, Default)]
pub(crate) struct Upcalls {
    /// Whether there are layers. Without them nothing is kept.
    pub(crate) is_enabled: bool,
    /// Words the refusal of a request that found no room, given its topic and body, if a layer has
    /// a format of its own for that.
    pub(crate) busy: Option<fn(&str, &Bytes) -> Option<String>>,
    /// Whether a queue of transient publications has got room.
    pub(super) has_freed_outlet: bool,
    headers: Vec<Headers>,
    controls: Vec<Control>,
    reachable: BTreeSet<Public>,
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

    /// Notes that a silent contact has been heard, or that a contact has become trusted.
    pub(super) fn reachable(&mut self, who: Public) {
        self.reachable.extend(self.is_enabled.then_some(who));
    }

    /// Removes and returns the headers of events, the control items and the reachable contacts.
    pub(crate) fn take(&mut self) -> (Vec<Headers>, Vec<Control>, BTreeSet<Public>) {
        let (headers, controls) = (take(&mut self.headers), take(&mut self.controls));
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
