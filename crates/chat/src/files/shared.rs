//! Shares: files and folders that the drivers transfer out of band. The chat carries only a
//! *ticket*, an opaque string that lets the recipient download the content.
//!
//! ```text
//!   alice ──FILE_OFFER with a ticket──▶ bob     he accepts, and his driver fetches it from hers
//!   alice ◀─FILE_RECEIVED────────────── bob     it is on his disk, or he declines
//! ```
//!
//! Both messages go through the outbox, and both sides persist their state, because either may go
//! offline or crash at any time. A driver serves and fetches what [`Chat::shares`] lists.

use peerglass_core::{Cx, Peer, Saved, Time};

use super::{Progress, safe_name};
use crate::Chat;
use crate::history::What;
use crate::interface::Timer;
use crate::lines::{Lines, Style};
use crate::message::{Kind, Message};
use crate::outbox::REFUSED;
use crate::people::{Sender, Who};

/// The name under which shares are saved.
const ROW: &str = "share";
/// The status of a FILE_RECEIVED by which the sender withdraws an offer.
const WITHDRAWN: &str = "WITHDRAWN";

/// A file or folder that a driver serves, to be offered to one peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Offer {
    /// The recipient's user id, user name or display name.
    pub to: String,
    /// The driver's id for the content.
    pub id: u64,
    /// The name of the file or folder.
    pub name: String,
    /// The total size of all files, in bytes.
    pub bytes: u64,
    /// The ticket with which the recipient's driver fetches the content. It is sent encrypted.
    pub ticket: String,
}

/// An open offer, at the sender or the recipient.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Share {
    /// The id that the sender's driver assigned.
    pub id: u64,
    /// The name of the file or folder, without any directory.
    pub name: String,
    /// The total size of all files in bytes, as stated by the sender.
    pub bytes: u64,
    /// See [`Offer::ticket`].
    pub ticket: String,
    /// The current stage.
    pub stage: Stage,
    /// The other peer of the transfer.
    with: Who,
    /// The time at which the share expires.
    until: Time,
}

/// The stage of a [`Share`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The driver serves it.
    Serving,
    /// The offer awaits the user's decision.
    Asked,
    /// The driver fetches it, and answers with [`Command::Stored`](crate::Command::Stored).
    Fetching,
}

impl Stage {
    const fn word(self) -> &'static str {
        match self {
            Stage::Serving => "serving",
            Stage::Asked => "asked",
            Stage::Fetching => "fetching",
        }
    }
}

impl Share {
    fn read(lines: &Lines, stage: Stage, with: Who, until: Time) -> Option<Self> {
        Some(Self {
            id: lines.number("SHARE")?,
            name: safe_name(lines.get("FILENAME")?)?,
            bytes: lines.number("FILESIZE")?,
            ticket: lines.get("TICKET")?.to_owned(),
            stage,
            with,
            until,
        })
    }

    fn write(&self, lines: Lines) -> Lines {
        lines
            .with("SHARE", self.id)
            .with("FILENAME", &self.name)
            .with("FILESIZE", self.bytes)
            .with("TICKET", &self.ticket)
    }

    fn save(&self) -> Vec<u8> {
        self.write(Lines::new())
            .with("STAGE", self.stage.word())
            .with("WITH", &self.with)
            .with("UNTIL", self.until.as_secs())
            .encode(Style::Spaced)
    }

    fn restore(value: &[u8]) -> Option<Self> {
        let (lines, ..) = Lines::parse(value).ok()?;
        let mut stages = [Stage::Serving, Stage::Asked, Stage::Fetching].into_iter();
        let stage = stages.find(|stage| lines.get("STAGE") == Some(stage.word()))?;
        let until = Time::from_secs(lines.number("UNTIL")?);
        Self::read(&lines, stage, Who::parse(lines.get("WITH")?)?, until)
    }
}

impl Chat {
    /// Returns the open offers with their entry numbers.
    pub fn shares(&self) -> impl Iterator<Item = (u64, &Share)> {
        self.files
            .shared
            .iter()
            .map(|(number, share)| (*number, share))
    }

    /// Resolves `name` to a peer, with its address if it is present. Returns `None` if the name is
    /// unknown or ambiguous.
    #[must_use]
    pub fn find(&self, name: &str) -> Option<(Who, Option<Peer>)> {
        let who = self.roster.people().find(name).ok()?;
        let address = self.roster.person(&who)?.address;
        Some((who, address))
    }

