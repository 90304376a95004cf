//! The receiver's half.

use core::time::Duration;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peerglass_core::{Cx, Time};

use super::send::hex;
use super::{Arrived, IDLE, OFFER, Progress, is_over, safe_name};
use crate::Chat;
use crate::history::What;
use crate::inbox::Sender;
use crate::message::{Kind, Message};
use crate::people::Who;
use crate::talk::{Event, Timer};

/// How often an acceptance is repeated until the first piece comes.
const ACCEPT_AGAIN: Duration = Duration::from_secs(1);

#[derive(Clone, Debug)]
pub(super) struct Receiving {
    from: Who,
    id: String,
    name: String,
    length: u64,
    hash: Option<String>,
    stage: Stage,
    heard: Time,
}

#[derive(Clone, Debug)]
enum Stage {
    /// The person has to say yes or no.
    Asked,
    /// Pieces come.
    Moving {
        pieces: BTreeMap<usize, Vec<u8>>,
        bytes: u64,
    },
    /// All is there, and is being put on disk.
    Whole,
    /// It is on disk.
    Stored,
}

impl Receiving {
    fn about(&self) -> (&Who, &str, u64) {
        (&self.from, &self.name, self.length)
    }
}

impl Chat {
    /// Somebody offers a file.
    pub(crate) fn take_offer(
        &mut self,
        sender: &Sender,
        message: &Message,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        self.is_for_me(message)?;
        if self.has_come(sender, message) {
            self.acknowledge(sender, message, cx);
            return Ok(());
        }
        let id = message.get("FILEID").filter(|id| id.len() <= 64);
        let name = message.get("FILENAME").and_then(safe_name);
        let length = message.lines.number("FILESIZE");
        let (Some(id), Some(name), Some(length)) = (id, name, length) else {
            self.decline(sender, message, cx);
            return Err("it offers no file that could be kept");
        };
        if length > cx.config().file as u64 || !self.has_room_for_file(cx) {
            self.decline(sender, message, cx);
            return Err("the file is too large, or there are too many");
        }
        self.remember(sender, message, cx);
        let deed = format!("offers you {name} ({length} bytes)");
        let entry = self.entry_of(sender, message, What::Deed, deed, cx);
        let number = self.note(entry, cx);
        self.save_person(&sender.who, true, cx);
        let file = Receiving {
            from: sender.who.clone(),
            id: id.to_owned(),
            name,
            length,
            hash: message.get("SHA256").map(str::to_owned),
            stage: Stage::Asked,
            heard: cx.now(),
        };
        self.tell_file(number, file.about(), false, Progress::Offered, cx);
        self.files.receiving.insert(number, file);
        cx.wake_in(OFFER, Timer::File { entry: number });
        self.acknowledge(sender, message, cx);
        Ok(())
    }

    /// Whether one more can be offered. Those that are on disk make room.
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

    /// The person says yes to an offer, by its number or by the name of who made it last; or no.
    pub(crate) fn accept(&mut self, which: &str, is_wanted: bool, cx: &mut Cx<'_, Self>) {
        let number = which.trim_start_matches('#').parse::<u64>().ok();
        let who = match number {
            Some(_) => None,
            None if which.is_empty() => None,
            None => match self.mean(which, cx) {
                Some(who) => Some(who),
                None => return,
            },
        };
        let inline = self.files.receiving.iter();
        let inline = inline.filter(|(_, file)| matches!(file.stage, Stage::Asked));
        let asked = inline
            .map(|(at, file)| (*at, &file.from))
            .chain(self.shares_offered());
        let meant = asked.filter(|(at, from)| {
            number.is_none_or(|number| *at == number) && who.as_ref().is_none_or(|who| *from == who)
        });
        let own = number.filter(|number| !is_wanted && self.serves(*number));
        let Some(number) = own.or(meant.map(|(at, _)| at).max()) else {
            return Self::refuse("no such file is offered to you", cx);
        };
        if self.files.shared.contains_key(&number) {
            return self.accept_share(number, is_wanted, cx);
        }
        if !is_wanted {
            return self.fail_receiving(number, "you did not want it", cx);
        }
        if let Some(file) = self.files.receiving.get_mut(&number) {
            file.stage = Stage::Moving {
                pieces: BTreeMap::new(),
                bytes: 0,
            };
            file.heard = cx.now();
            let file = file.clone();
            self.tell_file(number, file.about(), false, Progress::Moving, cx);
            self.go_on_receiving(number, cx);
        }
    }

    /// Repeats the acceptance until pieces come, and gives up when none do.
    pub(super) fn go_on_receiving(&mut self, number: u64, cx: &mut Cx<'_, Self>) {
        let Some(file) = self.files.receiving.get(&number) else {
            return;
        };
        match &file.stage {
            Stage::Asked if is_over(file.heard, OFFER, cx) => {
                self.fail_receiving(number, "the offer is too old", cx);
            }
            Stage::Moving { .. } if is_over(file.heard, IDLE, cx) => {
                self.fail_receiving(number, "no more of it came", cx);
            }
            Stage::Moving { pieces, .. } => {
                if pieces.is_empty() {
                    self.say_of_file(file, Kind::FileAccepted, "ACCEPTED", cx);
                }
                cx.wake_in(ACCEPT_AGAIN, Timer::File { entry: number });
            }
            Stage::Asked | Stage::Whole | Stage::Stored => {}
        }
    }

