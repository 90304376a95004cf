//! The commands, events and timers of an [`Endpoint`](super::Endpoint).

use peerglass_core::{Describe, Fields, Time};

use crate::headers::{Headers, Priority};
use crate::interface::Tag;
use crate::{
    bundles, credits, detached, dialling, flow, gateways, pacing, services, subscriptions,
};

/// A command from the application or the driver.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Command {
    /// A command for the delivery layer.
    Mail(crate::Command, Headers),
    /// A command for flow control.
    Flow(flow::Command),
    /// A transport's report of its rate or queue state.
    Link(pacing::Report),
    /// A request to another layer, which may cause any number of [`Event::Reply`].
    Request(Tag, Request),
    /// The application wants no further replies to this request.
    Abandon(Tag),
    /// The application's queue had no room for an item of this kind, which is counted and logged.
    Overflow(&'static str),
}

impl From<crate::Command> for Command {
    fn from(command: crate::Command) -> Self {
        Self::Mail(command, Headers::default())
    }
}

/// An event for the application.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Event {
    /// An event of the delivery layer.
    Mail(crate::Event, Headers),
    /// A reply to a [`Command::Request`].
    Reply(Tag, Reply),
    /// A probable mistake by the application, with its remedy.
    Warning(String),
    /// A line for the application's log that needs no attention.
    Notice(String),
}

/// A request, by layer.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Request {
    /// For `dialling`.
    Dialling(dialling::Request),
    /// For [`services`].
    Services(services::Request),
    /// For `subscriptions`.
    Subscriptions(subscriptions::Request),
    /// For `gateways`.
    Gateways(gateways::Request),
    /// For `credits`.
    Credits(credits::Request),
    /// For `bundles`.
    Bundles(bundles::Request),
    /// For `detached`.
    Detached(detached::Request),
    /// Asks which contacts are still being sent an answer or transient publications.
    Answering,
}

impl From<subscriptions::Request> for Request {
    fn from(request: subscriptions::Request) -> Self {
        Self::Subscriptions(request)
    }
}

/// A reply, by layer.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Reply {
    /// From `dialling`.
    Dialling(dialling::Reply),
    /// From [`services`].
    Services(services::Reply),
    /// From `subscriptions`.
    Subscriptions(subscriptions::Reply),
    /// From `gateways`.
    Gateways(gateways::Reply),
    /// From `credits`.
    Credits(credits::Reply),
    /// From `bundles`.
    Bundles(bundles::Reply),
    /// From `detached`.
    Detached(detached::Reply),
    /// The contacts that are still being sent an answer or transient publications.
    Answering(Vec<crate::PublicKey>),
}

/// A timer, by layer.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Timer {
    /// A timer of the delivery layer.
    Mail(crate::Timer),
    /// A `flow` timer.
    Flow(flow::Timer),
    /// A [`pacing`] timer.
    Pacing(pacing::Timer),
    /// A `dialling` timer.
    Dialling(dialling::Timer),
    /// A [`services`] timer.
    Services(services::Timer),
    /// For `subscriptions`: the exchange with this contact is due for maintenance.
    Subscriptions(crate::PublicKey),
    /// For `subscriptions`: waiting publications may have timed out at this time.
    Publication(Time),
    /// For `subscriptions`: the members of work queues may be due for a poll.
    Jobs,
    /// For `subscriptions`: waiting transient publications are due for a probe or a timeout.
    Transient,
    /// A `gateways` timer.
    Gateways(gateways::Timer),
    /// A `credits` timer.
    Credits(credits::Timer),
}

impl Describe for Command {
    fn name(&self) -> &'static str {
        match self {
            Self::Mail(inner, _) => inner.name(),
            Self::Flow(inner) => inner.name(),
            Self::Link(inner) => inner.name(),
            Self::Request(_, inner) => inner.name(),
            Self::Abandon(_) => "abandon",
            Self::Overflow(_) => "overflow",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        match self {
            Self::Mail(inner, _) => inner.fields(fields),
            Self::Flow(inner) => inner.fields(fields),
            Self::Link(inner) => inner.fields(fields),
            Self::Request(_, inner) => inner.fields(fields),
            Self::Abandon(_) | Self::Overflow(_) => {}
        }
    }
}

