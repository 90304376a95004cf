//! Key changes: a contact's name appears with a different key.
//!
//! The cause may be a new device or an impostor, and the protocol cannot tell which. Pending
//! messages therefore stay addressed to the old key until the user trusts the new one. They are
//! then encrypted for the new key, and keep their ids.

use peerglass_core::Cx;

use crate::Chat;
use crate::interface::Event;
use crate::keys::FINGERPRINT_DIGITS;

impl Chat {
    /// Trusts the new key that `name` selects, in place of the known contact of the same name.
    pub(crate) fn trust(&mut self, name: &str, cx: &mut Cx<'_, Self>) {
        let digits = name.rsplit_once('#').map_or(0, |(_, key)| key.len());
        if digits != FINGERPRINT_DIGITS {
            let why = format!(
                "TRUST needs NAME#KEY with all {FINGERPRINT_DIGITS} digits of the new key, as \
                 PROFILE shows it to your friend: fewer digits can be forged"
            );
            return Self::refuse(why, cx);
        }
        let Some(new) = self.roster.resolve_receiver(name, cx) else {
            return;
        };
        let old = match &self.roster.same_name_peers(&new)[..] {
            [old] => old.clone(),
            [] => return Self::refuse(format!("you know {name} by no other key"), cx),
            _ => {
                let why = format!(
                    "you know several of that name, and {name} may be any of them: write to {name} anew"
                );
                return Self::refuse(why, cx);
            }
        };
        // First, so that what waits for the old key as a member is not readdressed to a non-member.
        self.drop_from_groups(&old, cx);
        for number in self.outbox.readdress(&old, &new, cx) {
            self.mail_outbox.cancel(number, &old);
            Self::save_entries(self.history.readdress(number, &old, &new), cx);
            self.readdress_share(number, &new, cx);
        }
        self.end_shares_with(&old, "the offer ends with their old key", cx);
        self.roster.forget_person(&old, cx);
        self.roster.save_person(&new, true, cx);
        self.roster.emit_presence(&new, Event::Here, cx);
        self.resume(&new, cx);
    }
}
