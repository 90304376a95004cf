//! Profile pictures.
//!
//! A datagram with a picture is fragmented into about twenty packets, and is lost if any of them
//! is. Periodic announcements therefore carry only the picture's id (`AVATAR_ID`). A peer that
//! lacks the picture requests it, repeatedly if necessary. Programs that do not sign cannot request
//! it, so it is pushed to them.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peerglass_core::{Cx, Key, Peer, Saved};

use super::Roster;
use crate::Chat;
use crate::interface::{Event, Picture};
use crate::lines::LONGEST_DATA;
use crate::message::{Kind, Message};
use crate::people::Who;

/// Returns the id of a picture in announcements.
fn id_of(bytes: &[u8]) -> String {
    format!("{:016x}", Key::of(bytes).high())
}

/// Returns whether `kind` is a plausible media type.
fn is_type(kind: &str) -> bool {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || "/+-.".contains(c);
    (1..=64).contains(&kind.len()) && kind.chars().all(is_valid)
}

pub(super) fn restore(saved: &Saved) -> Option<Picture> {
    let kind = core::str::from_utf8(saved.get("picture-type")?).ok()?;
    Some(Picture {
        kind: kind.to_owned(),
        bytes: Arc::from(saved.get("picture")?),
    })
}

impl Roster {
    /// Sets and announces this peer's profile picture.
    pub(crate) fn set_picture(&mut self, picture: Picture, cx: &mut Cx<'_, Chat>) {
        let length = picture.bytes.len();
        let limit = cx.config().picture;
        if length > limit {
            let why = format!(
                "the picture has {length} bytes, and {limit} can be shown to others: make it smaller"
            );
            return Chat::refuse(why, cx);
        } else if length == 0 || !is_type(&picture.kind) {
            return Chat::refuse("that is not a picture", cx);
        }
        cx.save("picture", &*picture.bytes);
        cx.save("picture-type", picture.kind.as_bytes());
        self.picture = Some(picture);
        self.announce(Kind::Profile, cx);
        let unsigned = self.people.iter().filter(|(who, _)| !who.is_ours());
        for (who, peer) in unsigned.filter_map(|(who, person)| Some((who, person.address?))) {
            self.send_picture(who, peer, cx);
        }
    }

    /// Returns the id of this peer's picture, if it has one.
    pub(super) fn picture_id(&self) -> Option<String> {
        self.picture.as_ref().map(|picture| id_of(&picture.bytes))
    }

    pub(super) fn send_picture(&self, who: &Who, to: Peer, cx: &mut Cx<'_, Chat>) {
        let Some(picture) = &self.picture else {
            return;
        };
        let profile = self
            .presence(Kind::Profile, &self.user_for(to, cx), cx)
            .with("AVATAR_TYPE", &picture.kind)
            .with("AVATAR_ENCODING", "base64")
            .with("AVATAR_DATA", STANDARD.encode(&picture.bytes));
        self.send_presence(who, to, profile, cx);
    }

    /// Emits the picture in an announcement if it is new, or requests it if only a new id is given.
    pub(super) fn on_announced_picture(
        &mut self,
        who: &Who,
        from: Peer,
        message: &Message,
        cx: &mut Cx<'_, Chat>,
    ) {
        let Some(person) = self.people.get_mut(who) else {
            return;
        };
        let Some(data) = message.get("AVATAR_DATA") else {
            let id = message.get("AVATAR_ID");
            if who.is_ours() && id.is_some_and(|id| id != person.picture) {
                let user = self.user_for(from, cx);
                let request = self.presence(Kind::Ping, &user, cx).with("WANTS", "AVATAR");
                self.send_presence(who, from, request, cx);
            }
            return;
        };
        let kind = message.get("AVATAR_TYPE").filter(|kind| is_type(kind));
        let bytes = STANDARD.decode(data).ok();
        let (Some(kind), Some(bytes)) = (kind, bytes) else {
            return;
        };
        let id = id_of(&bytes);
        if bytes.len() <= LONGEST_DATA && id != person.picture {
            person.picture = id;
            let of = self.people.label(who);
            self.save_person(who, false, cx);
            cx.emit(Event::Picture {
                of,
                picture: Picture {
                    kind: kind.to_owned(),
                    bytes: Arc::from(bytes),
                },
            });
        }
    }
}
