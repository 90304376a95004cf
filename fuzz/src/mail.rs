//! The frames of messaging, and the parcels inside them.

use peerglass_mail::Frame;
use peerglass_mail::endpoint::recode_parcel;

/// A frame as a transport delivers it.
pub(crate) fn frame(bytes: &[u8]) {
    if let Ok(frame) = Frame::decode(bytes) {
        assert_eq!(Frame::decode(&frame.encode()), Ok(frame));
    }
}

/// The plaintext of a parcel, which any peer can encrypt for us.
pub(crate) fn parcel(bytes: &[u8]) {
    if let Some(understood) = recode_parcel(bytes) {
        assert_eq!(recode_parcel(&understood), Some(understood));
    }
}
