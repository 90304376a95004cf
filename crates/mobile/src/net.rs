//! [`Net`]: a peer, as Kotlin and Swift see it. Keys and cards are text.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use peerglass_net::transports::Ble;
use peerglass_net::{Card, Message, OpenError, PublicKey, Settings};

use crate::bridge::{Bridge, Switch};
use crate::thread::Thread;
use crate::{Item, NetError, Radio};

/// A peer: an identity, its contacts and its messages, kept in a file.
#[derive(Debug, uniffi::Object)]
pub struct Net {
    net: peerglass_net::Net,
    /// Absent without a radio.
    switch: Option<Switch>,
    thread: Thread,
}

/// A peer that this one has added.
#[derive(Clone, Debug, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct Contact {
    /// The contact's key.
    pub key: String,
    /// The name on the contact's card.
    pub name: String,
    /// Whether the contact has answered recently.
    pub is_online: bool,
}

/// An outgoing message that is stored on this peer's disk.
#[derive(Debug, uniffi::Object)]
pub struct Sent(peerglass_net::Sent);

#[uniffi::export]
impl Net {
    /// Starts the peer in `file`, which is created if it does not exist, and starts `radio`.
    ///
    /// `settings` is a JSON object with the keys of a settings file, such as `name` and
    /// `transports`. The radio is the transport `ble`. Without a radio, the default transport is
    /// `lan`.
    #[uniffi::constructor(default(settings = None))]
    pub async fn open(
        file: String,
        radio: Option<Arc<dyn Radio>>,
        settings: Option<String>,
    ) -> Result<Self, NetError> {
        let (bridge, switch) = radio.map(Bridge::new).unzip();
        let (thread, net) = Thread::spawn(start(file, bridge, settings)).await?;
        let net = Self {
            net,
            switch,
            thread,
        };
        if let Err(error) = net.resume().await {
            net.shutdown().await;
            return Err(error);
        }
        Ok(net)
    }

    /// Returns this peer's key.
    #[must_use]
    pub fn key(&self) -> String {
        self.net.key().to_string()
    }

    /// Returns this peer's card: its signed key, name and addresses, for others to add.
    #[must_use]
    pub fn card(&self) -> String {
        self.net.card().to_string()
    }

    /// Adds a contact, and returns its key.
    pub fn add(&self, card: String) -> Result<String, NetError> {
        let card: Card = card.parse().map_err(invalid)?;
        Ok(self.net.add(card).to_string())
    }

    /// Removes a contact, and the messages that wait for it.
    pub fn remove(&self, key: String) -> Result<(), NetError> {
        self.net.remove(parse_key(&key)?);
        Ok(())
    }

    /// Returns all contacts.
    pub async fn contacts(&self) -> Result<Vec<Contact>, NetError> {
        let contacts = self.net.people().await?.into_iter().map(|contact| Contact {
            key: contact.card.key.to_string(),
            name: contact.card.name,
            is_online: contact.is_here,
        });
        Ok(contacts.collect())
    }

    /// Waits until the peer with this key, card or address answers, adds it as a contact, and
    /// returns its key.
    #[uniffi::method(default(timeout_ms = 10000))]
    pub async fn connect(&self, to: String, timeout_ms: u32) -> Result<String, NetError> {
        let key = self.net.dial_within(&to, millis(timeout_ms)).await;
        Ok(key?.to_string())
    }

    /// Forgets the key that `connect` has pinned for an address, and returns whether there was one.
    pub async fn forget(&self, address: String) -> Result<bool, NetError> {
        Ok(self.net.forget(&address).await?)
    }

    /// Stores a message for a contact on disk. It is retransmitted until it is delivered or
    /// expires, also after a suspension or a restart.
    #[uniffi::method(default(topic = ""))]
    pub async fn send(&self, to: String, body: Vec<u8>, topic: String) -> Result<Sent, NetError> {
        let message = Message::from(body).topic(topic);
        Ok(Sent(self.net.send(parse_key(&to)?, message).await?))
    }

    /// Sends a request to a contact that is online, and returns the answer. It runs at most once.
    #[uniffi::method(default(timeout_ms = 10000))]
    pub async fn request(
        &self,
        to: String,
        topic: String,
        body: Vec<u8>,
        timeout_ms: u32,
    ) -> Result<Vec<u8>, NetError> {
        let (to, timeout) = (parse_key(&to)?, millis(timeout_ms));
        Ok(self.net.ask(to, topic, body, timeout, false).await?.into())
    }

    /// Sends a message to all contacts that are online, and returns their number. It is not stored.
    pub async fn broadcast(&self, topic: String, body: Vec<u8>) -> Result<u32, NetError> {
        let count = self.net.broadcast(topic, body).await?;
        Ok(count.try_into().unwrap_or(u32::MAX))
    }

    /// Waits until there is an item, without taking it. Returns false once the peer has stopped.
    ///
    /// Waiting and taking are separate calls because a cancelled coroutine discards the result of
    /// the call that it was suspended in.
    pub async fn readable(&self) -> bool {
        self.net.readable().await
    }

    /// Takes the next item, if there is one. It does not wait.
    #[must_use]
    pub fn try_next(&self) -> Option<Item> {
        loop {
            if let Some(item) = Item::new(self.net.next().now_or_never()??) {
                return Some(item);
            }
        }
    }

    /// Stops the radio, as when the application goes to the background. Messages wait on disk.
    pub async fn suspend(&self) -> Result<(), NetError> {
        self.set_radio(false).await
    }

    /// Starts the radio again. If that fails, the peer stays suspended.
    pub async fn resume(&self) -> Result<(), NetError> {
        self.set_radio(true).await
    }

    /// Gives online contacts up to two seconds to receive what was sent, stops the peer and its
    /// radio, and waits until its file is free.
    pub async fn shutdown(&self) {
        self.net.clone().close().await;
        self.thread.join().await;
    }
}

impl Net {
    async fn set_radio(&self, is_on: bool) -> Result<(), NetError> {
        match &self.switch {
            Some(switch) => switch.set(is_on).await,
            None => Ok(()),
        }
    }
}

#[uniffi::export]
impl Sent {
    /// Returns the message's id, which is the same at the receiver.
    #[must_use]
    pub fn id(&self) -> String {
        self.0.id().to_string()
    }

    /// Waits until the message is on the receiver's disk.
    pub async fn delivered(&self) -> Result<(), NetError> {
        Ok(self.0.clone().delivered().await?)
    }
}

async fn start(
    file: String,
    bridge: Option<Bridge>,
    json: Option<String>,
) -> Result<peerglass_net::Net, NetError> {
    let mut settings = Settings::new(&file);
    if let Some(bridge) = bridge {
        settings = settings.carrier(Ble::on(bridge, &file).await.map_err(unavailable)?);
    }
    if let Some(json) = json {
        settings = settings.arguments(&json).map_err(invalid)?;
    }
    settings.start().await.map_err(|error| match error {
        OpenError::Settings(_) => invalid(error),
        _ => unavailable(error),
    })
}

fn parse_key(text: &str) -> Result<PublicKey, NetError> {
    PublicKey::parse(text).ok_or_else(|| invalid("invalid key: pass the text that `add` returned"))
}

fn millis(millis: u32) -> Duration {
    Duration::from_millis(millis.into())
}

fn invalid(why: impl ToString) -> NetError {
    NetError::InvalidArgument(why.to_string())
}

fn unavailable(why: impl ToString) -> NetError {
    NetError::Unavailable(why.to_string())
}
