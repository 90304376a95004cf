//! [`Command`]: inputs to a mesh peer from the radio and the application.

use bytes::Bytes;
use peerglass_core::{Describe, Fields, Peer, Time};

use crate::PeerId;
use crate::radio::Role;

/// An input from the radio or the application.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Command {
    /// A link is ready. Bytes from a link that is not up are ignored.
    LinkUp {
        /// The link. Its handle may be used again after [`Command::LinkDown`].
        link: Peer,
        /// This device's role on the link.
        role: Role,
        /// The maximum size of a write, in bytes.
        limit: usize,
    },
    /// A link has ended.
    LinkDown(Peer),
    /// The radio cannot accept more writes for a link (backpressure). Its writes wait in a bounded
    /// queue until [`Command::Room`].
    Busy(Peer),
    /// A link is writable again.
    Room(Peer),
    /// Sends signed text to every peer.
    Public {
        /// At most [`MAX_PUBLIC_TEXT`](crate::MAX_PUBLIC_TEXT) bytes.
        text: String,
    },
    /// Saves text in the outbox, and sends it encrypted until it is acknowledged or expires.
    Private {
        /// The caller's id for the message, which all events about it carry. The recipient sees it.
        id: u64,
        /// The recipient, who need not be present.
        to: PeerId,
        /// At most [`MAX_PRIVATE_TEXT`](crate::MAX_PRIVATE_TEXT) bytes.
        text: String,
    },
    /// Sends a read receipt, once.
    MarkRead {
        /// The author of the message.
        to: PeerId,
        /// The id in its [`Event::Private`](crate::Event::Private).
        id: String,
    },
    /// Sends an encrypted datagram to another Peerglass peer. It may be lost.
    Frame {
        /// The recipient.
        to: PeerId,
        /// At most [`MAX_FRAME`](crate::MAX_FRAME) bytes.
        frame: Bytes,
    },
    /// Changes the nickname and announces it.
    Rename(String),
    /// Sets the Unix time, for a driver whose monotonic clock has drifted from it.
    SetClock(Time),
    /// Tells the mesh that this peer is leaving. The driver stops afterwards.
    Leave,
}

impl Describe for Command {
    fn name(&self) -> &'static str {
        match self {
            Self::LinkUp { .. } => "link_up",
            Self::LinkDown(_) => "link_down",
            Self::Busy(_) => "busy",
            Self::Room(_) => "room",
            Self::Public { .. } => "public",
            Self::Private { .. } => "private",
            Self::MarkRead { .. } => "mark_read",
            Self::Frame { .. } => "frame",
            Self::Rename(_) => "rename",
            Self::SetClock(_) => "set_clock",
            Self::Leave => "leave",
        }
    }

    // Private contents stay out of the records.
    fn fields(&self, fields: &mut Fields) {
        match self {
            Self::LinkUp { link, limit, .. } => {
                fields.add("peer", *link);
                fields.add("limit", *limit);
            }
            Self::LinkDown(link) | Self::Busy(link) | Self::Room(link) => fields.add("peer", *link),
            Self::Public { text } | Self::Rename(text) => fields.add("text", text.as_str()),
            Self::Private { id, to, .. } => {
                fields.add("id", *id);
                fields.add("to", to.to_string());
            }
            Self::MarkRead { to, .. } | Self::Frame { to, .. } => fields.add("to", to.to_string()),
            Self::SetClock(time) => fields.add("time", *time),
            Self::Leave => {}
        }
    }

    fn protocol(&self) -> &'static str {
        "mesh"
    }
}
