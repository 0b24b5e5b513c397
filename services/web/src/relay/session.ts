import { decode } from "nostr-tools/nip19";
import { type EventTemplate, finalizeEvent, generateSecretKey, getPublicKey } from "nostr-tools/pure";
import { bytesToHex, hexToBytes } from "nostr-tools/utils";
import { create } from "zustand";
import { persist } from "zustand/middleware";
import { type Event, isHex32, now, parseObject } from "./events";

interface Signer {
  getPublicKey(): Promise<string>;
  signEvent(template: EventTemplate): Promise<Event>;
}

declare global {
  interface Window {
    nostr?: Signer; // NIP-07
  }
}

/** How the user signs. Secrets are hex and never leave the browser. */
type Credentials =
  { type: "key"; secret: string } | { type: "extension" } | { type: "remote"; url: string; secret: string };

interface Session {
  pubkey?: string;
  credentials?: Credentials;
  /** The name chosen at sign-up, until it has been published. */
  pendingName?: string;
}

export const useSession = create(persist<Session>(() => ({}), { name: "session" }));

/** Returns the user's public key. It is constant once set, because signing out reloads the page. */
export const me = () => useSession.getState().pubkey ?? "";

let signer: Promise<Signer> | undefined;

async function openSigner(credentials: Credentials, firstUse = false): Promise<Signer> {
  if (credentials.type === "extension") {
    if (!window.nostr) throw new Error("No Nostr extension was found in this browser.");
    return window.nostr;
  }
  const secret = hexToBytes(credentials.secret);
  if (credentials.type === "key") {
    return {
      getPublicKey: async () => getPublicKey(secret),
      signEvent: async (template) => finalizeEvent(template, secret),
    };
  }
  const { BunkerSigner, parseBunkerInput } = await import("nostr-tools/nip46");
  const pointer = await parseBunkerInput(credentials.url);
  if (!pointer) throw new Error("The bunker URL is not valid.");
  const remote = BunkerSigner.fromBunker(secret, pointer, {
    skipSwitchRelays: true,
    timeout: 60_000,
    onauth: (url) => url.startsWith("https://") && window.open(url, "_blank", "noopener"),
  });
  if (firstUse) await remote.connect();
  return remote;
}

/** Parses a secret key (nsec or hex) or a NIP-46 bunker URL. */
export function parseCredentials(text: string): Credentials {
  if (text.startsWith("bunker://"))
    return { type: "remote", url: text, secret: bytesToHex(generateSecretKey()) };
  if (isHex32(text)) return { type: "key", secret: text };
  try {
    const decoded = decode(text);
    if (decoded.type === "nsec") return { type: "key", secret: bytesToHex(decoded.data) };
  } catch {
    // The decoder's message would display the secret.
  }
  throw new Error("Enter a secret key that starts with nsec1, or a URL that starts with bunker://.");
}

export async function signIn(credentials: Credentials, pendingName?: string) {
  signer = openSigner(credentials, true);
  useSession.setState({ credentials, pendingName, pubkey: await (await signer).getPublicKey() });
}

/** Erases the key, drafts and unsent messages from this browser. */
export function signOut() {
  localStorage.clear();
  location.reload();
}

// Tabs sign in and out together. A tab left on the sign-in screen could otherwise overwrite the key.
addEventListener("storage", () => {
  const { state } = parseObject<{ state: Session }>(localStorage.getItem("session") ?? "");
  if ((state?.pubkey ?? "") !== me()) location.reload();
});

export async function sign(kind: number, tags: string[][], content = "", createdAt = now()): Promise<Event> {
  const { credentials } = useSession.getState();
  if (!credentials) throw new Error("You are not signed in.");
  signer ??= openSigner(credentials).catch((error) => {
    signer = undefined; // an extension may load after the page
    throw error;
  });
  const event = await (await signer).signEvent({ kind, tags, content, created_at: createdAt });
  if (event.pubkey !== me()) throw new Error("Your signer switched accounts. Sign out and sign in again.");
  return event;
}
