//! Allowances and access tickets: how much of its resources a peer lets others use.
//!
//! ```
//! use std::time::Duration;
//! use peerglass_net::World;
//! use peerglass_net::credits::Allowance;
//!
//! let mut world = World::new(7);
//! let (shop, customer) = (world.open("shop"), world.open("customer"));
//! let who = shop.add(customer.card());
//! shop.set_allowance("renders", Allowance::new(2).refill(1, Duration::from_secs(60)));
//! world.run(async {
//!     shop.charge(who, "renders", 2).await.unwrap();
//!     let refusal = shop.charge(who, "renders", 1).await.unwrap_err();
//!     assert_eq!(refusal.retry_after(), Some(Duration::from_secs(60)));
//! }).unwrap();
//! ```
//!
//! An *allowance* is a token bucket for one resource. A contact for which the application or a
//! group vouches has a bucket of its own, and all other peers share one. An *access ticket* is a
//! signed, single-use voucher for extra credit.

use std::collections::BTreeMap;
use std::time::Duration;

pub use peerglass_mail::internal::credits::{
    AccessTicket, Allowance, CALLS, FORWARDED, HELD, InvalidTicket,
};
use peerglass_mail::internal::credits::{Reply, Request};
use peerglass_mail::{PublicKey, endpoint};
use thiserror::Error;

use crate::error::SettingsError;
use crate::net::{Net, Stopped};

/// The reason why a charge failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ChargeError {
    /// The peer's balance does not cover the amount. Nothing was deducted.
    #[error("the allowance of {resource:?} does not cover the amount: {}", remedy(*.retry_after))]
    #[non_exhaustive]
    Exhausted {
        /// The name of the resource.
        resource: String,
        /// The time until the balance suffices, without other charges. `None`: waiting does not
        /// help.
        retry_after: Option<Duration>,
    },
    /// This peer has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

impl ChargeError {
    /// Returns the time after which the same charge can succeed. `None`: waiting does not help.
    #[must_use]
    pub fn retry_after(&self) -> Option<Duration> {
        match self {
            Self::Exhausted { retry_after, .. } => *retry_after,
            Self::Stopped(_) => None,
        }
    }
}

fn remedy(retry_after: Option<Duration>) -> String {
    match retry_after {
        Some(wait) => {
            let millis = wait.as_nanos().div_ceil(1_000_000);
            format!("try again in {} s", millis as f64 / 1e3)
        }
        None => "it will not refill that far, so use less or get an access ticket".to_owned(),
    }
}

/// The reason why an access ticket cannot be issued, accepted or redeemed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum TicketError {
    /// The issuer does not accept the ticket.
    #[error(transparent)]
    Invalid(#[from] InvalidTicket),
    /// The issuer is not a contact of this peer.
    #[error("the issuer of the access ticket is not a contact: add its card first")]
    NoContact,
    /// The issuer has not answered in time.
    #[error(
        "the issuer of the access ticket did not answer, and may have accepted it: redeem it again \
         when the issuer is reachable and accepts this peer"
    )]
    Unanswered,
    /// This peer has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

impl Net {
    /// Limits a resource: [`FORWARDED`], [`HELD`], [`CALLS`], or a name that the application
    /// [charges](Self::charge) itself. The allowance is stored, and earlier usage still counts
    /// against it.
    pub fn set_allowance(&self, resource: impl Into<String>, allowance: Allowance) {
        let request = Request::SetAllowance(resource.into(), Some(allowance));
        self.notify(endpoint::Request::Credits(request));
    }

    /// Makes a resource free again.
    pub fn remove_allowance(&self, resource: impl Into<String>) {
        let request = Request::SetAllowance(resource.into(), None);
        self.notify(endpoint::Request::Credits(request));
    }

    /// Returns the units that `who` can be charged now, or `None` if the resource is free.
    ///
    /// # Errors
    ///
    /// Fails if this peer has stopped.
    pub async fn balance(
        &self,
        who: PublicKey,
        resource: impl Into<String>,
    ) -> Result<Option<u64>, Stopped> {
        match self.credits(Request::Balance(who, resource.into())).await? {
            Reply::Balance(units) => Ok(units),
            _ => Err(self.stopped()),
        }
    }

    /// Charges `who` for `amount` units of a resource. When this returns, the charge is durable. A
    /// resource without an allowance is free.
    ///
    /// # Errors
    ///
    /// Fails if the balance does not cover the amount. The error says when it will.
    pub async fn charge(
        &self,
        who: PublicKey,
        resource: impl Into<String>,
        amount: u64,
    ) -> Result<(), ChargeError> {
        self.debit(who, resource.into(), amount, None).await
    }

    /// Charges like [`Net::charge`], unless `who` was charged for this resource under the same
    /// `key` in the last four weeks. Use a message's id as the key, so that a redelivery is free.
    ///
    /// # Errors
    ///
    /// As [`Net::charge`]. A refusal does not use up the key.
    pub async fn charge_once(
        &self,
        who: PublicKey,
        resource: impl Into<String>,
        amount: u64,
        key: impl ToString,
    ) -> Result<(), ChargeError> {
        let key = Some(key.to_string());
        self.debit(who, resource.into(), amount, key).await
    }

