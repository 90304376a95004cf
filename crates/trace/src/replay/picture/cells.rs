//! The cells of all peers side by side, aligned by index: logs, or the blocks of a file.
//!
//! Labelled boxes are used while they fit; a stretch in which no row changes is shortened to "…".
//! Otherwise each peer is a strip.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::distinct;
use super::panel::{LEFT, MAX_SIDE_BY_SIDE, Panel, TEXT, WIDTH};
use super::scene::Scene;
use super::svg::{Font, Pen, Point, Svg};
use crate::colours::{self, MUTED};
use crate::replay::tables::{State, StateValue};

const MAX_FIELDS: usize = 2;
const MAX_BOXES: usize = 18;
const MAX_STRIPS: usize = 40;
const MAX_STRIP_CELLS: usize = 256;

/// The width of the column of peer names.
const INDENT: f64 = 44.0;

/// A label, and whether its box is solid.
type Cell<'a> = (&'a str, bool);

/// One field of all peers that have it.
struct Grid<'a> {
    rows: Vec<(&'a str, BTreeMap<u64, Cell<'a>>)>,
    /// The indices at which any row has a cell or a gap.
    indices: Vec<u64>,
    /// The distinct first words of the labels, numbers in ascending order.
    words: Vec<&'a str>,
}

pub(super) fn draw(scene: &Scene<'_>, panel: &mut Panel<'_>) {
    let states = scene.peers.values().flat_map(|view| &view.states);
    let fields = states.filter(|state| matches!(state.value, StateValue::Cells { .. }));
    for field in distinct(fields.map(|state| state.field.as_str()))
        .into_iter()
        .take(MAX_FIELDS)
    {
        let grid = Grid::of(scene, field);
        let title = match field {
            "log" if scene.replay.protocol == "raft" => {
                "log: each entry's term; solid if committed"
            }
            "blocks" => "blocks that each peer holds",
            other => other,
        };
        let columns = grid.columns();
        if columns.len() <= MAX_BOXES && grid.rows.len() <= MAX_SIDE_BY_SIDE {
            panel.heading(title);
            // Long labels continue in further bands of boxes.
            let mut bands = columns.chunks(((WIDTH - INDENT) / (grid.widest() + 1.0)) as usize);
            grid.boxes(bands.next().unwrap_or_default(), panel);
            bands.for_each(|band| grid.boxes(band, panel));
        } else {
            let shown = grid.rows.len();
            panel.heading(&format!("{title} ({shown} of {} peers)", scene.peers.len()));
            grid.strips(panel);
        }
    }
}

impl<'a> Grid<'a> {
    fn of(scene: &Scene<'a>, field: &str) -> Self {
        let states = || {
            scene.peers.values().filter_map(|view| {
                let state = view.states.iter().find(|state| state.field == field)?;
                Some((view.label, *state))
            })
        };
        let rows = states().map(|(peer, state)| (peer, cells(state)));
        let rows: Vec<_> = rows.take(MAX_STRIPS).collect();
        let all = || rows.iter().flat_map(|(_, cells)| cells);
        let mut indices: BTreeSet<u64> = states()
            .take(MAX_STRIPS)
            .flat_map(|(_, state)| index_range(state))
            .collect();
        // Peers show only the end of a long log. Entries that a peer no longer shows must not look
        // missing, so the grid starts at the latest first index.
        let common = states()
            .map(|(_, state)| index_range(state).start)
            .max()
            .unwrap_or(0);
        if rows
            .iter()
            .all(|(_, row)| row.keys().last().is_none_or(|last| *last >= common))
        {
            indices.retain(|index| *index >= common);
        }
        let mut words = distinct(all().map(|(_, (label, _))| first_word(label)));
        words.sort_unstable_by_key(|word| (word.len(), *word));
        Self {
            indices: indices.into_iter().collect(),
            words,
            rows,
        }
    }

    /// Returns the indices to draw as boxes; `None` stands for a stretch that is left out.
    fn columns(&self) -> Vec<Option<u64>> {
        let is_long = self.indices.len() > MAX_BOXES;
        let is_same =
            |a: &u64, b: &u64| is_long && self.rows.iter().all(|(_, row)| row.get(a) == row.get(b));
        let stretches = self.indices.chunk_by(is_same);
        stretches
            .flat_map(|stretch| match stretch {
                [first, _, _, .., last] => vec![Some(*first), None, Some(*last)],
                short => short.iter().copied().map(Some).collect(),
            })
            .collect()
    }

