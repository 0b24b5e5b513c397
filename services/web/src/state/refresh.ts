// Decides when the messages on screen are fetched again (ADR 240).

import { mutate } from "swr";
import { batch } from "../relay/batch";
import { isOnline } from "../relay/socket";
import { refreshCards, updateCards } from "./cards";
import { invalidateHistories, onCaughtUp, onChannelEvent } from "./messages";
import { lookUpAgain, usePeople } from "./people";
import { loadPresence } from "./presence";

/** The minimum time between two refreshes that returning to the window causes. */
const returnIntervalMs = 60_000;
/** One return raises two events, which are at most this far apart. */
const sameReturnMs = 500;

/** The first elements of the SWR keys under which messages are kept outside a History. */
const messageKeys = ["inbox", "posts", "prompt", "saved", "votes"];

/** Reports whether the tab may fetch what it already shows. */
export const mayRefresh = () => document.visibilityState === "visible" && isOnline();

/** Erasing a person who has already lost access raises no event. */
function lookUpLeavers() {
  for (const { pubkey, shown } of Object.values(usePeople.getState().profiles))
    if (shown?.standing === "deactivated" && shown.name) lookUpAgain(pubkey);
}

/** Refreshes the screen after each reconnect, and when the user returns to the window. */
export function keepFresh() {
  let hasResumed = false;
  let hasReturned = false;
  let returnedAt = -Infinity;
  let isThrottled = false;
  const endThrottle = () => {
    isThrottled = false;
    refreshIfDue();
  };
  const refreshIfDue: () => void = batch(() => {
    if (!mayRefresh() || !(hasResumed || (hasReturned && !isThrottled))) return;
    if (hasReturned && !isThrottled) {
      isThrottled = true;
      setTimeout(endThrottle, returnIntervalMs);
      lookUpLeavers();
    }
    hasResumed = false;
    hasReturned = false;
    invalidateHistories();
    refreshCards();
    void mutate((key) => Array.isArray(key) && messageKeys.includes(key[0]));
  });
  const onReturn = () => {
    if (document.visibilityState !== "visible") return;
    hasReturned ||= performance.now() - returnedAt > sameReturnMs;
    returnedAt = performance.now();
    refreshIfDue();
  };
  onChannelEvent(updateCards);
  onCaughtUp((isFirst) => {
    hasResumed ||= !isFirst;
    refreshIfDue();
  });
  addEventListener("focus", onReturn);
  document.addEventListener("visibilitychange", onReturn);
  document.addEventListener("visibilitychange", () => loadPresence().catch(console.warn));
}
