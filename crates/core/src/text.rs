//! Decodes text files as editors and spreadsheets save them.
//!
//! | first bytes | encoding |
//! |---|---|
//! | `EF BB BF` | UTF-8 with a byte order mark, as written by Notepad and Excel |
//! | `FF FE`, `FE FF` | UTF-16, as in Excel's "Unicode text" |
//! | anything else | UTF-8 or, if that is invalid, a code page such as Latin-1 |
//!
//! Lines that end in a bare carriage return, as in Excel's "CSV (Macintosh)", are normalized.

/// A text of which only numbers matter: letters of a code page may come out wrong.
#[must_use]
pub fn decode_numbers(bytes: &[u8]) -> String {
    decode(bytes).unwrap_or_else(|| with_lines(bytes.iter().copied().map(char::from).collect()))
}

/// The text, if it is in UTF-8 or UTF-16.
#[must_use]
pub fn decode(bytes: &[u8]) -> Option<String> {
    let wide = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let (units, rest) = bytes.as_chunks::<2>();
        let text = char::decode_utf16(units.iter().map(|two| unit(*two)));
        rest.is_empty()
            .then(|| text.collect::<Result<_, _>>().ok())?
    };
    let text = match bytes {
        [0xef, 0xbb, 0xbf, rest @ ..] => String::from_utf8(rest.to_vec()).ok(),
        [0xff, 0xfe, rest @ ..] => wide(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => wide(rest, u16::from_be_bytes),
        // Without a mark, text begins with a letter that UTF-16 writes with a zero byte.
        [_, 0, ..] => wide(bytes, u16::from_le_bytes),
        [0, _, ..] => wide(bytes, u16::from_be_bytes),
        _ => String::from_utf8(bytes.to_vec()).ok(),
    };
    text.map(with_lines)
}

fn with_lines(text: String) -> String {
    match text.contains('\n') {
        true => text,
        false => text.replace('\r', "\n"),
    }
}

#[cfg(test)]
mod tests {
    use super::decode;

    #[test]
    fn marks_are_no_part_of_the_text_and_code_pages_are_none() {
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
        }
        assert_eq!(decode(b"title = \"\xdcberall\""), None);
        assert_eq!(decode(b"\xff\xfet"), None);
        assert_eq!(decode(b"").as_deref(), Some(""));
        assert_eq!(decode(b"1\r2\r").as_deref(), Some("1\n2\n"));
        assert_eq!(decode(b"1\r\n2\r\n").as_deref(), Some("1\r\n2\r\n"));
    }
}
