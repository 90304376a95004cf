//! Formats the messenger's events, as lines for people or objects for scripts.

use std::collections::BTreeSet;

use chrono::Local;
use peerglass_chat::board::Standing;
use peerglass_chat::{Contact, Details, Entry, Event, File, Progress, View, What};
use peerglass_core::plain::one_line;
use peerglass_net::chat::{Invitation, Lan, Notice};
use peerglass_node::Reach;
use serde::Serialize;

use crate::failure::Failure;

use super::lines::{format_history, format_new};
use super::messenger::Messenger;
use super::question::Question;
use super::screen::Screen;

#[derive(Serialize)]
#[serde(tag = "event", rename_all = "lowercase")]
enum Shown<'a> {
    Here(Person<'a>),
    Gone(Person<'a>),
    Said(Said<'a>),
    Delivery {
        entry: u64,
        to: &'a str,
        state: &'static str,
        /// The friend who stores the message for its receiver.
        #[serde(skip_serializing_if = "Option::is_none")]
        held_by: Option<String>,
    },
    Read {
        entry: u64,
        by: &'a str,
    },
    People {
        people: Vec<Person<'a>>,
    },
    Me(Person<'a>),
    Groups {
        groups: Vec<Group<'a>>,
    },
    File {
        entry: u64,
        with: &'a str,
        name: &'a str,
        bytes: u64,
        /// Whether this user is the sender.
        mine: bool,
        state: &'static str,
        /// The file's location, or the reason for the failure.
        detail: Option<&'a str>,
    },
    Game {
        with: &'a str,
        /// `X` or `O`.
        you: String,
        /// The tic-tac-toe board as three lines of three cells. An empty cell shows its number.
        board: String,
        turn: bool,
        over: bool,
    },
    Picture {
        of: &'a str,
        path: &'a str,
    },
    History {
        entries: Vec<Said<'a>>,
    },
    Invitation {
        /// The invitation as a token to paste.
        word: String,
    },
    Question {
        /// The meaning of the next line: `recipient` or `text`.
        asks: &'static str,
    },
    Warning {
        why: &'a str,
    },
    Refused {
        why: &'a str,
    },
    Datagram {
        /// `sent`, `received` or `dropped`.
        way: &'static str,
        address: String,
        text: String,
    },
}

#[derive(Serialize)]
struct Person<'a> {
    /// The name that selects this contact in commands.
    who: &'a str,
    /// The user id.
    user: &'a str,
    name: &'a str,
    status: &'a str,
    /// A few characters of the user's signing key.
    key: Option<&'a str>,
    /// The full fingerprint of 32 characters.
    fingerprint: Option<String>,
    blocked: bool,
    here: bool,
    /// Whether the contact follows this peer.
    follows: bool,
    /// Whether this peer follows the contact.
    followed: bool,
}

#[derive(Serialize)]
struct Group<'a> {
    group: &'a str,
    members: &'a [String],
}

#[derive(Serialize)]
struct Said<'a> {
    entry: u64,
    /// The time of writing, in Unix seconds.
    at: u64,
    what: &'static str,
    /// `null`: you.
    from: Option<&'a str>,
    to: Option<&'a str>,
    group: Option<&'a str>,
    text: &'a str,
    signed: bool,
    /// Whether it was encrypted.
    sealed: bool,
    /// Whether it may already have been shown in an earlier run.
    again: bool,
    /// The delivery state for each recipient.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    delivery: Vec<&'static str>,
}

impl<'a> Person<'a> {
    fn of(contact: &'a Contact, chat: &Messenger) -> Self {
        let Details {
            fingerprint,
            is_blocked,
            ..
        } = chat.details(contact);
        Self {
            who: &contact.label,
            user: &contact.user,
            name: &contact.name,
            status: &contact.status,
            key: contact.key.as_deref(),
            fingerprint,
            blocked: is_blocked,
            here: contact.is_here,
            follows: contact.follows,
            followed: contact.followed,
        }
    }
}

impl<'a> Said<'a> {
    fn of(entry: &'a Entry, again: bool) -> Self {
        let is_mine = entry.from.is_none();
        Self {
            entry: entry.number,
            at: entry.at,
            what: entry.what.word(),
            from: (!is_mine).then_some(&*entry.name),
            to: is_mine.then_some(&*entry.name),
            group: entry.group.as_deref(),
            text: &entry.text,
            signed: entry.from.as_ref().is_none_or(|who| who.is_ours()),
            sealed: entry.is_sealed,
            again,
            delivery: entry.to.values().map(|delivery| delivery.word()).collect(),
        }
    }
}