    pub(crate) fn restore_shares(&mut self, saved: &Saved, cx: &mut Cx<'_, Self>) {
        for (number, value) in saved.row(ROW) {
            if let Some(share) = Share::restore(value) {
                self.begin_share(number, share, cx);
            }
        }
    }

    pub(crate) fn offer_share(&mut self, offer: Offer, cx: &mut Cx<'_, Self>) {
        let Some(with) = self.roster.resolve_receiver(&offer.to, cx) else {
            return;
        };
        let label = self.roster.label(&with);
        let Some(name) = safe_name(&offer.name) else {
            return Self::refuse(format!("{:?} is not a valid file name", offer.name), cx);
        };
        if !with.is_ours() {
            return Self::refuse(format!("the program of {label} cannot fetch shares"), cx);
        } else if !self.has_room_for_share(Stage::Serving, cx) {
            return Self::refuse(
                "too many files wait to be accepted: DECLINE NUMBER withdraws an offer",
                cx,
            );
        }
        let share = Share {
            id: offer.id,
            name,
            bytes: offer.bytes,
            ticket: offer.ticket,
            stage: Stage::Serving,
            with: with.clone(),
            until: cx.now() + cx.config().patience,
        };
        let mut draft = share_draft(Kind::FileOffer, cx);
        draft.lines = share.write(draft.lines);
        let summary = format!("offer {} to {label}", share.name);
        if let Some(number) = self.submit(draft, What::Deed, &summary, &[with], cx) {
            self.begin_share(number, share, cx);
        }
    }

    /// Handles an offer of a share, or the response to one.
    pub(crate) fn on_share(
        &mut self,
        sender: &Sender,
        message: &Message,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        if !sender.who.is_ours() {
            return Err("it is about a share, and not signed");
        } else if message.kind == Kind::FileReceived {
            self.on_share_response(sender, message, cx);
        } else if !self.inbox.is_duplicate(sender, message) {
            let until = cx.now() + cx.config().patience;
            let share = Share::read(&message.lines, Stage::Asked, sender.who.clone(), until);
            let Some(share) = share.filter(|_| self.has_room_for_share(Stage::Asked, cx)) else {
                self.decline(sender, message, cx);
                return Err("it offers no file that could be kept, or there are too many");
            };
            self.inbox.remember(sender, message, cx);
            let summary = format!("offers you {} ({} bytes)", share.name, share.bytes);
            let number = self.add_entry_from(sender, message, What::Deed, summary, cx);
            self.roster.save_person(&sender.who, true, cx);
            self.begin_share(number, share, cx);
        }
        self.acknowledge(sender, message, cx);
        Ok(())
    }

    fn on_share_response(&mut self, sender: &Sender, message: &Message, cx: &mut Cx<'_, Self>) {
        let wanted = (&sender.who, message.lines.number("SHARE"));
        let is_mine = message.get("STATUS") != Some(WITHDRAWN);
        let found = self.shares().find(|(_, share)| {
            (&share.with, Some(share.id)) == wanted && (share.stage == Stage::Serving) == is_mine
        });
        if let Some((number, _)) = found {
            let progress = match message.get("STATUS") {
                Some(REFUSED) => Progress::failed("they did not take it"),
                Some(WITHDRAWN) => Progress::failed("it has changed, or was taken back"),
                _ => Progress::Stored(self.roster.label(&sender.who)),
            };
            self.end_share(number, progress, cx);
        }
    }

    /// Returns the offers that await the user's decision, with their senders.
    pub(super) fn shares_offered(&self) -> impl Iterator<Item = (u64, &Who)> {
        let asked = self
            .shares()
            .filter(|(_, share)| share.stage == Stage::Asked);
        asked.map(|(number, share)| (number, &share.with))
    }

    pub(super) fn accept_share(&mut self, number: u64, is_wanted: bool, cx: &mut Cx<'_, Self>) {
        if self.serves(number) {
            self.answer_share(number, Progress::failed("you took it back"), cx);
        } else if is_wanted {
            self.set_share_stage(number, Stage::Fetching, Progress::Moving, cx);
        } else {
            self.answer_share(number, Progress::failed("you did not want it"), cx);
        }
    }

    /// Returns whether this entry is an open offer by this peer.
    pub(super) fn serves(&self, number: u64) -> bool {
        let share = self.files.shared.get(&number);
        share.is_some_and(|share| share.stage == Stage::Serving)
    }

    pub(crate) fn share_changed(&mut self, id: u64, cx: &mut Cx<'_, Self>) {
        let found = self
            .shares()
            .find(|(_, share)| share.id == id && share.stage == Stage::Serving);
        if let Some((number, _)) = found {
            let why = "it has changed since it was offered: send it again".to_owned();
            self.answer_share(number, Progress::Failed(why), cx);
        }
    }

