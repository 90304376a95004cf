//! What a person can ask of [`Chat`](crate::Chat), and what they are told.

use core::time::Duration;
use std::sync::Arc;

use peerglass_core::{Describe, Fields, Peer};

use crate::files::{Arrived, File, Offer};
use crate::games::View;
use crate::history::{Delivery, Entry};
use crate::hosts::{Hosts, Simulated};

/// Parameters.
#[derive(Clone, Debug)]
pub struct Config {
    /// Where an announcement goes. On a real network each handle stands for the broadcast address
    /// of one interface; in a simulation these are all peers.
    pub lan: Vec<Peer>,
    /// On which machines peers are.
    pub hosts: Arc<dyn Hosts>,
    /// A peer says that it is here in these intervals.
    pub announce: Duration,
    /// Who signs and is silent for so long has gone.
    pub silence: Duration,
    /// The same for everybody else: the RFC has them speak every 300 s only.
    pub long_silence: Duration,
    /// So long an acknowledgement is waited for.
    pub retry: Duration,
    /// So often a message is sent before it counts as failed, or as waiting if it is kept.
    pub tries: u32,
    /// So long a message is kept for somebody who is away.
    pub patience: Duration,
    /// So long others can repeat a message before it is refused for its age.
    pub ttl: Duration,
    /// At most so many people are known.
    pub people: usize,
    /// At most so many people get a post.
    pub audience: usize,
    /// At most so many people are in a group beside this peer.
    pub members: usize,
    /// At most so many groups this peer is in.
    pub groups: usize,
    /// At most so many games are played at a time.
    pub games: usize,
    /// At most so many files are offered or moved at a time, in each direction.
    pub files: usize,
    /// The longest file, in bytes.
    pub file: usize,
    /// At most so many things said and done are remembered.
    pub history: usize,
    /// At most so many messages wait to be delivered.
    pub outbox: usize,
    /// At most so many ids of messages are remembered, so that none is shown twice.
    pub seen: usize,
    /// The longest text of one message, in bytes.
    pub text: usize,
    /// The largest picture of oneself, in bytes.
    pub picture: usize,
    /// Whether this peer only looks who is here, without being seen itself.
    pub is_looking: bool,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            lan: Vec::new(),
            hosts: Arc::new(Simulated { each: 1 }),
            announce: Duration::from_secs(30),
            silence: Duration::from_secs(100),
            long_silence: Duration::from_secs(900),
            retry: Duration::from_secs(2),
            tries: 4,
            patience: Duration::from_secs(7 * 24 * 3600),
            ttl: Duration::from_secs(3600),
            people: 1_000,
            audience: 256,
            members: 32,
            groups: 64,
            games: 64,
            files: 16,
            file: 64 << 20,
            history: 10_000,
            outbox: 1_000,
            seen: 20_000,
            text: 2_000,
            picture: 20_480,
            is_looking: false,
        }
    }
}

