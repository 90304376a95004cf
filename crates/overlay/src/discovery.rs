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
//!   Announce ──▶ │  Discovery  │ ──▶ Announced
//!   Find     ──▶ └─────────────┘ ──▶ Found, NotFound
//!                  flood, tracker, Kademlia, …
//! ```
//!
//! All protocols accept the same commands, so they can be compared with the same peers, items and
//! random numbers. `labs/discovery.toml` does this.
//!
//! # Adding a discovery protocol
//!
//! It takes one file and one row. The file holds the protocol, which uses [`Command`] and [`Event`]
//! and implements [`Discovery`]. The row goes into `peerglass-catalog`: `discovery_row::<Flood>()`.
//! The protocol then has a name in scenario files, a table of parameters, the workloads `announce`
//! and `find`, and the same metrics as the others. [`crate::tracker`] is the shortest example.
//!
//! [`Finds`] is shared by all of them: it tracks pending searches and records their start and end.

use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::codec::Codec;
use peerglass_core::{Cx, Describe, Fields, Key, Operation, Peer, Protocol};

/// A way for peers to find who has something.
///
/// It must tell the end of every `Announce` and of every `Find`, however it ends, unless the peer
/// goes down before.
pub trait Discovery:
    Protocol<Config: Clone + Default, Command = Command, Event = Event> + Default
{
    /// What scenarios call it, and records its operations: one word.
    const NAME: &'static str;

    /// The names of the messages that searches are made of. Whatever else is sent is upkeep:
    /// joining, announcing, noticing who has gone.
    const FINDING: &'static [&'static str];

    /// Whether a newcomer needs the contacts of [`Command::Join`].
    const USES_CONTACTS: bool = true;

    /// How a Byzantine peer lies about providers: if the message answers a search, makes it name
    /// the given peer as the only holder and returns true. `None`: the protocol has no such lie.
    #[allow(
        clippy::type_complexity,
        reason = "a name would only hide the signature"
    )]
    #[doc(hidden)]
    const FALSE_HOLDER: Option<fn(&mut Self::Message, Peer) -> bool> = None;

    /// What its messages are on the wire.
    type Wire: Codec<Message = Self::Message> + Default + 'static;

    /// The parameters that people may set, by their names. None of them may be zero.
    fn parameters(config: &mut Self::Config) -> Vec<(&'static str, Parameter<'_>)>;

    /// Fits the parameters to a simulation of so many peers. Most ways do not care.
    fn fit(_config: &mut Self::Config, _peers: u32) {}
}

/// A parameter, to be read or set.
#[derive(Debug)]
pub enum Parameter<'a> {
    /// So many.
    Count(&'a mut u32),
    /// The same, where memory is counted.
    Size(&'a mut usize),
    /// So long.
    Length(&'a mut Duration),
}

/// What the local application asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Come in. These are there already, as far as anybody knows.
    Join {
        /// A few others; nobody for the very first.
        contacts: Vec<Peer>,
    },
    /// Let others find this here, from now on.
    Announce {
        /// What the application calls this request.
        number: u64,
        /// What the thing is called: the hash of its content or name.
        thing: Key,
    },
    /// Who has this?
    Find {
        /// What the application calls this request.
        number: u64,
        /// What the thing is called.
        thing: Key,
    },
}

/// What the local application is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// Others can find it from now on, as far as this way can tell.
    Announced {
        /// Of which request.
        number: u64,
    },
    /// Somebody has it.
    Found {
        /// Of which request.
        number: u64,
        /// Who: one at least.
        holders: Vec<Peer>,
        /// How many peers the question had to pass to come to one that knew. 0: this one knew.
        hops: u32,
        /// So many questions this peer asked itself.
        asked: u32,
    },
    /// Nobody was found in time who has it.
    NotFound {
        /// Of which request.
        number: u64,
        /// So many questions this peer asked itself.
        asked: u32,
    },
}

/// The searches of one peer that are under way, by the numbers of their [`Operation`]s; `T` is what
/// the way wants to remember of each.
#[derive(Clone, Debug)]
pub struct Finds<T> {
    begun: u32,
    open: BTreeMap<u32, Find<T>>,
}

/// A search that is under way.
#[derive(Clone, Debug)]
pub struct Find<T> {
    /// What the application calls it.
    pub number: u64,
    /// What is looked for.
    pub thing: Key,
    /// How many questions this peer asked for it. The way counts them.
    pub asked: u32,
    /// What the way remembers of it.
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
    /// Begins a search and gives its number. If `most` are under way already, this one ends at
    /// once, and nothing was found.
    pub fn begin<P: Discovery>(
        &mut self,
        (number, thing): (u64, Key),
        way: T,
        most: u32,
        cx: &mut Cx<'_, P>,
    ) -> Option<u32> {
        if self.open.len() >= most as usize {
            cx.emit(Event::NotFound { number, asked: 0 });
            return None;
        }
        self.begun = self.begun.wrapping_add(1);
        cx.step(operation::<P>(self.begun), |step| {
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

    /// A search, if it is still under way.
    pub fn get_mut(&mut self, id: u32) -> Option<&mut Find<T>> {
        self.open.get_mut(&id)
    }

    /// Ends a search well, if it is still under way.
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
        cx.step(operation::<P>(id), |step| {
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

    /// Ends a search in vain, if it is still under way.
    pub fn not_found<P: Discovery>(&mut self, id: u32, why: &'static str, cx: &mut Cx<'_, P>) {
        let Some(Find { number, asked, .. }) = self.open.remove(&id) else {
            return;
        };
        cx.step(operation::<P>(id), |step| {
            let step = step.named("not_found").with("why", why);
            step.with("asked", asked)
        });
        cx.emit(Event::NotFound { number, asked });
    }

    /// All of them, in the order in which they began.
    pub fn iter(&self) -> impl Iterator<Item = (u32, &Find<T>)> {
        self.open.iter().map(|(id, find)| (*id, find))
    }

    /// Forgets all, as a peer does that was down meanwhile.
    pub fn clear(&mut self) {
        self.open.clear();
    }
}

/// The operation of a way with this number: its steps can be followed. 0 is for joining and for
/// telling who comes in and goes.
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
