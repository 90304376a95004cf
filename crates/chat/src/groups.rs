//! Group chats: every member receives each message sent to the group.
//!
//! There is no server: each member keeps a copy of the member list. Only the creator changes it,
//! except that any member may leave. On the wire, members are user ids, which vary with the
//! network. A second list (`MEMBER_KEYS`) has the keys of members that sign, so that they stay
//! members at any address. Members without a direct path are relayed by the creator
//! (`roster/relay.rs`).
//!
//! Only the messages of one sender arrive in order, so a message can cross a change of members:
//!
//! | a message arrives | remedy |
//! |---|---|
//! | before the invitation of its recipient or author | it is held (`groups/holding.rs`) |
//! | after the removal of its author | the removal lists what the author wrote as a member |
//! | before the message that it answers | the history is sorted (`history/order.rs`) |
//!
//! `groups/stale.rs` handles what this peer has sent by a list that was out of date.

mod holding;
mod stale;

use std::collections::BTreeSet;

use peerglass_core::{Cx, Time};

use crate::Chat;
use crate::history::{CLOCK, Entry, What};
use crate::interface::Event;
use crate::message::{Kind, Message};
use crate::people::{Sender, Who};
use crate::roster::{FOUNDED, Group, WROTE, digest, founded_in, join};
use crate::user::split;

/// The maximum number of a former member's messages that the removal lists.
const MAX_LISTED: usize = 100;
/// Marks a `GROUP_UPDATE` whose additions are the whole list. Other programs only add them.
const REPEATED: &str = "REPEATED";

/// Returns whether `id` is a valid group id.
fn is_id(id: &str) -> bool {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-');
    (1..=64).contains(&id.len()) && id.chars().all(is_valid)
}

/// Group commands.
impl Chat {
    /// Returns the ids of the groups that this peer is in.
    pub fn group_ids(&self) -> impl Iterator<Item = &str> {
        self.roster.groups().keys().map(String::as_str)
    }

    /// Returns what tells the group `id` from others of that name: its creator, and when it was made.
    #[must_use]
    pub(crate) fn group_origin(&self, id: &str) -> Option<(&Who, u64)> {
        let group = self.roster.groups().get(id)?;
        Some((&group.creator, group.founded))
    }

    /// Returns whether `who` is present, and reachable only through the creator of a group.
    #[must_use]
    pub fn is_relayed(&self, who: &Who) -> bool {
        let person = self.roster.person(who);
        person.is_some_and(|person| person.address.is_some() && person.relay.is_some())
    }

