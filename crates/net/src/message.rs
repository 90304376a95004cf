//! The messages, requests and broadcasts that applications send and receive.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use peerglass_mail::{Card, Command, Draft, Id, Letter, Public};
use tokio::sync::mpsc;

use crate::desk::Call;

/// A message to be sent. Text and bytes become one by themselves; the methods add to it.
///
/// ```
/// use std::time::Duration;
/// use peerglass_net::Message;
///
/// let order = Message::from("17 rolls").topic("orders").expires(Duration::from_secs(3600)).key("order-17");
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message(pub(crate) Draft);

impl Message {
    /// A message that says this.
    #[must_use]
    pub fn new(body: impl Into<Bytes>) -> Self {
        Self(Draft {
            body: body.into(),
            ..Draft::default()
        })
    }

    /// What it is about, for the other's application.
    #[must_use]
    pub fn topic(mut self, topic: impl Into<String>) -> Self {
        self.0.topic = topic.into();
        self
    }

    /// How long it is kept until it has arrived: 7 days by default.
    #[must_use]
    pub fn expires(mut self, after: Duration) -> Self {
        self.0.life = Some(after);
        self
    }

    /// A name for it. Sent again under the same name, by a program that was killed before it knew,
    /// say, it remains one message.
    #[must_use]
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.0.key = Some(key.into());
        self
    }

    /// Nobody may learn who talks to whom: it goes by private carriers, or not at all.
    #[must_use]
    pub fn private(mut self) -> Self {
        self.0.is_private = true;
        self
    }
}

impl From<&str> for Message {
    fn from(text: &str) -> Self {
        Self::new(text.to_owned())
    }
}

impl From<String> for Message {
    fn from(text: String) -> Self {
        Self::new(text)
    }
}

impl From<Vec<u8>> for Message {
    fn from(body: Vec<u8>) -> Self {
        Self::new(body)
    }
}

impl From<Bytes> for Message {
    fn from(body: Bytes) -> Self {
        Self::new(body)
    }
}

/// Something for the application.
#[derive(Debug)]
#[non_exhaustive]
pub enum Item {
    /// A message.
    Message(Received),
    /// Somebody asks, and waits.
    Question(Question),
    /// Somebody tells everybody who is there.
    Broadcast(Broadcast),
    /// Somebody who is no contact is near, or has written.
    Stranger(Stranger),
}

/// A message that came. It stays on disk until it is accepted, and comes again after a restart.
pub struct Received {
    pub(crate) letter: Letter,
    pub(crate) calls: mpsc::UnboundedSender<Call>,
}

impl Received {
    /// Who says it: proved.
    #[must_use]
    pub fn from(&self) -> Public {
        self.letter.from
    }

    /// Its id: the same in each copy.
    #[must_use]
    pub fn id(&self) -> Id {
        self.letter.id
    }

    /// What it is about.
    #[must_use]
    pub fn topic(&self) -> &str {
        &self.letter.topic
    }

    /// What it says.
    #[must_use]
    pub fn body(&self) -> &Bytes {
        &self.letter.body
    }

    /// What it says, if that is text.
    #[must_use]
    pub fn text(&self) -> Option<&str> {
        std::str::from_utf8(&self.letter.body).ok()
    }

    /// Whether it may have come before the program was started anew.
    #[must_use]
    pub fn is_again(&self) -> bool {
        self.letter.is_again
    }

    /// It is not needed here any more: it leaves the inbox, and never comes again. Do this when
    /// whatever it leads to is done.
    pub fn accept(self) {
        // Without a peer there is no inbox either; it comes again when there is one.
        let _ = self.calls.send(Command::Accept(self.letter.number).into());
    }
}

impl fmt::Debug for Received {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.letter.fmt(f)
    }
}

/// Somebody's question. If it is dropped without an answer, they are told so.
pub struct Question {
    pub(crate) number: u64,
    pub(crate) from: Public,
    pub(crate) topic: String,
    pub(crate) body: Bytes,
    /// `None`: it was answered.
    pub(crate) calls: Option<mpsc::UnboundedSender<Call>>,
}

impl Question {
    /// Who asks: proved.
    #[must_use]
    pub fn from(&self) -> Public {
        self.from
    }

    /// What it is about.
    #[must_use]
    pub fn topic(&self) -> &str {
        &self.topic
    }

    /// What it says.
    #[must_use]
    pub fn body(&self) -> &Bytes {
        &self.body
    }

    /// Answers it.
    pub fn answer(mut self, answer: impl Into<Bytes>) {
        self.reply(Ok(answer.into()));
    }

    /// Says why there is no answer.
    pub fn refuse(mut self, why: impl Into<String>) {
        self.reply(Err(why.into()));
    }

    fn reply(&mut self, answer: Result<Bytes, String>) {
        let number = self.number;
        if let Some(calls) = self.calls.take() {
            // Without a peer there is nobody to answer.
            let _ = calls.send(Command::Answer { number, answer }.into());
        }
    }
}

impl Drop for Question {
    fn drop(&mut self) {
        self.reply(Err("the application did not handle the request".to_owned()));
    }
}

impl fmt::Debug for Question {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut out = f.debug_struct("Question");
        out.field("from", &self.from).field("topic", &self.topic);
        out.finish_non_exhaustive()
    }
}

/// Something that somebody told everybody. It is kept nowhere.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broadcast {
    /// Who: proved.
    pub from: Public,
    /// What it is about.
    pub topic: String,
    /// What it says.
    pub body: Bytes,
}

/// Somebody who is no contact. Nothing proves their name but the way by which one knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stranger {
    /// Their card, to add them by.
    pub card: Card,
    /// Whether they have written. It arrives once they are added.
    pub has_written: bool,
    /// A contact of the same name. If this is that person with a new key, [`Net::replace`](crate::Net::replace)
    /// sends them what waits; until then nothing does.
    pub namesake: Option<Public>,
}
