//! [`Transfer`]: the protocol. This module only dispatches inputs; fetching is in `client`, and
//! serving in `server`.
//!
//! Every handler ends in the same way: it does the work that has become possible (`settle`), and
//! batches the output for each peer into as few messages as possible (`outbox`).

use core::cell::LazyCell;

use peerglass_core::protocol::PROGRESS_INTERVAL;
use peerglass_core::{Cx, Operation, Peer, Protocol, Show, Time};
use peerglass_store::Cid;

use crate::client::{Client, Env};
use crate::link::Link;
use crate::lookups::Lookups;
use crate::outbox::Outbox;
use crate::server::Server;
use crate::want::Phase;
use crate::{Block, Command, Config, Event, Ledger, Local, Message, Timer};

/// Block exchange at one peer.
#[derive(Clone, Debug, Default)]
pub struct Transfer {
    client: Client,
    server: Server,
    lookups: Lookups,
    ledger: Ledger,
    outbox: Outbox,
    /// Whether the flush timer is armed.
    flushing: bool,
}

impl Transfer {
    /// Creates a peer with no fetches, which serves blocks on request.
    #[must_use]
    pub fn new(_config: &Config) -> Self {
        Self::default()
    }

    /// Starts fetching the DAG below `root`. `sources` are peers expected to have it, and
    /// [`Event::WantSources`] requests more. The fetch ends with [`Event::Done`] or
    /// [`Event::Failed`].
    pub fn fetch(&mut self, root: Cid, sources: &[Peer], cx: &mut Cx<'_, Self>) -> Operation {
        self.run(cx, |client, env| client.fetch(root, sources, env))
    }

    /// Starts fetching a single block, without following its links.
    pub fn fetch_block(&mut self, cid: Cid, sources: &[Peer], cx: &mut Cx<'_, Self>) -> Operation {
        let operation = self.fetch(cid, sources, cx);
        self.client.set(operation.number, |it| it.shallow = true);
        operation
    }

    /// Makes a fetch a member of a swarm, which gets the rarest blocks first. Call this when the
    /// fetch begins. While no other peer fetches from its sources, it keeps the order of the file.
    ///
    /// When many peers fetch the same DAG, each then gets different blocks and has something to
    /// upload, and no block disappears with its only holder (Cohen: *Incentives Build Robustness in
    /// BitTorrent*, 2003, section 2.4). The uploaders choose the blocks: see
    /// [swarms](crate#swarms).
    pub fn rarest_first(&mut self, operation: Operation) {
        self.client.rarest_first(operation.number);
    }

    /// Makes a fetch skip blocks that none of its sources has, and get all the others before it
    /// fails. Each retry requests the skipped blocks again.
    pub fn skip_unavailable(&mut self, operation: Operation) {
        self.client.set(operation.number, |it| it.skips = true);
    }

    /// Keeps a fetch from disclosing its CIDs to [neighbours](Self::neighbours): it asks only its
    /// sources and the peers that are [admitted](Self::admit). Call this when the fetch begins.
    pub fn confine(&mut self, operation: Operation) {
        self.client.set(operation.number, |it| it.confined = true);
    }

    /// Makes `peer` a neighbour of one fetch, even if the fetch is confined.
    pub fn admit(&mut self, operation: Operation, peer: Peer, cx: &mut Cx<'_, Self>) {
        self.run(cx, |client, env| client.admit(operation.number, peer, env));
    }

    /// Reports connected peers. They are not known to have any blocks, so running fetches probe
    /// them with want-have, unless [confined](Self::confine).
    pub fn neighbours(&mut self, peers: &[Peer], cx: &mut Cx<'_, Self>) {
        self.run(cx, |client, env| client.neighbours(peers, env));
    }

    /// Makes fetches without a source search again immediately. Call this after finding new peers.
    pub fn search_again(&mut self, cx: &mut Cx<'_, Self>) {
        self.run(cx, |client, env| client.search_again(env));
    }

    /// Cancels a fetch without emitting an event. The received blocks are kept.
    pub fn cancel(&mut self, operation: Operation, cx: &mut Cx<'_, Self>) {
        self.run(cx, |client, env| client.cancel(operation.number, env));
    }

    /// Adds sources to a fetch. `done` is true if the search for them has ended.
    pub fn sources(
        &mut self,
        operation: Operation,
        peers: &[Peer],
        done: bool,
        cx: &mut Cx<'_, Self>,
    ) {
        self.run(cx, |client, env| {
            client.sources(operation.number, peers, done, env)
        });
    }

