import assert from "node:assert/strict";
import { test } from "node:test";
import { ed25519 } from "@noble/curves/ed25519.js";
import { utf8ToBytes } from "@noble/hashes/utils.js";
import { base64 } from "@scure/base";
import { openCheckpoint } from "./checkpoint";

test("a checkpoint opens only with its key's signature", () => {
  const secret = (byte: number) => new Uint8Array(32).fill(byte);
  const key = `log+00000000+${base64.encode(Uint8Array.of(1, ...ed25519.getPublicKey(secret(1))))}`;
  const text = "log\n7\nroot\n";
  const signedBy = (signer: Uint8Array) => {
    const signature = Uint8Array.of(0, 0, 0, 0, ...ed25519.sign(utf8ToBytes(text), signer));
    return { key, first: 0, checkpoint: `${text}\n— log ${base64.encode(signature)}\n` };
  };
  assert.deepEqual(openCheckpoint(signedBy(secret(1))), { size: 7, root: "root" });
  assert.equal(openCheckpoint(signedBy(secret(2))), undefined);
});