/// What the person at this peer asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Say something to one person, by any of their names.
    Dm {
        /// To whom.
        to: String,
        /// What.
        text: String,
    },
    /// Say something to the audience that [`Posts`](crate::Posts) selects.
    Post {
        /// What.
        text: String,
    },
    /// Read somebody's posts, or no longer.
    Follow {
        /// Whose.
        whom: String,
        /// Whether from now on or no longer.
        follows: bool,
    },
    /// Like a post, or no longer.
    Like {
        /// The number of its entry, or the name of whose last post it is.
        which: String,
        /// Whether from now on or no longer.
        likes: bool,
    },
    /// Make a group of some people, or add them to it.
    Invite {
        /// The group's id.
        group: String,
        /// Whom.
        names: Vec<String>,
    },
    /// Take somebody out of a group, or leave it.
    Expel {
        /// The group's id.
        group: String,
        /// Whom. `None`: oneself.
        name: Option<String>,
    },
    /// Say something in a group.
    Group {
        /// The group's id.
        group: String,
        /// What.
        text: String,
    },
    /// In which groups is this peer?
    Groups,
    /// Play tic-tac-toe: invite somebody, or make a move.
    Play {
        /// With whom.
        with: String,
        /// Where, from 0 (top left) to 8. `None`: it is an invitation.
        at: Option<u8>,
    },
    /// Give a game up.
    Forfeit {
        /// With whom.
        with: String,
    },
    /// Offer a file to somebody.
    SendFile {
        /// To whom.
        to: String,
        /// Its name.
        name: String,
        /// All of it.
        bytes: Arc<[u8]>,
    },
    /// Offer a file or folder that the driver shares.
    Share(Offer),
    /// Take somebody for the person who was known by this name with another key.
    Trust {
        /// A name, `#`, and the whole fingerprint of the new key.
        whom: String,
    },
    /// Say yes or no to a file that is offered.
    Accept {
        /// The number of its entry, or the name of who offers it. Empty: the last one.
        which: String,
        /// Yes or no.
        is_wanted: bool,
    },
    /// A file that [arrived](Event::Arrived) or was fetched is on disk at this place, or is not.
    Stored {
        /// The number of its entry.
        number: u64,
        /// Where, or why not.
        place: Result<String, String>,
    },
    /// What a driver served has changed on its disk: the offer ends.
    Changed {
        /// See [`Offer::id`].
        id: u64,
    },
    /// Say who one is. What is `None` stays.
    Profile {
        /// The part of the user id before the `@`.
        user: Option<String>,
        /// A name for people.
        name: Option<String>,
        /// A line about oneself.
        status: Option<String>,
    },
    /// Show a picture of oneself.
    Picture(Picture),
    /// Who is one oneself?
    Me,
    /// Who is here, and who else is known?
    People,
    /// What was said?
    History {
        /// Only with this person or in this group.
        with: Option<String>,
        /// Only with this in it.
        word: Option<String>,
        /// At most so much of it, the latest.
        most: usize,
    },
    /// Everything up to this entry was shown.
    Shown {
        /// The entry's number.
        number: u64,
    },
    /// Say again who is here: the machine has joined another network.
    Announce,
    /// Say goodbye. The peer can be ended after this.
    Leave,
}

impl Describe for Command {
    fn name(&self) -> &'static str {
        match self {
            Command::Dm { .. } => "dm",
            Command::Post { .. } => "post",
            Command::Follow { .. } => "follow",
            Command::Like { .. } => "like",
            Command::Invite { .. } => "invite",
            Command::Expel { .. } => "expel",
            Command::Group { .. } => "group",
            Command::Groups => "groups",
            Command::Play { .. } => "play",
            Command::Forfeit { .. } => "forfeit",
            Command::SendFile { .. } => "send_file",
            Command::Share(_) => "share",
            Command::Changed { .. } => "changed",
            Command::Trust { .. } => "trust",
            Command::Accept { .. } => "accept",
            Command::Stored { .. } => "stored",
            Command::Profile { .. } => "profile",
            Command::Picture(_) => "picture",
            Command::Me => "me",
            Command::People => "people",
            Command::History { .. } => "history",
            Command::Shown { .. } => "shown",
            Command::Announce => "announce",
            Command::Leave => "leave",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        match self {
            Command::Dm { to, text } => {
                fields.add("to", to.as_str());
                fields.add("text", text.as_str());
            }
            Command::Shown { number } => fields.add("entry", *number),
            _ => {}
        }
    }
}

/// A picture of somebody.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Picture {
    /// Its type, as in `image/png`.
    pub kind: String,
    /// All of it.
    pub bytes: Arc<[u8]>,
}

