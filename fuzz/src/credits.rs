//! Access tickets, and the control items that redeem them.

use data_encoding::BASE64URL_NOPAD;
use peerglass_mail::internal::credits::{AccessTicket, Redemption};

/// The input as a ticket's text, as its bytes, and as a control item. A ticket's body is decoded
/// before its signature is checked.
pub(crate) fn ticket(bytes: &[u8]) {
    if let Ok(text) = std::str::from_utf8(bytes) {
        parsed(text);
    }
    parsed(&format!("pga1{}", BASE64URL_NOPAD.encode(bytes)));
    if let Some(item) = Redemption::decode(bytes) {
        assert_eq!(Redemption::decode(&item.encode()), Some(item));
    }
}

/// One ticket has one text, apart from what pasting changes.
fn parsed(text: &str) {
    if let Ok(ticket) = text.parse::<AccessTicket>() {
        let letters = |text: &str| text.replace(|c: char| !c.is_ascii_alphanumeric(), "");
        assert_eq!(letters(&ticket.to_string())[4..], letters(text)[4..]);
    }
}
