// Buttons, menus and keys. Each command has one row, which gives its button, its key and its help.

import { Panel, button, element, labelled, setText } from "./dom.js";
import { shortened } from "./format.js";

const MOST_OPTIONS = 2000;

export class Controls {
  #operations = new Panel("select");
  #peers = new Panel("select");
  #speed = element("span.speed");

  constructor(view, playback) {
    this.commands = commands(view, playback);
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
      keyHelp(this.commands),
    );
    this.zoom = group("o", "i");
  }

  /** Runs the command of a key, unless the browser or the focused control needs that key. */
  press(event) {
    const tag = event.composedPath()[0].localName;
    if (event.ctrlKey || event.metaKey || event.altKey || tag === "select") return;
    if (event.key === " " && ["button", "input", "summary"].includes(tag)) return;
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
    setText(this.playButton, playback.isPlaying ? "Pause" : "Play");
    setText(this.#speed, `${model.clock.length(playback.speed)} per second`);
    this.#operations.update([model, operation], () => {
      const listed = new Set(model.operations.rows.slice(0, MOST_OPTIONS));
      const option = ({ name, call }) => new Option(shortened(`${name} ${call}`, 60), name);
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

function choose(menu, value) {
  if (menu.value !== value) menu.value = value;
}

function commands(view, playback) {
  const paused = (move) => () => {
    playback.pause();
    move();
  };
  const step = (kind, direction) => paused(() => view.step(kind, direction));
  const rows = [
    [" ", "Play", "Play or pause", () => (playback.isPlaying ? playback.pause() : playback.play())],
    ["ArrowLeft", "‹ Event", "Previous event", step("events", -1)],
    ["ArrowRight", "Event ›", "Next event", step("events", 1)],
    ["p", "« Decision", "Previous decision", step("decisions", -1)],
    ["n", "Decision »", "Next decision", step("decisions", 1)],
    ["Home", null, "Go to the start", paused(() => view.seek(view.extent.start))],
    ["End", null, "Go to the end", paused(() => view.seek(view.extent.end))],
    ["-", "−", "Slower", () => playback.accelerate(1 / 2)],
    ["+", "+", "Faster", () => playback.accelerate(2)],
    ["o", "Zoom out", "Zoom out of the space-time diagram", () => view.magnify(1 / 2)],
    ["i", "Zoom in", "Zoom into the space-time diagram", () => view.magnify(2)],
    ["a", null, "Show all traffic", () => view.focus(null)],
    ["Escape", null, "Clear the selection", () => view.select({})],
  ];
  return rows.map(([key, label, help, run]) => ({ key, label, help, run }));
}

function keyName(key) {
  return { " ": "Space", ArrowLeft: "←", ArrowRight: "→" }[key] ?? key;
}

function keyHelp(all) {
  const row = ({ key, help }) => element("tr", element("th", keyName(key)), element("td", help));
  return element("details.keys", element("summary", "Keys"), element("table.fields", all.map(row)));
}
