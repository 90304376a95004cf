//! BitTorrent's incentives: `protocol = "choking"`.
//!
//! Cohen, *Incentives Build Robustness in BitTorrent* (2003). p0 has a file, and the other peers
//! trade its pieces, rarest first. A peer uploads only to the neighbours that it has *unchoked*.
//! This file has the exchange of pieces, and [`choker`] decides whom to unchoke.
//!
//! ```text
//!   downloader                        uploader
//!       │ ◀── BITFIELD, HAVE ──────────── │   which pieces it has
//!       │ ◀── UNCHOKE ─────────────────── │   at most 4 + 1 neighbours at a time
//!       │ ─── REQUEST ──────────────────▶ │
//!       │ ◀── PIECE ───────────────────── │   at its upload rate, round-robin
//! ```
//!
//! Pieces carry no data: the sender's upload rate alone limits the transfer. Interest follows from
//! the bitfields and needs no messages. BitTorrent runs over TCP; here messages can be lost, so
//! bitfields and unchokes are repeated in every round, and requests expire.

mod choker;
mod subject;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use peerglass_core::internal::ShowExt;
use peerglass_core::{Cx, Describe, Message, Peer, Protocol, Show};
use peerglass_lab::units::{Frequency, Share};
use serde::Deserialize;

use self::choker::{Account, ROUND, Slot};
use crate::narrate;

const SEED: Peer = Peer(0);
/// Maximum number of a peer's neighbours.
const MAX_NEIGHBOURS: usize = 200;
/// Maximum number of pieces of a file whose bitfield is shown.
const MAX_SHOWN: usize = 200;
/// Number of rounds after which a request counts as lost.
const REQUEST_ROUNDS: u64 = 3;

/// The keys of `[choking]`. `docs/reference/protocols.md` lists them.
#[derive(Clone, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Config {
    pieces: usize,
    /// Pieces that a peer uploads per second.
    upload: Frequency,
    /// Pieces that p0 uploads per second. By default it equals `upload`.
    seed_upload: Option<Frequency>,
    /// The fraction of the other peers that never upload.
    free_riders: Share,
    optimistic_unchoke: bool,
    #[serde(skip)]
    peers: u32,
}

/// One peer.
#[derive(Clone)]
pub(crate) struct Client {
    pieces: Bitfield,
    is_free_rider: bool,
    neighbours: BTreeMap<Peer, Neighbour>,
    /// The requests to serve, at most one of each unchoked neighbour.
    queue: VecDeque<(Peer, u32)>,
    /// Whether [`Timer::Uploaded`] is set.
    is_uploading: bool,
    /// Number of choking rounds so far.
    round: u64,
}

#[derive(Clone, Default)]
struct Neighbour {
    pieces: Bitfield,
    /// Whether the neighbour has unchoked this peer.
    has_unchoked_us: bool,
    /// The piece requested from the neighbour, and the round of the request.
    request: Option<(u32, u64)>,
    account: Account,
}

#[derive(Clone, Message)]
#[message(protocol = "choking")]
pub(crate) enum Packet {
    Bitfield { pieces: Vec<u8> },
    Have { piece: u32 },
    Choke,
    Unchoke,
    Request { piece: u32 },
    Piece { piece: u32 },
}

#[derive(Clone, Copy, Describe)]
pub(crate) enum Timer {
    /// Fires at the start of each choking round.
    Round,
    /// Fires when the time to upload one piece has passed.
    Uploaded,
}

/// The command to connect to the peers that the tracker has named.
#[derive(Clone, Describe)]
pub(crate) struct Connect {
    peers: Vec<Peer>,
}

#[derive(Clone, PartialEq, Describe)]
pub(crate) enum Event {
    Joined,
    FirstPiece,
    Complete,
}

impl Protocol for Client {
    type Config = Config;
    type Message = Packet;
    type Timer = Timer;
    type Command = Connect;
    type Event = Event;