/// Shows a notice.
pub(super) fn show(notice: &Notice, chat: &Messenger, screen: &mut Screen) -> Result<(), Failure> {
    match notice {
        Notice::Event(event) => show_event(event, chat, screen),
        Notice::Picture { of, path } => show_picture(of, &path.display().to_string(), screen),
        Notice::Invitation(invitation) => show_invitation(invitation, chat, screen),
        Notice::Sent { to, message } => datagram("sent", to, message, screen),
        Notice::Received { from, message, .. } => datagram("received", from, message, screen),
        Notice::Dropped { from, why } => {
            let address = one_line(from.as_deref().unwrap_or_default()).to_string();
            let text = format!("DROP ! {address} {}", one_line(why));
            let shown = Shown::Datagram {
                way: "dropped",
                address,
                text: why.clone(),
            };
            screen.item(&shown, text)
        }
    }
}

fn datagram(
    way: &'static str,
    address: &str,
    message: &peerglass_chat::Message,
    screen: &mut Screen,
) -> Result<(), Failure> {
    let all = String::from_utf8_lossy(&message.encode()).into_owned();
    let mark = if way == "sent" { "SEND >" } else { "RECV <" };
    let line = format!(
        "{mark} {address} {}",
        one_line(all.trim_end().replace('\n', " | "))
    );
    let shown = Shown::Datagram {
        way,
        address: address.to_owned(),
        text: all,
    };
    screen.item(&shown, line)
}

/// Shows the invitation, and from where it can be used.
fn show_invitation(
    invitation: &Invitation,
    chat: &Messenger,
    screen: &mut Screen,
) -> Result<(), Failure> {
    let word = invitation.to_string();
    // The addresses in the inviter's signed contact record.
    let hints = invitation.card().map_or(&[][..], |card| &card.hints);
    let is_mesh = !hints.is_empty() && hints.iter().all(|hint| hint.carrier == "ble");
    // Only libp2p traverses NATs.
    let may_traverse = (chat.lan()).is_some_and(|lan| lan.node().is_some() && !lan.is_concealed());
    let scope = match invitation.reach() {
        _ if is_mesh => "\nIt works within reach of your Bluetooth mesh.",
        Reach::Everybody => "",
        Reach::Network if !may_traverse => "\nIt works from all networks that can reach this one.",
        Reach::Network => {
            "\nIt works from all networks that can reach this one. From the Internet it needs NAT \
             traversal: start with --relay, or with --upnp unless you use --no-lan. Or both of \
             you start with --transports anywhere."
        }
        Reach::Nobody => {
            "\nIt has no address that other machines can reach. Behind a covert listener, your \
             friend also needs a line from ACCESS."
        }
        Reach::Machine => "\nIt has no address that other machines can reach.",
    };
    let text = format!("A friend who is not on this LAN types there:\nMEET {word}{scope}");
    screen.item(&Shown::Invitation { word }, text)
}

/// Shows a read receipt.
pub(super) fn show_read(entry: u64, by: &str, screen: &mut Screen) -> Result<(), Failure> {
    let text = format!("  read by {}", one_line(by));
    screen.item(&Shown::Read { entry, by }, text)
}

/// Asks for a missing part of a command.
pub(super) fn show_question(
    question: &Question,
    here: &BTreeSet<String>,
    screen: &mut Screen,
) -> Result<(), Failure> {
    let (asks, text) = match question {
        Question::Recipient if here.is_empty() => ("recipient", "to whom?".to_owned()),
        Question::Recipient => {
            let here: Vec<&str> = here.iter().map(String::as_str).collect();
            ("recipient", format!("to whom? Here: {}.", here.join(", ")))
        }
        Question::Message { to } => ("text", format!("your message to {to}?")),
        Question::Post => ("text", "your post?".to_owned()),
    };
    let text = format!("{} An empty line cancels.", one_line(text));
    screen.item(&Shown::Question { asks }, text)
}

