// The ticks that the relay has not confirmed. They are saved on top of the newest version, on any screen, and
// wait for the connection.

import { create } from "zustand";
import { t } from "../i18n";
import { codeOf, Rejection } from "../relay/errors";
import type { Event } from "../relay/events";
import { backoffMs, retry, sleep } from "../relay/retry";
import { submit } from "../relay/socket";
import type { Channel } from "../state/channels";
import { showError } from "../ui/actions";
import { postponeReloadWhile } from "../ui/reload";
import { fetchNewest, signVersion } from "./store";
import { applyTicks, type Tick } from "./tasks";

const useQueues = create<Record<string, Tick[]>>(() => ({}));
const none: Tick[] = [];

const ticksOf = (channel: string) => useQueues.getState()[channel] ?? none;

export const useTicks = (channel: string) => useQueues(() => ticksOf(channel));

const isSaving = () => Object.values(useQueues.getState()).some((ticks) => ticks.length > 0);

postponeReloadWhile(isSaving);
addEventListener("beforeunload", (event) => isSaving() && event.preventDefault());

/** Sends a version until the relay answers, and reports whether it was not overtaken by another. */
async function isAccepted(version: Event): Promise<boolean> {
  for (let failures = 1; ; failures++) {
    try {
      await submit(version);
      return true;
    } catch (error) {
      // A version that has waited for the connection can be too old, and is then signed again too.
      if (codeOf(error) === "stale_version") return false;
      if (codeOf(error) === "timestamp_out_of_range" && failures > 1) return false;
      if (error instanceof Rejection) throw error;
      await sleep(backoffMs(failures, error));
    }
  }
}

async function saveAll(channel: Channel, shown: Event, onVersion: (version: Event) => void) {
  let current: Event | null = shown;
  let races = 0;
  for (let ticks = ticksOf(channel.id); ticks.length > 0; ticks = ticksOf(channel.id)) {
    const { text, missed } = applyTicks(current?.content ?? "", ticks);
    const version: Event | null =
      text === (current?.content ?? "") ? current : await signVersion(channel, text, current);
    // Ticks that change nothing may still differ from a newer version, so those are compared with the newest.
    const isSaved: boolean = version !== null && version !== current && (await isAccepted(version));
    if (!isSaved && races > 0) await sleep(backoffMs(races));
    const newest: Event | null = isSaved ? version : await retry(() => fetchNewest(channel.id));
    const isDone = newest?.id === version?.id;
    current = newest;
    races = isDone ? 0 : races + 1;
    if (newest) onVersion(newest);
    if (!isDone) continue;
    useQueues.setState({ [channel.id]: ticksOf(channel.id).slice(ticks.length) });
    if (missed) showError(t("Someone has changed or removed a task that you ticked. Check the canvas."));
  }
}

/** Saves a tick that was made in the version shown. onVersion receives the versions that follow. */
export function saveTick(channel: Channel, shown: Event, tick: Tick, onVersion: (version: Event) => void) {
  const waiting = ticksOf(channel.id);
  useQueues.setState({ [channel.id]: [...waiting, tick] });
  if (waiting.length > 0) return;
  saveAll(channel, shown, onVersion).catch((error) => {
    useQueues.setState({ [channel.id]: none });
    showError(error);
  });
}
