//! [`Stack`]: the composed peer. It routes each input to a child protocol, and translates the
//! child's events into commands for the other child or into events for the application.

use std::sync::Arc;

use peerglass_core::{Ahead, Compose, Cx, Operation, Peer, Protocol, Show};
use peerglass_kad::{self as kad, Kad, Name};
use peerglass_store::Cid;
use peerglass_transfer::internal::TransferExt;
use peerglass_transfer::{self as transfer, Transfer};

use crate::pending::{PendingOperations, Purpose};
use crate::{Command, Event, Message, Privacy, Rejection, Tag, Timer};

/// The parameters of both child protocols, shared by many peers.
#[derive(Debug, Default)]
pub struct Config {
    /// The Kademlia parameters.
    pub kad: kad::Config,
    /// The block exchange parameters.
    pub transfer: transfer::Config,
}

/// One peer: Kademlia composed with block exchange. Kademlia comes first in memory, because it
/// handles most messages.
#[derive(Clone)]
#[repr(C)]
pub struct Stack {
    kad: Kad,
    /// Allocated on first use, because most peers of a million-peer simulation only route.
    transfer: Option<Box<Transfer>>,
    pending: PendingOperations,
    /// Whether a DHT get that no peer has answered is an error instead of a missing value.
    reports_unanswered_gets: bool,
}

impl Stack {
    /// Creates a peer with an empty routing table.
    #[must_use]
    pub fn new(config: &Config) -> Self {
        Self {
            kad: Kad::new(&config.kad),
            transfer: None,
            pending: PendingOperations::default(),
            reports_unanswered_gets: false,
        }
    }

    /// Makes a get end with [`Rejection::Value`] if no peer responded and no value was found. No
    /// other get ends with that rejection. By default, such a get ends as if the key had no value.
    #[must_use]
    pub fn with_unanswered_gets_reported(mut self) -> Self {
        self.reports_unanswered_gets = true;
        self
    }

    /// Returns the Kademlia state.
    #[must_use]
    pub fn kad(&self) -> &Kad {
        &self.kad
    }

    /// Returns the block exchange state, if this peer has used block exchange.
    #[must_use]
    pub fn transfer(&self) -> Option<&Transfer> {
        self.transfer.as_deref()
    }

    /// Returns whether a fetch is running.
    #[must_use]
    pub fn is_fetching(&self) -> bool {
        self.transfer()
            .is_some_and(|transfer| transfer.fetches() > 0)
    }

    /// Makes the fetch with this tag skip blocks that no source has: see
    /// [`Transfer::skip_unavailable`]. Every fetch of the stack already does so from its start.
    pub fn skip_unavailable(&mut self, tag: Tag) {
        if let Some(transfer) = &mut self.transfer {
            let fetches = self.pending.fetches_of(tag).into_iter();
            fetches.for_each(|fetch| transfer.skip_unavailable(fetch));
        }
    }

    #[cfg(test)]
    pub(crate) fn is_idle(&self) -> bool {
        self.pending.is_empty()
    }

