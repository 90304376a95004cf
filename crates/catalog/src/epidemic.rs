//! Rumour spreading: `protocol = "epidemic"`.
//!
//! Demers et al., *Epidemic Algorithms for Replicated Database Maintenance* (1987), in the random
//! phone call model of Karp et al., *Randomized Rumor Spreading* (2000). At first only p0 knows the
//! rumour. In each round, every peer may call one other peer, chosen uniformly at random.
//!
//! | mode | who calls | rounds until all n peers know |
//! |---|---|---|
//! | push | informed peers send the rumour | log₂ n + ln n + O(1) |
//! | pull | uninformed peers ask for it | log₂ n + O(log log n) |
//! | push-pull | both | log₃ n + O(log log n) |
//!
//! Push starts fast and ends slowly, because most late calls reach informed peers. Pull squares the
//! uninformed fraction in each of its last rounds.
//!
//! The classic mistake is to push only once, to a few peers (*infect and die*). However large the
//! network is, a fanout of f then reaches the fraction S = 1 − e^(−fS): 79.7 % for f = 2.

mod subject;

use std::time::Duration;

use peerglass_core::internal::ShowExt;
use peerglass_core::{Cx, Describe, Message, Peer, Protocol, Show};
use peerglass_lab::units::Span;
use serde::Deserialize;

use crate::narrate;

/// The keys of `[epidemic]`. `docs/reference/protocols.md` lists them.
#[derive(Clone, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Config {
    mode: Mode,
    /// Number of calls that a peer makes in a round. By default 1, and 2 for infect and die.
    fanout: Option<u32>,
    /// Length of a round.
    period: Span,
    #[serde(skip)]
    peers: u32,
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Mode {
    Push,
    Pull,
    PushPull,
    InfectAndDie,
}

/// One peer, in the terms of epidemiology.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Site {
    /// The peer does not know the rumour.
    Susceptible,
    /// The peer has learnt the rumour in this round, and spreads it from the next.
    Exposed,
    /// The peer spreads the rumour.
    Infective,
    /// The peer knows the rumour, and no longer spreads it.
    Removed,
}

#[derive(Clone, Message)]
#[message(protocol = "epidemic")]
pub(crate) enum Call {
    /// Carries the rumour.
    Rumour,
    /// Asks for the rumour.
    Pull,
}

/// Fires at the start of each round.
#[derive(Clone, Copy, Describe)]
pub(crate) struct Round;

/// The event that a peer has learnt the rumour.
#[derive(Clone, Describe)]
pub(crate) struct Informed {
    round: u64,
    by: Peer,
}

impl Protocol for Site {
    type Config = Config;
    type Message = Call;
    type Timer = Round;
    type Command = ();
    type Event = Informed;

    const REPORTS_TOPOLOGY: bool = true;

    /// Rounds begin at multiples of the period, so all peers count the same rounds.
    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        let period = cx.config().period.nanos();
        let remaining = period - cx.now().as_nanos() % period;
        cx.wake_in(Duration::from_nanos(remaining), Round);
    }

    fn on_timer(&mut self, _: Round, cx: &mut Cx<'_, Self>) {
        if *self == Self::Exposed {
            *self = Self::Infective;
        }
        match (*self, cx.config().mode) {
            (Self::Infective, Mode::Push | Mode::PushPull) => call(&Call::Rumour, 1, cx),
            (Self::Susceptible, Mode::Pull | Mode::PushPull) => call(&Call::Pull, 1, cx),
            (Self::Infective, Mode::InfectAndDie) => {
                call(&Call::Rumour, 2, cx);
                *self = Self::Removed;
                return;
            }
            _ => {}
        }
        cx.wake_in(cx.config().period.0, Round);
    }

    fn on_message(&mut self, from: Peer, call: Call, cx: &mut Cx<'_, Self>) {
        match (call, *self) {
            (Call::Rumour, Self::Susceptible) => {
                *self = Self::Exposed;
                let round = cx.now().as_nanos() / cx.config().period.nanos();
                let says = format_args!("learns the rumour from {from} in round {round}");
                narrate(cx, "learns", says);
                cx.emit(Informed { round, by: from });
            }
            (Call::Pull, Self::Infective) => cx.send(from, Call::Rumour),
            _ => {}
        }
    }

    fn on_command(&mut self, (): (), _: &mut Cx<'_, Self>) {}

    fn on_unreachable(&mut self, _: Peer, _: &mut Cx<'_, Self>) {}

    fn shown_role(&self, _: Peer, _: &Config) -> Option<&'static str> {
        Some(match self {
            Self::Susceptible => "susceptible",
            Self::Exposed => "exposed",
            Self::Infective => "infective",
            Self::Removed => "removed",
        })
    }

    fn peers(&self, _: &mut dyn FnMut(Peer)) {}

    fn show(&self, config: &Config, show: &mut Show<'_>) {
        show.optional_role("state", self.shown_role(show.me(), config));
        if !show.is_simulated() {
            return;
        }
        if *self != Self::Susceptible {
            show.plot("peers", "informed", 1.0);
        }
        if show.me() == Peer(0) {
            show.threshold("peers", "half", f64::from(config.peers) / 2.0);
            show.threshold("peers", "all", f64::from(config.peers));
        }
    }
}

/// Sends `message` to other peers, each chosen independently.
fn call(message: &Call, default_fanout: u32, cx: &mut Cx<'_, Site>) {
    let others = cx.config().peers.saturating_sub(1);
    for _ in 0..cx.config().fanout.unwrap_or(default_fanout).min(others) {
        let other = cx.rng().below(others.into()) as u32;
        cx.send(Peer(other + u32::from(other >= cx.me().0)), message.clone());
    }
}

#[cfg(test)]
mod tests {
    use peerglass_check::native::{Input, Life, Place};
    use peerglass_core::{Effect, Peer, Time};

    use super::{Call, Config, Site};

    #[test]
    fn a_peer_narrates_in_the_model_checker() {
        let config = Config::default();
        let place = Place::<Site> {
            config: &config,
            me: Peer(1),
            now: Time::ZERO,
            dice: 0,
        };
        let rumour = Input::Message(Peer(0), Call::Rumour);
        let effects = Life::new(Site::Susceptible).befall(rumour, &place);
        assert!(matches!(&effects[0], Effect::Step(it) if it.step.name == "learns"));
    }
}
