//! Every kind of token survives mail and chat programs (docs/input.md).

use std::fmt::Display;
use std::str::FromStr;
use std::sync::LazyLock;
use std::time::Duration;

use peerglass_net::chat::Invitation;
use peerglass_net::connect::Target;
use peerglass_net::credits::AccessTicket;
use peerglass_net::transports::WebSocket;
use peerglass_net::transports::covert::Covert;
use peerglass_net::{Card, World};
use peerglass_node::Ticket;
use peerglass_offers::Code;
use proptest::prelude::*;
use proptest::sample::{Index, select};

use crate::support::*;

const HOUR: Duration = Duration::from_secs(3600);
const ID: &str = "12D3KooWQ8mzfHEfVuQKgQPPFGUvNhqcKWjGUhWVAbqYjCrCjTpm";
const AROUND: [(&str, &str); 11] = [
    ("", "\r\n"),
    ("> > ", "."),
    ("<", ">,"),
    ("“", "”."),
    ("„", "“!"),
    ("('", "');"),
    ("`", "`"),
    ("```\n", "\n```"),
    ("**", "**:"),
    ("_", "_"),
    ("\u{feff}\u{200e}", "\u{200e}\u{a0}"),
];
const GAPS: [&str; 6] = ["\n", "\r\n> ", "\n    ", "=\r\n", "\u{200b}", "\u{ad}"];
const DASHES: [(&str, &str); 5] = [("-", "-"), ("-", "‑"), ("-", "–"), ("--", "—"), ("--", "–")];

/// A function that parses a token and returns its canonical form.
type Parser = fn(&str) -> Option<String>;

fn parse<T: FromStr + Display>(text: &str) -> Option<String> {
    text.parse::<T>().ok().map(|token| token.to_string())
}

/// Tokens of each kind. A few of those in base64 have two hyphens in a row.
static TOKENS: LazyLock<Vec<(String, Parser)>> = LazyLock::new(|| {
    let mut tokens: Vec<(String, Parser)> = Vec::new();
    let mut world = World::new(1);
    for (number, line) in (1..).zip(access_lines(16)) {
        let peer = world.open(&format!("peer{number}"));
        let access = world.run(peer.issue_ticket("jobs", number, HOUR));
        let access = access.unwrap().unwrap();
        let address = format!("/ip4/192.0.2.1/tcp/{number}/p2p/{ID}");
        tokens.push((peer.card().to_string(), parse::<Card>));
        tokens.push((peer.card().to_string(), parse::<Target>));
        tokens.push((access.to_string(), parse::<AccessTicket>));
        tokens.push((parse::<Invitation>(&address).unwrap(), parse::<Invitation>));
        tokens.push((ticket(number).to_string(), parse::<Ticket>));
        tokens.push((line, parse::<Target>));
    }
    tokens
});

fn ticket(port: u64) -> Ticket {
    Ticket {
        cid: peerglass_store::parse_cid("bafkqaaa").unwrap(),
        peer: ID.parse().unwrap(),
        addresses: vec![format!("/ip4/127.0.0.1/tcp/{port}").parse().unwrap()],
    }
}

#[tokio::main(flavor = "current_thread")]
async fn access_lines(count: usize) -> Vec<String> {
    let home = Home::new();
    let covert = Covert::of(home.path("carol.db"));
    let url = "wss://example.org/4f9c1d7e0b6a48239e5d7c3b1a0f8e62";
    let listener = WebSocket::new().listen_covertly("127.0.0.1:0".parse().unwrap(), url, &covert);
    listener.await.unwrap();
    let issue = |_| covert.issue("bob", HOUR).unwrap();
    (0..count).map(issue).collect()
}

fn wrapped(token: &str, width: usize, gap: &str) -> String {
    let letters: Vec<char> = token.chars().collect();
    let lines: Vec<String> = letters.chunks(width).map(String::from_iter).collect();
    lines.join(gap)
}

proptest! {
    #[test]
    fn a_token_survives_pasting_but_not_the_loss_of_a_letter(
        (which, lost) in any::<(Index, Index)>(),
        (before, after) in select(&AROUND[..]),
        (width, gap) in (1..100usize, select(&GAPS[..])),
        (hyphens, dash) in select(&DASHES[..]),
        first in "[pP]",
    ) {
        let (token, parse) = which.get(&TOKENS);
        let paste = |token: &str| {
            let token = format!("{first}{}", &token[1..]).replace(hyphens, dash);
            format!("{before}{}{after}", wrapped(&token, width, gap))
        };
        prop_assert!(parse(token).is_some());
        prop_assert_eq!(parse(&paste(token)), parse(token));
        let letters: Vec<_> = token.match_indices(char::is_alphanumeric).skip(1).collect();
        let mut damaged = token.clone();
        damaged.remove(lost.get(&letters).0);
        prop_assert_eq!(parse(&paste(&damaged)), None);
    }

    #[test]
    fn a_code_survives_pasting(
        random: [u8; 20],
        (before, after) in select(&AROUND[..]),
        separator in select(&["-", "–", " — ", "-\r\n> ", "\u{200b}-"][..]),
    ) {
        let code = Code::new(&random, 2);
        let text = code.to_string().replace('-', separator).replace('e', "e\u{ad}");
        let text = format!("{before}{text}{after}");
        prop_assert!(Code::is_meant(&text));
        prop_assert_eq!(text.parse(), Ok(code));
    }
}

#[test]
fn a_key_or_an_address_may_stand_in_a_sentence() {
    let key = World::new(1).open("alice").key().to_string();
    for text in [&key, "ws://example.org:8008", "example.org:8008"] {
        let pasted = format!("“\u{200e}{text}”.");
        assert_eq!(parse::<Target>(&pasted).as_deref(), Some(text));
    }
    let kept = "ws://example.org/a(1).";
    assert_eq!(parse::<Target>(kept).as_deref(), Some(kept));
}

#[test]
fn get_reads_all_lines_of_a_wrapped_ticket_from_its_input() {
    let (here, there) = (Home::new(), Home::new());
    let content = here.file("file", 1000);
    let (_sharer, shared) = here.share(&["file"]);
    let mail = format!("> <{}>.", wrapped(field(&shared, "ticket"), 60, "\n> "));
    there.write("mail", as_powershell_saves(&mail));
    let get = [&["get", "-o", "copy"], &ALONE[..]].concat();
    there.start_with("mail", &get).end().fine();
    assert_eq!(there.read("copy"), content);
}
