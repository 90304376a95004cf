// The table `drawings` (docs/drawings.md), with the rows that belong together joined.

import { Table, byStart, groupBy, prefixLength } from "./table.js";

/** A protocol's own operations, such as a term of office, have names like `p1:raft#2`. */
export const isRequest = (operation) => !operation.name.includes("#");

/** A result of `None` is only worth telling if a checker has ruled it out. */
export function callText({ call, result, impossible }) {
  return result && (impossible || result !== "None") ? `${call} → ${result}` : call;
}

/** Returns the bars of the operation lanes: requests, and intervals with their last label. */
export function laneBars(model) {
  const peers = new Set(model.drawn("lane").rows.map((row) => row.peer));
  const bars = model.operations.rows
    .filter((row) => isRequest(row) && peers.has(row.peer))
    .map((row) => ({ ...row, label: callText(row), highlighted: row.impossible }));
  const latest = new Map();
  for (const row of model.drawn("interval").rows) {
    const key = `${row.peer} ${row.name}`;
    if (latest.get(key)?.end !== row.start) bars.push(latest.set(key, { ...row }).get(key));
    Object.assign(latest.get(key), row.value, { end: row.end, end_record: row.end_record });
  }
  return new Table(bars.sort(byStart));
}

/** Returns the series of each plot, by their names. */
export function plotSeries(model) {
  const seriesOf = (rows) =>
    [...groupBy(rows, (row) => row.part ?? "")].map(([name, own]) => ({
      name,
      pieces: summed(own),
    }));
  const plots = groupBy(model.drawn("plot").rows, (row) => row.name);
  return [...plots].map(([name, rows]) => ({ name, series: seriesOf(rows) }));
}

/** Adds up rows as linear pieces. Each holds until the next, and is a gap if `count` is 0. */
function summed(rows) {
  const changes = rows.flatMap(({ start, end, value: { value, slope } }) => {
    const first = { time: start, value, slope, count: 1 };
    if (end === null) return [first];
    return [first, { time: end, value: -value - slope * (end - start), slope: -slope, count: -1 }];
  });
  const pieces = [];
  for (const { time, value, slope, count } of changes.sort((a, b) => a.time - b.time)) {
    const last = pieces.at(-1) ?? { time, value: 0, slope: 0, count: 0 };
    if (last.time === time) pieces.pop();
    pieces.push({
      time,
      value: valueAt(last, time) + value,
      slope: last.slope + slope,
      count: last.count + count,
    });
  }
  return pieces;
}

export function valueAt(piece, time) {
  return piece.value + piece.slope * (time - piece.time);
}

/** Returns the rows of the graphs at the cursor. Fields of the kind `tree` are graphs too. */
export function graphRows({ model, cursor, peer }) {
  const declared = ["graph_node", "graph_edge"].map((kind) => model.drawn(kind));
  if (declared.some((table) => table.rows.length > 0))
    return [...declared, model.trees.where("peer", peer)].flatMap((table) => table.at(cursor));
  const shown = new Set(
    [peer, ...model.peers.keys()].filter((id) => model.trees.where("peer", id).rows.length > 0),
  );
  return [...shown].slice(0, 2).flatMap((id) => model.trees.where("peer", id).at(cursor));
}

/** Joins rows into graphs {name, nodes, edges}, those of the selected peer first. */
export function graphsOf({ model, peer }, rows) {
  const nameOf = (row) =>
    row.kind === "tree" ? `${row.field} of ${model.label(row.peer)}` : row.name;
  const isOwn = (parts) => parts.some((row) => row.peer === peer);
  return [...groupBy(rows, nameOf)]
    .sort(([a, first], [b, second]) => isOwn(second) - isOwn(first) || byName(a, b))
    .map(([name, parts]) => ({ name, ...joinedGraph(model, parts) }));
}

export const byName = new Intl.Collator("en", { numeric: true }).compare;

function joinedGraph(model, rows) {
  // Rows are in the order of their last change, by which a highlight would move its node.
  const debut = ({ kind, name, part }) =>
    (kind === "tree" ? model.trees : model.drawn(kind).where("name", name)).where("part", part)
      .rows[0];
  const rank = (row) => {
    const all = model.drawn(row.kind).rows;
    const earlier = prefixLength(all, (other) => byStart(other, row) < 0);
    return all.indexOf(row, earlier);
  };
  rows.sort((a, b) => byStart(debut(a), debut(b)) || rank(debut(a)) - rank(debut(b)));
  const [nodes, edges] = [new Map(), new Map()];
  const add = (known, id, value) => {
    known.set(id, { id, ...value, highlighted: value.highlighted || known.get(id)?.highlighted });
  };
  for (const { kind, part, value } of rows)
    add(kind === "graph_edge" ? edges : nodes, part ?? "", value);
  for (const { id, parent } of nodes.values()) {
    if (nodes.has(parent)) add(edges, id, { source: parent, target: id, label: "" });
  }
  for (const id of [...edges.values()].flatMap((edge) => [edge.source, edge.target])) {
    if (!nodes.has(id)) add(nodes, id, { label: id });
  }
  return { nodes: [...nodes.values()], edges: [...edges.values()] };
}