/// Somebody, as people are shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contact {
    /// What to type to mean them.
    pub label: String,
    /// Their user id.
    pub user: String,
    /// The name they gave themselves.
    pub name: String,
    /// What they say of themselves.
    pub status: String,
    /// The first digits of their key's [fingerprint](crate::Details::fingerprint). `None`: they do
    /// not sign, and all on the LAN can read what they and this peer say to each other.
    pub key: Option<String>,
    /// Whether they are here now.
    pub is_here: bool,
    /// Whether they read our posts.
    pub follows: bool,
    /// Whether we read theirs.
    pub followed: bool,
}

/// What the person at this peer is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// Somebody is here now, or says something new of themselves.
    Here(Contact),
    /// Somebody has gone.
    Gone(Contact),
    /// Something was said or done, by others or by this peer.
    Said {
        /// What.
        entry: Entry,
        /// Whether it may have been shown before: the peer went down before it knew.
        is_again: bool,
    },
    /// Something came further on its way.
    Delivery {
        /// The entry's number.
        number: u64,
        /// To whom.
        to: String,
        /// How far.
        delivery: Delivery,
    },
    /// Somebody shows a new picture.
    Picture {
        /// Who.
        of: String,
        /// It.
        picture: Picture,
    },
    /// Who one is.
    Me(Contact),
    /// Everybody who is known.
    People(Vec<Contact>),
    /// Every group with its members.
    Groups(Vec<(String, Vec<String>)>),
    /// How it stands with a file.
    File(File),
    /// A file is whole, and has to be put on disk.
    Arrived(Arrived),
    /// A game has changed.
    Game(View),
    /// What was asked of the history, in order.
    History(Vec<Entry>),
    /// Something is odd.
    Warning(String),
    /// A command cannot be carried out.
    Refused {
        /// Why, and what to do.
        why: String,
    },
}

impl Describe for Event {
    fn name(&self) -> &'static str {
        match self {
            Event::Here(_) => "here",
            Event::Gone(_) => "gone",
            Event::Said { .. } => "said",
            Event::Delivery { .. } => "delivery",
            Event::Picture { .. } => "picture",
            Event::Me(_) => "me",
            Event::People(_) => "people",
            Event::Groups(_) => "groups",
            Event::File(_) => "file",
            Event::Arrived(_) => "arrived",
            Event::Game(_) => "game",
            Event::History(_) => "history",
            Event::Warning(_) => "warning",
            Event::Refused { .. } => "refused",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        match self {
            Event::Here(contact) | Event::Gone(contact) | Event::Me(contact) => {
                fields.add("who", contact.label.as_str());
            }
            Event::Said { entry, .. } => {
                fields.add("entry", entry.number);
                fields.add("text", entry.text.as_str());
            }
            Event::Delivery {
                number,
                to,
                delivery,
            } => {
                fields.add("entry", *number);
                fields.add("to", to.as_str());
                fields.add("delivery", delivery.word());
            }
            Event::Picture { of, .. } => fields.add("who", of.as_str()),
            Event::Warning(why) | Event::Refused { why } => fields.add("why", why.as_str()),
            Event::File(File { number, .. }) | Event::Arrived(Arrived { number, .. }) => {
                fields.add("entry", *number);
            }
            Event::People(_) | Event::History(_) | Event::Groups(_) | Event::Game(_) => {}
        }
    }
}

/// When this peer has to do something by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timer {
    /// It says again that it is here.
    Announce,
    /// Somebody may have been silent for too long.
    Silence,
    /// An acknowledgement should have come.
    Late {
        /// Of which attempt.
        attempt: u64,
    },
    /// A file that moves is to be looked at.
    File {
        /// The number of its entry.
        entry: u64,
    },
    /// A message was kept long enough.
    Expired {
        /// Of which entry.
        entry: u64,
    },
}

impl Describe for Timer {
    fn name(&self) -> &'static str {
        match self {
            Timer::Announce => "announce",
            Timer::Silence => "silence",
            Timer::Late { .. } => "late",
            Timer::File { .. } => "file",
            Timer::Expired { .. } => "expired",
        }
    }
}
