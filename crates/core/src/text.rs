//! Decodes text files as editors and spreadsheets save them.
//!
//! | first bytes | encoding |
//! |---|---|
//! | `EF BB BF` | UTF-8 with a byte order mark, as written by Notepad and Excel |
//! | `FF FE`, `FE FF` | UTF-16, as in Excel's "Unicode text" |
//! | anything else | UTF-8 or, if that is invalid, a code page such as Latin-1 |
//!
//! Lines that end in a bare carriage return, as in Excel's "CSV (Macintosh)", are normalized.

/// Decodes a text in which only the numbers matter. An unknown encoding is read as Latin-1, so
/// letters of other code pages may be wrong.
#[must_use]
pub fn decode_numbers(bytes: &[u8]) -> String {
    decode(bytes)
        .unwrap_or_else(|| normalize_line_ends(bytes.iter().copied().map(char::from).collect()))
}

/// Decodes UTF-8 or UTF-16, or returns `None` if the bytes are neither.
#[must_use]
pub fn decode(bytes: &[u8]) -> Option<String> {
    let (encoding, mark) = Encoding::of(bytes);
    let text = match (encoding, bytes[mark..].as_chunks()) {
        (Encoding::Utf8, _) => String::from_utf8(bytes[mark..].to_vec()).ok(),
        (Encoding::Utf16(unit), (units, [])) => {
            let text = char::decode_utf16(units.iter().map(|two| unit(*two)));
            text.collect::<Result<_, _>>().ok()
        }
        (Encoding::Utf16(_), _) => None,
    };
    text.map(normalize_line_ends)
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Encoding {
    Utf8,
    /// Holds the function that reads a code unit in the text's byte order.
    Utf16(fn([u8; 2]) -> u16),
}

impl Encoding {
    /// Returns the encoding of a text with this start, and the length of its byte order mark.
    pub(crate) fn of(start: &[u8]) -> (Self, usize) {
        match start {
            [0xef, 0xbb, 0xbf, ..] => (Self::Utf8, 3),
            [0xff, 0xfe, ..] => (Self::Utf16(u16::from_le_bytes), 2),
            [0xfe, 0xff, ..] => (Self::Utf16(u16::from_be_bytes), 2),
            // Without a byte order mark, assume that the first character has a zero high byte.
            [_, 0, ..] => (Self::Utf16(u16::from_le_bytes), 0),
            [0, _, ..] => (Self::Utf16(u16::from_be_bytes), 0),
            _ => (Self::Utf8, 0),
        }
    }
}

fn normalize_line_ends(text: String) -> String {
    match text.contains('\n') {
        true => text,
        false => text.replace('\r', "\n"),
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;
    use crate::internal::text_input::{Decoder, read};

    #[test]
    fn byte_order_marks_are_stripped_and_code_pages_rejected() {
        let text = "title = \"Überall 🌍\"";
        let mark = "\u{feff}";
        let utf16 = |text: &str, bytes: fn(u16) -> [u8; 2]| {
            let units = text.encode_utf16().flat_map(bytes);
            units.collect::<Vec<u8>>()
        };
        for bytes in [
            text.as_bytes().to_vec(),
            format!("{mark}{text}").into_bytes(),
            utf16(&format!("{mark}{text}"), u16::to_le_bytes),
            utf16(&format!("{mark}{text}"), u16::to_be_bytes),
            utf16(text, u16::to_le_bytes),
            utf16(text, u16::to_be_bytes),
        ] {
            assert_eq!(decode(&bytes).as_deref(), Some(text), "{bytes:x?}");
            // The buffer is so small that characters straddle its end.
            let stream = Decoder::new(io::BufReader::with_capacity(3, &bytes[..]));
            assert_eq!(io::read_to_string(stream).unwrap(), text, "{bytes:x?}");
        }
        assert_eq!(decode(b"title = \"\xdcberall\""), None);
        assert_eq!(decode(b"\xff\xfet"), None);
        assert_eq!(decode(b"").as_deref(), Some(""));
        assert_eq!(decode(b"1\r2\r").as_deref(), Some("1\n2\n"));
        assert_eq!(decode(b"1\r\n2\r\n").as_deref(), Some("1\r\n2\r\n"));
        assert_eq!(read(&b"1\r\n2\r\n"[..]).unwrap(), "1\n2\n");
    }
}
