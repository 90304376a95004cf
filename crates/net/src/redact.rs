//! Removes credentials from addresses that error messages quote.
//!
//! A rejected address can have any form: `user:password@host:port`, `host:port:user:password`,
//! `user:password:host:port`. So only the parts that cannot be a password are kept.

use std::net::Ipv6Addr;

use crate::carriers::covert::line;

/// Describes an invalid address, which may be a secret under the wrong key.
pub(crate) fn invalid(what: &str, address: &str, example: &str) -> String {
    format!(
        "invalid {what} {:?}: use the form `{example}`",
        redact(address)
    )
}

/// Returns `address` with `***` in place of anything that may be a password.
pub(crate) fn redact(address: &str) -> String {
    if let Some(shown) = line::hide(address) {
        return shown;
    }
    let is_scheme = |scheme: &str| scheme.chars().all(|c| c.is_ascii_alphanumeric());
    let start = match address.split_once("://") {
        Some((scheme, _)) if is_scheme(scheme) => scheme.len() + "://".len(),
        _ => 0,
    };
    let (scheme, rest) = address.split_at(start);
    let Some((login, place)) = rest.rsplit_once('@') else {
        return format!("{scheme}{}", host_and_port(rest));
    };
    // In the forms without `@`, the `@` is a part of the password, and so is the text after it.
    let mut fields = login.split(':');
    let begins_with_port = fields.nth(1).is_some_and(is_port) && fields.next().is_some();
    if begins_with_port || split_host(place).1.matches(':').count() > 1 {
        return format!("{scheme}***");
    }
    format!("{scheme}***@{}", host_and_port(place))
}

/// Splits `place` before the colon that ends its host, which may be an IPv6 address.
pub(crate) fn split_host(place: &str) -> (&str, &str) {
    let is_ipv6 = |host: &str| {
        let mut without_zone = host.trim_matches(['[', ']']).split('%');
        without_zone
            .next()
            .is_some_and(|ip| ip.parse::<Ipv6Addr>().is_ok())
    };
    let end = match place.rfind(':') {
        Some(last) if is_ipv6(&place[..last]) => Some(last),
        _ => place.find(':'),
    };
    place.split_at(end.unwrap_or(place.len()))
}

/// Keeps the host, and the rest only if it is a port with an optional path.
fn host_and_port(place: &str) -> String {
    let (host, rest) = split_host(place);
    let rest = rest.strip_prefix(':').unwrap_or(rest);
    let has_port = rest.split('/').next().is_some_and(is_port) && !rest.contains(':');
    let is_multiaddr = place.starts_with('/');
    if rest.is_empty() || has_port || is_multiaddr {
        place.to_owned()
    } else {
        format!("{host}:***")
    }
}

fn is_port(text: &str) -> bool {
    text.parse::<u16>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_hidden_in_every_form() {
        for (address, shown) in [
            ("http://mia:secret@proxy:1", "http://***@proxy:1"),
            ("mia:1234@proxy", "***@proxy"),
            ("proxy:1:mia:secret", "proxy:***"),
            ("http://proxy:1:mia:1234", "http://proxy:***"),
            ("proxy:1:mia:sec@ret", "***"),
            ("mia:secret:proxy:1", "mia:***"),
            ("mia:sec@ret:proxy:1", "***"),
            ("mia:secret", "mia:***"),
        ] {
            assert_eq!(redact(address), shown);
        }
    }

    #[test]
    fn addresses_without_credentials_are_unchanged() {
        for address in [
            "proxy",
            "localhost:80",
            "https://a:1/b",
            "[::1]:80",
            "/ip6/::1/tcp",
        ] {
            assert_eq!(redact(address), address);
        }
    }
}