    /// Creates a group with these members, or adds them to an existing one.
    pub(crate) fn invite(&mut self, id: &str, names: &[String], cx: &mut Cx<'_, Self>) {
        if !is_id(id) {
            return Self::refuse(
                format!("{id:?} cannot name a group: letters, digits, - and _ can, up to 64"),
                cx,
            );
        }
        let known = self.roster.groups().get(id);
        if let Some(group) = known.filter(|group| group.creator != self.roster.me()) {
            let creator = self.roster.label(&group.creator);
            let remedy = match group.has(&group.creator) {
                true => format!("ask {creator}"),
                false => format!("{creator} has left, so create a group with another name"),
            };
            return Self::refuse(
                format!("only the creator of {id} can add members: {remedy}"),
                cx,
            );
        }
        let before = known.map(|group| group.members.clone()).unwrap_or_default();
        if known.is_none() && self.roster.groups().len() >= cx.config().groups {
            let limit = cx.config().groups;
            return Self::refuse(format!("you are in {limit} groups already: leave one"), cx);
        }
        let new = || Group::new(self.roster.me(), self.next_clock(id, cx), BTreeSet::new());
        let mut group = known.cloned().unwrap_or_else(new);
        let mut members = before.clone();
        for name in names {
            match self.roster.resolve_receiver(name, cx) {
                Some(who) => members.insert(who),
                None => return,
            };
        }
        if members.len() > cx.config().members {
            let limit = cx.config().members;
            return Self::refuse(
                format!("a group has at most {limit} members besides you"),
                cx,
            );
        }
        let added: Vec<Who> = members.difference(&before).cloned().collect();
        if added.is_empty() {
            return Self::refuse(
                "name a user who is not in it yet; to repeat an invitation, GROUP REMOVE first",
                cx,
            );
        }
        if !self.require_room(cx) {
            return;
        }
        let names: Vec<String> = added.iter().map(|who| self.roster.label(who)).collect();
        let names = names.join(", ");
        // New members get the full list, and existing members get only the additions.
        let create = self.with_members(Message::new(Kind::GroupCreate), id, "MEMBERS", &members);
        let added_set = added.iter().cloned().collect();
        let update = self.with_members(Message::new(Kind::GroupUpdate), id, "ADD", &added_set);
        group.members = members;
        self.roster.set_group(id, group, cx);
        self.enqueue(
            self.with_trailer(create, cx),
            What::Deed,
            &format!("add {names}"),
            &added,
            cx,
        );
        // Notify the existing members that the new ones have joined.
        let old: Vec<Who> = before.into_iter().collect();
        if !old.is_empty() {
            // Stored text, meaning "announce that they joined".
            let summary = format!("tell all that {names} came");
            self.enqueue(
                self.with_trailer(update, cx),
                What::Deed,
                &summary,
                &old,
                cx,
            );
        }
    }

    /// Removes a member from a group, or leaves the group if `name` is `None`.
    pub(crate) fn remove_member(&mut self, id: &str, name: Option<&str>, cx: &mut Cx<'_, Self>) {
        let Some(mut group) = self.roster.groups().get(id).cloned() else {
            return Self::refuse(format!("you are in no group {id}"), cx);
        };
        // The creator forwards nothing for a member who has left, and tells the others itself.
        let is_notified = |who: &&Who| name.is_some() || !self.is_relayed(who);
        let all: Vec<Who> = group.members.iter().filter(is_notified).cloned().collect();
        let (gone, summary) = match name {
            None => (self.roster.me(), "leave".to_owned()),
            Some(name) => match self.roster.resolve(name, cx) {
                Some(who) if group.has(&who) && group.creator == self.roster.me() => {
                    let summary = format!("take out {}", self.roster.label(&who));
                    (who, summary)
                }
                Some(_) => {
                    let why = format!("only the creator of {id} can remove a member");
                    return Self::refuse(why, cx);
                }
                None => return,
            },
        };
        if !self.require_room(cx) {
            return;
        }
        let update = self.with_trailer(self.removal(id, &group, &gone), cx);
        if name.is_none() {
            self.roster.remove_group(id, cx);
        } else {
            group.members.remove(&gone);
            self.roster.set_group(id, group, cx);
        }
        self.enqueue(update, What::Deed, &summary, &all, cx);
    }

    /// Sends a message to a group.
    pub(crate) fn send_group_message(&mut self, id: &str, text: &str, cx: &mut Cx<'_, Self>) {
        let Some(group) = self.roster.groups().get(id) else {
            let why = format!("you are in no group {id}: GROUP CREATE {id} NAME makes one");
            return Self::refuse(why, cx);
        };
        if let Err(why) = Self::check_text(text, cx) {
            return Self::refuse(why, cx);
        }
        if group.members.iter().all(|who| self.roster.is_blocked(who)) {
            let why = format!("no one else in {id} reads this: GROUP lists its members");
            cx.emit(Event::Warning(why));
        }
        let members: Vec<Who> = group.members.iter().cloned().collect();
        let draft = Message::new(Kind::GroupMessage)
            .with("FROM", "")
            .with("GROUP_ID", id)
            .with("CREATOR", &group.creator)
            .with("CONTENT", text);
        self.submit(
            self.with_trailer(draft, cx),
            What::Group,
            text,
            &members,
            cx,
        );
    }

