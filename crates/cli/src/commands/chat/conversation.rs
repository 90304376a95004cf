//! A conversation: what a person types is done, and what happens is shown.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::fs;
use std::future::pending;
use std::io::{IsTerminal, stdin};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use peerglass_chat::{Command, Config, Event, Picture, What};
use peerglass_net::chat::{Invitation, Lan, NetError, Notice};
use tokio::time::{Instant, sleep_until};

use super::deliveries::{self, Deliveries};
use super::question::Question;
use super::screen::{Keyboard, Screen};
use super::transports::Transports;
use super::typed::{self, Typed, With};
use super::{LOOK, paste, show};
use crate::failure::{Code, Failure, While};
use crate::output::count;
use crate::routers;

/// So long what was said last may take to arrive when the input has ended.
const LAST_WORDS: Duration = Duration::from_secs(10);

pub(super) struct Conversation {
    lan: Lan,
    screen: Screen,
    transports: Transports,
    /// Whether the user waits for the invitation.
    invites: bool,
    /// Whom plain words are for.
    with: Option<With>,
    /// What the next line answers.
    question: Option<Question>,
    /// Those who are here.
    here: BTreeSet<String>,
    /// Who wrote to this person while nobody else was here.
    caller: Option<String>,
    /// Whether a file was offered that has to be fetched from here.
    has_shared: bool,
    deliveries: Deliveries,
    /// Lines that could not be done.
    refused: u64,
}

impl Conversation {
    pub(super) fn new(lan: Lan, screen: Screen, transports: Transports) -> Self {
        Self {
            lan,
            screen,
            transports,
            invites: false,
            with: None,
            question: None,
            here: BTreeSet::new(),
            caller: None,
            has_shared: false,
            deliveries: Deliveries::default(),
            refused: 0,
        }
    }

    /// Goes on until the person or the input ends it, and says goodbye.
    pub(super) async fn run(mut self, mut keyboard: Keyboard) -> Result<(), Failure> {
        self.learn_names();
        let ended = self.go_on(&mut keyboard).await;
        keyboard.close();
        let goodbye = self.ask(Command::Leave);
        self.lan.close().await;
        ended.and(goodbye)
    }

    /// Starts the transports to remote friends unless they run, and reports on the relays and the
    /// router.
    async fn start_transports(&mut self) -> Result<(), Failure> {
        let is_new = !self.lan.is_beyond();
        self.transports.start(&mut self.lan).await?;
        if let Some(node) = self.lan.node().filter(|_| is_new).cloned() {
            let output = self.screen.output;
            tokio::spawn(async move { routers::report(&node, output).await });
        }
        if is_new && let Some(warning) = self.transports.note_settings() {
            self.show(&Notice::Event(Event::Warning(warning)))?;
        }
        Ok(())
    }

    /// Starts the transports if the command line selects any, or an earlier run used them. In the
    /// second case a failure is only a warning, because the LAN still works.
    pub(super) async fn resume_transports(&mut self) -> Result<(), Failure> {
        if self.transports.are_selected() {
            return self.start_transports().await;
        }
        if self.transports.were_used()
            && let Err(why) = self.start_transports().await
        {
            self.show(&Notice::Event(Event::Warning(why.to_string())))?;
        }
        Ok(())
    }

    /// Shows the invitation as soon as there is one.
    pub(super) async fn invite(&mut self) -> Result<(), Failure> {
        self.invites = true;
        self.start_transports().await
    }

    /// Adds a friend outside the LAN.
    pub(super) async fn meet(&mut self, friend: &Invitation) -> Result<(), Failure> {
        self.start_transports().await?;
        if !went_on(self.lan.meet(friend))? {
            return self.refuse("this is your own invitation: your friend types it");
        }
        self.say("connecting to your friend, now and at every later start")
    }

    async fn go_on(&mut self, keyboard: &mut Keyboard) -> Result<(), Failure> {
        // A script may name people in its first line, who have to be found before.
        let start = if stdin().is_terminal() {
            Duration::ZERO
        } else {
            LOOK
        };
        let start = Instant::now() + start;
        let mut end = None;
        let interrupted = tokio::signal::ctrl_c();
        tokio::pin!(interrupted);
        loop {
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
            tokio::select! {
                notice = self.lan.next() => {
                    self.tell(&went_on(notice)?)?;
                }
                line = line => match line {
                    Some(line) => if !self.obey(&line).await? {
                        return Ok(());
                    },
                    None if end.is_some() => return self.judge(),
                    None => end = Some(Instant::now() + LAST_WORDS),
                },
                () = late => {
                    for text in self.deliveries.overdue(Instant::now().into_std()) {
                        self.screen.text(text)?;
                    }
                }
                _ = &mut interrupted => return Ok(()),
            }
            if end.is_some() && !self.lan.is_busy() && !self.is_serving() {
                return self.judge();
            }
        }
    }

