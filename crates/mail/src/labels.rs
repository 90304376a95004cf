//! Topic filters for routes, and the labels by which frames declare their contents.
//!
//! Senders and receivers apply these. They come from a *federation*: the allow lists of a gateway
//! between two networks.

use peerglass_core::wire::FieldReader;

use crate::envelope::{Channel, Item, Kind};

/// The topic of a call is this prefix and the name of the service.
pub(crate) const TOPIC: &str = "peerglass.service/";
/// The topic under which a federation lets subscriptions cross.
const SUBSCRIPTIONS: &str = "peerglass.subscriptions";
/// The maximum number of topics, and of services, in a list. Lists travel with routes.
pub(crate) const MAX_PATTERNS: usize = 32;
/// The maximum length of a pattern or of a label, in bytes.
pub(crate) const MAX_TOPIC: usize = 255;

/// The topics and services that a route carries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Filter {
    pub(crate) topics: Vec<String>,
    pub(crate) services: Vec<String>,
}

impl Filter {
    pub(crate) fn is_empty(&self) -> bool {
        self.topics.is_empty() && self.services.is_empty()
    }

    /// Returns whether a topic may pass. The topic of a service call is checked against `services`
    /// only.
    pub(crate) fn allows(&self, topic: &str) -> bool {
        let is_listed = match topic.strip_prefix(TOPIC) {
            Some(service) => self.allows_service(service),
            None => self.topics.iter().any(|pattern| matches(pattern, topic)),
        };
        is_listed && topic.len() <= MAX_TOPIC
    }

    pub(crate) fn allows_service(&self, name: &str) -> bool {
        self.services.iter().any(|pattern| matches(pattern, name))
    }

    /// Returns what both filters allow, as far as it fits into a list.
    pub(crate) fn and(&self, other: &Self) -> Self {
        Self {
            topics: intersect(&self.topics, &other.topics),
            services: intersect(&self.services, &other.services),
        }
    }
}

fn matches(pattern: &str, name: &str) -> bool {
    match pattern.strip_suffix('*') {
        Some(prefix) => name.starts_with(prefix),
        None => pattern == name,
    }
}

/// Returns the patterns that both lists allow. This is simple because two patterns are either
/// disjoint, or one covers the other.
fn intersect(one: &[String], other: &[String]) -> Vec<String> {
    let mut both = Vec::new();
    for (narrow, wide) in [(one, other), (other, one)] {
        for pattern in narrow {
            if wide.iter().any(|wide| matches(wide, pattern)) && !both.contains(pattern) {
                both.push(pattern.clone());
            }
        }
    }
    both.truncate(MAX_PATTERNS);
    both
}

/// The contents of a frame, as its sender declares them to gateways.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Label {
    /// Acknowledgements, answers, pings and cards: nothing that starts an exchange.
    Protocol,
    /// A message, request or broadcast.
    Topic(String),
}

impl Label {
    /// Returns the label of an item. `None`: no label could be verified, so the item never crosses
    /// a gateway with an allow list.
    pub(crate) fn of(item: &Item) -> Option<Self> {
        match item {
            Item::Request { topic, .. } if topic.is_empty() => Some(Self::Protocol),
            Item::Message {
                kind: Kind::Own,
                topic,
                ..
            }
            | Item::Request { topic, .. }
            | Item::Broadcast { topic, .. } => Some(Self::Topic(topic.clone())),
            Item::Ack { .. }
            | Item::Response { .. }
            | Item::Goodbye { .. }
            | Item::Gap { .. }
            | Item::Skip { .. }
            | Item::Full { .. }
            | Item::Want { .. }
            | Item::Room { .. } => Some(Self::Protocol),
            Item::Control { channel, body } => {
                let topic = match channel {
                    Channel::Credits => return Some(Self::Protocol),
                    Channel::Services | Channel::Gateways | Channel::Members => return None,
                    Channel::Subscriptions | Channel::Jobs => "",
                    Channel::Transient => batch_topic(body)?,
                };
                let topic = if topic.is_empty() {
                    SUBSCRIPTIONS
                } else {
                    topic
                };
                Some(Self::Topic(topic.to_owned()))
            }
            _ => None,
        }
    }

    /// Returns whether an item may travel under this label.
    pub(crate) fn covers(&self, item: &Item) -> bool {
        Self::of(item).is_some_and(|label| label == Self::Protocol || label == *self)
    }
}

/// Returns the topic of transient publications, which is the first field of their control item. It
/// is empty if there are none.
pub(crate) fn batch_topic(body: &[u8]) -> Option<&str> {
    let (_, topic) = FieldReader::new(body).next().ok()?.filter(|it| it.0 == 1)?;
    core::str::from_utf8(topic.bytes().ok()?).ok()
}