    /// Returns every group with the names of its members.
    pub(crate) fn list_groups(&self) -> Vec<(String, Vec<String>)> {
        let names = |group: &Group| {
            let members = group.members.iter();
            members.map(|who| self.roster.label(who)).collect()
        };
        let groups = self.roster.groups().iter();
        groups
            .map(|(id, group)| (id.clone(), names(group)))
            .collect()
    }

    /// Removes an old key from every group. The change reaches all members of the groups that this
    /// peer created, and is local in the others.
    pub(crate) fn drop_from_groups(&mut self, old: &Who, cx: &mut Cx<'_, Self>) {
        for (id, mut group) in self.roster.groups().clone() {
            if !group.members.remove(old) {
                continue;
            }
            self.drop_member(&id, group, old, cx);
        }
    }

    /// Saves `group`, from which `gone` was taken without being told, and ends all traffic to it.
    fn drop_member(&mut self, id: &str, group: Group, gone: &Who, cx: &mut Cx<'_, Self>) {
        self.report_removal(id, &group, gone, cx);
        self.roster.set_group(id, group, cx);
        self.cancel_group_messages(id, gone, cx);
    }

    /// Notifies the remaining members that `gone` was removed, if this peer created the group.
    fn report_removal(&mut self, id: &str, group: &Group, gone: &Who, cx: &mut Cx<'_, Self>) {
        let others: Vec<Who> = group.members.iter().cloned().collect();
        if group.creator == self.roster.me() && !others.is_empty() {
            let update = self.removal(id, group, gone);
            let summary = format!("take out {}", self.roster.label(gone));
            // A full outbox must not leave the others with a list that the creator no longer has.
            self.enqueue(
                self.with_trailer(update, cx),
                What::Deed,
                &summary,
                &others,
                cx,
            );
        }
    }

    /// Builds the group update that removes the member `gone`.
    fn removal(&self, id: &str, group: &Group, gone: &Who) -> Message {
        let mut update = Message::new(Kind::GroupUpdate).with("CREATOR", &group.creator);
        let is_theirs = |it: &&Entry| it.what == What::Group && it.from.as_ref() == Some(gone);
        let wrote = self.history.of_group(id).filter(is_theirs).take(MAX_LISTED);
        let digests = Vec::from_iter(wrote.map(|entry| digest(gone, &entry.id, &entry.text)));
        if !digests.is_empty() {
            update.lines.set(WROTE, digests.join(" "));
        }
        self.with_members(update, id, "REMOVE", &BTreeSet::from([gone.clone()]))
    }

    /// Appends the lines that end every group message.
    fn with_trailer(&self, message: Message, cx: &mut Cx<'_, Self>) -> Message {
        let id = message.get("GROUP_ID").unwrap_or_default();
        let clock = self.next_clock(id, cx);
        let founded = self.roster.groups().get(id).map_or(0, |it| it.founded);
        message
            .with(FOUNDED, founded)
            .with("TIMESTAMP", cx.now().as_secs())
            .with("TOKEN", "")
            .with("MESSAGE_ID", Self::random_id(cx))
            .with(CLOCK, clock)
    }

    fn next_clock(&self, id: &str, cx: &Cx<'_, Self>) -> u64 {
        let now_ms = cx.now().since(Time::ZERO).as_millis() as u64;
        self.history.next_clock(id, now_ms)
    }

    /// Adds the group id and a list of peers, as user ids and as keys, to a group message.
    fn with_members(
        &self,
        message: Message,
        id: &str,
        key: &'static str,
        people: &BTreeSet<Who>,
    ) -> Message {
        let user = |who: &Who| match who {
            Who::User(user) => Some(user.clone()),
            // This peer's own user id varies by network, and is filled in on sending.
            Who::Key(_) => self.roster.person(who).map(|person| person.user.clone()),
        };
        let users: Vec<String> = people.iter().filter_map(user).collect();
        let mut message = message.with("FROM", "").with("GROUP_ID", id);
        if message.kind == Kind::GroupCreate {
            message = message.with("GROUP_NAME", id);
        }
        message
            .with(key, users.join(","))
            .with("MEMBER_KEYS", join(people))
    }
}

