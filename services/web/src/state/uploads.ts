// This tab's unfinished uploads. They continue on every screen.

import { create } from "zustand";
import { isTransient } from "../relay/http";
import { type Attachment, upload } from "../relay/media";
import { isOnline } from "../relay/socket";

/** The draft, edit or unsent message that waits for a file. */
interface Receiver {
  id: string;
  onUploaded(file: Attachment): void;
  /** Reports a refusal. Without it, and after any other failure, the transfer stays listed with its error. */
  onFailed?(file: File, error: unknown): void;
}

export interface Transfer {
  id: number;
  receiver: Receiver;
  file: File;
  /** From 0 to 1. */
  progress: number;
  error?: unknown;
  /** It failed without a connection, and starts again with the next one. */
  isPaused?: boolean;
  controller: AbortController;
  confirmOriginal(file: File): Promise<boolean>;
}

export const useTransfers = create<Transfer[]>(() => []);
let lastId = 0;

/** Returns the transfers of the receiver with an ID. */
export const transfersOf = (id: string, all = useTransfers.getState()) =>
  all.filter(({ receiver }) => receiver.id === id);

function change({ id }: Transfer, fields: Partial<Transfer>) {
  useTransfers.setState(
    (all) => all.map((other) => (other.id === id ? { ...other, ...fields } : other)),
    true,
  );
}

/** Removes a transfer from the list, and aborts it if it is running. */
export function endTransfer({ id, controller }: Transfer) {
  controller.abort();
  useTransfers.setState((all) => all.filter((other) => other.id !== id), true);
}

async function run(transfer: Transfer) {
  const { id, file, confirmOriginal, controller } = transfer;
  const onProgress = (progress: number) => change(transfer, { progress });
  const options = { confirmOriginal, onProgress, signal: controller.signal };
  const [result] = await Promise.allSettled([upload(file, options)]);
  // The transfer may have been handed over or canceled in the meantime.
  const receiver = useTransfers.getState().find((other) => other.id === id)?.receiver;
  if (result.status === "rejected") {
    const error: unknown = result.reason;
    if (isTransient(error) && !isOnline()) return change(transfer, { isPaused: true, progress: 0 });
    if (isTransient(error) || !receiver?.onFailed) return change(transfer, { error });
  }
  endTransfer(transfer);
  if (result.status === "rejected") receiver?.onFailed?.(file, result.reason);
  else receiver?.onUploaded(result.value);
}

/** Runs new or failed transfers one at a time, which keeps the order of the files. */
export async function runTransfers(transfers: Transfer[]) {
  for (const transfer of transfers) change(transfer, { error: undefined, isPaused: false, progress: 0 });
  for (const transfer of transfers) await run(transfer).catch(console.warn);
}

/** Runs the transfers again that a network failure has stopped. */
export const resumeTransfers = () =>
  runTransfers(
    useTransfers.getState().filter(({ error, isPaused }) => isPaused || (error && isTransient(error))),
  );

/** Uploads files. confirmOriginal is called for each photo or video whose metadata cannot be removed. */
export function startTransfers(
  files: File[],
  receiver: Receiver,
  confirmOriginal: Transfer["confirmOriginal"],
) {
  const added = files.map((file) => ({
    id: ++lastId,
    receiver,
    file,
    progress: 0,
    controller: new AbortController(),
    confirmOriginal,
  }));
  useTransfers.setState((all) => [...all, ...added], true);
  void runTransfers(added);
}

/** Gives the transfers of the receiver with an ID to another receiver. */
export function handOver(id: string, receiver: Receiver) {
  for (const transfer of transfersOf(id)) change(transfer, { receiver });
}
