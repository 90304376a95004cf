//! Interoperability with other LSNP programs, which differ where the RFC is unspecific.
//!
//! | difference | what this peer does |
//! |---|---|
//! | they read only `KEY: VALUE`, or only `KEY:VALUE` | writes in the style that they last used |
//! | they send from a temporary socket | writes to the standard port |
//! | they display every copy of a DM and acknowledge none | retransmits only after a first ACK |
//!
//! The dialects of file transfer are in `files/`, and discovery by `PEER_DISCOVERY` in `legacy.rs`.

use peerglass_core::{Cx, Peer};

use super::Roster;
use crate::Chat;
use crate::lines::Style;
use crate::message::{Kind, Message};
use crate::people::{Person, Sender, Who};

/// The standard port of LSNP.
const PORT: u16 = 50_999;

/// The acknowledgement behaviour to expect from a receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Acknowledges {
    /// A timeout means loss, so the message is retransmitted.
    Always,
    /// A timeout is inconclusive, and a retransmission might be displayed as a second message.
    Unknown,
    /// There is no acknowledgement to wait for.
    Never,
}

impl Acknowledges {
    pub(crate) fn of(who: &Who, person: &Person, kind: Kind) -> Self {
        match kind {
            _ if who.is_ours() => Self::Always,
            _ if person.is_legacy => Self::Never,
            // The RFC requires acknowledgements and duplicate detection for these two only.
            Kind::Invite | Kind::Move => Self::Always,
            _ if person.acknowledged.contains(&kind) => Self::Always,
            Kind::Dm | Kind::Outcome | Kind::FileOffer => Self::Unknown,
            _ => Self::Never,
        }
    }
}

/// Returns where a peer that sent from `source` may listen, the most likely address first. A peer
/// on the local host is addressed only at `source`: local programs share the standard port, so a
/// datagram to it may reach any of them.
pub(crate) fn endpoints(who: &Who, person: &Person, source: Peer, cx: &Cx<'_, Chat>) -> Vec<Peer> {
    let hosts = &cx.config().hosts;
    let listens_at_source = who.is_ours()
        || person.is_legacy
        || person.listens_on_source_port
        || hosts.is_at(source, &hosts.mine(cx.me(), source));
    let standard = (!listens_at_source).then(|| hosts.with_port(source, PORT));
    let standard = standard.flatten().filter(|standard| *standard != source);
    standard.into_iter().chain([source]).collect()
}

impl Roster {
    /// Sends a message that may arrive twice without harm, to every address where `who` may listen.
    pub(crate) fn send_idempotent(
        &self,
        who: &Who,
        source: Peer,
        mut message: Message,
        cx: &mut Cx<'_, Chat>,
    ) {
        let Some(person) = self.people.get(who) else {
            return;
        };
        message.style = person.style;
        for at in endpoints(who, person, source, cx) {
            self.send_to(who, at, message.clone(), cx);
        }
    }

    pub(crate) fn reply(&self, to: &Sender, message: Message, cx: &mut Cx<'_, Chat>) {
        self.send_idempotent(&to.who, to.from, message, cx);
    }

    /// Repeats an announcement by unicast for programs that may parse only `KEY:VALUE`.
    pub(super) fn announce_without_spaces(&self, kind: Kind, cx: &mut Cx<'_, Chat>) {
        for (who, person) in self.people.iter() {
            let is_needed = match kind {
                Kind::Profile => true,
                // A legacy peer needs no PING: the replies to its own announcements act as
                // keepalives.
                Kind::Ping => !person.is_legacy,
                // Some of these programs ignore a user permanently after a REVOKE.
                _ => false,
            };
            let is_tight = !who.is_ours() && person.style == Style::Tight;
            if let Some(address) = person.address.filter(|_| is_needed && is_tight) {
                let message = self.presence(kind, &self.user_for(address, cx), cx);
                self.send_idempotent(who, address, message, cx);
            }
        }
    }
}
