//! Terminal input and output for the chat.
//!
//! On a terminal, incoming messages appear above the line that is being typed and leave it intact.
//! Otherwise, input and output are plain lines.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::{self, BufRead, IsTerminal, stdin, stdout};

#[cfg(unix)]
use nix::sys::signal::{SigSet, Signal};
use peerglass_core::plain::lines;
use rustyline::error::ReadlineError;
use rustyline::history::MemHistory;
use rustyline::{ColorMode, CompletionType, Config, Editor};
use serde::Serialize;
use tokio::sync::mpsc::{Receiver, Sender, channel};

use super::completion::Completion;
use super::layout;
use super::printer::Printer;
use crate::failure::Failure;
use crate::output::{self, Output};

const BELL: &str = "\x07";

/// The chat's output.
pub(super) struct Screen {
    pub(super) output: Output,
    printer: Option<Printer>,
    /// The names for tab completion. `None`: there is no line editor.
    pub(super) completion: Option<Completion>,
    /// The line that announced each online user, kept to suppress duplicates.
    pub(super) arrivals: BTreeMap<String, String>,
}

/// The chat's input. A line is read only on request, so that no read holds the terminal when the
/// program exits.
pub(super) struct Keyboard {
    /// Each prompt that is sent here requests one line, which arrives on `typed`.
    requests: Sender<String>,
    typed: Receiver<io::Result<String>>,
    is_reading: bool,
}

impl Screen {
    /// Creates a screen without a line editor, for results only.
    pub(super) fn plain(output: Output) -> Self {
        Self {
            output,
            printer: None,
            completion: None,
            arrivals: BTreeMap::new(),
        }
    }

    /// Returns whether a user sees the prompt. Otherwise a script drives the chat.
    pub(super) fn has_prompt(&self) -> bool {
        self.printer.is_some()
    }

    /// Shows a result: as text, or as an object for scripts.
    pub(super) fn item(
        &mut self,
        value: &impl Serialize,
        text: impl Display,
    ) -> Result<(), Failure> {
        match &mut self.printer {
            Some(printer) => print(printer, "", text),
            None => self.output.item(value, text),
        }
    }

    /// Like [`Screen::item`], and rings the bell of a terminal.
    pub(super) fn alert(
        &mut self,
        value: &impl Serialize,
        text: impl Display,
    ) -> Result<(), Failure> {
        match &mut self.printer {
            Some(printer) => print(printer, BELL, text),
            None => self.output.item(value, text),
        }
    }

    /// Shows a result as text only; scripts get it in another form.
    pub(super) fn text(&mut self, text: impl Display) -> Result<(), Failure> {
        if self.output.json {
            Ok(())
        } else {
            self.item(&(), text)
        }
    }

    /// Shows a message that is meant for the user, not for scripts.
    pub(super) fn say(&mut self, text: impl Display) -> Result<(), Failure> {
        if self.printer.is_some() {
            self.item(&(), text)
        } else {
            self.output.say(text);
            Ok(())
        }
    }
}

fn print(printer: &mut Printer, signal: &str, text: impl Display) -> Result<(), Failure> {
    let text = layout::wrap(&lines(text).to_string(), layout::columns());
    let shown = printer.print(format!("{signal}{text}\n"));
    shown.map_err(output::failure)
}

/// Leaves SIGTSTP to the thread that reads the keyboard. It must be called before any other thread
/// starts, so that they inherit the mask.
///
/// For Ctrl-Z, the editor sends that signal to the process and then restores raw mode. If another
/// thread took the signal, the editor would do so before the process stops, and not after `fg`.
pub(super) fn block_sigtstp(output: Output) {
    if is_interactive(output) {
        // It fails only for an invalid signal.
        #[cfg(unix)]
        let _ = SigSet::from(Signal::SIGTSTP).thread_block();
    }
}

fn is_interactive(output: Output) -> bool {
    !output.json && stdin().is_terminal() && stdout().is_terminal()
}

/// Starts the thread that reads the keyboard: see [`block_sigtstp`].
fn spawn(read: impl FnOnce() + Send + 'static) {
    std::thread::spawn(|| {
        #[cfg(unix)]
        let _ = SigSet::from(Signal::SIGTSTP).thread_unblock();
        read();
    });
}

/// Opens the screen and the keyboard of this process.
pub(super) fn open(output: Output) -> (Screen, Keyboard) {
    let (requests, prompts) = channel(1);
    let (lines, typed) = channel(1);
    let mut screen = Screen::plain(output);
    let keyboard = Keyboard {
        requests,
        typed,
        is_reading: false,
    };
    if is_interactive(output) {
        let config = Config::builder().completion_type(CompletionType::List);
        // The highlighter breaks the input into rows, so it has to run under NO_COLOR too.
        let config = config.color_mode(ColorMode::Forced);
        let editor = Editor::with_history(config.build(), MemHistory::new());
        if let Ok(mut editor) = editor
            && let Ok(printer) = editor.create_external_printer()
        {
            screen.printer = Some(Printer::start(printer));
            screen.completion = Some(Completion::default());
            editor.set_helper(screen.completion.clone());
            spawn(move || edit(editor, prompts, &lines));
            return (screen, keyboard);
        }
    }
    spawn(move || read(prompts, &lines));
    (screen, keyboard)
}

/// Reads one line for each prompt, until the input ends or the keyboard is dropped.
fn read(mut prompts: Receiver<String>, typed: &Sender<io::Result<String>>) {
    let mut lines = peerglass_core::internal::text_input::Decoder::new(stdin().lock()).split(b'\n');
    while prompts.blocking_recv().is_some()
        && let Some(line) = lines.next()
    {
        let line = line.map(|line| String::from_utf8_lossy(&line).into_owned());
        if typed.blocking_send(line).is_err() {
            return;
        }
    }
}

/// Like `read`, with a line editor. Ctrl-C discards a draft. On an empty line, Ctrl-C and Ctrl-D
/// end the input.
fn edit(
    mut editor: Editor<Completion, MemHistory>,
    mut prompts: Receiver<String>,
    typed: &Sender<io::Result<String>>,
) {
    while let Some(prompt) = prompts.blocking_recv() {
        let line = match editor.readline(&prompt) {
            Ok(line) => line,
            // The window was resized.
            Err(ReadlineError::Signal(_)) => String::new(),
            Err(ReadlineError::Interrupted)
                if editor.helper().is_some_and(Completion::had_draft) =>
            {
                String::new()
            }
            Err(ReadlineError::Io(why)) if why.kind() == io::ErrorKind::InvalidData => {
                output::warn("the line is discarded: set the terminal to UTF-8, and type it again");
                String::new()
            }
            Err(_) => return,
        };
        // An error only loses an entry of the editor's history.
        let _ = editor.add_history_entry(&line);
        if typed.blocking_send(Ok(line)).is_err() {
            return;
        }
    }
}

impl Keyboard {
    /// Returns the next line, or `None` at the end of the input. Nothing is lost if the future is
    /// dropped.
    pub(super) async fn line(&mut self, prompt: String) -> Option<io::Result<String>> {
        if !self.is_reading {
            self.is_reading = self.requests.send(prompt).await.is_ok();
        }
        let line = self.typed.recv().await;
        self.is_reading = false;
        line
    }

    /// Restores the terminal if the program exits while a line is being read.
    pub(super) fn close(&self) {
        if self.is_reading && stdin().is_terminal() {
            crate::platform::restore_terminal();
        }
    }
}
