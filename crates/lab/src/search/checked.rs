//! [`Checked`]: a system whose runs can be reported and replayed.

use peerglass_check::native::{Life, ReadsClock};
use peerglass_check::{Native, System};
use peerglass_core::{Describe, Fields, Protocol};

/// A scenario's protocol as the model checker sees it.
pub(super) trait Checked:
    System<Error = ReadsClock, Message: Describe, Timer: Describe, Told: Describe>
{
    /// Makes the clock part of the state.
    fn enable_clock(&mut self);

    /// Returns the panic message, if one of the peer's handlers has panicked.
    fn panic(state: &Self::State) -> Option<&str>;

    /// Describes a request of the application at `peer`.
    fn request_text(&self, peer: usize, number: usize) -> String;
}

impl<P: Protocol, F> Checked for Native<P, F>
where
    Self: System<
            State = Life<P>,
            Error = ReadsClock,
            Message: Describe,
            Timer: Describe,
            Told: Describe,
        >,
{
    fn enable_clock(&mut self) {
        self.reads_clock = true;
    }

    fn panic(state: &Life<P>) -> Option<&str> {
        state.panic.as_deref()
    }

    fn request_text(&self, peer: usize, number: usize) -> String {
        one_line(&self.asks[peer][number])
    }
}

/// Formats a value on one line: its name and its fields.
pub(super) fn one_line(value: &dyn Describe) -> String {
    let mut fields = Fields::default();
    value.fields(&mut fields);
    let fields = fields.iter();
    fields.fold(value.name().to_owned(), |words, field| {
        format!("{words} {}={}", field.name, field.value)
    })
}
