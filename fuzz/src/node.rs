//! Tickets and reports.

use data_encoding::BASE32_NOPAD;
use peerglass_node::reports::{PeerId, Report};
use peerglass_node::ticket::Ticket;
use sha2::{Digest, Sha256};

/// A ticket: the input as the text itself, and as the body under a checksum that is right, which no
/// mutation would ever guess.
pub(crate) fn ticket(bytes: &[u8]) {
    if let Ok(text) = std::str::from_utf8(bytes) {
        parsed(text);
    }
    let sum = Sha256::digest(bytes);
    let body = BASE32_NOPAD.encode(&[bytes, &sum[..4]].concat());
    parsed(&format!("pg1{}", body.to_ascii_lowercase()));
}

/// One ticket has one text, apart from case and line wrapping.
fn parsed(text: &str) {
    if let Ok(ticket) = text.parse::<Ticket>() {
        let letters = text.replace(|c: char| !c.is_ascii_alphanumeric(), "");
        assert_eq!(ticket.to_string(), letters.to_ascii_lowercase());
    }
}

/// A receiver's report, and the key and signature in its claim.
pub(crate) fn report(bytes: &[u8]) {
    let Ok(report) = Report::decode(bytes) else {
        return;
    };
    assert_eq!(Report::decode(&report.encode()).as_ref(), Ok(&report));
    if let (Some(claim), Ok(code)) = (report.claim, "417-ocean-violin".parse()) {
        assert!(!claim.is_signed_by(&PeerId::random(), &code));
    }
}
