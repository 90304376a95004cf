//! The layout of a frame: title, caption, the main picture, the other pictures, and the panel.
//!
//! Each picture is drawn as if it were alone below the title, and is then moved into place.

use super::scene::Scene;
use super::svg::{Font, Svg};
use super::{graph, lanes, network, panel, plot, space_time, swarm, xor_tree};
use crate::replay::drawings::{Picture, Shape};
use crate::replay::model::Replay;
use crate::replay::tables::Cursor;

pub(super) const WIDTH: f64 = 1140.0;

/// The upper edge of every picture, in its own coordinates.
pub(super) const TOP: f64 = 44.0;

pub(super) fn draw(replay: &Replay, cursor: Cursor) -> String {
    if swarm::is_only_picture(replay) {
        return draw_swarm(replay, cursor);
    }
    let pictures = pictures(replay);
    let mut svg = Svg::new(WIDTH);
    let is_wide = replay.drawings.iter().any(|row| match row.value {
        Shape::Place { .. } => true,
        _ => pictures[0] == Picture::Network && row.value.picture() == Picture::Network,
    });
    let scene = Scene::new(replay, cursor, is_wide);
    let mut y = header(&scene, &mut svg);
    for picture in &pictures {
        let mut part = Svg::new(WIDTH);
        let is_main = *picture == pictures[0];
        let bottom = match picture {
            Picture::Network if is_wide => network::draw(&scene, &mut part),
            Picture::Network => {
                part = Svg::new(panel::LEFT);
                network::draw(&scene, &mut part).max(panel::draw(&scene, &mut part))
            }
            Picture::SpaceTime => space_time::draw_recent(&scene, is_main, &mut part),
            Picture::Graph => graph::draw(&scene, is_main, &mut part),
            Picture::Plot => plot::draw(&scene, is_main, &mut part),
            Picture::XorTree => xor_tree::draw(&scene, &mut part),
            Picture::Blocks => swarm::draw(&scene, &mut part),
            Picture::Lanes => lanes::draw(&scene, is_main, &mut part),
        };
        svg.append(&part, (0.0, y - TOP), 1.0);
        y += bottom - TOP + 10.0;
    }
    if is_wide || !pictures.contains(&Picture::Network) {
        y = panel::draw_columns(&scene, y, &mut svg) + 10.0;
    }
    svg.finish(y, &replay.title)
}

fn draw_swarm(replay: &Replay, cursor: Cursor) -> String {
    let mut scene = Scene::new(replay, cursor, true);
    scene.lookup = None;
    let mut svg = Svg::new(WIDTH);
    let mut grid = Svg::new(WIDTH);
    let shift = header(&scene, &mut svg) - TOP;
    let y = shift + swarm::draw(&scene, &mut grid);
    svg.append(&grid, (0.0, shift), 1.0);
    let bottom = panel::draw_events(&scene, y, &mut svg);
    svg.finish(bottom + 10.0, &replay.title)
}

/// Writes the title, the time and the caption, and returns their lower edge.
fn header(scene: &Scene<'_>, svg: &mut Svg) -> f64 {
    let replay = scene.replay;
    let font = Font::new(18.0).bold();
    svg.text((20.0, 32.0), &replay.title, font.within(960.0));
    svg.text(
        (WIDTH - 20.0, 32.0),
        &replay.moment(scene.now()),
        font.end(),
    );
    // Without an author's caption, use a swarm's peer counts (`role_counts`), or else a generated
    // caption (`story`).
    let drawn = scene
        .lookup
        .as_ref()
        .and(replay.lookup_at(scene.frame.cursor));
    let story = replay.story(drawn.as_ref());
    let is_single_operation = replay.operations.len() == 1;
    let mut sentence = story.iter().filter(|it| it.is_active(scene.frame.cursor));
    let sentence = sentence
        .rfind(|it| it.operation.is_none() || is_single_operation)
        .map(|it| &it.text);
    let caption = scene.frame.captions.last().map(|it| &it.text);
    let role_counts = scene.frame.role_counts();
    caption
        .or(role_counts.as_ref())
        .or(sentence)
        .map_or(TOP, |caption| {
            let font = Font::new(17.0).within(WIDTH - 80.0);
            let (_, height) = font.extent(caption);
            svg.paragraph((20.0, TOP + 4.0 + height / 2.0), caption, font);
            TOP + height + 12.0
        })
}

/// Returns the main picture, followed by the others that have drawings.
pub(super) fn pictures(replay: &Replay) -> Vec<Picture> {
    use Picture::{Graph, Lanes, Network, Plot, SpaceTime};
    // The suggested picture is used only for a single operation. With several lookups, the network
    // picture shows whichever is running.
    let suggestion = replay.suggestion().filter(|_| replay.operations.len() == 1);
    let main = suggestion.map_or(replay.picture(), |it| it.picture);
    let is_declared = |it: &Picture| replay.drawings.iter().any(|row| row.value.picture() == *it);
    let others = [Graph, Plot, Lanes, SpaceTime, Network].into_iter();
    let others = others.filter(|it| *it != main && is_declared(it));
    [main].into_iter().chain(others).collect()
}
