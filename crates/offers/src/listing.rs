//! [`Listing`]: the shares that nearby peers offer to everyone.
//!
//! A share is disclosed only if its owner lists it; any peer that asks then receives names, sizes
//! and tickets. Listings are neither forwarded nor cached, so they are always current.
//!
//! ```text
//!   A ── LOOK ──▶ all nearby peers
//!   B ── HERE "anna's laptop": holiday.mp4, 1.2 GB ──▶ A       B offers something
//!                                                              C lists nothing: no response
//! ```

use core::time::Duration;

use peerglass_core::codec::Codec;
use peerglass_core::layout::{Format, Holds, Kind, Known};
use peerglass_core::wire::{Directory, FieldReader, WireError, put_bytes_field, put_varint_field};
use peerglass_core::{Cx, Describe, Fields, Peer, Protocol};

use crate::Parcel;
use crate::neighbours::Neighbours;
use crate::parcel::{ITEM, LONGEST_NAME, text};

/// The protocol's name in records and streams.
pub const NAME: &str = "listing";

/// Protocol parameters, shared by all peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The number of most recently met peers that are remembered.
    pub neighbours: u32,
}

impl Default for Config {
    fn default() -> Self {
        Self { neighbours: 1024 }
    }
}

/// The listing state of one peer.
#[derive(Clone, Debug, Default)]
pub struct Listing {
    neighbours: Neighbours,
    /// This peer's host name and listed shares.
    offered: Option<(String, Parcel)>,
    /// The id of the running query (a *look*).
    query: Option<u32>,
    /// The number of queries so far, which is the id of the latest.
    queries: u32,
}

/// A command from the local application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Reports a peer that also runs this protocol.
    Met {
        /// The discovered peer.
        peer: Peer,
    },
    /// Replaces the shares that are listed to any peer that asks.
    Offer {
        /// The display name of this machine.
        host: String,
        /// The shares to list. If it is empty, queries get no response.
        parcel: Parcel,
    },
    /// Queries all neighbours for their listings, including those discovered during the query.
    Look {
        /// The duration of the query.
        patience: Duration,
    },
}

/// An event for the local application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A peer responded with its listing.
    Seen {
        /// The responding peer.
        peer: Peer,
        /// The display name that the peer reports.
        host: String,
        /// The listed shares.
        parcel: Parcel,
    },
    /// The query has ended.
    Over {
        /// The number of neighbours at the end of the query.
        asked: u32,
    },
}

/// A message of the listing protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// Requests the receiver's listing.
    Look,
    /// Responds with the sender's listing.
    Here {
        /// The display name of the sender's machine.
        host: String,
        /// The listed shares.
        parcel: Parcel,
    },
}

/// The timers of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timer {
    /// Fires when a query ends.
    Over {
        /// The query's id.
        look: u32,
    },
}

impl Protocol for Listing {
    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn start(&mut self, _: &mut Cx<'_, Self>) {}

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        match (message, &self.offered) {
            (Message::Look, Some((host, parcel))) => {
                let host = host.clone();
                let parcel = parcel.clone();
                cx.send(from, Message::Here { host, parcel });
            }
            (Message::Look, None) => {}
            (Message::Here { host, parcel }, _) => {
                // Ignore unsolicited listings.
                if self.query.is_some() && self.neighbours.contains(from) {
                    let peer = from;
                    cx.emit(Event::Seen { peer, host, parcel });
                }
            }
        }
    }

    fn on_timer(&mut self, Timer::Over { look }: Timer, cx: &mut Cx<'_, Self>) {
        if self.query.take_if(|running| *running == look).is_some() {
            let asked = self.neighbours.iter().len() as u32;
            cx.emit(Event::Over { asked });
        }
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_, Self>) {
        match command {
            Command::Met { peer } => {
                if self.neighbours.insert(peer, cx.config().neighbours) && self.query.is_some() {
                    cx.send(peer, Message::Look);
                }
            }
            Command::Offer { host, parcel } => {
                let has_items = !parcel.items.is_empty();
                self.offered = has_items.then_some((host, parcel));
            }
            Command::Look { patience } => {
                self.queries += 1;
                self.query = Some(self.queries);
                cx.wake_in(patience, Timer::Over { look: self.queries });
                for peer in self.neighbours.iter() {
                    cx.send(peer, Message::Look);
                }
            }
        }
    }

    fn on_unreachable(&mut self, peer: Peer, _: &mut Cx<'_, Self>) {
        self.neighbours.remove(peer);
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.neighbours.iter().for_each(visit);
    }
}

impl Describe for Command {
    fn name(&self) -> &'static str {
        match self {
            Command::Met { .. } => "met",
            Command::Offer { .. } => "offer",
            Command::Look { .. } => "look",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        match self {
            Command::Met { peer } => fields.add("peer", *peer),
            Command::Offer { parcel, .. } => fields.add("items", parcel.items.len()),
            Command::Look { patience } => fields.add("patience", *patience),
        }
    }
}

impl Describe for Event {
    fn name(&self) -> &'static str {
        match self {
            Event::Seen { .. } => "seen",
            Event::Over { .. } => "over",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        match self {
            Event::Seen { peer, parcel, .. } => {
                fields.add("peer", *peer);
                fields.add("items", parcel.items.len());
            }
            Event::Over { asked } => fields.add("asked", *asked),
        }
    }
}

impl Describe for Message {
    fn name(&self) -> &'static str {
        match self {
            Message::Look => "LOOK",
            Message::Here { .. } => "HERE",
        }
    }

    fn protocol(&self) -> &'static str {
        NAME
    }

    fn fields(&self, fields: &mut Fields) {
        if let Message::Here { parcel, .. } = self {
            fields.add("items", parcel.items.len());
        }
    }
}

