//! The inbox: validation, duplicate detection and dispatch of incoming messages.
//!
//! ```text
//!   signature ──▶ sender and host ──▶ token ──▶ duplicate? ──▶ on disk ──▶ acknowledged, shown
//!   bad: dropped  mismatch: dropped   expired   acknowledged again, not shown
//! ```
//!
//! The acknowledgement is sent after the message is on disk ([`Cx::save`]). If the peer crashes in
//! between, the sender gets no acknowledgement and retransmits.

use core::net::IpAddr;
use std::collections::{BTreeMap, VecDeque};

use peerglass_core::{Cx, Key, Peer, Saved, Time};

use crate::Chat;
use crate::history::{CLOCK, Entry, What};
use crate::keys::{PublicKey, Verification};
use crate::message::{Kind, Message};
use crate::outbox::REFUSED;
use crate::people::{Sender, Who};
use crate::roster::RELAY_TO;
use crate::user::{Scope, Token, seconds, split};

/// The tolerated clock skew, in seconds.
const MAX_CLOCK_SKEW: u64 = 5;
/// The maximum lifetime of a token: 30 days, in seconds.
const MAX_TOKEN_LIFETIME: u64 = 30 * 24 * 3600;
/// The name under which revocations are saved.
const REVOKED: &str = "revoked";

/// The state for rejecting revoked tokens and duplicate messages.
#[derive(Clone, Debug)]
pub(crate) struct Inbox {
    /// The hashes of revoked tokens, with their expiry times in Unix seconds.
    revoked: BTreeMap<u64, u64>,
    /// The hashes of received message ids, with the time until which each is kept.
    seen: BTreeMap<u64, Time>,
    /// The keys of `seen`, in eviction order.
    seen_order: VecDeque<u64>,
}

impl Chat {
    /// Validates and handles an incoming message. Returns the reason if it is dropped.
    pub(crate) fn receive(
        &mut self,
        from: Peer,
        message: &Message,
        verification: Verification,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        let signer = match verification {
            Verification::Invalid => return Err("its signature is wrong"),
            Verification::SignedBy(key) => Some(Who::Key(key)),
            Verification::Unsigned => None,
        };
        let mut relay = None;
        if let (Some(to), Some(signer)) = (message.get(RELAY_TO), &signer) {
            let to = Who::Key(PublicKey::parse(to).ok_or("its RELAY_TO is not a valid key")?);
            if to != self.roster.me() {
                return self.roster.forward((signer, from), &to, message, cx);
            }
            let creator = self.roster.relay_at(signer, from, cx).cloned();
            relay = Some(creator.ok_or("its relay did not create a shared group")?);
        }
        let opened = message
            .get("ENC")
            .map(|_| self.roster.secret().unwrap(message, verification));
        let opened = opened.transpose()?;
        (opened.iter()).for_each(|it| self.roster.trace_plaintext("decrypt", it, cx));
        let message = opened.as_ref().unwrap_or(message);
        if message.kind == Kind::Ack {
            return self.on_ack(from, signer, message, cx);
        }
        let token = message.get("TOKEN").and_then(Token::parse);
        let user = message.get("FROM").or(message.get("USER_ID"));
        let user = user
            .or(token.map(|token| token.user))
            .ok_or("it names no sender")?;
        let (_, host) = split(user).ok_or("its sender is not a valid user id")?;
        let is_address = host.parse::<IpAddr>().is_ok();
        if is_address && relay.is_none() && !cx.config().hosts.is_at(from, host) {
            return Err("its sender is on another machine");
        }
        let sender = Sender {
            who: signer.unwrap_or_else(|| Who::User(user.to_owned())),
            user: user.to_owned(),
            from,
            relay,
            is_by_mail: false,
        };
        self.receive_from(&sender, message, cx)
    }

