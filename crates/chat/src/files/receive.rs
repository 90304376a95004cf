//! The receiving side of a file transfer.

use core::time::Duration;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peerglass_core::{Cx, Time};

use super::send::sha256_hex;
use super::{Arrived, IDLE_TIMEOUT, OFFER_LIFETIME, Progress, has_elapsed, safe_name};
use crate::Chat;
use crate::history::What;
use crate::interface::{Event, Timer};
use crate::message::{Kind, Message};
use crate::outbox::REFUSED;
use crate::people::{Sender, Who};
use crate::user::Scope;

/// The interval between retransmissions of an acceptance, until the first chunk arrives.
const ACCEPT_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum size, in bytes, of a file whose chunks are buffered before the user accepts it.
const MAX_EARLY_BYTES: u64 = 4 << 20;
/// The maximum number of such chunks. The RFC's chunks have 256 bytes.
const MAX_EARLY_CHUNKS: usize = MAX_EARLY_BYTES as usize / 256;

#[derive(Clone, Debug)]
pub(super) struct Receiving {
    from: Who,
    id: String,
    /// The message id of the offer, if it had one.
    offer: Option<String>,
    name: String,
    length: u64,
    /// The SHA-256 hash in hex, if the offer stated one.
    hash: Option<String>,
    stage: Stage,
    last_seen: Time,
    /// The received chunks, by index.
    chunks: BTreeMap<u64, Vec<u8>>,
    /// The total length of the received chunks.
    bytes: u64,
    /// The number of chunks in the file, known once the first one arrives.
    total: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The offer awaits the user's decision.
    Offered,
    /// The user accepted, and no chunk has arrived since.
    Accepted,
    /// Chunks are arriving.
    Transferring,
    /// The file is complete, and the driver is writing it to disk.
    Complete,
    /// The file is on disk.
    Stored,
}

impl Receiving {
    /// Returns the other peer, the file name and the size in bytes, for `emit_file`.
    fn summary(&self) -> (&Who, &str, u64) {
        (&self.from, &self.name, self.length)
    }

    /// Returns whether more of this file is expected from `who`.
    pub(super) fn awaits(&self, who: &Who) -> bool {
        self.from == *who && !matches!(self.stage, Stage::Complete | Stage::Stored)
    }

    fn buffers_early_chunks(&self) -> bool {
        !self.from.is_ours()
            && self.length <= MAX_EARLY_BYTES
            && self.chunks.len() < MAX_EARLY_CHUNKS
    }

    fn is_complete(&self) -> bool {
        self.total == Some(self.chunks.len() as u64)
    }

    /// Adds the chunk in `message`, and returns its index.
    fn add(&mut self, message: &Message) -> Result<u64, &'static str> {
        let number = |key| {
            message
                .lines
                .number(key)
                .ok_or("its chunk index or count is missing")
        };
        let chunk = number("CHUNK_INDEX")?;
        let total = number("TOTAL_CHUNKS")?;
        if chunk >= total || total > self.length.max(1) {
            return Err("its chunk index or count is out of range");
        }
        let data = STANDARD.decode(message.get("DATA").unwrap_or_default());
        let data = data.map_err(|_| "its data is not Base64")?;
        // A chunk arrives again if its acknowledgement was lost.
        if let Entry::Vacant(place) = self.chunks.entry(chunk) {
            if self.bytes + data.len() as u64 > self.length || data.is_empty() && self.length > 0 {
                return Err("its data does not fit the offered size");
            }
            self.bytes += data.len() as u64;
            place.insert(data);
        }
        self.total = Some(total);
        Ok(chunk)
    }
}

impl Chat {
    /// Handles an incoming file offer.
    pub(crate) fn on_offer(
        &mut self,
        sender: &Sender,
        message: &Message,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        self.is_for_me(message)?;
        if self.inbox.is_duplicate(sender, message) {
            self.acknowledge(sender, message, cx);
            return Ok(());
        }
        let id = message.get("FILEID").filter(|id| id.len() <= 64);
        let name = message.get("FILENAME").and_then(safe_name);
        let length = message.lines.number("FILESIZE");
        let (Some(id), Some(name), Some(length)) = (id, name, length) else {
            self.decline(sender, message, cx);
            return Err("its file id, name or size is invalid");
        };
        if length > cx.config().file as u64 || !self.has_room_for_file(cx) {
            self.decline(sender, message, cx);
            return Err("the file is too large, or there are too many");
        }
        self.inbox.remember(sender, message, cx);
        let summary = format!("offers you {name} ({length} bytes)");
        let number = self.add_entry_from(sender, message, What::Deed, summary, cx);
        self.roster.save_person(&sender.who, true, cx);
        let file = Receiving {
            from: sender.who.clone(),
            id: id.to_owned(),
            offer: message.get("MESSAGE_ID").map(str::to_owned),
            name,
            length,
            hash: message.get("SHA256").map(str::to_owned),
            stage: Stage::Offered,
            last_seen: cx.now(),
            chunks: BTreeMap::new(),
            bytes: 0,
            total: None,
        };
        if file.offer.is_none() && file.buffers_early_chunks() {
            // Some programs give up within seconds unless the file's id is acknowledged.
            self.notify_sender(&file, Message::ack(id, "RECEIVED"), cx);
        }
        self.emit_file(number, file.summary(), false, Progress::Offered, cx);
        self.files.receiving.insert(number, file);
        cx.wake_in(OFFER_LIFETIME, Timer::File { entry: number });
        self.acknowledge(sender, message, cx);
        Ok(())
    }

