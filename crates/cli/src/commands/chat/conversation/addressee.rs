//! Where plain text goes: only to the user or group that the user has named.
//!
//! A name can pass to another key, or to another creator's group. A conversation therefore belongs
//! to whoever had the name when it was opened.

use peerglass_chat::Who;

use super::Conversation;
use crate::commands::chat::paste;
use crate::commands::chat::question::Question;
use crate::commands::chat::show;
use crate::commands::chat::typed::{ParsedLine, Target};
use crate::failure::Failure;

const TO_WHOM: &str = "to whom? DM NAME opens a conversation, LIST shows who is here";
const CHANGED: &str = "nothing was sent, because the recipient is unknown or has changed: name it \
                       again with DM NAME or GROUP ID";

/// A name, and what it meant when it was typed.
pub(super) struct Addressee {
    target: Target,
    /// `None`: the name was refused.
    identity: Option<Who>,
}

impl Conversation {
    pub(super) fn prompt(&self) -> String {
        match (&self.question, &self.open) {
            (Some((question, _)), _) => question.prompt(),
            (None, Some(open)) => format!("{}> ", open.target),
            (None, None) => "> ".to_owned(),
        }
    }

    /// Opens a conversation. The previous conversation ends even if the name is refused, because
    /// the next lines are not meant for it.
    pub(super) fn open(&mut self, target: Target) -> Result<(), Failure> {
        let identity = self.messenger.identify_target(&target);
        match identity {
            Some(_) => self.say(format_args!("what you type now is for {target}"))?,
            None => self.refuse_name(&target)?,
        }
        self.open = Some(Addressee { target, identity });
        Ok(())
    }

    /// Closes a conversation that has lost its addressee. A script would not notice, so there it
    /// stays open and refuses all text: outside a conversation, `post it to me` is a post.
    pub(super) fn close_if_stale(&mut self) {
        if self.screen.has_prompt() && self.target().is_err() {
            self.open = None;
        }
    }

    /// Returns the addressee of the open conversation, or the reason to refuse a line for it.
    pub(super) fn target(&self) -> Result<Target, &'static str> {
        let open = self.open.as_ref().ok_or(TO_WHOM)?;
        self.is_current(open)
            .then(|| open.target.clone())
            .ok_or(CHANGED)
    }

    pub(super) fn send_text(&mut self, text: &str) -> Result<(), Failure> {
        match self.target() {
            Ok(target) => {
                paste::lines(text).try_for_each(|line| self.submit(target.say(line.into())))
            }
            Err(why) => self.refuse(paste::secret_in(text).unwrap_or(why)),
        }
    }

    /// Asks for a missing part of a command.
    pub(super) fn prompt_for(&mut self, question: Question) -> Result<(), Failure> {
        let mut addressee = None;
        if let Question::Message { to } = &question {
            let target = Target::Person(to.clone());
            let identity = self.messenger.identify(to);
            if identity.is_none() {
                // The text that may follow is not meant for the open conversation.
                if let Some(open) = &mut self.open {
                    open.identity = None;
                }
                return self.refuse_name(&target);
            }
            addressee = Some(Addressee { target, identity });
        }
        self.question = Some((question.clone(), addressee));
        show::show_question(&question, &self.online, &mut self.screen)
    }

    /// Returns what to do for `input` if it answers a question.
    pub(super) fn answer(&mut self, input: &str) -> Option<Vec<ParsedLine>> {
        Some(match self.question.take()? {
            (_, Some(addressee)) if !self.is_current(&addressee) => {
                vec![ParsedLine::Usage(CHANGED)]
            }
            (question, _) => question.answer(input),
        })
    }

    fn is_current(&self, Addressee { target, identity }: &Addressee) -> bool {
        identity.is_some() && *identity == self.messenger.identify_target(target)
    }

    /// Lets the messenger explain what is wrong with a name, which it checks before the text.
    fn refuse_name(&mut self, target: &Target) -> Result<(), Failure> {
        self.submit(target.say(String::new()))
    }
}
