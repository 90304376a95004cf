//! Routes the requests of the API.

use peerglass_core::{Peer, Shown};
use peerglass_kad::Target;
use peerglass_stack::internal::StackExt;
use peerglass_stack::{Command, Privacy, Rejection, Tag};
use peerglass_store::Cid;
use peerglass_trace::{Capture, Cause};
use peerglass_transfer::internal::TransferExt;
use peerglass_transfer::{Ledger, Transfer};
use peerglass_wired::AnyPeer;
use tokio::sync::mpsc;

use super::Driver;
use super::connections::Connection;
use super::hosted::{HostedInput, HostedProtocol};
use super::proofs::Fetch;
use super::requests::{Answer, OperationKind, Request, Wanted};
use super::watchers::Watched;
use crate::error::{Ended, RunError};
use crate::status::{ConnectionInfo, ContactInfo, PeerInfo, Status, Uploads};
use crate::swarm::OpenError;

impl Driver {
    pub(super) fn on_request(&mut self, request: Request) {
        match request {
            Request::StartOperation { tag, kind, waiter } => {
                self.start_operation(tag, kind, waiter)
            }
            Request::Cancel { tag } => {
                if self.waiters.cancel(tag) {
                    self.abort_operation(tag);
                }
            }
            Request::Unshare { root } => {
                self.proofs.withdrawn(&root);
                self.introduce_for(root, None);
                self.command(Command::Unshare { root }, Cause::NONE);
            }
            Request::LeaveRendezvous(root) => {
                self.command_with(Command::Unshare { root }, Privacy::PUBLIC, Cause::NONE);
            }
            Request::Join { addresses, reply } => {
                if let Some(contacts) = self.dialer.join(&mut self.env, addresses, reply) {
                    self.command(Command::Join { contacts }, Cause::NONE);
                }
            }
            Request::Status { reply } => drop(reply.send(self.status())),
            Request::Settle { reply } => self.dialer.relays().settle(reply),
            Request::Attempts { reply } => {
                drop(reply.send(self.dialer.attempts().list(&self.env.book)))
            }
            Request::Contacts { reply } => drop(reply.send(self.contacts())),
            Request::Watch { wants, reply } => drop(reply.send(self.watch(wants))),
            Request::Totals { reply } => drop(reply.send(self.env.log.totals().clone())),
            Request::Run { hosted, reply } => drop(reply.send(self.start_hosted(hosted))),
            Request::Runs { of, reply } => drop(reply.send(self.hosted.runs(of))),
            Request::Command { of, command } => {
                self.deliver_to_hosted(of, HostedInput::Command(command))
            }
            Request::StopHosted { of, reply } => {
                let last = self.stop_hosted(of, Ended::Stopped);
                if let Some(reply) = reply {
                    drop(reply.send(last));
                }
            }
            Request::PinPeer { peer, reply } => drop(reply.send(self.env.book.meet(&peer))),
            Request::AddPeer { peer, reply } => drop(reply.send(self.env.book.add_peer(&peer))),
            Request::PeerInfo { peer, reply } => drop(reply.send(self.env.book.info(peer))),
            Request::Open { peer, opening } => match self.dialer.add_peer(&mut self.env, &peer) {
                Some(peer) => self.dialer.open(&mut self.env, peer, opening),
                None => opening.answer(Err(OpenError::Closed)),
            },
            Request::AcceptReports(queue) => {
                self.reports = Some(queue);
                self.update_protocols();
            }
            Request::Introduce(is_enabled) => {
                self.introductions.is_enabled = is_enabled;
                self.update_protocols();
            }
            Request::IntroduceFor(share, choice) => self.introduce_for(share, choice),
            Request::Uploads { reply } => drop(reply.send(self.uploads())),
            // Handled by the event loop.
            Request::Shutdown => {}
        }
    }

    /// Enables or disables peer exchange for `share`. `None` restores the node's default.
    fn introduce_for(&mut self, share: Cid, choice: Option<bool>) {
        self.introductions.set_override(share, choice);
        self.update_protocols();
    }

