//! Clock offsets of peers that sign, and recovery when a peer's clock is set back.
//!
//! A signed announcement carries its sender's time. Only one that is later than all before it may
//! change a peer's address or clock offset, so replaying a recorded one achieves nothing. A peer
//! whose clock was set back looks like such a replay. It proves that it is live by signing a nonce:
//!
//! ```text
//!   alice ──PROFILE, an earlier TIMESTAMP──▶ bob
//!   alice ◀─PING, CHALLENGE: nonce────────── bob
//!   alice ──PROFILE, ECHO: nonce───────────▶ bob     accepts her new time and address
//! ```

use peerglass_core::Cx;

use super::Roster;
use crate::Chat;
use crate::message::{Kind, Message};
use crate::people::Sender;

impl Roster {
    /// Updates the sender's clock offset. Returns whether `message` is a signed announcement that
    /// cannot be a replay.
    pub(super) fn observe_clock(
        &mut self,
        sender: &Sender,
        message: &Message,
        cx: &mut Cx<'_, Chat>,
    ) -> bool {
        let is_presence = matches!(message.kind, Kind::Profile | Kind::Ping);
        let stamp = message.lines.number("TIMESTAMP");
        let stamp = stamp.filter(|_| is_presence && sender.who.is_ours());
        let (Some(stamp), Some(person)) = (stamp, self.people.get_mut(&sender.who)) else {
            return false;
        };
        let challenge = message.get("CHALLENGE");
        let echo = message.get("ECHO");
        let is_proved = echo.is_some() && echo == person.challenge.as_deref();
        let is_fresh = is_proved || stamp > person.stamp;
        if is_proved {
            person.challenge = None;
            // A restart is detected by a later start time, so forget the start time that was
            // recorded before the peer's clock was set back.
            person.started = None;
        }
        if is_fresh {
            person.stamp = stamp;
            person.clock_offset = stamp.wrapping_sub(cx.now().as_secs()).cast_signed();
        }
        let reply = match challenge {
            Some(nonce) => Some((Kind::Profile, "ECHO", nonce.to_owned())),
            // An echo is never challenged, so every exchange ends.
            None if stamp < person.stamp && echo.is_none() => {
                let nonce = person.challenge.get_or_insert_with(|| Chat::random_id(cx));
                Some((Kind::Ping, "CHALLENGE", nonce.clone()))
            }
            None => None,
        };
        if let Some((kind, key, nonce)) = reply {
            let reply = self.presence(kind, &self.user_for(sender.from, cx), cx);
            self.send_presence(&sender.who, sender.from, reply.with(key, nonce), cx);
        }
        is_fresh
    }

    /// Returns when `message` was written, in Unix seconds by this peer's clock. For other programs
    /// it returns the current time: they do not queue messages, and their clock offset is unknown.
    pub(crate) fn written_at(&self, sender: &Sender, message: &Message, cx: &Cx<'_, Chat>) -> u64 {
        let now = cx.now().as_secs();
        let person = self.people.get(&sender.who);
        let person = person.filter(|_| sender.who.is_ours());
        let written = person.zip(message.lines.number("TIMESTAMP"));
        written.map_or(now, |(person, stamp)| {
            stamp.saturating_sub_signed(person.clock_offset).min(now)
        })
    }
}
