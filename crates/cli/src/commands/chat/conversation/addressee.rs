//! Where plain text goes: to the open conversation, or else to a user who has written and is the
//! only one online.
//!
//! A name can pass to another key, or to another group. A conversation therefore belongs
//! to the user or group that had the name first.

use peerglass_chat::{Command, Entry, What, Who};

use super::Conversation;
use crate::commands::chat::paste;
use crate::commands::chat::question::Question;
use crate::commands::chat::show;
use crate::commands::chat::typed::{ParsedLine, Target};
use crate::failure::Failure;

const TO_WHOM: &str = "to whom? DM NAME opens a conversation, LIST shows who is here";
const CHANGED: &str = "nothing was sent, because the recipient is unknown or has changed: name it \
                       again with DM NAME or GROUP ID";
const NOT_SHOWN: &str =
    "that line was not sent: press Up and Enter to send it, or type DM to leave";

/// A name, and what it meant when it was typed.
#[derive(PartialEq, Eq)]
pub(super) struct Addressee {
    target: Target,
    identity: Identity,
}

#[derive(PartialEq, Eq)]
enum Identity {
    /// A user, or the creator of a group with the time of its creation.
    Known(Who, u64),
    /// A script has named a user or group that has not appeared yet.
    Pending,
    Refused,
}

impl Identity {
    fn user(who: Who) -> Self {
        Self::Known(who, 0)
    }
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
        let can_appear = matches!(target, Target::Person(_)) || self.messenger.lan().is_some();
        let identity = match self.messenger.identify_target(&target) {
            Some((who, founded)) => Identity::Known(who, founded),
            None if can_appear && !self.screen.has_prompt() => Identity::Pending,
            None => Identity::Refused,
        };
        match identity {
            Identity::Refused => self.refuse_name(&target)?,
            _ => self.say(format_args!("what you type now is for {target}"))?,
        }
        self.open = Some(Addressee { target, identity });
        Ok(())
    }

    /// Binds a script's conversation to its addressee, once that has appeared.
    pub(super) fn bind_pending(&mut self) {
        if let Some(open) = &mut self.open
            && open.identity == Identity::Pending
            && let Some((who, founded)) = self.messenger.identify_target(&open.target)
        {
            open.identity = Identity::Known(who, founded);
        }
    }

    /// Accepts a contact's new key. A conversation with that contact passes to it.
    pub(super) fn trust(&mut self, whom: String) -> Result<(), Failure> {
        let trusted = self.messenger.identify(&whom);
        let was_known = self.knows_open_identity();
        self.submit(Command::Trust { whom })?;
        // The key that was replaced is forgotten.
        if was_known
            && !self.knows_open_identity()
            && let (Some(open), Some(new)) = (&mut self.open, trusted)
        {
            open.identity = Identity::user(new);
        }
        Ok(())
    }

    /// Remembers whom plain text would answer. The only user online may merely have forwarded
    /// the message, so the identities must match.
    pub(super) fn note_author(&mut self, entry: &Entry) {
        if entry.what == What::Dm {
            let author = entry.from.clone().map(Identity::user);
            self.last_author = self
                .only_user()
                .filter(|it| Some(&it.identity) == author.as_ref());
        }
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
        // A secret must not go to a recipient whom the user has not named.
        if self.open.is_none()
            && paste::secret_in(text).is_none()
            && self.last_author == self.only_user()
            && let Some(author) = self.last_author.take()
        {
            let name = author.target.to_string();
            self.open = Some(author);
            self.say(format_args!(
                "what you type now is for {name}, who is alone here"
            ))?;
            // The prompt of this line named no one.
            if self.screen.has_prompt() {
                return self.refuse(NOT_SHOWN);
            }
        }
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
            let Some(identity) = self.messenger.identify(to).map(Identity::user) else {
                // The text that may follow is not meant for the open conversation.
                if let Some(open) = &mut self.open {
                    open.identity = Identity::Refused;
                }
                return self.refuse_name(&target);
            };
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
        match (identity, self.messenger.identify_target(target)) {
            (Identity::Known(..), Some((who, founded))) => {
                *identity == Identity::Known(who, founded)
            }
            // The messenger explains what is wrong with the name.
            (Identity::Pending, _) => true,
            _ => false,
        }
    }

    /// Returns whether the conversation is with a user whom the messenger knows, under any name.
    fn knows_open_identity(&self) -> bool {
        let Some(Addressee {
            target: Target::Person(_),
            identity: Identity::Known(who, _),
        }) = &self.open
        else {
            return false;
        };
        let name = match who {
            Who::Key(key) => format!("#{}", key.fingerprint()),
            Who::User(user) => user.clone(),
        };
        self.messenger.identify(&name).as_ref() == Some(who)
    }

    /// Returns the user who is online, if there is exactly one.
    fn only_user(&self) -> Option<Addressee> {
        let name = self.online.first().filter(|_| self.online.len() == 1)?;
        Some(Addressee {
            target: Target::Person(name.clone()),
            identity: Identity::user(self.messenger.identify(name)?),
        })
    }

    /// Lets the messenger explain what is wrong with a name, which it checks before the text.
    fn refuse_name(&mut self, target: &Target) -> Result<(), Failure> {
        // The text that may follow is no answer to another user.
        self.last_author = None;
        self.submit(target.say(String::new()))
    }
}
