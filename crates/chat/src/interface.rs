//! The configuration, commands, events and timers of [`Chat`](crate::Chat).

use core::time::Duration;
use std::sync::Arc;

use peerglass_core::{Describe, Fields, Peer};

use crate::files::{Arrived, File, Offer};
use crate::games::View;
use crate::history::{Delivery, Entry};
use crate::hosts::{Hosts, Simulated};
use crate::people::Contact;

/// Timeouts, limits and network settings of a chat peer.
#[derive(Clone, Debug)]
pub struct Config {
    /// The destinations of announcements. On a real network, each handle is the broadcast address
    /// of one interface. In a simulation, this lists all peers.
    pub lan: Vec<Peer>,
    /// The mapping from peers to host addresses and ports.
    pub hosts: Arc<dyn Hosts>,
    /// The interval between presence announcements.
    pub announce: Duration,
    /// The idle timeout after which a peer that signs is considered offline.
    pub silence: Duration,
    /// The idle timeout for peers that do not sign. The RFC has them announce only every 300 s.
    pub long_silence: Duration,
    /// The acknowledgement timeout, before backoff.
    pub retry: Duration,
    /// The number of transmissions before a message is marked as failed, or as waiting if its
    /// recipient signs.
    pub tries: u32,
    /// The maximum time that an undelivered message stays in the outbox.
    pub patience: Duration,
    /// The lifetime of a token, which bounds how long a message can be replayed.
    pub ttl: Duration,
    /// The maximum number of known peers, and of remembered token revocations.
    pub people: usize,
    /// The maximum number of recipients of a post, and of followers.
    pub audience: usize,
    /// The maximum number of members of a group, excluding this peer.
    pub members: usize,
    /// The maximum number of groups that this peer belongs to.
    pub groups: usize,
    /// The maximum number of games. A new game evicts the least recently active one.
    pub games: usize,
    /// The maximum number of concurrent file offers and transfers in each direction.
    pub files: usize,
    /// The maximum size in bytes of a file sent in chunks. It does not apply to files that the
    /// driver (the I/O layer) transfers outside this protocol (`Command::Share`).
    pub file: usize,
    /// The maximum number of history entries.
    pub history: usize,
    /// The maximum number of messages awaiting delivery. A command that sends two, such as the
    /// last move of a game, may exceed it by one. It also bounds the incoming messages that wait
    /// for an invitation to their group.
    pub outbox: usize,
    /// The maximum number of message ids kept for duplicate detection.
    pub seen: usize,
    /// The maximum length of a message's text, in bytes.
    pub text: usize,
    /// The maximum size of this peer's profile picture, in bytes.
    pub picture: usize,
    /// If `true`, this peer only discovers others, and they do not list it as present.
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

/// A request from the local user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Sends a direct message.
    Dm {
        /// The recipient's user id, user name or display name. `#` and a prefix of the key's
        /// fingerprint may follow.
        to: String,
        /// The message text.
        text: String,
    },
    /// Sends a post to the audience that [`Posts`](crate::Posts) selects.
    Post {
        /// The text of the post.
        text: String,
    },
    /// Follows or unfollows a peer's posts.
    Follow {
        /// The peer's name.
        whom: String,
        /// `true` to follow, `false` to unfollow.
        follows: bool,
    },
    /// Likes a post, or withdraws the like.
    Like {
        /// The post's entry number, or an author's name to select their latest post.
        which: String,
        /// `true` to like, `false` to withdraw the like.
        likes: bool,
    },
    /// Creates a group, or adds members to an existing one.
    Invite {
        /// The group's id.
        group: String,
        /// The names of the peers to add.
        names: Vec<String>,
    },
    /// Removes a member from a group, or leaves the group.
    Expel {
        /// The group's id.
        group: String,
        /// The member to remove, or `None` to leave.
        name: Option<String>,
    },
    /// Sends a message to a group.
    Group {
        /// The group's id.
        group: String,
        /// The message text.
        text: String,
    },
    /// Lists the groups that this peer belongs to.
    Groups,
    /// Invites a peer to tic-tac-toe, or makes a move.
    Play {
        /// The opponent's name.
        with: String,
        /// The cell to mark, from 0 (top left) to 8, or `None` to send an invitation.
        at: Option<u8>,
    },
    /// Forfeits a game.
    Forfeit {
        /// The opponent's name.
        with: String,
    },
    /// Offers a file to a peer.
    SendFile {
        /// The recipient's name.
        to: String,
        /// The file name.
        name: String,
        /// The file contents.
        bytes: Arc<[u8]>,
    },
    /// Offers a file or folder that the driver shares.
    Share(Offer),
    /// Accepts a new key for a known contact of the same name.
    Trust {
        /// A name, `#`, and the whole fingerprint of the new key.
        whom: String,
    },
    /// Accepts or declines a file offer.
    Accept {
        /// The offer's entry number or its sender's name. An empty string selects the latest offer.
        which: String,
        /// `true` to accept, `false` to decline.
        is_wanted: bool,
    },
    /// Reports the result of storing a file that [arrived](Event::Arrived) or was fetched.
    Stored {
        /// The file's entry number.
        number: u64,
        /// The file's location on disk, or an error message.
        place: Result<String, String>,
    },
    /// Ends an offer because the content that the driver serves has changed on disk.
    Changed {
        /// See [`Offer::id`].
        id: u64,
    },
    /// Updates this peer's profile. Fields that are `None` keep their value.
    Profile {
        /// The part of the user id before the `@`.
        user: Option<String>,
        /// The display name.
        name: Option<String>,
        /// The status line.
        status: Option<String>,
    },
    /// Sets this peer's profile picture.
    Picture(Picture),
    /// Requests this peer's own profile.
    Me,
    /// Lists all known peers, present or not.
    People,
    /// Searches the history.
    History {
        /// Restricts the results to this peer or group.
        with: Option<String>,
        /// Restricts the results to entries that contain this text, ignoring case.
        word: Option<String>,
        /// The maximum number of results. The latest entries are returned.
        most: usize,
    },
    /// Marks all entries up to and including this one as shown to the user.
    Shown {
        /// The entry's number.
        number: u64,
    },
    /// Announces this peer again, for example after the host joins another network.
    Announce,
    /// Announces that this peer is leaving. The peer can be shut down afterwards.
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

/// A profile picture.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Picture {
    /// The media type, such as `image/png`.
    pub kind: String,
    /// The image data.
    pub bytes: Arc<[u8]>,
}

