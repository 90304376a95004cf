//! Allowances and access tickets, for `python/peerglass/net/_credits.py`.
//!
//! An *allowance* is a token bucket that limits other peers' use of a named resource. Each trusted
//! contact has its own, and all other peers (`strangers`) share one. An *access ticket* is a signed
//! bearer token for an amount of a resource, which its issuer accepts once.

mod offline;

use peerglass_net::Net;
use peerglass_net::credits::{AccessTicket, Allowance, ChargeError, InvalidTicket, TicketError};
use pyo3::prelude::*;

use super::{NetPeer, read_key, seconds};
use crate::call::{Call, Done, Executor};
use crate::error::raise;

pyo3::import_exception!(peerglass.net, Exhausted);
pyo3::import_exception!(peerglass.net, TicketRefused);

/// Adds this file's classes and functions to the module.
pub(super) fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_class::<NetCredits>()?;
    module.add_class::<offline::NetOffline>()
}

/// The fields of Python's `AccessTicket`.
type Fields = (String, String, u64, f64, String);

/// The credits of a running peer.
#[pyclass(frozen, module = "peerglass._native")]
struct NetCredits {
    net: Net,
    executor: Executor,
}

#[pymethods]
impl NetCredits {
    #[new]
    fn new(peer: &NetPeer) -> Self {
        Self {
            net: peer.net.clone(),
            executor: peer.executor.clone(),
        }
    }

    /// Sets an allowance. Each pair is a burst and a refill.
    fn set_allowance(
        &self,
        resource: String,
        contacts: (u64, u64),
        strangers: (u64, u64),
        per: f64,
    ) -> PyResult<()> {
        let per = seconds(per, "set the allowance's period")?;
        let allowance = Allowance::new(contacts.0).refill(contacts.1, per);
        let allowance = allowance.strangers(strangers.0, strangers.1);
        self.net.set_allowance(resource, allowance);
        Ok(())
    }

    fn remove_allowance(&self, resource: String) {
        self.net.remove_allowance(resource);
    }

    fn balance(&self, who: &str, resource: String, done: Done) -> PyResult<Call> {
        let net = self.net.clone();
        let who = read_key(who)?;
        self.executor.spawn(done, async move {
            let balance = net.balance(who, resource).await;
            balance.map_err(|why| raise("read the balance", &why))
        })
    }

    fn charge(
        &self,
        who: &str,
        resource: String,
        amount: u64,
        key: Option<String>,
        done: Done,
    ) -> PyResult<Call> {
        let net = self.net.clone();
        let who = read_key(who)?;
        self.executor.spawn(done, async move {
            let charged = match key {
                Some(key) => net.charge_once(who, resource, amount, key).await,
                None => net.charge(who, resource, amount).await,
            };
            charged.map_err(|why| match why {
                ChargeError::Exhausted { retry_after, .. } => {
                    // Rounded up, so that a caller who sleeps for that long is not early.
                    let wait = retry_after.map(|it| it.as_nanos().div_ceil(1_000_000) as f64 / 1e3);
                    Exhausted::new_err((why.to_string(), wait))
                }
                _ => raise("charge the peer", &why),
            })
        })
    }

    fn grant(&self, who: &str, resource: String, amount: u64, done: Done) -> PyResult<Call> {
        let net = self.net.clone();
        let who = read_key(who)?;
        self.executor.spawn(done, async move {
            let granted = net.grant(who, resource, amount).await;
            granted.map_err(|why| raise("grant credit", &why))
        })
    }

    fn issue_ticket(&self, resource: String, amount: u64, life: f64, done: Done) -> PyResult<Call> {
        let net = self.net.clone();
        let life = seconds(life, "set the ticket's expiry")?;
        self.executor.spawn(done, async move {
            let ticket = net.issue_ticket(resource, amount, life).await;
            Ok(ticket.map_err(refused)?.to_string())
        })
    }

    #[staticmethod]
    fn read_ticket(ticket: &str) -> PyResult<Fields> {
        let ticket = parse(ticket)?;
        let issuer = ticket.issuer().to_string();
        let resource = ticket.resource().to_owned();
        let expires = ticket.expires().as_secs_f64();
        let id = ticket.id().to_string();
        Ok((issuer, resource, ticket.amount(), expires, id))
    }

    fn check_ticket(&self, ticket: &str, done: Done) -> PyResult<Call> {
        let net = self.net.clone();
        let ticket = parse(ticket)?;
        let checked = async move { net.check_ticket(&ticket).await.map_err(refused) };
        self.executor.spawn(done, checked)
    }

    fn accept_ticket(&self, ticket: &str, holder: Option<&str>, done: Done) -> PyResult<Call> {
        let net = self.net.clone();
        let ticket = parse(ticket)?;
        let holder = holder.map(read_key).transpose()?;
        let accepted = async move { net.accept_ticket(&ticket, holder).await.map_err(refused) };
        self.executor.spawn(done, accepted)
    }

    fn redeem_ticket(&self, ticket: &str, timeout: f64, done: Done) -> PyResult<Call> {
        let net = self.net.clone();
        let ticket = parse(ticket)?;
        let timeout = seconds(timeout, "set the timeout")?;
        let redeemed = async move { net.redeem_ticket(&ticket, timeout).await.map_err(refused) };
        self.executor.spawn(done, redeemed)
    }
}

fn parse(ticket: &str) -> PyResult<AccessTicket> {
    ticket
        .parse()
        .map_err(|why| refused(TicketError::Invalid(why)))
}

fn refused(why: TicketError) -> PyErr {
    let reason = match why {
        TicketError::Invalid(InvalidTicket::Foreign) => "foreign",
        TicketError::Invalid(InvalidTicket::Expired) => "expired",
        TicketError::Invalid(InvalidTicket::Used) => "used",
        TicketError::Invalid(InvalidTicket::AlreadyCredited) => "already credited",
        TicketError::Invalid(_) => "malformed",
        TicketError::NoContact => "no contact",
        TicketError::Unanswered => "unanswered",
        _ => return raise("use the access ticket", &why),
    };
    TicketRefused::new_err((why.to_string(), reason))
}
