//! Draws a Kademlia lookup in the binary tree of all keys. [`Tree`] lays the picture out as
//! *marks*: shapes whose coordinates run from 0 to 1.

use super::frame::{TOP, WIDTH};
use super::lookup::{colour_of, states};
use super::scene::Scene;
use super::svg::{Font, Pen, Point, Svg};
use crate::colours::{BAD, DATA, FAINT, INK, MUTED};
use crate::replay::staging::xor_tree::{Mark, Tree};

const ROW: f64 = 30.0;
const MARGIN: f64 = 20.0;
const TEXT: Font = Font::new(14.0);

/// Draws the tree of the lookup at the cursor, or else of the most informative one, and returns its
/// lower edge.
pub(super) fn draw(scene: &Scene<'_>, svg: &mut Svg) -> f64 {
    let lookups = scene.replay.featured_lookups();
    let cursor = scene.frame.cursor;
    let running = lookups.iter().find(|it| it.operation.is_active(cursor));
    let Some(lookup) = running.or(lookups.first()) else {
        return TOP;
    };
    let tree = Tree::new(lookup);
    let (width, height) = (WIDTH - 2.0 * MARGIN, ROW * tree.height() as f64);
    let point = |(x, y): Point| (MARGIN + x * width, TOP + 8.0 + y * height);
    let line = |at: Point| (point(at).0, point(at).1 + 5.0);
    for mark in tree.marks(cursor) {
        match mark {
            Mark::Bucket {
                top,
                bottom,
                text,
                is_shaded,
                ..
            } => {
                let fill = if is_shaded { "#eef1f6" } else { "none" };
                svg.rect(
                    point((0.0, top)),
                    (width, (bottom - top) * height),
                    fill,
                    Pen::NONE,
                );
                svg.text(line((0.995, top.midpoint(bottom))), &text, TEXT.end());
            }
            Mark::Branch {
                points,
                leads_to_key,
            } => {
                let pen = if leads_to_key {
                    Pen::new(BAD, 2.5)
                } else {
                    Pen::new(MUTED, 1.2)
                };
                svg.line(&points.map(point), pen);
            }
            Mark::Text { at, text } => svg.text(line(at), &text, TEXT.colour(MUTED)),
            Mark::Key { at } => svg.text(line(at), "◆ key", TEXT.bold().middle().colour(BAD)),
            Mark::Peer {
                at,
                size,
                peer,
                state,
                is_contact,
                is_down,
            } => {
                let corner = point((at.0 - size.0 / 2.0, at.1 - size.1 / 2.0));
                let pen = if is_contact {
                    Pen::new(INK, 2.0)
                } else {
                    Pen::new(FAINT, 1.0)
                };
                let fill = state.map_or("white", colour_of);
                svg.rect(corner, (size.0 * width, size.1 * height), fill, pen);
                if is_down {
                    svg.cross(point(at), 10.0, Pen::new(BAD, 2.0).faded(0.6));
                }
                let text = format!("p{peer} {}", state.unwrap_or(' '));
                svg.text(line(at), text.trim_end(), TEXT.middle());
            }
            Mark::Hop { points, number } => {
                svg.curved_arrow(points.map(point), Pen::new(DATA, 2.2));
                svg.circle(point(points[1]), 9.0, DATA, Pen::NONE);
                svg.text(
                    line(points[1]),
                    &number.to_string(),
                    TEXT.bold().middle().colour("white"),
                );
            }
        }
    }
    let asker = lookup.operation.peer;
    let mut legend = vec![
        (
            None,
            format!(
                "bucket i: peers that share exactly i leading bits with p{asker}, and how many it knows"
            ),
        ),
        (
            None,
            format!("thick frame: in the routing table of p{asker}"),
        ),
        (
            Some(DATA),
            "route: the closest known peer, as it changes".to_owned(),
        ),
        (None, "red cross: down".to_owned()),
    ];
    legend.extend(states().map(|(colour, label)| (Some(colour), label)));
    svg.legend(legend, TOP + height + 32.0)
}
