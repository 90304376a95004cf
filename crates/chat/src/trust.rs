//! A friend's name with another key: a new computer, or somebody else.
//!
//! Nothing can tell which, so what waits for the friend stays where it is until the person says that
//! the new key is theirs. Then it is sealed anew, under the same ids.

use peerglass_core::Cx;

use crate::Chat;
use crate::history::History;
use crate::keys::FINGERPRINT_DIGITS;
use crate::people::Who;
use crate::talk::Event;

impl Chat {
    /// Warns if a stranger has come under the name of somebody who is known.
    pub(crate) fn warn_of_new_key(&self, who: &Who, cx: &mut Cx<'_, Self>) {
        let stranger = self.people.get(who).filter(|person| !person.is_kept);
        if let (Some(person), Who::Key(key)) = (stranger, who)
            && let Some(old) = self.namesakes(who).first()
        {
            let (new, old) = (self.people.label(who), self.people.label(old));
            let (name, fingerprint) = (person.short(), key.fingerprint());
            cx.emit(Event::Warning(format!(
                "{new} has another key than {old}, whom you know, and gets nothing that waits for \
                 them. Ask your friend for the key that PROFILE shows them. If all its digits \
                 match these, type TRUST {name}#{fingerprint}"
            )));
        }
    }

    /// Takes `whom` for the person who was known by this name with another key.
    pub(crate) fn trust(&mut self, whom: &str, cx: &mut Cx<'_, Self>) {
        let digits = whom.rsplit_once('#').map_or(0, |(_, key)| key.len());
        if digits != FINGERPRINT_DIGITS {
            let why = format!(
                "TRUST needs NAME#KEY with all {FINGERPRINT_DIGITS} digits of the new key, as \
                 PROFILE shows it to your friend: fewer digits can be forged"
            );
            return Self::refuse(why, cx);
        }
        let Some(new) = self.mean(whom, cx) else {
            return;
        };
        let old = match &self.namesakes(&new)[..] {
            [old] => old.clone(),
            [] => return Self::refuse(format!("you know {whom} by no other key"), cx),
            _ => {
                let why = format!(
                    "you know several of that name, and {whom} may be any of them: write to {whom} anew"
                );
                return Self::refuse(why, cx);
            }
        };
        for number in self.outbox.readdress(&old, &new, cx) {
            self.mailed.cancel(number, &old);
            Self::keep(History::ROW, self.history.readdress(number, &old, &new), cx);
            self.readdress_share(number, &new, cx);
        }
        self.end_shares_with(&old, "the offer ends with their old key", cx);
        self.drop_from_groups(&old, cx);
        self.forget_person(&old, cx);
        self.save_person(&new, true, cx);
        self.tell_of(&new, Event::Here, cx);
        self.resume(&new, cx);
    }

    /// Those who are remembered under the same name with another key.
    fn namesakes(&self, who: &Who) -> Vec<Who> {
        let Some(name) = self
            .people
            .get(who)
            .filter(|_| who.is_ours())
            .map(|person| person.short())
        else {
            return Vec::new();
        };
        let others = self
            .people
            .iter()
            .filter(|(other, person)| *other != who && other.is_ours() && !person.is_blocked);
        let same = others
            .filter(|(_, person)| person.is_kept && person.short().eq_ignore_ascii_case(name));
        same.map(|(other, _)| other.clone()).collect()
    }
}
