//! What the messenger tells, as a line for people or an object for scripts.

use std::time::{SystemTime, UNIX_EPOCH};

use peerglass_chat::board::Standing;
use peerglass_chat::{Contact, Entry, Event, File, Progress, View, What};
use peerglass_core::plain::one_line;
use peerglass_net::chat::{Invitation, Notice};
use peerglass_node::Reach;
use serde::Serialize;

use crate::failure::Failure;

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
        /// Whether you send it.
        mine: bool,
        state: &'static str,
        /// Where it is, or why it did not arrive.
        detail: Option<&'a str>,
    },
    Game {
        with: &'a str,
        /// `X` or `O`.
        you: String,
        /// Three lines of three places; a free one shows its number.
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
        word: String,
    },
    Warning {
        why: &'a str,
    },
    Refused {
        why: &'a str,
    },
    Datagram {
        way: &'static str,
        address: String,
        text: String,
    },
}

#[derive(Serialize)]
struct Person<'a> {
    who: &'a str,
    user: &'a str,
    name: &'a str,
    status: &'a str,
    /// A few characters of the key that signs what they say.
    key: Option<&'a str>,
    here: bool,
    follows: bool,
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
    /// Unix seconds.
    at: u64,
    what: &'static str,
    /// `null`: you.
    from: Option<&'a str>,
    to: Option<&'a str>,
    group: Option<&'a str>,
    text: &'a str,
    signed: bool,
    sealed: bool,
    /// It may have been shown before the program was ended.
    again: bool,
    /// How far it came, by person.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    delivery: Vec<&'static str>,
}

