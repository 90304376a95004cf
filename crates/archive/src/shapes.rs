//! [`Shapes`]: interning of the names in records.
//!
//! A record's *shape* is its kind, protocol, name and field names. Protocols have a few dozen
//! shapes, so each gets a number, which is stored in place of the names. A simulation waits for
//! this lookup, so names, which are literals, are compared by address instead of by content.

use std::sync::Arc;

use peerglass_trace::Record;

/// Field names, each with the end offset of its value, as
/// [`Fields::names`](peerglass_core::Fields::names) returns them.
type FieldNames = [(&'static str, u32)];

/// The kind, protocol, name and field names of a record.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Shape {
    /// An index into `What::NAMES`.
    pub(crate) kind: i8,
    pub(crate) protocol: Option<&'static str>,
    pub(crate) name: Option<&'static str>,
    pub(crate) fields: Vec<&'static str>,
}

impl Shape {
    fn of(record: &Record) -> Self {
        let view = record.view();
        let fields = view.fields.map_or(&[][..], |fields| fields.names());
        Self {
            kind: record.what.index() as i8,
            protocol: view.protocol,
            name: view.name,
            fields: fields.iter().map(|(name, _)| *name).collect(),
        }
    }

    /// Returns whether the shape has these names. A literal may have two addresses; one shape then
    /// gets two numbers, which is harmless.
    #[inline]
    fn is(
        &self,
        kind: i8,
        protocol: &'static str,
        name: &'static str,
        fields: &FieldNames,
    ) -> bool {
        let same = |one: Option<&'static str>, other: &'static str| {
            one.map_or(other.is_empty(), |one| std::ptr::eq(one, other))
        };
        let same_fields = || {
            self.fields
                .iter()
                .zip(fields)
                .all(|(one, (other, _))| std::ptr::eq(*one, *other))
        };
        self.kind == kind
            && same(self.name, name)
            && same(self.protocol, protocol)
            && self.fields.len() == fields.len()
            && same_fields()
    }
}

/// All shapes so far, indexed by the addresses of their names.
#[derive(Debug)]
pub(crate) struct Shapes {
    all: Arc<Vec<Shape>>,
    /// A hash table of the shapes and their numbers, with linear probing. Its length is a power of
    /// two, and at least half of it is free. It holds copies, which saves each lookup a dependent
    /// load.
    slots: Vec<Option<(Shape, u32)>>,
}

impl Shapes {
    pub(crate) fn new() -> Self {
        Self {
            all: Arc::default(),
            slots: vec![None; 512],
        }
    }

    /// Returns all shapes, indexed by number.
    pub(crate) fn all(&self) -> Arc<Vec<Shape>> {
        Arc::clone(&self.all)
    }

    /// Returns the shape number of `record`, which has these names; an empty name means none.
    #[inline]
    pub(crate) fn number(
        &mut self,
        record: &Record,
        protocol: &'static str,
        name: &'static str,
        fields: &FieldNames,
    ) -> u32 {
        let kind = record.what.index() as i8;
        let mut slot = Self::slot(name, fields.len());
        loop {
            match &self.slots[slot & (self.slots.len() - 1)] {
                Some((shape, number)) if shape.is(kind, protocol, name, fields) => return *number,
                Some(_) => slot += 1,
                None => return self.add(Shape::of(record)),
            }
        }
    }

    #[inline]
    fn slot(name: &'static str, fields: usize) -> usize {
        let at = name.as_ptr() as usize;
        at ^ (at >> 9) ^ (fields << 4)
    }

    #[cold]
    fn add(&mut self, shape: Shape) -> u32 {
        Arc::make_mut(&mut self.all).push(shape);
        let mut placed = self.all.len() - 1;
        if 2 * self.all.len() > self.slots.len() {
            (self.slots, placed) = (vec![None; 2 * self.slots.len()], 0);
        }
        let capacity = self.slots.len();
        for (number, shape) in (placed as u32..).zip(&self.all[placed..]) {
            let mut slot = Self::slot(shape.name.unwrap_or_default(), shape.fields.len());
            while self.slots[slot & (capacity - 1)].is_some() {
                slot += 1;
            }
            self.slots[slot & (capacity - 1)] = Some((shape.clone(), number));
        }
        self.all.len() as u32 - 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use peerglass_core::describe::Step;
    use peerglass_core::{Operation, Peer, Time};
    use peerglass_trace::What;

    #[test]
    fn a_shape_has_one_number_however_many_there_are() {
        let names: Vec<&'static str> = (0..1000)
            .map(|number| &*Box::leak(number.to_string().into_boxed_str()))
            .collect();
        let mut shapes = Shapes::new();
        let mut number = |name: &'static str, field: &'static str| {
            let step = Step::new(name).with("peer", Peer(1)).with(field, true);
            let fields = step.fields.clone();
            let what = What::Step {
                operation: Operation {
                    protocol: "kad",
                    number: 1,
                },
                step,
            };
            shapes.number(
                &Record {
                    seq: 0,
                    time: Time::ZERO,
                    peer: Peer(0),
                    cause: None,
                    what,
                },
                "kad",
                name,
                fields.names(),
            )
        };
        for _ in 0..2 {
            assert!(
                names
                    .iter()
                    .zip(0..)
                    .all(|(name, expected)| number(name, name) == expected)
            );
        }
        assert_eq!(number(names[0], "other"), 1000);
        let expected = Shape {
            kind: 11,
            protocol: Some("kad"),
            name: Some("0"),
            fields: vec!["peer", "other"],
        };
        assert_eq!(shapes.all()[1000], expected);
    }
}
