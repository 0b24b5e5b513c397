import { Stack, Switch } from "@mantine/core";
import { useState } from "react";
import { openDialog } from "../ui/actions";

type Setting = "desktop" | "sound";

/** Both settings belong to this browser, and are on until the user turns them off. */
export const isEnabled = (setting: Setting) => localStorage.getItem(`alerts:${setting}`) !== "off";

const save = (setting: Setting, on: boolean) => localStorage.setItem(`alerts:${setting}`, on ? "on" : "off");

/** Plain HTTP and some phones have no notifications. */
export const permission = () =>
  isSecureContext && "Notification" in window ? Notification.permission : undefined;

const explanations = {
  unsupported: "This browser cannot show notifications for this site.",
  denied: "Notifications are blocked. Allow them in the browser's settings for this site.",
  default: "The browser will ask for your permission.",
  granted: "They appear while Apiary is open in a tab.",
};

function AlertSettings() {
  const [allowed, setAllowed] = useState(permission);
  const [desktop, setDesktop] = useState(() => isEnabled("desktop"));
  const toggleDesktop = async (on: boolean) => {
    save("desktop", on);
    setDesktop(on);
    if (on) setAllowed(await Notification.requestPermission());
  };
  return (
    <Stack>
      You are alerted to mentions, direct messages, replies in your threads and approval requests, except in
      muted channels.
      <Switch
        label="Desktop notifications"
        description={explanations[allowed ?? "unsupported"]}
        disabled={!allowed || allowed === "denied"}
        checked={desktop && allowed === "granted"}
        onChange={(event) => toggleDesktop(event.target.checked)}
      />
      <Switch
        label="Sound"
        defaultChecked={isEnabled("sound")}
        onChange={(event) => save("sound", event.target.checked)}
      />
    </Stack>
  );
}

export const openAlertSettings = () => openDialog("Notifications", <AlertSettings />);
