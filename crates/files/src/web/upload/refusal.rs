//! [`Refusal`]: why an upload was rejected or failed, with messages for its sender and for the
//! owner of the folder.

use std::io::{self, ErrorKind};

use hyper::StatusCode;
use peerglass_core::plain::one_line;

use crate::text::count;
use crate::web::page::size;

/// The bytes by which a form may exceed the size of its files: enough for the part headers of
/// several hundred files.
pub(super) const FRAMING: u64 = 64 << 10;

#[derive(Debug)]
pub(super) enum Refusal {
    /// The files exceed this size.
    TooLarge(u64),
    /// The link has accepted this maximum number of files.
    TooMany(u64),
    /// Less than this number of bytes would stay free.
    NoSpace(u64),
    NoFile,
    Malformed,
    Interrupted,
    Closed,
    Disk(io::Error),
}

impl Refusal {
    pub(super) fn status(&self) -> StatusCode {
        match self {
            Self::TooLarge(_) => StatusCode::PAYLOAD_TOO_LARGE,
            Self::TooMany(_) | Self::NoSpace(_) => StatusCode::INSUFFICIENT_STORAGE,
            Self::NoFile | Self::Malformed | Self::Interrupted => StatusCode::BAD_REQUEST,
            Self::Closed => StatusCode::GONE,
            Self::Disk(why) if why.kind() == ErrorKind::StorageFull => {
                StatusCode::INSUFFICIENT_STORAGE
            }
            Self::Disk(_) => StatusCode::INTERNAL_SERVER_ERROR,
        }
    }

    /// Returns the text for the page. It names no path of this machine.
    pub(super) fn for_sender(&self) -> String {
        let text = match self {
            Self::TooLarge(max) => &format!(
                "This is too large: at most {} can be sent at once. Choose fewer or smaller files.",
                size(*max)
            ),
            Self::TooMany(max) => &format!(
                "This link has reached its limit of {}. Ask for a new one.",
                count(*max, "file")
            ),
            Self::NoSpace(_) => "The receiver's disk has no room for this. Tell the receiver.",
            Self::NoFile => "No file was chosen. Choose one, and send again.",
            Self::Malformed => "The request is not a valid form (multipart/form-data).",
            Self::Interrupted => "The upload was interrupted. Send it again.",
            Self::Closed => "This link has ended. Ask for a new one.",
            Self::Disk(_) => "The receiver could not save this. Tell the receiver.",
        };
        text.to_owned()
    }

    /// Returns the cause for a warning, unless only the sender can act.
    pub(super) fn for_owner(&self) -> Option<String> {
        Some(match self {
            Self::TooLarge(max) => format!("it is larger than {} (--max-size)", size(*max)),
            Self::TooMany(max) => {
                format!("the link has taken {} (--max-files)", count(*max, "file"))
            }
            Self::NoSpace(0) => "the disk has no room for it".to_owned(),
            Self::NoSpace(min_free) => format!(
                "less than {} would stay free: make room, or lower --min-free",
                size(*min_free)
            ),
            Self::Interrupted => "it was interrupted, and must be sent again".to_owned(),
            Self::Disk(why) if why.kind() == ErrorKind::NotFound => {
                "the folder was moved or deleted: put it back, or collect again".to_owned()
            }
            Self::Disk(why) => format!("the folder cannot be written: {}", one_line(why)),
            Self::NoFile | Self::Malformed | Self::Closed => return None,
        })
    }
}

impl From<io::Error> for Refusal {
    fn from(error: io::Error) -> Self {
        Self::Disk(error)
    }
}

impl From<multra::Error> for Refusal {
    fn from(error: multra::Error) -> Self {
        match error {
            multra::Error::StreamReadFailed(_) => Self::Interrupted,
            multra::Error::StreamSizeExceeded { limit } => Self::TooLarge(limit - FRAMING),
            _ => Self::Malformed,
        }
    }
}
