//! [`Replay`]: a run as tables of intervals, and its renderings as text.

use std::path::PathBuf;
use std::time::Duration;

use peerglass_archive::Recorded;
use peerglass_trace::internal::{FrameExt, ReplayExt};
use peerglass_trace::replay::{self, Builder, Cursor, Selection};
use peerglass_trace::{Record, RunHeader};
use pyo3::prelude::*;

use crate::error::{PeerglassError, raise};
use crate::recorded::parse;
use crate::show;

/// The tables of `docs/reference/replay.md`.
#[pyclass(frozen, module = "peerglass._native")]
pub(crate) struct Replay(pub(crate) replay::Replay);

#[pymethods]
impl Replay {
    /// Builds the replay of a run's folder or of a file of JSON Lines.
    #[staticmethod]
    fn open(
        py: Python<'_>,
        path: PathBuf,
        start: Option<f64>,
        end: Option<f64>,
        filter: Option<&str>,
        operation: Option<String>,
    ) -> PyResult<Self> {
        let selection = selection(start, end, filter, operation)?;
        let doing = format!("replay {}", path.display());
        let recorded = Recorded::open(&path).map_err(|why| raise(&doing, &why))?;
        let replay = py.detach(|| peerglass_runner::replay_of(&recorded, selection));
        replay.map(Self).map_err(|why| raise(&doing, &*why))
    }

    #[getter]
    fn start(&self) -> f64 {
        self.0.start()
    }

    #[getter]
    fn end(&self) -> f64 {
        self.0.end()
    }

    /// Returns a copy that shows a checker's explanation, and marks the operations that it names.
    fn with_violation(&self, explanation: &str) -> Self {
        let mut replay = self.0.clone();
        replay.add_violation(explanation);
        Self(replay)
    }

    /// Returns a copy with captions, an opening moment or a different main picture.
    fn presented(
        &self,
        captions: Option<Vec<(f64, String)>>,
        opening: Option<f64>,
        picture: Option<&str>,
    ) -> Self {
        let mut replay = self.0.clone();
        replay.present(captions, opening, picture);
        Self(replay)
    }

    /// Returns a copy in which `peer` shows further drawings during `interval`.
    fn with_drawings(
        &self,
        peer: u32,
        interval: (f64, Option<f64>),
        drawings: Vec<show::Field<'_>>,
    ) -> PyResult<Self> {
        let peer = peerglass_core::Peer(peer);
        if !self.0.has_peer(peer) {
            return Err(PeerglassError::new_err(format!(
                "cannot draw for the unknown peer {peer}: pass one of `replay.peers`"
            )));
        }
        let mut replay = self.0.clone();
        let mut drawn = Ok(());
        replay.draw(peer, interval, |show| {
            drawn = drawings.into_iter().try_for_each(|it| show::add(it, show));
        });
        drawn.map(|()| Self(replay))
    }

    /// Returns the document as JSON, with these tables or all.
    #[pyo3(signature = (tables = None))]
    fn json(&self, py: Python<'_>, tables: Option<Vec<String>>) -> String {
        py.detach(|| self.0.to_json_with(tables.as_deref()))
    }

    /// Returns one frame as JSON, with these tables or all.
    #[pyo3(signature = (seconds, record = None, tables = None))]
    fn at(&self, seconds: f64, record: Option<u64>, tables: Option<Vec<String>>) -> String {
        self.0
            .at(Cursor::new(seconds, record))
            .to_json_with(tables.as_deref())
    }

    /// Returns the HTML page with the player.
    fn html(&self, py: Python<'_>) -> PyResult<String> {
        let mut page = Vec::new();
        py.detach(|| self.0.write_html(&mut page))?;
        Ok(String::from_utf8(page)?)
    }

    /// Returns one frame as SVG.
    #[pyo3(signature = (seconds, record = None))]
    fn frame_svg(&self, py: Python<'_>, seconds: f64, record: Option<u64>) -> String {
        py.detach(|| self.0.frame_svg(Cursor::new(seconds, record)))
    }

    /// Returns the space-time diagram as SVG.
    fn space_time_svg(&self, py: Python<'_>) -> String {
        py.detach(|| self.0.space_time_svg())
    }

    /// Returns the Vega specification as JSON.
    fn vega(&self, py: Python<'_>) -> String {
        py.detach(|| self.0.vega())
    }
}

impl Replay {
    /// Builds the replay of a simulation in progress.
    pub(crate) fn of_records<'a>(
        header: &RunHeader,
        selection: Selection,
        mut records: impl Iterator<Item = &'a Record>,
    ) -> PyResult<Self> {
        let mut builder = Builder::new(header, selection);
        let added = records.try_for_each(|record| builder.add(&record.view()));
        let built = added.and_then(|()| builder.finish());
        built
            .map(Self)
            .map_err(|why| raise("build the replay", &why))
    }
}

/// Converts the arguments that select a part of a run.
pub(crate) fn selection(
    start: Option<f64>,
    end: Option<f64>,
    filter: Option<&str>,
    operation: Option<String>,
) -> PyResult<Selection> {
    let window = Selection::default().window(window_end(start)?, window_end(end)?);
    Ok(window.filter(parse(filter)?).operation(operation))
}

fn window_end(seconds: Option<f64>) -> PyResult<Option<Duration>> {
    let convert = |seconds| {
        Duration::try_from_secs_f64(seconds).map_err(|_| {
            PeerglassError::new_err(format!(
                "invalid time {seconds} for a replay's window: give seconds since the start of \
                 the run"
            ))
        })
    };
    seconds.map(convert).transpose()
}

/// Returns the player's script.
#[pyfunction]
pub(crate) fn player_source() -> String {
    peerglass_trace::internal::player_source()
}
