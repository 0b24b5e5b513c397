// Makes the browser's Back close a dialog or the drawer, as it does in a phone's own apps.
//
// Opening one adds a history entry with the same URL. Closing it otherwise leaves that entry in
// place, because history.back() is asynchronous and would undo a navigation that follows the close.
// The next Back passes over the entry instead, so that it does not seem to do nothing.

import { useEffect, useEffectEvent } from "react";

/** The states of the added entry, and of the entry before it. */
const overlay = "overlay";
const underlay = "underlay";

const closers = new Set<() => void>();
/** The URL of the current entry, if it is an added one. */
let overlayUrl: string | undefined;

function noteEntry() {
  overlayUrl = history.state === overlay ? location.href : undefined;
}

function onTraversal() {
  const leftOverlay = history.state === underlay && location.href === overlayUrl;
  noteEntry();
  if (leftOverlay && closers.size === 0) history.back();
  for (const close of [...closers]) close(); // one may open another dialog, which must stay
}

/** Calls close when the user goes back or forward while open is true. */
export function useBackToClose(open: boolean, close: () => void) {
  const onBack = useEffectEvent(close);
  useEffect(() => {
    // A listener that is added again has no effect, and these serve the page for its whole life.
    addEventListener("popstate", onTraversal);
    addEventListener("hashchange", noteEntry);
    if (open && history.state !== overlay) {
      history.replaceState(underlay, "");
      history.pushState(overlay, "");
    }
    noteEntry();
    if (!open) return;
    const closer = () => onBack();
    closers.add(closer);
    return () => void closers.delete(closer);
  }, [open]);
}
