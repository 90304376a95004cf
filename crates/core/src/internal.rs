//! Items that only the crates of this workspace use. They are not part of the stable API.

mod alarm;
pub mod backoff;
pub mod escape;
mod expose;
#[cfg(feature = "_noise")]
pub mod noise;
pub mod pasted;
pub mod quantity;
pub mod quic;
pub mod redact;
pub mod stored_text;

pub use self::alarm::Alarm;