    const REPORTS_TOPOLOGY: bool = true;

    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        self.queue.clear();
        self.is_uploading = false;
        let delay = cx.rng().duration(Duration::ZERO, ROUND);
        cx.wake_in(delay, Timer::Round);
    }

    fn on_command(&mut self, Connect { peers }: Connect, cx: &mut Cx<'_, Self>) {
        cx.emit(Event::Joined);
        peers.into_iter().for_each(|peer| self.connect(peer, cx));
    }

    fn on_message(&mut self, from: Peer, packet: Packet, cx: &mut Cx<'_, Self>) {
        self.connect(from, cx);
        let Some(neighbour) = self.neighbours.get_mut(&from) else {
            return;
        };
        let count = cx.config().pieces;
        match packet {
            Packet::Bitfield { mut pieces } => {
                pieces.truncate(count.div_ceil(8));
                neighbour.pieces = Bitfield(pieces);
            }
            Packet::Have { piece } | Packet::Piece { piece } if piece as usize >= count => {}
            Packet::Have { piece } => neighbour.pieces.insert(piece),
            Packet::Choke => (neighbour.has_unchoked_us, neighbour.request) = (false, None),
            Packet::Unchoke => neighbour.has_unchoked_us = true,
            Packet::Request { .. } if neighbour.account.slot == Slot::Choked => {
                cx.send(from, Packet::Choke);
            }
            Packet::Request { piece } => {
                if self.pieces.contains(piece) {
                    self.queue.retain(|(peer, _)| *peer != from);
                    self.queue.push_back((from, piece));
                    self.upload(cx);
                }
            }
            Packet::Piece { piece } => {
                neighbour.request = None;
                neighbour.account.count_received();
                self.on_piece(piece, cx);
            }
        }
        self.request(from, cx);
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        match timer {
            Timer::Round => {
                self.round += 1;
                for (peer, neighbour) in shuffled(&mut self.neighbours, cx) {
                    let request = &mut neighbour.request;
                    request.take_if(|(_, round)| *round + REQUEST_ROUNDS < self.round);
                    cx.send(*peer, self.pieces.packet());
                }
                if !self.is_free_rider {
                    self.rechoke(cx);
                }
                cx.wake_in(ROUND, Timer::Round);
            }
            Timer::Uploaded => {
                self.is_uploading = false;
                if let Some((peer, piece)) = self.queue.pop_front() {
                    cx.send(peer, Packet::Piece { piece });
                    let neighbour = self.neighbours.entry(peer);
                    neighbour.and_modify(|it| it.account.count_sent());
                }
                self.upload(cx);
            }
        }
    }

    fn on_unreachable(&mut self, _: Peer, _: &mut Cx<'_, Self>) {}

    fn shown_role(&self, _: Peer, config: &Config) -> Option<&'static str> {
        Some(match self.pieces.len() {
            _ if self.is_free_rider => "free rider",
            0 => "newcomer",
            count if count < config.pieces => "leecher",
            _ => "seed",
        })
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.neighbours.keys().copied().for_each(visit);
    }

    fn show(&self, config: &Config, show: &mut Show<'_>) {
        show.optional_role("role", self.shown_role(show.me(), config));
        show.value("pieces", self.pieces.len());
        if config.pieces <= MAX_SHOWN {
            show.when_changed("blocks", &self.pieces.0, |show| {
                let label = |piece| {
                    if self.pieces.contains(piece) {
                        "✓"
                    } else {
                        ""
                    }
                };
                let cells = (0..config.pieces as u32).map(|it| (label(it).to_owned(), true));
                show.cells("blocks", 0, cells);
            });
        }
        for (name, slot) in [
            ("unchoked", Slot::Regular),
            ("optimistic", Slot::Optimistic),
        ] {
            show.bucket(name, "", &self.in_slot(slot), None);
        }
        if show.is_simulated() {
            show.edges("unchoked", &self.in_slot(Slot::Regular), false);
            show.edges("optimistic", &self.in_slot(Slot::Optimistic), true);
            self.plot_progress(config, show);
        }
    }
}

impl Client {
    /// Plots the download progress. A plot sums the values of all peers, so each adds its share of
    /// its group's mean.
    fn plot_progress(&self, config: &Config, show: &mut Show<'_>) {
        const PLOT: &str = "mean number of pieces";
        if show.me() == SEED {
            return show.threshold(PLOT, "whole file", config.pieces as f64);
        }
        let downloaders = f64::from(config.peers.saturating_sub(1));
        let riders = (downloaders * config.free_riders.0).floor();
        let (series, count) = match self.is_free_rider {
            true => ("free riders", riders),
            false => ("contributors", downloaders - riders),
        };
        show.plot(PLOT, series, self.pieces.len() as f64 / count.max(1.0));
    }