    /// The input has ended, and nobody is there to see what went wrong: the exit code says it.
    fn judge(&self) -> Result<(), Failure> {
        let late = self.deliveries.undelivered();
        let mut flaws = Vec::new();
        if self.refused > 0 {
            flaws.push(format!("{} refused", count(self.refused, "line")));
        }
        if self.question.is_some() {
            flaws.push("the input ended before the text of a message".to_owned());
        }
        if self.lan.is_reading() {
            flaws.push("a file is not offered, because it was still read".to_owned());
        }
        if self.is_serving() {
            flaws.push("a file is not fetched yet: it can be while this chat runs".to_owned());
        }
        if late > 0 {
            flaws.push(format!(
                "{} not delivered yet: what is kept is sent when this chat runs again",
                count(late, "message")
            ));
        }
        match flaws.is_empty() {
            true => Ok(()),
            false => Err(Failure::new(
                Code::Failed,
                "do all that was asked",
                flaws.join(", and "),
            )),
        }
    }

    fn is_serving(&self) -> bool {
        self.has_shared && self.lan.is_serving()
    }

    fn prompt(&self) -> String {
        if let Some(question) = &self.question {
            return question.prompt();
        }
        match &self.with {
            Some(With::Person(name) | With::Group(name)) => format!("{name}> "),
            None => "> ".to_owned(),
        }
    }

