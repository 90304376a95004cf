//! [`Slab`]: values under reusable integer keys.
//!
//! A map or a deque that contains messages is compiled again for every protocol. One that contains
//! their keys is compiled once.

use std::ops::{Index, IndexMut};

const IN_USE: &str = "a key is used only between `insert` and `remove`";

#[derive(Clone)]
pub(crate) struct Slab<T> {
    values: Vec<Option<T>>,
    free: Vec<usize>,
}

impl<T> Slab<T> {
    pub(crate) const fn new() -> Self {
        Self {
            values: Vec::new(),
            free: Vec::new(),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.values.len() - self.free.len()
    }

    /// Stores `value`, and returns its key.
    pub(crate) fn insert(&mut self, value: T) -> usize {
        let key = self.free.pop().unwrap_or_else(|| {
            self.values.push(None);
            self.values.len() - 1
        });
        self.values[key] = Some(value);
        key
    }

    pub(crate) fn remove(&mut self, key: usize) -> T {
        self.free.push(key);
        self.values[key].take().expect(IN_USE)
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.values.iter_mut().flatten()
    }
}

impl<T> Index<usize> for Slab<T> {
    type Output = T;

    fn index(&self, key: usize) -> &T {
        self.values[key].as_ref().expect(IN_USE)
    }
}

impl<T> IndexMut<usize> for Slab<T> {
    fn index_mut(&mut self, key: usize) -> &mut T {
        self.values[key].as_mut().expect(IN_USE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_depends_on_the_values_present_and_not_on_past_ones() {
        let mut slab = Slab::new();
        let kept = slab.insert(-1);
        for value in 0..1000 {
            let key = slab.insert(value);
            assert_eq!((slab[kept], slab.remove(key)), (-1, value));
        }
        assert_eq!(slab.values.len(), 2);
    }
}