    /// Returns whether another offer fits. Evicts a stored file's record if necessary.
    fn has_room_for_file(&mut self, cx: &Cx<'_, Self>) -> bool {
        let receiving = &mut self.files.receiving;
        if receiving.len() >= cx.config().files {
            let stored = |file: &Receiving| matches!(file.stage, Stage::Stored);
            let first = receiving.iter().find(|(_, file)| stored(file));
            if let Some(first) = first.map(|(number, _)| *number) {
                receiving.remove(&first);
            }
        }
        receiving.len() < cx.config().files
    }

    /// Accepts or declines an offer. `selector` is an entry number, a sender's name for their
    /// latest offer, or empty for the latest of all. Declining this peer's own share withdraws it.
    pub(crate) fn accept(&mut self, selector: &str, is_wanted: bool, cx: &mut Cx<'_, Self>) {
        let number = selector.trim_start_matches('#').parse::<u64>().ok();
        let who = match number {
            Some(_) => None,
            None if selector.is_empty() => None,
            None => match self.roster.resolve_receiver(selector, cx) {
                Some(who) => Some(who),
                None => return,
            },
        };
        let inline = self.files.receiving.iter();
        let inline = inline.filter(|(_, file)| matches!(file.stage, Stage::Offered));
        let offers = inline
            .map(|(at, file)| (*at, &file.from))
            .chain(self.shares_offered());
        let wanted = offers.filter(|(at, from)| {
            number.is_none_or(|number| *at == number) && who.as_ref().is_none_or(|who| *from == who)
        });
        let own = number.filter(|number| !is_wanted && self.serves(*number));
        let Some(number) = own.or(wanted.map(|(at, _)| at).max()) else {
            return Self::refuse("no such file is offered to you", cx);
        };
        if self.files.shared.contains_key(&number) {
            return self.accept_share(number, is_wanted, cx);
        }
        if !is_wanted {
            return self.fail_receiving(number, "you did not want it", cx);
        }
        if let Some(file) = self.files.receiving.get_mut(&number) {
            file.stage = Stage::Accepted;
            file.last_seen = cx.now();
            let file = file.clone();
            self.emit_file(number, file.summary(), false, Progress::Moving, cx);
            if file.is_complete() {
                self.reassemble(number, cx);
            } else {
                self.tick_receiving(number, cx);
            }
        }
    }

    /// Retransmits the acceptance until chunks arrive, and fails the transfer on timeout.
    pub(super) fn tick_receiving(&mut self, number: u64, cx: &mut Cx<'_, Self>) {
        let Some(file) = self.files.receiving.get(&number) else {
            return;
        };
        match file.stage {
            Stage::Offered if has_elapsed(file.last_seen, OFFER_LIFETIME, cx) => {
                self.fail_receiving(number, "the offer is too old", cx);
            }
            Stage::Accepted | Stage::Transferring
                if has_elapsed(file.last_seen, IDLE_TIMEOUT, cx) =>
            {
                self.fail_receiving(number, "no more of it came", cx);
            }
            Stage::Accepted | Stage::Transferring => {
                if file.stage == Stage::Accepted {
                    self.send_acceptance(file, cx);
                }
                cx.wake_in(ACCEPT_INTERVAL, Timer::File { entry: number });
            }
            Stage::Offered | Stage::Complete | Stage::Stored => {}
        }
    }

    pub(super) fn fail_receiving(&mut self, number: u64, why: &str, cx: &mut Cx<'_, Self>) {
        if let Some(file) = self.files.receiving.remove(&number) {
            // Other programs treat any FILE_RECEIVED as success.
            let kind = if file.from.is_ours() {
                Kind::FileReceived.word()
            } else {
                "FILE_REJECT"
            };
            self.send_file_status(&file, kind, REFUSED, cx);
            self.emit_file(number, file.summary(), false, Progress::failed(why), cx);
        }
    }

