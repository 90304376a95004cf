//! [`Subscription`]: the messages, requests or broadcasts of one topic.
//!
//! ```
//! use peerglass_net::{Net, Payload};
//!
//! async fn bakery(net: Net) {
//!     let (orders, prices) = (net.messages("order"), net.requests("price"));
//!     let bake = async {
//!         while let Some(order) = orders.next().await {
//!             println!("{:?}", order.payload().decode::<u32>());
//!             order.accept();
//!         }
//!     };
//!     let quote = async {
//!         while let Some(request) = prices.next().await {
//!             request.answer(Payload::text("40 cents"));
//!         }
//!     };
//!     tokio::join!(bake, quote);
//! }
//! ```
//!
//! Each item goes to one reader: a subscription to its topic if there is one, and otherwise
//! [`Net::next`]. A new subscription takes over the unread items of its topic, including messages
//! that were restored from disk, and a dropped one returns its unread items.
//!
//! Topics match exactly. For wildcards, see [`subscriptions`](crate::subscriptions).

mod queues;

use self::queues::Route;
pub(crate) use self::queues::{Kind, Queues};
use crate::message::{Incoming, ReceivedBroadcast};
use crate::message::{Question, Received};
use crate::net::Net;

/// A stream of the items of one kind and topic.
///
/// Several subscriptions to the same topic share its items, like workers of a queue. Like a clone
/// of [`Net`], a subscription keeps the peer running.
#[derive(Debug)]
pub struct Subscription<T> {
    net: Net,
    route: Route,
    /// Extracts the subscribed kind of item.
    extract: fn(Incoming) -> Option<T>,
}

impl Net {
    /// Subscribes to the messages of a topic.
    #[must_use]
    pub fn messages(&self, topic: impl Into<String>) -> Subscription<Received> {
        self.stream(Kind::Message, topic.into(), |item| match item {
            Incoming::Message(message) => Some(message),
            _ => None,
        })
    }

    /// Subscribes to the requests of a topic.
    #[must_use]
    pub fn requests(&self, topic: impl Into<String>) -> Subscription<Question> {
        self.stream(Kind::Request, topic.into(), |item| match item {
            Incoming::Request(request) => Some(request),
            _ => None,
        })
    }

    /// Subscribes to the broadcasts of a topic.
    #[must_use]
    pub fn broadcasts(&self, topic: impl Into<String>) -> Subscription<ReceivedBroadcast> {
        self.stream(Kind::Broadcast, topic.into(), |item| match item {
            Incoming::Broadcast(broadcast) => Some(broadcast),
            _ => None,
        })
    }

    fn stream<T>(
        &self,
        kind: Kind,
        topic: String,
        extract: fn(Incoming) -> Option<T>,
    ) -> Subscription<T> {
        let net = self.clone();
        let route = Route { kind, topic };
        net.queues.subscribe(&route);
        Subscription {
            net,
            route,
            extract,
        }
    }
}

impl<T> Subscription<T> {
    /// Waits for the next item. `None`: the peer has stopped. Cancelling the call loses no item.
    pub async fn next(&self) -> Option<T> {
        let item = self.net.queues.next(Some(&self.route)).await;
        item.and_then(self.extract)
    }

    /// Waits until there is an item, without taking it. False: the peer has stopped.
    pub async fn readable(&self) -> bool {
        self.net.queues.readable(Some(&self.route)).await
    }
}

impl<T> Drop for Subscription<T> {
    fn drop(&mut self) {
        self.net.queues.unsubscribe(&self.route);
    }
}
