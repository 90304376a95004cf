//! [`Reply`]: the parser of the control port's replies (control-spec, section 2.3).
//!
//! ```text
//!   250-AUTH METHODS=COOKIE,SAFECOOKIE COOKIEFILE="/run/tor/control.authcookie"
//!   250 OK
//! ```

use std::io;

use futures::FutureExt;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt};

/// The maximum size of a reply, in bytes.
const MAX_REPLY: u64 = 16 << 10;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Reply {
    pub(super) status: u16,
    /// The words of all lines, without quotes and escapes.
    pub(super) words: Vec<String>,
}

impl Reply {
    /// Reads one reply. Data blocks are an error: no command that is sent here causes one.
    pub(super) async fn read(from: &mut (impl AsyncBufRead + Unpin)) -> io::Result<Self> {
        let invalid = || io::Error::other("the reply is not in tor's control protocol");
        let mut from = from.take(MAX_REPLY);
        let mut words = Vec::new();
        loop {
            let mut line = Vec::new();
            if from.read_until(b'\n', &mut line).await? == 0 && from.limit() > 0 {
                return Err(io::Error::other("the connection was closed"));
            }
            let line = line.strip_suffix(b"\r\n").ok_or_else(invalid)?;
            let (head, text) = line.split_first_chunk::<4>().ok_or_else(invalid)?;
            let status = str::from_utf8(&head[..3])
                .ok()
                .and_then(|digits| digits.parse().ok());
            words.extend(split(text));
            match (status, head[3]) {
                (Some(status), b' ') => return Ok(Self { status, words }),
                (Some(_), b'-') => {}
                _ => return Err(invalid()),
            }
        }
    }

    /// Returns the value of the first word of the form `key=value`.
    pub(super) fn value(&self, key: &str) -> Option<&str> {
        let mut words = self.words.iter();
        words.find_map(|word| word.strip_prefix(key)?.strip_prefix('='))
    }

    pub(super) fn has(&self, word: &str) -> bool {
        self.words.iter().any(|other| other == word)
    }
}

/// Splits a line at the spaces outside quotes. Tor escapes other bytes than ASCII in octal.
fn split(line: &[u8]) -> Vec<String> {
    let mut words = vec![Vec::new()];
    let mut is_quoted = false;
    let mut bytes = line.iter().copied().peekable();
    while let Some(byte) = bytes.next() {
        let byte = match byte {
            b'"' => {
                is_quoted = !is_quoted;
                continue;
            }
            b' ' if !is_quoted => {
                words.push(Vec::new());
                continue;
            }
            b'\\' if is_quoted => match bytes.next().unwrap_or(b'\\') {
                b'n' => b'\n',
                b'r' => b'\r',
                b't' => b'\t',
                first @ b'0'..=b'3' => {
                    let is_octal = |byte: &u8| matches!(byte, b'0'..=b'7');
                    let rest = std::iter::from_fn(|| bytes.next_if(is_octal)).take(2);
                    rest.fold(first - b'0', |value, digit| value * 8 + (digit - b'0'))
                }
                other => other,
            },
            other => other,
        };
        words
            .last_mut()
            .into_iter()
            .for_each(|word| word.push(byte));
    }
    let words = words.iter().map(|word| String::from_utf8_lossy(word));
    words.map(String::from).collect()
}

/// Checks that the words of a reply mean the same when they are quoted and read again.
pub(super) fn check_round_trip(bytes: &[u8]) {
    if let Some(Ok(reply)) = Reply::read(&mut &*bytes).now_or_never() {
        let quote =
            |word: &String| format!("\"{}\"", word.replace('\\', r"\\").replace('"', "\\\""));
        let quoted: Vec<String> = reply.words.iter().map(quote).collect();
        assert_eq!(split(quoted.join(" ").as_bytes()), reply.words);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> io::Result<Reply> {
        Reply::read(&mut text.as_bytes()).now_or_never().unwrap()
    }

    #[test]
    fn values_are_found_on_any_line_and_unescaped() {
        let text = "250-AUTH METHODS=A,B COOKIEFILE=\"C:\\\\Zo\\303\\253 \\\"x\\\"\"\r\n250 OK\r\n";
        let reply = read(text).unwrap();
        assert_eq!((reply.status, reply.value("METHODS")), (250, Some("A,B")));
        assert_eq!(reply.value("COOKIEFILE"), Some("C:\\Zoë \"x\""));
        assert_eq!(reply.value("COOKIE"), None);
    }

    #[test]
    fn other_protocols_and_endless_replies_are_errors() {
        let long = "250 a".repeat(9_999);
        let many = "250-a\r\n".repeat(9_999);
        for text in [
            "",
            "250-a\r\n",
            "HTTP/1.0 501\r\n",
            "250+a\r\n",
            &long,
            &many,
        ] {
            assert!(read(text).is_err(), "{text:.20}");
        }
    }
}