impl<'a> Person<'a> {
    fn of(contact: &'a Contact) -> Self {
        Self {
            who: &contact.label,
            user: &contact.user,
            name: &contact.name,
            status: &contact.status,
            key: contact.key.as_deref(),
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

/// Shows what happened.
pub(super) fn show(notice: &Notice, screen: &mut Screen) -> Result<(), Failure> {
    match notice {
        Notice::Event(event) => show_event(event, screen),
        Notice::Picture { of, path } => show_picture(of, &path.display().to_string(), screen),
        Notice::Invitation(invitation) => show_invitation(invitation, screen),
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

/// Says by which word friends elsewhere can meet one, and how far that leads.
fn show_invitation(invitation: &Invitation, screen: &mut Screen) -> Result<(), Failure> {
    let word = invitation.to_string();
    let far = match invitation.reach() {
        Reach::Everybody => "",
        Reach::Network => {
            "\nIt leads to you from all networks that reach this one. From the Internet, your router \
             has to let them in."
        }
        Reach::Machine | Reach::Nobody => "\nThis machine has no network: nobody else can use it.",
    };
    let text = format!("A friend who is not on this LAN types there:\nMEET {word}{far}");
    screen.item(&Shown::Invitation { word }, text)
}

fn show_event(event: &Event, screen: &mut Screen) -> Result<(), Failure> {
    match event {
        Event::Here(contact) => {
            let line = format!("* {} is here{}", one_line(&contact.label), about(contact));
            screen.item(&Shown::Here(Person::of(contact)), line)
        }
        Event::Gone(contact) => {
            let line = format!("* {} has gone", one_line(&contact.label));
            screen.item(&Shown::Gone(Person::of(contact)), line)
        }
        Event::Said { entry, is_again } => {
            let shown = Shown::Said(Said::of(entry, *is_again));
            // What was typed stands there already.
            if screen.output.json || entry.from.is_some() {
                screen.item(&shown, line_of(entry))?;
            }
            Ok(())
        }
        Event::Delivery {
            number,
            to,
            delivery,
        } => {
            let shown = Shown::Delivery {
                entry: *number,
                to,
                state: delivery.word(),
            };
            // A person is told less often.
            if screen.output.json {
                screen.item(&shown, "")?;
            }
            Ok(())
        }
        Event::People(all) => {
            let people = all.iter().map(Person::of).collect();
            screen.item(&Shown::People { people }, list(all))
        }
        Event::Me(contact) => {
            let key = contact.key.as_deref().unwrap_or_default();
            let text = format!(
                "you are {}{}, key {key}",
                one_line(&contact.user),
                about(contact)
            );
            screen.item(&Shown::Me(Person::of(contact)), text)
        }
        Event::Groups(all) => show_groups(all, screen),
        Event::File(file) => show_file(file, screen),
        Event::Game(game) => show_game(game, screen),
        // They are put on disk before they are told of.
        Event::Arrived(_) | Event::Picture { .. } => Ok(()),
        Event::History(all) => {
            let entries = all.iter().map(|entry| Said::of(entry, true)).collect();
            let lines: Vec<String> = all.iter().map(past).collect();
            let text = if lines.is_empty() {
                "nothing".to_owned()
            } else {
                lines.join("\n")
            };
            screen.item(&Shown::History { entries }, text)
        }
        Event::Warning(why) => screen.item(&Shown::Warning { why }, format!("! {}", one_line(why))),
        Event::Refused { why } => {
            screen.item(&Shown::Refused { why }, format!("! {}", one_line(why)))
        }
    }
}

fn show_groups(all: &[(String, Vec<String>)], screen: &mut Screen) -> Result<(), Failure> {
    let line = |(group, members): &(String, Vec<String>)| {
        format!("{}: you, {}", one_line(group), one_line(members.join(", ")))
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

fn show_file(file: &File, screen: &mut Screen) -> Result<(), Failure> {
    let (state, detail) = match &file.progress {
        Progress::Offered => ("offered", None),
        Progress::Moving => ("moving", None),
        Progress::Stored(place) => ("stored", Some(place.as_str())),
        Progress::Failed(why) => ("failed", Some(why.as_str())),
    };
    let (name, with) = (one_line(&file.name), one_line(&file.with));
    let text = match (&file.progress, file.is_mine) {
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
    let (with, mine) = (one_line(&game.with), game.mine);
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

/// Says where a picture of somebody is.
fn show_picture(of: &str, path: &str, screen: &mut Screen) -> Result<(), Failure> {
    let text = format!("* {} shows a new picture: {}", one_line(of), one_line(path));
    screen.item(&Shown::Picture { of, path }, text)
}

/// What somebody says of themselves, in brackets.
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

fn list(all: &[Contact]) -> String {
    let line = |contact: &Contact| {
        let presence = if contact.is_here { "here" } else { "away" };
        let privacy = if contact.key.is_some() {
            "sealed"
        } else {
            "open to all on the LAN"
        };
        let (label, user) = (one_line(&contact.label), one_line(&contact.user));
        format!("{presence}  {label}  {user}  {privacy}{}", about(contact))
    };
    let lines: Vec<String> = all.iter().map(line).collect();
    if lines.is_empty() {
        "nobody else is here yet".to_owned()
    } else {
        lines.join("\n")
    }
}

/// Something that was said, in a line.
fn line_of(entry: &Entry) -> String {
    let (name, text) = (one_line(&entry.name), one_line(&entry.text));
    let group = entry.group.as_deref().unwrap_or_default();
    let open = match &entry.from {
        Some(who) if !who.is_ours() => " (not signed)",
        _ => "",
    };
    match (entry.what, &entry.from) {
        (What::Dm, Some(_)) => format!("{name}{open}: {text}"),
        (What::Dm, None) => format!("you to {name}: {text}"),
        (What::Post, Some(_)) => format!("{name}{open} posts: {text}  [{}]", entry.number),
        (What::Post, None) => format!("you post: {text}"),
        (What::Group, Some(_)) => format!("{name}{open} in {}: {text}", one_line(group)),
        (What::Group, None) => format!("you in {}: {text}", one_line(group)),
        (What::Deed, Some(_)) => format!("* {name}{open} {text}"),
        (What::Deed, None) => format!("* you {text}"),
    }
}

/// The same with when it was and how far it came.
fn past(entry: &Entry) -> String {
    let mut far: Vec<&str> = entry.to.values().map(|far| far.word()).collect();
    far.dedup();
    let far = if far.is_empty() {
        String::new()
    } else {
        format!("  [{}]", far.join(", "))
    };
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let ago = ago(now.unwrap_or_default().as_secs().saturating_sub(entry.at));
    format!("{ago:>10}  {}{far}", line_of(entry))
}

/// How long ago something was.
fn ago(seconds: u64) -> String {
    match seconds {
        0..60 => "now".to_owned(),
        60..3_600 => format!("{} min ago", seconds / 60),
        3_600..86_400 => format!("{} h ago", seconds / 3_600),
        _ => format!("{} d ago", seconds / 86_400),
    }
}
