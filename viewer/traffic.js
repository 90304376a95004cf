// Messages, transfers and links in the network picture.

import { clamp, rate } from "./format.js";
import { ACCENT, ALARM, FAINT, INK, MUTED, PAPER, SPIKES } from "./palette.js";
import { between } from "./geometry.js";
import { around } from "./labels.js";
import { groupBy, hasEnded, hasStarted } from "./table.js";

/** How far along its way a lost message is drawn before it becomes a cross. */
export const LOST_AT = 0.6;
const MOST_LABELS = 12;
const MOST_TRAILS = 150;
const MOST_DOTS = 3000;
/** Bounds the work of a frame: earlier transfers leave no line. */
const MOST_REMEMBERED = 10000;
/** More would hide the peers. */
const [MOST_TRANSFERS, MOST_LINKS, MOST_TABLES] = [60, 500, 60];

/** Returns when a message's mark stops. Losses are often recorded at the moment of sending. */
export function landing(message, model) {
  if (message.fate === "dropped" && message.end === message.start) {
    return message.start + LOST_AT * model.latency;
  }
  return message.end ?? message.due ?? Infinity;
}

/** Returns the messages to draw at the cursor, with the share of the way that each has covered. */
export function flights(view) {
  const [{ cursor, model }, found] = [view, []];
  for (const message of view.messages.during(cursor.time - 2 * model.latency, cursor.time)) {
    if (!view.shows(message) || !hasStarted(message, cursor)) continue;
    const [age, end] = [cursor.time - message.start, landing(message, model)];
    const share = end > message.start ? Math.min(1, age / (end - message.start)) : 0.5;
    if (message.fate === "dropped") {
      const isLost = hasEnded(message, cursor) && cursor.time >= end;
      if (cursor.time < end + model.latency)
        found.push({ message, share: share * LOST_AT, isLost });
    } else if (end === Infinity) {
      // The arrival is unknown, so the mark slows down and never arrives.
      found.push({ message, share: (0.8 * age) / (age + model.latency), isLost: false });
    } else if (!hasEnded(message, cursor)) {
      found.push({ message, share, isLost: false });
    }
  }
  return found;
}

/** Lists the types of `messages` in the legend. */
export function explainTypes(surface, model, messages) {
  for (const type of new Set(messages.map((row) => row.type)))
    surface.explain(type, { type: model.styles.types.of(type) });
}

/** Returns the messages whose label tells something new: of equal ones at one moment, only one. */
export function telling(messages) {
  const textOf = (row) => row.label ?? row.fields;
  const isUniform = (rows) => rows.every((row) => textOf(row) === textOf(rows[0]));
  const reach = (row) => (row.fate === "received" ? Math.abs(row.to - row.from) : 0);
  const longest = (rows) => rows.reduce((best, row) => (reach(row) > reach(best) ? row : best));
  const bySender = (rows) =>
    isUniform(rows) ? [rows] : [...groupBy(rows, (row) => row.from).values()];
  const batches = [...groupBy(messages, (row) => `${row.start} ${row.type}`).values()].flatMap(
    bySender,
  );
  return new Set(batches.flatMap((rows) => (isUniform(rows) ? longest(rows) : rows)));
}

/** Among file transfers, the arrows tell the story and the single messages would hide it. */
export function isSharing({ model, operation, cursor }) {
  return !operation && model.transfers.at(cursor).length > 0;
}

export function drawMessages(surface, view, places) {
  const isFaded = isSharing(view);
  const all = isFaded && view.model.isCrowd ? [] : flights(view);
  explainTypes(
    surface,
    view.model,
    all.map((flight) => flight.message),
  );
  // In a crowd that moves, large marks would hide the peers.
  const isTight = view.model.isPlane && view.model.isCrowd;
  if (isTight || all.length > (isFaded ? MOST_LABELS : MOST_TRAILS)) {
    return surface.faded(isFaded ? 0.4 : 1, () => drawSwarm(surface, view, places, all));
  }
  const named = telling(all.map((flight) => flight.message));
  const size = clamp(
    places.radiusOf(view.operation?.peer) / 3,
    3,
    all.length > 3 * MOST_LABELS ? 4 : 7,
  );
  for (const { message, share, isLost } of all) {
    const way = places.way(message.from, message.to, { shift: message.duplicate ? 12 : 4 });
    const [point, style] = [way.at(share), view.model.styles.types.of(message.type)];
    surface.faded(0.45, () => surface.path(way.points(share)).stroke(style.colour, size / 4));
    const verb = !isLost && view.model.tampered(message);
    if (verb) surface.shape(point, size + 3.5, SPIKES).fill(ALARM);
    if (isLost) surface.cross(point, size - 1);
    else surface.shape(point, size, style.shape).fill(style.colour).stroke(PAPER);
    if (message === view.message) surface.shape(point, size + 5).stroke(INK, 2);
    surface.target({ message }, 11, point);
    surface.placer.reserveDisc(point, size);
    const isNamed =
      all.length <= MOST_LABELS / 3 || (named.size <= MOST_LABELS && named.has(message));
    if (!surface.isLarge || !(isLost || isNamed)) continue;
    const text = isLost
      ? `lost: ${view.model.loss(message)}`
      : `${verb ? `${verb} ` : ""}${message.label ?? message.type}`;
    const look = {
      colour: isLost || verb ? ALARM : INK,
      needed: Boolean(message.label) && !isLost && named.has(message),
      thing: { message },
    };
    surface.label(text, around(point, size + 4), look);
  }
}

