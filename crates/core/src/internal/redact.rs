//! Keeps secrets out of errors, warnings and logs.
//!
//! A secret may be given to any option by mistake, and errors quote invalid values. So each place
//! where a message leaves Peerglass passes it through [`text`], which recognises secrets by form:
//!
//! | secret | shown as |
//! |---|---|
//! | an access line, access ticket or invitation, also if wrapped | `pgw1***` |
//! | the password in a URL or a proxy's address | `http://mia:***@proxy:3128` |
//! | a URL's path, if it may be that of a covert listener | `wss://example.org/***` |
//!
//! A *covert listener* is a listener whose URL has a secret path. An *access line* (`pgw1…`) is the
//! token for connecting to one. Access tickets (`pga1…`) and invitations (`pgi1…`) are tokens that
//! grant access too.
//!
//! Code that quotes a value which should have been an address uses the stricter [`address`]. A
//! secret that a message has truncated or split is not recognisable by its form, so [`quoting`]
//! compares the message with the original input.

use core::fmt::Display;
use core::net::Ipv6Addr;
use core::ops::Range;

use crate::internal::pasted::{is_dash, is_invisible};

/// Minimum length of the secret in a covert listener's path: 128 bits in base64.
pub const SHORTEST_SECRET: usize = 22;
/// The prefixes of the tokens that grant access.
const TOKENS: [&str; 4] = ["pgw1", "pga1", "pgi1", "peerglass-invitation-1"];
/// Minimum length of a token after its prefix. A peer's key may begin like one, but is shorter.
const SHORTEST_TOKEN: usize = 43;
/// Minimum length of a piece of a secret. Shorter ones occur in messages by chance.
const SHORTEST_PIECE: usize = 6;
const HIDDEN: &str = "***";

/// Returns `message` with `***` in place of each secret. A line of JSON stays valid.
#[must_use]
pub fn text(message: impl Display) -> String {
    let message = hide_tokens(&message.to_string());
    let mut is_escaped = false;
    let words = message.split_inclusive(|c: char| {
        let is_end = c.is_whitespace() || c == '"' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        is_end
    });
    let mut shown = String::with_capacity(message.len());
    for word in words {
        let bare = word.trim_end_matches(|c: char| c.is_whitespace() || "\\\"'`.,:;)>".contains(c));
        match bare.contains(':') {
            true => shown.push_str(&hide(&hide(bare, password), secret_path)),
            false => shown.push_str(bare),
        }
        shown.push_str(&word[bare.len()..]);
    }
    shown
}

/// Like [`text`], and also hides the pieces of each secret in `input`, which `message` may quote
/// in part.
#[must_use]
pub fn quoting(message: impl Display, input: &str) -> String {
    let message = text(message);
    let public = text(input);
    let mut shown = String::with_capacity(message.len());
    for run in message.split_inclusive(|c| !is_token_char(c)) {
        let piece = run.trim_end_matches(|c| !is_token_char(c));
        let is_secret = piece.len() >= SHORTEST_PIECE
            && (!is_word(piece) || run.ends_with('…'))
            && input.contains(piece)
            && !public.contains(piece);
        shown.push_str(if is_secret { HIDDEN } else { piece });
        shown.push_str(&run[piece.len()..]);
    }
    shown
}

/// Returns whether [`text`] would hide a part of `value`.
#[must_use]
pub fn has_secret(value: &str) -> bool {
    text(value) != value
}

/// Returns only those parts of a rejected address that cannot be a secret. It may have any form:
/// `user:password@host:port`, `host:port:user:password`, `user:password:host:port`.
#[must_use]
pub fn address(address: &str) -> String {
    let is_scheme = |scheme: &str| scheme.chars().all(|c| c.is_ascii_alphanumeric());
    let start = match address.split_once("://") {
        Some((scheme, _)) if is_scheme(scheme) => scheme.len() + "://".len(),
        _ => 0,
    };
    let (scheme, rest) = address.split_at(start);
    let Some((userinfo, endpoint)) = rest.rsplit_once('@') else {
        return text(format_args!("{scheme}{}", host_and_port(rest)));
    };
    // In the forms without `@`, the `@` is a part of the password, and so is the text after it.
    let mut fields = userinfo.split(':');
    let begins_with_port = fields.nth(1).is_some_and(is_port) && fields.next().is_some();
    if begins_with_port || split_host(endpoint).1.matches(':').count() > 1 {
        return text(format_args!("{scheme}{HIDDEN}"));
    }
    text(format_args!("{scheme}{HIDDEN}@{}", host_and_port(endpoint)))
}

/// Splits `endpoint` before the colon that ends its host, which may be an IPv6 address.
#[must_use]
pub fn split_host(endpoint: &str) -> (&str, &str) {
    let is_ipv6 = |host: &str| {
        let mut without_zone = host.trim_matches(['[', ']']).split('%');
        without_zone
            .next()
            .is_some_and(|ip| ip.parse::<Ipv6Addr>().is_ok())
    };
    let end = match endpoint.rfind(':') {
        Some(last) if is_ipv6(&endpoint[..last]) => Some(last),
        _ => endpoint.find(':'),
    };
    endpoint.split_at(end.unwrap_or(endpoint.len()))
}

