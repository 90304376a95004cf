//! Graph panels. A graph without cycles is drawn in layers, and any other on an ellipse.

use std::collections::{BTreeMap, BTreeSet};

use super::frame::{TOP, WIDTH};
use super::panel::HEADING;
use super::range;
use super::scene::Scene;
use super::svg::{Font, Pen, Point, Svg, beside, between, distance, on_circle, on_curve};
use crate::colours::{self, BAD, INK, MUTED, NEUTRAL};
use crate::replay::drawings::Shape;

const MAX_NODES: usize = 64;
const MAX_EDGES: usize = 200;
const TEXT: Font = Font::new(12.0);

/// A node's position in the order of declaration, and its name.
type Node<'a> = (usize, &'a str);

/// The column and the layer of each node, or its centre in pixels.
type Places<'a> = BTreeMap<Node<'a>, Point>;

#[derive(Default)]
struct Graph<'a> {
    /// The label of each node, and whether it is highlighted.
    nodes: BTreeMap<Node<'a>, (Option<&'a str>, bool)>,
    /// Whether each edge is highlighted, by source, target and label.
    edges: BTreeMap<(Node<'a>, Node<'a>, &'a str), bool>,
    /// The position of each node's first declaration. A new label does not move the node.
    ranks: BTreeMap<&'a str, usize>,
    is_partial: bool,
}

/// Draws up to two graphs side by side, and returns their lower edge.
pub(super) fn draw(scene: &Scene<'_>, is_main: bool, svg: &mut Svg) -> f64 {
    let mut graphs = BTreeMap::<&str, Graph<'_>>::new();
    for (rank, row) in scene.replay.drawings.iter().enumerate() {
        if let (Shape::GraphNode { .. }, Some(node)) = (&row.value, &row.part) {
            graphs
                .entry(&row.name)
                .or_default()
                .ranks
                .entry(node)
                .or_insert(rank);
        }
    }
    // The newest rows come first, because a graph that is too large keeps those.
    for row in scene.frame.drawings.iter().rev() {
        if matches!(row.value, Shape::GraphNode { .. } | Shape::GraphEdge { .. }) {
            let graph = graphs.entry(&row.name).or_default();
            graph.is_partial |= graph
                .add(row.part.as_deref().unwrap_or_default(), &row.value)
                .is_none();
        }
    }
    graphs.retain(|_, graph| !graph.nodes.is_empty());
    let max_width = WIDTH / graphs.len().min(2) as f64;
    let mut bottom = TOP;
    let parts = Vec::from_iter(graphs.values().take(2).map(|graph| graph.draw(max_width)));
    let scales = parts.iter().map(|(part, height)| {
        (max_width / part.space.width).min(if is_main && *height < 500.0 { 1.4 } else { 1.0 })
    });
    let (scale, _) = range(scales);
    for (((name, graph), (part, height)), left) in graphs.iter().zip(parts).zip([0.0, max_width]) {
        let remark = if graph.is_partial {
            " (the latest part)"
        } else {
            ""
        };
        svg.text(
            (left + 20.0, TOP + 20.0),
            &format!("{name}{remark}"),
            HEADING.within(max_width - 40.0),
        );
        let corner = (
            left + (max_width - scale * part.space.width) / 2.0,
            TOP + 26.0 - scale * TOP,
        );
        svg.append(&part, corner, scale);
        bottom = bottom.max(corner.1 + scale * height);
    }
    bottom
}

impl<'a> Graph<'a> {
    /// Adds a node or an edge, or returns `None` if the graph is full.
    fn add(&mut self, part: &'a str, shape: &'a Shape) -> Option<()> {
        match shape {
            Shape::GraphNode { label, highlighted } => {
                let node = self.node(part)?;
                let (text, is_highlighted) = self.nodes.get_mut(&node)?;
                text.get_or_insert(label);
                *is_highlighted |= highlighted;
            }
            Shape::GraphEdge {
                source,
                target,
                label,
                highlighted,
            } if self.edges.len() < MAX_EDGES => {
                let edge = (self.node(source)?, self.node(target)?, label.as_str());
                *self.edges.entry(edge).or_default() |= highlighted;
            }
            _ => return None,
        }
        Some(())
    }

