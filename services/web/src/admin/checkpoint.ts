import { ed25519 } from "@noble/curves/ed25519.js";
import { utf8ToBytes } from "@noble/hashes/utils.js";
import { base64 } from "@scure/base";
import type { AuditCheckpoint } from "../relay/schema";

/** Returns the tree that a checkpoint describes, or undefined if its signature is wrong. */
export function openCheckpoint({ checkpoint, key }: AuditCheckpoint) {
  const [text = "", signatureLine = ""] = checkpoint.split("\n\n");
  const [, size, root] = text.split("\n");
  // The key starts with an algorithm byte, and the signature with a four-byte key ID.
  const publicKey = base64.decode(key.split("+").slice(2).join("+")).slice(1);
  const signature = base64.decode(signatureLine.split(/\s/)[2] ?? "").slice(4);
  return ed25519.verify(signature, utf8ToBytes(`${text}\n`), publicKey)
    ? { size: Number(size), root }
    : undefined;
}
