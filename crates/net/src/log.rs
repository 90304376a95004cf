//! [`Log`]: a peer's actions and decisions as JSON Lines, for log collectors.
//!
//! Each line is a record. Records about a message carry its `id`, which is the same at sender and
//! receiver, on every transport and across restarts. Message contents and secrets are never logged.

mod events;

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use peerglass_core::internal::redact;
use peerglass_mail::endpoint::{self, Command, Event};
use peerglass_mail::internal::subscriptions::{Reply, Request};
use peerglass_record::json::put_record;
use peerglass_record::{Capture, Record, Recorder};

pub(crate) use self::events::{TARGET, trace};

/// Returns whether a command gets a record. A worker's request to begin a job gets none: log
/// collectors rely on a fixed set of line kinds, and the `begun` record already shows its outcome.
pub(crate) const fn is_recorded_command(command: &Command) -> bool {
    !matches!(
        command,
        Command::Request(_, endpoint::Request::Subscriptions(Request::Begin(_)))
    )
}

/// Returns whether an event gets a record. A notice goes only to `tracing` and the log hook.
pub(crate) const fn is_recorded_event(event: &Event) -> bool {
    !matches!(
        event,
        Event::Notice(_)
            | Event::Reply(
                _,
                endpoint::Reply::Subscriptions(Reply::MayBegin | Reply::Unmatched(..))
            )
    )
}

/// A recorder that appends each record to a file at once, so that a killed program loses none.
pub(crate) struct Log {
    file: File,
    line: Vec<u8>,
}

impl Log {
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let file = peerglass_store::private::open(path, File::options().append(true).create(true))?;
        let line = Vec::new();
        Ok(Self { file, line })
    }
}

impl Recorder for Log {
    fn wants(&self) -> Capture {
        Capture::Operations
    }

    fn record(&mut self, record: &Record) {
        // A recorder that runs beside this one may capture more.
        let Some(record) = self.wants().of(record) else {
            return;
        };
        self.line.clear();
        put_record(&mut self.line, &record);
        let line = redact::text(String::from_utf8_lossy(&self.line)) + "\n";
        // On a full disk the log loses lines, but must not stop messages.
        let _ = self.file.write_all(line.as_bytes());
    }
}
