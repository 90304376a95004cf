//! [`Layer`]: the state of one layer, with the delivery layer that it borrows for a handler.
//!
//! ```text
//!   endpoint ──lends──▶ Layer { state, mail } ──with_mail──▶ delivery
//!      ▲                                                        │ effects, upcalls
//!      └─────────────────── Host::apply_effects ◀───────────────┘
//! ```
//!
//! A layer sees its own state and [`Mail`]. It is generic in the protocol that hosts it, so it can
//! name neither the endpoint nor another layer. Whatever else it needs is a function of its own
//! `Host` trait, which the endpoint implements.
//!
//! The effects of a call into delivery are carried out before that call returns, and may re-enter
//! any layer, including the caller.

use peerglass_core::{Cx, Effect, Protocol, Save, Sink};

use crate::config::Config;
use crate::frame::Message;
use crate::mail::Mail;

/// The protocol that composes a layer with the state `S` and the others.
pub(crate) trait Host<S>: Protocol<Config = Config, Message = Message> {
    /// The other layers, which are opaque to this one.
    type Others<'a>;

    /// Passes the effects of the delivery layer through all layers.
    fn apply_effects(
        layer: &mut Layer<'_, S, Self>,
        effects: Vec<Effect<Mail>>,
        cx: &mut Cx<'_, Self>,
    );
}

/// A layer's state together with the borrowed delivery layer.
pub(crate) struct Layer<'a, S, P: Host<S>> {
    pub(crate) state: &'a mut S,
    pub(crate) mail: &'a mut Mail,
    pub(crate) others: P::Others<'a>,
}

impl<S, P: Host<S>> Layer<'_, S, P> {
    /// Calls into the delivery layer, and carries out its effects.
    pub(crate) fn with_mail<R>(
        &mut self,
        cx: &mut Cx<'_, P>,
        handler: impl FnOnce(&mut Mail, &mut Cx<'_, Mail>) -> R,
    ) -> R {
        let (result, effects) = collect(cx, cx.config(), |cx| handler(self.mail, cx));
        P::apply_effects(self, effects, cx);
        result
    }
}

/// Runs a handler of the inner protocol `C`. Its saves go to `cx`, and its effects are returned.
///
/// [`Cx::child`] cannot be used where the outer protocol has to see what the handler sends.
pub fn collect<C: Protocol, R>(
    cx: &mut Cx<'_, impl Protocol>,
    config: &C::Config,
    handler: impl FnOnce(&mut Cx<'_, C>) -> R,
) -> (R, Vec<Effect<C>>) {
    let mut sink = Collected {
        saves: Vec::new(),
        effects: Vec::new(),
        is_watched: cx.watched(),
    };
    let now = cx.now();
    let me = cx.me();
    let peers = cx.acquaintances();
    let result = handler(&mut Cx::new(now, me, config, peers, cx.rng(), &mut sink));
    for Save { name, value } in sink.saves {
        match value {
            Some(value) => cx.save(name, value),
            None => cx.unsave(name),
        }
    }
    (result, sink.effects)
}

struct Collected<C: Protocol> {
    saves: Vec<Save>,
    effects: Vec<Effect<C>>,
    is_watched: bool,
}

impl<C: Protocol> Sink<C> for Collected<C> {
    fn push(&mut self, effect: Effect<C>) {
        self.effects.push(effect);
    }

    fn save(&mut self, save: Save) {
        self.saves.push(save);
    }

    fn watched(&self) -> bool {
        self.is_watched
    }
}