fn show_entry(entry: &Entry, is_again: bool, screen: &mut Screen) -> Result<(), Failure> {
    let shown = Shown::Said(Said::of(entry, is_again));
    let line = format_new(entry, &Local::now());
    match (&entry.from, entry.what) {
        (Some(_), What::Dm) => screen.alert(&shown, line),
        (None, What::Deed) if entry.group.is_some() => screen.item(&shown, line),
        // The typed line is already on the screen, and its delivery is reported separately.
        (None, _) if !screen.output.json && !entry.to.is_empty() => Ok(()),
        _ => screen.item(&shown, line),
    }
}

fn show_me(contact: &Contact, chat: &Messenger, screen: &mut Screen) -> Result<(), Failure> {
    let user = one_line(&contact.user);
    let key = chat.fingerprint();
    let text = format!("you are {user}{}, key {key}", about(contact));
    let me = Person {
        fingerprint: Some(key),
        blocked: false,
        ..Person::of(contact, chat)
    };
    screen.item(&Shown::Me(me), text)
}

fn show_event(event: &Event, chat: &Messenger, screen: &mut Screen) -> Result<(), Failure> {
    match event {
        Event::Here(contact) => {
            let line = format!("* {} is here{}", one_line(&contact.label), about(contact));
            // A profile that follows the first datagram often repeats this event with the same
            // line, which is shown only once.
            let before = screen.arrivals.insert(identity(contact), line.clone());
            if before.as_ref() == Some(&line) && !screen.output.json {
                return Ok(());
            }
            screen.item(&Shown::Here(Person::of(contact, chat)), line)
        }
        Event::Gone(contact) => {
            screen.arrivals.remove(&identity(contact));
            let person = Person::of(contact, chat);
            if person.blocked && !screen.output.json {
                return Ok(());
            }
            let line = format!("* {} has gone", one_line(&contact.label));
            screen.item(&Shown::Gone(person), line)
        }
        Event::Said { entry, is_again } => show_entry(entry, *is_again, screen),
        Event::Delivery {
            number,
            to,
            delivery,
        } => {
            let shown = Shown::Delivery {
                entry: *number,
                to,
                state: delivery.word(),
                held_by: chat.holder(*number, to),
            };
            // Without `--json`, `Deliveries` summarizes these events.
            if screen.output.json {
                screen.item(&shown, "")?;
            }
            Ok(())
        }
        Event::People(all) => {
            let people: Vec<Person<'_>> = all.iter().map(|one| Person::of(one, chat)).collect();
            let text = list(all, &people);
            screen.item(&Shown::People { people }, text)
        }
        Event::Me(contact) => show_me(contact, chat, screen),
        Event::Groups(all) => show_groups(all, screen),
        Event::File(file) => show_file(file, chat, screen),
        Event::Game(game) => show_game(game, screen),
        // These are reported only after they have been written to disk.
        Event::Arrived(_) | Event::Picture { .. } => Ok(()),
        Event::History(all) => {
            let entries = all.iter().map(|entry| Said::of(entry, true)).collect();
            let lines: Vec<String> = all
                .iter()
                .map(|entry| format_history(entry, &Local::now()))
                .collect();
            let text = if lines.is_empty() {
                "nothing".to_owned()
            } else {
                lines.join("\n")
            };
            screen.item(&Shown::History { entries }, text)
        }
        Event::Warning(why) => {
            let why = &peerglass_core::internal::redact::text(why);
            screen.item(&Shown::Warning { why }, format!("! {}", one_line(why)))
        }
        Event::Refused { why } => {
            let why = &peerglass_core::internal::redact::text(why);
            screen.item(&Shown::Refused { why }, format!("! {}", one_line(why)))
        }
    }
}

fn show_groups(all: &[(String, Vec<String>)], screen: &mut Screen) -> Result<(), Failure> {
    let line = |(group, members): &(String, Vec<String>)| {
        let others = String::from_iter(members.iter().map(|name| format!(", {name}")));
        format!("{}: you{}", one_line(group), one_line(others))
    };
    let lines: Vec<String> = all.iter().map(line).collect();
    let text = if lines.is_empty() {
        "you are in no group: GROUP CREATE ID NAME… makes one".to_owned()
    } else {
        lines.join("\n")
    };
    let groups = all.iter().map(|(group, members)| Group { group, members });
    let groups = groups.collect();
    screen.item(&Shown::Groups { groups }, text)
}