/// Incoming group messages.
impl Chat {
    /// Applies and acknowledges a group message, holds it, or declines it and returns the reason.
    /// "A group of others" there is one of which this peer is not a member.
    pub(crate) fn on_group(
        &mut self,
        sender: &Sender,
        message: &Message,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        let id = message.get("GROUP_ID").filter(|id| id.len() <= 128);
        let id = id.ok_or("it names no group")?.to_owned();
        let known = self.roster.groups().get(&id);
        let is_namesake = known.is_some_and(|it| it.is_namesake_in(message));
        let result = match message.kind {
            Kind::GroupCreate => self.on_group_create(sender, message, &id, cx),
            Kind::GroupMessage if self.hold(sender, message, &id, cx) => return Ok(()),
            _ if is_namesake => Err("it is for another group of this name"),
            Kind::GroupUpdate => self.on_group_update(sender, message, &id, cx),
            _ => self.on_group_message(sender, message, &id, cx),
        };
        match result {
            Ok(()) => self.acknowledge(sender, message, cx),
            Err(_) => self.decline(sender, message, cx),
        }
        if result.is_ok() && message.kind != Kind::GroupMessage {
            self.roster.announce_through(&sender.who, Kind::Profile, cx);
            self.release_held(&id, cx);
        }
        result
    }

    fn on_group_create(
        &mut self,
        sender: &Sender,
        message: &Message,
        id: &str,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        let (mut members, has_me) = self.parse_members(message, "MEMBERS");
        let known = self.roster.groups().get(id);
        let before = known.map(|it| it.members.clone());
        // The inbox does not remember a declined invitation, or a repetition would be acknowledged.
        let this = (Some(&sender.who), message.get("MESSAGE_ID"));
        let is_this = |it: &Entry| (it.from.as_ref(), Some(&*it.id)) == this;
        let was_declined =
            !self.inbox.is_duplicate(sender, message) && self.history.of_group(id).any(is_this);
        if !has_me {
            // Recorded drop reason: this peer is not a member.
            return Err("it is about a group of others");
        } else if was_declined
            || known.is_some_and(|it| !it.yields_to(&sender.who, message, &members))
        {
            // Other programs get no answer, and may send no id.
            let is_new = match sender.who.is_ours() {
                true => !was_declined,
                false => self.inbox.is_new(sender, message, cx),
            };
            if is_new {
                let summary =
                    format!("cannot add you to their group {id}: you are in another of that name");
                self.add_entry_from(sender, message, What::Deed, summary, cx);
            }
            return Err("it is about a group that somebody else made");
        } else if before.is_none() && self.roster.groups().len() >= cx.config().groups {
            return Err("this peer is in as many groups as it can be");
        } else if members.len() > cx.config().members {
            return Err("its group has too many members");
        }
        if self.inbox.is_new(sender, message, cx) {
            members.insert(sender.who.clone());
            let mut group = Group::new(sender.who.clone(), founded_in(message), members);
            group.added_at = message.lines.number(CLOCK).unwrap_or_default();
            self.roster.set_group(id, group, cx);
            if let Some(before) = before {
                self.on_members_changed(id, &before, message, cx);
            }
            let name = message.get("GROUP_NAME").unwrap_or(id);
            let summary = format!("added you to the group {name}");
            self.add_entry_from(sender, message, What::Deed, summary, cx);
        }
        Ok(())
    }

