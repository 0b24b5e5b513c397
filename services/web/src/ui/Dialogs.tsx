import { ModalsProvider, useModals } from "@mantine/modals";
import type { PropsWithChildren } from "react";
import { useBackToClose } from "./useBackToClose";

function CloseOnBack() {
  const { modals, closeAll } = useModals();
  useBackToClose(modals.length > 0, closeAll);
  return null;
}

/** Shows the dialogs that the app opens. */
export const Dialogs = ({ children }: PropsWithChildren) => (
  <ModalsProvider>
    <CloseOnBack />
    {children}
  </ModalsProvider>
);