fn show_file(file: &File, chat: &Messenger, screen: &mut Screen) -> Result<(), Failure> {
    let (state, detail) = match &file.progress {
        Progress::Offered => ("offered", None),
        Progress::Moving => ("moving", None),
        Progress::Stored(place) => ("stored", Some(place.as_str())),
        Progress::Failed(why) => ("failed", Some(why.as_str())),
    };
    let name = one_line(&file.name);
    let with = one_line(&file.with);
    // An inline offer cannot be withdrawn.
    let is_share = |lan: &Lan| lan.chat().shares().any(|(number, _)| number == file.number);
    let text = match (&file.progress, file.is_mine) {
        (Progress::Offered, true) if chat.lan().is_some_and(is_share) => format!(
            "  {with} is asked whether to take {name} (offer {0}): DECLINE {0} withdraws it",
            file.number
        ),
        (Progress::Offered, true) => format!(
            "  {with} is asked whether to take {name} (offer {})",
            file.number
        ),
        (Progress::Offered, false) => {
            let number = file.number;
            format!("  ACCEPT {number} takes {name}, DECLINE {number} does not")
        }
        (Progress::Moving, true) => format!("  {with} takes {name}"),
        (Progress::Moving, false) => format!("  {name} is on its way"),
        (Progress::Stored(_), true) => format!("  {name} is on the disk of {with}"),
        (Progress::Stored(place), false) => format!("  {name} is here: {}", one_line(place)),
        (Progress::Failed(why), _) => format!("  {name} did NOT arrive: {}", one_line(why)),
    };
    let shown = Shown::File {
        entry: file.number,
        with: &file.with,
        name: &file.name,
        bytes: file.bytes,
        mine: file.is_mine,
        state,
        detail,
    };
    screen.item(&shown, text)
}

fn show_game(game: &View, screen: &mut Screen) -> Result<(), Failure> {
    let with = one_line(&game.with);
    let mine = game.mine;
    let next = match game.board.standing() {
        Standing::Won { by, .. } if by == mine => "you have won".to_owned(),
        Standing::Won { .. } => format!("{with} has won"),
        Standing::Draw => "a draw".to_owned(),
        Standing::Open if game.is_my_turn => {
            format!("your turn: PLAY {with} and one of the numbers")
        }
        Standing::Open => format!("{with} is next"),
    };
    let shown = Shown::Game {
        with: &game.with,
        you: mine.to_string(),
        board: game.board.to_string(),
        turn: game.is_my_turn,
        over: game.board.standing() != Standing::Open,
    };
    screen.item(&shown, format!("{}\nyou are {mine}; {next}", game.board))
}

/// Shows the path of a user's profile picture.
fn show_picture(of: &str, path: &str, screen: &mut Screen) -> Result<(), Failure> {
    let text = format!("* {} shows a new picture: {}", one_line(of), one_line(path));
    screen.item(&Shown::Picture { of, path }, text)
}

/// Returns a user's stable identifier: their key, or else their user id.
fn identity(contact: &Contact) -> String {
    contact.key.as_ref().unwrap_or(&contact.user).clone()
}

/// Returns a user's display name and status, in parentheses.
fn about(contact: &Contact) -> String {
    let is_other = contact.name != contact.label && !contact.name.is_empty();
    let name = is_other.then_some(&*contact.name);
    let status = Some(&*contact.status).filter(|status| !status.is_empty());
    let all: Vec<&str> = name.into_iter().chain(status).collect();
    if all.is_empty() {
        String::new()
    } else {
        format!(" ({})", one_line(all.join(": ")))
    }
}

fn list(all: &[Contact], people: &[Person<'_>]) -> String {
    let line = |(contact, person): (&Contact, &Person<'_>)| {
        let presence = match (person.blocked, person.here) {
            (true, _) => "blocked",
            (false, true) => "here",
            (false, false) => "away",
        };
        let privacy = match &person.fingerprint {
            Some(key) => format!("sealed, key {key}"),
            None => "open to all on the LAN".to_owned(),
        };
        let label = one_line(&contact.label);
        let user = one_line(&contact.user);
        format!("{presence}  {label}  {user}  {privacy}{}", about(contact))
    };
    let lines: Vec<String> = all.iter().zip(people).map(line).collect();
    if lines.is_empty() {
        "nobody else is here yet".to_owned()
    } else {
        lines.join("\n")
    }
}
