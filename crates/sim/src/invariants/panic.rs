//! No handler panics.
//!
//! The protocol contract (`peerglass_core::protocol`, rule 5) requires that a handler returns,
//! whatever a hostile peer sends. In the simulator, a panic crashes only its own peer and the run
//! continues. With this invariant the run stops, and its last record is the crash.

use peerglass_core::Protocol;
use peerglass_core::internal::stored_text::PANIC;
use peerglass_record::{Record, What};

use super::{Breach, Invariant, Verdict};

/// The invariant that no handler of a protocol or of a local application panics.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoPanic;

impl<P: Protocol, H> Invariant<P, H> for NoPanic {
    fn name(&self) -> &'static str {
        "panic"
    }

    fn says(&self) -> &'static str {
        "no handler panics, whatever it is told"
    }

    fn on_record(&mut self, record: &Record) -> Verdict {
        let What::Down { why } = &record.what else {
            return Ok(());
        };
        match why.strip_prefix(PANIC) {
            Some(message) => {
                let input = record.cause.map_or_else(String::new, |cause| {
                    format!(" while it handled record {cause}")
                });
                Err(
                    Breach::new("it returns", format!("it panicked{input}: {message}"))
                        .of(record.peer),
                )
            }
            None => Ok(()),
        }
    }
}
