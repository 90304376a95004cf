//! The endpoint's implementations of the layers' `Host` traits: wrapping timers and replies, and
//! the few calls between layers.

use core::time::Duration;

use bytes::Bytes;
use peerglass_core::{Cx, Effect, Time};

use super::stack::{Layers, Stack};
use super::{Endpoint, Event, Headers, Reply, Tag, Timer};
use crate::dialling::Dialling;
use crate::flow::Flow;
use crate::gateways::Gateways;
use crate::keys::PublicKey;
use crate::layer::{Host, Layer};
use crate::mail::Mail;
use crate::services::Services;
use crate::{credits, dialling, flow, gateways, services, subscriptions};

impl services::Host for Endpoint {
    fn timer(timer: services::Timer) -> Timer {
        Timer::Services(timer)
    }

    fn reply(tag: Tag, reply: services::Reply) -> Event {
        Event::Reply(tag, Reply::Services(reply))
    }

    fn event(event: crate::interface::Event) -> Event {
        Event::Mail(event, Headers::default())
    }

    fn services_changed(layer: &mut Layer<'_, Services, Self>, cx: &mut Cx<'_, Self>) {
        Stack::from(layer).gateways().table_changed(cx);
    }
}

impl subscriptions::Host for Endpoint {
    fn timer(timer: subscriptions::Timer) -> Timer {
        match timer {
            subscriptions::Timer::Exchange(peer) => Timer::Subscriptions(peer),
            subscriptions::Timer::Publication(at) => Timer::Publication(at),
            subscriptions::Timer::Jobs => Timer::Jobs,
            subscriptions::Timer::Transient => Timer::Transient,
        }
    }

    fn reply(tag: Tag, reply: subscriptions::Reply) -> Event {
        Event::Reply(tag, Reply::Subscriptions(reply))
    }

    fn warning(text: String) -> Event {
        Event::Warning(text)
    }

    fn notice(text: String) -> Event {
        Event::Notice(text)
    }

    fn passes_on_records(layer: &Layer<'_, subscriptions::Subscriptions, Self>) -> bool {
        let (_, gateways, _) = &layer.others;
        gateways.forwards_everything()
    }
}

impl gateways::Host for Endpoint {
    fn timer(timer: gateways::Timer) -> Timer {
        Timer::Gateways(timer)
    }

    fn reply(tag: Tag, reply: gateways::Reply) -> Event {
        Event::Reply(tag, Reply::Gateways(reply))
    }

    fn learn_service(
        layer: &mut Layer<'_, Gateways, Self>,
        via: PublicKey,
        record: Bytes,
        cx: &mut Cx<'_, Self>,
    ) {
        Stack::from(layer).services().learn_service(via, record, cx);
    }

    fn forwardable_services(
        layer: &Layer<'_, Gateways, Self>,
        is_private: bool,
        now: Time,
    ) -> Vec<(PublicKey, String, u64, Bytes)> {
        let (services, ..) = &layer.others;
        services.forwardable(layer.mail, is_private, now)
    }
}

impl credits::Host for Endpoint {
    fn timer(timer: credits::Timer) -> Timer {
        Timer::Credits(timer)
    }

    fn reply(tag: Tag, reply: credits::Reply) -> Event {
        Event::Reply(tag, Reply::Credits(reply))
    }
}

impl dialling::Host for Endpoint {
    fn timer(timer: dialling::Timer) -> Timer {
        Timer::Dialling(timer)
    }

    fn reply(tag: Tag, reply: dialling::Reply) -> Event {
        Event::Reply(tag, Reply::Dialling(reply))
    }
}

impl flow::Host for Endpoint {
    fn timer(timer: flow::Timer) -> Timer {
        Timer::Flow(timer)
    }

    fn reject_job(
        layer: &mut Layer<'_, Flow, Self>,
        number: u64,
        delay: Option<Duration>,
        cx: &mut Cx<'_, Self>,
    ) -> bool {
        let stack = Stack::join(layer.mail, &mut layer.others);
        match delay {
            Some(delay) => stack.subscriptions().return_job(number, delay, cx),
            None => {
                stack.subscriptions().finish_job(number, cx);
                false
            }
        }
    }
}

/// The state of a layer that is not one of [`Layers`], and so borrows all of them.
trait AboveLayers: Sized {}

impl AboveLayers for Dialling {}
impl AboveLayers for Flow {}

impl<S: AboveLayers> Host<S> for Endpoint {
    type Others<'a> = Layers<'a>;

    fn apply_effects(
        layer: &mut Layer<'_, S, Self>,
        effects: Vec<Effect<Mail>>,
        cx: &mut Cx<'_, Self>,
    ) {
        Stack::join(layer.mail, &mut layer.others).apply_effects(effects, cx);
    }
}