    /// Handles a message whose sender is established.
    fn receive_from(
        &mut self,
        sender: &Sender,
        message: &Message,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        if self.roster.is_blocked(&sender.who) {
            if self.passes_block(&sender.who, message) {
                self.check_token(sender, message, Scope::Group, cx)?;
                return self.on_group(sender, message, cx);
            }
            if message.kind != Kind::Discovery {
                self.decline(sender, message, cx);
            }
            return Err("its sender is blocked");
        }
        if message.get("PROBE").is_some() {
            // A starting peer sends probes to make other programs answer. Its profile follows.
            return Ok(());
        }
        // The sender is only discovering peers, so it gets a profile but is not marked as present.
        if message.get("LOOKING").is_some() {
            let user = self.roster.user_for(sender.from, cx);
            let profile = self.roster.presence(Kind::Profile, &user, cx);
            self.roster.send(sender.from, profile, cx);
            return Ok(());
        }
        if message.kind == Kind::Revoke {
            return self.on_revocation(sender, message, cx);
        }
        if message.kind == Kind::Discovery {
            return self.on_discovery(sender, message, cx);
        }
        self.mark_present(sender, message, cx)?;
        if let Some(scope) = Scope::of(message.kind) {
            self.check_token(sender, message, scope, cx)?;
        }
        self.dispatch(sender, message, cx)
    }

    /// Marks the sender as present. Resumes delivery to it if it has just appeared or restarted.
    pub(crate) fn mark_present(
        &mut self,
        sender: &Sender,
        message: &Message,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        let has_appeared = self.roster.mark_seen(sender, message, cx)?;
        if self
            .roster
            .update_profile(sender, message, has_appeared, cx)
        {
            self.resume(&sender.who, cx);
        }
        Ok(())
    }

    /// Handles a message according to its type.
    pub(crate) fn dispatch(
        &mut self,
        sender: &Sender,
        message: &Message,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        match message.kind {
            Kind::Profile | Kind::Ping => Ok(()),
            Kind::ListRequest => {
                self.roster.send_peer_list(sender, cx);
                Ok(())
            }
            Kind::Dm => self.on_dm(sender, message, cx),
            Kind::Post => self.on_post(sender, message, cx),
            Kind::Follow | Kind::Unfollow => self.on_follow(sender, message, cx),
            Kind::Like => self.on_like(sender, message, cx),
            Kind::GroupCreate | Kind::GroupUpdate | Kind::GroupMessage => {
                self.on_group(sender, message, cx)
            }
            Kind::Invite | Kind::Move | Kind::Outcome => self.on_game(sender, message, cx),
            Kind::FileOffer | Kind::FileReceived if message.get("SHARE").is_some() => {
                self.on_share(sender, message, cx)
            }
            Kind::FileOffer => self.on_offer(sender, message, cx),
            Kind::FileChunk => self.on_chunk(sender, message, cx),
            _ => self.on_file_response(&sender.who, message, cx),
        }
    }

    /// Handles a token revocation or a departure. The caller has checked the source host.
    fn on_revocation(
        &mut self,
        sender: &Sender,
        message: &Message,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        let token = message.get("TOKEN");
        if let Some((text, token)) = token.and_then(|text| Some((text, Token::parse(text)?))) {
            if token.user != sender.user {
                // Recorded drop reason: it revokes another user's token.
                return Err("it takes back a token of somebody else");
            }
            self.inbox.revoke(text, token.expiry, cx);
        }
        if token.is_none() || message.get("MESSAGE_ID").is_some() {
            self.roster.mark_absent(&sender.who, cx);
        }
        Ok(())
    }

