//! The sending side of a file transfer.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use data_encoding::HEXLOWER;
use peerglass_core::internal::backoff;
use peerglass_core::{Cx, Key, Time};

use super::{IDLE_TIMEOUT, OFFER_LIFETIME, Progress, TICK, has_elapsed, safe_name};
use crate::Chat;
use crate::history::What;
use crate::interface::Timer;
use crate::message::{Kind, Message};
use crate::outbox::REFUSED;
use crate::people::Who;
use crate::roster::endpoints;
use crate::user::Scope;

/// The chunk size in bytes, chosen so that a datagram fits into one packet.
const CHUNK_LEN: usize = 768;
/// The chunk size in bytes for a remote contact. The mail service fragments chunks if necessary.
const REMOTE_CHUNK_LEN: usize = 4 << 10;
/// The maximum number of chunks in flight.
const WINDOW: usize = 16;
/// The retransmission timeout before the first RTT sample.
const INITIAL_RTO: Duration = Duration::from_millis(500);
/// The retransmission timeout for a remote contact. The mail service retransmits for that long.
const REMOTE_RTO: Duration = Duration::from_secs(10);

#[derive(Clone, Debug)]
pub(super) struct Sending {
    pub(super) to: Who,
    id: String,
    /// The message id of the offer.
    offer: String,
    name: String,
    bytes: Arc<[u8]>,
    /// The chunk size in bytes.
    chunk: usize,
    /// The time of acceptance, or `None` while the offer is pending.
    accepted: Option<Time>,
    /// The time of the receiver's last response, or of the offer if there is none.
    last_seen: Time,
    /// The index of the next chunk to enter the window.
    next: usize,
    /// The unacknowledged chunks, with their transmission times.
    in_flight: BTreeMap<usize, InFlight>,
    /// The smoothed RTT.
    smoothed_rtt: Option<Duration>,
    /// The time when the last chunk was resent to elicit the final confirmation.
    last_probe: Time,
}

#[derive(Clone, Copy, Debug)]
struct InFlight {
    /// The time of the chunk's last transmission.
    at: Time,
    /// The number of retransmissions.
    tries: u32,
}

impl Sending {
    fn chunks(&self) -> usize {
        chunks_of(&self.bytes, self.chunk)
    }

    /// Returns the timeout of a chunk that has been retransmitted `tries` times.
    fn rto(&self, tries: u32) -> Duration {
        let rto = self.smoothed_rtt.map_or(INITIAL_RTO, |rtt| rtt * 4);
        let rto = rto.max(Duration::from_millis(20));
        backoff::delay(rto, tries.min(4), Duration::from_secs(2))
    }

    /// Returns the other peer, the file name and the size in bytes, for `emit_file`.
    fn summary(&self) -> (&Who, &str, u64) {
        (&self.to, &self.name, self.bytes.len() as u64)
    }
}

impl Chat {
    /// Offers a file to a peer.
    pub(crate) fn offer(&mut self, to: &str, name: &str, bytes: Arc<[u8]>, cx: &mut Cx<'_, Self>) {
        let limit = cx.config().file;
        let Some(name) = safe_name(name) else {
            return Self::refuse(format!("{name:?} is not a valid file name"), cx);
        };
        if bytes.len() > limit {
            let why = format!(
                "{name} has {} bytes, and the maximum is {limit}: split it into several files",
                bytes.len()
            );
            return Self::refuse(why, cx);
        }
        if self.files.sending.len() >= cx.config().files {
            return Self::refuse("too many files wait to be accepted: try again later", cx);
        }
        let Some(who) = self.roster.resolve_receiver(to, cx) else {
            return;
        };
        let id = Self::random_id(cx);
        let offer = Self::random_id(cx);
        let chunk = if self.roster.is_remote(&who) {
            REMOTE_CHUNK_LEN
        } else {
            CHUNK_LEN
        };
        let draft = Message::draft(Kind::FileOffer)
            .with("FILENAME", &name)
            .with("FILESIZE", bytes.len())
            .with("FILETYPE", media_type(&name))
            .with("FILEID", &id)
            .with("TIMESTAMP", cx.now().as_secs())
            .with("TOKEN", "")
            .with("MESSAGE_ID", &offer)
            // Some programs read the number of chunks from the offer only.
            .with("TOTAL_CHUNKS", chunks_of(&bytes, chunk))
            .with("CHUNK_SIZE", chunk)
            .with("SHA256", sha256_hex(&bytes));
        let summary = format!("offer {name} to {}", self.roster.label(&who));
        let number = self.submit(draft, What::Deed, &summary, std::slice::from_ref(&who), cx);
        let Some(number) = number else {
            return;
        };
        let now = cx.now();
        let sending = Sending {
            to: who,
            id,
            offer,
            name,
            bytes,
            chunk,
            accepted: None,
            last_seen: now,
            next: 0,
            in_flight: BTreeMap::new(),
            smoothed_rtt: None,
            last_probe: now,
        };
        self.emit_file(number, sending.summary(), true, Progress::Offered, cx);
        self.files.sending.insert(number, sending);
        cx.wake_in(OFFER_LIFETIME, Timer::File { entry: number });
    }

