//! [`Spent`]: the record that lets an issuer accept each access ticket only once.
//!
//! A ticket's id is kept until the ticket has expired. The latest expiry that was forgotten is
//! stored, so that no clock that is set back revives a ticket.

use std::collections::BTreeMap;

use peerglass_core::{Cx, Protocol, Saved, Time};

use super::ticket::{AccessTicket, InvalidTicket};
use crate::envelope::Id;
use crate::keys::PublicKey;
use crate::ledger::rows::Row;

const SPENT_ROW: &str = "spent-ticket";
const HORIZON_ROW: &str = "ticket-horizon";

/// The tickets that this peer has accepted. Only tickets that it has issued are accepted, so other
/// peers cannot fill the table.
#[derive(Clone, Debug, Default)]
pub(super) struct Spent {
    /// Ordered by expiry.
    tickets: BTreeMap<(Time, Id), Use>,
    /// Tickets that expire at or before this time may have been forgotten.
    horizon: Time,
    next_row: u64,
    /// The number of tickets accepted since the start.
    accepted: u64,
}

#[derive(Clone, Copy, Debug)]
struct Use {
    row: u64,
    /// The peer that presented the ticket, if one was named.
    holder: Option<PublicKey>,
    /// The remote redemption that has spent it, or zero.
    attempt: u64,
}

impl Spent {
    pub(super) fn restore(saved: &Saved) -> Self {
        let mut spent = Self::default();
        if let Some(row) = saved.get(HORIZON_ROW).and_then(Row::<1>::decode) {
            spent.horizon = Time::from_nanos(row.numbers[0]);
        }
        for (row, bytes) in saved.row(SPENT_ROW) {
            spent.next_row = row + 1;
            if let Some(read) = Row::decode(bytes)
                && let Ok(id) = Id::read(read.data)
            {
                let [expiry, attempt] = read.numbers;
                let holder = read.key;
                let used = Use {
                    row,
                    holder,
                    attempt,
                };
                spent.tickets.insert((Time::from_nanos(expiry), id), used);
            }
        }
        spent
    }

    pub(super) fn horizon(&self) -> Time {
        self.horizon
    }

    pub(super) fn accepted(&self) -> u64 {
        self.accepted
    }

    /// Checks that a ticket which `holder` presents has not been spent.
    pub(super) fn check(
        &self,
        ticket: &AccessTicket,
        holder: Option<PublicKey>,
    ) -> Result<(), InvalidTicket> {
        match self.get(ticket) {
            None => Ok(()),
            Some(used) if holder.is_some() && used.holder == holder => {
                Err(InvalidTicket::AlreadyCredited)
            }
            Some(_) => Err(InvalidTicket::Used),
        }
    }

    /// Marks a ticket as spent, and stores that.
    pub(super) fn insert<P: Protocol>(
        &mut self,
        ticket: &AccessTicket,
        holder: Option<PublicKey>,
        attempt: u64,
        cx: &mut Cx<'_, P>,
    ) {
        let row = self.next_row;
        let id = ticket.id();
        let used = Use {
            row,
            holder,
            attempt,
        };
        self.tickets.insert((ticket.expiry, id), used);
        self.next_row += 1;
        self.accepted += 1;
        let stored = Row {
            key: holder,
            data: &id.0,
            ..Row::of([ticket.expiry.as_nanos(), attempt])
        };
        cx.save((SPENT_ROW, row), stored.encode());
    }

    /// Returns whether this very redemption has spent the ticket.
    pub(super) fn is_spent_by(
        &self,
        ticket: &AccessTicket,
        holder: PublicKey,
        attempt: u64,
    ) -> bool {
        let used = self.get(ticket);
        used.is_some_and(|used| used.holder == Some(holder) && used.attempt == attempt)
    }

    pub(super) fn forget_expired<P: Protocol>(&mut self, date: Time, cx: &mut Cx<'_, P>) {
        while let Some(first) = self.tickets.first_entry()
            && first.key().0 <= date
        {
            self.horizon = first.key().0;
            cx.unsave((SPENT_ROW, first.remove().row));
            cx.save(HORIZON_ROW, Row::of([self.horizon.as_nanos()]).encode());
        }
    }

    fn get(&self, ticket: &AccessTicket) -> Option<&Use> {
        self.tickets.get(&(ticket.expiry, ticket.id()))
    }
}