    /// Calls into Kademlia and handles the events that it emits.
    fn with_kad<R>(
        &mut self,
        cx: &mut Cx<'_, Self>,
        run: impl FnOnce(&mut Kad, &mut Cx<'_, Kad>) -> R,
    ) -> R {
        let mut events = Vec::new();
        let result = cx.child(&mut events, |cx| run(&mut self.kad, cx));
        // Events are rare, and even an empty iterator takes three calls to drop.
        if !events.is_empty() {
            events.into_iter().for_each(|event| self.on_kad(event, cx));
        }
        result
    }

    /// Calls into block exchange and handles the events that it emits.
    fn with_transfer<R>(
        &mut self,
        cx: &mut Cx<'_, Self>,
        run: impl FnOnce(&mut Transfer, &mut Cx<'_, Transfer>) -> R,
    ) -> R {
        let mut events = Vec::new();
        let transfer = get_or_init(&mut self.transfer, &cx.config().transfer);
        let result = cx.child(&mut events, |cx| run(transfer, cx));
        for event in events {
            self.on_transfer(event, cx);
        }
        result
    }

    /// Executes a command, disclosing its CID only as far as `privacy` allows.
    /// [`Protocol::on_command`] does the same with [`Privacy::PUBLIC`].
    pub fn on_command_with(&mut self, command: Command, privacy: Privacy, cx: &mut Cx<'_, Self>) {
        match command {
            Command::Join { contacts } => {
                self.start_kad(Purpose::Join, cx, |kad, cx| kad.join(&contacts, cx))
            }
            Command::Contact { peer, server } => {
                self.with_kad(cx, |kad, cx| kad.contact(peer, server, cx))
            }
            Command::SetMode { mode } => self.with_kad(cx, |kad, cx| kad.set_mode(mode, cx)),
            Command::Share { tag, root } => {
                if self
                    .transfer
                    .as_ref()
                    .is_some_and(|transfer| transfer.client_wants() > 0)
                {
                    // The store has grown, so it may now have blocks that other peers wait for.
                    self.with_transfer(cx, |transfer, cx| transfer.look_again(cx));
                }
                match privacy.provider_key(&root) {
                    Some(name) => {
                        self.start_kad(Purpose::Share { tag }, cx, |kad, cx| kad.provide(name, cx))
                    }
                    None => cx.emit(Event::Rejected {
                        tag,
                        why: Rejection::Key,
                    }),
                }
            }
            Command::Unshare { root } => {
                if let Some(name) = privacy.provider_key(&root) {
                    self.kad.stop_providing(&name);
                }
            }
            Command::Fetch { tag, root, sources } => {
                self.fetch(tag, privacy, cx, |transfer, cx| {
                    transfer.fetch(root, &sources, cx)
                })
            }
            Command::FetchBlock { tag, cid, sources } => {
                self.fetch(tag, privacy, cx, |transfer, cx| {
                    transfer.fetch_block(cid, &sources, cx)
                })
            }
            Command::RarestFirst { tag } => {
                if let Some(transfer) = &mut self.transfer {
                    let fetches = self.pending.fetches_of(tag).into_iter();
                    fetches.for_each(|fetch| transfer.rarest_first(fetch));
                }
            }
            // Without a fetch there is nothing to ask or to search for.
            Command::Neighbours { peers } if self.is_fetching() => {
                self.with_transfer(cx, |transfer, cx| transfer.neighbours(&peers, cx))
            }
            Command::SearchAgain if self.is_fetching() => {
                self.with_transfer(cx, |transfer, cx| transfer.search_again(cx))
            }
            Command::Neighbours { .. } | Command::SearchAgain => {}
            Command::Cancel { tag } => self.cancel(tag, cx),
            Command::FindNode { tag, target } => {
                self.start_kad(Purpose::FindNode { tag }, cx, |kad, cx| {
                    kad.find_node(target, cx)
                })
            }
            Command::FindProviders { tag, cid, wanted } => match privacy.provider_key(&cid) {
                Some(name) => self.start_kad(Purpose::FindProviders { tag }, cx, |kad, cx| {
                    kad.find_providers(name, wanted, cx)
                }),
                None => cx.emit(Event::Rejected {
                    tag,
                    why: Rejection::Key,
                }),
            },
            Command::PutValue { tag, key, value } => self.put(tag, &key, &value, cx),
            Command::GetValue { tag, key } => match Name::new(&key) {
                Some(name) => {
                    self.start_kad(Purpose::Get { tag }, cx, |kad, cx| kad.get_value(name, cx))
                }
                None => cx.emit(Event::Rejected {
                    tag,
                    why: Rejection::Key,
                }),
            },
            Command::Local { cid, found } => {
                self.with_transfer(cx, |transfer, cx| transfer.local(cid, found, cx))
            }
            Command::Written { peer, bytes } => {
                self.with_transfer(cx, |transfer, cx| transfer.written(peer, bytes, cx))
            }
        }
    }

    /// Lets the [confined](Privacy::is_confined) fetch with this tag ask `peer` for blocks. The
    /// caller has checked that `peer` knows the content already.
    pub fn admit(&mut self, tag: Tag, peer: Peer, cx: &mut Cx<'_, Self>) {
        for fetch in self.pending.fetches_of(tag) {
            self.with_transfer(cx, |transfer, cx| transfer.admit(fetch, peer, cx));
        }
    }

    /// Reports that the wants sent to `peer` were lost, although it is reachable.
    pub fn on_source_lost(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        if self.transfer.is_some() {
            self.with_transfer(cx, |transfer, cx| transfer.on_source_lost(peer, cx));
        }
    }

    /// Reports progress on a slowly arriving block: see [`Transfer::on_receiving`].
    pub fn on_receiving(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        if self.is_fetching() {
            self.with_transfer(cx, |transfer, cx| transfer.on_receiving(peer, cx));
        }
    }

    /// Reports wants that the driver sent itself, so that their blocks do not count as unsolicited.
    pub(crate) fn on_asked_by_driver(&mut self, wants: &[transfer::Want], cx: &mut Cx<'_, Self>) {
        let transfer = get_or_init(&mut self.transfer, &cx.config().transfer);
        (wants.iter()).for_each(|want| transfer.on_asked_by_driver(&want.cid, cx.now()));
    }

    /// Reports the driver's upload limit, in bytes per second.
    pub(crate) fn set_upload_limit(&mut self, rate: Option<u64>, cx: &mut Cx<'_, Self>) {
        get_or_init(&mut self.transfer, &cx.config().transfer).set_upload_limit(rate);
    }

    /// Reports that the driver did not send a block: see [`Transfer::on_unsent`].
    pub fn on_unsent(&mut self, peer: Peer, block: peerglass_transfer::Block) {
        if let Some(transfer) = &mut self.transfer {
            transfer.on_unsent(peer, block);
        }
    }

    /// Starts a Kademlia operation. It is registered before its events are handled, so that even an
    /// operation that ends immediately is answered.
    fn start_kad(
        &mut self,
        purpose: Purpose,
        cx: &mut Cx<'_, Self>,
        start: impl FnOnce(&mut Kad, &mut Cx<'_, Kad>) -> Operation,
    ) {
        let mut events = Vec::new();
        let operation = cx.child(&mut events, |cx| start(&mut self.kad, cx));
        self.pending.add(operation, purpose);
        for event in events {
            self.on_kad(event, cx);
        }
    }

    fn on_kad(&mut self, event: kad::Event, cx: &mut Cx<'_, Self>) {
        match event {
            kad::Event::Joined {
                operation,
                contacts,
                ..
            } => {
                self.pending.end(operation);
                cx.emit(Event::Joined { contacts });
                if contacts > 0 {
                    self.on_command(Command::SearchAgain, cx);
                }
            }
            kad::Event::Mode { mode } => cx.emit(Event::Mode { mode }),
            kad::Event::Republished {
                keys, peers, age, ..
            } => cx.emit(Event::Republished { keys, peers, age }),
            kad::Event::Found {
                operation,
                closest,
                hops,
                report,
            } => {
                if let Some(Purpose::FindNode { tag }) = self.pending.end(operation) {
                    cx.emit(Event::Nodes {
                        tag,
                        closest,
                        hops,
                        requests: report.requests,
                    });
                }
            }
            kad::Event::Providers {
                operation,
                providers,
            } => self.on_providers(self.pending.get(operation), providers, None, cx),
            kad::Event::ProvidersEnded {
                operation, report, ..
            } => {
                let purpose = self.pending.end(operation);
                self.on_providers(purpose, Vec::new(), Some(report.hops), cx);
            }
            kad::Event::Provided {
                operation,
                replicas,
                ..
            } => {
                if let Some(Purpose::Share { tag }) = self.pending.end(operation) {
                    cx.emit(Event::Shared { tag, replicas });
                }
            }
            kad::Event::Put {
                operation,
                replicas,
                ..
            } => {
                if let Some(Purpose::Put { tag }) = self.pending.end(operation) {
                    cx.emit(Event::Stored { tag, replicas });
                }
            }
            kad::Event::Value {
                operation,
                value,
                report,
            } => {
                if let Some(Purpose::Get { tag }) = self.pending.end(operation) {
                    cx.emit(self.end_of_get(tag, value, &report));
                }
            }
        }
    }

    fn end_of_get(&self, tag: Tag, value: Option<Arc<[u8]>>, report: &kad::Report) -> Event {
        if self.reports_unanswered_gets && value.is_none() && report.hops == 0 {
            // The Python package's `Kademlia` uses the same message.
            let why = "no peer has answered, so the value may exist: try again later";
            let why = Rejection::Value(why.to_owned());
            return Event::Rejected { tag, why };
        }
        Event::Value { tag, value }
    }

    /// Passes providers to the application or to a fetch. `ended` holds the hop count once the
    /// search has ended.
    fn on_providers(
        &mut self,
        purpose: Option<Purpose>,
        providers: Vec<Peer>,
        ended: Option<u32>,
        cx: &mut Cx<'_, Self>,
    ) {
        let done = ended.is_some();
        let tag = match purpose {
            Some(Purpose::FindProviders { tag }) => tag,
            Some(Purpose::Sources { fetch }) => match self.pending.get(fetch) {
                // A provider record does not prove that its peer knows the CID.
                Some(Purpose::Fetch { tag, privacy }) if privacy.is_confined() => tag,
                _ => {
                    let me = cx.me();
                    let peers: Vec<Peer> =
                        providers.into_iter().filter(|peer| *peer != me).collect();
                    return self.with_transfer(cx, |transfer, cx| {
                        transfer.sources(fetch, &peers, done, cx)
                    });
                }
            },
            _ => return,
        };
        cx.emit(Event::Providers {
            tag,
            providers,
            done,
            hops: ended.unwrap_or(0),
        });
    }

    fn on_transfer(&mut self, event: transfer::Event, cx: &mut Cx<'_, Self>) {
        match event {
            transfer::Event::Lookup { cid } => cx.emit(Event::Lookup { cid }),
            transfer::Event::WantSources { operation, root } => {
                self.find_sources(operation, &root, cx)
            }
            transfer::Event::Arrived {
                operation,
                cid,
                size,
                from,
            } => {
                if let Some(Purpose::Fetch { tag, .. }) = self.pending.get(operation) {
                    cx.emit(Event::Arrived {
                        tag,
                        cid,
                        size,
                        from,
                    });
                }
            }
            transfer::Event::Done { operation, summary } => {
                if let Some(tag) = self.end_fetch(operation, cx) {
                    cx.emit(Event::Fetched { tag, summary });
                }
            }
            transfer::Event::Failed { operation, reason } => {
                if let Some(tag) = self.end_fetch(operation, cx) {
                    cx.emit(Event::FetchFailed { tag, reason });
                }
            }
            transfer::Event::Misbehaved { peer, why } => cx.emit(Event::Misbehaved { peer, why }),
        }
    }

    fn find_sources(&mut self, fetch: Operation, root: &Cid, cx: &mut Cx<'_, Self>) {
        if self.pending.sources_of(fetch).is_some() {
            return;
        }
        let Some(Purpose::Fetch { privacy, .. }) = self.pending.get(fetch) else {
            return;
        };
        for name in privacy.search_keys(root) {
            self.start_kad(Purpose::Sources { fetch }, cx, |kad, cx| {
                kad.find_providers(name, 0, cx)
            });
        }
    }

    /// Ends a fetch and cancels its provider searches. Returns the fetch's tag.
    fn end_fetch(&mut self, fetch: Operation, cx: &mut Cx<'_, Self>) -> Option<Tag> {
        while let Some(search) = self.pending.sources_of(fetch) {
            self.pending.end(search);
            self.with_kad(cx, |kad, cx| kad.cancel(search, cx));
        }
        self.pending.end(fetch)?.tag()
    }

    fn fetch(
        &mut self,
        tag: Tag,
        privacy: Privacy,
        cx: &mut Cx<'_, Self>,
        start: impl FnOnce(&mut Transfer, &mut Cx<'_, Transfer>) -> Operation,
    ) {
        let mut events = Vec::new();
        let transfer = get_or_init(&mut self.transfer, &cx.config().transfer);
        let operation = cx.child(&mut events, |cx| start(transfer, cx));
        transfer.skip_unavailable(operation);
        if privacy.is_confined() {
            transfer.confine(operation);
        }
        let privacy = Arc::new(privacy);
        self.pending.add(operation, Purpose::Fetch { tag, privacy });
        for event in events {
            self.on_transfer(event, cx);
        }
    }

    fn cancel(&mut self, tag: Tag, cx: &mut Cx<'_, Self>) {
        for operation in self.pending.of_tag(tag) {
            if let Some(Purpose::Fetch { .. }) = self.pending.get(operation) {
                self.end_fetch(operation, cx);
                self.with_transfer(cx, |transfer, cx| transfer.cancel(operation, cx));
            } else {
                self.pending.end(operation);
                self.with_kad(cx, |kad, cx| kad.cancel(operation, cx));
            }
        }
    }

    fn put(&mut self, tag: Tag, key: &[u8], value: &[u8], cx: &mut Cx<'_, Self>) {
        let Some(name) = Name::new(key) else {
            return cx.emit(Event::Rejected {
                tag,
                why: Rejection::Key,
            });
        };
        let mut events = Vec::new();
        match cx.child(&mut events, |cx| self.kad.put_value(name, value, cx)) {
            Ok(operation) => self.pending.add(operation, Purpose::Put { tag }),
            Err(refusal) => cx.emit(Event::Rejected {
                tag,
                why: Rejection::Value(refusal.to_string()),
            }),
        }
        for event in events {
            self.on_kad(event, cx);
        }
    }
}

/// Returns the block exchange state, creating it on first use.
fn get_or_init<'a>(
    transfer: &'a mut Option<Box<Transfer>>,
    config: &transfer::Config,
) -> &'a mut Transfer {
    transfer.get_or_insert_with(|| Box::new(Transfer::new(config)))
}

impl Protocol for Stack {
    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    const REPORTS_TOPOLOGY: bool = true;

    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        self.with_kad(cx, |kad, cx| kad.start(cx));
    }

    /// Keeps Kademlia's persistent state. Fetches and all other pending operations are dropped
    /// without an event, because their caller has restarted too.
    fn restart(&mut self, cx: &mut Cx<'_, Self>) {
        self.transfer = None;
        self.pending = PendingOperations::default();
        self.with_kad(cx, |kad, cx| kad.restart(cx));
    }

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        match message {
            Message::Kad(message) => self.with_kad(cx, |kad, cx| kad.on_message(from, message, cx)),
            Message::Transfer(message) => {
                self.with_transfer(cx, |transfer, cx| transfer.on_message(from, *message, cx))
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        match timer {
            Timer::Kad(timer) => self.with_kad(cx, |kad, cx| kad.on_timer(timer, cx)),
            Timer::Transfer(timer) => {
                self.with_transfer(cx, |transfer, cx| transfer.on_timer(timer, cx))
            }
        }
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_, Self>) {
        self.on_command_with(command, Privacy::PUBLIC, cx);
    }

    fn on_unreachable(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        self.with_kad(cx, |kad, cx| kad.on_unreachable(peer, cx));
        if self.transfer.is_some() {
            self.with_transfer(cx, |transfer, cx| transfer.on_unreachable(peer, cx));
        }
    }

    fn streamed(message: &Message) -> Option<u32> {
        match message {
            Message::Kad(_) => None,
            Message::Transfer(message) => Transfer::streamed(message),
        }
    }

    fn on_written(&mut self, to: Peer, bytes: u64, cx: &mut Cx<'_, Self>) {
        if self.transfer.is_some() {
            self.with_transfer(cx, |transfer, cx| transfer.on_written(to, bytes, cx));
        }
    }

    fn on_arriving(&mut self, from: Peer, bytes: u64, cx: &mut Cx<'_, Self>) {
        if self.is_fetching() {
            self.with_transfer(cx, |transfer, cx| transfer.on_arriving(from, bytes, cx));
        }
    }

    fn prefetch(&self, ahead: Ahead<'_, Self>) {
        self.kad.prefetch(match ahead {
            Ahead::Message {
                from,
                message: Message::Kad(message),
                acquaintances: peer_keys,
            } => Ahead::Message {
                from,
                message,
                acquaintances: peer_keys,
            },
            Ahead::Message { .. } | Ahead::Other => Ahead::Other,
        });
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.kad.peers(visit);
        if let Some(transfer) = &self.transfer {
            transfer.peers(visit);
        }
    }

    fn show(&self, config: &Config, show: &mut Show<'_>) {
        self.kad.show(&config.kad, show);
        if let Some(transfer) = &self.transfer {
            transfer.show(&config.transfer, show);
        }
    }
}

impl Compose<Kad> for Stack {
    fn config(config: &Config) -> &kad::Config {
        &config.kad
    }
    fn message(message: kad::Message) -> Message {
        Message::Kad(message)
    }
    fn timer(timer: kad::Timer) -> Timer {
        Timer::Kad(timer)
    }
}

impl Compose<Transfer> for Stack {
    fn config(config: &Config) -> &transfer::Config {
        &config.transfer
    }
    fn message(message: transfer::Message) -> Message {
        Message::Transfer(Box::new(message))
    }
    fn timer(timer: transfer::Timer) -> Timer {
        Timer::Transfer(timer)
    }
}
