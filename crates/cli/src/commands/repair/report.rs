//! What `repair` prints. A replaced file is reported at once, so an interruption cannot hide it.

use std::path::Path;

use peerglass_core::plain::one_line;
use serde::{Deserialize, Serialize};

use crate::failure::{Code, Failure};
use crate::output::{Output, count};

pub(super) const MENDED: &str = "mended";
pub(super) const LEFT: &str = "left";
pub(super) const LOST: &str = "lost";
pub(super) const UNSHARED: &str = "unshared";

/// What became of something damaged.
#[derive(Deserialize, Serialize)]
pub(crate) struct Shown {
    pub(super) path: String,
    /// `mended`, `left` as it is, `lost`, or `unshared` for a share that held the damage.
    pub(super) state: String,
    /// Where missing bytes came from: `parity`, which is also said of other copies here, or
    /// `peers`.
    pub(super) from: Option<String>,
    /// Where the damaged file is now.
    pub(super) kept: Option<String>,
    pub(super) why: Option<String>,
    /// The CID of the share that was made of the damaged file, and ended with its repair.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) cid: Option<String>,
    /// Whether peers cannot help with what is lost.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) local: bool,
}

impl Shown {
    pub(super) fn new(path: &Path, state: &str, why: &str) -> Self {
        Self {
            path: path.display().to_string(),
            state: state.to_owned(),
            from: None,
            kept: None,
            why: Some(why.to_owned()),
            cid: None,
            local: false,
        }
    }

    pub(super) fn needs_peers(&self) -> bool {
        self.state == LOST && !self.local
    }

    /// Returns whether something was changed. A later pass does not find that again.
    pub(super) fn is_change(&self) -> bool {
        [MENDED, UNSHARED].contains(&self.state.as_str())
    }

    fn text(&self) -> String {
        let path = one_line(&self.path);
        let why = self.why.as_deref().map(one_line);
        let why = why.map(|why| format!(": {why}")).unwrap_or_default();
        let kept = match &self.kept {
            Some(kept) => format!("\n  what was there is kept as {}", one_line(kept)),
            None => String::new(),
        };
        match (self.state.as_str(), self.from.as_deref(), &self.cid) {
            (MENDED, Some("peers"), _) => format!("mended with the help of peers: {path}{kept}"),
            (MENDED, ..) => format!("mended: {path}{why}{kept}"),
            (LEFT, ..) => format!("left as it is: {path}{why}"),
            (UNSHARED, _, Some(cid)) => format!("no longer shared: {cid}  {path}{why}"),
            _ => format!("not mended: {path}{why}"),
        }
    }
}

/// Prints results, and counts them for the exit code.
pub(super) struct Printer {
    output: Output,
    printed: u64,
    lost: u64,
    /// The first error in printing. It does not stop the repair.
    written: Result<(), Failure>,
}

impl Printer {
    pub(super) fn new(output: Output) -> Self {
        Self {
            output,
            printed: 0,
            lost: 0,
            written: Ok(()),
        }
    }

    pub(super) fn print(&mut self, shown: &Shown) {
        self.printed += 1;
        self.lost += u64::from(shown.state == LOST);
        if self.written.is_ok() {
            self.written = self.output.item(shown, shown.text());
        }
    }

    /// Fails if damage remains.
    pub(super) fn finish(self) -> Result<(), Failure> {
        if self.printed == 0 {
            self.output.say("nothing is damaged");
        }
        self.written?;
        if self.lost == 0 {
            return Ok(());
        }
        let why = format!("{} could not be mended", count(self.lost, "thing"));
        Err(Failure::new(Code::Failed, "repair all", why))
    }
}
