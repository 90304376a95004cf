//! The bodies of the fuzz targets, which need the private decoders. Each panics on a defect.

use super::cookie::Claim;
use super::line::{AccessLine, Url};
use super::noise::{Handshake, SecretKey};
use super::record::Record;
use super::session::Session;
use super::upgrade::{check_response, parse_request};

/// Parses the input as an access line and as a URL, and checks that valid ones round-trip.
pub fn line(text: &str) {
    if let Ok(line) = AccessLine::parse(text) {
        let again = AccessLine::parse(&line.encode()).ok();
        assert_eq!(again.map(|it| it.encode()), Some(line.encode()));
        assert!(!line.address().contains(char::is_control));
    }
    if let Ok(url) = Url::parse(text) {
        assert!(Url::parse(&url.uri.to_string()).is_ok_and(|again| again.uri == url.uri));
    }
}

/// Reads the input as all that precedes the records: a request with its cookie, a response, and the
/// first message of the Noise handshake.
pub fn upgrade(bytes: &[u8]) {
    let secret = SecretKey([2; 32]);
    let url = "wss://a/0123456789abcdefghijkl";
    let request = Url::parse(url).map(|url| parse_request(bytes, &url));
    if let Ok(Some(upgrade)) = request {
        assert!(upgrade.response.starts_with(b"HTTP/1.1 101 "));
        let _ = Claim::decrypt(&upgrade.cookie, &secret);
    } else if check_response(bytes, "dGhlIHNhbXBsZSBub25jZQ==").is_err()
        && let Some(mut noise) = Handshake::respond((&secret, [0; 32]), "", secret)
    {
        let _ = noise.read(bytes);
        assert!(noise.finish().is_none());
    }
}

/// Feeds decrypted records to a session, which reconnects after each violation and echoes frames.
pub fn records<'a>(records: impl Iterator<Item = &'a [u8]>) {
    let mut session = Session::new(1);
    for record in records {
        if let Some(decoded) = Record::decode(record) {
            assert_eq!(Record::decode(&decoded.encode()), Some(decoded));
        }
        if session.push_record(record).is_none() {
            session.reconnect();
        }
        while let Some(frame) = session.pop_frame() {
            session.push_frame(&frame);
        }
        while session.has_record() {
            assert!(Record::decode(&session.pop_record()).is_some());
        }
    }
}
