// Runs a Node.js node in virtual time. Node loads this file through NODE_OPTIONS.
//
// It replaces the clocks, timers, random numbers and process.stdin. A turn delivers one line, runs
// the timers that are due, and ends when no promise or immediate is pending.
"use strict";

const crypto = require("crypto");
const fs = require("fs");
const { Readable } = require("stream");
const timers = require("timers");
const timerPromises = require("timers/promises");
const { promisify } = require("util");

const EPOCH_MS = 1.7e12;
const realImmediate = setImmediate;

/** The virtual time in microseconds. */
let now = Number(process.env.PEERGLASS_NOW);

/** The pending timers, the next one last. */
const pending = [];
let lastId = 0;

class Timer {
  constructor(delay, repeats, callback, args) {
    Object.assign(this, { id: ++lastId, delay, repeats, callback, args });
    this.refresh();
  }
  refresh() {
    if (this.due !== undefined) clear(this);
    this.due = now + this.delay;
    let [low, high] = [0, pending.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (pending[middle].due > this.due) low = middle + 1;
      else high = middle;
    }
    pending.splice(low, 0, this);
    return this;
  }
  ref() { return this; }
  unref() { return this; }
  hasRef() { return true; }
  [Symbol.toPrimitive]() { return this.id; }
}

function clear(timer) {
  const id = Number(timer);
  const at = pending.findIndex((other) => other.id === id);
  if (at >= 0) pending.splice(at, 1);
}

function replaceTimers() {
  const micros = (ms) => (ms >= 1 && ms < 2 ** 31 ? Math.trunc(ms) * 1000 : 1000);
  const replacements = {
    setTimeout: (callback, ms, ...args) => new Timer(micros(ms), false, callback, args),
    setInterval: (callback, ms, ...args) => new Timer(micros(ms), true, callback, args),
    setImmediate: (callback, ...args) => new Timer(0, false, callback, args),
    clearTimeout: clear,
    clearInterval: clear,
    clearImmediate: clear,
  };
  Object.assign(globalThis, replacements);
  Object.assign(timers, replacements);
  timerPromises.setTimeout = setTimeout[promisify.custom] = (ms, value) =>
    new Promise((resolve) => setTimeout(resolve, ms, value));
  timerPromises.setImmediate = setImmediate[promisify.custom] = (value) =>
    new Promise((resolve) => setImmediate(resolve, value));
  timerPromises.setInterval = async function* (ms, value) {
    for (;;) yield await timerPromises.setTimeout(ms, value);
  };
}

function replaceClocks() {
  Date.now = () => EPOCH_MS + Math.floor(now / 1000);
  globalThis.Date = new Proxy(Date, {
    construct: (Real, args, target) =>
      Reflect.construct(Real, args.length ? args : [Date.now()], target),
  });
  performance.now = () => now / 1000;
  process.uptime = () => now / 1e6;
  process.hrtime = ([seconds, nanos] = [0, 0]) => {
    const since = now - seconds * 1e6 - nanos / 1000;
    return [Math.floor(since / 1e6), (since % 1e6) * 1000];
  };
  process.hrtime.bigint = () => BigInt(now) * 1000n;
}

function replaceRandomness() {
  // A key stream: a short generator could give two nodes overlapping sequences.
  const key = crypto.createHash("sha256").update(process.env.PEERGLASS_SEED).digest();
  const stream = crypto.createCipheriv("aes-256-ctr", key, Buffer.alloc(16));
  const bytes = (count) => stream.update(Buffer.alloc(count));
  Math.random = () => bytes(6).readUIntBE(0, 6) / 2 ** 48;
  crypto.randomBytes = (count, callback) =>
    callback ? void setImmediate(callback, null, bytes(count)) : bytes(count);
  crypto.randomInt = (low, high) =>
    high === undefined ? crypto.randomInt(0, low) : low + Math.floor(Math.random() * (high - low));
  crypto.webcrypto.getRandomValues = (array) => {
    new Uint8Array(array.buffer, array.byteOffset).set(bytes(array.byteLength));
    return array;
  };
  crypto.randomFillSync = crypto.webcrypto.getRandomValues;
  crypto.randomUUID = crypto.webcrypto.randomUUID = () =>
    bytes(15).toString("hex").replace(/(.{8})(.{4})(.{3})(.{3})/, "$1-$2-4$3-a$4-");
}

/** Blocks until the next line has come. A turn has only one. */
function readLine(buffer) {
  const chunks = [];
  do {
    const count = fs.readSync(0, buffer);
    if (count === 0) process.exit(0);
    chunks.push(Buffer.from(buffer.subarray(0, count)));
  } while (chunks.at(-1).at(-1) !== 10);
  return Buffer.concat(chunks).toString();
}

async function takeTurns(stdin) {
  const buffer = Buffer.alloc(1 << 16);
  const settle = () => new Promise((resolve) => realImmediate(resolve));
  await settle();
  for (;;) {
    const line = readLine(buffer);
    const comma = line.indexOf(",");
    now = Number(line.slice('{"now":'.length, comma));
    if (!line.startsWith('"wake"', comma + 1)) stdin.push("{" + line.slice(comma + 1));
    await settle();
    while (pending.length > 0 && pending.at(-1).due <= now) {
      const timer = pending.pop();
      timer.due = undefined;
      if (timer.repeats) timer.refresh();
      timer.callback(...timer.args);
      await settle();
    }
    const idle = JSON.stringify({ idle: pending.at(-1)?.due ?? null });
    await new Promise((resolve) => process.stdout.write(idle + "\n", resolve));
  }
}

function replaceInput() {
  let turns;
  // The turns begin when the program first listens, so its modules have been loaded.
  const stdin = new Readable({ read: () => void (turns ??= takeTurns(stdin)) });
  Object.defineProperty(process, "stdin", { value: stdin });
}

replaceTimers();
replaceClocks();
replaceRandomness();
replaceInput();
require("module").syncBuiltinESMExports();
