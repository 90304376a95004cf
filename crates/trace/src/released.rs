//! What earlier versions called otherwise. It works as it did.

/// A dissector for Wireshark that knows the messages of Kademlia and block exchange.
#[deprecated(note = "use `export::dissector`, which knows the messages of any protocol")]
pub const DISSECTOR: &str = crate::export::SCRIPT;

/// What drivers write records with.
#[deprecated(note = "use `journal` and `Journal`")]
pub mod pen {
    pub use peerglass_record::journal::{Cause, Journal as Pen, Words};
}