    fn connect(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        if !self.neighbours.contains_key(&peer) && self.neighbours.len() < MAX_NEIGHBOURS {
            self.neighbours.insert(peer, Neighbour::default());
            cx.send(peer, self.pieces.packet());
        }
    }

    /// Asks `peer`, if it has unchoked this peer and no request to it is outstanding, for the piece
    /// that the fewest neighbours have (section 2.4.2).
    fn request(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        let all = self.neighbours.values();
        let neighbour = &self.neighbours[&peer];
        if !neighbour.has_unchoked_us || neighbour.request.is_some() {
            return;
        }
        let requested = all.clone().filter_map(|it| Some(it.request?.0));
        let requested: Vec<u32> = requested.collect();
        let mut wanted: Vec<u32> = (0..cx.config().pieces as u32)
            .filter(|piece| neighbour.pieces.contains(*piece) && !self.pieces.contains(*piece))
            .filter(|piece| !requested.contains(piece))
            .collect();
        cx.rng().shuffle(&mut wanted);
        let copies = |piece: &u32| all.clone().filter(|it| it.pieces.contains(*piece)).count();
        if let Some(piece) = wanted.into_iter().min_by_key(copies) {
            let neighbour = self.neighbours.entry(peer);
            neighbour.and_modify(|it| it.request = Some((piece, self.round)));
            cx.send(peer, Packet::Request { piece });
        }
    }

    fn on_piece(&mut self, piece: u32, cx: &mut Cx<'_, Self>) {
        if self.pieces.contains(piece) {
            return;
        }
        self.pieces.insert(piece);
        if self.pieces.len() == 1 {
            narrate(cx, "begins", "gets its first piece");
            cx.emit(Event::FirstPiece);
        }
        if self.pieces.len() == cx.config().pieces {
            narrate(cx, "completes", "has the whole file");
            cx.emit(Event::Complete);
        }
        // Choked neighbours learn of the piece from the next bitfield.
        for (peer, neighbour) in shuffled(&self.neighbours, cx) {
            if neighbour.account.slot != Slot::Choked {
                cx.send(*peer, Packet::Have { piece });
            }
        }
    }

    /// Starts on the next request, unless a piece is being uploaded.
    fn upload(&mut self, cx: &mut Cx<'_, Self>) {
        if !self.is_uploading && !self.queue.is_empty() {
            self.is_uploading = true;
            let config = cx.config();
            let own = config.seed_upload.filter(|_| cx.me() == SEED);
            let seconds = 1.0 / own.unwrap_or(config.upload).0;
            cx.wake_in(Duration::from_secs_f64(seconds), Timer::Uploaded);
        }
    }
}

/// Returns `neighbours` in random order. The first to get a message is the first to answer it,
/// which must not depend on its number.
fn shuffled<T>(neighbours: impl IntoIterator<Item = T>, cx: &mut Cx<'_, Client>) -> Vec<T> {
    let mut neighbours = Vec::from_iter(neighbours);
    cx.rng().shuffle(&mut neighbours);
    neighbours
}

/// A set of pieces, one bit for each.
#[derive(Clone, Default)]
struct Bitfield(Vec<u8>);

impl Bitfield {
    fn contains(&self, piece: u32) -> bool {
        let byte = self.0.get(piece as usize / 8);
        byte.is_some_and(|byte| byte & (0x80 >> (piece % 8)) != 0)
    }

    fn insert(&mut self, piece: u32) {
        let byte = piece as usize / 8;
        self.0.resize(self.0.len().max(byte + 1), 0);
        self.0[byte] |= 0x80 >> (piece % 8);
    }

    fn len(&self) -> usize {
        self.0.iter().map(|byte| byte.count_ones() as usize).sum()
    }

    /// Returns whether `other` has a piece that this set lacks.
    fn lacks_some_of(&self, other: &Self) -> bool {
        let own = self.0.iter().chain(std::iter::repeat(&0));
        other
            .0
            .iter()
            .zip(own)
            .any(|(other, own)| other & !own != 0)
    }

    fn packet(&self) -> Packet {
        let pieces = self.0.clone();
        Packet::Bitfield { pieces }
    }
}
