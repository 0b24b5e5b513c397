// Verifies audit entries in the browser. services/docs/reference/audit-log.md specifies the formats.

import { sha256 } from "@noble/hashes/sha2.js";
import { concatBytes, utf8ToBytes } from "@noble/hashes/utils.js";
import { base64 } from "@scure/base";
import { t } from "../i18n";
import { api } from "../relay/http";
import type { AuditEntry as Entry } from "../relay/schema";
import { openCheckpoint } from "./checkpoint";

/** The log does not use JSON's short escapes for control characters. */
const longEscapes: Record<string, string> = {
  b: "\\u0008",
  t: "\\u0009",
  n: "\\u000a",
  f: "\\u000c",
  r: "\\u000d",
};

function hasValidHash({ hash, ...fields }: Entry): boolean {
  const line = JSON.stringify(fields).replace(/\\(.)/g, (sequence, char) => longEscapes[char] ?? sequence);
  return base64.encode(sha256(utf8ToBytes(`\0${line}`))) === hash;
}

/** Computes the root of a tree from an inclusion proof (RFC 6962, section 2.1.1). */
function rootHash(leaf: Uint8Array, index: number, size: number, proof: string[]): Uint8Array {
  if (size <= 1) return leaf;
  let split = 1;
  while (split * 2 < size) split *= 2;
  const sibling = base64.decode(proof.at(-1) ?? "");
  const rest = proof.slice(0, -1);
  const children =
    index < split
      ? [rootHash(leaf, index, split, rest), sibling]
      : [sibling, rootHash(leaf, index - split, size - split, rest)];
  return sha256(concatBytes(Uint8Array.of(1), ...children));
}

export interface Verdict {
  valid: boolean;
  summary: string;
}

/** Checks that entries, newest first, belong to the relay's current signed checkpoint. */
export async function verifyEntries(entries: Entry[]): Promise<Verdict> {
  const tree = openCheckpoint(await api("GET /audit/checkpoint"));
  if (!tree) return { valid: false, summary: t("The checkpoint's signature is not valid.") };
  const isIncluded = async ({ seq, hash }: Entry) => {
    if (seq >= tree.size) throw new Error(t("The newest entries are not in a checkpoint yet."));
    const { hashes } = await api("GET /audit/proof", { query: { seq, size: tree.size } });
    return base64.encode(rootHash(base64.decode(hash), seq, tree.size, hashes)) === tree.root;
  };
  for (const [i, entry] of entries.entries()) {
    const chained = entries[i - 1]?.prev === entry.hash; // a verified successor makes a proof unnecessary
    if (!hasValidHash(entry) || !(chained || (await isIncluded(entry)))) {
      return {
        valid: false,
        summary: t("Entry {number} does not match the signed checkpoint.", { number: entry.seq }),
      };
    }
  }
  return {
    valid: true,
    summary: t("Your browser checked these entries against the relay's signed checkpoint."),
  };
}
