//! The chat's main loop: executes the user's input and shows events.

mod addressee;
mod ending;
mod refusals;
mod remote;

use std::collections::BTreeSet;
use std::fmt::Display;
use std::fs;
use std::future::pending;
use std::io::{IsTerminal, stdin};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use peerglass_chat::{Command, Config, Event, Picture, What};
use peerglass_core::internal::redact;
use peerglass_files::internal::ErrorExt;
use peerglass_net::chat::Notice;
use tokio::time::{Instant, sleep_until};

use self::addressee::Addressee;
use self::ending::{Ending, Unfinished};
use self::refusals::Refusals;
use super::deliveries::{self, Deliveries};
use super::messenger::{Messenger, Report};
use super::question::Question;
use super::screen::{Keyboard, Screen};
use super::status::Status;
use super::transports::Transports;
use super::typed::{self, ParsedLine, Target};
use super::{DISCOVERY_TIME, MESH_DISCOVERY_TIME, paste, recipient, show};
use crate::failure::{Code, Failure, While};

pub(super) struct Conversation {
    messenger: Messenger,
    screen: Screen,
    /// The transports to friends outside the LAN. `None` on the Bluetooth mesh.
    transports: Option<Transports>,
    status: Status,
    /// Whether the user waits for the invitation.
    awaits_invitation: bool,
    /// The recipient of plain text.
    open: Option<Addressee>,
    /// The question that the next line answers, and the recipient if it asks for a direct message.
    question: Option<(Question, Option<Addressee>)>,
    /// The users who are online.
    online: BTreeSet<String>,
    /// The author of the last direct message, if only that user was online at the time.
    last_author: Option<Addressee>,
    deliveries: Deliveries,
    refusals: Refusals,
    unfinished: Unfinished,
    /// Set once no more lines are read, with the time until which pending messages are awaited.
    ending: Option<(Ending, Instant)>,
}

impl Conversation {
    pub(super) fn new(
        messenger: Messenger,
        screen: Screen,
        transports: Option<Transports>,
    ) -> Self {
        Self {
            messenger,
            screen,
            transports,
            status: Status::default(),
            awaits_invitation: false,
            open: None,
            question: None,
            online: BTreeSet::new(),
            last_author: None,
            deliveries: Deliveries::default(),
            refusals: Refusals::default(),
            unfinished: Unfinished::default(),
            ending: None,
        }
    }

    /// Shows the start of the chat with `begin`, runs until the user quits or the input ends, and
    /// then announces the departure.
    pub(super) async fn run(
        mut self,
        mut keyboard: Keyboard,
        begin: impl AsyncFnOnce(&mut Self) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut ended = begin(&mut self).await;
        if ended.is_ok() {
            self.update_completions();
            ended = self.event_loop(&mut keyboard).await;
        }
        let ended = self.conclude(ended, &mut keyboard).await;
        keyboard.close();
        ended.and(self.messenger.close().await)
    }

    async fn event_loop(&mut self, keyboard: &mut Keyboard) -> Result<(), Failure> {
        // A script may name users in its first line, so they must be discovered first.
        let start = match self.messenger {
            _ if stdin().is_terminal() => Duration::ZERO,
            Messenger::Lan(_) => DISCOVERY_TIME,
            Messenger::Mesh(_) => MESH_DISCOVERY_TIME,
        };
        let mut start = Instant::now() + start;
        let interrupted = tokio::signal::ctrl_c();
        tokio::pin!(interrupted);
        loop {
            if !self.online.is_empty() {
                start = start.min(Instant::now() + DISCOVERY_TIME);
            }
            let prompt = self.prompt();
            let end = self.ending.map(|(_, end)| end);
            let line = async {
                match end {
                    None => {
                        sleep_until(start).await;
                        keyboard.line(prompt).await
                    }
                    Some(end) => {
                        sleep_until(end).await;
                        None
                    }
                }
            };
            let due = self.deliveries.due().map(Instant::from_std);
            let late = async {
                match due {
                    Some(due) => sleep_until(due).await,
                    None => pending().await,
                }
            };
            // A script's next line may end the chat, so input is paused until the queued posts have
            // been sent.
            let is_input_paused = self.messenger.holds_posts() && !stdin().is_terminal();
            tokio::select! {
                report = self.messenger.next() => self.show_report(report?)?,
                () = self.status.changed() => self.show_status()?,
                line = line, if !is_input_paused => match line {
                    Some(line) => {
                        let line = line.while_doing(|| "read the input".to_owned())?;
                        self.execute_input(&line).await?;
                    }
                    None if end.is_some() => return Ok(()),
                    None => self.end(Ending::Input),
                },
                () = late => {
                    for text in self.deliveries.overdue(Instant::now().into_std()) {
                        self.screen.text(text)?;
                    }
                }
                _ = &mut interrupted => return Ok(()),
            }
            if self.ending.is_some() && !self.is_busy() {
                return Ok(());
            }
        }
    }

    /// Stops reading lines, and gives the pending messages time to arrive.
    fn end(&mut self, ending: Ending) {
        self.ending = Some((ending, Instant::now() + ending.timeout()));
    }

