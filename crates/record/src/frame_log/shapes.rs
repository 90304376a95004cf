//! [`Shapes`]: the names that the frequent records of a log share.

use core::ptr;

use peerglass_core::{Fields, ValueRef};

use crate::{Record, What};

/// The number of lists in the hash table. A run has about a hundred shapes.
const BUCKETS: usize = 509;

/// The distinct shapes so far. Names are compared by address: equal names at two addresses only
/// cost a further shape.
#[derive(Debug)]
pub(super) struct Shapes {
    pub(super) is_key: fn(&Record) -> bool,
    all: Vec<Shape>,
    /// The latest shape of each hash.
    buckets: Box<[Option<u16>; BUCKETS]>,
}

/// A record without its values.
#[derive(Debug)]
pub(super) struct Shape {
    blank: What,
    /// The kind of record, and the reason of a loss.
    variant: usize,
    pub(super) protocol: &'static str,
    name: &'static str,
    fields: Box<[&'static str]>,
    is_key: bool,
    /// The previous shape with the same hash.
    next: Option<u16>,
}

impl Shapes {
    pub(super) fn new(is_key: fn(&Record) -> bool) -> Self {
        Self {
            is_key,
            all: Vec::new(),
            buckets: Box::new([None; BUCKETS]),
        }
    }

    pub(super) fn get(&self, number: u16) -> &Shape {
        &self.all[usize::from(number)]
    }

    /// Returns the number of a record's shape, whether it is a key record, and its encoded values.
    /// The rare kinds of record have no shape.
    #[inline]
    pub(super) fn of<'a>(&mut self, record: &'a Record) -> Option<(u16, bool, &'a [u8])> {
        let (protocol, name, fields) = match &record.what {
            What::Step { operation, step } => (operation.protocol, step.name, &step.fields),
            What::Sent { message: it, .. }
            | What::Received { message: it, .. }
            | What::Dropped { message: it, .. }
            | What::Command(it)
            | What::Event(it)
            | What::Timer(it) => (it.protocol, it.name, &it.fields),
            _ => return None,
        };
        let variant = match record.what {
            What::Dropped { why, .. } => What::KINDS + why as usize,
            _ => record.what.index(),
        };
        let names = fields.names();
        let bucket = (name.as_ptr().addr() ^ (variant << 8) ^ (names.len() << 16)) % BUCKETS;
        let mut next = self.buckets[bucket];
        while let Some(number) = next {
            let shape = self.get(number);
            if ptr::eq(shape.name, name)
                && ptr::eq(shape.protocol, protocol)
                && (shape.variant, shape.fields.len()) == (variant, names.len())
                && (0..names.len()).all(|at| ptr::eq(shape.fields[at], names[at].0))
            {
                return Some((number, shape.is_key, fields.values()));
            }
            next = shape.next;
        }
        let number = u16::try_from(self.all.len()).ok()?;
        let is_key = (self.is_key)(record);
        let mut blank = record.what.clone();
        *blank.fields_mut()? = Fields::new();
        self.all.push(Shape {
            blank,
            variant,
            protocol,
            name,
            fields: names.iter().map(|(name, _)| *name).collect(),
            is_key,
            next: self.buckets[bucket].replace(number),
        });
        Some((number, is_key, fields.values()))
    }
}

impl Shape {
    /// Returns the shape with the fields at the start of `values`: all, or else only `peer`.
    pub(super) fn filled(&self, mut values: &[u8], has_all: bool) -> What {
        let mut what = self.blank.clone();
        if let Some(fields) = what
            .fields_mut()
            .filter(|_| has_all || self.fields.contains(&"peer"))
        {
            for &name in &self.fields {
                let value = ValueRef::take(&mut values);
                if let Some(value) = value.filter(|_| has_all || name == "peer") {
                    fields.add(name, value.to_value());
                }
            }
        }
        what
    }
}
