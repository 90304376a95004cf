// An independent implementation of the formats in docs/offline.md, on OpenSSL's primitives. The
// handshake follows the Noise specification (revision 34, sections 5 and 7.4).
//
// Standard input has a JSON array: the name of a function below, and its arguments in hexadecimal.

import * as crypto from "node:crypto";
import { readFileSync } from "node:fs";

const LABEL = Buffer.from("mail-data-v1");
const PIECE = 32768;
const NONE = Buffer.alloc(0);
const join = (...parts) => Buffer.concat(parts.map((part) => Buffer.from(part)));
const hex = (text) => Buffer.from(text, "hex");
const hash = (name, ...parts) => crypto.createHash(name).update(join(...parts)).digest();

// Raw keys in DER: the curve is 6e for X25519, and 70 for Ed25519.
const der = (type, head, raw) => ({ key: join(hex(head), raw), format: "der", type });
const secretKey = (curve, raw) =>
  crypto.createPrivateKey(der("pkcs8", `302e020100300506032b65${curve}04220420`, raw));
const publicKey = (curve, raw) =>
  crypto.createPublicKey(der("spki", `302a300506032b65${curve}032100`, raw));
const rawOf = (key) => Buffer.from(key.export({ format: "jwk" }).x, "base64url");
const dh = (privateKey, raw) => crypto.diffieHellman({ privateKey, publicKey: publicKey("6e", raw) });

const seed = Buffer.alloc(32, 1);
const identity = secretKey("70", seed);
const agreement = secretKey("6e", hash("sha512", seed).subarray(0, 32));
const sealing = secretKey("6e", Buffer.alloc(32, 2));
const ephemeral = secretKey("6e", Buffer.alloc(32, 3));

function aead(isSending, key, counter, associated, input) {
  const nonce = Buffer.alloc(12);
  nonce.writeBigUInt64LE(counter, 4);
  const create = isSending ? crypto.createCipheriv : crypto.createDecipheriv;
  const cipher = create("chacha20-poly1305", key, nonce, { authTagLength: 16 }).setAAD(associated);
  if (isSending) return join(cipher.update(input), cipher.final(), cipher.getAuthTag());
  cipher.setAuthTag(input.subarray(-16));
  return join(cipher.update(input.subarray(0, -16)), cipher.final());
}

// Runs `e, es, s, ss` in either role. `step` mixes in a shared secret and processes one field.
function handshake(isSending, recipient, e) {
  let chain = Buffer.from("Noise_X_25519_ChaChaPoly_SHA256\0");
  let h = [LABEL, recipient, e].reduce((h, data) => hash("sha256", h, data), chain);
  const derive = (input) => Buffer.from(crypto.hkdfSync("sha256", input, chain, NONE, 64));
  const step = (shared, input) => {
    const keys = derive(shared);
    const output = aead(isSending, keys.subarray(32), 0n, h, input);
    [chain, h] = [keys.subarray(0, 32), hash("sha256", h, isSending ? output : input)];
    return output;
  };
  return { step, split: () => derive(NONE).subarray(0, 32) };
}

const functions = {
  card() {
    const body = join([0x0a, 32], rawOf(identity), [0x12, 32], rawOf(sealing), [0x18, 1]);
    const signature = crypto.sign(null, join("mail-card-v1\0", body), identity);
    return [join([0x0a, body.length], body, [0x12, 64], signature)];
  },
  sign: (data) => [crypto.sign(null, join(LABEL, [0], data), identity)],
  verify: (key, data, signature) => [
    Buffer.of(+crypto.verify(null, join(LABEL, [0], data), publicKey("70", key), signature)),
  ],
  encrypt(to, data) {
    const { step, split } = handshake(true, to, rawOf(ephemeral));
    const parts = ["pge\x01", to.subarray(0, 4), rawOf(ephemeral)];
    parts.push(step(dh(ephemeral, to), rawOf(agreement)), step(dh(agreement, to), rawOf(identity)));
    parts.push(hex("8000000000000000"));
    for (let at = 0, counter = 1n << 63n; at <= data.length; at += PIECE) {
      parts.push(aead(true, split(), counter++, NONE, data.subarray(at, at + PIECE)));
    }
    return [join(...parts)];
  },
  decrypt(input) {
    const e = input.subarray(8, 40);
    const { step, split } = handshake(false, rawOf(sealing), e);
    const s = step(dh(sealing, e), input.subarray(40, 88));
    const sender = step(dh(sealing, s), input.subarray(88, 136));
    const pieces = [];
    for (let at = 144, counter = input.readBigUInt64BE(136); at < input.length; at += PIECE + 16) {
      pieces.push(aead(false, split(), counter++, NONE, input.subarray(at, at + PIECE + 16)));
    }
    return [sender, join(...pieces)];
  },
};

const [name, ...inputs] = JSON.parse(readFileSync(0, "utf8"));
console.log(JSON.stringify(functions[name](...inputs.map(hex)).map((part) => part.toString("hex"))));
