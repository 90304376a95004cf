//! Records with reserved names: corrections, and the fault of a peer with a chosen key.
//!
//! # Corrections
//!
//! A `sent` record has the size of its message, but the message may wait on a slow link, or never
//! leave it. The simulator then writes *corrections*, so that the sizes and the corrections up to
//! any time add up to the bytes transmitted by then. A correction is a step of the reserved
//! operation [`STATE`], which readers that follow operations already skip.

use data_encoding::HEXLOWER;
use peerglass_core::describe::Step;
use peerglass_core::show::STATE;
use peerglass_core::{Key, Peer, Value};

use crate::What;

/// The name of a correction for bytes that were counted as sent, but have not been transmitted.
const UNSENT: &str = "unsent";
/// The name of a correction for bytes that were reported as unsent, and have since been
/// transmitted.
const LEFT: &str = "left";

/// A filter for corrections.
pub const CORRECTIONS: &str = "(proto == state && type in {unsent, left})";

/// The field with the protocol of the corrected messages.
pub const PROTOCOL: &str = "of";
/// The field with the name of the corrected messages.
pub const MESSAGE: &str = "message";
/// The field with the number of bytes.
pub const AMOUNT: &str = "amount";

/// The name of the fault record that is written when a peer joins with a chosen key instead of one
/// derived from the seed. The record's detail is that key.
pub const SYBIL: &str = "sybil";

/// Returns the key in the detail of a [`SYBIL`] fault.
#[must_use]
pub fn chosen_key(detail: &str) -> Option<Key> {
    let bytes = HEXLOWER.decode(detail.as_bytes()).ok()?;
    bytes.try_into().ok().map(Key::from_bytes)
}

/// Returns the record that adds `bytes` to the count of a peer's messages to `to`.
#[must_use]
pub fn correction(to: Peer, protocol: &str, message: &str, bytes: i64) -> What {
    let step = Step::new(if bytes < 0 { UNSENT } else { LEFT })
        // Every step of the operation `STATE` names a field.
        .with("field", "traffic")
        .with("peer", to)
        .with(PROTOCOL, protocol)
        .with(MESSAGE, message)
        .with(AMOUNT, bytes.unsigned_abs());
    let operation = STATE;
    What::Step { operation, step }
}

/// Returns the sign of a step of the operation [`STATE`], or `None` if it is not a correction.
#[must_use]
pub fn sign(name: &str) -> Option<i64> {
    match name {
        UNSENT => Some(-1),
        LEFT => Some(1),
        _ => None,
    }
}

/// Returns the signed bytes of a step of the operation [`STATE`], given its name and its field
/// [`AMOUNT`].
#[must_use]
pub fn signed(name: &str, amount: &Value) -> Option<i64> {
    match amount {
        Value::Number(amount) => Some(sign(name)? * i64::try_from(*amount).ok()?),
        _ => None,
    }
}

/// Returns the step and the signed bytes of `what`, if it is a correction.
#[must_use]
#[inline]
pub fn corrected(what: &What) -> Option<(&Step, i64)> {
    match what {
        What::Step { operation, step } if sign(step.name).is_some() && *operation == STATE => {
            Some((step, signed(step.name, &step.fields.get(AMOUNT)?)?))
        }
        _ => None,
    }
}
