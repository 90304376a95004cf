//! Parses the user's input: commands of LSNP (the Local Social Networking Protocol) and plain text.

use std::fmt;
use std::path::{Path, PathBuf};

use peerglass_chat::Command;
use peerglass_core::plain::one_line;

use super::access::Access;
use super::question::Question;

/// The default number of entries that HISTORY and SEARCH show.
const DEFAULT_ENTRIES: usize = 20;

/// The recipient of plain text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Target {
    Person(String),
    Group(String),
}

impl Target {
    /// Returns the command that sends `text` to this recipient.
    pub(super) fn say(&self, text: String) -> Command {
        match self.clone() {
            Target::Person(to) => Command::Dm { to, text },
            Target::Group(group) => Command::Group { group, text },
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::Person(name) => write!(f, "{}", one_line(name)),
            Target::Group(id) => write!(f, "group {}", one_line(id)),
        }
    }
}

/// A parsed line of input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ParsedLine {
    /// A command for the messenger.
    Submit(Command),
    /// Send plain text to this recipient from now on.
    Open(Target),
    /// Close the open conversation.
    Close,
    /// A command whose missing parts are to be asked for.
    Incomplete(Question),
    /// Block this peer.
    Block(String),
    /// End the block of this peer.
    Unblock(String),
    /// Offer a file. The words are its path, and then perhaps a name.
    SendFile(String),
    /// Show the picture at this path to others.
    Picture(PathBuf),
    /// Show the user's own profile.
    Me,
    /// Show the invitation for friends outside the LAN.
    Invite,
    /// Use a friend's invitation.
    Meet(String),
    /// Manage the access lines of a covert listener.
    Access(Access),
    /// Plain text.
    Text(String),
    /// Show or hide every datagram.
    Verbose,
    Help,
    Quit,
    /// An empty line.
    Nothing,
    /// An invalid command, with its usage text.
    Usage(&'static str),
}

pub(super) const HELP: &str = "\
DM NAME TEXT           send a direct message; DM NAME opens a conversation, DM closes it
LIST                   list who is online
INVITE                 print an invitation for friends outside this LAN; they type MEET TOKEN
POST TEXT              post to everyone online; with --posts followers, to your followers
FOLLOW NAME            also receive posts made while you are offline; UNFOLLOW NAME
LIKE NUMBER            like a post by its number, or NAME's latest post; UNLIKE
GROUP                  list your groups
GROUP CREATE ID NAME…  create a group or add members; GROUP REMOVE ID NAME; GROUP LEAVE ID
GROUP ID TEXT          send to a group; GROUP ID opens a conversation with it
SEND FILE PATH NAME    offer a file or folder; ACCEPT or DECLINE one, also by number or sender
PLAY NAME [PLACE]      tic-tac-toe: invite, show the board, or play at 0 to 8; PLAY NAME STOP resigns
PROFILE                show your profile; PROFILE NAME …, PROFILE STATUS …, PROFILE PICTURE PATH
TRUST NAME#KEY         accept a friend's new key and deliver the messages queued for them
ACCESS [NAME]          behind a covert listener: print an access line, or list them; REVOKE NAME
BLOCK NAME             block messages from and to NAME; UNBLOCK NAME
HISTORY [NAME] [100]   show the latest messages: 20, or the given number
SEARCH WORD [100]      show the latest messages that contain WORD
VERBOSE                toggle the display of every datagram
HELP                   show this list
QUIT                   exit
POST and DM alone prompt for their arguments. Tab completes commands, names and paths.
Commands also work as /dm, /list and so on. In a conversation, those with arguments need capitals
or the slash, except dm. There, //TEXT sends a text that begins with a slash.";

pub(super) const MESH_HELP: &str = "\
POST TEXT              send a public message, which everyone on the mesh can read
DM NAME TEXT           send a private message; DM NAME opens a conversation, DM closes it
LIST                   list who is in range, with their keys
PROFILE                show your nickname and key; PROFILE NAME … sets the nickname
BLOCK NAME             hide messages from NAME; UNBLOCK NAME
HISTORY [NAME] [100]   show the latest messages: 20, or the given number
SEARCH WORD [100]      show the latest messages that contain WORD
HELP                   show this list
QUIT                   exit
POST and DM alone prompt for their arguments. Tab completes commands and names.
Commands also work as /dm, /list and so on. In a conversation, those with arguments need capitals
or the slash, except dm. There, //TEXT sends a text that begins with a slash.";

