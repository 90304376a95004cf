//! Gateways.

use peerglass_mail::internal::gateways::reencode;

/// A hello, a page of routes, or a forwarded frame.
pub(crate) fn route(bytes: &[u8]) {
    if let Ok(written) = reencode(bytes) {
        assert_eq!(reencode(&written).as_ref(), Ok(&written));
    }
}
