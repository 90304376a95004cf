//! The demo's `replay.html`. A thousand peers are too many to watch, so it shows a small swarm.

use std::path::Path;

use peerglass_archive::{Recorded, WholeFile};
use peerglass_lab::Scenario;
use peerglass_runs::{Options, replay_of};
use peerglass_trace::replay::Selection;

use crate::failure::{Failure, While, of_run};
use crate::output::name;

/// The page, and the run that it shows.
pub(super) const PAGE: &str = "replay.html";
pub(super) const RUN: &str = "swarm";

const SCENARIO: &str = include_str!("swarm.toml");

/// Simulates the swarm, and leaves its run and its page in `out`.
pub(super) fn write(out: &Path) -> Result<(), Failure> {
    let (page, run) = (out.join(PAGE), out.join(RUN));
    let doing = || format!("write {}", name(&page));
    let scenario = Scenario::parse_elsewhere(SCENARIO, "swarm.toml".as_ref()).while_doing(doing)?;
    let options = Options {
        out: Some(run.clone()),
        force: true,
        ..Options::default()
    };
    peerglass_runs::run(scenario, &options, |_| {}).map_err(of_run)?;
    let replay = replay_of(&Recorded::open(&run)?, Selection::default()).while_doing(doing)?;
    let mut file = WholeFile::replacing(&page).while_doing(doing)?;
    let written = replay.write_html(&mut file);
    written.and_then(|()| file.keep()).while_doing(doing)
}
