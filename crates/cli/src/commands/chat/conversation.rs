//! The chat's main loop: executes the user's input and shows events.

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
use peerglass_core::redact;
use peerglass_net::chat::{Lan, Notice};
use tokio::time::{Instant, sleep_until};

use super::deliveries::{self, Deliveries};
use super::messenger::{Messenger, Report};
use super::question::Question;
use super::recipient;
use super::screen::{Keyboard, Screen};
use super::status::Status;
use super::transports::Transports;
use super::typed::{self, ParsedLine, Target};
use super::{DISCOVERY_TIME, MESH_DISCOVERY_TIME, paste, show};
use crate::failure::{Code, Failure};
use crate::output::count;

/// The time that pending messages get to be delivered after the input has ended.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Conversation {
    messenger: Messenger,
    screen: Screen,
    /// The transports to friends outside the LAN. `None` on the Bluetooth mesh.
    transports: Option<Transports>,
    status: Status,
    /// Whether the user waits for the invitation.
    awaits_invitation: bool,
    /// The recipient of plain text.
    target: Option<Target>,
    /// The question that the next line answers.
    question: Option<Question>,
    /// The users who are online.
    online: BTreeSet<String>,
    /// The sender of the last direct message, if no other user was online at the time.
    last_sender: Option<String>,
    /// Whether a file was offered that its receiver has to download from this process.
    has_shared: bool,
    deliveries: Deliveries,
    /// The number of lines that were refused.
    refused: u64,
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
            target: None,
            question: None,
            online: BTreeSet::new(),
            last_sender: None,
            has_shared: false,
            deliveries: Deliveries::default(),
            refused: 0,
        }
    }

    /// Runs until the user quits or the input ends, then announces the departure.
    pub(super) async fn run(mut self, mut keyboard: Keyboard) -> Result<(), Failure> {
        self.update_completions();
        let ended = self.event_loop(&mut keyboard).await;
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
        let mut end = None;
        let interrupted = tokio::signal::ctrl_c();
        tokio::pin!(interrupted);
        loop {
            if !self.online.is_empty() {
                start = start.min(Instant::now() + DISCOVERY_TIME);
            }
            let prompt = self.prompt();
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
                report = self.messenger.next() => match report? {
                    Report::Notice(notice) => self.show_notice(&notice)?,
                    Report::Read { entry, by } => show::show_read(entry, &by, &mut self.screen)?,
                },
                () = self.status.changed() => self.show_status()?,
                line = line, if !is_input_paused => match line {
                    Some(line) => if !self.execute_input(&line).await? {
                        return Ok(());
                    },
                    None if end.is_some() => return self.report_unfinished(),
                    None => end = Some(Instant::now() + DRAIN_TIMEOUT),
                },
                () = late => {
                    for text in self.deliveries.overdue(Instant::now().into_std()) {
                        self.screen.text(text)?;
                    }
                }
                _ = &mut interrupted => return Ok(()),
            }
            if end.is_some()
                && !self.messenger.is_busy()
                && !self.is_serving()
                && !self.awaits_invitation
            {
                return self.report_unfinished();
            }
        }
    }

    /// Reports unfinished work after the input has ended. No user is watching, so the exit code has
    /// to show it.
    fn report_unfinished(&self) -> Result<(), Failure> {
        let late = self.deliveries.undelivered();
        let mut problems = Vec::new();
        if self.refused > 0 {
            problems.push(format!("{} refused", count(self.refused, "line")));
        }
        if self.question.is_some() {
            problems.push("the input ended before the text of a message".to_owned());
        }
        if self.messenger.lan().is_some_and(Lan::is_reading) {
            problems.push("a file is not offered, because it was still being read".to_owned());
        }
        if self.is_serving() {
            problems.push(
                "a file is not fetched yet: it is available only while this chat runs".to_owned(),
            );
        }
        if self.awaits_invitation {
            problems.push("the invitation is not ready: keep the input open for longer".to_owned());
        }
        if late > 0 {
            problems.push(format!(
                "{} not delivered yet: what is kept is sent when this chat runs again",
                count(late, "message")
            ));
        }
        match problems.is_empty() {
            true => Ok(()),
            false => Err(Failure::new(
                Code::Failed,
                "do all that was asked",
                problems.join(", and "),
            )),
        }
    }

    fn is_serving(&self) -> bool {
        self.has_shared && self.messenger.lan().is_some_and(Lan::is_serving)
    }

    fn prompt(&self) -> String {
        if let Some(question) = &self.question {
            return question.prompt();
        }
        match &self.target {
            Some(Target::Person(name) | Target::Group(name)) => format!("{name}> "),
            None => "> ".to_owned(),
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
        self.show(notice)?;
        if may_change_names(notice) {
            self.update_completions();
        }
        match notice {
            Notice::Event(Event::Refused { .. }) => self.refused += 1,
            Notice::Event(Event::Here(contact)) => {
                self.online.insert(contact.label.clone());
            }
            Notice::Event(Event::Gone(contact)) => {
                self.online.remove(&contact.label);
            }
            Notice::Event(Event::Said { entry, .. }) if entry.from.is_some() => {
                if entry.what == What::Dm {
                    self.last_sender = self
                        .online
                        .first()
                        .filter(|_| self.online.len() == 1)
                        .cloned();
                }
                let number = entry.number;
                self.submit(Command::Shown { number })?;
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
        Ok(())
    }

    /// Tells the line editor which names Tab completes.
    fn update_completions(&self) {
        if let Some(completion) = &self.screen.completion {
            let (people, groups) = self.messenger.names();
            completion.set_names(people.into_iter(), groups.into_iter());
        }
    }

    /// Executes one line, or several pasted lines. Returns `false` if the chat should end.
    async fn execute_input(&mut self, input: &str) -> Result<bool, Failure> {
        let all = match self.question.take() {
            Some(question) => question.answer(input),
            None => {
                let typed = paste::read(input, self.target.is_some());
                recipient::complete(typed, |name| self.messenger.identify(name))
            }
        };
        for typed in all {
            if !self.execute(typed).await? {
                return Ok(false);
            }
        }
        if let Some(completion) = &self.screen.completion {
            completion.expect_answer(self.question.is_some());
        }
        Ok(true)
    }

    async fn execute(&mut self, typed: ParsedLine) -> Result<bool, Failure> {
        let is_mesh = self.messenger.lan().is_none();
        match typed {
            ParsedLine::Submit(Command::Profile {
                name: Some(name), ..
            }) if redact::has_secret(&name) => {
                self.refuse("this name contains a secret, and other users would see it")?;
            }
            ParsedLine::Submit(command) => self.submit(command)?,
            ParsedLine::Open(Target::Group(_)) if is_mesh => self.submit(Command::Groups)?,
            ParsedLine::Open(target) => {
                self.target = Some(target);
                let prompt = self.prompt();
                self.say(format_args!(
                    "what you type now is for {}",
                    prompt.trim_end_matches("> ")
                ))?;
            }
            ParsedLine::Close => {
                self.target = None;
                self.say("the conversation is closed")?;
            }
            ParsedLine::Incomplete(question) => self.prompt_for(question)?,
            ParsedLine::Block(whom) => self.messenger.set_blocked(&whom, true)?,
            ParsedLine::Unblock(whom) => self.messenger.set_blocked(&whom, false)?,
            ParsedLine::SendFile { path, to } => self.send_file(&path, to)?,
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
            ParsedLine::Quit => return Ok(false),
            ParsedLine::Nothing => {}
        }
        Ok(true)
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

    /// Asks for a missing part of a command.
    fn prompt_for(&mut self, question: Question) -> Result<(), Failure> {
        if let Question::Message { to } = &question
            && !self.messenger.knows(to)
        {
            // The messenger reports the invalid name now, before the user types a text.
            return self.submit(Target::Person(to.clone()).say(String::new()));
        }
        show::show_question(&question, &self.online, &mut self.screen)?;
        self.question = Some(question);
        Ok(())
    }

    /// Sends plain text to the open conversation or, if there is none, to the only user online,
    /// provided that this user wrote first.
    fn send_text(&mut self, text: &str) -> Result<(), Failure> {
        // A secret must not go to an implicitly chosen recipient.
        if let Some(why) = paste::secret_in(text).filter(|_| self.target.is_none()) {
            return self.refuse(why);
        }
        if self.target.is_none()
            && self.online.len() == 1
            && let Some(only) = self
                .last_sender
                .take_if(|last_sender| self.online.contains(last_sender))
        {
            self.say(format_args!(
                "what you type is for {only}, who is alone here"
            ))?;
            self.target = Some(Target::Person(only));
        }
        match self.target.clone() {
            Some(target) => {
                paste::lines(text).try_for_each(|line| self.submit(target.say(line.into())))
            }
            None => self.refuse("to whom? DM NAME opens a conversation, LIST shows who is here"),
        }
    }

    fn send_file(&mut self, path: &Path, to: String) -> Result<(), Failure> {
        let Messenger::Lan(lan) = &mut self.messenger else {
            return self.refuse("the mesh chat has no files: HELP lists what it has");
        };
        let is_person = |name: &str| lan.chat().find(name).is_some();
        if let Some(line) = typed::reordered(path, &to, is_person) {
            return self.refuse(&format!("the path comes before the name: {line}"));
        }
        if lan.share(path, &to) {
            self.has_shared = true;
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
        self.refused += 1;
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