    /// Starts an operation in the stack, and registers the channel for its answers.
    fn start_operation(
        &mut self,
        tag: Tag,
        kind: OperationKind,
        answers: mpsc::UnboundedSender<Answer>,
    ) {
        let is_fetch = matches!(kind, OperationKind::Fetch(_) | OperationKind::FetchBlock(_));
        let is_rarest_first = matches!(&kind, OperationKind::Fetch(wanted) if !wanted.is_in_order);
        let privacy = match &mut self.dht_filter {
            Some(dht_filter) => dht_filter.admit(&kind),
            None => Some(kind.privacy(self.network)),
        };
        let Some(privacy) = privacy else {
            return drop(answers.send(Answer::Stored { replicas: 0 }));
        };
        let mut peers = Vec::new();
        let command = match kind {
            OperationKind::Share { root } => {
                self.proofs.announced(root);
                Command::Share { tag, root }
            }
            OperationKind::JoinRendezvous(root) => Command::Share { tag, root },
            OperationKind::FindRendezvous(cid) => Command::FindProviders {
                tag,
                cid,
                wanted: 0,
            },
            OperationKind::Fetch(wanted) => {
                self.proofs.begin(tag, Fetch::of_dag(&wanted, privacy));
                self.introductions
                    .begin(tag, wanted.share.unwrap_or(wanted.cid));
                peers = self.dialer.track_sources(&mut self.env, &wanted.sources);
                let root = wanted.cid;
                let sources = peers.clone();
                Command::Fetch { tag, root, sources }
            }
            OperationKind::FetchBlock(wanted) => {
                self.proofs.begin(tag, Fetch::of_block(&wanted, privacy));
                peers = self.dialer.track_sources(&mut self.env, &wanted.sources);
                let cid = wanted.cid;
                let sources = peers.clone();
                Command::FetchBlock { tag, cid, sources }
            }
            OperationKind::Survey {
                wanted,
                blocks,
                providers,
            } => {
                self.waiters.add(tag, answers, false, peers);
                self.surveys.begin(tag, blocks);
                return self.survey(tag, &wanted, privacy, &providers);
            }
            OperationKind::FindPeer { id } => {
                let Some(peer) = self.env.book.peer(id) else {
                    let why = Rejection::Busy;
                    return drop(answers.send(Answer::Rejected { why }));
                };
                peers.push(peer);
                let target = Target::Peer(peer);
                Command::FindNode { tag, target }
            }
            OperationKind::FindProviders { cid, wanted } => {
                Command::FindProviders { tag, cid, wanted }
            }
            OperationKind::PutValue { key, value } => Command::PutValue { tag, key, value },
            OperationKind::GetValue { key } => Command::GetValue { tag, key },
        };
        self.waiters.add(tag, answers, is_fetch, peers);
        self.command_with(command, privacy, Cause::NONE);
        if is_rarest_first {
            self.command(Command::RarestFirst { tag }, Cause::NONE);
        }
        if is_fetch {
            self.offer_as_sources(self.dialer.connections().peers());
        }
    }

    /// Offers connected `peers` to the running fetches, whether or not they are in the DHT. A
    /// confined fetch (see `proofs`) requests a proof from them first.
    pub(super) fn offer_as_sources(&mut self, peers: Vec<Peer>) {
        peers.iter().for_each(|peer| self.request_proofs(*peer));
        if !peers.is_empty() {
            self.command(Command::Neighbours { peers }, Cause::NONE);
        }
    }

    /// Starts a survey, which asks peers which blocks they have. It covers the named sources, and
    /// those providers and connected peers that may learn the CIDs.
    fn survey(&mut self, tag: Tag, wanted: &Wanted, privacy: Privacy, providers: &[PeerInfo]) {
        self.proofs.begin(tag, Fetch::of_dag(wanted, privacy));
        for peer in self.dialer.track_sources(&mut self.env, &wanted.sources) {
            self.survey_peer(tag, peer);
        }
        let providers = providers
            .iter()
            .filter_map(|info| self.env.book.add_peer(info));
        for peer in [providers.collect(), self.dialer.connections().peers()].concat() {
            match privacy.is_confined() {
                true => self.request_proofs(peer),
                false => self.survey_peer(tag, peer),
            }
        }
    }

