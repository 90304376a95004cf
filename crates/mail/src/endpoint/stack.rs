//! [`Stack`]: routes the delivery layer's reports to the layers that handle them.

use peerglass_core::{Cx, Effect};

use super::{Endpoint, Event, Timer};
use crate::credits::Credits;
use crate::envelope::Channel;
use crate::gateways::Gateways;
use crate::layer::{Host, Layer, collect};
use crate::mail::Mail;
use crate::mail::control::Control;
use crate::mail::upcalls::headers_of;
use crate::pacing;
use crate::services::Services;
use crate::subscriptions::Subscriptions;

/// The parts of an endpoint that a call into delivery can reach.
pub(crate) struct Stack<'a> {
    pub(super) mail: &'a mut Mail,
    pub(super) services: &'a mut Services,
    pub(super) subscriptions: &'a mut Subscriptions,
    pub(super) gateways: &'a mut Gateways,
    pub(super) credits: &'a mut Credits,
}

/// Splits a [`Stack`] into one layer and the others, and joins them again.
macro_rules! impl_layer {
    ($field:ident: $state:ty; $($other:ident: $others:ty),*) => {
        impl<'a> Stack<'a> {
            pub(crate) fn $field(self) -> Layer<'a, $state, Endpoint> {
                Layer {
                    state: self.$field,
                    mail: self.mail,
                    others: ($(self.$other),*),
                }
            }
        }

        impl<'a> From<&'a mut Layer<'_, $state, Endpoint>> for Stack<'a> {
            fn from(layer: &'a mut Layer<'_, $state, Endpoint>) -> Self {
                let ($($other),*) = &mut layer.others;
                Self {
                    mail: layer.mail,
                    $field: layer.state,
                    $($other),*
                }
            }
        }

        impl Host<$state> for Endpoint {
            type Others<'a> = ($(&'a mut $others),*);

            fn apply_effects(
                layer: &mut Layer<'_, $state, Self>,
                effects: Vec<Effect<Mail>>,
                cx: &mut Cx<'_, Self>,
            ) {
                Stack::from(layer).apply_effects(effects, cx);
            }
        }
    };
}

impl_layer!(services: Services; subscriptions: Subscriptions, gateways: Gateways, credits: Credits);
impl_layer!(subscriptions: Subscriptions; services: Services, gateways: Gateways, credits: Credits);
impl_layer!(gateways: Gateways; services: Services, subscriptions: Subscriptions, credits: Credits);
impl_layer!(credits: Credits; services: Services, subscriptions: Subscriptions, gateways: Gateways);

/// The layers of a [`Stack`], as a layer outside it borrows them.
pub(crate) type Layers<'a> = (
    &'a mut Services,
    &'a mut Subscriptions,
    &'a mut Gateways,
    &'a mut Credits,
);

impl<'a> Stack<'a> {
    /// Gives a layer access to [`Mail`], for layers that handle none of its events.
    pub(super) fn layer<S>(self, state: &'a mut S) -> Layer<'a, S, Endpoint>
    where
        Endpoint: Host<S, Others<'a> = Layers<'a>>,
    {
        let others = (
            self.services,
            self.subscriptions,
            self.gateways,
            self.credits,
        );
        Layer {
            state,
            mail: self.mail,
            others,
        }
    }

    pub(super) fn join(mail: &'a mut Mail, layers: &'a mut Layers<'_>) -> Self {
        let (services, subscriptions, gateways, credits) = layers;
        Self {
            mail,
            services,
            subscriptions,
            gateways,
            credits,
        }
    }

    fn reborrow(&mut self) -> Stack<'_> {
        Stack {
            mail: self.mail,
            services: self.services,
            subscriptions: self.subscriptions,
            gateways: self.gateways,
            credits: self.credits,
        }
    }

    pub(super) fn apply_effects(&mut self, effects: Vec<Effect<Mail>>, cx: &mut Cx<'_, Endpoint>) {
        let effects = pacing::pace(self.mail, effects, Timer::Pacing, cx);
        let (headers, controls, reachable) = self.mail.upcalls.take();
        let mut headers = headers.into_iter();
        for effect in effects {
            match effect {
                Effect::Send { to, message } => self.reborrow().gateways().route(to, message, cx),
                Effect::Wake { delay, timer } => cx.wake_in(delay, Timer::Mail(timer)),
                Effect::Event(event) => {
                    let headers = headers_of(&event, &mut headers);
                    let passed = self.reborrow().services().intercept(*event, headers, cx);
                    let passed =
                        passed.and_then(|it| self.reborrow().subscriptions().intercept(it, cx));
                    if let Some((event, headers)) = passed {
                        cx.emit(Event::Mail(event, headers));
                    }
                }
                Effect::Step(traced) => cx.step(traced.operation, |_| traced.step),
            }
        }
        for control in controls {
            self.reborrow().on_control(control, cx);
        }
        for peer in reachable {
            self.reborrow().services().on_reachable(peer, cx);
            self.reborrow().subscriptions().on_reachable(peer, cx);
        }
        self.reborrow().gateways().after_mail(cx);
        self.admit_sends(cx);
    }

    fn on_control(self, control: Control, cx: &mut Cx<'_, Endpoint>) {
        match control.channel {
            Channel::Services => self.services().on_control(control, cx),
            Channel::Subscriptions => self.subscriptions().on_notice(control, cx),
            Channel::Members => self.subscriptions().on_page(&control, cx),
            Channel::Jobs => self.subscriptions().on_jobs_control(&control, cx),
            Channel::Transient => self.subscriptions().on_transient_control(&control, cx),
            Channel::Gateways => self.gateways().on_control(control, cx),
            Channel::Credits => self.credits().on_control(control, cx),
        }
    }

    /// Gives the room that a handler has freed to the sends that wait for it.
    fn admit_sends(&mut self, cx: &mut Cx<'_, Endpoint>) {
        if self.mail.next_admitted(cx.config()).is_some() {
            let ((), effects) = collect(cx, cx.config(), |cx| self.mail.admit_sends(cx));
            self.apply_effects(effects, cx);
        }
    }
}
