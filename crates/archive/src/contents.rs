//! [`Contents`]: the fields of records, as the same JSON objects as in JSON Lines.

use peerglass_core::Peer;
use peerglass_trace::internal::Template;

use crate::chunk::{Packed, STEP};
use crate::packing::put_sized;
use crate::shapes::Shape;

/// A writer of JSON objects. The text between the values is the same for all records of a shape, so
/// it is built once, as a template.
#[derive(Debug, Default)]
pub(crate) struct Contents {
    /// `None` for a shape without fields.
    shapes: Vec<Option<Template>>,
}

impl Contents {
    /// Builds templates for new shapes.
    pub(crate) fn add_shapes(&mut self, shapes: &[Shape]) {
        let new = shapes.iter().skip(self.shapes.len());
        self.shapes
            .extend(new.map(|shape| Template::new(&shape.fields)));
    }

    /// Returns whether `row` has contents.
    #[inline]
    pub(crate) fn has_contents(&self, row: &Packed) -> bool {
        self.shapes[row.shape as usize].is_some()
    }

    /// Appends the length-prefixed contents of all `rows` that have any, from their `values`. Also
    /// sets the other peer of each step from its contents.
    pub(crate) fn put(&self, out: &mut Vec<u8>, rows: &mut [Packed], mut values: &[u8]) {
        for row in rows {
            let Some(template) = &self.shapes[row.shape as usize] else {
                continue;
            };
            put_sized(out, |out| {
                if let (Some(Peer(other)), STEP) = (template.put(out, &mut values), row.kind) {
                    (row.other, row.has_other) = (other, true);
                }
            });
        }
    }
}
