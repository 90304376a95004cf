//! The dialect of an older program, which finds others by `PEER_DISCOVERY`.
//!
//! ```text
//!   older ──PEER_DISCOVERY, PORT: 8123──▶ broadcast, every 30 s
//!   older ◀──PEER_DISCOVERY, REPLY: 1──── this peer, to that port
//!   older ──PEER_DISCOVERY──▶ this peer       it replies to replies; this peer does not
//! ```
//!
//! Two instances of that program reply to each other forever. This peer replies to each sender at
//! most once in 30 seconds, which breaks the loop. A sender counts as present only after its second
//! message, which suggests that it received the reply. This filters out a single probe from a
//! scanner that has since exited, or from a spoofed address.
//!
//! Its messages need no tokens, and it acknowledges none.

use core::time::Duration;

use peerglass_core::{Cx, Peer};

use crate::Chat;
use crate::lines::Style;
use crate::message::{Kind, Message};
use crate::people::Sender;
use crate::roster::Roster;

const MIN_REPLY_INTERVAL: Duration = Duration::from_secs(30);
/// The maximum number of peers in a list response.
const MAX_LISTED: usize = 16;

impl Roster {
    /// Asks programs of this dialect to answer.
    pub(crate) fn discover(&self, cx: &mut Cx<'_, Chat>) {
        for &lan in &cx.config().lan {
            if lan != cx.me() {
                let message = self.discovery(lan, cx);
                self.send(lan, message, cx);
            }
        }
    }

    fn discovery(&self, to: Peer, cx: &mut Cx<'_, Chat>) -> Message {
        let mut message = Message::new(Kind::Discovery)
            .with("USER_ID", self.user_for(to, cx))
            .with("PORT", cx.config().hosts.port(cx.me()))
            .with("TIMESTAMP", cx.now().as_secs())
            .with("MESSAGE_ID", Chat::random_id(cx));
        message.style = Style::Tight;
        message
    }

    /// Confirms a FOLLOW or UNFOLLOW, which takes effect in this dialect only then.
    pub(crate) fn confirm_follow(&self, sender: &Sender, request: Kind, cx: &mut Cx<'_, Chat>) {
        if self.person(&sender.who).is_some_and(|it| it.is_legacy) {
            let response = Message::of_type(&format!("{}_RESPONSE", request.word()))
                .with("MESSAGE_ID", Chat::random_id(cx))
                .with("FROM", self.user_for(sender.from, cx))
                .with("TO", &sender.user)
                .with("TIMESTAMP", cx.now().as_secs())
                .with("STATUS", true);
            self.reply(sender, response, cx);
        }
    }

    /// Sends the list of present peers. The older program needs only the names; the addresses go in
    /// an extra line.
    pub(crate) fn send_peer_list(&self, sender: &Sender, cx: &mut Cx<'_, Chat>) {
        let present = self.people().iter().filter_map(|(_, person)| {
            let address = person.address?;
            let hosts = &cx.config().hosts;
            let endpoint = format!("{}:{}", hosts.host(address), hosts.port(address));
            Some((quoted(&person.user), quoted(&endpoint)))
        });
        let present: Vec<(String, String)> = present.take(MAX_LISTED).collect();
        let names: Vec<&str> = present.iter().map(|(name, _)| name.as_str()).collect();
        let addresses: Vec<String> = present
            .iter()
            .map(|(name, at)| format!("{name}: {at}"))
            .collect();
        let mut answer = Message::new(Kind::ListResponse)
            .with("FROM", self.user_for(sender.from, cx))
            .with("PEERS", format!("[{}]", names.join(", ")))
            .with("COUNT", present.len())
            .with("TIMESTAMP", cx.now().as_secs())
            .with("MESSAGE_ID", Chat::random_id(cx))
            .with("ADDRS", format!("{{{}}}", addresses.join(", ")));
        answer.style = Style::Tight;
        self.send(sender.from, answer, cx);
    }
}

impl Chat {
    pub(crate) fn on_discovery(
        &mut self,
        sender: &Sender,
        message: &Message,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        if sender.who.is_ours() {
            // Peers that sign send this message only for the older program.
            return Ok(());
        }
        let port = message.get("PORT").map(str::parse::<u16>);
        let port = port.transpose().map_err(|_| "its port is invalid")?;
        let port = port.filter(|port| *port != 0).ok_or("it names no port")?;
        let address = cx.config().hosts.with_port(sender.from, port);
        let address = address.unwrap_or(sender.from);
        self.roster.admit(&sender.who, &sender.user, cx)?;
        let id = message.get("MESSAGE_ID").unwrap_or_default();
        let now = cx.now();
        let Some(person) = self.roster.person_mut(&sender.who) else {
            return Ok(());
        };
        let is_second = person.first_id.as_deref().is_some_and(|first| first != id);
        let is_due = person
            .last_reply
            .is_none_or(|last_reply| now.since(last_reply) >= MIN_REPLY_INTERVAL);
        person.is_legacy = true;
        person.first_id.get_or_insert_with(|| id.to_owned());
        let should_reply = is_due && message.get("REPLY").is_none();
        if should_reply {
            person.last_reply = Some(now);
        }
        if is_second {
            let sender = Sender {
                from: address,
                ..sender.clone()
            };
            self.mark_present(&sender, message, cx)?;
        }
        if should_reply {
            let mut to = vec![address, sender.from];
            to.dedup();
            for to in to {
                let answer = self.roster.discovery(to, cx).with("REPLY", 1);
                self.roster.send(to, answer, cx);
            }
        }
        Ok(())
    }
}

/// Quotes `text` as a JSON string. User ids contain no control characters or whitespace to escape.
fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}
