//! The opening handshake of a covert WebSocket (RFC 6455, section 4).
//!
//! The library's own handshake does not fit: its client logs the request with the path and the
//! cookie, and its server answers some malformed requests differently from others.

use subtle::ConstantTimeEq;
use tokio_tungstenite::tungstenite::handshake::machine::TryParse;
use tokio_tungstenite::tungstenite::handshake::{client, derive_accept_key, server};

use super::line::Url;

const COOKIE: &str = "session=";
/// The only answer without a valid ticket. The web server replaces it with the site's own.
pub(super) const NOT_FOUND: &[u8] =
    b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";

/// A well-formed upgrade request for the secret path.
pub(super) struct Upgrade {
    pub(super) cookie: String,
    /// The response that accepts it.
    pub(super) response: Vec<u8>,
}

/// Returns the client's request. `key` is its `Sec-WebSocket-Key`.
pub(super) fn request(url: &Url, key: &str, cookie: &str) -> String {
    let path = url.path();
    let host = url.authority();
    format!(
        "GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
         Origin: https://{host}\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {key}\r\n\
         Cookie: {COOKIE}{cookie}\r\n\r\n"
    )
}

/// Returns `None` for anything but an upgrade request with the path of `url` and a cookie.
pub(super) fn parse_request(head: &[u8], url: &Url) -> Option<Upgrade> {
    let (_, request) = server::Request::try_parse(head).ok()??;
    let path = request.uri().path_and_query()?.as_str();
    if !bool::from(path.as_bytes().ct_eq(url.path().as_bytes())) {
        return None;
    }
    // A CDN may add cookies of its own.
    let headers = request.headers().get_all("Cookie").iter();
    let mut pairs = headers.flat_map(|it| it.to_str().unwrap_or_default().split(';'));
    let cookie = pairs.find_map(|pair| pair.trim().strip_prefix(COOKIE))?;
    let cookie = cookie.to_owned();
    let mut response = Vec::new();
    server::write_response(&mut response, &server::create_response(&request).ok()?).ok()?;
    Some(Upgrade { cookie, response })
}

/// Checks that the response accepts the request with `key`. The error has only the status code, if
/// there is one, because an error page may repeat the path.
pub(super) fn check_response(head: &[u8], key: &str) -> Result<(), Option<u16>> {
    let (_, response) = client::Response::try_parse(head)
        .ok()
        .flatten()
        .ok_or(None)?;
    let accept = response.headers().get("Sec-WebSocket-Accept");
    match response.status().as_u16() {
        101 if accept.is_some_and(|it| *it == derive_accept_key(key.as_bytes())) => Ok(()),
        101 => Err(None),
        status => Err(Some(status)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of RFC 6455, section 1.3.
    const KEY: &str = "dGhlIHNhbXBsZSBub25jZQ==";
    const ACCEPT: &str = "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=";

    #[test]
    fn only_an_upgrade_of_the_exact_path_is_accepted() {
        let url = Url::parse("wss://example.org/0123456789abcdefghijkl").unwrap();
        let request = request(&url, KEY, "abc");
        let parse = |from, to| parse_request(request.replace(from, to).as_bytes(), &url);
        let upgrade = parse("Cookie: ", "Cookie: cdn=1\r\ncookie: a=b; ").unwrap();
        assert_eq!(upgrade.cookie, "abc");
        assert!(String::from_utf8_lossy(&upgrade.response).contains(ACCEPT));
        assert_eq!(check_response(&upgrade.response, KEY), Ok(()));
        assert_eq!(check_response(&upgrade.response, "other"), Err(None));
        assert_eq!(check_response(NOT_FOUND, KEY), Err(Some(404)));
        for (from, to) in [
            ("GET", "POST"),
            ("jkl", "jk"),
            ("jkl", "jkL"),
            ("jkl", "jkl?a"),
            ("HTTP/1.1", "HTTP/1.0"),
            ("websocket", "h2c"),
            (": 13", ": 8"),
            ("session", "other"),
        ] {
            assert!(parse(from, to).is_none(), "{to}");
        }
    }
}