    /// Ends all shares with a peer that must not use its tickets any more.
    pub(crate) fn end_shares_with(&mut self, who: &Who, why: &str, cx: &mut Cx<'_, Self>) {
        let theirs = self.shares().filter(|(_, share)| share.with == *who);
        for number in theirs.map(|(number, _)| number).collect::<Vec<_>>() {
            self.end_share(number, Progress::failed(why), cx);
        }
    }

    /// Handles the result of fetching a share. After a failure, the offer stays open.
    pub(super) fn fetched(
        &mut self,
        number: u64,
        place: Result<String, String>,
        cx: &mut Cx<'_, Self>,
    ) {
        match place {
            Ok(place) => self.answer_share(number, Progress::Stored(place), cx),
            Err(why) => {
                let why = format!("{why}; ACCEPT {number} goes on where it stopped");
                self.set_share_stage(number, Stage::Asked, Progress::Failed(why), cx);
            }
        }
    }

    pub(super) fn expire_share(&mut self, number: u64, cx: &mut Cx<'_, Self>) {
        let share = self.files.shared.get(&number);
        if share.is_some_and(|share| share.until <= cx.now()) {
            self.end_share(number, Progress::failed("the offer is too old"), cx);
        }
    }

    /// Readdresses this entry's share, if any, to `new`.
    pub(crate) fn readdress_share(&mut self, number: u64, new: &Who, cx: &mut Cx<'_, Self>) {
        if let Some(share) = self.files.shared.get_mut(&number) {
            share.with = new.clone();
            cx.save((ROW, number), share.save());
        }
    }

    fn has_room_for_share(&self, stage: Stage, cx: &Cx<'_, Self>) -> bool {
        self.shares()
            .filter(|(_, share)| share.stage == stage)
            .count()
            < cx.config().files
    }

    fn begin_share(&mut self, number: u64, share: Share, cx: &mut Cx<'_, Self>) {
        cx.wake_in(share.until.since(cx.now()), Timer::File { entry: number });
        let stage = share.stage;
        let progress = match stage {
            Stage::Serving | Stage::Asked => Progress::Offered,
            Stage::Fetching => Progress::Moving,
        };
        self.files.shared.insert(number, share);
        self.set_share_stage(number, stage, progress, cx);
    }

    fn set_share_stage(
        &mut self,
        number: u64,
        stage: Stage,
        progress: Progress,
        cx: &mut Cx<'_, Self>,
    ) {
        if let Some(share) = self.files.shared.get_mut(&number) {
            share.stage = stage;
            cx.save((ROW, number), share.save());
            self.emit_share(number, progress, cx);
        }
    }

    /// Ends a share, and reports the outcome to the other peer.
    fn answer_share(&mut self, number: u64, progress: Progress, cx: &mut Cx<'_, Self>) {
        let (status, summary) = match progress {
            Progress::Stored(_) => ("COMPLETE", "take"),
            _ if self.serves(number) => (WITHDRAWN, "take back"),
            _ => (REFUSED, "decline"),
        };
        if let Some(share) = self.end_share(number, progress, cx) {
            let draft = share_draft(Kind::FileReceived, cx)
                .with("SHARE", share.id)
                .with("STATUS", status);
            let summary = format!("{summary} {}", share.name);
            self.submit(draft, What::Deed, &summary, &[share.with], cx);
        }
    }

    /// Ends the share of this entry, if it has one.
    pub(crate) fn end_share(
        &mut self,
        number: u64,
        progress: Progress,
        cx: &mut Cx<'_, Self>,
    ) -> Option<Share> {
        self.emit_share(number, progress, cx);
        let share = self.files.shared.remove(&number)?;
        cx.unsave((ROW, number));
        Some(share)
    }

    fn emit_share(&self, number: u64, progress: Progress, cx: &mut Cx<'_, Self>) {
        if let Some(share) = self.files.shared.get(&number) {
            let summary = (&share.with, share.name.as_str(), share.bytes);
            self.emit_file(number, summary, share.stage == Stage::Serving, progress, cx);
        }
    }
}

/// Creates a draft with the lines common to both messages. The outbox fills in the empty ones.
fn share_draft(kind: Kind, cx: &mut Cx<'_, Chat>) -> Message {
    Message::draft(kind)
        .with("TIMESTAMP", cx.now().as_secs())
        .with("MESSAGE_ID", Chat::random_id(cx))
}
