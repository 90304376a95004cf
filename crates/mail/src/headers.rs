//! [`Headers`]: the metadata that accompanies a body, besides its topic.
//!
//! Headers are optional fields of the items in an envelope and of stored messages. Older versions
//! skip them, and read as having the defaults.

use peerglass_core::wire::{FieldReader, WireError, put_bytes_field, put_varint_field};

use crate::envelope::Id;
use crate::paging::Body;

/// Content types that are encoded as their positions. The list is part of the wire format.
const COMMON_TYPES: [&str; 4] = [
    "text/plain",
    "application/json",
    "application/msgpack",
    "application/protobuf",
];

/// The metadata of a message, request, answer or broadcast.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Headers {
    /// The media type of the body, such as `application/json`. `None`: not stated. At most
    /// [`Self::MAX_CONTENT_TYPE`] bytes.
    pub content_type: Option<String>,
    /// The sender's priority. An answer has that of its request.
    pub priority: Priority,
    /// The id of the message, request or broadcast. Set in events, and ignored in commands.
    pub id: Option<Id>,
    /// The number of times that the receiving application has rejected the message. On the wire
    /// only for a job.
    pub rejections: u32,
    /// The topic that a dead letter was sent on. Never on the wire.
    pub original_topic: Option<String>,
    /// Whether a request and its answer take private transports only.
    pub is_private: bool,
    /// The receiver's subscription for which a message was published.
    pub(crate) subscription: Option<u64>,
    /// Set if the message is a job: the number of workers that may have seen it before.
    pub(crate) deliveries: Option<u32>,
    /// A job's id as the application sees it, which is the same in every delivery.
    pub(crate) job: Option<Id>,
    /// Whether the publisher of a job takes it back when it is rejected. False up to 0.1.3.
    pub(crate) is_returnable: bool,
    /// The row of the outbox that holds a body for several copies. Never on the wire.
    pub(crate) shared_body: Option<u64>,
    /// The body of a publication for its reader, which may be paged out. Never on the wire.
    pub body: Option<Body>,
    /// Whether an item was sent on a topic that its receiver subscribes to. Never on the wire.
    pub has_subscriber: bool,
}

impl Headers {
    /// The maximum length of a content type, in bytes.
    pub const MAX_CONTENT_TYPE: usize = 255;

    /// Returns headers for a command.
    #[must_use]
    pub const fn new(content_type: Option<String>, priority: Priority) -> Self {
        Self {
            content_type,
            priority,
            id: None,
            rejections: 0,
            original_topic: None,
            is_private: false,
            subscription: None,
            deliveries: None,
            job: None,
            is_returnable: false,
            shared_body: None,
            body: None,
            has_subscriber: false,
        }
    }

    /// Returns the length of the content type, if it exceeds the maximum.
    pub(crate) fn oversize(&self) -> Option<usize> {
        let length = self.content_type.as_ref().map(String::len);
        length.filter(|length| *length > Self::MAX_CONTENT_TYPE)
    }

    /// Returns whether a message is a job of a work queue.
    #[must_use]
    pub const fn is_job(&self) -> bool {
        self.deliveries.is_some()
    }

    /// Returns whether a worker has lost this job before, so that it may be one that kills workers.
    #[must_use]
    pub const fn was_lost(&self) -> bool {
        matches!(self.deliveries, Some(1..))
    }

    /// Returns the subscription of a published message, unless it is a job.
    pub(crate) fn subscription_unless_job(&self) -> Option<u64> {
        self.subscription.filter(|_| !self.is_job())
    }

    /// Appends the headers as one field, unless they are the defaults.
    pub(crate) fn put(&self, field: u32, out: &mut Vec<u8>) {
        let mut fields = Vec::new();
        if let Some(content_type) = &self.content_type {
            match COMMON_TYPES.iter().position(|it| it == content_type) {
                Some(number) => put_varint_field(&mut fields, 3, number as u64),
                None => put_bytes_field(&mut fields, 1, content_type.as_bytes()),
            }
        }
        match self.priority {
            Priority::Normal => {}
            Priority::Urgent => put_varint_field(&mut fields, 2, 1),
            Priority::Bulk => put_varint_field(&mut fields, 2, 2),
        }
        if self.is_private {
            put_varint_field(&mut fields, 4, 1);
        }
        if let Some(subscription) = self.subscription {
            put_varint_field(&mut fields, 8, subscription);
        }
        if let Some(deliveries) = self.deliveries {
            put_varint_field(&mut fields, 9, deliveries.into());
        }
        if let Some(job) = self.job {
            put_bytes_field(&mut fields, 10, &job.0);
        }
        if self.is_returnable {
            put_varint_field(&mut fields, 11, self.rejections.into());
        }
        if !fields.is_empty() {
            put_bytes_field(out, field, &fields);
        }
    }

    /// Reads what [`Self::put`] wrote. A priority of a later version counts as normal.
    pub(crate) fn read(bytes: &[u8]) -> Result<Self, WireError> {
        let mut headers = Self::default();
        let mut fields = FieldReader::new(bytes);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => {
                    let text = core::str::from_utf8(value.bytes()?).ok();
                    let text = text.filter(|text| text.len() <= Self::MAX_CONTENT_TYPE);
                    let why = WireError::Invalid("a content type is too long or not UTF-8");
                    headers.content_type = Some(text.ok_or(why)?.to_owned());
                }
                2 => {
                    headers.priority = match value.varint()? {
                        1 => Priority::Urgent,
                        2 => Priority::Bulk,
                        _ => Priority::Normal,
                    };
                }
                3 => {
                    let number = usize::try_from(value.varint()?).ok();
                    let common = number.and_then(|number| COMMON_TYPES.get(number));
                    headers.content_type = common.map(|it| (*it).to_owned());
                }
                4 => headers.is_private = value.varint()? != 0,
                8 => headers.subscription = Some(value.varint()?),
                9 => headers.deliveries = Some(value.varint()?.try_into().unwrap_or(u32::MAX)),
                10 => headers.job = Some(Id::read(value.bytes()?)?),
                11 if headers.is_job() => {
                    headers.is_returnable = true;
                    headers.rejections = value.varint()?.try_into().unwrap_or(u32::MAX);
                }
                _ => {}
            }
        }
        Ok(headers)
    }
}

impl From<Priority> for Headers {
    fn from(priority: Priority) -> Self {
        Self::new(None, priority)
    }
}

/// A message's priority, and whether it is large. Messages keep their order within a lane.
pub(crate) type Lane = (Priority, bool);

/// The priority of a message.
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

impl Priority {
    /// All priorities, the highest first.
    pub const ALL: [Self; 3] = [Self::Urgent, Self::Normal, Self::Bulk];

    /// Returns `urgent`, `normal` or `bulk`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Urgent => "urgent",
            Self::Normal => "normal",
            Self::Bulk => "bulk",
        }
    }
}
