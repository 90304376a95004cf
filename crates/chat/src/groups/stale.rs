//! Corrects what this peer has sent by a member list that turns out to be out of date.
//!
//! | this peer learns that | remedy |
//! |---|---|
//! | a recipient is no longer a member | its undelivered messages fail |
//! | a member was added before a message | the author is told; the audience of a text never grows |
//! | a user has declined its invitation | the creator takes that user off the list |
//! | a member has missed a change, by a block or a long absence | the creator repeats the list |

use std::collections::BTreeSet;

use peerglass_core::Cx;

use super::REPEATED;
use crate::Chat;
use crate::history::{CLOCK, Delivery, Entry, What};
use crate::interface::Event;
use crate::message::{Kind, Message};
use crate::people::Who;

impl Chat {
    /// Handles a message that has changed the members of the group `id` from `before`.
    pub(super) fn on_members_changed(
        &mut self,
        id: &str,
        before: &BTreeSet<Who>,
        change: &Message,
        cx: &mut Cx<'_, Self>,
    ) {
        let Some(after) = self.roster.groups().get(id).map(|it| it.members.clone()) else {
            return;
        };
        for who in before.difference(&after) {
            self.cancel_group_messages(id, who, cx);
        }
        if let Some(clock) = change.lines.number(CLOCK) {
            for who in after.difference(before) {
                self.warn_if_omitted(id, who, clock, cx);
            }
        }
    }

    /// Fails the messages and changes of the group `id` that wait for `who`.
    pub(super) fn cancel_group_messages(&mut self, id: &str, who: &Who, cx: &mut Cx<'_, Self>) {
        let group = self.roster.groups().get(id);
        let pending = self.outbox.of_group(id, who);
        let ours = pending.filter(|(_, draft)| group.is_some_and(|it| !it.is_namesake_in(draft)));
        for number in Vec::from_iter(ours.map(|it| it.0)) {
            self.finish_delivery(number, who, Delivery::Failed, cx);
        }
        self.send_next(who, cx);
    }

    /// Warns if this peer has written to the group since `who` was added at `clock`.
    fn warn_if_omitted(&self, id: &str, who: &Who, clock: u64, cx: &mut Cx<'_, Self>) {
        let is_omitted =
            |it: &&Entry| it.what == What::Group && it.from.is_none() && !it.to.contains_key(who);
        let messages = match self
            .history
            .of_group_after(id, clock)
            .filter(is_omitted)
            .count()
        {
            0 => return,
            1 => "message".to_owned(),
            count => format!("{count} messages"),
        };
        let name = self.roster.label(who);
        cx.emit(Event::Warning(format!(
            "your last {messages} in {id} did not go to {name}, because you had not heard that \
             {name} was added: repeat what {name} should read"
        )));
    }

    /// Takes `who` out of the group `id` after it has declined, unless it is invited once more.
    pub(crate) fn on_invitation_declined(&mut self, id: &str, who: &Who, cx: &mut Cx<'_, Self>) {
        let is_invited = (self.outbox.of_group(id, who)).any(|it| it.1.kind == Kind::GroupCreate);
        let group = self.roster.groups().get(id).cloned();
        if let Some(mut group) = group.filter(|it| it.creator == self.roster.me())
            && !is_invited
            && group.members.remove(who)
        {
            let name = self.roster.label(who);
            cx.emit(Event::Warning(format!(
                "{name} has not joined {id}, and may be in another group of that name: GROUP ADD \
                 {id} {name} invites {name} again"
            )));
            self.drop_member(id, group, who, cx);
        }
    }

    /// Notes that `who` will not get `draft`, if that is this peer's change of its own group.
    pub(crate) fn note_missed(&mut self, draft: &Message, who: &Who, cx: &mut Cx<'_, Self>) {
        // A member who refuses the repeated list would get it again at every meeting.
        let is_refused =
            draft.get(REPEATED).is_some() && self.roster.people().present(who).is_some();
        if draft.kind == Kind::GroupUpdate
            && who.is_ours()
            && !is_refused
            && let Some(id) = draft.get("GROUP_ID")
            && let Some(mut group) = self.roster.groups().get(id).cloned()
            && group.creator == self.roster.me()
        {
            group.outdated.insert(who.clone());
            self.roster.set_group(id, group, cx);
        }
    }

    /// Sends `who` the members of each group in which it has missed a change.
    pub(crate) fn repeat_lists(&mut self, who: &Who, cx: &mut Cx<'_, Self>) {
        let groups = self.roster.groups().iter();
        let outdated = groups.filter(|(_, group)| group.outdated.contains(who));
        for (id, mut group) in Vec::from_iter(outdated.map(|(id, it)| (id.clone(), it.clone()))) {
            let list = Message::new(Kind::GroupUpdate).with(REPEATED, 1);
            let list = self.with_trailer(self.with_members(list, &id, "ADD", &group.members), cx);
            group.outdated.remove(who);
            self.roster.set_group(&id, group, cx);
            let summary = format!("tell {} who the members are", self.roster.label(who));
            self.enqueue(list, What::Deed, &summary, core::slice::from_ref(who), cx);
        }
    }

    /// Returns whether a message from a blocked user is handled nevertheless. If a removal were
    /// dropped, this peer would go on writing to the former member.
    pub(crate) fn passes_block(&self, sender: &Who, message: &Message) -> bool {
        let group = (message.get("GROUP_ID")).and_then(|id| self.roster.groups().get(id));
        message.kind == Kind::GroupUpdate
            && sender.is_ours()
            && group.is_some_and(|it| it.creator == *sender)
    }
}
