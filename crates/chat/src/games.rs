//! Tic-tac-toe over the LAN, with one game per opponent at a time.
//!
//! A move is on disk before it is acknowledged, so a game survives a crash. An invalid move changes
//! nothing, but is still answered so that it is not retransmitted.

use std::collections::BTreeMap;

use peerglass_core::{Cx, Key, Saved, Time};

use crate::Chat;
use crate::board::{Board, Mark, Standing};
use crate::history::What;
use crate::interface::Event;
use crate::lines::{Lines, Style};
use crate::message::{Kind, Message};
use crate::people::{Sender, Who};

/// The name under which games are saved.
const ROW: &str = "game";

/// A game against one opponent.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Game {
    /// The game id on the wire.
    id: String,
    /// This peer's mark.
    mine: Mark,
    board: Board,
    /// The number of the last move. Some programs count from 1, some from 2.
    turn: u64,
    /// The time of the last activity, in Unix seconds.
    at: u64,
}

/// All games, by opponent.
#[derive(Clone, Debug)]
pub(crate) struct Games(BTreeMap<Who, Game>);

/// A game as it is presented to the user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct View {
    /// The opponent's label.
    pub with: String,
    /// This peer's mark.
    pub mine: Mark,
    /// The board.
    pub board: Board,
    /// `true` if this peer may move.
    pub is_my_turn: bool,
}

impl Game {
    fn new(id: String, mine: Mark, now: Time) -> Self {
        Self {
            id,
            mine,
            board: Board::default(),
            turn: 0,
            at: now.as_secs(),
        }
    }

    /// Returns the number of the next move. It saturates, because the opponent chooses the number
    /// of its moves.
    fn next_turn(&self) -> u64 {
        self.turn.saturating_add(1)
    }

    fn is_open(&self) -> bool {
        self.board.standing() == Standing::Open
    }

    /// X moves first, but a program that does not sign may expect the invited player to begin.
    fn is_my_turn(&self, with: &Who) -> bool {
        let may_begin = self.mine == Mark::X || !with.is_ours();
        self.is_open()
            && self
                .board
                .last()
                .map_or(may_begin, |last| last != self.mine)
    }

    fn save(&self, with: &Who) -> Vec<u8> {
        let lines = Lines::new()
            .with("WITH", with)
            .with("ID", &self.id)
            .with("MINE", self.mine)
            .with("BOARD", self.board.save())
            .with("TURN", self.turn)
            .with("AT", self.at);
        lines.encode(Style::Spaced)
    }

    fn restore(value: &[u8]) -> Option<(Who, Self)> {
        let (lines, ..) = Lines::parse(value).ok()?;
        let game = Self {
            id: lines.get("ID")?.to_owned(),
            mine: Mark::parse(lines.get("MINE")?)?,
            board: Board::restore(lines.get("BOARD")?)?,
            turn: lines.number("TURN")?,
            at: lines.number("AT")?,
        };
        Some((Who::parse(lines.get("WITH")?)?, game))
    }
}

impl Games {
    pub(crate) fn restore(saved: &Saved) -> Self {
        let rows = saved.row(ROW);
        Self(rows.filter_map(|(_, value)| Game::restore(value)).collect())
    }

    /// Returns the unfinished game against `with`, if any.
    fn open(&self, with: &Who) -> Option<&Game> {
        self.0.get(with).filter(|game| game.is_open())
    }

    fn set(&mut self, with: &Who, game: Game, cx: &mut Cx<'_, Chat>) {
        if !self.0.contains_key(with) && self.0.len() >= cx.config().games {
            let oldest = self.0.iter().min_by_key(|(_, game)| game.at);
            if let Some(oldest) = oldest.map(|(who, _)| who.clone()) {
                self.end(&oldest, cx);
            }
        }
        cx.save((ROW, storage_key(with)), game.save(with));
        self.0.insert(with.clone(), game);
    }

    fn end(&mut self, with: &Who, cx: &mut Cx<'_, Chat>) {
        self.0.remove(with);
        cx.unsave((ROW, storage_key(with)));
    }
}

/// Returns the storage key of the game against `with`.
fn storage_key(with: &Who) -> u64 {
    Key::of(with.to_string().as_bytes()).high()
}

