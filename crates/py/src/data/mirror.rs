//! [`Mirror`]: a copy of a mutable Python value that is cheap to keep up to date.
//!
//! The attributes that survive a crash are read after every handler, which changes few of their
//! parts or none. Converting them afresh would double the time of a `pg.Swarm`.

use pyo3::exceptions::PyException;
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyList, PySet};

use super::{Conversion, DEPTH, Data};

/// The result of [`Data::of`] for the latest value, if there was one.
#[derive(Default)]
pub(crate) struct Mirror(Option<(Data, Source)>);

/// The objects that a part of the copy was made from. Holding them keeps their addresses unique.
#[derive(Default)]
struct Source {
    /// The object itself, if it can never change.
    constant: Option<Py<PyAny>>,
    /// The sources of a container's items, or of an instance's fields.
    parts: Vec<Source>,
}

impl Mirror {
    /// Returns the copy of `value`, unless it equals the last one. `what` names it in errors.
    pub(crate) fn update(
        &mut self,
        value: &Bound<'_, PyAny>,
        what: &str,
    ) -> PyResult<Option<&Data>> {
        let is_first = self.0.is_none();
        let (mut data, mut source) = self.0.take().unwrap_or((Data::None, Source::default()));
        let conversion = Conversion { what, state: None };
        let has_changed = source.update(&mut data, value, &conversion, DEPTH)?;
        let (data, _) = self.0.insert((data, source));
        Ok((is_first || has_changed).then_some(&*data))
    }
}

impl Source {
    /// Makes `data` a copy of `value`, and returns whether that has changed it.
    fn update(
        &mut self,
        data: &mut Data,
        value: &Bound<'_, PyAny>,
        conversion: &Conversion<'_>,
        depth: usize,
    ) -> PyResult<bool> {
        if self.is(value) {
            return Ok(false);
        }
        if depth > 0
            && let Some(has_changed) = self.update_parts(data, value, conversion, depth - 1)?
        {
            return Ok(has_changed);
        }
        let new = Data::within(value, conversion, depth)?;
        *self = Self::of(&new, value);
        Ok(std::mem::replace(data, new) != *data)
    }

    /// Updates `data` in place. Returns `None` if `value` must be converted as a whole.
    fn update_parts(
        &mut self,
        data: &mut Data,
        value: &Bound<'_, PyAny>,
        conversion: &Conversion<'_>,
        depth: usize,
    ) -> PyResult<Option<bool>> {
        let mut has_changed = false;
        let (copies, values): (Vec<&mut Data>, Vec<_>) = match data {
            Data::List(items) if value.is_exact_instance_of::<PyList>() => {
                let values = Vec::from_iter(value.cast::<PyList>()?.iter());
                has_changed = items.len() != values.len();
                items.resize(values.len(), Data::None);
                (items.iter_mut().collect(), values)
            }
            Data::Map(entries) if value.is_exact_instance_of::<PyDict>() => {
                let dict = value.cast::<PyDict>()?;
                let len = dict.len();
                has_changed = entries.len() != len;
                entries.resize(len, (Data::None, Data::None));
                let mut copies = Vec::with_capacity(2 * len);
                let mut values = Vec::with_capacity(2 * len);
                for (entry, (key, value)) in entries.iter_mut().zip(dict.iter()) {
                    copies.extend([&mut entry.0, &mut entry.1]);
                    values.push(key);
                    values.push(value);
                }
                (copies, values)
            }
            Data::Message(shape, fields) if value.get_type().is(&shape.class) => {
                match shape.split(value) {
                    Ok(values) => (fields.iter_mut().collect(), values),
                    Err(why) if why.is_instance_of::<PyException>(value.py()) => return Ok(None),
                    Err(interrupt) => return Err(interrupt),
                }
            }
            Data::Set(members) if members.len() == self.parts.len() => {
                return Ok(self.has_members_of(value).then_some(false));
            }
            _ => return Ok(None),
        };
        self.constant = None;
        self.parts.resize_with(values.len(), Self::default);
        for ((source, copy), value) in self.parts.iter_mut().zip(copies).zip(&values) {
            has_changed |= source.update(copy, value, conversion, depth)?;
        }
        Ok(Some(has_changed))
    }

    /// Returns the source of `data`, which was just converted from `value`.
    fn of(data: &Data, value: &Bound<'_, PyAny>) -> Self {
        let constant = |value: Bound<'_, PyAny>| Self {
            constant: Some(value.unbind()),
            parts: Vec::new(),
        };
        match (data, value.cast_exact::<PySet>()) {
            (Data::Set(members), Ok(set)) if members.iter().all(is_constant) => Self {
                constant: None,
                parts: set.iter().map(constant).collect(),
            },
            _ if is_constant(data) => constant(value.clone()),
            _ => Self::default(),
        }
    }

    fn is(&self, value: &Bound<'_, PyAny>) -> bool {
        matches!(&self.constant, Some(it) if it.as_ptr() == value.as_ptr())
    }

    /// Returns whether `value` is a set of the same objects.
    fn has_members_of(&self, value: &Bound<'_, PyAny>) -> bool {
        value.cast_exact::<PySet>().is_ok_and(|set| {
            let mut pairs = self.parts.iter().zip(set.iter());
            set.len() == self.parts.len() && pairs.all(|(old, member)| old.is(&member))
        })
    }
}

/// Returns whether a value can never change. `object.__setattr__` changes even a frozen instance.
fn is_constant(data: &Data) -> bool {
    match data {
        Data::Tuple(items) | Data::FrozenSet(items) => items.iter().all(is_constant),
        Data::Message(..) => false,
        _ => data.is_immutable(),
    }
}
