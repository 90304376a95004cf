//! The interface of all discovery protocols: a peer joins, announces its items, and finds
//! providers.
//!
//! To find which of a thousand peers has a film, a peer can query all of them (a flood), a central
//! index (a tracker), or successively closer peers (a distributed hash table). Each protocol pays
//! in a different place: per search, per announced item, in maintenance, or in what breaks when a
//! peer fails.
//!
//! ```text
//!                  who has it?                 what does it cost?
//!   Join     ──▶ ┌─────────────┐
//!   Announce ──▶ │  Discovery  │ ──▶ Announced, NotFound
//!   Find     ──▶ └─────────────┘ ──▶ Found, NotFound
//!                  flood, tracker, Kademlia, …
//! ```
//!
//! All protocols accept the same commands, so they can be compared with the same peers, items and
//! random numbers. `labs/discovery.toml` does this.
//!
//! # Adding a discovery protocol
//!
//! It takes one file and one entry (*row*) in the protocol catalog. The file holds the protocol,
//! which uses [`Command`] and [`Event`] and implements [`Discovery`]. The row goes into
//! `peerglass-catalog`: `discovery_row::<Flood>()`. The protocol then has a name in scenario files,
//! a table of parameters, the workloads `announce` and `find`, and the same metrics as the others.
//! [`crate::tracker`] is the shortest example.
//!
//! [`Finds`] is shared by all of them: it tracks pending searches and records their start and end.

use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::codec::Codec;
use peerglass_core::internal::CxExt;
use peerglass_core::{Cx, Describe, Fields, Key, Operation, Peer, Protocol};

/// A protocol by which peers find the providers of an item.
///
/// It must emit a final event for every `Announce` and every `Find`, whatever the result, unless
/// the peer goes down first.
pub trait Discovery:
    Protocol<Config: Clone + Default, Command = Command, Event = Event> + Default
{
    /// The protocol's name in scenarios and records, as one word.
    const NAME: &'static str;

    /// The names of the messages that searches use. All others count as maintenance traffic: joins,
    /// announcements and failure detection.
    const FINDING: &'static [&'static str];

    /// Whether a newcomer needs the contacts of [`Command::Join`].
    const USES_CONTACTS: bool = true;

    /// The fault that makes a Byzantine peer lie about providers. If the message answers a search,
    /// the function makes the given peer its only provider, and returns whether that changed it.
    /// `None` if the protocol does not support this fault.
    #[allow(
        clippy::type_complexity,
        reason = "a name would only hide the signature"
    )]
    #[doc(hidden)]
    const FALSE_HOLDER: Option<fn(&mut Self::Message, Peer) -> bool> = None;

    /// The codec of the protocol's messages.
    type Wire: Codec<Message = Self::Message> + Default + 'static;

    /// Returns the parameters that a scenario can set, by name. None of them may be zero.
    fn parameters(config: &mut Self::Config) -> Vec<(&'static str, Parameter<'_>)>;

    /// Adapts the parameters to the number of simulated peers. The default does nothing.
    fn fit(_config: &mut Self::Config, _peers: u32) {}
}

/// A mutable reference to a parameter's value.
#[derive(Debug)]
pub enum Parameter<'a> {
    /// A count, stored as `u32`.
    Count(&'a mut u32),
    /// A count or size, stored as `usize`.
    Size(&'a mut usize),
    /// A duration.
    Length(&'a mut Duration),
}

/// A request from the local application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Joins the overlay through peers that are believed to be members.
    Join {
        /// The bootstrap peers. The list is empty for the first peer.
        contacts: Vec<Peer>,
    },
    /// Announces this peer as a provider of an item.
    Announce {
        /// A request id of the application's choice, which the resulting event repeats.
        number: u64,
        /// The item's key: the hash of its content or name.
        thing: Key,
    },
    /// Searches for the providers of an item.
    Find {
        /// A request id of the application's choice, which the resulting event repeats.
        number: u64,
        /// The key of the item sought.
        thing: Key,
    },
}

/// A notification to the local application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The announced item can now be found, as far as the protocol can tell.
    Announced {
        /// The id of the `Announce` request.
        number: u64,
    },
    /// A search has found providers.
    Found {
        /// The id of the `Find` request.
        number: u64,
        /// The providers found: at least one.
        holders: Vec<Peer>,
        /// The number of hops to a peer that knew a provider, or 0 if this peer knew one.
        hops: u32,
        /// The number of queries that this peer itself sent.
        asked: u32,
    },
    /// A search has ended without finding a provider, an announcement was not acknowledged in time,
    /// or a request was refused: the peer is at its limit of pending searches or of announced
    /// items. An unacknowledged item is still announced again later.
    NotFound {
        /// The id of the `Find` or `Announce` request.
        number: u64,
        /// The number of queries that this peer itself sent.
        asked: u32,
    },
}

