//! Reads files and streams in the encodings of [`text`](crate::text).

use std::io::{self, BufRead, Read};

use crate::text::{Encoding, decode};

/// Reads and decodes all of `input`. Line endings become line feeds, so copies of a text saved on
/// different systems compare equal.
///
/// # Errors
///
/// Returns the errors of `input`, and `InvalidData` if the text is in another encoding.
pub fn read(mut input: impl Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    input.read_to_end(&mut bytes)?;
    let text = decode(&bytes).ok_or_else(unknown_encoding)?;
    Ok(text.replace("\r\n", "\n"))
}

/// Removes the byte order mark that another decoder has left in a text.
#[must_use]
pub fn without_mark(text: &str) -> &str {
    text.trim_start_matches('\u{feff}')
}

/// Converts a stream to UTF-8 without a byte order mark, for input that is large or interactive.
/// Line endings are unchanged.
#[derive(Debug)]
pub struct Decoder<R> {
    input: R,
    /// `None` until the first read.
    encoding: Option<Encoding>,
    /// The unread bytes of the character that was last converted from UTF-16.
    converted: Vec<u8>,
}

impl<R: BufRead> Decoder<R> {
    /// Wraps `input`, without reading from it.
    pub fn new(input: R) -> Self {
        Self {
            input,
            encoding: None,
            converted: Vec::new(),
        }
    }

    /// Converts one character, unless the input ends before it does.
    fn convert(&mut self, unit: fn([u8; 2]) -> u16) -> io::Result<()> {
        let mut units = Vec::with_capacity(2);
        while matches!(units[..], [] | [0xd800..0xdc00]) {
            let mut two = [0; 2];
            match self.input.read_exact(&mut two) {
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
                read => read?,
            }
            units.push(unit(two));
        }
        let text = String::from_utf16(&units).map_err(|_| unknown_encoding())?;
        self.converted = text.into_bytes();
        Ok(())
    }
}

impl<R: BufRead> BufRead for Decoder<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.encoding.is_none() {
            let (encoding, mark) = match self.input.fill_buf()? {
                [] => return Ok(&[]),
                start => Encoding::of(start),
            };
            self.input.consume(mark);
            self.encoding = Some(encoding);
        }
        let Some(Encoding::Utf16(unit)) = self.encoding else {
            return self.input.fill_buf();
        };
        if self.converted.is_empty() {
            self.convert(unit)?;
        }
        Ok(&self.converted)
    }

    fn consume(&mut self, amount: usize) {
        match self.encoding {
            Some(Encoding::Utf16(_)) => drop(self.converted.drain(..amount)),
            _ => self.input.consume(amount),
        }
    }
}

impl<R: BufRead> Read for Decoder<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let length = self.fill_buf()?.read(out)?;
        self.consume(length);
        Ok(length)
    }
}

fn unknown_encoding() -> io::Error {
    let why = "the text is neither UTF-8 nor UTF-16: save it as UTF-8";
    io::Error::new(io::ErrorKind::InvalidData, why)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_ends_where_it_was_cut_and_fails_where_it_is_invalid() {
        let read = |bytes: &[u8]| io::read_to_string(Decoder::new(bytes)).ok();
        assert_eq!(read(b"\xff\xfea\0\x3c\xd8b").as_deref(), Some("a"));
        assert_eq!(read(b"\xff\xfea\0\x3c\xd8b\0"), None);
        assert_eq!(read(b"").as_deref(), Some(""));
    }
}
