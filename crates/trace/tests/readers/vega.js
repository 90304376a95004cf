// Runs a replay's animation in Vega 5, and prints as JSON what is drawn at each given time.
//
// Usage: vega.js SPECIFICATION SECONDS...

const assert = require("node:assert");
const fs = require("node:fs");
const vega = require("vega");

async function main() {
  const [file, ...times] = process.argv.slice(2);
  // Vega logs a broken expression or scale instead of throwing.
  const logger = vega.logger(vega.Warn, undefined, (_method, _level, parts) => assert.fail([...parts].join(" ")));
  const view = new vega.View(vega.parse(JSON.parse(fs.readFileSync(file, "utf8"))), { renderer: "none", logger });
  const frames = [];
  for (const time of times) {
    await view.signal("time", Number(time)).runAsync();
    const marks = view.scenegraph().root.items[0].items.filter((mark) => mark.role === "mark");
    const drawn = (mark) => [mark.name, mark.items.map(({ x, y, text }) => ({ x, y, text }))];
    frames.push(Object.fromEntries(marks.map(drawn)));
  }
  view.finalize();
  console.log(JSON.stringify(frames));
}

main();