/** Draws many messages as small marks. Beyond what the eye can tell apart, it draws a sample. */
function drawSwarm(surface, view, places, all) {
  for (const { message, share, isLost } of all) {
    if (!isSampled(message, MOST_DOTS / all.length)) continue;
    const point = between(places.of(message.from), places.of(message.to), share);
    const { colour } = view.model.styles.types.of(message.type);
    if (isLost) surface.cross(point, 2, ALARM, 1);
    else surface.box(point.x - 1.5, point.y - 1.5, 3, 3, colour);
    surface.target({ message }, 4, point);
  }
}

/** Returns whether `row` is among `share` of all rows. The sample is the same in every frame. */
export function isSampled(row, share) {
  // Multiples of the golden ratio spread evenly, whatever pattern the ids have.
  return (row.id * 0.6180339887) % 1 < share;
}

/** Draws the requests that the chosen operation has made so far. */
export function drawHistory(surface, view, places) {
  const past = view.messages.latest(view.cursor, MOST_TRAILS).filter((row) => view.shows(row));
  const isReply = (row) => row.to === view.operation.peer;
  surface.faded(0.3, () => {
    for (const row of past.filter((row) => hasEnded(row, view.cursor) && !isReply(row))) {
      const points = places.way(row.from, row.to, { shift: 4 }).points();
      if (row.fate === "dropped") surface.path(points).stroke(ALARM, 1, [3, 3]);
      else surface.arrow(points, MUTED);
    }
  });
}

export function drawTransfers(surface, view, places) {
  const links = view.model.transfers.at(view.cursor);
  const isSelected = (link) => link.from === view.peer || link.to === view.peer;
  const isDrawn = (link) => isSelected(link) || isSampled(link, MOST_TRANSFERS / links.length);
  const drawn = links.filter(isDrawn);
  for (const link of drawn) {
    const width = 1 + clamp(places.radius / 5, 1, 6) * (link.rate / view.model.topRate);
    const way = places.way(link.from, link.to, { shift: width / 2 + 1 });
    const alpha = view.peer === null || isSelected(link) ? 0.55 : 0.12;
    surface.faded(alpha, () => surface.arrow(way.points(), ACCENT, width));
    if (view.peer === null ? links.length <= MOST_LABELS : isSelected(link)) {
      if (surface.isLarge) surface.labelWay(rate(link.rate), way);
    }
  }
  const which = drawn.length < links.length ? "a sample of the transfers" : "transfers";
  if (links.length > 0)
    surface.explain(`blue arrows: ${which}, the widest ${rate(view.model.topRate)}`);
}

/** Draws the selected peer's links and table, or without a selection those of all peers. */
export function drawLinks(surface, view, places) {
  const { model, cursor, peer } = view;
  // The edges that a protocol declares replace these.
  if (model.draws("edges")) return;
  if (peer === null) {
    if (!view.operation && !model.isPlane) drawAllLinks(surface, view, places);
    return;
  }
  const buckets = model.states.where("peer", peer).where("kind", "buckets").at(cursor);
  const others = linksOf(view, peer).filter((link) => link.kind !== "transfer");
  const known = buckets.flatMap((state) => state.value.peers).map((to) => ({ from: peer, to }));
  for (const { from, to } of [...others, ...known]) {
    surface.faded(0.5, () => surface.path(places.way(from, to).points()).stroke(MUTED, 1, [4, 3]));
    surface.explain(`dashed lines: the peers that ${model.label(peer)} knows`);
  }
}

/** Draws who has exchanged blocks or, before any, the contacts and connections. */
function drawAllLinks(surface, view, places) {
  const { model, cursor } = view;
  const past = model.transfers.latest(cursor, model.isCrowd ? 1 : MOST_REMEMBERED);
  // In a crowd, they would hide the transfers.
  if (past.length > 0 && model.isCrowd) return;
  const links = past.length > 0 ? past : contactsAt(view);
  const ends = ({ from, to }) => [Math.min(from, to), Math.max(from, to)];
  const pairs = new Map(links.map(ends).map(([a, b]) => [a * model.peers.size + b, [a, b]]));
  const drawn = [...pairs].filter(([id]) => isSampled({ id }, MOST_LINKS / pairs.size));
  const lines = drawn.map(([, pair]) => pair.map((peer) => places.of(peer)));
  surface.faded(0.7, () => surface.paths(lines).stroke(FAINT, surface.hairline));
  const which = past.length > 0 ? "links that have carried blocks" : "links";
  const isPart = drawn.length < pairs.size || model.peers.size > MOST_TABLES;
  if (lines.length > 0) surface.explain(`grey lines: ${isPart ? "a sample of the " : ""}${which}`);
}

/** Returns the links, and the entries of the routing tables of the peers that are up. */
function contactsAt({ model, cursor }) {
  const faults = model.faults.where("kind", "down").at(cursor);
  const down = new Set(faults.flatMap((fault) => fault.peers));
  const tables = model.states.where("kind", "buckets").at(cursor);
  // A crowd has too many contacts to list in every frame.
  const isListed = (id) => isSampled({ id }, MOST_TABLES / model.peers.size);
  const isDrawn = ({ peer, value }) => value.capacity !== null && !down.has(peer) && isListed(peer);
  const entries = ({ peer, value }) => value.peers.map((to) => ({ from: peer, to }));
  const links = model.links.at(cursor).filter((link) => isListed(link.from));
  return [...links, ...tables.filter(isDrawn).flatMap(entries)];
}

export function linksOf({ model, cursor }, peer) {
  return ["from", "to"].flatMap((end) => model.links.where(end, peer).at(cursor));
}