    async fn debit(
        &self,
        who: PublicKey,
        resource: String,
        amount: u64,
        key: Option<String>,
    ) -> Result<(), ChargeError> {
        let request = Request::Charge(who, resource.clone(), amount, key);
        match self.credits(request).await? {
            Reply::Charged(charged) => charged.map_err(|retry_after| ChargeError::Exhausted {
                resource,
                retry_after,
            }),
            _ => Err(self.stopped().into()),
        }
    }

    /// Gives `who` extra credit, which does not refill and is used when the allowance is exhausted.
    ///
    /// # Errors
    ///
    /// Fails if this peer has stopped.
    pub async fn grant(
        &self,
        who: PublicKey,
        resource: impl Into<String>,
        amount: u64,
    ) -> Result<(), Stopped> {
        let request = Request::Grant(who, resource.into(), amount);
        self.credits(request).await.map(drop)
    }

    /// Signs a ticket for `amount` units of a resource, which this peer accepts once within `life`.
    ///
    /// # Errors
    ///
    /// Fails if the resource's name is empty or longer than 64 bytes.
    pub async fn issue_ticket(
        &self,
        resource: impl Into<String>,
        amount: u64,
        life: Duration,
    ) -> Result<AccessTicket, TicketError> {
        let request = Request::Issue(resource.into(), amount, life);
        match self.credits(request).await? {
            Reply::Issued(ticket) => Ok(ticket?),
            _ => Err(self.stopped().into()),
        }
    }

    /// Checks that this peer would accept a ticket now, without spending it.
    ///
    /// # Errors
    ///
    /// Fails if another peer has issued it, or it is expired or used.
    pub async fn check_ticket(&self, ticket: &AccessTicket) -> Result<(), TicketError> {
        self.ticket_request(Request::Check(ticket.clone())).await
    }

    /// Spends a ticket that this peer has issued, and credits its amount to `holder`. Without a
    /// holder, the application provides what the ticket grants.
    ///
    /// # Errors
    ///
    /// As [`Net::check_ticket`].
    pub async fn accept_ticket(
        &self,
        ticket: &AccessTicket,
        holder: Option<PublicKey>,
    ) -> Result<(), TicketError> {
        self.ticket_request(Request::Accept(ticket.clone(), holder))
            .await
    }

    /// Sends a ticket to its issuer, who credits its amount to this peer.
    ///
    /// # Errors
    ///
    /// Fails if the issuer refuses it, or does not answer within `timeout`. Trying again is safe:
    /// if the first attempt succeeded, the error is [`InvalidTicket::AlreadyCredited`].
    pub async fn redeem_ticket(
        &self,
        ticket: &AccessTicket,
        timeout: Duration,
    ) -> Result<(), TicketError> {
        self.ticket_request(Request::Redeem(ticket.clone(), timeout))
            .await
    }

    async fn ticket_request(&self, request: Request) -> Result<(), TicketError> {
        match self.credits(request).await? {
            Reply::Verdict(verdict) => Ok(verdict?),
            Reply::NoContact => Err(TicketError::NoContact),
            _ => Err(TicketError::Unanswered),
        }
    }

    async fn credits(&self, request: Request) -> Result<Reply, Stopped> {
        let mut replies = self.submit(endpoint::Request::Credits(request));
        match replies.next().await? {
            endpoint::Reply::Credits(reply) => Ok(reply),
            _ => Err(self.stopped()),
        }
    }
}

/// The table `credits` of a settings file: an allowance for each resource.
#[derive(Debug, Default, serde::Deserialize)]
#[serde(transparent)]
pub(crate) struct Keys(BTreeMap<String, AllowanceKeys>);

#[derive(Debug, serde::Deserialize)]
#[serde(deny_unknown_fields)]
struct AllowanceKeys {
    burst: u64,
    #[serde(default)]
    refill: u64,
    per_secs: Option<u64>,
    stranger_burst: Option<u64>,
    stranger_refill: Option<u64>,
}

impl Keys {
    /// Returns the requests that apply these settings when the peer starts.
    pub(crate) fn requests(self) -> Result<Vec<endpoint::Request>, SettingsError> {
        let request = |(resource, keys): (String, AllowanceKeys)| {
            if keys.per_secs == Some(0) {
                return Err(SettingsError::Value {
                    name: format!("credits.{resource}.per_secs"),
                    value: "0".to_owned(),
                    expected: "at least 1",
                });
            }
            let per = Duration::from_secs(keys.per_secs.unwrap_or(1));
            let allowance = Allowance::new(keys.burst).refill(keys.refill, per);
            let allowance = allowance.strangers(
                keys.stranger_burst.unwrap_or(keys.burst),
                keys.stranger_refill.unwrap_or(keys.refill),
            );
            let request = Request::Configure(resource, allowance);
            Ok(endpoint::Request::Credits(request))
        };
        self.0.into_iter().map(request).collect()
    }
}