/// The pending searches of one peer, by [`Operation`] number. `T` is the protocol's state for each
/// search.
#[derive(Clone, Debug)]
pub struct Finds<T> {
    /// The number of searches started, which is also the id of the latest.
    begun: u32,
    /// The pending searches, by id.
    open: BTreeMap<u32, Find<T>>,
}

/// A pending search.
#[derive(Clone, Debug)]
pub struct Find<T> {
    /// The application's request id.
    pub number: u64,
    /// The key of the item sought.
    pub thing: Key,
    /// The number of queries that this peer has sent. The protocol updates it.
    pub asked: u32,
    /// The protocol's state for this search.
    pub way: T,
}

impl<T> Default for Finds<T> {
    fn default() -> Self {
        Self {
            begun: 0,
            open: BTreeMap::new(),
        }
    }
}

impl<T> Finds<T> {
    /// Starts a search and returns its id. If `limit` searches are already pending, emits
    /// `NotFound` and returns `None`.
    pub fn begin<P: Discovery>(
        &mut self,
        (number, thing): (u64, Key),
        way: T,
        limit: u32,
        cx: &mut Cx<'_, P>,
    ) -> Option<u32> {
        if self.open.len() >= limit as usize {
            refuse(number, cx);
            return None;
        }
        self.begun = self.begun.wrapping_add(1);
        cx.link_step(operation::<P>(self.begun), |step| {
            step.named("find").with("thing", thing)
        });
        let find = Find {
            number,
            thing,
            asked: 0,
            way,
        };
        self.open.insert(self.begun, find);
        Some(self.begun)
    }

    /// Returns the search `id`, if it is still pending.
    pub fn get_mut(&mut self, id: u32) -> Option<&mut Find<T>> {
        self.open.get_mut(&id)
    }

    /// Ends the search `id` with a `Found` event, if it is still pending.
    pub fn found<P: Discovery>(
        &mut self,
        id: u32,
        holders: Vec<Peer>,
        hops: u32,
        cx: &mut Cx<'_, P>,
    ) {
        let Some(Find { number, asked, .. }) = self.open.remove(&id) else {
            return;
        };
        cx.link_step(operation::<P>(id), |step| {
            let step = step.named("found").with("holders", &holders[..]);
            step.with("hops", hops).with("asked", asked)
        });
        cx.emit(Event::Found {
            number,
            holders,
            hops,
            asked,
        });
    }

    /// Ends the search `id` with a `NotFound` event, if it is still pending.
    pub fn not_found<P: Discovery>(&mut self, id: u32, why: &'static str, cx: &mut Cx<'_, P>) {
        let Some(Find { number, asked, .. }) = self.open.remove(&id) else {
            return;
        };
        cx.link_step(operation::<P>(id), |step| {
            let step = step.named("not_found").with("why", why);
            step.with("asked", asked)
        });
        cx.emit(Event::NotFound { number, asked });
    }

    /// Iterates over the pending searches and their ids, oldest first.
    pub fn iter(&self) -> impl Iterator<Item = (u32, &Find<T>)> {
        self.open.iter().map(|(id, find)| (*id, find))
    }

    /// Drops all pending searches without an event, as after a restart.
    pub fn clear(&mut self) {
        self.open.clear();
    }
}

/// Rejects the request `number` with `NotFound`, because the peer is at a limit.
pub(crate) fn refuse<P: Discovery>(number: u64, cx: &mut Cx<'_, P>) {
    cx.emit(Event::NotFound { number, asked: 0 });
}

/// Returns the operation `number` of protocol `P`, under which steps are recorded. Number 0 is for
/// joining and membership changes.
#[must_use]
pub fn operation<P: Discovery>(number: u32) -> Operation {
    Operation {
        protocol: P::NAME,
        number,
    }
}

impl Describe for Command {
    fn name(&self) -> &'static str {
        match self {
            Command::Join { .. } => "join",
            Command::Announce { .. } => "announce",
            Command::Find { .. } => "find",
        }
    }
    fn fields(&self, fields: &mut Fields) {
        match self {
            Command::Join { contacts } => fields.add("contacts", &contacts[..]),
            Command::Announce { number, thing } | Command::Find { number, thing } => {
                fields.add("number", *number);
                fields.add("thing", *thing);
            }
        }
    }
}

impl Describe for Event {
    fn name(&self) -> &'static str {
        match self {
            Event::Announced { .. } => "announced",
            Event::Found { .. } => "found",
            Event::NotFound { .. } => "not found",
        }
    }
    fn fields(&self, fields: &mut Fields) {
        let (Event::Announced { number }
        | Event::Found { number, .. }
        | Event::NotFound { number, .. }) = self;
        fields.add("number", *number);
        if let Event::Found { holders, hops, .. } = self {
            fields.add("holders", &holders[..]);
            fields.add("hops", *hops);
        }
        if let Event::Found { asked, .. } | Event::NotFound { asked, .. } = self {
            fields.add("asked", *asked);
        }
    }
}