    fn on_group_update(
        &mut self,
        sender: &Sender,
        message: &Message,
        id: &str,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        let (added, _) = self.parse_members(message, "ADD");
        let (removed, has_me) = self.parse_members(message, "REMOVE");
        let leaves = removed.len() == 1 && removed.contains(&sender.who);
        let Some(mut group) = self.roster.groups().get(id).cloned() else {
            // If a departure has overtaken the invitation, the creator's report of it follows that.
            // Recorded drop reason: this peer is not a member.
            return leaves.then_some(()).ok_or("it is about a group of others");
        };
        if group.creator != sender.who && !(leaves && added.is_empty() && !has_me) {
            return Err("it is from somebody who did not make the group");
        }
        if !self.inbox.is_new(sender, message, cx) {
            return Ok(());
        }
        let clock = message.lines.number(CLOCK);
        if group.creator == sender.who {
            group.add_digests(&message.lines);
            group.added_at = clock
                .filter(|_| !added.is_empty())
                .unwrap_or(group.added_at);
        } else if clock.is_some_and(|clock| clock < group.added_at) {
            // The member may have been added again. If not, the creator reports the departure.
            return Ok(());
        }
        let before = group.members.clone();
        let me = self.roster.me();
        if group.creator == sender.who && message.get(REPEATED).is_some() {
            group.members.retain(|who| *who == sender.who);
        }
        group
            .members
            .extend(added.into_iter().filter(|who| *who != me));
        group.members.retain(|who| !removed.contains(who));
        if group.members.len() > cx.config().members {
            return Err("its group has too many members");
        }
        if !has_me && group.members == before {
            // A departure is reported twice: by the member and by the creator.
            self.roster.set_group(id, group, cx);
            return Ok(());
        }
        if leaves {
            self.report_removal(id, &group, &sender.who, cx);
        }
        let summary = if has_me {
            self.roster.remove_group(id, cx);
            format!("took you out of the group {id}")
        } else {
            self.roster.set_group(id, group, cx);
            if leaves {
                format!("left the group {id}")
            } else {
                format!("changed who is in the group {id}")
            }
        };
        self.add_entry_from(sender, message, What::Deed, summary, cx);
        self.on_members_changed(id, &before, message, cx);
        Ok(())
    }

    fn on_group_message(
        &mut self,
        sender: &Sender,
        message: &Message,
        id: &str,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        if self.inbox.is_duplicate(sender, message) {
            // It was shown, even if its author or this peer has left since.
            return Ok(());
        }
        let group = self.roster.groups().get(id);
        // Recorded drop reason: this peer is not a member.
        let group = group.ok_or("it is for a group of others")?;
        if !group.admits(&sender.who, message) {
            return Err("it is from somebody who is not in the group");
        }
        let text = message
            .get("CONTENT")
            .ok_or("it has no CONTENT")?
            .to_owned();
        self.inbox.remember(sender, message, cx);
        self.add_entry_from(sender, message, What::Group, text, cx);
        Ok(())
    }

    /// Parses a member list. Returns the other peers in it, and whether it includes this peer.
    fn parse_members(&self, message: &Message, key: &str) -> (BTreeSet<Who>, bool) {
        let Some(users) = message.get(key) else {
            return (BTreeSet::new(), false);
        };
        let me = self.roster.me();
        if let Some(keys) = message.get("MEMBER_KEYS") {
            let mut all: BTreeSet<Who> = keys.split(' ').filter_map(Who::parse).collect();
            let has_me = all.remove(&me);
            return (all, has_me);
        }
        // Other programs list only user ids. Match this peer by name, because its address varies.
        let users = users.split(',').map(str::trim);
        let users = users.filter_map(|user| Some((user, split(user)?.0)));
        let is_me = |name: &str| name.eq_ignore_ascii_case(self.roster.user());
        let has_me = users.clone().any(|(_, name)| is_me(name));
        let others = users.filter(|(_, name)| !is_me(name));
        let who = |user: &str| {
            let mut people = self.roster.people().iter();
            let signs = people.find(|(who, person)| who.is_ours() && person.user == user);
            signs.map_or_else(|| Who::User(user.to_owned()), |(who, _)| who.clone())
        };
        (others.map(|(user, _)| who(user)).collect(), has_me)
    }
}
