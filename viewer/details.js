// The panel of what was clicked: a message's fields and causes, or a peer's links and timers.

import { Panel, button, element } from "./dom.js";
import { rate, spoken } from "./format.js";
import { peerLinks } from "./state.js";
import { endOf, groupBy, startOf } from "./table.js";
import { linksOf } from "./traffic.js";

const MOST_CAUSES = 12;
const MOST_ROWS = 6;

export class DetailsPanel extends Panel {
  constructor() {
    super("section.details");
  }

  draw(view) {
    const { model, cursor, peer, message } = view;
    if (peer === null) {
      this.update([model, message], () => message && messageDetails(view, message));
      return;
    }
    const links = linksOf(view, peer);
    const timers = model.timers.where("peer", peer).at(cursor).slice(-MOST_ROWS);
    const operations = model.operations.where("peer", peer).latest(cursor, MOST_ROWS);
    const uploads = model.uploads(peer, cursor);
    this.update([model, peer, String(uploads), ...links, ...timers, ...operations], () => [
      heading(view, `Peer ${model.label(peer)}`),
      facts([
        ["group", model.peers.get(peer).group],
        ...linkFacts(view, links),
        ["uploaded", uploads.length > 0 && uploadLines(model, uploads)],
        ["timers", timers.length > 0 && timers.map((row) => timerLine(model, row))],
        ["operations", operations.length > 0 && operations.map((row) => operationLink(view, row))],
      ]),
    ]);
  }
}

function heading(view, text) {
  return element(
    "h2",
    text,
    button("button.link", () => view.select({}), "close"),
  );
}

function facts(pairs) {
  const row = ([name, value]) => value && element("tr", element("th", name), element("td", value));
  return element(
    "table.fields",
    pairs.map((pair) => row(pair) || null),
  );
}

function linkFacts(view, links) {
  const name = (link) => `${link.kind} ${link.from === view.peer ? "to" : "from"}`;
  const other = (link) => (link.from === view.peer ? link.to : link.from);
  const withRate = (link) => element("div", `${view.model.label(other(link))}, ${rate(link.rate)}`);
  return [...groupBy(links, name)].map(([title, rows]) => [
    title,
    rows[0].rate === null ? peerLinks(view, rows.map(other)) : rows.map(withRate),
  ]);
}

function uploadLines(model, uploads) {
  const amount = (bytes) => `${bytes.toLocaleString("en")} bytes`;
  const total = uploads.reduce((sum, [, bytes]) => sum + bytes, 0);
  const line = ([to, bytes]) => element("div", `${amount(bytes)} to ${model.label(to)}`);
  return [
    element("div", `${amount(total)} since ${model.clock.moment(model.header.start)}`),
    ...uploads.slice(0, MOST_ROWS).map(line),
  ];
}

function timerLine(model, { name, end }) {
  return element("div", name, end !== null && `, fires at ${model.clock.moment(end)}`);
}

function operationLink(view, operation) {
  return element(
    "div",
    button("button.link", () => view.focus(operation.name), view.model.title(operation)),
  );
}

function messageDetails(view, message) {
  const { model } = view;
  const fates = {
    received: () => `received at ${model.clock.moment(message.end)}`,
    dropped: () => `lost at ${model.clock.moment(message.end)}: ${model.loss(message)}`,
    in_flight: () => "still in flight when the replay ends",
  };
  const [operation] = model.operations.where("name", message.operation).rows;
  const chain = causes(model, message).map(({ cursor, text }) => {
    const time = element("span.time", model.clock.moment(cursor.time));
    return button("button.line", () => view.visit(cursor), time, text);
  });
  return [
    heading(view, `${message.type}, ${model.route(message)}`),
    facts([
      ["fields", message.fields],
      ["altered", model.tampering(message)?.text],
      ["sent", `${model.clock.moment(message.start)}, ${message.bytes} bytes`],
      ["fate", fates[message.fate]() + (message.duplicate ? " (a duplicate)" : "")],
      ["operation", operation && operationLink(view, operation)],
    ]),
    element("h3", "Why it was sent, latest cause first"),
    chain.length > 0 ? chain : element("p.muted", "Its cause is not in this replay."),
  ];
}

function causes(model, message) {
  const chain = [];
  let link = causeAt(model, message.cause);
  while (link && chain.length < MOST_CAUSES) {
    chain.push(link);
    link = causeAt(model, link.cause);
  }
  return chain;
}

/** Returns the input with the number `record`: a delivery, a timer that fired, or a note. */
function causeAt(model, record) {
  if (record === null) return null;
  const [message] = model.messages.where("end_record", record).rows;
  if (message) {
    const [to, from] = [model.label(message.to), model.label(message.from)];
    const text = `${to} receives ${message.type} from ${from}`;
    return { cursor: endOf(message), text, cause: message.cause };
  }
  const [timer] = model.timers.where("end_record", record).rows;
  if (timer) {
    const text = `${model.label(timer.peer)}'s timer ${timer.name} fires`;
    // A timer that was set before the replay begins has no earlier record.
    return { cursor: endOf(timer), text, cause: timer.record < record ? timer.record : null };
  }
  const [note] = model.notes.where("record", record).rows;
  return note && { cursor: startOf(note), text: spoken(note.text), cause: note.cause };
}
