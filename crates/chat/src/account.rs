//! [`Account`]: the contacts and the history of a user whose messages another protocol carries.
//!
//! The BitChat mesh has its own packets, encryption and receipts, but its users get the same
//! labels, history and blocking as those of [`Chat`](crate::Chat), in the same stored format. The
//! driver writes [`Account::take_saves`] to disk before it shows the events of
//! [`Account::next_event`].

use std::collections::VecDeque;

use peerglass_core::plain::is_obeyed;
use peerglass_core::{Name, Peer, Save, Saved, Time};

use crate::history::{Change, Delivery, Entry, History, What};
use crate::interface::{Config, Event};
use crate::keys::PublicKey;
use crate::people::{Contact, Details, People, Who, storage_key};
use crate::roster::MAX_NAME_LEN;
use crate::user::flaw_of_name;

/// The maximum length of a user name, in bytes.
const MAX_USER_LEN: usize = 64;
/// The placeholder address of every present peer. The other protocol knows the real ones.
const PRESENT: Peer = Peer(0);

/// See the [module documentation](self).
#[derive(Debug)]
pub struct Account {
    config: Config,
    people: People,
    history: History,
    saves: Vec<Save>,
    events: VecDeque<Event>,
}

impl Account {
    /// Restores an account, and reports again the messages that were not shown. `saved` may be
    /// empty.
    #[must_use]
    pub fn restore(saved: &Saved) -> Self {
        let history = History::restore(saved);
        let again = |entry: &Entry| Event::Said {
            entry: entry.clone(),
            is_again: true,
        };
        Self {
            config: Config::default(),
            people: People::restore(saved),
            events: history.unshown().map(again).collect(),
            history,
            saves: Vec::new(),
        }
    }

    /// Removes and returns the changes to the stored state.
    pub fn take_saves(&mut self) -> Vec<Save> {
        std::mem::take(&mut self.saves)
    }

    /// Removes and returns the next event for the user.
    pub fn next_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    /// Returns whether any events are queued.
    #[must_use]
    pub fn has_events(&self) -> bool {
        !self.events.is_empty()
    }

    /// Queues an event for the user.
    pub fn emit(&mut self, event: Event) {
        self.events.push_back(event);
    }

    /// Reports why a command was rejected.
    pub fn refuse(&mut self, why: impl Into<String>) {
        self.emit(Event::Refused { why: why.into() });
    }
}

/// Contacts.
impl Account {
    /// Records the nickname and the address of a key. The key stays unknown if the table is full.
    pub fn learn(&mut self, key: PublicKey, nickname: &str, host: &str, now: Time) {
        let who = Who::Key(key);
        let user = user_id(nickname, host);
        let Some(evicted) = self.people.admit(&who, &user, self.config.people) else {
            return;
        };
        if let Some(evicted) = evicted {
            self.save(storage_key(&evicted), None);
        }
        let Some(person) = self.people.get_mut(&who) else {
            return;
        };
        let name: String = nickname.chars().take(MAX_NAME_LEN).collect();
        person.last_seen = now;
        if !name.is_empty() && name != person.name {
            (person.user, person.name) = (user, name);
            let is_persistent = person.is_persistent;
            let is_present = person.address.is_some();
            if is_persistent {
                self.save_contact(&who);
            }
            if is_present {
                self.report(&who, Event::Here);
            }
        }
    }

    /// Marks a [known](Self::learn) key as present or absent. A blocked key is never present.
    pub fn set_present(&mut self, key: PublicKey, is_present: bool) {
        let who = Who::Key(key);
        let Some(person) = self.people.get_mut(&who) else {
            return;
        };
        let address = (is_present && !person.is_blocked).then_some(PRESENT);
        if std::mem::replace(&mut person.address, address) != address {
            self.report(&who, address.map_or(Event::Gone, |_| Event::Here));
        }
    }

    /// Resolves `name` to a key.
    ///
    /// # Errors
    ///
    /// Returns a message for the user if the name is unknown or ambiguous, or has no key.
    pub fn find(&self, name: &str) -> Result<PublicKey, String> {
        match self.people.find(name) {
            Ok(Who::Key(key)) => Ok(key),
            Ok(Who::User(_)) => Err(format!("{name} has no key")),
            Err(error) => Err(error.explain(name)),
        }
    }

    /// Returns whether a key is blocked.
    #[must_use]
    pub fn blocks(&self, key: PublicKey) -> bool {
        let person = self.people.get(&Who::Key(key));
        person.is_some_and(|person| person.is_blocked)
    }

    /// Blocks or unblocks a key, and records the action in the history.
    pub fn set_blocked(&mut self, key: PublicKey, is_blocked: bool, now: Time) {
        let who = Who::Key(key);
        let verb = if is_blocked { "block" } else { "unblock" };
        let summary = format!("{verb} {}", self.people.label(&who));
        if let Some(person) = self.people.get_mut(&who) {
            person.is_blocked = is_blocked;
        }
        self.save_contact(&who);
        self.add_entry(entry(What::Deed, summary, now));
    }

