//! [`Heard`]: the local application (*host*) that logs a peer's events, so that invariants and
//! metrics can read them. It is used by every *subject*, a protocol's adapter to scenarios.

use std::fmt;

use peerglass_core::{Key, Protocol, Time};
use peerglass_sim::{Host, HostCx};

use crate::files::resume::Downloads;
use crate::files::seeding::Seeding;
use crate::interface::Call;

/// The local application of a subject's peer, which collects the protocol's events.
#[derive(Clone, Debug)]
pub struct Heard<P: Protocol> {
    events: Vec<(Time, P::Event)>,
    resumption: Option<Box<Resumption<P>>>,
    /// Set if the peer leaves some time after its last download.
    seeding: Option<Box<(Seeding, Completes<P::Event>)>>,
}

/// Returns whether an event reports that the fetch with this number has completed.
type Completes<E> = fn(u64, &E) -> bool;

/// The unfinished downloads of a subject that shares files, and how its commands and events relate
/// to them: see [`Sharing`](crate::hosted::Sharing).
pub(crate) struct Resumption<P: Protocol> {
    pub(crate) downloads: Box<Downloads>,
    /// Returns the number and the content key of a command, if it is a fetch.
    pub(crate) as_fetch: fn(&P::Command) -> Option<(u64, Key)>,
    /// Returns whether an event ends the fetch with this number.
    pub(crate) ends: fn(u64, &P::Event) -> bool,
    /// Returns the command that reissues a fetch under its earlier number.
    pub(crate) repeat: fn(u64, Call) -> Option<P::Command>,
}

// Derived implementations would require these traits of the commands too.
impl<P: Protocol> Clone for Resumption<P> {
    fn clone(&self) -> Self {
        let downloads = self.downloads.clone();
        Self { downloads, ..*self }
    }
}

impl<P: Protocol> fmt::Debug for Resumption<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.downloads.fmt(f)
    }
}

impl<P: Protocol> Heard<P> {
    /// Creates a host that has already collected `events`.
    pub(crate) fn of(events: impl Iterator<Item = (Time, P::Event)>) -> Self {
        Self {
            events: events.collect(),
            resumption: None,
            seeding: None,
        }
    }

    /// Creates a host that, given a `resumption`, reissues its unfinished fetches after a restart.
    pub(crate) fn resuming(resumption: Option<Resumption<P>>) -> Self {
        Self {
            events: Vec::new(),
            resumption: resumption.map(Box::new),
            seeding: None,
        }
    }

    /// Makes the peer leave after its downloads.
    pub(crate) fn leave_after(&mut self, seeding: Seeding, completes: Completes<P::Event>) {
        self.seeding = Some(Box::new((seeding, completes)));
    }

    pub(crate) fn push(&mut self, at: Time, event: P::Event) {
        self.events.push((at, event));
    }

    /// Returns all events, each with its time.
    #[must_use]
    pub fn events(&self) -> &[(Time, P::Event)] {
        &self.events
    }
}

impl<P: Protocol> Default for Heard<P> {
    fn default() -> Self {
        Self::resuming(None)
    }
}

impl<P: Protocol> Host<P> for Heard<P> {
    fn hand_over(&mut self, fresh: &mut Self) {
        *fresh = std::mem::take(self);
    }

    fn on_start(&mut self, cx: &mut HostCx<'_, P>) {
        let Some(resumption) = &self.resumption else {
            return;
        };
        for (number, content) in resumption.downloads.unfinished() {
            if let Some(command) =
                (resumption.repeat)(number, Call::Fetch(content.key, content.bytes))
            {
                cx.command(command);
            }
        }
    }

    fn on_issued(&mut self, command: &P::Command) {
        if let Some(resumption) = &mut self.resumption
            && let Some((number, key)) = (resumption.as_fetch)(command)
        {
            resumption
                .downloads
                .begin(number, |content| content.key == key);
        }
    }

    fn leaves_at(&self) -> Option<Time> {
        let (seeding, _) = self.seeding.as_deref()?;
        seeding.until
    }

    fn on_event(&mut self, event: P::Event, cx: &mut HostCx<'_, P>) {
        if let Some(resumption) = self.resumption.as_deref_mut() {
            resumption
                .downloads
                .end(|number| (resumption.ends)(number, &event));
        }
        if let Some((seeding, completes)) = self.seeding.as_deref_mut() {
            let completes = *completes;
            seeding.complete(cx.now(), |number| completes(number, &event));
        }
        self.push(cx.now(), event);
    }
}