    /// Shows what happened. What somebody said is shown again after a restart, unless it is noted
    /// here that it was.
    fn tell(&mut self, notice: &Notice) -> Result<(), Failure> {
        // Addresses change; a person hears of it only when they ask.
        let is_asked = std::mem::take(&mut self.invites);
        if !matches!(notice, Notice::Invitation(_)) {
            self.invites = is_asked;
        } else if !is_asked && !self.screen.output.json {
            return Ok(());
        }
        self.show(notice)?;
        if may_change_names(notice) {
            self.learn_names();
        }
        match notice {
            Notice::Event(Event::Refused { .. }) => self.refused += 1,
            Notice::Event(Event::Here(contact)) => {
                self.here.insert(contact.label.clone());
            }
            Notice::Event(Event::Gone(contact)) => {
                self.here.remove(&contact.label);
            }
            Notice::Event(Event::Said { entry, .. }) if entry.from.is_some() => {
                if entry.what == What::Dm {
                    self.caller = self.here.first().filter(|_| self.here.len() == 1).cloned();
                }
                let number = entry.number;
                self.ask(Command::Shown { number })?;
            }
            Notice::Event(Event::Said { entry, .. }) => {
                self.deliveries.begin(entry, Instant::now().into_std());
            }
            Notice::Event(Event::Delivery {
                number,
                to,
                delivery,
            }) => {
                let text = self.deliveries.go_on(*number, to, *delivery);
                let holder = self.lan.chat().holder(*number, to);
                if let Some(text) = holder.map(|by| deliveries::held(to, &by)).or(text) {
                    self.screen.text(text)?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Tells the line editor which names Tab completes.
    fn learn_names(&self) {
        if let Some(completion) = &self.screen.completion {
            let chat = self.lan.chat();
            completion.set_names(chat.labels(), chat.group_ids().map(str::to_owned));
        }
    }

    /// Does what the input says: one line, or several that were pasted. False: this is the end.
    async fn obey(&mut self, input: &str) -> Result<bool, Failure> {
        let all = match self.question.take() {
            Some(question) => question.answer(input),
            None => paste::read(input, self.with.is_some()),
        };
        for typed in all {
            if !self.carry_out(typed).await? {
                return Ok(false);
            }
        }
        if let Some(completion) = &self.screen.completion {
            completion.expect_answer(self.question.is_some());
        }
        Ok(true)
    }

    async fn carry_out(&mut self, typed: Typed) -> Result<bool, Failure> {
        match typed {
            Typed::Ask(command) => self.ask(command)?,
            Typed::Open(with) => {
                self.with = Some(with);
                let prompt = self.prompt();
                self.say(format_args!(
                    "what you type now is for {}",
                    prompt.trim_end_matches("> ")
                ))?;
            }
            Typed::Close => {
                self.with = None;
                self.say("the conversation is closed")?;
            }
            Typed::Incomplete(question) => self.pose(question)?,
            Typed::Block(whom) => went_on(self.lan.block(&whom))?,
            Typed::Unblock(whom) => went_on(self.lan.unblock(&whom))?,
            Typed::SendFile { path, to } => self.send_file(&path, to)?,
            Typed::Picture(path) => self.show_picture(&path)?,
            Typed::Me => self.ask(Command::Me)?,
            Typed::Invite => self.invite().await?,
            Typed::Meet(token) => match token.trim_matches(['"', '\'']).parse() {
                Ok(friend) => self.meet(&friend).await?,
                Err(why) => self.refuse(&why.to_string())?,
            },
            Typed::Words(text) => self.talk(&text)?,
            Typed::Verbose => {
                self.lan.is_verbose = !self.lan.is_verbose;
                let now = if self.lan.is_verbose {
                    "shown"
                } else {
                    "no longer shown"
                };
                self.say(format_args!("datagrams are {now}"))?;
            }
            Typed::Help => self.say(typed::HELP)?,
            Typed::Usage(how) => self.refuse(how)?,
            Typed::Quit => return Ok(false),
            Typed::Nothing => {}
        }
        Ok(true)
    }

    /// Asks for a missing part of a command.
    fn pose(&mut self, question: Question) -> Result<(), Failure> {
        if let Question::Message { to } = &question
            && self.lan.chat().find(to).is_none()
        {
            // The messenger says what is wrong with the name, before any text is typed in vain.
            return self.ask(With::Person(to.clone()).say(String::new()));
        }
        show::show_question(&question, &self.here, &mut self.screen)?;
        self.question = Some(question);
        Ok(())
    }

    /// Says plain words to whom they are for: the conversation that is open, or the only one who is
    /// here, if they wait for an answer.
    fn talk(&mut self, text: &str) -> Result<(), Failure> {
        // It contains a secret, and must not go to whoever happens to have written.
        if self.with.is_none() && text.trim().starts_with("pgi1") {
            return self.refuse("this is an invitation: type MEET before it");
        }
        if self.with.is_none()
            && self.here.len() == 1
            && let Some(only) = self.caller.take_if(|caller| self.here.contains(caller))
        {
            self.say(format_args!(
                "what you type is for {only}, who is alone here"
            ))?;
            self.with = Some(With::Person(only));
        }
        match self.with.clone() {
            Some(with) => paste::lines(text).try_for_each(|line| self.ask(with.say(line.into()))),
            None => self.refuse("to whom? DM NAME opens a conversation, LIST shows who is here"),
        }
    }

    fn send_file(&mut self, path: &Path, to: String) -> Result<(), Failure> {
        let is_person = |name: &str| self.lan.chat().find(name).is_some();
        if let Some(line) = typed::reordered(path, &to, is_person) {
            return self.refuse(&format!("the path comes before the name: {line}"));
        }
        if self.lan.share(path, &to) {
            self.has_shared = true;
            return Ok(());
        }
        let name = path.file_name().unwrap_or_default();
        let name = name.to_string_lossy().into_owned();
        match read(path, Config::default().file) {
            Ok(bytes) => self.ask(Command::SendFile { to, name, bytes }),
            Err(why) => self.refuse(&format!("{} cannot be sent: {why}", path.display())),
        }
    }

    fn show_picture(&mut self, path: &Path) -> Result<(), Failure> {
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
            Ok(bytes) => self.ask(Command::Picture(Picture { kind, bytes })),
            Err(why) => self.refuse(&format!("{} cannot be shown: {why}", path.display())),
        }
    }

    fn ask(&mut self, command: Command) -> Result<(), Failure> {
        went_on(self.lan.command(command))
    }

    fn show(&mut self, notice: &Notice) -> Result<(), Failure> {
        show::show(notice, self.lan.chat(), &mut self.screen)
    }

    /// Says something to the person; scripts do not hear it.
    pub(super) fn say(&mut self, text: impl Display) -> Result<(), Failure> {
        self.screen.say(text)
    }

    fn refuse(&mut self, why: &str) -> Result<(), Failure> {
        self.refused += 1;
        let why = why.to_owned();
        self.show(&Notice::Event(Event::Refused { why }))
    }
}

fn went_on<T>(result: Result<T, NetError>) -> Result<T, Failure> {
    result.while_doing(|| "go on with the chat".to_owned())
}

fn may_change_names(notice: &Notice) -> bool {
    match notice {
        Notice::Event(Event::Here(_) | Event::Gone(_)) => true,
        Notice::Event(Event::Said { entry, .. }) => entry.what == What::Deed,
        _ => false,
    }
}

/// A file that is not too long to be held in memory.
fn read(path: &Path, most: usize) -> Result<Arc<[u8]>, String> {
    let about = fs::metadata(path).map_err(|error| error.to_string())?;
    if !about.is_file() {
        Err("it is not a regular file".to_owned())
    } else if about.len() > most as u64 {
        let length = about.len();
        Err(format!("it has {length} bytes, and the maximum is {most}"))
    } else {
        let bytes = fs::read(path).map_err(|error| error.to_string())?;
        Ok(bytes.into())
    }
}
