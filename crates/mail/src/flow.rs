//! Flow control for the application: sends that wait for room, and messages that it rejects.
//!
//! The state is in the delivery layer, beside the outbox and in the inbox. This layer adds the
//! commands and timers.

use core::time::Duration;

use peerglass_core::{Cx, Describe, Fields, Time};

use crate::interface::Tag;
use crate::keys::PublicKey;
use crate::layer;
pub use crate::mail::admission::Outgoing;

/// A command from the application.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Command {
    /// As [`crate::Command::Send`], but waits for room.
    Send {
        /// The send's position in the queue. The lowest is admitted first.
        ticket: Tag,
        /// The message.
        message: Box<Outgoing>,
        /// The maximum time to wait, or `None` for no limit.
        timeout: Option<Duration>,
    },
    /// Refuses the send with this receiver and ticket, if it still waits.
    StopWaiting(PublicKey, Tag),
    /// Rejects a message in the inbox, so that it is redelivered.
    Reject {
        /// The message's inbox number.
        number: u64,
        /// The delay before redelivery.
        delay: Duration,
        /// The dead-letter topic to move the message to, if any.
        dead_letter: Option<String>,
    },
}

/// The timers of this layer.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Timer {
    /// Waiting sends may have timed out at this time.
    StopWaiting(Time),
    /// The backoff of the rejected message with this number is over.
    Redeliver(u64),
}

/// This layer has no state of its own.
pub(crate) struct Flow;

/// The interface that this layer needs from its host protocol.
pub(crate) trait Host: layer::Host<Flow> {
    fn timer(timer: Timer) -> Self::Timer;
    /// Notifies the publisher if a rejected message is a job. `delay` is `None` for a dead letter.
    /// Returns whether the publisher takes the job back.
    fn reject_job(
        layer: &mut Layer<'_, Self>,
        number: u64,
        delay: Option<Duration>,
        cx: &mut Cx<'_, Self>,
    ) -> bool;
}

type Layer<'a, P> = layer::Layer<'a, Flow, P>;

impl<P: Host> Layer<'_, P> {
    pub(crate) fn on_command(&mut self, command: Command, cx: &mut Cx<'_, P>) {
        match command {
            Command::Send {
                ticket,
                message,
                timeout,
            } => {
                let deadline = timeout.map(|timeout| cx.now() + timeout);
                self.with_mail(cx, |mail, cx| {
                    mail.send_or_wait(ticket, *message, deadline, cx)
                });
                self.watch_waiting_sends(cx);
            }
            Command::StopWaiting(to, ticket) => {
                self.with_mail(cx, |mail, cx| mail.stop_waiting(to, ticket, cx));
            }
            Command::Reject {
                number,
                delay,
                dead_letter,
            } => {
                let is_dead = dead_letter.is_some();
                self.with_mail(cx, |mail, cx| mail.reject(number, dead_letter, cx));
                if !P::reject_job(self, number, (!is_dead).then_some(delay), cx) {
                    cx.wake_in(delay, P::timer(Timer::Redeliver(number)));
                }
            }
        }
    }

    pub(crate) fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, P>) {
        match timer {
            Timer::StopWaiting(at) => {
                self.with_mail(cx, |mail, cx| mail.time_out_sends(at, cx));
                self.watch_waiting_sends(cx);
            }
            Timer::Redeliver(number) => self.with_mail(cx, |mail, cx| mail.redeliver(number, cx)),
        }
    }

    fn watch_waiting_sends(&mut self, cx: &mut Cx<'_, P>) {
        if let Some(at) = self.mail.admission.next_timer() {
            let timer = P::timer(Timer::StopWaiting(at));
            cx.wake_in(at.since(cx.now()), timer);
        }
    }
}

impl Describe for Command {
    fn name(&self) -> &'static str {
        match self {
            Self::Send { .. } => "send",
            Self::StopWaiting(..) => "stop_waiting",
            Self::Reject { .. } => "reject",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        if let Self::Send { message, .. } = self {
            fields.add("to", message.to.short());
            fields.add("length", message.draft.body.len());
        }
    }
}

impl Describe for Timer {
    fn name(&self) -> &'static str {
        match self {
            Self::StopWaiting(..) => "stop_waiting",
            Self::Redeliver(_) => "redeliver",
        }
    }
}
