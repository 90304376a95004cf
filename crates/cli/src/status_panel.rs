//! [`StatusPanel`]: a fixed area at the bottom of a terminal, above which lines scroll.
//!
//! ```text
//!   192.168.1.7 (peer …eDnFHd): received and verified (slides.pdf, 2.10 MiB)
//!
//!   on the other side: peerglass get 417-ocean-violin     the instruction, with its QR code
//!   12 of 30 done, 1 fetching                             the status
//!   192.168.1.8 [████░░░░] 1.00 MiB/2.10 MiB              as many bars as fit
//! ```
//!
//! The *instruction* is the command or link that the receiver needs. It is first printed as
//! ordinary lines, which can be selected and copied. It joins the panel only when those would
//! scroll out of sight. Without a terminal there is no panel.

use std::io::stderr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use indicatif::ProgressBar;
use peerglass_core::plain::lines;
use terminal_size::{Height, terminal_size_of};

use crate::output::{Output, pace, rows_of, rows_printed};
use crate::qr;

/// The interval between checks of the terminal. Any thread may print to it, and it may be resized.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The maximum number of bars below the panel.
const MAX_BARS: usize = 8;

/// A status area at the bottom of the terminal. Clones share it, and the last one erases it.
#[derive(Clone)]
pub(crate) struct StatusPanel(Arc<Mutex<State>>);

struct State {
    output: Output,
    instruction: Option<Instruction>,
    status: Option<String>,
    /// The number of bars that the command would draw.
    bars: usize,
    /// A bar whose message is the panel, while that is not empty.
    drawn: Option<ProgressBar>,
    /// Whether nothing is drawn: `close` was called, or the output has no progress bars.
    is_closed: bool,
}

struct Instruction {
    text: String,
    link: Option<String>,
    /// The number of rows printed before the instruction. That count omits QR codes, so `qr_rows`
    /// holds the rows of this one.
    printed_at: usize,
    qr_rows: usize,
    /// Whether it has joined the panel.
    is_pinned: bool,
}

impl StatusPanel {
    pub(crate) fn new(output: Output) -> Self {
        Self(Arc::new(Mutex::new(State {
            output,
            instruction: None,
            status: None,
            bars: 0,
            drawn: None,
            is_closed: output.bars().is_none(),
        })))
    }

    /// Prints `text` and the QR code of `link`, and keeps them in sight from then on.
    pub(crate) fn show_instruction(&self, text: &str, link: Option<&str>) {
        let mut state = self.state();
        let printed_at = rows_printed();
        state.output.say(text);
        state.instruction = Some(Instruction {
            text: lines(text).to_string(),
            link: link.map(str::to_owned),
            printed_at,
            qr_rows: link.map_or(0, |link| qr::show_link(link, state.output)),
            is_pinned: false,
        });
        let panel = Arc::downgrade(&self.0);
        std::thread::spawn(move || {
            while panel.upgrade().is_some_and(|it| Self(it).redraw()) {
                std::thread::sleep(POLL_INTERVAL);
            }
        });
    }

    /// Sets the line below the instruction. Returns how many of the `bars` fit below it.
    pub(crate) fn set_status(&self, status: Option<String>, bars: usize) -> usize {
        let mut state = self.state();
        // The earlier bars may have pushed the instruction out of sight.
        state.draw();
        (state.status, state.bars) = (status, bars.min(MAX_BARS));
        state.draw()
    }

    /// Erases the panel permanently, and prints its status as an ordinary line.
    pub(crate) fn close(&self) {
        let mut state = self.state();
        let was_open = !std::mem::replace(&mut state.is_closed, true);
        // By default a bar clears itself when it is dropped.
        state.drawn = None;
        if let Some(status) = state.status.as_ref().filter(|_| was_open) {
            state.output.say(status);
        }
    }

    /// Redraws the panel, and returns whether it is still open.
    fn redraw(&self) -> bool {
        let mut state = self.state();
        state.draw();
        !state.is_closed
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Draws the panel if it has changed. Returns the number of bars that fit below it.
    fn draw(&mut self) -> usize {
        let Some(bars) = self.output.bars().filter(|_| !self.is_closed) else {
            return 0;
        };
        let height = terminal_size_of(stderr()).map_or(24, |(_, Height(it))| it.into());
        let status = self.status.as_deref().map_or(0, rows_of);
        // The cursor takes a row if nothing else is there.
        let free = usize::saturating_sub(height, (status + self.bars).max(1));
        let (mut rows, taken) = match &mut self.instruction {
            Some(instruction) => instruction.rows(free, self.output),
            None => (Vec::new(), 0),
        };
        rows.extend(self.status.clone());
        let text = rows.join("\n");
        if text.is_empty() {
            self.drawn = None;
        } else {
            let new = || bars.insert(0, ProgressBar::new(0).with_style(pace::style("{msg}")));
            let drawn = self.drawn.get_or_insert_with(new);
            if drawn.message() != text {
                drawn.set_message(text);
                drawn.force_draw();
            }
        }
        height.saturating_sub(status + taken).min(self.bars)
    }
}

impl Instruction {
    /// Pins the instruction to the panel once it has scrolled out of the terminal's last `free`
    /// rows. Returns the rows to draw on the panel, and the number of rows that must stay in sight.
    fn rows(&mut self, free: usize, output: Output) -> (Vec<String>, usize) {
        let since = rows_printed() - self.printed_at + self.qr_rows;
        self.is_pinned |= since > free;
        if !self.is_pinned {
            return (Vec::new(), since);
        }
        // Two more rows stay visible above it: an empty one, and the last printed line.
        let text = rows_of(&self.text) + 2;
        let spare = u16::try_from(text).unwrap_or(u16::MAX);
        let link = self.link.as_ref();
        let qr_rows = link.and_then(|link| qr::link_rows(link, spare, output));
        let qr_rows = qr_rows.unwrap_or_default();
        let taken = text + qr_rows.len();
        (
            [vec![" ".to_owned(), self.text.clone()], qr_rows].concat(),
            taken,
        )
    }
}