    /// Takes all reports that are ready. The inner error is a closed output, which stops no report
    /// from being counted.
    async fn show_reports(&mut self) -> Result<Result<(), Failure>, Failure> {
        let mut shown = Ok(());
        while self.messenger.has_reports() {
            let report = self.messenger.next().await?;
            match self.show_report(report) {
                Err(failure) if failure.code() == Code::Unheard => shown = Err(failure),
                other => other?,
            }
        }
        Ok(shown)
    }

    fn show_report(&mut self, report: Report) -> Result<(), Failure> {
        match report {
            Report::Notice(notice) => self.show_notice(&notice),
            Report::Read { entry, by } => show::show_read(entry, &by, &mut self.screen),
        }
    }

    /// Shows a notice. A received message is shown again after a restart unless it is marked as
    /// shown here.
    fn show_notice(&mut self, notice: &Notice) -> Result<(), Failure> {
        // The invitation changes with the addresses; a user sees it only on request.
        let is_requested = std::mem::take(&mut self.awaits_invitation);
        if !matches!(notice, Notice::Invitation(_)) {
            self.awaits_invitation = is_requested;
        } else if !is_requested && !self.screen.output.json {
            return Ok(());
        }
        // The notice counts for the exit code even if it cannot be shown.
        let shown = self.show(notice);
        if let Notice::Event(event) = notice {
            self.unfinished.record(event, &self.messenger);
        }
        if may_change_names(notice) {
            self.update_completions();
        }
        match notice {
            Notice::Event(Event::Refused { .. }) => self.refusals.count += 1,
            Notice::Event(Event::Here(contact)) => {
                self.online.insert(contact.label.clone());
            }
            Notice::Event(Event::Gone(contact)) => {
                self.online.remove(&contact.label);
            }
            Notice::Event(Event::Said { entry, .. }) if entry.from.is_some() => {
                self.note_author(entry);
                let number = entry.number;
                return shown.and_then(|()| self.submit(Command::Shown { number }));
            }
            Notice::Event(Event::Said { entry, .. }) => {
                self.deliveries.begin(entry, Instant::now().into_std());
            }
            Notice::Event(Event::Delivery {
                number,
                to,
                delivery,
            }) => {
                let quotation = self.deliveries.quotation(*number);
                let text = self.deliveries.update(*number, to, *delivery);
                let holder = self.messenger.holder(*number, to);
                if let Some(text) = holder.map(|by| deliveries::held(to, &by)).or(text) {
                    self.screen.text(text + &quotation)?;
                }
            }
            _ => {}
        }
        shown
    }

    /// Tells the line editor which names Tab completes.
    fn update_completions(&self) {
        if let Some(completion) = &self.screen.completion {
            let (people, groups) = self.messenger.names();
            completion.set_names(people.into_iter(), groups.into_iter());
        }
    }

    /// Executes one line, or several pasted lines.
    async fn execute_input(&mut self, input: &str) -> Result<(), Failure> {
        self.bind_pending();
        let all = self.answer(input).unwrap_or_else(|| {
            let typed = paste::read(input, self.open.is_some());
            recipient::complete(typed, |name| self.messenger.identify(name))
        });
        for typed in all {
            if self.ending.is_none() {
                self.execute_and_count(typed).await?;
            }
        }
        self.close_if_stale();
        if let Some(completion) = &self.screen.completion {
            completion.expect_answer(self.question.is_some());
        }
        Ok(())
    }

    /// Executes a line, and records whether it was refused. The messenger's refusals do not name
    /// their line, so its reports are taken both before and after.
    async fn execute_and_count(&mut self, typed: ParsedLine) -> Result<(), Failure> {
        let earlier = self.show_reports().await?;
        let attempt = self.refusals.begin(&self.prompt(), &typed);
        self.execute(typed).await?;
        let shown = self.show_reports().await?;
        self.refusals.finish(attempt);
        earlier.and(shown)
    }

    async fn execute(&mut self, typed: ParsedLine) -> Result<(), Failure> {
        let is_mesh = self.messenger.lan().is_none();
        match typed {
            ParsedLine::Submit(Command::Profile {
                name: Some(name), ..
            }) if redact::has_secret(&name) => {
                self.refuse("this name contains a secret, and other users would see it")?;
            }
            ParsedLine::Submit(Command::Trust { whom }) => self.trust(whom)?,
            ParsedLine::Submit(command) => self.submit(command)?,
            ParsedLine::Open(target) => self.open(target)?,
            ParsedLine::Close => {
                self.open = None;
                self.say("the conversation is closed")?;
            }
            ParsedLine::Incomplete(question) => self.prompt_for(question)?,
            ParsedLine::Block(whom) => self.messenger.set_blocked(&whom, true)?,
            ParsedLine::Unblock(whom) => self.messenger.set_blocked(&whom, false)?,
            ParsedLine::SendFile(words) => self.send_file(&words)?,
            ParsedLine::Picture(path) => self.set_profile_picture(&path)?,
            ParsedLine::Me => self.submit(Command::Me)?,
            ParsedLine::Invite => self.invite().await?,
            ParsedLine::Meet(token) => match token.parse() {
                Ok(friend) => self.meet(&friend).await?,
                Err(why) => self.refuse(&why.to_string())?,
            },
            ParsedLine::Access(access) => self.access(&access)?,
            ParsedLine::Text(text) => self.send_text(&text)?,
            ParsedLine::Verbose => self.toggle_verbose()?,
            ParsedLine::Help if is_mesh => self.say(typed::MESH_HELP)?,
            ParsedLine::Help => self.say(typed::HELP)?,
            ParsedLine::Usage(how) => self.refuse(how)?,
            ParsedLine::Quit if self.screen.has_prompt() => self.end(Ending::UserQuit),
            ParsedLine::Quit => self.end(Ending::ScriptQuit),
            ParsedLine::Nothing => {}
        }
        Ok(())
    }