    /// Validates a message's token, allowing for the sender's known clock offset.
    fn check_token(
        &self,
        sender: &Sender,
        message: &Message,
        scope: Scope,
        cx: &Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        let person = self.roster.person(&sender.who);
        let Some(token) = message.get("TOKEN") else {
            let has_none = person.is_some_and(|person| person.is_legacy);
            return has_none.then_some(()).ok_or("it has no token");
        };
        if self
            .inbox
            .revoked
            .contains_key(&Key::of(token.as_bytes()).high())
        {
            // Recorded drop reason: the token was revoked.
            return Err("its token was taken back");
        }
        let token = Token::parse(token).ok_or("its token is malformed")?;
        let clock_offset = person.map_or(0, |person| person.clock_offset);
        let now = cx.now().as_secs().saturating_add_signed(clock_offset);
        if token.user != sender.user {
            Err("its token is somebody else's")
        } else if token.scope != scope.word() {
            // Recorded drop reason: the token has the wrong scope.
            Err("its token is for something else")
        } else if token.expiry.saturating_add(MAX_CLOCK_SKEW) < now {
            Err("its token has expired")
        } else if token.expiry > now.saturating_add(MAX_TOKEN_LIFETIME) {
            // Recorded drop reason: the token's lifetime exceeds the maximum.
            Err("its token holds for too long")
        } else {
            Ok(())
        }
    }

    fn on_dm(
        &mut self,
        sender: &Sender,
        message: &Message,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        self.is_for_me(message)?;
        let text = message.get("CONTENT").unwrap_or_default().to_owned();
        if self.inbox.is_new(sender, message, cx) {
            self.add_entry_from(sender, message, What::Dm, text, cx);
            self.roster.save_person(&sender.who, true, cx);
        }
        self.acknowledge(sender, message, cx);
        Ok(())
    }

    /// Checks that the message's `TO` line names this peer.
    pub(crate) fn is_for_me(&self, message: &Message) -> Result<(), &'static str> {
        let (name, _) = message
            .get("TO")
            .and_then(split)
            .ok_or("it names no receiver")?;
        let is_me = name.eq_ignore_ascii_case(self.roster.user());
        is_me.then_some(()).ok_or("it is for somebody else")
    }

    /// Adds the sender's message or action to the history. Returns its entry number.
    pub(crate) fn add_entry_from(
        &mut self,
        sender: &Sender,
        message: &Message,
        what: What,
        text: String,
        cx: &mut Cx<'_, Self>,
    ) -> u64 {
        let entry = Entry {
            number: 0,
            at: self.roster.written_at(sender, message, cx),
            what,
            from: Some(sender.who.clone()),
            name: self.roster.label(&sender.who),
            group: message.get("GROUP_ID").map(str::to_owned),
            text,
            id: message.get("MESSAGE_ID").unwrap_or_default().to_owned(),
            stamp: stamp_of(message),
            is_sealed: message.get("ENC").is_some(),
            to: Default::default(),
        };
        self.add_entry(entry, message.lines.number(CLOCK), cx)
    }

    /// Acknowledges a message. The acknowledgement is sent once the handler's writes are on disk.
    pub(crate) fn acknowledge(
        &mut self,
        sender: &Sender,
        message: &Message,
        cx: &mut Cx<'_, Self>,
    ) {
        self.answer(sender, message, "RECEIVED", cx);
    }

    /// Rejects a message so that it is not retransmitted. Programs that do not sign treat any
    /// acknowledgement as success, so they get none.
    pub(crate) fn decline(&mut self, sender: &Sender, message: &Message, cx: &mut Cx<'_, Self>) {
        if sender.who.is_ours() {
            self.answer(sender, message, REFUSED, cx);
        }
    }

    /// Sends an ACK with `status` on the path by which `message` arrived, if the message has an id.
    pub(crate) fn answer(
        &mut self,
        sender: &Sender,
        message: &Message,
        status: &str,
        cx: &mut Cx<'_, Self>,
    ) {
        match message.get("MESSAGE_ID") {
            Some(id) if sender.is_by_mail => self.mail_ack(&sender.who, id, status, cx),
            Some(id) => self.roster.reply(sender, Message::ack(id, status), cx),
            None => {}
        }
    }
}

