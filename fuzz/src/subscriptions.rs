//! The control items that carry subscriptions.

pub(crate) fn notice(bytes: &[u8]) {
    peerglass_mail::internal::subscriptions::check_decoder(bytes);
}
