//! A recorder whose records a test can read although the run owns it.

use std::cell::RefCell;
use std::rc::Rc;

use peerglass_trace::{Capture, Record, Recorder};

/// Keeps the records of a capture level. Clones share them.
#[derive(Clone)]
pub(crate) struct Keep(Capture, Rc<RefCell<Vec<Record>>>);

impl Keep {
    pub(crate) fn new(capture: Capture) -> Self {
        Self(capture, Rc::default())
    }

    pub(crate) fn take(&self) -> Vec<Record> {
        self.1.take()
    }
}

impl Recorder for Keep {
    fn wants(&self) -> Capture {
        self.0
    }

    fn record(&mut self, record: &Record) {
        self.1.borrow_mut().push(record.clone());
    }
}
