import { decode } from "nostr-tools/nip19";
import { type EventTemplate, finalizeEvent, generateSecretKey, getPublicKey } from "nostr-tools/pure";
import { bytesToHex, hexToBytes } from "nostr-tools/utils";
import { create } from "zustand";
import { persist } from "zustand/middleware";
import { type Event, isHex32, now, parseObject } from "./events";

interface Signer {
  getPublicKey(): Promise<string>;
  signEvent(template: EventTemplate): Promise<Event>;
  /** Some extensions lack it. */
  nip44?: Cipher;
}

/** Encrypts to and decrypts from a public key (NIP-44). */
interface Cipher {
  encrypt(pubkey: string, text: string): Promise<string>;
  decrypt(pubkey: string, payload: string): Promise<string>;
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
  /** The relay keeps the key and releases it after company sign-in, so the user needs no backup. */
  escrowed?: boolean;
  /** The name and Base64 picture from company sign-in, until they have been published. */
  companyProfile?: { name: string; picture?: string };
}

export const useSession = create(persist<Session>(() => ({}), { name: "session", skipHydration: true }));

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
      nip44: localCipher(secret),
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
  return Object.assign(remote, {
    nip44: { encrypt: remote.nip44Encrypt.bind(remote), decrypt: remote.nip44Decrypt.bind(remote) },
  });
}

function localCipher(secret: Uint8Array): Cipher {
  const apply = (method: keyof Cipher) => async (pubkey: string, data: string) => {
    const nip44 = await import("nostr-tools/nip44");
    return nip44[method](data, nip44.getConversationKey(secret, pubkey));
  };
  return { encrypt: apply("encrypt"), decrypt: apply("decrypt") };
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

/** Erases the key, drafts, unsent messages and saved profiles from this browser. */
export function signOut() {
  localStorage.clear();
  sessionStorage.clear();
  location.reload();
}

/** Loads the saved session. It must be called before the first render. */
export function restoreSession() {
  void useSession.persist.rehydrate();
  // Tabs sign in and out together. A tab left on the sign-in screen could otherwise overwrite the key.
  addEventListener("storage", () => {
    const { state } = parseObject<{ state: Session }>(localStorage.getItem("session") ?? "");
    if ((state?.pubkey ?? "") === me()) return;
    sessionStorage.clear();
    location.reload();
  });
}

function currentSigner(): Promise<Signer> {
  const { credentials } = useSession.getState();
  if (!credentials) throw new Error("You are not signed in.");
  signer ??= openSigner(credentials).catch((error) => {
    signer = undefined; // an extension may load after the page
    throw error;
  });
  return signer;
}

/** Encrypts or decrypts data that only the user reads (NIP-44). */
export async function cipherForSelf(method: keyof Cipher, data: string): Promise<string> {
  const { nip44 } = await currentSigner();
  if (!nip44) throw new Error("Your signing extension cannot encrypt. Update it to use this feature.");
  return nip44[method](me(), data);
}

export async function sign(kind: number, tags: string[][], content = "", createdAt = now()): Promise<Event> {
  const event = await (await currentSigner()).signEvent({ kind, tags, content, created_at: createdAt });
  if (event.pubkey !== me()) throw new Error("Your signer switched accounts. Sign out and sign in again.");
  return event;
}
