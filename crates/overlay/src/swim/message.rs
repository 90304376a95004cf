//! SWIM's messages, timers, commands and events.

use core::fmt;

use peerglass_core::{Describe, Fields, Peer};

/// A member's status. Within one incarnation, a later variant overrides an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Status {
    /// The member is considered alive.
    Alive,
    /// The member failed a probe, and can still refute the suspicion.
    Suspect,
    /// The member was declared failed (`Confirm` in the paper).
    Dead,
}

/// A member's state in a membership list. Of two conflicting states, the greater wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Belief {
    /// The incarnation number, which the member increases to refute a suspicion and on restart.
    pub incarnation: u64,
    /// The member's status in that incarnation.
    pub status: Status,
}

/// A membership update.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct News {
    /// The member that the update concerns.
    pub peer: Peer,
    /// The member's new state.
    pub belief: Belief,
}

/// A message between members, with piggybacked membership updates.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Message {
    /// The request or response.
    pub body: Body,
    /// The sender's incarnation. Every message implies that its sender is alive.
    pub incarnation: u64,
    /// The size of the sender's membership list, including dead members.
    pub members: u32,
    /// The piggybacked updates.
    pub news: Vec<News>,
}

/// The request or response that a message carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Body {
    /// Probes the receiver, directly or on behalf of `asker`.
    Ping {
        /// The initiator of an indirect probe, or `None` if the sender is the initiator.
        asker: Option<Peer>,
        /// The initiator's sequence number for the probe.
        number: u32,
    },
    /// Acknowledges a ping, along the reverse path.
    Ack {
        /// The initiator to forward the acknowledgement to, or `None` if that is the receiver.
        asker: Option<Peer>,
        /// The initiator's sequence number for the probe.
        number: u32,
    },
    /// Asks the receiver to probe `target` indirectly (`ping-req` in the paper).
    PingRequest {
        /// The member that did not answer the direct ping.
        target: Peer,
        /// The initiator's sequence number for the probe.
        number: u32,
    },
    /// Requests the membership list, because the sender is new or knows fewer members.
    Join,
    /// The response to `Join`: part of the membership list, carried as the message's updates.
    Members,
}

/// The maximum number of updates accepted in one message, and sent in one [`Body::Members`].
pub const MOST_NEWS: usize = 64;

/// A timer of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// The next period begins.
    Period,
    /// A direct ping has timed out.
    Late {
        /// The initiator's sequence number for the probe.
        number: u32,
    },
    /// A suspicion has timed out. Unless it was refuted, the member is declared dead.
    Verdict {
        /// The suspected member.
        peer: Peer,
        /// The incarnation in which the member was suspected.
        incarnation: u64,
    },
}

/// A request from the local application.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Command {
    /// Joins the group that `contact` belongs to.
    Join {
        /// Any current member of the group.
        contact: Peer,
    },
}

/// A notification to the local application that the membership list has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Event {
    /// A member has joined, or has returned after being declared dead.
    Joined {
        /// The member that joined.
        peer: Peer,
    },
    /// A member is suspected of having failed.
    Suspected {
        /// The suspected member.
        peer: Peer,
    },
    /// A member has refuted a suspicion.
    Cleared {
        /// The member that is considered alive again.
        peer: Peer,
    },
    /// A member was declared dead.
    Failed {
        /// The failed member.
        peer: Peer,
    },
}

impl Belief {
    /// The state of a member that has just joined for the first time.
    pub(super) const NEWCOMER: Self = Self {
        incarnation: 0,
        status: Status::Alive,
    };
}

impl News {
    const fn new(peer: Peer, incarnation: u64, status: Status) -> Self {
        let belief = Belief {
            incarnation,
            status,
        };
        Self { peer, belief }
    }

    pub(super) const fn alive(peer: Peer, incarnation: u64) -> Self {
        Self::new(peer, incarnation, Status::Alive)
    }

    pub(super) const fn suspect(peer: Peer, incarnation: u64) -> Self {
        Self::new(peer, incarnation, Status::Suspect)
    }

    pub(super) const fn dead(peer: Peer, incarnation: u64) -> Self {
        Self::new(peer, incarnation, Status::Dead)
    }
}

impl Describe for Message {
    fn name(&self) -> &'static str {
        match self.body {
            Body::Ping { .. } => "PING",
            Body::Ack { .. } => "ACK",
            Body::PingRequest { .. } => "PING_REQ",
            Body::Join => "JOIN",
            Body::Members => "MEMBERS",
        }
    }
    fn protocol(&self) -> &'static str {
        "swim"
    }
    fn fields(&self, fields: &mut Fields) {
        if let Body::PingRequest { target, .. } = self.body {
            fields.add("target", target);
        }
        if let Body::Ping { number, .. }
        | Body::Ack { number, .. }
        | Body::PingRequest { number, .. } = self.body
        {
            fields.add("number", u64::from(number));
        }
        if let Body::Ping { asker, .. } | Body::Ack { asker, .. } = self.body
            && let Some(asker) = asker
        {
            fields.add("asker", asker);
        }
        fields.add("incarnation", self.incarnation);
        fields.add("members", u64::from(self.members));
        let news: Vec<String> = self.news.iter().map(News::to_string).collect();
        fields.add("news", news.join(", "));
    }
}

impl fmt::Display for News {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Belief {
            incarnation,
            status,
        } = self.belief;
        let status = match status {
            Status::Alive => "alive",
            Status::Suspect => "suspect",
            Status::Dead => "dead",
        };
        write!(f, "{} {status} {incarnation}", self.peer)
    }
}

impl Describe for Timer {
    fn name(&self) -> &'static str {
        match self {
            Timer::Period => "period",
            Timer::Late { .. } => "late",
            Timer::Verdict { .. } => "verdict",
        }
    }
    fn protocol(&self) -> &'static str {
        "swim"
    }
    fn fields(&self, fields: &mut Fields) {
        match self {
            Timer::Period => {}
            Timer::Late { number } => fields.add("number", u64::from(*number)),
            Timer::Verdict { peer, .. } => fields.add("peer", *peer),
        }
    }
}

impl Describe for Command {
    fn name(&self) -> &'static str {
        "join"
    }
    fn protocol(&self) -> &'static str {
        "swim"
    }
    fn fields(&self, fields: &mut Fields) {
        let Command::Join { contact } = self;
        fields.add("peer", *contact);
    }
}

impl Describe for Event {
    fn name(&self) -> &'static str {
        match self {
            Event::Joined { .. } => "joined",
            Event::Suspected { .. } => "suspected",
            Event::Cleared { .. } => "cleared",
            Event::Failed { .. } => "failed",
        }
    }
    fn protocol(&self) -> &'static str {
        "swim"
    }
    fn fields(&self, fields: &mut Fields) {
        let (Event::Joined { peer }
        | Event::Suspected { peer }
        | Event::Cleared { peer }
        | Event::Failed { peer }) = self;
        fields.add("peer", *peer);
    }
}
