// Buttons, menus and keys. Each command has one row, which gives its button, its key and its help.

import { Panel, button, element, labelled, setText } from "./dom.js";
import { Search } from "./search.js";
import { flights } from "./traffic.js";

const MOST_OPTIONS = 2000;
const LONGEST_CALL = 40;

export class Controls {
  #operations = new Panel("select.operations");
  #peers = new Panel("select");
  #speed = element("span.speed");
  #search;
  #aloneButton;

  constructor(view, playback, stage) {
    this.#search = new Search(view, playback);
    this.commands = commands(view, playback, this.#search, stage);
    const buttons = this.commands
      .filter((command) => command.label)
      .map((command) => {
        const node = button("button", command.run, command.label);
        return [command.key, labelled(node, `${command.help} (${keyName(command.key)})`)];
      });
    const named = new Map(buttons);
    const group = (...keys) =>
      element(
        "span.group",
        keys.map((key) => named.get(key) ?? key),
      );
    const [operations, peers] = [this.#operations.node, this.#peers.node];
    operations.addEventListener("change", () => view.focus(operations.value));
    peers.addEventListener("change", () => view.select(peers.value ? { peer: +peers.value } : {}));
    this.playButton = named.get(" ");
    this.playButton.classList.add("play");
    this.node = element(
      "div.controls",
      group("p", "ArrowLeft", " ", "ArrowRight", "n"),
      group("-", this.#speed, "+"),
      labelled(operations, "Show one operation alone"),
      labelled(peers, "Select a peer"),
      this.#search.input,
      keyHelp(this.commands),
      element("div.found", group("F", "f"), this.#search.status),
    );
    this.zoom = group("o", "i");
    this.slideButtons = group("z", "s");
    this.#aloneButton = named.get("z");
    this.captionButtons = ["PageUp", "PageDown"].map((key) => named.get(key));
  }

  /** Runs the command of a key, unless the browser or the focused control needs that key. */
  press(event) {
    const [target] = event.composedPath();
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    if (takesText(target)) return event.stopPropagation();
    if (event.key === " " && target.matches?.("button, input, summary")) return;
    const key = event.key === "=" ? "+" : event.key;
    const command = this.commands.find((candidate) => candidate.key === key);
    if (!command) return;
    event.preventDefault();
    // A notebook would take the key as one of its own commands.
    event.stopPropagation();
    command.run();
  }

  draw(view, playback) {
    const { model, operation } = view;
    this.#search.draw();
    setText(this.playButton, playback.isPlaying ? "Pause" : "Play");
    this.#aloneButton.setAttribute("aria-pressed", view.isAlone);
    setText(this.#speed, `${model.clock.length(playback.speed)} per second`);
    this.#operations.update([model, operation], () => {
      const listed = new Set(model.operations.rows.slice(0, MOST_OPTIONS));
      const option = (row) => new Option(model.title(row, LONGEST_CALL), row.name);
      return [
        new Option("All traffic", ""),
        [...(operation ? listed.add(operation) : listed)].map(option),
      ];
    });
    this.#peers.update([model.rows.peers], () => [
      new Option("No peer", ""),
      model.rows.peers.map((peer) => new Option(peer.label, peer.id)),
    ]);
    choose(this.#operations.node, operation?.name ?? "");
    choose(this.#peers.node, String(view.peer ?? ""));
    this.#operations.node.hidden = model.operations.rows.length === 0;
  }
}

export function takesText(node) {
  return node.matches?.("textarea, input:not([type=checkbox])");
}

/** Returns the item after or before `current`, round and round. */
function neighbour(items, current, direction) {
  const index = items.indexOf(current);
  return items.at(index < 0 ? Math.min(direction, 0) : (index + direction) % items.length);
}

function choose(menu, value) {
  if (menu.value !== value) menu.value = value;
}

function commands(view, playback, search, stage) {
  const rows = [
    ...movements(view, playback),
    ...choices(view, playback, search),
    ["z", "Picture only", "Picture only, with its caption", () => view.showAlone(!view.isAlone)],
    ["s", "Save picture", "Save picture as PNG", () => stage.save(view)],
  ];
  return rows.map(([key, label, help, run]) => ({ key, label, help, run }));
}

function movements(view, playback) {
  const paused = (move) => () => {
    playback.pause();
    move();
  };
  const step = (kind, direction) =>
    paused(() => {
      if (!view.step(kind, direction) && direction > 0 && kind !== "captions")
        playback.source?.step(kind);
    });
  return [
    [" ", "Play", "Play or pause", () => (playback.isPlaying ? playback.pause() : playback.play())],
    ["ArrowLeft", "‹ Event", "Previous event", step("events", -1)],
    ["ArrowRight", "Event ›", "Next event", step("events", 1)],
    ["p", "« Decision", "Previous decision", step("decisions", -1)],
    ["n", "Decision »", "Next decision", step("decisions", 1)],
    ["PageUp", "‹", "Previous caption", step("captions", -1)],
    ["PageDown", "›", "Next caption", step("captions", 1)],
    ["Home", null, "Go to the start", paused(() => view.seek(view.extent.start))],
    ["End", null, "Go to the end", paused(() => view.seek(view.extent.end))],
    ["-", "−", "Slower", () => playback.accelerate(1 / 2)],
    ["+", "+", "Faster", () => playback.accelerate(2)],
  ];
}

function choices(view, playback, search) {
  const peer = (direction) => () =>
    view.select({ peer: neighbour([...view.model.peers.keys()], view.peer, direction) });
  const message = (direction) => () => {
    const drawn = flights(view).map((flight) => flight.message);
    playback.pause();
    view.select({ message: neighbour(drawn, view.message, direction) });
  };
  const picture = () => view.enlarge(neighbour(view.model.pictures, view.picture, 1));
  const clear = () => {
    view.select({});
    search.clear();
  };
  return [
    ["o", "Zoom out", "Zoom out of the time axis", () => view.magnify(1 / 2)],
    ["i", "Zoom in", "Zoom in on the time axis", () => view.magnify(2)],
    ["v", null, "Enlarge the next picture", picture],
    ["j", null, "Select the next peer", peer(1)],
    ["k", null, "Select the previous peer", peer(-1)],
    ["m", null, "Select the next message in flight", message(1)],
    ["M", null, "Select the previous message in flight", message(-1)],
    ["a", null, "Show all traffic", () => view.focus(null)],
    ["/", null, "Search", () => search.input.focus()],
    ["f", "Match ›", "Next match", () => search.go(1)],
    ["F", "‹ Match", "Previous match", () => search.go(-1)],
    ["Escape", null, "Clear the selection and the search", clear],
  ];
}

function keyName(key) {
  return { " ": "Space", ArrowLeft: "←", ArrowRight: "→" }[key] ?? key;
}

function keyHelp(all) {
  const row = ({ key, help }) => element("tr", element("th", keyName(key)), element("td", help));
  return element("details.keys", element("summary", "Keys"), element("table.fields", all.map(row)));
}
