import { t } from "../i18n";
import { now } from "../relay/events";
import { sleep } from "../relay/retry";
import { onArrival, onOnline } from "../relay/socket";
import { onPreferencesChange, syncLevels } from "../state/mute";
import { isSilent, preferences, useAccount } from "../state/notifications";
import { onReturn } from "../state/refresh";
import { openDialog } from "../ui/actions";
import { modals } from "../ui/modals";
import { reportActivity } from "./activity";
import { syncLanguage } from "./language";
import { closeOffer } from "./Offer";
import { Pause, Preferences } from "./Preferences";
import { checkPush } from "./push";

export function openNotificationSettings() {
  openDialog(t("Notifications"), <Preferences />);
  closeOffer();
}

/** Asks for how long to pause notifications. */
export function openPause() {
  const id = openDialog(t("Pause notifications"), <Pause onSaved={() => modals.close(id)} />);
}

const refreshMs = 10_000;
let refreshedAt = 0;

/** Picks up the changes that were made on other devices, at most every few seconds. */
export function refreshPreferences() {
  if (Date.now() - refreshedAt < refreshMs) return;
  refreshedAt = Date.now();
  void syncLevels();
}

let recheck: Promise<boolean> | undefined;

/**
 * Reports whether a pause or quiet hours apply, after asking the relay, because the command line ends them without
 * an event. It waits until refreshPreferences would ask again. If they end here in the meantime, they have
 * applied to the caller.
 */
export function isStillSilent(): Promise<boolean> {
  recheck ??= sleep(Math.min(refreshedAt + refreshMs - Date.now(), refreshMs)).then(async () => {
    recheck = undefined;
    if (!isSilent(preferences(), now())) return true;
    refreshedAt = Date.now();
    await syncLevels();
    return isSilent(preferences(), now());
  });
  return recheck;
}

/** Keeps the preferences, this device and the user's activity up to date. */
export function syncNotifications() {
  const stop = useAccount.subscribe(({ data }) => {
    if (!data) return;
    stop();
    void syncLanguage();
    checkPush(data).catch(console.warn);
  });
  onArrival(refreshPreferences);
  onOnline(() => useAccount.getState().error && refreshPreferences());
  onReturn(syncLevels);
  onPreferencesChange(syncLevels);
  reportActivity();
}
