//! What earlier versions called otherwise. It works as it did.

// Not a type alias: variants cannot be imported through one.
#[deprecated(note = "use `Membership`")]
pub use crate::table::Membership as Sight;
