//! Records the checker's counterexample like any other run.
//!
//! The counterexample is a *path* of events. Each has a `Moment` (the event and the peer's
//! reaction), a `Detail` (further data for replays) and possibly an `InjectedFault`.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use peerglass_archive::Recording;
use peerglass_check::path::Detail;
use peerglass_check::{InjectedFault, Moment, path};
use peerglass_core::codec::Codec;
use peerglass_core::{Peer, PeerKeys, Show, Shown, Time};
use peerglass_trace::replay::COUNTEREXAMPLE;
use peerglass_trace::{Capture, Cause, DropCause, Journal, RunHeader, What};
use pyo3::prelude::*;

use crate::check::{ClassSystem, Sent};
use crate::data::Data;
use crate::error::raise;
use crate::protocol::{ClassCommand, ClassEvent, ClassMessage};
use crate::show::{self, Attributes};
use crate::subject::Wire;

/// The interval between recorded events. The checker knows their order, but not their times.
const STEP: Duration = Duration::from_millis(1);

/// Records `path` into `folder`, followed by the violation's message `says`.
pub(crate) fn record(
    system: &ClassSystem,
    path: &[Moment<ClassSystem>],
    details: &[Detail],
    says: &str,
    folder: &Path,
) -> PyResult<()> {
    let doing = || format!("record into {}", folder.display());
    let header = RunHeader::sim(system.class.name(), 0);
    let recording = Recording::create(folder, header, Capture::Full);
    let mut run = Run {
        journal: Journal::new(recording.map_err(|why| raise(&doing(), &why))?),
        wire: Wire::of(Arc::clone(&system.class)),
        now: Time::ZERO,
        is_up: vec![false; system.asks.len()],
        in_flight: Vec::new(),
        shown: vec![Shown::default(); system.asks.len()],
    };
    for (moment, detail) in path.iter().zip(details) {
        run.now += STEP;
        let cause = run.event(system, moment, detail);
        let is_handled = run.is_up[moment.peer] && moment.surprise != Some(InjectedFault::Lost);
        if is_handled {
            run.steps(system, moment, detail, cause);
        }
        run.effects(moment, cause);
        if is_handled {
            run.state(system, moment, cause)?;
        }
    }
    let last = Peer(path.last().map_or(0, |moment| moment.peer as u32));
    run.journal
        .note(run.now, last, Cause::NONE, |_| What::Fault {
            name: COUNTEREXAMPLE,
            detail: says.to_owned().into(),
        });
    run.journal.finish().map_err(|why| raise(&doing(), &why))
}

struct Run {
    journal: Journal<Recording>,
    wire: Wire,
    now: Time,
    is_up: Vec<bool>,
    /// The messages in flight: sender, receiver and contents, with the `sent` record.
    in_flight: Vec<((usize, usize, Data), Cause)>,
    /// The state fields that were last recorded for each peer.
    shown: Vec<Shown>,
}

impl Run {
    fn event(
        &mut self,
        system: &ClassSystem,
        moment: &Moment<ClassSystem>,
        detail: &Detail,
    ) -> Cause {
        let now = self.now;
        let me = Peer(moment.peer as u32);
        let none = Cause::NONE;
        match &moment.what {
            path::What::Start => {
                self.is_up[moment.peer] = true;
                self.journal.note(now, me, none, |_| What::Up)
            }
            path::What::Crash => {
                self.is_up[moment.peer] = false;
                let why = "crash".into();
                self.journal.note(now, me, none, |_| What::Down { why })
            }
            // As in the simulator, a peer that is down misses asks and notices of unreachable peers
            // without a record.
            path::What::Ask(_) if !self.is_up[moment.peer] => none,
            path::What::Message { from, .. } if detail.is_unreachable => {
                let peer = Peer(*from as u32);
                match self.is_up[moment.peer] {
                    true => self
                        .journal
                        .note(now, me, none, |_| What::Unreachable { peer }),
                    false => none,
                }
            }
            path::What::Ask(nth) => {
                let asked = ClassCommand::scheduled(&system.class, system.asks[moment.peer][*nth]);
                self.journal.note(now, me, none, |describer| {
                    What::Command(describer.describe(&asked))
                })
            }
            path::What::Timer(timer) => {
                let timer = ClassEvent::of("timer", vec![("value".to_owned(), timer.clone())]);
                self.journal.note(now, me, none, |describer| {
                    What::Timer(describer.describe(&timer))
                })
            }
            path::What::Message { from, message } => self.arrive(
                (*from, moment.peer, message.data.clone()),
                moment.surprise,
                detail,
            ),
        }
    }

