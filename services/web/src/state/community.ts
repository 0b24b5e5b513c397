import useSWR from "swr";
import { fetchInfo, HttpError } from "../relay/http";

/** The minimum time between two loads, on a return to the window, of data that has no live signal. */
export const slowRefreshMs = 30 * 60_000;

/** Part of the NIP-11 document. self is the relay's public key. */
export interface Community {
  name?: string;
  description?: string;
  self?: string;
  supported_extensions?: string[];
  /** restricted_writes is true in a closed community. */
  limitation?: { restricted_writes?: boolean };
}

async function fetchCommunity() {
  try {
    return (await fetchInfo()) as Community;
  } catch (error) {
    if (error instanceof HttpError && error.status === 404) return null;
    throw error;
  }
}

/** Loads this host's community. The data is null on an operator host. */
export const useCommunity = () =>
  useSWR("info", fetchCommunity, { revalidateIfStale: false, focusThrottleInterval: slowRefreshMs });

export const useCommunityName = () => useCommunity().data?.name || location.hostname;

/** Reports whether the community has only its host for a name, as before its owner has set it up. */
export const useIsUnnamed = () => [location.hostname, location.host].includes(useCommunityName());
