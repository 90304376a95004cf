//! Shows the receivers of a share: a line for each change of state, and in a terminal their count
//! and a bar for each download that fits on the screen.
//!
//! Lines go to standard error, or with `--json` to standard output as `{"transfer": …}`.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use indicatif::{HumanBytes, MultiProgress, ProgressBar};
use peerglass_core::plain::one_line;
use peerglass_files::internal::{self, Snapshot, Watch};
use peerglass_files::{Transfer, TransferState};
use serde_json::json;

use super::tally::tally;
use crate::failure::Failure;
use crate::output::{Output, count, pace};
use crate::status_panel::StatusPanel;

/// The delay before a peer that reports no progress is shown as unconfirmed, and the idle time
/// before the total sent to it is printed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);
/// The interval between lines about one download where no bar is drawn: for scripts, and for logs.
const JSON_INTERVAL: Duration = Duration::from_secs(1);
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The display. Clones share it.
#[derive(Clone)]
pub(super) struct Receivers(Arc<Mutex<Rows>>);

struct Rows {
    output: Output,
    panel: StatusPanel,
    /// The number of receivers that the code is for.
    people: u32,
    rows: BTreeMap<Key, Row>,
}

/// The peer, the code and the CIDs of a transfer.
type Key = (String, Option<u32>, Vec<String>);

struct Row {
    first_seen: Instant,
    /// The number of bytes done, and the time at which it last changed.
    progress: (u64, Instant),
    /// The state and bytes in the last line, and its time.
    printed: Option<(TransferState, u64, Instant)>,
    bar: Option<Bar>,
}

