import { base64 } from "@scure/base";
import { finalizeEvent, generateSecretKey } from "nostr-tools/pure";
import { bytesToHex, hexToBytes } from "nostr-tools/utils";
import { t } from "../i18n";
import { keepPush } from "../notifications/push";
import { eraseClaims } from "../relay/claims";
import { now, parseObject } from "../relay/events";
import { api, relayUrl, useApi } from "../relay/http";
import { upload } from "../relay/media";
import type { SignInStart } from "../relay/schema";
import {
  deviceName,
  endReplacedSession,
  endSession,
  hasReplacedSession,
  me,
  onNewSession,
  relaySigns,
  replaceSession,
  scheduleRenewal,
  sign,
  useSession,
} from "../relay/session";
import { signInAgainPage } from "../relay/signInAgain";
import { slowRefreshMs } from "../state/community";
import { inheritProfile, saveProfile } from "../state/people";
import { showSuccess } from "../ui/actions";
import { humanize } from "../ui/format";

export const useSignInInfo = () =>
  useApi("GET /api/sign-in", { signer: null }, { focusThrottleInterval: slowRefreshMs });

/**
 * A sign-in that this browser has started. It is in localStorage, because Chromium can lose a tab's
 * sessionStorage on the way to the provider after the site's data was cleared.
 */
interface Pending {
  state: string;
  /** The hex one-time key, unless the user's own key is being linked. */
  secret?: string;
  /** The fragment of the page that the user wanted. */
  returnTo: string;
  /** The key of a user who signs in again. */
  again?: string;
}

const pendingItem = "company-sign-in";
/** It is set in sessionStorage from the linking of a key until the page has loaded again. */
const linkedItem = "company-account-linked";
const answerPrefix = "#/sign-in?";

/** Signs with the given hex key, or else with the user's. */
export function signerOf(secret?: string): typeof sign {
  if (!secret) return sign;
  return async (kind, tags) =>
    finalizeEvent({ kind, tags, content: "", created_at: now() }, hexToBytes(secret));
}

/**
 * Leaves for the provider. link makes the current key the account's, instead of using one in escrow. By
 * default, a first sign-in comes back with the question whether the user has been here before.
 */
export async function startSignIn(link: boolean, options: SignInStart = { ask: true }) {
  const { again } = options;
  const secret = link ? undefined : bytesToHex(generateSecretKey());
  const { url, state } = await api("POST /api/sign-in/start", {
    body: { ...options, link },
    signer: signerOf(secret),
  });
  if (!/^https?:\/\//i.test(url)) throw new Error("The provider's address is not valid.");
  const returnTo = location.hash;
  localStorage.setItem(pendingItem, JSON.stringify({ state, secret, returnTo, again } satisfies Pending));
  location.assign(url);
}

/** A sign-in that the page was opened for. */
export interface SigningIn {
  /** Another tab waits for the new session. Reloading this one starts the sign-in over. */
  again: boolean;
  /** The sign-in links this browser's key. */
  link?: boolean;
  /** It resolves to true if the sign-in has finished and no other page is about to load. */
  result: Promise<unknown>;
}

/** Starts to sign in again, or redeems the provider's answer, if the page was opened for that. */
export function resumeSignIn(): SigningIn | undefined {
  if (location.hash === signInAgainPage && relaySigns())
    return { again: true, result: startSignIn(false, { again: me() }) };
  if (!location.hash.startsWith(answerPrefix)) {
    if (sessionStorage.getItem(linkedItem)) showSuccess(t("Your company account is linked to this key."));
    sessionStorage.removeItem(linkedItem);
    onNewSession(() => !relaySigns() && retireSession());
    return void retireSession();
  }
  const answer = new URLSearchParams(location.hash.slice(answerPrefix.length));
  const pending = parseObject<Pending>(localStorage.getItem(pendingItem) ?? "");
  if (answer.get("state") === pending.state) localStorage.removeItem(pendingItem); // else it is another tab's
  history.replaceState(null, "", relayUrl(pending.returnTo)); // keeps the code out of the history
  return { again: Boolean(pending.again), link: !pending.secret, result: finish(answer, pending) };
}

/** Signs a replaced session out. If that fails, the next page to load tries again. */
async function retireSession() {
  if (!hasReplacedSession()) return;
  await keepPush().catch(console.warn);
  await endReplacedSession().catch(console.warn);
}

async function finishAgain(pubkey: string, session: string) {
  // The relay checks the key that started the sign-in, but another tab may have changed the account since.
  if (pubkey !== me()) {
    await endSession(session);
    throw new Error(
      t("This is another person's account. Sign in with the account that you are already using."),
    );
  }
  replaceSession(session);
  await retireSession();
  history.replaceState(null, "", relayUrl());
  window.close();
  return true;
}

async function finish(answer: URLSearchParams, { state, secret, again }: Partial<Pending>) {
  // Anyone can send a link with the answer to their own sign-in.
  if (!state || answer.get("state") !== state)
    throw new Error(t("This sign-in was not started in this browser."));
  const code = answer.get("code");
  if (!code)
    throw new Error(
      t("Your company's provider refused the sign-in ({error}).", {
        error: humanize(String(answer.get("error"))),
      }),
    );
  const { pubkey, session, escrowed, name, picture } = await api("POST /api/sign-in/finish", {
    body: { code, state, device: deviceName() },
    signer: signerOf(secret),
  });
  if (again) return finishAgain(pubkey, session);
  const { credentials } = useSession.getState();
  if (pubkey !== me()) {
    // Drafts and unsent messages belong to the previous key.
    localStorage.clear();
    void eraseClaims();
  }
  if (!secret) sessionStorage.setItem(linkedItem, "yes");
  // A key's earlier session hands its push device over when the page has loaded again.
  if (!escrowed && pubkey === me()) replaceSession(session);
  scheduleRenewal();
  useSession.setState({
    pubkey,
    credentials: escrowed ? { type: "session", secret: session } : credentials,
    bearer: escrowed ? undefined : session,
    escrowed,
    companyProfile: name ? { name, picture } : undefined,
  });
  location.reload();
}

/** Publishes the name and picture from the provider, unless the user has a profile. */
export async function fillProfile() {
  const { name, picture } = useSession.getState().companyProfile ?? {};
  if (!name) return;
  if (!(await inheritProfile())) {
    const file = picture && new File([new Uint8Array(base64.decode(picture))], "picture");
    const uploaded = file ? await upload(file).catch(console.warn) : undefined;
    await saveProfile({ name, ...(uploaded && { picture: uploaded.url }) });
  }
  useSession.setState({ companyProfile: undefined });
}
