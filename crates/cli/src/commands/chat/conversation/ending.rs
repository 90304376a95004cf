//! The end of a chat. However it ends, one function decides whether everything was delivered.

use std::collections::BTreeSet;
use std::time::Duration;

use peerglass_chat::{Command, Event, Progress, What};
use peerglass_files::internal::ErrorExt;
use peerglass_net::chat::Lan;
use tokio::time::timeout;

use super::Conversation;
use super::refusals::may_send;
use crate::commands::chat::messenger::Messenger;
use crate::commands::chat::paste;
use crate::commands::chat::screen::Keyboard;
use crate::commands::chat::typed::ParsedLine;
use crate::failure::{Code, Failure};
use crate::output::count;

/// The time that pending messages get to be delivered after the input has ended.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);
/// The same time for a user who has typed `QUIT`, and waits for the shell.
const QUIT_TIMEOUT: Duration = Duration::from_secs(2);
/// The time that the reading thread gets to produce the lines that are already in the input.
const UNREAD_TIMEOUT: Duration = Duration::from_millis(500);

/// The reason why no more lines are read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    /// The input has ended.
    Input,
    /// A script has sent `QUIT`.
    ScriptQuit,
    /// A user has typed `QUIT` at the prompt.
    UserQuit,
}

impl Ending {
    pub(super) fn timeout(self) -> Duration {
        match self {
            Self::Input | Self::ScriptQuit => DRAIN_TIMEOUT,
            Self::UserQuit => QUIT_TIMEOUT,
        }
    }
}

/// What this run has failed to do so far, besides what `Deliveries` and `Refusals` track.
#[derive(Default)]
pub(super) struct Unfinished {
    /// The number of this run's first own entry. Offers of earlier runs do not count.
    first_entry: Option<u64>,
    /// The entry numbers of the offered files that have neither arrived nor failed.
    open_files: BTreeSet<u64>,
    failed_files: u64,
    /// The posts on the mesh since which no one has been in range.
    unheard_posts: u64,
}

impl Unfinished {
    /// Stops expecting a file to arrive if `command` withdraws its offer.
    pub(super) fn note_withdrawal(&mut self, command: &Command) {
        if let Command::Accept {
            which,
            is_wanted: false,
        } = command
            && let Ok(number) = which.trim_start_matches('#').parse::<u64>()
        {
            self.open_files.remove(&number);
        }
    }

    pub(super) fn record(&mut self, event: &Event, messenger: &Messenger) {
        match event {
            Event::Here(_) => self.unheard_posts = 0,
            Event::Said { entry, .. } if entry.from.is_none() => {
                self.first_entry.get_or_insert(entry.number);
                self.unheard_posts +=
                    u64::from(entry.what == What::Post && messenger.is_alone_on_mesh());
            }
            Event::File(file)
                if file.is_mine && self.first_entry.is_some_and(|it| it <= file.number) =>
            {
                match file.progress {
                    Progress::Offered => _ = self.open_files.insert(file.number),
                    Progress::Moving => {}
                    Progress::Stored(_) => _ = self.open_files.remove(&file.number),
                    Progress::Failed(_) => {
                        self.failed_files += u64::from(self.open_files.remove(&file.number))
                    }
                }
            }
            _ => {}
        }
    }
}

impl Conversation {
    /// Returns whether waiting may get more of the work done.
    pub(super) fn is_busy(&self) -> bool {
        self.messenger.is_busy() || !self.unfinished.open_files.is_empty() || self.awaits_invitation
    }

    /// Returns the result of the chat, given that of its main loop.
    pub(super) async fn conclude(
        &mut self,
        ended: Result<(), Failure>,
        keyboard: &mut Keyboard,
    ) -> Result<(), Failure> {
        ignore_closed_output(ended)?;
        // The results of the last lines may not have been counted yet.
        ignore_closed_output(self.show_reports().await?)?;
        let mut problems = self.undelivered();
        let ending = self.ending.map(|(ending, _)| ending);
        if self.screen.has_prompt() && ending != Some(Ending::Input) {
            return problems.into_iter().try_for_each(|why| self.warn(why));
        }
        // Scripts for 0.1.4 rely on success after `QUIT` or a signal if their messages arrived.
        let is_strict = ending == Some(Ending::Input);
        let refused = if is_strict {
            self.refusals.count
        } else {
            self.refusals.losses()
        };
        if refused > 0 {
            problems.insert(0, format!("{} refused", count(refused, "line")));
        }
        if is_strict && self.awaits_invitation {
            problems.push("the invitation is not ready: keep the input open for longer".to_owned());
        }
        if self.question.is_some() {
            problems.push("the input ended before the text of a message".to_owned());
        }
        if ending.is_none()
            && timeout(UNREAD_TIMEOUT, has_unread_message(keyboard)).await == Ok(true)
        {
            problems.push("the chat was stopped before it had read all lines".to_owned());
        }
        if problems.is_empty() {
            return Ok(());
        }
        let why = problems.join(", and ");
        Err(Failure::new(Code::Failed, "do all that was asked", why))
    }

    /// Describes everything that was accepted in this run, and has not arrived.
    fn undelivered(&self) -> Vec<String> {
        let mut problems = Vec::new();
        if self.messenger.lan().is_some_and(Lan::is_reading) {
            problems.push("a file is not offered, because it was still being read".to_owned());
        }
        if !self.unfinished.open_files.is_empty() {
            problems.push(
                "a file is not fetched yet: it is available only while this chat runs".to_owned(),
            );
        }
        if self.unfinished.failed_files > 0 {
            problems.push(format!(
                "{} did not arrive",
                count(self.unfinished.failed_files, "file")
            ));
        }
        if self.unfinished.unheard_posts > 0 {
            problems.push(format!(
                "no one was in range for {}",
                count(self.unfinished.unheard_posts, "post")
            ));
        }
        if self.messenger.holds_posts() {
            problems.push("the last posts leave at once, so iPhones may drop them".to_owned());
        }
        let (failed, late) = self.deliveries.undelivered();
        if failed > 0 {
            problems.push(format!("{} not delivered", count(failed, "message")));
        }
        if late > 0 {
            problems.push(format!(
                "{} not delivered yet: what is kept is sent when this chat runs again",
                count(late, "message")
            ));
        }
        problems
    }
}

/// Reads the rest of a script, and returns whether it may have sent anything.
async fn has_unread_message(keyboard: &mut Keyboard) -> bool {
    while let Some(line) = keyboard.line(String::new()).await {
        // In a conversation, more lines count as text than outside it.
        match line.map(|line| paste::read(&line, true)).as_deref() {
            Ok([ParsedLine::Quit]) => break,
            Ok(lines) if !lines.iter().any(may_send) => {}
            _ => return true,
        }
    }
    false
}

/// A closed standard output (`| head`) has the exit code 0, which must not hide a lost message.
fn ignore_closed_output(result: Result<(), Failure>) -> Result<(), Failure> {
    match result {
        Err(failure) if failure.code() == Code::Unheard => Ok(()),
        other => other,
    }
}
