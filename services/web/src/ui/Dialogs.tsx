import { getDefaultZIndex, Modal } from "@mantine/core";
import { useWindowEvent } from "@mantine/hooks";
import { Activity, type MouseEvent, useEffect } from "react";
import { dismiss, dismissOnBack, unsavedIn } from "./dismiss";
import { useDialogs } from "./modals";
import { postponeReloadWhile } from "./reload";
import { useBackToClose } from "./useBackToClose";

postponeReloadWhile(() => Boolean(unsavedIn()));

/** It has the top dialog's key, so that a dialog which survives Back gets another entry in the history. */
function TopDialog({ id }: { id?: string }) {
  useBackToClose(Boolean(id), dismissOnBack);
  // The field needs the focus before the next key arrives. Mantine sets it later, and only for the first dialog.
  useEffect(() => {
    const body = id && document.querySelector(`[data-dialog="${id}"]`);
    if (body) (body.querySelector<HTMLElement>("[data-autofocus]") ?? body.closest("section"))?.focus();
  }, [id]);
  return null;
}

/** Shows the top dialog. Those below it stay mounted, so that they keep what the user has typed. */
export function Dialogs() {
  const dialogs = useDialogs();
  const { modalId: top, children: _children, onClose: _onClose, ...options } = dialogs.at(-1) ?? {};
  useWindowEvent("beforeunload", (event) => unsavedIn() && event.preventDefault());
  // A click beside the dialog is usually stray, so it does not even ask.
  const overlayProps = { onClickCapture: (event: MouseEvent) => unsavedIn(top) && event.stopPropagation() };
  return (
    <>
      <Modal
        zIndex={getDefaultZIndex("modal") + 1}
        overlayProps={overlayProps}
        {...options}
        opened={Boolean(top)}
        onClose={() => top && dismiss(top)}
      >
        {dialogs.toReversed().map(({ modalId, children }) => (
          <Activity key={modalId} mode={modalId === top ? "visible" : "hidden"}>
            <div data-dialog={modalId}>{children}</div>
          </Activity>
        ))}
      </Modal>
      <TopDialog key={top} id={top} />
    </>
  );
}
