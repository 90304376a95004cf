//! [`Desk`]: a shared handle to a hosted protocol, with many command senders and event subscribers.

use peerglass_core::codec::Codec;
use peerglass_core::{Peer, Protocol};
use tokio::sync::{broadcast, mpsc};

use crate::error::{RunError, Stopped};
use crate::node::Node;
use crate::run::{News, Running};

/// Capacity of the command queue.
const ORDERS: usize = 64;
/// Maximum number of events by which a slow subscriber may lag.
const NEWS: usize = 256;

/// A handle to a hosted protocol. The protocol ends when the last clone is dropped.
#[derive(Debug)]
pub(crate) struct Desk<P: Protocol> {
    orders: mpsc::Sender<P::Command>,
    news: broadcast::Sender<P::Event>,
}

impl<P: Protocol> Clone for Desk<P> {
    fn clone(&self) -> Self {
        Self {
            orders: self.orders.clone(),
            news: self.news.clone(),
        }
    }
}

impl<P> Desk<P>
where
    P: Protocol<
            Config: Default + Send + Sync,
            Message: Send,
            Timer: Send,
            Command: Send + 'static,
            Event: Clone + Send + 'static,
        > + Default
        + Send
        + 'static,
{
    /// Runs the protocol on `node`. `met` builds the command that announces a peer running the same
    /// protocol. `heard` sees each event before the subscribers do.
    pub(crate) async fn open(
        node: &Node,
        codec: impl Codec<Message = P::Message> + 'static,
        met: fn(Peer) -> P::Command,
        mut heard: impl FnMut(&P::Event) + Send + 'static,
    ) -> Result<Self, RunError> {
        let mut running: Running<P> = node.run(P::default(), P::Config::default(), codec).await?;
        let (orders, mut ordered) = mpsc::channel(ORDERS);
        let (news, _) = broadcast::channel(NEWS);
        let told = news.clone();
        tokio::spawn(async move {
            loop {
                let order = tokio::select! {
                    order = ordered.recv() => order,
                    news = running.next() => match news {
                        Ok(News::Met(peer)) => Some(met(peer)),
                        Ok(News::Event(event)) => {
                            heard(&event);
                            // There may be no subscribers.
                            let _ = told.send(event);
                            continue;
                        }
                        Err(_) => None,
                    },
                };
                let Some(order) = order else { return };
                if running.command(order).await.is_err() {
                    return;
                }
            }
        });
        Ok(Self { orders, news })
    }

    /// Sends a command to the protocol.
    pub(crate) async fn order(&self, order: P::Command) -> Result<(), Stopped> {
        self.orders.send(order).await.map_err(|_| Stopped)
    }

    /// Subscribes to the protocol's events.
    pub(crate) fn news(&self) -> broadcast::Receiver<P::Event> {
        self.news.subscribe()
    }
}