    /// Sends `peer` its first batch of want-haves, unless the survey has asked it already.
    pub(super) fn survey_peer(&mut self, tag: Tag, peer: Peer) {
        let id = self.env.remote_id(peer);
        if let Some(batch) = id.and_then(|id| self.surveys.first_batch(tag, id)) {
            self.send_survey(peer, batch);
        }
    }

    pub(super) fn send_survey(&mut self, peer: Peer, batch: peerglass_transfer::Message) {
        // A server answers a want-have for a small block with the block, so the stack must not
        // count that as unsolicited.
        self.feed(Cause::NONE, |stack, cx| {
            stack.on_asked_by_driver(&batch.wants, cx)
        });
        self.send_transfer(peer, Box::new(batch), Cause::NONE);
    }

    /// Aborts an operation. Blocks that still arrive for its cancelled wants are not stored.
    pub(super) fn abort_operation(&mut self, tag: Tag) {
        self.sending.set_aborting(true);
        self.command(Command::Cancel { tag }, Cause::NONE);
        self.sending.set_aborting(false);
    }

    fn start_hosted(&mut self, hosted: HostedProtocol) -> Result<(), RunError> {
        let name = hosted.machine.name();
        let start = self.hosted.add(hosted)?;
        self.update_protocols();
        self.deliver_to_hosted(name, start);
        self.hosted.introduce_peers(name);
        Ok(())
    }

    pub(super) fn stop_hosted(&mut self, name: &str, why: Ended) -> Option<Box<dyn AnyPeer>> {
        self.hosted
            .end(name, why)
            .inspect(|_| self.update_protocols())
    }

    /// Adds a watcher. It has missed the earlier changes, so all fields of the stack's state are
    /// recorded again.
    fn watch(&mut self, wants: Capture) -> Option<mpsc::Receiver<Watched>> {
        let records = self.env.log.watch(wants)?;
        if wants.contents() {
            self.snapshot = Shown::default();
            self.record_state(Cause::NONE);
        }
        Some(records)
    }

    fn status(&mut self) -> Status {
        let book = &self.env.book;
        let log = &self.env.log;
        let addresses = self.dialer.swarm().listeners().cloned().collect();
        let ways = self.dialer.connections().connected_peers();
        let ways = ways.filter_map(|(peer, connections)| {
            let way = connections.iter().map(|connection| connection.way).min();
            Some((book.id_of(peer)?, way?))
        });
        let info = |connection: &Connection| ConnectionInfo {
            address: connection.address.clone(),
            dialled: connection.dialled,
            for_the_last: log.now().since(connection.since),
        };
        let peers = self.dialer.connections().connected_peers();
        let peers = peers
            .filter_map(|(peer, all)| Some((book.id_of(peer)?, all.iter().map(info).collect())));
        let ledgers = self.stack.transfer().into_iter().map(Transfer::ledger);
        let accounts = ledgers.flat_map(Ledger::accounts);
        let accounts = accounts.filter_map(|(peer, account)| Some((book.id_of(peer)?, *account)));
        Status {
            accounts: accounts.collect(),
            id: self.env.id,
            network: self.network,
            addresses,
            reachable_at: book.addresses_of(book.me()),
            invitation: book.invitation().to_vec(),
            peers: peers.collect(),
            ways: ways.collect(),
            contacts: self.stack.kad().contacts(),
            known_peers: book.len(),
            mode: self.stack.kad().mode(),
            totals: log.totals().clone(),
            recording: log.recording(),
            running_for: log.clock().uptime(),
        }
    }

    fn uploads(&self) -> Uploads {
        let Some(transfer) = self.stack.transfer() else {
            return Uploads::default();
        };
        let is_connected = |peer: &Peer| self.dialer.connections().is_connected(*peer);
        Uploads {
            bytes: transfer.ledger().total().bytes_sent,
            takers: (transfer.takers(self.env.log.now()))
                .filter(is_connected)
                .count(),
        }
    }

    fn contacts(&self) -> Vec<ContactInfo> {
        let table = self.stack.kad().table();
        let contacts = (0..table.buckets()).flat_map(|bucket| {
            let peers = table.bucket(bucket);
            let peers = peers.filter_map(|contact| self.env.book.info(contact.peer));
            peers.map(move |peer| ContactInfo { peer, bucket })
        });
        contacts.collect()
    }
}
