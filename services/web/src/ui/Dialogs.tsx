import { ModalsProvider, useModals } from "@mantine/modals";
import { type PropsWithChildren, useEffect } from "react";
import { useBackToClose } from "./useBackToClose";

function CloseOnBack() {
  const { modals, closeAll } = useModals();
  useBackToClose(modals.length > 0, closeAll);
  return null;
}

/** Mantine focuses a field only when the first dialog opens, and not when another replaces it. */
function FocusOnReplace() {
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
    <FocusOnReplace />
    {children}
  </ModalsProvider>
);