/// The first word of every command.
pub(super) const COMMANDS: &str = "ACCEPT ACCESS BLOCK DECLINE DM FOLLOW GROUP HELP HISTORY INVITE \
    LIKE LIST MEET PLAY POST PROFILE QUIT REVOKE SEARCH SEND TRUST UNBLOCK UNFOLLOW UNLIKE VERBOSE";

/// Parses a line. Within a conversation, a line that only begins like a command (`post it to me`)
/// is text: there, commands with arguments need capitals or a slash.
pub(super) fn read(line: &str, in_conversation: bool) -> ParsedLine {
    let line = line.trim();
    let (first, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
    let rest = rest.trim();
    let word = first.strip_prefix('/').unwrap_or(first);
    let is_command =
        first.starts_with('/') || !word.contains(char::is_lowercase) || rest.is_empty();
    if line.is_empty() {
        return ParsedLine::Nothing;
    }
    if line.starts_with("//") {
        return ParsedLine::Text(line[1..].to_owned());
    }
    // Without its slash, `msg` is an ordinary word.
    let word = if first.eq_ignore_ascii_case("/msg") {
        "DM"
    } else {
        word
    };
    // If `dm` were read as text, a message for one person would go to another.
    let is_command = is_command || word.eq_ignore_ascii_case("dm");
    let command =
        (is_command || !in_conversation).then(|| command(&word.to_ascii_uppercase(), rest));
    match command.flatten() {
        Some(ParsedLine::Incomplete(Question::Recipient)) if in_conversation => ParsedLine::Close,
        Some(typed) => typed,
        None if first.starts_with('/') => ParsedLine::Usage("no such command: HELP shows all"),
        None => ParsedLine::Text(line.to_owned()),
    }
}

fn command(word: &str, rest: &str) -> Option<ParsedLine> {
    let (name, text) = rest.split_once(char::is_whitespace).unwrap_or((rest, ""));
    let name = name.to_owned();
    let text = text.trim().to_owned();
    let history = |is_search: bool| {
        let (what, most) = match rest.rsplit_once(char::is_whitespace) {
            Some((what, most)) => (what.trim(), most.parse().ok()),
            // A number alone may be a word to look for.
            None => ("", rest.parse().ok().filter(|_| !is_search)),
        };
        let (what, most) = most.map_or((rest, DEFAULT_ENTRIES), |most| (what, most));
        let what = Some(what.to_owned()).filter(|what| !what.is_empty());
        let (with, word) = if is_search {
            (None, what)
        } else {
            (what, None)
        };
        ParsedLine::Submit(Command::History { with, word, most })
    };
    let follow = |whom, follows| ParsedLine::Submit(Command::Follow { whom, follows });
    let like = |which, likes| ParsedLine::Submit(Command::Like { which, likes });
    let accept = |which, is_wanted| ParsedLine::Submit(Command::Accept { which, is_wanted });
    let all = rest.to_owned();
    Some(match word {
        "DM" if rest.is_empty() => ParsedLine::Incomplete(Question::Recipient),
        "DM" if text.is_empty() => ParsedLine::Open(Target::Person(name)),
        "DM" => ParsedLine::Submit(Command::Dm { to: name, text }),
        "POST" if rest.is_empty() => ParsedLine::Incomplete(Question::Post),
        "POST" => ParsedLine::Submit(Command::Post { text: all }),
        "LIST" => ParsedLine::Submit(Command::People),
        "INVITE" => ParsedLine::Invite,
        "MEET" if rest.is_empty() => {
            ParsedLine::Usage("MEET and the token that INVITE shows your friend")
        }
        "MEET" => ParsedLine::Meet(all),
        "ACCESS" if rest.is_empty() => ParsedLine::Access(Access::List),
        "ACCESS" => ParsedLine::Access(Access::Issue(all)),
        "REVOKE" if rest.is_empty() => ParsedLine::Usage("REVOKE NAME; ACCESS lists the names"),
        "REVOKE" => ParsedLine::Access(Access::Revoke(all)),
        "FOLLOW" | "UNFOLLOW" if rest.is_empty() => ParsedLine::Usage("FOLLOW NAME, UNFOLLOW NAME"),
        "FOLLOW" => follow(all, true),
        "UNFOLLOW" => follow(all, false),
        "LIKE" | "UNLIKE" if rest.is_empty() => ParsedLine::Usage("LIKE NUMBER, or LIKE NAME"),
        "LIKE" => like(all, true),
        "UNLIKE" => like(all, false),
        "TRUST" if rest.is_empty() => ParsedLine::Usage("TRUST NAME#KEY, with the whole key"),
        "TRUST" => ParsedLine::Submit(Command::Trust {
            whom: peerglass_core::internal::pasted::trim(rest),
        }),
        "BLOCK" | "UNBLOCK" if rest.is_empty() => ParsedLine::Usage("BLOCK NAME, UNBLOCK NAME"),
        "BLOCK" => ParsedLine::Block(all),
        "UNBLOCK" => ParsedLine::Unblock(all),
        "GROUP" => group(&name, text),
        "SEND" => send(rest),
        "ACCEPT" => accept(all, true),
        "DECLINE" => accept(all, false),
        "PLAY" => play(name, &text),
        "PROFILE" => profile(&name, text),
        "HISTORY" => history(false),
        "SEARCH" if rest.is_empty() => ParsedLine::Usage("SEARCH WORD"),
        "SEARCH" => history(true),
        "VERBOSE" => ParsedLine::Verbose,
        "HELP" => ParsedLine::Help,
        "QUIT" | "EXIT" => ParsedLine::Quit,
        _ => return None,
    })
}

fn group(what: &str, rest: String) -> ParsedLine {
    let mut words = rest.split_whitespace().map(str::to_owned);
    let id = words.next();
    let names = words.collect::<Vec<_>>();
    match (&*what.to_ascii_uppercase(), id) {
        ("", _) => ParsedLine::Submit(Command::Groups),
        ("CREATE" | "ADD", Some(group)) if !names.is_empty() => {
            ParsedLine::Submit(Command::Invite { group, names })
        }
        ("REMOVE", Some(group)) if names.len() == 1 => {
            let name = names.into_iter().next();
            ParsedLine::Submit(Command::Expel { group, name })
        }
        ("LEAVE", Some(group)) if names.is_empty() => {
            ParsedLine::Submit(Command::Expel { group, name: None })
        }
        ("CREATE" | "ADD" | "REMOVE" | "LEAVE", _) => {
            ParsedLine::Usage("GROUP CREATE ID NAME…, GROUP REMOVE ID NAME, GROUP LEAVE ID")
        }
        (_, None) => ParsedLine::Open(Target::Group(what.to_owned())),
        _ => ParsedLine::Submit(Command::Group {
            group: what.to_owned(),
            text: rest,
        }),
    }
}

/// Parses `SEND FILE PATH NAME`.
fn send(rest: &str) -> ParsedLine {
    match rest.split_once(char::is_whitespace) {
        Some((file, words)) if file.eq_ignore_ascii_case("file") => {
            ParsedLine::SendFile(words.trim().to_owned())
        }
        _ => ParsedLine::Usage("SEND FILE PATH NAME"),
    }
}

/// Returns the corrected command if `SEND FILE` has the name before the path.
pub(super) fn reordered(path: &Path, to: &str, is_person: impl Fn(&str) -> bool) -> Option<String> {
    let words = format!("{} {to}", path.display());
    let (name, rest) = words.split_once(' ')?;
    (is_person(name) && !is_person(to)).then(|| format!("SEND FILE {rest} {name}"))
}

/// Reads a path as a shell would: without its quotes and backslash escapes, and with `~` for the
/// home directory. Backslashes stay on Windows, and in the name of a file that exists.
pub(super) fn path_of(text: &str) -> PathBuf {
    let text = text.trim().trim_matches(['"', '\'']);
    let literal = crate::paths::with_home(text.into());
    if cfg!(windows) || literal.exists() {
        return literal;
    }
    let parts = Vec::from_iter(text.split(r"\\").map(|part| part.replace('\\', "")));
    crate::paths::with_home(parts.join(r"\").into())
}

fn play(with: String, place: &str) -> ParsedLine {
    let at = place.parse().ok();
    if with.is_empty() {
        ParsedLine::Usage("PLAY NAME begins a game, PLAY NAME 4 plays in the middle")
    } else if place.eq_ignore_ascii_case("stop") {
        ParsedLine::Submit(Command::Forfeit { with })
    } else if place.is_empty() || at.is_some() {
        ParsedLine::Submit(Command::Play { with, at })
    } else {
        ParsedLine::Usage("places are 0 to 8; PLAY NAME STOP gives up")
    }
}

fn profile(what: &str, text: String) -> ParsedLine {
    let (name, status) = match &*what.to_ascii_uppercase() {
        "" => return ParsedLine::Me,
        "NAME" => (Some(text), None),
        "STATUS" => (None, Some(text)),
        "PICTURE" => return ParsedLine::Picture(path_of(&text)),
        _ => return ParsedLine::Usage("PROFILE NAME …, PROFILE STATUS …, PROFILE PICTURE PATH"),
    };
    let user = None;
    ParsedLine::Submit(Command::Profile { user, name, status })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn dm(to: &str, text: &str) -> ParsedLine {
        let to = to.to_owned();
        let text = text.to_owned();
        ParsedLine::Submit(Command::Dm { to, text })
    }

    #[test]
    fn commands_are_known_in_any_case_and_with_a_slash() {
        for line in ["DM bob hi there", "dm bob  hi there", "/Dm bob hi there "] {
            assert_eq!(read(line, false), dm("bob", "hi there"), "{line}");
        }
        assert_eq!(read("/nothing", false), read("/nothing", true));
        assert_eq!(
            read("DM bob", false),
            ParsedLine::Open(Target::Person("bob".into()))
        );
    }

    #[test]
    fn groups_files_and_games_are_understood() {
        let ask = |line: &str| match read(line, false) {
            ParsedLine::Submit(command) => command,
            other => panic!("{line}: {other:?}"),
        };
        let group = "tea".to_owned();
        let name = "bob".to_owned();
        let names = vec![name.clone(), "carol".to_owned()];
        let invite = Command::Invite {
            group: group.clone(),
            names,
        };
        assert_eq!(ask("GROUP create tea bob carol"), invite);
        let text = "is ready".to_owned();
        assert_eq!(ask("group tea is ready"), Command::Group { group, text });
        assert_eq!(
            read("group tea", false),
            ParsedLine::Open(Target::Group("tea".into()))
        );
        let sent = ParsedLine::SendFile("my cat.jpg bob".into());
        assert_eq!(read("send file my cat.jpg bob", false), sent);
        let at = Some(4);
        assert_eq!(ask("PLAY bob 4"), Command::Play { with: name, at });
        for line in ["group create", "send cat.jpg", "play", "play bob x", "like"] {
            std::assert_matches!(read(line, false), ParsedLine::Usage(_), "{line}");
        }
    }

    #[test]
    fn a_tilde_is_the_home_directory_only_at_the_start_of_a_path() {
        let home = std::env::home_dir().unwrap();
        let picture = ParsedLine::Picture(home.join("my face.png"));
        assert_eq!(read("PROFILE PICTURE '~/my face.png'", false), picture);
        for other in ["~notes.txt", "a/~/b", "./~"] {
            assert_eq!(path_of(other), PathBuf::from(other));
        }
    }

    #[test]
    fn the_commands_that_tab_completes_are_those_of_the_help() {
        for word in COMMANDS.split(' ') {
            assert!(command(word, "").is_some() && HELP.contains(word), "{word}");
        }
        for line in HELP.lines().filter(|line| line.contains("  ")) {
            let word = line.split(' ').next().unwrap();
            assert!(COMMANDS.split(' ').any(|known| known == word), "{word}");
        }
    }

    #[test]
    fn within_a_conversation_only_clear_commands_are_commands() {
        let words = |line: &str| ParsedLine::Text(line.to_owned());
        assert_eq!(read("search me", true), words("search me"));
        assert_eq!(read("quit", true), ParsedLine::Quit);
        assert_eq!(read("DM carol hi", true), dm("carol", "hi"));
        assert_eq!(read("/dm carol hi", true), dm("carol", "hi"));
        assert_eq!(read("dm carol hi", true), dm("carol", "hi"));
        assert_eq!(read("dm", true), ParsedLine::Close);
        assert_eq!(read("I do", true), words("I do"));
        assert_eq!(read("/msg carol hi", true), dm("carol", "hi"));
        assert_eq!(read("MSG is salty", true), words("MSG is salty"));
        assert_eq!(read("//quit", true), words("/quit"));
    }

    #[test]
    fn a_name_before_the_path_is_recognized() {
        let hint = |path: &str, to| reordered(Path::new(path), to, |name| name == "bob");
        assert_eq!(hint("bob", "cat.jpg").unwrap(), "SEND FILE cat.jpg bob");
        assert_eq!(
            hint("bob my", "cat.jpg").unwrap(),
            "SEND FILE my cat.jpg bob"
        );
        assert_eq!((hint("bob", "bob"), hint("cat.jpg", "bop")), (None, None));
    }
}
