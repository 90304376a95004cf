//! Deprecated names from earlier releases. Their behaviour is unchanged.

// Not a type alias: variants cannot be imported through one.
#[deprecated(note = "use `Membership`")]
pub use crate::table::Membership as Sight;
