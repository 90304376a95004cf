//! Posts, follows and likes.
//!
//! A post is sent to each recipient separately, with its own delivery state. [`Posts`] selects the
//! recipients, and the authors whose posts are shown. A post that is not shown is declined, so that
//! it is not retransmitted.

use core::time::Duration;

use peerglass_core::{Cx, Saved};

use crate::Chat;
use crate::history::{Entry, What};
use crate::interface::Event;
use crate::message::{Kind, Message};
use crate::people::{Person, Sender, Who};

/// The maximum length of a quotation from a post, in characters.
const MAX_QUOTE_LEN: usize = 40;
/// The absence after which a follower may be evicted for a new one.
const FOLLOWER_TIMEOUT: Duration = Duration::from_secs(30 * 24 * 3600);

/// The policy for sending and showing posts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Posts {
    /// Posts go to every present peer, and are queued for absent followers. All posts are shown.
    #[default]
    Everyone,
    /// As in the RFC: posts go to followers only, and only those of followed peers are shown.
    Followers,
}

impl Posts {
    const ROW: &'static str = "posts";

    pub(crate) fn save(self, cx: &mut Cx<'_, Chat>) {
        match self {
            Posts::Everyone => cx.unsave(Self::ROW),
            Posts::Followers => cx.save(Self::ROW, "followers"),
        }
    }

    /// Restores the policy. Any saved value means `Followers`, the narrower audience.
    pub(crate) fn restore(saved: &Saved) -> Self {
        let value = saved.get(Self::ROW);
        value.map_or(Posts::Everyone, |_| Posts::Followers)
    }
}

impl Chat {
    /// Selects the audience of posts for a peer that has not started yet.
    #[must_use]
    pub fn with_posts(mut self, posts: Posts) -> Self {
        self.posts = posts;
        self
    }

    /// Selects the audience of posts for a running peer. The choice survives a restart.
    pub fn set_posts(&mut self, posts: Posts, cx: &mut Cx<'_, Self>) {
        if self.posts != posts {
            self.posts = posts;
            posts.save(cx);
        }
    }

    /// Returns the receivers of a post, followers first.
    fn audience(&self) -> Vec<Who> {
        let is_open = self.posts == Posts::Everyone;
        let reads = |person: &Person| person.follows || is_open && person.address.is_some();
        let people = self.roster.people().iter();
        let people = people.filter(|(_, person)| reads(person) && !person.is_blocked);
        let mut people: Vec<_> = people.collect();
        people.sort_by_key(|(_, person)| !person.follows);
        people.into_iter().map(|(who, _)| who.clone()).collect()
    }

    /// Sends a post.
    pub(crate) fn post(&mut self, text: &str, cx: &mut Cx<'_, Self>) {
        if let Err(why) = Self::check_text(text, cx) {
            return Self::refuse(why, cx);
        }
        let mut audience = self.audience();
        if audience.is_empty() {
            let user = self.roster.user();
            let why = match self.posts {
                Posts::Everyone => "the post was not sent: no one else is here yet".to_owned(),
                Posts::Followers => {
                    format!("nobody follows you yet: others type FOLLOW {user} to read your posts")
                }
            };
            return Self::refuse(why, cx);
        }
        let all = audience.len();
        let limit = cx.config().audience;
        if all > limit {
            audience.truncate(limit);
            cx.emit(Event::Warning(format!(
                "the post goes to only {limit} of {all} people, followers first: that is the limit"
            )));
        }
        let draft = Message::new(Kind::Post)
            .with("USER_ID", "")
            .with("CONTENT", text)
            .with("TTL", cx.config().ttl.as_secs())
            .with("TIMESTAMP", cx.now().as_secs())
            .with("MESSAGE_ID", Self::random_id(cx))
            .with("TOKEN", "");
        self.submit(draft, What::Post, text, &audience, cx);
    }

    pub(crate) fn on_post(
        &mut self,
        sender: &Sender,
        message: &Message,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        let person = self.roster.person(&sender.who);
        if self.posts == Posts::Followers && !person.is_some_and(|person| person.followed) {
            self.decline(sender, message, cx);
            return Err("it is from somebody who is not followed");
        }
        let text = message.get("CONTENT").ok_or("it has no CONTENT")?;
        if self.inbox.is_new(sender, message, cx) {
            self.add_entry_from(sender, message, What::Post, text.to_owned(), cx);
        }
        self.acknowledge(sender, message, cx);
        Ok(())
    }

    /// Follows or unfollows a peer.
    pub(crate) fn follow(&mut self, name: &str, follows: bool, cx: &mut Cx<'_, Self>) {
        let Some(who) = self.roster.resolve_receiver(name, cx) else {
            return;
        };
        if !self.require_room(cx) {
            return;
        }
        let Some(person) = self.roster.person_mut(&who) else {
            return;
        };
        person.followed = follows;
        let (kind, summary) = if follows {
            (Kind::Follow, "follow")
        } else {
            (Kind::Unfollow, "no longer follow")
        };
        let summary = format!("{summary} {}", self.roster.label(&who));
        let draft = Message::new(kind)
            .with("MESSAGE_ID", Self::random_id(cx))
            .with("FROM", "")
            .with("TO", "")
            .with("TIMESTAMP", cx.now().as_secs())
            .with("TOKEN", "");
        self.enqueue(draft, What::Deed, &summary, &[who], cx);
    }

