//! [`Target`]: the parser of everything that a peer can be dialled by.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::str::FromStr;

use peerglass_core::internal::{pasted, redact};
use peerglass_mail::{Card, Hint, PublicKey, card};
use peerglass_node::Multiaddr;

use super::{ConnectError, ErrorKind};
use crate::transports::covert::line;
use crate::transports::tor::is_onion;

/// Maximum length of an address, in bytes.
const MAX_ADDRESS_LEN: usize = 1_024;

/// A peer's address, card or key, parsed from text.
///
/// | text | transport |
/// |---|---|
/// | `ws://host:8008`, `wss://host/path` | `websocket` |
/// | `/ip4/192.0.2.1/tcp/4001`, with or without `/p2p/ID` | `libp2p` |
/// | `host:8008` | both of these, whichever answers |
/// | an [access line](crate::transports::covert), which is shown without its secrets | `websocket` |
/// | `NAME.onion` | `tor` |
/// | `NAME://ADDRESS` | the one called `NAME`, such as `ble`, `tor` or `mix` |
/// | a card, or the key of a contact | all for which the card has an address |
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target(pub(crate) Kind);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Key(PublicKey),
    Card(Card),
    Address {
        text: String,
        /// The name of its pin. All spellings of one TCP port share it, so that an impostor cannot
        /// avoid the pin by answering in another protocol.
        pin: String,
        hints: Vec<Hint>,
    },
}

impl Target {
    pub(crate) fn hints(&self) -> Vec<Hint> {
        match &self.0 {
            Kind::Key(_) => Vec::new(),
            Kind::Card(Card { hints, .. }) | Kind::Address { hints, .. } => hints.clone(),
        }
    }
}

impl From<Card> for Target {
    fn from(card: Card) -> Self {
        Self(Kind::Card(card))
    }
}

impl FromStr for Target {
    type Err = ConnectError;

    fn from_str(text: &str) -> Result<Self, ConnectError> {
        let (text, bare) = (text.trim(), pasted::trim(text));
        if let Some(key) = PublicKey::parse(&bare) {
            return Ok(Self(Kind::Key(key)));
        }
        if pasted::has_prefix(text, card::PREFIX) && !bare.contains(':') {
            let card = text.parse().map(Kind::Card).map(Self);
            return card.map_err(|why| ConnectError::new(ErrorKind::InvalidAddress, why));
        }
        if line::is_line(text) {
            let invalid = |why| ConnectError::new(ErrorKind::InvalidAddress, why);
            return format!("websocket://{}", line::address_of(text).map_err(invalid)?).parse();
        }
        let parse = |text: &str| {
            let (pin, hints) = address(text).map_err(|problem| invalid(text, problem))?;
            let text = text.to_owned();
            Ok(Self(Kind::Address { text, pin, hints }))
        };
        // Brackets and punctuation may belong to an address.
        parse(text).or_else(|error| parse(&bare).map_err(|_: ConnectError| error))
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Kind::Key(key) => key.fmt(f),
            Kind::Card(card) => card.fmt(f),
            Kind::Address { text, .. } => f.write_str(text),
        }
    }
}

fn invalid(text: &str, problem: &str) -> ConnectError {
    let shown: String = redact::address(text).chars().take(100).collect();
    let message = format!(
        "invalid address {shown:?}: {problem}. Use `ws://host:8008`, `host:8008`, a multiaddr, \
         `TRANSPORT://ADDRESS` or a card"
    );
    ConnectError::new(ErrorKind::InvalidAddress, message)
}

/// The name of a pin and the addresses to dial, or the problem.
type Parsed = Result<(String, Vec<Hint>), &'static str>;