impl Inbox {
    pub(crate) fn restore(saved: &Saved) -> Self {
        let row = saved.row("seen").filter_map(|(hash, until)| {
            let until = u64::from_be_bytes(until.try_into().ok()?);
            Some((hash, Time::from_secs(until.min(u64::from(u32::MAX)))))
        });
        let seen: BTreeMap<u64, Time> = row.collect();
        let mut order: Vec<_> = seen.iter().map(|(hash, until)| (*until, *hash)).collect();
        order.sort_unstable();
        let revoked = saved
            .row(REVOKED)
            .filter_map(|(hash, expiry)| Some((hash, u64::from_be_bytes(expiry.try_into().ok()?))));
        Self {
            revoked: revoked.collect(),
            seen,
            seen_order: order.into_iter().map(|(_, hash)| hash).collect(),
        }
    }

    /// Remembers a revoked token until its expiry, if there is room.
    fn revoke(&mut self, token: &str, expiry: u64, cx: &mut Cx<'_, Chat>) {
        let now = cx.now().as_secs();
        let limit = cx.config().people;
        self.revoked.retain(|hash, until| {
            if *until < now {
                cx.unsave((REVOKED, *hash));
            }
            *until >= now
        });
        // A token with an excessive lifetime is rejected anyway, and would hold its slot for years.
        if self.revoked.len() >= limit
            && let Some((&latest, &until)) = self.revoked.iter().max_by_key(|(_, until)| **until)
            && until > expiry.max(now + 2 * MAX_TOKEN_LIFETIME)
        {
            self.revoked.remove(&latest);
            cx.unsave((REVOKED, latest));
        }
        let hash = Key::of(token.as_bytes()).high();
        if self.revoked.len() < limit && self.revoked.insert(hash, expiry).is_none() {
            cx.save((REVOKED, hash), expiry.to_be_bytes());
        }
    }

    /// Records a message as seen. Returns `false` if it is a duplicate.
    pub(crate) fn is_new(
        &mut self,
        sender: &Sender,
        message: &Message,
        cx: &mut Cx<'_, Chat>,
    ) -> bool {
        let is_new = !self.is_duplicate(sender, message);
        if is_new {
            self.remember(sender, message, cx);
        }
        is_new
    }

    /// Returns whether the message is a duplicate.
    pub(crate) fn is_duplicate(&self, sender: &Sender, message: &Message) -> bool {
        self.seen.contains_key(&hash(sender, message))
    }

    /// Records a message as seen for as long as it may be retransmitted.
    pub(crate) fn remember(&mut self, sender: &Sender, message: &Message, cx: &mut Cx<'_, Chat>) {
        let hash = hash(sender, message);
        let now = cx.now();
        while let Some(first) = self.seen_order.front().copied() {
            let is_over = self.seen.get(&first).is_none_or(|until| *until < now);
            if !is_over && self.seen.len() < cx.config().seen {
                break;
            }
            self.seen_order.pop_front();
            self.seen.remove(&first);
            cx.unsave(("seen", first));
        }
        // Assume that the sender retries for as long as this peer would, and allow for transit.
        let until = now + cx.config().patience + cx.config().ttl;
        self.seen.insert(hash, until);
        self.seen_order.push_back(hash);
        cx.save(("seen", hash), until.as_secs().to_be_bytes());
    }
}

/// Returns the key for duplicate detection. A message without an id is hashed in full.
pub(crate) fn hash(sender: &Sender, message: &Message) -> u64 {
    let id = match message.get("MESSAGE_ID") {
        Some(id) => id.as_bytes().to_vec(),
        None => message.encode(),
    };
    Key::of(&[sender.who.to_string().as_bytes(), b"\n", &id].concat()).high()
}

/// Returns the sender's timestamp. Some programs omit it from posts, so it is derived from the
/// token's expiry and the TTL.
fn stamp_of(message: &Message) -> String {
    if let Some(stamp) = message.get("TIMESTAMP") {
        return stamp.to_owned();
    }
    let expiry = message
        .get("TOKEN")
        .and_then(Token::parse)
        .map(|token| token.expiry);
    let ttl = message.get("TTL").and_then(seconds);
    let written = expiry
        .zip(ttl)
        .and_then(|(expiry, ttl)| expiry.checked_sub(ttl));
    written.map_or_else(String::new, |written| written.to_string())
}
