import { base64 } from "@scure/base";
import { finalizeEvent, generateSecretKey } from "nostr-tools/pure";
import { bytesToHex, hexToBytes } from "nostr-tools/utils";
import { eraseClaims } from "../relay/claims";
import { Kind, now, parseObject } from "../relay/events";
import { api, query, relayUrl, useApi } from "../relay/http";
import { upload } from "../relay/media";
import { deviceName, me, sign, useSession } from "../relay/session";
import { saveProfile } from "../state/people";

export const useSignInInfo = () => useApi("GET /api/sign-in", { signer: null });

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
}

const pendingItem = "company-sign-in";
const answerPrefix = "#/sign-in?";

/** Signs with the one-time key, or else with the user's. */
function signerOf(secret?: string): typeof sign {
  if (!secret) return sign;
  return async (kind, tags) =>
    finalizeEvent({ kind, tags, content: "", created_at: now() }, hexToBytes(secret));
}

/** Leaves for the provider. link makes the current key the account's, instead of using one in escrow. */
export async function startSignIn(link: boolean) {
  const secret = link ? undefined : bytesToHex(generateSecretKey());
  const { url, state } = await api("POST /api/sign-in/start", { body: { link }, signer: signerOf(secret) });
  if (!/^https?:\/\//i.test(url)) throw new Error("The provider's address is not valid.");
  const returnTo = location.hash.startsWith("#/invite/") ? "" : location.hash;
  localStorage.setItem(pendingItem, JSON.stringify({ state, secret, returnTo } satisfies Pending));
  location.assign(url);
}

/** Finishes the sign-in if the page was opened with a provider's answer, and then reloads it. */
export function resumeSignIn(): Promise<void> | undefined {
  if (!location.hash.startsWith(answerPrefix)) return;
  const answer = new URLSearchParams(location.hash.slice(answerPrefix.length));
  const pending = parseObject<Pending>(localStorage.getItem(pendingItem) ?? "");
  localStorage.removeItem(pendingItem);
  history.replaceState(null, "", relayUrl(pending.returnTo)); // keeps the code out of the history
  return finish(answer, pending);
}

async function finish(answer: URLSearchParams, { state, secret }: Partial<Pending>) {
  // Anyone can send a link with the answer to their own sign-in.
  if (!state || answer.get("state") !== state)
    throw new Error("This sign-in was not started in this browser.");
  const code = answer.get("code");
  if (!code) throw new Error(`Your company's provider refused the sign-in (${answer.get("error")}).`);
  const { pubkey, session, escrowed, name, picture } = await api("POST /api/sign-in/finish", {
    body: { code, state, device: deviceName() },
    signer: signerOf(secret),
  });
  const { credentials } = useSession.getState();
  if (pubkey !== me()) {
    // Drafts and unsent messages belong to the previous key.
    localStorage.clear();
    void eraseClaims();
  }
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
  const [existing] = await query({ kinds: [Kind.Metadata], authors: [me()] });
  if (!existing) {
    const file = picture && new File([new Uint8Array(base64.decode(picture))], "picture");
    const uploaded = file ? await upload(file).catch(console.warn) : undefined;
    await saveProfile({ name, ...(uploaded && { picture: uploaded.url }) });
  }
  useSession.setState({ companyProfile: undefined });
}
