//! [`Bench`]: one peer, whose inputs a test supplies and whose effects it reads.

use peerglass_core::{Cx, Effect, Operation, Peer, PeerKeys, Protocol, Rng, Time};

use super::stored;
use crate::{Block, Cid, Config, Event, FetchError, Message, Presence, Transfer, Want, WantKind};

pub(super) const A: Peer = Peer(1);
pub(super) const B: Peer = Peer(2);

pub(super) struct Bench {
    pub(super) transfer: Transfer,
    pub(super) config: Config,
    pub(super) now: Time,
    pub(super) seed: u64,
    /// The effects of the last input.
    pub(super) effects: Vec<Effect<Transfer>>,
}

impl Bench {
    pub(super) fn new() -> Bench {
        Bench {
            transfer: Transfer::default(),
            config: Config::default(),
            now: Time::from_secs(5),
            seed: 1,
            effects: Vec::new(),
        }
    }

    pub(super) fn act<R>(
        &mut self,
        f: impl FnOnce(&mut Transfer, &mut Cx<'_, Transfer>) -> R,
    ) -> R {
        self.effects.clear();
        let known = PeerKeys::derived(self.seed);
        let rng = &mut Rng::new(self.seed);
        let effects = &mut self.effects;
        let mut cx = Cx::new(self.now, Peer(0), &self.config, known, rng, effects);
        f(&mut self.transfer, &mut cx)
    }

    /// Starts a fetch, and reports its root as missing from the store.
    pub(super) fn fetch(&mut self, root: Cid, sources: &[Peer]) -> Operation {
        let operation = self.act(|transfer, cx| transfer.fetch(root, sources, cx));
        assert!(self.lookups().contains(&root), "the store is asked first");
        self.missing(&[root]);
        operation
    }

    pub(super) fn local(&mut self, cid: Cid, links: &[Cid]) {
        self.act(|transfer, cx| transfer.local(cid, Some(stored(10, links)), cx));
    }

    pub(super) fn found(&mut self, cid: Cid, size: Option<u32>) {
        self.act(|transfer, cx| transfer.local(cid, size.map(|it| stored(it, &[])), cx));
    }

    pub(super) fn missing(&mut self, cids: &[Cid]) {
        cids.iter().for_each(|cid| self.found(*cid, None));
    }

    pub(super) fn block(&mut self, from: Peer, cid: Cid) {
        self.receive(from, |it| it.blocks.push(Block { cid, size: 1000 }));
    }

    pub(super) fn presence(&mut self, from: Peer, cid: Cid, have: bool) {
        self.receive(from, |it| it.presences.push(Presence { cid, have }));
    }

    pub(super) fn list(&mut self, from: Peer, full: bool, wants: Vec<Want>) {
        self.receive(from, |it| (it.full, it.wants) = (full, wants));
    }

    fn receive(&mut self, from: Peer, fill: impl FnOnce(&mut Message)) {
        let mut message = Message::default();
        fill(&mut message);
        self.act(|transfer, cx| transfer.on_message(from, message, cx));
    }

    pub(super) fn events(&self) -> Vec<Event> {
        Vec::from_iter(self.effects.iter().filter_map(|effect| match effect {
            Effect::Event(event) => Some((**event).clone()),
            _ => None,
        }))
    }

    pub(super) fn lookups(&self) -> Vec<Cid> {
        Vec::from_iter(self.events().iter().filter_map(|event| match event {
            Event::Lookup { cid } => Some(*cid),
            _ => None,
        }))
    }

    /// Returns the reason in the only event, which must be a failure.
    pub(super) fn failure(&self) -> FetchError {
        match &self.events()[..] {
            [Event::Failed { reason, .. }] => reason.clone(),
            events => panic!("{events:?}"),
        }
    }

    pub(super) fn steps(&self) -> Vec<&'static str> {
        Vec::from_iter(self.effects.iter().filter_map(|effect| match effect {
            Effect::Step(told) => Some(told.step.name),
            _ => None,
        }))
    }

    /// Returns the wants sent, by recipient: `B` for want-block, `H` for want-have, `C` for cancel.
    pub(super) fn wants(&self) -> Vec<(Peer, char, Cid)> {
        let mut wants = Vec::from_iter(sent(&self.effects, |it| &it.wants));
        wants.sort_by_key(|(to, _)| *to);
        Vec::from_iter(wants.into_iter().map(|(to, want)| match want.kind {
            _ if want.cancel => (to, 'C', want.cid),
            WantKind::Block => (to, 'B', want.cid),
            WantKind::Have => (to, 'H', want.cid),
        }))
    }

    pub(super) fn blocks(&self) -> Vec<(Peer, Cid)> {
        Vec::from_iter(sent(&self.effects, |it| &it.blocks).map(|(to, it)| (to, it.cid)))
    }

    pub(super) fn presences(&self) -> Vec<(Peer, Cid, bool)> {
        let presences = sent(&self.effects, |it| &it.presences);
        Vec::from_iter(presences.map(|(to, it)| (to, it.cid, it.have)))
    }

    pub(super) fn messages(&self) -> impl Iterator<Item = &Message> {
        sent(&self.effects, core::slice::from_ref).map(|(_, message)| message)
    }
}

/// Returns the `parts` of all sent messages, each with its recipient.
pub(super) fn sent<T: 'static>(
    effects: &[Effect<Transfer>],
    parts: fn(&Message) -> &[T],
) -> impl Iterator<Item = (Peer, &T)> {
    let messages = effects.iter().filter_map(|effect| match effect {
        Effect::Send { to, message } => Some((*to, message)),
        _ => None,
    });
    messages.flat_map(move |(to, message)| parts(message).iter().map(move |it| (to, it)))
}

pub(super) fn want(cid: Cid, kind: WantKind, priority: i32) -> Want {
    Want {
        cid,
        priority,
        kind,
        cancel: false,
        send_dont_have: true,
    }
}
