//! Federation: allow lists between two networks.
//!
//! Topics are encrypted end to end, so a gateway cannot read them. Three parties enforce a list:
//!
//! 1. The sender learns the list with the route, and keeps other topics off the route.
//! 2. The sender labels each frame with its topic, and the gateway drops other labels.
//! 3. The receiver drops an envelope whose contents do not match the label.
//!
//! One honest end therefore suffices. Two ends that collude can put anything under a label.

use crate::keys::PublicKey;
use crate::labels::{Filter, Label, MAX_PATTERNS, MAX_TOPIC};

/// The policy of a gateway between two networks, the *inside* and the *outside*.
///
/// Traffic within one network is not restricted. Nothing crosses that is not listed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Federation {
    transports: Vec<String>,
    peers: Vec<PublicKey>,
    outbound: Allow,
    inbound: Allow,
}

impl Federation {
    /// Returns a policy with no peer inside and empty allow lists.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Puts the clients that are attached by these transports inside.
    #[must_use]
    pub fn inside_carriers(mut self, names: impl IntoIterator<Item: Into<String>>) -> Self {
        self.transports.extend(names.into_iter().map(Into::into));
        self
    }

    /// Puts these clients inside, whatever their transport. Peers behind a client are on its side.
    #[must_use]
    pub fn inside_peers(mut self, keys: impl IntoIterator<Item = PublicKey>) -> Self {
        self.peers.extend(keys);
        self
    }

    /// Sets what may cross from the inside to the outside.
    #[must_use]
    pub fn outbound(mut self, allow: Allow) -> Self {
        self.outbound = allow;
        self
    }

    /// Sets what may cross from the outside to the inside.
    #[must_use]
    pub fn inbound(mut self, allow: Allow) -> Self {
        self.inbound = allow;
        self
    }

    /// Checks the policy for a peer that has these transports.
    ///
    /// # Errors
    ///
    /// Fails if no peer can be inside, a transport does not exist, or a list is invalid.
    pub fn check(&self, transports: &[String]) -> Result<(), FederationError> {
        if self.transports.is_empty() && self.peers.is_empty() {
            return Err(FederationError::NoInside);
        }
        if let Some(name) = self
            .transports
            .iter()
            .find(|name| !transports.contains(name))
        {
            return Err(FederationError::Carrier(name.clone()));
        }
        self.outbound.filter.check()?;
        self.inbound.filter.check()
    }

    pub(super) fn is_inside(&self, client: PublicKey, transport: &str) -> bool {
        self.peers.contains(&client) || self.transports.iter().any(|name| name == transport)
    }

    /// Returns the list for traffic that comes from one side.
    pub(super) const fn allow_list_from(&self, is_inside: bool) -> &Allow {
        if is_inside {
            &self.outbound
        } else {
            &self.inbound
        }
    }

    /// Returns whether a frame may cross to the other side.
    pub(super) fn passes(
        &self,
        is_from_inside: bool,
        (from, to): (PublicKey, PublicKey),
        label: Option<&Label>,
    ) -> bool {
        let (forth, back) = (
            self.allow_list_from(is_from_inside),
            self.allow_list_from(!is_from_inside),
        );
        match label {
            Some(Label::Topic(topic)) => {
                forth.allows_peers(Some(from), to) && forth.filter.allows(topic)
            }
            Some(Label::Protocol) => {
                forth.allows_peers(Some(from), to) || back.allows_peers(Some(to), from)
            }
            None => false,
        }
    }
}

/// The allow list for one direction of a [`Federation`].
///
/// Acknowledgements and answers to it may cross in the other direction. A pattern is a name, or a
/// prefix followed by `*`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Allow {
    /// `None` allows any sender.
    senders: Option<Vec<PublicKey>>,
    /// `None` allows any receiver.
    receivers: Option<Vec<PublicKey>>,
    pub(super) filter: Filter,
}

impl Allow {
    /// Returns a list that allows no topic and no service.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Allows messages, requests and broadcasts whose topic matches one of these patterns.
    #[must_use]
    pub fn topics(mut self, patterns: impl IntoIterator<Item: Into<String>>) -> Self {
        let patterns = patterns.into_iter().map(Into::into);
        self.filter.topics.extend(patterns);
        self
    }

    /// Allows finding and calling services on the other side whose name matches one of these
    /// patterns.
    #[must_use]
    pub fn services(mut self, patterns: impl IntoIterator<Item: Into<String>>) -> Self {
        let patterns = patterns.into_iter().map(Into::into);
        self.filter.services.extend(patterns);
        self
    }

    /// Allows only these senders. The default is any.
    #[must_use]
    pub fn senders(mut self, keys: impl IntoIterator<Item = PublicKey>) -> Self {
        self.senders.get_or_insert_default().extend(keys);
        self
    }

    /// Allows only these receivers. The default is any.
    #[must_use]
    pub fn receivers(mut self, keys: impl IntoIterator<Item = PublicKey>) -> Self {
        self.receivers.get_or_insert_default().extend(keys);
        self
    }

    /// Returns whether anything may go from one peer to another. `None`: the sender is not known.
    pub(super) fn allows_peers(&self, from: Option<PublicKey>, to: PublicKey) -> bool {
        let has =
            |list: &Option<Vec<PublicKey>>, key| list.as_ref().is_none_or(|it| it.contains(&key));
        !self.filter.is_empty()
            && from.is_none_or(|from| has(&self.senders, from))
            && has(&self.receivers, to)
    }
}

/// The reason why a [`Federation`] is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FederationError {
    /// All peers would be on one side, where no list applies.
    #[error("the federation has no inside: set `inside_carriers` or `inside_peers`")]
    NoInside,
    /// The peer has no transport of this name.
    #[error("the federation names the transport {0:?}, which this peer does not have")]
    Carrier(String),
    /// A pattern is malformed.
    #[error(
        "the pattern {0:?} is invalid: use a name, or a prefix followed by `*`, of at most \
         {MAX_TOPIC} bytes"
    )]
    Pattern(String),
    /// A list has this many patterns, which is too many.
    #[error(
        "an allow list has {0} patterns, and the limit is {MAX_PATTERNS}: use a prefix and `*`"
    )]
    TooMany(usize),
}

impl Filter {
    pub(super) fn check(&self) -> Result<(), FederationError> {
        for list in [&self.topics, &self.services] {
            if list.len() > MAX_PATTERNS {
                return Err(FederationError::TooMany(list.len()));
            }
            let has_inner_star = |it: &str| it.strip_suffix('*').unwrap_or(it).contains('*');
            let mut patterns = list.iter();
            if let Some(wrong) = patterns.find(|it| it.len() > MAX_TOPIC || has_inner_star(it)) {
                return Err(FederationError::Pattern(wrong.clone()));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::labels::TOPIC;

    proptest! {
        #[test]
        fn two_filters_in_a_row_allow_what_both_allow(
            one in vec("[ab]{0,2}\\*?", 0..4),
            other in vec("[ab]{0,2}\\*?", 0..4),
            topic in "[ab*]{0,3}",
        ) {
            let [one, other] = [one, other].map(|topics| Allow::new().topics(topics).filter);
            let expected = one.allows(&topic) && other.allows(&topic);
            prop_assert_eq!(one.and(&other).allows(&topic), expected);
        }
    }

    #[test]
    fn a_wildcard_for_topics_opens_no_service() {
        let filter = Allow::new().topics(["*"]).services(["weather"]).filter;
        assert!(filter.allows("news") && filter.allows(&format!("{TOPIC}weather")));
        assert!(!filter.allows(&format!("{TOPIC}payroll")));
    }
}
