//! The neighbours that each [`Topology`] suggests. They are advice: any node can reach any other.

use serde_json::{Map, Value};

use crate::Topology;

impl Topology {
    /// Returns the map from each node's name to the names of its neighbours.
    pub(crate) fn of(self, names: &[String]) -> Value {
        let count = names.len();
        let neighbours = |node: usize| {
            let mut others = Vec::from_iter((0..count).filter(|it| self.links(node, *it, count)));
            if self == Self::Grid {
                // Maelstrom's order: down, up, right, left.
                others.sort_by_key(|other| (other.abs_diff(node) == 1, *other < node));
            }
            others.iter().map(|other| names[*other].as_str()).collect()
        };
        let rows = (0..count).map(|node| (names[node].clone(), neighbours(node)));
        Value::Object(Map::from_iter(rows))
    }

    /// Returns whether the nodes `a` and `b` are neighbours in a topology of `count` nodes.
    fn links(self, a: usize, b: usize, count: usize) -> bool {
        let (low, high) = (a.min(b), a.max(b));
        let is_parent = |children: usize| (high - 1) / children == low;
        low < high
            && match self {
                Self::Grid => {
                    let width = (count - 1).isqrt() + 1;
                    high == low + width || (high == low + 1 && !high.is_multiple_of(width))
                }
                Self::Line => high == low + 1,
                Self::Total => true,
                Self::Tree2 => is_parent(2),
                Self::Tree3 => is_parent(3),
                Self::Tree4 => is_parent(4),
            }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn of(topology: Topology, count: usize) -> Value {
        topology.of(&Vec::from_iter((0..count).map(|node| node.to_string())))
    }

    #[test]
    fn a_grid_of_five_has_rows_of_three() {
        let expected = json!({
            "0": ["3", "1"], "1": ["4", "2", "0"], "2": ["1"], "3": ["0", "4"], "4": ["1", "3"],
        });
        assert_eq!(of(Topology::Grid, 5), expected);
        assert_eq!(of(Topology::Grid, 1), json!({"0": []}));
        assert_eq!(of(Topology::Grid, 9)["4"], json!(["7", "1", "5", "3"]));
    }

    #[test]
    fn each_topology_has_its_number_of_links() {
        use Topology::{Grid, Line, Total, Tree2, Tree3, Tree4};
        let links = [Grid, Line, Total, Tree2, Tree3, Tree4].map(|topology| {
            let map = of(topology, 25);
            let lists = map.as_object().unwrap().values();
            lists.flat_map(|list| list.as_array().unwrap()).count() / 2
        });
        assert_eq!(links, [40, 24, 300, 24, 24, 24]);
        assert_eq!(of(Tree3, 25)["1"], json!(["0", "4", "5", "6"]));
    }
}
