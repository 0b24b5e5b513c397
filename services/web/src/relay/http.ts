import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, randomBytes, utf8ToBytes } from "@noble/hashes/utils.js";
import { base64 } from "@scure/base";
import useSWR, { mutate, type SWRConfiguration } from "swr";
import { isClockError, observeDate } from "./clock";
import { codeOf, RelayError } from "./errors";
import { type Event, Kind, parseObject } from "./events";
import type { Arguments, Options, Output, Route, Wildcards } from "./routes";
import type { Code, Error as ErrorBody, paths } from "./schema";
import { dropSession, relaySigns, sessionSecret, sign } from "./session";

const requestTimeoutMs = 30_000;

/** An error response from the relay. */
export class HttpError extends RelayError {
  constructor(
    readonly status: number,
    message: string,
    code?: Code,
  ) {
    super(message, code);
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
export async function request(url: string, init?: RequestInit, send: Transport = fetch): Promise<Response> {
  const sentAt = Date.now();
  const response = await send(url, init).catch((cause) => {
    throw new Error("The relay cannot be reached.", { cause });
  });
  // A cached response has an old date.
  if (init?.cache === "no-store" || !response.ok)
    observeDate(response.headers.get("Date"), sentAt, Date.now());
  if (response.ok) return response;
  const { message, error, code } = parseObject<ErrorBody>(await response.text());
  const text = message ?? error ?? `The request failed (${response.status}).`;
  const failure = new HttpError(response.status, text, code);
  failure.retryAfterMs ||= 1000 * Number(response.headers.get("Retry-After")) || 0;
  throw failure;
}

/** Returns the URL of one of the API's paths. */
export function apiUrl<P extends keyof paths>(template: P, ...[path]: Wildcards<P>): string {
  return buildUrl(template, { path });
}

/** Empty query parameters are left out. */
function buildUrl(template: string, { path, query }: AnyInput): string {
  const filled = template.slice(1).replace(/{(\w+)}/g, (_, name) => encodeURIComponent(path?.[name] ?? ""));
  const url = new URL(relayUrl(`./${filled}`));
  for (const [name, values] of Object.entries(query ?? {})) {
    for (const value of [values ?? []].flat()) if (value !== "") url.searchParams.append(name, String(value));
  }
  return url.href;
}

interface AnyInput extends Options {
  path?: Record<string, string>;
  query?: Record<string, unknown>;
  body?: unknown;
}

/**
 * Calls send with the Authorization header of the user's session. If there is none, or it has ended, signed
 * makes the header instead.
 */
export async function authorized(
  send: (header: string) => Promise<Response>,
  signed: () => Promise<string>,
): Promise<Response> {
  const secret = await sessionSecret();
  if (!secret) return send(await signed());
  return send(`Bearer ${secret}`).catch(async (error) => {
    if (codeOf(error) !== "credential_ended" || relaySigns()) throw error;
    dropSession(secret);
    return send(await signed());
  });
}

async function call(route: string, { body: data, signer, ...parameters }: AnyInput = {}) {
  const [method = "", template = ""] = route.split(" ");
  const url = buildUrl(template, parameters);
  const body = typeof data === "string" ? data : JSON.stringify(data);
  const signed = async () => {
    const tags = [["u", url], ["method", method], nonceTag()];
    if (method !== "GET") tags.push(["payload", bytesToHex(sha256(utf8ToBytes(body ?? "")))]);
    return authorization(await (signer ?? sign)(Kind.HttpAuth, tags));
  };
  const sendWith = (header?: string) => {
    const headers = new Headers({
      "Content-Type": `application/${typeof data === "string" ? "yaml" : "json"}`,
    });
    if (header) headers.set("Authorization", header);
    const signal = AbortSignal.timeout(requestTimeoutMs);
    return request(url, { method, headers, body, signal, cache: "no-store" });
  };
  const send = async () => {
    if (signer === undefined) return authorized(sendWith, signed);
    return sendWith(signer ? await signed() : undefined);
  };
  // The refusal's Date header has corrected the clock.
  const response = await send().catch((error) => (isClockError(error) ? send() : Promise.reject(error)));
  return response.json();
}

/** Calls an operation as the user. A body is sent as JSON, or as YAML if it is a string. */
export const api = <R extends Route>(route: R, ...[input]: Arguments<R>): Promise<Output<R>> =>
  call(route, input as AnyInput);

/** Like api, but caches the response with SWR. */
export function useApi<R extends Route>(route: R, ...[input, config]: [...Arguments<R>, SWRConfiguration?]) {
  return useSWR<Output<R>>([route, input], () => call(route, input as AnyInput), config as SWRConfiguration);
}

/** Loads the responses that useApi has cached for the routes again. */
export const reload = (...routes: Route[]) => mutate((key) => Array.isArray(key) && routes.includes(key[0]));

/** Returns the relay's NIP-11 document. */
export const fetchInfo = () => api("GET /info", { signer: null });

/** Measures the error of the device's clock again. */
export const syncClock = () => fetchInfo().catch(console.warn);

export const query = (...filters: object[]) =>
  api("POST /query", { body: filters.map((filter) => ({ ...filter })) });