/// A bar that removes itself from its `MultiProgress` when it is dropped. Otherwise it would stay
/// there below the panel.
struct Bar(ProgressBar, &'static MultiProgress);

impl Drop for Bar {
    fn drop(&mut self) {
        self.0.finish_and_clear();
        self.1.remove(&self.0);
    }
}

impl Receivers {
    pub(super) fn new(output: Output, panel: StatusPanel, people: u32) -> Self {
        Self(Arc::new(Mutex::new(Rows {
            output,
            panel,
            people,
            rows: BTreeMap::new(),
        })))
    }

    /// Hides the earlier transfers of a daemon until they change.
    pub(super) fn skip(&self, earlier: &Snapshot) {
        let mut rows = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        for transfer in earlier.transfers.iter().filter(|it| it.code.is_none()) {
            let mut row = Row::new(transfer, now);
            row.printed = Some((transfer.state, transfer.done, now));
            rows.rows.insert(key(transfer), row);
        }
    }

    /// Shows snapshots until `is_last` holds for one, and returns that one.
    pub(super) async fn follow(
        &self,
        watch: &Watch,
        is_last: impl Fn(&Snapshot) -> bool,
    ) -> Result<Snapshot, Failure> {
        loop {
            let snapshot = watch.next().await?;
            let is_last = is_last(&snapshot);
            self.show(&snapshot, is_last).await?;
            if is_last {
                return Ok(snapshot);
            }
        }
    }

    /// Shows what has changed. A script may have stopped reading, and a full pipe must not keep
    /// Ctrl-C from working, so another thread writes.
    pub(super) async fn show(&self, snapshot: &Snapshot, is_last: bool) -> Result<(), Failure> {
        let rows = Arc::clone(&self.0);
        let transfers = snapshot.transfers.clone();
        internal::blocking(move || {
            let mut rows = rows.lock().unwrap_or_else(PoisonError::into_inner);
            rows.show(&transfers, is_last)
        })
        .await
    }
}

impl Rows {
    fn show(&mut self, transfers: &[Transfer], is_last: bool) -> Result<(), Failure> {
        let mut earlier = std::mem::take(&mut self.rows);
        let now = Instant::now();
        let bars = self.output.bars();
        let interval = match self.output.json {
            true => Some(JSON_INTERVAL),
            false => bars.is_none().then_some(LOG_INTERVAL),
        };
        let active_states = [TransferState::Fetching, TransferState::Unconfirmed];
        let active = transfers
            .iter()
            .filter(|it| active_states.contains(&it.state));
        let status = tally(transfers, self.people);
        let mut free_bars = self.panel.set_status(status, active.count());
        for transfer in transfers {
            let row = earlier.remove(&key(transfer));
            let mut row = row.unwrap_or_else(|| Row::new(transfer, now));
            if row.progress.0 != transfer.done {
                row.progress = (transfer.done, now);
            }
            let is_unconfirmed = transfer.state == TransferState::Unconfirmed;
            let is_active = !is_last
                && match is_unconfirmed {
                    true => now - row.progress.1 < IDLE_TIMEOUT,
                    false => transfer.state == TransferState::Fetching,
                };
            let is_held_back = is_active && is_unconfirmed && now - row.first_seen < IDLE_TIMEOUT;
            let is_due = match row.printed {
                Some((state, done, at)) if state == transfer.state => {
                    let is_time = interval.is_some_and(|interval| now - at >= interval);
                    done != transfer.done && (is_time || !is_active)
                }
                _ => !is_held_back,
            };
            if is_due {
                print(transfer, self.output)?;
                row.printed = Some((transfer.state, transfer.done, now));
            }
            let has_bar = is_active && !is_held_back && free_bars > 0;
            free_bars -= usize::from(has_bar);
            row.draw(transfer, bars.filter(|_| has_bar));
            self.rows.insert(key(transfer), row);
        }
        if is_last {
            self.panel.close();
        }
        Ok(())
    }
}

impl Row {
    fn new(transfer: &Transfer, now: Instant) -> Self {
        Self {
            first_seen: now,
            progress: (transfer.done, now),
            printed: None,
            bar: None,
        }
    }

    /// Draws the bar among `bars`, or removes it.
    fn draw(&mut self, transfer: &Transfer, bars: Option<&'static MultiProgress>) {
        let Some(bars) = bars else {
            self.bar = None;
            return;
        };
        let bar = self.bar.get_or_insert_with(|| {
            let template = match transfer.state {
                TransferState::Unconfirmed => "{msg}: sent {bytes} {pace}",
                _ => "{msg} [{bar:20}] {bytes}/{total_bytes} {pace}",
            };
            let bar = bars.add(ProgressBar::new(transfer.total));
            bar.set_style(pace::style(template));
            let name = transfer.address.as_deref().unwrap_or(short_id(transfer));
            Bar(bar.with_message(one_line(name).to_string()), bars)
        });
        bar.0.set_position(transfer.done);
    }
}

fn key(transfer: &Transfer) -> Key {
    (transfer.peer.clone(), transfer.code, transfer.cids.clone())
}

fn print(transfer: &Transfer, output: Output) -> Result<(), Failure> {
    if output.json {
        return output.result(&json!({ "transfer": transfer }), "");
    }
    output.say(describe(transfer));
    Ok(())
}

/// Describes a transfer in one line.
pub(crate) fn describe(transfer: &Transfer) -> String {
    let (done, total) = (HumanBytes(transfer.done), HumanBytes(transfer.total));
    let what = match &transfer.names[..] {
        [name] => name.clone(),
        names => count(names.len() as u64, "item"),
    };
    let own = match transfer.sent < transfer.done {
        true => format!("; {} of it sent from here", HumanBytes(transfer.sent)),
        false => String::new(),
    };
    let details = match transfer.state {
        TransferState::Waiting | TransferState::Declined => what,
        TransferState::Received | TransferState::Downloaded => format!("{what}, {total}{own}"),
        TransferState::Unconfirmed => format!(
            "{done} sent; no receipt is expected from a listing, an earlier release, another IPFS \
             program, or a fetch by CID or by another peer's ticket"
        ),
        _ => format!("{what}, {done} of {total}{own}"),
    };
    let who = match &transfer.address {
        Some(address) if transfer.is_browser() => format!("{address} (browser)"),
        Some(address) => format!("{address} (peer …{})", short_id(transfer)),
        None => format!("peer …{}", short_id(transfer)),
    };
    let state = match transfer.state {
        // A partial transfer is normal for a browser, which downloads one file at a time.
        TransferState::Partial if transfer.is_browser() => "downloaded so far".to_owned(),
        // Nothing has gone wrong, and no confirmation will follow.
        TransferState::Unconfirmed => "listed or fetched files".to_owned(),
        state => state.to_string(),
    };
    one_line(format_args!("{who}: {state} ({details})")).to_string()
}

/// Returns the end of the peer id. All peer ids have the same prefix.
fn short_id(transfer: &Transfer) -> &str {
    let id = &transfer.peer;
    id.get(id.len().saturating_sub(6)..).unwrap_or(id)
}
