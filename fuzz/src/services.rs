//! Service records, the control items that carry them, and the framing of calls.

pub(crate) fn service(bytes: &[u8]) {
    peerglass_mail::services::check_decoders(bytes);
}