    pub(crate) fn on_follow(
        &mut self,
        sender: &Sender,
        message: &Message,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        self.is_for_me(message)?;
        let follows = message.kind == Kind::Follow;
        let people = self.roster.people().iter();
        let followers = people.filter(|(_, person)| person.follows).count();
        let is_full = followers >= cx.config().audience;
        let is_follower = self.roster.person(&sender.who).is_some_and(|it| it.follows);
        let adds_follower = follows && !is_follower && !self.inbox.is_duplicate(sender, message);
        if adds_follower && is_full && !self.make_room_to_follow(cx) {
            self.decline(sender, message, cx);
            return Err("there are as many followers as there may be");
        }
        if self.inbox.is_new(sender, message, cx) {
            if let Some(person) = self.roster.person_mut(&sender.who) {
                person.follows = follows;
            }
            let summary = if follows {
                "follows you"
            } else {
                "no longer follows you"
            };
            self.add_entry_from(sender, message, What::Deed, summary.to_owned(), cx);
            self.roster.save_person(&sender.who, true, cx);
        }
        self.roster.confirm_follow(sender, message.kind, cx);
        self.acknowledge(sender, message, cx);
        Ok(())
    }

    /// Evicts the longest-absent follower if it has been offline for `FOLLOWER_TIMEOUT`. Returns
    /// whether it did.
    fn make_room_to_follow(&mut self, cx: &mut Cx<'_, Self>) -> bool {
        // A remote contact can read posts without ever being present.
        let has_departed = |person: &Person| {
            person.link.is_none() && self.roster.absence(person, cx.now()) >= FOLLOWER_TIMEOUT
        };
        let people = self.roster.people().iter();
        let departed = people.filter(|(_, person)| person.follows && has_departed(person));
        let first = departed.min_by_key(|(_, person)| person.last_seen);
        let Some(who) = first.map(|(who, _)| who.clone()) else {
            return false;
        };
        if let Some(person) = self.roster.person_mut(&who) {
            person.follows = false;
        }
        self.roster.save_person(&who, true, cx);
        true
    }

    /// Likes a post, or withdraws the like. `selector` is an entry number, or an author's name for
    /// their latest post.
    pub(crate) fn like(&mut self, selector: &str, likes: bool, cx: &mut Cx<'_, Self>) {
        let is_post = |entry: &&Entry| entry.what == What::Post && entry.from.is_some();
        let post = match selector.trim_start_matches('#').parse::<u64>() {
            Ok(number) => self.history.get(number).filter(is_post).cloned(),
            Err(_) => {
                let Some(who) = self.roster.resolve_receiver(selector, cx) else {
                    return;
                };
                let mut posts = self.history.latest().filter(is_post);
                posts
                    .find(|entry| entry.from.as_ref() == Some(&who))
                    .cloned()
            }
        };
        let Some((post, who)) = post.and_then(|post| Some((post.clone(), post.from?))) else {
            let why = "there is no such post: LIKE takes the number shown after a post, or \
                       the author's name for their latest post";
            return Self::refuse(why, cx);
        };
        let (action, summary) = if likes {
            ("LIKE", "like")
        } else {
            ("UNLIKE", "no longer like")
        };
        let summary = format!("{summary} what {} posted: {}", post.name, quote(&post.text));
        let draft = Message::draft(Kind::Like)
            .with("POST_TIMESTAMP", &post.stamp)
            .with("ACTION", action)
            .with("TIMESTAMP", cx.now().as_secs())
            .with("TOKEN", "")
            .with("MESSAGE_ID", Self::random_id(cx))
            .with("POST_ID", &post.id);
        self.submit(draft, What::Deed, &summary, &[who], cx);
    }

    pub(crate) fn on_like(
        &mut self,
        sender: &Sender,
        message: &Message,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        self.is_for_me(message)?;
        let stamp = message.get("POST_TIMESTAMP").ok_or("it names no post")?;
        // `POST_ID`, if present, distinguishes posts with the same timestamp.
        let id = message.get("POST_ID");
        let is_match = |entry: &&Entry| {
            let is_mine = entry.what == What::Post && entry.from.is_none();
            is_mine && entry.stamp == stamp && id.is_none_or(|id| id == entry.id)
        };
        let Some(post) = self.history.latest().find(is_match) else {
            self.decline(sender, message, cx);
            return Err("it is about no post of this peer");
        };
        let summary = match message.get("ACTION") {
            Some("UNLIKE") => "no longer likes",
            _ => "likes",
        };
        let text = format!("{summary} your post: {}", quote(&post.text));
        if self.inbox.is_new(sender, message, cx) {
            self.add_entry_from(sender, message, What::Deed, text, cx);
        }
        self.acknowledge(sender, message, cx);
        Ok(())
    }
}

/// Returns the start of a text, in quotation marks.
pub(crate) fn quote(text: &str) -> String {
    let mut begin: String = text.chars().take(MAX_QUOTE_LEN).collect();
    if begin.len() < text.len() {
        begin.push('…');
    }
    format!("\u{201c}{begin}\u{201d}")
}