fn address(text: &str) -> Parsed {
    if text.len() > MAX_ADDRESS_LEN {
        return Err("it is too long");
    }
    if text.contains(|c: char| c.is_whitespace() || c.is_control()) {
        return Err("it contains spaces or control characters");
    }
    if text.starts_with('/') {
        return multiaddr(text);
    }
    if let Some(onion) = onion(text) {
        // Under the name `tor`, a simulated transport may have any address.
        if !is_onion(&onion) && !text.contains("://") {
            return Err("an onion address has 56 letters and digits before `.onion`");
        }
        return Ok((format!("tor://{onion}"), vec![hint("tor", onion)]));
    }
    let Some((scheme, rest)) = text.split_once("://") else {
        return host_and_port(text);
    };
    let lowercase = scheme.to_ascii_lowercase();
    if lowercase == "ws" || lowercase == "wss" {
        return websocket(&lowercase, rest);
    }
    let is_name = |c: char| c.is_ascii_alphanumeric() || "-_+.".contains(c);
    if scheme.is_empty() || !scheme.chars().all(is_name) || rest.is_empty() {
        return Err("it needs a transport's name before `://` and an address after it");
    }
    reject_login(rest)?;
    Ok((text.to_owned(), vec![hint(scheme, rest)]))
}

/// Returns the canonical form of an onion address. It must never reach a resolver (RFC 7686), so it
/// is recognised with a port too; a peer's onion service has only one.
fn onion(text: &str) -> Option<String> {
    let text = text.to_ascii_lowercase();
    let endpoint = text.strip_prefix("tor://").unwrap_or(&text);
    let (host, _) = authority(endpoint.trim_end_matches('/'), Some(1)).ok()?;
    let host = host.trim_end_matches('.');
    host.ends_with(".onion").then(|| host.to_owned())
}

fn host_and_port(text: &str) -> Parsed {
    let (host, port) = authority(text, None)?;
    let bare = host.trim_matches(['[', ']']);
    let protocol = match bare.parse() {
        Ok(IpAddr::V4(_)) => "ip4",
        Ok(IpAddr::V6(_)) => "ip6",
        Err(_) => "dns",
    };
    let hints = vec![
        hint("websocket", format!("ws://{host}:{port}")),
        hint("libp2p", format!("/{protocol}/{bare}/tcp/{port}")),
    ];
    Ok((format!("{host}:{port}"), hints))
}

fn websocket(scheme: &str, rest: &str) -> Parsed {
    reject_login(rest)?;
    let (endpoint, tail) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    let (host, port) = authority(endpoint, Some(if scheme == "ws" { 80 } else { 443 }))?;
    // A reverse proxy may lead each path to another peer.
    let path = tail.split('?').next().unwrap_or_default();
    let pin = format!("{host}:{port}{}", path.trim_end_matches('/'));
    Ok((pin, vec![hint("websocket", format!("{scheme}://{rest}"))]))
}

fn multiaddr(text: &str) -> Parsed {
    let parsed: Multiaddr = text.parse().map_err(|_| "it is not a valid multiaddr")?;
    let text = parsed.to_string();
    let (endpoint, id) = match text.rsplit_once("/p2p/") {
        Some((endpoint, id)) if !id.contains('/') => (endpoint, Some(id)),
        _ => (&*text, None),
    };
    let tcp = |protocol: &str, host: &str, port: &str| match protocol {
        "ip6" => format!("[{host}]:{port}"),
        _ => format!("{}:{port}", host.to_ascii_lowercase()),
    };
    let pin = match endpoint.split('/').collect::<Vec<_>>()[..] {
        ["", protocol, host, "tcp", port] => tcp(protocol, host, port),
        ["", protocol, host, "tcp", port, scheme @ ("ws" | "wss")] if id.is_none() => {
            return websocket(scheme, &tcp(protocol, host, port));
        }
        [""] => text.clone(),
        _ => endpoint.to_owned(),
    };
    let mut hints = vec![hint("libp2p", &text)];
    // The transport reports the replies under the ID alone.
    if let Some(id) = id.filter(|_| !endpoint.is_empty()) {
        hints.push(hint("libp2p", format!("/p2p/{id}")));
    }
    Ok((pin, hints))
}

