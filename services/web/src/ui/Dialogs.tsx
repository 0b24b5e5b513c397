import { ModalsProvider, useModals } from "@mantine/modals";
import { type PropsWithChildren, useEffect } from "react";
import { useBackToClose } from "./useBackToClose";

function CloseOnBack() {
  const { modals, closeAll } = useModals();
  useBackToClose(modals.length > 0, closeAll);
  return null;
}

/** Focuses a dialog's field before the next key arrives. Mantine does so later, and only for the first dialog. */
function FocusAtOnce() {
  const shown = useModals().modals.at(-1)?.id;
  useEffect(() => {
    const dialog = shown && document.querySelector<HTMLElement>(".mantine-Modal-content");
    if (dialog) (dialog.querySelector<HTMLElement>("[data-autofocus]") ?? dialog).focus();
  }, [shown]);
  return null;
}

/** Shows the dialogs that the app opens. */
export const Dialogs = ({ children }: PropsWithChildren) => (
  <ModalsProvider>
    <CloseOnBack />
    <FocusAtOnce />
    {children}
  </ModalsProvider>
);
