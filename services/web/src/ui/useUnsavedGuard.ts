import { useEffect, useEffectEvent } from "react";
import { navigate } from "wouter/use-hash-location";
import { t } from "../i18n";
import { openForm } from "./actions";

let leaving = false;

/** Navigates without asking about unsaved changes. */
export function leave(path: string, options?: { replace: boolean }) {
  leaving = true;
  navigate(path, options);
  leaving = false;
}

/** Undoes a navigation before the router sees it, and repeats it if the user agrees. */
function intercept(event: HashChangeEvent, onDiscard: () => void) {
  if (leaving) return;
  event.stopImmediatePropagation();
  history.replaceState(null, "", event.oldURL);
  confirmDiscard(() => {
    onDiscard();
    leave(new URL(event.newURL).hash, { replace: true });
  });
}

/** Calls discard if the user agrees to lose their unsaved changes. It returns the question's ID. */
export function confirmDiscard(discard: () => void) {
  return openForm({
    title: t("Discard your changes?"),
    body: t("They have not been saved."),
    submit: t("Discard"),
    decline: t("Go back"),
    destructive: true,
    onSubmit: discard,
  });
}

/** Asks before the user leaves the screen or closes the tab, as long as there are unsaved changes. */
export function useUnsavedGuard(unsaved: boolean, onDiscard?: () => void) {
  const discard = useEffectEvent(() => onDiscard?.());
  useEffect(() => {
    if (!unsaved) return;
    const controller = new AbortController();
    const options = { capture: true, signal: controller.signal };
    addEventListener("hashchange", (event) => intercept(event, discard), options);
    addEventListener("beforeunload", (event) => event.preventDefault(), options);
    return () => controller.abort();
  }, [unsaved]);
}
