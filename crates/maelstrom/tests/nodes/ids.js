// A node for unique-ids whose replies depend on clocks, timers and random numbers.
const crypto = require("crypto");
const { setTimeout: sleep } = require("timers/promises");

let ticks = 0;
setInterval(() => ticks++, 100);
clearTimeout(setTimeout(() => process.exit(1), 50));

require("readline").createInterface({ input: process.stdin }).on("line", async (line) => {
  const { src, dest, body } = JSON.parse(line);
  const reply = { type: `${body.type}_ok`, in_reply_to: body.msg_id };
  if (body.type === "generate") {
    const start = performance.now();
    await sleep(250);
    await new Promise(setImmediate);
    const waited = performance.now() - start;
    if (!(waited > 249.9 && waited < 250.2 && ticks >= 2)) throw new Error(`waited ${waited} ms`);
    reply.id = [crypto.randomUUID(), Math.random(), new Date(), ticks, process.hrtime()];
  }
  console.log(JSON.stringify({ src: dest, dest: src, body: reply }));
});
