import { t } from "../i18n";
import { Kind, now } from "../relay/events";
import { paced } from "../relay/pace";
import { me } from "../relay/session";
import { onArrival, onOnline, subscribeForever } from "../relay/socket";
import { onMutesChange, syncLevels } from "../state/mute";
import { isSilent, preferences, useAccount } from "../state/notifications";
import { onSlowRefresh } from "../state/refresh";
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

/** Whether a notice of a change may have been missed. A resume does not deliver those. */
let isInDoubt = false;
let loading: Promise<void> | undefined;

function load() {
  isInDoubt = false;
  loading = syncLevels();
  return loading;
}

/** Picks up the changes that were made on other devices while the tab was disconnected. */
export function refreshPreferences() {
  if (isInDoubt || useAccount.getState().error) void load();
}

/** Reports whether a pause or quiet hours apply, once the preferences are known to be current. */
export async function isStillSilent(): Promise<boolean> {
  refreshPreferences();
  await loading;
  return isSilent(preferences(), now());
}

/** Keeps the preferences, this device and the user's activity up to date. */
export function syncNotifications() {
  const stop = useAccount.subscribe(({ data }) => {
    if (!data) return;
    stop();
    void syncLanguage();
    checkPush(data).catch(console.warn);
  });
  const reloads = paced(load);
  subscribeForever({
    filters: [{ kinds: [Kind.NotificationsChanged], "#p": [me()], limit: 0 }],
    onEvent: () => reloads.add(),
  });
  onOnline(() => {
    isInDoubt = true;
    if (useAccount.getState().error) void load();
  });
  onArrival(refreshPreferences);
  onSlowRefresh(load);
  onMutesChange(load);
  reportActivity();
}