/// Game commands.
impl Chat {
    /// Sends an invitation, makes a move, or shows the board of a game in progress.
    pub(crate) fn play(&mut self, with: &str, at: Option<u8>, cx: &mut Cx<'_, Self>) {
        let Some(who) = self.roster.resolve_receiver(with, cx) else {
            return;
        };
        let open = self.games.open(&who).cloned();
        match (open, at) {
            (Some(_), None) => self.show_game(&who, cx),
            (Some(game), Some(at)) => self.make_move(&who, game, at, cx),
            (None, None) => self.invite_to_play(&who, cx),
            (None, Some(_)) => {
                let why = format!("there is no game with {with}: PLAY {with} begins one");
                Self::refuse(why, cx);
            }
        }
    }

    fn invite_to_play(&mut self, who: &Who, cx: &mut Cx<'_, Self>) {
        if !self.require_room(cx) {
            return;
        }
        let game = Game::new(format!("g{}", cx.rng().below(256)), Mark::X, cx.now());
        let draft = Message::draft(Kind::Invite)
            .with("GAMEID", &game.id)
            .with("MESSAGE_ID", Self::random_id(cx))
            .with("SYMBOL", game.mine)
            .with("TIMESTAMP", cx.now().as_secs())
            .with("TOKEN", "");
        self.games.set(who, game, cx);
        let summary = format!("invite {} to tic-tac-toe", self.roster.label(who));
        self.enqueue(draft, What::Deed, &summary, std::slice::from_ref(who), cx);
        self.show_game(who, cx);
    }

    fn make_move(&mut self, who: &Who, mut game: Game, at: u8, cx: &mut Cx<'_, Self>) {
        if !game.is_my_turn(who) {
            return Self::refuse("it is the other's turn", cx);
        }
        let standing = match game.board.play(at, game.mine) {
            Ok(standing) => standing,
            Err(illegal) => return Self::refuse(illegal.why(), cx),
        };
        if !self.require_room(cx) {
            return;
        }
        game.turn = game.next_turn();
        game.at = cx.now().as_secs();
        let draft = Message::draft(Kind::Move)
            .with("GAMEID", &game.id)
            .with("MESSAGE_ID", Self::random_id(cx))
            .with("POSITION", at)
            .with("SYMBOL", game.mine)
            .with("TURN", game.turn)
            .with("TOKEN", "");
        self.games.set(who, game.clone(), cx);
        let to = std::slice::from_ref(who);
        self.enqueue(draft, What::Deed, &format!("play {at}"), to, cx);
        match standing {
            Standing::Open => {}
            Standing::Won { line, .. } => {
                let line = line.map(|at| at.to_string()).join(",");
                self.send_result(who, &game, "WIN", &line, "win", cx);
            }
            Standing::Draw => self.send_result(who, &game, "DRAW", "", "have a draw", cx),
        }
        self.show_game(who, cx);
    }

    /// Forfeits a game.
    pub(crate) fn forfeit(&mut self, with: &str, cx: &mut Cx<'_, Self>) {
        let Some(who) = self.roster.resolve_receiver(with, cx) else {
            return;
        };
        match self.games.open(&who).cloned() {
            Some(game) => {
                if self.require_room(cx) {
                    self.send_result(&who, &game, "FORFEIT", "", "give up", cx);
                    self.games.end(&who, cx);
                }
            }
            None => Self::refuse(format!("there is no game with {with}"), cx),
        }
    }

    fn send_result(
        &mut self,
        who: &Who,
        game: &Game,
        result: &str,
        line: &str,
        summary: &str,
        cx: &mut Cx<'_, Self>,
    ) {
        let mut draft = Message::draft(Kind::Outcome)
            .with("GAMEID", &game.id)
            .with("MESSAGE_ID", Self::random_id(cx))
            .with("RESULT", result)
            .with("SYMBOL", game.mine);
        if !line.is_empty() {
            draft = draft.with("WINNING_LINE", line);
        }
        let draft = draft
            .with("TIMESTAMP", cx.now().as_secs())
            .with("TURN", game.turn)
            .with("TOKEN", "");
        let summary = format!("{summary} (tic-tac-toe with {})", self.roster.label(who));
        self.enqueue(draft, What::Deed, &summary, std::slice::from_ref(who), cx);
    }

    fn show_game(&self, who: &Who, cx: &mut Cx<'_, Self>) {
        if let Some(game) = self.games.0.get(who) {
            cx.emit(Event::Game(View {
                with: self.roster.label(who),
                mine: game.mine,
                board: game.board,
                is_my_turn: game.is_my_turn(who),
            }));
        }
    }
}

