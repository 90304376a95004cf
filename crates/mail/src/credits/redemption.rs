//! Redeeming an access ticket at its issuer, in control items.
//!
//! ```text
//!   holder ──attempt, ticket──▶ issuer      repeated until it is answered or times out
//!   holder ◀─attempt, verdict── issuer      after the issuer's disk has the ticket's id
//! ```
//!
//! The attempt is a random number. The issuer stores it with the ticket, and so distinguishes a
//! retransmission, which succeeds again without new credit, from a second use.

use core::time::Duration;

use peerglass_core::Cx;

use super::attempt::Attempt;
use super::ticket::{AccessTicket, InvalidTicket};
use super::wire::Redemption;
use super::{Host, Layer, Reply, Timer, reply};
use crate::envelope::Channel;
use crate::interface::Tag;
use crate::keys::PublicKey;
use crate::mail::control::Control;

impl<P: Host> Layer<'_, P> {
    pub(super) fn redeem(
        &mut self,
        tag: Tag,
        ticket: AccessTicket,
        timeout: Duration,
        cx: &mut Cx<'_, P>,
    ) {
        if !self.mail.contacts.has(ticket.issuer()) {
            return reply(tag, Reply::NoContact, cx);
        }
        let attempt = Attempt::new(tag, ticket, cx.now() + timeout);
        // Zero marks a ticket that its issuer has accepted locally.
        let number = cx.rng().bits().max(1);
        self.state.attempts.insert(number, attempt);
        self.retry_ticket_redemption(number, cx);
    }

    /// Asks an access ticket's issuer to exchange it for credit, unless the attempt with this
    /// `number` has been answered or has timed out.
    pub(crate) fn retry_ticket_redemption(&mut self, number: u64, cx: &mut Cx<'_, P>) {
        let Some(attempt) = self.state.attempts.get_mut(&number) else {
            return;
        };
        let Some(wait) = attempt.next_wait(cx.now()) else {
            reply(attempt.tag, Reply::Unanswered, cx);
            self.state.attempts.remove(&number);
            return;
        };
        cx.wake_in(wait, P::timer(Timer::Redeem(number)));
        let issuer = attempt.ticket.issuer();
        let raw = attempt.ticket.raw.clone();
        self.send_redemption(issuer, &Redemption::Request(number, raw), cx);
    }

    pub(crate) fn on_control(&mut self, control: Control, cx: &mut Cx<'_, P>) {
        let from = control.from;
        match Redemption::decode(&control.body) {
            Some(Redemption::Request(attempt, raw)) => {
                let verdict = self.handle_redemption(&raw, from, attempt, cx);
                self.send_redemption(from, &Redemption::Verdict(attempt, verdict), cx);
            }
            Some(Redemption::Verdict(number, verdict)) => {
                let attempt = self.state.attempts.get(&number);
                if let Some(attempt) = attempt.filter(|it| it.ticket.issuer() == from) {
                    reply(attempt.tag, Reply::Verdict(verdict), cx);
                    self.state.attempts.remove(&number);
                }
            }
            None => {}
        }
    }

    fn handle_redemption(
        &mut self,
        raw: &[u8],
        holder: PublicKey,
        attempt: u64,
        cx: &mut Cx<'_, P>,
    ) -> Result<(), InvalidTicket> {
        let ticket = AccessTicket::read(raw)?;
        if self.state.spent.is_spent_by(&ticket, holder, attempt) {
            return Ok(());
        }
        self.accept_ticket(&ticket, Some(holder), attempt, cx)
    }

    /// Sends a control item once. If there is no path now, the holder's next retransmission may
    /// find one.
    fn send_redemption(&mut self, to: PublicKey, item: &Redemption, cx: &mut Cx<'_, P>) {
        let body = item.encode().into();
        self.with_mail(cx, |mail, cx| {
            mail.send_control(to, Channel::Credits, body, false, cx)
        });
    }
}