impl Describe for Event {
    fn name(&self) -> &'static str {
        match self {
            Self::Mail(inner, _) => inner.name(),
            Self::Reply(_, inner) => inner.name(),
            Self::Warning(_) => "warning",
            Self::Notice(_) => "notice",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        match self {
            Self::Mail(inner, headers) => {
                inner.fields(fields);
                describe_headers(inner, headers, fields);
            }
            Self::Reply(_, inner) => inner.fields(fields),
            Self::Warning(text) | Self::Notice(text) => fields.add("text", text.as_str()),
        }
    }
}

/// Adds the id to events that have none of their own, and a priority other than the default.
fn describe_headers(event: &crate::Event, headers: &Headers, fields: &mut Fields) {
    use crate::Event::{Letter, Progress, Queued};

    let has_id = matches!(event, Letter(_) | Progress { .. } | Queued { .. });
    if let Some(id) = headers.id.filter(|_| !has_id) {
        fields.add("id", id.to_string());
    }
    if headers.priority != Priority::Normal {
        fields.add("priority", headers.priority.name());
    }
}

impl Describe for Request {
    fn name(&self) -> &'static str {
        match self {
            Self::Dialling(inner) => inner.name(),
            Self::Services(inner) => inner.name(),
            Self::Gateways(inner) => inner.name(),
            Self::Credits(inner) => inner.name(),
            Self::Bundles(inner) => inner.name(),
            Self::Subscriptions(inner) => inner.name(),
            Self::Detached(inner) => inner.name(),
            Self::Answering => "answering",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        match self {
            Self::Dialling(inner) => inner.fields(fields),
            Self::Services(inner) => inner.fields(fields),
            Self::Gateways(inner) => inner.fields(fields),
            Self::Credits(inner) => inner.fields(fields),
            Self::Bundles(inner) => inner.fields(fields),
            Self::Subscriptions(inner) => inner.fields(fields),
            Self::Detached(inner) => inner.fields(fields),
            Self::Answering => {}
        }
    }
}

impl Describe for Reply {
    fn name(&self) -> &'static str {
        match self {
            Self::Dialling(inner) => inner.name(),
            Self::Services(inner) => inner.name(),
            Self::Gateways(inner) => inner.name(),
            Self::Credits(inner) => inner.name(),
            Self::Bundles(inner) => inner.name(),
            Self::Subscriptions(inner) => inner.name(),
            Self::Detached(inner) => inner.name(),
            Self::Answering(_) => "answering",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        match self {
            Self::Dialling(inner) => inner.fields(fields),
            Self::Services(inner) => inner.fields(fields),
            Self::Gateways(inner) => inner.fields(fields),
            Self::Credits(inner) => inner.fields(fields),
            Self::Bundles(inner) => inner.fields(fields),
            Self::Subscriptions(inner) => inner.fields(fields),
            Self::Detached(inner) => inner.fields(fields),
            Self::Answering(_) => {}
        }
    }
}

impl Describe for Timer {
    fn name(&self) -> &'static str {
        match self {
            Self::Mail(inner) => inner.name(),
            Self::Flow(inner) => inner.name(),
            Self::Pacing(_) => "pacing",
            Self::Subscriptions(_) => "subscriptions",
            Self::Publication(_) => "publication",
            Self::Jobs => "jobs",
            Self::Transient => "transient",
            Self::Dialling(inner) => inner.name(),
            Self::Services(inner) => inner.name(),
            Self::Gateways(inner) => inner.name(),
            Self::Credits(inner) => inner.name(),
        }
    }

    fn fields(&self, fields: &mut Fields) {
        match self {
            Self::Mail(inner) => inner.fields(fields),
            Self::Flow(_) | Self::Pacing(_) | Self::Subscriptions(_) | Self::Publication(_) => {}
            Self::Jobs | Self::Transient => {}
            Self::Dialling(inner) => inner.fields(fields),
            Self::Services(inner) => inner.fields(fields),
            Self::Gateways(inner) => inner.fields(fields),
            Self::Credits(inner) => inner.fields(fields),
        }
    }
}
