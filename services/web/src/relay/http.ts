import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, randomBytes, utf8ToBytes } from "@noble/hashes/utils.js";
import { base64 } from "@scure/base";
import { isClockError, observeDate } from "./clock";
import { type Event, Kind, parseObject } from "./events";
import { sign } from "./session";

const requestTimeoutMs = 30_000;

/** An error response from the relay. */
export class HttpError extends Error {
  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
  }
}

/** Reports whether repeating the failed request might succeed. */
export const isTransient = (error: unknown) =>
  !(error instanceof HttpError) || error.status === 429 || error.status >= 500;

/** Resolves a path, given without a leading slash, against the relay's URL. */
export const relayUrl = (path = "") => new URL(path, document.baseURI).href;

export const authorization = (token: Event) => `Nostr ${base64.encode(utf8ToBytes(JSON.stringify(token)))}`;

/** Returns a tag that distinguishes otherwise identical events from the same second. */
export const nonceTag = () => ["nonce", bytesToHex(randomBytes(8))];

export type Transport = (url: string, init?: RequestInit) => Promise<Response>;

/** Like fetch, but throws an HttpError unless the status is 2xx. */
export async function request(path: string, init?: RequestInit, send: Transport = fetch): Promise<Response> {
  const sentAt = Date.now();
  const response = await send(relayUrl(path), init).catch((cause) => {
    throw new Error("The relay cannot be reached.", { cause });
  });
  // A cached response has an old date.
  if (init?.cache === "no-store" || !response.ok)
    observeDate(response.headers.get("Date"), sentAt, Date.now());
  if (response.ok) return response;
  const { message, error } = parseObject<{ message: string; error: string }>(await response.text());
  throw new HttpError(response.status, message ?? error ?? `The request failed (${response.status}).`);
}

/** Sends a request signed with NIP-98. A string is sent as is, and other data as JSON. */
export async function api<T>(
  method: string,
  path: string,
  data?: unknown,
  type = "application/json",
  signer = sign,
): Promise<T> {
  const body = typeof data === "string" ? data : JSON.stringify(data);
  const send = async () => {
    const tags = [["u", relayUrl(path)], ["method", method], nonceTag()];
    if (method !== "GET") tags.push(["payload", bytesToHex(sha256(utf8ToBytes(body ?? "")))]);
    const headers = { Authorization: authorization(await signer(Kind.HttpAuth, tags)), "Content-Type": type };
    const signal = AbortSignal.timeout(requestTimeoutMs);
    return request(path, { method, headers, body, signal, cache: "no-store" });
  };
  // The refusal's Date header has corrected the clock.
  const response = await send().catch((error) => (isClockError(error) ? send() : Promise.reject(error)));
  return response.json();
}

export const get = <T>(path: string) => api<T>("GET", path);

export const getPublic = async <T>(path: string): Promise<T> =>
  (await request(path, { cache: "no-store" })).json();

/** Measures the error of the device's clock again. */
export const syncClock = () => getPublic("info").catch(console.warn);

export const query = (...filters: object[]) => api<Event[]>("POST", "query", filters);

/** Calls a method of the relay management API (NIP-86). */
export const manage = (method: string, ...params: string[]) =>
  api("POST", "", { method, params }, "application/nostr+json+rpc");
