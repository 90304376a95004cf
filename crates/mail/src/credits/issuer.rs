//! The issuer's side of access tickets: signing them, and accepting each once.
//!
//! Issuing stores nothing. Accepting stores the ticket's id and the holder's credit in one write,
//! before anything is replied.

use core::time::Duration;

use peerglass_core::{Cx, Time};

use super::ticket::{AccessTicket, InvalidTicket};
use super::{Host, Layer};
use crate::envelope::Id;
use crate::keys::PublicKey;

impl<P: Host> Layer<'_, P> {
    pub(super) fn issue_ticket(
        &mut self,
        grant: (&str, u64),
        life: Duration,
        cx: &mut Cx<'_, P>,
    ) -> Result<AccessTicket, InvalidTicket> {
        let expiry = self.ticket_date(cx) + life;
        let id = Id::of(&[&self.mail.identity.draw(cx.rng())]);
        AccessTicket::sign(self.mail.identity.secret(), grant, expiry, id)
    }

    /// Checks that this peer would accept a ticket from `holder`.
    pub(super) fn check_ticket(
        &mut self,
        ticket: &AccessTicket,
        holder: Option<PublicKey>,
        cx: &mut Cx<'_, P>,
    ) -> Result<(), InvalidTicket> {
        if ticket.issuer() != self.mail.identity.key() {
            return Err(InvalidTicket::Foreign);
        }
        if ticket.expiry <= self.ticket_date(cx) {
            return Err(InvalidTicket::Expired);
        }
        self.state.spent.check(ticket, holder)
    }

    /// Spends a ticket, and credits its amount to `holder`.
    pub(super) fn accept_ticket(
        &mut self,
        ticket: &AccessTicket,
        holder: Option<PublicKey>,
        attempt: u64,
        cx: &mut Cx<'_, P>,
    ) -> Result<(), InvalidTicket> {
        self.check_ticket(ticket, holder, cx)?;
        let date = self.ticket_date(cx);
        let spent = &mut self.state.spent;
        spent.forget_expired(date, cx);
        spent.insert(ticket, holder, attempt, cx);
        if let Some(holder) = holder {
            let ledger = &mut self.mail.ledger;
            ledger.grant(holder, ticket.resource(), ticket.amount(), cx);
        }
        Ok(())
    }

    /// Returns the current time on the scale of expiries.
    fn ticket_date(&mut self, cx: &mut Cx<'_, P>) -> Time {
        let date = self.with_mail(cx, |mail, cx| mail.date(cx));
        date.max(self.state.spent.horizon())
    }
}
