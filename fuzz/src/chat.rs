//! Chat's invitations and envelopes.

use data_encoding::BASE64URL_NOPAD;
use peerglass_net::chat::{Invitation, envelope};
use sha2::{Digest, Sha256};

/// Reads the input as an envelope, as an invitation, and as the text of an invitation under a
/// correct checksum, which no mutation would guess.
pub(crate) fn chat(bytes: &[u8]) {
    if let Ok((pass, message)) = envelope::decode(bytes) {
        let again = envelope::decode(&envelope::encode(&pass, message.as_ref()));
        let (pass_again, message_again) = again.expect("an envelope round-trips");
        let [before, after] = [message, message_again].map(|it| it.map(|message| message.lines));
        assert_eq!((pass, before), (pass_again, after));
    }
    if let Ok(text) = std::str::from_utf8(bytes) {
        invitation(text);
    }
    let sum = Sha256::digest(bytes);
    let body = BASE64URL_NOPAD.encode(&[bytes, &sum[..4]].concat());
    invitation(&format!("pgi1{body}"));
}

/// A bare address may be too long for a token, so only tokens have to round-trip.
fn invitation(text: &str) {
    let Ok(invitation) = text.parse::<Invitation>() else {
        return;
    };
    let (reach, again) = (
        invitation.reach(),
        invitation.to_string().parse::<Invitation>(),
    );
    if invitation.card().is_some() {
        let again = again.expect("a token round-trips");
        assert_eq!((again.card(), again.reach()), (invitation.card(), reach));
    }
}
