//! Credits: limits on other peers' use of this peer's resources.
//!
//! Each trusted contact has a token bucket for each resource, and all unknown and untrusted peers
//! share one, because keys cost nothing (the Sybil attack). Beside its bucket a peer may have extra
//! credit, from access tickets, from grants, and from work that it has done for this peer. All of
//! it is local: there is no currency, and no balance that others have to agree on.
//!
//! The buckets are in `ledger`, below delivery, which charges for store and forward. This layer
//! configures them, and adds access tickets: `ticket`, `issuer` and `redemption`. The issuer's
//! state is in `spent`, the holder's in `attempt`, and their control items are in `wire`.

mod attempt;
mod issuer;
mod redemption;
mod spent;
#[cfg(test)]
pub(crate) mod tests;
mod ticket;
mod wire;

use core::time::Duration;

use peerglass_core::{Cx, Describe, Saved};

use self::attempt::Attempts;
use self::spent::Spent;
pub use self::ticket::{AccessTicket, InvalidTicket};
pub use self::wire::Redemption;
use crate::interface::Tag;
use crate::keys::PublicKey;
use crate::layer;
use crate::ledger::Ledger;
pub use crate::ledger::allowance::Allowance;
pub use crate::ledger::{CALLS, FORWARDED, HELD};
use crate::mail::Mail;
use crate::sample::Sample;

/// A request from the application.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Request {
    /// Sets or removes the allowance of a resource, and stores that. No reply.
    SetAllowance(String, Option<Allowance>),
    /// Sets an allowance from the settings, which are read again at each start. No reply.
    Configure(String, Allowance),
    /// Queries a peer's balance of a resource: [`Reply::Balance`].
    Balance(PublicKey, String),
    /// Charges a peer for an amount, once for each key if there is one: [`Reply::Charged`].
    Charge(PublicKey, String, u64, Option<String>),
    /// Gives a peer extra credit: [`Reply::Granted`].
    Grant(PublicKey, String, u64),
    /// Signs a ticket for an amount, with a lifetime: [`Reply::Issued`].
    Issue(String, u64, Duration),
    /// Checks a ticket of this peer without spending it: [`Reply::Verdict`].
    Check(AccessTicket),
    /// Spends a ticket of this peer, and credits its holder: [`Reply::Verdict`].
    Accept(AccessTicket, Option<PublicKey>),
    /// Redeems a ticket at its issuer within a timeout: [`Reply::Verdict`], [`Reply::NoContact`] or
    /// [`Reply::Unanswered`].
    Redeem(AccessTicket, Duration),
}

/// The one reply to a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reply {
    /// The units that can be charged now. `None`: the resource is free.
    Balance(Option<u64>),
    /// The error is the time until the charge would succeed, or `None` for never.
    Charged(Result<(), Option<Duration>>),
    /// The credit is stored.
    Granted,
    /// The new ticket.
    Issued(Result<AccessTicket, InvalidTicket>),
    /// Whether the issuer accepts the ticket.
    Verdict(Result<(), InvalidTicket>),
    /// The ticket's issuer is not a contact.
    NoContact,
    /// The ticket's issuer has not answered in time.
    Unanswered,
}

/// The timers of this layer.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Timer {
    /// The redemption with this number is to be retransmitted, or has timed out.
    Redeem(u64),
}

/// The state of tickets. The ledger is part of `Mail`, which charges for store and forward.
#[derive(Clone, Debug, Default)]
pub(crate) struct Credits {
    spent: Spent,
    attempts: Attempts,
}

impl Credits {
    pub(crate) fn sample(&self, mail: &Mail, samples: &mut Vec<Sample>) {
        mail.ledger.sample(samples);
        let help = "Access tickets accepted";
        let accepted = self.spent.accepted();
        samples.push(Sample::counter("tickets_accepted", help, accepted as f64));
    }
}

/// The interface that this layer needs from its host protocol.
pub(crate) trait Host: layer::Host<Credits> {
    fn timer(timer: Timer) -> Self::Timer;
    fn reply(tag: Tag, reply: Reply) -> Self::Event;
}

type Layer<'a, P> = layer::Layer<'a, Credits, P>;

impl<P: Host> Layer<'_, P> {
    pub(crate) fn start(&mut self, saved: &Saved, cx: &mut Cx<'_, P>) {
        self.mail.ledger = Ledger::restore(saved, cx.now());
        self.state.spent = Spent::restore(saved);
    }

    pub(crate) fn on_request(&mut self, tag: Tag, request: Request, cx: &mut Cx<'_, P>) {
        let mail = &mut *self.mail;
        let outcome = match request {
            Request::SetAllowance(name, allowance) => {
                return mail.ledger.set_allowance(&name, allowance, true, cx);
            }
            Request::Configure(name, allowance) => {
                return mail.ledger.set_allowance(&name, Some(allowance), false, cx);
            }
            Request::Balance(peer, name) => {
                Reply::Balance(mail.ledger.available(mail.payer(peer), &name, cx.now()))
            }
            Request::Charge(peer, name, amount, None) => {
                Reply::Charged(mail.ledger.charge(mail.payer(peer), &name, amount, cx))
            }
            Request::Charge(peer, name, amount, Some(key)) => {
                Reply::Charged(self.with_mail(cx, |mail, cx| {
                    mail.charge_once(peer, (&name, amount), key.as_bytes(), cx)
                }))
            }
            Request::Grant(peer, name, amount) => {
                mail.ledger.grant(peer, &name, amount, cx);
                Reply::Granted
            }
            Request::Issue(name, amount, life) => {
                Reply::Issued(self.issue_ticket((&name, amount), life, cx))
            }
            Request::Check(ticket) => Reply::Verdict(self.check_ticket(&ticket, None, cx)),
            Request::Accept(ticket, holder) => {
                Reply::Verdict(self.accept_ticket(&ticket, holder, 0, cx))
            }
            Request::Redeem(ticket, timeout) => return self.redeem(tag, ticket, timeout, cx),
        };
        reply(tag, outcome, cx);
    }
}

fn reply<P: Host>(tag: Tag, reply: Reply, cx: &mut Cx<'_, P>) {
    cx.emit(P::reply(tag, reply));
}

impl Describe for Request {
    fn name(&self) -> &'static str {
        match self {
            Self::SetAllowance(..) | Self::Configure(..) => "set_allowance",
            Self::Balance(..) => "balance",
            Self::Charge(..) => "charge",
            Self::Grant(..) => "grant",
            Self::Issue(..) => "issue_ticket",
            Self::Check(_) => "check_ticket",
            Self::Accept(..) => "accept_ticket",
            Self::Redeem(..) => "redeem_ticket",
        }
    }
}

impl Describe for Reply {
    fn name(&self) -> &'static str {
        match self {
            Self::Balance(_) => "balance",
            Self::Charged(Ok(())) => "charged",
            Self::Charged(Err(_)) => "charge_refused",
            Self::Granted => "granted",
            Self::Issued(Ok(_)) => "ticket_issued",
            Self::Verdict(Ok(())) => "ticket_valid",
            Self::Issued(Err(_)) | Self::Verdict(Err(_)) => "ticket_invalid",
            Self::NoContact | Self::Unanswered => "issuer_unreachable",
        }
    }
}

impl Describe for Timer {
    fn name(&self) -> &'static str {
        "redeem_ticket"
    }
}
