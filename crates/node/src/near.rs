//! [`Near`]: the shares that nearby peers list, and those that this node lists for them.
//!
//! The protocol is [`peerglass_offers::listing`]. It queries the connected peers, which on the
//! `lan` network are those discovered by mDNS.

use std::time::Duration;

use peerglass_offers::listing::{Command, Event, Wire};
use peerglass_offers::{Listing, Parcel};
use tokio::sync::broadcast::error::RecvError;

use crate::desk::Desk;
use crate::error::{RunError, Stopped};
use crate::node::{Node, PeerInfo};

/// What is offered around. Clones are handles to the same; when the last is dropped, this node offers
/// nothing any more.
#[derive(Clone, Debug)]
pub struct Near {
    node: Node,
    desk: Desk<Listing>,
}

/// What somebody offers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    /// Who.
    pub peer: PeerInfo,
    /// What they call their machine. It is a stranger's text.
    pub host: String,
    /// What there is.
    pub parcel: Parcel,
}

impl Node {
    /// Begins to look around, and to be seen if there is something to offer. Once is enough: the
    /// result can be cloned.
    pub async fn near(&self) -> Result<Near, RunError> {
        let met = |peer| Command::Met { peer };
        Ok(Near {
            node: self.clone(),
            desk: Desk::open(self, Wire, met, |_| {}).await?,
        })
    }
}

impl Near {
    /// Offers this to everybody around, and nothing else any more.
    pub async fn offer(&self, host: String, parcel: Parcel) -> Result<(), Stopped> {
        self.desk.order(Command::Offer { host, parcel }).await
    }

    /// Asks everybody around, for so long. `seen` is told of each who offers something. Returns how many
    /// were asked.
    pub async fn look(
        &self,
        patience: Duration,
        mut seen: impl FnMut(Seen),
    ) -> Result<u32, Stopped> {
        let mut news = self.desk.news();
        self.desk.order(Command::Look { patience }).await?;
        loop {
            match news.recv().await {
                Ok(Event::Seen { peer, host, parcel }) => {
                    if let Some(peer) = self.node.peer(peer).await? {
                        seen(Seen { peer, host, parcel });
                    }
                }
                Ok(Event::Over { asked }) => return Ok(asked),
                Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return Err(Stopped),
            }
        }
    }
}