    fn boxes(&self, columns: &[Option<u64>], panel: &mut Panel<'_>) {
        let pitch = ((WIDTH - INDENT) / columns.len() as f64).min(self.widest().max(30.0) + 8.0);
        let left = |column: usize| LEFT + INDENT + pitch * column as f64;
        let size = (pitch - 3.0, 22.0);
        let font = Font::new(11.0).middle().within(pitch);
        panel.y += 15.0;
        for (column, index) in columns.iter().enumerate() {
            let text = index.map_or_else(|| "…".to_owned(), |index| index.to_string());
            let font = Font::new(9.0).middle().colour(MUTED);
            panel
                .svg
                .text((left(column) + size.0 / 2.0, panel.y), &text, font);
        }
        for (peer, row) in &self.rows {
            let top = panel.y + 4.0;
            panel
                .svg
                .text((LEFT, top + 15.0), peer, TEXT.colour(MUTED).within(INDENT));
            let mut before = None;
            for (column, index) in columns.iter().enumerate() {
                let cell = index.map_or(before, |index| row.get(&index).copied());
                if let Some(cell @ (label, _)) = cell {
                    self.cell((left(column), top), size, cell, panel.svg);
                    let label = if index.is_some() { label } else { "…" };
                    panel
                        .svg
                        .text((left(column) + size.0 / 2.0, top + 15.0), label, font);
                }
                before = cell;
            }
            panel.y = top + size.1;
        }
    }

    /// Returns the width of the longest label.
    fn widest(&self) -> f64 {
        let widths = self
            .rows
            .iter()
            .flat_map(|(_, row)| row.values())
            .map(|(label, _)| Font::new(11.0).within(200.0).width(label));
        widths.fold(0.0, f64::max)
    }

    fn strips(&self, panel: &mut Panel<'_>) {
        let stride = self.indices.len().div_ceil(MAX_STRIP_CELLS).max(1);
        let indices: Vec<&u64> = self.indices.iter().step_by(stride).collect();
        let pitch = ((WIDTH - INDENT - 36.0) / indices.len() as f64).min(24.0);
        let height = if self.rows.len() > MAX_SIDE_BY_SIDE {
            9.0
        } else {
            14.0
        };
        let font = Font::new(9.0).colour(MUTED);
        panel.y += 4.0;
        for (peer, row) in &self.rows {
            let mut x = LEFT + INDENT;
            let top = panel.y + 2.0;
            panel.y = top + height;
            panel
                .svg
                .text((LEFT, panel.y - 1.0), peer, font.within(INDENT));
            panel.svg.rect(
                (x, top),
                (pitch * indices.len() as f64, height),
                "#f3f5f8",
                Pen::NONE,
            );
            let style = |index: &u64| {
                row.get(index)
                    .map(|&(label, is_solid)| (self.fill(label), is_solid))
            };
            for stretch in indices.chunk_by(|a, b| style(a) == style(b)) {
                let width = pitch * stretch.len() as f64;
                if let Some(cell) = row.get(stretch[0]) {
                    self.cell((x, top), (width, height), *cell, panel.svg);
                }
                x += width;
            }
            let solid = row.values().filter(|(_, is_solid)| *is_solid).count();
            panel
                .svg
                .text((x + 6.0, panel.y - 1.0), &solid.to_string(), font);
        }
    }

    fn cell(&self, at: Point, size: Point, (label, is_solid): Cell<'_>, svg: &mut Svg) {
        if is_solid {
            svg.rect(at, size, self.fill(label), Pen::NONE);
        } else {
            svg.rect(at, size, self.fill(label), Pen::NONE.faded(0.3));
            svg.rect(at, size, "none", Pen::new(MUTED, 0.8).dashed(true));
        }
    }

    /// Returns a colour for each first word, unless there are too many for colours to mean
    /// anything.
    fn fill(&self, label: &str) -> &'static str {
        let few = if self.words.len() <= 6 {
            &self.words[..]
        } else {
            &[]
        };
        colours::light(
            few.iter()
                .position(|known| *known == first_word(label))
                .unwrap_or(0),
        )
    }
}

/// Returns the part of a label that gives its colour, such as the term in "2 x=1".
fn first_word(label: &str) -> &str {
    label.split_once([' ', ':']).map_or(label, |(word, _)| word)
}

/// Returns the indices of a field's cells and gaps.
fn index_range(state: &State) -> Range<u64> {
    match &state.value {
        StateValue::Cells { first, labels, .. } => {
            *first..first.saturating_add(labels.len() as u64)
        }
        _ => 0..0,
    }
}

/// Returns the cells of a field by index, without its gaps.
fn cells(state: &State) -> BTreeMap<u64, Cell<'_>> {
    let StateValue::Cells {
        first,
        labels,
        solid,
    } = &state.value
    else {
        return BTreeMap::new();
    };
    let cells = labels.iter().map(String::as_str).zip(solid.iter().copied());
    let cells = (*first..=u64::MAX).zip(cells);
    cells.filter(|(_, (label, _))| !label.is_empty()).collect()
}
