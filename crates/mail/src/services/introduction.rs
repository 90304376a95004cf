//! Providers that only a gateway reports. Requests can be sent only to contacts, so a bounded
//! number of these providers become contacts for as long as calls need them.

use peerglass_core::{Cx, Time};

use super::instance::Instance;
use super::{Host, Layer, Query};
use crate::keys::PublicKey;

/// The maximum number of unknown peers that are kept as contacts in order to call them.
pub(super) const MAX_INTRODUCED: usize = 64;

impl<P: Host> Layer<'_, P> {
    /// Makes contacts of the unknown peers in `providers`, and removes those for which there is no
    /// room.
    ///
    /// A call that `is_waiting` may displace one provider that `query` does not select, so that the
    /// providers of one query cannot lock out those of another.
    pub(super) fn introduce_providers(
        &mut self,
        providers: &mut Vec<Instance>,
        query: &Query,
        is_waiting: bool,
        cx: &mut Cx<'_, P>,
    ) {
        let mut may_displace = is_waiting;
        let mut is_full = false;
        providers.retain(|instance| {
            if self.mail.contacts.has(instance.target.0) {
                return true;
            }
            let entry = instance.entry_mut(&mut self.state.directory);
            let Some(card) = entry.filter(|_| !is_full).and_then(|it| it.card.clone()) else {
                return false;
            };
            if self.introduced().count() >= MAX_INTRODUCED {
                let displacing = core::mem::take(&mut may_displace).then_some(query);
                let Some(idle) = self.idle_provider(displacing, cx.now()) else {
                    is_full = true;
                    self.mail.note_overflow("provider", cx);
                    return false;
                };
                self.with_mail(cx, |mail, cx| mail.remove_contact(idle, cx));
            }
            self.with_mail(cx, |mail, cx| mail.introduce(card, cx));
            true
        });
    }

    pub(super) fn introduced(&self) -> impl Iterator<Item = PublicKey> + Clone {
        self.mail
            .contacts
            .select(|contact| contact.is_introduced())
            .into_iter()
    }

    /// Returns an introduced peer for which no call or message waits: one that provides nothing any
    /// more, or else one that the `displacing` query does not select.
    fn idle_provider(&self, displacing: Option<&Query>, now: Time) -> Option<PublicKey> {
        let directory = &self.state.directory;
        let mut idle = self.introduced().filter(|peer| {
            let contact = self.mail.contacts.get(*peer);
            contact.is_none_or(|it| it.open.is_empty())
                && !self.mail.admission.has_any(*peer)
                && !self.state.calls.awaits(*peer)
        });
        let unused = idle
            .clone()
            .find(|peer| !directory.provides_any(*peer, now));
        unused.or_else(|| {
            let query = displacing?;
            idle.find(|peer| {
                let entry = directory
                    .get(*peer, &query.name)
                    .filter(|entry| entry.is_live(now));
                !entry.is_some_and(|it| query.selects(&it.record, self.mail))
            })
        })
    }
}
