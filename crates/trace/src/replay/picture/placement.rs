//! Scales the [places](crate::replay::staging::places) of the peers to the picture.

use super::frame::TOP;
use super::scene::Scene;
use super::svg::Point;
use crate::replay::Layout;

/// The largest distance between two columns and between two rows, and the height of all rows.
const PITCH: Point = (280.0, 160.0);
const HEIGHT: f64 = 520.0;

pub(super) fn apply(scene: &mut Scene<'_>) {
    let (mut middle, mut scale) = ((0.0, 0.0), (scene.reach, scene.reach));
    if scene.layout == Layout::Grid {
        let (left, right) = super::range(scene.places.iter().map(|place| place.x));
        let (first, last) = super::range(scene.places.iter().map(|place| place.y));
        let width = 1.6 * scene.centre.0;
        middle = (left.midpoint(right), first.midpoint(last));
        scale.0 = (width / (right - left)).min(PITCH.0);
        scale.1 = (width.min(HEIGHT) / (last - first)).min(PITCH.1);
        scene.reach = (last - first) * scale.1 / 2.0 + 20.0;
        scene.centre.1 = TOP + 70.0 + scene.reach;
    }
    for place in &scene.places {
        if let Some(figure) = scene.peers.get_mut(&place.peer) {
            figure.at.0 = scene.centre.0 + (place.x - middle.0) * scale.0;
            figure.at.1 = scene.centre.1 + (place.y - middle.1) * scale.1;
        }
    }
}