    /// Responds to [`Event::Lookup`], or reports a block that was stored by other means.
    pub fn local(&mut self, cid: Cid, found: Option<Local>, cx: &mut Cx<'_, Self>) {
        // A client's lookup can find a block that the driver has stored and is about to report.
        let is_arriving = self.lookups.answered(&cid) && self.asked(&cid).is_some();
        let size = found.as_ref().map(|local| local.size);
        (self.server).on_local(&cid, size, cx.config(), &mut self.outbox);
        match !is_arriving && self.client.needs(&cid, found.is_some()) {
            true => self.run(cx, |client, env| client.local(cid, found, env)),
            false => self.finish(cx),
        }
    }

    /// Repeats the lookup of every block that a client waits for. Call this after adding blocks to
    /// the store, because clients do not repeat their wants.
    pub fn look_again(&mut self, cx: &mut Cx<'_, Self>) {
        self.server.look_again();
        self.finish(cx);
    }

    /// Reports that the driver has written or discarded `bytes` of block data for `peer`. See
    /// [`Config::outstanding_bytes`].
    pub fn written(&mut self, peer: Peer, bytes: u64, cx: &mut Cx<'_, Self>) {
        self.advance_upload(peer, bytes, None, cx);
    }

    /// Reports that the wants sent to `peer` were lost, although it is reachable. They go to other
    /// sources, and `peer` is retried later.
    pub fn on_source_lost(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        self.run(cx, |client, env| client.on_lost(peer, env));
    }

    /// Reports progress on a slowly arriving block from `peer`. Calling this every few seconds
    /// keeps the source and its fetches from timing out. [`Protocol::on_arriving`] also measures
    /// the rate.
    pub fn on_receiving(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        self.on_arriving(peer, 0, cx);
    }

    /// Reports that the driver did not send `block` to `peer`, because the peer cancelled it or
    /// gets it anyway. The [ledger](Self::ledger) no longer counts it.
    pub fn on_unsent(&mut self, peer: Peer, block: Block) {
        self.ledger.unsent(peer, block.size);
    }

    /// Reports that the driver requested `cid` itself, so the block does not count as unsolicited.
    pub(crate) fn on_asked_by_driver(&mut self, cid: &Cid, now: Time) {
        self.client.history.insert(cid, now);
    }

    /// Reports the driver's upload limit in bytes per second, so that offers do not exceed it.
    pub(crate) fn set_upload_limit(&mut self, rate: Option<u64>) {
        self.server.set_limit(rate);
    }

    /// Returns the ledger of blocks sent and received.
    #[must_use]
    pub fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    /// Returns whether a fetch is waiting for `cid` to arrive.
    #[must_use]
    pub fn is_wanted(&self, cid: &Cid) -> bool {
        (self.client.wants.get(cid)).is_some_and(|want| want.phase == Phase::Wanted)
    }

    /// Returns the peer at which a want-block for `cid` is outstanding.
    #[must_use]
    pub fn asked(&self, cid: &Cid) -> Option<Peer> {
        self.client.wants.get(cid)?.asked
    }

    /// Returns the number of running fetches.
    #[must_use]
    pub fn fetches(&self) -> usize {
        self.client.fetches()
    }

    /// Returns the number of blocks in flight over all fetches.
    #[must_use]
    pub fn in_flight(&self) -> usize {
        self.client.wants.len()
    }

    /// Returns the peers that are fetching from this one.
    pub(crate) fn takers(&self, now: Time) -> impl Iterator<Item = Peer> {
        self.server.takers(now)
    }

    /// Returns the number of wants stored for all clients.
    #[must_use]
    pub fn client_wants(&self) -> usize {
        self.server.wants()
    }

    /// Returns the number of wants stored for one client.
    #[must_use]
    pub fn wantlist_len(&self, peer: Peer) -> usize {
        self.server.wantlist_len(peer)
    }

    /// Runs `act` on the fetching side, then does the work that has become possible on both sides.
    fn run<R>(
        &mut self,
        cx: &mut Cx<'_, Self>,
        act: impl FnOnce(&mut Client, &mut Env<'_, '_>) -> R,
    ) -> R {
        let (client, mut env) = self.split(cx);
        let result = act(client, &mut env);
        client.settle(&mut env);
        self.finish(cx);
        result
    }

    fn split<'e, 'c>(&'e mut self, cx: &'e mut Cx<'c, Self>) -> (&'e mut Client, Env<'e, 'c>) {
        let env = Env {
            cx,
            out: &mut self.outbox,
            lookups: &mut self.lookups,
            ledger: &mut self.ledger,
            server: &self.server,
        };
        (&mut self.client, env)
    }

