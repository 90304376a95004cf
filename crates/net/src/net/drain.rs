//! [`Net::drain`]: waiting until everything that was sent or published has an outcome.

use std::collections::BTreeMap;

use peerglass_mail::endpoint;
use peerglass_mail::internal::subscriptions::{Reply, Request};

use super::{Net, Stopped};

/// The result of [`Net::drain`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Drained {
    missed: BTreeMap<&'static str, u64>,
}

impl Drained {
    /// Returns how many publications this peer has dropped since its start, by the `reason` of the
    /// metric `publications_dropped`, such as `expired` or `no_subscriber`. Empty: none.
    ///
    /// `unconfirmed` includes those that an unresponsive subscriber may still confirm, so that
    /// count can decrease.
    #[must_use]
    pub fn missed(&self) -> &BTreeMap<&'static str, u64> {
        &self.missed
    }
}

impl Net {
    /// Waits until the outbox is empty, workers have finished all jobs, and all transient
    /// publications have arrived or are counted as dropped. That includes what other tasks add
    /// meanwhile. What waits only for a group's expired members counts as `unconfirmed` instead.
    ///
    /// A message for a contact that is offline waits until it expires, so set a limit with
    /// [`Net::timeout`]. Cancelling the call changes nothing.
    ///
    /// ```
    /// let mut world = peerglass_net::World::new(7);
    /// let shop = world.open("shop");
    /// world.run(shop.publish("order", "rolls"))??;
    /// assert_eq!(world.run(shop.drain())??.missed()["no_subscriber"], 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// Fails if the peer stops first.
    pub async fn drain(&self) -> Result<Drained, Stopped> {
        let mut replies = self.submit(Request::Drain.into());
        loop {
            if let endpoint::Reply::Subscriptions(Reply::Drained(missed)) = replies.next().await? {
                return Ok(Drained { missed });
            }
        }
    }

    /// Returns the result of [`Net::drain`] if that need not wait, and otherwise `None`.
    ///
    /// # Errors
    ///
    /// Fails if the peer has stopped.
    pub async fn try_drain(&self) -> Result<Option<Drained>, Stopped> {
        Ok(match self.submit(Request::TryDrain.into()).next().await? {
            endpoint::Reply::Subscriptions(Reply::Drained(missed)) => Some(Drained { missed }),
            _ => None,
        })
    }
}
