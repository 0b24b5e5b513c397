import assert from "node:assert/strict";
import { test } from "node:test";
import { bytesToHex, hexToBytes } from "@noble/hashes/utils.js";
import { getPublicKey } from "nostr-tools/pure";
import { formatCode, handshake, parseCode, sessionId } from "./session";

// The test vectors of NIP-AB.
const secret = hexToBytes("a1b2c3d4e5f6a7b8c9d0e1f2a3b4c5d6e7f8a9b0c1d2e3f4a5b6c7d8e9f0a1b2");
const sourceKey = hexToBytes("7f4c11a9c9d1e3b5a7f2e4d6c8b0a2f4e6d8c0b2a4f6e8d0c2b4a6f8e0d2c4b5");
const targetKey = hexToBytes("3a5b7c9d1e3f5a7b9c1d3e5f7a9b1c3d5e7f9a1b3c5d7e9f1a3b5c7d9e1f3a5b");
const code = { source: getPublicKey(sourceKey), secret, relay: "wss://a.example/pair", recover: false };

test("both devices derive the values of the specification", () => {
  const expected = {
    digits: "863346",
    transcriptHash: "d662818ff8911fc60a2d025f8b8b4756107104e85888dd202d28db5ca2cf28d3",
  };
  assert.equal(
    bytesToHex(sessionId(secret)),
    "fb357d0f8e8d5a5ba3b2a91cb18c119e1567b07ffa38cdebb73e68df78f5a380",
  );
  assert.deepEqual(handshake(code, sourceKey, getPublicKey(targetKey)), expected);
  assert.deepEqual(handshake(code, targetKey, code.source), expected);
});

test("a code is read alone or from a link, and only if it is well-formed", () => {
  const text = formatCode(code);
  assert.deepEqual(parseCode(text), code);
  assert.deepEqual(parseCode(`https://a.example/#/pair/${text}&mode=recover`), { ...code, recover: true });
  for (const invalid of [
    text.replace(bytesToHex(secret), "0".repeat(64)),
    text.replace(bytesToHex(secret), "ab"),
    text.replace(code.source, code.source.toUpperCase()),
    text.replace("relay=wss", "relay=https"),
    text.replace("v=1", "v=2"),
    `${text}&x=${"x".repeat(2048)}`,
  ]) {
    assert.throws(() => parseCode(invalid), invalid);
  }
});