    /// Ends a handler: sends queued blocks, starts lookups, makes offers and flushes the outbox.
    fn finish(&mut self, cx: &mut Cx<'_, Self>) {
        self.server.send(&mut self.ledger, &mut self.outbox, cx);
        self.server.look_up(&mut self.lookups, cx);
        // Our uplink is unmeasured, and may be as slow as another swarm peer's first upload (its
        // trial).
        let is_unmeasured = self.server.upload_time().is_none();
        let config = cx.config();
        let may_be_slow = LazyCell::new(|| {
            is_unmeasured && self.client.slow_trials(config).any(Link::has_steady_rate)
        });
        // A peer's response to an offer would queue behind the block that we requested from it.
        let must_wait = |peer| *may_be_slow || self.client.awaits_member(peer);
        let is_seeder = self.client.fetches() == 0;
        let is_short = self.client.has_short_swarm();
        (self.server).offer(is_seeder, is_short, must_wait, &mut self.outbox, cx);
        let held = self.outbox.flush(self.lookups.len() > 0, cx);
        if held && !core::mem::replace(&mut self.flushing, true) {
            cx.wake_in(cx.config().coalesce, Timer::Flush);
        }
    }

    /// Handles written bytes. If they end an upload, the wants that have waited for it leave.
    fn advance_upload(&mut self, to: Peer, bytes: u64, at: Option<Time>, cx: &mut Cx<'_, Self>) {
        let was_uploading = self.server.is_uploading(to);
        self.server.on_written(to, bytes, at);
        match was_uploading && !self.server.is_uploading(to) {
            true => self.run(cx, |_, _| ()),
            false => self.finish(cx),
        }
    }

    /// Handles a received block: advances our fetches and serves the clients that wait for it.
    fn on_block(&mut self, from: Peer, block: Block, cx: &mut Cx<'_, Self>) {
        let (client, mut env) = self.split(cx);
        if client.on_block(from, block, &mut env) {
            self.server
                .on_local(&block.cid, Some(block.size), cx.config(), &mut self.outbox);
        }
    }
}

impl Protocol for Transfer {
    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn start(&mut self, _cx: &mut Cx<'_, Self>) {}

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        for block in &message.blocks {
            self.on_block(from, *block, cx);
        }
        let was_uploading = self.server.is_uploading(from);
        if message.full || !message.wants.is_empty() {
            let out = &mut self.outbox;
            self.server
                .on_wants(from, message.full, &message.wants, out, cx);
        }
        self.client.note_upload_time(from, &message.wants);
        // Most messages of a swarm only change a member's wantlist.
        let has_answers = !message.blocks.is_empty() || !message.presences.is_empty();
        if !has_answers && !was_uploading && self.client.knows_as_member(from) {
            return self.finish(cx);
        }
        self.run(cx, |client, env| {
            client.on_wants(from, &message.wants, env);
            client.on_presences(from, &message, env);
        });
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        match timer {
            Timer::Answer(peer) => {
                self.run(cx, |client, env| client.on_response_timeout(peer, env))
            }
            Timer::Fetch(number) => self.run(cx, |client, env| client.check(number, env)),
            Timer::Flush => {
                self.flushing = false;
                self.outbox.flush(false, cx);
            }
        }
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_, Self>) {
        match command {
            Command::Fetch { root, sources } => {
                self.fetch(root, &sources, cx);
            }
            Command::Cancel { operation } => self.cancel(operation, cx),
            Command::Sources {
                operation,
                peers,
                done,
            } => self.sources(operation, &peers, done, cx),
            Command::Local { cid, found } => self.local(cid, found, cx),
            Command::Written { peer, bytes } => self.written(peer, bytes, cx),
        }
    }

    fn on_unreachable(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        self.server.on_unreachable(peer);
        self.run(cx, |client, env| {
            client.on_lost(peer, env);
            // This includes the cancels that were just queued.
            env.out.forget(peer);
        });
    }

    fn streamed(message: &Message) -> Option<u32> {
        Some(u32::try_from(message.block_bytes()).unwrap_or(u32::MAX))
    }

    fn on_written(&mut self, to: Peer, bytes: u64, cx: &mut Cx<'_, Self>) {
        self.client.on_written(to, cx.now());
        self.advance_upload(to, bytes, Some(cx.now()), cx);
    }

    fn on_arriving(&mut self, from: Peer, bytes: u64, cx: &mut Cx<'_, Self>) {
        self.client.on_arriving(from, bytes, cx.now());
        // Twenty sources report forty times a second, and reports only change estimates. This saves
        // a quarter of the time of `labs/first-look.toml` with a file of 46 MiB.
        if cx.now() >= self.client.settled + PROGRESS_INTERVAL / 2 {
            self.run(cx, |_, _| ());
        }
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.client.peers().for_each(|peer| visit(*peer));
        self.server.peers(visit);
        self.ledger.accounts().for_each(|(peer, _)| visit(peer));
    }

    fn show(&self, _: &Config, show: &mut Show<'_>) {
        self.client.show(show);
    }
}
