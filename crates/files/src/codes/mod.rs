//! Short codes that can be spoken, such as `417-ocean-violin`.
//!
//! ```text
//!   share ──▶ issue:  creates a code, and reports each use and each wrong guess
//!   get   ──▶ redeem: exchanges the code for tickets, which are then fetched
//! ```

pub(crate) mod issue;
pub(crate) mod redeem;

use peerglass_node::Ticket;
use peerglass_node::codes::{Item, Parcel};
use peerglass_store::Cid;
use serde::{Deserialize, Serialize};

/// A share, as a code or a listing describes it.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Offer {
    /// The name that the sender chose. It is untrusted.
    pub name: String,
    /// The size in bytes that the sender claims.
    pub bytes: u64,
    /// The ticket with which to fetch it.
    pub ticket: String,
}

impl Offer {
    /// Returns whether the ticket is for `cid`.
    pub(crate) fn is(&self, cid: &Cid) -> bool {
        self.ticket
            .parse::<Ticket>()
            .is_ok_and(|ticket| ticket.cid == *cid)
    }
}

/// Converts offers to their wire form.
pub(crate) fn to_parcel(offers: Vec<Offer>) -> Parcel {
    let item = |Offer {
                    name,
                    bytes,
                    ticket,
                }| Item {
        name,
        bytes,
        ticket,
    };
    Parcel {
        items: offers.into_iter().map(item).collect(),
    }
}

/// Converts offers from their wire form.
pub(crate) fn from_parcel(parcel: Parcel) -> Vec<Offer> {
    let offer = |Item {
                     name,
                     bytes,
                     ticket,
                 }| Offer {
        name,
        bytes,
        ticket,
    };
    parcel.items.into_iter().map(offer).collect()
}