/// A notification for the local user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A peer became present or changed its profile.
    Here(Contact),
    /// A peer is no longer present.
    Gone(Contact),
    /// A message or action, local or remote, was added to the history.
    Said {
        /// The history entry.
        entry: Entry,
        /// `true` if the entry is repeated after a restart, and may have been shown already.
        is_again: bool,
    },
    /// The delivery state of a message changed.
    Delivery {
        /// The entry's number.
        number: u64,
        /// The recipient's label.
        to: String,
        /// The new state.
        delivery: Delivery,
    },
    /// A peer has a new profile picture.
    Picture {
        /// The peer's label.
        of: String,
        /// The new picture.
        picture: Picture,
    },
    /// This peer's own profile.
    Me(Contact),
    /// All known peers.
    People(Vec<Contact>),
    /// Every group with its members.
    Groups(Vec<(String, Vec<String>)>),
    /// The state of a file transfer.
    File(File),
    /// A file was received in full, and the driver must write it to disk.
    Arrived(Arrived),
    /// A game has changed.
    Game(View),
    /// The results of a history search, oldest first. A group's entries are in causal order.
    History(Vec<Entry>),
    /// A warning for the user, such as a contact's changed key.
    Warning(String),
    /// A command was rejected.
    Refused {
        /// The reason and the remedy.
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

/// The timers of a chat peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timer {
    /// Fires when the next presence announcement is due.
    Announce,
    /// Fires when a peer may have reached its idle timeout.
    Silence,
    /// Fires when an acknowledgement times out.
    Late {
        /// The id of the transmission attempt.
        attempt: u64,
    },
    /// Fires when a file transfer is due for a progress check.
    File {
        /// The file's entry number.
        entry: u64,
    },
    /// Fires when a message has reached its maximum time in the outbox.
    Expired {
        /// The message's entry number.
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