/// Splits `host:port`, and returns the host in its canonical form.
fn authority(text: &str, default_port: Option<u16>) -> Result<(String, u16), &'static str> {
    reject_login(text)?;
    let (host, port) = match text.rsplit_once(':').filter(|_| !text.ends_with(']')) {
        Some((host, port)) => {
            let port = port.parse().ok().filter(|port| *port != 0);
            (host, port.ok_or("the port must be from 1 to 65535")?)
        }
        None => (text, default_port.ok_or("the port is missing")?),
    };
    let bracketed = host.strip_prefix('[').and_then(|ip| ip.strip_suffix(']'));
    let is_name = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
    match bracketed.map(str::parse::<Ipv6Addr>) {
        Some(Ok(ip)) => Ok((format!("[{ip}]"), port)),
        None if !host.is_empty() && host.chars().all(is_name) => {
            Ok((host.to_ascii_lowercase(), port))
        }
        _ => Err("the host must be a name, an IPv4 address or an IPv6 address in brackets"),
    }
}

/// Addresses are saved, logged and quoted in errors, so they must not hold a password.
fn reject_login(text: &str) -> Result<(), &'static str> {
    match text.split_once('@') {
        Some((login, _)) if login.contains(':') && !login.contains('/') => {
            Err("it must not contain a password")
        }
        _ => Ok(()),
    }
}

fn hint(transport: &str, address: impl Into<String>) -> Hint {
    Hint {
        carrier: transport.to_owned(),
        address: address.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "12D3KooWQ8mzfHEfVuQKgQPPFGUvNhqcKWjGUhWVAbqYjCrCjTpm";

    fn pin(text: &str) -> String {
        address(text).unwrap().0
    }

    #[test]
    fn all_spellings_of_one_port_share_a_pin() {
        for text in [
            "Bob.Example:80",
            "ws://bob.example",
            "WS://bob.example:80/?a=b",
            "/dns4/bob.example/tcp/80",
            "/dns/bob.example/tcp/80/ws",
            &format!("/dns/bob.example/tcp/80/p2p/{ID}"),
        ] {
            assert_eq!(pin(text), "bob.example:80", "{text}");
        }
        assert_eq!(pin("[0:0::1]:7"), pin("/ip6/::1/tcp/7"));
        assert_eq!(pin("wss://[::1]"), "[::1]:443");
        assert_ne!(pin("wss://a.example/bob"), pin("wss://a.example/eve"));
    }

    #[test]
    fn another_scheme_names_a_transport() {
        let (_, hints) = address("radio://channel/7").unwrap();
        assert_eq!(hints, [hint("radio", "channel/7")]);
    }

    #[test]
    fn an_onion_address_goes_to_tor_alone() {
        let onion = format!("{}.onion", "a".repeat(56));
        let upper = onion.to_uppercase();
        let url = format!("tor://{onion}");
        for text in [&onion, &format!("{upper}.:80"), &format!("{url}/")] {
            let expected = (url.clone(), vec![hint("tor", &onion)]);
            assert_eq!(address(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn errors_name_the_problem_and_no_password() {
        for (text, problem) in [
            ("", "the port is missing"),
            ("bob.example", "the port is missing"),
            ("bob.example:65536", "the port must be"),
            ("ws://:80", "the host must be"),
            ("::1:80", "in brackets"),
            ("ws://a:1/\u{1b}[2J", "control characters"),
            ("/ip4/300.0.0.1/tcp/1", "not a valid multiaddr"),
            ("short.onion:80", "56 letters"),
            ("radio://", "an address after it"),
            ("ws://mia:SECRET@a:1", "a password"),
            ("radio://mia:SECRET@a", "a password"),
            ("a:1:mia:SECRET", "the port must be"),
            ("pgc1AAAA", "the card is damaged"),
            (&"x".repeat(9_999), "too long"),
        ] {
            let error = text.parse::<Target>().unwrap_err();
            let shown = error.to_string();
            assert_eq!(error.kind(), ErrorKind::InvalidAddress);
            assert!(shown.contains(problem) && shown.len() < 300, "{shown}");
            assert!(!shown.contains("SECRET") && !shown.contains('\u{1b}'));
        }
    }
}