    fn node(&mut self, name: &'a str) -> Option<Node<'a>> {
        let node = (self.ranks.get(name).copied().unwrap_or(usize::MAX), name);
        if self.nodes.len() < MAX_NODES {
            self.nodes.entry(node).or_default();
        }
        self.nodes.contains_key(&node).then_some(node)
    }

    fn label(&self, node: Node<'a>) -> &'a str {
        let (_, name) = node;
        let (label, _) = self.nodes[&node];
        label.unwrap_or(name)
    }

    fn size(&self, node: Node<'a>) -> Point {
        let (width, height) = TEXT.within(140.0).extent(self.label(node));
        (width + 12.0, height + 10.0)
    }

    /// Returns the picture, as wide as it needs to be, and its lower edge.
    fn draw(&self, max_width: f64) -> (Svg, f64) {
        let sizes = self.nodes.keys().map(|node| self.size(*node));
        let size = sizes.fold((0.0, 0.0), |a, b| (b.0.max(a.0), b.1.max(a.1)));
        let mut places = self.layout(size, max_width - size.0 - 40.0);
        let (left, right) = range(places.values().map(|at| at.0));
        let (top, bottom) = range(places.values().map(|at| at.1));
        let mut svg = Svg::new((right - left + size.0 + 40.0).max(400.0));
        let margin = size.1 / 2.0 + 26.0;
        for (node, at) in &mut places {
            *at = (
                at.0 + (svg.space.width - left - right) / 2.0,
                at.1 - top + TOP + margin,
            );
            svg.space.take(*at, self.size(*node));
        }
        self.draw_edges(&places, &mut svg);
        for (node, (x, y)) in places {
            let (width, height) = self.size(node);
            let (fill, pen) = match self.nodes[&node] {
                (_, true) => (colours::side(0), Pen::new(BAD, 2.5)),
                _ => (NEUTRAL, Pen::new(MUTED, 0.6)),
            };
            svg.rect(
                (x - width / 2.0, y - height / 2.0),
                (width, height),
                fill,
                pen,
            );
            svg.paragraph((x, y), self.label(node), TEXT.within(140.0).middle());
        }
        let height = svg.legend(Vec::new(), bottom - top + TOP + 2.0 * margin);
        (svg, height)
    }

    fn draw_edges(&self, places: &Places<'a>, svg: &mut Svg) {
        let mut labels = Vec::new();
        for (&(source, target, label), is_highlighted) in &self.edges {
            let (from, to) = (places[&source], places[&target]);
            let has_reverse = self
                .edges
                .keys()
                .any(|&(tail, head, _)| (head, tail) == (source, target));
            let is_between =
                |at: &&Point| distance(from, **at) + distance(**at, to) < distance(from, to) + 1.0;
            let is_blocked = places.values().filter(is_between).count() > 2;
            let parallel = self
                .edges
                .range((source, target, "")..(source, target, label))
                .count();
            let bend = 26.0 * (parallel + usize::from(has_reverse || is_blocked)) as f64;
            let middle = beside(between(from, to, 0.5), to, bend);
            let path = if source == target {
                let y = from.1 - self.size(source).1 / 2.0;
                [(from.0 - 9.0, y), (from.0, y - bend), (from.0 + 9.0, y)]
            } else {
                let from = border(from, self.size(source), middle);
                let to = border(to, self.size(target), middle);
                [
                    from,
                    if bend > 0.0 {
                        middle
                    } else {
                        between(from, to, 0.5)
                    },
                    to,
                ]
            };
            let (colour, width) = if *is_highlighted {
                (BAD, 2.8)
            } else {
                (INK, 1.0)
            };
            svg.curved_arrow(path, Pen::new(colour, width));
            let ends = if bend > 0.0 {
                // Nearer to the source, so that the labels of both directions stay apart.
                (on_curve(path, 0.15), on_curve(path, 0.45))
            } else {
                (path[0], path[2])
            };
            labels.push((label, ends, TEXT.colour(colour)));
        }
        for (label, ends, font) in labels {
            svg.label_along(label, ends, font);
        }
    }

    /// Places nodes of at most `size`. Layers run down, or right if that suits `max_width` better.
    fn layout(&self, size: Point, max_width: f64) -> Places<'a> {
        let label = self
            .edges
            .keys()
            .map(|&(_, _, text)| TEXT.extent(text).0)
            .fold(0.0, f64::max);
        let Some(mut places) = self.layers() else {
            let count = self.nodes.len() as f64;
            let width = (count * (size.0 + 20.0) / 4.0).max(size.0 / 2.0 + label + 80.0);
            let height = (count * (size.1 + 20.0) / 4.0).max(120.0);
            let points =
                (0..).map(|index| on_circle((0.0, 0.0), 1.0, 0.75 + f64::from(index) / count));
            return self
                .nodes
                .keys()
                .copied()
                .zip(points.map(|(x, y)| (x * width, y * height)))
                .collect();
        };
        let (first, last) = range(places.values().map(|at| at.0));
        let columns = last - first;
        let layers = range(places.values().map(|at| at.1)).1;
        let across = size.0.max(label) + 8.0;
        let along = size.0 + label + 24.0;
        let is_sideways = (layers > columns
            || (layers > 0.0 && !self.branches())
            || columns * across > 1.2 * max_width)
            && layers * along < (1.4 * max_width).max(columns * across);
        let gap = if layers > 8.0 && label == 0.0 {
            18.0
        } else {
            48.0
        };
        for (x, y) in places.values_mut() {
            (*x, *y) = if is_sideways {
                (
                    *y * (0.65 * max_width / layers).clamp(along, along + 120.0),
                    *x * (size.1 + 14.0),
                )
            } else {
                (*x * across, *y * (size.1 + gap))
            };
        }
        places
    }

    /// Returns the edges that decide the layout: all but loops, as a root is often its own parent.
    fn links(&self) -> impl Iterator<Item = (Node<'a>, Node<'a>)> {
        let ends = self
            .edges
            .keys()
            .map(|&(source, target, _)| (source, target));
        ends.filter(|(source, target)| source != target)
    }

    /// Returns the numbers of distinct sources and of distinct targets.
    fn ends(&self) -> (usize, usize) {
        let (sources, targets): (BTreeSet<_>, BTreeSet<_>) = self.links().unzip();
        (sources.len(), targets.len())
    }

    /// Returns whether any node has several outgoing or several incoming edges.
    fn branches(&self) -> bool {
        self.ends() != (self.links().count(), self.links().count())
    }

    /// Puts each node a layer below all its predecessors, or returns `None` if there is a cycle.
    fn layers(&self) -> Option<Places<'a>> {
        let mut edges = Vec::from_iter(self.links());
        let (sources, targets) = self.ends();
        // The arrows of a tree may point to its root, as those of a block chain do.
        if targets < sources {
            edges.iter_mut().for_each(|edge| *edge = (edge.1, edge.0));
        }
        let mut depths = BTreeMap::from_iter(self.nodes.keys().map(|node| (*node, 0)));
        let mut parents = BTreeMap::new();
        while let Some(&(from, to)) = edges.iter().find(|(from, to)| depths[to] <= depths[from]) {
            depths.insert(
                to,
                Some(depths[&from] + 1).filter(|depth| *depth < self.nodes.len())?,
            );
            parents.insert(to, from);
        }
        let mut places = Places::new();
        for (node, depth) in &depths {
            let layer = || {
                depths
                    .iter()
                    .filter(|&(_, other_depth)| other_depth == depth)
                    .map(|(other, _)| other)
            };
            let column = layer().position(|other| other == node)? as f64;
            places.insert(
                *node,
                (column - layer().count() as f64 / 2.0, *depth as f64),
            );
        }
        // Reorder nodes to avoid edge crossings only if the graph branches. Between disjoint paths,
        // crossings are meaningful: they show a permutation.
        if self.branches() {
            let mut leaves = 0.0;
            for root in self.nodes.keys().filter(|node| depths[*node] == 0) {
                place_tree((*root, 0.0), &parents, &mut leaves, &mut places);
            }
        }
        Some(places)
    }
}

/// Gives each leaf the next column and centres each parent. Returns the column of `node`.
fn place_tree<'a>(
    (node, layer): (Node<'a>, f64),
    parents: &BTreeMap<Node<'a>, Node<'a>>,
    leaves: &mut f64,
    places: &mut Places<'a>,
) -> f64 {
    let children = parents.iter().filter(|(_, parent)| **parent == node);
    let (first, last) = range(
        children.map(|(child, _)| place_tree((*child, layer + 1.0), parents, leaves, places)),
    );
    let column = if first <= last {
        first.midpoint(last)
    } else {
        *leaves
    };
    *leaves = leaves.max(column + 1.0);
    places.insert(node, (column, layer));
    column
}

/// Returns the point where the line from the centre of a box to `goal` leaves the box.
fn border(centre: Point, (width, height): Point, goal: Point) -> Point {
    let part = |size: f64, way: f64| (size / 2.0 + 2.0) / way.abs();
    between(
        centre,
        goal,
        part(width, goal.0 - centre.0)
            .min(part(height, goal.1 - centre.1))
            .min(1.0),
    )
}
