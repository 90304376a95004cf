//! [`Headers`]: what accompanies a body besides its topic.

/// The metadata of a message, request, answer or broadcast.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Headers {
    /// The media type of the body, such as `application/json`. `None`: not stated.
    pub content_type: Option<String>,
    /// The sender's priority.
    pub priority: Priority,
    /// The id of the message, request or broadcast. Set in events, and ignored in commands.
    pub id: Option<crate::Id>,
}

/// How urgent a message is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Priority {
    /// Overtakes other traffic.
    Urgent,
    /// The default.
    #[default]
    Normal,
    /// Yields to other traffic, but is never starved.
    Bulk,
}