    fn toggle_verbose(&mut self) -> Result<(), Failure> {
        let Messenger::Lan(lan) = &mut self.messenger else {
            return self.refuse("the mesh chat has no datagrams to show: HELP lists what it has");
        };
        lan.is_verbose = !lan.is_verbose;
        match lan.is_verbose {
            true => self.say("datagrams are shown"),
            false => self.say("datagrams are no longer shown"),
        }
    }

    fn send_file(&mut self, words: &str) -> Result<(), Failure> {
        let open = self.target();
        let Messenger::Lan(lan) = &mut self.messenger else {
            return self.refuse("the mesh chat has no files: HELP lists what it has");
        };
        let is_person = |name: &str| lan.chat().find(name).is_some();
        let (path, name) = recipient::of_file(words, Path::exists, is_person);
        let path = path.as_path();
        let to = match (name, open) {
            (Some(name), _) => name.to_owned(),
            (None, Ok(Target::Person(name))) => name,
            (None, _) => return self.refuse("a file goes to one user: SEND FILE PATH NAME"),
        };
        if let Some(line) = typed::reordered(path, &to, is_person) {
            return self.refuse(&format!("the path comes before the name: {line}"));
        }
        if lan.share(path, &to) {
            return Ok(());
        }
        if path.is_dir() {
            return self.refuse(&format!(
                "{} is a folder, and only single files can be sent to {to}: pack it into an archive",
                path.display()
            ));
        }
        let name = path.file_name().unwrap_or_default();
        let name = name.to_string_lossy().into_owned();
        match read(path, Config::default().file) {
            Ok(bytes) => self.submit(Command::SendFile { to, name, bytes }),
            Err(why) => self.refuse(&format!("{} cannot be sent: {why}", path.display())),
        }
    }

    fn set_profile_picture(&mut self, path: &Path) -> Result<(), Failure> {
        let end = path.extension().unwrap_or_default();
        let kind = match &*end.to_string_lossy().to_ascii_lowercase() {
            "png" => "image/png",
            "jpg" | "jpeg" => "image/jpeg",
            "gif" => "image/gif",
            "webp" => "image/webp",
            _ => return self.refuse("a picture is a file that ends in .png, .jpg, .gif or .webp"),
        };
        let kind = kind.to_owned();
        match read(path, Config::default().picture) {
            Ok(bytes) => self.submit(Command::Picture(Picture { kind, bytes })),
            Err(why) => self.refuse(&format!("{} cannot be shown: {why}", path.display())),
        }
    }

    fn submit(&mut self, command: Command) -> Result<(), Failure> {
        self.unfinished.note_withdrawal(&command);
        self.messenger.command(command)
    }

    fn show(&mut self, notice: &Notice) -> Result<(), Failure> {
        show::show(notice, &self.messenger, &mut self.screen)
    }

    /// Shows a message that is meant for the user, not for scripts.
    pub(super) fn say(&mut self, text: impl Display) -> Result<(), Failure> {
        self.screen.say(text)
    }

    /// Shows a warning, to people and scripts alike.
    pub(super) fn warn(&mut self, why: String) -> Result<(), Failure> {
        self.show(&Notice::Event(Event::Warning(why)))
    }

    fn refuse(&mut self, why: &str) -> Result<(), Failure> {
        self.refusals.count += 1;
        let why = why.to_owned();
        self.show(&Notice::Event(Event::Refused { why }))
    }
}

fn may_change_names(notice: &Notice) -> bool {
    match notice {
        Notice::Event(Event::Here(_) | Event::Gone(_)) => true,
        Notice::Event(Event::Said { entry, .. }) => entry.what == What::Deed,
        _ => false,
    }
}

/// Reads a regular file of at most `limit` bytes into memory.
fn read(path: &Path, limit: usize) -> Result<Arc<[u8]>, String> {
    let metadata = fs::metadata(path).map_err(|error| error.to_string())?;
    if !metadata.is_file() {
        Err("it is not a regular file".to_owned())
    } else if metadata.len() > limit as u64 {
        let length = metadata.len();
        Err(format!("it has {length} bytes, and the maximum is {limit}"))
    } else {
        let bytes = fs::read(path).map_err(|error| error.to_string())?;
        Ok(bytes.into())
    }
}