    /// Handles a message that accepts, declines or confirms a file.
    pub(crate) fn on_file_response(
        &mut self,
        who: &Who,
        message: &Message,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        let handler = match message.get("TYPE").unwrap_or_default() {
            "FILE_REJECT" | "FILE_REJECTED" => Self::on_refusal,
            "FILE_ACCEPT" | "FILE_ACCEPTED" | "FILE_RECEIVED" if is_refusal(message) => {
                Self::on_refusal
            }
            "FILE_ACCEPT" | "FILE_ACCEPTED" => Self::on_acceptance,
            "FILE_RECEIVED" => Self::on_receipt,
            _ => return Err("its type is not known"),
        };
        let id = message.get("FILEID").ok_or("it has no FILEID")?;
        let mut sending = self.files.sending.iter();
        let found = sending.find(|(_, file)| file.id == id && file.to == *who);
        let number = *found.ok_or("it is about no file that was offered")?.0;
        self.confirm(number, who, cx);
        handler(self, number, cx);
        Ok(())
    }

    /// Handles an acknowledgement by which another program accepts or declines a file. Returns
    /// false if it does neither.
    pub(crate) fn on_offer_ack(
        &mut self,
        who: &Who,
        id: &str,
        ack: &Message,
        cx: &mut Cx<'_, Self>,
    ) -> bool {
        let mut sending = self.files.sending.iter().filter(|_| !who.is_ours());
        let found =
            sending.find(|(_, file)| file.to == *who && (file.id == id || file.offer == id));
        let Some((&number, file)) = found else {
            return false;
        };
        if is_refusal(ack) {
            self.on_refusal(number, cx);
        } else if file.id == id || ack.get("STATUS") == Some("ACCEPTED") {
            self.on_acceptance(number, cx);
        } else {
            return false;
        }
        self.confirm(number, who, cx);
        true
    }

    /// Starts the transfer once the receiver accepts.
    fn on_acceptance(&mut self, number: u64, cx: &mut Cx<'_, Self>) {
        let Some(file) = self.files.sending.get_mut(&number) else {
            return;
        };
        file.last_seen = cx.now();
        if file.accepted.is_none() {
            file.accepted = Some(cx.now());
            if let Some(file) = self.files.sending.get(&number) {
                self.emit_file(number, file.summary(), true, Progress::Moving, cx);
            }
            self.tick_sending(number, cx);
        }
    }

    /// Fails the transfer on timeout. Otherwise retransmits overdue chunks and fills the window.
    pub(super) fn tick_sending(&mut self, number: u64, cx: &mut Cx<'_, Self>) {
        let Some(file) = self.files.sending.get(&number) else {
            return;
        };
        let limit = if file.accepted.is_some() {
            IDLE_TIMEOUT
        } else {
            OFFER_LIFETIME
        };
        if has_elapsed(file.last_seen, limit, cx) {
            return self.fail_sending(number, "no answer", cx);
        }
        if file.accepted.is_none() {
            return;
        }
        cx.wake_in(TICK, Timer::File { entry: number });
        self.fill_window(number, cx);
    }

    fn fill_window(&mut self, number: u64, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let file = self.files.sending.get(&number);
        let is_remote = file.is_some_and(|file| self.roster.is_remote(&file.to));
        let Some(file) = self.files.sending.get_mut(&number) else {
            return;
        };
        let mut due: Vec<usize> = Vec::new();
        let is_ours = file.to.is_ours();
        if !is_ours && file.smoothed_rtt.is_none() {
            // This receiver may never acknowledge chunks, so do not wait for it.
            file.in_flight.clear();
        }
        for (chunk, flight) in &file.in_flight {
            let rto = if is_remote {
                REMOTE_RTO
            } else {
                file.rto(flight.tries)
            };
            if now.since(flight.at) >= rto {
                due.push(*chunk);
            }
        }
        while file.in_flight.len() < WINDOW && file.next < file.chunks() {
            let flight = InFlight { at: now, tries: 0 };
            file.in_flight.insert(file.next, flight);
            due.push(file.next);
            file.next += 1;
        }
        let is_all_acked = file.in_flight.is_empty() && file.next == file.chunks();
        if is_all_acked && now.since(file.last_probe) >= Duration::from_secs(1) {
            // A receiver with the whole file repeats its confirmation on a duplicate chunk. One
            // that acknowledges no chunks may lack any of them, so start over for it.
            file.last_probe = now;
            due.push(file.chunks() - 1);
            if !is_ours && file.smoothed_rtt.is_none() {
                file.next = 0;
            }
        }
        for chunk in &due {
            if let Some(flight) = file
                .in_flight
                .get_mut(chunk)
                .filter(|flight| flight.at != now)
            {
                flight.at = now;
                flight.tries += 1;
            }
        }
        for chunk in due {
            self.send_chunk(number, chunk, cx);
        }
    }