    /// Records the delivery or loss of `packet`, which is a sender, a receiver and the contents.
    fn arrive(
        &mut self,
        packet: (usize, usize, Data),
        fault: Option<InjectedFault>,
        detail: &Detail,
    ) -> Cause {
        let mut equal = (0..self.in_flight.len()).filter(|at| self.in_flight[*at].0 == packet);
        // The messages that are lost in their sender's crash are those that it sent last.
        let at = if detail.is_cut_off {
            equal.next_back()
        } else {
            equal.next()
        };
        let cause = match at {
            Some(at) if fault == Some(InjectedFault::Copied) => self.in_flight[at].1,
            Some(at) => self.in_flight.remove(at).1,
            None => Cause::NONE,
        };
        let from = Peer(packet.0 as u32);
        let to = Peer(packet.1 as u32);
        let class_message = ClassMessage::of(packet.2);
        let bytes = self.wire.wire_len(&class_message);
        let lost = (fault == Some(InjectedFault::Lost)).then_some(match detail.is_partitioned {
            true => DropCause::Fault,
            false => DropCause::Loss,
        });
        let lost = lost.or((!self.is_up[to.index()]).then_some(DropCause::PeerDown));
        let at = if lost.is_some() { from } else { to };
        self.journal.note(self.now, at, cause, |describer| {
            let message = describer.describe(&class_message);
            match lost {
                Some(why) => What::Dropped {
                    to,
                    message,
                    bytes,
                    why,
                },
                None => What::Received {
                    from,
                    message,
                    bytes,
                },
            }
        })
    }

    fn steps(
        &mut self,
        system: &ClassSystem,
        moment: &Moment<ClassSystem>,
        detail: &Detail,
        cause: Cause,
    ) {
        let me = Peer(moment.peer as u32);
        let operation = system.class.steps();
        for step in system.steps(moment, detail) {
            let mut told = peerglass_core::Told { operation, step };
            self.journal.note_step(self.now, me, cause, &mut told);
        }
    }

    /// Records the fields that the event changed.
    fn state(
        &mut self,
        system: &ClassSystem,
        moment: &Moment<ClassSystem>,
        cause: Cause,
    ) -> PyResult<()> {
        let now = self.now;
        let me = Peer(moment.peer as u32);
        let mut listed = Ok(());
        let peers = self.shown.len();
        let fields = |show: &mut Show<'_>| {
            show.set_peers(peers);
            listed = Python::attach(|py| {
                let object = system.object(py, moment.peer, moment.after.as_ref())?;
                show::list(&system.class, &object, &mut Attributes::default(), show)
            });
        };
        let record = |mut told| self.journal.note_step(now, me, cause, &mut told);
        self.shown[moment.peer].update(now, me, PeerKeys::derived(0), fields, record);
        listed
    }

    fn effects(&mut self, moment: &Moment<ClassSystem>, cause: Cause) {
        let now = self.now;
        let me = Peer(moment.peer as u32);
        for (to, Sent { data: message, .. }) in &moment.sent {
            let class_message = ClassMessage::of(message.clone());
            let sent = self.journal.note(now, me, cause, |describer| What::Sent {
                to: Peer(*to as u32),
                message: describer.describe(&class_message),
                bytes: self.wire.wire_len(&class_message),
            });
            self.in_flight
                .push(((moment.peer, *to, message.clone()), sent));
        }
        for (name, fields) in &moment.told {
            let told = ClassEvent::of(name, fields.clone());
            self.journal.note(now, me, cause, |describer| {
                What::Event(describer.describe(&told))
            });
        }
    }
}
