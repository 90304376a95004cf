//! [`ResponseMatcher`]: the properties of a request that distinguish its response from the
//! other messages that it causes.
//!
//! A peer may send a request of its own back to a requester: Kademlia probes an unknown peer before
//! it admits it. Both messages have the same cause, so causality cannot tell them apart. A response
//! has a different type than its request and, where messages have ids, the same id. The first such
//! message fixes the type of the response, and later ones of that type are further parts of it.
//!
//! Bulk data is subject to backpressure on its stream, so such a response is caused by the response
//! before it and not by its request. It answers the oldest waiting request of the same type that
//! lists one of the same texts, such as a CID. Without recorded contents, only the type is
//! compared.
//!
//! A one-way message can cause a request to its sender. Without ids, that looks exactly like a
//! response, so such types are listed in [`ONE_WAY`].

use crate::{Row, fingerprint};

/// The protocols and types of messages that have no response, but cause a request to their sender.
/// A Raft leader that receives `PROPOSE` sends `APPEND` to every follower, the proposer included.
const ONE_WAY: [(&str, &str); 1] = [("raft", "PROPOSE")];

/// The properties of a request that identify its response.
#[derive(Clone, Debug)]
pub(crate) struct ResponseMatcher {
    id: Option<u64>,
    /// A fingerprint of the request's message type.
    pub(crate) request_type: u64,
    /// The hashes of the strings in the request's lists.
    listed: Vec<u64>,
    /// A fingerprint of the response's message type, once a part of it was seen.
    response_type: Option<u64>,
    is_one_way: bool,
}

impl ResponseMatcher {
    pub(crate) fn new(request: &Row) -> Self {
        let protocol = request.protocol.as_deref().unwrap_or_default();
        let name = request.name.as_deref().unwrap_or_default();
        Self {
            id: fingerprint::request_id(request),
            request_type: fingerprint::type_of(request),
            listed: fingerprint::listed(request).collect(),
            response_type: None,
            is_one_way: ONE_WAY.contains(&(protocol, name)),
        }
    }

    /// Notes the request's arrival. A real node gives incoming requests ids of its own.
    pub(crate) fn arrived(&mut self, received: &Row) {
        self.id = fingerprint::request_id(received).or(self.id);
    }

    /// Returns whether `sent`, which the request caused and which goes to its sender, answers it.
    pub(crate) fn is_answered_by(&self, sent: &Row) -> bool {
        let kind = fingerprint::type_of(sent);
        let ids = self.id.zip(fingerprint::request_id(sent));
        // Both sides number their requests independently, so equal ids alone prove nothing.
        ids.is_none_or(|(asked, answered)| asked == answered)
            && !self.is_one_way
            && kind != self.request_type
            && self.response_type.is_none_or(|known| known == kind)
    }

    /// Returns whether `sent` is the first response to this request, given that `sent` follows a
    /// response to a request of the type `previous`.
    pub(crate) fn is_answered_next(&self, previous: u64, sent: &Row) -> bool {
        let is_listed = |text| self.listed.contains(&text);
        self.response_type.is_none()
            && self.request_type == previous
            && (sent.fields.is_empty() || fingerprint::listed(sent).any(is_listed))
    }

    /// Notes a part of the response, and returns whether it is the first.
    pub(crate) fn answer(&mut self, sent: &Row) -> bool {
        let kind = fingerprint::type_of(sent);
        self.response_type.replace(kind).is_none()
    }
}
