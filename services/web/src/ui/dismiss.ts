// Closes dialogs for the user, and asks first if that would lose something. An element says so with the
// attribute data-unsaved: a Form has "text" once the user has typed, and a CopyField "secret" until it is copied.

import { flushSync } from "react-dom";
import { t } from "../i18n";
import { openForm } from "./actions";
import { modals, useDialogs } from "./modals";
import { confirmDiscard } from "./useUnsavedGuard";

/** Returns what closing the dialog with an ID would lose, or else closing any dialog. */
export function unsavedIn(id?: string) {
  const marked = [...document.querySelectorAll<HTMLElement>("[data-dialog] [data-unsaved]")];
  const losses = marked
    .filter((element) => !id || element.closest<HTMLElement>("[data-dialog]")?.dataset.dialog === id)
    .map(({ dataset }) => dataset.unsaved);
  return losses.includes("secret") ? "secret" : losses[0];
}

/** The ID of the last dialog that asked whether to close others. */
let question = "";

function ask(loss: string | undefined, close: () => void) {
  if (!loss) return close();
  modals.close(question);
  question =
    loss === "secret"
      ? openForm({
          title: t("Close without copying?"),
          body: t("The secret is shown only once, and cannot be recovered."),
          submit: t("Discard"),
          decline: t("Go back"),
          destructive: true,
          onSubmit: close,
        })
      : confirmDiscard(close);
  // A form that was waiting for the relay closes once it is saved, and the question is then untrue.
  const asked = question;
  const subject = useDialogs.getState().at(-2);
  const stop = useDialogs.subscribe((dialogs) => {
    if (dialogs.some((dialog) => dialog === subject) && dialogs.some(({ modalId }) => modalId === asked))
      return;
    stop();
    modals.close(asked);
  });
}

export const dismiss = (id: string) => ask(unsavedIn(id), () => modals.close(id));

/** Closes all dialogs, and then calls next, unless the user chooses to keep them. */
export const dismissAll = (next?: () => void) =>
  ask(unsavedIn(), () => {
    flushSync(modals.closeAll);
    next?.();
  });

/** Handles the browser's Back, which declines the question if that is on top. */
export function dismissOnBack() {
  if (useDialogs.getState().at(-1)?.modalId === question) modals.close(question);
  else dismissAll();
}
