//! Input of several lines, as a terminal delivers a paste.
//!
//! The wire format (LSNP) has no line breaks within a message, so each line becomes a message of
//! its own. The first line selects the receiver. A later line of a text is never run as a command.
//! A paste that begins with a command and names another receiver later must consist of commands
//! only. In a conversation, one that begins with `POST` is refused: it may be an HTTP request.

use peerglass_chat::Command;
use peerglass_core::internal::{pasted, redact};

use super::typed::{self, ParsedLine};

const MIXED: &str = "nothing was sent: the pasted lines mix commands and text. Paste the text \
                     after DM NAME, POST or GROUP ID";
const PUBLIC: &str = "nothing was sent: the pasted lines begin with POST, which writes to everyone. \
                      Paste them behind DM NAME or GROUP ID on the same line. To post them, first \
                      close the conversation with DM";

/// Returns the lines of `input` that are not blank.
pub(super) fn lines(input: &str) -> impl Iterator<Item = &str> {
    let lines = input.split(['\n', '\r']).map(str::trim);
    lines.filter(|line| !line.is_empty())
}

/// Returns what to do for one line or several.
pub(super) fn read(input: &str, in_conversation: bool) -> Vec<ParsedLine> {
    let mut lines = lines(input);
    let first = typed::read(lines.next().unwrap_or_default(), in_conversation);
    let rest: Vec<&str> = lines.collect();
    let later: Vec<ParsedLine> = rest.iter().map(|line| typed::read(line, true)).collect();
    let is_text = |typed: &ParsedLine| matches!(typed, ParsedLine::Text(_));
    let is_redirected = later.iter().any(names_receiver);
    let all = match first {
        _ if rest.is_empty() => Vec::new(),
        // Mail programs and terminals wrap an invitation.
        ParsedLine::Meet(word) if later.iter().all(is_text) => {
            return vec![ParsedLine::Meet(word + &rest.concat())];
        }
        ParsedLine::Submit(Command::Post { .. }) if in_conversation => {
            return vec![ParsedLine::Usage(PUBLIC)];
        }
        _ if is_text(&first) || in_conversation && !names_receiver(&first) && !is_redirected => {
            return vec![ParsedLine::Text(input.to_owned())];
        }
        _ if names_receiver(&first) && !is_redirected => {
            rest.iter().map(|line| continued(&first, line)).collect()
        }
        _ if later.iter().any(is_text) => return vec![ParsedLine::Usage(MIXED)],
        _ => later,
    };
    [first].into_iter().chain(all).collect()
}

/// Returns advice on where to enter the invitation or access line in `text`, if it has one. Both
/// are often pasted with the words that are printed before them.
pub(super) fn secret_in(text: &str) -> Option<&'static str> {
    let shown = redact::text(text).to_ascii_lowercase();
    let has = |prefix| pasted::has_prefix(text, prefix) || shown.contains(&format!("{prefix}***"));
    if has("pgi1") {
        Some("this is an invitation: type MEET before it")
    } else {
        has("pgw1").then_some("this is an access line: it belongs in PEERGLASS_NET_ACCESS")
    }
}

/// Returns whether the command selects a receiver: a user, a group or the audience of posts.
fn names_receiver(typed: &ParsedLine) -> bool {
    matches!(
        typed,
        ParsedLine::Open(_)
            | ParsedLine::Submit(Command::Dm { .. } | Command::Post { .. } | Command::Group { .. })
    )
}

/// Returns the command that sends `line` to the receiver of `first`.
fn continued(first: &ParsedLine, line: &str) -> ParsedLine {
    let mut next = match first {
        ParsedLine::Open(with) => ParsedLine::Submit(with.say(String::new())),
        other => other.clone(),
    };
    if let ParsedLine::Submit(
        Command::Dm { text, .. } | Command::Post { text } | Command::Group { text, .. },
    ) = &mut next
    {
        line.clone_into(text);
    }
    next
}

#[cfg(test)]
mod tests {
    use super::*;

    fn each(lines: &[&str]) -> Vec<ParsedLine> {
        lines.iter().map(|line| typed::read(line, false)).collect()
    }

    #[test]
    fn every_line_of_a_text_goes_to_the_receiver_of_the_first() {
        for start in ["DM bob", "POST", "GROUP tea"] {
            let pasted = read(&format!("{start} eggs\r\n\nquit\n/usr/bin\n"), false);
            let lines = ["eggs", "quit", "/usr/bin"].map(|line| format!("{start} {line}"));
            assert_eq!(pasted, each(&lines.each_ref().map(String::as_str)));
        }
        assert_eq!(
            read("DM bob\neggs", false),
            each(&["DM bob", "DM bob eggs"])
        );
    }

    #[test]
    fn a_text_in_a_conversation_runs_no_command() {
        for text in ["eggs\nQUIT\nPOST it", "LIST\neggs", "dm\nmilk"] {
            assert_eq!(read(text, true), [ParsedLine::Text(text.to_owned())]);
        }
    }

    #[test]
    fn text_for_one_receiver_does_not_reach_another() {
        let commands = ["LIST", "POST hello", "DM carol a secret"];
        for in_conversation in [false, true] {
            assert_eq!(read(&commands.join("\n"), in_conversation), each(&commands));
        }
        let mixed = read("POST hello\nDM carol a secret\nand more", false);
        assert_eq!(mixed, [ParsedLine::Usage(MIXED)]);
    }

    #[test]
    fn a_pasted_http_request_does_not_leave_a_conversation() {
        let request = "POST /login HTTP/1.1\nAuthorization: secret";
        assert_eq!(read(request, true), [ParsedLine::Usage(PUBLIC)]);
        assert_eq!(
            read(&format!("DM bob {request}"), true),
            each(&[
                "DM bob POST /login HTTP/1.1",
                "DM bob Authorization: secret"
            ])
        );
    }

    #[test]
    fn a_secret_is_found_after_the_words_that_are_printed_with_it() {
        let body = "Ab3".repeat(30);
        for (start, remedy) in [
            ("PEERGLASS_NET_ACCESS=pgw1", "access line"),
            ("A friend types there:\nMEET pgi1", "MEET"),
        ] {
            assert!(secret_in(&format!("{start}{body}")).is_some_and(|it| it.contains(remedy)));
        }
        assert_eq!(secret_in(&format!("see https://example.org/{body}")), None);
    }

    #[test]
    fn an_invitation_may_be_wrapped() {
        assert_eq!(read("MEET pgi1ab\n cd\n", false), each(&["MEET pgi1abcd"]));
    }
}