    /// Sends an acceptance. Other programs get it in every dialect.
    fn send_acceptance(&self, file: &Receiving, cx: &mut Cx<'_, Self>) {
        self.send_file_status(file, Kind::FileAccepted.word(), "ACCEPTED", cx);
        if !file.from.is_ours() {
            self.send_file_status(file, "FILE_ACCEPT", "ACCEPTED", cx);
            self.notify_sender(file, Message::ack(&file.id, "RECEIVED"), cx);
            if let Some(offer) = &file.offer {
                self.notify_sender(file, Message::ack(offer, "ACCEPTED"), cx);
            }
        }
    }

    /// Reports a file's status to its sender, in a message of type `kind`.
    fn send_file_status(&self, file: &Receiving, kind: &str, status: &str, cx: &mut Cx<'_, Self>) {
        let Some((person, address)) = self.roster.people().present(&file.from) else {
            return;
        };
        let user = self.roster.user_for(address, cx);
        let message = Message::of_type(kind)
            .with("FROM", &user)
            .with("TO", &person.user)
            .with("FILEID", &file.id)
            .with("STATUS", status)
            .with("TIMESTAMP", cx.now().as_secs())
            .with("TOKEN", Self::token(&user, Scope::File, cx));
        self.notify_sender(file, message, cx);
    }

    fn notify_sender(&self, file: &Receiving, message: Message, cx: &mut Cx<'_, Self>) {
        if let Some((_, address)) = self.roster.people().present(&file.from) {
            self.roster
                .send_idempotent(&file.from, address, message, cx);
        }
    }

    /// Handles an incoming chunk.
    pub(crate) fn on_chunk(
        &mut self,
        sender: &Sender,
        message: &Message,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        let id = message.get("FILEID").ok_or("it has no FILEID")?;
        let is_match = |file: &Receiving| file.id == id && file.from == sender.who;
        let mut receiving = self.files.receiving.iter_mut();
        let found = receiving.find(|(_, file)| is_match(file));
        let (number, file) = found.ok_or("it is of a file that was not offered")?;
        let number = *number;
        match file.stage {
            Stage::Offered if file.buffers_early_chunks() => {}
            Stage::Offered => return Err("it is of a file that was not accepted"),
            Stage::Accepted | Stage::Transferring => {}
            Stage::Complete => return Ok(()),
            Stage::Stored => {
                let file = file.clone();
                self.send_file_status(&file, Kind::FileReceived.word(), "COMPLETE", cx);
                return Ok(());
            }
        }
        let chunk = file.add(message)?;
        if file.stage != Stage::Offered {
            (file.stage, file.last_seen) = (Stage::Transferring, cx.now());
        }
        let is_complete = file.stage == Stage::Transferring && file.is_complete();
        let own_id = format!("{id}_chunk_{chunk}");
        let ack = Message::ack(message.get("MESSAGE_ID").unwrap_or(&own_id), "RECEIVED");
        self.roster.reply(sender, ack, cx);
        if is_complete {
            self.reassemble(number, cx);
        }
        Ok(())
    }

    /// Reassembles a complete file, verifies its length and hash, and passes it to the driver.
    fn reassemble(&mut self, number: u64, cx: &mut Cx<'_, Self>) {
        let Some(file) = self.files.receiving.get_mut(&number) else {
            return;
        };
        file.stage = Stage::Complete;
        let chunks = core::mem::take(&mut file.chunks);
        let bytes: Vec<u8> = chunks.into_values().flatten().collect();
        let is_intact = bytes.len() as u64 == file.length
            && file
                .hash
                .as_ref()
                .is_none_or(|hash| *hash == sha256_hex(&bytes));
        if is_intact {
            cx.emit(Event::Arrived(Arrived {
                number,
                name: file.name.clone(),
                bytes: Arc::from(bytes),
            }));
        } else {
            self.fail_receiving(number, "what came is not what was offered", cx);
        }
    }

    /// Handles the driver's result of storing a file: its location, or an error.
    pub(crate) fn stored(
        &mut self,
        number: u64,
        place: Result<String, String>,
        cx: &mut Cx<'_, Self>,
    ) {
        match place {
            place if self.files.shared.contains_key(&number) => self.fetched(number, place, cx),
            Ok(place) => {
                if let Some(file) = self.files.receiving.get_mut(&number) {
                    file.stage = Stage::Stored;
                    let file = file.clone();
                    self.send_file_status(&file, Kind::FileReceived.word(), "COMPLETE", cx);
                    self.emit_file(number, file.summary(), false, Progress::Stored(place), cx);
                }
            }
            Err(why) => self.fail_receiving(number, &why, cx),
        }
    }
}