/// Keeps the host, and the rest only if it is a port with an optional path.
fn host_and_port(endpoint: &str) -> String {
    if endpoint.starts_with('/') {
        // A multiaddr.
        return endpoint.to_owned();
    }
    let (host, rest) = split_host(endpoint);
    let rest = rest.strip_prefix(':').unwrap_or(rest);
    let has_port = rest.split('/').next().is_some_and(is_port) && !rest.contains(':');
    let shown = match rest.is_empty() || has_port {
        true => endpoint.to_owned(),
        false => format!("{host}:{HIDDEN}"),
    };
    hide(&shown, |shown| path_after(shown, 0))
}

fn hide(text: &str, find: impl Fn(&str) -> Option<Range<usize>>) -> String {
    match find(text) {
        Some(secret) => [&text[..secret.start], HIDDEN, &text[secret.end..]].concat(),
        None => text.to_owned(),
    }
}

fn hide_tokens(mut rest: &str) -> String {
    let mut shown = String::with_capacity(rest.len());
    // Every prefix ends in this digit.
    while let Some(at) = rest.find('1') {
        let (before, after) = rest.split_at(at + 1);
        shown.push_str(before);
        let is_token = TOKENS.iter().any(|prefix| ends_with_prefix(&shown, prefix));
        rest = match is_token.then(|| token_length(after)) {
            Some(length @ SHORTEST_TOKEN..) => {
                shown.push_str(HIDDEN);
                &after[length..]
            }
            _ => after,
        };
    }
    shown + rest
}

/// Returns whether `text` ends with `prefix`, whose first letter a paste may capitalise or drop.
fn ends_with_prefix(text: &str, prefix: &str) -> bool {
    let before = text.strip_suffix(&prefix[1..]);
    before.is_some_and(|before| before.ends_with(['p', 'P']) || !before.ends_with(is_token_char))
}

/// Returns the length of the token at the start of `text`, with the lines that continue it. The
/// message may have escaped its line breaks and invisible characters, or left out its middle. Mail
/// in quoted-printable ends each line with `=`.
fn token_length(text: &str) -> usize {
    let is_escape = |c: char| "\\{}=…".contains(c);
    let is_inside = |c| is_token_char(c) || is_escape(c) || is_dash(c) || is_invisible(c);
    let mut rest = text.trim_start_matches(is_inside);
    loop {
        let line = rest.trim_start_matches(|c: char| c.is_whitespace() || c == '>');
        let after = line.trim_start_matches(is_inside);
        let piece = &line[..line.len() - after.len()];
        if is_word(piece) {
            let token = &text[..text.len() - rest.len()];
            return token.trim_end_matches(is_escape).len();
        }
        rest = after;
    }
}

/// Returns whether `piece` looks like a word or a flag of the message itself.
fn is_word(piece: &str) -> bool {
    let flag = piece.strip_prefix("--").and_then(|it| it.split('=').next());
    let is_letter = |c: char| c.is_ascii_lowercase() || c == '-' && flag.is_some();
    let word = flag.unwrap_or(piece);
    word.len() < SHORTEST_SECRET && word.chars().skip(1).all(is_letter)
}

fn is_token_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '-' || c == '_'
}

/// Finds the password in a word of a message.
fn password(word: &str) -> Option<Range<usize>> {
    // The colon of a scheme or a drive does not end a user name.
    let mut starts = word.match_indices(':').map(|(at, _)| at + 1);
    let start = starts.find(|at| !word[*at..].starts_with(['/', '\\']))?;
    let rest = &word[start..];
    let is_name = |text: &str| text.contains(|c: char| c.is_alphabetic() || c == '.');
    // `host:port:user:password` or `user:password:host:port`. MAC and IPv6 addresses have more
    // fields, or empty ones.
    let fields: Vec<&str> = rest.split(':').collect();
    if let [first, middle, last] = fields[..]
        && !first.is_empty()
        && is_name(middle)
        && (is_port(first) || is_port(last))
    {
        return Some(start..word.len());
    }
    let end = start + rest.rfind('@')?;
    // Messages explain the syntax with this placeholder.
    (&word[start..end] != "password").then_some(start..end)
}

/// Finds the path of a covert listener in a word of a message.
fn secret_path(word: &str) -> Option<Range<usize>> {
    // These contain CIDs and peer ids, which are long but public.
    let is_public = ["/ip6/", "/ipfs/"].iter().any(|it| word.contains(it));
    let lowercase = word.to_ascii_lowercase();
    let colon = word.match_indices(':').map(|(at, _)| at).find(|at| {
        let is_scheme = |names: [&str; 2]| names.iter().any(|it| lowercase[..*at].ends_with(it));
        let after = &word[at + 1..];
        let after_port = after.trim_start_matches(|c: char| c.is_ascii_digit());
        match after.starts_with('/') {
            true => is_scheme(["ws", "wss"]) || is_scheme(["http", "https"]) && !is_public,
            false => after_port.starts_with('/') && !is_public,
        }
    })?;
    // If the URL was normalised as a file path, only one slash follows its scheme.
    let host = word[colon + 1..].trim_start_matches('/');
    path_after(word, word.len() - host.len())
}

/// Finds the path after the host that begins at `host`, if a segment is long enough for a secret.
fn path_after(url: &str, host: usize) -> Option<Range<usize>> {
    let start = host + url[host..].find('/')? + 1;
    let is_secret = url[start..]
        .split('/')
        .any(|piece| piece.len() >= SHORTEST_SECRET);
    is_secret.then_some(start..url.len())
}

fn is_port(text: &str) -> bool {
    text.parse::<u16>().is_ok()
}

#[cfg(test)]
mod tests;