    fn fail_receiving(&mut self, number: u64, why: &str, cx: &mut Cx<'_, Self>) {
        if let Some(file) = self.files.receiving.remove(&number) {
            if file.from.is_ours() {
                self.say_of_file(&file, Kind::FileReceived, "REFUSED", cx);
            }
            let progress = Progress::Failed(why.to_owned());
            self.tell_file(number, file.about(), false, progress, cx);
        }
    }

    /// Tells the sender how it stands with a file.
    fn say_of_file(&self, file: &Receiving, kind: Kind, status: &str, cx: &mut Cx<'_, Self>) {
        let Some((person, address)) = self
            .people
            .get(&file.from)
            .and_then(|person| Some((person, person.address?)))
        else {
            return;
        };
        let mut message = Message::new(kind)
            .with("FROM", self.user_for(address, cx))
            .with("TO", &person.user)
            .with("FILEID", &file.id)
            .with("STATUS", status)
            .with("TIMESTAMP", cx.now().as_secs());
        message.style = person.style;
        self.send_to(&file.from, address, message, cx);
        if kind == Kind::FileAccepted && !file.from.is_ours() {
            // Others wait for an acknowledgement that names the file.
            self.acknowledge_piece(file, &file.id, cx);
        }
    }

    fn acknowledge_piece(&self, file: &Receiving, id: &str, cx: &mut Cx<'_, Self>) {
        let person = self.people.get(&file.from);
        if let Some((person, address)) = person.and_then(|person| Some((person, person.address?))) {
            let mut ack = Message::new(Kind::Ack)
                .with("MESSAGE_ID", id)
                .with("STATUS", "RECEIVED");
            ack.style = person.style;
            self.send_to(&file.from, address, ack, cx);
        }
    }

    /// A piece comes.
    pub(crate) fn take_piece(
        &mut self,
        sender: &Sender,
        message: &Message,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        let id = message.get("FILEID").ok_or("it is of no file")?;
        let is_it = |file: &Receiving| file.id == id && file.from == sender.who;
        let mut receiving = self.files.receiving.iter_mut();
        let found = receiving.find(|(_, file)| is_it(file));
        let (number, file) = found.ok_or("it is of a file that was not offered")?;
        let (number, now) = (*number, cx.now());
        let length = file.length;
        let (pieces, bytes) = match &mut file.stage {
            Stage::Asked => return Err("it is of a file that was not accepted"),
            Stage::Whole => return Ok(()),
            Stage::Stored => {
                let file = file.clone();
                self.say_of_file(&file, Kind::FileReceived, "COMPLETE", cx);
                return Ok(());
            }
            Stage::Moving { pieces, bytes } => (pieces, bytes),
        };
        let piece = message
            .lines
            .number("CHUNK_INDEX")
            .ok_or("it has no place")?;
        let total = message
            .lines
            .number("TOTAL_CHUNKS")
            .ok_or("it has no place")?;
        if piece >= total || total > length.max(1) {
            return Err("there are no such pieces");
        }
        let data = STANDARD.decode(message.get("DATA").unwrap_or_default());
        let data = data.map_err(|_| "its data is not Base64")?;
        // One that is there already comes again when its acknowledgement was lost.
        if let Entry::Vacant(place) = pieces.entry(piece as usize) {
            if *bytes + data.len() as u64 > length || data.is_empty() && length > 0 {
                return Err("its file would be longer than was said");
            }
            *bytes += data.len() as u64;
            place.insert(data);
        }
        file.heard = now;
        let is_whole = pieces.len() as u64 == total;
        if let Some(file) = self.files.receiving.get(&number) {
            self.acknowledge_piece(file, &format!("{}_chunk_{piece}", file.id), cx);
        }
        if is_whole {
            self.put_together(number, cx);
        }
        Ok(())
    }

    /// All pieces are there.
    fn put_together(&mut self, number: u64, cx: &mut Cx<'_, Self>) {
        let Some(file) = self.files.receiving.get_mut(&number) else {
            return;
        };
        let Stage::Moving { pieces, .. } = core::mem::replace(&mut file.stage, Stage::Whole) else {
            return;
        };
        let bytes: Vec<u8> = pieces.into_values().flatten().collect();
        let is_right = bytes.len() as u64 == file.length
            && file.hash.as_ref().is_none_or(|hash| *hash == hex(&bytes));
        if is_right {
            cx.emit(Event::Arrived(Arrived {
                number,
                name: file.name.clone(),
                bytes: Arc::from(bytes),
            }));
        } else {
            self.fail_receiving(number, "what came is not what was offered", cx);
        }
    }

    /// A file is on disk, at this place; or it could not be put there.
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
                    self.say_of_file(&file, Kind::FileReceived, "COMPLETE", cx);
                    self.tell_file(number, file.about(), false, Progress::Stored(place), cx);
                }
            }
            Err(why) => self.fail_receiving(number, &why, cx),
        }
    }
}
