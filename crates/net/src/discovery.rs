//! [`Discovery`]: a source of peers' addresses, such as a registry, DNS or a file.
//!
//! Discovery only says where to look, and is not trusted. This peer announces itself at each
//! address, as it does on a LAN. A contact that answers gains a path, and any other peer is subject
//! to the policy for [unknown peers](crate::Strangers). Nothing is pinned.
//!
//! A private discovery serves the private transports, and any other the plain ones. Each gets only
//! that kind of card, and its addresses of the other kind are ignored.

use std::future::poll_fn;
use std::pin::pin;
use std::task::{Context, Poll};

use futures::future::{Either, select};
use peerglass_mail::Card;
use peerglass_mail::internal::dialling::Request;

use crate::connect::{ConnectError, ErrorKind, Target};
use crate::net::Net;

/// A change in what a [`Discovery`] knows.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Change {
    /// A peer may be at this address, or at the addresses on this card.
    Found(Target),
    /// The peer has left, so announcements to it stop. It stays a contact if it is one.
    Lost(Target),
}

/// A source of peers' addresses that can also publish this peer's. [`Net::discover`] runs it.
pub trait Discovery: Send {
    /// Returns the next change, or `None` when the discovery has ended.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Option<Change>>;

    /// Publishes this peer's card. Called at the start, and whenever the card changes.
    fn announce(&mut self, card: &Card) {
        let _ = card;
    }

    /// Returns whether it hides this peer's location and interests from observers.
    fn is_private(&self) -> bool {
        false
    }
}

impl Net {
    /// Runs `discovery` until it ends or the future is dropped. The 256 addresses found last are
    /// kept until they are lost or the peer stops.
    ///
    /// # Errors
    ///
    /// Fails if the peer stops, or if all of its transports are private and `discovery` is not.
    pub async fn discover(&self, mut discovery: impl Discovery) -> Result<(), ConnectError> {
        if !discovery.is_private() && self.is_private_only().await? {
            let why = "the discovery is not private, and would reveal this anonymous peer: use \
                       one that is private";
            return Err(ConnectError::new(ErrorKind::NoTransport, why));
        }
        let transports = self.transports().await?.into_iter();
        let private = transports.filter_map(|it| it.about.filter(|about| about.is_private));
        let private: Vec<String> = private.map(|about| about.name).collect();
        let is_private = discovery.is_private() && !private.is_empty();
        let hints = |target: Target| {
            let mut hints = target.hints();
            hints.retain(|hint| private.contains(&hint.carrier) == is_private);
            hints
        };
        let mut cards = self.card.clone();
        cards.mark_changed();
        loop {
            let change = poll_fn(|cx| discovery.poll(cx));
            let change = match select(pin!(cards.changed()), change).await {
                Either::Left((changed, _)) => changed.map(|()| None).map_err(|_| self.stopped())?,
                Either::Right((None, _)) => return Ok(()),
                Either::Right((change, _)) => change,
            };
            let request = match change {
                Some(Change::Found(target)) => Request::Found(hints(target)),
                Some(Change::Lost(target)) => Request::Lost(hints(target)),
                None => {
                    if let Some(card) = self.card_of_kind(is_private).await? {
                        discovery.announce(&card);
                    }
                    continue;
                }
            };
            self.notify_dialling(request);
            // This round trip to the driver provides back-pressure, so that a discovery that is
            // always ready cannot flood the driver.
            self.transports().await?;
        }
    }
}
