//! [`Canonical`]: the text of which a scenario's digest is computed.
//!
//! Stored runs and experiments contain digests, so the text of a value never changes. It resembles
//! `Debug` output, but does not follow the renaming of a type or the update of a dependency.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

/// A value with a fixed text.
pub(crate) trait Canonical {
    fn canonical(&self) -> String;
}

/// Returns `name(a, b)`, or `name` if there are no items.
pub(crate) fn tuple(name: &str, items: &[&dyn Canonical]) -> String {
    match items {
        [] => name.to_owned(),
        _ => format!("{name}({})", joined(items.iter().map(|it| it.canonical()))),
    }
}

/// Returns `name { a: 1, b: 2 }`, or `name` if there are no fields.
pub(crate) fn record(name: &str, fields: &[(&str, &dyn Canonical)]) -> String {
    let texts = fields
        .iter()
        .map(|(key, it)| format!("{key}: {}", it.canonical()));
    match fields {
        [] => name.to_owned(),
        _ => format!("{name} {{ {} }}", joined(texts)),
    }
}

fn joined(texts: impl Iterator<Item = String>) -> String {
    Vec::from_iter(texts).join(", ")
}

fn map<'a, T: Canonical + 'a>(entries: impl Iterator<Item = (&'a String, &'a T)>) -> String {
    let texts = entries.map(|(key, it)| format!("{}: {}", key.canonical(), it.canonical()));
    format!("{{{}}}", joined(texts))
}

/// Implements [`Canonical`] for structs (`Type as "name" { fields };`) or for enums
/// (`Type: variants;`). A field or a variant that is not listed does not compile.
macro_rules! canonical {
    (@text $name:expr, { $($field:ident),* }) => {
        $crate::canonical::record($name, &[$((stringify!($field), $field)),*])
    };
    (@text $name:expr, $(($($item:ident),*))?) => {
        $crate::canonical::tuple($name, &[$($($item),*)?])
    };
    ($($type:ident as $name:literal $fields:tt;)+) => {$(
        impl $crate::canonical::Canonical for $type {
            fn canonical(&self) -> String {
                let Self $fields = self;
                canonical!(@text $name, $fields)
            }
        }
    )+};
    ($($type:ident: $($variant:ident $(($($item:tt)*))? $({$($field:tt)*})?),+;)+) => {$(
        impl $crate::canonical::Canonical for $type {
            fn canonical(&self) -> String {
                match self {$(
                    Self::$variant $(($($item)*))? $({$($field)*})? => {
                        canonical!(@text stringify!($variant), $(($($item)*))? $({$($field)*})?)
                    }
                )+}
            }
        }
    )+};
}
pub(crate) use canonical;

/// Implements [`Canonical`] for types whose values are written as in Rust.
macro_rules! literals {
    ($($type:ty),+) => {$(
        impl Canonical for $type {
            fn canonical(&self) -> String {
                format!("{self:?}")
            }
        }
    )+};
}
pub(crate) use literals;

literals!(bool, char, u8, u16, u32, u64, usize, i64, f64);
literals!(String, PathBuf, Duration, toml::value::Datetime);

type Toml = toml::Value;
canonical! {
    Toml: String(a), Integer(a), Float(a), Boolean(a), Datetime(a), Array(a), Table(a);
}

impl Canonical for toml::Table {
    fn canonical(&self) -> String {
        map(self.iter())
    }
}

impl<T: Canonical> Canonical for BTreeMap<String, T> {
    fn canonical(&self) -> String {
        map(self.iter())
    }
}

impl<T: Canonical> Canonical for BTreeSet<T> {
    fn canonical(&self) -> String {
        format!("{{{}}}", joined(self.iter().map(T::canonical)))
    }
}

impl<T: Canonical> Canonical for Vec<T> {
    fn canonical(&self) -> String {
        format!("[{}]", joined(self.iter().map(T::canonical)))
    }
}

impl<T: Canonical> Canonical for Option<T> {
    fn canonical(&self) -> String {
        match self {
            Some(value) => tuple("Some", &[value]),
            None => "None".to_owned(),
        }
    }
}

impl<T: Canonical> Canonical for Box<T> {
    fn canonical(&self) -> String {
        T::canonical(self)
    }
}
