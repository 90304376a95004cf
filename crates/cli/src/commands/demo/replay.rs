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

/// The second at which the page opens: all fetchers have started, and none has crashed yet.
const OPENING: f64 = 9.0;

/// Each caption with the second from which it is shown. The times are those of the scenario.
const CAPTIONS: [(f64, &str); 5] = [
    (
        0.0,
        "Twelve peers join, and fill their Kademlia routing tables.",
    ),
    (
        4.0,
        "One peer, the seeder, shares a file: it announces in the DHT that it has the file.",
    ),
    (
        6.0,
        "The other peers, the leechers, look the file up in the DHT and ask for its blocks.",
    ),
    (
        8.0,
        "Only the seeder has the whole file. The leechers fetch the rarest blocks first, and \
         pass them on to each other.",
    ),
    (
        10.0,
        "Two leechers crash. The others go on, and each becomes a seeder once it has all blocks.",
    ),
];

/// Simulates the swarm, and leaves its run and its page in `out`.
pub(super) fn write(out: &Path) -> Result<(), Failure> {
    let page = out.join(PAGE);
    let run = out.join(RUN);
    let doing = || format!("write {}", name(&page));
    let scenario = Scenario::parse_elsewhere(SCENARIO, "swarm.toml".as_ref()).while_doing(doing)?;
    let options = Options {
        out: Some(run.clone()),
        force: true,
        ..Options::default()
    };
    peerglass_runs::run(scenario, &options, |_| {}).map_err(of_run)?;
    let mut replay = replay_of(&Recorded::open(&run)?, Selection::default()).while_doing(doing)?;
    let captions = CAPTIONS.map(|(second, text)| (second, text.to_owned()));
    replay.present(Some(captions.to_vec()), Some(OPENING), None);
    let mut file = WholeFile::replacing(&page).while_doing(doing)?;
    let written = replay.write_html(&mut file);
    written.and_then(|()| file.keep()).while_doing(doing)
}
