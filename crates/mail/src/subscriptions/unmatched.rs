//! Notices a publication that was meant for a handler, which gets only what is sent.
//!
//! Neither end can see that mistake alone: handlers are not advertised, and a publication without
//! a subscriber is often intended. So the publisher sends a *hint* with the topic to the contacts
//! that could have subscribed, and one that has a handler for it warns.
//!
//! A hint is an empty batch with a topic and no subscription. Gateways therefore filter it as they
//! would the publication, and peers up to 0.1.4 ignore it.

use peerglass_core::Cx;

use super::batch::Batch;
use super::{Host, Layer, Publish, Reply, reply};
use crate::envelope::Channel;
use crate::interface::Tag;
use crate::keys::PublicKey;

/// The maximum number of hints between two starts. The mistake shows at the first use of a topic.
const MAX_HINTS: usize = 256;

impl<P: Host> Layer<'_, P> {
    /// Tells this peer and each online contact, once, that a topic has matched no subscription.
    pub(super) fn hint_unmatched(&mut self, publish: &Publish, cx: &mut Cx<'_, P>) {
        if publish.draft.is_private || self.state.hints.len() >= MAX_HINTS {
            return;
        }
        let me = self.mail.identity.key();
        let contacts = self.mail.contacts.select(|it| {
            it.is_present(cx.now(), cx.config())
                && !it.is_introduced()
                && !it.is_former_member
                && (publish.is_public || !it.is_untrusted())
        });
        for to in [me].into_iter().chain(contacts) {
            let hints = &mut self.state.hints;
            if hints.len() >= MAX_HINTS || !hints.insert((to, publish.draft.topic.clone())) {
                continue;
            }
            let topic = publish.draft.topic.clone();
            if to == me {
                self.on_unmatched(me, topic, cx);
            } else {
                let body = Batch {
                    topic,
                    ..Batch::default()
                }
                .encode()
                .into();
                self.with_mail(cx, |mail, cx| {
                    mail.send_control(to, Channel::Transient, body, false, cx)
                });
            }
        }
    }

    /// Passes a hint to the driver, which knows the handlers.
    pub(super) fn on_unmatched(&mut self, from: PublicKey, topic: String, cx: &mut Cx<'_, P>) {
        if !self.is_subscribed_to(&topic) {
            reply(Tag::MAX, Reply::Unmatched(from, topic), cx);
        }
    }
}
