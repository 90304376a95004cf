//! Control items: messages between the layers of two [`Endpoint`](crate::endpoint::Endpoint)s.
//!
//! They are encrypted and authenticated like messages, but neither stored nor acknowledged. They
//! may be lost, duplicated, reordered and replayed.

use bytes::Bytes;
use peerglass_core::Cx;

use super::Mail;
use super::pacer::TrafficClass;
use crate::envelope::{Channel, Item};
use crate::headers::Priority;
use crate::keys::PublicKey;
use crate::paths::Path;

/// A control item from a contact.
#[derive(Clone, Debug)]
pub(crate) struct Control {
    pub(crate) from: PublicKey,
    /// The path it arrived on, or `None` if a friend forwarded it.
    pub(crate) path: Option<Path>,
    pub(crate) channel: Channel,
    pub(crate) body: Bytes,
}

impl Mail {
    /// Sends a control item to a contact with normal priority, by the best path or the best private
    /// one. False if there is no path, or no room in the queue of a slow transport.
    pub(crate) fn send_control(
        &mut self,
        to: PublicKey,
        channel: Channel,
        body: Bytes,
        is_private: bool,
        cx: &mut Cx<'_, Self>,
    ) -> bool {
        let item = Item::Control { channel, body };
        if let Some(contact) = self.contacts.get_mut(to).filter(|_| is_private) {
            contact.private_search.expedite_search();
            self.search_private_path(to, cx);
        }
        self.send_once(to, item, Priority::Normal, is_private, cx)
    }

    /// Sends a control item by `path`. False if the queue of a slow transport has no room.
    pub(crate) fn send_control_on(
        &mut self,
        to: PublicKey,
        channel: Channel,
        body: Bytes,
        path: Path,
        traffic_class: impl Into<TrafficClass>,
        cx: &mut Cx<'_, Self>,
    ) -> bool {
        let items = vec![Item::Control { channel, body }];
        self.send_unreliable_as(to, items, path, Some(traffic_class.into()), cx)
    }
}