    /// Returns the [label](Contact::label) of a key.
    #[must_use]
    pub fn label(&self, key: PublicKey) -> String {
        self.people.label(&Who::Key(key))
    }

    /// Returns all known peers.
    pub fn contacts(&self) -> impl Iterator<Item = Contact> {
        self.people.contacts()
    }

    /// Returns the details of a contact.
    #[must_use]
    pub fn details(&self, contact: &Contact) -> Details {
        self.people.details(contact)
    }

    /// Emits a presence event (`Here` or `Gone`) for a known peer.
    fn report(&mut self, who: &Who, event: fn(Contact) -> Event) {
        let person = self.people.get(who);
        let contact = person.map(|person| self.people.contact(who, person));
        self.events.extend(contact.map(event));
    }

    /// Saves a contact, so that a later peer of the same name cannot take its place.
    fn save_contact(&mut self, who: &Who) {
        if let Some(person) = self.people.get_mut(who) {
            person.is_persistent = true;
            let value = person.save(who);
            self.save(storage_key(who), Some(value));
        }
    }

    fn save(&mut self, name: impl Into<Name>, value: Option<Vec<u8>>) {
        let name = name.into();
        self.saves.push(Save { name, value });
    }
}

/// The history.
impl Account {
    /// Records an outgoing message: a direct message if it has a recipient, otherwise a post.
    /// Returns its entry number.
    pub fn sent(&mut self, to: Option<PublicKey>, text: String, now: Time) -> u64 {
        let Some(to) = to.map(Who::Key) else {
            return self.add_entry(entry(What::Post, text, now));
        };
        self.save_contact(&to);
        self.add_entry(Entry {
            name: self.people.label(&to),
            to: [(to, Delivery::Waiting)].into(),
            ..entry(What::Dm, text, now)
        })
    }

    /// Records an incoming message unless its sender is blocked. The sender may be unknown. A
    /// direct message has an id, and a post has none.
    pub fn received(&mut self, from: PublicKey, id: Option<String>, text: String, at: Time) {
        if self.blocks(from) {
            return;
        }
        let from = Who::Key(from);
        let what = if id.is_some() { What::Dm } else { What::Post };
        if what == What::Dm {
            self.save_contact(&from);
        }
        self.add_entry(Entry {
            name: self.people.label(&from),
            from: Some(from),
            id: id.unwrap_or_default(),
            ..entry(what, text, at)
        });
    }

    /// Returns the receiver of a direct message of this user.
    #[must_use]
    pub fn receiver(&self, number: u64) -> Option<PublicKey> {
        match self.history.get(number)?.to.first_key_value()? {
            (Who::Key(key), _) => Some(*key),
            (Who::User(_), _) => None,
        }
    }

    /// Updates the delivery state of a direct message for `to`.
    pub fn advance(&mut self, number: u64, to: PublicKey, delivery: Delivery) {
        if let Some(change) = self.history.mark(number, &Who::Key(to), delivery) {
            self.save_entries([change]);
            let to = self.label(to);
            self.emit(Event::Delivery {
                number,
                to,
                delivery,
            });
        }
    }

    /// Marks all entries up to `number` as shown, and returns that entry.
    pub fn shown(&mut self, number: u64) -> Option<&Entry> {
        if self.history.mark_shown(number) {
            self.save(History::SHOWN, Some(number.to_be_bytes().into()));
        }
        self.history.get(number)
    }

    /// Answers [`Command::History`](crate::Command::History).
    pub fn search(&mut self, with: Option<&str>, word: Option<&str>, most: usize) {
        let found = self.history.search(&self.people, with, word, most);
        self.emit(Event::History(found));
    }

    fn add_entry(&mut self, entry: Entry) -> u64 {
        let (entry, changes) = self.history.add(entry, None, self.config.history);
        self.save_entries(changes);
        let number = entry.number;
        let is_again = false;
        self.emit(Event::Said { entry, is_again });
        number
    }

    fn save_entries(&mut self, changes: impl IntoIterator<Item = Change>) {
        for (number, value) in changes {
            self.save((History::ROW, number), value);
        }
    }
}

/// Returns an entry of this user without receivers.
fn entry(what: What, text: String, at: Time) -> Entry {
    Entry {
        number: 0,
        at: at.as_secs(),
        what,
        from: None,
        name: String::new(),
        group: None,
        text,
        id: String::new(),
        stamp: String::new(),
        is_sealed: what == What::Dm,
        to: [].into(),
    }
}

/// Returns `name@host`, where the name is `nickname` sanitized into a single word.
#[must_use]
pub fn user_id(nickname: &str, host: &str) -> String {
    let mut name = String::new();
    for c in nickname.trim().chars() {
        // Terminal control characters are replaced, like those that a user name must not contain.
        let is_valid = !is_obeyed(c) && flaw_of_name(c.encode_utf8(&mut [0; 4])).is_none();
        let c = if is_valid { c } else { '_' };
        if name.len() + c.len_utf8() > MAX_USER_LEN {
            break;
        }
        name.push(c);
    }
    let name = if name.is_empty() { "unnamed" } else { &name };
    format!("{name}@{host}")
}
