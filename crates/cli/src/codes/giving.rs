//! The side that shares: makes a code, and says what becomes of it.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use peerglass_node::codes::{Code, Event};
use peerglass_node::{Codes, Node};
use serde::{Deserialize, Serialize};
use tokio::sync::OnceCell;
use tokio::sync::broadcast::{self, error::RecvError};

use super::{Thing, parcel};
use crate::failure::{Failure, While};
use crate::output::{Output, count};

/// How often those who wait are told how far the reading is.
const TELL: Duration = Duration::from_secs(1);
/// What takes so long to read that the code is said before.
const LONG: u64 = 256 << 20;

/// Who may use a code, and how hard it is to guess.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub(crate) struct Terms {
    pub(crate) words: u8,
    pub(crate) people: u32,
}

/// The code of what one command shares.
pub(crate) struct Given {
    codes: Codes,
    code: Code,
    /// Bytes that were read, and bytes in all.
    read: Arc<AtomicU64>,
    total: u64,
}

impl Given {
    /// Makes a code for files of so many bytes. It works at once.
    pub(crate) async fn new(
        node: &Node,
        terms: Terms,
        total: u64,
        output: Output,
    ) -> Result<Self, Failure> {
        let codes = node.codes().await.while_doing(making)?;
        tokio::spawn(tell(codes.news(), output));
        let code = codes.give(terms.words.into(), terms.people).await;
        let code = code.while_doing(making)?;
        tell_early(&code, total, output);
        Ok(Self {
            codes,
            code,
            read: Arc::default(),
            total,
        })
    }

    /// The code.
    pub(crate) fn code(&self) -> &Code {
        &self.code
    }

    /// Counts what was read of one more file.
    pub(crate) fn counter(&self) -> impl Fn(u64) + Send + 'static {
        let (read, before) = (Arc::clone(&self.read), self.read.load(Ordering::Relaxed));
        move |bytes| read.store(before + bytes, Ordering::Relaxed)
    }

    /// Tells those who have typed the code how far the reading is. Never ends by itself.
    pub(crate) async fn tell_how_far(&self) {
        loop {
            tokio::time::sleep(TELL).await;
            let read = self.read.load(Ordering::Relaxed);
            // If nobody takes orders any more, the node ends, and so does this.
            let _ = self.codes.reading(&self.code, read, self.total).await;
        }
    }

    /// All that was to be shared is.
    pub(crate) async fn fill(&self, things: Vec<Thing>) -> Result<(), Failure> {
        let filled = self.codes.fill(&self.code, parcel(things)).await;
        filled.while_doing(making)
    }
}

/// The codes of a node in the background: begun when somebody wants the first.
#[derive(Clone, Debug, Default)]
pub(crate) struct Counter(Arc<OnceCell<Codes>>);

impl Counter {
    /// A new code. What it is for is still to be said.
    pub(crate) async fn give(&self, node: &Node, terms: Terms) -> Result<Code, Failure> {
        let begin = async {
            let codes = node.codes().await?;
            tokio::spawn(tell(codes.news(), Output { json: false }));
            Ok::<_, peerglass_node::RunError>(codes)
        };
        let codes = self.0.get_or_try_init(|| begin).await.while_doing(making)?;
        let code = codes.give(terms.words.into(), terms.people).await;
        code.while_doing(making)
    }

    /// Says what a code is for.
    pub(crate) async fn fill(&self, code: &str, things: Vec<Thing>) -> Result<(), Failure> {
        let code = code.parse().blaming_input(making)?;
        match self.0.get() {
            Some(codes) => codes.fill(&code, parcel(things)).await.while_doing(making),
            None => Ok(()),
        }
    }
}

/// Says a code before so many bytes are read, if that takes a while.
pub(crate) fn tell_early(code: impl std::fmt::Display, total: u64, output: Output) {
    if total >= LONG {
        output.say(format_args!(
            "the code is {code}: it can be typed already while the files are read"
        ));
    }
}

fn making() -> String {
    "make a code".to_owned()
}

/// What the other side calls something that is shared.
pub(crate) fn name_of(path: &Path) -> String {
    let name = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let name = name
        .file_name()
        .map(|name| name.to_string_lossy().into_owned());
    name.unwrap_or_else(|| "shared".to_owned())
}

/// Says who used a code, and who guessed, until the node stops.
async fn tell(mut news: broadcast::Receiver<Event>, output: Output) {
    loop {
        match news.recv().await {
            Ok(Event::Guessed { number, left: 0 }) => output.warn(format_args!(
                "somebody typed {number} with wrong words too often, and that code is closed now: \
                 share again for a new one. With --words 3 it bears many more tries"
            )),
            Ok(Event::Guessed { number, left }) => output.warn(format_args!(
                "somebody typed {number} with wrong words; the code is closed after {} more",
                count(left.into(), "wrong try").replace("trys", "tries")
            )),
            Ok(Event::Given { number, left, .. }) => output.say(match left {
                0 => format!(
                    "the code {number} was typed and is used up: whoever else wants it needs the \
                     ticket"
                ),
                _ => format!("the code {number} was typed; it is good for {left} more"),
            }),
            Ok(_) | Err(RecvError::Lagged(_)) => {}
            Err(RecvError::Closed) => return,
        }
    }
}
