//! Messages and progress.
//!
//! The library never prints. Operations pass what a user should know to a [`Reporter`], which also
//! carries their cancellation into blocking code.

use std::fmt::{self, Display};
use std::future::Future;
use std::ops::ControlFlow;
use std::sync::Arc;

use serde::Serialize;
use tokio::sync::watch;

use crate::error::{Code, Error};

/// A notice for the user that is not the result of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Message {
    /// A remark, such as that a code was redeemed.
    Info(String),
    /// A problem that did not end the operation.
    Warning(String),
}

/// The progress of one stage of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Progress {
    /// The work that is being done.
    pub stage: Stage,
    /// Bytes processed.
    pub done: u64,
    /// Bytes in total. It can grow during a fetch.
    pub total: u64,
    /// The number of peers that have sent blocks of a fetch so far. It is 0 in other stages.
    pub sources: u32,
}

impl Progress {
    pub(crate) fn fetching(done: u64, total: u64, sources: usize) -> Self {
        Self {
            stage: Stage::Fetching,
            done,
            total,
            sources: sources as u32,
        }
    }
}

/// A stage of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Stage {
    /// Hashing local files to share or verify them.
    Reading,
    /// Waiting until the creator of a code has hashed its files.
    RemoteReading,
    /// Checking whether the target already matches the content.
    Comparing,
    /// Receiving blocks.
    Fetching,
    /// Computing parity.
    Protecting,
    /// Waiting for the receivers of a code, which report the bytes that they have verified.
    Sending,
}

/// Receives the progress of one stage. It is dropped when the stage ends.
pub(crate) type Meter = Box<dyn Fn(Progress) + Send + Sync>;

/// The destination of messages and progress. The default discards both.
#[derive(Clone, Default)]
pub struct Reporter {
    messages: Option<Arc<dyn Fn(Message) + Send + Sync>>,
    /// Creates the progress meter when a stage begins, given its total bytes.
    meters: Option<Arc<dyn Fn(Stage, u64) -> Meter + Send + Sync>>,
    /// Closed when the operation is cancelled.
    alive: Option<watch::Receiver<()>>,
}

impl Reporter {
    /// Sets the receiver of messages.
    pub fn with_messages(self, receive: impl Fn(Message) + Send + Sync + 'static) -> Self {
        Self {
            messages: Some(Arc::new(receive)),
            ..self
        }
    }

    /// Sets the function that is called with the total bytes when a stage begins.
    pub fn with_meters(self, begin: impl Fn(Stage, u64) -> Meter + Send + Sync + 'static) -> Self {
        Self {
            meters: Some(Arc::new(begin)),
            ..self
        }
    }

    /// Returns a copy that only passes messages on, for work that outlives an operation.
    pub(crate) fn messages_only(&self) -> Self {
        Self {
            messages: self.messages.clone(),
            ..Self::default()
        }
    }

    /// Returns a copy whose operation is cancelled when the returned guard is dropped.
    pub(crate) fn cancellable(&self) -> (Self, watch::Sender<()>) {
        let (guard, alive) = watch::channel(());
        (
            Self {
                alive: Some(alive),
                ..self.clone()
            },
            guard,
        )
    }

    pub(crate) fn info(&self, text: impl Display) {
        if let Some(receive) = &self.messages {
            receive(Message::Info(text.to_string()));
        }
    }

    pub(crate) fn warn(&self, text: impl Display) {
        if let Some(receive) = &self.messages {
            receive(Message::Warning(text.to_string()));
        }
    }

    /// Begins a stage, and returns its progress callback.
    pub(crate) fn display(&self, stage: Stage, total: u64) -> Meter {
        match &self.meters {
            Some(begin) => begin(stage, total),
            None => Box::new(|_| {}),
        }
    }

    /// Begins a stage that fetches from no peer. The returned callback receives the bytes done and
    /// the total.
    pub(crate) fn meter(
        &self,
        stage: Stage,
        total: u64,
    ) -> impl Fn(u64, u64) + Send + Sync + use<> {
        let display = self.display(stage, total);
        let sources = 0;
        move |done, total| {
            display(Progress {
                stage,
                done,
                total,
                sources,
            })
        }
    }

    /// Returns `Break` once the operation is cancelled.
    pub(crate) fn check_cancelled(&self) -> ControlFlow<()> {
        match &self.alive {
            Some(alive) if alive.has_changed().is_err() => ControlFlow::Break(()),
            _ => ControlFlow::Continue(()),
        }
    }

    /// Runs `work` until it ends or the operation is cancelled.
    pub(crate) async fn unless_cancelled<T>(
        &self,
        work: impl Future<Output = T>,
    ) -> Result<T, Error> {
        let Some(mut alive) = self.alive.clone() else {
            return Ok(work.await);
        };
        tokio::select! {
            biased;
            _ = alive.changed() => Err(Error::new(Code::Interrupted, "finish", "cancelled")),
            value = work => Ok(value),
        }
    }
}

impl fmt::Debug for Reporter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reporter").finish_non_exhaustive()
    }
}

/// Receives each result as soon as it is known. An error ends the operation.
pub(crate) type Emit<'a, T> = &'a mut (dyn FnMut(T) -> Result<(), Error> + Send);
