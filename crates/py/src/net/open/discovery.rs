//! The adapter between a Python `Discovery` and the Rust trait. The two sides share only queues.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use futures::task::AtomicWaker;
use peerglass_net::Card;
use peerglass_net::discovery::{Change, Discovery};
use pyo3::prelude::*;

use crate::call::call_back;
use crate::error::raise;

/// Maximum number of changes that wait for the peer. The oldest are dropped.
const QUEUE: usize = 4_096;

struct Shared {
    is_private: bool,
    /// Called with each new card, from any thread. It must not block.
    on_card: Py<PyAny>,
    changes: Mutex<VecDeque<Change>>,
    on_change: AtomicWaker,
}

impl Shared {
    fn changes(&self) -> MutexGuard<'_, VecDeque<Change>> {
        self.changes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Python's end of a custom discovery.
#[pyclass(frozen, module = "peerglass._native")]
pub(super) struct NetDiscovery(Arc<Shared>);

#[pymethods]
impl NetDiscovery {
    #[new]
    fn new(is_private: bool, on_card: Py<PyAny>) -> Self {
        Self(Arc::new(Shared {
            is_private,
            on_card,
            changes: Mutex::default(),
            on_change: AtomicWaker::new(),
        }))
    }

    fn report(&self, peer: &str, is_found: bool) -> PyResult<()> {
        let target = peer.parse();
        let target = target.map_err(|why| raise("use the discovered peer", &why))?;
        let mut changes = self.0.changes();
        if changes.len() >= QUEUE {
            changes.pop_front();
        }
        changes.push_back(match is_found {
            true => Change::Found(target),
            false => Change::Lost(target),
        });
        drop(changes);
        self.0.on_change.wake();
        Ok(())
    }
}

impl NetDiscovery {
    pub(super) fn adapter(&self) -> impl Discovery + use<> {
        Adapter(Arc::clone(&self.0))
    }
}

struct Adapter(Arc<Shared>);

impl Discovery for Adapter {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Option<Change>> {
        self.0.on_change.register(cx.waker());
        let change = self.0.changes().pop_front();
        change.map_or(Poll::Pending, |change| Poll::Ready(Some(change)))
    }

    fn announce(&mut self, card: &Card) {
        // This fails only if the event loop is closed.
        call_back(|py| drop(self.0.on_card.call1(py, (card.to_string(),))));
    }

    fn is_private(&self) -> bool {
        self.0.is_private
    }
}