impl Describe for Timer {
    fn name(&self) -> &'static str {
        "over"
    }
}

/// The codec of [`Message`]: protobuf fields.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wire;

static FORMATS: &[(&str, &Format)] = &[(NAME, &FORMAT)];

static FORMAT: Format = Format(&[
    Known(1, "kind", Holds::Choice(&["LOOK", "HERE"])),
    Known(2, "host", Holds::Bytes(Kind::Plain)),
    Known(3, "item", Holds::Message(&ITEM)),
]);

impl Codec for Wire {
    type Message = Message;

    fn name(&self) -> &'static str {
        NAME
    }

    fn formats(&self) -> &'static [(&'static str, &'static Format)] {
        FORMATS
    }

    fn encode(&self, message: &Message, _: &dyn Directory, out: &mut Vec<u8>) {
        match message {
            Message::Look => put_varint_field(out, 1, 0),
            Message::Here { host, parcel } => {
                put_varint_field(out, 1, 1);
                put_bytes_field(out, 2, host.as_bytes());
                parcel.put(out, 3);
            }
        }
    }

    fn decode(&self, body: &[u8], _: &mut dyn Directory) -> Result<Message, WireError> {
        let mut kind = None;
        let mut host = String::new();
        let mut parcel = Parcel::default();
        let mut fields = FieldReader::new(body);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => kind = Some(value.varint()?),
                2 => host = text(value.bytes()?, LONGEST_NAME)?,
                3 => parcel.add(value.bytes()?)?,
                _ => {}
            }
        }
        match kind {
            Some(0) => Ok(Message::Look),
            Some(1) => Ok(Message::Here { host, parcel }),
            _ => Err(WireError::Invalid("the message kind is missing or unknown")),
        }
    }
}

#[cfg(test)]
mod tests {
    use peerglass_core::codec::SimulatedPeers;
    use peerglass_core::{Effect, PeerKeys, Rng, Time};

    use super::*;
    use crate::Item;

    fn parcel() -> Parcel {
        let item = Item {
            name: "holiday.mp4".to_owned(),
            bytes: 1,
            ticket: "pg1".to_owned(),
        };
        Parcel { items: vec![item] }
    }

    /// Runs `call` and returns its effects.
    fn effects_of(
        listing: &mut Listing,
        call: impl FnOnce(&mut Listing, &mut Cx<'_, Listing>),
    ) -> Vec<Effect<Listing>> {
        let mut effects = Vec::new();
        let mut rng = Rng::new(1);
        let config = Config::default();
        let known = PeerKeys::derived(1);
        let mut cx = Cx::new(Time::ZERO, Peer(0), &config, known, &mut rng, &mut effects);
        call(listing, &mut cx);
        effects
    }

    #[test]
    fn only_a_peer_with_listed_shares_responds() {
        let mut listing = Listing::default();
        let asked = |listing: &mut Listing| {
            effects_of(listing, |one, cx| {
                one.on_message(Peer(1), Message::Look, cx)
            })
        };
        assert!(asked(&mut listing).is_empty());
        let offer = |parcel| Command::Offer {
            host: "anna".to_owned(),
            parcel,
        };
        effects_of(&mut listing, |one, cx| one.on_command(offer(parcel()), cx));
        std::assert_matches!(&asked(&mut listing)[..],
            [Effect::Send { to: Peer(1), message: Message::Here { host, .. } }] if host == "anna");
        effects_of(&mut listing, |one, cx| {
            one.on_command(offer(Parcel::default()), cx);
        });
        assert!(asked(&mut listing).is_empty());
    }

    #[test]
    fn newcomers_are_queried_and_responses_count_only_during_a_query() {
        let mut listing = Listing::default();
        let here = || Message::Here {
            host: "anna".to_owned(),
            parcel: parcel(),
        };
        let met = |listing: &mut Listing, peer| {
            effects_of(listing, |one, cx| one.on_command(Command::Met { peer }, cx)).len()
        };
        let receive = |listing: &mut Listing, from| {
            effects_of(listing, |one, cx| one.on_message(from, here(), cx)).len()
        };
        assert_eq!(met(&mut listing, Peer(1)), 0);
        assert_eq!(receive(&mut listing, Peer(1)), 0);
        let look = Command::Look {
            patience: Duration::from_secs(1),
        };
        assert_eq!(
            effects_of(&mut listing, |one, cx| one.on_command(look, cx)).len(),
            2
        );
        assert_eq!(met(&mut listing, Peer(2)), 1);
        assert_eq!(
            [1, 2, 3].map(|peer| receive(&mut listing, Peer(peer))),
            [1, 1, 0]
        );
        let over = effects_of(&mut listing, |one, cx| {
            one.on_timer(Timer::Over { look: 1 }, cx)
        });
        std::assert_matches!(&over[..],
            [Effect::Event(event)] if **event == Event::Over { asked: 2 });
        assert_eq!(receive(&mut listing, Peer(1)), 0);
    }

    #[test]
    fn every_message_survives_a_round_trip() {
        let here = Message::Here {
            host: "anna".to_owned(),
            parcel: parcel(),
        };
        for message in [Message::Look, here] {
            let mut bytes = Vec::new();
            Wire.encode(&message, &SimulatedPeers::default(), &mut bytes);
            let read = Wire.decode(&bytes, &mut SimulatedPeers::default());
            assert_eq!(read, Ok(message));
        }
        assert!(Wire.decode(&[], &mut SimulatedPeers::default()).is_err());
    }
}
