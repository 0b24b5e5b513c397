// The open dialogs, which Dialogs shows.

import type { ModalProps } from "@mantine/core";
import { create } from "zustand";

type Options = Omit<ModalProps, "opened" | "onClose"> & { modalId?: string; onClose?(): void };

/** The last one is on top. */
export const useDialogs = create<(Options & { modalId: string })[]>(() => []);

let lastId = 0;

function close(id: string) {
  const all = useDialogs.getState();
  const dialog = all.find(({ modalId }) => modalId === id);
  if (!dialog) return;
  useDialogs.setState(all.toSpliced(all.indexOf(dialog), 1), true);
  dialog.onClose?.();
}

/** These close a dialog without asking. When the user asks to close one, use src/ui/dismiss.ts. */
export const modals = {
  /** Opens a dialog on top of the others, unless its modalId is already open. It returns that ID. */
  open({ modalId = String(++lastId), ...options }: Options): string {
    const all = useDialogs.getState();
    if (!all.some((dialog) => dialog.modalId === modalId))
      useDialogs.setState([...all, { ...options, modalId }], true);
    return modalId;
  },
  close,
  closeAll() {
    for (const { modalId } of useDialogs.getState().toReversed()) close(modalId);
  },
};
