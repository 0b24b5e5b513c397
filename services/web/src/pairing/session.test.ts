import assert from "node:assert/strict";
import { test } from "node:test";
import { bytesToHex, hexToBytes } from "@noble/hashes/utils.js";
import { encrypt, getConversationKey } from "nostr-tools/nip44";
import { finalizeEvent, generateSecretKey, getPublicKey } from "nostr-tools/pure";
import { Kind } from "../relay/events";
import { formatCode, handshake, pair, parseCode, sessionId } from "./session";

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

function seal(message: object, from: Uint8Array, to: string) {
  const content = encrypt(JSON.stringify(message), getConversationKey(from, to));
  return finalizeEvent({ kind: Kind.Pairing, tags: [["p", to]], content, created_at: 1 }, from);
}

/** A relay that delivers anything, because an honest one drops forged events itself. */
class HostileSocket {
  static latest: HostileSocket;
  subscriber = "";
  onopen = () => {};
  onmessage = (_: { data: string }) => {};

  constructor() {
    HostileSocket.latest = this;
    queueMicrotask(() => this.onopen());
  }

  send(text: string) {
    const [label, , filter] = JSON.parse(text);
    if (label !== "REQ") return;
    this.subscriber = filter["#p"][0];
    this.onmessage({ data: '["EOSE"]' });
  }

  deliver(message: object, from: Uint8Array, change = {}) {
    const event = { ...seal(message, from, this.subscriber), ...change };
    this.onmessage({ data: JSON.stringify(["EVENT", "pair", event]) });
  }

  close() {}
}
Object.assign(globalThis, { WebSocket: HostileSocket });

const options = { relayUrl: "https://a.example/", signal: new AbortController().signal, onCode() {} };

test("an offer with a forged signature or secret does not take the session", async () => {
  let expected = "";
  await pair({
    ...options,
    secretKey: bytesToHex(sourceKey),
    onCode(text) {
      const shown = parseCode(text);
      const offer = { type: "offer", session_id: bytesToHex(sessionId(shown.secret)) };
      HostileSocket.latest.deliver(offer, generateSecretKey(), { sig: "1".repeat(128) });
      HostileSocket.latest.deliver({ ...offer, session_id: "1".repeat(64) }, generateSecretKey());
      HostileSocket.latest.deliver(offer, targetKey);
      expected = handshake(shown, targetKey, shown.source).digits;
    },
    async confirm(digits) {
      assert.equal(digits, expected);
      HostileSocket.latest.deliver({ type: "complete", success: true }, targetKey);
    },
  });
});

test("a key is sent only after the true transcript hash", async () => {
  const join = (forged?: string) =>
    pair({
      ...options,
      code: { ...code, recover: true },
      secretKey: bytesToHex(targetKey),
      async confirm() {
        const relay = HostileSocket.latest;
        const hash = forged ?? handshake(code, sourceKey, relay.subscriber).transcriptHash;
        relay.deliver({ type: "sas-confirm", transcript_hash: hash }, sourceKey);
        relay.deliver({ type: "complete", success: true }, sourceKey);
      },
    });
  await assert.rejects(join("1".repeat(64)), /do not agree/);
  await join();
});