/// Incoming game messages.
impl Chat {
    pub(crate) fn on_game(
        &mut self,
        sender: &Sender,
        message: &Message,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        self.is_for_me(message)?;
        let id = message.get("GAMEID").filter(|id| id.len() <= 64);
        let id = id.ok_or("it names no game")?;
        if self.inbox.is_duplicate(sender, message) {
            self.acknowledge(sender, message, cx);
            return Ok(());
        }
        let result = match message.kind {
            Kind::Invite => self.on_invitation(sender, message, id, cx),
            Kind::Move => self.on_move(sender, message, id, cx),
            _ => self.on_result(sender, message, id, cx),
        };
        if result.is_err() && sender.who.is_ours() {
            self.decline(sender, message, cx);
        } else {
            self.inbox.remember(sender, message, cx);
            self.acknowledge(sender, message, cx);
        }
        result
    }

    fn on_invitation(
        &mut self,
        sender: &Sender,
        message: &Message,
        id: &str,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        let theirs = message.get("SYMBOL").and_then(Mark::parse);
        let theirs = theirs.ok_or("its SYMBOL is neither X nor O")?;
        let running = self.games.open(&sender.who);
        if running.is_some_and(|game| game.board.last().is_some()) {
            return Err("there is a game with them already");
        }
        let game = Game::new(id.to_owned(), theirs.other(), cx.now());
        let begins = if game.mine == Mark::X {
            "you begin"
        } else {
            "they begin"
        };
        self.games.set(&sender.who, game, cx);
        let summary = format!("invites you to tic-tac-toe; {begins}");
        self.add_game_entry(sender, message, summary, cx);
        self.show_game(&sender.who, cx);
        Ok(())
    }

    fn on_move(
        &mut self,
        sender: &Sender,
        message: &Message,
        id: &str,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        let game = self.games.0.get(&sender.who).filter(|game| game.id == id);
        let mut game = game.cloned().ok_or("it is about no game that goes on")?;
        let at = message.get("POSITION").and_then(|at| at.parse().ok());
        let at: u8 = at.ok_or("it has no valid POSITION")?;
        let mark = message.get("SYMBOL").and_then(Mark::parse);
        if mark.is_some_and(|mark| mark == game.mine) {
            return Err("it is a move for this peer");
        }
        let turn = message.lines.number("TURN").unwrap_or(game.next_turn());
        if game.turn > 0 && turn <= game.turn {
            return Err("it is a move that was made already");
        }
        let theirs = game.mine.other();
        game.board
            .play(at, theirs)
            .map_err(|illegal| illegal.why())?;
        (game.turn, game.at) = (turn, cx.now().as_secs());
        let ends = match game.board.standing() {
            Standing::Open => "",
            Standing::Won { .. } => " and wins",
            Standing::Draw => ", and it is a draw",
        };
        self.games.set(&sender.who, game, cx);
        // A move implicitly acknowledges the previous one, even if the opponent sends no ACKs.
        self.ack_implicitly(&sender.who, Kind::Move, cx);
        self.add_game_entry(sender, message, format!("plays {at}{ends}"), cx);
        self.show_game(&sender.who, cx);
        Ok(())
    }

    /// Handles the opponent's result. Unless it is a forfeit, it is only checked against the board.
    fn on_result(
        &mut self,
        sender: &Sender,
        message: &Message,
        id: &str,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        let game = self.games.0.get(&sender.who).filter(|game| game.id == id);
        let game = game.ok_or("it is about no game that goes on")?;
        let standing = game.board.standing();
        let theirs = game.mine.other();
        let agrees = match (message.get("RESULT"), standing) {
            (Some("FORFEIT"), Standing::Open) => {
                self.games.end(&sender.who, cx);
                self.add_game_entry(sender, message, "gives up, and you win".to_owned(), cx);
                true
            }
            (Some("WIN"), Standing::Won { by, .. }) => by == theirs,
            (Some("LOSS" | "LOSE"), Standing::Won { by, .. }) => by != theirs,
            (Some("DRAW"), Standing::Draw) => true,
            _ => false,
        };
        agrees
            .then_some(())
            .ok_or("this peer's board says otherwise")
    }

    fn add_game_entry(
        &mut self,
        sender: &Sender,
        message: &Message,
        summary: String,
        cx: &mut Cx<'_, Self>,
    ) {
        self.add_entry_from(sender, message, What::Deed, summary, cx);
        self.roster.save_person(&sender.who, true, cx);
    }
}