    fn send_chunk(&self, number: u64, chunk: usize, cx: &mut Cx<'_, Self>) {
        let Some(file) = self.files.sending.get(&number) else {
            return;
        };
        let Some((person, address)) = self.roster.people().present(&file.to) else {
            return;
        };
        let address = endpoints(&file.to, person, address, cx)[0];
        let begin = (chunk * file.chunk).min(file.bytes.len());
        let data = &file.bytes[begin..(begin + file.chunk).min(file.bytes.len())];
        let user = self.roster.user_for(address, cx);
        let mut message = Message::new(Kind::FileChunk)
            .with("FROM", &user)
            .with("TO", &person.user)
            .with("FILEID", &file.id)
            .with("CHUNK_INDEX", chunk)
            .with("TOTAL_CHUNKS", file.chunks())
            .with("CHUNK_SIZE", file.chunk)
            .with("TOKEN", Self::token(&user, Scope::File, cx))
            .with("DATA", STANDARD.encode(data));
        message.style = person.style;
        self.roster.send_to(&file.to, address, message, cx);
    }

    /// Handles a chunk's acknowledgement. Returns `false` if `id` matches no transfer to `who`.
    pub(crate) fn on_chunk_ack(&mut self, who: &Who, id: &str, cx: &mut Cx<'_, Self>) -> bool {
        let Some((id, chunk)) = id.rsplit_once("_chunk_") else {
            return false;
        };
        let Ok(chunk) = chunk.parse::<usize>() else {
            return false;
        };
        let now = cx.now();
        let mut sending = self.files.sending.iter_mut();
        let found = sending.find(|(_, file)| file.id == id && file.to == *who);
        let Some((number, file)) = found else {
            return false;
        };
        let number = *number;
        file.last_seen = now;
        if let Some(flight) = file.in_flight.remove(&chunk)
            && flight.tries == 0
        {
            let rtt = now.since(flight.at);
            let before = file.smoothed_rtt.unwrap_or(rtt);
            file.smoothed_rtt = Some((before * 7 + rtt) / 8);
        }
        self.fill_window(number, cx);
        true
    }

    /// Handles the confirmation that the whole file is on the receiver's disk.
    fn on_receipt(&mut self, number: u64, cx: &mut Cx<'_, Self>) {
        if let Some(file) = self.files.sending.remove(&number) {
            let receiver = self.roster.label(&file.to);
            self.emit_file(number, file.summary(), true, Progress::Stored(receiver), cx);
        }
    }

    pub(super) fn fail_sending(&mut self, number: u64, why: &str, cx: &mut Cx<'_, Self>) {
        if let Some(file) = self.files.sending.remove(&number) {
            self.emit_file(number, file.summary(), true, Progress::failed(why), cx);
        }
    }

    /// Fails a transfer that the receiver declined or could not store.
    fn on_refusal(&mut self, number: u64, cx: &mut Cx<'_, Self>) {
        self.fail_sending(number, "they did not take it", cx);
    }
}

fn chunks_of(bytes: &[u8], chunk: usize) -> usize {
    bytes.len().div_ceil(chunk).max(1)
}

fn is_refusal(answer: &Message) -> bool {
    let status = answer.get("STATUS");
    matches!(status, Some(REFUSED | "REJECTED" | "DECLINED" | "IGNORED"))
}

/// Returns a file's SHA-256 hash in hexadecimal, as it appears in offers.
pub(super) fn sha256_hex(bytes: &[u8]) -> String {
    HEXLOWER.encode(&Key::of(bytes).to_bytes())
}

/// Guesses the media type from the file extension. Only common types are known.
fn media_type(name: &str) -> &'static str {
    let end = name.rsplit_once('.').map_or("", |(_, end)| end);
    match end.to_ascii_lowercase().as_str() {
        "jpg" | "jpeg" => "image/jpeg",
        "png" => "image/png",
        "gif" => "image/gif",
        "webp" => "image/webp",
        "pdf" => "application/pdf",
        "txt" | "md" => "text/plain",
        "zip" => "application/zip",
        "mp3" => "audio/mpeg",
        "mp4" => "video/mp4",
        _ => "application/octet-stream",
    }
}
