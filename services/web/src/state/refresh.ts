// Decides what a tab fetches again, and when. It keeps what it has unless the relay says otherwise (ADR 390).

import { mutate } from "swr";
import { batch } from "../relay/batch";
import { forgetKeptCards, refreshCards, syncCards } from "./cards";
import { applyChanges, type Change, mayRefresh, onChange, receiveChange } from "./changes";
import { slowRefreshMs } from "./community";
import { refreshGroups } from "./groups";
import { invalidateHistories, onCaughtUp, onChannelEvent } from "./messages";
import { lookUpAgain, usePeople } from "./people";
import { loadPresence } from "./presence";
import { refreshUnread } from "./unread";

/** The first elements of the SWR keys under which messages are kept outside a History. */
const messageKeys = ["change", "inbox", "pins", "posts", "prompt", "saved", "votes"];
/** Those of them whose second element is a channel. */
const channelKeys = ["pins", "posts", "votes"];

const slowListeners = new Set<() => void>();

/** Calls listener when the user returns to the window, at most once in slowRefreshMs. */
export function onSlowRefresh(listener: () => void) {
  slowListeners.add(listener);
  return () => void slowListeners.delete(listener);
}

/** Erasing a person who has already lost access raises no event about their name. */
function lookUpLeavers() {
  for (const { pubkey, shown } of Object.values(usePeople.getState().profiles))
    if (shown?.standing === "deactivated" && shown.name) lookUpAgain(pubkey);
}

function refreshChannel(change: Change) {
  invalidateHistories(change.channel);
  refreshCards(change);
  void mutate((key) => Array.isArray(key) && channelKeys.includes(key[0]) && key[1] === change.channel);
  if (change.erased) lookUpLeavers();
}

function refreshOtherViews() {
  refreshCards();
  void mutate((key) => Array.isArray(key) && messageKeys.includes(key[0]));
}

/** Loads what has no live signal, or one that is best effort. */
function refreshSlowly() {
  lookUpLeavers();
  refreshUnread();
  refreshGroups();
  refreshOtherViews();
  for (const listener of slowListeners) listener();
}

/** Refreshes the screen after a change without an event, after a reconnect, and rarely after a return. */
export function keepFresh() {
  let hasResumed = false;
  let refreshedAt = Date.now(); // the start loads everything
  const refreshIfDue: () => void = batch(() => {
    applyChanges();
    if (!hasResumed || !mayRefresh()) return;
    hasResumed = false;
    // A resume delivers neither reply counts nor notices of changes.
    invalidateHistories();
    refreshOtherViews();
  });
  const noteReturn = () => {
    refreshIfDue();
    if (!mayRefresh() || Math.abs(Date.now() - refreshedAt) < slowRefreshMs) return;
    refreshedAt = Date.now();
    refreshSlowly();
  };
  syncCards();
  onChannelEvent(receiveChange);
  onChange(refreshChannel);
  onCaughtUp((isFirst) => {
    if (!isFirst) forgetKeptCards();
    hasResumed ||= !isFirst;
    refreshIfDue();
  });
  addEventListener("focus", noteReturn);
  document.addEventListener("visibilitychange", noteReturn);
  document.addEventListener("visibilitychange", () => loadPresence().catch(console.warn));
}
