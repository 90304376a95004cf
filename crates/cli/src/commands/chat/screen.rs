//! Where a conversation is typed and shown.
//!
//! On a terminal, what others say appears above the line that is being typed, which stays as it is.
//! Everywhere else lines come in and go out one by one.

use std::fmt::Display;
use std::io::{self, BufRead, IsTerminal, stdin, stdout};
use std::process::Command;

use peerglass_core::plain::lines;
use rustyline::error::ReadlineError;
use rustyline::history::MemHistory;
use rustyline::{CompletionType, Config, Editor, ExternalPrinter};
use serde::Serialize;
use tokio::sync::mpsc::{Receiver, Sender, channel};

use super::completion::Completion;
use crate::failure::Failure;
use crate::output::{self, Output};

const BELL: char = '\x07';

/// What is shown.
pub(super) struct Screen {
    pub(super) output: Output,
    /// Writes above the line that is being typed.
    above: Option<Box<dyn ExternalPrinter + Send>>,
    /// What Tab completes. `None`: there is no line editor.
    pub(super) completion: Option<Completion>,
}

/// What is typed. A line is only read when it is asked for, so that nothing holds the terminal when
/// the program ends.
pub(super) struct Keyboard {
    asks: Sender<String>,
    typed: Receiver<String>,
    is_asked: bool,
}

impl Screen {
    /// For results only.
    pub(super) fn plain(output: Output) -> Self {
        Self {
            output,
            above: None,
            completion: None,
        }
    }

    /// Shows a result: as text, or as an object for scripts.
    pub(super) fn item(
        &mut self,
        value: &impl Serialize,
        text: impl Display,
    ) -> Result<(), Failure> {
        match &mut self.above {
            Some(above) => print(&mut **above, format!("{}\n", lines(text))),
            None => self.output.item(value, text),
        }
    }

    /// Like [`Screen::item`], and rings the bell of a terminal.
    pub(super) fn alert(
        &mut self,
        value: &impl Serialize,
        text: impl Display,
    ) -> Result<(), Failure> {
        match &mut self.above {
            Some(above) => print(&mut **above, format!("{BELL}{}\n", lines(text))),
            None => self.output.item(value, text),
        }
    }

    /// Shows a result that scripts have in another form.
    pub(super) fn text(&mut self, text: impl Display) -> Result<(), Failure> {
        if self.output.json {
            Ok(())
        } else {
            self.item(&(), text)
        }
    }

    /// Says something to the person; scripts do not hear it.
    pub(super) fn say(&mut self, text: impl Display) -> Result<(), Failure> {
        if self.above.is_some() {
            self.item(&(), text)
        } else {
            self.output.say(text);
            Ok(())
        }
    }
}

fn print(above: &mut dyn ExternalPrinter, text: String) -> Result<(), Failure> {
    let shown = above.print(text);
    shown.map_err(|error| output::failure(io::Error::other(error)))
}

/// The screen and the keyboard of this process.
pub(super) fn open(output: Output) -> (Screen, Keyboard) {
    let (asks, prompts) = channel(1);
    let (lines, typed) = channel(1);
    let mut screen = Screen::plain(output);
    let keyboard = Keyboard {
        asks,
        typed,
        is_asked: false,
    };
    if !output.json && stdin().is_terminal() && stdout().is_terminal() {
        let config = Config::builder().completion_type(CompletionType::List);
        let editor = Editor::with_history(config.build(), MemHistory::new());
        if let Ok(mut editor) = editor
            && let Ok(above) = editor.create_external_printer()
        {
            screen.above = Some(Box::new(above));
            screen.completion = Some(Completion::default());
            editor.set_helper(screen.completion.clone());
            std::thread::spawn(move || edit(editor, prompts, &lines));
            return (screen, keyboard);
        }
    }
    std::thread::spawn(move || read(prompts, &lines));
    (screen, keyboard)
}

/// Ends with the input, or when nobody asks any more.
fn read(mut prompts: Receiver<String>, typed: &Sender<String>) {
    let mut lines = stdin().lock().split(b'\n');
    while prompts.blocking_recv().is_some()
        && let Some(Ok(line)) = lines.next()
    {
        let line = String::from_utf8_lossy(&line).into_owned();
        if typed.blocking_send(line).is_err() {
            return;
        }
    }
}

/// The same with an editor. Ctrl-C and Ctrl-D are the end of the input.
fn edit(
    mut editor: Editor<Completion, MemHistory>,
    mut prompts: Receiver<String>,
    typed: &Sender<String>,
) {
    while let Some(prompt) = prompts.blocking_recv() {
        let line = match editor.readline(&prompt) {
            Ok(line) => line,
            // The window has another size.
            Err(ReadlineError::Signal(_)) => String::new(),
            Err(_) => return,
        };
        // Only what can be typed again with the arrow keys is lost by an error.
        let _ = editor.add_history_entry(&line);
        if typed.blocking_send(line).is_err() {
            return;
        }
    }
}

impl Keyboard {
    /// The next line. `None`: there are no more. Nothing is lost when this is not waited for to its
    /// end.
    pub(super) async fn line(&mut self, prompt: String) -> Option<String> {
        if !self.is_asked {
            self.is_asked = self.asks.send(prompt).await.is_ok();
        }
        let line = self.typed.recv().await;
        self.is_asked = false;
        line
    }

    /// Gives the terminal back, when the program has to end while somebody types.
    pub(super) fn close(&self) {
        if self.is_asked && stdin().is_terminal() {
            // Without it the terminal stays as it is, and `reset` helps.
            let _ = Command::new("stty").arg("sane").status();
        }
    }
}
