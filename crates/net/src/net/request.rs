//! [`Request`]: a request with all its options, and its [`Answer`].

use std::time::Duration;

use peerglass_mail::endpoint::Priority;
use peerglass_mail::{Id, PublicKey, Unanswered};
use thiserror::Error;

use super::{AskError, DEFAULT_TIMEOUT, Net};
use crate::dispatcher::Call;
use crate::payload::Payload;

/// An outgoing request, for [`Net::request_with`].
///
/// ```
/// use std::time::Duration;
/// use peerglass_net::{Payload, Priority, Request};
///
/// let request = Request::new("weather", Payload::text("Oslo"))
///     .timeout(Duration::from_secs(2))
///     .priority(Priority::Urgent)
///     .repeatable();
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(alias = "request")]
pub struct Request {
    pub(crate) topic: String,
    pub(crate) payload: Payload,
    pub(crate) timeout: Duration,
    pub(crate) is_repeatable: bool,
    pub(crate) is_private: bool,
    pub(crate) priority: Priority,
}

impl Request {
    /// Creates a request that runs at most once, with normal priority and a timeout of 10 seconds.
    #[must_use]
    pub fn new(topic: impl Into<String>, payload: impl Into<Payload>) -> Self {
        Self {
            topic: topic.into(),
            payload: payload.into(),
            timeout: DEFAULT_TIMEOUT,
            is_repeatable: false,
            is_private: false,
            priority: Priority::Normal,
        }
    }

    /// Sets how long to wait for the answer.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Marks the request as idempotent, so that it also runs if it may have run before.
    #[must_use]
    pub fn repeatable(mut self) -> Self {
        self.is_repeatable = true;
        self
    }

    /// Restricts the request and its answer to transports that hide who talks to whom.
    #[must_use]
    pub fn private(mut self) -> Self {
        self.is_private = true;
        self
    }

    /// Sets the priority of the request and of its answer.
    #[must_use]
    pub fn priority(mut self, priority: Priority) -> Self {
        self.priority = priority;
        self
    }
}

/// The response to a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    pub(crate) id: Id,
    pub(crate) payload: Payload,
}

impl Answer {
    /// Returns the request's id, which the responder sees as [`Question::id`](crate::Question::id).
    #[must_use]
    pub fn id(&self) -> Id {
        self.id
    }

    /// Returns the body with its content type.
    #[must_use]
    pub fn payload(&self) -> &Payload {
        &self.payload
    }
}

/// The reason why a [`Request`] has no answer. The text also names the failed dials.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{reason}")]
pub struct RequestError {
    kind: AskError,
    id: Option<Id>,
    reason: String,
}

impl RequestError {
    /// Returns the outcome, which tells whether the request may have run.
    #[must_use]
    pub fn kind(&self) -> &AskError {
        &self.kind
    }

    /// Returns the request's id, unless it failed before it got one.
    #[must_use]
    pub fn id(&self) -> Option<Id> {
        self.id
    }
}

impl Net {
    /// Sends a request to an online contact, and returns the answer with its content type.
    ///
    /// # Errors
    ///
    /// Fails if the request is too large, is refused, or is not answered in time.
    pub async fn request_with(
        &self,
        to: PublicKey,
        request: Request,
    ) -> Result<Answer, RequestError> {
        let fits = request.payload.check_len(self.max_request);
        let is_private = request.is_private;
        let lacks_topic = request.topic.is_empty() && !request.payload.body().is_empty();
        let (id, kind) = match self.exchange(to, request).await {
            Ok(answer) => return Ok(answer),
            Err(failure) => failure,
        };
        let reason = match (fits, &kind) {
            (Err(why), AskError::Unanswered(Unanswered::NotSent)) => why.to_string(),
            _ if lacks_topic => {
                "the request has a body but no topic, so no handler would see it: name a topic"
                    .to_owned()
            }
            _ if is_private && matches!(self.private_card().await, Ok(None)) => {
                "the request is private, and there is no private transport: add `tor` to \
                 `transports`"
                    .to_owned()
            }
            _ => {
                let failures = self.dial_failures(to).await;
                let failures: String = failures.iter().map(|why| format!("; {why}")).collect();
                format!("{kind}{failures}")
            }
        };
        Err(RequestError { kind, id, reason })
    }

    /// Sends a request. A failure comes with the request's id, if it got one.
    pub(super) async fn exchange(
        &self,
        to: PublicKey,
        request: Request,
    ) -> Result<Answer, (Option<Id>, AskError)> {
        let answered = self.dispatch(|reply| Call::Exchange { to, request, reply });
        let answered = answered.await.map_err(|stopped| (None, stopped.into()))?;
        answered.map_err(|(id, why)| (id, why.into()))
    }
}
