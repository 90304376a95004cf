//! A swarm as a grid of peers by blocks: the default where its network picture would have too many
//! peers to read.
//!
//! The rows continue in bands from left to right. `viewer/swarm.js` draws the same for the player.

use std::collections::BTreeSet;

use super::frame::{TOP, WIDTH};
use super::network::{part_of, sample};
use super::scene::{FEW, PeerView, Scene};
use super::svg::{Font, Pen, Point, Svg};
use crate::colours::{self, DATA, FAINT, MUTED};
use crate::replay::drawings::Picture;
use crate::replay::model::Replay;
use crate::replay::tables::{Fate, LinkKind, State, StateValue};

const MAX_ROWS: usize = 2000;
const MAX_HEIGHT: f64 = 600.0;
const MAX_ROW_HEIGHT: f64 = 30.0;
/// The width of the column of peer names.
const INDENT: f64 = 46.0;
/// The width reserved for the mark of a peer that is receiving.
const MARK: f64 = 8.0;
/// The least width of a cell. A row with more cells shows evenly spaced ones.
const NARROWEST: f64 = 1.5;

const COMPLETE: &str = colours::light(2);
const PARTIAL: &str = colours::light(0);
const MISSING: &str = "#eef1f5";
const RECEIVING: &str = "#d55e00";

/// Returns whether a frame of `replay` shows only the grid.
pub(super) fn is_only_picture(replay: &Replay) -> bool {
    replay.drawings.is_empty()
        && match replay.chosen_picture {
            Some(chosen) => chosen == Picture::Blocks,
            None => replay.operations.len() != 1 && members(replay).len() > FEW,
        }
}

/// Returns the peers that show blocks.
fn members(replay: &Replay) -> Vec<u32> {
    let states = replay.states.iter().filter(|it| blocks(it).is_some());
    Vec::from_iter(BTreeSet::from_iter(states.map(|it| it.peer)))
}

/// Draws the grid, and returns its lower edge.
pub(super) fn draw(scene: &Scene<'_>, svg: &mut Svg) -> f64 {
    let members = &members(scene.replay);
    if members.is_empty() {
        return TOP;
    }
    let receivers = receivers(scene);
    let shown = Vec::from_iter(sample(members, MAX_ROWS).copied());
    let bands = ((shown.len() as f64).sqrt() / 5.0).ceil();
    let rows = shown.len().div_ceil(bands as usize);
    let height = MAX_HEIGHT.min(MAX_ROW_HEIGHT * rows as f64);
    let width = (WIDTH - 30.0) / bands;
    let pitch = height / rows as f64;
    let size = (width - INDENT - MARK, pitch * 0.85);
    let label_interval = if pitch < 12.0 {
        (30.0 / pitch) as usize
    } else {
        1
    };
    let font = Font::new(11.0).colour(MUTED).end().within(INDENT);
    for (index, peer) in shown.iter().enumerate() {
        let Some(view) = scene.peers.get(peer) else {
            continue;
        };
        let band = index / rows;
        let row = index % rows;
        let x = 10.0 + INDENT + width * band as f64;
        let y = TOP + 8.0 + pitch * row as f64;
        if row.is_multiple_of(label_interval) {
            svg.text((x - 4.0, y + size.1 / 2.0 + 4.0), view.label, font);
        }
        strip(view, (x, y), size, svg);
        if receivers.contains(peer) {
            svg.rect(
                (x + size.0 + 2.0, y),
                (MARK - 2.0, size.1),
                RECEIVING,
                Pen::NONE,
            );
        }
    }
    let count = |fill: &str| {
        let views = members.iter().filter_map(|peer| scene.peers.get(peer));
        views.filter(|it| colour(it) == fill).count()
    };
    let peers = part_of(members, MAX_ROWS, "peer");
    let legend = vec![
        (None, format!("rows: {peers}; columns: blocks")),
        (Some(DATA), "held".to_owned()),
        (Some(PARTIAL), "partly held".to_owned()),
        (Some(COMPLETE), format!("seeder: {}", count(COMPLETE))),
        (Some(FAINT), format!("down: {}", count(FAINT))),
        (Some(RECEIVING), format!("receiving: {}", receivers.len())),
    ];
    svg.legend(legend, TOP + height + 32.0)
}

/// Returns the peers to which a block is on its way. One that arrives after the replay's last record
/// has no transfer, because its rate is unknown.
fn receivers(scene: &Scene<'_>) -> BTreeSet<u32> {
    let transfers = (scene.frame.links.iter()).filter(|it| it.kind == LinkKind::Transfer);
    let unfinished = (scene.frame.messages.iter())
        .filter(|it| it.fate == Fate::InFlight && it.r#type.eq_ignore_ascii_case("block"));
    let receivers = transfers.map(|it| it.to);
    receivers.chain(unfinished.map(|it| it.to)).collect()
}

fn strip(view: &PeerView<'_>, (mut x, y): Point, size: Point, svg: &mut Svg) {
    svg.rect((x, y), size, MISSING, Pen::NONE);
    let Some((labels, solid)) = view.states.iter().find_map(|it| blocks(it)) else {
        return;
    };
    let held = colour(view);
    let fills = Vec::from_iter(labels.iter().zip(solid).map(|(label, is_solid)| {
        let fill = if *is_solid || held == FAINT {
            held
        } else {
            PARTIAL
        };
        (!label.is_empty()).then_some(fill)
    }));
    let fills = Vec::from_iter(sample(&fills, (size.0 / NARROWEST) as usize).copied());
    for stretch in fills.chunk_by(|a, b| a == b) {
        let width = size.0 * stretch.len() as f64 / fills.len() as f64;
        if let Some(fill) = stretch[0] {
            svg.rect((x, y), (width, size.1), fill, Pen::NONE);
        }
        x += width;
    }
}

/// Returns the colour of the blocks that a peer holds.
fn colour(view: &PeerView<'_>) -> &'static str {
    match view.held() {
        _ if view.is("down") => FAINT,
        Some(1.0..) => COMPLETE,
        _ => DATA,
    }
}

/// Returns the labels of the cells of the field `blocks`, and which of them are solid.
fn blocks(state: &State) -> Option<(&[String], &[bool])> {
    match &state.value {
        StateValue::Cells { labels, solid, .. } if state.field == "blocks" => {
            Some((&labels[..], &solid[..]))
        }
        _ => None,
    }
}
